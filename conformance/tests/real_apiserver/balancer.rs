//! [`Balancer`]: one address for several API servers. It forwards TCP connections, as a cloud's load balancer does.

use std::io;
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread::spawn;

pub(crate) struct Balancer {
    address: SocketAddr,
    /// The servers for new connections, the next one first.
    servers: Arc<Mutex<Vec<SocketAddr>>>,
}

impl Balancer {
    /// Sends connections to `servers` in turn, and skips a server that refuses.
    pub(crate) fn to(servers: &[SocketAddr]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let balancer = Balancer { address: listener.local_addr().unwrap(), servers: Arc::new(servers.to_vec().into()) };
        let servers = Arc::downgrade(&balancer.servers);
        spawn(move || {
            while let (Ok((client, _)), Some(servers)) = (listener.accept(), servers.upgrade()) {
                let mut servers = servers.lock().unwrap();
                if let Some(server) = servers.iter().find_map(|server| TcpStream::connect(server).ok()) {
                    carry(&client, &server);
                    carry(&server, &client);
                }
                servers.rotate_left(1);
            }
        });
        balancer
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Changes the servers for new connections.
    pub(crate) fn send_to(&self, servers: &[SocketAddr]) {
        *self.servers.lock().unwrap() = servers.to_vec();
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        // This wakes the thread that accepts connections, so that it ends.
        self.servers = Arc::default();
        drop(TcpStream::connect(self.address));
    }
}

fn carry(from: &TcpStream, to: &TcpStream) {
    let mut from = from.try_clone().unwrap();
    let mut to = to.try_clone().unwrap();
    spawn(move || {
        drop(to.set_nodelay(true).and_then(|()| io::copy(&mut from, &mut to)));
        drop(to.shutdown(Shutdown::Both));
    });
}

//! Listeners, and [`Acceptor`], the accept loop of mock servers and proxies.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;

/// Listens on a free port.
pub fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// An address with no listener.
pub fn free_address() -> SocketAddr {
    listen().1
}

/// A thread that accepts connections on a free port until this is dropped.
pub struct Acceptor {
    address: SocketAddr,
    /// The thread ends when it finds this gone.
    alive: Arc<()>,
}

impl Acceptor {
    /// Calls `accept` with each connection, one after the other.
    pub fn start(mut accept: impl FnMut(TcpStream) + Send + 'static) -> Self {
        let (listener, address) = listen();
        let acceptor = Acceptor { address, alive: Arc::default() };
        let alive = Arc::downgrade(&acceptor.alive);
        thread::spawn(move || {
            for stream in listener.incoming().take_while(|_| alive.strong_count() > 0).flatten() {
                accept(stream);
            }
        });
        acceptor
    }

    /// Calls `serve` with each connection on a new thread, and ignores its result.
    pub fn threaded<R>(serve: impl Fn(TcpStream) -> R + Send + Sync + 'static) -> Self {
        let serve = Arc::new(serve);
        Acceptor::start(move |stream| {
            let serve = Arc::clone(&serve);
            thread::spawn(move || drop(serve(stream)));
        })
    }

    /// The address that it listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// `http://` and the address.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Keeps accepting until the process ends, and returns the address.
    pub fn detach(self) -> SocketAddr {
        std::mem::ManuallyDrop::new(self).address
    }
}

impl Drop for Acceptor {
    fn drop(&mut self) {
        self.alive = Arc::default();
        // Wakes the thread.
        drop(TcpStream::connect(self.address));
    }
}

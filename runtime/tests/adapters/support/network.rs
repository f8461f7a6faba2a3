//! A relay that counts connections, and ports that refuse or ignore them.

use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// The URL of a loopback port with no listener.
pub(crate) fn closed_port() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    format!("http://{}", listener.local_addr().unwrap())
}

/// Forwards TCP connections to a server, and counts them.
pub(crate) struct Relay {
    addr: SocketAddr,
    counts: Arc<Counts>,
}

#[derive(Default)]
struct Counts {
    accepted: AtomicUsize,
    open: AtomicUsize,
    most: AtomicUsize,
}

impl Relay {
    pub(crate) fn start(upstream: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let relay = Relay { addr: listener.local_addr().unwrap(), counts: Arc::default() };
        let shared = Arc::clone(&relay.counts);
        // The threads end with the test process.
        thread::spawn(move || {
            for client in listener.incoming() {
                let client = client.unwrap();
                let server = TcpStream::connect(upstream).unwrap();
                shared.accepted.fetch_add(1, Ordering::SeqCst);
                shared.most.fetch_max(shared.open.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                let counts = Arc::clone(&shared);
                let back = client.try_clone().unwrap();
                let forth = server.try_clone().unwrap();
                thread::spawn(move || copy_then_close(server, back));
                thread::spawn(move || {
                    copy_then_close(client, forth);
                    counts.open.fetch_sub(1, Ordering::SeqCst);
                });
            }
        });
        relay
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.addr)
    }

    pub(crate) fn accepted(&self) -> usize {
        self.counts.accepted.load(Ordering::SeqCst)
    }

    /// Connections that the client has not closed.
    pub(crate) fn open(&self) -> usize {
        self.counts.open.load(Ordering::SeqCst)
    }

    pub(crate) fn most(&self) -> usize {
        self.counts.most.load(Ordering::SeqCst)
    }
}

/// Copies in one direction until either socket closes, and then closes `to`.
fn copy_then_close(mut from: TcpStream, mut to: TcpStream) {
    let _ = std::io::copy(&mut from, &mut to);
    let _ = to.shutdown(Shutdown::Both);
}

/// Returns an address whose listen backlog is full, so that connection attempts hang, and the sockets that keep it so.
#[cfg(target_os = "linux")]
pub(crate) fn full_backlog() -> (SocketAddr, impl Sized) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    let mut backlog = Vec::new();
    loop {
        match TcpStream::connect_timeout(&addr, std::time::Duration::from_millis(500)) {
            Ok(one) => backlog.push(one),
            Err(error) => {
                assert_eq!(error.kind(), std::io::ErrorKind::TimedOut, "{error}");
                return (addr, (listener, backlog));
            }
        }
    }
}

/// True while a connection attempt to this port is pending.
#[cfg(target_os = "linux")]
pub(crate) fn is_connecting_to(port: u16) -> bool {
    const SYN_SENT: &str = "02";
    let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
    let to = format!(":{port:04X}");
    table
        .lines()
        .map(|line| line.split_whitespace().skip(2))
        .any(|mut fields| fields.next().is_some_and(|remote| remote.ends_with(&to)) && fields.next() == Some(SYN_SENT))
}

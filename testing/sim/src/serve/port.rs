//! Listening again on a port that this process has just closed.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener};
use std::thread;
use std::time::{Duration, Instant};

/// How long a port may stay in use after its listener was closed.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause between two attempts to bind.
const BIND_BACKOFF: Duration = Duration::from_millis(5);

/// Binds `address`, and waits briefly if it is still in use.
///
/// A child process has a copy of every descriptor until it calls `exec`. So a closed listener keeps its port while
/// another thread, such as that of a parallel test, starts a program.
///
/// # Errors
///
/// If the address is still in use after two seconds, or cannot be bound for another reason.
pub fn bind_again(address: SocketAddr) -> io::Result<TcpListener> {
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    loop {
        match TcpListener::bind(address) {
            Err(error) if error.kind() == ErrorKind::AddrInUse && Instant::now() < deadline => {
                thread::sleep(BIND_BACKOFF);
            }
            result => return result,
        }
    }
}

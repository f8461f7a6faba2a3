//! The sockets of an async runtime. tokio and smol have different IO traits, so each adapter implements these.

use super::task::Executor;
use crate::client::config::Pings;
use crate::client::transport::route::TlsHandshake;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, Waker};

/// A TCP or Unix stream, or TLS over one.
pub trait Socket: Send + 'static {
    /// Reads into `buffer`. Zero bytes means the end of the stream.
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>>;

    /// Writes a prefix of `bytes`.
    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>>;

    /// Sends what TLS has buffered.
    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// Reads what has already arrived, even if the scheduler wants the task to yield.
    fn read_now(&mut self, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.poll_read(&mut Context::from_waker(Waker::noop()), buffer)
    }
}

/// Opens sockets.
pub trait Network {
    /// The runtime that the sockets belong to.
    const EXECUTOR: &'static dyn Executor;

    /// An open stream.
    type Socket: Socket;

    /// Looks up the addresses of a host.
    fn resolve(host: &str, port: u16) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send;

    /// Connects, and applies `configure_tcp`.
    fn tcp(address: SocketAddr) -> impl Future<Output = io::Result<Self::Socket>> + Send;

    /// Like [`tcp`](Self::tcp), for a client with these pings. Only an adapter with HTTP/2 needs them.
    fn tcp_with_pings(address: SocketAddr, _: Pings) -> impl Future<Output = io::Result<Self::Socket>> + Send {
        Self::tcp(address)
    }

    /// Connects to a Unix socket.
    #[cfg(unix)]
    fn unix(path: &std::path::Path) -> impl Future<Output = io::Result<Self::Socket>> + Send;

    /// Runs a TLS handshake. The flag is true if the peer chose HTTP/2.
    fn tls(socket: Self::Socket, tls: &TlsHandshake) -> impl Future<Output = io::Result<(Self::Socket, bool)>> + Send;
}

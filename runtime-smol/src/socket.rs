//! smol's sockets, which also work on async-std.

use crate::plain_writes::PlainWrites;
use futures_rustls::TlsConnector;
use informer_runtime::adapters::executor::{Executor, Network, Socket};
use informer_runtime::client::transport::connect::configure_tcp;
use informer_runtime::client::transport::route::TlsHandshake;
use smol::Async;
use smol::io::{AsyncRead, AsyncWrite};
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::pin::Pin;
use std::task::{Context, Poll};

trait Stream: AsyncRead + AsyncWrite + Send {}

impl<S: AsyncRead + AsyncWrite + Send> Stream for S {}

/// A TCP, Unix or TLS stream on smol.
pub(crate) struct SmolSocket(Pin<Box<dyn Stream>>);

impl Socket for SmolSocket {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.0.as_mut().poll_read(cx, buffer)
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.0.as_mut().poll_write(cx, bytes)
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.as_mut().poll_flush(cx)
    }
}

/// Opens connections with smol's sockets.
pub(crate) struct SmolNetwork;

impl Network for SmolNetwork {
    const EXECUTOR: &'static dyn Executor = crate::time::EXECUTOR;

    type Socket = SmolSocket;

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        smol::net::resolve((host, port)).await
    }

    async fn tcp(address: SocketAddr) -> io::Result<SmolSocket> {
        let stream = Async::<TcpStream>::connect(address).await?;
        configure_tcp(stream.get_ref());
        Ok(SmolSocket(Box::pin(PlainWrites(stream))))
    }

    #[cfg(unix)]
    async fn unix(path: &std::path::Path) -> io::Result<SmolSocket> {
        Ok(SmolSocket(Box::pin(Async::<std::os::unix::net::UnixStream>::connect(path).await?)))
    }

    async fn tls(socket: SmolSocket, tls: &TlsHandshake) -> io::Result<(SmolSocket, bool)> {
        let stream = TlsConnector::from(tls.config()).connect(tls.name(), socket.0).await?;
        Ok((SmolSocket(Box::pin(stream)), false)) // HTTP/2 is never offered
    }
}

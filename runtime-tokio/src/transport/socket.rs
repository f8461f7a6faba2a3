//! tokio's sockets.

use super::pause::{PausableTcp, ReadSwitch};
use super::plain_writes::PlainWrites;
use informer_runtime::__private::configure_tcp_with_pings;
use informer_runtime::adapters::executor::{Executor, Network, Socket};
use informer_runtime::client::config::{ALPN_HTTP2, Pings};
use informer_runtime::client::transport::route::TlsHandshake;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::unconstrained;
use tokio_rustls::TlsConnector;

/// rustls reads 4 KiB at a time, which without a buffer is several system calls for one object.
const TLS_READ_BYTES: usize = 32 * 1024;

/// A TCP or Unix stream, or TLS over one.
pub(crate) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// A TCP, Unix or TLS stream on tokio.
pub(crate) struct TokioSocket {
    pub(super) stream: Box<dyn Stream>,
    /// It has an effect only on TCP.
    pub(super) reads: ReadSwitch,
}

impl TokioSocket {
    #[cfg(any(unix, test))]
    pub(super) fn unpausable(stream: impl Stream + 'static) -> Self {
        TokioSocket { stream: Box::new(stream), reads: ReadSwitch::default() }
    }
}

impl Socket for TokioSocket {
    fn poll_read(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut buffer = ReadBuf::new(buffer);
        Pin::new(&mut self.stream).poll_read(cx, &mut buffer).map_ok(|()| buffer.filled().len())
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    /// tokio reports no data to a task that has used up its budget, which would hide a closed connection.
    fn read_now(&mut self, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let read = unconstrained(poll_fn(|cx| self.poll_read(cx, buffer)));
        pin!(read).poll(&mut Context::from_waker(Waker::noop()))
    }
}

/// Opens connections with tokio's sockets.
pub(super) struct TokioNetwork;

impl Network for TokioNetwork {
    const EXECUTOR: &'static dyn Executor = crate::time::EXECUTOR;

    type Socket = TokioSocket;

    async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        Ok(lookup_host((host, port)).await?.collect())
    }

    async fn tcp(address: SocketAddr) -> io::Result<TokioSocket> {
        Self::tcp_with_pings(address, Pings::default()).await
    }

    async fn tcp_with_pings(address: SocketAddr, pings: Pings) -> io::Result<TokioSocket> {
        let stream = TcpStream::connect(address).await?;
        configure_tcp_with_pings(&stream, pings);
        let reads = ReadSwitch::default();
        Ok(TokioSocket { stream: Box::new(PlainWrites(PausableTcp::new(stream, reads.clone()))), reads })
    }

    #[cfg(unix)]
    async fn unix(path: &std::path::Path) -> io::Result<TokioSocket> {
        Ok(TokioSocket::unpausable(PlainWrites(tokio::net::UnixStream::connect(path).await?)))
    }

    async fn tls(socket: TokioSocket, tls: &TlsHandshake) -> io::Result<(TokioSocket, bool)> {
        let buffered = BufReader::with_capacity(TLS_READ_BYTES, socket.stream);
        let stream = TlsConnector::from(tls.config()).connect(tls.name(), buffered).await?;
        let chose_http2 = stream.get_ref().1.alpn_protocol() == Some(ALPN_HTTP2);
        Ok((TokioSocket { stream: Box::new(stream), reads: socket.reads }, chose_http2))
    }
}

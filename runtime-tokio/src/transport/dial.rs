//! Opens a connection: the socket, then the handshakes that the [`Route`] lists.

use super::{Fault, Outgoing, Stream};
use informer_runtime::config::{ALPN_HTTP2, Endpoint, HttpVersion};
use informer_runtime::sync::Arc;
use informer_runtime::transport::connect::{Refusals, configure_tcp, shares};
use informer_runtime::transport::route::{Handshake, Route};
use informer_runtime::transport::tunnel::{Step, Tunnel};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, lookup_host};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// A new connection for `outgoing`, and its protocol: `Http1` or `Http2`.
pub(super) async fn dial(
    route: &Arc<Route>,
    outgoing: &Outgoing,
    within: Duration,
) -> Result<(Box<dyn Stream>, HttpVersion), Fault> {
    if route.reads_files() {
        // A network mount that hangs must not stop the tasks of this thread.
        let route = Arc::clone(route);
        spawn_blocking(move || route.reload_files())
            .await
            .map_err(|_| Fault::broken("the runtime is shutting down"))?;
    }
    let mut stream = socket(route.first_hop(), within).await.map_err(|fault| route.dial_failed(fault))?;
    let mut chose_http2 = false;
    for handshake in route.handshakes(outgoing) {
        match handshake {
            Handshake::Tunnel(mut tunnel) => open_tunnel(&mut tunnel, &mut stream).await?,
            Handshake::Tls(tls) => {
                let secured = TlsConnector::from(tls.config()).connect(tls.name(), stream).await;
                let secured = secured.map_err(|error| tls.failed(error))?;
                chose_http2 = secured.get_ref().1.alpn_protocol() == Some(ALPN_HTTP2);
                stream = Box::new(secured);
            }
        }
    }
    let needs_http2 = route.config().http_version == HttpVersion::Http2;
    if needs_http2 && !chose_http2 && route.config().server.is_tls() {
        let fix = "choose HttpVersion::Auto or HttpVersion::Http1";
        return Err(Fault::broken(format_args!("the server does not speak HTTP/2 (it chose no protocol); {fix}")));
    }
    Ok((stream, if needs_http2 || chose_http2 { HttpVersion::Http2 } else { HttpVersion::Http1 }))
}

async fn open_tunnel(tunnel: &mut Tunnel, stream: &mut Box<dyn Stream>) -> Result<(), Fault> {
    while let Some(Step { send, receive }) = tunnel.step()? {
        let round_trip = async {
            stream.write_all(send).await?;
            stream.flush().await?;
            stream.read_exact(receive).await
        };
        round_trip.await.map_err(|error| tunnel.failed(error))?;
    }
    Ok(())
}

async fn socket(peer: &Endpoint, within: Duration) -> Result<Box<dyn Stream>, Fault> {
    #[cfg(unix)]
    if let Some(path) = peer.unix_socket() {
        let refused = |error| Fault::refused(format_args!("cannot connect to {}: {error}", path.display()));
        return Ok(Box::new(tokio::net::UnixStream::connect(path).await.map_err(refused)?));
    }
    Ok(Box::new(tcp(peer, within).await?))
}

/// Tries the addresses of the host in turn. When the time is over for the last one is said by whoever asked.
async fn tcp(peer: &Endpoint, within: Duration) -> Result<TcpStream, Fault> {
    let (host, port) = (peer.host(), peer.port());
    let found = lookup_host((host, port)).await;
    let found = found.map_err(|error| Fault::refused(format_args!("the name {host:?} cannot be resolved: {error}")))?;
    let mut refusals = Refusals::default();
    for (address, patience) in shares(found, within) {
        let reason = match timeout(patience, TcpStream::connect(address)).await {
            Ok(Ok(stream)) => {
                configure_tcp(&stream);
                return Ok(stream);
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response within {patience:?}"),
        };
        refusals.add(address, reason);
    }
    Err(Fault::refused(refusals.of(host)))
}

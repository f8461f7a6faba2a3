//! Opens a connection: the socket, then the handshakes that the [`Route`] lists.

use super::socket::{Network, Socket};
use crate::base::sync::Arc;
use crate::client::config::{HttpVersion, Pings};
use crate::client::transport::connect::{refused, shares};
use crate::client::transport::dual_stack::{Dialed, FALLBACK_DELAY, Failure, Families, Family};
use crate::client::transport::error::Fault;
use crate::client::transport::request::Outgoing;
use crate::client::transport::route::{Handshake, Route};
use crate::client::transport::tunnel::Step;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::{Poll, ready};
use std::time::Duration;

/// Opens a connection for `outgoing`, and returns it with its protocol: `Http1` or `Http2`.
///
/// `timeout` is divided among the host's addresses. The caller enforces the overall deadline.
pub async fn dial<N: Network>(
    route: &Arc<Route>,
    outgoing: &Outgoing,
    timeout: Duration,
) -> Result<(N::Socket, HttpVersion), Fault> {
    if route.reads_files() {
        // A network mount that hangs must not stop the tasks of this thread.
        let route = Arc::clone(route);
        let reloaded = N::EXECUTOR.unblock(move || route.reload_files()).await;
        reloaded.ok_or_else(|| Fault::broken("the runtime is shutting down"))?;
    }
    let mut socket = connect::<N>(route, timeout).await.map_err(|fault| route.dial_failed(fault))?;
    let mut chose_http2 = false;
    for handshake in route.handshakes(outgoing) {
        match handshake {
            Handshake::Tunnel(mut tunnel) => {
                while let Some(Step { send, receive }) = tunnel.step()? {
                    round_trip(&mut socket, send, receive).await.map_err(|error| tunnel.failed(error))?;
                }
            }
            Handshake::Tls(tls) => {
                (socket, chose_http2) = N::tls(socket, &tls).await.map_err(|error| tls.failed(error))?;
            }
        }
    }
    let needs_http2 = route.config().http_version == HttpVersion::Http2;
    if needs_http2 && !chose_http2 && route.config().server.is_tls() {
        let fix = "choose HttpVersion::Auto or HttpVersion::Http1";
        return Err(Fault::broken(format_args!("the server does not speak HTTP/2 (it chose no protocol); {fix}")));
    }
    Ok((socket, if needs_http2 || chose_http2 { HttpVersion::Http2 } else { HttpVersion::Http1 }))
}

/// Writes all of `send`, then fills `receive`.
async fn round_trip(socket: &mut impl Socket, mut send: &[u8], mut receive: &mut [u8]) -> io::Result<()> {
    while !send.is_empty() {
        match poll_fn(|cx| socket.poll_write(cx, send)).await? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => send = &send[written..],
        }
    }
    poll_fn(|cx| socket.poll_flush(cx)).await?;
    while !receive.is_empty() {
        match poll_fn(|cx| socket.poll_read(cx, receive)).await? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            read => receive = &mut receive[read..],
        }
    }
    Ok(())
}

/// Connects to a Unix socket, or tries a host's addresses, each with a share of `timeout`.
async fn connect<N: Network>(route: &Route, timeout: Duration) -> Result<N::Socket, Fault> {
    let peer = route.first_hop();
    #[cfg(unix)]
    if let Some(path) = peer.unix_socket() {
        let refused = |error| Fault::refused(format_args!("cannot connect to {}: {error}", path.display()));
        return N::unix(path).await.map_err(refused);
    }
    let host = peer.host();
    let found = N::resolve(host, peer.port()).await;
    let found = found.map_err(|error| Fault::refused(format_args!("the name {host:?} cannot be resolved: {error}")))?;
    let families = Families::of(shares(found, timeout));
    let pings = route.config().pings;
    let dialed = if families.fallback.is_empty() {
        connect_in_turn::<N>(families.preferred, pings).await
    } else {
        // Boxed, so that other dials have no room for two attempts.
        Box::pin(race::<N>(families, pings)).await
    };
    dialed.map_err(|failures| refused(host, &failures))
}

/// Tries both families, as `transport::dual_stack` describes.
async fn race<N: Network>(families: Families, pings: Pings) -> Dialed<N::Socket> {
    let mut preferred = pin!(connect_in_turn::<N>(families.preferred, pings));
    let mut fallback = pin!(connect_in_turn::<N>(families.fallback, pings));
    let mut head_start = N::EXECUTOR.sleep(FALLBACK_DELAY);
    let mut has_fallback_started = false;
    let mut is_fallback_first = false;
    let first = poll_fn(|cx| {
        if let Poll::Ready(dialed) = preferred.as_mut().poll(cx) {
            return Poll::Ready(dialed);
        }
        if !has_fallback_started {
            ready!(head_start.as_mut().poll(cx));
            has_fallback_started = true;
        }
        let dialed = ready!(fallback.as_mut().poll(cx));
        is_fallback_first = true;
        Poll::Ready(dialed)
    });
    let failures = match first.await {
        Ok(socket) => return Ok(socket),
        Err(failures) => failures,
    };
    let other = if is_fallback_first { preferred } else { fallback };
    other.await.map_err(|more| failures.into_iter().chain(more).collect())
}

async fn connect_in_turn<N: Network>(family: Family, pings: Pings) -> Dialed<N::Socket> {
    let mut failures = Vec::new();
    for (address, timeout) in family {
        let deadline = N::EXECUTOR.deadline(timeout);
        let error = match N::EXECUTOR.timeout_at(deadline, N::tcp_with_pings(address, pings)).await {
            Some(Ok(socket)) => return Ok(socket),
            Some(Err(error)) => error,
            None => io::Error::new(io::ErrorKind::TimedOut, format!("no response within {timeout:?}")),
        };
        failures.push(Failure { address, error });
    }
    Err(failures)
}

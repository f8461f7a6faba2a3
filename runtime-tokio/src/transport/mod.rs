//! [`Connector`]: chooses the connection for each request.
//!
//! ```text
//!                  ┌─ HTTP/1.1: an idle connection ─┐
//! send ──► acquire ┼─ HTTP/2: a free stream slot ───┼─► head ─► chunks ─► end: pooled or closed
//!             ▲    └─ dial: TCP or Unix, then TLS ──┘     │
//!             └────── no response, and safe to resend ◄───┘
//! ```
//!
//! | | HTTP/1.1 ([`Http1Connection`]) | HTTP/2 ([`http2`]) |
//! |---|---|---|
//! | a watch | has its own connection | shares one with other watches only |
//! | lists, reads, writes | reuse connections in turn | share one |
//! | is driven by | the task of its request | a task of its own |
//!
//! Watches get separate connections because some proxies reset a connection that carries long streams, which would also
//! fail every list on it. Streams on one connection cannot starve each other; see [`http2`].
//!
//! [`Attempts`] decides which connections a request may use, and whether it is sent again. Each tokio runtime has its
//! own connections; see [`pools`].

pub(crate) mod http2;
mod pause;
pub(crate) mod plain_writes;
mod pools;
mod socket;

use crate::time::EXECUTOR;
use bytes::Bytes;
use informer_core::wire::Head;
use informer_runtime::__private::linger;
use informer_runtime::adapters::executor::{Connections, Executor, Http1Connection, Lost, dial};
use informer_runtime::base::sync::{Arc, Mutex};
use informer_runtime::client::config::HttpVersion;
use informer_runtime::client::transport::error::Fault;
use informer_runtime::client::transport::request::{Outgoing, Unanswered};
use informer_runtime::client::transport::reuse::Attempts;
use informer_runtime::client::transport::route::Route;
use informer_runtime::{Config, Error};
use pools::{DIAL_HEAD_START, Http2Pool, PoolsByRuntime, notice_closed_connections};
use socket::{Stream, TokioNetwork, TokioSocket};
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;
use std::time::{Duration, Instant};

/// A response whose head has arrived.
pub(crate) struct ResponseParts {
    pub(crate) head: Head,
    body: Body,
}

/// A response body in either HTTP version.
pub(crate) enum Body {
    Http1(Http1Connection<TokioSocket>),
    Http2(http2::Body),
}

/// A connection for one request.
enum Checkout {
    Http1(Http1Connection<TokioSocket>),
    Http2(http2::StreamSlot),
}

impl Checkout {
    async fn send(self, outgoing: &Outgoing) -> Result<ResponseParts, Lost> {
        match self {
            Checkout::Http1(mut connection) => {
                Ok(ResponseParts { head: connection.send(outgoing).await?, body: Body::Http1(connection) })
            }
            Checkout::Http2(slot) => slot.send(outgoing).await,
        }
    }
}

/// Makes connections to one server, and keeps those that can serve another request.
pub(crate) struct Connector {
    route: Arc<Route>,
    pools: PoolsByRuntime,
    /// When a request last retired the connections.
    retired_at: Mutex<Option<Instant>>,
    /// The protocol of the last connection. It decides whether to wait for a connection that is being opened.
    last_version: Mutex<Option<HttpVersion>>,
}

impl Connector {
    pub(crate) fn new(config: Config) -> Result<Self, Error> {
        let wanted = config.http_version;
        let last_version = match wanted == HttpVersion::Auto {
            true => (!config.server.is_tls()).then_some(HttpVersion::Http1),
            false => Some(wanted),
        };
        Ok(Connector {
            route: Arc::new(Route::new(config, wanted)?),
            pools: PoolsByRuntime::default(),
            retired_at: Mutex::default(),
            last_version: Mutex::new(last_version),
        })
    }

    pub(crate) fn config(&self) -> &Config {
        self.route.config()
    }

    /// Retires the connections, unless another request with the same suspicion has done so.
    fn retire_once(&self, attempts: &mut Attempts<'_>) {
        let mut retired_at = self.retired_at.lock();
        if let Some(at) = *retired_at {
            attempts.note_retirement(at);
        }
        if attempts.retires_connections() {
            *retired_at = Some(Instant::now());
            self.retire();
        }
    }

    /// Returns a connection, and whether it was opened for this request.
    async fn acquire(
        &self,
        outgoing: &Outgoing,
        within: Duration,
        attempts: &Attempts<'_>,
    ) -> Result<(Checkout, bool), Fault> {
        let pools = self.pools.current();
        let pool = if outgoing.watch { &pools.watches } else { &pools.others };
        if let Some(checkout) = pools.reuse_existing(pool, attempts) {
            return Ok((checkout, false));
        }
        let mut opening = None;
        if !attempts.needs_new_connection() && self.may_multiplex() {
            opening = Some(pool.opening.lock().await);
            if let Some(checkout) = pools.reuse_existing(pool, attempts) {
                return Ok((checkout, false));
            }
            if !self.may_multiplex() {
                opening = None;
            }
        }
        let mut dialing = pin!(self.open(pool, outgoing, within));
        let mut shared = pin!(pool.wait_for_stream(attempts));
        let mut head_start = EXECUTOR.sleep(DIAL_HEAD_START);
        poll_fn(|cx| {
            if let Poll::Ready(opened) = dialing.as_mut().poll(cx) {
                return Poll::Ready(opened.map(|checkout| (checkout, true)));
            }
            // Another request's dial has finished first, so this one is abandoned.
            if let Poll::Ready(slot) = shared.as_mut().poll(cx) {
                return Poll::Ready(Ok((Checkout::Http2(slot), false)));
            }
            // This dial may have stalled, so let the next request start one too.
            if opening.is_some() && head_start.as_mut().poll(cx).is_ready() {
                opening = None;
            }
            Poll::Pending
        })
        .await
    }

    /// Opens a connection. If it speaks HTTP/2, it is added to `pool`.
    async fn open(&self, pool: &Http2Pool, outgoing: &Outgoing, within: Duration) -> Result<Checkout, Fault> {
        let (stream, version) = dial::<TokioNetwork>(&self.route, outgoing, within).await?;
        let checkout = if version == HttpVersion::Http2 {
            let connection = http2::open(stream, self.config().pings).await?;
            let slot = connection.reserve().ok_or_else(|| Fault::refused("the server allows no HTTP/2 stream"))?;
            pool.add(connection);
            Checkout::Http2(slot)
        } else {
            Checkout::Http1(Http1Connection::new(stream))
        };
        *self.last_version.lock() = Some(version);
        Ok(checkout)
    }

    /// True if a connection that is being opened may serve many requests.
    fn may_multiplex(&self) -> bool {
        *self.last_version.lock() != Some(HttpVersion::Http1)
    }
}

impl Connections for Connector {
    const EXECUTOR: &'static dyn Executor = EXECUTOR;

    type Body = Body;

    fn route(&self) -> &Arc<Route> {
        &self.route
    }

    async fn request<C: Future<Output = ()> + Send>(
        &self,
        outgoing: &Outgoing,
        within: Duration,
        mut connected: impl FnMut() -> C + Send,
    ) -> Result<(Head, Body), Fault> {
        notice_closed_connections().await;
        let mut attempts = self.route.begin(outgoing);
        if attempts.retires_connections() {
            self.retire_once(&mut attempts);
        }
        loop {
            let (checkout, opened) = self.acquire(outgoing, within, &attempts).await?;
            connected().await;
            let shared = match &checkout {
                Checkout::Http1(_) => None,
                Checkout::Http2(slot) => Some(slot.streams().clone()),
            };
            match checkout.send(outgoing).await {
                Ok(ResponseParts { head, body }) => return Ok((head, body)),
                Err(Lost { fault, unread, dead, answered }) => {
                    if !attempts.retry(Unanswered { unread, dead, answered, opened }, shared) {
                        return Err(fault);
                    }
                }
            }
        }
    }

    async fn chunk(body: &mut Body) -> Option<Result<Bytes, Fault>> {
        match body {
            Body::Http1(connection) => connection.chunk().await,
            Body::Http2(body) => body.chunk().await,
        }
    }

    async fn linger(body: &mut Body) {
        let _paused = match body {
            Body::Http1(_) => None,
            Body::Http2(body) => body.pause_if_alone(),
        };
        EXECUTOR.sleep(linger::DELAY).await;
    }

    fn reuse(&self, body: Body) {
        if let Body::Http1(mut connection) = body
            && connection.is_usable()
        {
            self.pools.current().idle.keep(connection);
        }
    }

    fn retire(&self) {
        // A dead link or an outdated certificate affects the connections of every runtime.
        for pools in self.pools.all() {
            pools.retire();
        }
    }

    async fn closed(&self) {
        // Another runtime may not be running, so its connections might never close.
        self.pools.current().closed().await;
    }
}

#[cfg(test)]
mod tests {
    mod backpressure;
    mod http1;
    mod pool;

    use super::*;
    use http::Response;
    use informer_core::wire::{Request, RequestId, Verb};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    impl ResponseParts {
        pub(super) async fn next_chunk(&mut self) -> Option<Result<Bytes, Fault>> {
            Connector::chunk(&mut self.body).await
        }
    }

    fn outgoing(connector: &Connector, watch: bool, fresh: bool, repeatable: bool) -> Outgoing {
        let request = Request {
            id: RequestId(1),
            verb: if watch { Verb::Watch } else { Verb::List },
            path: "/".into(),
            query: Vec::new(),
            accept: "application/json",
            accept_encoding: "identity",
            fresh_connection: fresh,
            refresh_credentials: false,
            connect_within: Duration::from_secs(10),
        };
        let mut outgoing = Outgoing::request(connector.config(), &request).unwrap();
        outgoing.repeatable = repeatable;
        outgoing
    }

    async fn read(connector: &Connector) -> (ResponseParts, String) {
        send(connector, &outgoing(connector, false, false, true)).await
    }

    async fn watch(connector: &Connector) -> (ResponseParts, String) {
        send(connector, &outgoing(connector, true, false, true)).await
    }

    /// Serves HTTP/2 responses that start with the number of their connection and never end.
    async fn number(socket: TcpStream, number: usize) {
        let mut connection = h2::server::handshake(socket).await.unwrap();
        let mut bodies = Vec::new();
        while let Some(Ok((_, mut respond))) = connection.accept().await {
            let mut body = respond.send_response(Response::new(()), false).unwrap();
            body.send_data(Bytes::from(number.to_string()), false).unwrap();
            bodies.push(body);
        }
    }

    async fn connector<F>(serve: impl Fn(TcpStream, usize) -> F + Send + Sync + 'static) -> Arc<Connector>
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = Config::from_url(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        tokio::spawn(async move {
            for number in 0..usize::MAX {
                tokio::spawn(serve(listener.accept().await.unwrap().0, number));
            }
        });
        Arc::new(Connector::new(config.with_http_version(HttpVersion::Http2)).unwrap())
    }

    async fn send(connector: &Connector, outgoing: &Outgoing) -> (ResponseParts, String) {
        let response = connector.request(outgoing, Duration::from_secs(10), || std::future::ready(())).await;
        let response = response.map(|(head, body)| ResponseParts { head, body });
        let mut response = response.unwrap_or_else(|fault| panic!("{fault}"));
        let Some(Ok(first)) = response.next_chunk().await else { panic!("a body begins") };
        (response, String::from_utf8(first.to_vec()).unwrap())
    }

    #[tokio::test]
    async fn fresh_request_dials_and_retires_other_connections_without_ending_their_streams() {
        let connector = connector(number).await;
        let (mut list, first) = read(&connector).await;
        let (mut watching, second) = watch(&connector).await;
        assert_eq!([&first, &second], ["0", "1"]);
        assert_eq!((read(&connector).await.1, watch(&connector).await.1), ("0".into(), "1".into()));
        let (_fresh, third) = send(&connector, &outgoing(&connector, false, true, true)).await;
        assert_eq!(third, "2");
        assert_eq!(read(&connector).await.1, "2", "later requests share the new connection");
        assert_eq!(watch(&connector).await.1, "3", "the watch connection was retired too");
        for old in [&mut list, &mut watching] {
            let next = tokio::time::timeout(Duration::from_millis(20), old.next_chunk()).await;
            assert!(next.is_err(), "the stream is open");
        }
    }

    #[tokio::test]
    async fn linger_delays_no_other_stream_of_the_connection() {
        let connector = connector(number).await;
        let (list, _) = watch(&connector).await;
        let Body::Http2(list) = list.body else { panic!("it came over HTTP/2") };
        let paused = list.pause_if_alone().expect("it is the only stream");
        let (other, connection) = watch(&connector).await;
        assert_eq!(connection, "0");
        drop(paused);
        assert!(list.pause_if_alone().is_none());
        drop(other);
        assert!(list.pause_if_alone().is_some());
    }

    #[tokio::test]
    async fn closed_waits_for_unused_connections_only() {
        let connector = connector(number).await;
        let (list, _) = read(&connector).await;
        let (watching, _) = watch(&connector).await;
        connector.retire();
        drop(list);
        let one = tokio::time::timeout(Duration::from_secs(60), connector.closed()).await;
        assert!(one.is_ok() && connector.pools.current().closing.lock().len() == 1, "the watch is still read");
        drop(watching);
        connector.closed().await;
        assert!(connector.pools.current().closing.lock().is_empty());
    }

    #[tokio::test]
    async fn closed_can_be_awaited_again_after_cancellation() {
        let connector = connector(number).await;
        drop(read(&connector).await);
        connector.retire();
        for _ in 0..2 {
            // Poll once, without letting other tasks run.
            let mut closed = pin!(connector.closed());
            let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
            assert!(closed.as_mut().poll(&mut cx).is_pending(), "the socket is open");
        }
        connector.closed().await;
    }

    #[tokio::test]
    async fn concurrent_requests_share_one_new_connection() {
        let connector = connector(number).await;
        let tasks: Vec<_> = (0..20)
            .map(|_| {
                let connector = Arc::clone(&connector);
                tokio::spawn(async move { watch(&connector).await })
            })
            .collect();
        // Keep the responses, so that all streams stay open.
        let mut responses = Vec::new();
        for task in tasks {
            responses.push(task.await.unwrap());
        }
        assert!(responses.iter().all(|(_, connection)| connection == "0"));
    }

    #[tokio::test]
    async fn request_above_the_last_goaway_stream_is_resent_even_if_not_repeatable() {
        let connector = connector(|mut socket, connection| async move {
            if connection > 0 {
                return number(socket, connection).await;
            }
            // Send SETTINGS. After the request's HEADERS frame, send GOAWAY with last stream 0 and no error.
            socket.write_all(b"\0\0\0\x04\0\0\0\0\0").await.unwrap();
            let mut bytes = Vec::new();
            while !bytes.windows(5).any(|window| window == b"\x01\x05\0\0\0" || window == b"\x01\x04\0\0\0") {
                assert!(socket.read_buf(&mut bytes).await.unwrap() > 0);
            }
            socket.write_all(b"\0\0\x08\x07\0\0\0\0\0\0\0\0\0\0\0\0\0").await.unwrap();
            let _ = socket.read_to_end(&mut bytes).await;
        })
        .await;
        assert_eq!(send(&connector, &outgoing(&connector, false, false, false)).await.1, "1");
    }
}

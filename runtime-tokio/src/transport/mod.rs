//! [`Connector`]: which connection a request goes out on.
//!
//! ```text
//!               ┌─ HTTP/1.1: one that lies idle ─┐
//! send ──► line ┼─ HTTP/2: one that has room ────┼─► head ─► part … ─► end ─► finished: idle again, or closed
//!               └─ dial: TCP or a socket, TLS ───┘
//!           ▲                                   │
//!           └── unread by the server: again ◄───┘
//! ```
//!
//! | | HTTP/1.1 ([`Http1Connection`]) | HTTP/2 ([`http2`]) |
//! |---|---|---|
//! | a watch | has its connection to itself | shares one with watches alone |
//! | lists, reads, writes | use one after another | share one |
//! | is driven by | the task of its request | a task of its own |
//!
//! Watches keep apart from the rest because the world treats them differently: a proxy that does not like long streams
//! resets the connection that carries them, and would take every list along. Within a connection nobody starves either:
//! see [`http2`].
//!
//! [`Attempts`] decides which connections a request may use, and whether it is sent again.

pub(crate) mod http2;
mod socket;

use crate::time::EXECUTOR;
use bytes::Bytes;
use informer_core::wire::Head;
use informer_runtime::config::HttpVersion;
use informer_runtime::executor::{Connections, Executor, Http1Connection, Lost, Pool, dial};
use informer_runtime::sync::{Arc, Mutex};
use informer_runtime::transport::error::Fault;
use informer_runtime::transport::request::{Outgoing, Unanswered};
use informer_runtime::transport::reuse::Attempts;
use informer_runtime::transport::route::Route;
use informer_runtime::{Config, Error};
use socket::{Stream, TokioNetwork, TokioSocket};
use std::future::Future;
use std::time::Duration;

/// An answer whose head has come.
pub(crate) struct Answer {
    pub(crate) head: Head,
    body: Body,
}

pub(crate) enum Body {
    Http1(Http1Connection<TokioSocket>),
    Http2(http2::Body),
}

/// A connection for one request.
enum Line {
    Http1(Http1Connection<TokioSocket>),
    Http2(http2::Place),
}

impl Line {
    async fn send(self, outgoing: &Outgoing) -> Result<Answer, Lost> {
        match self {
            Line::Http1(mut connection) => {
                Ok(Answer { head: connection.send(outgoing).await?, body: Body::Http1(connection) })
            }
            Line::Http2(place) => place.send(outgoing).await,
        }
    }
}

/// HTTP/2 connections for requests of one kind.
#[derive(Default)]
struct Lane {
    open: Mutex<Vec<http2::Connection>>,
    /// Held while one is opened: requests that begin together share it.
    opening: tokio::sync::Mutex<()>,
}

impl Lane {
    fn place(&self, attempts: &Attempts<'_>) -> Option<http2::Place> {
        let mut open = self.open.lock();
        open.retain(http2::Connection::is_open);
        open.iter().filter(|connection| attempts.may_share(connection.streams())).find_map(http2::Connection::place)
    }
}

/// Makes connections to one server, and keeps those that can serve another request.
pub(crate) struct Connector {
    route: Arc<Route>,
    idle: Pool<Http1Connection<TokioSocket>>,
    watches: Lane,
    others: Lane,
    /// HTTP/2 connections that were retired and whose sockets may still be open.
    closing: Mutex<Vec<http2::Closing>>,
    /// What the last connection spoke: whether it is worth waiting for one that is being opened.
    spoken: Mutex<Option<HttpVersion>>,
}

impl Connector {
    pub(crate) fn new(config: Config) -> Result<Self, Error> {
        let wanted = config.http_version;
        let spoken = match wanted == HttpVersion::Auto {
            true => (!config.server.is_tls()).then_some(HttpVersion::Http1),
            false => Some(wanted),
        };
        Ok(Connector {
            route: Arc::new(Route::new(config, wanted)?),
            idle: Pool::new(EXECUTOR),
            watches: Lane::default(),
            others: Lane::default(),
            closing: Mutex::default(),
            spoken: Mutex::new(spoken),
        })
    }

    pub(crate) fn config(&self) -> &Config {
        self.route.config()
    }

    /// A connection, and whether it was opened for this request.
    async fn line(
        &self,
        outgoing: &Outgoing,
        within: Duration,
        attempts: &Attempts<'_>,
    ) -> Result<(Line, bool), Fault> {
        let lane = if outgoing.watch { &self.watches } else { &self.others };
        if let Some(line) = self.standing(lane, attempts) {
            return Ok((line, false));
        }
        let mut turn = None;
        if !attempts.needs_new_connection() && self.shares() {
            turn = Some(lane.opening.lock().await);
            if let Some(line) = self.standing(lane, attempts) {
                return Ok((line, false));
            }
            if !self.shares() {
                turn = None;
            }
        }
        let (stream, version) = dial::<TokioNetwork>(&self.route, outgoing, within).await?;
        let line = if version == HttpVersion::Http2 {
            let connection = http2::open(stream.0, self.config().pings).await?;
            let place = connection.place().ok_or_else(|| Fault::refused("the server allows no HTTP/2 stream"))?;
            lane.open.lock().push(connection);
            Line::Http2(place)
        } else {
            Line::Http1(Http1Connection::new(stream))
        };
        *self.spoken.lock() = Some(version);
        drop(turn);
        Ok((line, true))
    }

    fn standing(&self, lane: &Lane, attempts: &Attempts<'_>) -> Option<Line> {
        if let Some(place) = lane.place(attempts) {
            return Some(Line::Http2(place));
        }
        if !attempts.may_take_idle() {
            return None;
        }
        while let Some(mut connection) = self.idle.take() {
            if connection.is_usable() {
                return Some(Line::Http1(connection));
            }
        }
        None
    }

    /// True if a connection that is being opened may serve many requests.
    fn shares(&self) -> bool {
        *self.spoken.lock() != Some(HttpVersion::Http1)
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
        let mut attempts = self.route.begin(outgoing);
        if attempts.retires_connections() {
            self.retire();
        }
        loop {
            let (line, opened) = self.line(outgoing, within, &attempts).await?;
            connected().await;
            let shared = match &line {
                Line::Http1(_) => None,
                Line::Http2(place) => Some(place.streams().clone()),
            };
            match line.send(outgoing).await {
                Ok(Answer { head, body }) => return Ok((head, body)),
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
            Body::Http2(body) => body.part().await,
        }
    }

    fn reuse(&self, body: Body) {
        if let Body::Http1(mut connection) = body
            && connection.is_usable()
        {
            self.idle.keep(connection);
        }
    }

    fn retire(&self) {
        self.idle.clear();
        // Who waits for closed sockets beside this finds each connection open or closing.
        let mut closing = self.closing.lock();
        closing.retain(|connection| !connection.is_closed());
        for lane in [&self.watches, &self.others] {
            let retired = std::mem::take(&mut *lane.open.lock());
            closing.extend(retired.into_iter().map(http2::Connection::retire));
        }
    }

    async fn closed(&self) {
        let unused = || {
            let mut closing = self.closing.lock();
            closing.retain(|connection| !connection.is_closed());
            closing.iter().find(|connection| !connection.is_in_use()).cloned()
        };
        // They stay known until they are closed: whoever gives up here may wait again.
        while let Some(connection) = unused() {
            connection.closed().await;
        }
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

    impl Answer {
        pub(super) async fn part(&mut self) -> Option<Result<Bytes, Fault>> {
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

    async fn read(connector: &Connector) -> (Answer, String) {
        ask(connector, &outgoing(connector, false, false, true)).await
    }

    async fn watch(connector: &Connector) -> (Answer, String) {
        ask(connector, &outgoing(connector, true, false, true)).await
    }

    /// A server of HTTP/2 whose answers never end, and say the number of their connection.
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
            for number in 0.. {
                tokio::spawn(serve(listener.accept().await.unwrap().0, number));
            }
        });
        Arc::new(Connector::new(config.with_http_version(HttpVersion::Http2)).unwrap())
    }

    async fn ask(connector: &Connector, outgoing: &Outgoing) -> (Answer, String) {
        let answer = connector.request(outgoing, Duration::from_secs(10), || std::future::ready(())).await;
        let answer = answer.map(|(head, body)| Answer { head, body });
        let mut answer = answer.unwrap_or_else(|fault| panic!("{fault}"));
        let Some(Ok(first)) = answer.part().await else { panic!("a body begins") };
        (answer, String::from_utf8(first.to_vec()).unwrap())
    }

    #[tokio::test]
    async fn a_fresh_request_has_a_new_connection_and_retires_the_others_whose_streams_go_on() {
        let connector = connector(number).await;
        let (mut list, first) = read(&connector).await;
        let (mut watching, second) = watch(&connector).await;
        assert_eq!([&first, &second], ["0", "1"]);
        assert_eq!((read(&connector).await.1, watch(&connector).await.1), ("0".into(), "1".into()));
        let (_fresh, third) = ask(&connector, &outgoing(&connector, false, true, true)).await;
        assert_eq!(third, "2");
        assert_eq!(read(&connector).await.1, "2", "it serves those who come later");
        assert_eq!(watch(&connector).await.1, "3", "what lay beside a suspect is suspect");
        for old in [&mut list, &mut watching] {
            let next = tokio::time::timeout(Duration::from_millis(20), old.part()).await;
            assert!(next.is_err(), "the stream is open");
        }
    }

    #[tokio::test]
    async fn the_wait_for_closed_sockets_is_over_with_the_last_stream_and_leaves_those_in_use_alone() {
        let connector = connector(number).await;
        let (list, _) = read(&connector).await;
        let (watching, _) = watch(&connector).await;
        connector.retire();
        drop(list);
        let one = tokio::time::timeout(Duration::from_secs(60), connector.closed()).await;
        assert!(one.is_ok() && connector.closing.lock().len() == 1, "the watch is still read");
        drop(watching);
        connector.closed().await;
        assert!(connector.closing.lock().is_empty());
    }

    #[tokio::test]
    async fn whoever_gives_up_waiting_for_closed_sockets_may_wait_again() {
        let connector = connector(number).await;
        drop(read(&connector).await);
        connector.retire();
        for _ in 0..2 {
            // One look, in which no other task runs.
            let mut closed = std::pin::pin!(connector.closed());
            let mut look = std::task::Context::from_waker(std::task::Waker::noop());
            assert!(closed.as_mut().poll(&mut look).is_pending(), "the socket is open");
        }
        connector.closed().await;
    }

    #[tokio::test]
    async fn requests_that_begin_together_share_the_connection_that_the_first_one_opens() {
        let connector = connector(number).await;
        let tasks: Vec<_> = (0..20)
            .map(|_| {
                let connector = Arc::clone(&connector);
                tokio::spawn(async move { watch(&connector).await })
            })
            .collect();
        // The answers are held: each has a stream.
        let mut answers = Vec::new();
        for task in tasks {
            answers.push(task.await.unwrap());
        }
        assert!(answers.iter().all(|(_, connection)| connection == "0"));
    }

    #[tokio::test]
    async fn a_request_above_the_last_stream_of_a_goaway_is_sent_again_whatever_it_does() {
        let connector = connector(|mut socket, connection| async move {
            if connection > 0 {
                return number(socket, connection).await;
            }
            // SETTINGS; when the request (27 bytes of preface and more) has come: GOAWAY, last stream 0, no error.
            socket.write_all(b"\0\0\0\x04\0\0\0\0\0").await.unwrap();
            let mut bytes = Vec::new();
            while !bytes.windows(5).any(|window| window == b"\x01\x05\0\0\0" || window == b"\x01\x04\0\0\0") {
                assert!(socket.read_buf(&mut bytes).await.unwrap() > 0);
            }
            socket.write_all(b"\0\0\x08\x07\0\0\0\0\0\0\0\0\0\0\0\0\0").await.unwrap();
            let _ = socket.read_to_end(&mut bytes).await;
        })
        .await;
        assert_eq!(ask(&connector, &outgoing(&connector, false, false, false)).await.1, "1");
    }
}

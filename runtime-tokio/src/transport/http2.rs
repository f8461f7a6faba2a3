//! HTTP/2: concurrent requests on one connection, which has its own task.
//!
//! This uses `h2` directly. hyper's client hides the server's stream limit, queues requests beyond it, and detaches the task that
//! owns the socket. Here the limit decides when to open another connection.
//!
//! ```text
//! open ──► SETTINGS received ──► Connection ──► reserve a StreamSlot ──► send ──► head ──► chunks ──► end
//!                                    │                                              └── dropped early: RST_STREAM
//!                                    └── task: reads, writes, pings
//! ```
//!
//! A connection is established once the server's SETTINGS have arrived, because they contain its stream limit. A
//! request reserves a slot within that limit or opens another connection, so it never waits in a hidden queue.
//!
//! **No stream starves.** An unread body takes at most one [`STREAM_WINDOW`] of the connection's flow-control window, which
//! is [`MAX_STREAMS`] times as large. Each stream therefore has its full window, whatever the others leave unread.
//!
//! **Pings detect dead connections.** After [`Pings::after`] of silence the task sends a ping, and it closes the
//! connection if no byte arrives within [`Pings::within`]. A silent connection without streams is closed without a
//! ping. The task ends when the last handle and stream are dropped, so it needs no explicit stop.

use super::pause::{PauseGuard, ReadSwitch};
use super::{Fault, Lost, Outgoing, ResponseParts, Stream, TokioSocket};
use crate::time::EXECUTOR;
use bytes::Bytes;
use h2::client::{self, SendRequest};
use h2::{Ping, PingPong, Reason, RecvStream};
use http::Version;
use informer_runtime::__private::{SendQueue, open_streams};
use informer_runtime::base::sync::{Arc, Mutex, deadline};
use informer_runtime::client::config::Pings;
use informer_runtime::client::transport::request as outgoing;
use informer_runtime::client::transport::stream_limit::{self as streams, Streams};
use informer_runtime::client::transport::tls;
use informer_runtime::informers::factory::{WaitGroup, WaitGroupGuard};
use std::future::{Future, poll_fn};
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep_until, timeout_at};

/// The flow-control window of a stream. It bounds what a list queues in a slow link, ahead of a leader's Lease renewal.
const STREAM_WINDOW: u32 = 1024 * 1024;

/// Our limit of streams per connection. Servers allow about a hundred. A higher limit would only raise the bound on
/// unread data, `MAX_STREAMS` × `STREAM_WINDOW`.
const MAX_STREAMS: u32 = 100;

/// The maximum size of a frame and of a response head.
const BUFFER: u32 = 64 * 1024;

const CLOSED: &str = "the server closed the connection";

/// An established connection. It stays open while this handle or one of its streams exists.
pub(crate) struct Connection {
    sender: SendRequest<Bytes>,
    queue: SendQueue,
    streams: Streams,
    reads: ReadSwitch,
    /// The wait group of the connection's task.
    wait_group: Arc<WaitGroup>,
}

/// A retired connection. It accepts no new streams, and its socket closes after the last one.
#[derive(Clone)]
pub(crate) struct Closing {
    streams: Streams,
    wait_group: Arc<WaitGroup>,
}

/// A reservation of one stream within the connection's limit.
pub(crate) struct StreamSlot {
    sender: SendRequest<Bytes>,
    queue: SendQueue,
    guard: streams::Stream,
    reads: ReadSwitch,
}

/// The body of a response.
pub(crate) struct Body {
    stream: RecvStream,
    // Declared after `stream`, so that the reset is queued before the slot is released.
    guard: streams::Stream,
    reads: ReadSwitch,
}

/// Performs the HTTP/2 handshake and waits for the server's SETTINGS.
pub(super) async fn open(socket: TokioSocket, config: Pings) -> Result<Connection, Fault> {
    let TokioSocket { stream, reads } = socket;
    let broken = |error: h2::Error| with_source(&explain(&error), &error);
    let last_read = Arc::new(Mutex::new(Instant::now()));
    let mut builder = client::Builder::new();
    builder
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(STREAM_WINDOW * MAX_STREAMS)
        .max_frame_size(BUFFER)
        .max_header_list_size(BUFFER)
        .enable_push(false)
        // Zero until the server's SETTINGS arrive, which is how they are detected below.
        .initial_max_send_streams(0);
    let tracked = TrackedStream { stream, last_read: Arc::clone(&last_read) };
    let (sender, mut io) = builder.handshake::<_, Bytes>(tracked).await.map_err(broken)?;
    poll_fn(|cx| match Pin::new(&mut io).poll(cx) {
        Poll::Ready(Ok(())) => Poll::Ready(Err(
            Fault::broken(format_args!("HTTP/2: {CLOSED}")).because(io::Error::from(io::ErrorKind::UnexpectedEof))
        )),
        Poll::Ready(Err(error)) => Poll::Ready(Err(broken(error))),
        Poll::Pending if io.max_concurrent_send_streams() > 0 => Poll::Ready(Ok(())),
        Poll::Pending => Poll::Pending,
    })
    .await?;
    let streams = Streams::default();
    let wait_group = Arc::new(WaitGroup::default());
    let pings = io.ping_pong().expect("ping_pong() is called once");
    let silence = keep_alive(pings, config, last_read, streams.clone());
    let queue = SendQueue::default();
    tokio::spawn(run(wait_group.enter(), streams.clone(), queue.clone(), io, silence));
    Ok(Connection { sender, queue, streams, reads, wait_group })
}

/// The task of a connection. It owns the socket, which closes however the task ends.
async fn run<L>(
    wait_guard: WaitGroupGuard,
    streams: Streams,
    queue: SendQueue,
    io: L,
    silence: impl Future<Output = &'static str>,
) where
    L: Future<Output = Result<(), h2::Error>>,
{
    let _wait_guard = wait_guard; // declared first, so it is dropped after the socket
    let mut silence = pin!(silence);
    let mut io = pin!(io);
    let why = poll_fn(|cx| {
        // h2 cannot take back a single request.
        if !queue.may_flush() {
            return Poll::Ready(
                "the connection was closed to hold back a write, because writes are disabled".to_owned(),
            );
        }
        match io.as_mut().poll(cx) {
            Poll::Ready(Ok(())) => Poll::Ready(CLOSED.to_owned()),
            Poll::Ready(Err(error)) => Poll::Ready(explain(&error)),
            Poll::Pending => silence.as_mut().poll(cx).map(str::to_owned),
        }
    })
    .await;
    // Record the reason before `io` is dropped, which wakes the streams.
    streams.end(why);
}

/// Returns the reason to close the connection, once it is idle or dead.
async fn keep_alive(
    mut ping_pong: PingPong,
    pings: Pings,
    last_read: Arc<Mutex<Instant>>,
    streams: Streams,
) -> &'static str {
    let last = || *last_read.lock();
    // Unlike `+`, this does not overflow with `Duration::MAX`.
    let later = |start: Instant, delay| Instant::from_std(deadline(start.into_std(), delay));
    let ping_due = || later(last(), pings.after);
    loop {
        sleep_until(ping_due()).await;
        if Instant::now() < ping_due() {
            continue;
        }
        let unused = "the connection was idle";
        if streams.end_unused(unused) {
            return unused;
        }
        let pinged_at = Instant::now();
        let mut pong = pin!(ping_pong.ping(Ping::opaque()));
        // The pong may be queued behind a long body, so any received byte counts as a sign of life.
        let pong_due = || later(last().max(pinged_at), pings.within);
        loop {
            match timeout_at(pong_due(), pong.as_mut()).await {
                Ok(Ok(_)) => break,
                Ok(Err(_)) => return CLOSED,
                Err(_) if Instant::now() < pong_due() => {}
                Err(_) => return "the server did not respond to a keepalive ping",
            }
        }
    }
}

impl Connection {
    /// The stream count, which also identifies this connection.
    pub(super) fn streams(&self) -> &Streams {
        &self.streams
    }

    /// False once the server has sent GOAWAY or the connection has ended.
    pub(super) fn is_open(&self) -> bool {
        let mut cx = Context::from_waker(Waker::noop());
        let gone = matches!(self.sender.clone().poll_ready(&mut cx), Poll::Ready(Err(_)));
        !gone && self.streams.ended().is_none()
    }

    /// Stops accepting new streams.
    pub(super) fn retire(self) -> Closing {
        Closing { streams: self.streams, wait_group: self.wait_group }
    }

    /// Reserves a stream, if the limit allows another.
    pub(super) fn reserve(&self) -> Option<StreamSlot> {
        let most = self.sender.current_max_send_streams().min(MAX_STREAMS as usize);
        let guard = self.streams.enter(most)?;
        self.reads.resume();
        Some(StreamSlot { sender: self.sender.clone(), queue: self.queue.clone(), guard, reads: self.reads.clone() })
    }
}

impl Closing {
    /// True once its socket is closed.
    pub(super) fn is_closed(&self) -> bool {
        self.wait_group.count() == 0
    }

    /// True while a stream is open.
    pub(super) fn is_in_use(&self) -> bool {
        self.streams.are_open()
    }

    /// Waits until the socket is closed.
    pub(super) async fn closed(self) {
        // This cannot time out. If the runtime aborts the task, the socket is closed too.
        let _ = EXECUTOR.wait_none(&self.wait_group, Duration::MAX).await;
    }
}

impl StreamSlot {
    /// The stream count of this slot's connection.
    pub(super) fn streams(&self) -> &Streams {
        self.guard.of()
    }

    /// Sends a request on this stream and waits for the response head. The error says whether the server may have read
    /// it.
    pub(super) async fn send(self, outgoing: &Outgoing) -> Result<ResponseParts, Lost> {
        let StreamSlot { sender, queue, guard, reads } = self;
        let mut head = outgoing.head.clone();
        *head.version_mut() = Version::HTTP_2;
        let unsent = |error| Lost { fault: fault(&guard, &error), unread: true, dead: true, answered: false };
        let mut sender = sender.ready().await.map_err(unsent)?;
        outgoing.before_send().map_err(|fault| Lost { fault, unread: false, dead: false, answered: false })?;
        let has_no_body = outgoing.body.is_empty();
        let (response, mut upload) = queue.add(outgoing, || sender.send_request(head, has_no_body)).map_err(unsent)?;
        if !has_no_body {
            // An error here also fails the response.
            let _ = upload.send_data(Bytes::copy_from_slice(&outgoing.body), true);
        }
        // Only the stream keeps the connection now.
        drop(sender);
        match response.await {
            Ok(response) => {
                let (parts, stream) = response.into_parts();
                let headers = || parts.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
                outgoing.report_warnings(headers());
                let head = outgoing::head(parts.status.as_u16(), headers());
                Ok(ResponseParts { head, body: super::Body::Http2(Body { stream, guard, reads }) })
            }
            Err(error) => Err(Lost {
                fault: fault(&guard, &error),
                // RFC 9113, 8.7: refused streams, and those above the last id in a GOAWAY, were not processed.
                unread: error.is_remote() && (error.is_go_away() || error.reason() == Some(Reason::REFUSED_STREAM)),
                dead: !error.is_reset(),
                answered: false,
            }),
        }
    }
}

impl Body {
    /// Pauses the reads of the connection, unless that would delay another stream.
    pub(super) fn pause_if_alone(&self) -> Option<PauseGuard<'_>> {
        // Counted after the pause, so that a new stream either is counted or ends the pause.
        let guard = self.reads.pause();
        (open_streams(self.guard.of()) == 1).then_some(guard)
    }

    pub(super) async fn chunk(&mut self) -> Option<Result<Bytes, Fault>> {
        let bytes = match self.stream.data().await? {
            Ok(bytes) => bytes,
            Err(error) => return Some(Err(fault(&self.guard, &error))),
        };
        // Let the server send as much again. This fails only if more is released than was received.
        let _ = self.stream.flow_control().release_capacity(bytes.len());
        Some(Ok(bytes))
    }
}

/// Describes a stream error. Prefers the connection's recorded reason, because h2 sees only a closed socket.
fn fault(guard: &streams::Stream, error: &h2::Error) -> Fault {
    let why = guard.of().ended().filter(|_| error.is_io());
    with_source(&why.unwrap_or_else(|| explain(error)), error)
}

/// The source is the equivalent IO error, as with HTTP/1.1. The server's RST_STREAM and GOAWAY count as resets.
fn with_source(text: &str, error: &h2::Error) -> Fault {
    // A refused stream has already been tried on other connections.
    let is_reset = error.is_remote() && error.reason() != Some(Reason::REFUSED_STREAM);
    let kind = if is_reset { io::ErrorKind::ConnectionReset } else { io::ErrorKind::InvalidData };
    let source = io::Error::new(error.get_io().map_or(kind, io::Error::kind), text);
    Fault::broken(format_args!("HTTP/2: {text}")).because(source)
}

/// h2 does not offer its IO error as a source.
fn explain(error: &h2::Error) -> String {
    error.get_io().map_or_else(|| tls::explain(error), |io| tls::explain(io))
}

/// A stream that records when it last received data.
struct TrackedStream {
    stream: Box<dyn Stream>,
    last_read: Arc<Mutex<Instant>>,
}

impl AsyncRead for TrackedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
        if buf.filled().len() > before {
            *self.last_read.lock() = Instant::now();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for TrackedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use h2::server;
    use http::Response;
    use informer_core::{Key, Resource};
    use informer_runtime::Config;
    use informer_runtime::client::api::ApiRequest;
    use std::time::Duration;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::time::timeout;

    /// Large enough that only the flow-control windows block the server.
    const PIPE: usize = 256 * 1024 * 1024;

    fn get(path: &str) -> Outgoing {
        let config = Config::from_url("http://server").unwrap();
        let call = ApiRequest::get(&Resource::cluster("", "v1", "nodes", "Node"), &Key::new("", "n")).unwrap();
        let mut outgoing = Outgoing::call(&config, &call, false).unwrap();
        *outgoing.head.uri_mut() = format!("http://server{path}").parse().unwrap();
        outgoing
    }

    async fn fetch(connection: &Connection, path: &str) -> super::super::Body {
        let slot = connection.reserve().expect("a slot is free");
        let Ok(response) = slot.send(&get(path)).await else { panic!("no response head for {path}") };
        assert_eq!(response.head.status, 200);
        response.body
    }

    async fn chunk(body: &mut super::super::Body) -> Option<Result<Bytes, String>> {
        let super::super::Body::Http2(body) = body else { panic!("it came over HTTP/2") };
        let chunk = body.chunk().await?;
        Some(chunk.map_err(|fault| fault.text))
    }

    /// Reads a body and returns its length. Panics if the body stalls.
    async fn body_len(body: &mut super::super::Body) -> usize {
        let mut bytes = 0;
        while let Some(chunk) = timeout(Duration::from_secs(60), chunk(body)).await.expect("the body does not stall") {
            bytes += chunk.unwrap().len();
        }
        bytes
    }

    /// Responds to each request with 200, and passes the body's stream to `talk`.
    fn serve<F, T>(io: DuplexStream, talk: F)
    where
        F: Fn(h2::SendStream<Bytes>) -> T + Send + 'static,
        T: Future<Output = ()> + Send + 'static,
    {
        tokio::spawn(async move {
            let mut connection = server::handshake(io).await.unwrap();
            while let Some(Ok((_, mut respond))) = connection.accept().await {
                tokio::spawn(talk(respond.send_response(Response::new(()), false).unwrap()));
            }
        });
    }

    /// Sends `left` bytes as the window allows, and returns how many were sent.
    async fn send(stream: &mut h2::SendStream<Bytes>, mut left: usize) -> usize {
        let mut sent = 0;
        while left > 0 {
            stream.reserve_capacity(left.min(16 * 1024));
            let Some(Ok(room)) = poll_fn(|cx| stream.poll_capacity(cx)).await else { break };
            let room = room.min(left);
            stream.send_data(vec![b'x'; room].into(), false).unwrap();
            sent += room;
            left -= room;
        }
        sent
    }

    #[tokio::test]
    async fn unread_bodies_do_not_block_other_streams() {
        let (ours, theirs) = duplex(PIPE);
        serve(theirs, |mut stream| async move {
            send(&mut stream, 16 * STREAM_WINDOW as usize).await;
            let _ = stream.send_data(Bytes::new(), true);
        });
        let Ok(connection) = open(TokioSocket::unpausable(ours), Pings::default()).await else { panic!("it opens") };
        let mut unread = Vec::new();
        for number in 1..MAX_STREAMS {
            unread.push(fetch(&connection, &format!("/unread/{number}")).await);
        }
        let mut read = fetch(&connection, "/read").await;
        assert_eq!(body_len(&mut read).await, 16 * STREAM_WINDOW as usize);
    }

    #[tokio::test]
    async fn slots_respect_the_server_limit_and_are_released_on_drop() {
        let (ours, theirs) = duplex(PIPE);
        tokio::spawn(async move {
            let mut connection =
                server::Builder::new().max_concurrent_streams(2).handshake::<_, Bytes>(theirs).await.unwrap();
            while connection.accept().await.is_some() {}
        });
        let Ok(connection) = open(TokioSocket::unpausable(ours), Pings::default()).await else { panic!("it opens") };
        let slots = [connection.reserve(), connection.reserve(), connection.reserve()];
        assert_eq!(slots.each_ref().map(Option::is_some), [true, true, false]);
        drop(slots);
        assert!(connection.reserve().is_some() && connection.is_open());
    }

    #[tokio::test]
    async fn dropping_an_unread_body_releases_its_window() {
        let (ours, theirs) = duplex(PIPE);
        serve(theirs, |mut stream| async move {
            send(&mut stream, 2 * STREAM_WINDOW as usize).await;
            let _ = stream.send_data(Bytes::new(), true);
        });
        let Ok(connection) = open(TokioSocket::unpausable(ours), Pings::default()).await else { panic!("it opens") };
        // More than the window of the connection.
        for number in 0..=MAX_STREAMS {
            let mut body = fetch(&connection, &format!("/dropped/{number}")).await;
            assert!(chunk(&mut body).await.unwrap().is_ok());
        }
        let mut body = fetch(&connection, "/read").await;
        assert_eq!(body_len(&mut body).await, 2 * STREAM_WINDOW as usize);
    }

    #[tokio::test(start_paused = true)]
    async fn unread_body_takes_one_window() {
        let (ours, theirs) = duplex(PIPE);
        serve(theirs, |mut stream| async move {
            send(&mut stream, 2 * STREAM_WINDOW as usize).await;
        });
        let Ok(connection) = open(TokioSocket::unpausable(ours), Pings::default()).await else { panic!("it opens") };
        let mut response = fetch(&connection, "/unread").await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        let crate::transport::Body::Http2(body) = &mut response else { panic!("it is HTTP/2") };
        assert_eq!(body.stream.flow_control().used_capacity(), 1 << 20);
    }

    /// Relays both directions for `silent_after`.
    async fn relay(mut ours: DuplexStream, mut theirs: DuplexStream, silent_after: Duration) {
        let both = tokio::io::copy_bidirectional(&mut ours, &mut theirs);
        let _ = timeout(silent_after, both).await;
        // Keep the connection open but silent.
        std::future::pending::<()>().await;
    }

    #[tokio::test(start_paused = true)]
    async fn silent_connection_is_detected_within_45s() {
        let (ours, proxy_in) = duplex(PIPE);
        let (proxy_out, theirs) = duplex(PIPE);
        serve(theirs, |stream| async move {
            std::future::pending::<()>().await;
            drop(stream);
        });
        tokio::spawn(relay(proxy_in, proxy_out, Duration::from_secs(100)));
        let Ok(connection) = open(TokioSocket::unpausable(ours), Pings::default()).await else { panic!("it opens") };
        let start = Instant::now();
        let mut watch = fetch(&connection, "/watch").await;
        let reason = chunk(&mut watch).await.unwrap().unwrap_err();
        assert!(reason.contains("the server did not respond to a keepalive ping"), "{reason}");
        // Pongs came at 30, 60 and 90 s.
        let silent_for = start.elapsed() - Duration::from_secs(100);
        assert!(silent_for <= Pings::default().after + Pings::default().within, "{silent_for:?}");
        assert_eq!(start.elapsed().as_secs(), 90 + 45);
        assert_eq!(Pings::default().after + Pings::default().within, Duration::from_secs(45));
        assert!(!connection.is_open() && connection.reserve().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn incoming_data_keeps_a_connection_alive_without_a_pong() {
        let (ours, mut theirs) = duplex(PIPE);
        tokio::spawn(async move {
            // Send SETTINGS and the head of stream 1 (`:status: 200`). Stay silent long enough for a ping, then send
            // one body byte every 10 s, and never a pong.
            theirs.write_all(b"\0\0\0\x04\0\0\0\0\0").await.unwrap();
            let mut bytes = [0; 4096];
            let read = theirs.read(&mut bytes).await.unwrap();
            assert!(read > 0);
            tokio::time::sleep(Duration::from_secs(1)).await;
            theirs.write_all(b"\0\0\x01\x01\x04\0\0\0\x01\x88").await.unwrap();
            tokio::time::sleep(Pings::default().after + Duration::from_secs(1)).await;
            for _ in 0..20 {
                theirs.write_all(b"\0\0\x01\0\0\0\0\0\x01x").await.unwrap();
                tokio::time::sleep(Duration::from_secs(10)).await;
            }
            theirs.write_all(b"\0\0\0\0\x01\0\0\0\x01").await.unwrap();
            std::future::pending::<()>().await;
        });
        let Ok(connection) = open(TokioSocket::unpausable(ours), Pings::default()).await else { panic!("it opens") };
        let mut watch = fetch(&connection, "/watch").await;
        assert_eq!(body_len(&mut watch).await, 20);
    }

    #[tokio::test(start_paused = true)]
    async fn idle_connection_is_closed_without_a_ping() {
        let (ours, theirs) = duplex(PIPE);
        let server = tokio::spawn(async move {
            let mut connection = server::handshake(theirs).await.unwrap();
            while let Some(Ok((_, mut respond))) = connection.accept().await {
                let _: h2::SendStream<Bytes> = respond.send_response(Response::new(()), true).unwrap();
            }
        });
        let Ok(connection) = open(TokioSocket::unpausable(ours), Pings::default()).await else { panic!("it opens") };
        let start = Instant::now();
        drop(fetch(&connection, "/list").await);
        assert!(connection.is_open());
        server.await.unwrap();
        assert_eq!(start.elapsed(), Pings::default().after);
        assert!(!connection.is_open() && connection.reserve().is_none());
    }

    #[tokio::test]
    async fn http1_reply_to_the_preface_is_an_http2_error() {
        let (ours, mut theirs) = duplex(PIPE);
        tokio::spawn(async move {
            theirs.write_all(b"HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n").await.unwrap();
            theirs
        });
        let Err(fault) = open(TokioSocket::unpausable(ours), Pings::default()).await else {
            panic!("the handshake should fail")
        };
        assert!(!fault.refused && fault.text.starts_with("HTTP/2: "), "{fault}");
    }
}

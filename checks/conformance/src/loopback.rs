//! The scripted server on a real loopback port, for the runtimes that do IO.
//!
//! One thread accepts connections and one serves each of them: HTTP/1.1, one request at a time, with keep-alive where
//! the framing allows it. Responses are sent in real time, with their headers as scripted. Without a scripted
//! `Content-Length` or `Transfer-Encoding`, each [`Part`](crate::scenario::Part) becomes one HTTP chunk. Otherwise the
//! body is sent unchanged, and the connection is kept only after a correct `Content-Length`. `reset` sends a TCP RST.
//!
//! A listening socket cannot refuse a connection, so the adapter's request hook calls [`Loopback::gate`], which plays
//! `refuse` entries before the adapter connects.
//!
//! ```
//! use informer_conformance::loopback::Loopback;
//! use informer_conformance::scenario::Scenario;
//! use informer_conformance::script::Script;
//! use std::io::{Read, Write};
//! use std::net::TcpStream;
//! use std::time::Instant;
//!
//! let scenario = Scenario::from_str(r#"{
//!     "name": "n", "seed": 1, "runForMs": 1000,
//!     "resource": {"group": "", "version": "v1", "resource": "pods", "kind": "Pod", "namespaced": true},
//!     "server": [{"when": {"verb": "list"}, "reply": {"headers": {"Content-Length": "2"}, "body": [{"text": "{}"}]}}]
//! }"#).unwrap();
//! let server = Loopback::start(Script::new(&scenario.server), Instant::now()).unwrap();
//! let mut stream = TcpStream::connect(server.addr()).unwrap();
//! stream.write_all(b"GET /api/v1/pods?limit=500 HTTP/1.1\r\nConnection: close\r\n\r\n").unwrap();
//! let mut response = String::new();
//! stream.read_to_string(&mut response).unwrap();
//! assert_eq!(response, "HTTP/1.1 200 \r\nContent-Length: 2\r\n\r\n{}");
//! assert_eq!(server.stop()[0].query["limit"], "500");
//! ```

use crate::outcome::Request;
use crate::scenario::{EndKind, Verb};
use crate::script::{Answer, Script, Timeline};
use informer_core::__private::wire::query_pairs;
use informer_sim::__private::{InvalidRequest, RequestReader, UntilShutdown};
use informer_sim::HttpRequest;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Limit on open connections. One informer needs at most two, so more indicate a leak. Further ones are closed.
const MAX_CONNECTIONS: usize = 64;
/// Maximum size of a request body, in bytes. Lists and watches have none.
const MAX_BODY: usize = 64 * 1024;
/// Timeout for [`Loopback::stop`] to connect to its own port. On loopback, that succeeds at once or not at all.
const WAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// A running scripted server.
#[derive(Debug)]
pub struct Loopback {
    addr: SocketAddr,
    shared: Arc<Shared>,
    acceptor: Option<JoinHandle<()>>,
}

/// The state that the listener shares with the threads of its connections.
#[derive(Debug)]
struct Shared {
    /// Time 0 for recorded requests.
    epoch: Instant,
    state: Mutex<State>,
    stop: Condvar,
}

#[derive(Debug)]
struct State {
    script: Script,
    requests: Vec<Request>,
    /// The number of connections that have carried a request.
    used_connections: u64,
    accepted: u64,
    open: BTreeMap<u64, Arc<TcpStream>>,
    threads: Vec<JoinHandle<()>>,
    stopping: bool,
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        // Ignore poisoning, so that `stop` can still close the connections after a serving thread panics.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.epoch.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Sleeps until `at`. Returns false if the server stopped first.
    fn sleep_until(&self, at: Instant) -> bool {
        let mut state = self.state();
        loop {
            if state.stopping {
                return false;
            }
            let left = at.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return true;
            }
            state = self.stop.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

impl Loopback {
    /// Listens on a free loopback port and responds according to `script`. Recorded times count from `epoch`, the start
    /// of the informer.
    ///
    /// # Errors
    /// If binding the port or spawning the thread fails.
    pub fn start(script: Script, epoch: Instant) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let addr = listener.local_addr()?;
        let state = State {
            script,
            requests: Vec::new(),
            used_connections: 0,
            accepted: 0,
            open: BTreeMap::new(),
            threads: Vec::new(),
            stopping: false,
        };
        let shared = Arc::new(Shared { epoch, state: Mutex::new(state), stop: Condvar::new() });
        let acceptor = thread::Builder::new().name("scripted-accept".into()).spawn({
            let shared = Arc::clone(&shared);
            move || accept(&listener, &shared)
        })?;
        Ok(Loopback { addr, shared, acceptor: Some(acceptor) })
    }

    /// Returns the address that the server listens on.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Checks whether the script refuses this request's connection. Call it before every request, including those that
    /// reuse a connection.
    ///
    /// # Errors
    /// [`ErrorKind::ConnectionRefused`] if the matching entry is a `refuse`. That consumes one of the entry's `times`
    /// and records the request with connection 0.
    pub fn gate(&self, path: &str, query: &[(String, String)], headers: &[(String, String)]) -> io::Result<()> {
        let at_ms = self.shared.now_ms();
        let verb = Verb::of(query);
        let mut state = self.shared.state();
        if !state.script.would_refuse(verb, query, headers) {
            return Ok(());
        }
        state.script.request(at_ms, verb, query, headers);
        state.requests.push(Request::new(at_ms, path, query, headers));
        Err(io::Error::new(ErrorKind::ConnectionRefused, format!("the script refuses this {verb}")))
    }

    /// Returns the requests so far, in order of arrival.
    pub fn requests(&self) -> Vec<Request> {
        self.shared.state().requests.clone()
    }

    /// Closes every connection, joins all threads, and returns the recorded requests.
    pub fn stop(mut self) -> Vec<Request> {
        self.shut_down();
        std::mem::take(&mut self.shared.state().requests)
    }

    fn shut_down(&mut self) {
        let Some(acceptor) = self.acceptor.take() else { return };
        self.shared.state().stopping = true;
        self.shared.stop.notify_all();
        // Connect to wake the blocked `accept`. If that fails, the thread is left running until the process exits.
        if TcpStream::connect_timeout(&self.addr, WAKE_TIMEOUT).is_ok() {
            let _ = acceptor.join();
        }
        let threads = {
            let mut state = self.shared.state();
            for stream in state.open.values() {
                let _ = stream.shutdown(Shutdown::Both); // the client may have closed it already
            }
            std::mem::take(&mut state.threads)
        };
        for thread in threads {
            let _ = thread.join(); // ignore panics during shutdown
        }
    }
}

impl Drop for Loopback {
    fn drop(&mut self) {
        self.shut_down();
    }
}

/// Accepts connections until the server stops, and serves each on its own thread.
fn accept(listener: &TcpListener, shared: &Arc<Shared>) {
    for stream in listener.incoming() {
        let mut state = shared.state();
        if state.stopping {
            return;
        }
        state.threads.retain(|thread| !thread.is_finished());
        let Ok(stream) = stream else { continue };
        if state.open.len() >= MAX_CONNECTIONS || stream.set_nodelay(true).is_err() {
            continue; // dropped: the client sees a closed connection
        }
        state.accepted += 1;
        let id = state.accepted;
        let stream = Arc::new(stream);
        state.open.insert(id, Arc::clone(&stream));
        let serving = thread::Builder::new().name(format!("scripted-{id}")).spawn({
            let shared = Arc::clone(shared);
            move || {
                let last = serve(&shared, &stream);
                shared.state().open.remove(&id);
                close(&stream, last);
            }
        });
        match serving {
            Ok(thread) => state.threads.push(thread),
            Err(_) => drop(state.open.remove(&id)),
        }
    }
}

/// What happens to a connection after a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AfterResponse {
    /// The connection stays open for another request.
    Reuse,
    /// The connection is closed.
    Close,
    /// The connection is reset.
    Reset,
}

/// Serves the requests of one connection, and returns how to end it.
fn serve(shared: &Shared, stream: &TcpStream) -> AfterResponse {
    let mut number = 0;
    let mut reader = RequestReader::new(UntilShutdown(stream), MAX_BODY);
    loop {
        let received = match reader.next_request(|| {}) {
            Ok(Some(received)) => received,
            Ok(None) => return AfterResponse::Close,
            Err(InvalidRequest { status, message }) => {
                let length = message.len();
                let mut to = stream;
                let _ =
                    write!(to, "HTTP/1.1 {status} \r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{message}");
                return AfterResponse::Close;
            }
        };
        let arrived = Instant::now();
        let after = match record_request(shared, &received.request, &mut number) {
            // The runner did not call `gate`. A reset is the closest that a listener can come to a refusal.
            Answer::Refuse => AfterResponse::Reset,
            Answer::Hang { .. } => until_closed(stream),
            Answer::Reply(timeline) => send_response(shared, stream, timeline, arrived).unwrap_or(AfterResponse::Close),
        };
        if after != AfterResponse::Reuse || received.close_after {
            return if after == AfterResponse::Reset { AfterResponse::Reset } else { AfterResponse::Close };
        }
    }
}

/// Closes the connection, or prepares it to be reset when its last handle is dropped.
fn close(stream: &TcpStream, last: AfterResponse) {
    match last {
        // With `SO_LINGER` 0, closing the socket sends an RST instead of a FIN.
        AfterResponse::Reset => drop(socket2::SockRef::from(stream).set_linger(Some(Duration::ZERO))),
        AfterResponse::Close | AfterResponse::Reuse => drop(stream.shutdown(Shutdown::Both)),
    }
}

fn has_connection_close(headers: &[(String, String)]) -> bool {
    let is_close = |(name, value): &(String, String)| {
        name.eq_ignore_ascii_case("connection") && value.trim().eq_ignore_ascii_case("close")
    };
    headers.iter().any(is_close)
}

/// Records a request and looks up its response. Assigns the connection's `number` on its first request.
fn record_request(shared: &Shared, received: &HttpRequest, number: &mut u64) -> Answer {
    let at_ms = shared.now_ms();
    let query: Vec<(String, String)> = query_pairs(&received.query).collect();
    let mut request = Request::new(at_ms, &received.path, &query, &received.headers);
    let mut state = shared.state();
    let answer = state.script.request(at_ms, request.verb, &query, &received.headers);
    if answer != Answer::Refuse {
        if *number == 0 {
            state.used_connections += 1;
            *number = state.used_connections;
        }
        request.connection = *number;
    }
    request.unexpected = answer == Answer::Hang { unexpected: true };
    state.requests.push(request);
    answer
}

/// Waits until the client closes, or the server is stopped.
fn until_closed(stream: &TcpStream) -> AfterResponse {
    let mut ignored = [0; 256];
    while matches!(UntilShutdown(stream).read(&mut ignored), Ok(1..)) {}
    AfterResponse::Close
}

/// How the end of a response body is signalled.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Framing {
    /// By chunked encoding, which this server adds.
    Chunked,
    /// By the scripted `Content-Length` or `Transfer-Encoding`.
    Scripted,
    /// This status has no body.
    None,
}

/// Writes a scripted response with its delays, counted from `arrived`.
fn send_response(
    shared: &Shared,
    mut stream: &TcpStream,
    mut timeline: Timeline,
    arrived: Instant,
) -> io::Result<AfterResponse> {
    let mut at = arrived + Duration::from_millis(timeline.head_after_ms());
    if !shared.sleep_until(at) {
        return Ok(AfterResponse::Close);
    }
    let framing = if matches!(timeline.status(), 204 | 304) {
        Framing::None
    } else if timeline.header("content-length").or(timeline.header("transfer-encoding")).is_some() {
        Framing::Scripted
    } else {
        Framing::Chunked
    };
    stream.write_all(response_head(&timeline, framing).as_bytes())?;
    let mut frame = Vec::new();
    while let Some((delay, bytes)) = timeline.next_part() {
        at += Duration::from_millis(delay);
        frame.clear();
        match framing {
            Framing::None => continue,
            Framing::Scripted => frame.extend_from_slice(bytes),
            Framing::Chunked if bytes.is_empty() => {} // an empty chunk would be the end of the body
            Framing::Chunked => {
                write!(frame, "{:x}\r\n", bytes.len())?;
                frame.extend_from_slice(bytes);
                frame.extend_from_slice(b"\r\n");
            }
        }
        if !shared.sleep_until(at) {
            return Ok(AfterResponse::Close);
        }
        stream.write_all(&frame)?;
    }
    Ok(match timeline.end() {
        EndKind::Reset => AfterResponse::Reset,
        EndKind::Hang => until_closed(stream),
        EndKind::Close => {
            if framing == Framing::Chunked {
                stream.write_all(b"0\r\n\r\n")?;
            }
            let framed = match framing {
                Framing::Chunked | Framing::None => true,
                Framing::Scripted => timeline.header("transfer-encoding").is_none() && timeline.ends_cleanly(),
            };
            if framed && !has_connection_close(timeline.headers()) {
                AfterResponse::Reuse
            } else {
                AfterResponse::Close
            }
        }
    })
}

fn response_head(timeline: &Timeline, framing: Framing) -> String {
    // Clients ignore the reason phrase, and the script has none.
    let mut head = format!("HTTP/1.1 {} \r\n", timeline.status());
    for (name, value) in timeline.headers() {
        head.push_str(&format!("{name}: {value}\r\n"));
    }
    if framing == Framing::Chunked {
        head.push_str("Transfer-Encoding: chunked\r\n");
    }
    head.push_str("\r\n");
    head
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{pairs, scenario_with_server};

    fn serve(server: &str) -> Loopback {
        Loopback::start(Script::new(&scenario_with_server(server).server), Instant::now()).unwrap()
    }

    fn send_request(stream: &mut TcpStream, target: &str, headers: &str) {
        stream.write_all(format!("GET {target} HTTP/1.1\r\nHost: x\r\n{headers}\r\n").as_bytes()).unwrap();
    }

    /// Reads until the text ends with `end`.
    fn read_to(stream: &mut TcpStream, end: &str) -> String {
        let mut text = String::new();
        while !text.ends_with(end) {
            let mut byte = [0];
            stream.read_exact(&mut byte).unwrap_or_else(|error| panic!("{error} after {text:?}"));
            text.push(char::from(byte[0]));
        }
        text
    }

    #[test]
    fn connection_is_reused_after_complete_response() {
        let server = serve(
            r#"[{"when": {"verb": "list"}, "times": 1, "reply": {"body": [{"text": "ab"}, {"text": ""}, {"text": "c", "afterMs": 3}]}},
                {"when": {"verb": "list"}, "reply": {"status": 404, "headers": {"Content-Length": "1"}, "body": [{"text": "d"}]}}]"#,
        );
        let mut stream = TcpStream::connect(server.addr()).unwrap();
        send_request(&mut stream, "/api/v1/pods?labelSelector=app%3Dx+y&limit=500", "Authorization: Bearer A\r\n");
        assert_eq!(
            read_to(&mut stream, "0\r\n\r\n"),
            concat!(
                "HTTP/1.1 200 \r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n",
                "2\r\nab\r\n1\r\nc\r\n0\r\n\r\n"
            )
        );
        send_request(&mut stream, "/api/v1/pods", "");
        assert_eq!(read_to(&mut stream, "\r\n\r\nd"), "HTTP/1.1 404 \r\nContent-Length: 1\r\n\r\nd");
        let mut other = TcpStream::connect(server.addr()).unwrap();
        send_request(&mut other, "/api/v1/pods", "");
        read_to(&mut other, "\r\n\r\nd");

        let requests = server.stop();
        let numbers: Vec<_> = requests.iter().map(|request| request.connection).collect();
        assert_eq!(numbers, [1, 1, 2]);
        assert_eq!(requests[0].path, "/api/v1/pods");
        assert_eq!(requests[0].query, pairs(&[("labelSelector", "app=x y"), ("limit", "500")]).into_iter().collect());
        assert_eq!(requests[0].headers, pairs(&[("authorization", "Bearer A")]).into_iter().collect());
    }

    #[test]
    fn body_shorter_than_content_length_closes_connection() {
        let server = serve(
            r#"[{"when": {"verb": "list"}, "reply": {"headers": {"Content-Length": "9"}, "body": [{"text": "ab"}]}}]"#,
        );
        let mut stream = TcpStream::connect(server.addr()).unwrap();
        send_request(&mut stream, "/", "");
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        assert_eq!(text, "HTTP/1.1 200 \r\nContent-Length: 9\r\n\r\nab");
    }

    #[test]
    fn reset_follows_the_bytes_already_sent() {
        let server = serve(r#"[{"when": {"verb": "watch"}, "reply": {"body": [{"text": "ab"}], "end": "reset"}}]"#);
        let mut stream = TcpStream::connect(server.addr()).unwrap();
        send_request(&mut stream, "/?watch=true", "");
        read_to(&mut stream, "2\r\nab\r\n");
        assert_eq!(stream.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
    }

    #[test]
    fn stop_closes_hanging_and_delayed_connections() {
        let server = serve(
            r#"[{"when": {"verb": "watch"}, "reply": {"body": [{"text": "a"}], "end": "hang"}},
                {"when": {"verb": "list", "query": {"limit": "1"}}, "reply": {"hang": true}},
                {"when": {"verb": "list"}, "reply": {"afterMs": 3600000}}]"#,
        );
        let mut watching = TcpStream::connect(server.addr()).unwrap();
        send_request(&mut watching, "/?watch=1", "");
        read_to(&mut watching, "1\r\na\r\n");
        let mut others: Vec<_> = ["/?limit=1", "/", "/?watch=1"]
            .iter()
            .map(|target| {
                let mut stream = TcpStream::connect(server.addr()).unwrap();
                send_request(&mut stream, target, "");
                stream
            })
            .collect();
        others.push(TcpStream::connect(server.addr()).unwrap()); // open, but sends no request
        others.push(watching);
        server.stop();
        for mut stream in others {
            // This would block if a connection were still open.
            while matches!(stream.read(&mut [0; 64]), Ok(1..)) {}
        }
    }

    #[test]
    fn gate_refuses_only_scripted_refusals() {
        let server = serve(
            r#"[{"when": {"verb": "watch"}, "times": 1, "reply": {"refuse": true}},
                {"when": {"verb": "watch"}, "reply": {"hang": true}}]"#,
        );
        let query = pairs(&[("watch", "true")]);
        let refused = server.gate("/api/v1/pods", &query, &[]).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
        assert!(server.gate("/api/v1/pods", &query, &[]).is_ok());
        let requests = server.stop();
        assert_eq!(requests.len(), 1);
        assert_eq!((requests[0].verb, requests[0].connection), (Verb::Watch, 0));
    }

    #[test]
    fn unscripted_request_is_recorded_as_unexpected() {
        let server = serve("[]");
        let mut stream = TcpStream::connect(server.addr()).unwrap();
        send_request(&mut stream, "/?watch=1", "");
        while server.requests().is_empty() {
            thread::yield_now();
        }
        assert!(server.stop()[0].unexpected);
    }

    #[test]
    fn malformed_request_gets_400() {
        let server = serve("[]");
        let mut stream = TcpStream::connect(server.addr()).unwrap();
        stream.write_all(b"GET  / HTTP/9\r\n\r\n").unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        assert!(text.starts_with("HTTP/1.1 400 "), "{text}");
        assert!(server.stop().is_empty());
    }
}

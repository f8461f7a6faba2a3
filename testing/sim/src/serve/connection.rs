//! One HTTP/1.1 connection: a thread that reads requests and a thread that writes responses.
//!
//! The requests of a connection are handled one at a time. The reader keeps reading during a response, to detect that
//! the client has disconnected.

use super::request::{Received, RequestReader};
use super::until_shutdown::UntilShutdown;
use super::{HIGH_WATER, LOW_WATER, Shared};
use crate::message::{CallId, Input};
use crate::server::MAX_BODY;
use std::fmt::Write as _;
use std::io::{self, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// A client that reads none of its pending data for this long is disconnected.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// A client's socket, and the bytes that wait to be written to it.
pub(super) struct Connection {
    stream: TcpStream,
    out: Mutex<Out>,
    changed: Condvar,
}

/// The output buffer of a connection, and the state of its current response.
#[derive(Default)]
struct Out {
    bytes: Vec<u8>,
    /// The call whose response is in progress.
    call: Option<CallId>,
    paused: bool,
    chunked: bool,
    /// Close the connection after this response, because the client asked for that or does not support keep-alive.
    close_after: bool,
    /// The client uses HTTP/1.1, so it supports chunked encoding.
    is_http11: bool,
    /// The request was a HEAD, so the response has no body.
    is_head: bool,
    /// Close the connection once `bytes` has been sent.
    closing: bool,
    closed: bool,
}

/// A connection with its reader and writer threads.
pub(super) struct OpenConnection {
    pub(super) connection: Arc<Connection>,
    pub(super) threads: [JoinHandle<()>; 2],
}

/// Starts the two threads of a connection.
pub(super) fn open(shared: &Arc<Shared>, stream: TcpStream) -> io::Result<OpenConnection> {
    // Watch events are small, and Nagle's algorithm would delay them.
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
    let connection = Arc::new(Connection { stream, out: Mutex::default(), changed: Condvar::new() });
    let spawn = |name: &str, work: fn(&Arc<Shared>, &Arc<Connection>)| {
        let shared = Arc::clone(shared);
        let connection = Arc::clone(&connection);
        thread::Builder::new().name(name.into()).spawn(move || work(&shared, &connection))
    };
    let writer = spawn("sim-writer", write)?;
    match spawn("sim-reader", read) {
        Ok(reader) => Ok(OpenConnection { connection, threads: [reader, writer] }),
        Err(error) => {
            connection.finish();
            Err(error)
        }
    }
}

impl Connection {
    fn out(&self) -> MutexGuard<'_, Out> {
        self.out.lock().unwrap_or_else(PoisonError::into_inner)
    }

    // ---- Called for the server's outputs ----

    pub(super) fn begin(&self, id: CallId) {
        self.out().call = Some(id);
    }

    /// Buffers a response head, and chooses how its body is framed.
    pub(super) fn head(&self, status: u16, headers: &[(&'static str, String)]) {
        let mut head = format!("HTTP/1.1 {status} {}\r\n", reason(status));
        for (name, value) in headers {
            write!(head, "{name}: {value}\r\n").expect("writing to a String cannot fail");
        }
        let mut out = self.out();
        out.chunked = false;
        if !headers.iter().any(|(name, _)| *name == "content-length") {
            out.chunked = out.is_http11 && !out.is_head;
            // HTTP/1.0 has no chunked encoding, so closing the connection ends the body.
            out.close_after |= !out.is_http11;
        }
        if out.chunked {
            head.push_str("transfer-encoding: chunked\r\n");
        }
        if out.close_after {
            head.push_str("connection: close\r\n");
        }
        head.push_str("\r\n");
        out.bytes.extend_from_slice(head.as_bytes());
        self.changed.notify_all();
    }

    /// Buffers a body chunk. Returns true if the call should be paused.
    pub(super) fn body(&self, bytes: &[u8]) -> bool {
        let mut out = self.out();
        if out.closed || out.is_head || bytes.is_empty() {
            return false;
        }
        if out.chunked {
            write!(out.bytes, "{:x}\r\n", bytes.len()).expect("writing to a Vec cannot fail");
        }
        out.bytes.extend_from_slice(bytes);
        if out.chunked {
            out.bytes.extend_from_slice(b"\r\n");
        }
        out.paused |= out.bytes.len() > HIGH_WATER;
        self.changed.notify_all();
        out.paused
    }

    pub(super) fn end(&self) {
        let mut out = self.out();
        if out.chunked {
            out.bytes.extend_from_slice(b"0\r\n\r\n");
        }
        out.call = None;
        out.paused = false;
        out.closing |= out.close_after;
        self.changed.notify_all();
    }

    // ---- Closing, and the reader's helpers ----

    /// Closes the connection after the buffered bytes have been sent.
    pub(super) fn close_when_flushed(&self) {
        self.out().closing = true;
        self.changed.notify_all();
    }

    /// Waits until the connection is closed. Returns false if `deadline` passes first.
    pub(super) fn wait_closed(&self, deadline: Instant) -> bool {
        let mut out = self.out();
        while !out.closed {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return false;
            }
            out = self.changed.wait_timeout(out, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        true
    }

    /// Shuts the socket down, which ends the reader. On Unix, it also interrupts a blocked write.
    pub(super) fn shut(&self) {
        // This fails if the client has already closed the connection.
        drop(self.stream.shutdown(Shutdown::Both));
        self.finish();
    }

    fn finish(&self) {
        let mut out = self.out();
        out.closed = true;
        out.bytes = Vec::new();
        self.changed.notify_all();
    }

    /// Waits until the current response is complete. Returns false if the connection is closed or closing.
    fn wait_for_response(&self) -> bool {
        let mut out = self.out();
        while out.call.is_some() && !out.closed {
            out = self.changed.wait(out).unwrap_or_else(PoisonError::into_inner);
        }
        !out.closed && !out.closing
    }

    fn send_continue(&self) {
        if self.wait_for_response() {
            self.out().bytes.extend_from_slice(b"HTTP/1.1 100 Continue\r\n\r\n");
            self.changed.notify_all();
        }
    }

    /// Responds to a malformed or oversized request without involving the server, and closes the connection.
    fn reject(&self, status: u16, text: &str) {
        let mut out = self.out();
        out.close_after = true;
        drop(out);
        self.head(status, &[("content-type", "text/plain".into()), ("content-length", text.len().to_string())]);
        self.body(text.as_bytes());
        self.end();
    }
}

/// The writer thread: sends the buffered output, and resumes a paused response when the buffer has drained.
fn write(shared: &Arc<Shared>, connection: &Arc<Connection>) {
    let mut batch = Vec::new();
    loop {
        let closing = {
            let mut out = connection.out();
            while out.bytes.is_empty() && !out.closing && !out.closed {
                out = connection.changed.wait(out).unwrap_or_else(PoisonError::into_inner);
            }
            if out.closed || (out.bytes.is_empty() && out.closing) {
                break;
            }
            batch.clear();
            std::mem::swap(&mut batch, &mut out.bytes);
            out.closing
        };
        if (&connection.stream).write_all(&batch).is_err() {
            break;
        }
        // Free the large buffer that a list leaves behind, so that an idle watch does not keep it.
        if batch.capacity() > 2 * LOW_WATER {
            batch = Vec::new();
        }
        let resume = {
            let mut out = connection.out();
            let resume = out.paused && out.bytes.len() < LOW_WATER;
            if resume {
                out.paused = false;
            }
            out.call.filter(|_| resume && !closing)
        };
        if let Some(id) = resume {
            shared.feed(Input::Resume { id });
        }
    }
    let call = connection.out().call;
    connection.shut();
    if let Some(id) = call {
        shared.closed(id);
    }
}

/// The reader thread: passes requests to the server, each after the previous response is complete.
fn read(shared: &Arc<Shared>, connection: &Arc<Connection>) {
    let mut reader = RequestReader::new(UntilShutdown(&connection.stream), MAX_BODY);
    let mut call = None;
    while let Some(received) = reader.next_request(|| connection.send_continue()).transpose() {
        if !connection.wait_for_response() {
            break;
        }
        let Received { request, is_http11, close_after } = match received {
            Ok(received) => received,
            Err(error) => {
                connection.reject(error.status, error.message);
                break;
            }
        };
        {
            let mut out = connection.out();
            out.is_http11 = is_http11;
            out.close_after = close_after;
            out.is_head = request.method == "HEAD";
        }
        call = shared.request(connection, request);
        if call.is_none() {
            break;
        }
    }
    // Either side may have ended the connection. A complete response is still flushed.
    if let Some(id) = call {
        shared.closed(id);
    }
    let out = connection.out();
    let unfinished = out.call.is_some();
    drop(out);
    if unfinished {
        connection.shut();
    } else {
        connection.close_when_flushed();
    }
}

fn reason(status: u16) -> &'static str {
    match status {
        200 => "OK",
        201 => "Created",
        400 => "Bad Request",
        401 => "Unauthorized",
        404 => "Not Found",
        405 => "Method Not Allowed",
        406 => "Not Acceptable",
        409 => "Conflict",
        410 => "Gone",
        413 => "Request Entity Too Large",
        415 => "Unsupported Media Type",
        422 => "Unprocessable Entity",
        429 => "Too Many Requests",
        431 => "Request Header Fields Too Large",
        500 => "Internal Server Error",
        503 => "Service Unavailable",
        504 => "Gateway Timeout",
        _ => "Unknown",
    }
}

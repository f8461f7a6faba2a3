//! One HTTP/1.1 connection: a thread that reads requests and a thread that writes responses.
//!
//! The requests of a connection are handled one at a time. The reader keeps reading during a response, to detect that
//! the client has disconnected.

use super::{HIGH_WATER, LOW_WATER, Shared};
use crate::message::{CallId, HttpRequest, Input};
use crate::server::MAX_BODY;
use std::fmt::Write as _;
use std::io::{self, Read, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Maximum size of a request head. Selectors can be long, and the real server accepts 1 MiB.
const MAX_HEAD: usize = 1024 * 1024;

/// Maximum number of headers in a request.
const MAX_HEADERS: usize = 100;

/// A client that reads none of its pending data for this long is disconnected.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct Connection {
    stream: TcpStream,
    out: Mutex<Out>,
    changed: Condvar,
}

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

    /// Waits until the connection is closed or `deadline` passes.
    pub(super) fn wait_closed(&self, deadline: Instant) {
        let mut out = self.out();
        while !out.closed {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            out = self.changed.wait_timeout(out, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Shuts the socket down, which interrupts a blocked read or write.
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

fn read(shared: &Arc<Shared>, connection: &Arc<Connection>) {
    let mut buffer = Vec::new();
    let mut call = None;
    'requests: loop {
        let request = loop {
            match parse(&buffer) {
                Ok(Parsed::Request { request, used, is_http11, close_after }) => {
                    buffer.drain(..used);
                    break (request, is_http11, close_after);
                }
                Ok(Parsed::Partial { wants_continue }) => {
                    if wants_continue && connection.wait_for_response() {
                        let mut out = connection.out();
                        out.bytes.extend_from_slice(b"HTTP/1.1 100 Continue\r\n\r\n");
                        connection.changed.notify_all();
                        drop(out);
                    }
                    if !receive(connection, &mut buffer, wants_continue) {
                        break 'requests;
                    }
                }
                Err(ParseError(status, message)) => {
                    if connection.wait_for_response() {
                        connection.reject(status, message);
                    }
                    break 'requests;
                }
            }
        };
        if !connection.wait_for_response() {
            break;
        }
        let (request, is_http11, close_after) = request;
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

/// Reads more bytes, and returns false at the end of the connection. If `sent_continue` is set, reads the rest of the
/// request, so that `100 Continue` is sent only once.
fn receive(connection: &Connection, buffer: &mut Vec<u8>, sent_continue: bool) -> bool {
    let mut chunk = [0; 16 * 1024];
    loop {
        match (&connection.stream).read(&mut chunk) {
            Ok(0) => return false,
            Ok(len) => buffer.extend_from_slice(&chunk[..len]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(_) => return false,
        }
        if !sent_continue || !matches!(parse(buffer), Ok(Parsed::Partial { .. })) {
            return true;
        }
    }
}

enum Parsed {
    Partial { wants_continue: bool },
    Request { request: HttpRequest, used: usize, is_http11: bool, close_after: bool },
}

/// The HTTP status and message for a request that cannot be parsed.
struct ParseError(u16, &'static str);

fn parse(buffer: &[u8]) -> Result<Parsed, ParseError> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut head = httparse::Request::new(&mut headers);
    let partial = Ok(Parsed::Partial { wants_continue: false });
    let body_at = match head.parse(buffer) {
        Ok(httparse::Status::Complete(at)) => at,
        Ok(httparse::Status::Partial) if buffer.len() > MAX_HEAD => {
            return Err(ParseError(431, "the request head is too large"));
        }
        Ok(httparse::Status::Partial) => return partial,
        Err(httparse::Error::TooManyHeaders) => return Err(ParseError(431, "there are too many headers")),
        Err(_) => return Err(ParseError(400, "invalid HTTP request")),
    };
    let is_http11 = head.version == Some(1);
    let mut request =
        HttpRequest::new(head.method.expect("the head is complete"), head.path.expect("the head is complete"));
    for header in head.headers.iter() {
        let value = String::from_utf8_lossy(header.value);
        request = request.header(header.name, value.trim());
    }
    let has = |name: &str, token: &str| request.value(name).is_some_and(|value| value.eq_ignore_ascii_case(token));
    let close_after = has("connection", "close") || (!is_http11 && !has("connection", "keep-alive"));
    let rest = &buffer[body_at..];
    let wants_continue = rest.is_empty() && has("expect", "100-continue");
    let (body, used) = if has("transfer-encoding", "chunked") {
        match dechunk(rest)? {
            Some(found) => found,
            None => return Ok(Parsed::Partial { wants_continue }),
        }
    } else {
        let length = match request.value("content-length").map(str::parse::<usize>) {
            None => 0,
            Some(Ok(length)) if length > MAX_BODY => return Err(ParseError(413, "the body is too large")),
            Some(Ok(length)) => length,
            Some(Err(_)) => return Err(ParseError(400, "content-length is not a number")),
        };
        if rest.len() < length {
            return Ok(Parsed::Partial { wants_continue });
        }
        (rest[..length].to_vec(), length)
    };
    request.body = body;
    Ok(Parsed::Request { request, used: body_at + used, is_http11, close_after })
}

/// Decodes a chunked body. Returns it with the number of bytes consumed, or `None` if it is incomplete.
fn dechunk(mut rest: &[u8]) -> Result<Option<(Vec<u8>, usize)>, ParseError> {
    let total = rest.len();
    let mut body = Vec::new();
    loop {
        let (at, size) = match httparse::parse_chunk_size(rest) {
            Ok(httparse::Status::Complete(found)) => found,
            Ok(httparse::Status::Partial) => return Ok(None),
            Err(_) => return Err(ParseError(400, "invalid chunk size")),
        };
        let size = usize::try_from(size).unwrap_or(usize::MAX);
        if size.saturating_add(body.len()) > MAX_BODY {
            return Err(ParseError(413, "the body is too large"));
        }
        // The chunk's data and CRLF. For the last chunk this is the final empty line; trailers are not supported.
        let end = at + size + 2;
        if rest.len() < end {
            return Ok(None);
        }
        if rest[at + size..end] != *b"\r\n" {
            return Err(ParseError(400, "chunk data is not followed by CRLF"));
        }
        body.extend_from_slice(&rest[at..at + size]);
        rest = &rest[end..];
        if size == 0 {
            return Ok(Some((body, total - rest.len())));
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn request(text: &str) -> Option<(HttpRequest, usize, bool)> {
        match parse(text.as_bytes()) {
            Ok(Parsed::Request { request, used, close_after, .. }) => Some((request, used, close_after)),
            Ok(Parsed::Partial { .. }) => None,
            Err(ParseError(status, text)) => panic!("{status} {text}"),
        }
    }

    #[test]
    fn parses_content_length_and_chunked_bodies() {
        let length = "POST /a?b HTTP/1.1\r\nContent-Length: 3\r\n\r\nxyzGET";
        let (parsed, used, close_after) = request(length).unwrap();
        assert_eq!((parsed.body.as_slice(), used, close_after), (b"xyz".as_slice(), length.len() - 3, false));
        let chunks = "PUT /a HTTP/1.1\r\nTransfer-Encoding: chunked\r\nConnection: close\r\n\r\n2\r\nxy\r\n1;q\r\nz\r\n0\r\n\r\n";
        let (parsed, used, close_after) = request(chunks).unwrap();
        assert_eq!((parsed.body.as_slice(), used, close_after), (b"xyz".as_slice(), chunks.len(), true));
        for cut in 0..chunks.len() {
            assert!(request(&chunks[..cut]).is_none(), "{cut}");
        }
    }

    #[test]
    fn malformed_and_oversized_requests_are_rejected() {
        for (text, status) in [
            ("\u{1}\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nContent-Length: x\r\n\r\n", 400),
            ("GET / HTTP/1.1\r\nContent-Length: 99999999\r\n\r\n", 413),
            ("GET / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nz\r\n", 400),
            ("GET / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nabc", 400),
        ] {
            assert!(matches!(parse(text.as_bytes()), Err(ParseError(have, _)) if have == status), "{text:?}");
        }
    }
}

//! [`Exchange`]: a sans-IO HTTP/1.1 client for one connection. The adapters do the reads and writes.
//!
//! This is our own state machine over `httparse`. hyper's client and `ureq-proto` keep the request, and hyper several KiB of
//! buffers, for the minutes that a watch lasts. `ureq-proto` also rejects chunk lines over 20 bytes and a 100 response with headers.
//!
//! ```text
//!         begin                  final head         part() returns Done
//!  Idle ────────► AwaitingHead ─────────────► Body ─────────────────────► Idle, or Finished
//!                    └── EOF: error             └── early EOF: error
//! ```
//!
//! Writing the request and reading the response overlap, because a server may respond before it has read the whole
//! request. The adapter writes [`unsent`](Exchange::unsent) and polls [`head`](Exchange::head) or
//! [`part`](Exchange::part). It reads into [`space`](Exchange::space) only when they have nothing to return.
//!
//! - Errors are sticky, so a truncated response never looks complete.
//! - At most [`BUFFER`] bytes are read ahead. The buffer of a quiet stream shrinks to [`SMALL_BUFFER`].
//! - Body bytes are copied once, and all buffered bytes are returned together.
//! - A connection is reusable ([`is_idle`](Exchange::is_idle)) if the response is complete, the whole request was
//!   written, and the server allows keep-alive and has sent nothing since. The adapter closes any other connection.
//!
//! Framing strictly follows RFC 9112, sections 6.3, 7.1 and 9.3. A response with an ambiguous length is an error.
//!
//! ```
//! use informer_core::{Key, Resource};
//! use informer_runtime::Config;
//! use informer_runtime::client::api::ApiRequest;
//! use informer_runtime::client::transport::http1::{Exchange, Part};
//! use informer_runtime::client::transport::request::Outgoing;
//! use std::io::Write;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let config = Config::from_url("http://10.0.0.1:8001")?;
//! let call = ApiRequest::get(&Resource::cluster("", "v1", "nodes", "Node"), &Key::new("", "n"))?;
//! let mut exchange = Exchange::new();
//! # let mut faults = || -> Result<(), informer_runtime::client::transport::error::Fault> {
//! exchange.begin(&Outgoing::call(&config, &call, false)?)?;
//! assert!(exchange.unsent().starts_with(b"GET /api/v1/nodes/n HTTP/1.1\r\nhost: 10.0.0.1:8001\r\n"));
//! exchange.sent(exchange.unsent().len());
//!
//! let response = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}";
//! exchange.space().write_all(response)?;
//! exchange.filled(response.len());
//! assert_eq!(exchange.head()?.map(|head| head.status), Some(200));
//! assert_eq!(exchange.part()?, Part::Bytes(b"{}".to_vec()));
//! assert_eq!(exchange.part()?, Part::Done);
//! assert!(exchange.is_idle());
//! # Ok(())
//! # };
//! # faults().map_err(|fault| fault.text)?;
//! # Ok(())
//! # }
//! ```

mod chunked;

#[cfg(test)]
mod tests;

use crate::client::config::Warnings;
use crate::client::transport::error::Fault;
use crate::client::transport::request::{Outgoing, Unanswered, head};
use chunked::Chunked;
use http::Method;
use http::header::{CONTENT_LENGTH, HOST};
use informer_core::wire::Head;
use std::fmt;

/// The maximum size of the read buffer, and therefore of a response head. Real heads are smaller than 2 KiB.
pub const BUFFER: usize = 64 * 1024;

/// The size of the read buffer at first and while no data arrives. Most connections carry a quiet watch, and most
/// response heads fit.
pub const SMALL_BUFFER: usize = 1024;

/// The minimum factor by which a full buffer grows. Three reads take it from [`SMALL_BUFFER`] to [`BUFFER`].
const GROWTH: usize = 4;

/// The maximum size of a request line and its headers. A selector can be longer, but servers would reject it.
pub const REQUEST_HEAD: usize = 64 * 1024;

/// How many response headers are parsed without allocating. More are accepted: only [`BUFFER`] limits the head.
pub const MAX_HEADERS: usize = 128;

/// The requests and responses of one connection, one at a time. See the [module](self).
pub struct Exchange {
    stage: Http1Stage,
    /// The encoded request. Freed once it is written.
    outgoing: Vec<u8>,
    sent: usize,
    /// The write error, if any.
    unsendable: Option<Box<Fault>>,
    /// The read error, if any.
    unreadable: Option<Box<Fault>>,
    buffer: Vec<u8>,
    /// `buffer[start..end]` has been read but not parsed.
    start: usize,
    end: usize,
    /// The last read filled the buffer.
    filled: bool,
    /// Bytes read since the last [`rest`](Self::rest).
    burst: usize,
    /// The size of the previous burst, as an estimate for the next.
    last_burst: usize,
    /// At least one byte of the response has arrived.
    answered: bool,
    /// The stream has reached EOF or a read error.
    closed: bool,
    warnings: Option<Warnings>,
}

/// The progress of the connection's current request.
#[derive(Debug)]
enum Http1Stage {
    /// Ready for a request.
    Idle,
    /// A request with this method is in flight.
    AwaitingHead(Method),
    Body {
        framing: Framing,
        /// The server allows another request on this connection.
        keep_alive: bool,
    },
    /// The response is complete, and the connection cannot be reused.
    Finished,
}

/// How the end of a body is determined.
#[derive(Debug)]
enum Framing {
    /// The number of bytes that remain.
    Sized(u64),
    Chunked(Chunked),
    /// The body ends when the connection closes.
    Close,
}

/// The result of polling for body data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// All buffered data: at least one byte and at most [`BUFFER`].
    Bytes(Vec<u8>),
    /// No data is buffered. Do IO and poll again.
    Wait,
    /// The body is complete.
    Done,
}

impl Default for Exchange {
    fn default() -> Self {
        Exchange::new()
    }
}

impl Exchange {
    /// Creates the state of a newly opened connection.
    pub fn new() -> Self {
        Exchange {
            stage: Http1Stage::Idle,
            outgoing: Vec::new(),
            sent: 0,
            unsendable: None,
            unreadable: None,
            buffer: vec![0; SMALL_BUFFER],
            start: 0,
            end: 0,
            filled: false,
            burst: 0,
            last_burst: 0,
            answered: false,
            closed: false,
            warnings: None,
        }
    }

    /// Encodes a request. The adapter then writes the bytes in [`unsent`](Self::unsent).
    ///
    /// # Errors
    ///
    /// The head is larger than [`REQUEST_HEAD`], or a write fence rejects the request. Nothing is sent.
    ///
    /// # Panics
    ///
    /// If the connection is not [idle](Self::is_idle).
    pub fn begin(&mut self, outgoing: &Outgoing) -> Result<(), Fault> {
        assert!(self.is_idle(), "a request was made on a connection that is not idle");
        let bytes = encode_request(outgoing)?;
        outgoing.before_send()?;
        self.outgoing = bytes;
        self.warnings = Some(outgoing.warnings.clone());
        self.sent = 0;
        self.answered = false;
        self.stage = Http1Stage::AwaitingHead(outgoing.head.method().clone());
        Ok(())
    }

    /// Returns the request bytes that remain to be written.
    pub fn unsent(&self) -> &[u8] {
        self.outgoing.get(self.sent..).unwrap_or_default()
    }

    /// Records that `bytes` bytes of the request were written.
    ///
    /// # Panics
    ///
    /// If `bytes` exceeds the length of [`unsent`](Self::unsent).
    pub fn sent(&mut self, bytes: usize) {
        assert!(bytes <= self.unsent().len(), "more bytes were reported as sent than the request has");
        self.sent += bytes;
        if self.unsent().is_empty() {
            self.outgoing = Vec::new();
        }
    }

    /// Records a write error. A response may still arrive; the error then only prevents reuse of the connection.
    pub fn unsendable(&mut self, why: Fault) {
        self.outgoing = Vec::new();
        self.unsendable = Some(Box::new(why));
    }

    /// Describes a request that got no response head, for the decision to resend it. `opened` is true if the connection
    /// was opened for this request. If no byte was written, the server cannot have processed it.
    pub fn unanswered(&self, opened: bool) -> Unanswered {
        let awaiting_head = matches!(self.stage, Http1Stage::AwaitingHead(_));
        Unanswered { unread: awaiting_head && self.sent == 0, dead: awaiting_head, answered: self.answered, opened }
    }

    /// Returns the buffer to read into. It is not empty if the head and the body were polled since the last read.
    pub fn space(&mut self) -> &mut [u8] {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        if self.filled && self.buffer.len() < BUFFER {
            let size = (self.buffer.len() * GROWTH).max(self.last_burst.next_power_of_two()).min(BUFFER);
            if self.end == 0 {
                self.buffer = vec![0; size];
            } else {
                self.buffer.resize(size, 0);
            }
        }
        self.filled = false;
        debug_assert!(self.end < self.buffer.len(), "the read buffer is full because head() or part() was not polled");
        &mut self.buffer[self.end..]
    }

    /// Records that `bytes` bytes were read into [`space`](Self::space). Zero means EOF.
    ///
    /// # Panics
    ///
    /// If `bytes` exceeds the length of that space.
    pub fn filled(&mut self, bytes: usize) {
        assert!(bytes <= self.buffer.len() - self.end, "more bytes were reported as read than the buffer holds");
        self.closed |= bytes == 0;
        self.answered |= bytes > 0;
        self.end += bytes;
        self.burst = self.burst.saturating_add(bytes);
        self.filled = self.end == self.buffer.len();
    }

    /// Records a read error. Buffered data is still returned, but the error does not end a body as EOF can.
    pub fn unreadable(&mut self, why: Fault) {
        self.closed = true;
        self.unreadable = Some(Box::new(why));
    }

    /// Returns true if the last read filled a buffer that can still grow. More data is then probably available, and
    /// reading it before calling [`part`](Self::part) gives one larger chunk.
    pub fn wants_more(&self) -> bool {
        self.filled && self.buffer.len() < BUFFER && !self.closed
    }

    /// Shrinks an empty buffer. Call it when no data is available. One full read restores the size of the last burst.
    pub fn rest(&mut self) {
        if self.burst > 0 {
            self.last_burst = std::mem::take(&mut self.burst).min(BUFFER);
        }
        if self.start == self.end && self.buffer.len() > SMALL_BUFFER {
            self.buffer = vec![0; SMALL_BUFFER];
            self.start = 0;
            self.end = 0;
            self.filled = false;
        }
    }

    /// True if another request can be made.
    pub fn is_idle(&self) -> bool {
        matches!(self.stage, Http1Stage::Idle) && self.start == self.end && !self.closed
    }

    /// Returns the response head, or `None` if more must be read. Skips interim (1xx) responses, except 101.
    ///
    /// # Errors
    ///
    /// The head is not valid HTTP/1.1, is larger than [`BUFFER`], or is cut off by the end of the connection.
    ///
    /// # Panics
    ///
    /// If no request is in flight, or its head was already returned.
    pub fn head(&mut self) -> Result<Option<Head>, Fault> {
        self.head_with(|_| ())
    }

    /// Like [`head`](Self::head), and passes all headers to `inspect`.
    pub(super) fn head_with(&mut self, inspect: impl FnOnce(&[httparse::Header<'_>])) -> Result<Option<Head>, Fault> {
        let Http1Stage::AwaitingHead(method) = &self.stage else {
            panic!("head() was called while no response head is expected")
        };
        loop {
            let read = &self.buffer[self.start..self.end];
            let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
            let mut more_headers;
            let mut response = httparse::Response::new(&mut headers);
            let mut parsed = response.parse(read);
            if parsed == Err(httparse::Error::TooManyHeaders) {
                more_headers = vec![httparse::EMPTY_HEADER; read.split(|byte| *byte == b'\n').count()];
                response = httparse::Response::new(&mut more_headers);
                parsed = response.parse(read);
            }
            let parsed = parsed.map_err(|error| invalid_response(error).because(error))?;
            let httparse::Status::Complete(length) = parsed else { break };
            let status = response.code.unwrap_or_default();
            let version = response.version.unwrap_or_default();
            if matches!(status, 100 | 102..=199) {
                self.start += length;
                continue;
            }
            let framing = framing(method, status, version, response.headers)?;
            let keep_alive = is_keep_alive(version, response.headers)
                && status != 101
                && !matches!(framing, Framing::Close)
                && !has_conflicting_framing(method, status, response.headers);
            let fields = response.headers.iter().map(|header| (header.name, header.value));
            if let Some(warnings) = self.warnings.take() {
                warnings.report(fields.clone());
            }
            inspect(response.headers);
            let head = head(status, fields);
            self.start += length;
            self.stage = Http1Stage::Body { framing, keep_alive };
            return Ok(Some(head));
        }
        if self.closed {
            return Err(match self.unreadable.as_mut().or(self.unsendable.as_mut()) {
                Some(why) => repeat_fault(why),
                None if self.answered => Fault::closed("the server closed the connection within the response headers"),
                None => Fault::closed("the server closed the connection without a response"),
            });
        }
        if self.end - self.start >= BUFFER {
            return Err(Fault::broken(format_args!("the response head has more than {BUFFER} bytes")));
        }
        Ok(None)
    }

    /// Returns the buffered body data.
    ///
    /// # Errors
    ///
    /// The chunked encoding is invalid, or the connection ended within the body. Earlier data is returned first.
    ///
    /// # Panics
    ///
    /// If the head has not been returned yet.
    pub fn part(&mut self) -> Result<Part, Fault> {
        let (framing, keep_alive) = match &mut self.stage {
            Http1Stage::Body { framing, keep_alive } => (framing, *keep_alive),
            Http1Stage::Idle | Http1Stage::Finished => return Ok(Part::Done),
            Http1Stage::AwaitingHead(_) => panic!("part() was called before the response head arrived"),
        };
        let read = &self.buffer[self.start..self.end];
        let mut part = Vec::new();
        let (used, done) = match framing {
            Framing::Sized(left) => {
                let taken = usize::try_from(*left).map_or(read.len(), |left| left.min(read.len()));
                part.extend_from_slice(&read[..taken]);
                *left -= taken as u64;
                (taken, Ok(*left == 0))
            }
            Framing::Chunked(chunked) => {
                part.reserve_exact(read.len());
                let (used, fault) = chunked.take(read, &mut part);
                (used, fault.map_or(Ok(chunked.is_done()), Err))
            }
            Framing::Close => {
                part.extend_from_slice(read);
                (read.len(), Ok(self.closed && self.unreadable.is_none()))
            }
        };
        self.start += used;
        // Return the data that precedes an error. The next call hits the error again.
        let done = match done {
            Err(why) if part.is_empty() => return Err(invalid_response(why)),
            done => done == Ok(true),
        };
        if done {
            let sent = self.unsent().is_empty() && self.unsendable.is_none();
            self.stage = if keep_alive && sent { Http1Stage::Idle } else { Http1Stage::Finished };
        }
        match () {
            () if !part.is_empty() => Ok(Part::Bytes(part)),
            () if done => Ok(Part::Done),
            () if self.closed => Err(match &mut self.unreadable {
                Some(why) => repeat_fault(why),
                None => Fault::closed("the connection was closed inside the body"),
            }),
            () => Ok(Part::Wait),
        }
    }
}

impl fmt::Debug for Exchange {
    /// Omits the request, which carries credentials, and the response.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unsent = self.unsent().len();
        let unread = self.end - self.start;
        write!(f, "exchange ({:?}, {unsent} bytes to send, {unread} read ahead)", self.stage)
    }
}

/// Copies a stored fault. Only the first copy gets the source, which cannot be cloned.
fn repeat_fault(why: &mut Fault) -> Fault {
    Fault { text: why.text.clone(), source: why.source.take(), ..*why }
}

fn invalid_response(why: impl fmt::Display) -> Fault {
    Fault::broken(format_args!("invalid HTTP/1.1 response: {why}"))
}

/// Encodes a request as HTTP/1.1, with the target in the request line and the server in the `Host` header.
fn encode_request(outgoing: &Outgoing) -> Result<Vec<u8>, Fault> {
    let method = outgoing.head.method().as_str();
    let target = outgoing.target();
    let body = &outgoing.body;
    let mut bytes = Vec::with_capacity(SMALL_BUFFER.max(body.len() + SMALL_BUFFER / 2));
    for piece in [method, " ", target, " HTTP/1.1\r\n"] {
        bytes.extend_from_slice(piece.as_bytes());
    }
    let mut line = |name: &str, value: &[u8]| {
        for piece in [name.as_bytes(), b": ", value, b"\r\n"] {
            bytes.extend_from_slice(piece);
        }
    };
    line(HOST.as_str(), outgoing.host().as_bytes());
    for (name, value) in outgoing.head.headers() {
        line(name.as_str(), value.as_bytes());
    }
    if !body.is_empty() {
        line(CONTENT_LENGTH.as_str(), body.len().to_string().as_bytes());
    }
    bytes.extend_from_slice(b"\r\n");
    if bytes.len() > REQUEST_HEAD {
        let path = target.split('?').next().unwrap_or_default();
        let size = bytes.len();
        return Err(Fault::broken(format_args!(
            "{method} {path} cannot be sent: its head has {size} bytes, and the limit is {REQUEST_HEAD}; use a shorter selector or \
             token"
        )));
    }
    bytes.extend_from_slice(body);
    Ok(bytes)
}

/// Returns the comma-separated values of all headers called `name`.
fn list_values<'h>(headers: &'h [httparse::Header<'_>], name: &'static str) -> impl Iterator<Item = &'h [u8]> {
    let named = headers.iter().filter(move |header| header.name.eq_ignore_ascii_case(name));
    named.flat_map(|header| header.value.split(|byte| *byte == b',')).map(<[u8]>::trim_ascii)
}

/// Determines how the body ends (RFC 9112, section 6.3).
fn framing(method: &Method, status: u16, version: u8, headers: &[httparse::Header<'_>]) -> Result<Framing, Fault> {
    if method == Method::HEAD || matches!(status, 100..=199 | 204 | 304) {
        return Ok(Framing::Sized(0));
    }
    let mut codings = list_values(headers, "transfer-encoding").filter(|coding| !coding.is_empty()).peekable();
    if codings.peek().is_some() {
        if version == 0 {
            return Err(invalid_response("a transfer-encoding in HTTP/1.0 makes the response length ambiguous"));
        }
        let first = codings.next().unwrap_or_default();
        let more = codings.next().is_some();
        if more || !first.eq_ignore_ascii_case(b"chunked") {
            let coding = String::from_utf8_lossy(first).into_owned();
            return Err(invalid_response(format_args!("unsupported transfer-encoding ({coding:?})")));
        }
        return Ok(Framing::Chunked(Chunked::default()));
    }
    let mut length = None;
    for value in list_values(headers, "content-length") {
        let number = value.iter().all(u8::is_ascii_digit).then(|| std::str::from_utf8(value).ok()?.parse().ok());
        let Some(number) = number.flatten() else {
            let value = String::from_utf8_lossy(value).into_owned();
            return Err(invalid_response(format_args!("{value:?} is not a valid content-length")));
        };
        if length.is_some_and(|length| length != number) {
            return Err(invalid_response("it has two content-lengths"));
        }
        length = Some(number);
    }
    Ok(length.map_or(Framing::Close, Framing::Sized))
}

/// Returns true if the response has a framing header that must be ignored: a length beside chunked encoding, or a
/// length or encoding on a status without a body. The server or a proxy may honour that header, and the next bytes
/// would then belong to this response, so the connection must not be reused.
fn has_conflicting_framing(method: &Method, status: u16, headers: &[httparse::Header<'_>]) -> bool {
    let has = |name: &str| headers.iter().any(|header| header.name.eq_ignore_ascii_case(name));
    if matches!(status, 204 | 304) && method != Method::HEAD {
        has("transfer-encoding") || list_values(headers, "content-length").any(|length| length != b"0")
    } else {
        has("transfer-encoding") && has("content-length")
    }
}

/// Returns true if the connection persists after the response (RFC 9112, section 9.3).
fn is_keep_alive(version: u8, headers: &[httparse::Header<'_>]) -> bool {
    let has_option = |word: &[u8]| list_values(headers, "connection").any(|option| option.eq_ignore_ascii_case(word));
    !has_option(b"close") && (version == 1 || has_option(b"keep-alive"))
}

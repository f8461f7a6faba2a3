//! Reads HTTP/1.1 requests for the simulator, the test kit's proxy and the scenario runner's scripted server.
//!
//! Each writes its own responses: with backpressure, as the real server sent them, or malformed on purpose.

use crate::message::HttpRequest;
use std::io::{ErrorKind, Read};

/// Maximum size of a request head. Selectors can be long, and the real server accepts 1 MiB.
const MAX_HEAD: usize = 1024 * 1024;

/// Maximum number of headers in a request.
const MAX_HEADERS: usize = 128;

/// Reads the requests of one connection.
#[derive(Debug)]
pub struct RequestReader<R> {
    source: R,
    max_body: usize,
    /// Received bytes that no returned request has used.
    buffer: Vec<u8>,
}

/// A complete request.
#[derive(Debug)]
pub struct Received {
    /// The request, with lower-case header names and a decoded body.
    pub request: HttpRequest,
    /// The client supports chunked encoding.
    pub is_http11: bool,
    /// The client expects the connection to close after the response.
    pub close_after: bool,
}

/// The response to a request that cannot be parsed.
#[derive(Debug)]
pub struct InvalidRequest {
    /// The HTTP status.
    pub status: u16,
    /// The body.
    pub message: &'static str,
}

impl<R: Read> RequestReader<R> {
    /// A body of more than `max_body` bytes is invalid.
    pub fn new(source: R, max_body: usize) -> Self {
        RequestReader { source, max_body, buffer: Vec::new() }
    }

    /// Blocks until a request is complete, or returns `None` at the end of the connection. Calls `send_continue` if the
    /// client waits for `100 Continue` before it sends the body.
    ///
    /// # Errors
    /// If the request is malformed or too large. The connection cannot be used after that.
    pub fn next_request(&mut self, send_continue: impl FnOnce()) -> Result<Option<Received>, InvalidRequest> {
        let mut send_continue = Some(send_continue);
        let mut chunk = [0; 16 * 1024];
        loop {
            match parse(&self.buffer, self.max_body)? {
                Parsed::Complete { received, used } => {
                    self.buffer.drain(..used);
                    return Ok(Some(received));
                }
                Parsed::Partial { wants_continue } => {
                    if let Some(send_continue) = send_continue.take_if(|_| wants_continue) {
                        send_continue();
                    }
                }
            }
            match self.source.read(&mut chunk) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Ok(0) | Err(_) => return Ok(None),
                Ok(length) => self.buffer.extend_from_slice(&chunk[..length]),
            }
        }
    }
}

/// The result of parsing the bytes received so far.
enum Parsed {
    Partial { wants_continue: bool },
    Complete { received: Received, used: usize },
}

/// Parses one request from the front of `buffer`.
fn parse(buffer: &[u8], max_body: usize) -> Result<Parsed, InvalidRequest> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut head = httparse::Request::new(&mut headers);
    let partial = Ok(Parsed::Partial { wants_continue: false });
    let body_at = match head.parse(buffer) {
        Ok(httparse::Status::Complete(at)) => at,
        Ok(httparse::Status::Partial) if buffer.len() > MAX_HEAD => {
            return Err(InvalidRequest { status: 431, message: "the request head is too large" });
        }
        Ok(httparse::Status::Partial) => return partial,
        Err(httparse::Error::TooManyHeaders) => {
            return Err(InvalidRequest { status: 431, message: "there are too many headers" });
        }
        Err(_) => return Err(InvalidRequest { status: 400, message: "invalid HTTP request" }),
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
        match dechunk(rest, max_body)? {
            Some(found) => found,
            None => return Ok(Parsed::Partial { wants_continue }),
        }
    } else {
        let length = match request.value("content-length").map(str::parse::<usize>) {
            None => 0,
            Some(Ok(length)) if length > max_body => {
                return Err(InvalidRequest { status: 413, message: "the body is too large" });
            }
            Some(Ok(length)) => length,
            Some(Err(_)) => return Err(InvalidRequest { status: 400, message: "content-length is not a number" }),
        };
        if rest.len() < length {
            return Ok(Parsed::Partial { wants_continue });
        }
        (rest[..length].to_vec(), length)
    };
    request.body = body;
    Ok(Parsed::Complete { received: Received { request, is_http11, close_after }, used: body_at + used })
}

/// Decodes a chunked body. Returns it with the number of bytes consumed, or `None` if it is incomplete.
fn dechunk(mut rest: &[u8], max_body: usize) -> Result<Option<(Vec<u8>, usize)>, InvalidRequest> {
    let total = rest.len();
    let mut body = Vec::new();
    loop {
        let (at, size) = match httparse::parse_chunk_size(rest) {
            Ok(httparse::Status::Complete(found)) => found,
            Ok(httparse::Status::Partial) => return Ok(None),
            Err(_) => return Err(InvalidRequest { status: 400, message: "invalid chunk size" }),
        };
        let size = usize::try_from(size).unwrap_or(usize::MAX);
        if size.saturating_add(body.len()) > max_body {
            return Err(InvalidRequest { status: 413, message: "the body is too large" });
        }
        // The chunk's data and CRLF. For the last chunk this is the final empty line; trailers are not supported.
        let end = at + size + 2;
        if rest.len() < end {
            return Ok(None);
        }
        if rest[at + size..end] != *b"\r\n" {
            return Err(InvalidRequest { status: 400, message: "chunk data is not followed by CRLF" });
        }
        body.extend_from_slice(&rest[at..at + size]);
        rest = &rest[end..];
        if size == 0 {
            return Ok(Some((body, total - rest.len())));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(text: &str) -> Option<(HttpRequest, usize, bool)> {
        match parse(text.as_bytes(), 1024) {
            Ok(Parsed::Complete { received, used }) => Some((received.request, used, received.close_after)),
            Ok(Parsed::Partial { .. }) => None,
            Err(error) => panic!("{error:?}"),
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
    fn reader_sends_one_continue_and_keeps_the_next_request() {
        let head = "PUT /a HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n".as_bytes();
        let mut reader = RequestReader::new(head.chain(&b"x"[..]).chain(&b"yGET /b HTTP/1.1\r\n\r\n"[..]), 1024);
        let mut continues = 0;
        let mut next = || reader.next_request(|| continues += 1).unwrap().map(|received| received.request);
        assert_eq!(next().unwrap().body, b"xy");
        assert_eq!(next().unwrap().path, "/b");
        assert!(next().is_none());
        assert_eq!(continues, 1);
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
            assert!(matches!(parse(text.as_bytes(), 1024), Err(error) if error.status == status), "{text:?}");
        }
    }
}

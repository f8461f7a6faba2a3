//! The handshake with an HTTP or SOCKS5 proxy. A reference parser agrees on whether the tunnel opens and where the handshake ends, and
//! no error contains the password.
//!
//! The first byte selects how the response is split into chunks. Bit 0 of the second selects SOCKS5, and bit 1 a password, so `0` to `3`
//! give each combination. The rest is what the proxy sends.

use crate::bytes::{Bytes, cut};
use informer_core::{Key, Resource};
use informer_runtime::Config;
use informer_runtime::client::api::ApiRequest;
use informer_runtime::client::config::HttpVersion;
use informer_runtime::client::transport::request::Outgoing;
use informer_runtime::client::transport::route::{Handshake, Route};
use std::collections::VecDeque;
use std::io::{self, Read, Write};

const PASSWORD: &str = "marked-secret";

/// Checks one fuzz input.
///
/// # Panics
///
/// If a check fails.
pub fn run(data: &[u8]) {
    let mut data = Bytes::new(data);
    let seed = data.byte();
    let flags = data.byte();
    let response = data.rest();
    let socks = flags & 1 != 0;
    let login = flags & 2 != 0;
    let user = if login { format!("user:{PASSWORD}@") } else { String::new() };
    let url = format!("{}://{user}proxy.invalid:1080", if socks { "socks5" } else { "http" });

    let (result, sent) = handshake(&url, vec![response]);
    assert_eq!((result.clone(), sent.clone()), handshake(&url, cut(response, seed)), "cut by {seed}");

    let expected = if socks { socks_length(response, login) } else { http_length(response) };
    match result {
        // Any further byte belongs to the server's protocol.
        Ok(length) => assert_eq!(Some(length), expected),
        Err(error) => {
            assert!(!error.contains(PASSWORD), "{error}");
            // The reference does not check the syntax or the size of an HTTP head.
            let is_malformed = error.contains("is not HTTP") || error.contains("is longer than");
            assert!(expected.is_none() || is_malformed, "{error}");
        }
    }
    if socks {
        let has_password = sent.windows(PASSWORD.len()).any(|bytes| bytes == PASSWORD.as_bytes());
        assert_eq!(has_password, login && response.starts_with(&[5, 2]), "the password is sent only on request");
    }
}

/// Returns the number of bytes that a successful handshake read, or the error, and the bytes that were sent.
fn handshake(proxy: &str, chunks: Vec<&[u8]>) -> (Result<usize, String>, Vec<u8>) {
    // HTTP/2 needs a tunnel even without TLS, so no certificates are loaded.
    let config = Config::from_url("http://server.invalid").and_then(|config| config.with_proxy(proxy)).expect("URLs");
    let route = Route::new(config.with_http_version(HttpVersion::Http2), HttpVersion::Http2).expect("a route");
    let call = ApiRequest::get(&Resource::cluster("", "v1", "nodes", "Node"), &Key::new("", "n")).expect("a call");
    let request = Outgoing::call(route.config(), &call, false).expect("a request");
    let Some(Handshake::Tunnel(tunnel)) = route.handshakes(&request).pop() else { panic!("no tunnel") };

    let chunks = chunks.into_iter().filter(|chunk| !chunk.is_empty()).collect();
    let mut stream = Stream { chunks, read: 0, sent: Vec::new() };
    (tunnel.run(&mut stream).map(|()| stream.read).map_err(|fault| fault.text), stream.sent)
}

/// An in-memory connection that ends after its last chunk.
struct Stream<'a> {
    chunks: VecDeque<&'a [u8]>,
    read: usize,
    sent: Vec<u8>,
}

impl Read for Stream<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut chunk = self.chunks.pop_front().unwrap_or_default();
        let length = chunk.read(buffer)?;
        if !chunk.is_empty() {
            self.chunks.push_front(chunk);
        }
        self.read += length;
        Ok(length)
    }
}

impl Write for Stream<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.sent.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The length of a complete HTTP head with a 2xx status, including empty lines before it.
fn http_length(response: &[u8]) -> Option<usize> {
    let mut status_line = None;
    let mut length = 0;
    for line in response.split_inclusive(|byte| *byte == b'\n') {
        length += line.len();
        match (status_line, matches!(line, b"\n" | b"\r\n")) {
            (None, false) => status_line = Some(line),
            (Some(first), true) => return (first.get(8..10)? == b" 2").then_some(length),
            _ => {}
        }
    }
    None
}

/// The length of the proxy's messages in a successful SOCKS5 handshake (RFC 1928 and RFC 1929).
fn socks_length(response: &[u8], login: bool) -> Option<usize> {
    let reply = match response {
        [5, 0, reply @ ..] => reply,
        [5, 2, _, 0, reply @ ..] if login => reply,
        _ => return None,
    };
    let address = match reply {
        [5, 0, _, 1, ..] => 4,
        [5, 0, _, 4, ..] => 16,
        [5, 0, _, 3, name, ..] => 1 + usize::from(*name),
        _ => return None,
    };
    let unread = reply.len().checked_sub(4 + address + 2)?;
    Some(response.len() - unread)
}

//! Proxy handshakes without IO: HTTP `CONNECT`, and SOCKS5 with or without a password.
//!
//! The proxy resolves the server's name. A handshake never reads past its own end, so the stream needs no buffer.

use super::error::Fault;
use crate::client::config::{BasicAuth, Endpoint, Proxy};
use std::fmt;
use std::io::{self, Read, Write};
use std::net::IpAddr;

/// The longest response to `CONNECT`.
const MAX_HEAD: usize = 16 * 1024;

const SOCKS5: u8 = 5;
const NO_PASSWORD: u8 = 0;
const PASSWORD: u8 = 2;
const IPV4: u8 = 1;
const NAME: u8 = 3;
const IPV6: u8 = 4;

/// The handshake that asks a proxy for a connection to the server.
pub struct Tunnel {
    proxy: Proxy,
    server: Endpoint,
    expects: Expects,
    output: Vec<u8>,
    input: Vec<u8>,
}

/// One round trip: write and flush `send`, which may be empty, then fill `receive`.
pub struct Step<'a> {
    /// Bytes for the proxy.
    pub send: &'a [u8],
    /// Room for bytes from the proxy.
    pub receive: &'a mut [u8],
}

/// The next message, or part of one, that the proxy should send.
#[derive(Clone, Copy)]
enum Expects {
    Nothing,
    HttpHead,
    Method,
    LoginStatus,
    Reply,
    NameLength,
    BoundAddress,
}

impl Tunnel {
    pub(super) fn new(proxy: Proxy, server: Endpoint) -> Self {
        Tunnel { proxy, server, expects: Expects::Nothing, output: Vec::new(), input: Vec::new() }
    }

    /// Evaluates the previous step and returns the next one, or `None` when the tunnel is open.
    ///
    /// # Errors
    ///
    /// The proxy refused, or speaks another protocol.
    pub fn step(&mut self) -> Result<Option<Step<'_>>, Fault> {
        let (output, expects, len) = match (self.expects, self.input.as_slice(), &self.proxy.login) {
            (Expects::Nothing, ..) if !self.proxy.socks => (self.http_request(), Expects::HttpHead, 1),
            (Expects::HttpHead, ..) if self.http_done()? => return Ok(None),
            (Expects::HttpHead, ..) => (Vec::new(), Expects::HttpHead, 1),
            (Expects::Nothing, _, None) => (vec![SOCKS5, 1, NO_PASSWORD], Expects::Method, 2),
            (Expects::Nothing, _, Some(_)) => (vec![SOCKS5, 2, NO_PASSWORD, PASSWORD], Expects::Method, 2),
            (Expects::Method, [SOCKS5, PASSWORD], Some(login)) => (self.socks_login(login)?, Expects::LoginStatus, 2),
            (Expects::Method, [SOCKS5, NO_PASSWORD], _) | (Expects::LoginStatus, [_, 0], _) => {
                (self.socks_request()?, Expects::Reply, 4)
            }
            (Expects::Method, [SOCKS5, _], _) | (Expects::LoginStatus, ..) => {
                return Err(self.fault("authentication failed; check the user and password in the proxy URL"));
            }
            (Expects::Reply, [SOCKS5, 0, _, IPV4], _) => (Vec::new(), Expects::BoundAddress, 4 + 2),
            (Expects::Reply, [SOCKS5, 0, _, IPV6], _) => (Vec::new(), Expects::BoundAddress, 16 + 2),
            (Expects::Reply, [SOCKS5, 0, _, NAME], _) => (Vec::new(), Expects::NameLength, 1),
            (Expects::Reply, [SOCKS5, code @ 1..=255, ..], _) => return Err(self.fault(socks_error(*code))),
            (Expects::NameLength, [len], _) => (Vec::new(), Expects::BoundAddress, usize::from(*len) + 2),
            (Expects::BoundAddress, ..) => return Ok(None),
            (Expects::Method | Expects::Reply | Expects::NameLength, ..) => {
                return Err(self.fault("the response is not SOCKS5; check the scheme of the proxy URL"));
            }
        };
        self.output = output;
        self.expects = expects;
        // An HTTP head accumulates; each SOCKS message replaces the one before.
        let start = if self.proxy.socks { 0 } else { self.input.len() };
        self.input.resize(start + len, 0);
        Ok(Some(Step { send: &self.output, receive: &mut self.input[start..] }))
    }

    /// Describes an IO error during a step.
    pub fn failed(&self, error: io::Error) -> Fault {
        if error.kind() == io::ErrorKind::UnexpectedEof {
            return self.fault("the proxy closed the connection");
        }
        self.fault(&error).because(error)
    }

    /// Runs all steps on a blocking stream.
    ///
    /// # Errors
    ///
    /// As [`step`](Self::step), or an IO error.
    pub fn run(mut self, stream: &mut (impl Read + Write)) -> Result<(), Fault> {
        while let Some(Step { send, receive }) = self.step()? {
            let moved = stream.write_all(send).and_then(|()| stream.flush()).and_then(|()| stream.read_exact(receive));
            moved.map_err(|error| self.failed(error))?;
        }
        Ok(())
    }

    fn fault(&self, why: impl fmt::Display) -> Fault {
        Fault::refused(format_args!("cannot reach {} through proxy {}: {why}", self.server.host_and_port(), self.proxy))
    }

    fn http_request(&self) -> Vec<u8> {
        let target = self.server.host_and_port();
        let login =
            self.proxy.login.as_ref().map(|login| format!("Proxy-Authorization: {}\r\n", login.header().expose()));
        format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{}\r\n", login.unwrap_or_default()).into_bytes()
    }

    fn http_done(&self) -> Result<bool, Fault> {
        if self.input.len() > MAX_HEAD {
            return Err(self.fault(format_args!("the response head is longer than {MAX_HEAD} bytes")));
        }
        // Parse at the first byte, to detect another protocol, and then once per line.
        if self.input.len() > 1 && !self.input.ends_with(b"\n") {
            return Ok(false);
        }
        let mut headers = [httparse::EMPTY_HEADER; super::http1::MAX_HEADERS];
        let mut response = httparse::Response::new(&mut headers);
        match (response.parse(&self.input), response.code.unwrap_or_default()) {
            (Err(_), _) => Err(self.fault("the response is not HTTP; check the scheme of the proxy URL")),
            (Ok(httparse::Status::Partial), _) => Ok(false),
            (Ok(_), 200..=299) => Ok(true),
            (Ok(_), 407) => Err(self.fault("status 407; check the user and password in the proxy URL")),
            (Ok(_), code) => Err(self.fault(format_args!("status {code}"))),
        }
    }

    fn socks_login(&self, login: &BasicAuth) -> Result<Vec<u8>, Fault> {
        Ok([vec![1], self.with_length(&login.username)?, self.with_length(login.password.expose())?].concat())
    }

    fn socks_request(&self) -> Result<Vec<u8>, Fault> {
        const CONNECT: u8 = 1;
        let (kind, address) = match self.server.host().parse() {
            Ok(IpAddr::V4(ip)) => (IPV4, ip.octets().to_vec()),
            Ok(IpAddr::V6(ip)) => (IPV6, ip.octets().to_vec()),
            Err(_) => (NAME, self.with_length(self.server.host())?),
        };
        Ok([&[SOCKS5, CONNECT, 0, kind][..], &address, &self.server.port().to_be_bytes()].concat())
    }

    fn with_length(&self, text: &str) -> Result<Vec<u8>, Fault> {
        let len = u8::try_from(text.len()).map_err(|_| self.fault("SOCKS5 limits a user or password to 255 bytes"))?;
        Ok([&[len], text.as_bytes()].concat())
    }
}

fn socks_error(code: u8) -> String {
    match code {
        2 => "the proxy's rules forbid it".into(),
        3 => "network unreachable".into(),
        4 => "host unreachable".into(),
        5 => "connection refused".into(),
        _ => format!("SOCKS5 error {code}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays `script` as the proxy and returns what was sent. A successful handshake must consume the script exactly.
    fn play(proxy: &str, server: &str, mut script: &[u8]) -> Result<Vec<u8>, String> {
        let mut tunnel = Tunnel::new(Proxy::parse(proxy).unwrap(), Endpoint::parse(server).unwrap());
        let mut sent = Vec::new();
        while let Some(step) = tunnel.step().map_err(|fault| fault.text)? {
            sent.extend(step.send);
            script.read_exact(step.receive).map_err(|error| tunnel.failed(error).text)?;
        }
        assert_eq!(script, b"");
        Ok(sent)
    }

    #[test]
    fn connect_names_the_port_and_sends_the_decoded_password() {
        let sent = play("http://u:p%40@proxy", "https://[fd00::1]", b"HTTP/1.0 200 OK\r\nVia: x\r\n\r\n").unwrap();
        let want =
            "CONNECT [fd00::1]:443 HTTP/1.1\r\nHost: [fd00::1]:443\r\nProxy-Authorization: Basic dTpwQA==\r\n\r\n";
        assert_eq!(String::from_utf8(sent).unwrap(), want);
    }

    #[test]
    fn socks5_handles_each_address_type_and_a_password() {
        let sent = play("socks5://proxy", "https://10.0.0.1", b"\x05\0\x05\0\0\x03\x02abPP").unwrap();
        assert_eq!(sent, b"\x05\x01\0\x05\x01\0\x01\x0a\0\0\x01\x01\xbb");
        let sent = play("socks5h://u:pw@proxy", "https://k8s", b"\x05\x02\x01\0\x05\0\0\x01AAAAPP").unwrap();
        assert_eq!(sent, b"\x05\x02\0\x02\x01\x01u\x02pw\x05\x01\0\x03\x03k8s\x01\xbb");
        let sent = play("socks5://proxy", "https://[::1]", b"\x05\0\x05\0\0\x04AAAAAAAAAAAAAAAAPP").unwrap();
        assert_eq!(sent, [&b"\x05\x01\0\x05\x01\0\x04"[..], &[0; 15], b"\x01\x01\xbb"].concat());
    }

    #[test]
    fn failures_name_the_proxy_and_the_cause_without_the_password() {
        let endless = [&b"HTTP/1.1 200 "[..], &[b'x'; MAX_HEAD]].concat();
        for (scheme, script, want) in [
            ("http", &b"HTTP/1.1 407 MARKED\r\n\r\n"[..], "status 407; check the user"),
            ("http", b"HTTP/1.1 502 x\r\n\r\n", "status 502"),
            ("http", b"\x15", "the response is not HTTP"),
            ("http", b"HTTP/1.1 200", "the proxy closed"),
            ("http", &endless, "the response head is longer"),
            ("socks5", b"HT", "the response is not SOCKS5"),
            ("socks5", b"\x05\xff", "authentication failed"),
            ("socks5", b"\x05\x02\x01\x01", "authentication failed"),
            ("socks5", b"\x05\0\x05\x05\0\x01", "connection refused"),
        ] {
            let error = play(&format!("{scheme}://u:MARKED@p:1"), "https://api", script).unwrap_err();
            assert!(
                error.starts_with(&format!("cannot reach api:443 through proxy {scheme}://p:1: {want}")),
                "{error}"
            );
            assert!(!error.contains("MARKED"), "{error}");
        }
    }
}

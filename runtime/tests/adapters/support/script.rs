//! An HTTP server whose responses a test scripts, down to the bytes.

use super::{Acceptor, Log};
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread;

/// What a [`Script`] does with a request.
#[allow(dead_code)] // Only the blocking adapter's own tests use some variants.
pub(crate) enum Reply {
    /// Sends a complete response.
    Respond(u16, String),
    /// Never responds.
    Silence,
    /// Closes the connection.
    Close,
    /// Sends these bytes and closes the connection.
    Raw(String),
    /// Sends a response, and closes the connection without a `Connection: close` header.
    RespondAndClose(u16, String),
    /// Passes the connection to this function, and then closes it.
    Talk(Box<dyn FnOnce(&mut TcpStream) + Send>),
}

impl Reply {
    pub(crate) fn talk(work: impl FnOnce(&mut TcpStream) + Send + 'static) -> Self {
        Reply::Talk(Box::new(work))
    }
}

/// Waits until the client closes.
pub(crate) fn until_closed(stream: &mut TcpStream) {
    while matches!(stream.read(&mut [0]), Ok(1..)) {}
}

type Responder = dyn Fn(&str) -> Reply + Send + Sync;

/// An HTTP server with keep-alive that calls a function with each request to choose its [`Reply`].
pub(crate) struct Script {
    acceptor: Acceptor,
    requests: Log,
    connections: Log,
}

impl Script {
    pub(crate) fn start(respond: impl Fn(&str) -> Reply + Send + Sync + 'static) -> Self {
        let requests = Log::default();
        let connections = Log::default();
        let received = requests.clone();
        let accepted = connections.clone();
        let respond: Arc<Responder> = Arc::new(respond);
        let acceptor = Acceptor::start(move |stream| {
            accepted.add("");
            let respond = Arc::clone(&respond);
            let received = received.clone();
            thread::spawn(move || talk(stream, &*respond, &received));
        });
        Script { acceptor, requests, connections }
    }

    pub(crate) fn addr(&self) -> SocketAddr {
        self.acceptor.address()
    }

    pub(crate) fn url(&self) -> String {
        self.acceptor.url()
    }

    /// The heads of all requests so far.
    pub(crate) fn requests(&self) -> Vec<String> {
        self.requests.lines()
    }

    /// How many connections were accepted.
    pub(crate) fn connections(&self) -> usize {
        self.connections.len()
    }
}

/// Reads a head and the body that it announces; `None` at the end of the stream.
pub(crate) fn read_request(stream: &mut impl Read) -> Option<String> {
    let mut text = Vec::new();
    let mut byte = [0];
    while !text.ends_with(b"\r\n\r\n") {
        if stream.read(&mut byte).ok()? == 0 {
            return None;
        }
        text.push(byte[0]);
    }
    let head = String::from_utf8(text).unwrap();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).map_or(0, |n| n.parse().unwrap());
    let mut body = vec![0; length];
    stream.read_exact(&mut body).ok()?;
    Some(head + std::str::from_utf8(&body).unwrap())
}

fn talk(mut stream: TcpStream, respond: &Responder, requests: &Log) {
    while let Some(request) = read_request(&mut stream) {
        requests.add(request.clone());
        let response = |status: u16, body: &str| {
            format!(
                "HTTP/1.1 {status} X\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            )
        };
        let (bytes, close) = match respond(&request) {
            Reply::Respond(status, body) => (response(status, &body), false),
            Reply::RespondAndClose(status, body) => (response(status, &body), true),
            Reply::Raw(bytes) => (bytes, true),
            Reply::Close => (String::new(), true),
            Reply::Silence => {
                until_closed(&mut stream);
                return;
            }
            Reply::Talk(work) => {
                work(&mut stream);
                return;
            }
        };
        if stream.write_all(bytes.as_bytes()).is_err() {
            return;
        }
        if close {
            let _ = stream.shutdown(Shutdown::Both);
            return;
        }
    }
}

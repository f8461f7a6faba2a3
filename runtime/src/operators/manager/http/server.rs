//! [`Server`]: sockets and threads around the HTTP/1.1 server of `ureq-proto`. Each connection serves one request.

use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Weak};
use http::{Method, Response, StatusCode, header};
use socket2::{Domain, Socket, Type};
use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use ureq_proto::server::{RecvRequestResult, Reply, SendResponseResult};

/// One more connection closes the oldest, so that idle clients cannot make a liveness probe fail.
const MAX_CONNECTIONS: usize = 64;
/// The length of the accept queue, as in `TcpListener::bind`.
const BACKLOG: i32 = 128;
const MAX_HEAD_BYTES: usize = 16 * 1024;
const IO_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after `accept` fails, as it does while the process has no free file descriptor.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Returns the content for a path. It must bound the number of its calls that block.
type Route = dyn Fn(&str) -> Content + Send + Sync;

/// The status and body of a response.
pub(super) struct Content {
    status: StatusCode,
    media_type: &'static str,
    body: String,
}

impl Content {
    pub(super) fn ok(media_type: &'static str, body: String) -> Self {
        Content { status: StatusCode::OK, media_type, body }
    }

    pub(super) fn text(status: StatusCode, line: &str) -> Self {
        Content { status, media_type: "text/plain; charset=utf-8", body: format!("{line}\n") }
    }
}

/// Listens until it is dropped.
pub(in crate::operators::manager) struct Server {
    address: SocketAddr,
    closing: Arc<AtomicBool>,
    acceptor: Option<JoinHandle<()>>,
}

impl Server {
    pub(super) fn start(
        address: SocketAddr,
        route: impl Fn(&str) -> Content + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let listener = bind(address)?;
        let address = listener.local_addr()?;
        let closing = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&closing);
        let acceptor = spawn(move || accept(&listener, &flag, Arc::new(route)))?;
        Ok(Server { address, closing, acceptor: Some(acceptor) })
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.closing.store(true, Ordering::Release);
        let mut address = self.address;
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        // A connection is the only portable way to interrupt `accept`.
        if TcpStream::connect_timeout(&address, Duration::from_secs(1)).is_ok() {
            _ = self.acceptor.take().map(JoinHandle::join);
        }
    }
}

/// Opens the listener. As in Go, `[::]` means every address of both families, whatever the system's default, and works
/// without IPv6.
pub fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    if address.ip() != Ipv6Addr::UNSPECIFIED {
        return TcpListener::bind(address);
    }
    let socket = Socket::new(Domain::IPV6, Type::STREAM, None);
    let Some(socket) = socket.ok().filter(|socket| socket.set_only_v6(false).is_ok()) else {
        return TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port()));
    };
    // On Windows this option would let two servers share the port.
    socket.set_reuse_address(cfg!(unix))?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

fn spawn(work: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    thread::Builder::new().name("informer-http".into()).spawn(work)
}

/// Accepts connections, and serves each on its own thread. At the limit, the oldest one is closed.
fn accept(listener: &TcpListener, closing: &AtomicBool, route: Arc<Route>) {
    let close = |stream: Weak<TcpStream>| _ = stream.upgrade().map(|stream| stream.shutdown(Shutdown::Both));
    let mut open: VecDeque<Weak<TcpStream>> = VecDeque::new();
    for stream in listener.incoming().take_while(|_| !closing.load(Ordering::Acquire)) {
        let Ok(stream) = stream.map(Arc::new) else {
            thread::sleep(ACCEPT_BACKOFF);
            continue;
        };
        open.retain(|stream| stream.strong_count() > 0);
        if open.len() >= MAX_CONNECTIONS
            && let Some(oldest) = open.pop_front()
        {
            // Its thread is not joined, because it may be blocked in the route.
            close(oldest);
        }
        let weak = Arc::downgrade(&stream);
        let route = Arc::clone(&route);
        // An error affects only this connection, which is closed.
        open.extend(spawn(move || _ = respond(&stream, &*route)).map(|_| weak));
    }
    open.into_iter().for_each(close);
}

/// Reads one request from the connection, and writes the response that `route` gives for it.
fn respond(mut stream: &TcpStream, route: &Route) -> Result<(), Box<dyn std::error::Error>> {
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
    let mut reply = Reply::new()?;
    let mut buffer = vec![0; MAX_HEAD_BYTES];
    let mut filled = 0;
    let request = loop {
        match stream.read(&mut buffer[filled..])? {
            0 => return Ok(()),
            read => filled += read,
        }
        match reply.try_request(&buffer[..filled]) {
            Ok((_, Some(request))) => break request,
            Ok((_, None)) if filled < MAX_HEAD_BYTES => {}
            Ok((_, None)) => return Ok(reject(stream, StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE)?),
            Err(_) => return Ok(reject(stream, StatusCode::BAD_REQUEST)?),
        }
    };
    let reply = match reply.proceed().ok_or("incomplete request")? {
        RecvRequestResult::ProvideResponse(reply) => reply,
        RecvRequestResult::RecvBody(reply) => reply.abandon(),
        RecvRequestResult::Send100(reply) => reply.reject(),
    };
    let content = match [Method::GET, Method::HEAD].contains(request.method()) {
        true => route(request.uri().path()),
        false => Content::text(StatusCode::METHOD_NOT_ALLOWED, "only GET and HEAD are allowed"),
    };
    let mut reply = reply.provide(head(&content)?)?;
    while !reply.is_finished() {
        let length = reply.write(&mut buffer)?;
        stream.write_all(&buffer[..length])?;
    }
    if let SendResponseResult::SendBody(_) = reply.proceed() {
        stream.write_all(content.body.as_bytes())?;
    }
    Ok(finish(stream)?)
}

fn head(content: &Content) -> http::Result<Response<()>> {
    Response::builder()
        .status(content.status)
        .header(header::CONTENT_TYPE, content.media_type)
        .header(header::CONTENT_LENGTH, content.body.len())
        .header(header::CONNECTION, "close")
        .header(header::ALLOW, "GET, HEAD")
        .header(header::CACHE_CONTROL, "no-store")
        .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
        .header(
            header::CONTENT_SECURITY_POLICY,
            "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'",
        )
        .body(())
}

/// Responds to a request that could not be parsed, for which `ureq-proto` has no state.
fn reject(mut stream: &TcpStream, status: StatusCode) -> io::Result<()> {
    write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")?;
    finish(stream)
}

/// Closing a socket with unread input resets it, and the client could lose the response.
fn finish(stream: &TcpStream) -> io::Result<()> {
    stream.shutdown(Shutdown::Write)?;
    io::copy(&mut stream.take(MAX_HEAD_BYTES as u64), &mut io::sink()).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn echo_server() -> Server {
        Server::start((Ipv4Addr::LOCALHOST, 0).into(), |path| Content::text(StatusCode::OK, path)).unwrap()
    }

    /// Returns the status code followed by the body.
    fn send(server: &Server, request: &str) -> String {
        let mut stream = TcpStream::connect(server.address()).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        let response = io::read_to_string(stream).unwrap();
        format!("{}{}", &response[9..12], response.split_once("\r\n\r\n").unwrap().1)
    }

    #[test]
    fn server_routes_get_and_head_and_rejects_other_requests() {
        let server = echo_server();
        for (request, expected) in [
            ("GET /a?verbose HTTP/1.1\r\nhost: x\r\n\r\n", "200/a\n"),
            ("GET /a HTTP/1.0\r\n\r\n", "200/a\n"),
            ("HEAD /a HTTP/1.1\r\nhost: x\r\n\r\n", "200"),
            (
                "POST /a HTTP/1.1\r\nhost: x\r\ncontent-length: 99999999999\r\n\r\nab",
                "405only GET and HEAD are allowed\n",
            ),
            ("\x16\x03\x01\r\n\r\n", "400"),
            (&format!("GET /a HTTP/1.1\r\ncookie: {}\r\n\r\n", "a".repeat(MAX_HEAD_BYTES)), "431"),
        ] {
            assert_eq!(send(&server, request), expected, "{request:.40}");
        }
    }

    #[test]
    fn unspecified_ipv6_address_serves_every_family_that_the_host_has() {
        let server =
            Server::start((Ipv6Addr::UNSPECIFIED, 0).into(), |path| Content::text(StatusCode::OK, path)).unwrap();
        let address = server.address();
        for host in ["127.0.0.1", "::1"].into_iter().filter(|host| TcpListener::bind((*host, 0)).is_ok()) {
            let mut stream = TcpStream::connect((host, address.port())).unwrap();
            stream.write_all(b"GET /a HTTP/1.0\r\n\r\n").unwrap();
            assert!(io::read_to_string(stream).unwrap().ends_with("/a\n"), "{host}");
        }
        assert!(bind(address).is_err());
    }

    #[test]
    fn drop_waits_for_the_thread_that_owns_the_listener() {
        /// The accept thread drops this with the route, just before it closes the listener.
        struct SlowDrop(Arc<AtomicBool>);
        impl Drop for SlowDrop {
            fn drop(&mut self) {
                thread::sleep(Duration::from_millis(100));
                self.0.store(true, Ordering::Release);
            }
        }

        let dropped = Arc::new(AtomicBool::new(false));
        let guard = SlowDrop(Arc::clone(&dropped));
        let route = move |path: &str| {
            let _captured = &guard;
            Content::text(StatusCode::OK, path)
        };
        drop(Server::start((Ipv4Addr::LOCALHOST, 0).into(), route).unwrap());
        assert!(dropped.load(Ordering::Acquire));
    }

    #[test]
    fn idle_connections_do_not_block_requests_and_drop_frees_the_port() {
        let server = echo_server();
        let address = server.address();
        let mut idle: Vec<_> = (0..MAX_CONNECTIONS).map(|_| TcpStream::connect(address).unwrap()).collect();
        assert_eq!(send(&server, "GET /a HTTP/1.0\r\n\r\n"), "200/a\n");
        assert_eq!(idle[0].read(&mut [0]).unwrap(), 0);
        drop(server);
        // A program that another test is starting can hold the closed listener for a moment.
        let deadline = std::time::Instant::now() + Duration::from_secs(30);
        while let Err(error) = TcpListener::bind(address) {
            assert!(std::time::Instant::now() < deadline, "{error}");
            thread::sleep(Duration::from_millis(5));
        }
    }
}

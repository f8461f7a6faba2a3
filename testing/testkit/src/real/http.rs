//! Blocking HTTP/1.1 for the proxy and the webhooks. Headers and bodies pass unchanged, so protobuf and gzip need no support.

use super::{SERVER_TIMEOUT, lock};
use informer_runtime::__private::unless_reset;
use informer_sim::HttpRequest;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const MAX_HEAD: u64 = 1 << 20;

/// kube-apiserver closes a connection that was idle for 90 s.
const MAX_IDLE: Duration = Duration::from_secs(30);

/// How long a readiness probe waits for a response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

type Headers = Vec<(String, String)>;
type Connection = BufReader<StreamOwned<ClientConnection, TcpStream>>;

/// The connections to kube-apiserver.
pub(super) struct Upstream {
    address: SocketAddr,
    tls: Arc<ClientConfig>,
    tls_name: ServerName<'static>,
    timeout: Duration,
    idle: Mutex<Vec<(Instant, Connection)>>,
}

/// Reading it gives the body. The connection is reused if the body was read to its end.
pub(super) struct Response<'a> {
    pub(super) status: u16,
    pub(super) headers: Headers,
    framing: Framing,
    connection: Option<Connection>,
    pool: Option<&'a Upstream>,
}

/// How many bytes are left of the body, or of its current chunk.
#[derive(Clone, Copy, PartialEq)]
enum Framing {
    Sized(u64),
    Chunked(u64),
}

impl Upstream {
    pub(super) fn new(address: SocketAddr, tls: Arc<ClientConfig>) -> Self {
        Upstream { address, tls, tls_name: address.ip().into(), timeout: SERVER_TIMEOUT, idle: Mutex::default() }
    }

    /// Shortens the timeout, and expects `tls_name` in the certificate in place of the address. `None` if that name is invalid.
    pub(super) fn for_probes(mut self, tls_name: Option<&str>) -> Option<Self> {
        if let Some(name) = tls_name {
            self.tls_name = name.to_owned().try_into().ok()?;
        }
        Some(Upstream { timeout: PROBE_TIMEOUT, ..self })
    }

    pub(super) fn forget_connections(&self) {
        lock(&self.idle).clear();
    }

    pub(super) fn crypto_provider(&self) -> Arc<CryptoProvider> {
        Arc::clone(self.tls.crypto_provider())
    }

    pub(super) fn send(&self, request: &HttpRequest) -> io::Result<Response<'_>> {
        let mut connection = self.connection()?;
        let question_mark = if request.query.is_empty() { "" } else { "?" };
        let line = format!("{} {}{question_mark}{} HTTP/1.1", request.method, request.path, request.query);
        let own = format!("host: {}\r\ncontent-length: {}", self.address, request.body.len());
        connection.get_mut().write_all(&[head(&line, &request.headers, &own).as_bytes(), &request.body].concat())?;
        connection.get_mut().flush()?;

        let (bytes, mut fields) = (read_head(&mut connection)?, [httparse::EMPTY_HEADER; 1_024]);
        let mut parsed = httparse::Response::new(&mut fields);
        parsed.parse(&bytes).map_err(io::Error::other)?;
        let (status, headers) = (parsed.code.unwrap_or_default(), lower_case(parsed.headers));
        let framing = if request.method == "HEAD" { Framing::Sized(0) } else { Framing::of(&headers) };
        let pool = (header(&headers, "connection") != Some("close")).then_some(self);
        Ok(Response { status, headers, framing, connection: Some(connection), pool })
    }

    fn connection(&self) -> io::Result<Connection> {
        let mut idle = lock(&self.idle);
        idle.retain(|(since, _)| since.elapsed() < MAX_IDLE);
        if let Some((_, connection)) = idle.pop() {
            return Ok(connection);
        }
        drop(idle);
        let socket = TcpStream::connect(self.address)?;
        unless_reset(socket.set_nodelay(true))?;
        unless_reset(socket.set_read_timeout(Some(self.timeout)))?;
        let session = ClientConnection::new(Arc::clone(&self.tls), self.tls_name.clone());
        Ok(BufReader::new(StreamOwned::new(session.map_err(io::Error::other)?, socket)))
    }
}

impl Response<'_> {
    /// Lets the body take any time, and returns a socket whose shutdown interrupts it.
    pub(super) fn make_interruptible(&mut self) -> io::Result<TcpStream> {
        self.pool = None;
        let socket = &self.connection.as_ref().ok_or(io::ErrorKind::NotConnected)?.get_ref().sock;
        unless_reset(socket.set_read_timeout(None))?;
        socket.try_clone()
    }

    pub(super) fn bytes(&mut self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.read_to_end(&mut bytes).map(|_| bytes)
    }
}

impl Read for Response<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.connection.as_mut().map_or(Ok(0), |connection| self.framing.read(connection, buffer))
    }
}

impl Drop for Response<'_> {
    fn drop(&mut self) {
        if let (Framing::Sized(0), Some(pool), Some(connection)) = (self.framing, self.pool, self.connection.take()) {
            lock(&pool.idle).push((Instant::now(), connection));
        }
    }
}

impl Framing {
    fn of(headers: &Headers) -> Framing {
        match header(headers, "transfer-encoding") {
            Some(_) => Framing::Chunked(0),
            None => Framing::Sized(header(headers, "content-length").and_then(|it| it.parse().ok()).unwrap_or(0)),
        }
    }

    fn read(&mut self, source: &mut impl BufRead, buffer: &mut [u8]) -> io::Result<usize> {
        if *self == Framing::Chunked(0) {
            // The end of the previous chunk is read only now, so that its data is passed on without a wait.
            let mut line = read_line(source)?;
            if line == b"\r\n" {
                line = read_line(source)?;
            }
            *self = match httparse::parse_chunk_size(&line) {
                Ok(httparse::Status::Complete((_, 0))) => read_head(source).map(|_trailers| Framing::Sized(0))?,
                Ok(httparse::Status::Complete((_, size))) => Framing::Chunked(size),
                Ok(httparse::Status::Partial) | Err(_) => return Err(io::Error::other("invalid chunk size")),
            };
        }
        let (Framing::Sized(left) | Framing::Chunked(left)) = self;
        if *left == 0 || buffer.is_empty() {
            return Ok(0);
        }
        let count = source.take(*left).read(buffer)?;
        *left -= count as u64;
        if count == 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(count) }
    }
}

/// Sends each piece of the body as soon as it has been read.
pub(super) fn respond(
    mut client: impl Write,
    request: &HttpRequest,
    status: u16,
    headers: &Headers,
    mut body: impl Read,
) -> io::Result<()> {
    let line = format!("HTTP/1.1 {status} {}", informer_core::__private::wire::standard_reason(status));
    let connection = if is_last(request) { "close" } else { "keep-alive" };
    client.write_all(
        head(&line, headers, &format!("transfer-encoding: chunked\r\nconnection: {connection}")).as_bytes(),
    )?;
    let mut buffer = [0; 16_384];
    loop {
        let count = body.read(&mut buffer)?;
        client.write_all(&[format!("{count:x}\r\n").as_bytes(), &buffer[..count], b"\r\n"].concat())?;
        if count == 0 {
            return Ok(());
        }
    }
}

/// True if the connection closes after this request.
pub(super) fn is_last(request: &HttpRequest) -> bool {
    header(&request.headers, "connection") == Some("close")
}

pub(super) fn header<'a>(headers: &'a Headers, name: &str) -> Option<&'a str> {
    headers.iter().find(|(have, _)| have == name).map(|(_, value)| value.as_str())
}

/// `own` replaces the headers that concern only one connection.
fn head(line: &str, headers: &Headers, own: &str) -> String {
    let is_local =
        |name: &str| matches!(name, "host" | "connection" | "content-length" | "transfer-encoding" | "expect");
    let kept = headers.iter().filter(|(name, _)| !is_local(name)).map(|(name, value)| format!("{name}: {value}\r\n"));
    format!("{line}\r\n{}{own}\r\n\r\n", kept.collect::<String>())
}

fn lower_case(headers: &[httparse::Header<'_>]) -> Headers {
    headers.iter().map(|it| (it.name.to_ascii_lowercase(), String::from_utf8_lossy(it.value).into())).collect()
}

/// Reads up to and including the first empty line.
fn read_head(source: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let (mut source, mut head) = (source.take(MAX_HEAD), Vec::new());
    loop {
        let line = read_line(&mut source)?;
        head.extend(&line);
        if line == b"\r\n" {
            return Ok(head);
        }
    }
}

fn read_line(source: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    source.take(MAX_HEAD).read_until(b'\n', &mut line)?;
    if line.ends_with(b"\n") { Ok(line) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

//! [`LateWatches`]: an HTTP proxy that can hold back watch responses, and passes all other requests at once.

use crate::Acceptor;
use informer_runtime::Config;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::sleep;
use std::time::Duration;

/// A proxy that serves plain HTTP. Dropping it releases the watches.
pub struct LateWatches {
    /// For its clients.
    pub config: Config,
    state: Arc<State>,
    _acceptor: Acceptor,
}

struct State {
    upstream: Config,
    /// The request lines so far.
    requests: Mutex<Vec<String>>,
    /// Watches with a lower index in `requests` are held.
    held_below: AtomicUsize,
    /// How many more version probes get a 429.
    throttled_probes: AtomicUsize,
    /// The status code that replaces each OpenAPI document.
    schema_status: Mutex<Option<u16>>,
}

impl LateWatches {
    /// Adds the credentials of `upstream` to every request.
    pub fn to(upstream: Config, namespace: &str) -> Self {
        let state = Arc::new(State {
            upstream,
            requests: Mutex::default(),
            held_below: AtomicUsize::new(0),
            throttled_probes: AtomicUsize::new(0),
            schema_status: Mutex::default(),
        });
        let shared = Arc::clone(&state);
        let acceptor = Acceptor::threaded(move |client| forward(&client, &shared));
        let config = Config::from_url(&acceptor.url()).unwrap().with_namespace(namespace);
        LateWatches { config, state, _acceptor: acceptor }
    }

    /// Holds all watches except those of Leases.
    pub fn hold(&self) {
        self.state.held_below.store(usize::MAX, SeqCst);
    }

    /// Holds only the watches that are already open.
    pub fn hold_open(&self) {
        self.state.held_below.store(self.requests().len(), SeqCst);
    }

    /// Delivers what was held, and holds nothing more.
    pub fn release(&self) {
        self.state.held_below.store(0, SeqCst);
    }

    /// Responds to the next `count` version probes with 429.
    pub fn throttle_probes(&self, count: usize) {
        self.state.throttled_probes.store(count, SeqCst);
    }

    /// Responds to requests for OpenAPI documents with this status code, or passes them again.
    pub fn fail_schemas(&self, code: Option<u16>) {
        *self.state.schema_status.lock().unwrap() = code;
    }

    /// The request lines so far.
    pub fn requests(&self) -> Vec<String> {
        self.state.requests.lock().unwrap().clone()
    }
}

impl Drop for LateWatches {
    fn drop(&mut self) {
        self.release();
    }
}

trait Stream: Read + Write {}
impl<T: Read + Write> Stream for T {}

/// Serves one request.
fn forward(mut client: &TcpStream, state: &State) -> io::Result<()> {
    let mut reader = BufReader::new(client);
    let head: Vec<_> = (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let Some(request) = head.first() else { return Ok(()) };
    let length = head.iter().find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body)?;
    let index = {
        let mut requests = state.requests.lock().unwrap();
        requests.push(request.clone());
        requests.len() - 1
    };

    let is_probe = request.contains("?limit=1 ");
    if is_probe && state.throttled_probes.try_update(SeqCst, SeqCst, |left| left.checked_sub(1)).is_ok() {
        return client.write_all(b"HTTP/1.1 429 Too Many Requests\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
    }
    if let Some(code) = state.schema_status.lock().unwrap().filter(|_| request.contains(" /openapi/")) {
        return write!(client, "HTTP/1.1 {code} Failed\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
    }
    let config = &state.upstream;
    let server = &state.upstream.server;
    let socket = TcpStream::connect((server.host(), server.port()))?;
    socket.set_nodelay(true).and(client.set_nodelay(true))?;
    let mut upstream: Box<dyn Stream> = match config.tls_config().unwrap() {
        Some(tls) => {
            let session = rustls::ClientConnection::new(tls, server.host().to_string().try_into().unwrap());
            Box::new(rustls::StreamOwned::new(session.unwrap(), socket))
        }
        None => Box::new(socket),
    };
    let token = config.authorization(false).unwrap().unwrap();
    let head = format!("{}\r\nconnection: close\r\nauthorization: {}\r\n\r\n", head.join("\r\n"), token.expose());
    upstream.write_all(&[head.as_bytes(), &body].concat())?;

    let is_watch = request.contains("watch=true") && !request.contains("/leases");
    let mut chunk = [0; 16_384];
    while let length @ 1.. = upstream.read(&mut chunk)? {
        while is_watch && index < state.held_below.load(SeqCst) {
            sleep(Duration::from_millis(5));
        }
        client.write_all(&chunk[..length])?;
    }
    Ok(())
}

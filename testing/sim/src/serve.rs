//! [`Served`]: a [`Server`] on a loopback port, over HTTP/1.1.
//!
//! ```text
//!  accept thread ─► per connection: reader thread ──request──► state (one lock: server, calls, clock)
//!                                   writer thread ◄──buffer─── outputs, added by the thread holding the lock
//!  ticker thread ── sleeps until the server's deadline ──► state
//! ```
//!
//! No thread writes to a socket while it holds the lock. A connection whose buffer exceeds [`HIGH_WATER`] pauses its
//! call in the server, so a client that does not read uses bounded memory and delays no other client. The writer sends
//! everything that is buffered in one write.
//!
//! ```no_run
//! use informer_sim::{Config, Fill, Served, Server};
//!
//! let mut server = Server::new(Config { seed: 7, ..Config::default() });
//! server.register_common();
//! let pods = "pods=1000:6900".parse::<Fill>().unwrap().apply(&mut server, 7).unwrap();
//! let mut served = Served::start(server, "127.0.0.1:0".parse().unwrap()).unwrap();
//! println!("kubectl --server={} get --raw /api/v1/pods", served.url());
//! served.with(|server, _now| server.delete(&pods, &"ns-0/pod-000000".parse().unwrap()));
//! served.restart().unwrap();
//! served.stop();
//! ```

mod connection;
#[cfg(unix)]
mod descriptors;
pub(crate) mod port;
pub(crate) mod request;
pub(crate) mod until_shutdown;

use crate::fill::Churn;
use crate::message::{CallId, Input, Output};
use crate::server::Server;
use connection::{Connection, OpenConnection};
use informer_core::time::{Deadline, Duration, Time};
use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Instant;

/// A connection's call is paused when more than this many bytes are unsent. Enough to keep a fast client busy.
pub const HIGH_WATER: usize = 1024 * 1024;

/// A paused call resumes when fewer than this many bytes are unsent.
const LOW_WATER: usize = 256 * 1024;

/// Minimum interval between timer runs. Fast churn is applied in batches, and the lock is released in between.
const MIN_TICK_INTERVAL: Duration = Duration::from_millis(1);

/// How long clients get to read their buffered responses when the server goes down.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// The timeout of the connection that wakes the accept thread.
const WAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause after `accept` fails, as it does while the process has no free file descriptor.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(10);

/// A server listening on a local port. Dropping it stops the server.
pub struct Served {
    addr: SocketAddr,
    shared: Arc<Shared>,
    accept: Option<JoinHandle<()>>,
    ticker: Option<JoinHandle<()>>,
}

/// The state that all threads share.
struct Shared {
    state: Mutex<State>,
    /// Notified when the deadline changes or the server stops.
    changed: Condvar,
    epoch: Instant,
}

/// The server and its open connections, behind one lock.
struct State {
    server: Server,
    calls: HashMap<CallId, Arc<Connection>>,
    connections: Vec<OpenConnection>,
    churns: Vec<Churn>,
    next_id: u64,
    /// When the ticker must run next.
    deadline: Option<Deadline>,
    /// True while new connections and requests are accepted.
    listening: bool,
    stopped: bool,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        // A panic in the closure passed to `with` leaves the state consistent.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self) -> Time {
        Time::ZERO + self.epoch.elapsed()
    }

    /// Performs the server's outputs and updates the ticker's deadline. Call it after every change to the server.
    fn drain(&self, state: &mut State) {
        let deadline = loop {
            match state.server.poll_output() {
                Output::Head { id, status, headers } => {
                    if let Some(connection) = state.calls.get(&id) {
                        connection.head(status, &headers);
                    }
                }
                Output::Body { id, bytes } => {
                    if state.calls.get(&id).is_some_and(|connection| connection.body(&bytes)) {
                        state.server.handle(self.now(), Input::Pause { id });
                    }
                }
                Output::End { id } => {
                    if let Some(connection) = state.calls.remove(&id) {
                        connection.end();
                    }
                }
                Output::Abort { id } => {
                    if let Some(connection) = state.calls.remove(&id) {
                        connection.shut();
                    }
                }
                Output::Wait(deadline) => break deadline,
            }
        };
        let churns = state.churns.iter().filter_map(Churn::next);
        let deadline = churns.map(|at| Some(Deadline { at, why: "churn" })).fold(deadline, Deadline::sooner);
        if deadline != state.deadline {
            state.deadline = deadline;
            self.changed.notify_all();
        }
    }

    /// Passes one input to the server at the current time.
    fn feed(&self, input: Input) {
        let mut state = self.lock();
        state.server.handle(self.now(), input);
        self.drain(&mut state);
    }

    /// Passes a request to the server. Returns `None` if the server is going down.
    fn request(&self, connection: &Arc<Connection>, request: crate::HttpRequest) -> Option<CallId> {
        let mut state = self.lock();
        if !state.listening {
            return None;
        }
        state.next_id += 1;
        let id = CallId(state.next_id);
        state.calls.insert(id, Arc::clone(connection));
        connection.begin(id);
        state.server.handle(self.now(), Input::Request { id, request });
        self.drain(&mut state);
        Some(id)
    }

    /// Closes a call whose client disconnected or stopped reading.
    fn closed(&self, id: CallId) {
        let mut state = self.lock();
        if state.calls.remove(&id).is_some() {
            state.server.handle(self.now(), Input::Closed { id });
            self.drain(&mut state);
        }
    }
}

impl Served {
    /// Serves `server` on `addr` (port 0 picks a free one) and starts its threads.
    ///
    /// If the process may open fewer than 1,024 files, as on macOS, this raises its soft limit.
    ///
    /// # Errors
    ///
    /// If binding the address or spawning a thread fails.
    pub fn start(server: Server, addr: SocketAddr) -> io::Result<Served> {
        #[cfg(unix)]
        descriptors::raise_low_limit();
        let listener = TcpListener::bind(addr)?;
        let addr = listener.local_addr()?;
        let shared = Arc::new(Shared {
            state: Mutex::new(State {
                server,
                calls: HashMap::new(),
                connections: Vec::new(),
                churns: Vec::new(),
                next_id: 0,
                deadline: None,
                listening: true,
                stopped: false,
            }),
            changed: Condvar::new(),
            epoch: Instant::now(),
        });
        let ticking = Arc::clone(&shared);
        let ticker = thread::Builder::new().name("sim-ticker".into()).spawn(move || tick(&ticking))?;
        let mut served = Served { addr, shared, accept: None, ticker: Some(ticker) };
        served.listen(listener)?;
        Ok(served)
    }

    /// Returns the base URL, such as `http://127.0.0.1:43210`.
    pub fn url(&self) -> String {
        format!("http://{}", self.reachable())
    }

    /// The address it listens on.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Calls `work` with the server and the current time. The resulting events are queued for sending before this
    /// returns.
    pub fn with<R>(&self, work: impl FnOnce(&mut Server, Time) -> R) -> R {
        let mut state = self.shared.lock();
        let now = self.shared.now();
        state.server.handle(now, Input::Tick);
        let result = work(&mut state.server, now);
        self.shared.drain(&mut state);
        result
    }

    /// Keeps changing objects until the server is stopped.
    pub fn churn(&self, churn: Churn) {
        let mut state = self.shared.lock();
        state.churns.push(churn);
        self.shared.drain(&mut state);
    }

    /// Restarts on the same port. Responses end and connections close. Objects and versions stay, but watches from
    /// older versions get 410.
    ///
    /// # Errors
    ///
    /// If the port cannot be bound again. The server is then down, and the call can be repeated.
    pub fn restart(&mut self) -> io::Result<()> {
        self.down();
        self.up()
    }

    /// Takes the server down: watches end cleanly, connections close, and new ones are refused. Does nothing if it is
    /// already down.
    pub fn down(&mut self) {
        {
            let mut state = self.shared.lock();
            if !state.listening {
                return;
            }
            state.listening = false;
            state.server.restart();
            self.shared.drain(&mut state);
        }
        self.close_listener();
        let connections = std::mem::take(&mut self.shared.lock().connections);
        for OpenConnection { connection, .. } in &connections {
            connection.close_when_flushed();
        }
        let flush_deadline = Instant::now() + FLUSH_TIMEOUT;
        for OpenConnection { connection, threads: [reader, writer] } in connections {
            let is_flushed = connection.wait_closed(flush_deadline);
            connection.shut();
            join(reader);
            // On Windows, a blocked write continues until the client leaves or the write times out.
            if is_flushed || !cfg!(windows) {
                join(writer);
            }
        }
        // If the first attempt lacked a descriptor, those of the connections are free now.
        self.close_listener();
    }

    /// Wakes the accept thread with a connection, and joins it. `listening` must be false.
    ///
    /// Without a free descriptor, this does nothing. The thread then ends at the next connection or the next call.
    fn close_listener(&mut self) {
        let Some(accept) = self.accept.take() else { return };
        if accept.is_finished() {
            return join(accept);
        }
        match TcpStream::connect_timeout(&self.reachable(), WAKE_TIMEOUT) {
            Ok(_) => join(accept),
            // Another connection has woken the thread.
            Err(error) if matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::ConnectionReset) => {
                join(accept)
            }
            Err(_) => self.accept = Some(accept),
        }
    }

    /// Listens again on the same port after [`down`](Served::down). Does nothing if the server is up or stopped.
    ///
    /// # Errors
    ///
    /// If the port cannot be bound again. While it is in use, this tries for two seconds.
    pub fn up(&mut self) -> io::Result<()> {
        {
            let state = self.shared.lock();
            if state.listening || state.stopped {
                return Ok(());
            }
        }
        self.close_listener();
        let listener = port::bind_again(self.addr)?;
        self.shared.lock().listening = true;
        let listening = self.listen(listener);
        if listening.is_err() {
            self.shared.lock().listening = false;
        }
        listening
    }

    /// Stops the server permanently and joins its threads. A second call does nothing.
    pub fn stop(&mut self) {
        self.down();
        self.shared.lock().stopped = true;
        self.shared.changed.notify_all();
        if let Some(ticker) = self.ticker.take() {
            join(ticker);
        }
    }

    fn listen(&mut self, listener: TcpListener) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        let accept = thread::Builder::new().name("sim-accept".into()).spawn(move || accept(&shared, &listener))?;
        self.accept = Some(accept);
        Ok(())
    }

    /// Returns an address that local clients can connect to, replacing an unspecified IP address with loopback.
    fn reachable(&self) -> SocketAddr {
        let mut addr = self.addr;
        match addr {
            SocketAddr::V4(v4) if v4.ip().is_unspecified() => addr.set_ip(Ipv4Addr::LOCALHOST.into()),
            SocketAddr::V6(v6) if v6.ip().is_unspecified() => addr.set_ip(Ipv6Addr::LOCALHOST.into()),
            SocketAddr::V4(_) | SocketAddr::V6(_) => {}
        }
        addr
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        self.stop();
    }
}

impl std::fmt::Debug for Served {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Served({})", self.addr)
    }
}

/// Joins a thread and ignores its panic, which was already printed, so that the other threads are still joined.
fn join(thread: JoinHandle<()>) {
    drop(thread.join());
}

fn accept(shared: &Arc<Shared>, listener: &TcpListener) {
    for stream in listener.incoming() {
        if stream.is_err() {
            thread::sleep(ACCEPT_BACKOFF);
        }
        let mut state = shared.lock();
        if !state.listening {
            return;
        }
        state.connections.retain(|open| !open.threads.iter().all(JoinHandle::is_finished));
        // Skip connections that fail, for example because the client has left or file descriptors ran out.
        let Ok(opened) = stream.and_then(|stream| connection::open(shared, stream)) else { continue };
        state.connections.push(opened);
    }
}

/// The timer thread: advances the churns and the server at each deadline.
fn tick(shared: &Shared) {
    let mut state = shared.lock();
    while !state.stopped {
        let now = shared.now();
        let wait = match state.deadline {
            Some(deadline) if deadline.at <= now => {
                let State { server, churns, .. } = &mut *state;
                for churn in churns {
                    churn.advance(server, now);
                }
                server.handle(now, Input::Tick);
                shared.drain(&mut state);
                MIN_TICK_INTERVAL
            }
            Some(deadline) => deadline.at.since(now).max(MIN_TICK_INTERVAL),
            // `drain` wakes this thread when it sets a deadline.
            None => Duration::from_secs(3_600),
        };
        state = shared.changed.wait_timeout(state, wait).unwrap_or_else(PoisonError::into_inner).0;
    }
}

//! [`Proxy`]: a TCP proxy between informers and the server that injects network faults.
//!
//! It does not parse TLS or HTTP, and listens on loopback like the server, so certificates stay valid. An acceptor
//! thread starts two threads per connection, one for each direction. Only bytes from the server are tampered with.
//! Faults that count bytes count them per connection, from the moment the fault is set.

use crate::eventually;
use informer_runtime::__private::unless_reset;
use informer_testkit::__private::stable_listener;
use socket2::SockRef;
use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// How often an idle thread checks for changed settings.
const LOOK: Duration = Duration::from_millis(10);

/// The size of one read.
const CHUNK: usize = 16 * 1024;

/// The delay between bytes of a dripping connection, which gives about two thousand a second.
const DRIP: Duration = Duration::from_micros(400);

/// The limit on open connections. Each informer needs at most two, so reaching it means a leak.
const MAX_CONNECTIONS: usize = 16;

/// The fault that the proxy injects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Network {
    /// No fault.
    Good,
    /// New connections are refused. Established ones continue.
    Refusing,
    /// Connections are reset after this many more bytes from the server.
    ResetAfter(usize),
    /// Connections are closed cleanly after this many more bytes from the server, even in the middle of a message.
    CloseAfter(usize),
    /// Nothing is forwarded after this many more bytes from the server. New connections are still accepted.
    StallAfter(usize),
    /// The server's bytes are forwarded one at a time.
    Dripping,
    /// The server's bytes are delayed for this long, and then sent in one burst.
    Coalescing(Duration),
    /// Connections are closed at this age.
    CutAt(Duration),
}

/// How often each fault was triggered.
#[derive(Debug, Default)]
#[allow(missing_docs)] // Each field counts one variant of `Network`.
pub struct Struck {
    pub resets: AtomicUsize,
    pub closes: AtomicUsize,
    pub stalls: AtomicUsize,
    pub cuts: AtomicUsize,
    pub bursts: AtomicUsize,
    pub drips: AtomicUsize,
}

struct Shared {
    upstream: SocketAddr,
    /// The current fault, and the number of times that one was set.
    network: Mutex<(Network, u64)>,
    /// Incrementing this ends all existing connections.
    epoch: AtomicUsize,
    stopping: AtomicBool,
    listens: AtomicBool,
    open: AtomicUsize,
    accepted: AtomicUsize,
    struck: Struck,
}

impl Shared {
    fn network(&self) -> (Network, u64) {
        *self.network.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }
}

/// A TCP proxy in front of the server.
pub struct Proxy {
    address: SocketAddr,
    shared: Arc<Shared>,
    acceptor: Option<JoinHandle<()>>,
}

impl Proxy {
    /// Starts a proxy with no fault.
    pub fn to(upstream: SocketAddr) -> Self {
        let listener = stable_listener().unwrap();
        let address = listener.local_addr().expect("the listener is bound");
        let shared = Arc::new(Shared {
            upstream,
            network: Mutex::new((Network::Good, 0)),
            epoch: AtomicUsize::new(0),
            stopping: AtomicBool::new(false),
            listens: AtomicBool::new(true),
            open: AtomicUsize::new(0),
            accepted: AtomicUsize::new(0),
            struck: Struck::default(),
        });
        let acceptor = Arc::clone(&shared);
        let acceptor = thread::spawn(move || accept(&acceptor, address, Some(listener)));
        Proxy { address, shared, acceptor: Some(acceptor) }
    }

    /// The address that informers connect to.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Sets the fault. Returns once the listener has been opened or closed to match.
    pub fn set(&self, network: Network) {
        let mut now = self.shared.network.lock().unwrap_or_else(PoisonError::into_inner);
        *now = (network, now.1 + 1);
        drop(now);
        let wanted = network != Network::Refusing;
        eventually("the listener matches the fault", || self.shared.listens.load(Ordering::Relaxed) == wanted);
    }

    /// Ends all established connections.
    pub fn cut(&self) {
        self.shared.epoch.fetch_add(1, Ordering::Relaxed);
    }

    /// How often each fault was triggered.
    pub fn struck(&self) -> &Struck {
        &self.shared.struck
    }

    /// The number of connections accepted so far.
    pub fn accepted(&self) -> usize {
        self.shared.accepted.load(Ordering::Relaxed)
    }

    /// The number of open connections.
    pub fn open(&self) -> usize {
        self.shared.open.load(Ordering::Relaxed)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.stopping.store(true, Ordering::Relaxed);
        if let Some(acceptor) = self.acceptor.take() {
            // A panic in the proxy has already failed the test, because it stopped the traffic.
            drop(acceptor.join());
        }
    }
}

fn accept(shared: &Arc<Shared>, address: SocketAddr, mut listener: Option<TcpListener>) {
    while !shared.is_stopping() {
        let refuses = shared.network().0 == Network::Refusing;
        if refuses {
            listener = None;
        } else if listener.is_none() {
            // A program that another test is starting can hold the closed listener for a moment.
            let bind = || TcpListener::bind(address).map_err(|error| error.to_string());
            listener = Some(eventually("the proxy's port is free", bind));
        }
        shared.listens.store(listener.is_some(), Ordering::Relaxed);
        let Some(listener) = &listener else {
            thread::sleep(LOOK);
            continue;
        };
        listener.set_nonblocking(true).expect("a socket option");
        match listener.accept() {
            Ok((client, _)) => {
                shared.accepted.fetch_add(1, Ordering::Relaxed);
                // If the server is down, dropping the client's socket unread resets it.
                let Ok(server) = TcpStream::connect(shared.upstream) else { continue };
                assert!(shared.open.fetch_add(1, Ordering::Relaxed) < MAX_CONNECTIONS, "connections leak");
                Connection::start(shared, client, server);
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => thread::sleep(LOOK),
            Err(error) => panic!("the proxy cannot accept: {error}"),
        }
    }
}

/// Both sockets, closed when both threads are done with them.
struct Connection {
    shared: Arc<Shared>,
    client: TcpStream,
    server: TcpStream,
    since: Instant,
    epoch: usize,
    /// Set while nothing is forwarded in either direction.
    stalled: AtomicBool,
    over: AtomicBool,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.shared.open.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Connection {
    fn start(shared: &Arc<Shared>, client: TcpStream, server: TcpStream) {
        for stream in [&client, &server] {
            stream.set_nonblocking(false).expect("a socket option");
            unless_reset(stream.set_nodelay(true)).expect("a socket option");
            unless_reset(stream.set_read_timeout(Some(LOOK))).expect("a socket option");
        }
        let stalled = AtomicBool::new(false);
        let over = AtomicBool::new(false);
        let epoch = shared.epoch.load(Ordering::Relaxed);
        let shared = Arc::clone(shared);
        let since = Instant::now();
        let up = Arc::new(Connection { shared, client, server, since, epoch, stalled, over });
        let down = Arc::clone(&up);
        thread::spawn(move || up.forward_up());
        thread::spawn(move || down.forward_down());
    }

    fn is_over(&self) -> bool {
        let is_cut = self.shared.epoch.load(Ordering::Relaxed) != self.epoch;
        is_cut || self.over.load(Ordering::Relaxed) || self.shared.is_stopping()
    }

    /// Ends both directions. Unread bytes are lost.
    fn end(&self) {
        self.over.store(true, Ordering::Relaxed);
        for stream in [&self.client, &self.server] {
            // The peer may have closed the socket already.
            drop(stream.shutdown(Shutdown::Both));
        }
    }

    /// Ends the connection so that the client sees a reset: its socket is closed with nothing left to send.
    fn reset(&self) {
        unless_reset(SockRef::from(&self.client).set_linger(Some(Duration::ZERO))).expect("a socket option");
        self.over.store(true, Ordering::Relaxed);
        drop(self.server.shutdown(Shutdown::Both));
    }

    /// Forwards from the client to the server.
    fn forward_up(&self) {
        let mut buffer = vec![0; CHUNK];
        while !self.is_over() {
            if self.stalled.load(Ordering::Relaxed) {
                thread::sleep(LOOK);
                continue;
            }
            match (&self.client).read(&mut buffer) {
                Err(error) if is_idle(&error) => {}
                Ok(read) if read > 0 && (&self.server).write_all(&buffer[..read]).is_ok() => {}
                Ok(_) | Err(_) => break,
            }
        }
        if !self.over.load(Ordering::Relaxed) {
            self.end();
        }
    }

    /// Forwards from the server to the client, and applies the current fault.
    fn forward_down(&self) {
        let mut buffer = vec![0; CHUNK];
        let mut held = Vec::new();
        let mut held_since = None;
        let mut passed = 0;
        let mut set = u64::MAX;
        while !self.is_over() {
            let (network, times) = self.shared.network();
            if std::mem::replace(&mut set, times) != times {
                passed = 0;
            }
            let struck = &self.shared.struck;
            let is_due = match network {
                Network::Coalescing(span) => held_since.is_some_and(|since: Instant| since.elapsed() >= span),
                Network::Good
                | Network::Refusing
                | Network::ResetAfter(_)
                | Network::CloseAfter(_)
                | Network::StallAfter(_)
                | Network::Dripping
                | Network::CutAt(_) => true,
            };
            if is_due && !held.is_empty() {
                struck.bursts.fetch_add(usize::from(held_since.take().is_some()), Ordering::Relaxed);
                if (&self.client).write_all(&std::mem::take(&mut held)).is_err() {
                    break;
                }
            }
            let room = match network {
                Network::ResetAfter(bytes) if bytes == passed => {
                    struck.resets.fetch_add(1, Ordering::Relaxed);
                    self.reset();
                    return;
                }
                Network::CloseAfter(bytes) if bytes == passed => {
                    struck.closes.fetch_add(1, Ordering::Relaxed);
                    break;
                }
                Network::CutAt(age) if self.since.elapsed() >= age => {
                    struck.cuts.fetch_add(1, Ordering::Relaxed);
                    break;
                }
                Network::StallAfter(bytes) if bytes == passed => {
                    struck.stalls.fetch_add(1, Ordering::Relaxed);
                    self.stalled.store(true, Ordering::Relaxed);
                    while !self.is_over() && self.shared.network().1 == times {
                        thread::sleep(LOOK);
                    }
                    self.stalled.store(false, Ordering::Relaxed);
                    continue;
                }
                Network::ResetAfter(bytes) | Network::CloseAfter(bytes) | Network::StallAfter(bytes) => bytes - passed,
                Network::Dripping => 1,
                Network::Good | Network::Refusing | Network::Coalescing(_) | Network::CutAt(_) => CHUNK,
            };
            let room = room.min(CHUNK);
            match (&self.server).read(&mut buffer[..room]) {
                Err(error) if is_idle(&error) => {}
                Ok(read) if read > 0 => {
                    passed += read;
                    if matches!(network, Network::Coalescing(_)) {
                        held.extend_from_slice(&buffer[..read]);
                        held_since.get_or_insert_with(Instant::now);
                        continue;
                    }
                    if network == Network::Dripping {
                        struck.drips.fetch_add(1, Ordering::Relaxed);
                        thread::sleep(DRIP);
                    }
                    if (&self.client).write_all(&buffer[..read]).is_err() {
                        break;
                    }
                }
                Ok(_) | Err(_) => break,
            }
        }
        if !self.over.load(Ordering::Relaxed) {
            // Flush the delayed bytes, unless a fault has ended the connection.
            drop((&self.client).write_all(&held));
            self.end();
        }
    }
}

/// True if a read timed out.
pub(crate) fn is_idle(error: &std::io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted)
}

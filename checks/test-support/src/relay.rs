//! [`Relay`], which forwards TCP connections unchanged, and the copying between two sockets.

use crate::Acceptor;
use crate::proxy::is_idle;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

/// How long [`splice_in_turns`] waits for one side before it turns to the other.
const TURN: Duration = Duration::from_millis(2);

/// Forwards connections and counts them. With several servers it is a load balancer. [`Proxy`](crate::Proxy) injects faults.
pub struct Relay {
    acceptor: Acceptor,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    /// The servers for new connections, the next one first.
    servers: Mutex<Vec<SocketAddr>>,
    accepted: AtomicUsize,
    open: AtomicUsize,
    most: AtomicUsize,
}

impl Relay {
    /// Starts with one server.
    pub fn to(server: SocketAddr) -> Self {
        let state = Arc::new(State { servers: Mutex::new(vec![server]), ..State::default() });
        let shared = Arc::clone(&state);
        Relay { acceptor: Acceptor::start(move |client| shared.forward(&client)), state }
    }

    /// Sends new connections to `servers` in turn, and skips a server that refuses.
    pub fn send_to(&self, servers: &[SocketAddr]) {
        *self.state.servers.lock().unwrap() = servers.to_vec();
    }

    /// The address that clients connect to.
    pub fn address(&self) -> SocketAddr {
        self.acceptor.address()
    }

    /// `http://` and the address.
    pub fn url(&self) -> String {
        self.acceptor.url()
    }

    /// The number of connections forwarded so far.
    pub fn accepted(&self) -> usize {
        self.state.accepted.load(SeqCst)
    }

    /// The number of connections that are open on the client's side.
    pub fn open(&self) -> usize {
        self.state.open.load(SeqCst)
    }

    /// The highest value of [`open`](Self::open) so far.
    pub fn most(&self) -> usize {
        self.state.most.load(SeqCst)
    }
}

impl State {
    fn forward(self: &Arc<Self>, client: &TcpStream) {
        let mut servers = self.servers.lock().unwrap();
        let server = servers.iter().find_map(|server| TcpStream::connect(server).ok());
        servers.rotate_left(1);
        let Some(server) = server else { return };
        self.accepted.fetch_add(1, SeqCst);
        self.most.fetch_max(self.open.fetch_add(1, SeqCst) + 1, SeqCst);
        let state = Arc::clone(self);
        copy(&server, client, || {});
        copy(client, &server, move || _ = state.open.fetch_sub(1, SeqCst));
    }
}

/// Starts two threads that copy both ways until either socket closes.
pub fn splice(client: &TcpStream, server: &TcpStream) {
    copy(client, server, || {});
    copy(server, client, || {});
}

fn copy(from: &TcpStream, to: &TcpStream, ended: impl FnOnce() + Send + 'static) {
    let mut from = from.try_clone().unwrap();
    let mut to = to.try_clone().unwrap();
    thread::spawn(move || {
        drop(to.set_nodelay(true).and_then(|()| io::copy(&mut from, &mut to)));
        drop(to.shutdown(Shutdown::Both));
        ended();
    });
}

/// Copies both ways on this thread until either side closes, for a TLS stream, which cannot be split between two threads.
/// `socket` is the one under `client`.
pub fn splice_in_turns(mut client: impl Read + Write, socket: &TcpStream, mut server: TcpStream) -> io::Result<()> {
    socket.set_read_timeout(Some(TURN))?;
    server.set_read_timeout(Some(TURN))?;
    loop {
        copy_available(&mut client, &mut server)?;
        copy_available(&mut server, &mut client)?;
    }
}

/// Copies until `from` has nothing more for now.
fn copy_available(from: &mut impl Read, to: &mut impl Write) -> io::Result<()> {
    let mut buffer = [0; 16 * 1024];
    loop {
        match from.read(&mut buffer) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(len) => to.write_all(&buffer[..len])?,
            Err(error) if is_idle(&error) => break,
            Err(error) => return Err(error),
        }
    }
    match to.flush() {
        // During the handshake, flushing a TLS stream also reads, and that times out if the client is slow.
        Err(error) if is_idle(&error) => Ok(()),
        flushed => flushed,
    }
}

//! [`LateEtcd`]: a proxy between kube-apiserver and etcd that can hold back the responses of watches.
//!
//! The server's watch cache then falls behind, while its writes and its reads from etcd still work. Both share a connection, so
//! the proxy reads the HTTP/2 frames. A watch is a stream whose request names a key and stays open.

use std::collections::HashMap;
use std::io::{self, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread::spawn;
use test_support::Acceptor;

const PREFACE_BYTES: usize = 24;
const HEADER_BYTES: usize = 9;
const DATA: u8 = 0;
const END_STREAM: u8 = 1;
/// A WINDOW_UPDATE of 1 GiB for the connection. Without it, held frames would use up the window and block all responses.
const LARGE_WINDOW: [u8; 13] = [0, 0, 4, 8, 0, 0, 0, 0, 0, 0x40, 0, 0, 0];

pub(crate) struct LateEtcd {
    acceptor: Acceptor,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// The watches of keys with these prefixes are held.
    prefixes: Vec<&'static str>,
    connections: Vec<Connection>,
}

struct Connection {
    apiserver: TcpStream,
    /// The first message of each open request, by stream.
    watches: HashMap<u32, String>,
    held: Vec<u8>,
}

impl LateEtcd {
    /// `etcd` is a host and port.
    pub(crate) fn to(etcd: String) -> Self {
        let state = Arc::<Mutex<State>>::default();
        let shared = Arc::clone(&state);
        let acceptor = Acceptor::start(move |apiserver| {
            // If this fails, the connection closes and the server opens another.
            drop(TcpStream::connect(&etcd).and_then(|etcd| connect(apiserver, etcd, Arc::clone(&shared))));
        });
        LateEtcd { acceptor, state }
    }

    pub(crate) fn port(&self) -> u16 {
        self.acceptor.address().port()
    }

    /// Also holds the watches of these key prefixes, such as `/registry/configmaps/`.
    pub(crate) fn hold(&self, prefixes: &[&'static str]) {
        self.state.lock().unwrap().prefixes.extend(prefixes);
    }

    /// Delivers what was held, and holds nothing more.
    pub(crate) fn release(&self) {
        let mut state = self.state.lock().unwrap();
        state.prefixes.clear();
        for connection in &mut state.connections {
            // The server may have closed it.
            drop(connection.apiserver.write_all(&std::mem::take(&mut connection.held)));
        }
    }
}

fn connect(apiserver: TcpStream, etcd: TcpStream, state: Arc<Mutex<State>>) -> io::Result<()> {
    apiserver.set_nodelay(true)?;
    etcd.set_nodelay(true)?;
    let connection = Connection { apiserver: apiserver.try_clone()?, watches: HashMap::new(), held: Vec::new() };
    let index = {
        let connections = &mut state.lock().unwrap().connections;
        connections.push(connection);
        connections.len() - 1
    };
    let sockets = Arc::new([apiserver, etcd]);
    for carry in [carry_requests, carry_responses] {
        let sockets = Arc::clone(&sockets);
        let state = Arc::clone(&state);
        spawn(move || {
            let [apiserver, etcd] = &*sockets;
            drop(carry(apiserver, etcd, &state, index));
            drop(apiserver.shutdown(Shutdown::Both));
            drop(etcd.shutdown(Shutdown::Both));
        });
    }
    Ok(())
}

fn carry_requests(apiserver: &TcpStream, mut etcd: &TcpStream, state: &Mutex<State>, index: usize) -> io::Result<()> {
    let mut reader = BufReader::new(apiserver);
    let mut preface = [0; PREFACE_BYTES];
    reader.read_exact(&mut preface)?;
    let settings = Frame::read(&mut reader)?;
    etcd.write_all(&[&preface[..], &settings.0, &LARGE_WINDOW].concat())?;
    loop {
        let frame = Frame::read(&mut reader)?;
        if frame.is_data() {
            let watches = &mut state.lock().unwrap().connections[index].watches;
            if frame.ends_stream() {
                watches.remove(&frame.stream());
            } else {
                watches.entry(frame.stream()).or_insert_with(|| String::from_utf8_lossy(&frame.0).into());
            }
        }
        etcd.write_all(&frame.0)?;
    }
}

fn carry_responses(_: &TcpStream, etcd: &TcpStream, state: &Mutex<State>, index: usize) -> io::Result<()> {
    let mut reader = BufReader::new(etcd);
    loop {
        let frame = Frame::read(&mut reader)?;
        let State { prefixes, connections } = &mut *state.lock().unwrap();
        let connection = &mut connections[index];
        let request = connection.watches.get(&frame.stream()).filter(|_| frame.is_data());
        if request.is_some_and(|request| prefixes.iter().any(|prefix| request.contains(prefix))) {
            connection.held.extend(frame.0);
        } else {
            connection.apiserver.write_all(&frame.0)?;
        }
    }
}

/// An HTTP/2 frame with its header (RFC 9113, section 4.1).
struct Frame(Vec<u8>);

impl Frame {
    fn read(reader: &mut impl Read) -> io::Result<Self> {
        let mut bytes = vec![0; HEADER_BYTES];
        reader.read_exact(&mut bytes)?;
        bytes.resize(HEADER_BYTES + u32::from_be_bytes([0, bytes[0], bytes[1], bytes[2]]) as usize, 0);
        reader.read_exact(&mut bytes[HEADER_BYTES..])?;
        Ok(Frame(bytes))
    }

    fn is_data(&self) -> bool {
        self.0[3] == DATA
    }

    fn ends_stream(&self) -> bool {
        self.0[4] & END_STREAM != 0
    }

    fn stream(&self) -> u32 {
        u32::from_be_bytes(self.0[5..HEADER_BYTES].try_into().unwrap())
    }
}

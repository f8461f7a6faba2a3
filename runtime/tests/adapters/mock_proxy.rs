//! A CONNECT and SOCKS5 proxy on loopback that leads to one address, whatever the client asks for.

use rustls::{ServerConfig, ServerConnection, StreamOwned};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Demands the user `u` and the password `p@`.
pub(crate) struct MockProxy {
    address: SocketAddr,
    tunnels: Arc<Mutex<Vec<String>>>,
}

impl MockProxy {
    pub(crate) fn start(server: SocketAddr, tls: Option<Arc<ServerConfig>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let proxy = MockProxy { address: listener.local_addr().unwrap(), tunnels: Arc::default() };
        let tunnels = proxy.tunnels.clone();
        std::thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let tls = tls.clone();
                let tunnels = tunnels.clone();
                std::thread::spawn(move || -> io::Result<()> {
                    let mut client: Box<dyn Stream> = Box::new(socket.try_clone()?);
                    if let Some(tls) = tls {
                        client = Box::new(StreamOwned::new(ServerConnection::new(tls).unwrap(), client));
                    }
                    let target = handshake(&mut client)?;
                    tunnels.lock().unwrap().push(target);
                    let mut server = TcpStream::connect(server)?;
                    // A TLS stream cannot be split between two threads, so one thread alternates.
                    socket.set_read_timeout(Some(Duration::from_millis(5)))?;
                    server.set_read_timeout(Some(Duration::from_millis(5)))?;
                    loop {
                        relay(&mut client, &mut server)?;
                        relay(&mut server, &mut client)?;
                    }
                });
            }
        });
        proxy
    }

    pub(crate) fn url(&self, scheme: &str) -> String {
        format!("{scheme}://u:p%40@{}", self.address)
    }

    /// The `host:port` of each tunnel so far.
    pub(crate) fn tunnels(&self) -> Vec<String> {
        self.tunnels.lock().unwrap().clone()
    }
}

trait Stream: Read + Write {}

impl<S: Read + Write> Stream for S {}

fn take(stream: &mut impl Read, len: u8) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; len.into()];
    stream.read_exact(&mut bytes).map(|()| bytes)
}

fn handshake(client: &mut impl Stream) -> io::Result<String> {
    let mut head = take(client, 4)?;
    if head == [5, 2, 0, 2] {
        client.write_all(&[5, 2])?;
        assert_eq!(take(client, 6)?, b"\x01\x01u\x02p@");
        client.write_all(&[1, 0])?;
        let [5, 1, 0, 3, len] = take(client, 5)?[..] else { panic!("expected a host name") };
        let host = take(client, len)?;
        let port = take(client, 2)?;
        client.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0])?;
        return Ok(format!("{}:{}", host.escape_ascii(), u16::from_be_bytes([port[0], port[1]])));
    }
    while !head.ends_with(b"\r\n\r\n") {
        head.extend(take(client, 1)?);
    }
    let head = String::from_utf8(head).unwrap();
    if !head.contains("Proxy-Authorization: Basic dTpwQA==\r\n") {
        client.write_all(b"HTTP/1.1 407 X\r\n\r\n")?;
        return Err(ErrorKind::PermissionDenied.into());
    }
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
    Ok(head.split(' ').nth(1).unwrap().to_owned())
}

/// Copies until `from` has nothing more for now.
fn relay(from: &mut impl Read, to: &mut impl Write) -> io::Result<()> {
    let mut buffer = [0; 16 * 1024];
    loop {
        match from.read(&mut buffer) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(len) => to.write_all(&buffer[..len])?,
            Err(error)
                if [ErrorKind::WouldBlock, ErrorKind::TimedOut, ErrorKind::Interrupted].contains(&error.kind()) =>
            {
                return to.flush();
            }
            Err(error) => return Err(error),
        }
    }
}

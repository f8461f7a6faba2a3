//! A CONNECT and SOCKS5 proxy on loopback that leads to one address, whatever the client asks for.

use crate::{Acceptor, splice_in_turns};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use std::io::{self, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};

/// Demands the user `u` and the password `p@`.
pub struct MockProxy {
    address: SocketAddr,
    tunnels: Arc<Mutex<Vec<String>>>,
}

impl MockProxy {
    /// With `tls`, clients connect to it over TLS. It runs until the process ends.
    pub fn start(server: SocketAddr, tls: Option<Arc<ServerConfig>>) -> Self {
        let tunnels = Arc::<Mutex<Vec<String>>>::default();
        let log = Arc::clone(&tunnels);
        let acceptor = Acceptor::threaded(move |socket| {
            let mut client: Box<dyn Stream> = Box::new(socket.try_clone()?);
            if let Some(tls) = &tls {
                client = Box::new(StreamOwned::new(ServerConnection::new(Arc::clone(tls)).unwrap(), client));
            }
            let target = handshake(&mut client)?;
            log.lock().unwrap().push(target);
            splice_in_turns(client, &socket, TcpStream::connect(server)?)
        });
        MockProxy { address: acceptor.detach(), tunnels }
    }

    /// Its URL with the user and the password.
    pub fn url(&self, scheme: &str) -> String {
        format!("{scheme}://u:p%40@{}", self.address)
    }

    /// The `host:port` of each tunnel so far.
    pub fn tunnels(&self) -> Vec<String> {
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

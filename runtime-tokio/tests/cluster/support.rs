//! The shared helpers, with async waits and an async scripted server.

pub(crate) use crate::shared::support::*;
pub(crate) use test_support::asynchronous::{eventually, listen};

use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

impl Log {
    pub(crate) async fn until(&self, lines: usize) -> Vec<String> {
        eventually(&format!("{lines} lines, starting from {:?}", self), || self.len() >= lines).await;
        self.lines()
    }
}

/// Starts a server that calls `serve` with the number and the peer of each connection.
pub(crate) async fn scripted<F, Fut>(mut serve: F) -> SocketAddr
where
    F: FnMut(usize, Peer) -> Fut + Send + 'static,
    Fut: Future<Output = ()> + Send + 'static,
{
    let (listener, addr) = listen().await;
    tokio::spawn(async move {
        for number in 0..usize::MAX {
            let (stream, _) = listener.accept().await.unwrap();
            tokio::spawn(serve(number, Peer(stream)));
        }
    });
    addr
}

/// The server's side of a connection.
pub(crate) struct Peer(pub(crate) TcpStream);

impl Peer {
    /// The head of the next request; `None` if the client closed.
    pub(crate) async fn request(&mut self) -> Option<String> {
        let mut text = Vec::new();
        while !text.ends_with(b"\r\n\r\n") {
            let mut byte = [0];
            if self.0.read(&mut byte).await.ok()? == 0 {
                return None;
            }
            text.push(byte[0]);
        }
        Some(String::from_utf8(text).unwrap())
    }

    pub(crate) async fn respond(&mut self, status: &str, body: &str) {
        self.write(&format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len())).await;
    }

    pub(crate) async fn write(&mut self, text: &str) {
        self.0.write_all(text.as_bytes()).await.unwrap();
    }
}

//! HTTP/1.1 connections over in-memory streams.

use crate::transport::socket::{Stream, TokioSocket};
use informer_core::Resource;
use informer_runtime::Config;
use informer_runtime::adapters::executor::Http1Connection;
use informer_runtime::client::api::ApiRequest;
use informer_runtime::client::transport::request::Outgoing;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf, duplex};
use tokio::task::coop::consume_budget;

type Connection = Http1Connection<TokioSocket>;

fn open(stream: Box<dyn Stream>) -> Connection {
    Connection::new(TokioSocket::unpausable(stream))
}

const MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");

/// A create request whose body is at least `bytes` long.
fn write(bytes: usize) -> Outgoing {
    let call = ApiRequest::create(&MAPS, "ns", &"x".repeat(bytes)).unwrap();
    Outgoing::call(&Config::from_url("http://a").unwrap(), &call, false).unwrap()
}

async fn round_trip(mut connection: Connection, outgoing: &Outgoing) -> (u16, Vec<u8>, Connection) {
    let Ok(head) = connection.send(outgoing).await else { panic!("no response") };
    let mut bytes = Vec::new();
    while let Some(part) = connection.chunk().await {
        bytes.extend_from_slice(&part.unwrap_or_else(|fault| panic!("{fault}")));
    }
    (head.status, bytes, connection)
}

#[tokio::test]
async fn early_response_is_read_while_the_request_is_completed() {
    let (ours, mut theirs) = duplex(256);
    let server = tokio::spawn(async move {
        let mut request = vec![0; 100];
        theirs.read_exact(&mut request).await.unwrap();
        // Read on only after the client has read this half, and send the rest only after the whole request.
        let half = "y".repeat(50_000);
        let head = "HTTP/1.1 413 Large\r\ncontent-length: 100000\r\n\r\n";
        theirs.write_all(format!("{head}{half}").as_bytes()).await.unwrap();
        while !request.ends_with(b"x\"") {
            assert!(theirs.read_buf(&mut request).await.unwrap() > 0);
        }
        theirs.write_all(half.as_bytes()).await.unwrap();
        theirs
    });
    let (status, body, mut rest) = round_trip(open(Box::new(ours)), &write(100_000)).await;
    assert_eq!((status, body.len()), (413, 100_000));
    let _open = server.await.unwrap();
    assert!(rest.is_usable(), "all of the request was written");
}

#[tokio::test]
async fn request_is_unread_only_if_no_byte_was_written() {
    let (ours, theirs) = duplex(256);
    drop(theirs);
    let Err(lost) = open(Box::new(ours)).send(&write(1)).await else { panic!("the peer is closed") };
    assert!(lost.unread && lost.dead, "{}", lost.fault);

    let (ours, mut theirs) = duplex(256);
    let server = tokio::spawn(async move {
        let mut first = [0; 100];
        theirs.read_exact(&mut first).await.unwrap();
    });
    let Err(lost) = open(Box::new(ours)).send(&write(1000)).await else { panic!("the peer is closed") };
    assert!(!lost.unread && lost.dead, "{}", lost.fault);
    server.await.unwrap();
}

/// Returns `data`, then a reset, then EOF, as an OS socket does.
struct Reset {
    data: Vec<u8>,
    was_reset: bool,
}

impl AsyncRead for Reset {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, room: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let data = std::mem::take(&mut self.data);
        room.put_slice(&data);
        if data.is_empty() && !std::mem::replace(&mut self.was_reset, true) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Reset {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Responds after the first write, but never completes a flush, like TLS with a full socket.
struct Buffering {
    response: &'static [u8],
    was_written: bool,
}

impl AsyncRead for Buffering {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, room: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if !self.was_written || self.response.is_empty() {
            return Poll::Pending;
        }
        room.put_slice(std::mem::take(&mut self.response));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Buffering {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.was_written = true;
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Pending
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[tokio::test]
async fn connection_with_an_unflushed_request_is_not_reused() {
    let early = b"HTTP/1.1 413 Large\r\ncontent-length: 2\r\n\r\nno";
    let (status, body, mut rest) =
        round_trip(open(Box::new(Buffering { response: early, was_written: false })), &write(100)).await;
    assert_eq!((status, &body[..]), (413, &b"no"[..]));
    assert!(!rest.is_usable());
}

#[tokio::test]
async fn reset_within_a_body_is_a_sticky_error() {
    let (ours, mut theirs) = duplex(4096);
    let server = tokio::spawn(async move {
        theirs.read_exact(&mut [0; 100]).await.unwrap();
        theirs.write_all(b"HTTP/1.1 200 OK\r\n\r\nhalf").await.unwrap();
    });
    let mut connection = open(Box::new(ours));
    assert!(connection.send(&write(1)).await.is_ok());
    server.await.unwrap();
    connection.socket.stream = Box::new(Reset { data: b"and more".to_vec(), was_reset: false });
    for want in ["half", "and more"] {
        assert_eq!(connection.chunk().await.unwrap().unwrap(), want);
    }
    for _ in 0..2 {
        assert!(connection.chunk().await.expect("it did not end").is_err());
    }
    assert!(!connection.is_usable());
}

#[tokio::test]
async fn closed_connection_is_detected_with_an_exhausted_coop_budget() {
    let (ours, theirs) = duplex(256);
    let mut connection = open(Box::new(ours));
    drop(theirs);
    // Use up the budget, as a task that reads a lot does. Nothing is ready after that until the task yields.
    poll_fn(|cx| {
        while pin!(consume_budget()).poll(cx).is_ready() {}
        Poll::Ready(())
    })
    .await;
    assert!(!connection.is_usable());
}

#[tokio::test]
async fn request_rejected_during_upload_returns_the_response_not_the_write_error() {
    let (ours, mut theirs) = duplex(4096);
    let server = tokio::spawn(async move {
        let mut first = [0; 100];
        theirs.read_exact(&mut first).await.unwrap();
        theirs.write_all(b"HTTP/1.1 413 Large\r\ncontent-length: 2\r\n\r\nno").await.unwrap();
        // Dropping the stream makes the remaining writes fail.
    });
    let (status, body, mut rest) = round_trip(open(Box::new(ours)), &write(100_000)).await;
    assert_eq!((status, &body[..]), (413, &b"no"[..]));
    server.await.unwrap();
    assert!(!rest.is_usable());
}

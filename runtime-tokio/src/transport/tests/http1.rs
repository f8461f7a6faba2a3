//! HTTP/1.1 connections over in-memory streams.

use crate::transport::socket::{Stream, TokioSocket};
use informer_core::Resource;
use informer_runtime::Config;
use informer_runtime::api::ApiRequest;
use informer_runtime::executor::Http1Connection;
use informer_runtime::transport::request::Outgoing;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf, duplex};
use tokio::task::coop::consume_budget;

type Connection = Http1Connection<TokioSocket>;

fn open(stream: Box<dyn Stream>) -> Connection {
    Connection::new(TokioSocket(stream))
}

const MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");

/// A write of so many bytes and more.
fn write(bytes: usize) -> Outgoing {
    let call = ApiRequest::create(&MAPS, "ns", &"x".repeat(bytes)).unwrap();
    Outgoing::call(&Config::from_url("http://a").unwrap(), &call, false).unwrap()
}

async fn answer(mut connection: Connection, outgoing: &Outgoing) -> (u16, Vec<u8>, Connection) {
    let Ok(head) = connection.send(outgoing).await else { panic!("an answer came") };
    let mut bytes = Vec::new();
    while let Some(part) = connection.chunk().await {
        bytes.extend_from_slice(&part.unwrap_or_else(|fault| panic!("{fault}")));
    }
    (head.status, bytes, connection)
}

#[tokio::test]
async fn an_answer_that_comes_before_the_request_was_taken_is_read_and_the_rest_is_sent() {
    let (ours, mut theirs) = duplex(256);
    let server = tokio::spawn(async move {
        let mut request = vec![0; 100];
        theirs.read_exact(&mut request).await.unwrap();
        // It reads on only when this was taken, and ends its answer when the request was.
        let half = "y".repeat(50_000);
        let head = "HTTP/1.1 413 Large\r\ncontent-length: 100000\r\n\r\n";
        theirs.write_all(format!("{head}{half}").as_bytes()).await.unwrap();
        while !request.ends_with(b"x\"") {
            assert!(theirs.read_buf(&mut request).await.unwrap() > 0);
        }
        theirs.write_all(half.as_bytes()).await.unwrap();
        theirs
    });
    let (status, body, mut rest) = answer(open(Box::new(ours)), &write(100_000)).await;
    assert_eq!((status, body.len()), (413, 100_000));
    let _open = server.await.unwrap();
    assert!(rest.is_usable(), "all of the request was taken");
}

#[tokio::test]
async fn a_connection_that_breaks_before_a_byte_was_taken_says_so() {
    let (ours, theirs) = duplex(256);
    drop(theirs);
    let Err(lost) = open(Box::new(ours)).send(&write(1)).await else { panic!("nobody is there") };
    assert!(lost.unread && lost.dead, "{}", lost.fault);

    let (ours, mut theirs) = duplex(256);
    let server = tokio::spawn(async move {
        let mut first = [0; 100];
        theirs.read_exact(&mut first).await.unwrap();
    });
    let Err(lost) = open(Box::new(ours)).send(&write(1000)).await else { panic!("it is gone") };
    assert!(!lost.unread && lost.dead, "{}", lost.fault);
    server.await.unwrap();
}

/// What it is given, then a reset, then the end, as a socket of the system.
struct Reset(Vec<u8>, bool);

impl AsyncRead for Reset {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, room: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let answer = std::mem::take(&mut self.0);
        room.put_slice(&answer);
        if answer.is_empty() && !std::mem::replace(&mut self.1, true) {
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

/// Answers what was written to it, and keeps some of that in a buffer of its own, as TLS does.
struct Buffering(&'static [u8], bool);

impl AsyncRead for Buffering {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, room: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if !self.1 || self.0.is_empty() {
            return Poll::Pending;
        }
        room.put_slice(std::mem::take(&mut self.0));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Buffering {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.1 = true;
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
async fn a_connection_whose_request_lies_in_a_buffer_serves_no_other() {
    let early = b"HTTP/1.1 413 Large\r\ncontent-length: 2\r\n\r\nno";
    let (status, body, mut rest) = answer(open(Box::new(Buffering(early, false))), &write(100)).await;
    assert_eq!((status, &body[..]), (413, &b"no"[..]));
    assert!(!rest.is_usable());
}

#[tokio::test]
async fn a_body_that_is_reset_is_broken_however_often_it_is_asked_for() {
    let (ours, mut theirs) = duplex(4096);
    let server = tokio::spawn(async move {
        theirs.read_exact(&mut [0; 100]).await.unwrap();
        theirs.write_all(b"HTTP/1.1 200 OK\r\n\r\nhalf").await.unwrap();
    });
    let mut connection = open(Box::new(ours));
    assert!(connection.send(&write(1)).await.is_ok());
    server.await.unwrap();
    connection.socket.0 = Box::new(Reset(b"and more".to_vec(), false));
    for want in ["half", "and more"] {
        assert_eq!(connection.chunk().await.unwrap().unwrap(), want);
    }
    for _ in 0..2 {
        assert!(connection.chunk().await.expect("it did not end").is_err());
    }
    assert!(!connection.is_usable());
}

#[tokio::test]
async fn a_connection_that_ended_is_found_by_a_task_that_has_used_up_its_turn() {
    let (ours, theirs) = duplex(256);
    let mut connection = open(Box::new(ours));
    drop(theirs);
    // What a task reads that reads much: from here on nothing is ready until it lets others run.
    poll_fn(|cx| {
        while pin!(consume_budget()).poll(cx).is_ready() {}
        Poll::Ready(())
    })
    .await;
    assert!(!connection.is_usable());
}

#[tokio::test]
async fn a_request_that_is_refused_while_it_is_sent_has_the_answer_and_not_the_fault() {
    let (ours, mut theirs) = duplex(4096);
    let server = tokio::spawn(async move {
        let mut first = [0; 100];
        theirs.read_exact(&mut first).await.unwrap();
        theirs.write_all(b"HTTP/1.1 413 Large\r\ncontent-length: 2\r\n\r\nno").await.unwrap();
        // Its end: what is still to be written is refused.
    });
    let (status, body, mut rest) = answer(open(Box::new(ours)), &write(100_000)).await;
    assert_eq!((status, &body[..]), (413, &b"no"[..]));
    server.await.unwrap();
    assert!(!rest.is_usable());
}

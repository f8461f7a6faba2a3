//! An HTTP/1.1 connection, driven by the task of the request that is using it.
//!
//! [`Exchange`] implements the protocol, and this moves its bytes. Dropping the connection closes the socket, and not reading
//! makes the server wait. Nothing polls an idle connection, so it is checked before it is reused.

use super::socket::Socket;
use crate::client::transport::error::Fault;
use crate::client::transport::http1::{Exchange, Part};
use crate::client::transport::request::{Outgoing, Unanswered};
use bytes::Bytes;
use informer_core::wire::Head;
use std::future::poll_fn;
use std::io;
use std::task::{Context, Poll, ready};

/// A request that got no response head.
pub struct Lost {
    /// What went wrong.
    pub fault: Fault,
    /// The server has not processed the request.
    pub unread: bool,
    /// The whole connection failed, not only this request.
    pub dead: bool,
    /// Part of the response arrived.
    pub answered: bool,
}

/// A connection that carries one request at a time.
pub struct Http1Connection<S> {
    /// The underlying stream.
    pub socket: S,
    exchange: Exchange,
    /// TLS may still be buffering written bytes.
    unflushed: bool,
}

impl<S: Socket> Http1Connection<S> {
    /// Wraps a newly opened socket.
    pub fn new(socket: S) -> Self {
        Http1Connection { socket, exchange: Exchange::new(), unflushed: false }
    }

    /// Sends a request and waits for the response head.
    pub async fn send(&mut self, outgoing: &Outgoing) -> Result<Head, Lost> {
        if !self.is_usable() {
            let fault = Fault::closed("the server closed the connection before the request was sent");
            return Err(Lost { fault, unread: true, dead: true, answered: false });
        }
        self.exchange.begin(outgoing).map_err(|fault| Lost { fault, unread: false, dead: false, answered: false })?;
        let head = poll_fn(|cx| {
            loop {
                if let Some(head) = self.exchange.head()? {
                    return Poll::Ready(Ok(head));
                }
                ready!(self.poll_transfer(cx));
            }
        });
        head.await.map_err(|fault| {
            let Unanswered { unread, dead, answered, .. } = self.exchange.unanswered(false);
            Lost { fault, unread, dead, answered }
        })
    }

    /// Returns the next chunk of the response body, or `None` at its end.
    pub async fn chunk(&mut self) -> Option<Result<Bytes, Fault>> {
        poll_fn(|cx| {
            loop {
                match self.exchange.part() {
                    Ok(Part::Bytes(bytes)) => return Poll::Ready(Some(Ok(bytes.into()))),
                    Ok(Part::Wait) => {}
                    Ok(Part::Done) => return Poll::Ready(None),
                    Err(fault) => return Poll::Ready(Some(Err(fault))),
                }
                ready!(self.poll_transfer(cx));
                // An idle connection has a small buffer. Without this, every burst would start with a small chunk.
                while self.exchange.wants_more() && self.poll_read(cx).is_ready() {}
            }
        })
        .await
    }

    /// Returns true if the last exchange is complete and the server has neither closed the connection nor sent more.
    pub fn is_usable(&mut self) -> bool {
        let read = self.socket.read_now(self.exchange.space());
        self.record(read).is_pending() && self.exchange.is_idle() && !self.unflushed
    }

    /// Writes as much of the request as possible, and waits until something is read.
    fn poll_transfer(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Poll::Ready(Err(error)) = self.poll_write(cx) {
            self.exchange.unsendable(error.into());
            self.unflushed = false;
        }
        self.poll_read(cx)
    }

    fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.exchange.unsent().is_empty() {
            match ready!(self.socket.poll_write(cx, self.exchange.unsent()))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.exchange.sent(written),
            }
            self.unflushed = true;
        }
        if self.unflushed {
            ready!(self.socket.poll_flush(cx))?;
            self.unflushed = false;
        }
        Poll::Ready(Ok(()))
    }

    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let read = self.socket.poll_read(cx, self.exchange.space());
        self.record(read)
    }

    fn record(&mut self, read: Poll<io::Result<usize>>) -> Poll<()> {
        match read {
            Poll::Ready(Ok(filled)) => self.exchange.filled(filled),
            Poll::Ready(Err(error)) => self.exchange.unreadable(error.into()),
            Poll::Pending => {
                self.exchange.rest();
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }
}

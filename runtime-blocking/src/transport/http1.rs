//! [`Wire`]: HTTP/1.1 over a blocking stream, one request at a time.
//!
//! ```text
//! ask: head ──► part, part, … None ──► ask (if the connection is idle then)
//! ```
//!
//! [`Exchange`] implements the protocol, and this moves its bytes. While a request is being written, writes and reads
//! alternate, each blocking for at most [`TURN`]. Otherwise a server that responds before it has read the whole request
//! could deadlock with us, each side waiting for the other to read.

use super::socket::Handle;
use super::stream::Stream;
use informer_core::wire::Head;
use informer_runtime::__private::Cancellation;
use informer_runtime::client::transport::error::Fault;
use informer_runtime::client::transport::http1::{Exchange, Part};
use informer_runtime::client::transport::request::{Outgoing, Unanswered};
use std::io::{self, ErrorKind, Read, Write};
use std::time::{Duration, Instant};

/// The timeout of each write and read while a request is partly written. Most requests fit in the first write, so it
/// rarely expires.
const TURN: Duration = Duration::from_millis(10);

/// An established connection.
pub(crate) struct Wire {
    stream: Stream,
    exchange: Exchange,
    /// The last read did not fill the buffer, so no more data was available.
    drained: bool,
    /// The last write timed out. Read all available data before writing again.
    write_blocked: bool,
    /// A write has failed.
    write_failed: bool,
}

impl Wire {
    pub(super) fn new(stream: Stream) -> Self {
        Wire { stream, exchange: Exchange::new(), drained: false, write_blocked: false, write_failed: false }
    }

    /// Returns a second handle to the socket, for shutting it down from another thread.
    pub(crate) fn handle(&mut self) -> Handle {
        self.stream.socket().handle().clone()
    }

    /// Sets the deadline for reads and writes. `None` removes it.
    pub(crate) fn set_deadline(&mut self, deadline: Option<Instant>) -> io::Result<()> {
        self.stream.socket().set_deadline(deadline)
    }

    pub(crate) fn set_cancellation(&mut self, cancellation: Option<Cancellation>) {
        self.stream.socket().set_cancellation(cancellation);
    }

    /// Describes the last request, which got no response head.
    pub(crate) fn unanswered(&self, opened: bool) -> Unanswered {
        self.exchange.unanswered(opened)
    }

    /// True if the connection can carry another request: the last request and response are complete, the server allows
    /// keep-alive, and it has neither closed the connection nor sent unsolicited data.
    pub(crate) fn is_usable(&mut self) -> bool {
        self.exchange.rest();
        self.exchange.is_idle() && !self.stream.has_unflushed() && self.stream.is_quiet()
    }

    /// Sends a request and reads the response head.
    pub(crate) fn send(&mut self, outgoing: &Outgoing) -> Result<Head, Fault> {
        self.exchange.begin(outgoing)?;
        self.stream.socket().set_io_timeout(Some(TURN))?;
        loop {
            if let Some(head) = self.exchange.head()? {
                return Ok(head);
            }
            self.transfer()?;
        }
    }

    /// Waits for body data and returns all that is buffered, or `None` at the end of the body.
    pub(crate) fn chunk(&mut self) -> Result<Option<Vec<u8>>, Fault> {
        loop {
            match self.exchange.part()? {
                Part::Bytes(bytes) => return Ok(Some(bytes)),
                Part::Done => return Ok(None),
                Part::Wait => self.transfer()?,
            }
        }
    }

    /// Appends body data that needs no waiting, until `chunk` has `limit` bytes. After an error, the connection is unusable.
    pub(crate) fn append_arrived(&mut self, chunk: &mut Vec<u8>, limit: usize) -> Result<(), Fault> {
        self.stream.socket().set_nonblocking(true)?;
        while chunk.len() < limit {
            match self.exchange.part()? {
                Part::Bytes(bytes) => chunk.extend_from_slice(&bytes),
                Part::Done => break,
                Part::Wait => match self.stream.read(self.exchange.space()) {
                    Ok(read) => self.exchange.filled(read),
                    Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                    Err(error) => self.exchange.unreadable(error.into()),
                },
            }
        }
        Ok(self.stream.socket().set_nonblocking(false)?)
    }

    /// Writes what remains of the request, then reads once. After the request is written, the read waits for data.
    fn transfer(&mut self) -> Result<(), Fault> {
        if !self.write_failed
            && !self.write_blocked
            && (!self.exchange.unsent().is_empty() || self.stream.has_unflushed())
        {
            match self.write() {
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.write_blocked = true,
                written => {
                    if let Err(error) = written {
                        self.write_failed = true;
                        self.exchange.unsendable(error.into());
                    }
                    self.stream.socket().set_io_timeout(None)?;
                }
            }
        }
        if self.drained {
            self.exchange.rest();
        }
        let room = self.exchange.space();
        let size = room.len();
        match self.stream.read(room) {
            Ok(read) => {
                self.exchange.filled(read);
                self.drained = read < size;
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => self.write_blocked = false,
            Err(error) => self.exchange.unreadable(error.into()),
        }
        Ok(())
    }

    fn write(&mut self) -> io::Result<()> {
        while !self.exchange.unsent().is_empty() {
            let written = self.stream.write(self.exchange.unsent())?;
            self.exchange.sent(written);
        }
        self.stream.flush()
    }
}

impl Drop for Wire {
    /// Shuts the socket down explicitly, because another thread may still hold a handle to it.
    fn drop(&mut self) {
        self.stream.close();
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::transport::socket::Socket;
    use informer_core::Resource;
    use informer_runtime::Config;
    use informer_runtime::client::api::ApiRequest;
    use std::os::unix::net::UnixStream;
    use std::thread;

    const MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");

    /// Larger than a socket's buffers.
    const LARGE: usize = 4 * 1024 * 1024;

    fn pair() -> (Wire, UnixStream) {
        let (ours, theirs) = UnixStream::pair().unwrap();
        (
            Wire::new(Stream::Plain(Socket::new(Handle::Unix(ours.into()), Instant::now() + Duration::from_secs(60)))),
            theirs,
        )
    }

    fn write(bytes: usize) -> Outgoing {
        let call = ApiRequest::create(&MAPS, "ns", &"x".repeat(bytes)).unwrap();
        Outgoing::call(&Config::from_url("http://a").unwrap(), &call, false).unwrap()
    }

    fn round_trip(wire: &mut Wire, outgoing: &Outgoing) -> (u16, usize) {
        let head = wire.send(outgoing).unwrap_or_else(|fault| panic!("{fault}"));
        let mut bytes = 0;
        while let Some(part) = wire.chunk().unwrap_or_else(|fault| panic!("{fault}")) {
            bytes += part.len();
        }
        (head.status, bytes)
    }

    #[test]
    fn early_response_is_read_while_the_request_is_completed() {
        let (mut wire, mut theirs) = pair();
        let server = thread::spawn(move || {
            let mut request = vec![0; 100];
            theirs.read_exact(&mut request).unwrap();
            // Read on only after the client has read this half, and send the rest only after the whole request.
            let half = "y".repeat(LARGE);
            write!(theirs, "HTTP/1.1 413 Large\r\ncontent-length: {}\r\n\r\n{half}", 2 * LARGE).unwrap();
            let mut part = vec![0; 64 * 1024];
            while !request.ends_with(b"x\"") {
                let read = theirs.read(&mut part).unwrap();
                assert!(read > 0);
                request.extend_from_slice(&part[..read]);
            }
            theirs.write_all(half.as_bytes()).unwrap();
            theirs
        });
        assert_eq!(round_trip(&mut wire, &write(LARGE)), (413, 2 * LARGE));
        let _open = server.join().unwrap();
        assert!(wire.is_usable(), "all of the request was written");
    }

    #[test]
    fn request_rejected_during_upload_returns_the_response_not_the_write_error() {
        let (mut wire, mut theirs) = pair();
        let server = thread::spawn(move || {
            theirs.read_exact(&mut [0; 100]).unwrap();
            theirs.write_all(b"HTTP/1.1 413 Large\r\ncontent-length: 2\r\n\r\nno").unwrap();
            theirs.shutdown(std::net::Shutdown::Read).unwrap();
            theirs
        });
        assert_eq!(round_trip(&mut wire, &write(LARGE)), (413, 2));
        let _open = server.join().unwrap();
        assert!(!wire.is_usable());
    }
}

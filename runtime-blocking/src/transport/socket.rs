//! [`Socket`]: a TCP or Unix socket whose reads and writes end at a deadline.

use informer_runtime::__private::{CANCEL_POLL, Cancellation, unless_reset};
use informer_runtime::client::transport::error::Fault;
use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
#[cfg(unix)]
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// An OS socket. Another thread can shut it down through a clone, which shares its descriptor.
#[derive(Clone)]
pub(crate) enum Handle {
    Tcp(Arc<TcpStream>),
    #[cfg(unix)]
    Unix(Arc<UnixStream>),
}

/// Evaluates `$call` for either kind of socket.
macro_rules! each {
    ($handle:expr, $socket:ident => $call:expr) => {
        match $handle {
            Handle::Tcp($socket) => $call,
            #[cfg(unix)]
            Handle::Unix($socket) => $call,
        }
    };
}

impl Handle {
    /// Shuts down both directions. Ignores errors, because the socket may already be closed.
    pub(crate) fn shut(&self) {
        let _ = each!(self, socket => socket.shutdown(Shutdown::Both));
    }

    fn set_nonblocking(&self, on: bool) -> io::Result<()> {
        each!(self, socket => socket.set_nonblocking(on))
    }
}

impl Read for &Handle {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // A read that times out on Windows can lose data, so wait with a peek, which consumes none.
        #[cfg(windows)]
        each!(self, socket => socket.peek(&mut [0]))?;
        each!(self, socket => (&**socket).read(buffer))
    }
}

impl Write for &Handle {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        each!(self, socket => (&**socket).write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        each!(self, socket => (&**socket).flush())
    }
}

/// A socket, with the deadline and the cancellation that end its reads and writes.
pub(crate) struct Socket {
    handle: Handle,
    deadline: Option<Instant>,
    io_timeout: Option<Duration>,
    nonblocking: bool,
    cancellation: Option<Cancellation>,
}

impl Socket {
    pub(crate) fn new(handle: Handle, deadline: Instant) -> Self {
        Socket { handle, deadline: Some(deadline), io_timeout: None, nonblocking: false, cancellation: None }
    }

    /// Makes reads fail soon after `cancellation` returns true. It needs a deadline.
    pub(crate) fn set_cancellation(&mut self, cancellation: Option<Cancellation>) {
        self.cancellation = cancellation;
    }

    pub(crate) fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Sets the deadline for reads and writes. `None` removes it.
    pub(crate) fn set_deadline(&mut self, deadline: Option<Instant>) -> io::Result<()> {
        self.deadline = deadline;
        self.clear_stale_timeouts()
    }

    /// Sets how long one read or write blocks before it fails with [`ErrorKind::WouldBlock`]. `None` means until the
    /// deadline.
    pub(crate) fn set_io_timeout(&mut self, io_timeout: Option<Duration>) -> io::Result<()> {
        self.io_timeout = io_timeout;
        self.clear_stale_timeouts()
    }

    /// Clears the socket's timeouts if there is no limit, because reads and writes then do not overwrite them.
    fn clear_stale_timeouts(&self) -> io::Result<()> {
        if self.deadline.is_none() && self.io_timeout.is_none() {
            each!(&self.handle, socket => {
                unless_reset(socket.set_read_timeout(None))?;
                unless_reset(socket.set_write_timeout(None))?;
            });
        }
        Ok(())
    }

    /// While on, reads and writes that would wait fail with [`ErrorKind::WouldBlock`], whatever the deadline.
    pub(crate) fn set_nonblocking(&mut self, on: bool) -> io::Result<()> {
        self.handle.set_nonblocking(on)?;
        self.nonblocking = on;
        Ok(())
    }

    /// Returns how long the next read or write may block.
    fn next_timeout(&self) -> io::Result<Option<Duration>> {
        if self.nonblocking {
            return Ok(None);
        }
        let Some(deadline) = self.deadline else { return Ok(self.io_timeout) };
        let remaining = deadline.saturating_duration_since(Instant::now());
        if remaining.is_zero() {
            Err(timed_out())
        } else {
            Ok(Some(self.io_timeout.map_or(remaining, |timeout| timeout.min(remaining))))
        }
    }

    /// True if a read that may block for `timeout` has to wake up in between, to notice that it is cancelled.
    fn must_poll(&self, timeout: Option<Duration>) -> bool {
        if cfg!(windows) {
            // There, `Handle::shut` ends later reads but does not wake a blocked one.
            !self.nonblocking && timeout.is_none_or(|timeout| timeout > CANCEL_POLL)
        } else {
            self.cancellation.is_some() && timeout.is_some_and(|timeout| timeout > CANCEL_POLL)
        }
    }

    /// Maps an expired deadline to `TimedOut`, and an expired `io_timeout` to `WouldBlock`.
    fn classify_timeout<T>(&self, result: io::Result<T>) -> io::Result<T> {
        result.map_err(|error| {
            if self.nonblocking || !is_socket_timeout(error.kind()) {
                return error;
            }
            let deadline_passed = self.io_timeout.is_none() || self.next_timeout().is_err();
            if deadline_passed { timed_out() } else { ErrorKind::WouldBlock.into() }
        })
    }
}

/// Marks the error of a socket whose deadline has passed. The system also reports a dead connection as `TimedOut`.
#[derive(Debug)]
struct DeadlinePassed;

impl fmt::Display for DeadlinePassed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("timed out")
    }
}

impl std::error::Error for DeadlinePassed {}

fn timed_out() -> io::Error {
    io::Error::new(ErrorKind::TimedOut, DeadlinePassed)
}

/// True if `fault` comes from a read or write that has reached the deadline of its [`Socket`].
pub(super) fn is_deadline_passed(fault: &Fault) -> bool {
    let error = fault.source.as_ref().and_then(|source| source.downcast_ref::<io::Error>());
    error.and_then(io::Error::get_ref).is_some_and(|cause| cause.is::<DeadlinePassed>())
}

/// True for the error of an expired read or write timeout. On Unix, `TimedOut` means that the connection is dead.
fn is_socket_timeout(error: ErrorKind) -> bool {
    error == ErrorKind::WouldBlock || (cfg!(windows) && error == ErrorKind::TimedOut)
}

/// True if a read has failed only because [`CANCEL_POLL`] has passed. Windows reports that as `TimedOut`, like a dead
/// connection, but the reads of a dead connection fail at once.
fn is_end_of_slice(error: ErrorKind, waited: Duration) -> bool {
    let is_dead = error == ErrorKind::TimedOut && waited < CANCEL_POLL / 2;
    is_socket_timeout(error) && !is_dead
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if self.cancellation.as_ref().is_some_and(|is_cancelled| is_cancelled()) {
                return Err(io::Error::other("cancelled, because the Lease was lost"));
            }
            let left = self.next_timeout()?;
            let is_sliced = self.must_poll(left);
            if let Some(timeout) = if is_sliced { Some(CANCEL_POLL) } else { left } {
                each!(&self.handle, socket => unless_reset(socket.set_read_timeout(Some(timeout))))?;
            }
            let slice_start = is_sliced.then(Instant::now);
            match (&self.handle).read(buffer) {
                Err(error) if slice_start.is_some_and(|start| is_end_of_slice(error.kind(), start.elapsed())) => {}
                read => return self.classify_timeout(read),
            }
        }
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(timeout) = self.next_timeout()? {
            each!(&self.handle, socket => unless_reset(socket.set_write_timeout(Some(timeout))))?;
        }
        let written = (&self.handle).write(bytes);
        self.classify_timeout(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        (&self.handle).flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;
    use std::sync::mpsc;
    use std::thread;

    const TIMEOUT: Duration = Duration::from_secs(60);

    fn pair() -> (Socket, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let ours = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (Socket::new(Handle::Tcp(ours.into()), Instant::now() + TIMEOUT), listener.accept().unwrap().0)
    }

    #[test]
    #[cfg(windows)]
    fn timeout_without_a_wait_ends_the_read() {
        assert!(is_end_of_slice(ErrorKind::TimedOut, CANCEL_POLL));
        assert!(!is_end_of_slice(ErrorKind::TimedOut, Duration::ZERO));
    }

    #[test]
    fn shut_ends_a_blocked_read_while_the_peer_is_silent() {
        let (mut socket, _theirs) = pair();
        socket.set_deadline(None).unwrap();
        let handle = socket.handle().clone();
        let (sender, read) = mpsc::channel();
        thread::spawn(move || sender.send(socket.read(&mut [0]).map_err(|error| error.kind())));
        assert!(read.recv_timeout(2 * CANCEL_POLL).is_err(), "polling does not end the read");
        handle.shut();
        assert_eq!(read.recv_timeout(TIMEOUT), Ok(Ok(0)));
    }

    #[test]
    fn read_after_a_reset_reports_the_reset() {
        let (mut socket, theirs) = pair();
        socket2::SockRef::from(&theirs).set_linger(Some(Duration::ZERO)).unwrap();
        drop(theirs);
        assert_eq!(socket.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
        socket.set_deadline(None).unwrap();
    }
}

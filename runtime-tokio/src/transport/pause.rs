//! [`PausableTcp`]: a TCP stream that can leave tokio's reactor for a moment.
//!
//! The server sends each object of a streaming list separately, and waking up for each costs more than decoding a small
//! type. So the reader of a large list sleeps for `linger::DELAY` while more objects arrive. On HTTP/2 that is not
//! enough, because the connection's own task goes on reading the socket. Stopping that task is not enough either: the
//! reactor wakes a thread for each packet of a registered socket, even if no task reads it.
//!
//! The reader therefore has a [`ReadSwitch`], which makes the connection's task deregister the socket:
//!
//! ```text
//! event                             the connection's task                      state afterwards
//! the reader pauses, and sleeps     is not woken                               Draining
//! object 1 arrives                  reads object 1                             Draining
//!                                   finds the socket empty, deregisters it     Paused
//! objects 2 to 20 arrive            is not woken; the kernel buffers them      Paused
//! the reader drops its PauseGuard   is woken, registers the socket             Reading
//!                                   reads objects 2 to 20 together             Reading
//! ```
//!
//! Writes go on during a pause. A write that would block ends the pause early, and so does a new stream on the
//! connection. This file has no timer: `linger` in `informer-runtime` decides when to wait, and for how long.
//!
//! ```text
//! Reading ──pause──► Draining ──nothing to read──► Paused
//!    ▲                   │                            │
//!    └──────resume───────┴────────────────────────────┘
//! ```

use informer_runtime::base::sync::{Arc, Mutex};
use std::io::{self, Write};
use std::mem;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// Pauses and resumes the reads of one socket, from any task.
#[derive(Clone, Default)]
pub(super) struct ReadSwitch(Arc<Mutex<State>>);

#[derive(Default)]
enum State {
    /// No pause is requested.
    #[default]
    Reading,
    /// A pause is requested. Reads go on until one finds the socket empty.
    Draining,
    /// Reads return `Pending`. The reactor will not wake the task that owns the socket, so a resume uses this waker.
    Paused(Waker),
}

/// Resumes the reads when it is dropped.
pub(super) struct PauseGuard<'a>(&'a ReadSwitch);

impl ReadSwitch {
    /// Pauses the reads once the socket is empty.
    pub(super) fn pause(&self) -> PauseGuard<'_> {
        let mut state = self.0.lock();
        if let State::Reading = *state {
            *state = State::Draining;
        }
        PauseGuard(self)
    }

    /// Ends or cancels the pause, even if its guard still exists.
    pub(super) fn resume(&self) {
        let before = mem::take(&mut *self.0.lock());
        if let State::Paused(task) = before {
            task.wake();
        }
    }

    fn is_paused(&self) -> bool {
        matches!(*self.0.lock(), State::Paused(_))
    }
}

impl Drop for PauseGuard<'_> {
    fn drop(&mut self) {
        self.0.resume();
    }
}

/// A TCP stream whose reads a [`ReadSwitch`] can pause.
///
/// One task must both read and write. Deregistering loses the waker of a blocked write, and a resume wakes the task
/// that reads. That task then repeats the write.
pub(super) struct PausableTcp {
    /// The socket while the reactor watches it.
    registered: Option<TcpStream>,
    /// The socket while it is outside the reactor. If a move between the two fields fails, the socket is closed and
    /// both are `None`.
    deregistered: Option<std::net::TcpStream>,
    switch: ReadSwitch,
}

impl PausableTcp {
    pub(super) fn new(stream: TcpStream, switch: ReadSwitch) -> Self {
        PausableTcp { registered: Some(stream), deregistered: None, switch }
    }

    /// Returns the socket, after putting it back into the reactor if necessary.
    fn register(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        if let Some(stream) = self.deregistered.take() {
            self.registered = Some(TcpStream::from_std(stream)?);
        }
        let stream = self.registered.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        Ok(Pin::new(stream))
    }

    /// Takes the socket out of the reactor. The socket stays open and non-blocking.
    fn deregister(&mut self) -> io::Result<()> {
        if let Some(stream) = self.registered.take() {
            self.deregistered = Some(stream.into_std()?);
        }
        Ok(())
    }
}

impl AsyncRead for PausableTcp {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let was_paused = self.switch.is_paused();
        if !was_paused {
            let is_new_registration = self.registered.is_none();
            let read = self.register()?.poll_read(cx, buffer);
            // The reactor has not looked at a new registration yet, so `Pending` does not show that the socket is
            // empty. If that began the next pause, pauses in quick succession could keep the data from being read.
            let is_drained = read.is_pending() && !is_new_registration;
            if !is_drained {
                return read;
            }
        }

        // The socket is empty or paused. Another task may have used the switch since the check above.
        let mut state = self.switch.0.lock();
        match *state {
            // The pause has just ended. The read was skipped, so the reactor does not have this waker: poll again.
            State::Reading if was_paused => cx.waker().wake_by_ref(),
            // The read has left the waker with the reactor.
            State::Reading => {}
            // Begin the pause, or continue it with the latest waker.
            State::Draining | State::Paused(_) => {
                *state = State::Paused(cx.waker().clone());
                drop(state);
                self.deregister()?;
            }
        }
        Poll::Pending
    }
}

impl AsyncWrite for PausableTcp {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        // A write needs no reactor while the send buffer has room.
        if let Some(stream) = &mut self.deregistered {
            match stream.write(bytes) {
                // The reactor must report when there is room again. End the pause, or the next read would deregister
                // the socket.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.switch.resume(),
                written => return Poll::Ready(written),
            }
        }
        self.register()?.poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.register()?.poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::time::Duration;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::time::timeout;

    #[tokio::test]
    async fn paused_socket_writes_and_reads_everything_after_the_resume() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let switch = ReadSwitch::default();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut ours = PausableTcp::new(stream, switch.clone());
        let (mut theirs, _) = listener.accept().await.unwrap();

        let guard = switch.pause();
        assert!(pin!(ours.read_u8()).poll(&mut Context::from_waker(Waker::noop())).is_pending());
        ours.write_u8(1).await.unwrap();
        assert!(ours.registered.is_none());
        assert_eq!(theirs.read_u8().await.unwrap(), 1);
        theirs.write_all(b"event").await.unwrap();
        drop(theirs);
        let mut reader = tokio::spawn(async move {
            let mut text = String::new();
            ours.read_to_string(&mut text).await.map(|_| text)
        });
        assert!(timeout(Duration::from_millis(20), &mut reader).await.is_err());
        drop(guard);
        assert_eq!(reader.await.unwrap().unwrap(), "event");
    }
}

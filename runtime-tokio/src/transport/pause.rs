//! [`PausableTcp`]: a TCP stream that can leave tokio's reactor for a moment.
//!
//! The reactor wakes a thread for each packet of a registered socket, even if no task reads it.
//!
//! ```text
//! Reading ──pause──► Draining ──nothing to read──► Paused
//!    ▲                   │                            │
//!    └──────resume───────┴────────────────────────────┘
//! ```

use informer_runtime::sync::{Arc, Mutex};
use std::io::{self, IoSlice, Write};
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
    #[default]
    Reading,
    Draining,
    /// Has the waker of the task that owns the socket.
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

    pub(super) fn resume(&self) {
        let before = mem::take(&mut *self.0.lock());
        if let State::Paused(task) = before {
            task.wake();
        }
    }
}

impl Drop for PauseGuard<'_> {
    fn drop(&mut self) {
        self.0.resume();
    }
}

/// One task must both read and write: a pause forgets a blocked write, which that task repeats after the resume.
pub(super) struct PausableTcp {
    /// Both are `None` after the reactor has failed.
    registered: Option<TcpStream>,
    deregistered: Option<std::net::TcpStream>,
    switch: ReadSwitch,
}

impl PausableTcp {
    pub(super) fn new(stream: TcpStream, switch: ReadSwitch) -> Self {
        PausableTcp { registered: Some(stream), deregistered: None, switch }
    }

    fn register(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        if let Some(stream) = self.deregistered.take() {
            self.registered = Some(TcpStream::from_std(stream)?);
        }
        Ok(Pin::new(self.registered.as_mut().ok_or(io::ErrorKind::NotConnected)?))
    }

    fn deregister(&mut self) -> io::Result<()> {
        if let Some(stream) = self.registered.take() {
            self.deregistered = Some(stream.into_std()?);
        }
        Ok(())
    }
}

impl AsyncRead for PausableTcp {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let is_paused = matches!(*self.switch.0.lock(), State::Paused(_));
        let was_registered = self.registered.is_some();
        if !is_paused {
            let read = self.register()?.poll_read(cx, buffer);
            // The reactor has not looked at a new registration yet, so the socket may not be empty.
            if read.is_ready() || !was_registered {
                return read;
            }
        }
        let mut state = self.switch.0.lock();
        match *state {
            State::Reading if is_paused => cx.waker().wake_by_ref(),
            State::Reading => {}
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
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let Some(stream) = &mut self.deregistered {
            match stream.write_vectored(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.switch.resume(),
                written => return Poll::Ready(written),
            }
        }
        self.register()?.poll_write_vectored(cx, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        true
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

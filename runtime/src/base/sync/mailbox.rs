//! [`Inbox`]: the message queue of the thread that drives a factory's informers.
//!
//! ```text
//!  start:  begin (spawns the driver once) ─► put an informer ─┐
//!  reader: put response data ─────────────────────────────────┴─► driver: take, take … ─► end
//! ```
//!
//! Each message is taken once, in order, or dropped when the driver ends. If the driver's thread cannot be spawned,
//! that start has put nothing yet, and the next start tries again. The sender must wake the driver after `put`.
//!
//! ```
//! use informer_runtime::base::sync::mailbox::Inbox;
//!
//! let inbox = Inbox::default();
//! assert!(inbox.begin(|| Err(std::io::ErrorKind::WouldBlock.into())).is_err());
//! inbox.begin(|| Ok(()))?;
//! inbox.begin(|| unreachable!("the driver is already running"))?;
//! inbox.put("an informer");
//! assert_eq!(inbox.take(), ["an informer"]);
//! inbox.end();
//! inbox.put("too late");
//! assert!(inbox.take().is_empty());
//! # Ok::<(), std::io::Error>(())
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use crate::base::sync::Mutex;
use std::collections::VecDeque;
use std::{fmt, io};

/// An unbounded queue for a driver. The senders limit how much they put.
pub struct Inbox<T>(Mutex<State<T>>);

struct State<T> {
    queue: VecDeque<T>,
    driver: Driver,
}

/// The lifecycle of the thread that reads the inbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Driver {
    None,
    Running,
    Ended,
}

impl<T> Default for Inbox<T> {
    fn default() -> Self {
        Inbox(Mutex::new(State { queue: VecDeque::new(), driver: Driver::None }))
    }
}

impl<T> Inbox<T> {
    /// Calls `spawn` to start the driver's thread, unless a driver was already started.
    ///
    /// # Errors
    ///
    /// The error of `spawn`. There is then no driver.
    pub fn begin(&self, spawn: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let mut state = self.0.lock();
        if state.driver == Driver::None {
            spawn()?;
            state.driver = Driver::Running;
        }
        Ok(())
    }

    /// Queues a message, or drops it if the driver has ended.
    pub fn put(&self, message: T) {
        let mut state = self.0.lock();
        if state.driver == Driver::Ended {
            drop(state);
            drop(message); // outside the lock, because it may run the user's destructors
            return;
        }
        state.queue.push_back(message);
    }

    /// Takes all queued messages, in order.
    pub fn take(&self) -> VecDeque<T> {
        std::mem::take(&mut self.0.lock().queue)
    }

    /// Records that the driver has ended for good, and drops the queued messages.
    pub fn end(&self) {
        let mut state = self.0.lock();
        state.driver = Driver::Ended;
        let queue = std::mem::take(&mut state.queue);
        drop(state);
        drop(queue);
    }
}

impl<T> fmt::Debug for Inbox<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.0.lock();
        write!(f, "inbox of {}, driver: {:?}", state.queue.len(), state.driver)
    }
}

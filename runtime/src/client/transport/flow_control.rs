//! [`FlowControl`]: flow control and cancellation between the driver and the thread that reads a connection.
//!
//! ```text
//!  reader: dial ─► attach ─► came, wait_for_room, came … ─► give_back ─► end
//!  driver: pause, taken, cancel, at any time
//! ```
//!
//! Memory is bounded: the reader blocks once more than [`MAX_UNTAKEN`] bytes wait for the driver. It resumes at half of
//! that limit. Resuming after each chunk would make the two threads spend most of their time waking each other.
//!
//! Cancelling shuts the socket down, which ends the reader at once. A reader that is still connecting has no socket to
//! shut down. It is abandoned: it leaves the wait groups, and exits when its connect times out.
//!
//! ```
//! use informer_runtime::base::sync::WaitGroup;
//! use informer_runtime::client::transport::flow_control::FlowControl;
//! use informer_runtime::base::sync::Arc;
//!
//! let wait_group = Arc::new(WaitGroup::default());
//! let link = FlowControl::new(wait_group.enter(), None);
//! assert!(link.dial() && link.attach("a socket"));
//! assert_eq!(link.cancel(), Some("a socket")); // the driver shuts it down
//! assert!(!link.wait_for_room() && !link.give_back());
//! assert_eq!(wait_group.count(), 1);
//! link.end();
//! assert_eq!(wait_group.count(), 0);
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use crate::base::sync::WaitGroupGuard;
use crate::base::sync::{Condvar, Mutex};
use std::fmt;
use std::sync::atomic::AtomicBool;

/// How many bytes of memory one connection's unconsumed chunks may occupy before its reader blocks.
pub const MAX_UNTAKEN: usize = 1024 * 1024;

/// The state that a connection's reader shares with the driver. `S` is a handle that can shut the socket down.
pub struct FlowControl<S> {
    state: Mutex<State<S>>,
    changed: Condvar,
    pub(crate) may_linger: AtomicBool,
}

/// The state that the driver and the reading thread share.
struct State<S> {
    reader: Reader<S>,
    untaken: usize,
    /// The reader exceeded [`MAX_UNTAKEN`] and waits for the driver.
    full: bool,
    paused: bool,
    cancelled: bool,
    guards: Option<Guards>,
}

/// Keeps the reader in the wait groups of its factory and its informer.
struct Guards {
    _factory: WaitGroupGuard,
    _informer: Option<WaitGroupGuard>,
}

/// What the reader is doing.
enum Reader<S> {
    /// In the `connect` system call, which cannot be interrupted.
    Dialing,
    /// In IO calls that return when this socket is shut down.
    Reading(S),
    /// Running a user's request hook before it dials, or exiting. A stop waits for both.
    Working,
}

impl<S> FlowControl<S> {
    /// Creates the link for a reader that is about to start, with the wait-group guards of its factory and informer.
    pub fn new(of_factory: WaitGroupGuard, of_informer: Option<WaitGroupGuard>) -> Self {
        let state = State {
            reader: Reader::Working,
            untaken: 0,
            full: false,
            paused: false,
            cancelled: false,
            guards: Some(Guards { _factory: of_factory, _informer: of_informer }),
        };
        FlowControl { state: Mutex::new(state), changed: Condvar::new(), may_linger: AtomicBool::new(false) }
    }

    /// Pauses or resumes the reader. Called by the driver.
    pub fn pause(&self, paused: bool) {
        self.state.lock().paused = paused;
        self.changed.notify_all();
    }

    /// Records that the driver consumed a chunk of this size.
    pub fn taken(&self, bytes: usize) {
        let mut state = self.state.lock();
        state.untaken -= bytes;
        if state.full && state.untaken <= MAX_UNTAKEN / 2 {
            state.full = false;
            self.changed.notify_all();
        }
    }

    /// Cancels the reader. Returns its socket, if it has one, for the caller to shut down.
    #[must_use = "the reader ends when this socket is shut down"]
    pub fn cancel(&self) -> Option<S> {
        let mut state = self.state.lock();
        state.cancelled = true;
        let (socket, abandoned) = match std::mem::replace(&mut state.reader, Reader::Working) {
            Reader::Reading(socket) => (Some(socket), None),
            Reader::Dialing => (None, state.guards.take()),
            // Keep the guards until the reader exits, so that its connection is closed when a stop returns.
            Reader::Working => (None, None),
        };
        drop(state);
        self.changed.notify_all();
        drop(abandoned);
        socket
    }

    /// Records that the reader starts to connect or reconnect. Returns false if it was cancelled.
    #[must_use = "it may have been cancelled"]
    pub fn dial(&self) -> bool {
        self.transition(Reader::Dialing)
    }

    /// Registers the reader's socket. Returns false if it was cancelled; the driver then does not shut the socket down.
    #[must_use = "it may have been cancelled"]
    pub fn attach(&self, socket: S) -> bool {
        self.transition(Reader::Reading(socket))
    }

    /// Unregisters the socket, so that a later cancel leaves it open. Returns false if it was already cancelled: the
    /// socket is then shut down, or about to be.
    #[must_use = "it may have been cancelled"]
    pub fn give_back(&self) -> bool {
        self.transition(Reader::Working)
    }

    fn transition(&self, next: Reader<S>) -> bool {
        let mut state = self.state.lock();
        if state.cancelled {
            return false;
        }
        let before = std::mem::replace(&mut state.reader, next);
        drop(state);
        drop(before); // close the socket outside the lock
        true
    }

    /// Records that the reader queued a chunk of this size for the driver.
    pub fn came(&self, bytes: usize) {
        self.state.lock().untaken += bytes;
    }

    /// Blocks the reader until there is room for another chunk. Returns false if it was cancelled.
    #[must_use = "it may have been cancelled"]
    pub fn wait_for_room(&self) -> bool {
        let mut state = self.state.lock();
        state.full = state.untaken > MAX_UNTAKEN;
        while !state.cancelled && (state.paused || state.full) {
            state = self.changed.wait(state);
        }
        !state.cancelled
    }

    /// Records that the reader has exited.
    pub fn end(&self) {
        let mut state = self.state.lock();
        let before = std::mem::replace(&mut state.reader, Reader::Working);
        let guards = state.guards.take();
        drop(state);
        drop(before);
        drop(guards);
    }
}

impl<S> fmt::Debug for FlowControl<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.state.lock();
        write!(f, "link, {} bytes untaken{}", state.untaken, if state.cancelled { ", cancelled" } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::sync::Arc;
    use crate::base::sync::WaitGroup;

    #[test]
    fn reader_cancelled_before_dialing_is_counted_until_it_ends() {
        let wait_group = Arc::new(WaitGroup::default());
        let link = FlowControl::<()>::new(wait_group.enter(), None);
        assert_eq!((link.cancel(), wait_group.count()), (None, 1));
        assert!(!link.dial());
        link.end();
        assert_eq!(wait_group.count(), 0);
    }

    /// Shutting down the previous socket would not interrupt the connect.
    #[test]
    fn reader_cancelled_during_first_or_later_dial_is_abandoned() {
        for again in [false, true] {
            let wait_group = Arc::new(WaitGroup::default());
            let link = FlowControl::new(wait_group.enter(), Some(wait_group.enter()));
            assert!(link.dial() && (!again || link.attach("dead") && link.dial()));
            assert_eq!((link.cancel(), wait_group.count()), (None, 0));
            assert!(!link.attach("late"));
        }
    }
}

//! [`Link`]: flow control and cancellation between the driver and the thread that reads a connection.
//!
//! ```text
//!  reader: dial ─► attach ─► came, wait_for_room, came … ─► give_back ─► end
//!  driver: pause, taken, cancel, at any time
//! ```
//!
//! Memory is bounded: a reader of whose parts more than [`MAX_UNTAKEN`] bytes wait for the driver waits until that has taken
//! half of them, and not for each part that it takes: two threads that wake one another for every 64 KiB get little else done.
//!
//! A cancelled reader ends at once, as its socket is shut under it. While it dials there is no socket to shut: then it is left
//! behind, counted no more, and ends by itself when the time for the connect is over.
//!
//! ```
//! use informer_runtime::sync::Lives;
//! use informer_runtime::transport::flow_control::Link;
//! use informer_runtime::sync::Arc;
//!
//! let lives = Arc::new(Lives::default());
//! let link = Link::new(lives.enter(), None);
//! assert!(link.dial() && link.attach("a socket"));
//! assert_eq!(link.cancel(), Some("a socket")); // for the driver to shut
//! assert!(!link.wait_for_room() && !link.give_back());
//! assert_eq!(lives.count(), 1);
//! link.end();
//! assert_eq!(lives.count(), 0);
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use crate::sync::Life;
use crate::sync::{Condvar, Mutex};
use std::fmt;

/// Bytes of memory that hold what the driver has not taken yet of one connection, beyond which its reader waits.
pub const MAX_UNTAKEN: usize = 1024 * 1024;

/// A connection whose sockets are shut by a handle `S`.
pub struct Link<S> {
    state: Mutex<State<S>>,
    changed: Condvar,
}

struct State<S> {
    reader: Reader<S>,
    untaken: usize,
    /// There is too much in the inbox, and the reader waits.
    full: bool,
    paused: bool,
    cancelled: bool,
    /// Of the factory, and of the informer.
    life: Option<(Life, Option<Life>)>,
}

/// What the reader is in.
enum Reader<S> {
    /// The system's call to connect, which nothing cuts short.
    Dials,
    /// Calls that end when this is shut.
    Reads(S),
    /// What is waited for: a gate of the user's before it dials, or its end.
    Works,
}

impl<S> Link<S> {
    /// For a reader that is about to start, and lives for its factory and perhaps for one informer.
    pub fn new(of_factory: Life, of_informer: Option<Life>) -> Self {
        let state = State {
            reader: Reader::Works,
            untaken: 0,
            full: false,
            paused: false,
            cancelled: false,
            life: Some((of_factory, of_informer)),
        };
        Link { state: Mutex::new(state), changed: Condvar::new() }
    }

    /// The driver wants no more parts for now, or wants them again.
    pub fn pause(&self, paused: bool) {
        self.state.lock().paused = paused;
        self.changed.notify_all();
    }

    /// The driver has taken a part of so many bytes.
    pub fn taken(&self, bytes: usize) {
        let mut state = self.state.lock();
        state.untaken -= bytes;
        if state.full && state.untaken <= MAX_UNTAKEN / 2 {
            state.full = false;
            self.changed.notify_all();
        }
    }

    /// The driver wants nothing of it any more. What is to be shut, if there is something.
    #[must_use = "the reader ends when this is shut"]
    pub fn cancel(&self) -> Option<S> {
        let mut state = self.state.lock();
        state.cancelled = true;
        let (socket, left_behind) = match std::mem::replace(&mut state.reader, Reader::Works) {
            Reader::Reads(socket) => (Some(socket), None),
            Reader::Dials => (None, state.life.take()),
            // It is counted until it has: who waits for the end must not find its connection open.
            Reader::Works => (None, None),
        };
        drop(state);
        self.changed.notify_all();
        drop(left_behind);
        socket
    }

    /// The reader opens a connection, the first one or another. False if it was cancelled.
    #[must_use = "it may have been cancelled"]
    pub fn dial(&self) -> bool {
        self.goes_to(Reader::Dials)
    }

    /// The reader has a socket from here on. False if it was cancelled: then nobody shuts it.
    #[must_use = "it may have been cancelled"]
    pub fn attach(&self, socket: S) -> bool {
        self.goes_to(Reader::Reads(socket))
    }

    /// The reader is done with its socket, and no cancel shuts it any more. False if one has, or is about to.
    #[must_use = "it may have been cancelled"]
    pub fn give_back(&self) -> bool {
        self.goes_to(Reader::Works)
    }

    fn goes_to(&self, next: Reader<S>) -> bool {
        let mut state = self.state.lock();
        if state.cancelled {
            return false;
        }
        let before = std::mem::replace(&mut state.reader, next);
        drop(state);
        drop(before); // a socket is closed under no lock
        true
    }

    /// The reader leaves a part of so many bytes for the driver.
    pub fn came(&self, bytes: usize) {
        self.state.lock().untaken += bytes;
    }

    /// The reader waits until there is room for another part. False if it was cancelled.
    #[must_use = "it may have been cancelled"]
    pub fn wait_for_room(&self) -> bool {
        let mut state = self.state.lock();
        state.full = state.untaken > MAX_UNTAKEN;
        while !state.cancelled && (state.paused || state.full) {
            state = self.changed.wait(state);
        }
        !state.cancelled
    }

    /// The reader has ended.
    pub fn end(&self) {
        let mut state = self.state.lock();
        let before = std::mem::replace(&mut state.reader, Reader::Works);
        let life = state.life.take();
        drop(state);
        drop(before);
        drop(life);
    }
}

impl<S> fmt::Debug for Link<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.state.lock();
        write!(f, "link, {} bytes untaken{}", state.untaken, if state.cancelled { ", cancelled" } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sync::Arc;
    use crate::sync::Lives;

    #[test]
    fn a_reader_that_has_not_dialed_is_counted_until_it_ends() {
        let lives = Arc::new(Lives::default());
        let link = Link::<()>::new(lives.enter(), None);
        assert_eq!((link.cancel(), lives.count()), (None, 1));
        assert!(!link.dial());
        link.end();
        assert_eq!(lives.count(), 0);
    }

    /// The socket from before is of no use: to shut it ends no call to connect.
    #[test]
    fn a_reader_that_dials_again_is_left_behind_as_one_that_dials_first() {
        for again in [false, true] {
            let lives = Arc::new(Lives::default());
            let link = Link::new(lives.enter(), Some(lives.enter()));
            assert!(link.dial() && (!again || link.attach("dead") && link.dial()));
            assert_eq!((link.cancel(), lives.count()), (None, 0));
            assert!(!link.attach("late"));
        }
    }
}

//! [`BlockingCalls`]: runs uninterruptible system calls, such as DNS lookups, one at a time on a thread that a timeout abandons.
//!
//! ```text
//! turn (waits for the previous call) ──► call on a thread ──► result, or abandoned at the deadline
//!                                          └── returns, however late ──► next turn
//! ```
//!
//! There is at most one such thread, however many callers time out and retry. An abandoned thread keeps only a host
//! name and the slot for its result. Callers that wait for their turn reuse the result of an equal [query](Turn::ask)
//! that started meanwhile. This module is for adapters whose callers are threads.
//!
//! ```
//! use informer_runtime::client::transport::blocking_call::BlockingCalls;
//! use std::time::{Duration, Instant};
//!
//! let (blocking_calls, by) = (BlockingCalls::default(), Instant::now() + Duration::from_secs(60));
//! let turn = blocking_calls.turn(by).expect("no other call is running");
//! assert_eq!(turn.call(by, || "result")?, Some("result"));
//! # Ok::<(), informer_runtime::client::transport::error::Fault>(())
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use crate::base::sync::thread::Builder;
use crate::base::sync::{Arc, Condvar, Mutex, mpsc};
use crate::client::transport::error::Fault;
use std::fmt;
use std::time::Instant;

/// Runs blocking calls one at a time, each on its own thread.
#[derive(Default)]
pub struct BlockingCalls(Arc<State>);

#[derive(Default)]
struct State {
    is_busy: Mutex<bool>,
    free: Condvar,
}

/// Permission to make one call. Dropping it admits the next caller.
pub struct Turn {
    state: Arc<State>,
    /// When the caller started to wait for this turn.
    since: Instant,
}

/// The last result of a query that several callers share.
pub struct Answered<T>(Arc<Mutex<Option<QueryResult<T>>>>);

/// The result of a call, and when that call started.
struct QueryResult<T> {
    started: Instant,
    value: T,
}

impl<T> Default for Answered<T> {
    fn default() -> Self {
        Answered(Arc::default())
    }
}

impl<T> fmt::Debug for Answered<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Answered")
    }
}

impl fmt::Debug for BlockingCalls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self.0.is_busy.lock() { "BlockingCalls(busy)" } else { "BlockingCalls(free)" })
    }
}

impl fmt::Debug for Turn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Turn")
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        *self.state.is_busy.lock() = false;
        self.state.free.notify_one();
    }
}

impl BlockingCalls {
    /// Waits until the previous call has returned. Returns `None` if the deadline `by` passes first.
    pub fn turn(&self, by: Instant) -> Option<Turn> {
        let since = Instant::now();
        let mut is_busy = self.0.is_busy.lock();
        while *is_busy {
            if Instant::now() >= by {
                return None;
            }
            is_busy = self.0.free.wait_until(is_busy, by);
        }
        *is_busy = true;
        Some(Turn { state: Arc::clone(&self.0), since })
    }
}

impl Turn {
    /// Runs `call` on a new thread. Returns `None` if it panics or the deadline `by` passes. After a timeout, the next
    /// turn still waits for `call` to return.
    ///
    /// # Errors
    ///
    /// The thread cannot be spawned.
    pub fn call<T>(self, by: Instant, call: impl FnOnce() -> T + Send + 'static) -> Result<Option<T>, Fault>
    where
        T: Send + 'static,
    {
        let (sender, receiver) = mpsc::sync_channel(1);
        let work = move || {
            let result = call();
            drop(self);
            // The caller may have timed out.
            let _ = sender.send(result);
        };
        let thread = Builder::new().name("informer-dial".into()).spawn(work);
        thread.map_err(|error| {
            Fault::refused(format_args!("cannot spawn a thread to connect: {error}")).because(error)
        })?;
        Ok(receiver.recv_timeout(by.saturating_duration_since(Instant::now())).ok())
    }

    /// Like [`call`](Self::call), but returns the result in `answered` if its query started after this turn was
    /// requested.
    ///
    /// # Errors
    ///
    /// As [`call`](Self::call).
    pub fn ask<T>(
        self,
        answered: &Answered<T>,
        by: Instant,
        question: impl FnOnce() -> T + Send + 'static,
    ) -> Result<Option<T>, Fault>
    where
        T: Clone + Send + 'static,
    {
        let known = answered.0.lock().as_ref().filter(|last| last.started >= self.since).map(|last| last.value.clone());
        if known.is_some() {
            return Ok(known);
        }
        let answered = Arc::clone(&answered.0);
        self.call(by, move || {
            let started = Instant::now();
            let value = question();
            *answered.lock() = Some(QueryResult { started, value: value.clone() });
            value
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn hung_call_is_abandoned_and_blocks_the_next_turn() {
        let blocking_calls = BlockingCalls::default();
        let (end, hangs) = mpsc::channel::<()>();
        let late = Instant::now();
        let left = blocking_calls.turn(late).unwrap().call(late, move || hangs.recv().is_err());
        assert_eq!(left.unwrap(), None);
        assert!(blocking_calls.turn(Instant::now()).is_none(), "only one call may run");
        drop(end);
        let by = Instant::now() + Duration::from_secs(60);
        assert_eq!(blocking_calls.turn(by).unwrap().call(by, || 7).unwrap(), Some(7));
        assert_eq!(blocking_calls.turn(by).unwrap().call(by, || 8).unwrap(), Some(8));
    }

    #[test]
    fn waiting_caller_reuses_the_result_of_the_same_query() {
        let blocking_calls = BlockingCalls::default();
        let answered = Answered::default();
        let by = Instant::now() + Duration::from_secs(60);
        let mut waited = blocking_calls.turn(by).unwrap();
        let since = waited.since;
        assert_eq!(waited.ask(&answered, by, || 1).unwrap(), Some(1));
        waited = blocking_calls.turn(by).unwrap();
        waited.since = since;
        assert_eq!(waited.ask(&answered, by, || unreachable!("the result is cached")).unwrap(), Some(1));
        assert_eq!(
            blocking_calls.turn(by).unwrap().ask(&answered, by, || 2).unwrap(),
            Some(2),
            "a later turn queries again"
        );
    }

    #[test]
    fn panicking_call_releases_its_turn() {
        let blocking_calls = BlockingCalls::default();
        let by = Instant::now() + Duration::from_secs(60);
        let none = blocking_calls.turn(by).unwrap().call(by, || std::panic::resume_unwind(Box::new("system")));
        assert!(none.unwrap().is_none_or(|(): ()| false));
        assert!(blocking_calls.turn(by).is_some());
    }
}

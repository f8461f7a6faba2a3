//! [`Aside`]: runs uninterruptible system calls, such as DNS lookups, one at a time on a thread that a timeout abandons.
//!
//! ```text
//! turn (waits for the one before) ──► call: thread ──► its answer, or left behind when the time is over
//!                                        └── ends, whenever that is ──► the next one's turn
//! ```
//!
//! So there is at most one such thread, however often and by however many it is tried. It holds a name, and what its
//! answer is put into. For adapters whose callers are threads. Those who wait for their turn while another one
//! [asks](Turn::ask) the same have its answer, and make no call of their own.
//!
//! ```
//! use informer_runtime::transport::blocking_call::Aside;
//! use std::time::{Duration, Instant};
//!
//! let (aside, by) = (Aside::default(), Instant::now() + Duration::from_secs(60));
//! let turn = aside.turn(by).expect("nobody else has it");
//! assert_eq!(turn.call(by, || "what the system says")?, Some("what the system says"));
//! # Ok::<(), informer_runtime::transport::error::Fault>(())
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use crate::sync::thread::Builder;
use crate::sync::{Arc, Condvar, Mutex, mpsc};
use crate::transport::error::Fault;
use std::fmt;
use std::time::Instant;

/// The thread, if there is one.
#[derive(Default)]
pub struct Aside(Arc<State>);

#[derive(Default)]
struct State {
    is_busy: Mutex<bool>,
    free: Condvar,
}

/// The right to make the one call.
pub struct Turn {
    state: Arc<State>,
    /// When it was asked for.
    since: Instant,
}

/// What the last call has answered to a question, and when that call began.
pub struct Answered<T>(Arc<Mutex<Option<(Instant, T)>>>);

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

impl fmt::Debug for Aside {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self.0.is_busy.lock() { "Aside(busy)" } else { "Aside(free)" })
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

impl Aside {
    /// Waits until the call before has returned; `None` if that takes too long.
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
    /// Makes the call; `None` if it takes too long, or panics. The next turn is when it has returned all the same.
    ///
    /// # Errors
    ///
    /// If the system gives no thread.
    pub fn call<T>(self, by: Instant, call: impl FnOnce() -> T + Send + 'static) -> Result<Option<T>, Fault>
    where
        T: Send + 'static,
    {
        let (sender, receiver) = mpsc::sync_channel(1);
        let work = move || {
            let answer = call();
            drop(self);
            // Whoever asked may be gone.
            let _ = sender.send(answer);
        };
        let thread = Builder::new().name("informer-dial".into()).spawn(work);
        thread.map_err(|error| Fault::refused(format_args!("no thread to connect on: {error}")).because(error))?;
        Ok(receiver.recv_timeout(by.saturating_duration_since(Instant::now())).ok())
    }

    /// The same for a question that others ask too: no call is made if one that began after this turn was asked for has
    /// answered it.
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
        let known =
            answered.0.lock().as_ref().filter(|(began, _)| *began >= self.since).map(|(_, answer)| answer.clone());
        if known.is_some() {
            return Ok(known);
        }
        let answered = Arc::clone(&answered.0);
        self.call(by, move || {
            let began = Instant::now();
            let answer = question();
            *answered.lock() = Some((began, answer.clone()));
            answer
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_call_that_hangs_is_left_behind_and_the_next_one_waits_for_it() {
        let aside = Aside::default();
        let (end, hangs) = mpsc::channel::<()>();
        let late = Instant::now();
        let left = aside.turn(late).unwrap().call(late, move || hangs.recv().is_err());
        assert_eq!(left.unwrap(), None);
        assert!(aside.turn(Instant::now()).is_none(), "there is one thread and no more");
        drop(end);
        let by = Instant::now() + Duration::from_secs(60);
        assert_eq!(aside.turn(by).unwrap().call(by, || 7).unwrap(), Some(7));
        assert_eq!(aside.turn(by).unwrap().call(by, || 8).unwrap(), Some(8));
    }

    #[test]
    fn whoever_waited_for_the_answer_to_the_same_question_makes_no_call() {
        let (aside, answered) = (Aside::default(), Answered::default());
        let by = Instant::now() + Duration::from_secs(60);
        let mut waited = aside.turn(by).unwrap();
        let since = waited.since;
        assert_eq!(waited.ask(&answered, by, || 1).unwrap(), Some(1));
        waited = aside.turn(by).unwrap();
        waited.since = since;
        assert_eq!(waited.ask(&answered, by, || unreachable!("it is known")).unwrap(), Some(1));
        assert_eq!(aside.turn(by).unwrap().ask(&answered, by, || 2).unwrap(), Some(2), "that was asked later");
    }

    #[test]
    fn a_call_that_panics_ends_its_turn() {
        let aside = Aside::default();
        let by = Instant::now() + Duration::from_secs(60);
        let none = aside.turn(by).unwrap().call(by, || std::panic::resume_unwind(Box::new("system")));
        assert!(none.unwrap().is_none_or(|(): ()| false));
        assert!(aside.turn(by).is_some());
    }
}

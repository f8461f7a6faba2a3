//! [`IdleThreads`]: the threads that wait for a key, and which of them a change of the queue wakes.
//!
//! Each has its own signal. Only one, the *timekeeper*, waits with a timeout for the next delayed key.
//!
//! | After a change, the queue | Woken |
//! |---|---|
//! | Is shut down | All |
//! | Has a ready key | One |
//! | Has a delayed key that no timekeeper waits for | One, to become the timekeeper |
//!
//! Taking a key is a change too. So a woken thread either leaves nothing to do, or wakes the next.
//!
//! Tasks are all woken instead, because a woken task may not run for long. Its future may be set aside in a `select!`,
//! and tokio runs it only after the task that has woken it yields.

use crate::base::sync::{Arc, Signal};
use informer_core::time::Time;
use std::collections::BTreeMap;

/// The threads that wait in `get`, and have not been woken. The queue's lock guards it.
#[derive(Default)]
pub(super) struct IdleThreads {
    /// By [`Waiter::id`], which is the order of arrival.
    signals: BTreeMap<u64, Arc<Signal>>,
    last_id: u64,
    /// One of `signals`.
    timekeeper: Option<Timekeeper>,
}

#[derive(Clone, Copy)]
struct Timekeeper {
    id: u64,
    due: Time,
}

/// One wait of one thread. Pass it to [`IdleThreads::remove`] when the wait ends.
pub(super) struct Waiter {
    id: u64,
    /// Passes [`NOT_WOKEN`] when the thread must look at the queue again.
    pub(super) signal: Arc<Signal>,
    /// When the timekeeper must look again by itself. `None` for the other threads.
    pub(super) due: Option<Time>,
}

/// The generation of a new signal.
pub(super) const NOT_WOKEN: u64 = 0;

/// What a queue has for its idle workers.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Pending {
    Nothing,
    DelayedKey { due: Time },
    ReadyKey,
    Shutdown,
}

/// The threads to wake, once the queue's lock is released.
#[must_use]
pub(super) enum Wakeup {
    Nobody,
    One(Arc<Signal>),
    All(BTreeMap<u64, Arc<Signal>>),
}

impl IdleThreads {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.signals.is_empty()
    }

    #[cfg(all(test, not(shuttle)))]
    pub(super) fn len(&self) -> usize {
        self.signals.len()
    }

    /// Adds a thread that has found no ready key. `next_due` is when the next delayed key becomes ready.
    pub(super) fn add(&mut self, next_due: Option<Time>) -> Waiter {
        self.last_id += 1;
        let id = self.last_id;
        let signal = Arc::new(Signal::new());
        self.signals.insert(id, Arc::clone(&signal));

        let due = next_due.filter(|due| !self.has_timekeeper_for(*due));
        if let Some(due) = due {
            self.timekeeper = Some(Timekeeper { id, due });
        }
        Waiter { id, signal, due }
    }

    /// Ends a wait, whether or not the thread was woken.
    pub(super) fn remove(&mut self, waiter: &Waiter) {
        self.take(waiter.id);
    }

    /// Removes and returns the threads to wake, as in the table of the [module](self).
    pub(super) fn wake_for(&mut self, pending: Pending) -> Wakeup {
        match pending {
            Pending::Nothing => Wakeup::Nobody,
            Pending::DelayedKey { due } if self.has_timekeeper_for(due) => Wakeup::Nobody,
            Pending::DelayedKey { .. } | Pending::ReadyKey => self.take_one().map_or(Wakeup::Nobody, Wakeup::One),
            Pending::Shutdown => {
                self.timekeeper = None;
                Wakeup::All(std::mem::take(&mut self.signals))
            }
        }
    }

    /// Takes the latest arrival. The timekeeper comes last, because replacing it costs a second wakeup.
    fn take_one(&mut self) -> Option<Arc<Signal>> {
        let timekeeper = self.timekeeper_id();
        let other = self.signals.keys().rev().copied().find(|id| Some(*id) != timekeeper);
        self.take(other.or(timekeeper)?)
    }

    fn take(&mut self, id: u64) -> Option<Arc<Signal>> {
        if self.timekeeper_id() == Some(id) {
            self.timekeeper = None;
        }
        self.signals.remove(&id)
    }

    fn timekeeper_id(&self) -> Option<u64> {
        self.timekeeper.map(|timekeeper| timekeeper.id)
    }

    fn has_timekeeper_for(&self, due: Time) -> bool {
        self.timekeeper.is_some_and(|timekeeper| timekeeper.due == due)
    }
}

impl Wakeup {
    pub(super) fn notify(self) {
        match self {
            Wakeup::Nobody => {}
            Wakeup::One(signal) => signal.notify(),
            Wakeup::All(signals) => {
                for signal in signals.into_values() {
                    signal.notify();
                }
            }
        }
    }
}

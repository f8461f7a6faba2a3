//! [`Term`]: how the work under a Lease ends, for a manager and for each of its shards.
//!
//! ```text
//!        ┌──── no reconcile is left: Rejoin ─────┐
//!        ▼                                       │
//!      Open ── Lease lost, rejoins: Cancel ──► Cancelling
//!       │ │                                      │ leave
//!       │ └─ leave ──► Draining ◄────────────────┘
//!       │                │  └──── everything has stopped: Release ────► Ended
//!       │ Lease lost:    │ Lease lost, or timeout:                        ▲
//!       │ Abort          ▼ Abort                                          │
//!       └────────────► Aborting ── everything has stopped: Abandon ───────┘
//! ```
//!
//! The informers stop after the work, so that the caches stay current for the last reconcile. The Lease is released only if no
//! work was cancelled, because a cancelled write may still reach the server. The holder competes for a lost Lease again only
//! after the cancelled work has returned, so two of its terms never overlap.
//!
//! A thread cannot be cancelled, so `Cancelling` and `Aborting` can become [overdue](Term::is_overdue). The manager then fails.

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;

use informer_core::time::{Duration, Time};

/// How long cancelled work gets to return. It is short because the process should exit before another holder starts.
pub const ABORT_TIMEOUT: Duration = Duration::from_secs(1);

/// Decides how the work under one Lease ends, and what then happens to the Lease.
#[derive(Clone, Debug)]
pub struct Term {
    holder: Holder,
    /// The holder competes for a lost Lease again (`standby_on_lease_loss`).
    rejoins: bool,
    state: TermState,
}

/// What holds the Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    /// The process ends with it. Its work includes that of its shards, which have their own Leases.
    Manager,
    /// The process continues without it.
    Shard,
}

/// How far a [`Term`] has come with ending.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TermState {
    /// The holder competes for the Lease, or works under it.
    Open,
    /// The work of a lost Lease was cancelled. The caches and queues are kept for the next term.
    Cancelling {
        /// When that work is overdue.
        until: Time,
    },
    /// The driver stops the controllers, so that no reconcile starts. Running ones may finish.
    Draining {
        /// When to abort.
        until: Time,
        /// The Lease was lost, and its work was cancelled.
        is_lost: bool,
    },
    /// The work was cancelled for good.
    Aborting {
        /// When that work is overdue.
        until: Time,
    },
    /// Nothing runs, and the Lease was released or left to expire.
    Ended,
}

/// What is left of the holder's work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// A reconcile or a leader task is running, or the informers were asked to stop and have not yet.
    Busy,
    /// No reconcile or leader task is running or can start. The informers and their handlers still run.
    Idle,
    /// No thread or task is left.
    Stopped,
}

/// What the driver of a [`Term`] has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TermAction {
    /// Cancel the running work and refuse its writes. The controllers stay.
    Cancel,
    /// Prepare the controllers for another term, and pass [`Input::Rejoin`](super::Input::Rejoin) to the election.
    Rejoin,
    /// Close the write fence, cancel the running work and stop the controllers.
    Abort,
    /// Ask the informers to stop. It is repeated while the activity is [`Activity::Idle`].
    StopInformers,
    /// Pass [`Input::Release`](super::Input::Release) to the election.
    Release,
    /// Pass [`Input::Abandon`](super::Input::Abandon) to the election.
    Abandon,
}

impl Term {
    /// Creates an open term.
    pub fn new(holder: Holder, rejoins: bool) -> Self {
        Term { holder, rejoins, state: TermState::Open }
    }

    /// The current state.
    pub fn state(&self) -> TermState {
        self.state
    }

    /// Begins a handover. Running work gets `timeout` to finish. It does nothing if the holder is already leaving.
    pub fn leave(&mut self, now: Time, timeout: Duration) {
        self.state = match (self.state, self.holder) {
            (TermState::Open, _) => TermState::Draining { until: now + timeout, is_lost: false },
            // The shards get the whole timeout.
            (TermState::Cancelling { .. }, Holder::Manager) => {
                TermState::Draining { until: now + timeout, is_lost: true }
            }
            (TermState::Cancelling { until }, Holder::Shard) => TermState::Draining { until, is_lost: true },
            (TermState::Draining { .. } | TermState::Aborting { .. } | TermState::Ended, _) => return,
        };
    }

    /// Reports that the election has lost the Lease; repeating that does nothing. `timeout` is the shutdown timeout.
    #[must_use]
    pub fn lose_lease(&mut self, now: Time, timeout: Duration) -> Option<TermAction> {
        match self.state {
            TermState::Open if self.rejoins => {
                self.state = TermState::Cancelling { until: now + timeout.max(ABORT_TIMEOUT) };
                Some(TermAction::Cancel)
            }
            TermState::Draining { until, is_lost: false } if self.rejoins => {
                self.state = TermState::Draining { until, is_lost: true };
                Some(TermAction::Cancel)
            }
            TermState::Open => self.abort_after_loss(now, now + timeout),
            TermState::Draining { until, is_lost: false } => self.abort_after_loss(now, until),
            TermState::Cancelling { .. }
            | TermState::Draining { is_lost: true, .. }
            | TermState::Aborting { .. }
            | TermState::Ended => None,
        }
    }

    /// Aborts for a reason outside this term, such as the failure of the manager. Returns `None` if there is nothing left to abort.
    pub fn abort(&mut self, now: Time) -> Option<TermAction> {
        match self.state {
            TermState::Open | TermState::Cancelling { .. } | TermState::Draining { .. } => self.abort_until(now, now),
            TermState::Aborting { .. } | TermState::Ended => None,
        }
    }

    /// Continues an ending. Nothing signals a change of `activity`, so call it regularly while the term [is ending](Self::is_ending).
    #[must_use]
    pub fn poll(&mut self, now: Time, activity: Activity) -> Option<TermAction> {
        match (&mut self.state, activity) {
            (TermState::Open | TermState::Ended, _) => None,
            (TermState::Cancelling { .. } | TermState::Aborting { .. }, Activity::Busy) => None,
            (TermState::Cancelling { .. }, Activity::Idle | Activity::Stopped) => {
                self.state = TermState::Open;
                Some(TermAction::Rejoin)
            }
            // A manager continues to drain, because an abort would also cancel its shards.
            (&mut TermState::Draining { until, is_lost: true }, _) if self.holder == Holder::Shard => {
                self.abort_until(now, until)
            }
            (&mut TermState::Draining { until, .. }, Activity::Busy) if now >= until => self.abort(now),
            (TermState::Draining { .. }, Activity::Busy) => None,
            (TermState::Draining { until, .. } | TermState::Aborting { until }, Activity::Idle) => {
                // The informers need a moment to end, even if the timeout is nearly over.
                *until = (*until).max(now + ABORT_TIMEOUT);
                Some(TermAction::StopInformers)
            }
            (TermState::Draining { is_lost: false, .. }, Activity::Stopped) => {
                self.state = TermState::Ended;
                Some(TermAction::Release)
            }
            (TermState::Draining { is_lost: true, .. } | TermState::Aborting { .. }, Activity::Stopped) => {
                self.state = TermState::Ended;
                Some(TermAction::Abandon)
            }
        }
    }

    /// True while the term waits for work or informers to end.
    pub fn is_ending(&self) -> bool {
        !matches!(self.state, TermState::Open | TermState::Ended)
    }

    /// True if cancelled work has not returned in time, as of the last [`poll`](Self::poll). Only an exit of the process ends it.
    pub fn is_overdue(&self, now: Time) -> bool {
        match self.state {
            TermState::Cancelling { until } | TermState::Aborting { until } => now >= until,
            TermState::Open | TermState::Draining { .. } | TermState::Ended => false,
        }
    }

    /// A manager exits anyway, so it does so soon. An overdue shard fails the whole manager, so it gets until `deadline`.
    fn abort_after_loss(&mut self, now: Time, deadline: Time) -> Option<TermAction> {
        match self.holder {
            Holder::Manager => self.abort(now),
            Holder::Shard => self.abort_until(now, deadline),
        }
    }

    fn abort_until(&mut self, now: Time, deadline: Time) -> Option<TermAction> {
        self.state = TermState::Aborting { until: deadline.max(now + ABORT_TIMEOUT) };
        Some(TermAction::Abort)
    }
}

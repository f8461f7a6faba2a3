//! Confirms that the cache contains every write that was made before a request to catch up.
//!
//! ```text
//! Idle ── small cache ───────────────────────────────────► Listing ── committed ──► Idle
//!   └── large cache ──► Probing ──► Watching ── no progress ──┘
//!                                      └── at the probed version ──► Committing ──► Idle
//! ```
//!
//! Requests are numbered, and a number is called a round. Only a consistent read that was sent after a request can
//! confirm it, so a read carries the highest round at the time of sending. Later requests share the next read.

use super::tuning::why;
use super::{Ask, Effect, ListStrategy, Reflector, State};
use crate::object::Version;
use crate::time::{Deadline, Duration, Time};
use crate::wire::{ItemKind, RawItem};
use core::cmp::Ordering;

/// kube-apiserver sends a bookmark two seconds before a watch times out, so a shorter watch gets none.
const SHORT_WATCH_SECONDS: u64 = 3;

/// When to cancel a short watch that the server has not ended.
const SHORT_WATCH_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct CatchUp {
    requested: u64,
    /// The round that `step` will confirm.
    in_progress: u64,
    confirmed: u64,
    step: Step,
    /// The estimated size of a list.
    pub(super) bytes: u64,
}

#[derive(Default)]
enum Step {
    #[default]
    Idle,
    Listing {
        attempt: u64,
    },
    Probing,
    /// `from` is where the last short watch started.
    Watching {
        target: Version,
        from: Option<Version>,
        until: Time,
    },
    Committing,
}

impl CatchUp {
    pub(super) fn is_pending(&self) -> bool {
        self.confirmed < self.requested
    }

    pub(super) fn count(&mut self, event: &RawItem<'_>) {
        if event.kind == ItemKind::Added {
            self.bytes += event.json.len() as u64;
        } else if event.kind == ItemKind::Deleted {
            self.bytes = self.bytes.saturating_sub(event.json.len() as u64);
        }
    }

    pub(super) fn list_sent(&mut self, attempt: u64, ask: &Ask) {
        self.in_progress = self.requested;
        self.step = if self.is_pending() && *ask == Ask::Latest { Step::Listing { attempt } } else { Step::Idle };
    }

    pub(super) fn list_committed(&mut self, committed: u64) {
        if matches!(self.step, Step::Listing { attempt } if attempt == committed) {
            (self.confirmed, self.step) = (self.in_progress, Step::Idle);
        }
    }

    /// There is nothing to watch, so a round that has not sent a list starts again.
    pub(super) fn require_list(&mut self) {
        if matches!(self.step, Step::Probing | Step::Watching { .. }) {
            self.step = Step::Idle;
        }
    }

    pub(super) fn probed(&mut self, now: Time, newest: &Version) {
        if matches!(self.step, Step::Probing) && newest.is_decimal() && !newest.is_unset() {
            self.step = Step::Watching { target: newest.clone(), from: None, until: now };
        }
    }
}

impl Reflector {
    pub(crate) fn request_catch_up(&mut self, round: u64) {
        self.memory.catch_up.requested = self.memory.catch_up.requested.max(round);
    }

    pub(crate) fn caught_up(&self) -> u64 {
        self.memory.catch_up.confirmed
    }

    /// Everything before an [`Effect::CaughtUp`] is in the store.
    pub(crate) fn catch_up_committed(&mut self, round: u64) {
        let catch_up = &mut self.memory.catch_up;
        catch_up.confirmed = catch_up.confirmed.max(round);
        if matches!(catch_up.step, Step::Committing) {
            catch_up.step = Step::Idle;
        }
    }

    /// Starts a requested round, or finishes one whose watch has reached its target. A list in flight is not interrupted.
    pub(crate) fn advance_catch_up(&mut self, now: Time) {
        if !self.memory.catch_up.is_pending() {
            return;
        }
        self.check_target();
        let is_idle = matches!(self.memory.catch_up.step, Step::Idle);
        match &self.state {
            State::Opening(_) | State::Watching(_) => {
                if is_idle || self.catch_up_deadline().is_some_and(|deadline| deadline.at <= now) {
                    self.abandon();
                    self.begin_watch(now);
                }
            }
            // The caller has just reached the server, so the outage may be over. This skips one delay per round.
            State::Backoff(state) if is_idle => {
                let next = state.next;
                self.backoff.reset(&self.config.tuning);
                self.go_on(now, now, next);
            }
            State::Idle
            | State::Listing(_)
            | State::Streaming(_)
            | State::Probing(_)
            | State::Checking(_)
            | State::Backoff(_)
            | State::Stopped => {}
        }
    }

    pub(super) fn catch_up_deadline(&self) -> Option<Deadline> {
        let Step::Watching { until, .. } = self.memory.catch_up.step else { return None };
        self.exchange().filter(|exchange| !exchange.is_paused()).map(|_| Deadline { at: until, why: why::END_OF_WATCH })
    }

    /// Sends the request that the round needs in place of an ordinary watch. Returns false if it needs none.
    pub(super) fn send_catch_up(&mut self, now: Time) -> bool {
        self.check_target();
        let catch_up = &mut self.memory.catch_up;
        let is_pending = catch_up.is_pending();
        match &mut catch_up.step {
            Step::Idle if !is_pending => return false,
            Step::Listing { .. } | Step::Committing => return false,
            Step::Idle if catch_up.bytes > self.config.tuning.catch_up_relist_bytes => {
                (catch_up.in_progress, catch_up.step) = (catch_up.requested, Step::Probing);
                self.begin_probe(now);
            }
            Step::Watching { from, until, .. }
                if from.as_ref().is_none_or(|from| from.is_before(&self.memory.version)) =>
            {
                (*from, *until) = (Some(self.memory.version.clone()), now + SHORT_WATCH_TIMEOUT);
                self.send_watch(now, SHORT_WATCH_SECONDS);
            }
            Step::Idle | Step::Probing | Step::Watching { .. } => match self.config.strategy {
                ListStrategy::Streaming => self.begin_stream(now),
                // Whatever delays the watch would delay a streaming list too.
                ListStrategy::Auto | ListStrategy::Paged => self.begin_pages(now),
            },
        }
        true
    }

    fn check_target(&mut self) {
        let catch_up = &mut self.memory.catch_up;
        let Step::Watching { target, .. } = &catch_up.step else { return };
        let is_trusted = self.memory.set_back.is_none() && !matches!(self.state, State::Stopped);
        if is_trusted && self.memory.version.compare(target).is_some_and(Ordering::is_ge) {
            catch_up.step = Step::Committing;
            self.effects.push_back(Effect::CaughtUp(catch_up.in_progress));
        }
    }
}

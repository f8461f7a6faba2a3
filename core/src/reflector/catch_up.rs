//! Confirms that the cache contains every write that was made before a request to catch up.
//!
//! ```text
//! Idle ── small cache, within the budget ────────────────► Listing ── committed ──► Idle
//!   └── otherwise ────► Probing ──► Watching ── no progress ──┘
//!                        ▲   │         └── at the probed version ──► Committing ──► Idle
//!                      ProbeFailed
//! ```
//!
//! Requests are numbered, and a number is called a round. Only a consistent read that was sent after a request can
//! confirm it, so a read carries the highest round at the time of sending. Later requests share the next read.
//!
//! A list is the most expensive request, so repeated rounds have a budget. Beyond it, they are paced and use the probe.
//! A server that is overloaded or unreachable gets the same request again, never a list in its place.

use super::cursor::Freshness;
use super::failure::{Fault, reason};
use super::restore_check::Attempt;
use super::tuning::why;
use super::{Effect, ListStrategy, Reflector, State};
use crate::object::Version;
use crate::time::{Deadline, Duration, Time};
use crate::wire::{ItemKind, RawItem};
use core::cmp::Ordering;

/// kube-apiserver sends a bookmark two seconds before a watch times out, so a shorter watch gets none.
const SHORT_WATCH_SECONDS: u64 = 3;

/// When to cancel a short watch that the server has not ended.
const SHORT_WATCH_TIMEOUT: Duration = Duration::from_secs(5);

/// How many rounds in a row may start at once and list: enough for a start, a takeover and one unrecognised write.
const BUDGET: u32 = 3;

/// How long it takes to regain one round of the budget.
const BUDGET_REFILL: Duration = Duration::from_secs(20);

/// How often a round repeats a probe or short watch whose failure may be permanent, before it lists.
const MAX_RETRIES: u32 = 2;

/// The requested and confirmed rounds of catching up, and the budget for the lists that they need.
#[derive(Default)]
pub(super) struct CatchUp {
    requested: u64,
    /// The round that `step` will confirm.
    in_progress: u64,
    confirmed: u64,
    step: RoundProgress,
    /// The estimated size of a list.
    bytes: u64,
    /// How many other reflectors catch up at the same time and share the size limit of a list.
    siblings: u64,
    /// When the whole budget is available again.
    refilled_at: Time,
    /// The earliest start of the next round.
    not_before: Time,
    retries: u32,
}

/// The progress of the current round.
#[derive(Default)]
enum RoundProgress {
    #[default]
    Idle,
    Listing {
        attempt: u64,
    },
    Probing,
    ProbeFailed,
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

    fn may_start(&self, now: Time) -> bool {
        matches!(self.step, RoundProgress::Idle) && self.is_pending() && now >= self.not_before
    }

    fn has_budget(&self, now: Time) -> bool {
        self.refilled_at.since(now) <= BUDGET_REFILL * (BUDGET - 1)
    }

    /// Starts a round. Returns true if it is within the budget.
    fn start_round(&mut self, now: Time, pace: Duration) -> bool {
        let has_budget = self.has_budget(now);
        if has_budget {
            self.refilled_at = self.refilled_at.max(now) + BUDGET_REFILL;
        }
        self.not_before = if self.has_budget(now) { now } else { now + pace };
        self.in_progress = self.requested;
        self.retries = 0;
        has_budget
    }

    /// A request has failed, and no list is needed to recover. Decides whether the round sends it again.
    pub(super) fn request_failed(&mut self, fault: &Fault) {
        let is_outage = matches!(fault.code, 429 | 502..=504)
            || [reason::REFUSED, reason::DEADLINE].contains(&fault.reason.as_str());
        if !is_outage {
            if self.retries >= MAX_RETRIES {
                return;
            }
            self.retries += 1;
        }
        match &mut self.step {
            RoundProgress::Probing => self.step = RoundProgress::ProbeFailed,
            RoundProgress::Watching { from, .. } => *from = None,
            RoundProgress::Idle
            | RoundProgress::Listing { .. }
            | RoundProgress::ProbeFailed
            | RoundProgress::Committing => {}
        }
    }

    /// Records the size of a complete list.
    pub(super) fn listed(&mut self, bytes: u64) {
        self.bytes = bytes;
    }

    /// Adjusts the estimated size of a list for one watch event.
    pub(super) fn count(&mut self, event: &RawItem<'_>) {
        if event.kind == ItemKind::Added {
            self.bytes += event.json.len() as u64;
        } else if event.kind == ItemKind::Deleted {
            self.bytes = self.bytes.saturating_sub(event.json.len() as u64);
        }
    }

    pub(super) fn list_sent(&mut self, attempt: u64, freshness: &Freshness) {
        self.in_progress = self.requested;
        self.step = if self.is_pending() && *freshness == Freshness::Latest {
            RoundProgress::Listing { attempt }
        } else {
            RoundProgress::Idle
        };
    }

    pub(super) fn list_committed(&mut self, committed: u64) {
        if matches!(self.step, RoundProgress::Listing { attempt } if attempt == committed) {
            self.confirmed = self.in_progress;
            self.step = RoundProgress::Idle;
        }
    }

    /// There is nothing to watch, so a round that has not sent a list starts again.
    pub(super) fn require_list(&mut self) {
        if matches!(self.step, RoundProgress::Probing | RoundProgress::ProbeFailed | RoundProgress::Watching { .. }) {
            self.step = RoundProgress::Idle;
        }
    }

    pub(super) fn probed(&mut self, now: Time, newest: &Version) {
        if matches!(self.step, RoundProgress::Probing) && newest.is_decimal() && !newest.is_unset() {
            self.step = RoundProgress::Watching { target: newest.clone(), from: None, until: now };
        }
    }
}

impl Reflector {
    pub(crate) fn request_catch_up(&mut self, round: u64) {
        self.catch_up.requested = self.catch_up.requested.max(round);
    }

    /// Divides the size up to which a round lists among this reflector and `siblings` others.
    pub(crate) fn share_relist_limit(&mut self, siblings: usize) {
        self.catch_up.siblings = siblings as u64;
    }

    pub(crate) fn is_catching_up(&self) -> bool {
        self.catch_up.is_pending()
    }

    pub(crate) fn caught_up(&self) -> u64 {
        self.catch_up.confirmed
    }

    /// Everything before an [`Effect::CaughtUp`] is in the store.
    pub(crate) fn catch_up_committed(&mut self, round: u64) {
        let catch_up = &mut self.catch_up;
        catch_up.confirmed = catch_up.confirmed.max(round);
        if matches!(catch_up.step, RoundProgress::Committing) {
            catch_up.step = RoundProgress::Idle;
        }
    }

    /// Starts a requested round, or finishes one whose watch has reached its target. A list in flight is not
    /// interrupted.
    pub(crate) fn advance_catch_up(&mut self, now: Time) {
        if !self.catch_up.is_pending() {
            return;
        }
        self.check_target();
        let may_start = self.catch_up.may_start(now);
        match &self.state {
            State::Opening(_) | State::Watching(_) => {
                if may_start || self.catch_up_deadline().is_some_and(|deadline| deadline.at <= now) {
                    self.abandon();
                    self.begin_watch(now);
                }
            }
            // The caller has just reached the server, so the outage may be over. This skips one delay per round.
            State::Backoff(state) if may_start => {
                let next = state.next;
                self.backoff.reset(&self.config.tuning);
                self.continue_at(now, now, next);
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
        let catch_up = &self.catch_up;
        let is_interruptible = matches!(self.state, State::Opening(_) | State::Watching(_) | State::Backoff(_));
        let is_reading = self.exchange().is_some_and(|exchange| !exchange.is_paused());
        match catch_up.step {
            RoundProgress::Idle if catch_up.is_pending() && is_interruptible => {
                Some(Deadline { at: catch_up.not_before, why: why::BACKOFF })
            }
            RoundProgress::Watching { until, .. } if is_reading => Some(Deadline { at: until, why: why::END_OF_WATCH }),
            RoundProgress::Idle
            | RoundProgress::Listing { .. }
            | RoundProgress::Probing
            | RoundProgress::ProbeFailed
            | RoundProgress::Watching { .. }
            | RoundProgress::Committing => None,
        }
    }

    /// Sends the request that the round needs in place of an ordinary watch. Returns false if it needs none.
    pub(super) fn send_catch_up(&mut self, now: Time) -> bool {
        self.check_target();
        let catch_up = &mut self.catch_up;
        let may_start = catch_up.may_start(now);
        match &mut catch_up.step {
            RoundProgress::Idle if !may_start => return false,
            RoundProgress::Listing { .. } | RoundProgress::Committing => return false,
            RoundProgress::Idle => {
                let tuning = &self.config.tuning;
                let is_small = catch_up.bytes <= tuning.catch_up_relist_bytes / (catch_up.siblings + 1);
                if catch_up.start_round(now, tuning.pace) && is_small {
                    self.list_to_catch_up(now);
                } else {
                    catch_up.step = RoundProgress::Probing;
                    self.begin_probe(now, Attempt::Full);
                }
            }
            RoundProgress::ProbeFailed => {
                catch_up.in_progress = catch_up.requested;
                catch_up.step = RoundProgress::Probing;
                self.begin_probe(now, Attempt::Full);
            }
            RoundProgress::Watching { from, until, .. }
                if from.as_ref().is_none_or(|from| from.is_before(self.cursor.version())) =>
            {
                *from = Some(self.cursor.version().clone());
                *until = now + SHORT_WATCH_TIMEOUT;
                self.send_watch(now, SHORT_WATCH_SECONDS);
            }
            RoundProgress::Probing | RoundProgress::Watching { .. } => self.list_to_catch_up(now),
        }
        true
    }

    fn list_to_catch_up(&mut self, now: Time) {
        match self.config.strategy {
            ListStrategy::Streaming => self.begin_stream(now),
            // Whatever delays the watch would delay a streaming list too.
            ListStrategy::Auto | ListStrategy::Compressed | ListStrategy::Paged => self.begin_pages(now),
        }
    }

    fn check_target(&mut self) {
        let catch_up = &mut self.catch_up;
        let RoundProgress::Watching { target, .. } = &catch_up.step else { return };
        let is_trusted = self.cursor.is_trusted() && !matches!(self.state, State::Stopped);
        if is_trusted && self.cursor.version().compare(target).is_some_and(Ordering::is_ge) {
            catch_up.step = RoundProgress::Committing;
            self.effects.push_back(Effect::CaughtUp(catch_up.in_progress));
        }
    }
}

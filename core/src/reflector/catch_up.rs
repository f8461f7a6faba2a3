//! [`CatchUp`]: confirms that the cache contains every write that was made before a given moment.
//!
//! A new leader needs that before it reconciles. The caller numbers its calls, and a number is called a *round*. Only a
//! consistent read that was sent after a call can confirm it, so a read stands for the highest round at the time of
//! sending. Later calls share the next read. There are two ways:
//!
//! - A small collection is listed again. A list is the most expensive request, so repeated rounds have a budget.
//! - Otherwise a *probe*, which is a list of one object, returns the server's newest version. *Short watches*, which
//!   each end with a bookmark, then move the cursor up to that version.
//!
//! ```text
//! Idle ─┬─ small, and within the budget ──► Listing ──► Idle
//!       └─ otherwise ──► Probing ──► Watching ──► Committing ──► Idle
//! ```
//!
//! | A probe or short watch | The round |
//! |---|---|
//! | Fails because the server is overloaded or unreachable | Repeats it |
//! | Is a watch that gets a 410, a 403 or "too large resource version", or ends without progress | Lists |
//! | Fails otherwise, and leaves the cursor usable | Repeats it, but lists after two such repeats |

use super::cursor::Freshness;
use super::failure::{Fault, reason};
use super::restore_check::Attempt;
use super::tuning::{Tuning, why};
use super::{Effect, ListStrategy, Reflector, State};
use crate::object::Version;
use crate::queue::limiter::{Bucket, Tokens};
use crate::time::{Deadline, Duration, Time};
use crate::wire::{ItemKind, RawItem};
use core::cmp::Ordering;

/// kube-apiserver sends a bookmark two seconds before a watch times out, so a shorter watch gets none.
const SHORT_WATCH_SECONDS: u64 = 3;

const SHORT_WATCH_TIMEOUT: Duration = Duration::from_secs(5);

/// How many rounds in a row may start at once and list: enough for the start of the process, a new leader's
/// term, and one own write that a controller does not find in its cache.
const BUDGET: Bucket = Bucket::new(Duration::from_secs(20), 3);

/// How often a round repeats a probe or short watch whose failure may be permanent, before it lists.
const MAX_RETRIES: u32 = 2;

#[derive(Default)]
pub(super) struct CatchUp {
    requested: u64,
    /// The round that `step` will confirm.
    in_progress: u64,
    /// The highest round whose writes are in the store.
    confirmed: u64,
    step: Step,
    /// How many requests of this round have failed for another reason than an outage.
    retries: u32,
    estimated_list_bytes: u64,
    /// How many other reflectors catch up at the same time and share the size limit of a list.
    siblings: u64,
    budget: Tokens,
    /// The earliest start of the next round. It is delayed if the last round has left no budget.
    not_before: Time,
}

#[derive(Default)]
enum Step {
    #[default]
    Idle,
    /// The list with this number is in flight, or awaits its commit.
    Listing { attempt: u64 },
    /// A probe was sent. A usable version leads to `Watching`, and a failure may lead to `ProbeToRepeat`. If the probe
    /// ends without either, the round lists.
    Probing,
    /// The probe has failed, and is sent again.
    ProbeToRepeat,
    /// Short watches move the cursor to `target`, the probed version.
    Watching {
        target: Version,
        /// The cursor at the start of the last short watch. If that watch does not move the cursor, the round lists.
        /// `None` before the first watch, and after a failed one that is to be repeated.
        last_watch_from: Option<Version>,
        cancel_at: Time,
    },
    /// The cursor has reached the target, but the events before it may not be in the store yet.
    Committing,
}

/// What a round sends in place of an ordinary watch.
enum RoundRequest {
    List,
    Probe,
    ShortWatch,
}

impl CatchUp {
    pub(super) fn is_pending(&self) -> bool {
        self.confirmed < self.requested
    }

    fn may_start(&self, now: Time) -> bool {
        matches!(self.step, Step::Idle) && self.is_pending() && now >= self.not_before
    }

    /// Chooses the request to send while none is in flight. `None` means an ordinary watch.
    fn next_request(&mut self, now: Time, cursor: &Version, tuning: &Tuning) -> Option<RoundRequest> {
        let may_start = self.may_start(now);
        match &mut self.step {
            Step::Idle if may_start => Some(self.start_round(now, tuning)),
            Step::Idle | Step::Listing { .. } | Step::Committing => None,
            Step::ProbeToRepeat => {
                self.in_progress = self.requested;
                self.step = Step::Probing;
                Some(RoundRequest::Probe)
            }
            // The probe has returned no usable version, or has failed too often.
            Step::Probing => Some(RoundRequest::List),
            // The short watch has made no progress, or has failed too often.
            Step::Watching { last_watch_from: Some(start), .. } if !start.is_before(cursor) => Some(RoundRequest::List),
            Step::Watching { last_watch_from, cancel_at, .. } => {
                *last_watch_from = Some(cursor.clone());
                *cancel_at = now + SHORT_WATCH_TIMEOUT;
                Some(RoundRequest::ShortWatch)
            }
        }
    }

    fn start_round(&mut self, now: Time, tuning: &Tuning) -> RoundRequest {
        let is_within_budget = self.budget.try_take(&BUDGET, now);
        self.not_before = if self.budget.delay(&BUDGET, now).is_zero() { now } else { now + tuning.pace };
        self.in_progress = self.requested;
        self.retries = 0;

        let is_small = self.estimated_list_bytes <= tuning.catch_up_relist_bytes / (self.siblings + 1);
        if is_within_budget && is_small {
            return RoundRequest::List;
        }
        self.step = Step::Probing;
        RoundRequest::Probe
    }

    /// Marks a failed probe or short watch to be repeated, if the module's table allows that. Without that mark,
    /// [`next_request`](Self::next_request) lists. Call it for a failure that leaves the cursor usable.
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
            Step::Probing => self.step = Step::ProbeToRepeat,
            Step::Watching { last_watch_from, .. } => *last_watch_from = None,
            Step::Idle | Step::Listing { .. } | Step::ProbeToRepeat | Step::Committing => {}
        }
    }

    pub(super) fn listed(&mut self, bytes: u64) {
        self.estimated_list_bytes = bytes;
    }

    pub(super) fn count(&mut self, event: &RawItem<'_>) {
        if event.kind == ItemKind::Added {
            self.estimated_list_bytes += event.json.len() as u64;
        } else if event.kind == ItemKind::Deleted {
            self.estimated_list_bytes = self.estimated_list_bytes.saturating_sub(event.json.len() as u64);
        }
    }

    /// Records any list of the reflector. One that reads the newest state will confirm the requested rounds.
    pub(super) fn list_sent(&mut self, attempt: u64, freshness: &Freshness) {
        if matches!(freshness, Freshness::CachedSince(_)) {
            // It is only as new as the page that it replaces, so it serves that page's round and no later one.
            if let Step::Listing { attempt: awaited } = &mut self.step {
                *awaited = attempt;
            }
            return;
        }
        self.in_progress = self.requested;
        self.step =
            if self.is_pending() && *freshness == Freshness::Latest { Step::Listing { attempt } } else { Step::Idle };
    }

    pub(super) fn list_committed(&mut self, committed: u64) {
        if matches!(self.step, Step::Listing { attempt } if attempt == committed) {
            self.confirmed = self.in_progress;
            self.step = Step::Idle;
        }
    }

    /// Records that the kind is not installed. There is nothing to watch, so a round that has not listed starts again.
    pub(super) fn require_list(&mut self) {
        if matches!(self.step, Step::Probing | Step::ProbeToRepeat | Step::Watching { .. }) {
            self.step = Step::Idle;
        }
    }

    /// Takes the server's `newest` version as the target, if it can be compared with the cursor.
    pub(super) fn probed(&mut self, now: Time, newest: &Version) {
        if matches!(self.step, Step::Probing) && newest.is_decimal() && !newest.is_unset() {
            self.step = Step::Watching { target: newest.clone(), last_watch_from: None, cancel_at: now };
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

    /// Confirms `round`, because all events before its [`Effect::CaughtUp`] are now in the store.
    pub(crate) fn catch_up_committed(&mut self, round: u64) {
        let catch_up = &mut self.catch_up;
        catch_up.confirmed = catch_up.confirmed.max(round);
        if matches!(catch_up.step, Step::Committing) {
            catch_up.step = Step::Idle;
        }
    }

    /// Starts a requested round, or finishes one whose watch has reached its target. A list in flight is not
    /// interrupted.
    pub(crate) fn advance_catch_up(&mut self, now: Time) {
        if !self.catch_up.is_pending() {
            return;
        }
        self.commit_if_at_target();
        let may_start = self.catch_up.may_start(now);
        match &self.state {
            State::Opening(_) | State::Watching(_) => {
                if may_start || self.catch_up_deadline().is_some_and(|deadline| deadline.at <= now) {
                    // This cancels the watch, and `send_catch_up` chooses the request that replaces it.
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

    /// When a paced round may start, or when to cancel a short watch.
    pub(super) fn catch_up_deadline(&self) -> Option<Deadline> {
        let catch_up = &self.catch_up;
        let is_interruptible = matches!(self.state, State::Opening(_) | State::Watching(_) | State::Backoff(_));
        let is_reading = self.exchange().is_some_and(|exchange| !exchange.is_paused());
        match catch_up.step {
            Step::Idle if catch_up.is_pending() && is_interruptible => {
                Some(Deadline { at: catch_up.not_before, why: why::BACKOFF })
            }
            Step::Watching { cancel_at, .. } if is_reading => Some(Deadline { at: cancel_at, why: why::END_OF_WATCH }),
            Step::Idle
            | Step::Listing { .. }
            | Step::Probing
            | Step::ProbeToRepeat
            | Step::Watching { .. }
            | Step::Committing => None,
        }
    }

    /// Sends the request that the round needs in place of an ordinary watch. Returns false if it needs none.
    pub(super) fn send_catch_up(&mut self, now: Time) -> bool {
        self.commit_if_at_target();
        match self.catch_up.next_request(now, self.cursor.version(), &self.config.tuning) {
            None => return false,
            Some(RoundRequest::List) => self.list_to_catch_up(now),
            Some(RoundRequest::Probe) => self.begin_probe(now, Attempt::Full),
            Some(RoundRequest::ShortWatch) => self.send_watch(now, SHORT_WATCH_SECONDS),
        }
        true
    }

    fn list_to_catch_up(&mut self, now: Time) {
        match self.config.strategy {
            ListStrategy::Streaming => self.begin_stream(now),
            // Whatever delays the watch would delay a streaming list too.
            ListStrategy::Auto | ListStrategy::Paged => self.begin_pages(now),
        }
    }

    /// Once the cursor has reached the probed version, queues an [`Effect::CaughtUp`] behind the received events.
    fn commit_if_at_target(&mut self) {
        let catch_up = &mut self.catch_up;
        let Step::Watching { target, .. } = &catch_up.step else { return };
        // After a rollback, the cache may differ from the server even at the same version.
        let is_trusted = self.cursor.is_trusted() && !matches!(self.state, State::Stopped);
        if is_trusted && self.cursor.version().compare(target).is_some_and(Ordering::is_ge) {
            catch_up.step = Step::Committing;
            self.effects.push_back(Effect::CaughtUp(catch_up.in_progress));
        }
    }
}

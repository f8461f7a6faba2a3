//! The state `Probing`: asks the server for its newest version, if a watch is silent for long or after an outage, or to catch up.
//!
//! A server that was restored from a backup accepts a watch from a version that is now in its future. The watch stays
//! silent until the server reaches that version again, with different changes under the same versions. The watch
//! protocol does not reveal this, but a consistent list with `limit=1` does, because it carries the newest version.
//!
//! ```text
//! sent ──200──► read to its end, items dropped
//!   │ older than ours: reported, then the newest state is listed immediately
//!   │ not older: Opening at the same version; the next probe follows after the full interval
//!   │ without a version to compare: Opening at the same version, and the probe is repeated
//!   └ rejected, broken, timed out, unreadable: reported, Backoff, then Opening at the same version, and the probe is repeated
//! ```
//!
//! A probe is repeated, with its own backoff, until a response, an event, a bookmark or a list shows the server's version.
//! The watch runs between the attempts, so that a server that refuses only lists still delivers its events.
//!
//! A probe cancels the watch, which restarts the minute until its first bookmark, and a busy kind keeps only 75 s of history.
//! So a break without an outage gets one brief attempt. If that fails, the watch resumes at once and has time for a bookmark.
//!
//! Invariants: a probe changes nothing in the cache, and a failed probe leads to a list only while catching up. A newer
//! version does not mean that we missed an event, because writes to other collections advance it too.

use super::backoff::{Delay, Next};
use super::cursor::Freshness;
use super::exchange::Exchange;
use super::failure::{Fault, reason};
use super::listing::{PageReader, foreign_list};
use super::memory::Memory;
use super::opening::LATE_HEADERS;
use super::probe_budget::SharedProbeBudget;
use super::tuning::{Tuning, why};
use super::{Effect, End, Phase, Reflector, State};
use crate::object::Version;
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Head, RawBatch, Status, Verb, WireError};
use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec;

/// An outage that is long enough for a restore. Its probe is due at once, because a restored server must be probed before new
/// writes take it past our version again.
const LONG_OUTAGE: Duration = Duration::from_secs(5);

/// How long the first watch after a shorter outage may be silent before a probe. Busy watches then need none.
const SILENCE_AFTER_OUTAGE: Duration = Duration::from_secs(15);

/// How long a probe is postponed. A healthy watch gets a bookmark sooner, and then needs none.
const POSTPONED_FOR: Duration = Duration::from_secs(70);

/// The timeout of an [`Attempt::Brief`].
const BRIEF_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether a probe must show that the server still has our version. A restore causes a broken connection or a 5xx.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RestoreCheck {
    /// There was no such failure since the server last showed its version.
    Unneeded,
    /// The server was down. The length of that outage decides when the probe is due.
    AfterOutage,
    /// The probe is due this long after the next watch opens.
    AfterOpening(Duration),
    /// A brief probe has failed. The next is due [`POSTPONED_FOR`] after the next watch opens, however late that is.
    Postponed,
    /// A watch has opened since, and the probe is due at this time, even if that watch ends first.
    At(Time, Attempt),
}

/// How long a probe may take, and what follows its failure.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    /// It has the timeouts of a list, and is repeated with backoff.
    Full,
    /// It has [`BRIEF_TIMEOUT`], and is postponed if it fails.
    Brief,
}

/// A request for the server's newest version, and the parser of its response.
pub(super) struct Probing {
    pub(super) exchange: Exchange,
    reader: Option<PageReader>,
    attempt: Attempt,
}

/// The next attempt after probes that did not return the server's version.
#[derive(Clone, Copy)]
pub(super) struct ProbeRetry {
    at: Time,
    /// The backoff step that led to `at`. The reflector's own backoff cannot be used, because an open watch resets it.
    step: Duration,
}

impl Probing {
    pub(super) fn deadline(&self, tuning: &Tuning) -> Deadline {
        // A server that ignores the limit may send a long list. No watch runs meanwhile, so bound the total time.
        let timeout = match self.attempt {
            Attempt::Full => tuning.list_head.saturating_add(tuning.list_silence),
            Attempt::Brief => BRIEF_TIMEOUT,
        };
        let whole = Deadline { at: self.exchange.sent_at + timeout, why: why::END_OF_PROBE };
        match self.exchange.deadline(tuning, Some(tuning.list_silence)) {
            Some(part) if part.at <= whole.at => part,
            Some(_) | None => whole,
        }
    }
}

impl Memory {
    /// Records that a watch has got a 5xx, or no response.
    pub(super) fn server_failed(&mut self) {
        self.restore_check = RestoreCheck::AfterOutage;
        self.had_outage = true;
        self.idle_timeout.server_failed();
    }

    /// Records that a watch has timed out. The server may be overloaded, so it gets no early probe.
    pub(super) fn server_timed_out(&mut self) {
        self.restore_check = RestoreCheck::AfterOpening(SILENCE_AFTER_OUTAGE);
    }

    /// Records that an open watch broke after `silence`.
    pub(super) fn watch_broke(&mut self, silence: Duration) {
        // A probe replaces the watch, so a late one would delay the second break that shows an idle timeout. The server may
        // keep only 75 s of history.
        let delay = if silence >= SILENCE_AFTER_OUTAGE { Duration::ZERO } else { SILENCE_AFTER_OUTAGE };
        self.restore_check = RestoreCheck::AfterOpening(delay);
    }

    /// Schedules the probe, if one is needed, for a watch whose headers have arrived after `held_for`.
    pub(super) fn schedule_restore_check(&mut self, now: Time, held_for: Duration) {
        let was_long = self.unopened_since.is_some_and(|since| now.since(since) >= LONG_OUTAGE);
        let is_lone_break = !self.had_outage && held_for < LATE_HEADERS && self.probe_retry.is_none();
        let attempt = if is_lone_break { Attempt::Brief } else { Attempt::Full };
        let after = |delay| RestoreCheck::At(now + delay, attempt);
        self.restore_check = match self.restore_check {
            // A proxy that retries can hold a request for the whole outage. Late headers alone are only a busy server.
            RestoreCheck::AfterOutage | RestoreCheck::AfterOpening(_) if held_for >= LONG_OUTAGE => {
                after(Duration::ZERO)
            }
            RestoreCheck::AfterOutage if was_long => after(Duration::ZERO),
            RestoreCheck::AfterOutage => after(SILENCE_AFTER_OUTAGE),
            RestoreCheck::AfterOpening(delay) => after(delay),
            RestoreCheck::Postponed => RestoreCheck::At(now + POSTPONED_FOR, Attempt::Full),
            check @ (RestoreCheck::Unneeded | RestoreCheck::At(..)) => check,
        };
    }

    /// Returns the attempt of the restore check, if that is due.
    pub(super) fn due_attempt(&self, now: Time) -> Option<Attempt> {
        let RestoreCheck::At(at, attempt) = self.restore_check else { return None };
        (at <= now).then_some(attempt)
    }

    /// Returns when to replace a silent watch that opened at `opened_at` with a probe, or `None` if there is no version
    /// to compare. Pending events directly follow the response headers, so a new watch first gets `short_watch` for
    /// them.
    pub(super) fn probe_at(&self, tuning: &Tuning, cursor: &Version, opened_at: Time) -> Option<Time> {
        let mut due = self.quiet_since + tuning.version_probe;
        if tuning.version_probe != Duration::MAX {
            if let RestoreCheck::At(at, _) = self.restore_check {
                due = due.min(at);
            }
            if let Some(retry) = self.probe_retry {
                due = due.min(retry.at);
            }
        }
        let due = due.max(opened_at + tuning.short_watch);
        (!cursor.is_unset()).then_some(due)
    }
}

impl Reflector {
    pub(crate) fn share_probe_budget(&mut self, budget: Arc<dyn SharedProbeBudget>) {
        self.memory.probe_budget = Some(budget);
    }

    /// Postpones a due probe after an outage if other informers have used up the budget. Returns true if it did.
    pub(super) fn postpone_probe(&mut self, now: Time) -> bool {
        let memory = &mut self.memory;
        let is_due = memory.due_attempt(now).is_some();
        if !is_due || memory.probe_budget.as_ref().is_none_or(|budget| budget.try_start(now, self.cursor.version())) {
            return false;
        }
        memory.restore_check = RestoreCheck::At(now + POSTPONED_FOR, Attempt::Full);
        true
    }

    pub(super) fn begin_probe(&mut self, now: Time, attempt: Attempt) {
        let mut query = vec![("limit", "1".to_string())];
        query.extend(Freshness::Latest.query());
        // With a selector, the server scans until it finds a match, which may be the whole collection.
        let id = if self.memory.probe_with_selectors {
            self.send(now, Verb::List, query)
        } else {
            self.send_without_selectors(now, Verb::List, query)
        };
        let exchange = Exchange::new(id, now, self.config.tuning.list_head);
        self.enter(Phase::Listing, State::Probing(Probing { exchange, reader: None, attempt }));
    }

    pub(super) fn probing_head(&mut self, now: Time, mut probing: Probing, head: &Head) {
        match probing.exchange.head(now, head) {
            Some(Ok(body)) => {
                probing.reader = Some(PageReader::new(body, self.accept.list_parser(head, self.config.limits)));
                self.state = State::Probing(probing);
            }
            Some(Err(error)) => self.probing_broken(now, &probing, &error),
            None => self.state = State::Probing(probing),
        }
    }

    pub(super) fn probing_body(&mut self, now: Time, mut probing: Probing, bytes: &mut &[u8]) -> bool {
        let mut unwanted = RawBatch::new();
        let read = probing.reader.as_mut().map_or(Ok(false), |reader| reader.feed(bytes, &mut unwanted));
        match read {
            Ok(more) => {
                self.state = State::Probing(probing);
                more
            }
            Err(error) => {
                self.probing_broken(now, &probing, &error);
                false
            }
        }
    }

    /// Handles the end of a probe's response, which gives the server's version or a failure.
    pub(super) fn probing_end(&mut self, now: Time, probing: Probing, end: &End) {
        if let Some((status, retry_after)) = probing.exchange.failure() {
            self.probing_rejected(now, probing.attempt, &status, retry_after);
            return;
        }
        let fault = match end {
            End::Unsent { reason, message } => Fault::new(reason, message),
            End::Refused(text) => {
                self.probing_failed(now, probing.attempt, Fault::new(reason::REFUSED, text), Delay::Refused);
                return;
            }
            End::Broken(text) => Fault::new(reason::RESET, text),
            End::Closed => match probing.reader.map(PageReader::finish) {
                Some(Ok(end)) => match foreign_list(&self.config.resource, &end) {
                    Some(text) => Fault::new(reason::UNDECODABLE, text),
                    None => {
                        self.probed(now, probing.attempt, end.version);
                        return;
                    }
                },
                Some(Err(error)) => {
                    self.probing_unreadable(now, probing.attempt, &error);
                    return;
                }
                None => Fault::new(reason::RESET, "the connection ended before the response headers"),
            },
        };
        self.probing_failed(now, probing.attempt, fault, Delay::Step);
    }

    pub(super) fn probing_timed_out(&mut self, now: Time, probing: Probing) {
        self.effects.push_back(Effect::Cancel(probing.exchange.id));
        match probing.exchange.failure() {
            Some((status, retry_after)) => self.probing_rejected(now, probing.attempt, &status, retry_after),
            // A busy server may take longer, so this is no failure, and no reason for a new connection.
            None if probing.attempt == Attempt::Brief => {
                self.memory.restore_check = RestoreCheck::Postponed;
                self.begin_watch(now);
            }
            None => self.probing_failed(
                now,
                probing.attempt,
                Fault::timeout("the response to a version probe"),
                Delay::Step,
            ),
        }
    }

    /// Compares the server's `newest` version with ours.
    fn probed(&mut self, now: Time, attempt: Attempt, newest: Version) {
        // If our own version is not a number, no response can ever be compared with it.
        if self.cursor.version().is_decimal() && (newest.is_unset() || !newest.is_decimal()) {
            match attempt {
                Attempt::Full => self.repeat_probe(now, now, self.config.tuning.backoff_cap),
                Attempt::Brief => self.memory.restore_check = RestoreCheck::Postponed,
            }
            self.begin_watch(now);
            return;
        }
        self.memory.restart_quiet_period(now);
        if !self.cursor.is_ahead_of(&newest) {
            self.memory.catch_up.probed(now, &newest);
            self.begin_watch(now);
            return;
        }
        let known = self.cursor.version();
        let text = format!(
            "the server is at version {newest} but was at {known}, and its watch is silent: it may have been restored \
             from a backup"
        );
        self.report(now, Phase::Listing, Fault::new(reason::WENT_BACKWARDS, text), Some(Duration::ZERO));
        self.cursor.rewind(newest);
        self.distrust_versions();
        self.begin_list(now);
    }

    /// Cancels a probe whose body is not a valid list.
    fn probing_broken(&mut self, now: Time, probing: &Probing, error: &WireError) {
        self.effects.push_back(Effect::Cancel(probing.exchange.id));
        self.probing_unreadable(now, probing.attempt, error);
    }

    fn probing_unreadable(&mut self, now: Time, attempt: Attempt, error: &WireError) {
        if let WireError::Status(status) = error {
            self.probing_rejected(now, attempt, status, status.retry_after);
            return;
        }
        self.probing_failed(now, attempt, Fault::wire(error), Delay::Step);
    }

    fn probing_rejected(&mut self, now: Time, attempt: Attempt, status: &Status, retry_after: Option<Duration>) {
        // Permission can depend on a selector, as with `resourceNames` in a role or a node's access to its own pods.
        let has_selectors = self.config.label_selector.is_some() || self.config.field_selector.is_some();
        if status.code == 403 && has_selectors && !self.memory.probe_with_selectors {
            self.memory.probe_with_selectors = true;
            self.begin_probe(now, attempt);
            return;
        }
        self.probing_failed(now, attempt, Fault::status(status), retry_after.map_or(Delay::Step, Delay::RetryAfter));
    }

    fn probing_failed(&mut self, now: Time, attempt: Attempt, fault: Fault, delay: Delay) {
        if attempt == Attempt::Brief {
            // The server had accepted the watch, whose version could expire during a list's `Retry-After`.
            self.memory.restore_check = RestoreCheck::Postponed;
            self.fail(now, Phase::Listing, fault, Delay::None, Next::Watch);
            return;
        }
        let tuning = &self.config.tuning;
        // A role may grant only `watch`. The watches between the attempts must then get long enough for a bookmark.
        let max_step =
            if fault.code == 403 { tuning.version_probe.max(tuning.backoff_cap) } else { tuning.backoff_cap };
        self.fail(now, Phase::Listing, fault, delay, Next::Watch);
        let watch_at = if let State::Backoff(backoff) = &self.state { backoff.until } else { now };
        self.repeat_probe(now, watch_at, max_step);
    }

    /// Schedules the next attempt for one backoff step after `watch_at`, when the watch resumes.
    fn repeat_probe(&mut self, now: Time, watch_at: Time, max_step: Duration) {
        let tuning = &self.config.tuning;
        let step = self.memory.probe_retry.map_or(tuning.backoff, |retry| retry.step.saturating_mul(2));
        let step = step.min(max_step);
        self.memory.restart_quiet_period(now);
        self.memory.probe_retry = Some(ProbeRetry { at: watch_at + step + self.rng.span(step), step });
    }
}

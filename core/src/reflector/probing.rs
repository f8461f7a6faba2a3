//! The state `Probing`: asks the server for its newest version, if a watch is silent for long or after an outage, or to
//! catch up.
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
//! [`RestoreCheck`](super::restore_check::RestoreCheck) decides when a probe is due.
//!
//! Invariants: a probe changes nothing in the cache, and a failed probe leads to a list only while catching up. A newer
//! version does not mean that we missed an event, because writes to other collections advance it too.

use super::backoff::{Delay, Next};
use super::cursor::Freshness;
use super::exchange::Exchange;
use super::failure::{Fault, reason};
use super::listing::{PageReader, foreign_list};
use super::probe_budget::SharedProbeBudget;
use super::restore_check::Attempt;
use super::tuning::{Tuning, why};
use super::{Effect, End, Phase, Reflector, State};
use crate::object::Version;
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Head, RawBatch, Status, Verb, WireError};
use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec;

/// The timeout of an [`Attempt::Brief`].
const BRIEF_TIMEOUT: Duration = Duration::from_secs(5);

/// A request for the server's newest version, and the parser of its response.
pub(super) struct Probing {
    pub(super) exchange: Exchange,
    reader: Option<PageReader>,
    attempt: Attempt,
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

impl Reflector {
    pub(crate) fn share_probe_budget(&mut self, budget: Arc<dyn SharedProbeBudget>) {
        self.restore_check.share_budget(budget);
    }

    pub(super) fn begin_probe(&mut self, now: Time, attempt: Attempt) {
        let mut query = vec![("limit", "1".to_string())];
        query.extend(Freshness::Latest.query());
        // With a selector, the server scans until it finds a match, which may be the whole collection.
        let id = if self.restore_check.needs_selectors() {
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
                self.restore_check.brief_probe_failed();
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
                Attempt::Full => {
                    let tuning = &self.config.tuning;
                    self.restore_check.full_probe_failed(now, now, tuning.backoff_cap, tuning, &mut self.rng);
                }
                Attempt::Brief => self.restore_check.brief_probe_failed(),
            }
            self.begin_watch(now);
            return;
        }
        self.restore_check.restart_quiet_period(now);
        if !self.cursor.is_ahead_of(&newest) {
            self.catch_up.probed(now, &newest);
            self.begin_watch(now);
            return;
        }
        let known = self.cursor.version();
        let text = format!(
            "the server is at version {newest} but was at {known}, and its watch is silent: it may have been restored \
             from a backup"
        );
        self.report(now, Phase::Listing, Fault::new(reason::WENT_BACKWARDS, text), Some(Duration::ZERO));
        // No watch starts from this version, because a list comes first.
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
        if status.code == 403 && has_selectors && !self.restore_check.needs_selectors() {
            self.restore_check.require_selectors();
            self.begin_probe(now, attempt);
            return;
        }
        self.probing_failed(now, attempt, Fault::status(status), retry_after.map_or(Delay::Step, Delay::RetryAfter));
    }

    fn probing_failed(&mut self, now: Time, attempt: Attempt, fault: Fault, delay: Delay) {
        if attempt == Attempt::Brief {
            // The server had accepted the watch, whose version could expire during a list's `Retry-After`.
            self.restore_check.brief_probe_failed();
            self.fail(now, Phase::Listing, fault, Delay::None, Next::Watch);
            return;
        }
        let tuning = &self.config.tuning;
        // A role may grant only `watch`. The watches between the attempts must then get long enough for a bookmark.
        let max_step =
            if fault.code == 403 { tuning.version_probe.max(tuning.backoff_cap) } else { tuning.backoff_cap };
        self.fail(now, Phase::Listing, fault, delay, Next::Watch);
        let watch_at = if let State::Backoff(backoff) = &self.state { backoff.until } else { now };
        self.restore_check.full_probe_failed(now, watch_at, max_step, &self.config.tuning, &mut self.rng);
    }
}

//! The state `Opening`: a watch request is waiting for its response headers.
//!
//! ```text
//! sent ──200──► Watching
//!   │ connection refused or broken, timeout, 401, 429: Backoff, then the same watch again
//!   │ 5xx: the same, but a list after five in a row, or after the first `StorageReadError`
//!   └ 410, version too large, anything else: Backoff, then a list
//! ```

use super::backoff::{Delay, Next};
use super::exchange::Exchange;
use super::failure::{Fault, reason};
use super::stream::StreamReader;
use super::tuning::{Tuning, Upstream};
use super::watching::Watching;
use super::{Effect, End, Phase, Reflector, State};
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Head, Status, Verb};
use alloc::string::ToString;
use alloc::vec;

/// The server sends a watch's headers at once, or after at most 15 s in a priority queue.
pub(super) const LATE_HEADERS: Duration = Duration::from_secs(20);

/// A watch request that has no response headers yet.
pub(super) struct Opening {
    pub(super) exchange: Exchange,
}

impl Opening {
    pub(super) fn deadline(&self, tuning: &Tuning) -> Option<Deadline> {
        self.exchange.deadline(tuning, None)
    }
}

impl Reflector {
    pub(super) fn begin_watch(&mut self, now: Time) {
        if !self.send_catch_up(now) {
            let full = self.watch_timeout();
            let shortened = self.idle_timeout.watch_timeout(now, &mut self.rng);
            self.send_watch(now, shortened.map_or(full, |shortened| shortened.min(full)));
        }
    }

    pub(super) fn send_watch(&mut self, now: Time, timeout: u64) {
        let query = vec![
            ("watch", "true".into()),
            ("allowWatchBookmarks", "true".into()),
            ("resourceVersion", self.cursor.version().to_string()),
            ("timeoutSeconds", timeout.to_string()),
        ];
        let id = self.send(now, Verb::Watch, query);
        let ends_at = now + Duration::from_secs(timeout);
        let exchange = Exchange::new(id, now, self.config.tuning.watch_head).ending(ends_at);
        self.enter(Phase::Opening, State::Opening(Opening { exchange }));
    }

    pub(super) fn opening_head(&mut self, now: Time, mut opening: Opening, head: &Head) {
        match opening.exchange.head(now, head) {
            Some(Ok(body)) => {
                let held_for = match self.config.tuning.upstream() {
                    Upstream::ApiServer => now.since(opening.exchange.sent_at),
                    Upstream::CustomSource => Duration::ZERO,
                };
                self.restore_check.watch_opened(now, held_for);
                if held_for >= LATE_HEADERS {
                    self.effects.push_back(Effect::WatchBuffered);
                }
                let reader = StreamReader::new(body, self.accept.watch_parser(head, self.config.limits));
                self.watch_opened();
                let attempt = self.next_attempt();
                let watching = Watching::new(opening.exchange, attempt, reader);
                self.enter(Phase::Watching, State::Watching(watching));
            }
            Some(Err(error)) => {
                self.effects.push_back(Effect::Cancel(opening.exchange.id));
                self.fail(now, Phase::Watching, Fault::wire(&error), Delay::Step, Next::List);
            }
            None => self.state = State::Opening(opening),
        }
    }

    /// Handles a watch request that was rejected, or that ended before it opened.
    pub(super) fn opening_end(&mut self, now: Time, opening: Opening, end: &End) {
        self.note_unopened(&opening);
        if let Some((status, retry_after)) = opening.exchange.failure() {
            self.watch_rejected(now, &status, retry_after);
            return;
        }
        let delay = opening.exchange.delay_after_loss(now, &self.config.tuning);
        match end {
            End::Unsent { reason, message } => {
                self.fail(now, Phase::Watching, Fault::new(reason, message), Delay::Step, Next::Watch);
            }
            End::Refused(text) => {
                self.fail(now, Phase::Watching, Fault::new(reason::REFUSED, text), Delay::Refused, Next::Watch);
            }
            End::Broken(text) => {
                self.fail(now, Phase::Watching, Fault::new(reason::RESET, text), delay, Next::Watch);
            }
            End::Closed => {
                let text = "the connection ended before the response headers";
                self.fail(now, Phase::Watching, Fault::new(reason::RESET, text), delay, Next::Watch);
            }
        }
    }

    pub(super) fn opening_timed_out(&mut self, now: Time, opening: Opening) {
        self.effects.push_back(Effect::Cancel(opening.exchange.id));
        self.note_unopened(&opening);
        match opening.exchange.failure() {
            Some((status, retry_after)) => self.watch_rejected(now, &status, retry_after),
            None => {
                self.restore_check.server_timed_out();
                let delay = opening.exchange.delay_after_loss(now, &self.config.tuning);
                let what = "the response to a watch";
                let fault = match self.config.tuning.upstream() {
                    Upstream::ApiServer => opening.exchange.stream_timeout(what),
                    Upstream::CustomSource => Fault::timeout(what),
                };
                self.fail(now, Phase::Watching, fault, delay, Next::Watch);
            }
        }
    }

    fn note_unopened(&mut self, opening: &Opening) {
        self.restore_check.watch_failed_to_open(opening.exchange.sent_at);
        if opening.exchange.awaits_head() {
            self.server_failed();
        }
    }

    /// Records that a watch has got a 5xx, or no response.
    fn server_failed(&mut self) {
        self.restore_check.server_failed();
        self.idle_timeout.server_failed();
    }

    /// Decides between watching again and relisting after an error. An HTTP status and an ERROR event with the same
    /// code are treated alike.
    pub(super) fn watch_rejected(&mut self, now: Time, status: &Status, retry_after: Option<Duration>) {
        if self.may_be_absent(status) {
            self.begin_check(now);
            return;
        }
        self.backoff.watch_rejected();
        // Proxies differ in the code with which they respond for a server that is down.
        if status.code >= 500 {
            self.server_failed();
        }
        if status.code == 405 {
            if self.fallbacks.expects_watch_rejection() {
                self.wait_for_poll(now);
                return;
            }
            self.fallbacks.watch_not_allowed();
        }
        let delay =
            retry_after.map_or(if status.is_expired() { Delay::Expired } else { Delay::Step }, Delay::RetryAfter);
        let next = if status.is_expired() {
            self.cursor.watch_expired();
            Next::List
        } else if status.is_too_large_version() {
            self.cursor.require_latest();
            Next::List
        } else if is_internal(status) {
            self.watch_failures.internal_error(&self.config.tuning)
        } else if matches!(status.code, 401 | 429) {
            Next::Watch
        } else {
            Next::List
        };
        self.fail(now, Phase::Watching, Fault::status(status), delay, next);
    }
}

/// Returns true for a server error after which our resource version is still usable. `StorageReadError` is excluded:
/// the deletion of a corrupt object never arrives as an event, so only a list reveals it.
fn is_internal(status: &Status) -> bool {
    status.code >= 500 && status.reason != "StorageReadError"
}

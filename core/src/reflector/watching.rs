//! The state `Watching`: a watch is open. The cursor is the resource version from which the next watch resumes.
//!
//! ```text
//! events, bookmarks ──► the cursor moves
//!   │ clean end: Opening, no sooner than 800 ms after the last request
//!   │ clean end within a second, nothing received: Backoff, then Opening; a list after three in a row
//!   │ broken: Backoff, then Opening; without the backoff if a proxy's idle timeout is the cause
//!   │ silent for 150 s, or not ended in time: Opening on a fresh connection
//!   │ suspended: Opening on a fresh connection, no sooner than 800 ms after the last request
//!   │ no event or bookmark for 10 min, across reconnects, for 1 to 15 s after an outage, or for a backoff step after a failed probe: Probing
//!   │ a version below the cursor: applied and reported, Backoff, then a list of the newest state
//!   │ a deletion below the cursor: applied, and the cursor stays, unless the cache has another version of the object
//!   └ ERROR, something unreadable: Backoff, then a list (or Opening, for an internal error)
//! ```

use super::backoff::{Delay, Next};
use super::exchange::Exchange;
use super::failure::{Fault, reason};
use super::idle_timeout::Break;
use super::stream::{Piece, StreamReader};
use super::tuning::{Upstream, why};
use super::{Effect, End, ItemSource, Phase, Reflector, State, unreadable};
use crate::object::{Version, VersionRef};
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Control, ItemKind, RawBatch};
use alloc::format;
use alloc::vec::Vec;

/// An open watch, and what it has received so far.
pub(super) struct Watching {
    pub(super) exchange: Exchange,
    pub(super) attempt: u64,
    reader: StreamReader,
    /// The number of events and bookmarks received.
    seen: u64,
    bookmarked: bool,
    /// How long the stream was a streaming list. A slow list does not make the watch after it a healthy one.
    listed_for: Duration,
}

impl Watching {
    pub(super) fn new(exchange: Exchange, attempt: u64, reader: StreamReader) -> Self {
        Watching { exchange, attempt, reader, seen: 0, bookmarked: false, listed_for: Duration::ZERO }
    }

    pub(super) fn after_list(self, listed_for: Duration) -> Self {
        Watching { listed_for, ..self }
    }
}

impl Reflector {
    pub(super) fn watching_body(&mut self, now: Time, mut watching: Watching, bytes: &mut &[u8]) -> bool {
        let (pieces, more) = watching.reader.feed(bytes);
        self.watching_pieces(now, watching, pieces.into_iter());
        more
    }

    /// Handles the parsed frames of a watch, and aborts it at the first fault.
    pub(super) fn watching_pieces(&mut self, now: Time, mut watching: Watching, pieces: impl Iterator<Item = Piece>) {
        for piece in pieces {
            match piece {
                Piece::Events(batch) => {
                    if let Some(fault) = self.events(now, &mut watching, batch) {
                        self.abort_watching(now, &watching, fault);
                        return;
                    }
                }
                Piece::Control(Control::Bookmark { version, .. }) if self.cursor.is_ahead_of(&version) => {
                    let fault = went_backwards(version.borrowed(), self.cursor.version().borrowed());
                    self.cursor.rewind(version.clone());
                    self.effects.push_back(Effect::Bookmark(version));
                    self.abort_watching(now, &watching, fault);
                    return;
                }
                Piece::Control(Control::Bookmark { version, .. }) => {
                    watching.seen += 1;
                    watching.bookmarked = true;
                    self.watch_failures.bookmark_received();
                    self.event_or_bookmark_received(now);
                    if !version.is_unset() {
                        self.cursor.follow_watch(version.clone());
                        self.effects.push_back(Effect::Bookmark(version));
                    }
                }
                Piece::Control(Control::Error(status)) => {
                    self.effects.push_back(Effect::Cancel(watching.exchange.id));
                    self.note_health(now, &watching);
                    self.watch_rejected(now, &status, status.retry_after);
                    return;
                }
                Piece::Control(Control::Unknown { event_type }) => {
                    let text = format!("unknown watch event type {event_type:?}");
                    self.abort_watching(now, &watching, Fault::new(reason::UNDECODABLE, text));
                    return;
                }
                Piece::Broken(error) => {
                    self.abort_watching(now, &watching, Fault::wire(&error));
                    return;
                }
            }
        }
        self.enter(Phase::Watching, State::Watching(watching));
    }

    /// Takes events until one ends the stream, and returns that one's fault. An unreadable event is dropped; one whose
    /// version is below the cursor is still applied.
    fn events(&mut self, now: Time, watching: &mut Watching, mut batch: RawBatch) -> Option<Fault> {
        let mut taken = 0;
        let mut in_order = 0;
        let mut cursor = None;
        let mut fault = None;
        let mut behind_cursor = Vec::new();
        for (at, item) in batch.iter().enumerate() {
            fault = unreadable(&item, &self.config.resource);
            if fault.is_some() {
                break;
            }
            taken += 1;
            self.catch_up.count(&item);
            self.presence.count(item.kind);
            // An object without a version does not move the cursor.
            if !item.version.is_empty() {
                let version = VersionRef::of(item.version);
                let previous = cursor.unwrap_or_else(|| self.cursor.version().borrowed());
                let is_behind = version.is_before(&previous);
                // Some aggregated servers give a deletion the object's last version. The decode job compares it with the cache.
                if is_behind && item.kind == ItemKind::Deleted {
                    behind_cursor.push(at);
                    continue;
                }
                cursor = Some(version);
                if is_behind {
                    fault = Some(went_backwards(version, previous));
                    break;
                }
            }
            in_order += 1;
        }
        if let Some(cursor) = cursor {
            self.cursor.follow_watch(cursor.to_version());
        }
        for at in behind_cursor {
            batch.mark_behind_cursor(at);
        }
        if in_order > 0 {
            self.event_or_bookmark_received(now);
        }
        if taken > 0 {
            batch.truncate(taken);
            watching.seen += taken as u64;
            self.health.event(now);
            self.emit_items(watching.attempt, ItemSource::Watch, batch);
        }
        fault
    }

    /// Handles a deletion whose `version` is below the cursor, and is not that of the cached object.
    pub(crate) fn deletion_went_backwards(&mut self, now: Time, version: Version) {
        if matches!(self.state, State::Idle | State::Stopped) || self.awaits_relist() {
            return;
        }
        let fault = went_backwards(version.borrowed(), self.cursor.version().borrowed());
        self.abandon();
        self.cursor.rewind(version);
        self.distrust_versions();
        self.fail(now, Phase::Watching, fault, Delay::Step, Next::List);
    }

    pub(super) fn watching_end(&mut self, now: Time, watching: Watching, end: &End) {
        self.note_health(now, &watching);
        let delay = self.backoff.watch_lost(&self.config.tuning);
        match end {
            End::Closed => self.watching_closed(now, &watching, delay),
            End::Broken(text) | End::Refused(text) | End::Unsent { message: text, .. } => {
                self.watching_broken(now, watching.exchange.silence(now), text, delay);
            }
        }
    }

    /// Handles a connection that broke after `silence`, with the transport's error `text`.
    fn watching_broken(&mut self, now: Time, silence: Duration, text: &str, delay: Delay) {
        let cause = match self.config.tuning.upstream() {
            Upstream::ApiServer => self.idle_timeout.broke(now, silence),
            Upstream::CustomSource => Break::Active,
        };
        let fault = match cause {
            Break::Active => Fault::new(reason::RESET, text),
            Break::Idle | Break::IdleTimeout => {
                let seconds = (silence + Duration::from_millis(500)).as_secs();
                let text = format!("{text}, after {seconds} s without data; a proxy may have an idle timeout");
                Fault::new(reason::RESET, text).routine()
            }
        };
        if cause == Break::IdleTimeout {
            self.fail(now, Phase::Watching, fault, Delay::None, Next::Watch);
        } else {
            self.restore_check.watch_broke(silence);
            self.fail(now, Phase::Watching, fault, delay, Next::Watch);
        }
    }

    /// Handles a clean end, which is normal. If the last frame was truncated, the next watch receives it again.
    fn watching_closed(&mut self, now: Time, watching: &Watching, delay: Delay) {
        let open_for = now.since(watching.exchange.opened_at);
        if watching.seen == 0 && open_for < self.config.tuning.short_watch {
            let next = self.watch_failures.short_watch(&self.config.tuning);
            let text = format!("the watch ended after {} ms without an event", open_for.as_millis());
            self.fail(now, Phase::Watching, Fault::new(reason::SHORT_WATCH, text), delay, next);
            return;
        }
        self.watch_failures.reset_errors();
        let until = self.requests.last_sent_at() + self.config.tuning.pace;
        self.continue_at(now, until, Next::Watch);
    }

    /// The first of: the end of the allowed silence, the time by which the server must end the watch, and the probe.
    pub(super) fn watching_deadline(&self, watching: &Watching) -> Option<Deadline> {
        let tuning = &self.config.tuning;
        // If the server sends no bookmarks, silence is normal.
        let silence = self.watch_failures.expects_bookmarks(tuning).then_some(tuning.watch_silence);
        let stream = watching.exchange.deadline(tuning, silence)?;
        let probe = self.probe_at(watching).map(|at| Deadline { at, why: why::PROBE });
        Deadline::sooner(probe, Some(stream))
    }

    /// When a probe replaces this watch if it stays silent. `None` if there is no version to compare.
    fn probe_at(&self, watching: &Watching) -> Option<Time> {
        let at = self.restore_check.probe_at(&self.config.tuning, watching.exchange.opened_at);
        (!self.cursor.version().is_unset()).then_some(at)
    }

    /// Handles the deadline `due`, which has passed.
    pub(super) fn watching_timed_out(&mut self, now: Time, watching: Watching, due: Time) {
        if self.probe_at(&watching).is_some_and(|at| at <= due) {
            self.replace_with_probe(now, watching);
        } else {
            self.reopen_after_timeout(now, &watching, due);
        }
    }

    fn replace_with_probe(&mut self, now: Time, watching: Watching) {
        let Some(attempt) = self.restore_check.try_start(now, self.cursor.version()) else {
            self.state = State::Watching(watching);
            return;
        };
        self.effects.push_back(Effect::Cancel(watching.exchange.id));
        self.note_health(now, &watching);
        // The connection of a long silent watch may be dead, but that of a watch after a failure has just worked.
        if !self.restore_check.follows_failure() {
            self.requests.require_new_connection();
        }
        self.begin_probe(now, attempt);
    }

    /// Replaces a watch that was silent for too long, or that the server has not ended in time.
    fn reopen_after_timeout(&mut self, now: Time, watching: &Watching, due: Time) {
        self.effects.push_back(Effect::Cancel(watching.exchange.id));
        self.note_health(now, watching);
        self.requests.require_new_connection();

        let tuning = &self.config.tuning;
        if watching.exchange.is_overdue(due, tuning) {
            let fault = Fault::timeout("the server to close the watch after its timeoutSeconds");
            self.report(now, Phase::Watching, fault, Some(Duration::ZERO));
        } else if self.watch_failures.silent_watch(watching.bookmarked, tuning) {
            let fault = Fault::timeout("an event or bookmark on two consecutive watches");
            self.report(now, Phase::Watching, fault, Some(Duration::ZERO));
        }
        self.begin_watch(now);
    }

    /// Reopens the watch after the host was suspended. The server may have closed the stream long ago, and its reset
    /// may never arrive. The new watch replays the events that were missed.
    pub(super) fn watching_suspended(&mut self, now: Time, watching: &Watching) {
        self.effects.push_back(Effect::Cancel(watching.exchange.id));
        self.note_health(now, watching);
        self.requests.require_new_connection();
        let until = self.requests.last_sent_at() + self.config.tuning.pace;
        self.continue_at(now, until, Next::Watch);
    }

    fn note_health(&mut self, now: Time, watching: &Watching) {
        self.idle_timeout.survived(watching.exchange.longest_silence);
        let open_for = now.since(watching.exchange.opened_at);
        let tuning = &self.config.tuning;
        if open_for >= tuning.short_watch {
            self.health.mark_healthy();
        }
        if open_for.saturating_sub(watching.listed_for) >= tuning.healthy_watch {
            // A silent watch is long too, and two of those in a row must still be reported.
            self.reset_failures_except_silence();
        }
    }

    fn abort_watching(&mut self, now: Time, watching: &Watching, fault: Fault) {
        self.effects.push_back(Effect::Cancel(watching.exchange.id));
        self.note_health(now, watching);
        if fault.reason == reason::WENT_BACKWARDS {
            self.distrust_versions();
        }
        self.fail(now, Phase::Watching, fault, Delay::Step, Next::List);
    }
}

fn went_backwards(version: VersionRef<'_>, cursor: VersionRef<'_>) -> Fault {
    let text = format!("received version {version} after {cursor}: the server may have been restored from a backup");
    Fault::new(reason::WENT_BACKWARDS, text)
}

//! The state `Watching`: a watch is open. The cursor is the resource version from which the next watch resumes.
//!
//! | What happens | What follows |
//! |---|---|
//! | An event or a bookmark | The cursor moves, and the watch continues |
//! | A clean end | `Opening`, no sooner than 800 ms after the last request |
//! | A clean end within a second, with nothing received | `Backoff`, then `Opening`; a list after three in a row |
//! | A broken connection | `Backoff`, then `Opening`; no backoff if a proxy's idle timeout is the cause |
//! | Silence for 150 s, or no end in time | `Opening` on a new connection |
//! | A suspend of the host | The same, no sooner than 800 ms after the last request |
//! | Silence until the [check for a restore](super::restore_check) is due | `Probing` |
//! | A version below the cursor | It is applied and reported; `Backoff`, then a list of the newest state |
//! | A deletion below the cursor | The same if the cache has another version of the object; else only applied |
//! | An ERROR event | As for a watch that is rejected while it is [opening](super::opening) |
//! | An unreadable frame | `Backoff`, then a list |

use super::backoff::{Delay, Next};
use super::exchange::Exchange;
use super::failure::{Fault, reason};
use super::idle_timeout::Break;
use super::stream::{Piece, StreamReader};
use super::tuning::{Upstream, why};
use super::{Effect, End, ItemSource, Phase, Reflector, State, unreadable};
use crate::object::{Version, VersionRef};
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Control, ItemKind, RawBatch, RawItem, Status};
use alloc::format;
use alloc::vec::Vec;

/// A longer pause inside a frame is reported as a proxy's buffering. A leader's renewals fill nginx's buffer about every
/// 10 s. Over HTTP/2 that also releases the headers of the other watches, so this pause is then the only early sign.
const STALLED_FRAME: Duration = Duration::from_secs(5);

/// An open watch, and what it has received so far.
pub(super) struct Watching {
    pub(super) exchange: Exchange,
    pub(super) attempt: u64,
    reader: StreamReader,
    had_event: bool,
    had_bookmark: bool,
    /// A frame has stalled halfway, which is reported once for each watch.
    was_buffered: bool,
    /// How long the stream was a streaming list. A slow list does not make the watch after it a healthy one.
    listed_for: Duration,
}

impl Watching {
    pub(super) fn new(exchange: Exchange, attempt: u64, reader: StreamReader) -> Self {
        Watching {
            exchange,
            attempt,
            reader,
            had_event: false,
            had_bookmark: false,
            was_buffered: false,
            listed_for: Duration::ZERO,
        }
    }

    pub(super) fn after_list(self, listed_for: Duration) -> Self {
        Watching { listed_for, ..self }
    }
}

/// Why the reflector cancels a watch that the server has not ended.
enum Abort {
    /// The server has sent an ERROR event.
    Rejected(Status),
    /// A frame cannot be read, so a change may be missing.
    Unreadable(Fault),
    /// A version is older than the cursor, so the server may have been restored.
    WentBackwards(Fault),
}

/// How the version of an event relates to the cursor.
enum EventOrder {
    /// The version is not older, and becomes the cursor.
    InOrder,
    /// The object has no version, so the cursor stays.
    Unversioned,
    /// A deletion with an older version, so the cursor stays. Some aggregated servers give a deletion the object's
    /// last version. The decode job compares it with the cache.
    OlderDeletion,
    /// Any other event with an older version.
    Backwards,
}

impl EventOrder {
    fn of(event: &RawItem<'_>, cursor: VersionRef<'_>) -> Self {
        if event.version.is_empty() {
            EventOrder::Unversioned
        } else if !VersionRef::of(event.version).is_before(&cursor) {
            EventOrder::InOrder
        } else if event.kind == ItemKind::Deleted {
            EventOrder::OlderDeletion
        } else {
            EventOrder::Backwards
        }
    }
}

impl Reflector {
    /// Parses a prefix of `bytes` and handles its frames. Returns true if more may be parsed without new input.
    pub(super) fn watching_body(&mut self, now: Time, mut watching: Watching, bytes: &mut &[u8]) -> bool {
        // The server writes each frame at once, so the rest of this one has waited in a proxy's buffer.
        let has_stalled = watching.exchange.last_silence >= STALLED_FRAME;
        if has_stalled && watching.reader.is_inside_frame() && !watching.was_buffered {
            watching.was_buffered = true;
            self.effects.push_back(Effect::WatchBuffered);
        }
        let (pieces, more) = watching.reader.feed(bytes);
        self.watching_pieces(now, watching, pieces.into_iter());
        more
    }

    /// Handles the parsed frames of a watch, and aborts it at the first fault. This is client-go's `handleAnyWatch`.
    pub(super) fn watching_pieces(&mut self, now: Time, mut watching: Watching, pieces: impl Iterator<Item = Piece>) {
        for piece in pieces {
            let abort = match piece {
                Piece::Events(batch) => self.events_received(now, &mut watching, batch),
                Piece::Control(Control::Bookmark { version, .. }) => {
                    self.bookmark_received(now, &mut watching, version)
                }
                Piece::Control(Control::Error(status)) => Some(Abort::Rejected(status)),
                Piece::Control(Control::Unknown { event_type }) => {
                    let text = format!("unknown watch event type {event_type:?}");
                    Some(Abort::Unreadable(Fault::new(reason::UNDECODABLE, text)))
                }
                Piece::Broken(error) => Some(Abort::Unreadable(Fault::wire(&error))),
            };
            if let Some(abort) = abort {
                self.abort_watching(now, &watching, abort);
                return;
            }
        }
        self.enter(Phase::Watching, State::Watching(watching));
    }

    /// Moves the cursor over a batch of events and passes them on for decoding, up to the first that aborts the watch.
    /// That event is dropped if it is unreadable, and still applied if its version went backwards.
    fn events_received(&mut self, now: Time, watching: &mut Watching, mut batch: RawBatch) -> Option<Abort> {
        let mut accepted = 0;
        let mut has_progress = false;
        let mut older_deletions = Vec::new();
        let mut abort = None;
        // Borrowed from the batch, so that only the last version is copied.
        let mut new_cursor = None;

        for (index, event) in batch.iter().enumerate() {
            if let Some(fault) = unreadable(&event, &self.config.resource) {
                abort = Some(Abort::Unreadable(fault));
                break;
            }
            accepted += 1;
            self.catch_up.count(&event);
            self.presence.count(event.kind);

            let version = VersionRef::of(event.version);
            let cursor = new_cursor.unwrap_or_else(|| self.cursor.version().borrowed());
            match EventOrder::of(&event, cursor) {
                EventOrder::InOrder => {
                    new_cursor = Some(version);
                    has_progress = true;
                }
                EventOrder::Unversioned => has_progress = true,
                EventOrder::OlderDeletion => older_deletions.push(index),
                EventOrder::Backwards => {
                    new_cursor = Some(version);
                    abort = Some(Abort::WentBackwards(went_backwards(version, cursor)));
                    break;
                }
            }
        }

        if let Some(version) = new_cursor {
            self.cursor.follow_watch(version.to_version());
        }
        if has_progress {
            self.event_or_bookmark_received(now);
        }
        for index in older_deletions {
            batch.mark_behind_cursor(index);
        }
        if accepted > 0 {
            batch.truncate(accepted);
            watching.had_event = true;
            self.health.event(now);
            self.emit_items(watching.attempt, ItemSource::Watch, batch);
        }
        abort
    }

    /// Moves the cursor to the `version` of a bookmark, if it has one.
    fn bookmark_received(&mut self, now: Time, watching: &mut Watching, version: Version) -> Option<Abort> {
        if self.cursor.is_ahead_of(&version) {
            let fault = went_backwards(version.borrowed(), self.cursor.version().borrowed());
            self.cursor.rewind(version.clone());
            self.effects.push_back(Effect::Bookmark(version));
            return Some(Abort::WentBackwards(fault));
        }

        watching.had_bookmark = true;
        self.watch_failures.bookmark_received();
        self.event_or_bookmark_received(now);
        if !version.is_unset() {
            self.cursor.follow_watch(version.clone());
            self.effects.push_back(Effect::Bookmark(version));
        }
        None
    }

    /// Records that the watch works.
    fn event_or_bookmark_received(&mut self, now: Time) {
        self.restore_check.restart_quiet_period(now);
        self.health.mark_healthy();
        self.reset_failures();
    }

    fn abort_watching(&mut self, now: Time, watching: &Watching, abort: Abort) {
        self.cancel_watch(now, watching);
        match abort {
            Abort::Rejected(status) => self.watch_rejected(now, &status, status.retry_after),
            Abort::Unreadable(fault) => self.fail(now, Phase::Watching, fault, Delay::Step, Next::List),
            Abort::WentBackwards(fault) => {
                self.distrust_versions();
                self.fail(now, Phase::Watching, fault, Delay::Step, Next::List);
            }
        }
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

    /// Handles a watch that the server or the network has ended.
    pub(super) fn watching_end(&mut self, now: Time, watching: Watching, end: &End) {
        self.record_lifetime(now, &watching);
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
        let was_empty = !watching.had_event && !watching.had_bookmark;
        if was_empty && open_for < self.config.tuning.short_watch {
            let next = self.watch_failures.short_watch(&self.config.tuning);
            let text = format!("the watch ended after {} ms without an event", open_for.as_millis());
            self.fail(now, Phase::Watching, Fault::new(reason::SHORT_WATCH, text), delay, next);
            return;
        }
        self.watch_failures.reset_errors();
        self.reopen_paced(now);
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
        self.cancel_watch(now, &watching);
        // The connection of a long silent watch may be dead, but that of a watch after a failure has just worked.
        if !self.restore_check.follows_failure() {
            self.requests.require_new_connection();
        }
        self.begin_probe(now, attempt);
    }

    /// Replaces a watch that was silent for too long, or that the server has not ended in time.
    fn reopen_after_timeout(&mut self, now: Time, watching: &Watching, due: Time) {
        self.cancel_watch(now, watching);
        self.requests.require_new_connection();

        let tuning = &self.config.tuning;
        if watching.exchange.is_overdue(due, tuning) {
            let fault = Fault::timeout("the server to close the watch after its timeoutSeconds");
            self.report(now, Phase::Watching, fault, Some(Duration::ZERO));
        } else if self.watch_failures.silent_watch(watching.had_bookmark, tuning) {
            let fault = Fault::timeout("an event or bookmark on two consecutive watches");
            self.report(now, Phase::Watching, fault, Some(Duration::ZERO));
        }
        self.begin_watch(now);
    }

    /// Reopens the watch after the host was suspended. The server may have closed the stream long ago, and its reset
    /// may never arrive. The new watch replays the events that were missed.
    pub(super) fn watching_suspended(&mut self, now: Time, watching: &Watching) {
        self.cancel_watch(now, watching);
        self.requests.require_new_connection();
        self.reopen_paced(now);
    }

    /// Sends the next watch, but no sooner than `Tuning::pace` after the last request.
    fn reopen_paced(&mut self, now: Time) {
        let until = self.requests.last_sent_at() + self.config.tuning.pace;
        self.continue_at(now, until, Next::Watch);
    }

    fn cancel_watch(&mut self, now: Time, watching: &Watching) {
        self.effects.push_back(Effect::Cancel(watching.exchange.id));
        self.record_lifetime(now, watching);
    }

    /// Records how long a watch has lasted, however it has ended. A long watch counts as healthy even without events.
    fn record_lifetime(&mut self, now: Time, watching: &Watching) {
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
}

fn went_backwards(version: VersionRef<'_>, cursor: VersionRef<'_>) -> Fault {
    let text = format!("received version {version} after {cursor}: the server may have been restored from a backup");
    Fault::new(reason::WENT_BACKWARDS, text)
}

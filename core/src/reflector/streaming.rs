//! The state `Streaming`: a watch that first sends the whole state, followed by a bookmark as its end marker.
//!
//! ```text
//! sent ──200──► initial events ──end marker──► Watching (on the same stream)
//!   │ connection refused, 429, Retry-After: Backoff, then retry
//!   │ 410 or version too large: retry immediately, once, for the newest state
//!   │ ended before the marker: Backoff, then retry; after three tries, paged lists permanently
//!   │ version too large, although none was requested: paged lists, permanently, and first of the newest state
//!   │ no initial object for 15 s, or 400, 405, 406, 415, 422: paged lists, immediately and permanently
//!   └ anything else: a paged list immediately; the next list streams again
//! ```
//!
//! [`ListStrategy::Streaming`] never falls back to a paged list. It backs off and retries instead.

use super::backoff::{Delay, Next};
use super::cursor::Freshness;
use super::exchange::Exchange;
use super::failure::{Fault, reason};
use super::initial_events::InitialEvents;
use super::progress::Meter;
use super::stream::{Piece, StreamReader};
use super::tuning::{Tuning, why};
use super::watching::Watching;
use super::{CompleteList, Effect, End, ItemSource, ListStrategy, Phase, Reflector, State, unreadable};
use crate::object::Version;
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Control, Head, Status, Verb};
use alloc::format;
use alloc::string::ToString;
use alloc::vec;

/// A streaming list that has not reached its end marker.
pub(super) struct Streaming {
    pub(super) exchange: Exchange,
    attempt: u64,
    freshness: Freshness,
    reader: Option<StreamReader>,
    /// A paged list may take over.
    may_fall_back: bool,
    initial_events: InitialEvents,
    meter: Meter,
}

impl Streaming {
    pub(super) fn deadline(&self, tuning: &Tuning) -> Option<Deadline> {
        let exchange = self.exchange.deadline(tuning, Some(tuning.list_silence))?;
        let stall = Deadline { at: self.exchange.last_object + tuning.streaming_stall, why: why::SILENCE };
        Deadline::sooner(Some(exchange), self.can_stall().then_some(stall))
    }

    fn can_stall(&self) -> bool {
        self.may_fall_back && self.exchange.is_open()
    }

    /// Whether a stream that ends at `now` had already run out of objects. Retrying it would take longer than the stall
    /// timeout allows.
    fn ended_idle(&self, now: Time, tuning: &Tuning) -> bool {
        self.can_stall() && now.since(self.exchange.last_object) >= tuning.streaming_stall / 5
    }

    /// True if the stream has stopped where a proxy's buffer would stop it: before the first object, or inside one.
    fn looks_buffered(&self) -> bool {
        self.meter.objects() == 0 || self.reader.as_ref().is_some_and(StreamReader::is_inside_frame)
    }
}

impl Reflector {
    /// True if the next list is a streaming one.
    pub(super) fn streams(&self) -> bool {
        match self.config.strategy {
            ListStrategy::Auto => self.fallbacks.may_stream() && !self.presence.is_absent(),
            ListStrategy::Streaming => true,
            ListStrategy::Paged => false,
        }
    }

    /// Sends the request for a streaming list.
    pub(super) fn begin_stream(&mut self, now: Time) {
        let freshness = self.freshness();
        let version = match &freshness {
            // A consistent streaming list costs the server nothing extra, so a stale one is never requested.
            Freshness::Any | Freshness::Latest => "".into(),
            Freshness::CachedSince(version) | Freshness::NotOlder(version) => version.to_string(),
        };
        let attempt = self.next_attempt();
        self.catch_up.list_sent(attempt, &freshness);
        let timeout = self.watch_timeout();
        let query = vec![
            ("watch", "true".into()),
            ("allowWatchBookmarks", "true".into()),
            ("sendInitialEvents", "true".into()),
            ("resourceVersionMatch", "NotOlderThan".into()),
            ("resourceVersion", version),
            ("timeoutSeconds", timeout.to_string()),
        ];
        let id = self.send(now, Verb::Watch, query);
        // Use the header timeout of a list, because the server waits until its watch cache is fresh enough.
        let ends_at = now + Duration::from_secs(timeout);
        let exchange = Exchange::new(id, now, self.config.tuning.list_head).ending(ends_at);
        let may_fall_back = self.config.strategy == ListStrategy::Auto;
        let streaming = Streaming {
            exchange,
            attempt,
            freshness,
            reader: None,
            may_fall_back,
            initial_events: InitialEvents::default(),
            meter: Meter::new(now),
        };
        self.enter(Phase::Streaming, State::Streaming(streaming));
    }

    pub(super) fn streaming_head(&mut self, now: Time, mut streaming: Streaming, head: &Head) {
        match streaming.exchange.head(now, head) {
            Some(Ok(body)) => {
                streaming.reader = Some(StreamReader::new(body, self.accept.watch_parser(head, self.config.limits)));
                self.state = State::Streaming(streaming);
            }
            Some(Err(error)) => {
                self.effects.push_back(Effect::Cancel(streaming.exchange.id));
                self.fall_back(now, Fault::wire(&error), Delay::Step);
            }
            None => self.state = State::Streaming(streaming),
        }
    }

    pub(super) fn streaming_body(&mut self, now: Time, mut streaming: Streaming, bytes: &mut &[u8]) -> bool {
        let Some(reader) = streaming.reader.as_mut() else {
            self.state = State::Streaming(streaming);
            return false;
        };
        let (pieces, more) = reader.feed(bytes);
        self.streaming_pieces(now, streaming, pieces.into_iter());
        more
    }

    /// Handles the parsed frames of a streaming list. Those after the end marker go to the watch.
    fn streaming_pieces(&mut self, now: Time, mut streaming: Streaming, mut pieces: impl Iterator<Item = Piece>) {
        while let Some(piece) = pieces.next() {
            match piece {
                Piece::Events(batch) => {
                    if let Some(fault) = batch.iter().find_map(|item| unreadable(&item, &self.config.resource)) {
                        self.abort_streaming(now, &streaming, fault);
                        return;
                    }
                    if streaming.initial_events.is_progress(&batch) {
                        streaming.exchange.last_object = now;
                    }
                    self.report_progress(streaming.attempt, streaming.meter.count(now, &batch));
                    self.emit_items(streaming.attempt, ItemSource::List, batch);
                }
                Piece::Control(Control::Bookmark { version, initial_events_end: true }) => {
                    if let Some(watching) = self.end_marker_received(now, streaming, version) {
                        self.watching_pieces(now, watching, pieces);
                    }
                    return;
                }
                // An ordinary bookmark does not mean that the list is complete.
                Piece::Control(Control::Bookmark { .. }) => {}
                Piece::Control(Control::Error(status)) => {
                    self.effects.push_back(Effect::Cancel(streaming.exchange.id));
                    let retry_after = status.retry_after;
                    self.streaming_rejected(
                        now,
                        &streaming,
                        &status,
                        retry_after.map_or(Delay::Step, Delay::RetryAfter),
                    );
                    return;
                }
                Piece::Control(Control::Unknown { event_type }) => {
                    let text = format!("unknown watch event type {event_type:?}");
                    self.abort_streaming(now, &streaming, Fault::new(reason::UNDECODABLE, text));
                    return;
                }
                Piece::Broken(error) => {
                    self.abort_streaming(now, &streaming, Fault::wire(&error));
                    return;
                }
            }
        }
        self.state = State::Streaming(streaming);
    }

    /// Finishes the list at `version`, that of its end marker. Returns the watch that continues, or `None` if the list
    /// was not accepted.
    fn end_marker_received(&mut self, now: Time, streaming: Streaming, version: Version) -> Option<Watching> {
        if version.is_unset() {
            let text = "the end marker of the streaming list has no metadata.resourceVersion to watch from";
            self.abort_streaming(now, &streaming, Fault::new(reason::UNDECODABLE, text));
            return None;
        }
        let is_older = self.cursor.is_ahead_of(&version);
        if is_older && !self.accept_older(now, &version, &streaming.freshness, Phase::Streaming) {
            self.effects.push_back(Effect::Cancel(streaming.exchange.id));
            self.discard();
            self.begin_stream(now);
            return None;
        }
        self.catch_up.listed(streaming.meter.bytes());
        self.presence.listed(streaming.meter.objects());
        self.cursor.list_received(&streaming.freshness, &version);
        self.restore_check.restart_quiet_period(now);
        self.repeats.forget(Phase::Streaming);
        self.watch_opened();
        self.fallbacks.stream_completed();
        self.cursor.follow_list(version.clone());
        if is_older {
            self.cursor.rollback_found(streaming.attempt);
        }
        let rolled_back = !self.cursor.is_trusted();
        self.effects.push_back(Effect::Finish(CompleteList {
            attempt: streaming.attempt,
            phase: Phase::Streaming,
            version,
            rolled_back,
        }));
        let Streaming { exchange, attempt, reader, .. } = streaming;
        let listed_for = now.since(exchange.opened_at);
        let reader = reader.expect("the reader produced the end marker");
        Some(Watching::new(exchange, attempt, reader).after_list(listed_for))
    }

    /// Handles a streaming list whose response has ended before the end marker.
    pub(super) fn streaming_end(&mut self, now: Time, streaming: Streaming, end: &End) {
        if let Some((status, retry_after)) = streaming.exchange.failure() {
            self.streaming_rejected(now, &streaming, &status, retry_after.map_or(Delay::Step, Delay::RetryAfter));
            return;
        }
        let open = streaming.exchange.is_open();
        let delay = streaming.exchange.delay_after_loss(now, &self.config.tuning);
        match end {
            End::Closed if streaming.ended_idle(now, &self.config.tuning) => self.stalled(now),
            End::Unsent { reason, message } => {
                self.discard();
                self.fail(now, Phase::Streaming, Fault::new(reason, message), Delay::Step, Next::List);
            }
            End::Refused(text) => {
                self.discard();
                self.fail(now, Phase::Streaming, Fault::new(reason::REFUSED, text), Delay::Refused, Next::List);
            }
            End::Broken(text) if open => self.end_marker_missing(now, Fault::new(reason::RESET, text), delay),
            End::Broken(text) => self.fall_back(now, Fault::new(reason::RESET, text), delay),
            End::Closed if open => {
                let text = format!(
                    "the streaming list ended without its end marker (try {} of {})",
                    self.fallbacks.interrupted_streams() + 1,
                    self.config.tuning.streaming_tries
                );
                self.end_marker_missing(now, Fault::new(reason::NO_END_MARKER, text), delay);
            }
            End::Closed => {
                let text = "the connection ended before the response headers";
                self.fall_back(now, Fault::new(reason::RESET, text), delay);
            }
        }
    }

    pub(super) fn streaming_timed_out(&mut self, now: Time, streaming: Streaming) {
        self.effects.push_back(Effect::Cancel(streaming.exchange.id));
        if let Some((status, retry_after)) = streaming.exchange.failure() {
            self.streaming_rejected(now, &streaming, &status, retry_after.map_or(Delay::Step, Delay::RetryAfter));
        } else if streaming.can_stall() {
            // The cause may also be a dead connection.
            self.requests.require_new_connection();
            self.fallbacks.suspect_buffering(streaming.looks_buffered());
            self.stalled(now);
        } else {
            let open = streaming.exchange.is_open();
            let what = if open { "the end marker of a streaming list" } else { "the response to a streaming list" };
            self.end_marker_missing(
                now,
                streaming.exchange.stream_timeout(what),
                streaming.exchange.delay_after_loss(now, &self.config.tuning),
            );
        }
    }

    /// Handles an error response to a streaming list, by retrying it or falling back to a paged list.
    fn streaming_rejected(&mut self, now: Time, streaming: &Streaming, status: &Status, delay: Delay) {
        if self.may_be_absent(status) {
            self.discard();
            if streaming.may_fall_back {
                self.begin_pages(now)
            } else {
                self.begin_check(now)
            }
            return;
        }
        let fault = Fault::status(status);
        if status.is_expired() || status.is_too_large_version() {
            let tried_latest = streaming.freshness == Freshness::Latest || self.cursor.version().is_unset();
            if tried_latest && status.is_too_large_version() && streaming.may_fall_back {
                // The store reports its progress too late for the server's watch cache. A consistent paged list
                // then reads the store, whereas one at version 0 would come from that stale cache.
                self.fallbacks.disable_streaming();
                self.cursor.require_latest();
                self.discard();
                let delay = if matches!(delay, Delay::RetryAfter(_)) { delay } else { Delay::None };
                self.fail(now, Phase::Streaming, fault.routine(), delay, Next::List);
                return;
            }
            self.cursor.require_latest();
            self.discard();
            let delay = if tried_latest { delay } else { Delay::None };
            self.fail(now, Phase::Streaming, fault, delay, Next::List);
            return;
        }
        // These codes mean that the server does not support streaming lists, so a retry would not help.
        if matches!(status.code, 400 | 405 | 406 | 415 | 422) {
            self.fallbacks.disable_streaming();
        }
        if status.code == 405 {
            self.fallbacks.watch_not_allowed();
        }
        // Do not send an immediate paged list to a server that is overloaded or sent `Retry-After`.
        if status.code == 429 || matches!(delay, Delay::RetryAfter(_)) {
            self.discard();
            self.fail(now, Phase::Streaming, fault, delay, Next::List);
            return;
        }
        // A server whose store cannot stream responds with 500.
        let cannot_stream = streaming.may_fall_back && (self.fallbacks.is_streaming_disabled() || status.code == 500);
        self.fall_back(now, if cannot_stream { fault.routine() } else { fault }, delay);
    }

    /// Cancels a stream that cannot be read any further, and falls back.
    fn abort_streaming(&mut self, now: Time, streaming: &Streaming, fault: Fault) {
        self.effects.push_back(Effect::Cancel(streaming.exchange.id));
        self.fall_back(now, fault, Delay::Step);
    }

    /// Replaces this streaming list with an immediate paged one, if the strategy allows. The next list may stream
    /// again.
    fn fall_back(&mut self, now: Time, fault: Fault, delay: Delay) {
        self.discard();
        if self.config.strategy == ListStrategy::Streaming {
            self.fail(now, Phase::Streaming, fault, delay, Next::List);
            return;
        }
        self.report(now, Phase::Streaming, fault, Some(Duration::ZERO));
        self.begin_pages(now);
    }

    /// The server treats the request as an ordinary watch, as some aggregated API servers do, or a proxy drops the end
    /// marker.
    fn stalled(&mut self, now: Time) {
        self.fallbacks.disable_streaming();
        let text = "the server sent no end marker after the initial objects";
        self.fall_back(now, Fault::new(reason::NO_END_MARKER, text).routine(), Delay::Step);
    }

    /// Handles a stream that ended or timed out before its end marker.
    fn end_marker_missing(&mut self, now: Time, fault: Fault, delay: Delay) {
        self.discard();
        self.fallbacks.stream_interrupted(&self.config.tuning);
        self.fail(now, Phase::Streaming, fault, delay, Next::List);
    }
}

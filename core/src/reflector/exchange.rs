//! Tracks one request and its response, for every state that has a request in flight.
//!
//! ```text
//! sent ──connected──► waiting for the head ──200──► open ──end──►
//!                                          └─else─► failing (the body is read, bounded) ──end──►
//! ```

use super::backoff::Delay;
use super::failure::{BUFFERING_ADVICE, Fault};
use super::tuning::{Tuning, why};
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Body, Head, RequestId, Status, WireError, response_status};
use alloc::format;
use alloc::vec::Vec;

/// How much of an error response's body is kept. A `Status` is far smaller.
const ERROR_BODY: usize = 64 * 1024;

/// One request in flight, and the times that its timeouts count from.
pub(super) struct Exchange {
    pub(super) id: RequestId,
    pub(super) sent_at: Time,
    /// When the response headers arrived.
    pub(super) opened_at: Time,
    last_byte: Time,
    /// The gap before the last chunk of the body.
    pub(super) last_silence: Duration,
    /// The longest gap between two chunks of the body.
    pub(super) longest_silence: Duration,
    /// When a streaming list last delivered an initial object; at first, when the headers arrived.
    pub(super) last_object: Time,
    stage: ResponseStage,
    head_timeout: Duration,
    /// When the server should end the body, if the request had `timeoutSeconds`.
    ends_at: Option<Time>,
    /// When the body was paused, if it is.
    paused_at: Option<Time>,
    /// The wall clock when the headers arrived, if known.
    unix: Option<Duration>,
}

/// How far the response has come.
enum ResponseStage {
    Connecting,
    AwaitingHead,
    Open,
    /// An error response. `text` is its decompressed body so far.
    Failing {
        head: Head,
        body: Option<Body>,
        text: Vec<u8>,
    },
}

impl Exchange {
    pub(super) fn new(id: RequestId, now: Time, head_timeout: Duration) -> Self {
        Exchange {
            id,
            sent_at: now,
            opened_at: now,
            last_byte: now,
            last_silence: Duration::ZERO,
            longest_silence: Duration::ZERO,
            last_object: now,
            stage: ResponseStage::Connecting,
            head_timeout,
            ends_at: None,
            paused_at: None,
            unix: None,
        }
    }

    /// Records that the request's `timeoutSeconds` expires at `ends_at`.
    pub(super) fn ending(mut self, ends_at: Time) -> Self {
        self.ends_at = Some(ends_at);
        self
    }

    pub(super) fn connected(&mut self) {
        if matches!(self.stage, ResponseStage::Connecting) {
            self.stage = ResponseStage::AwaitingHead;
        }
    }

    /// Records the wall clock, to interpret a `Retry-After` date in a response without a `Date` header.
    pub(super) fn set_wall_clock(&mut self, unix: Option<Duration>) {
        self.unix = unix;
    }

    /// Handles the response headers. Returns the body's decoder if the status is 200.
    pub(super) fn head(&mut self, now: Time, head: &Head) -> Option<Result<Body, WireError>> {
        self.opened_at = now;
        self.last_object = now;
        self.last_byte = now;
        if head.status == 200 {
            self.stage = ResponseStage::Open;
            return Some(Body::new(head.content_encoding.as_deref()));
        }
        let body = Body::new(head.content_encoding.as_deref()).ok();
        self.stage = ResponseStage::Failing { head: head.clone(), body, text: Vec::new() };
        None
    }

    /// Records that a chunk arrived, and buffers it if the response is an error. Returns true if the caller must parse
    /// it.
    pub(super) fn body(&mut self, now: Time, bytes: &[u8]) -> bool {
        self.last_silence = self.silence(now);
        self.longest_silence = self.longest_silence.max(self.last_silence);
        self.last_byte = now;
        match &mut self.stage {
            ResponseStage::Open => true,
            ResponseStage::Failing { body, text, .. } => {
                append_error_text(body, text, bytes);
                false
            }
            ResponseStage::Connecting | ResponseStage::AwaitingHead => false,
        }
    }

    /// Returns the `Status` and the `Retry-After` delay, if the response is an error.
    pub(super) fn failure(&self) -> Option<(Status, Option<Duration>)> {
        let ResponseStage::Failing { head, text, .. } = &self.stage else { return None };
        // Redirects and 2xx codes other than 200 are not part of the protocol, so they are errors too.
        let status = response_status(head.status, text);
        let retry_after = head.retry_after_at(self.unix).or(status.retry_after);
        Some((status, retry_after))
    }

    /// The backoff for a connection that broke or timed out at `now`.
    ///
    /// A proxy without a backend accepts a connection and closes it, and a host that is down does not respond at all.
    /// Both cost the server as little as a refused connection. A request that was pending for longer may have reached it.
    pub(super) fn delay_after_loss(&self, now: Time, tuning: &Tuning) -> Delay {
        match self.stage {
            ResponseStage::Connecting => Delay::Refused,
            ResponseStage::AwaitingHead if now.since(self.sent_at) < tuning.short_watch => Delay::Refused,
            ResponseStage::AwaitingHead | ResponseStage::Open | ResponseStage::Failing { .. } => Delay::Step,
        }
    }

    /// The time since the last chunk, without any pause.
    pub(super) fn silence(&self, now: Time) -> Duration {
        self.paused_at.unwrap_or(now).since(self.last_byte)
    }

    /// The fault of a watch or streaming list that has timed out waiting for `what`.
    pub(super) fn stream_timeout(&self, what: &str) -> Fault {
        match self.stage {
            ResponseStage::AwaitingHead | ResponseStage::Open => Fault::timeout(&format!("{what}; {BUFFERING_ADVICE}")),
            ResponseStage::Connecting | ResponseStage::Failing { .. } => Fault::timeout(what),
        }
    }

    pub(super) fn is_connected(&self) -> bool {
        !matches!(self.stage, ResponseStage::Connecting)
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(self.stage, ResponseStage::Open)
    }

    /// Returns true until the response headers have arrived.
    pub(super) fn awaits_head(&self) -> bool {
        matches!(self.stage, ResponseStage::Connecting | ResponseStage::AwaitingHead)
    }

    pub(super) fn is_paused(&self) -> bool {
        self.paused_at.is_some()
    }

    pub(super) fn pause(&mut self, now: Time) {
        self.paused_at.get_or_insert(now);
    }

    /// Resumes reading, and extends the timeouts by the time spent paused. Returns when the pause began, if there was
    /// one.
    pub(super) fn resume(&mut self, now: Time) -> Option<Time> {
        let from = self.paused_at.take()?;
        self.last_byte = self.last_byte + now.since(self.last_byte.max(from));
        self.last_object = self.last_object + now.since(self.last_object.max(from));
        self.opened_at = self.opened_at + now.since(from);
        self.ends_at = self.ends_at.map(|at| at + now.since(from));
        Some(from)
    }

    /// True if the server should have ended the body, and did not.
    pub(super) fn is_overdue(&self, now: Time, tuning: &Tuning) -> bool {
        self.ends_at.is_some_and(|at| now >= at + tuning.watch_grace)
    }

    /// Returns the timeout of the current stage. `silence` is the longest gap allowed in an open body.
    pub(super) fn deadline(&self, tuning: &Tuning, silence: Option<Duration>) -> Option<Deadline> {
        if self.paused_at.is_some() {
            return None;
        }
        match self.stage {
            ResponseStage::Connecting => Some(Deadline { at: self.sent_at + tuning.connect, why: why::CONNECTING }),
            ResponseStage::AwaitingHead => Some(Deadline { at: self.sent_at + self.head_timeout, why: why::HEAD }),
            ResponseStage::Open => {
                let silence = silence.map(|silence| Deadline { at: self.last_byte + silence, why: why::SILENCE });
                let end = self.ends_at.map(|at| Deadline { at: at + tuning.watch_grace, why: why::END_OF_WATCH });
                Deadline::sooner(silence, end)
            }
            ResponseStage::Failing { .. } => {
                Some(Deadline { at: self.opened_at + tuning.error_body, why: why::ERROR_BODY })
            }
        }
    }
}

/// Appends `bytes` to the text of an error response, up to [`ERROR_BODY`]. After a decompression error the rest is
/// ignored; the status code is enough to act on.
fn append_error_text(body: &mut Option<Body>, text: &mut Vec<u8>, mut bytes: &[u8]) {
    while let Some(reader) = body.as_mut().filter(|_| text.len() < ERROR_BODY) {
        match reader.pull(&mut bytes) {
            Ok(Some(plain)) => text.extend_from_slice(&plain[..plain.len().min(ERROR_BODY - text.len())]),
            Ok(None) => return,
            Err(_) => *body = None,
        }
    }
}

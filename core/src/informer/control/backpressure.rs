//! Passes each chunk of a response body to the reflector, and pauses the body while decoding or a handler is behind.

use super::Control;
use crate::informer::untyped::Action;
use crate::reflector::End;
use crate::time::Time;
use crate::wire::{Request, RequestId};
use alloc::vec::Vec;

/// Parsing of an [`Unparsed`] body waits while more work items than this are queued. The undecoded bytes alone
/// are not enough of a limit, because bookmarks take memory but do not count towards them.
const MAX_QUEUED_WORK: usize = 1024;

/// The request in flight as the driver sees it. The reflector lags behind while part of the body is unparsed.
pub(super) struct FlowControl {
    /// From [`InformerConfig::in_flight_bytes`](crate::informer::InformerConfig::in_flight_bytes).
    max_undecoded_bytes: usize,
    /// The request that the driver has in flight.
    sent: Option<RequestId>,
    paused: Option<RequestId>,
    unparsed: Option<Unparsed>,
    /// A request whose response has ended for the driver while some of its body was still in `unparsed`.
    ended: Option<RequestId>,
}

impl FlowControl {
    pub(super) fn new(max_undecoded_bytes: usize) -> Self {
        FlowControl { max_undecoded_bytes, sent: None, paused: None, unparsed: None, ended: None }
    }

    pub(super) fn has_unparsed(&self) -> bool {
        self.unparsed.is_some()
    }

    pub(super) fn is_paused(&self, id: RequestId) -> bool {
        self.paused == Some(id)
    }
}

/// The rest of a response body whose parsing was interrupted. gzip can expand a chunk a thousandfold, so it is parsed
/// in steps, as the decoder makes room.
///
/// The body is paused while this exists, so `bytes` is limited to what the driver had read before the pause. It may be
/// empty while the decompressor still has output.
struct Unparsed {
    id: RequestId,
    bytes: Vec<u8>,
    /// How the response ended after these bytes, if it has.
    end: Option<End>,
}

impl Control {
    pub(super) fn send(&mut self, request: Request) {
        debug_assert_eq!(self.flow.sent, None, "at most one request is in flight");
        self.flow.sent = Some(request.id);
        self.flow.paused = None;
        self.stats.requests += 1;
        self.outputs.push_back(Action::Send(request));
    }

    pub(super) fn cancel(&mut self, id: RequestId) {
        self.flow.sent = None;
        if self.flow.is_paused(id) {
            self.flow.paused = None;
        }
        // The driver cannot cancel a request that has already ended for it.
        if self.flow.ended != Some(id) {
            self.outputs.push_back(Action::Cancel(id));
        }
    }

    /// Pauses the body while part of it is unparsed, a handler is full, or too many bytes await decoding. Resumes it
    /// when all of it is parsed, no handler is full, and the decoder has room.
    pub(super) fn apply_backpressure(&mut self, now: Time) {
        let Some(id) = self.reflector.reading() else { return };
        let is_blocked = self.flow.has_unparsed() || self.is_held_up();
        if self.flow.paused.is_none() && (is_blocked || self.is_decoder_behind()) {
            self.flow.paused = Some(id);
            self.reflector.pause(now, id);
            self.outputs.push_back(Action::Pause(id));
        } else if self.flow.is_paused(id) && !is_blocked && self.decoder_has_room() {
            self.flow.paused = None;
            self.reflector.resume(now, id);
            self.outputs.push_back(Action::Resume(id));
        }
    }

    fn is_decoder_behind(&self) -> bool {
        self.undecoded_bytes() > self.flow.max_undecoded_bytes
    }

    /// True at half of the limit or less, so that the body is not paused and resumed for each chunk.
    fn decoder_has_room(&self) -> bool {
        self.undecoded_bytes() <= self.flow.max_undecoded_bytes / 2
    }

    /// Parses a chunk of the body, or appends it to the unparsed bytes.
    pub(super) fn body(&mut self, now: Time, id: RequestId, mut bytes: &[u8]) {
        match &mut self.flow.unparsed {
            Some(unparsed) => unparsed.bytes.extend_from_slice(bytes),
            None => {
                let needs_room = self.reflector.body(now, id, &mut bytes);
                if needs_room {
                    self.flow.unparsed = Some(Unparsed { id, bytes: bytes.to_vec(), end: None });
                }
            }
        }
    }

    /// Passes the end of a response to the reflector, or defers it until the unparsed bytes are parsed.
    pub(super) fn end(&mut self, now: Time, id: RequestId, end: &End) {
        self.flow.sent = None;
        match &mut self.flow.unparsed {
            Some(unparsed) => {
                unparsed.end = Some(end.clone());
                self.flow.ended = Some(id);
            }
            None => self.reflector.end(now, id, end),
        }
    }

    /// Parses more of the unparsed bytes if there is room. Returns false if it made no progress.
    pub(super) fn resume_parsing(&mut self, now: Time) -> bool {
        let Some(mut unparsed) = self.flow.unparsed.take() else { return false };
        if self.reflector.in_flight() != Some(unparsed.id) {
            // The request was abandoned, so the rest of its body is discarded.
            return true;
        }
        if !self.decoder_has_room() || self.work.len() > MAX_QUEUED_WORK || self.is_held_up() {
            self.flow.unparsed = Some(unparsed);
            return false;
        }
        let mut rest = unparsed.bytes.as_slice();
        let needs_room = self.reflector.body(now, unparsed.id, &mut rest);
        let read = unparsed.bytes.len() - rest.len();
        if needs_room {
            unparsed.bytes.drain(..read);
            self.flow.unparsed = Some(unparsed);
        } else if let Some(end) = &unparsed.end {
            self.reflector.end(now, unparsed.id, end);
        }
        true
    }
}

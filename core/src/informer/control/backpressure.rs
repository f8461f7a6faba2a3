//! Pauses the response body while decoding or a handler is behind.

use super::Control;
use crate::informer::untyped::Action;
use crate::reflector::End;
use crate::time::Time;
use crate::wire::RequestId;
use alloc::vec::Vec;

/// Parsing of an [`Unparsed`] body waits while more work items than this are queued. `waiting_bytes` alone is not enough
/// of a limit, because bookmarks take memory but do not count towards it.
const MAX_QUEUED_WORK: usize = 1024;

/// The rest of a response body whose parsing was interrupted. gzip can expand a chunk a thousandfold, so it is parsed in
/// steps, as the decoder makes room.
///
/// The body is paused while this exists, so `bytes` is limited to what the driver had read before the pause. It may be
/// empty while the decompressor still has output.
pub(super) struct Unparsed {
    id: RequestId,
    bytes: Vec<u8>,
    /// How the response ended after these bytes, if it has.
    end: Option<End>,
}

impl Control {
    pub(crate) fn is_held_up(&self) -> bool {
        self.handlers.iter().any(|handler| handler.full)
    }

    /// Pauses the body while part of it is unparsed, a handler is full, or more than `max_waiting_bytes` await decoding.
    /// Resumes it when all of it is parsed, no handler is full, and at most half of that limit is left.
    pub(super) fn apply_backpressure(&mut self, now: Time) {
        let is_blocked = self.unparsed.is_some() || self.is_held_up();
        match (self.paused, self.reflector.reading()) {
            (None, Some(id)) if self.waiting_bytes > self.max_waiting_bytes || is_blocked => {
                self.paused = Some(id);
                self.reflector.pause(now, id);
                self.outputs.push_back(Action::Pause(id));
            }
            (Some(paused), Some(id))
                if paused == id && self.waiting_bytes <= self.max_waiting_bytes / 2 && !is_blocked =>
            {
                self.paused = None;
                self.reflector.resume(now, paused);
                self.outputs.push_back(Action::Resume(id));
            }
            (_, _) => {}
        }
    }

    /// Parses a chunk of the body, or appends it to the unparsed bytes.
    pub(super) fn body(&mut self, now: Time, id: RequestId, mut bytes: &[u8]) {
        match &mut self.unparsed {
            Some(unparsed) => unparsed.bytes.extend_from_slice(bytes),
            None => {
                let needs_room = self.reflector.body(now, id, &mut bytes);
                if needs_room {
                    self.unparsed = Some(Unparsed { id, bytes: bytes.to_vec(), end: None });
                }
            }
        }
    }

    /// Passes the end of a response to the reflector, or defers it until the unparsed bytes are parsed.
    pub(super) fn end(&mut self, now: Time, id: RequestId, end: &End) {
        self.sent = None;
        match &mut self.unparsed {
            Some(unparsed) => {
                unparsed.end = Some(end.clone());
                self.ended = Some(id);
            }
            None => self.reflector.end(now, id, end),
        }
    }

    /// Parses more of the unparsed bytes if there is room. Returns false if it made no progress.
    pub(super) fn resume_parsing(&mut self, now: Time) -> bool {
        let Some(mut unparsed) = self.unparsed.take() else { return false };
        if self.reflector.in_flight() != Some(unparsed.id) {
            // The request was abandoned, so the rest of its body is discarded.
            return true;
        }
        if self.waiting_bytes > self.max_waiting_bytes / 2 || self.work.len() > MAX_QUEUED_WORK || self.is_held_up() {
            self.unparsed = Some(unparsed);
            return false;
        }
        let mut rest = unparsed.bytes.as_slice();
        let needs_room = self.reflector.body(now, unparsed.id, &mut rest);
        let read = unparsed.bytes.len() - rest.len();
        if needs_room {
            unparsed.bytes.drain(..read);
            self.unparsed = Some(unparsed);
        } else if let Some(end) = &unparsed.end {
            self.reflector.end(now, unparsed.id, end);
        }
        true
    }
}

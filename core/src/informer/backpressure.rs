//! Pauses the response body while decoding or a handler is behind.

use super::Informer;
use super::io::Output;
use crate::reflector::End;
use crate::time::Time;
use crate::wire::RequestId;
use alloc::vec::Vec;

/// A held body is not read further while more work items than this are queued. Bookmarks take memory but do not count
/// towards `waiting_bytes`.
const MAX_QUEUED_WORK: usize = 1024;

/// Received bytes of the response body that are not parsed yet, because gzip can expand them a thousandfold.
///
/// The body is paused while there are any, so they are limited to what the driver had read before the pause.
pub(super) struct Held {
    id: RequestId,
    bytes: Vec<u8>,
    /// How the response ended after these bytes, if it has.
    end: Option<End>,
}

impl<T> Informer<T> {
    /// Returns true while a handler is full ([`Input::Backlog`](super::Input::Backlog)). Nothing is committed then, and
    /// nothing may be fed.
    pub fn is_held_up(&self) -> bool {
        self.handlers.iter().any(|handler| handler.full)
    }

    /// Pauses the body while bytes are held, a handler is full, or more than `in_flight_bytes` await decoding. Resumes
    /// it when none are held, no handler is full, and at most half of that is left.
    pub(super) fn apply_backpressure(&mut self, now: Time) {
        let is_blocked = self.held.is_some() || self.is_held_up();
        match (self.paused, self.reflector.reading()) {
            (None, Some(id)) if self.waiting_bytes > self.in_flight_bytes || is_blocked => {
                self.paused = Some(id);
                self.reflector.pause(now, id);
                self.outputs.push_back(Output::Pause(id));
            }
            (Some(paused), Some(id))
                if paused == id && self.waiting_bytes <= self.in_flight_bytes / 2 && !is_blocked =>
            {
                self.paused = None;
                self.reflector.resume(now, paused);
                self.outputs.push_back(Output::Resume(id));
            }
            (_, _) => {}
        }
    }

    /// Parses a chunk of the body, or appends it to the held bytes.
    pub(super) fn body(&mut self, now: Time, id: RequestId, mut bytes: &[u8]) {
        match &mut self.held {
            Some(held) => held.bytes.extend_from_slice(bytes),
            None => {
                if self.reflector.body(now, id, &mut bytes) {
                    self.held = Some(Held { id, bytes: bytes.to_vec(), end: None });
                }
            }
        }
    }

    /// Passes the end of a response to the reflector, or defers it until the held bytes are parsed.
    pub(super) fn end(&mut self, now: Time, id: RequestId, end: &End) {
        self.sent = None;
        match &mut self.held {
            Some(held) => {
                held.end = Some(end.clone());
                self.ended = Some(id);
            }
            None => self.reflector.end(now, id, end),
        }
    }

    /// Parses more of the held bytes if there is room. Returns false if it made no progress.
    pub(super) fn read_held(&mut self, now: Time) -> bool {
        let Some(mut held) = self.held.take() else { return false };
        if self.reflector.in_flight() != Some(held.id) {
            return true;
        }
        if self.waiting_bytes > self.in_flight_bytes / 2 || self.work.len() > MAX_QUEUED_WORK || self.is_held_up() {
            self.held = Some(held);
            return false;
        }
        let mut rest = held.bytes.as_slice();
        let more = self.reflector.body(now, held.id, &mut rest);
        let read = held.bytes.len() - rest.len();
        if more {
            held.bytes.drain(..read);
            self.held = Some(held);
        } else if let Some(end) = &held.end {
            self.reflector.end(now, held.id, end);
        }
        true
    }
}

//! Pauses the response body while decoding or a handler is behind.

use super::Informer;
use super::io::Output;
use crate::reflector::End;
use crate::time::Time;
use crate::wire::RequestId;
use alloc::vec::Vec;

/// Steps that wait for an effect before what is held of a compressed body is left alone: bookmarks are no bytes to decode,
/// and still take room.
const WAITING_WORK: usize = 1024;

/// What was read of the body in flight and stands for more than there is room for: gzip makes a thousand bytes of one.
/// While there is some, the body is paused, so this is no more than what the driver had read by then.
pub(super) struct Held {
    id: RequestId,
    bytes: Vec<u8>,
    /// How the answer ended behind them, if it did.
    end: Option<End>,
}

impl<T> Informer<T> {
    /// True while a handler is full ([`Input::Backlog`](super::Input::Backlog)): nothing is committed then, and nothing is to be fed.
    pub fn is_held_up(&self) -> bool {
        self.handlers.iter().any(|handler| handler.full)
    }

    /// Pauses the body while too much waits to be decoded, and goes on at half of that; and while a handler is full.
    pub(super) fn flow(&mut self, now: Time) {
        let held_up = self.held.is_some() || self.is_held_up();
        match (self.paused, self.reflector.reading()) {
            (None, Some(id)) if self.waiting_bytes > self.in_flight_bytes || held_up => {
                self.paused = Some(id);
                self.reflector.pause(now, id);
                self.outputs.push_back(Output::Pause(id));
            }
            (Some(paused), Some(id)) if paused == id && self.waiting_bytes <= self.in_flight_bytes / 2 && !held_up => {
                self.paused = None;
                self.reflector.resume(now, paused);
                self.outputs.push_back(Output::Resume(id));
            }
            (_, _) => {}
        }
    }

    /// Reads a part of a body, or keeps it behind what is held already.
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

    /// The answer is over, as soon as all of its body is read.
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

    /// Goes on reading what is held, if there is room for what it stands for. False if there is nothing to do.
    pub(super) fn read_held(&mut self, now: Time) -> bool {
        let Some(mut held) = self.held.take() else { return false };
        if self.reflector.in_flight() != Some(held.id) {
            return true;
        }
        if self.waiting_bytes > self.in_flight_bytes / 2 || self.work.len() > WAITING_WORK || self.is_held_up() {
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

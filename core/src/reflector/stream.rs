//! Parses a watch body into batches of events and single control frames, in order.

use crate::wire::{Body, Control, Progress, RawBatch, WatchParser, WireError};
use smallvec::SmallVec;

/// How many decompressed bytes one `feed` produces before it returns, so that backpressure can apply. gzip can expand a
/// thousandfold, so one read of 64 KiB may hold 64 MiB.
pub(super) const MAX_BYTES_PER_FEED: usize = 256 * 1024;

/// The decompressor and the frame parser of one watch body.
pub(super) struct StreamReader {
    body: Body,
    frames: WatchParser,
}

/// A parsed part of a watch body.
pub(super) enum Piece {
    Events(RawBatch),
    Control(Control),
    Broken(WireError),
}

/// The pieces of one chunk. Usually that is one batch of events, or one bookmark.
type Pieces = SmallVec<Piece, 2>;

impl StreamReader {
    pub(super) fn new(body: Body, frames: WatchParser) -> Self {
        StreamReader { body, frames }
    }

    /// True if the bytes so far end inside a frame.
    pub(super) fn is_inside_frame(&self) -> bool {
        self.frames.is_inside_frame()
    }

    /// Consumes a prefix of `bytes`, up to about [`MAX_BYTES_PER_FEED`] after decompression. Returns the complete
    /// pieces, and whether more may be decoded without new input. A [`Piece::Broken`] is always last.
    pub(super) fn feed(&mut self, bytes: &mut &[u8]) -> (Pieces, bool) {
        let mut pieces = Pieces::new();
        let mut events = RawBatch::new();
        let outcome = self.parse(bytes, &mut events, &mut pieces);
        flush(&mut events, &mut pieces);
        match outcome {
            Ok(more) => (pieces, more),
            Err(error) => {
                pieces.push(Piece::Broken(error));
                (pieces, false)
            }
        }
    }

    /// Does the work of [`feed`](Self::feed), but leaves the events after the last control frame in `events`.
    fn parse(&mut self, bytes: &mut &[u8], events: &mut RawBatch, pieces: &mut Pieces) -> Result<bool, WireError> {
        let mut produced = 0;
        while produced < MAX_BYTES_PER_FEED {
            let Some(mut plain) = self.body.pull(bytes)? else { return Ok(false) };
            produced += plain.len();
            events.reserve(plain.len());
            while !plain.is_empty() {
                // `feed` appends objects to `events`. It returns early only at a control frame, such as a bookmark.
                let Progress::Control { consumed, control } = self.frames.feed(plain, events)? else { break };
                flush(events, pieces);
                pieces.push(Piece::Control(control));
                plain = &plain[consumed..];
            }
        }
        Ok(self.body.may_have_more(bytes))
    }
}

/// Moves the events so far, if any, into a piece of their own.
fn flush(events: &mut RawBatch, pieces: &mut Pieces) {
    if !events.is_empty() {
        pieces.push(Piece::Events(core::mem::take(events)));
    }
}

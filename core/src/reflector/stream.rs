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

impl StreamReader {
    pub(super) fn new(body: Body, frames: WatchParser) -> Self {
        StreamReader { body, frames }
    }

    pub(super) fn body(&self) -> &Body {
        &self.body
    }

    /// True if the bytes so far end inside a frame.
    pub(super) fn is_inside_frame(&self) -> bool {
        self.frames.is_inside_frame()
    }

    /// Consumes a prefix of `bytes`, up to about [`MAX_BYTES_PER_FEED`] after decompression. Returns the complete
    /// pieces, and whether more may be decoded without new input. A [`Piece::Broken`] is always last.
    pub(super) fn feed(&mut self, bytes: &mut &[u8]) -> (SmallVec<[Piece; 2]>, bool) {
        let mut pieces = SmallVec::new();
        let mut batch = RawBatch::new();
        let flush = |batch: &mut RawBatch, pieces: &mut SmallVec<[Piece; 2]>| {
            if !batch.is_empty() {
                pieces.push(Piece::Events(core::mem::take(batch)));
            }
        };
        let mut produced = 0;
        while produced < MAX_BYTES_PER_FEED {
            let mut plain = match self.body.pull(bytes) {
                Ok(Some(plain)) => plain,
                Ok(None) => {
                    flush(&mut batch, &mut pieces);
                    return (pieces, false);
                }
                Err(error) => {
                    flush(&mut batch, &mut pieces);
                    pieces.push(Piece::Broken(error));
                    return (pieces, false);
                }
            };
            produced += plain.len();
            batch.reserve(plain.len());
            while !plain.is_empty() {
                match self.frames.feed(plain, &mut batch) {
                    Ok(Progress::All) => break,
                    Ok(Progress::Control { consumed, control }) => {
                        flush(&mut batch, &mut pieces);
                        pieces.push(Piece::Control(control));
                        plain = &plain[consumed..];
                    }
                    Err(error) => {
                        flush(&mut batch, &mut pieces);
                        pieces.push(Piece::Broken(error));
                        return (pieces, false);
                    }
                }
            }
        }
        flush(&mut batch, &mut pieces);
        (pieces, self.body.may_have_more(bytes))
    }
}

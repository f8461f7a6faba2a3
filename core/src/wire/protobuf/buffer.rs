//! Collects a value of known length from chunks.

use alloc::borrow::Cow;
use alloc::vec::Vec;

/// The part of a value that has arrived so far.
#[derive(Default)]
pub(super) struct Buffer(Vec<u8>);

impl Buffer {
    /// Takes bytes from the front of `input`, and returns the value once it has `length` bytes. Only a value that spans
    /// chunks is copied. The caller has checked `length` against the limit.
    pub(super) fn take<'a>(&mut self, length: usize, input: &mut &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let missing = length - self.0.len();
        let (part, rest) = input.split_at(missing.min(input.len()));
        *input = rest;
        if part.len() == length {
            return Some(Cow::Borrowed(part));
        }
        if !part.is_empty() {
            self.0.reserve_exact(missing);
            self.0.extend_from_slice(part);
        }
        (part.len() == missing).then(|| Cow::Owned(core::mem::take(&mut self.0)))
    }
}

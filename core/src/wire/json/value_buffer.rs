//! [`ValueBuffer`] assembles a JSON value that arrives in chunks into one contiguous slice.
//!
//! A value within one chunk is borrowed from it. Only a value that spans chunks is copied, and only up to its end.
//! Lists read their members and items this way, and watches their frames.

use super::scan::{Marks, ScanError, Scanner, Shape};
use crate::wire::error::WireError;
use crate::wire::limits::Limits;
use alloc::vec::Vec;

/// The most bytes copied at a time to complete a split value, which limits needless copying past its end.
const STEP: usize = 4096;

/// The largest buffer that results from doubling. It is smaller than an adapter's read buffer.
const MAX_DOUBLED: usize = 32 << 10;

/// The largest buffer that is kept for the next value.
const MAX_RETAINED: usize = 256 << 10;

/// Reads consecutive values. The caller handles the bytes between them.
#[derive(Debug)]
pub(crate) struct ValueBuffer {
    scanner: Option<Scanner>,
    /// The received part of a split value. If `scanner` is `None`, it may still hold the previous value.
    partial: Vec<u8>,
    /// Position of the value in the body.
    start: u64,
}

/// A complete value and the positions of its fields.
#[derive(Debug)]
pub(crate) struct Value<'a> {
    pub(crate) json: Json<'a>,
    pub(crate) marks: Marks,
    /// Position of its first byte in the body.
    pub(crate) start: u64,
}

/// The bytes of a value.
#[derive(Debug)]
pub(crate) enum Json<'a> {
    /// The value was within one chunk.
    Borrowed(&'a [u8]),
    /// The value spanned chunks and fills this buffer. The caller may take the buffer instead of copying a long value.
    Buffered(&'a mut Vec<u8>),
}

impl core::ops::Deref for Json<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Json::Borrowed(bytes) => bytes,
            Json::Buffered(buffer) => buffer,
        }
    }
}

impl ValueBuffer {
    pub(crate) fn new() -> Self {
        ValueBuffer { scanner: None, partial: Vec::new(), start: 0 }
    }

    /// True if a part of a value has been read.
    pub(crate) fn is_partial(&self) -> bool {
        self.scanner.is_some()
    }

    /// Continues reading at `bytes[*at]`, which is byte `offset + *at` of the body, and advances `at`. Returns `None`
    /// if the value extends beyond `bytes`.
    pub(crate) fn read<'a>(
        &'a mut self,
        shape: Shape,
        bytes: &'a [u8],
        at: &mut usize,
        offset: u64,
        limits: Limits,
    ) -> Result<Option<Value<'a>>, WireError> {
        if self.is_partial() {
            self.continue_value(bytes, at, limits)
        } else {
            self.start = offset + *at as u64;
            self.begin_value(shape, bytes, at, limits)
        }
    }

    /// Scans a new value where it is, and copies it only if the chunk ends first.
    fn begin_value<'a>(
        &mut self,
        shape: Shape,
        bytes: &'a [u8],
        at: &mut usize,
        limits: Limits,
    ) -> Result<Option<Value<'a>>, WireError> {
        self.partial.clear();
        if self.partial.capacity() > MAX_RETAINED {
            self.partial = Vec::new();
        }

        let limit = limits.bytes();
        let mut scanner = Scanner::new(shape, limits.depth);
        let rest = bytes.get(*at..).unwrap_or(&[]);
        let allowed = &rest[..rest.len().min(limit)];
        if let Some(end) = scanner.scan(allowed).map_err(|error| wire_error(error, self.start, limits))? {
            *at += end;
            let json = Json::Borrowed(&allowed[..end]);
            return Ok(Some(Value { json, marks: *scanner.marks(), start: self.start }));
        }
        if rest.len() > limit {
            return Err(WireError::TooLarge { limit });
        }

        self.partial.extend_from_slice(rest);
        self.scanner = Some(scanner);
        *at = bytes.len();
        Ok(None)
    }

    /// Appends to a value that an earlier chunk has begun, in steps, until the scanner finds its end.
    fn continue_value(&mut self, bytes: &[u8], at: &mut usize, limits: Limits) -> Result<Option<Value<'_>>, WireError> {
        let scanner = self.scanner.as_mut().expect("a value is partial");
        let limit = limits.bytes();
        while *at < bytes.len() {
            let before = self.partial.len();
            let step = STEP.min(bytes.len() - *at).min(limit - before);
            if step == 0 {
                return Err(WireError::TooLarge { limit });
            }
            grow(&mut self.partial, step, limit);
            self.partial.extend_from_slice(&bytes[*at..*at + step]);
            if let Some(end) = scanner.scan(&self.partial).map_err(|error| wire_error(error, self.start, limits))? {
                // `end` may precede this step's bytes, because a number only ends at the next byte that is not part of
                // it.
                *at += end.saturating_sub(before);
                self.partial.truncate(end);
                let marks = *scanner.marks();
                self.scanner = None;
                return Ok(Some(Value { json: Json::Buffered(&mut self.partial), marks, start: self.start }));
            }
            *at += step;
        }
        Ok(None)
    }

    /// Like [`read`](Self::read), but discards the value. Nothing is copied, and only its depth is limited. Returns
    /// true once it is complete.
    pub(crate) fn skip(
        &mut self,
        bytes: &[u8],
        at: &mut usize,
        offset: u64,
        limits: Limits,
    ) -> Result<bool, WireError> {
        let start = offset + *at as u64;
        let scanner = self.scanner.get_or_insert_with(|| Scanner::new(Shape::Any, limits.depth));
        let rest = bytes.get(*at..).unwrap_or(&[]);
        let end = scanner.scan(rest).map_err(|error| wire_error(error, start, limits))?;
        *at += scanner.discard_scanned();
        debug_assert!(end.is_some() || *at == bytes.len(), "an incomplete value must consume the whole chunk");
        if end.is_some() {
            self.scanner = None;
        }
        Ok(end.is_some())
    }
}

/// Makes room for `step` more bytes. The buffer doubles up to [`MAX_DOUBLED`] and then jumps to `limit`. Growing
/// briefly needs both the old and the new buffer, and this keeps the peak within the limit plus one read. The unused
/// capacity is never written, so it takes no physical memory on systems that commit pages lazily.
fn grow(partial: &mut Vec<u8>, step: usize, limit: usize) {
    let needed = partial.len() + step;
    if needed > partial.capacity() {
        let doubled = needed.max(partial.capacity() * 2);
        let wanted = if doubled <= MAX_DOUBLED { doubled.min(limit) } else { limit };
        partial.reserve_exact(wanted - partial.len());
    }
}

/// Converts a scanner error to one with a position in the body.
fn wire_error(error: ScanError, start: u64, limits: Limits) -> WireError {
    match error {
        ScanError::Unexpected { at, expected } => WireError::Malformed { at: start + at as u64, expected },
        ScanError::TooDeep => limits.too_deep(),
    }
}

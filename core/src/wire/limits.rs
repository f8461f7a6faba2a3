//! Size and depth limits for response bodies.

use super::error::WireError;

/// The default limit on a frame or item. It is five times what etcd stores, so that no valid object is rejected.
const FRAME_BYTES: usize = 16 << 20;

/// The maximum nesting depth. It equals serde_json's limit, so that anything accepted here can be decoded.
pub(crate) const DEPTH: usize = 128;

/// Bounds on one watch frame, one list item, and every other member of a list.
///
/// ```
/// use informer_core::wire::{Limits, ListDecoder, RawBatch, WireError};
///
/// let limits = Limits { frame_bytes: 16, ..Limits::default() };
/// let body = br#"{"items": [{"metadata": {"name": "a name that is too long"}}]}"#;
/// let error = ListDecoder::new(limits).feed(body, &mut RawBatch::new()).unwrap_err();
/// assert_eq!(error, WireError::TooLarge { limit: 16 });
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// The maximum size of one frame or item in bytes. The default is 16 MiB, and values above 1 GiB count as 1 GiB. A
    /// longer frame is rejected immediately. The decoder may use an eighth more while its buffer grows.
    pub frame_bytes: usize,
    /// The maximum nesting depth of an object or other list member. The default and upper bound is 128. A deeper object
    /// is quarantined without affecting the others. A lower value makes the informer use JSON.
    pub depth: usize,
}

/// The cap on `frame_bytes`, so that every offset into an item and its unescaped strings fits in 32 bits.
pub(crate) const MAX_FRAME_BYTES: usize = 1 << 30;

impl Limits {
    /// The effective size limit.
    pub(crate) fn bytes(self) -> usize {
        self.frame_bytes.min(MAX_FRAME_BYTES)
    }

    /// Checks a declared length before anything is buffered.
    pub(crate) fn check(self, length: u64) -> Result<usize, WireError> {
        let limit = self.bytes();
        usize::try_from(length).ok().filter(|length| *length <= limit).ok_or(WireError::TooLarge { limit })
    }

    /// The error for a value other than an API object that is nested too deeply.
    pub(crate) fn too_deep(self) -> WireError {
        WireError::TooDeep { limit: self.depth.min(DEPTH) }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Limits { frame_bytes: FRAME_BYTES, depth: DEPTH }
    }
}

/// How many bytes beyond one whole frame may arrive without a result. Whitespace and unknown members take far fewer.
const MAX_PADDING: usize = 16 << 20;

/// The bytes that a decoder has read since its last result. Without a limit, a body could keep it busy for ever.
#[derive(Debug, Default)]
pub(crate) struct Padding {
    bytes: usize,
    /// Where the last result has ended.
    start: u64,
}

impl Padding {
    /// Counts a chunk of `length` bytes, which has or has not completed a result.
    pub(crate) fn count(&mut self, length: usize, has_result: bool, limits: Limits) -> Result<(), WireError> {
        self.bytes = self.bytes.saturating_add(length);
        if has_result {
            self.start += core::mem::take(&mut self.bytes) as u64;
        }
        if self.bytes > limits.bytes() + MAX_PADDING {
            return Err(WireError::Malformed { at: self.start, expected: "an object, not megabytes of padding," });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::protobuf::list::List;
    use crate::wire::{Body, FrameDecoder, ListDecoder, RawBatch};

    const LIMITS: Limits = Limits { frame_bytes: 1 << 20, depth: DEPTH };

    /// Feeds `start`, and then `filler` in chunks of 1 MiB. Returns how many chunks were accepted, up to 40.
    fn accepted(start: &[u8], filler: &[u8], mut feed: impl FnMut(&[u8]) -> Result<(), WireError>) -> usize {
        feed(start).unwrap();
        let chunk = filler.repeat((1 << 20) / filler.len());
        (0..40).take_while(|_| feed(&chunk).is_ok()).count()
    }

    fn accepted_by_list(start: &[u8], filler: &[u8]) -> usize {
        let mut list = ListDecoder::new(LIMITS);
        accepted(start, filler, |bytes| list.feed(bytes, &mut RawBatch::new()))
    }

    #[test]
    fn endless_padding_fails_a_list_or_watch() {
        assert_eq!(accepted_by_list(br#"{"items":["#, b" "), 16);
        assert_eq!(accepted_by_list(br#"{"unknown":""#, b"a"), 16);

        let mut frames = FrameDecoder::new(LIMITS);
        assert_eq!(accepted(b"\n", b"\n", |bytes| frames.feed(bytes, &mut RawBatch::new()).map(drop)), 16);

        let mut protobuf = List::new(LIMITS);
        let unknown_field = [&[0x1a, 126][..], &[0; 126]].concat();
        assert_eq!(accepted(b"k8s\0", &unknown_field, |bytes| protobuf.feed(bytes, &mut RawBatch::new())), 16);

        let mut gzip = Body::new(Some("gzip")).unwrap();
        let empty_block = [0, 0, 0, 255, 255];
        assert_eq!(
            accepted(&[31, 139, 8, 0, 0, 0, 0, 0, 0, 3], &empty_block, |bytes| gzip.feed(bytes, &mut |_| Ok(()))),
            32
        );
    }

    #[test]
    fn padding_between_objects_does_not_add_up() {
        let item = [&br#"{"metadata":{"name":"a"}},"#[..], &b" ".repeat(1 << 19)].concat();
        assert_eq!(accepted_by_list(br#"{"items":["#, &item), 40);
    }
}

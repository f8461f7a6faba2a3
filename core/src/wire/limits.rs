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

//! Detects from its first bytes that a body is not JSON.
//!
//! A proxy's HTML page or a plain "404 page not found" can arrive with any status code. It is rejected at its first
//! byte, because nothing more may follow for hours. The error quotes the chunk that contained that byte.

use crate::wire::error::WireError;
use crate::wire::excerpt::excerpt;

const BYTE_ORDER_MARK: [u8; 3] = [0xef, 0xbb, 0xbf];

/// Checks the bytes before the first object of a body.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BodyStart {
    /// How many bytes of a byte order mark have been seen.
    mark: usize,
}

impl BodyStart {
    /// Looks at the first byte of `rest`. `Ok(true)` if it opens an object, `Ok(false)` if it may belong to a byte
    /// order mark.
    pub(crate) fn accept(&mut self, rest: &[u8]) -> Result<bool, WireError> {
        let first = rest.first().copied();
        if first == BYTE_ORDER_MARK.get(self.mark).copied() {
            self.mark += 1;
            return if self.mark == BYTE_ORDER_MARK.len() { Err(WireError::ByteOrderMark) } else { Ok(false) };
        }
        if self.mark == 0 && first == Some(b'{') { Ok(true) } else { Err(not_json(rest)) }
    }

    /// True if the body so far is the beginning of a byte order mark.
    pub(crate) fn is_inside_mark(self) -> bool {
        self.mark > 0
    }

    /// The error of a body that ended within a byte order mark.
    pub(crate) fn at_the_end(self) -> Option<WireError> {
        self.is_inside_mark().then_some(WireError::ByteOrderMark)
    }
}

/// The error for a body that is not a JSON object, quoting `rest`.
pub(crate) fn not_json(rest: &[u8]) -> WireError {
    WireError::NotJson { prefix: excerpt(rest) }
}

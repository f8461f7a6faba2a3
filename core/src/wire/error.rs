//! [`WireError`]: why a body could not be read.

use super::gzip::GzipError;
use super::status::Status;
use crate::escape::{Escaped, shorten};
use alloc::string::String;
use core::fmt;

/// Why a response body could not be parsed. The decoder stays failed, and returns the same error on further calls.
///
/// Positions count the bytes of the body, after decompression, from 0.
///
/// ```
/// use informer_core::wire::{Limits, ListDecoder, RawBatch};
///
/// let error = ListDecoder::new(Limits::default()).feed(b"<html>502</html>", &mut RawBatch::new()).unwrap_err();
/// assert_eq!(error.to_string(), "the body is not JSON from the Kubernetes API; it begins with \"<html>502</html>\"");
/// ```
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum WireError {
    /// The body is not a JSON object. It may be HTML, plain text or another encoding.
    NotJson {
        /// The first 200 bytes at most, with control characters escaped.
        prefix: String,
    },
    /// A byte order mark, which JSON must not have.
    ByteOrderMark,
    /// Invalid JSON or protobuf.
    Malformed {
        /// The position of the first unexpected byte.
        at: u64,
        /// What was expected there.
        expected: &'static str,
    },
    /// Well-formed JSON that is neither a watch event nor a Status.
    NotAnEvent {
        /// The start of the frame, as in [`NotJson`](WireError::NotJson).
        prefix: String,
    },
    /// The body ended prematurely.
    Truncated,
    /// A frame or an item is longer than [`Limits::frame_bytes`](super::Limits::frame_bytes).
    TooLarge {
        /// The limit, in bytes.
        limit: usize,
    },
    /// Brackets are nested deeper than [`Limits::depth`](super::Limits::depth).
    TooDeep {
        /// The limit, in brackets.
        limit: usize,
    },
    /// A successful list response contains a Status instead of a list.
    Status(Status),
    /// An API object that is not a list.
    NotAList {
        /// The body's kind; empty if it has none.
        kind: String,
    },
    /// A `content-encoding` that was not requested.
    ContentEncoding {
        /// The value of the header; at most 200 bytes.
        encoding: String,
    },
    /// A gzip body that is damaged.
    Gzip(GzipError),
}

impl fmt::Display for WireError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped::write(f, |f| self.describe(f))
    }
}

impl WireError {
    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WireError::NotJson { prefix } => {
                write!(f, "the body is not JSON from the Kubernetes API; it begins with \"{prefix}\"")
            }
            WireError::ByteOrderMark => f.write_str(
                "the body begins with a byte order mark, which JSON must not have; a proxy may have added it",
            ),
            WireError::Malformed { at, expected } => {
                write!(f, "the body is damaged: expected {expected} at byte {at}")
            }
            WireError::NotAnEvent { prefix } => {
                write!(f, "a frame is not a watch event (no \"type\" with an \"object\"); it begins with \"{prefix}\"")
            }
            WireError::Truncated => f.write_str("the body ended in the middle; the connection may have been cut"),
            WireError::TooLarge { limit } => {
                write!(f, "one object is larger than {limit} bytes; raise Limits::frame_bytes if that is legal here")
            }
            WireError::TooDeep { limit } => write!(f, "one object is nested deeper than {limit} brackets"),
            WireError::Status(status) => write!(f, "the list response is a Status: {status}"),
            WireError::NotAList { kind } if kind == "Table" => f.write_str(
                "the response is a Table, which is meant for display; request \"application/json\" without \
                 \"as=Table\"",
            ),
            WireError::NotAList { kind } if kind.is_empty() => {
                f.write_str("the body is an object without \"kind\" and \"items\", so it is not a list")
            }
            WireError::NotAList { kind } => {
                write!(f, "the body is a {:?}, not a list; does the path name one object?", shorten(kind))
            }
            WireError::ContentEncoding { encoding } => write!(
                f,
                "the content encoding {encoding:?} is not supported: only \"gzip\" and \"identity\" are, and no other was \
                 requested; a proxy may have added it"
            ),
            WireError::Gzip(error) => write!(f, "the gzip body is damaged: {error}"),
        }
    }
}

crate::debug_is_display!(WireError);

/// Has no source, because `Display` includes the Status or the [`GzipError`].
impl core::error::Error for WireError {}

impl From<GzipError> for WireError {
    fn from(error: GzipError) -> Self {
        WireError::Gzip(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn errors_name_cause_position_and_remedy() {
        let table = WireError::NotAList { kind: "Table".into() };
        assert!(table.to_string().contains("Table") && table.to_string().contains("as=Table"));
        assert_eq!(
            WireError::Malformed { at: 7, expected: "\":\"" }.to_string(),
            "the body is damaged: expected \":\" at byte 7"
        );
        assert!(WireError::TooLarge { limit: 5 }.to_string().contains("larger than 5 bytes"));
        assert!(WireError::NotAList { kind: "Pod".into() }.to_string().contains("\"Pod\""));
        assert!(WireError::NotAList { kind: "".into() }.to_string().contains("without \"kind\""));
        assert!(WireError::ContentEncoding { encoding: "br".into() }.to_string().contains("\"br\""));
    }
}

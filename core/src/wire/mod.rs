//! Builds requests and parses list and watch responses.
//!
//! All parsers are incremental: they accept chunks split anywhere and emit each item as soon as it is complete. They do
//! not panic on any input, and their memory is bounded by [`Limits`].
//!
//! ```text
//!                 ┌ Head ── status, Retry-After ──► Status (of a failure)
//! Request ─► … ─► │
//!                 └ bytes ─► Body (gzip) ─┬─ list ──► ListDecoder  ─► RawBatch of items … ListEnd
//!                                         └─ watch ─► FrameDecoder ─► RawBatch of events, Control
//! ```
//!
//! | file | holds |
//! |---|---|
//! | `request`, `percent` | requests and percent-encoding |
//! | `head`, `date` | response headers and dates |
//! | `quantity` | quantities, such as `500m` |
//! | `body`, `gzip`, `crc32` | the content encoding |
//! | `json`, `protobuf` | list and watch bodies |
//! | `accept` | the choice between them |
//! | `page_chain` | the continue tokens of one list |
//! | `batch` | undecoded objects with their identity |
//! | `status`, `error`, `excerpt`, `limits` | errors and limits |
//!
//! ```
//! use informer_core::wire::{Body, FrameDecoder, Limits, Progress, RawBatch};
//!
//! let mut body = Body::new(None).unwrap();
//! let mut frames = FrameDecoder::new(Limits::default());
//! let mut batch = RawBatch::new();
//! let bytes = br#"{"type":"ADDED","object":{"metadata":{"namespace":"web","name":"a"}}}"#;
//! body.feed(bytes, &mut |piece| {
//!     let progress = frames.feed(piece, &mut batch)?;
//!     assert_eq!(progress, Progress::All); // no bookmark, no error
//!     Ok(())
//! })
//! .unwrap();
//! assert_eq!(batch.get(0).key().unwrap().as_str(), "web/a");
//! ```

mod accept;
mod batch;
mod body;
pub(crate) mod crc32;
pub(crate) mod date;
mod error;
mod excerpt;
pub(crate) mod gzip;
mod head;
mod json;
mod limits;
pub(crate) mod page_chain;
pub(crate) mod percent;
mod protobuf;
pub(crate) mod quantity;
mod request;
pub(crate) mod status;
#[cfg(test)]
mod tests;

pub use accept::Accept;
pub(crate) use accept::{ListParser, WatchParser};
pub(crate) use batch::foreign;
pub use batch::{ItemKind, RawBatch, RawItem};
pub use body::Body;
pub use error::WireError;
pub(crate) use excerpt::{clip, excerpt};
#[cfg(test)]
pub(crate) use gzip::tests::member as gzip_member;
pub use head::Head;
pub use json::frames::{Control, FrameDecoder, Progress};
pub use json::list::{ListDecoder, ListEnd};
pub use limits::Limits;
pub(crate) use protobuf::envelope::response_status;
pub use quantity::{Quantity, QuantityError, parse_quantity};
pub use request::{Request, RequestId, Verb};
pub use status::Status;
pub(crate) use status::standard_reason;

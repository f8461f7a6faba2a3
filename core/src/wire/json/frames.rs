//! [`FrameDecoder`]: the body of a WATCH, frame by frame.
//!
//! Frames are consecutive JSON objects with optional whitespace, and chunks may split them anywhere. A frame is emitted
//! at its closing brace, without waiting for the next byte. Events are appended to a batch. A control frame stops the
//! decoder, which preserves the order: everything in the batch preceded it.
//!
//! ```
//! use informer_core::object::Version;
//! use informer_core::wire::{Control, FrameDecoder, Limits, Progress, RawBatch};
//!
//! let stream = br#"{"type":"ADDED","object":{"metadata":{"name":"a","resourceVersion":"8"}}}
//! {"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"9"}}}
//! {"type":"DELETED","object":{"metadata":{"name":"a","resourceVersion":"10"}}}
//! "#;
//! let mut decoder = FrameDecoder::new(Limits::default());
//! let mut batch = RawBatch::new();
//! let mut rest: &[u8] = stream;
//! while let Progress::Control { consumed, control } = decoder.feed(rest, &mut batch).unwrap() {
//!     assert_eq!(batch.len(), 1);
//!     assert_eq!(control, Control::Bookmark { version: Version::new("9"), initial_events_end: false });
//!     rest = &rest[consumed..];
//! }
//! assert_eq!(batch.len(), 2);
//! assert!(decoder.is_clean());
//! ```

use super::scan::{Field, Marks, Shape, is_space};
use super::sniff::{BodyStart, not_json};
use super::value_buffer::{Json, ValueBuffer};
use crate::object::Version;
use crate::wire::batch::{ItemKind, RawBatch};
use crate::wire::error::WireError;
use crate::wire::excerpt::{clip, excerpt};
use crate::wire::limits::{Limits, Padding};
use crate::wire::status::Status;
use alloc::borrow::Cow;
use alloc::string::String;
use serde_json::Value;

/// The length in bytes to which an unknown event type is truncated.
const EVENT_TYPE_BYTES: usize = 200;

/// The result of feeding bytes to a [`FrameDecoder`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[must_use = "the bytes after a control frame have not been read"]
pub enum Progress {
    /// All bytes were read.
    All,
    /// A control frame was read. To continue, feed the bytes from `consumed` on.
    Control {
        /// The number of bytes read, up to the end of the control frame.
        consumed: usize,
        /// The control frame.
        control: Control,
    },
}

/// A frame about the stream itself.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Control {
    /// The server has sent every change up to this version. The frame's object is not a member of the collection.
    Bookmark {
        /// `metadata.resourceVersion`; empty if the server sent none.
        version: Version,
        /// True if it ends the initial events of a streaming list: the annotation `k8s.io/initial-events-end` is
        /// `"true"`.
        initial_events_end: bool,
    },
    /// The server ended the stream with an error. The status is the default one if the frame had no details.
    Error(Status),
    /// An event of an unknown type. Its object is ignored.
    Unknown {
        /// The type; at most 200 bytes.
        event_type: String,
    },
}

/// Reads the body of a WATCH.
#[derive(Debug)]
pub struct FrameDecoder {
    limits: Limits,
    buffer: ValueBuffer,
    start: BodyStart,
    /// The first frame has begun, so `start` has nothing more to check.
    has_first_frame: bool,
    /// Bytes of the body before the current feed.
    offset: u64,
    padding: Padding,
    failed: Option<WireError>,
}

impl FrameDecoder {
    /// Creates a decoder for one body.
    pub fn new(limits: Limits) -> Self {
        let buffer = ValueBuffer::new();
        let start = BodyStart::default();
        FrameDecoder {
            limits,
            buffer,
            start,
            has_first_frame: false,
            offset: 0,
            padding: Padding::default(),
            failed: None,
        }
    }

    /// Parses the next chunk and appends each complete event to `out`. Stops after a control frame.
    ///
    /// # Errors
    ///
    /// If the body is not a sequence of watch frames. Earlier events have been appended, and the decoder stays failed.
    pub fn feed(&mut self, bytes: &[u8], out: &mut RawBatch) -> Result<Progress, WireError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let mut at = 0;
        let events = out.len();
        let result = self.read(bytes, &mut at, out).and_then(|control| {
            self.padding.count(at, control.is_some() || out.len() > events, self.limits)?;
            Ok(control)
        });
        self.offset += at as u64;
        match result {
            Ok(Some(control)) => Ok(Progress::Control { consumed: at, control }),
            Ok(None) => Ok(Progress::All),
            Err(error) => {
                self.failed = Some(error.clone());
                Err(error)
            }
        }
    }

    /// True if the body may end here, because no frame is incomplete.
    pub fn is_clean(&self) -> bool {
        !self.buffer.is_partial() && !self.start.is_inside_mark()
    }

    /// Parses frames from `at`, and appends their events to `out`. Stops after the first control frame, and returns it.
    fn read(&mut self, bytes: &[u8], at: &mut usize, out: &mut RawBatch) -> Result<Option<Control>, WireError> {
        while *at < bytes.len() {
            let is_in_frame = self.buffer.is_partial() || self.starts_frame(&bytes[*at..])?;
            if !is_in_frame {
                *at += 1;
                continue;
            }
            let Some(frame) = self.buffer.read(Shape::Frame, bytes, at, self.offset, self.limits)? else { break };
            if let Some(control) = handle_frame(frame.json, &frame.marks, self.limits, out)? {
                return Ok(Some(control));
            }
        }
        Ok(None)
    }

    /// Looks at the first byte of `rest`, outside any frame. Returns true if it opens one, and false to skip it.
    fn starts_frame(&mut self, rest: &[u8]) -> Result<bool, WireError> {
        if is_space(rest[0]) && !self.start.is_inside_mark() {
            return Ok(false);
        }
        if !self.has_first_frame {
            self.has_first_frame = self.start.accept(rest)?;
            return Ok(self.has_first_frame);
        }
        if rest[0] == b'{' { Ok(true) } else { Err(not_json(rest)) }
    }
}

/// Appends a frame's event to `out`, or returns it if it is a control frame.
fn handle_frame(
    frame: Json<'_>,
    marks: &Marks,
    limits: Limits,
    out: &mut RawBatch,
) -> Result<Option<Control>, WireError> {
    let not_an_event = || WireError::NotAnEvent { prefix: excerpt(&frame) };
    let event_type = marks.text(Field::Type, &frame);
    let is_event = matches!(event_type.as_deref(), Some("ADDED" | "MODIFIED" | "DELETED"));
    // An event that is too deep is quarantined later, and does not end the watch.
    if marks.is_too_deep() && !is_event {
        return Err(limits.too_deep());
    }
    let Some(event_type) = event_type else {
        // Some servers send a bare Status, without an ERROR event around it.
        return Status::from_json(&frame).map(|status| Some(Control::Error(status))).ok_or_else(not_an_event);
    };
    let object = marks.span(Field::Object);
    let kind = match &*event_type {
        "ADDED" => ItemKind::Added,
        "MODIFIED" => ItemKind::Modified,
        "DELETED" => ItemKind::Deleted,
        "BOOKMARK" => return bookmark(object.of(&frame), marks.text(Field::Version, &frame)).map(Some),
        "ERROR" => return Ok(Some(Control::Error(error(object.of(&frame))))),
        _ => {
            let mut event_type = event_type.into_owned();
            clip(&mut event_type, EVENT_TYPE_BYTES);
            return Ok(Some(Control::Unknown { event_type }));
        }
    };
    if !object.is_present() {
        return Err(not_an_event());
    }
    out.append(kind, frame, object.start as usize..object.end as usize, marks);
    Ok(None)
}

/// Parses a bookmark. A null or absent object gives an empty version, which the caller handles.
fn bookmark(object: &[u8], version: Option<Cow<'_, str>>) -> Result<Control, WireError> {
    // Bookmarks arrive about once a minute, so a `Value` is cheap enough. It also tolerates malformed annotations.
    let object: Value = if object.is_empty() {
        Value::Null
    } else {
        serde_json::from_slice(object).map_err(|_| WireError::NotAnEvent { prefix: excerpt(object) })?
    };
    let end = object.pointer("/metadata/annotations/k8s.io~1initial-events-end").and_then(Value::as_str);
    let version = Version::new(version.as_deref().unwrap_or(""));
    Ok(Control::Bookmark { version, initial_events_end: end == Some("true") })
}

/// Parses the object of an ERROR frame. If it is not a Status, the message quotes it.
fn error(object: &[u8]) -> Status {
    Status::from_json(object).unwrap_or_else(|| {
        let is_empty = matches!(serde_json::from_slice(object), Ok(Value::Null))
            || matches!(serde_json::from_slice(object), Ok(Value::Object(members)) if members.is_empty());
        Status { message: if is_empty { String::new() } else { excerpt(object) }, ..Status::default() }
    })
}

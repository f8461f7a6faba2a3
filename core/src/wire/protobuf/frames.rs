//! The body of a protobuf watch. Each frame is a 32-bit big-endian length and a `WatchEvent` message.

use super::buffer::Buffer;
use super::envelope::{Envelope, parse_status};
use crate::object::protobuf::Schema;
use crate::object::protobuf::reader::{Invalid, first_fields};
use crate::object::{LossyObjectMeta, Version};
use crate::wire::excerpt::excerpt;
use crate::wire::{Control, ItemKind, Limits, Progress, RawBatch, WireError};

/// The protobuf counterpart of [`FrameDecoder`](crate::wire::FrameDecoder). It must not be fed after an error.
#[derive(Default)]
pub(crate) struct Frames {
    limits: Limits,
    buffer: Buffer,
    /// The length of the current frame, once its prefix is complete.
    length: Option<usize>,
    /// The position of the current frame in the body.
    offset: u64,
}

const PREFIX: usize = 4;

impl Frames {
    pub(crate) fn new(limits: Limits) -> Self {
        Frames { limits, ..Frames::default() }
    }

    /// True if a frame's length has arrived, but not all of its content.
    pub(crate) fn is_inside_frame(&self) -> bool {
        self.length.is_some()
    }

    pub(crate) fn feed(&mut self, bytes: &[u8], out: &mut RawBatch) -> Result<Progress, WireError> {
        let mut rest = bytes;
        while let Some(value) = self.buffer.take(self.length.unwrap_or(PREFIX), &mut rest) {
            if self.length.take().is_none() {
                let length = value.iter().fold(0, |length, byte| length << 8 | u64::from(*byte));
                self.length = Some(self.limits.check(length)?);
                continue;
            }
            let control = event(&value, out)
                .map_err(|Invalid| WireError::Malformed { at: self.offset, expected: "a protobuf watch event" })?;
            self.offset += (PREFIX + value.len()) as u64;
            if let Some(control) = control {
                return Ok(Progress::Control { consumed: bytes.len() - rest.len(), control });
            }
        }
        Ok(Progress::All)
    }
}

fn event(frame: &[u8], out: &mut RawBatch) -> Result<Option<Control>, Invalid> {
    let [event_type, wrapper] = first_fields(frame)?;
    let [object] = first_fields(wrapper.bytes()?)?;
    let envelope = Envelope::parse(object.bytes()?);
    let change = match event_type.bytes()? {
        b"ADDED" => ItemKind::Added,
        b"MODIFIED" => ItemKind::Modified,
        b"DELETED" => ItemKind::Deleted,
        b"BOOKMARK" => return bookmark(envelope?.object).map(Some),
        b"ERROR" => return Ok(Some(Control::Error(parse_status(envelope?.object)))),
        b"" => return Err(Invalid),
        other => return Ok(Some(Control::Unknown { event_type: excerpt(other) })),
    };
    let Envelope { api_version, kind, object } = envelope?;
    out.append_protobuf(change, api_version, kind, object);
    Ok(None)
}

fn bookmark(object: &[u8]) -> Result<Control, Invalid> {
    #[derive(serde::Deserialize)]
    struct Bookmark {
        #[serde(default)]
        metadata: LossyObjectMeta,
    }
    let Bookmark { metadata } = Schema::metadata().and_then(|schema| schema.deserialize(object)).ok_or(Invalid)?;
    let initial_events_end = metadata.annotations.get("k8s.io/initial-events-end") == Some("true");
    Ok(Control::Bookmark { version: Version::new(&metadata.resource_version), initial_events_end })
}

//! The body of a protobuf list, item by item.
//!
//! ```text
//! magic │ 1: type │ 2: list ( 1: metadata │ 2: item │ 2: item … ) │ 3, 4: empty strings
//! ```
//!
//! Fields that a newer server adds to the envelope or to the list are skipped.

use super::buffer::Buffer;
use super::envelope::{MAGIC, parse_status, parse_type};
use crate::object::protobuf::reader::{Invalid, MAX_VARINT, Payload, first_fields, varint};
use crate::object::{Version, repair_utf8};
use crate::wire::limits::Padding;
use crate::wire::{ItemKind, Limits, ListEnd, RawBatch, WireError};
use alloc::vec::Vec;

/// The protobuf counterpart of [`ListDecoder`](crate::wire::ListDecoder). It must not be used after an error.
#[derive(Default)]
pub(crate) struct List {
    limits: Limits,
    buffer: Buffer,
    /// The value being read and its length; `None` while a field header is read.
    value: Option<(Part, usize)>,
    /// The incomplete tag and length of the next field.
    header: Vec<u8>,
    /// The position of the current header or value in the body.
    offset: u64,
    padding: Padding,
    /// Where the list inside the envelope ends, once it has begun.
    list_end: Option<u64>,
    end: ListEnd,
}

/// The part of the body that is being read.
#[derive(Clone, Copy)]
enum Part {
    Magic,
    Type,
    Status,
    Metadata,
    Item,
    Ignored,
}

impl List {
    pub(crate) fn new(limits: Limits) -> Self {
        List { limits, value: Some((Part::Magic, MAGIC.len())), ..List::default() }
    }

    pub(crate) fn feed(&mut self, bytes: &[u8], out: &mut RawBatch) -> Result<(), WireError> {
        let items = out.len();
        self.read(bytes, out)?;
        self.padding.count(bytes.len(), out.len() > items, self.limits)
    }

    fn read(&mut self, mut bytes: &[u8], out: &mut RawBatch) -> Result<(), WireError> {
        loop {
            if let Some((part, length)) = self.value {
                let Some(value) = self.buffer.take(length, &mut bytes) else { return Ok(()) };
                self.read_value(part, &value, out)?;
                self.offset += length as u64;
                self.value = None;
            }
            let Some((byte, rest)) = bytes.split_first() else { return Ok(()) };
            bytes = rest;
            self.header.push(*byte);
            match parse_header(&self.header) {
                Ok((tag, length)) => self.begin_field(tag, length)?,
                Err(Invalid) if self.header.len() < 2 * MAX_VARINT => {}
                Err(Invalid) => return Err(self.malformed("a protobuf field")),
            }
        }
    }

    /// The list's version, which is empty until its metadata is parsed.
    pub(crate) fn version(&self) -> &Version {
        &self.end.version
    }

    pub(crate) fn finish(self) -> Result<ListEnd, WireError> {
        let is_complete =
            self.list_end.is_some_and(|end| self.offset >= end) && self.value.is_none() && self.header.is_empty();
        if is_complete { Ok(self.end) } else { Err(WireError::Truncated) }
    }

    /// Decides from a field's tag and length whether to read it, enter it or skip it.
    fn begin_field(&mut self, tag: u64, length: u64) -> Result<(), WireError> {
        let start = self.offset + self.header.len() as u64;
        let end = start.saturating_add(length);
        let enclosing_end = self.list_end.filter(|list_end| self.offset < *list_end);
        // Fields 1 and 2 are never skipped, because a skipped item would look like a deletion.
        if (tag >> 3 <= 2 && tag & 7 != 2) || enclosing_end.is_some_and(|list_end| end > list_end) {
            return Err(self.malformed("a length-delimited protobuf field that fits the list"));
        }
        let part = match (tag >> 3, self.list_end.is_some(), enclosing_end.is_some()) {
            (1, false, _) => Some(Part::Type),
            (2, false, _) if self.end.kind == "Status" => Some(Part::Status),
            (2, false, _) if self.end.kind.ends_with("List") => None,
            (2, false, _) => return Err(WireError::NotAList { kind: self.end.kind.clone() }),
            (1, true, true) => Some(Part::Metadata),
            (2, true, true) => Some(Part::Item),
            (3.., _, _) => Some(Part::Ignored),
            _ => return Err(self.malformed("a known field of a protobuf list")),
        };
        match part {
            Some(part) => self.value = Some((part, self.limits.check(length)?)),
            None => self.list_end = Some(end),
        }
        self.offset = start;
        self.header.clear();
        Ok(())
    }

    fn read_value(&mut self, part: Part, value: &[u8], out: &mut RawBatch) -> Result<(), WireError> {
        match part {
            Part::Magic if value != MAGIC => return Err(self.malformed("the protobuf prefix \"k8s\"")),
            Part::Magic | Part::Ignored => {}
            Part::Type => {
                let (api_version, kind) =
                    parse_type(value).map_err(|Invalid| self.malformed("a kind and API version"))?;
                (self.end.api_version, self.end.kind) = (api_version.into(), kind.into());
            }
            Part::Status => return Err(WireError::Status(parse_status(value))),
            Part::Metadata => self.read_metadata(value).map_err(|Invalid| self.malformed("list metadata"))?,
            Part::Item => {
                let kind = self.end.kind.strip_suffix("List").unwrap_or_default();
                out.append_protobuf(ItemKind::Listed, &self.end.api_version, kind, value);
            }
        }
        Ok(())
    }

    fn read_metadata(&mut self, value: &[u8]) -> Result<(), Invalid> {
        let [_self_link, version, token, remaining] = first_fields(value)?;
        self.end.version = Version::new(&repair_utf8(version.bytes()?));
        self.end.continue_token = repair_utf8(token.bytes()?).into();
        self.end.remaining = if let Payload::Varint(count) = remaining { Some(count) } else { None };
        Ok(())
    }

    fn malformed(&self, expected: &'static str) -> WireError {
        WireError::Malformed { at: self.offset, expected }
    }
}

/// The tag of a field, and how many bytes of it follow the header. A varint's value counts as part of the header.
fn parse_header(mut header: &[u8]) -> Result<(u64, u64), Invalid> {
    let tag = varint(&mut header)?;
    let length = match tag & 7 {
        0 => varint(&mut header).map(|_| 0)?,
        1 => 8,
        2 => varint(&mut header)?,
        5 => 4,
        _ => return Err(Invalid),
    };
    Ok((tag, length))
}

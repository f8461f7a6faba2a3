//! [`ListDecoder`]: the body of a LIST, item by item.
//!
//! Items are emitted as their bytes arrive, so a page is never held whole. Only the fields of [`ListEnd`] are kept. The
//! members may come in any order.
//!
//! ```text
//! Start ─ { ─► KeyOrEnd ──► Key ──► Colon ──► Value ──► CommaOrEnd ─ } ─► Finished
//!                            ▲                  │ items: [          │
//!                            │                  ▼                   │
//!                            │   FirstItem ──► Item ⇄ NextItem ─ ] ─┤
//!                            └────────────────── , ─────────────────┘
//! ```
//!
//! ```
//! use informer_core::wire::{Limits, ListDecoder, RawBatch};
//!
//! let mut decoder = ListDecoder::new(Limits::default());
//! let mut batch = RawBatch::new();
//! decoder.feed(br#"{"kind":"PodList","apiVersion":"v1","metadata":{"resourceVersion":"9","#, &mut batch).unwrap();
//! decoder.feed(br#""continue":"t"},"items":[{"metadata":{"name":"a"}},{"meta"#, &mut batch).unwrap();
//! assert_eq!(batch.get(0).name, "a"); // the second one is still on its way
//! decoder.feed(br#"data":{"name":"b"}}]}"#, &mut batch).unwrap();
//! assert_eq!(batch.get(1).name, "b");
//!
//! let end = decoder.finish().unwrap();
//! assert_eq!((end.kind.as_str(), end.version.as_str(), end.continue_token.as_str()), ("PodList", "9", "t"));
//! ```

use super::scan::{Shape, is_space, unescape};
use super::sniff::BodyStart;
use super::value_buffer::ValueBuffer;
use crate::object::Version;
use crate::object::protobuf::PARTIAL_KIND;
use crate::wire::batch::{ItemKind, RawBatch};
use crate::wire::error::WireError;
use crate::wire::limits::{Limits, Padding};
use crate::wire::status::Status;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// A list's own metadata.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ListEnd {
    /// Kind of the list, as in `PodList`; empty if the server sent none.
    pub kind: String,
    /// `apiVersion` of the list; empty if the server sent none.
    pub api_version: String,
    /// `metadata.resourceVersion`, from which the watch starts; empty if the server sent none.
    pub version: Version,
    /// `metadata.continue`: the token of the next page; empty on the last one.
    pub continue_token: String,
    /// `metadata.remainingItemCount`: an estimate, absent with selectors.
    pub remaining: Option<u64>,
}

/// Reads the body of a LIST.
#[derive(Debug)]
pub struct ListDecoder {
    limits: Limits,
    phase: ExpectedToken,
    buffer: ValueBuffer,
    start: BodyStart,
    /// Bytes of the body before the current feed.
    offset: u64,
    padding: Padding,
    member: Member,
    has_items: bool,
    end: ListEnd,
    /// The Status members seen so far, as JSON without the enclosing braces.
    status: Vec<u8>,
    failed: Option<WireError>,
}

/// The token that the list decoder expects next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ExpectedToken {
    Start,
    KeyOrEnd,
    Key,
    Colon,
    Value,
    CommaOrEnd,
    FirstItem,
    Item,
    NextItem,
    Finished,
}

/// The top-level member that is being read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Member {
    Kind,
    ApiVersion,
    Metadata,
    Items,
    /// A member of a Status, with its name.
    Status(&'static str),
    Other,
}

impl ListDecoder {
    /// Creates a decoder for one body.
    pub fn new(limits: Limits) -> Self {
        ListDecoder {
            limits,
            phase: ExpectedToken::Start,
            buffer: ValueBuffer::new(),
            start: BodyStart::default(),
            offset: 0,
            padding: Padding::default(),
            member: Member::Other,
            has_items: false,
            end: ListEnd::default(),
            status: Vec::new(),
            failed: None,
        }
    }

    /// Parses the next chunk, which may end anywhere, and appends each complete item to `out`.
    ///
    /// # Errors
    ///
    /// If the body is not a list. Earlier items have been appended, and the decoder stays failed.
    pub fn feed(&mut self, bytes: &[u8], out: &mut RawBatch) -> Result<(), WireError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let items = out.len();
        let result =
            self.read(bytes, out).and_then(|()| self.padding.count(bytes.len(), out.len() > items, self.limits));
        if out.default_kind.is_none() && !out.is_empty() {
            // A list that was reduced to metadata does not name the kind of its objects.
            let kind = self.end.kind.strip_suffix("List").filter(|kind| *kind != PARTIAL_KIND);
            out.default_kind = kind.map(Into::into);
        }
        self.offset += bytes.len() as u64;
        result.inspect_err(|error| self.failed = Some(error.clone()))
    }

    /// The list's version, which is empty until its metadata is parsed.
    pub(crate) fn version(&self) -> &Version {
        &self.end.version
    }

    /// Ends the body and returns the list's metadata.
    ///
    /// # Errors
    ///
    /// [`WireError::Truncated`] if the body is incomplete, [`WireError::NotAList`] if it has no items and its kind does
    /// not end in `List`, or the earlier error of [`feed`](Self::feed). A list with null or absent `items` is empty.
    pub fn finish(self) -> Result<ListEnd, WireError> {
        if let Some(error) = self.failed {
            return Err(error);
        }
        if let Some(error) = self.start.at_the_end() {
            return Err(error);
        }
        if self.phase != ExpectedToken::Finished {
            return Err(WireError::Truncated);
        }
        // A custom resource's list kind can be any name, but such a list has `items`.
        if !self.has_items && !self.end.kind.ends_with("List") {
            return Err(WireError::NotAList { kind: self.end.kind });
        }
        Ok(self.end)
    }

    /// Parses one chunk of the body, and appends each complete item to `out`.
    fn read(&mut self, bytes: &[u8], out: &mut RawBatch) -> Result<(), WireError> {
        let mut at = 0;
        while let Some(&byte) = bytes.get(at) {
            if !self.buffer.is_partial() && is_space(byte) {
                at += 1;
                continue;
            }
            match (self.phase, byte) {
                (ExpectedToken::Value, _) => self.value(bytes, &mut at)?,
                (ExpectedToken::FirstItem, b']') if !self.buffer.is_partial() => {
                    self.step(&mut at, ExpectedToken::CommaOrEnd)
                }
                (ExpectedToken::FirstItem | ExpectedToken::Item, _) => {
                    let item = self.buffer.read(Shape::Item, bytes, &mut at, self.offset, self.limits)?;
                    // Leave `FirstItem` even if the item is incomplete, so that a `]` in its remainder does not end the
                    // list.
                    self.phase = if item.is_some() { ExpectedToken::NextItem } else { ExpectedToken::Item };
                    if let Some(item) = item {
                        let whole = 0..item.json.len();
                        out.append(ItemKind::Listed, item.json, whole, &item.marks);
                    }
                }
                (ExpectedToken::NextItem, b',') => self.step(&mut at, ExpectedToken::Item),
                (ExpectedToken::NextItem, b']') => self.step(&mut at, ExpectedToken::CommaOrEnd),
                (ExpectedToken::KeyOrEnd | ExpectedToken::Key, b'"') => self.key(bytes, &mut at)?,
                (ExpectedToken::Key, _) if self.buffer.is_partial() => self.key(bytes, &mut at)?,
                (ExpectedToken::Colon, b':') => self.step(&mut at, ExpectedToken::Value),
                (ExpectedToken::CommaOrEnd, b',') => self.step(&mut at, ExpectedToken::Key),
                (ExpectedToken::KeyOrEnd | ExpectedToken::CommaOrEnd, b'}') => {
                    self.step(&mut at, ExpectedToken::Finished);
                    self.closed()?;
                }
                (ExpectedToken::Start, _) => {
                    if self.start.accept(&bytes[at..])? {
                        self.phase = ExpectedToken::KeyOrEnd;
                    }
                    at += 1;
                }
                (phase, _) => return Err(self.unexpected(phase, at)),
            }
        }
        Ok(())
    }

    fn step(&mut self, at: &mut usize, phase: ExpectedToken) {
        *at += 1;
        self.phase = phase;
    }

    fn unexpected(&self, phase: ExpectedToken, at: usize) -> WireError {
        let expected = match phase {
            ExpectedToken::KeyOrEnd => "a key in quotes or \"}\"",
            ExpectedToken::Key => "a key in quotes",
            ExpectedToken::Colon => "\":\"",
            ExpectedToken::CommaOrEnd => "\",\" or \"}\"",
            ExpectedToken::NextItem => "\",\" or \"]\"",
            ExpectedToken::Finished => "the end",
            ExpectedToken::Start | ExpectedToken::Value | ExpectedToken::FirstItem | ExpectedToken::Item => "a value",
        };
        WireError::Malformed { at: self.offset + at as u64, expected }
    }

    fn key(&mut self, bytes: &[u8], at: &mut usize) -> Result<(), WireError> {
        let key = self.buffer.read(Shape::Any, bytes, at, self.offset, self.limits)?;
        self.phase = if key.is_some() { ExpectedToken::Colon } else { ExpectedToken::Key };
        let Some(key) = key else { return Ok(()) };
        self.member = match text(&key.json).as_str() {
            "kind" => Member::Kind,
            "apiVersion" => Member::ApiVersion,
            "metadata" => Member::Metadata,
            "items" => Member::Items,
            "status" => Member::Status("status"),
            "message" => Member::Status("message"),
            "reason" => Member::Status("reason"),
            "details" => Member::Status("details"),
            "code" => Member::Status("code"),
            _ => Member::Other,
        };
        Ok(())
    }

    /// Parses or skips the value of the current top-level member, as far as `bytes` has it.
    fn value(&mut self, bytes: &[u8], at: &mut usize) -> Result<(), WireError> {
        if self.member == Member::Other {
            if self.buffer.skip(bytes, at, self.offset, self.limits)? {
                self.phase = ExpectedToken::CommaOrEnd;
            }
            return Ok(());
        }
        if self.member == Member::Items && !self.buffer.is_partial() {
            // The first `items` are already emitted, so a duplicate cannot replace them.
            if self.has_items {
                let at = self.offset + *at as u64;
                return Err(WireError::Malformed { at, expected: "no second \"items\"" });
            }
            if bytes.get(*at) == Some(&b'[') {
                self.has_items = true;
                self.step(at, ExpectedToken::FirstItem);
                return Ok(());
            }
        }
        let Some(value) = self.buffer.read(Shape::Any, bytes, at, self.offset, self.limits)? else { return Ok(()) };
        self.phase = ExpectedToken::CommaOrEnd;
        match self.member {
            Member::Kind => {
                self.end.kind = text(&value.json);
                if self.end.kind == "Table" {
                    return Err(WireError::NotAList { kind: core::mem::take(&mut self.end.kind) });
                }
            }
            Member::ApiVersion => self.end.api_version = text(&value.json),
            Member::Metadata => {
                let metadata: Value = serde_json::from_slice(&value.json)
                    .map_err(|_| WireError::Malformed { at: value.start, expected: "metadata in valid JSON" })?;
                let text = |name: &str| metadata.get(name).and_then(Value::as_str).unwrap_or("");
                self.end.version = Version::new(text("resourceVersion"));
                self.end.continue_token = text("continue").into();
                self.end.remaining = metadata.get("remainingItemCount").and_then(Value::as_u64);
            }
            Member::Items if *value.json == *b"null" => {}
            Member::Items => return Err(WireError::Malformed { at: value.start, expected: "an array of items" }),
            Member::Status(name) => {
                if self.status.len() + value.json.len() > self.limits.bytes() {
                    return Err(WireError::TooLarge { limit: self.limits.bytes() });
                }
                for part in [b"\"", name.as_bytes(), b"\":", &value.json, b","] {
                    self.status.extend_from_slice(part);
                }
            }
            Member::Other => {}
        }
        Ok(())
    }

    /// Handles the closing brace. Only now is it certain whether the body is a Status instead of a list.
    fn closed(&mut self) -> Result<(), WireError> {
        let is_status = self.end.kind == "Status" || self.end.kind.is_empty() && !self.has_items;
        if !is_status {
            return Ok(());
        }
        let kind: &[u8] = if self.end.kind.is_empty() { b"null" } else { b"\"Status\"" };
        let json = [b"{", self.status.as_slice(), b"\"kind\":", kind, b"}"].concat();
        match Status::from_json(&json) {
            Some(status) => Err(WireError::Status(status)),
            // Its members are invalid JSON, so report a Status without details.
            None if self.end.kind == "Status" => Err(WireError::Status(Status::default())),
            None => Ok(()),
        }
    }
}

/// The contents of a JSON string, or an empty string for any other value.
fn text(json: &[u8]) -> String {
    match json {
        [b'"', inside @ .., b'"'] => unescape(inside).unwrap_or_default(),
        _ => String::new(),
    }
}

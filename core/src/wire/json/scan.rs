//! An incremental JSON scanner that finds the end of a value and the object's identity fields in one pass.
//!
//! Given `{"type":"ADDED","object":{"metadata":{"name":"a"},"spec":{…}}}`, it returns the frame's length and *marks*:
//! the byte ranges of `ADDED`, of the object and of `a`.
//!
//! List items and watch events are therefore not scanned again for their metadata. In most of an object (spec, status,
//! managedFields) the scanner only tracks strings and brackets. It follows the grammar in the frame, the object and its
//! metadata.
//!
//! ```text
//! Value ─ { ─► KeyOrEnd ─ " ─► KeyString ─ " ─► Colon ─ : ─► Value
//!   │              ▲ Key ◄──────────── , ──────── CommaOrEnd ◄─┘ ValueString, Scalar, Skip: end of the value
//!   └ other { [ ─► Skip ⇄ SkipString                  └ } ─► the enclosing object
//! ```
//!
//! The scanner rejects mismatched brackets, and bytes that JSON never has outside strings. It leaves numbers, literals,
//! escapes, UTF-8, and the commas and colons of skipped parts to the object's decoder. An object that is nested too
//! deeply is scanned to its end and marked, so that it does not stop the whole collection. Beyond [`TRACKED`] levels,
//! brackets are only counted.
//!
//! The scanner pauses at the end of the buffer and resumes when called with a longer one, which must start with the
//! same bytes. It takes linear time however the value is split.

use crate::wire::limits::DEPTH;
use alloc::borrow::Cow;
use alloc::string::String;
use memchr::memchr2;

/// The kind of value that is scanned, which determines the fields to mark.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Shape {
    /// Any value. No field is marked.
    Any,
    /// An object of the API.
    Item,
    /// A watch frame: `type`, and `object` with an object of the API in it.
    Frame,
}

/// A field whose position is marked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Field {
    Namespace,
    Name,
    Uid,
    Version,
    ApiVersion,
    Kind,
    /// `type` of a watch frame.
    Type,
    /// `object` of a watch frame; its mark spans the value, not the inside of a string.
    Object,
    Metadata,
    Other,
}

/// How many fields have a mark: those before `Metadata`.
const MARKED: usize = 8;

/// The fields of `metadata`, in the order of [`Field`].
const OF_METADATA: core::ops::Range<usize> = 0..4;

/// The fields of an object, in the order of [`Field`].
pub(crate) const OF_ITEM: core::ops::Range<usize> = 0..6;

/// The nesting depth up to which the kind of each open bracket is tracked.
const TRACKED: usize = u128::BITS as usize;

/// A range of bytes, from the start of the scanned value. `end` is 0 if the field is absent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Span {
    pub(crate) start: u32,
    pub(crate) end: u32,
}

impl Span {
    /// Positions within one value, which is never longer than `Limits::bytes`.
    pub(crate) fn new(start: usize, end: usize) -> Self {
        Span { start: start as u32, end: end as u32 }
    }

    pub(crate) fn is_present(self) -> bool {
        self.end != 0
    }

    /// The bytes of this span in `buf`; empty if they are not there.
    pub(crate) fn of(self, buf: &[u8]) -> &[u8] {
        buf.get(self.start as usize..self.end as usize).unwrap_or(&[])
    }
}

/// The positions of the marked fields.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Marks {
    spans: [Span; MARKED],
    /// One bit per field, set if it contains a backslash.
    escaped: u8,
    too_deep: bool,
}

impl Marks {
    /// No field is marked.
    pub(crate) const NONE: Marks = Marks { spans: [Span { start: 0, end: 0 }; MARKED], escaped: 0, too_deep: false };

    pub(crate) fn span(&self, field: Field) -> Span {
        self.spans.get(field as usize).copied().unwrap_or_default()
    }

    pub(crate) fn is_escaped(&self, index: usize) -> bool {
        self.escaped >> index & 1 != 0
    }

    /// True if the value exceeds the depth limit.
    pub(crate) fn is_too_deep(&self) -> bool {
        self.too_deep
    }

    pub(crate) fn item_spans(&self) -> [Span; 6] {
        let [namespace, name, uid, version, api_version, kind, ..] = self.spans;
        [namespace, name, uid, version, api_version, kind]
    }

    /// The marked string, unescaped. `None` if it is absent or not valid UTF-8.
    pub(crate) fn text<'a>(&self, field: Field, buf: &'a [u8]) -> Option<Cow<'a, str>> {
        let span = self.span(field);
        if !span.is_present() {
            return None;
        }
        if self.is_escaped(field as usize) {
            return unescape(span.of(buf)).map(Cow::Owned);
        }
        core::str::from_utf8(span.of(buf)).ok().map(Cow::Borrowed)
    }

    fn set(&mut self, field: Field, start: usize, end: usize, escaped: bool) {
        if let Some(span) = self.spans.get_mut(field as usize) {
            *span = Span::new(start, end);
            self.escaped = self.escaped & !(1 << field as u8) | u8::from(escaped) << field as u8;
        }
    }

    fn clear(&mut self, fields: core::ops::Range<usize>) {
        for index in fields {
            self.spans[index] = Span::default();
            self.escaped &= !(1 << index);
        }
    }
}

/// Decodes the inside of a JSON string.
pub(crate) fn unescape(inside: &[u8]) -> Option<String> {
    let mut quoted = alloc::vec::Vec::with_capacity(inside.len() + 2);
    quoted.push(b'"');
    quoted.extend_from_slice(inside);
    quoted.push(b'"');
    serde_json::from_slice(&quoted).ok()
}

/// Why a value cannot be scanned.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ScanError {
    /// The byte at `at`, counted from the start of the value, is not `expected`.
    Unexpected { at: usize, expected: &'static str },
    /// A [`Shape::Any`] value exceeds the depth limit.
    TooDeep,
}

/// The token that the scanner expects or is inside.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Value,
    KeyOrEnd,
    Key,
    KeyString,
    Colon,
    ValueString,
    Scalar,
    CommaOrEnd,
    Skip,
    SkipString,
    Done,
}

/// The object whose members are being parsed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ScannedObject {
    Top,
    Frame,
    Item,
    Metadata,
}

/// The state of one value that is being scanned.
#[derive(Clone, Debug)]
pub(crate) struct Scanner {
    shape: Shape,
    state: State,
    object: ScannedObject,
    /// The member of `object` whose value is being read.
    field: Field,
    /// The next byte to look at.
    pos: usize,
    /// Start of the inside of the string that is being read.
    string_start: usize,
    /// That string contains a backslash.
    escaped: bool,
    /// The buffer ended after a backslash.
    in_escape: bool,
    depth: usize,
    max_depth: usize,
    /// The depth at which a skipped part began.
    skip_from: usize,
    /// One bit for each of the outermost [`TRACKED`] open brackets, innermost lowest: 1 for `{`, 0 for `[`.
    stack: u128,
    marks: Marks,
}

impl Scanner {
    /// A scanner of one value whose first byte is the first of the buffer.
    pub(crate) fn new(shape: Shape, max_depth: usize) -> Self {
        Scanner {
            shape,
            state: State::Value,
            object: ScannedObject::Top,
            field: Field::Other,
            pos: 0,
            string_start: 0,
            escaped: false,
            in_escape: false,
            depth: 0,
            // The frame's own brace does not count, so an object has the same limit in a watch as in a list.
            max_depth: max_depth.min(DEPTH) + usize::from(shape == Shape::Frame),
            skip_from: 0,
            stack: 0,
            marks: Marks::default(),
        }
    }

    /// Continues scanning `buf`, which starts with the value. Returns `Some(end)` once the value is complete. A number
    /// or literal needs one further byte to show that it has ended.
    pub(crate) fn scan(&mut self, buf: &[u8]) -> Result<Option<usize>, ScanError> {
        loop {
            match self.state {
                State::Done => return Ok(Some(self.pos)),
                State::Skip | State::SkipString => {
                    if !self.skip(buf)? {
                        return Ok(None);
                    }
                    self.end_value(self.pos);
                }
                State::KeyString => {
                    let Some(end) = self.string(buf) else { return Ok(None) };
                    self.field = self.field_of(buf.get(self.string_start..end).unwrap_or(&[]));
                    self.state = State::Colon;
                }
                State::ValueString => {
                    let Some(end) = self.string(buf) else { return Ok(None) };
                    self.marks.set(self.marked_string(), self.string_start, end, self.escaped);
                    self.end_value(self.pos);
                }
                State::Scalar => {
                    let rest = buf.get(self.pos..).unwrap_or(&[]);
                    let Some(length) = rest.iter().position(|&byte| CLASS[byte as usize] != SCALAR) else {
                        self.pos = buf.len();
                        return Ok(None);
                    };
                    self.pos += length;
                    self.end_value(self.pos);
                }
                State::Value | State::KeyOrEnd | State::Key | State::Colon | State::CommaOrEnd => {
                    let Some(&byte) = buf.get(self.pos) else { return Ok(None) };
                    if CLASS[byte as usize] != SPACE {
                        self.token_at(byte)?;
                    }
                    self.pos += 1;
                }
            }
        }
    }

    /// The positions of the marked fields, once the value is complete.
    pub(crate) fn marks(&self) -> &Marks {
        &self.marks
    }

    /// Discards the scanned bytes, so that the next buffer starts at the current position, and returns their number.
    /// Only valid for [`Shape::Any`], which has no marks.
    pub(crate) fn discard_scanned(&mut self) -> usize {
        debug_assert!(self.shape == Shape::Any);
        core::mem::take(&mut self.pos)
    }

    /// Handles one structural byte at `pos`, outside a skipped part.
    fn token_at(&mut self, byte: u8) -> Result<(), ScanError> {
        let unexpected = |expected| Err(ScanError::Unexpected { at: self.pos, expected });
        match (self.state, byte) {
            (State::Value, _) => return self.value_at(byte),
            (State::KeyOrEnd | State::Key, b'"') => self.start_string(State::KeyString),
            (State::Colon, b':') => self.state = State::Value,
            (State::CommaOrEnd, b',') => self.state = State::Key,
            (State::KeyOrEnd | State::CommaOrEnd, b'}') => {
                self.close();
                (self.object, self.field) = match self.object {
                    ScannedObject::Metadata => (ScannedObject::Item, Field::Metadata),
                    ScannedObject::Item if self.shape == Shape::Frame => (ScannedObject::Frame, Field::Object),
                    ScannedObject::Item | ScannedObject::Frame | ScannedObject::Top => {
                        (ScannedObject::Top, Field::Other)
                    }
                };
                self.end_value(self.pos + 1);
            }
            (State::KeyOrEnd, _) => return unexpected("a key in quotes or \"}\""),
            (State::Key, _) => return unexpected("a key in quotes"),
            (State::Colon, _) => return unexpected("\":\""),
            _ => return unexpected("\",\" or \"}\""),
        }
        Ok(())
    }

    /// Handles the first byte of a value.
    fn value_at(&mut self, byte: u8) -> Result<(), ScanError> {
        // A later duplicate of a field replaces an earlier one, whatever it is.
        match (self.object, self.field) {
            (ScannedObject::Frame, Field::Object) => {
                self.marks.clear(OF_ITEM);
                self.marks.set(Field::Object, self.pos, self.pos, false);
            }
            (ScannedObject::Item, Field::Metadata) => self.marks.clear(OF_METADATA),
            (ScannedObject::Item | ScannedObject::Metadata | ScannedObject::Frame, field)
                if (field as usize) < MARKED =>
            {
                self.marks.clear(field as usize..field as usize + 1);
            }
            _ => {}
        }
        match CLASS[byte as usize] {
            QUOTE => self.start_string(State::ValueString),
            OPEN => {
                // Only three objects are parsed member by member. Every other object or array is skipped.
                let inner = match (self.object, self.field, self.shape) {
                    _ if byte == b'[' => None,
                    (ScannedObject::Top, _, Shape::Item) | (ScannedObject::Frame, Field::Object, _) => {
                        Some(ScannedObject::Item)
                    }
                    (ScannedObject::Top, _, Shape::Frame) => Some(ScannedObject::Frame),
                    (ScannedObject::Item, Field::Metadata, _) => Some(ScannedObject::Metadata),
                    _ => None,
                };
                self.skip_from = self.depth;
                self.open(byte)?;
                match inner {
                    Some(object) => {
                        self.object = object;
                        self.state = State::KeyOrEnd;
                    }
                    None => self.state = State::Skip,
                }
            }
            SCALAR => self.state = State::Scalar,
            _ => return Err(ScanError::Unexpected { at: self.pos, expected: "a value" }),
        }
        Ok(())
    }

    fn start_string(&mut self, state: State) {
        self.state = state;
        self.string_start = self.pos + 1;
        self.escaped = false;
    }

    /// Continues inside a string. Returns the position of the closing quote once it has arrived.
    fn string(&mut self, buf: &[u8]) -> Option<usize> {
        if self.in_escape && self.pos < buf.len() {
            self.in_escape = false;
            self.pos += 1;
        }
        loop {
            let rest = buf.get(self.pos..)?;
            let Some(at) = quote_or_backslash(rest) else {
                self.pos = buf.len();
                return None;
            };
            if rest[at] == b'"' {
                self.pos += at + 1;
                return Some(self.pos - 1);
            }
            self.escaped = true;
            if at + 1 == rest.len() {
                // The escaped byte has not arrived. Still consume the whole buffer, or a caller that waits for that
                // would loop forever.
                self.in_escape = true;
                self.pos = buf.len();
                return None;
            }
            self.pos += at + 2;
        }
    }

    /// Finishes the value that ends before `end`: the top-level value, or a member of a parsed object.
    fn end_value(&mut self, end: usize) {
        if (self.object, self.field) == (ScannedObject::Frame, Field::Object) {
            let start = self.marks.span(Field::Object).start as usize;
            self.marks.set(Field::Object, start, end, false);
        }
        self.state = if self.depth == 0 { State::Done } else { State::CommaOrEnd };
    }

    fn open(&mut self, byte: u8) -> Result<(), ScanError> {
        if self.depth < TRACKED {
            self.stack = self.stack << 1 | u128::from(byte == b'{');
        }
        self.depth += 1;
        self.marks.too_deep |= self.depth > self.max_depth;
        // An API object is only marked here, so that its decoder can quarantine it alone.
        if self.marks.too_deep && self.shape == Shape::Any { Err(ScanError::TooDeep) } else { Ok(()) }
    }

    fn close(&mut self) {
        self.depth -= 1;
        if self.depth < TRACKED {
            self.stack >>= 1;
        }
    }

    /// Continues inside a skipped part. Returns true once its last bracket is closed.
    fn skip(&mut self, buf: &[u8]) -> Result<bool, ScanError> {
        if self.state == State::SkipString {
            if self.string(buf).is_none() {
                return Ok(false);
            }
            self.state = State::Skip;
        }
        let mut at = self.pos;
        while let Some(&byte) = buf.get(at) {
            match CLASS[byte as usize] {
                SCALAR | SPACE | PUNCTUATION => at += 1,
                QUOTE => {
                    // Fast path: most strings are complete and have no escapes.
                    let inside = buf.get(at + 1..).unwrap_or(&[]);
                    if let Some(end) = quote_or_backslash(inside).filter(|&end| inside[end] == b'"') {
                        at += end + 2;
                        continue;
                    }
                    self.pos = at + 1;
                    if self.string(buf).is_none() {
                        self.state = State::SkipString;
                        return Ok(false);
                    }
                    at = self.pos;
                }
                OPEN => {
                    self.open(byte)?;
                    at += 1;
                }
                CLOSE => {
                    let is_in_object = self.stack & 1 == 1;
                    let closes_object = byte == b'}';
                    if is_in_object != closes_object && self.depth <= TRACKED {
                        let expected = if is_in_object { "\"}\"" } else { "\"]\"" };
                        return Err(ScanError::Unexpected { at, expected });
                    }
                    self.close();
                    at += 1;
                    if self.depth == self.skip_from {
                        self.pos = at;
                        return Ok(true);
                    }
                }
                _ => return Err(ScanError::Unexpected { at, expected: "JSON" }),
            }
        }
        self.pos = at;
        Ok(false)
    }

    /// The field whose value this key names.
    fn field_of(&self, key: &[u8]) -> Field {
        let decoded = if self.escaped { unescape(key) } else { None };
        match (self.object, decoded.as_deref().map_or(key, str::as_bytes)) {
            (ScannedObject::Frame, b"type") => Field::Type,
            (ScannedObject::Frame, b"object") => Field::Object,
            (ScannedObject::Item, b"metadata") => Field::Metadata,
            (ScannedObject::Item, b"apiVersion") => Field::ApiVersion,
            (ScannedObject::Item, b"kind") => Field::Kind,
            (ScannedObject::Metadata, b"name") => Field::Name,
            (ScannedObject::Metadata, b"namespace") => Field::Namespace,
            (ScannedObject::Metadata, b"uid") => Field::Uid,
            (ScannedObject::Metadata, b"resourceVersion") => Field::Version,
            _ => Field::Other,
        }
    }

    /// The field to mark for a string value. Excludes `object`, whose mark spans the whole value.
    fn marked_string(&self) -> Field {
        if self.field == Field::Object { Field::Other } else { self.field }
    }
}

/// The prefix that is searched eight bytes at a time. Most strings are short enough for that to beat calling memchr.
const SHORT: usize = 24;

/// The position of the first quote or backslash.
#[inline]
fn quote_or_backslash(bytes: &[u8]) -> Option<usize> {
    const QUOTES: u64 = u64::from_le_bytes([b'"'; 8]);
    const BACKSLASHES: u64 = u64::from_le_bytes([b'\\'; 8]);
    /// Sets the highest bit of each zero byte. Bytes after the first zero may be false positives.
    const fn zeros(word: u64) -> u64 {
        word.wrapping_sub(0x0101_0101_0101_0101) & !word & 0x8080_8080_8080_8080
    }
    let mut at = 0;
    while at < SHORT {
        let Some(word) = bytes.get(at..).and_then(|rest| rest.first_chunk()) else { break };
        let word = u64::from_le_bytes(*word);
        let found = zeros(word ^ QUOTES) | zeros(word ^ BACKSLASHES);
        if found != 0 {
            return Some(at + found.trailing_zeros() as usize / 8);
        }
        at += 8;
    }
    memchr2(b'"', b'\\', bytes.get(at..)?).map(|found| at + found)
}

// What a byte means outside of strings.
const BAD: u8 = 0;
/// A byte of a number or of `true`, `false`, `null`.
const SCALAR: u8 = 1;
const SPACE: u8 = 2;
/// Comma and colon.
const PUNCTUATION: u8 = 3;
const QUOTE: u8 = 4;
const OPEN: u8 = 5;
const CLOSE: u8 = 6;

const CLASS: [u8; 256] = {
    let mut class = [BAD; 256];
    let sets: [(&[u8], u8); 6] = [
        (b"0123456789+-.Eaeflnrstu", SCALAR),
        (b" \t\r\n", SPACE),
        (b",:", PUNCTUATION),
        (b"\"", QUOTE),
        (b"{[", OPEN),
        (b"}]", CLOSE),
    ];
    let mut set = 0;
    while set < sets.len() {
        let mut at = 0;
        while at < sets[set].0.len() {
            class[sets[set].0[at] as usize] = sets[set].1;
            at += 1;
        }
        set += 1;
    }
    class
};

/// True for the four bytes that JSON allows between tokens.
pub(crate) fn is_space(byte: u8) -> bool {
    CLASS[byte as usize] == SPACE
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_first_quote_or_backslash_is_found(
            bytes in prop::collection::vec(prop_oneof![
                9 => any::<u8>(), 1 => Just(b'"'), 1 => Just(b'\\'), 1 => prop::sample::select(vec![0x21, 0x23, 0xa2, 0xdc, 0]),
            ], 0..80),
        ) {
            let expected = bytes.iter().position(|byte| matches!(byte, b'"' | b'\\'));
            prop_assert_eq!(quote_or_backslash(&bytes), expected);
        }
    }
}

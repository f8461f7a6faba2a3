//! Reads protobuf lazily as a tree of JSON values. Nothing here is generic, so it is compiled once for all types.

use super::reader::{self, Invalid, Payload, first_fields};
use super::schema::{Empty, Field, Kind, Message, Shape, Type};
use smallvec::SmallVec;

/// The field number that marks the end of a message. It is above every real one.
const END_OF_MESSAGE: u64 = u64::MAX;

/// The number of the repeated field in a [`Type::Texts`] wrapper.
const WRAPPED_LIST_FIELD: u64 = 1;

/// One JSON value. Its children have not been read yet.
#[derive(Clone, Copy)]
pub(super) enum Node<'a> {
    Null,
    Bool(bool),
    Int(i64),
    Text(&'a [u8]),
    Bytes(&'a [u8]),
    Time {
        seconds: i64,
        micros: Option<u32>,
    },
    Json(&'a [u8]),
    /// A top-level object, which also has `apiVersion` and `kind`.
    Root(&'static Kind, &'a [u8]),
    Struct(&'static Message, &'a [u8]),
    List(Repeated<'a>),
    Map(Repeated<'a>),
}

impl<'a> Node<'a> {
    pub(super) fn new(element: &Type, payload: Payload<'a>) -> Result<Self, Invalid> {
        Ok(match element {
            Type::Bool => Node::Bool(payload.int()? != 0),
            Type::Int32 => Node::Int((payload.int()? as i32).into()),
            Type::Int64 => Node::Int(payload.int()?),
            Type::Text => Node::Text(payload.bytes()?),
            Type::Bytes => Node::Bytes(payload.bytes()?),
            Type::Struct(message) => Node::Struct(message, payload.bytes()?),
            Type::Texts => Node::List(Repeated::take(&mut payload.bytes()?, WRAPPED_LIST_FIELD, &Type::Text)?),
            Type::Time | Type::MicroTime if payload.bytes()?.is_empty() => Node::Null,
            Type::Time | Type::MicroTime => {
                let [seconds, nanos] = first_fields(payload.bytes()?)?;
                let micros = u32::try_from(nanos.int()? / 1000).map_err(|_| Invalid)?;
                Node::Time { seconds: seconds.int()?, micros: matches!(element, Type::MicroTime).then_some(micros) }
            }
            Type::Quantity => Node::Text(wrapped(payload)?.unwrap_or(b"0")),
            Type::Json => wrapped(payload)?.filter(|json| json != b"null").map_or(Node::Null, Node::Json),
            Type::IntOrText => {
                let [is_text, int, text] = first_fields(payload.bytes()?)?;
                if is_text.int()? == 0 { Node::Int((int.int()? as i32).into()) } else { Node::Text(text.bytes()?) }
            }
        })
    }
}

/// The only field of a wrapper message, unless it is empty.
fn wrapped(payload: Payload<'_>) -> Result<Option<&[u8]>, Invalid> {
    let [inner] = first_fields(payload.bytes()?)?;
    Ok(Some(inner.bytes()?).filter(|bytes| !bytes.is_empty()))
}

/// The remaining elements of a list or map.
#[derive(Clone, Copy)]
pub(super) struct Repeated<'a> {
    element: &'static Type,
    bytes: &'a [u8],
    pub(super) len: u32,
}

impl<'a> Repeated<'a> {
    pub(super) const EMPTY: Self = Repeated { element: &Type::Text, bytes: &[], len: 0 };

    /// Takes the consecutive fields with this number from the front of `input`.
    fn take(input: &mut &'a [u8], number: u64, element: &'static Type) -> Result<Self, Invalid> {
        let mut repeated = Repeated { element, bytes: input, len: 0 };
        let mut rest = *input;
        while !rest.is_empty() && reader::field(&mut rest)?.0 == number {
            repeated.len += 1;
            *input = rest;
        }
        Ok(repeated)
    }

    /// The next element of a list that is not empty.
    pub(super) fn next_element(&mut self) -> Result<Node<'a>, Invalid> {
        self.len -= 1;
        Node::new(self.element, reader::field(&mut self.bytes)?.1)
    }

    /// The next key and value of a map that is not empty.
    pub(super) fn next_entry(&mut self) -> Result<(&'a [u8], Node<'a>), Invalid> {
        self.len -= 1;
        let [key, value] = first_fields(reader::field(&mut self.bytes)?.1.bytes()?)?;
        Ok((key.bytes()?, Node::new(self.element, value)?))
    }
}

/// The remaining JSON members of a message.
///
/// Fields must come in ascending order, as Go writes them. That rules out a second `metadata`, which could make an
/// object disagree with its key.
pub(super) struct Members<'a> {
    cursor: Cursor<'a>,
    /// The messages around the current inline struct.
    parents: SmallVec<Cursor<'a>, 2>,
    api_version: Option<&'static str>,
    kind: Option<&'static str>,
}

/// A position in one message: the schema fields and the bytes that have not been visited yet.
#[derive(Clone, Copy)]
struct Cursor<'a> {
    fields: &'static [Field],
    bytes: &'a [u8],
    /// The lowest field number that may follow.
    next_number: u64,
}

impl<'a> Members<'a> {
    #[inline]
    pub(super) fn new(message: &Message, bytes: &'a [u8], root: Option<&Kind>) -> Self {
        let (api_version, kind) = root.map(|kind| (kind.api_version, kind.name)).unzip();
        Members {
            cursor: Cursor { fields: message.0, bytes, next_number: 1 },
            parents: SmallVec::new(),
            api_version,
            kind,
        }
    }

    /// Returns the name of the next member, and stores its value in `value`.
    ///
    /// This merges two sequences that are sorted by field number: the schema's fields and those on the wire. A field that is
    /// only in the schema becomes `null` or is omitted, as in Go's JSON. One that is only on the wire is skipped.
    #[inline(always)]
    pub(super) fn next(&mut self, value: &mut Node<'a>) -> Result<Option<&'static str>, Invalid> {
        loop {
            let cursor = &mut self.cursor;
            let mut rest = cursor.bytes;
            let (number, payload) =
                if rest.is_empty() { (END_OF_MESSAGE, Payload::Absent) } else { reader::field(&mut rest)? };
            if number < cursor.next_number {
                return Err(Invalid);
            }
            while let Some(absent) = cursor.fields.first().filter(|field| u64::from(field.number) < number) {
                cursor.fields = &cursor.fields[1..];
                if absent.empty == Empty::Null {
                    *value = Node::Null;
                    return Ok(Some(absent.name));
                }
            }
            if cursor.bytes.is_empty() {
                let Some(parent) = self.parents.pop() else { return Ok(self.next_type_member(value)) };
                *cursor = parent;
                continue;
            }
            let Some(field) = cursor.fields.first().filter(|field| u64::from(field.number) == number) else {
                // A field of a newer server, which may repeat.
                cursor.bytes = rest;
                cursor.next_number = number;
                continue;
            };
            cursor.fields = &cursor.fields[1..];
            cursor.next_number = number + 1;
            // Starts at this field, because the elements of a list or map are this field and its repetitions.
            let mut repeated_bytes = core::mem::replace(&mut cursor.bytes, rest);
            if field.empty == Empty::Omit && matches!(payload, Payload::Varint(0) | Payload::Bytes([])) {
                continue;
            }
            match (field.shape, &field.element) {
                // Most fields are one of these two. Writing them in place keeps the loop small.
                (Shape::One, Type::Text) => *value = Node::Text(payload.bytes()?),
                (Shape::One, Type::Struct(inner)) => *value = Node::Struct(inner, payload.bytes()?),
                (Shape::List | Shape::Map, element) => {
                    let repeated = Repeated::take(&mut repeated_bytes, number, element)?;
                    cursor.bytes = repeated_bytes;
                    *value = if field.shape == Shape::List { Node::List(repeated) } else { Node::Map(repeated) };
                }
                (Shape::Inline, Type::Struct(inner)) => {
                    self.parents.push(*cursor);
                    *cursor = Cursor { fields: inner.0, bytes: payload.bytes()?, next_number: 1 };
                    continue;
                }
                (Shape::One | Shape::Inline, element) => *value = Node::new(element, payload)?,
            }
            return Ok(Some(field.name));
        }
    }

    /// Returns `apiVersion` and then `kind`, which follow the fields of a top-level object.
    fn next_type_member(&mut self, value: &mut Node<'a>) -> Option<&'static str> {
        let (name, text) = match self.api_version.take() {
            Some(api_version) => ("apiVersion", api_version),
            None => ("kind", self.kind.take()?),
        };
        *value = Node::Text(text.as_bytes());
        Some(name)
    }
}

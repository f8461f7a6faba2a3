//! A serde `Deserializer` over [`Node`]s.
//!
//! It covers the common cases. Anything else, such as a map with integer keys, fails here and is decoded through JSON.

use super::node::{Members, Node, Repeated};
use super::reader::Invalid;
use super::schema::Message;
use super::timestamp;
use crate::object::json::repair_utf8;
use alloc::borrow::Cow;
use base64::prelude::{BASE64_STANDARD, Engine};
use core::cell::Cell;
use serde::de::value::StrDeserializer;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

/// Deserializes one [`Node`].
#[derive(Clone, Copy)]
pub(super) struct Value<'node, 'a> {
    pub(super) node: &'node Node<'a>,
    /// Present during a [coverage](super::coverage) check.
    pub(super) findings: Option<&'a Findings>,
}

/// What a coverage check has learned about a type.
#[derive(Default)]
pub(super) struct Findings {
    /// The type reads more than the tables describe.
    pub(super) is_uncovered: Cell<bool>,
    /// The fields of the struct at the end of the probed path.
    pub(super) wanted: Cell<&'static [&'static str]>,
}

impl<'a> Value<'_, 'a> {
    /// Opens this node as an object. `wanted` is `None` if the type accepts any member.
    #[inline]
    fn members(self, wanted: Option<&'static [&'static str]>) -> Result<ObjectAccess<'a>, Invalid> {
        let (message, bytes, root) = if let Node::Struct(message, bytes) = *self.node {
            (message, bytes, None)
        } else if let Node::Root(kind, bytes) = *self.node {
            (kind.message, bytes, Some(kind))
        } else if let Node::Map(map) = *self.node {
            return Ok(ObjectAccess { source: MapInput::Map(map), value: Node::Null, findings: self.findings });
        } else {
            return Err(Invalid);
        };
        if let Some(findings) = self.findings {
            findings.is_uncovered.set(findings.is_uncovered.get() || !covers(message, wanted));
            // The end of the probed path. Failing here keeps user code from seeing a made-up value.
            if bytes.is_empty() {
                findings.wanted.set(wanted.unwrap_or_default());
                return Err(Invalid);
            }
        }
        Ok(ObjectAccess {
            source: MapInput::Message(Members::new(message, bytes, root)),
            value: Node::Null,
            findings: self.findings,
        })
    }
}

/// True if the JSON of `message` can have the member `name`. Protobuf leaves out the type of an object.
pub(super) fn is_member(message: &Message, name: &str) -> bool {
    matches!(name, "apiVersion" | "kind") || message.has(name)
}

#[cold]
fn covers(message: &Message, wanted: Option<&[&str]>) -> bool {
    match wanted {
        Some(names) => names.iter().all(|name| is_member(message, name)),
        // `Metadata` and kube's `PartialObjectMeta` use `flatten`, and metadata is the same in all releases of the tables.
        None => {
            message.has("managedFields")
                || message.has("fieldsV1")
                || matches!(message.0, [only] if only.name == "metadata")
        }
    }
}

impl<'de> Deserializer<'de> for Value<'_, 'de> {
    type Error = Invalid;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        match *self.node {
            Node::Null => visitor.visit_unit(),
            Node::Bool(value) => visitor.visit_bool(value),
            Node::Int(value @ 0..) => visitor.visit_u64(value as u64),
            Node::Int(value) => visitor.visit_i64(value),
            Node::Text(_) | Node::Bytes(_) | Node::Time { .. } => self.deserialize_str(visitor),
            Node::Json(json) => {
                let mut json = serde_json::Deserializer::from_str(core::str::from_utf8(json).map_err(|_| Invalid)?);
                json.deserialize_any(visitor).and_then(|value| json.end().map(|()| value)).map_err(|_| Invalid)
            }
            Node::Root(..) | Node::Struct(..) | Node::Map(_) => self.deserialize_map(visitor),
            Node::List(_) => self.deserialize_seq(visitor),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        if let Node::Text(text) = *self.node {
            match core::str::from_utf8(text) {
                Ok(text) => visitor.visit_borrowed_str(text),
                Err(_) => visitor.visit_str(&repair_utf8(text)),
            }
        } else if let Node::Time { seconds, micros } = *self.node {
            visitor.visit_str(timestamp::format(seconds, micros, &mut [0; 27])?)
        } else if let Node::Bytes(bytes) = *self.node {
            visitor.visit_string(BASE64_STANDARD.encode(bytes))
        } else {
            Err(Invalid)
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        if matches!(self.node, Node::Null) { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Invalid> {
        // serde_json's `RawValue`, which keeps every member.
        if let Some(findings) = self.findings.filter(|_| name.starts_with('$')) {
            findings.is_uncovered.set(true);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        // Protobuf does not distinguish `null` from `[]`.
        let node = if matches!(self.node, Node::Null) { &Node::List(Repeated::EMPTY) } else { self.node };
        let Node::List(list) = *node else { return Err(Invalid) };
        let mut access = ListAccess { rest: list, findings: self.findings };
        let value = visitor.visit_seq(&mut access)?;
        if access.rest.len == 0 { Ok(value) } else { Err(Invalid) }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        let node = if matches!(self.node, Node::Null) { &Node::Map(Repeated::EMPTY) } else { self.node };
        visitor.visit_map(Value { node, ..self }.members(None)?)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Invalid> {
        visitor.visit_map(self.members(Some(fields))?)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Invalid> {
        let Node::Text(text) = *self.node else { return self.members(Some(variants)).and(Err(Invalid)) };
        visitor.visit_enum(StrDeserializer::new(&repair_utf8(text)))
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        if self.findings.is_some() { Err(Invalid) } else { visitor.visit_unit() }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char bytes byte_buf unit unit_struct tuple tuple_struct identifier
    }
}

/// Gives serde the members of a message or map.
struct ObjectAccess<'a> {
    source: MapInput<'a>,
    value: Node<'a>,
    findings: Option<&'a Findings>,
}

enum MapInput<'a> {
    Message(Members<'a>),
    Map(Repeated<'a>),
}

impl<'a> ObjectAccess<'a> {
    fn next_key_text(&mut self) -> Result<Option<Cow<'a, str>>, Invalid> {
        match &mut self.source {
            MapInput::Message(members) => loop {
                let Some(name) = members.next(&mut self.value)? else { return Ok(None) };
                // A rejected `null` must not end a coverage check early.
                if self.findings.is_none() || !matches!(self.value, Node::Null) {
                    return Ok(Some(name.into()));
                }
            },
            MapInput::Map(map) if map.len == 0 => Ok(None),
            MapInput::Map(map) => {
                let key;
                (key, self.value) = map.next_entry()?;
                Ok(Some(repair_utf8(key)))
            }
        }
    }
}

impl<'de> MapAccess<'de> for ObjectAccess<'de> {
    type Error = Invalid;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Invalid> {
        match self.next_key_text()? {
            Some(key) => seed.deserialize(StrDeserializer::new(&key)).map(Some),
            None => Ok(None),
        }
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Invalid> {
        seed.deserialize(Value { node: &self.value, findings: self.findings })
    }
}

/// Gives serde the elements of a list.
struct ListAccess<'a> {
    rest: Repeated<'a>,
    findings: Option<&'a Findings>,
}

impl<'de> SeqAccess<'de> for ListAccess<'de> {
    type Error = Invalid;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Invalid> {
        if self.rest.len == 0 {
            return Ok(None);
        }
        seed.deserialize(Value { node: &self.rest.next_element()?, findings: self.findings }).map(Some)
    }

    /// Exact, so that a cached `Vec` has no spare capacity.
    fn size_hint(&self) -> Option<usize> {
        Some(self.rest.len as usize)
    }
}

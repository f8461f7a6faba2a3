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
use core::cell::{Cell, RefCell};
use serde::de::value::StrDeserializer;
use serde::de::{DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};
use smallvec::SmallVec;

/// Deserializes one [`Node`].
#[derive(Clone, Copy)]
pub(super) struct Value<'node, 'a> {
    pub(super) node: &'node Node<'a>,
    pub(super) mode: &'a Mode,
}

/// Why an object is deserialized.
pub(super) enum Mode {
    Plain,
    /// For a projection, which does not get the `null` members that it rejects.
    Projection(Nulls),
    /// For a [coverage](super::coverage) check.
    Coverage {
        /// The type reads more than the tables describe.
        is_uncovered: Cell<bool>,
    },
}

/// The `null` members that a type has rejected. serde cannot take a member back, so each costs another attempt.
#[derive(Default)]
pub(super) struct Nulls {
    /// The member that is being read, if it is `null`.
    current: Cell<Option<FieldName>>,
    rejected: RefCell<SmallVec<FieldName, 4>>,
    /// Set beside the error, which user code may turn into a default.
    retry: Cell<Option<Retry>>,
}

/// How to decode an object again.
#[derive(Clone, Copy)]
pub(super) enum Retry {
    WithoutNull,
    /// A map has rejected a key, which JSON can also offer as a number.
    ThroughJson,
}

/// A member of a message, and the struct that reads it.
#[derive(Clone, Copy, PartialEq, Eq)]
struct FieldName {
    owner: &'static str,
    member: &'static str,
}

impl Mode {
    /// Call it after each attempt, even one that has succeeded.
    pub(super) fn take_retry(&self) -> Option<Retry> {
        if let Mode::Projection(nulls) = self { nulls.retry.take() } else { None }
    }

    #[cold]
    fn value_rejected(&self) {
        if let Mode::Projection(nulls) = self {
            let Some(field) = nulls.current.take() else { return };
            nulls.rejected.borrow_mut().push(field);
            nulls.retry.set(Some(Retry::WithoutNull));
        }
    }

    #[cold]
    fn key_rejected(&self, source: &MapInput<'_>) -> Invalid {
        match (self, source) {
            (Mode::Projection(nulls), MapInput::Map(_)) => nulls.retry.set(Some(Retry::ThroughJson)),
            _ => self.value_rejected(),
        }
        Invalid
    }

    /// Returns true if the type gets this `null` member.
    fn offers_null(&self, field: FieldName) -> bool {
        match self {
            Mode::Plain => true,
            Mode::Projection(nulls) => {
                let is_offered = !nulls.rejected.borrow().contains(&field);
                nulls.current.set(is_offered.then_some(field));
                is_offered
            }
            // A rejected `null` must not end the check early.
            Mode::Coverage { .. } => false,
        }
    }
}

impl<'a> Value<'_, 'a> {
    /// Opens this node as an object, for the struct `owner`. `wanted` is `None` if the type accepts any member.
    #[inline]
    fn members(
        self,
        owner: &'static str,
        wanted: Option<&'static [&'static str]>,
    ) -> Result<ObjectAccess<'a>, Invalid> {
        let (message, bytes, root) = if let Node::Struct(message, bytes) = *self.node {
            (message, bytes, None)
        } else if let Node::Root(kind, bytes) = *self.node {
            (kind.message, bytes, Some(kind))
        } else if let Node::Map(map) = *self.node {
            return Ok(ObjectAccess { source: MapInput::Map(map), value: Node::Null, owner, mode: self.mode });
        } else {
            return Err(Invalid);
        };
        if let Mode::Coverage { is_uncovered } = self.mode {
            is_uncovered.set(is_uncovered.get() || !covers(message, wanted));
            // The end of the probed path. Failing here keeps user code from seeing a made-up value.
            if bytes.is_empty() {
                return Err(Invalid);
            }
        }
        Ok(ObjectAccess {
            source: MapInput::Message(Members::new(message, bytes, root)),
            value: Node::Null,
            owner,
            mode: self.mode,
        })
    }
}

/// True if the JSON of `message` can have the member `name`. Protobuf leaves out the type of an object.
fn is_member(message: &Message, name: &str) -> bool {
    matches!(name, "apiVersion" | "kind") || message.has(name)
}

#[cold]
fn covers(message: &Message, wanted: Option<&[&str]>) -> bool {
    match wanted {
        Some(names) => names.iter().all(|name| is_member(message, name)),
        None => is_fully_known(message),
    }
}

/// True if a type may keep all members of `message`. `Metadata` and kube's `PartialObjectMeta` use `flatten`, and metadata is
/// the same in all releases of the tables.
pub(super) fn is_fully_known(message: &Message) -> bool {
    message.has("managedFields") || message.has("fieldsV1") || matches!(message.0, [only] if only.name == "metadata")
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
        if let Mode::Coverage { is_uncovered } = self.mode {
            is_uncovered.set(is_uncovered.get() || name.starts_with('$'));
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        // Protobuf does not distinguish `null` from `[]`.
        let node = if matches!(self.node, Node::Null) { &Node::List(Repeated::EMPTY) } else { self.node };
        let Node::List(list) = *node else { return Err(Invalid) };
        let mut access = ListAccess { rest: list, mode: self.mode };
        let value = visitor.visit_seq(&mut access)?;
        if access.rest.len == 0 { Ok(value) } else { Err(Invalid) }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        let node = if matches!(self.node, Node::Null) { &Node::Map(Repeated::EMPTY) } else { self.node };
        visitor.visit_map(Value { node, ..self }.members("", None)?)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Invalid> {
        visitor.visit_map(self.members(name, Some(fields))?)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Invalid> {
        if let Node::Text(text) = *self.node {
            return visitor.visit_enum(StrDeserializer::new(&repair_utf8(text)));
        }
        let mut members = self.members("", Some(variants))?;
        let variant = visitor.visit_enum(&mut members)?;
        // As in JSON, the variant must be the only member.
        if members.next_key_text()?.is_none() { Ok(variant) } else { Err(Invalid) }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        if matches!(self.mode, Mode::Coverage { .. }) { Err(Invalid) } else { visitor.visit_unit() }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char bytes byte_buf unit unit_struct tuple tuple_struct identifier
    }
}

/// Gives serde the members of a message or map.
struct ObjectAccess<'a> {
    source: MapInput<'a>,
    value: Node<'a>,
    owner: &'static str,
    mode: &'a Mode,
}

enum MapInput<'a> {
    Message(Members<'a>),
    Map(Repeated<'a>),
}

impl<'a> ObjectAccess<'a> {
    fn next_key_text(&mut self) -> Result<Option<Cow<'a, str>>, Invalid> {
        if let Mode::Projection(nulls) = self.mode {
            nulls.current.set(None);
        }
        match &mut self.source {
            MapInput::Message(members) => loop {
                let Some(name) = members.next(&mut self.value)? else { return Ok(None) };
                if !matches!(self.value, Node::Null)
                    || self.mode.offers_null(FieldName { owner: self.owner, member: name })
                {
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
            Some(key) => match seed.deserialize(Key(&key)) {
                Ok(key) => Ok(Some(key)),
                Err(Invalid) => Err(self.mode.key_rejected(&self.source)),
            },
            None => Ok(None),
        }
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Invalid> {
        let value = seed.deserialize(Value { node: &self.value, mode: self.mode });
        if let Err(Invalid) = value {
            self.mode.value_rejected();
        }
        value
    }
}

impl<'de, 'node> EnumAccess<'de> for &'node mut ObjectAccess<'de> {
    type Error = Invalid;
    type Variant = Value<'node, 'de>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), Invalid> {
        let variant = self.next_key_seed(seed)?.ok_or(Invalid)?;
        Ok((variant, Value { node: &self.value, mode: self.mode }))
    }
}

impl<'de> VariantAccess<'de> for Value<'_, 'de> {
    type Error = Invalid;

    fn unit_variant(self) -> Result<(), Invalid> {
        if matches!(self.node, Node::Null) { Ok(()) } else { Err(Invalid) }
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Invalid> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Invalid> {
        self.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value, Invalid> {
        self.deserialize_struct(core::any::type_name::<V>(), fields, visitor)
    }
}

/// The name of a member. As the key of a map, it may be an enum or a newtype.
struct Key<'a>(&'a str);

impl<'de> Deserializer<'de> for Key<'_> {
    type Error = Invalid;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Invalid> {
        visitor.visit_str(self.0)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Invalid> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Invalid> {
        visitor.visit_enum(StrDeserializer::new(self.0))
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct seq tuple
        tuple_struct map struct identifier ignored_any
    }
}

/// Gives serde the elements of a list.
struct ListAccess<'a> {
    rest: Repeated<'a>,
    mode: &'a Mode,
}

impl<'de> SeqAccess<'de> for ListAccess<'de> {
    type Error = Invalid;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Invalid> {
        if self.rest.len == 0 {
            return Ok(None);
        }
        seed.deserialize(Value { node: &self.rest.next_element()?, mode: self.mode }).map(Some)
    }

    /// Exact, so that a cached `Vec` has no spare capacity.
    fn size_hint(&self) -> Option<usize> {
        Some(self.rest.len as usize)
    }
}

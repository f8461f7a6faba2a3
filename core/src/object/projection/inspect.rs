//! Finds out what a type reads at one place of an object, by deserializing a document that has only the path to it.
//!
//! Every such attempt fails, so no value of the user's type is ever finished.

use super::required::{self, Stop};
use alloc::vec::Vec;
use core::cell::Cell;
use core::hash::BuildHasher;
use core::mem::discriminant;
use foldhash::fast::FixedState;
use serde::de::value::StrDeserializer;
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor,
};

pub(crate) type Names = &'static [&'static str];

/// One step from a JSON value to a part of it.
#[derive(Clone, Copy)]
pub(crate) enum Step {
    Member(&'static str),
    /// An element of a list.
    Element,
    /// A value of a map.
    Entry,
}

/// How a type reads a JSON object.
#[derive(Clone, Copy, Default)]
pub(crate) enum Reading {
    #[default]
    Skipped,
    /// As a struct with these fields or an enum with these variants, aliases included.
    Named(Names),
    /// Without naming its members, as a map, a flattened struct or an untagged enum does.
    Unnamed,
    /// As serde_json's `RawValue`.
    Raw,
}

/// Inspects one type.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Inspector(fn(Route<'_>));

impl Inspector {
    pub(crate) const fn of<T: DeserializeOwned>() -> Self {
        Inspector(|route| drop(T::deserialize(route)))
    }

    pub(crate) fn reading(self, path: &[Step]) -> Reading {
        self.run(path, None).reading.get()
    }

    /// True if the struct or enum at `path` reads both names into the same field or variant.
    pub(crate) fn is_alias(self, path: &[Step], one: &'static str, other: &'static str) -> bool {
        let identify = |name| self.identify(path, name);
        // A hand-written visitor may read its keys as strings, which all look alike.
        identify(one) == identify(other) && identify(one) != identify("")
    }

    /// True if `name` is the variant with `#[serde(other)]` of the enum at `path`, which also has `sibling`.
    pub(crate) fn is_catch_all(self, path: &[Step], name: &'static str, sibling: &'static str) -> bool {
        let identify = |name| self.identify(path, name);
        identify(name) == identify("") && identify(name) != identify(sibling)
    }

    fn identify(self, path: &[Step], name: &'static str) -> Option<u64> {
        self.run(&[path, &[Step::Member(name)]].concat(), None).last_member.get()
    }

    /// The fields that the struct at `path` requires, as far as that can be found without running user code.
    pub(crate) fn required(self, path: &[Step]) -> Vec<&'static str> {
        required::find(&|given| self.run(path, Some(given)).stop.take())
    }

    fn run(self, path: &[Step], given: Option<&[required::Member]>) -> Findings {
        let findings = Findings::default();
        (self.0)(Route { path, given, findings: &findings });
        findings
    }
}

/// What one attempt has seen at the end of its path.
#[derive(Default)]
struct Findings {
    reading: Cell<Reading>,
    /// Identifies the field or variant that the path's last name selects. `None` if the type rejects that name.
    last_member: Cell<Option<u64>>,
    stop: Cell<Stop>,
}

/// A document that has only `path`.
#[derive(Clone, Copy)]
struct Route<'a> {
    path: &'a [Step],
    /// The members to give the struct at the end of the path, in a search for its required fields.
    given: Option<&'a [required::Member]>,
    findings: &'a Findings,
}

impl Route<'_> {
    fn inner(self) -> Self {
        Route { path: &self.path[1..], ..self }
    }

    fn found<T>(self, reading: Reading) -> Result<T, Stop> {
        self.findings.reading.set(reading);
        Err(Stop::Other)
    }

    fn name<'de, S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Stop> {
        let name = if let Step::Member(name) = self.path[0] { name } else { "" };
        self.findings.last_member.set(None);
        let member = seed.deserialize(StrDeserializer::<Stop>::new(name))?;
        // A derived type reads a name into an enum, with one variant for each field.
        self.findings.last_member.set(Some(FixedState::default().hash_one(discriminant(&member))));
        Ok(member)
    }
}

impl<'de> Deserializer<'de> for Route<'_> {
    type Error = Stop;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        match self.path.first() {
            Some(Step::Element) => self.deserialize_seq(visitor),
            Some(Step::Member(_) | Step::Entry) | None => self.deserialize_map(visitor),
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        if self.path.is_empty() { self.found(Reading::Unnamed) } else { visitor.visit_map(self) }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        if self.path.is_empty() { Err(Stop::Other) } else { visitor.visit_seq(self) }
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, fields: Names, visitor: V) -> Result<V::Value, Stop> {
        if !self.path.is_empty() {
            return visitor.visit_map(self);
        }
        if let Some(given) = self.given {
            self.findings.stop.set(required::attempt(given, visitor));
        }
        self.found(Reading::Named(fields))
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, variants: Names, visitor: V) -> Result<V::Value, Stop> {
        if self.path.is_empty() { self.found(Reading::Named(variants)) } else { visitor.visit_enum(self) }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &str, visitor: V) -> Result<V::Value, Stop> {
        if name.starts_with("$serde_json") { self.found(Reading::Raw) } else { visitor.visit_newtype_struct(self) }
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Stop> {
        Err(Stop::Other)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct tuple
        tuple_struct identifier
    }
}

/// Fails even if user code has turned the error of an inner value into a default.
fn never<T>(result: Result<T, Stop>) -> Result<T, Stop> {
    result.and(Err(Stop::Other))
}

impl<'de> MapAccess<'de> for Route<'_> {
    type Error = Stop;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Stop> {
        if self.path.is_empty() { Err(Stop::Other) } else { self.name(seed).map(Some) }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Stop> {
        let (_, path) = core::mem::take(&mut self.path).split_first().ok_or(Stop::Other)?;
        never(seed.deserialize(Route { path, ..*self }))
    }
}

impl<'de> SeqAccess<'de> for Route<'_> {
    type Error = Stop;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Stop> {
        // A visitor that skips bad elements must reach an end.
        if self.path.is_empty() { Ok(None) } else { self.next_value_seed(seed).map(Some) }
    }
}

impl<'de> EnumAccess<'de> for Route<'_> {
    type Error = Stop;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Stop> {
        Ok((self.name(seed)?, self.inner()))
    }
}

impl<'de> VariantAccess<'de> for Route<'_> {
    type Error = Stop;

    fn unit_variant(self) -> Result<(), Stop> {
        Err(Stop::Other)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Stop> {
        never(seed.deserialize(self))
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Stop> {
        self.deserialize_seq(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value, Stop> {
        self.deserialize_struct("", fields, visitor)
    }
}

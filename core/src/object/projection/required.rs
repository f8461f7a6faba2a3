//! Finds the fields that a derived struct requires.
//!
//! serde names only the first missing field. To learn of the next, that one gets an empty value. Such a value goes only to
//! serde's own code and to derived code, so the search ends at a field with `deserialize_with`, `try_from` or a hand-written
//! `Deserialize`. Those are told apart by their type names. If the compiler's names change, fewer fields are found.

use super::inspect::Names;
use alloc::vec;
use alloc::vec::Vec;
use core::any::type_name;
use core::{fmt, iter};
use serde::de::value::{SeqDeserializer, StrDeserializer};
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, Visitor};

/// The most required fields of a struct and of the structs that it requires.
const MAX_FIELDS: usize = 200;

/// Crates whose hand-written visitors only build a value.
const TRUSTED_CRATES: [&str; 5] = ["serde::", "serde_core::", "serde_json::", "k8s_openapi::", "informer_core::"];

/// A field that gets an empty value, with the fields that this value needs in turn.
pub(super) struct Member {
    name: &'static str,
    members: Vec<Member>,
}

/// Why an attempt has ended.
#[derive(Debug, Default)]
pub(super) enum Stop {
    /// A required field is missing. The path starts with the innermost name.
    Missing(Vec<&'static str>),
    #[default]
    Other,
}

/// Repeats an [`attempt`] with each field that it has missed, and returns their names.
pub(super) fn find(attempt: &dyn Fn(&[Member]) -> Stop) -> Vec<&'static str> {
    let mut given = Vec::<Member>::new();
    for _ in 0..MAX_FIELDS {
        let Stop::Missing(path) = attempt(&given) else { break };
        let mut members = &mut given;
        for name in path.into_iter().rev() {
            let at = members.iter().position(|member| member.name == name).unwrap_or(members.len());
            if at == members.len() {
                members.push(Member { name, members: Vec::new() });
            }
            members = &mut members[at].members;
        }
    }
    given.iter().map(|member| member.name).collect()
}

/// Gives a struct's visitor the members, and drops the result.
pub(super) fn attempt<'de, V: Visitor<'de>>(given: &[Member], visitor: V) -> Stop {
    if is_derived(type_name::<V>()) { visitor.visit_map(Members(given)).err().unwrap_or_default() } else { Stop::Other }
}

fn is_derived(visitor: &str) -> bool {
    visitor.contains("::__Visitor")
}

struct Members<'a>(&'a [Member]);

impl<'de> MapAccess<'de> for Members<'_> {
    type Error = Stop;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Stop> {
        self.0.first().map(|member| seed.deserialize(StrDeserializer::new(member.name))).transpose()
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Stop> {
        let (member, rest) = self.0.split_first().ok_or(Stop::Other)?;
        self.0 = rest;
        let value = seed.deserialize(EmptyValue { members: &member.members, field_type: type_name::<S::Value>() });
        value.map_err(|stop| stop.inside(member.name))
    }
}

/// The empty value of whatever type a field has.
struct EmptyValue<'a> {
    members: &'a [Member],
    field_type: &'static str,
}

impl EmptyValue<'_> {
    /// Fails if user code would receive the value: as the visitor, or to convert its result to the field's type.
    fn check<'de, V: Visitor<'de>>(&self) -> Result<(), Stop> {
        let visitor = type_name::<V>().trim_start_matches('<');
        let is_trusted = if is_derived(visitor) {
            // With `remote`, serde derives a function outside the trait, whose result goes to user code.
            visitor.contains("::de::Deserialize")
        } else {
            TRUSTED_CRATES.iter().any(|name| visitor.starts_with(name))
        };
        if is_trusted && type_name::<V::Value>() == self.field_type { Ok(()) } else { Err(Stop::Other) }
    }
}

impl<'de> Deserializer<'de> for EmptyValue<'_> {
    type Error = Stop;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        self.check::<V>()?;
        visitor.visit_u64(0)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        self.check::<V>()?;
        visitor.visit_bool(false)
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        self.check::<V>()?;
        visitor.visit_str("")
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        self.check::<V>()?;
        visitor.visit_seq(SeqDeserializer::new(iter::empty::<()>()))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Stop> {
        // A derived struct reads a map only if it flattens a field, whose type would get the rest of the members.
        let flattens = is_derived(type_name::<V>()) && !self.field_type.starts_with("informer_core::");
        if flattens { Err(Stop::Other) } else { self.deserialize_struct("", &[], visitor) }
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, _: Names, visitor: V) -> Result<V::Value, Stop> {
        self.check::<V>()?;
        visitor.visit_map(Members(self.members))
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, variants: Names, visitor: V) -> Result<V::Value, Stop> {
        self.check::<V>()?;
        visitor.visit_enum(StrDeserializer::new(variants.first().ok_or(Stop::Other)?))
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str bytes byte_buf option unit unit_struct newtype_struct tuple
        tuple_struct identifier ignored_any
    }
}

impl Stop {
    fn inside(mut self, name: &'static str) -> Self {
        if let Stop::Missing(path) = &mut self {
            path.push(name);
        }
        self
    }
}

impl Error for Stop {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Stop::Other
    }

    fn missing_field(name: &'static str) -> Self {
        Stop::Missing(vec![name])
    }
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the fields of this projection are being checked")
    }
}

impl core::error::Error for Stop {}

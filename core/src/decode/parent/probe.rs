//! [`probe`]: finds the first value of a JSON document that does not fit a type.
//!
//! ```text
//! struct Db { status: Status }    struct Status { phase: Phase }    enum Phase { Up, Down }
//!
//! {"status": {"phase": "Paused"}}    pointer /status/phase, unknown variant "Paused", variants Up and Down
//! {"status": {}}                     pointer /status/phase
//! ```
//!
//! An error of `serde_json` has such facts only in its message. So this file has a deserializer that accepts the same
//! input, with [`Misfit`] as its error. A misfit starts at the failing value, with an empty pointer. As it is returned
//! through each enclosing list and object, that container prepends its segment. In the first example:
//!
//! | The misfit leaves | `pointer` | `struct_fields` | `status_fields` |
//! |---|---|---|---|
//! | The member `phase` | `/phase` | | |
//! | The struct `Status` | `/phase` | `phase` | |
//! | The member `status` | `/status/phase` | | `phase` |

use crate::object::Object;
use crate::object::misspelling::misspelled_field;
use crate::object::number::PlainNumber;
use alloc::format;
use alloc::string::{String, ToString};
use core::any::type_name;
use core::{fmt, iter, slice};
use serde::de::value::MapAccessDeserializer;
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, Error, Expected, IntoDeserializer, MapAccess, SeqAccess,
    Unexpected, Visitor,
};
use serde_json::{Number, Value, json, map};

type Names = &'static [&'static str];

/// A string that a probe passes on as bytes, which even a `Value` rejects. A caller puts it into a document to test a
/// place: if the probe still succeeds, the type ignores that place or swallows its errors.
pub(crate) const MARKER: &str = "\0informer marker";

/// [`probe`] for one type, so that its callers need not be generic.
pub type Probe = fn(&Value) -> Result<(), Misfit>;

/// Checks whether `document` fits `T`.
pub fn probe<T: DeserializeOwned>(document: &Value) -> Result<(), Misfit> {
    T::deserialize(ValueProbe(document)).map(drop)
}

/// Like [`probe`], but it sees through a wrapper such as `Compact`.
pub fn probe_object<T: Object>(document: &Value) -> Result<(), Misfit> {
    T::deserialize_contents(ValueProbe(document))
}

/// A value that does not fit its type, or is missing.
#[derive(Debug, Default)]
pub struct Misfit {
    /// A JSON pointer to the value. serde copies a flattened struct, or an internally tagged or untagged enum, into a
    /// buffer before it reads that, so for a misfit in there it points to the whole container.
    pub(crate) pointer: String,
    /// Makes an empty list or map, if the type has expected one in place of a `null`.
    pub(crate) empty_collection: Option<fn() -> Value>,
    /// Which segments of `pointer` are keys of a map, with one bit for each. For `/labels/app` it is `0b10`. All values
    /// of a map have one type, so the caller can treat such a segment as a wildcard, and fix them all at once.
    pub(crate) map_keys: u64,
    /// The key itself does not fit, or the value's type depends on an enum's tag. The same value may then fit in
    /// another entry of a map, so no further bit of `map_keys` is set.
    forbids_wildcard: bool,
    pub(crate) is_marker: bool,
    /// The name in the document, if it is not a variant of its enum.
    pub(super) unknown_variant: Option<String>,
    /// What was expected in place of `unknown_variant`.
    pub(super) variants: Names,
    /// Set by a struct to its field names. If its container holds it as `status`, they become `status_fields`.
    struct_fields: Option<Names>,
    /// The field names of the document's `status`, if that is a struct and contains the misfit.
    pub(super) status_fields: Option<Names>,
    /// The value is missing from an object that has none of its struct's fields.
    pub(super) lacks_all_fields: bool,
}

impl Misfit {
    /// The pointer to edit. For the unknown tag in `{"type": "New"}`, `pointer` ends at the object, and this at `type`.
    pub(super) fn locate(&self, document: &Value) -> String {
        let is_unknown_tag = |value: &Value| self.unknown_variant.as_ref().is_some_and(|variant| value == variant);
        let object = document.pointer(&self.pointer).and_then(Value::as_object);
        let tag = object.and_then(|members| members.iter().find(|(_, value)| is_unknown_tag(value)));
        self.pointer.clone() + &tag.map(|(name, _)| segment(name)).unwrap_or_default()
    }

    /// True if the misfit is the value at the pointer `root`, or a part of that value.
    pub(crate) fn is_within(&self, root: &str) -> bool {
        self.pointer.strip_prefix(root).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Moves the misfit from a member or element of this name to its container.
    fn prepend(mut self, name: &str) -> Self {
        self.pointer.insert_str(0, &segment(name));
        // Bit 0 is for the new segment. `expected_map` sets it if the container is a map.
        self.map_keys <<= 1;
        // Each container overwrites this, so only the document's own member `status` counts in the end.
        self.status_fields = self.struct_fields.take().filter(|_| name == "status");
        self
    }

    /// Records that the type `type_name` has failed to read `value` as a map.
    fn expected_map(mut self, value: &Value, type_name: &str) -> Self {
        let is_in_an_entry = !self.pointer.is_empty();
        if is_in_an_entry && is_map_type(type_name) && !self.forbids_wildcard {
            self.map_keys |= 1;
        }
        self.expected_collection(value, || json!({}))
    }

    /// Records that a type has failed to read `value` as a list or a map. `empty` makes an empty one.
    fn expected_collection(self, value: &Value, empty: fn() -> Value) -> Self {
        if value.is_null() { Misfit { empty_collection: Some(empty), ..self } } else { self }
    }
}

/// A struct with `flatten` or a hand-written visitor reads a map too, so only the type's name shows a real one.
fn is_map_type(type_name: &str) -> bool {
    let name = type_name.split_once('<').and_then(|(path, _)| path.rsplit("::").next());
    matches!(name, Some("BTreeMap" | "HashMap" | "IndexMap"))
}

/// The name as a segment of a JSON pointer, with its leading slash.
pub(crate) fn segment(name: &str) -> String {
    format!("/{}", name.replace('~', "~0").replace('/', "~1"))
}

impl Error for Misfit {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Misfit::default()
    }

    fn invalid_type(found: Unexpected<'_>, _: &dyn Expected) -> Self {
        Misfit { is_marker: matches!(found, Unexpected::Bytes(_)), ..Misfit::default() }
    }

    fn missing_field(name: &'static str) -> Self {
        Misfit::default().prepend(name)
    }

    fn unknown_variant(variant: &str, variants: Names) -> Self {
        Misfit { unknown_variant: Some(variant.into()), variants, ..Misfit::default() }
    }
}

impl fmt::Display for Misfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} does not fit its type", self.pointer)
    }
}

impl core::error::Error for Misfit {}

/// Rejects a member that is one of the unset `fields` in another spelling, as decoding does.
fn check_spelling(members: &map::Map<String, Value>, fields: Names) -> Result<(), Misfit> {
    let is_misspelled =
        |name: &&String| misspelled_field(name.as_bytes(), fields).is_some_and(|it| !members.contains_key(it));
    members.keys().find(is_misspelled).map_or(Ok(()), |name| Err(Misfit::default().prepend(name)))
}

struct ValueProbe<'de>(&'de Value);

impl<'de> Deserializer<'de> for ValueProbe<'de> {
    type Error = Misfit;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        match self.0 {
            Value::Null => visitor.visit_unit(),
            Value::Bool(flag) => visitor.visit_bool(*flag),
            Value::Number(number) => match PlainNumber::of(number) {
                Some(PlainNumber::Unsigned(number)) => visitor.visit_u64(number),
                Some(PlainNumber::Negative(number)) => visitor.visit_i64(number),
                Some(PlainNumber::Float(number)) => visitor.visit_f64(number),
                None => number.deserialize_any(visitor),
            }
            .map_err(Misfit::custom),
            Value::String(text) if text == MARKER => visitor.visit_bytes(&[]),
            Value::String(text) => visitor.visit_borrowed_str(text),
            Value::Array(items) => visitor.visit_seq(Items(items.iter().enumerate())),
            Value::Object(members) => visitor.visit_map(Members(members.iter().peekable())),
        }
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        let Value::Number(number) = self.0 else { return self.deserialize_any(visitor) };
        number.deserialize_i128(visitor).map_err(Misfit::custom)
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        let Value::Number(number) = self.0 else { return self.deserialize_any(visitor) };
        number.deserialize_u128(visitor).map_err(Misfit::custom)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        let value = self.0;
        self.deserialize_any(visitor).map_err(|misfit| misfit.expected_collection(value, || json!([])))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        let value = self.0;
        self.deserialize_any(visitor).map_err(|misfit| misfit.expected_map(value, type_name::<V::Value>()))
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &str, fields: Names, visitor: V) -> Result<V::Value, Misfit> {
        let members = self.0.as_object().ok_or_else(Misfit::default)?;
        let result = check_spelling(members, fields).and_then(|()| {
            visitor.visit_map(Members(members.iter().peekable())).map_err(|mut misfit| {
                misfit.lacks_all_fields |= fields.iter().all(|field| !members.contains_key(*field));
                misfit
            })
        });
        result.map_err(|misfit| Misfit { struct_fields: Some(fields), ..misfit })
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value, Misfit> {
        // Only serde_json can build a `RawValue`.
        if name.starts_with("$serde_json") {
            return self.0.deserialize_newtype_struct(name, visitor).map_err(Misfit::custom);
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, variants: Names, visitor: V) -> Result<V::Value, Misfit> {
        match self.0 {
            Value::String(variant) => visitor.visit_enum(variant.as_str().into_deserializer()),
            Value::Object(members) if members.len() == 1 => {
                visitor.visit_enum(MapAccessDeserializer::new(Members(members.iter().peekable())))
            }
            // A merge patch leaves a newer release's variant beside the one that it writes. Report the unknown one.
            Value::Object(members) => {
                let unknown = members.keys().find(|name| !variants.contains(&name.as_str()));
                Err(unknown.map(|name| Misfit::default().prepend(name)).unwrap_or_default())
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => Err(Misfit::default()),
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct tuple
        tuple_struct identifier ignored_any
    }
}

struct Items<'de>(iter::Enumerate<slice::Iter<'de, Value>>);

impl<'de> SeqAccess<'de> for Items<'de> {
    type Error = Misfit;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Misfit> {
        let Some((index, item)) = self.0.next() else { return Ok(None) };
        seed.deserialize(ValueProbe(item)).map(Some).map_err(|misfit| misfit.prepend(&index.to_string()))
    }
}

/// The members of an object. Reading a name only peeks, and reading its value moves on.
struct Members<'de>(iter::Peekable<map::Iter<'de>>);

impl<'de> MapAccess<'de> for Members<'de> {
    type Error = Misfit;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Misfit> {
        let Some((name, _)) = self.0.peek() else { return Ok(None) };
        let bad_key = |_| Misfit { forbids_wildcard: true, ..Misfit::default() }.prepend(name);
        seed.deserialize(NameProbe(name)).map(Some).map_err(bad_key)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Misfit> {
        let (name, value) = self.0.next().ok_or_else(Misfit::default)?;
        seed.deserialize(ValueProbe(value)).map_err(|mut misfit| {
            misfit.forbids_wildcard |= holds_enum_tag::<S>();
            misfit.prepend(name)
        })
    }
}

/// True if the seed `S` reads the content of an enum with `#[serde(tag, content)]`. serde keeps the tag in that seed.
/// Its seed for any other value is a `PhantomData`, which has no size.
fn holds_enum_tag<S>() -> bool {
    size_of::<S>() > 0
}

/// Deserializes the name of a member. As the key of a map, it may stand for a number, a boolean or a variant.
struct NameProbe<'de>(&'de str);

macro_rules! parse_number {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
            self.0.parse().and_then(|number: Number| number.$method(visitor)).map_err(Misfit::custom)
        }
    )*};
}

impl<'de> Deserializer<'de> for NameProbe<'de> {
    type Error = Misfit;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        visitor.visit_borrowed_str(self.0)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        visitor.visit_bool(self.0.parse().map_err(Misfit::custom)?)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Misfit> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: Names, visitor: V) -> Result<V::Value, Misfit> {
        visitor.visit_enum(self.0.into_deserializer())
    }

    parse_number! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128 deserialize_f32
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 deserialize_f64
    }

    serde::forward_to_deserialize_any! {
        char str string bytes byte_buf option unit unit_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

//! Deserializes JSON so that each `Vec` in a struct has exactly the capacity that it needs.
//!
//! serde_json gives no size hints, so a `Vec` of one element reserves room for four, for as long as the object is cached.
//! This wrapper locates an array by its borrowed key and counts the elements first. A wrong count affects only capacity.
//! It also keeps a [`Path`] up to date, and passes each key that a struct ignores to [`Misspellings`].

use super::json_path::Path;
use super::misspelling::Misspellings;
use alloc::borrow::Cow;
use core::fmt;
use core::marker::PhantomData;
use core::num::NonZeroUsize;
use serde::Deserialize;
use serde::de::value::StrDeserializer;
use serde::de::{DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor};

/// The JSON that is being deserialized, and the current position in it.
pub(super) struct Document<'de> {
    pub(super) json: &'de str,
    pub(super) path: Path,
    pub(super) misspellings: Misspellings,
}

impl<'de> Document<'de> {
    pub(super) fn new(json: &'de str) -> Self {
        Document { json, path: Path::default(), misspellings: Misspellings::default() }
    }
}

/// Wraps a deserializer, seed, visitor or accessor. `STRUCT` means that keys are field names; those of a map may be numbers.
///
/// Its methods are compiled for every struct of every type that is decoded, so the work is done in [`Position`].
pub(super) struct Presized<'de, X, const STRUCT: bool = false> {
    inner: X,
    at: Position<'de>,
}

impl<'de, X> Presized<'de, X> {
    /// `inner` deserializes `document`.
    pub(super) fn new(inner: X, document: &'de Document<'de>) -> Self {
        Presized { inner, at: Position { document, depth: 0, key_end: None } }
    }
}

/// Where in the document a wrapped value is.
#[derive(Clone, Copy)]
struct Position<'de> {
    document: &'de Document<'de>,
    /// The number of containers around the current value.
    depth: usize,
    /// The position in the document of the quote that ends the key of the current value.
    key_end: Option<NonZeroUsize>,
}

impl<'de> Position<'de> {
    /// Moves into the next value of the current container.
    #[inline]
    fn enter(&mut self) {
        self.document.path.enter(self.depth);
        self.depth += 1;
    }

    /// Returns from a value to the current container.
    #[inline]
    fn leave(&mut self) {
        self.document.path.leave(self.depth);
        self.key_end = None;
    }

    /// Notes that the current value is a struct with these fields.
    #[inline]
    fn begin_struct(&self, fields: &'static [&'static str]) {
        self.document.misspellings.begin_struct(self.depth, fields);
    }

    /// Notes that the type ignores the current value.
    #[inline]
    fn ignore_value(&self) {
        if let Some(key_end) = self.key_end {
            let Document { json, path, misspellings } = self.document;
            misspellings.check_ignored_key(json, key_end.get(), path);
        }
    }

    /// Reads the name of a struct's next field.
    #[inline]
    fn next_field<A: MapAccess<'de>>(&mut self, fields: &mut A) -> Result<Option<FieldName<'de, A::Error>>, A::Error> {
        #[derive(Deserialize)]
        #[serde(transparent)]
        struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

        let Some(Key(key)) = fields.next_key()? else { return Ok(None) };
        if let Cow::Borrowed(key) = key {
            self.key_end = NonZeroUsize::new(key.as_ptr().addr() + key.len() - self.document.json.as_ptr().addr());
        }
        Ok(Some(FieldName(key, PhantomData)))
    }
}

/// Deserializes a field's name, which is borrowed from the document unless it has escapes.
struct FieldName<'de, E>(Cow<'de, str>, PhantomData<E>);

impl<'de, E: Error> Deserializer<'de> for FieldName<'de, E> {
    type Error = E;

    #[inline]
    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        match self.0 {
            Cow::Borrowed(name) => visitor.visit_borrowed_str(name),
            Cow::Owned(name) => visitor.visit_str(&name),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, E> {
        StrDeserializer::new(&self.0).deserialize_enum(name, variants, visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

/// The length of the array after a key. `json` starts with the key's closing quote.
fn array_len(json: &[u8]) -> Option<usize> {
    let value = json.strip_prefix(b"\"")?.trim_ascii_start().strip_prefix(b":")?.trim_ascii_start();
    let mut rest = value.strip_prefix(b"[")?.trim_ascii_start().iter();
    let mut len = usize::from(!rest.as_slice().starts_with(b"]"));
    let mut depth = 0_usize;
    loop {
        match rest.next()? {
            b'"' => {
                while *rest.nth(memchr::memchr2(b'"', b'\\', rest.as_slice())?)? == b'\\' {
                    rest.next();
                }
            }
            b',' => len += usize::from(depth == 0),
            b'[' | b'{' => depth += 1,
            b']' | b'}' if depth == 0 => return Some(len),
            b']' | b'}' => depth -= 1,
            _ => {}
        }
    }
}

/// Defines methods that call the inner deserializer, with the visitor wrapped or unchanged.
macro_rules! forward {
    (|$this:ident, $visitor:ident| $passed:expr; $($method:ident($($argument:ident: $type:ty),*))*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, $($argument: $type,)* $visitor: V) -> Result<V::Value, D::Error> {
            let $this = self;
            let visitor = $passed;
            $this.inner.$method($($argument,)* visitor)
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Presized<'de, D> {
    type Error = D::Error;

    #[inline]
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        self.at.begin_struct(fields);
        self.inner.deserialize_struct(name, fields, Presized::<_, true> { inner: visitor, at: self.at })
    }

    #[inline]
    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.at.ignore_value();
        self.inner.deserialize_ignored_any(visitor)
    }

    forward! { |this, visitor| Presized::<_, false> { inner: visitor, at: this.at };
        deserialize_option() deserialize_seq() deserialize_map()
        deserialize_newtype_struct(name: &'static str) deserialize_tuple(len: usize)
        deserialize_tuple_struct(name: &'static str, len: usize)
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }

    forward! { |this, visitor| visitor;
        deserialize_any() deserialize_bool() deserialize_char() deserialize_f32() deserialize_f64()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf()
        deserialize_identifier() deserialize_unit() deserialize_unit_struct(name: &'static str)
    }
}

/// These are all the methods that serde_json calls for the types that are wrapped above.
impl<'de, V: Visitor<'de>, const STRUCT: bool> Visitor<'de> for Presized<'de, V, STRUCT> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    fn visit_none<E: Error>(self) -> Result<V::Value, E> {
        self.inner.visit_none()
    }

    #[inline]
    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        self.inner.visit_some(Presized::<_, false> { inner: deserializer, at: self.at })
    }

    #[inline]
    fn visit_seq<A: SeqAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.inner.visit_seq(Presized::<_, false> { inner: access, at: self.at })
    }

    #[inline]
    fn visit_map<A: MapAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.inner.visit_map(Presized::<_, STRUCT> { inner: access, at: self.at })
    }

    #[inline]
    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        self.inner.visit_newtype_struct(Presized::<_, false> { inner: deserializer, at: self.at })
    }

    #[inline]
    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        self.inner.visit_enum(Presized::<_, false> { inner: access, at: self.at })
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Presized<'de, S> {
    type Value = S::Value;

    #[inline]
    fn deserialize<D: Deserializer<'de>>(mut self, deserializer: D) -> Result<S::Value, D::Error> {
        self.at.enter();
        self.inner.deserialize(Presized::<_, false> { inner: deserializer, at: self.at })
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Presized<'de, A> {
    type Error = A::Error;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.at.leave();
        self.inner.next_element_seed(Presized::<_, false> { inner: seed, at: self.at })
    }

    fn size_hint(&self) -> Option<usize> {
        array_len(self.at.document.json.as_bytes().get(self.at.key_end?.get()..)?)
    }
}

impl<'de, A: MapAccess<'de>, const STRUCT: bool> MapAccess<'de> for Presized<'de, A, STRUCT> {
    type Error = A::Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.at.leave();
        if !STRUCT {
            return self.inner.next_key_seed(seed);
        }
        match self.at.next_field(&mut self.inner)? {
            Some(name) => seed.deserialize(name).map(Some),
            None => Ok(None),
        }
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.next_value_seed(Presized::<_, false> { inner: seed, at: self.at })
    }
}

impl<'de, A: EnumAccess<'de>> EnumAccess<'de> for Presized<'de, A> {
    type Error = A::Error;
    type Variant = Presized<'de, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        let (name, inner) = self.inner.variant_seed(seed)?;
        Ok((name, Presized { inner, at: Position { key_end: None, ..self.at } }))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Presized<'de, A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.inner.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.newtype_variant_seed(Presized::<_, false> { inner: seed, at: self.at })
    }

    fn tuple_variant<V: Visitor<'de>>(mut self, len: usize, visitor: V) -> Result<V::Value, A::Error> {
        self.at.enter();
        self.inner.tuple_variant(len, Presized::<_, false> { inner: visitor, at: self.at })
    }

    fn struct_variant<V: Visitor<'de>>(
        mut self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.at.enter();
        self.at.begin_struct(fields);
        self.inner.struct_variant(fields, Presized::<_, true> { inner: visitor, at: self.at })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::json::from_str;
    use alloc::string::String;
    use alloc::vec::Vec;

    #[derive(Deserialize, Default, PartialEq, Debug)]
    #[serde(default)]
    struct Tree {
        names: Vec<String>,
        children: Option<Vec<Tree>>,
    }

    #[test]
    fn vectors_have_no_spare_capacity() {
        let json = r#"{"other": [1, 2], "names" : [ ], "children": [
            {"names": ["a,]\"", "\\", "{"]}, {"children": null}, {"n\u0061mes": ["escaped key"]}, {}, {}]}"#;
        let tree: Tree = from_str(json).unwrap();
        assert_eq!(tree, serde_json::from_str(json).unwrap());
        let children = tree.children.unwrap();
        assert_eq!([tree.names.capacity(), children.capacity(), children[0].names.capacity()], [0, 5, 3]);
        assert!((0..json.len()).all(|end| from_str::<Tree>(&json[..end]).is_err()));
    }
}

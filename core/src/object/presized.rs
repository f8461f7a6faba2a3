//! Deserializes JSON so that each `Vec` in a struct has exactly the capacity that it needs.
//!
//! serde_json gives no size hints, so a `Vec` of one element reserves room for four, for as long as the object is cached.
//! This wrapper locates an array by its borrowed key and counts the elements first. A wrong count affects only capacity.
//! It also keeps a [`Path`] up to date.

use super::json_path::Path;
use alloc::borrow::Cow;
use core::fmt;
use core::num::NonZeroUsize;
use serde::Deserialize;
use serde::de::value::{BorrowedStrDeserializer, StrDeserializer};
use serde::de::{DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess, Visitor};

/// The JSON that is being deserialized, and the current position in it.
pub(super) struct Document<'de> {
    pub(super) json: &'de str,
    pub(super) path: Path,
}

/// Wraps a deserializer, seed, visitor or accessor. `STRUCT` means that keys are field names; those of a map may be numbers.
pub(super) struct Presized<'de, X, const STRUCT: bool = false> {
    inner: X,
    document: &'de Document<'de>,
    /// The number of containers around the current value.
    depth: usize,
    /// The position in the document of the quote that ends the key of the current value.
    key_end: Option<NonZeroUsize>,
}

impl<'de, X> Presized<'de, X> {
    /// `inner` deserializes `document`.
    pub(super) fn new(inner: X, document: &'de Document<'de>) -> Self {
        Presized { inner, document, depth: 0, key_end: None }
    }
}

impl<'de, X, const STRUCT: bool> Presized<'de, X, STRUCT> {
    fn wrap<Y>(&self, inner: Y) -> Presized<'de, Y> {
        self.wrap_as(inner)
    }

    fn wrap_as<Y, const S: bool>(&self, inner: Y) -> Presized<'de, Y, S> {
        Presized { inner, document: self.document, depth: self.depth, key_end: self.key_end }
    }

    /// Moves into the next value of the current container.
    fn enter(&mut self) {
        self.document.path.enter(self.depth);
        self.depth += 1;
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

    forward! { |this, visitor| this.wrap_as::<V, true>(visitor);
        deserialize_struct(name: &'static str, fields: &'static [&'static str])
    }

    forward! { |this, visitor| this.wrap(visitor);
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
        deserialize_identifier() deserialize_ignored_any() deserialize_unit() deserialize_unit_struct(name: &'static str)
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
        let deserializer = self.wrap(deserializer);
        self.inner.visit_some(deserializer)
    }

    #[inline]
    fn visit_seq<A: SeqAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        let access = self.wrap(access);
        self.inner.visit_seq(access)
    }

    #[inline]
    fn visit_map<A: MapAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        let access = self.wrap_as::<A, STRUCT>(access);
        self.inner.visit_map(access)
    }

    #[inline]
    fn visit_newtype_struct<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        let deserializer = self.wrap(deserializer);
        self.inner.visit_newtype_struct(deserializer)
    }

    #[inline]
    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<V::Value, A::Error> {
        let access = self.wrap(access);
        self.inner.visit_enum(access)
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Presized<'de, S> {
    type Value = S::Value;

    #[inline]
    fn deserialize<D: Deserializer<'de>>(mut self, deserializer: D) -> Result<S::Value, D::Error> {
        self.enter();
        let deserializer = self.wrap(deserializer);
        self.inner.deserialize(deserializer)
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Presized<'de, A> {
    type Error = A::Error;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.key_end = None;
        self.document.path.leave(self.depth);
        self.inner.next_element_seed(self.wrap(seed))
    }

    fn size_hint(&self) -> Option<usize> {
        array_len(self.document.json.as_bytes().get(self.key_end?.get()..)?)
    }
}

impl<'de, A: MapAccess<'de>, const STRUCT: bool> MapAccess<'de> for Presized<'de, A, STRUCT> {
    type Error = A::Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        #[derive(Deserialize)]
        #[serde(transparent)]
        struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

        self.document.path.leave(self.depth);
        self.key_end = None;
        if !STRUCT {
            return self.inner.next_key_seed(seed);
        }
        let Some(Key(key)) = self.inner.next_key()? else { return Ok(None) };
        let Cow::Borrowed(key) = key else { return seed.deserialize(StrDeserializer::new(&key)).map(Some) };
        self.key_end = NonZeroUsize::new(key.as_ptr().addr() + key.len() - self.document.json.as_ptr().addr());
        seed.deserialize(BorrowedStrDeserializer::new(key)).map(Some)
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.next_value_seed(self.wrap(seed))
    }
}

impl<'de, A: EnumAccess<'de>> EnumAccess<'de> for Presized<'de, A> {
    type Error = A::Error;
    type Variant = Presized<'de, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        let (name, inner) = self.inner.variant_seed(seed)?;
        Ok((name, Presized { inner, document: self.document, depth: self.depth, key_end: None }))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for Presized<'de, A> {
    type Error = A::Error;

    fn unit_variant(self) -> Result<(), A::Error> {
        self.inner.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        let seed = self.wrap(seed);
        self.inner.newtype_variant_seed(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(mut self, len: usize, visitor: V) -> Result<V::Value, A::Error> {
        self.enter();
        let visitor = self.wrap(visitor);
        self.inner.tuple_variant(len, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        mut self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, A::Error> {
        self.enter();
        let visitor = self.wrap_as::<V, true>(visitor);
        self.inner.struct_variant(fields, visitor)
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

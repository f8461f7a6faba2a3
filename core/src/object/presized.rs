//! Deserializes JSON so that each `Vec` in a struct has exactly the capacity that it needs.
//!
//! serde_json gives no size hints, so a `Vec` of one element reserves room for four, for as long as the object is cached.
//! This wrapper locates an array by its borrowed key and counts the elements first. A wrong count affects only capacity.

use alloc::borrow::Cow;
use core::fmt;
use serde::Deserialize;
use serde::de::value::{BorrowedStrDeserializer, StrDeserializer};
use serde::de::{DeserializeOwned, DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

pub(super) fn from_str<T: DeserializeOwned>(json: &str) -> serde_json::Result<T> {
    let mut inner = serde_json::Deserializer::from_str(json);
    let value = T::deserialize(Presized { inner: &mut inner, json, key_end: None })?;
    inner.end().map(|()| value)
}

/// Wraps a deserializer, seed, visitor or accessor.
struct Presized<'de, X> {
    inner: X,
    json: &'de str,
    /// The position in `json` of the quote that ends the key of the current value.
    key_end: Option<usize>,
}

impl<'de, X> Presized<'de, X> {
    fn wrap<Y>(&self, inner: Y) -> Presized<'de, Y> {
        Presized { inner, json: self.json, key_end: self.key_end }
    }
}

/// The length of the array after a key. `json` starts with the key's closing quote.
fn array_len(json: &[u8]) -> Option<usize> {
    let value = json.strip_prefix(b"\"")?.trim_ascii_start().strip_prefix(b":")?.trim_ascii_start();
    let mut rest = value.strip_prefix(b"[")?.trim_ascii_start().iter();
    let (mut len, mut depth) = (usize::from(!rest.as_slice().starts_with(b"]")), 0_usize);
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

    forward! { |this, visitor| this.wrap(visitor);
        deserialize_option() deserialize_seq() deserialize_struct(name: &'static str, fields: &'static [&'static str])
    }

    forward! { |this, visitor| visitor;
        deserialize_any() deserialize_bool() deserialize_char() deserialize_f32() deserialize_f64()
        deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64() deserialize_i128()
        deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128()
        deserialize_str() deserialize_string() deserialize_bytes() deserialize_byte_buf() deserialize_map()
        deserialize_identifier() deserialize_ignored_any() deserialize_unit() deserialize_unit_struct(name: &'static str)
        deserialize_newtype_struct(name: &'static str) deserialize_tuple(len: usize)
        deserialize_tuple_struct(name: &'static str, len: usize)
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }
}

/// These are all the methods that serde_json calls for an option, a sequence or a struct.
impl<'de, V: Visitor<'de>> Visitor<'de> for Presized<'de, V> {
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
        let access = self.wrap(access);
        self.inner.visit_map(access)
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Presized<'de, S> {
    type Value = S::Value;

    #[inline]
    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        let deserializer = self.wrap(deserializer);
        self.inner.deserialize(deserializer)
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Presized<'de, A> {
    type Error = A::Error;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.key_end = None;
        self.inner.next_element_seed(self.wrap(seed))
    }

    fn size_hint(&self) -> Option<usize> {
        array_len(self.json.as_bytes().get(self.key_end?..)?)
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Presized<'de, A> {
    type Error = A::Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        #[derive(Deserialize)]
        #[serde(transparent)]
        struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

        let Some(Key(key)) = self.inner.next_key()? else { return Ok(None) };
        self.key_end = None;
        let Cow::Borrowed(key) = key else { return seed.deserialize(StrDeserializer::new(&key)).map(Some) };
        self.key_end = Some(key.as_ptr().addr() + key.len() - self.json.as_ptr().addr());
        seed.deserialize(BorrowedStrDeserializer::new(key)).map(Some)
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.next_value_seed(self.wrap(seed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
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

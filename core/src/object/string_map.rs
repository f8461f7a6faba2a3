//! [`StringMap`]: labels and annotations in one allocation.
//!
//! ```text
//! length │ name │ length │ value │ length │ name │ length │ value …      sorted by name
//! ```
//!
//! A `BTreeMap` takes 550 bytes for its first entry and two allocations for each. That adds up with two maps per object
//! and 100,000 objects per cache. Here an entry costs its strings plus two bytes, if each is under 64 bytes. A lookup
//! is a linear scan of contiguous memory, which is fast because objects have few labels. A change rewrites the whole map.
//!
//! A length is a varint with six bits per byte, lowest first, where bit 6 marks a continuation. All of its bytes are
//! ASCII, so the whole map is one valid string and its parts can be sliced without UTF-8 validation.
//!
//! Invariants, asserted by `check`: names ascend strictly, and there are no trailing bytes.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::ops::Index;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, Visitor};
use serde::ser::{SerializeMap, Serializer};
use serde::{Deserialize, Serialize};

/// A sorted map of strings, optimized for few entries that are read more often than changed.
///
/// Values cannot be modified in place: [`insert`](Self::insert) replaces one and returns the old value.
///
/// ```
/// use informer_core::object::StringMap;
///
/// let mut labels = StringMap::from([("tier", "web"), ("app", "shop")]);
/// assert_eq!((labels.get("app"), labels.get("team")), (Some("shop"), None));
/// assert_eq!(labels.insert("app", "blog").as_deref(), Some("shop"));
/// assert_eq!(labels.iter().collect::<Vec<_>>(), [("app", "blog"), ("tier", "web")]);
/// assert_eq!(&labels["tier"], "web");
/// ```
#[derive(Clone, Default, PartialEq, Eq)]
pub struct StringMap(Box<str>);

/// Bits of a length in one byte.
const BITS: u32 = 6;
/// Another byte of the length follows.
const MORE: u8 = 1 << BITS;

fn push_entry(text: &mut String, name: &str, value: &str) {
    push_prefixed(text, name);
    push_prefixed(text, value);
}

/// Appends a name or value, preceded by its length.
fn push_prefixed(text: &mut String, part: &str) {
    let mut length = part.len();
    while length >= usize::from(MORE) {
        text.push(char::from(length as u8 & (MORE - 1) | MORE));
        length >>= BITS;
    }
    text.push(char::from(length as u8));
    text.push_str(part);
}

/// Splits off the first name or value.
#[inline]
fn take_prefixed<'a>(rest: &mut &'a str) -> Option<&'a str> {
    let first = *rest.as_bytes().first()?;
    let (length, head) = if first & MORE == 0 { (usize::from(first), 1) } else { decode_long_length(rest) };
    let (part, after) = rest[head..].split_at(length);
    *rest = after;
    Some(part)
}

/// Decodes a multi-byte length. Returns it and the number of its bytes.
#[cold]
fn decode_long_length(text: &str) -> (usize, usize) {
    let mut length = 0;
    let mut head = 0;
    for byte in text.bytes() {
        length |= usize::from(byte & (MORE - 1)) << (BITS * head as u32);
        head += 1;
        if byte & MORE == 0 {
            break;
        }
    }
    (length, head)
}

impl StringMap {
    /// A map without entries. It does not allocate.
    pub fn new() -> Self {
        StringMap::default()
    }

    /// True if there is no entry.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The number of entries, in linear time.
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// The value of `name`.
    #[inline]
    pub fn get(&self, name: &str) -> Option<&str> {
        // Testing equality is faster than stopping at a greater name, because most names already differ in length.
        self.iter().find(|(known, _)| *known == name).map(|(_, value)| value)
    }

    /// True if there is an entry of this name.
    pub fn contains_key(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// Sets the value of `name`, and returns its old value.
    pub fn insert(&mut self, name: impl AsRef<str>, value: impl AsRef<str>) -> Option<String> {
        let name = name.as_ref();
        let value = value.as_ref();
        let before = self.get(name).map(String::from);
        *self = self.iter().chain([(name, value)]).collect();
        before
    }

    /// Removes an entry, and returns its value.
    pub fn remove(&mut self, name: &str) -> Option<String> {
        let before = self.get(name).map(String::from)?;
        *self = self.iter().filter(|(known, _)| *known != name).collect();
        Some(before)
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        *self = StringMap::default();
    }

    /// Keeps the entries for which `keep` returns true.
    pub fn retain(&mut self, mut keep: impl FnMut(&str, &str) -> bool) {
        *self = self.iter().filter(|(name, value)| keep(name, value)).collect();
    }

    /// The entries, in the order of their names.
    pub fn iter(&self) -> Iter<'_> {
        Iter(&self.0)
    }

    /// The names, in order.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.iter().map(|(name, _)| name)
    }

    /// The values, in the order of their names.
    pub fn values(&self) -> impl Iterator<Item = &str> {
        self.iter().map(|(_, value)| value)
    }

    /// Builds the map from entries that [`push_entry`] encoded in any order. The last value of a duplicate name wins.
    fn from_parts(text: String) -> Self {
        let written = StringMap(text.into_boxed_str());
        let is_sorted = written.keys().zip(written.keys().skip(1)).all(|(a, b)| a < b);
        let map = if is_sorted {
            written // as servers write them
        } else {
            let mut entries: Vec<_> = written.iter().collect();
            entries.reverse();
            entries.sort_by_key(|(name, _)| *name); // stable, so the last duplicate stays first
            entries.dedup_by_key(|(name, _)| *name);
            let mut text = String::with_capacity(written.0.len());
            for (name, value) in entries {
                push_entry(&mut text, name, value);
            }
            StringMap(text.into_boxed_str())
        };
        map.check();
        map
    }

    #[cfg(not(debug_assertions))]
    fn check(&self) {}

    /// Asserts the invariants of the module header.
    #[cfg(debug_assertions)]
    fn check(&self) {
        let names: Vec<_> = self.keys().collect();
        assert!(names.is_sorted_by(|a, b| a < b), "names must ascend");
        let mut again = String::new();
        for (name, value) in self {
            push_entry(&mut again, name, value);
        }
        assert_eq!(again, *self.0, "the map has trailing bytes");
    }
}

/// The entries of a [`StringMap`].
#[derive(Clone)]
pub struct Iter<'a>(&'a str);

impl<'a> Iterator for Iter<'a> {
    type Item = (&'a str, &'a str);

    #[inline]
    fn next(&mut self) -> Option<(&'a str, &'a str)> {
        Some((take_prefixed(&mut self.0)?, take_prefixed(&mut self.0)?))
    }
}

impl fmt::Debug for Iter<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.clone()).finish()
    }
}

impl<'a> IntoIterator for &'a StringMap {
    type Item = (&'a str, &'a str);
    type IntoIter = Iter<'a>;

    fn into_iter(self) -> Iter<'a> {
        self.iter()
    }
}

impl<N: AsRef<str>, V: AsRef<str>> FromIterator<(N, V)> for StringMap {
    /// If a name occurs twice, the last value wins.
    fn from_iter<I: IntoIterator<Item = (N, V)>>(entries: I) -> Self {
        let mut text = String::new();
        for (name, value) in entries {
            push_entry(&mut text, name.as_ref(), value.as_ref());
        }
        StringMap::from_parts(text)
    }
}

impl<N: AsRef<str>, V: AsRef<str>, const LEN: usize> From<[(N, V); LEN]> for StringMap {
    fn from(entries: [(N, V); LEN]) -> Self {
        entries.into_iter().collect()
    }
}

impl<N: AsRef<str>, V: AsRef<str>> Extend<(N, V)> for StringMap {
    fn extend<I: IntoIterator<Item = (N, V)>>(&mut self, entries: I) {
        let mut text = String::from(&*self.0);
        for (name, value) in entries {
            push_entry(&mut text, name.as_ref(), value.as_ref());
        }
        *self = StringMap::from_parts(text);
    }
}

impl Index<&str> for StringMap {
    type Output = str;

    /// # Panics
    ///
    /// If there is no entry of this name.
    fn index(&self, name: &str) -> &str {
        self.get(name).unwrap_or_else(|| panic!("there is no entry {name:?}"))
    }
}

impl PartialOrd for StringMap {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for StringMap {
    /// Compares the entries, as `BTreeMap` does.
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other.iter())
    }
}

impl Hash for StringMap {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

impl fmt::Debug for StringMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.iter().fmt(f)
    }
}

impl Serialize for StringMap {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len()))?;
        for (name, value) in self {
            map.serialize_entry(name, value)?;
        }
        map.end()
    }
}

/// Appends the next deserialized string to the buffer.
struct Part<'a>(&'a mut String);

impl<'de> DeserializeSeed<'de> for Part<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for Part<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E>(self, part: &str) -> Result<(), E> {
        push_prefixed(self.0, part);
        Ok(())
    }
}

struct Entries;

impl<'de> Visitor<'de> for Entries {
    type Value = StringMap;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map of strings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<StringMap, A::Error> {
        // A scratch buffer and an exact copy: growing and shrinking in place leaves holes in the heap.
        let mut text = String::with_capacity(1024);
        while map.next_key_seed(Part(&mut text))?.is_some() {
            map.next_value_seed(Part(&mut text))?;
        }
        Ok(StringMap::from_parts(text.as_str().into()))
    }
}

impl<'de> Deserialize<'de> for StringMap {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Entries)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;
    use std::string::ToString;

    /// Entries with duplicate names, and strings whose lengths take one, two and three bytes.
    fn entries() -> impl Strategy<Value = Vec<(String, String)>> {
        let text = prop_oneof![
            8 => ".{0,3}",
            2 => (60usize..70).prop_map(|length| "é".repeat(length / 2)),
            1 => (4_090usize..4_100).prop_map(|length| "x".repeat(length)),
        ];
        prop::collection::vec(("[a-cé]{0,2}", text), 0..12)
    }

    proptest! {
        #[test]
        fn behaves_like_btree_map(all in entries(), more in entries(), asked in "[a-cé]{0,2}") {
            let mut map: StringMap = all.iter().map(|(name, value)| (name, value)).collect();
            let mut model: BTreeMap<String, String> = all.into_iter().collect();
            let entries = |model: &BTreeMap<String, String>| -> Vec<(String, String)> {
                model.iter().map(|(name, value)| (name.clone(), value.clone())).collect()
            };
            let own = |map: &StringMap| -> Vec<(String, String)> {
                map.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
            };
            prop_assert_eq!(own(&map), entries(&model));
            prop_assert_eq!(map.get(&asked), model.get(&asked).map(String::as_str));
            prop_assert_eq!(map.remove(&asked), model.remove(&asked));
            prop_assert_eq!(map.insert(&asked, "new"), model.insert(asked.clone(), "new".into()));
            prop_assert_eq!(map.insert(&asked, "newer"), model.insert(asked.clone(), "newer".into()));
            map.extend(more.iter().map(|(name, value)| (name, value)));
            model.extend(more);
            prop_assert_eq!(own(&map), entries(&model));
            prop_assert_eq!(map.len(), model.len());
            map.retain(|name, value| name != asked && value.len() < 64);
            model.retain(|name, value| *name != asked && value.len() < 64);
            prop_assert_eq!(own(&map), entries(&model));
            prop_assert_eq!(map.is_empty(), model.is_empty());
            let json = serde_json::to_string(&map).unwrap();
            prop_assert_eq!(&json, &serde_json::to_string(&model).unwrap());
            prop_assert_eq!(&serde_json::from_str::<StringMap>(&json).unwrap(), &map);
            map.clear();
            prop_assert!(map.is_empty() && map == StringMap::new());
        }

        #[test]
        fn maps_are_ordered_like_those_of_the_standard_library(a in entries(), b in entries()) {
            let (one, other): (StringMap, StringMap) = (a.iter().cloned().collect(), b.iter().cloned().collect());
            let (a, b): (BTreeMap<_, _>, BTreeMap<_, _>) = (a.into_iter().collect(), b.into_iter().collect());
            prop_assert_eq!(one.cmp(&other), a.cmp(&b));
        }
    }

    #[test]
    fn json_accepts_any_order_and_duplicates_but_only_strings() {
        let map: StringMap = serde_json::from_str(r#"{"b":"1","a":"\u00e9","b":"2"}"#).unwrap();
        assert_eq!(map, StringMap::from([("a", "é"), ("b", "2")]));
        for (json, why) in [
            (r#"{"a":1}"#, "invalid type: integer `1`, expected a string"),
            (r#"{"a":null}"#, "invalid type: null, expected a string"),
            (r#"{"a":{}}"#, "invalid type: map, expected a string"),
            (r"[]", "invalid type: sequence, expected a map of strings"),
        ] {
            let error = serde_json::from_str::<StringMap>(json).unwrap_err().to_string();
            assert!(error.starts_with(why), "{json}: {error}");
        }
    }

    #[test]
    fn an_entry_costs_its_texts_and_two_bytes() {
        assert_eq!(StringMap::from([("app", "shop"), ("tier", "web")]).0.len(), 14 + 4);
        assert_eq!(core::mem::size_of::<StringMap>(), 16);
        assert!(StringMap::new().0.is_empty());
    }

    #[test]
    #[should_panic(expected = "there is no entry \"b\"")]
    fn indexing_a_missing_name_panics() {
        _ = &StringMap::from([("a", "1")])["b"];
    }
}

//! [`Path`]: which value of a JSON document is being deserialized, for error messages.
//!
//! `serde_path_to_error` allocates for every key, and using it only after a failure compiles every type's `Deserialize`
//! a second time. This counts members instead, and looks up their names after a failure.

use alloc::format;
use alloc::string::String;
use core::cell::Cell;
use core::fmt;
use serde::de::{Deserialize, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// Longer paths are cut off.
pub(super) const MAX_DEPTH: usize = 32;

/// The deserializer's position in a document, as a count for each level of nesting.
#[derive(Default)]
pub(super) struct Path {
    /// For each enclosing object or array, how many of its values have been started.
    counts: [Cell<usize>; MAX_DEPTH],
    len: Cell<usize>,
}

impl Path {
    /// Starts the next value in the container at `depth`.
    pub(super) fn enter(&self, depth: usize) {
        if let Some(count) = self.counts.get(depth) {
            count.set(count.get() + 1);
        }
        if let Some(children) = self.counts.get(depth + 1) {
            children.set(0);
        }
        self.len.set(depth + 1);
    }

    /// Returns to the container at `depth`.
    #[inline]
    pub(super) fn leave(&self, depth: usize) {
        self.len.set(depth);
    }

    /// The number of containers around the current value.
    pub(super) fn depth(&self) -> usize {
        self.len.get()
    }

    /// Looks the path up in the document.
    pub(super) fn locate(&self, json: &str) -> Place {
        let mut place = Place::default();
        let counts = &self.counts[..self.len.get().min(MAX_DEPTH)];
        // This stops in the middle of the document, which serde_json reports as an error.
        _ = Follow { counts, place: &mut place }.deserialize(&mut serde_json::Deserializer::from_str(json));
        place
    }
}

/// A position in a document, as a readable path and the value there.
#[derive(Default)]
pub(super) struct Place {
    /// As in `spec.ports[1].addr`. It is empty for the whole document.
    pub(super) path: String,
    /// The value at `path`; null if it is malformed.
    pub(super) value: Value,
}

/// A visitor that follows the counts of a [`Path`] through a document to fill in a [`Place`].
struct Follow<'a> {
    counts: &'a [Cell<usize>],
    place: &'a mut Place,
}

impl<'de> DeserializeSeed<'de> for Follow<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        if !self.counts.is_empty() {
            return deserializer.deserialize_any(self);
        }
        self.place.value = Value::deserialize(deserializer)?;
        Ok(())
    }
}

impl<'de> Visitor<'de> for Follow<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut array: A) -> Result<(), A::Error> {
        let index = self.counts[0].get().saturating_sub(1);
        for _ in 0..index {
            array.next_element::<IgnoredAny>()?;
        }
        self.place.path.push_str(&format!("[{index}]"));
        array.next_element_seed(Follow { counts: &self.counts[1..], ..self }).map(drop)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<(), A::Error> {
        for _ in 1..self.counts[0].get() {
            object.next_entry::<IgnoredAny, IgnoredAny>()?;
        }
        let Some(key) = object.next_key::<String>()? else { return Ok(()) };
        self.place.path.extend([if self.place.path.is_empty() { "" } else { "." }, &key]);
        object.next_value_seed(Follow { counts: &self.counts[1..], ..self })
    }
}

//! Finds a value that the body of an update has taken from a cache that differs from the server.
//!
//! A transform can drop or change data, and saved state can lack a field. Where the body agrees with such a cache and not
//! with the stored object, the program has probably never seen the stored value. The update is then refused. A merge
//! would be wrong if the program means to remove the value, as it does with a revoked key.
//!
//! The exception is a body that has come from the server. The program must have read this version with a get or a list, and the
//! body must have something stored that the cache lacks. Neither is enough alone: a program can get a Secret and then label
//! the cached one, and it can write a key that the Secret happens to have already. The response to a write does not count,
//! because a reconciler that writes a key again in its next run would meet both conditions.

use super::place::RoundTrip;
use super::{SET_BY_SERVER, version_of};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use serde_json::Value;

/// An object as a cache has it.
pub struct CachedCopy {
    /// The cached value.
    pub value: Value,
    /// The program has also read this version from the server.
    pub was_fetched: bool,
}

impl CachedCopy {
    /// True if `body` has this copy's version. A program may have cleared that to avoid conflicts, and then the uid decides.
    pub fn may_be_source_of(&self, body: &Value) -> bool {
        let uid = body["metadata"]["uid"].as_str().filter(|uid| !uid.is_empty());
        match version_of(body) {
            Some(version) => version_of(&self.value) == Some(version),
            None => uid.is_some_and(|uid| self.value["metadata"]["uid"] == uid),
        }
    }

    /// Returns a path at which `body` has this copy's difference from `read`, outside the `ignored` top-level members.
    pub(super) fn find_inherited_difference(
        &self,
        read: &Value,
        body: &Value,
        ignored: &[&str],
        round_trip: RoundTrip<'_>,
    ) -> Option<String> {
        // The cache may have another type than the body.
        let cached = round_trip(&self.value).unwrap_or_else(|_| self.value.clone());
        let [read, cached, body] = [read, &cached, body].map(|object| Fields::of(object, ignored));

        let mut inherited = None;
        let mut has_uncached_value = false;
        for field in BTreeSet::from_iter(read.0.keys().chain(cached.0.keys())) {
            let [read, cached, body] = [&read, &cached, &body].map(|fields| fields.0.get(field));
            // Outside a list, a third value shows that the program has set the field.
            let is_set_by_program = !field.is_in_list && body != cached && body != read;
            has_uncached_value |= is_set_by_program && read.is_some() && cached.is_none();
            if read == cached || is_set_by_program {
                continue;
            }
            for value in [read, cached].into_iter().flatten().flat_map(BTreeMap::keys) {
                let [stored, cached, sent] =
                    [read, cached, body].map(|values| values.and_then(|it| it.get(value)).copied().unwrap_or(0));
                let is_dropped = cached < stored && sent < stored;
                // A program that has read the stored object may well add what a transform adds, and that erases nothing.
                let is_invented = cached > stored && sent > stored && !self.was_fetched;
                if is_dropped || is_invented {
                    inherited.get_or_insert(field);
                }
                has_uncached_value |= cached < stored && sent > cached;
            }
        }
        inherited.filter(|_| !(self.was_fetched && has_uncached_value)).map(|field| field.path.clone())
    }
}

/// How often each scalar occurs in each field of an object. Items have no index, because a transform may drop some.
struct Fields(BTreeMap<Field, BTreeMap<String, usize>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Field {
    /// As in `spec.containers[].image`.
    path: String,
    is_in_list: bool,
}

impl Fields {
    fn of(object: &Value, ignored: &[&str]) -> Self {
        let mut fields = Fields(BTreeMap::new());
        for (name, value) in object.as_object().into_iter().flatten() {
            match name.as_str() {
                "apiVersion" | "kind" => {}
                name if ignored.contains(&name) => {}
                "metadata" => {
                    let members = value.as_object().into_iter().flatten();
                    for (name, value) in members.filter(|(name, _)| !SET_BY_SERVER.contains(&name.as_str())) {
                        fields.add(Field { path: format!("metadata.{name}"), is_in_list: false }, value);
                    }
                }
                name => fields.add(Field { path: name.into(), is_in_list: false }, value),
            }
        }
        fields
    }

    fn add(&mut self, field: Field, value: &Value) {
        match value {
            Value::Null => {}
            Value::Object(members) => {
                for (name, member) in members {
                    self.add(Field { path: format!("{}.{name}", field.path), ..field }, member);
                }
            }
            Value::Array(items) => {
                for item in items {
                    self.add(Field { path: format!("{}[]", field.path), is_in_list: true }, item);
                }
            }
            Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                *self.0.entry(field).or_default().entry(value.to_string()).or_default() += 1;
            }
        }
    }
}

//! Turns the body of an update into a request that changes only what the program has changed.
//!
//! **The request differs from the stored object only where the program has changed the value that it read. Otherwise the
//! update is refused, and names the field.**
//!
//! Three values are compared: the *stored* object, what the body's type has *read* of it (decoded and encoded again), and
//! the *body*. Stored data that the type cannot write back is *hidden*: a field that it lacks, or a variant that it reads
//! as `#[serde(other)]`.
//!
//! | Module | Job |
//! |---|---|
//! | [`merge`] | Applies the difference between the read value and the body to the stored object |
//! | [`lists`], [`pairing`] | Do that for a list, and decide which of its items are the same item |
//! | [`hidden`] | Finds hidden data, which must not end up on another item |
//! | [`place`] | Finds out how the type reads one part of the object |
//! | [`cached`] | Finds a value that the body has taken from a cache that differs from the server |
//! | [`kinds`] | What the server does with updates of built-in kinds |
//!
//! A body without a version is not an edit, but replaces whatever is stored. It is refused if a type of the program's own
//! hides data, because the program may mean to remove that data.

mod cached;
mod hidden;
mod kinds;
mod lists;
mod merge;
mod pairing;
mod place;
#[cfg(test)]
mod tests;

pub use cached::CachedCopy;

use crate::escape::{Escaped, shorten};
use crate::object::update_body::BodyKind;
use crate::object::{DecodeError, Resource};
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use hidden::HiddenData;
use merge::{Defaults, Merge};
use place::{Place, RoundTrip, is_same_in_any_order};
use serde_json::Value;

/// The members of `metadata` that the server keeps or sets, if an update lacks them.
const SET_BY_SERVER: [&str; 8] = [
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "generation",
    "managedFields",
    "namespace",
    "resourceVersion",
    "uid",
];

/// The subresource to read before an update of `subresource`. An empty name stands for the object itself.
///
/// Those listed here replace parts of the object, and need not be readable. Others, such as `scale`, are a kind of their own.
pub fn subresource_to_read(subresource: &str) -> &str {
    match subresource {
        "status" | "finalize" | "approval" | "ephemeralcontainers" | "resize" => "",
        other => other,
    }
}

/// The resource version of `object`, if it has one. The server takes "0" for none.
pub fn version_of(object: &Value) -> Option<&str> {
    object["metadata"]["resourceVersion"].as_str().filter(|version| !matches!(*version, "" | "0"))
}

/// Why an update could erase data. `Display` continues a sentence that starts with the name of the type.
#[derive(Debug, PartialEq, Eq)]
pub enum Erasure {
    /// The path of hidden data, in a list item that has changed.
    InChangedItem(String),
    /// The path of hidden data, if the body has no version.
    WithoutVersion(String),
    /// The path of a value that a cache has dropped or changed, and that the body has as the cache does.
    FromCache(String),
    /// The path of a value that hidden data keeps from changing as the program has changed it.
    NotReadBack(String),
    /// The stored object does not fit the type, before or after the update.
    Undecodable(DecodeError),
}

impl fmt::Display for Erasure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Erasure::InChangedItem(path) => write!(
                f,
                "lacks {}, which this update would erase, because it changes or moves that item of the list; add the field \
                 or variant to the type, or change the item with a JSON patch",
                Escaped(shorten(path))
            ),
            Erasure::WithoutVersion(path) => write!(
                f,
                "lacks {}, which this update would erase, because it has no metadata.resourceVersion; read the object \
                 first and keep its version, or send a patch",
                Escaped(shorten(path))
            ),
            Erasure::FromCache(path) => write!(
                f,
                "would erase {}, which a transform or saved state has dropped or changed in a cache of this program; send \
                 a patch, or json! of the value if you mean to change that field",
                Escaped(shorten(path))
            ),
            Erasure::NotReadBack(path) => write!(
                f,
                "reads {} from stored data that it cannot write back, so this update cannot change it; add the field or \
                 variant to the type, or send a patch",
                Escaped(shorten(path))
            ),
            Erasure::Undecodable(error) => write!(
                f,
                "cannot hold the stored object ({error}), so this update could erase fields; send a patch, or replace the \
                 whole object with json! of the value"
            ),
        }
    }
}

/// An update, with what is known about the object that it replaces.
pub struct Update<'a> {
    /// The object's resource.
    pub resource: &'a Resource,
    /// Empty for the object itself.
    pub subresource: &'a str,
    /// What the program has passed.
    pub body: &'a Value,
    /// The kind of the body's type.
    pub body_kind: BodyKind,
    /// Decodes JSON as the type of the body, and encodes it again.
    pub round_trip: RoundTrip<'a>,
    /// The values that the body [may have come from](CachedCopy::may_be_source_of), in caches that can differ from the server.
    pub cached: &'a [CachedCopy],
}

impl Update<'_> {
    /// Returns the body to send, given the `stored` object.
    ///
    /// If the program's body has no version, the result has that of `stored`, so that the server rejects it after a
    /// concurrent write. A kind whose updates require a version gets none, and the server rejects the update. Neither does
    /// a type of `k8s-openapi` that has every stored field.
    ///
    /// # Errors
    ///
    /// If the update could change something that the program has not changed, unless the server is going to reject the
    /// body's version.
    pub fn complete(&self, stored: Value) -> Result<Value, Erasure> {
        let is_stale = version_of(self.body).zip(version_of(&stored)).is_some_and(|(sent, stored)| sent != stored);
        match self.merge_into(stored) {
            // The caller must get the server's conflict, after which it reads the object again.
            Err(_) if is_stale => Ok(self.body.clone()),
            result => result,
        }
    }

    fn merge_into(&self, mut stored: Value) -> Result<Value, Erasure> {
        let ignored = kinds::ignored_members(self.resource, self.subresource, &stored);
        // The server keeps its own record of these, which is often half of the object.
        if self.body["metadata"]["managedFields"].is_null() {
            remove_at(&mut stored, "/metadata", "managedFields");
        }
        let mut read = (self.round_trip)(&stored).map_err(Erasure::Undecodable)?;
        // A copy at another version also differs by the writes of others.
        let version = version_of(self.body).or(version_of(&stored));
        for cached in self.cached.iter().filter(|cached| version_of(&cached.value) == version) {
            if let Some(path) = cached.find_inherited_difference(&read, self.body, ignored, self.round_trip) {
                return Err(Erasure::FromCache(path));
            }
        }
        if self.body_kind == BodyKind::Dynamic {
            return Ok(self.body.clone());
        }

        // Before Kubernetes 1.35, an update of the status with another spec takes fields away from their managers.
        let mut body = self.body.clone();
        if self.subresource == "status" {
            copy_member(&read, &mut body, "spec");
            // The first status is written whole, because its CRD may require a field that has the type's default.
            if stored["status"].is_null() && read["status"] != body["status"] {
                remove_at(&mut read, "", "status");
            }
        }

        let mut merged = self.merge_readably(&stored, &read, &body)?;
        kinds::clear_service_account_alias(self.resource, &stored, &mut merged);
        // Such a body is meant to replace whatever is stored, so it need not compete with concurrent writes.
        if self.subresource == "status" {
            copy_member(&merged, &mut body, "spec");
        }
        let replaces_all = self.body_kind == BodyKind::OpenApi && merged == body;
        if version_of(self.body).is_none() && !replaces_all {
            self.refuse_hidden_data(&merged)?;
            let source = if kinds::allows_no_version(self.resource, self.subresource) { &stored } else { self.body };
            if let Some(metadata) = merged.get_mut("metadata") {
                copy_member(&source["metadata"], metadata, "resourceVersion");
            }
        }
        Ok(merged)
    }

    /// Merges so that the type reads the result as it reads `body`.
    fn merge_readably(&self, stored: &Value, read: &Value, body: &Value) -> Result<Value, Erasure> {
        let root = Place::root(self.round_trip, stored);
        let merged = Merge::new(Defaults::Omit).value(&root, Some(stored), read, body)?;
        if merged == *body {
            return Ok(merged);
        }
        let Ok(intended) = (self.round_trip)(body) else { return Ok(merged) };
        if (self.round_trip)(&merged).is_ok_and(|found| is_same_in_any_order(&found, &intended)) {
            return Ok(merged);
        }

        // An omitted default is required in a new struct or variant, or has another value there.
        let merged = Merge::new(Defaults::OmitIfReadBack).value(&root, Some(stored), read, body)?;
        // A kept member could clash with one of the body, and then the program could no longer read its object.
        let found = (self.round_trip)(&merged).map_err(Erasure::Undecodable)?;
        // A type that does not read back its own values, such as one with the current time, shows nothing.
        // The body can have further members, such as `kind`.
        let mut members = intended.as_object().into_iter().flatten();
        let reads_own_values = members.all(|(name, value)| is_same_in_any_order(value, &body[name]));
        if reads_own_values && !is_same_in_any_order(&found, &intended) {
            return Err(Erasure::NotReadBack(first_difference(&found, &intended).join(".")));
        }
        Ok(merged)
    }

    /// Fails if `merged` has kept data that a type of the program's own hides, and that the server would not keep anyway.
    fn refuse_hidden_data(&self, merged: &Value) -> Result<(), Erasure> {
        if self.body_kind != BodyKind::Own {
            return Ok(());
        }
        let mut read = (self.round_trip)(merged).map_err(Erasure::Undecodable)?;
        // Only built-in kinds can be updated without a version, and their status is a subresource.
        let ignored = if self.subresource == "status" { "spec" } else { "status" };
        for name in ["apiVersion", "kind", ignored] {
            copy_member(merged, &mut read, name);
        }
        if let Some(metadata) = read.get_mut("metadata") {
            for name in SET_BY_SERVER {
                copy_member(&merged["metadata"], metadata, name);
            }
        }
        let hidden = HiddenData::default().find(&Place::root(self.round_trip, merged), merged, &read);
        hidden.map_or(Ok(()), |path| Err(Erasure::WithoutVersion(path)))
    }
}

/// The names of the members that lead to the first difference between two values.
fn first_difference<'a>(mut one: &'a Value, mut other: &'a Value) -> Vec<&'a str> {
    let mut path = Vec::new();
    while let Some((members, others)) = one.as_object().zip(other.as_object())
        && let Some(name) = members.keys().chain(others.keys()).find(|it| !is_same_in_any_order(&one[it], &other[it]))
    {
        path.push(name.as_str());
        one = &one[name];
        other = &other[name];
    }
    path
}

/// Gives the object `to` the member `name` as `from` has it, or lacks it.
fn copy_member(from: &Value, to: &mut Value, name: &str) {
    let Some(members) = to.as_object_mut() else { return };
    match from.get(name) {
        Some(value) => _ = members.insert(name.into(), value.clone()),
        None => _ = members.remove(name),
    }
}

/// Removes the member `name` of the object at the JSON `pointer`, if there is one.
fn remove_at(value: &mut Value, pointer: &str, name: &str) {
    if let Some(members) = value.pointer_mut(pointer).and_then(Value::as_object_mut) {
        members.remove(name);
    }
}

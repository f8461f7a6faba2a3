//! [`Seen`]: what was derived from the last cached version of a child, so that it is not parsed again.
//!
//! It is two hashes and a flag. The parsed object would take several times the memory of the cached one.

use super::caches::Cached;
use crate::operator::children::ChildMemory;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::hash::{BuildHasher, Hash, Hasher};
use foldhash::quality::FixedState;
use serde_json::value::RawValue;
use xxhash_rust::xxh64::Xxh64;

/// In a field set, this text would have escaped quotes.
const STATUS_ENTRY: &str = r#""subresource":"status""#;

#[derive(Default)]
pub(super) struct Seen {
    stamp: u64,
    /// The [`outline`], or 0 if the cache does not hold JSON.
    outline: u64,
    /// The library's own rule has judged it ready.
    is_ready: bool,
}

impl Seen {
    /// Takes the cached child. If only its status differs from a version that was up to date, so is this one.
    ///
    /// `lists` is how often its informer has listed, because a restored server reuses versions.
    pub(super) fn observe(&mut self, cached: &dyn Cached, lists: u64, memory: &mut ChildMemory) {
        let version = cached.identity().1;
        let stamp = stamp(cached, version.as_str(), lists);
        if stamp == self.stamp {
            return;
        }
        let outline = cached.text().and_then(outline);
        if outline == Some(self.outline) {
            memory.follow_status(version, |earlier| self.stamp == self::stamp(cached, earlier, lists));
        }
        *self = Seen { stamp, outline: outline.unwrap_or(0), is_ready: false };
    }

    /// The flag of `cached`, if that is the observed version.
    pub(super) fn is_ready(&mut self, cached: &dyn Cached, lists: u64) -> Option<&mut bool> {
        (self.stamp == stamp(cached, cached.identity().1.as_str(), lists)).then_some(&mut self.is_ready)
    }
}

fn stamp(cached: &dyn Cached, version: &str, lists: u64) -> u64 {
    FixedState::default().hash_one((cached.identity().0, version, lists))
}

/// A hash of the text of an object, without the parts that a write of its status always changes.
fn outline(json: &str) -> Option<u64> {
    type Members<'a> = BTreeMap<&'a str, &'a RawValue>;

    let mut object: Members<'_> = serde_json::from_str(json).ok()?;
    object.remove("status");
    let mut metadata: Members<'_> = serde_json::from_str(object.remove("metadata")?.get()).ok()?;
    metadata.remove("resourceVersion");
    let entries = metadata.remove("managedFields").map_or("[]", RawValue::get);
    let entries: Vec<&RawValue> = serde_json::from_str(entries).ok()?;

    let mut hasher = Xxh64::new(0);
    for (name, value) in object.iter().chain(&metadata) {
        (name, value.get()).hash(&mut hasher);
    }
    for entry in entries.iter().map(|entry| entry.get()).filter(|entry| !entry.contains(STATUS_ENTRY)) {
        entry.hash(&mut hasher);
    }
    Some(hasher.finish())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::json::merge;
    use alloc::string::ToString;
    use serde_json::json;

    #[test]
    fn outline_ignores_only_a_write_of_the_status() {
        let ours = json!({"manager": "c", "fieldsV1": {"f:spec": {}}});
        let with_entries = |other| json!({"metadata": {"managedFields": [ours, other]}});
        let object =
            json!({"metadata": {"uid": "u", "resourceVersion": "1", "managedFields": [ours]}, "spec": {"a": 1}});
        for (change, is_same) in [
            (json!({"status": {"ready": 1}, "metadata": {"resourceVersion": "2"}}), true),
            (with_entries(json!({"manager": "other", "subresource": "status"})), true),
            (with_entries(json!({"manager": "other", "subresource": "scale"})), false),
            (with_entries(json!({"manager": "other", "fieldsV1": {r#"k:{"subresource":"status"}"#: {}}})), false),
            (json!({"metadata": {"managedFields": null}}), false),
            (json!({"metadata": {"annotations": {"a": "b"}}}), false),
            (json!({"metadata": {"uid": "v"}}), false),
            (json!({"spec": {"a": 2}}), false),
            (json!({"data": {"a": 1}}), false),
        ] {
            let mut changed = object.clone();
            merge(&mut changed, &change);
            assert_eq!(
                outline(&changed.to_string()).unwrap() == outline(&object.to_string()).unwrap(),
                is_same,
                "{change}"
            );
        }
    }
}

//! A clone has neither the finalizers nor the owners of its source, nor the keys by which a deployer tracks the source.
//!
//! A body with a `uid` was read from the server. Nobody would remove its finalizers from a copy, so a pruned copy would
//! stay for good. A deployer would prune a copy with its [key](super::tracking), and kubectl's key repeats all data of
//! the source, including what the reconciler has removed from the copy.
//!
//! But the object that was read may be the child itself, which only the stored child's uid shows.
//!
//! A copy that is built from parts has no uid. So no Secret that is a child gets an annotation that repeats data.

use super::tracking::{is_harmless, is_tracking_key};
use crate::json::{items, members, remove, text};
use crate::view::metadata;
use serde_json::Value;

/// The members of the metadata that belong to one object, although a client sets them.
const NOT_CLONED: [&str; 2] = ["finalizers", "ownerReferences"];

/// The members of the metadata that can have tracking keys.
const MAPS: [&str; 2] = ["labels", "annotations"];

/// The annotations in which a deployer stores the whole object that it has applied.
const WHOLE_OBJECTS: [&str; 2] = ["kubectl.kubernetes.io/last-applied-configuration", "kapp.k14s.io/original"];

/// Removes the annotations that can hold the data of another Secret.
pub(super) fn remove_copied_data(secret: &mut Value) {
    if let Some(annotations) = secret.pointer_mut("/metadata/annotations") {
        for name in WHOLE_OBJECTS {
            remove(annotations, name);
        }
    }
}

/// The uid of the object that `body` was read from, if it has something that a clone must not get.
pub(super) fn source_uid(body: &Value) -> Option<&str> {
    let has_member = NOT_CLONED.iter().any(|name| !items(&body["metadata"][name]).is_empty());
    let mut keys = MAPS.iter().flat_map(|map| members(&body["metadata"][map]));
    let has_key = keys.any(|(name, value)| tracks_source(name, value));
    metadata(body).uid().filter(|uid| (has_member || has_key) && !uid.is_empty())
}

/// `body` must have a [`source_uid`].
pub(super) fn as_clone(mut body: Value) -> Value {
    for name in NOT_CLONED {
        remove(&mut body["metadata"], name);
    }
    for map in MAPS {
        if let Some(Value::Object(keys)) = body["metadata"].get_mut(map) {
            keys.retain(|name, value| !tracks_source(name, value));
        }
    }
    body
}

/// The library's own annotations have no prefix. Every child loses or replaces those anyway.
fn tracks_source(name: &str, value: &Value) -> bool {
    name.contains('/') && is_tracking_key(name, text(value)) && !is_harmless(name)
}

//! A clone has neither the finalizers nor the owners of its source.
//!
//! A body with a `uid` was read from the server. Nobody would remove its finalizers from a copy, so a pruned copy would
//! stay for good. But the object that was read may be the child itself, which only the stored child's uid shows.

use crate::json::{items, remove};
use crate::view::metadata;
use serde_json::Value;

/// The members of the metadata that belong to one object, although a client sets them.
const NOT_CLONED: [&str; 2] = ["finalizers", "ownerReferences"];

/// The uid of the object that `body` was read from, if it has something that a clone must not get.
pub(super) fn source_uid(body: &Value) -> Option<&str> {
    let has_any = NOT_CLONED.iter().any(|name| !items(&body["metadata"][name]).is_empty());
    metadata(body).uid().filter(|uid| has_any && !uid.is_empty())
}

/// `body` must have a [`source_uid`].
pub(super) fn as_clone(mut body: Value) -> Value {
    for name in NOT_CLONED {
        remove(&mut body["metadata"], name);
    }
    body
}

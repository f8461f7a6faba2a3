//! The creation note: an annotation with the revision that found a parent new. It is a stored format.
//!
//! A parent that has a workload but no state needs a slot. So a crash between a new parent's first child and its first status
//! would make the other children wait for a rollout. The note prevents that, and costs no write because it goes with the finalizer.
//!
//! When a new parent gets its finalizer, the same write adds the annotation `informer-note-revision`. Its fields are
//! the format, the parent's uid, the type of the rollout's condition, and the operator's revision:
//!
//! ```text
//! 1 0b5e2f0c-6d1a-4c57-9a0e-3f8f6f1d2c44 RolledOut 2.0.1
//! ```
//!
//! Until the parent has that condition, it counts as `Complete` at this revision. If it has no workload yet, it also
//! still counts as new, so it needs no slot for another revision. The annotation is ignored if the uid or the type
//! differs.

use crate::view::metadata;
use serde_json::Value;

/// The annotation. It starts like the notes about children, so it does not count as an input of the reconciler.
pub const CREATION_NOTE: &str = "informer-note-revision";

/// The revision in the note. A copy or a restored parent has another uid, and another controller another condition.
pub(super) fn created_at<'a>(parent: &'a Value, condition_type: &str) -> Option<&'a str> {
    let metadata = metadata(parent);
    let mut words = metadata.annotation(CREATION_NOTE)?.split(' ');
    let is_valid = words.by_ref().take(3).eq(["1", metadata.uid().unwrap_or_default(), condition_type]);
    words.next().filter(|_| is_valid)
}

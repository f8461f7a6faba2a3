//! [`Path`]: the place of a field or list item in a draft.

use crate::fieldset::{describe, field_element};
use alloc::string::String;
use alloc::vec::Vec;

pub(super) type Path = Vec<PathSegment>;

/// Items sort by their index.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PathSegment {
    Field(String),
    Item {
        index: usize,
        /// The item's path element in `managedFields`; empty if it has none.
        element: String,
        /// The item's `name`; empty if it has none.
        name: String,
    },
}

impl PathSegment {
    fn name(&self) -> &str {
        let (PathSegment::Field(name) | PathSegment::Item { name, .. }) = self;
        name
    }
}

/// The path as a pointer selects it: `spec`, `containers`, `db`, `image`.
pub(super) fn names(path: &[PathSegment]) -> Vec<&str> {
    path.iter().map(PathSegment::name).collect()
}

/// The path without its list items, as it is compared with a validation error: `spec`, `containers`, `image`.
pub(super) fn field_names(path: &[PathSegment]) -> Vec<&str> {
    path.iter().filter(|segment| matches!(segment, PathSegment::Field(_))).map(PathSegment::name).collect()
}

/// The path as `managedFields` has it: `f:spec`, `f:containers`, `k:{"name":"db"}`, `f:image`.
pub(super) fn elements(path: &[PathSegment]) -> Vec<String> {
    let element = |segment: &PathSegment| match segment {
        PathSegment::Field(name) => field_element(name),
        PathSegment::Item { element, .. } => element.clone(),
    };
    path.iter().map(element).collect()
}

/// The path for a message: `spec.containers[name="db"].image`.
pub(super) fn describe_path(path: &[PathSegment]) -> String {
    describe(&elements(path))
}

pub(super) fn ends_at_item(path: &[PathSegment]) -> bool {
    matches!(path.last(), Some(PathSegment::Item { .. }))
}

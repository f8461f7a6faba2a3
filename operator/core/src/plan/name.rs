//! [`ObjectName`]: identifies an object in a plan.

use alloc::string::{String, ToString};
use core::fmt;
use informer_core::Escaped;
use informer_core::object::Key;

/// Identifies an object in a plan.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectName {
    /// The object's kind, or its plural name if the kind is not known.
    pub kind: String,
    /// Empty for the core group.
    pub group: String,
    /// The name ends with `*` if the server generates it.
    pub key: Key,
}

impl ObjectName {
    /// The name of the object of `resource` that has this key.
    pub fn new(resource: &informer_core::object::Resource, key: Key) -> Self {
        let kind = if resource.kind.is_empty() { &resource.plural } else { &resource.kind };
        ObjectName { kind: kind.to_string(), group: resource.group.to_string(), key }
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", Escaped(&self.kind), Escaped(&self.key))
    }
}

//! [`ChildChange`]: something that was done to a child, and that an administrator may want to know of.

use informer_core::{Escaped, Key};
use std::fmt;

/// A deletion, recreation, adoption or repair of a child. `Display` is a line for a log or an Event.
///
/// A reconciler gets them from [`Context::child_changes`](crate::operators::controller::Context::child_changes).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ChildChange {
    /// What was done.
    pub action: ChildAction,
    /// The child's kind.
    pub kind: String,
    /// The child's key.
    pub key: Key,
    /// Why. It names fields, but not their values.
    pub reason: String,
}

/// What was done to a child. `Display` is its name in lower case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChildAction {
    /// The child was pruned, or deleted for a parent that is being deleted.
    Deleted,
    /// The child was deleted in order to be created again.
    Recreated,
    /// An existing object became this parent's child.
    Adopted,
    /// Fields of other clients, or defaults, were removed because the server rejected them beside the desired ones, or
    /// because they were added to an exact part.
    Repaired,
}

impl fmt::Display for ChildChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped::write(f, |f| write!(f, "{} {} {}: {}", self.action, self.kind, self.key, self.reason))
    }
}

impl fmt::Display for ChildAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ChildAction::Deleted => "deleted",
            ChildAction::Recreated => "recreated",
            ChildAction::Adopted => "adopted",
            ChildAction::Repaired => "repaired",
        })
    }
}

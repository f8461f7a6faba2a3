//! [`Task`]: what a reconcile is for. `Begin` chooses it.

use informer_core::object::{DynamicObject, Obj};

#[derive(Default)]
pub(super) enum Task {
    /// Runs the reconciler of a parent that stays.
    #[default]
    Reconcile,
    /// Runs the cleanup of a leaving parent, and removes the finalizers. Holds the parent as the server had it before.
    Cleanup(Obj<DynamicObject>),
    /// Prunes the children of a deselected parent that has no cleanup due.
    TearDown,
    /// The parent is being deleted, and has none of the controller's finalizers. Or it is another installation's.
    Nothing,
}

//! [`Lifecycle`]: whether a parent stays with its controller, and the [`Task`] that follows from that.
//!
//! | The parent | With a cleanup due | Without one |
//! |---|---|---|
//! | `Active` | | `Reconcile` |
//! | `Deselected` | `Cleanup` | `TearDown` |
//! | `Terminating` | `Cleanup` | `Nothing` |
//!
//! `Begin` chooses the task. The older form of a controller has no `Begin`, so its task is always `Reconcile`.

use crate::object::{DynamicObject, Obj};

/// Whether a parent stays with its controller.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lifecycle {
    Active,
    /// `Controller::only` rejects the parent, so it gets no `Ready` and has no part in the rollout.
    Deselected,
    /// The parent is being deleted.
    Terminating {
        is_deselected: bool,
    },
}

impl Lifecycle {
    /// True if the parent is being deleted, or is deselected.
    pub(super) fn is_leaving(self) -> bool {
        self != Lifecycle::Active
    }

    /// True if `Controller::only` rejects the parent, even while it is being deleted.
    pub(super) fn is_deselected(self) -> bool {
        matches!(self, Lifecycle::Deselected | Lifecycle::Terminating { is_deselected: true })
    }
}

/// What a reconcile is for.
#[derive(Default)]
pub(super) enum Task {
    /// Runs the reconciler.
    #[default]
    Reconcile,
    /// Runs the cleanup, and removes the finalizers. Holds the parent as the server had it before.
    Cleanup(Obj<DynamicObject>),
    /// Prunes any children that a deselected parent still has.
    TearDown,
    /// The parent is being deleted, and has none of the controller's finalizers.
    Nothing,
}

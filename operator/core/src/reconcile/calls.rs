//! [`Calls`]: which calls of one reconcile are unfinished, and the first error among them.
//!
//! ```text
//! announce ─► name_child ─► finish
//! ```
//!
//! A call that fails, is dropped, or is deferred by the rollout stays unfinished. Pruning looks for unfinished calls,
//! so a reconciler that ignores an error does not lose the child that it could not apply. Only a call for an optional
//! kind that is not installed fails and still finishes.

use super::caches::ChildRef;
use super::failure::ErrorClass;
use alloc::string::String;
use alloc::vec::Vec;

#[derive(Default)]
pub(super) struct Calls {
    /// How many calls were announced, and have not finished.
    unfinished: usize,
    /// The child of each unfinished call that has come as far as naming one.
    unfinished_children: Vec<ChildRef>,
    /// The rollout has made a call fail, because the parent has to wait.
    has_deferred: bool,
    first_failure: Option<FailedCall>,
}

/// The error of a call, which the reconciler may wrap or ignore.
pub(super) struct FailedCall {
    pub(super) message: String,
    pub(super) class: ErrorClass,
    pub(super) wait: Option<Wait>,
}

/// A cause of a failed call that is waited for, and not retried.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Wait {
    NamespaceTerminating,
    /// The call is `delete_children`, and a child is still being deleted.
    Deletion,
}

impl Calls {
    /// Counts a call as unfinished, before its first step.
    pub(super) fn announce(&mut self) {
        self.unfinished += 1;
    }

    /// Records which child an announced call is about.
    pub(super) fn name_child(&mut self, id: &ChildRef) {
        self.unfinished_children.push(id.clone());
    }

    /// Records that an announced call has nothing left to do. `id` is its child, if it has named one.
    pub(super) fn finish(&mut self, id: Option<&ChildRef>) {
        self.unfinished -= 1;
        if let Some(index) = self.unfinished_children.iter().rposition(|other| Some(other) == id) {
            self.unfinished_children.swap_remove(index);
        }
    }

    /// Records that a call is about to fail with `TryAgain`, because the parent has to wait in the rollout.
    pub(super) fn defer(&mut self) {
        self.has_deferred = true;
    }

    /// Keeps `call` if it is the first error that fails the reconcile.
    pub(super) fn fail(&mut self, call: FailedCall) {
        // A reconciler can go on without an optional kind, and waiting for a slot is no failure.
        let is_optional = call.class == ErrorClass::NotInstalled;
        let is_waiting = self.has_deferred && call.class == ErrorClass::TryAgain;
        if !is_optional && !is_waiting {
            self.first_failure.get_or_insert(call);
        }
    }

    /// Forgets the unfinished calls, but not their errors.
    pub(super) fn forget_unfinished(&mut self) {
        self.unfinished = 0;
        self.unfinished_children.clear();
    }

    pub(super) fn are_all_finished(&self) -> bool {
        self.unfinished == 0
    }

    /// True if the rollout has deferred a call, and none has failed.
    pub(super) fn are_only_deferred(&self) -> bool {
        self.has_deferred && self.first_failure.is_none()
    }

    /// The children that unfinished calls have named.
    pub(super) fn unfinished_children(&self) -> &[ChildRef] {
        &self.unfinished_children
    }

    /// True if some calls are unfinished, and each of them has named a child that `is_within` accepts.
    pub(super) fn are_unfinished_within(&self, is_within: impl Fn(&ChildRef) -> bool) -> bool {
        let within = self.unfinished_children.iter().filter(|id| is_within(id)).count();
        within > 0 && within == self.unfinished
    }

    pub(super) fn has_deferred(&self) -> bool {
        self.has_deferred
    }

    pub(super) fn first_failure(&self) -> Option<&FailedCall> {
        self.first_failure.as_ref()
    }
}

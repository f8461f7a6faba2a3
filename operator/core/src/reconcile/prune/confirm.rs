//! The checks before pruning removes anything. A reconciler that has seen outdated inputs may have left out a child.

use super::candidate::Scope;
use crate::children::ConfirmedParent;
use crate::reconcile::after_cleanup::is_last_attempt;
use crate::reconcile::installation::is_taken_over;
use crate::reconcile::machine::StepResult;
use crate::reconcile::task::Task;
use crate::reconcile::{Failure, Machine};
use alloc::format;
use alloc::string::String;
use core::task::{Poll, ready};

/// Fails if the installed kinds have changed. The reconciler may have left out the children of a kind that was absent.
pub(super) fn check_same_kinds(machine: &Machine<'_>) -> Result<(), Failure> {
    if machine.run.has_other_kinds(machine.caches) {
        let why = "a kind of children was installed or removed during the reconcile";
        return Err(Failure::TryAgain(not_pruned(machine, why)));
    }
    Ok(())
}

/// Fails if the reconciler has left a task that may want a child. Call it after a request, which gives the executor the
/// time to drop an aborted task.
fn check_no_task(machine: &Machine<'_>) -> Result<(), Failure> {
    if machine.run.has_left_task() {
        let why = "a task still holds the reconciler's context; await the task, or give it only what it needs, \
            such as cx.client()";
        return Err(Failure::TryAgain(not_pruned(machine, why)));
    }
    Ok(())
}

/// Takes the response to `GetParent`, and fails if the parent on the server differs from the cached one, another
/// installation has taken it over, or the reconciler has [left a task](check_no_task).
pub(super) fn confirm_parent(machine: &mut Machine<'_>, scope: Scope) -> StepResult<ConfirmedParent> {
    if !machine.parent.is_terminating {
        let live = ready!(machine.stored_parent())?.filter(|live| !is_taken_over(machine, live));
        let parent = live.and_then(|live| machine.parent.confirm(&live)).ok_or_else(|| machine.parent_changed())?;
        return Poll::Ready(check_no_task(machine).map(|()| parent));
    }
    let is_cleanup = matches!(machine.run.task(), Task::Cleanup(_));
    let live = match ready!(machine.stored_parent()) {
        // A role may lack `get`, and its deletions must still finish. But a cleanup has read the parent before, so its
        // 403 may come from a restarted server whose RBAC has not synced.
        Err(failure) if failure.is_forbidden() && !is_cleanup => None,
        // The finalizer is about to be removed, and the shared fields would then stay for good.
        Err(_) if scope == Scope::SharedFields && is_last_attempt(machine)? => None,
        result => result?,
    };
    Poll::Ready(machine.parent.confirm_deletion(live.as_ref()).ok_or_else(|| machine.parent_changed()))
}

pub(super) fn not_pruned(machine: &Machine<'_>, why: &str) -> String {
    format!("no child of {} was deleted, because {why}", machine.parent.key)
}

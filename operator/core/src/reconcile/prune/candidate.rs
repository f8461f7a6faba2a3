//! [`PruneCandidate`]: an unwanted object, the [`PruneAction`] about it, and what the user hears if it is kept.

use crate::Readiness;
use crate::children::{Leftover, Prunable, Retention, Stored};
use crate::controller::ending::WAITING_INTERVAL;
use crate::reconcile::{ChildRef, Machine, Notice};
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use serde_json::Value;

/// In the order of their requests.
pub(super) type Candidates = VecDeque<PruneCandidate>;

/// An object that the reconciler has neither applied nor skipped.
pub(super) struct PruneCandidate {
    pub(super) id: ChildRef,
    pub(super) part: Part,
    /// Empty for [`Part::SharedFields`].
    pub(super) uid: String,
    /// The state on which the decision is based.
    pub(super) stored: Stored,
    pub(super) decision: PruneAction,
}

/// What is unwanted about a candidate.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Part {
    /// The whole object, which the parent controls.
    Child,
    /// The parent's fields on another's object.
    SharedFields,
}

/// What pruning does next about a candidate.
pub(super) enum PruneAction {
    /// Read it from the server, because the cache does not show enough.
    Read,
    Keep(Keep),
    /// It has the option `keep`. Send this merge patch, without which the garbage collector may not find its owner.
    FixOwner(Value),
    /// Remove the parent's shared fields.
    RemoveFields,
    Delete(Prunable),
    /// It is being deleted, and still exists.
    AwaitDeletion,
    /// Its write has succeeded, or has failed for good.
    Done,
}

/// What a pruning removes.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Scope {
    /// What a parent that stays does not want, and the notes about that. A deselected parent wants nothing.
    Unwanted,
    /// Each child that the table in [`super`] does not keep, for `delete_children`. The call fails until they are gone.
    AllChildren,
    /// Only the shared fields of a parent that is being deleted. The garbage collector deletes its children.
    SharedFields,
}

/// Why pruning sends no write for a candidate.
pub(super) enum Keep {
    /// A child that could not be applied may have been meant to replace it, or a child that uses it.
    MayBeReplaced,
    /// A failed apply may have made the reconciler leave out the rest of its namespace.
    NearFailure,
    /// The reconciler may have stopped at a failed apply, before it came to this object.
    NotReached,
    /// It is gone, is not this controller's, has the option `keep`, or has no shared fields of the parent.
    NotPrunable,
    /// It has a child's owner reference and marker, but another client created it.
    Copy,
    /// Deleting it may delete data.
    HoldsData,
    /// An unwanted workload, unwanted data that stays, or a workload whose dependence is tolerated may still use it.
    UserRemains,
    /// It limits the Pods of an unwanted Namespace that still exists.
    NamespaceRemains,
    /// A wanted workload is not ready, so its old Pods may still use it.
    WorkloadUnready,
    /// The Pods of this workload cannot start without it.
    RequiredBy(ChildRef),
    /// A Pod or its replacement needs it.
    UsedByPod,
    /// An earlier template of this workload may name it, and no Pod shows that template.
    PodsUnknown(ChildRef),
}

impl From<Leftover> for PruneAction {
    fn from(leftover: Leftover) -> Self {
        match leftover {
            Leftover::Leave => PruneAction::Keep(Keep::NotPrunable),
            Leftover::Copy => PruneAction::Keep(Keep::Copy),
            Leftover::Read => PruneAction::Read,
            Leftover::AwaitDeletion => PruneAction::AwaitDeletion,
            Leftover::Patch(patch) => PruneAction::FixOwner(patch),
            Leftover::Withdraw => PruneAction::RemoveFields,
            Leftover::Delete(prunable) => PruneAction::Delete(prunable),
        }
    }
}

impl PruneCandidate {
    pub(super) fn unread(id: ChildRef, part: Part, uid: String) -> Self {
        PruneCandidate { id, part, uid, stored: Stored::Missing, decision: PruneAction::Read }
    }

    /// Keeps the candidate, and reports that. A reason that needs nobody's attention is not reported.
    pub(super) fn keep(&mut self, machine: &mut Machine<'_>, why: Keep) {
        let caches = machine.caches;
        let name = |id: &ChildRef| format!("{} {}", caches.resource(id).kind, id.key.name());
        let kept = |why: &str| format!("{} is no longer applied, and was kept because {why}", name(&self.id));
        match &why {
            Keep::HoldsData => report_in_ready(machine, kept("it may hold data; delete it if it is no longer needed")),
            Keep::RequiredBy(workload) => report_in_ready(machine, kept(&format!("{} requires it", name(workload)))),
            Keep::PodsUnknown(workload) => {
                let message =
                    kept(&format!("an earlier template of {} may name it; no Pod shows that now", name(workload)));
                machine.run.warn_later(Readiness::failed("LeftoverChild", message));
                machine.run_after(WAITING_INTERVAL);
            }
            // This adds advice to the error of the failed apply.
            Keep::NotReached => machine.run.children.leave_unreached(),
            Keep::MayBeReplaced | Keep::NearFailure | Keep::NotPrunable | Keep::Copy => {}
            Keep::UserRemains | Keep::NamespaceRemains | Keep::WorkloadUnready | Keep::UsedByPod => {}
        }
        self.decision = PruneAction::Keep(why);
    }

    pub(super) fn is_deletion(&self) -> bool {
        matches!(self.decision, PruneAction::Delete(_))
    }

    /// True for a ConfigMap, a Secret or a ServiceAccount.
    pub(super) fn is_configuration(&self, machine: &Machine<'_>) -> bool {
        Retention::of(machine.caches.resource(&self.id)) == Retention::WhileInUse
    }
}

/// Reports a child that stays until a person acts. A deselected parent has no `Ready`, so the log shows the message.
fn report_in_ready(machine: &mut Machine<'_>, message: String) {
    if !machine.run.is_deselected() {
        machine.notify(Notice::PlanIncomplete(message.clone()));
    } else if machine.memory.warnings.admit(machine.clocks.now, "LeftoverChild", &message) {
        machine.notify(Notice::Mistake(format!("{} is not selected: {message}", machine.parent.key)));
    }
    machine.run.children.add_leftover(message);
}

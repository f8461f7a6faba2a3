//! Passes the machine's notices to the queue, the observer, the log and the plan.

use super::host::Host;
use super::run::RunState;
use super::state::OperatorState;
use crate::base::observe::{ChildAction, ChildChange, Observed};
use crate::base::sync::atomic::Ordering;
use crate::operators::plan::PlanEntry;
use informer_core::Escaped;
use informer_operator::__private::children::PlannedWrite;
use informer_operator::__private::plan::Effect;
use informer_operator::__private::reconcile::{ChildEffect, Notice};

pub(super) fn report(notice: Notice, host: &dyn Host, state: &OperatorState, run: &RunState) {
    let controller = host.name();
    let key = &run.key;
    let in_plan = |record: &dyn Fn(&PlanEntry)| run.plan.as_ref().map_or((), record);
    match notice {
        Notice::RunAfter(delay) => host.enqueue_after(key.clone(), delay),
        Notice::FollowUpAfter(delay) => host.follow_up_after(key.clone(), delay),
        Notice::UrgentRetry => host.keep_priority(key),
        Notice::CleanupAbandoned => {
            state.abandoned_cleanups.fetch_add(1, Ordering::Relaxed);
        }
        Notice::ChildChanged { effect, kind, key: child, reason } => {
            let change = ChildChange { action: action(effect), kind, key: child, reason };
            host.observe(&Observed::ChildChanged { controller, key, change: &change });
            run.changes.lock().push(change);
        }
        Notice::ChildRewritten { kind, key: child, rival } => {
            let kind = &state.kinds[kind].resource.kind;
            host.observe(&Observed::ChildRewritten { controller, key, kind, child: &child, rival: rival.as_deref() });
        }
        Notice::StatusChanged(change) => host.status_changed(key, change),
        Notice::StatusRewritten { rival } => {
            host.observe(&Observed::StatusRewritten { controller, key, rival: &rival })
        }
        Notice::Unsaved(fields) => {
            tracing::warn!("{}: these status fields are not stored yet: {}", Escaped(key), Escaped(&fields))
        }
        Notice::Mistake(warning) => {
            tracing::warn!("{}", Escaped(&warning))
        }
        Notice::Limited(limitation, message) => {
            if state.limitations.lock().insert(limitation) {
                host.observe(&Observed::Ignored(&message));
            }
        }
        Notice::CreatesChild { kind, is_upgrade } => {
            if let Some(fleet) = &state.fleet
                && fleet.is_new_kind(kind, &state.kinds[kind], state.manager(), is_upgrade)
            {
                tracing::warn!(
                    "revision {} gives {} its first {}; if the previous release does not declare that kind, a rollback leaves it",
                    fleet.rules.revision(),
                    Escaped(key),
                    state.kinds[kind].resource.kind,
                );
            }
        }
        Notice::LeftRevision(revision) => {
            if let Some(warning) = state.fleet.as_ref().and_then(|fleet| fleet.downgrade_warning(&revision)) {
                tracing::warn!("controller {controller}: {warning}");
            }
        }
        Notice::RolloutChanged(state) => {
            let reason = state.phase.name();
            host.observe(&Observed::RolloutChanged { controller, key, reason, revisions: &state.message() });
        }
        Notice::Planned(child, write) => in_plan(&|plan| plan.record_write(&child, effect(&write))),
        Notice::PlanWarning(child, warning) => in_plan(&|plan| plan.record_warning(&child, &warning)),
        Notice::PlanIncomplete(reason) => in_plan(&|plan| plan.mark_incomplete(&reason)),
        Notice::PlanPaused => in_plan(&PlanEntry::mark_paused),
        Notice::PlanHeld => in_plan(&PlanEntry::mark_rollout_held),
        Notice::PlanCleanupDeferred => in_plan(&PlanEntry::mark_cleanup_deferred),
    }
}

fn action(effect: ChildEffect) -> ChildAction {
    match effect {
        ChildEffect::Deleted => ChildAction::Deleted,
        ChildEffect::Recreated => ChildAction::Recreated,
        ChildEffect::Adopted => ChildAction::Adopted,
        ChildEffect::Repaired => ChildAction::Repaired,
    }
}

fn effect(write: &PlannedWrite) -> Effect<'_> {
    match write {
        PlannedWrite::Create { after } => Effect::Create { after },
        PlannedWrite::UnknownChange => Effect::UnknownChange,
        PlannedWrite::Change { before, after } => Effect::Change { before, after },
        &PlannedWrite::Recreate { ref before, ref after, dependents } => Effect::Recreate { before, after, dependents },
    }
}

//! [`PlanLog`]: where the requests and reconciles of a plan are recorded.

use crate::base::sync::{Arc, Mutex, OnceLock};
use crate::informers::factory::FactoryCore;
use informer_operator::__private::plan::{Effect, ObjectName, Planner};
use informer_operator::Plan;

/// A plan that is being made.
pub(crate) struct PlanLog(Mutex<Option<Planner>>);

impl PlanLog {
    /// The plan of a factory and its shards. It is set if their manager makes one.
    pub(crate) fn of(factory: &FactoryCore) -> Arc<OnceLock<Arc<PlanLog>>> {
        factory.attachment(OnceLock::new)
    }

    pub(crate) fn new() -> Arc<Self> {
        Arc::new(PlanLog(Mutex::new(Some(Planner::default()))))
    }

    /// Calls `access` with the planner. Returns `None` once the plan is finished.
    pub(crate) fn with<R>(&self, access: impl FnOnce(&mut Planner) -> R) -> Option<R> {
        self.0.lock().as_mut().map(access)
    }

    /// Ends the plan and returns it. Later records are ignored, and a second call returns an empty plan.
    pub(crate) fn finish(&self) -> Plan {
        self.0.lock().take().unwrap_or_default().finish()
    }
}

/// The part of a plan that belongs to one parent, or to none.
#[derive(Clone)]
pub(crate) struct PlanEntry {
    pub(crate) log: Arc<PlanLog>,
    pub(crate) parent: Option<ObjectName>,
}

impl PlanEntry {
    /// Records the effect of a write to `object`.
    pub(crate) fn record_write(&self, object: &ObjectName, effect: Effect<'_>) {
        self.log.with(|planner| planner.write(self.parent.as_ref(), object, effect));
    }

    /// Records a warning about a dry run of `object`, from which the values have been removed.
    pub(crate) fn record_warning(&self, object: &ObjectName, restricted: &str) {
        self.log.with(|planner| planner.warning(self.parent.as_ref(), object, restricted));
    }

    /// True if this entry already lists a change to `object`.
    pub(crate) fn has_change(&self, object: &ObjectName) -> bool {
        self.log.with(|planner| planner.has_change(self.parent.as_ref(), object)) == Some(true)
    }

    /// Records why a real run may make changes that this entry does not list.
    pub(crate) fn mark_incomplete(&self, reason: &str) {
        self.log.with(|planner| planner.incomplete(self.parent.as_ref(), reason));
    }

    /// Records that the rollout of the parent is held.
    pub(crate) fn mark_rollout_held(&self) {
        if let Some(parent) = &self.parent {
            self.log.with(|planner| planner.held(parent));
        }
    }

    /// Records that the reconciler has paused the parent.
    pub(crate) fn mark_paused(&self) {
        if let Some(parent) = &self.parent {
            self.log.with(|planner| planner.paused(parent));
        }
    }

    /// Records that the parent is no longer selected, and keeps its outside resources.
    pub(crate) fn mark_cleanup_deferred(&self) {
        if let Some(parent) = &self.parent {
            self.log.with(|planner| planner.cleanup_deferred(parent));
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.log.with(|_| ()).is_none()
    }
}

//! How a running controller acts on its rollout, and reports it.
//!
//! A rollout limits how many parents change at once. A parent needs a *slot* for that, and waits while none is free.
//! The [`Fleet`] has the slots, and the rollout state that each cached parent has stored. Its *census* counts those
//! states. The core decides who gets a slot, and this file connects that to the controller's queue:
//!
//! | When | This file |
//! |---|---|
//! | A parent changes | Frees the slot of a deleted one, or enqueues one that an administrator has held or released |
//! | A reconcile ends | Tells the slots whether its parent still waits |
//! | After both | Takes the waiting parents that now fit the limit from `Slots::wake`, and enqueues them |

use super::context::Context;
use super::reconciler::Concluding;
use super::scope::ReconcileScope;
use super::trigger::Trigger;
use crate::cache::lister::Lister;
use crate::clock::system_wall_clock;
use crate::controller::ControllerCore;
use crate::reconcile::SendRequest;
use crate::reconcile::fleet::Fleet;
use crate::reconcile::session::Session;
use crate::sync::Arc;
use informer_core::__private::reconcile::{AskRollout, FleetCache, ManualEnd};
use informer_core::__private::rollout::{ROLLOUT_ANNOTATION, RolloutEnding};
use informer_core::controller::Verdict;
use informer_core::listener::Notification;
use informer_core::object::Meta;
use informer_core::queue::Priority;
use informer_core::{DynamicObject, Object};
#[cfg(feature = "metrics")]
use {
    informer_core::__private::rollout::{ParentCache, RolloutPhase, RolloutState},
    informer_core::Key,
    informer_core::time::Duration,
};

/// Returns the adapter's client for a reconcile.
pub(crate) type Connect = fn(&Context<DynamicObject>) -> Arc<dyn SendRequest>;

/// A rollout's progress, for metrics and the status page.
#[cfg(feature = "metrics")]
pub(crate) struct RolloutStatus {
    #[cfg_attr(not(feature = "http-server"), allow(dead_code))]
    pub(crate) summary: String,
    pub(crate) counts: [(RolloutPhase, usize); 6],
    /// The parents that are changing, with the time since they were admitted.
    pub(crate) changing: Vec<(Key, RolloutState, Duration)>,
}

impl Fleet {
    /// Acts on a change of a parent, whether or not it passes the controller's predicates.
    pub(super) fn parent_changed<T: Object>(&self, controller: &ControllerCore, event: &Notification<T>) {
        let key = event.key().to_key();
        let metadata = event.object().metadata();
        // The annotation holds or releases one parent, and the label marks a canary. A predicate may drop their change.
        let has_instruction_changed = event.old().map(|old| old.metadata()).is_some_and(|old| {
            old.annotation(ROLLOUT_ANNOTATION) != metadata.annotation(ROLLOUT_ANNOTATION)
                || old.label(ROLLOUT_ANNOTATION) != metadata.label(ROLLOUT_ANNOTATION)
        });
        let takes_part = || {
            let memory = controller.shared.operator.upgrade().and_then(|state| state.known_memory(&key));
            memory.is_some_and(|memory| memory.lock().is_in_rollout())
                || self.state(&key).is_some_and(|state| state.phase.is_changing())
        };

        if matches!(event, Notification::Deleted { .. }) || metadata.is_terminating() {
            self.slots.lock().forget(&key);
        } else if has_instruction_changed && takes_part() {
            controller.enqueue_from([key], Priority::Normal, Trigger::PRIMARY);
        } else if controller.shared.is_cancelled() {
            // This is a standby, or was aborted. It reconciles nothing, so only the states that the leader stores in the
            // parents show which revision is being rolled out.
            self.watch_revision(&key);
        }
        controller.fill_rollout_slots(self);
    }
}

impl ControllerCore {
    /// Enqueues a waiting parent for each free slot of the rollout.
    pub(super) fn fill_rollout_slots(&self, fleet: &Fleet) {
        self.wait_for_queued_parents(fleet);
        let keys = fleet.slots.lock().wake(fleet.census());
        if !keys.is_empty() {
            self.enqueue_from(keys, Priority::Normal, Trigger::PRIMARY);
        }
    }

    /// Keeps the rollout from passing a canary that only waits for a worker. It takes the controller's lock under that of the slots.
    pub(super) fn wait_for_queued_parents(&self, fleet: &Fleet) {
        fleet.slots.lock().wait_for_queued(system_wall_clock(), |key| {
            let state = self.state.lock();
            state.admission.awaits_worker(&state.dispatcher, key)
        });
    }

    /// Records in the rollout that a reconcile has ended. Call it before the key can run again.
    pub(super) fn record_in_rollout(&self, scope: &ReconcileScope) {
        let Some(state) = self.shared.operator.upgrade() else { return };
        let Some(fleet) = state.fleet.as_ref().filter(|_| !scope.is_follow_up) else { return };
        let is_waiting = scope.run.machine.lock().awaits_rollout();
        fleet.slots.lock().reconciled(system_wall_clock(), &scope.run.key, is_waiting);
    }

    /// Ends the reconcile of a reconciler that calls `may_roll_out` itself. `None` means that `verdict` stands.
    ///
    /// | The reconciler | The library |
    /// |---|---|
    /// | Has returned a plain error after a call was refused for want of a slot | Counts the run as done, because the parent only waits |
    /// | Has succeeded without asking for a slot, while its parent is changing | Records a pause on the parent |
    pub(super) fn conclude_rollout(
        &self,
        scope: &Arc<ReconcileScope>,
        fleet: &Fleet,
        verdict: &Verdict,
    ) -> Option<Concluding> {
        let is_changing = || fleet.state(&scope.run.key).is_some_and(|state| state.phase.is_changing());
        let end = scope.run.machine.lock().manual_end(verdict);
        match end {
            ManualEnd::Waiting => Some(Box::pin(std::future::ready(Verdict::Done))),
            ManualEnd::Paused if is_changing() => self.record_pause(scope, fleet, verdict),
            ManualEnd::Paused | ManualEnd::AsReturned => None,
        }
    }

    /// Records that the parent's rollout is paused, and then ends with `verdict` unless that has failed. `None` if the
    /// parent has left the cache, or the adapter has given no client.
    fn record_pause(&self, scope: &Arc<ReconcileScope>, fleet: &Fleet, verdict: &Verdict) -> Option<Concluding> {
        // The adapter makes its client from a context, and needs only the scope of that.
        let cx = Context { scope: Some(Arc::clone(scope)), ..Context::new(Lister::of([])) };
        let parent = fleet.parent(&scope.run.key)?;
        let connect: Connect = self.connect?;
        let session = Session::new(scope.state(), &scope.run, &*parent, connect(&cx));
        let verdict = verdict.clone();
        let conclusion = crate::guard::guarded(async move {
            let pause = async { session?.drive(|machine| AskRollout::end(machine, RolloutEnding::Paused)).await };
            match pause.await {
                Ok(_) => verdict,
                Err(error) => Verdict::Retry(error.to_string()),
            }
        });
        Some(Box::pin(async move { conclusion.await.unwrap_or_else(Verdict::Panicked) }))
    }

    /// `None` if the controller has no rollout.
    #[cfg(feature = "metrics")]
    pub(crate) fn rollout_status(&self) -> Option<RolloutStatus> {
        let state = self.shared.operator.upgrade()?;
        let fleet = state.fleet.as_ref()?;
        let now = system_wall_clock();
        let phases = RolloutPhase::ALL.into_iter().filter(|phase| phase.is_changing());
        let with_age = |(key, state): (Key, RolloutState)| {
            let age = now.saturating_sub(Duration::from_secs(state.since));
            (key, state, age)
        };
        let limit = fleet.slots.lock().limit(fleet.census());
        Some(RolloutStatus {
            summary: format!("{}, {limit} at a time", fleet.rules.revision()),
            counts: RolloutPhase::ALL.map(|phase| (phase, fleet.count(phase.name()))),
            changing: phases.flat_map(|phase| fleet.states(phase.name())).map(with_age).collect(),
        })
    }
}

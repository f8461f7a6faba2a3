//! How a running controller acts on its rollout, and reports it.
//!
//! A rollout limits how many parents change at once. A parent needs a *slot* for that, and waits while none is free.
//! The [`Fleet`] has the slots, and a *census* of the rollout states that the cached parents have stored. The core
//! decides who gets a slot, and this file connects that to the controller's queue:
//!
//! | When | This file |
//! |---|---|
//! | A parent changes | Frees the slot of a deleted one, or enqueues one that an administrator has held or released |
//! | A reconcile ends | Tells the slots whether its parent still waits |
//! | After both | Takes the waiting parents that now fit the limit from `Slots::wake`, and enqueues them |

use super::scope::ReconcileScope;
use super::trigger::Trigger;
use crate::base::clock::system_wall_clock;
use crate::operators::controller::ControllerCore;
use crate::operators::reconcile::fleet::Fleet;
use informer_core::listener::Notification;
use informer_core::object::Meta;
use informer_core::queue::Priority;
#[cfg(feature = "metrics")]
use informer_core::time::Duration;
use informer_core::{Key, Object};
use informer_operator::__private::reconcile::FleetCache;
use informer_operator::__private::rollout::ROLLOUT_ANNOTATION;
#[cfg(feature = "metrics")]
use informer_operator::__private::rollout::{ParentCache, RolloutPhase, RolloutState};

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
        // The annotation holds or releases one parent, and the label of the same name marks a canary.
        let has_new_instruction = event.old().map(|old| old.metadata()).is_some_and(|old| {
            old.annotation(ROLLOUT_ANNOTATION) != metadata.annotation(ROLLOUT_ANNOTATION)
                || old.label(ROLLOUT_ANNOTATION) != metadata.label(ROLLOUT_ANNOTATION)
        });
        if matches!(event, Notification::Deleted { .. }) || metadata.is_terminating() {
            self.slots.lock().forget(&key);
        } else if has_new_instruction && (controller.remembers_in_rollout(&key) || self.is_changing(&key)) {
            controller.enqueue_from([key], Priority::Normal, Trigger::PRIMARY);
        } else if controller.shared.is_cancelled() {
            // A standby reconciles nothing, so it learns from the parents which revision the leader rolls out.
            self.watch_revision(&key);
        }
        controller.fill_rollout_slots(self);
    }

    fn is_changing(&self, parent: &Key) -> bool {
        self.state(parent).is_some_and(|state| state.phase.is_changing())
    }
}

impl ControllerCore {
    fn remembers_in_rollout(&self, parent: &Key) -> bool {
        let memory = self.shared.operator.upgrade().and_then(|state| state.known_memory(parent));
        memory.is_some_and(|memory| memory.lock().is_in_rollout())
    }

    /// Enqueues a waiting parent for each free slot of the rollout.
    pub(super) fn fill_rollout_slots(&self, fleet: &Fleet) {
        self.wait_for_queued_parents(fleet);
        let keys = fleet.slots.lock().wake(fleet.census());
        if !keys.is_empty() {
            self.enqueue_from(keys, Priority::Normal, Trigger::PRIMARY);
        }
    }

    /// Tells the slots which parents only wait for a worker, so that the rollout does not go on without such a canary.
    /// It takes the controller's lock under that of the slots.
    pub(super) fn wait_for_queued_parents(&self, fleet: &Fleet) {
        fleet.slots.lock().wait_for_queued(system_wall_clock(), |key| {
            let state = self.state.lock();
            state.admission.awaits_worker(&state.dispatcher, key)
        });
    }

    /// Records in the rollout that a reconcile has ended. Call it before the key can run again.
    pub(super) fn record_in_rollout(&self, scope: &ReconcileScope) {
        let Some(state) = self.shared.operator.upgrade() else { return };
        let Some(fleet) = &state.fleet else { return };
        if !scope.is_follow_up {
            let is_waiting = scope.run.machine.lock().awaits_rollout();
            fleet.slots.lock().reconciled(system_wall_clock(), &scope.run.key, is_waiting);
        }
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

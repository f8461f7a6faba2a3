//! How a running controller acts on its rollout, and reports it.

use crate::controller::ControllerCore;
use crate::controller::trigger::PRIMARY;
use crate::operator::staging::Staging;
use informer_core::__private::ROLLOUT_ANNOTATION;
use informer_core::Object;
use informer_core::listener::Notification;
use informer_core::object::Meta;
use informer_core::queue::Priority;
#[cfg(feature = "metrics")]
use {
    crate::clock::system_wall_clock,
    informer_core::__private::{Phase, RolloutState},
    informer_core::Key,
    informer_core::time::Duration,
};

/// A rollout's progress, for metrics and the status page.
#[cfg(feature = "metrics")]
pub(crate) struct RolloutStatus {
    #[cfg_attr(not(feature = "http-server"), allow(dead_code))]
    pub(crate) summary: String,
    pub(crate) counts: [(Phase, usize); 6],
    /// The parents that are changing, with the time since they were admitted.
    pub(crate) changing: Vec<(Key, RolloutState, Duration)>,
}

impl Staging {
    /// Acts on a change of a parent, whether or not it passes the controller's predicates.
    pub(super) fn parent_changed<T: Object>(&self, controller: &ControllerCore, event: &Notification<T>) {
        let key = event.key().to_key();
        let is_annotated = event.old().is_some_and(|old| {
            old.metadata().annotation(ROLLOUT_ANNOTATION) != event.object().metadata().annotation(ROLLOUT_ANNOTATION)
        });
        if matches!(event, Notification::Deleted { .. }) {
            self.slots.lock().forget(&key);
        } else if is_annotated && controller.scope.operator.upgrade().is_some_and(|state| state.has_reached_gate(&key))
        {
            controller.enqueue_from([key], Priority::Normal, PRIMARY);
        }
        controller.fill_rollout_slots(self);
    }
}

impl ControllerCore {
    /// `None` if the controller has no rollout.
    #[cfg(feature = "metrics")]
    pub(crate) fn rollout_status(&self) -> Option<RolloutStatus> {
        let state = self.scope.operator.upgrade()?;
        let staging = state.staging.as_ref()?;
        let now = system_wall_clock();
        let phases = Phase::ALL.into_iter().filter(|phase| phase.is_changing());
        let with_age = |(key, state): (Key, RolloutState)| {
            let age = now.saturating_sub(Duration::from_secs(state.since));
            (key, state, age)
        };
        Some(RolloutStatus {
            summary: format!("{}, {} at a time", staging.rules.revision(), staging.rules.max_parents()),
            counts: Phase::ALL.map(|phase| (phase, staging.count(phase))),
            changing: phases.flat_map(|phase| staging.changing(phase)).map(with_age).collect(),
        })
    }
}

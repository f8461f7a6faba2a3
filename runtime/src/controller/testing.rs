//! What `informer-testkit` needs from a controller.

use super::running::{ControllerCore, State, TIMER};
use informer_core::queue::Priority;

#[doc(hidden)]
impl ControllerCore {
    /// The number of reconciles so far, if none is running, queued or about to be released.
    pub fn reconciles_if_idle(&self) -> Option<u64> {
        let (state, now) = (self.state.lock(), self.clock.now());
        let idle = state.machine.is_idle() && state.holds.next_check().is_none_or(|at| at > now);
        idle.then(|| state.machine.counts().reconciles)
    }

    /// True unless the controller has nothing to do, now or later.
    pub fn has_postponed_keys(&self) -> bool {
        let State { machine, holds, .. } = &*self.state.lock();
        !machine.is_idle() || machine.queue().delayed() > 0 || holds.awaiting_writes().next().is_some()
    }

    /// Enqueues the keys that wait for a retry or requeue. Keys that wait for their writes are released too if
    /// `caches_current_after` is still the number of reconciles.
    pub fn run_postponed_keys(&self, caches_current_after: Option<u64>) {
        let (mut state, now) = (self.state.lock(), self.clock.now());
        let State { machine, holds, .. } = &mut *state;
        let delayed = machine.queue().states().filter(|(_, state)| state.due.is_some());
        let mut keys: Vec<_> = delayed.map(|(key, _)| (key.clone(), TIMER)).collect();
        if caches_current_after == Some(machine.counts().reconciles) {
            keys.extend(holds.forget_writes());
        }
        for (key, trigger) in keys {
            machine.enqueue_from(now, key, Priority::Normal, trigger);
        }
        drop(state);
        self.signal.notify();
    }
}

//! What `informer-testkit` needs from a controller.

use super::running::ControllerCore;
use super::state::ControllerState;
use informer_core::__private::controller::skip_delays_until;
use informer_core::time::Duration;

#[doc(hidden)]
impl ControllerCore {
    /// The number of reconciles so far, if none is running, queued or about to be released.
    pub fn reconciles_if_idle(&self) -> Option<u64> {
        let state = self.state.lock();
        let now = self.clock.now();
        let is_check_due = state.caches.listener.has_changed()
            || state.admission.has_unchecked_change()
            || state.admission.deadline().is_some_and(|at| at <= now);
        let is_about_to_release = is_check_due && !self.is_stopping() && state.awaits_writes();
        let is_about_to_repeat = self.shared.new_leader().is_some() && !self.is_stopping();
        let idle = state.dispatcher.is_idle() && !is_about_to_release && !is_about_to_repeat;
        idle.then(|| state.dispatcher.counts().reconciles)
    }

    /// True unless the controller has nothing to do, now or later.
    pub fn has_postponed_keys(&self) -> bool {
        // One lock for all three, because a key whose delay ends may go straight on to wait for its writes.
        let state = self.state.lock();
        let awaits_writes = state.awaits_writes() && !self.is_stopping();
        !state.dispatcher.is_idle() || awaits_writes || state.delayed() > 0
    }

    /// Ends the delays of the keys that wait for a retry or requeue, apart from those that are due after `horizon`.
    ///
    /// `caches_current_after` is a result of [`reconciles_if_idle`](Self::reconciles_if_idle), after which the caches
    /// were current. If no reconcile has started since, the keys that wait for their writes are released too.
    pub fn run_keys_due_within(&self, horizon: Option<Duration>, caches_current_after: Option<u64>) {
        if let Some(operator) = self.shared.operator.upgrade() {
            operator.skip_delays();
        }
        let mut state = self.state.lock();
        let now = self.clock.now();
        let ControllerState { dispatcher, admission, .. } = &mut *state;
        if caches_current_after == Some(dispatcher.counts().reconciles) {
            admission.forget_writes();
        }
        match horizon {
            Some(horizon) => skip_delays_until(dispatcher, now, now + horizon),
            None => dispatcher.skip_delays(now),
        }
        drop(state);
        self.signal.notify();
    }
}

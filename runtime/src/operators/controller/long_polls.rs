//! Warns about an async reconciler that keeps its thread. With many threads that goes unnoticed, and with one it stalls the operator.

use super::running::ControllerCore;
use crate::base::observe::tracing::log_warning;
use informer_core::Key;
use informer_core::time::{Duration, Time};

/// A few workers with polls of this length delay the watches and every request by seconds.
const LONG_POLL: Duration = Duration::from_secs(1);

/// Shorter polls cannot add up to a delay that a heartbeat would notice.
const BLOCKING_POLL: Duration = Duration::from_millis(10);

/// Every reconcile may be affected.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

impl ControllerCore {
    /// Call it at the end of a poll in the reconcile of `key`.
    pub(super) fn check_poll(&self, key: &Key, started: Time) {
        let now = self.clock.now();
        let duration = now.since(started);
        if duration > BLOCKING_POLL {
            self.last_poll.record();
        }
        if duration <= LONG_POLL {
            return;
        }

        let mut state = self.state.lock();
        if now < state.next_poll_warning {
            return;
        }
        state.next_poll_warning = now + WARNING_INTERVAL;
        drop(state);

        log_warning(format_args!(
            "controller {}: the reconcile of {key} kept its thread for {duration:.1?} without yielding, which delays \
             other work; either its code blocks, or the process lacks CPU; move blocking calls and computation to spawn_blocking, \
             or raise the CPU limit",
            self.name
        ));
    }
}

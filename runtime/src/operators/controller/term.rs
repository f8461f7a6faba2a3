//! Cancels the reconciles of a lost Lease, and keeps the controllers' queues and caches for the next term.

use super::trigger::Trigger;
use crate::base::sync::Arc;
use crate::base::sync::atomic::Ordering;
use crate::informers::factory::FactoryCore;
use informer_core::Key;

/// A reconcile that has not returned.
pub(crate) struct RunningReconcile {
    pub(crate) controller: Arc<str>,
    pub(crate) key: Key,
}

impl FactoryCore {
    /// Cancels the running reconciles. Their writes stay refused even if the Lease is acquired again.
    pub(crate) fn cancel_term(&self) {
        // Another leader may write before the next term, so the caches have to catch up again.
        if self.operator.needs_fresh_caches {
            self.operator.fresh.store(false, Ordering::SeqCst);
        }
        for controller in self.controllers() {
            controller.shared.cancel_term();
        }
    }

    /// Returns one of the running reconciles, if there is any.
    pub(crate) fn running_reconcile(&self) -> Option<RunningReconcile> {
        for controller in self.controllers() {
            let state = controller.state.lock();
            if let Some(running) = state.running.first() {
                return Some(RunningReconcile { controller: Arc::clone(&controller.name), key: running.key.clone() });
            }
        }
        None
    }

    /// Enqueues every key and forgets the records of parents, as a restart would, because another leader may change them.
    /// Call it once no reconcile is running.
    pub(crate) fn prepare_next_term(&self) {
        for controller in self.controllers() {
            if let Some(operator) = controller.shared.operator.upgrade() {
                operator.records.lock().clear();
            }
            controller.state.lock().failing.end_term();
            controller.shared.finish_term();
            controller.enqueue_selected(Trigger::PRIMARY);
            controller.signal().notify();
        }
    }
}

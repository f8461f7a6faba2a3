//! Ends the work that a factory's controllers do under one term of a Lease, and keeps their queues and caches for the next.

use super::trigger::PRIMARY;
use crate::factory::FactoryCore;
use crate::sync::atomic::Ordering;

impl FactoryCore {
    /// Cancels the running reconciles for good. No other starts until a new barrier has been passed.
    pub(crate) fn end_term(&self) {
        self.fresh.store(!self.needs_fresh_caches, Ordering::SeqCst);
        for controller in self.controllers() {
            controller.scope.term.fetch_add(1, Ordering::SeqCst);
            controller.scope.on_abort.notify();
        }
    }

    /// Names a reconcile that is still running.
    pub(crate) fn running_reconcile(&self) -> Option<String> {
        self.controllers().iter().find_map(|controller| {
            let key = controller.state.lock().running.first()?.key.clone();
            Some(format!("the reconcile of {key} in controller {}", controller.name()))
        })
    }

    /// Leaves each controller as a restart would: every key is queued, and nothing is remembered that another leader can
    /// outdate. Call it once no reconcile is running.
    pub(crate) fn prepare_next_term(&self) {
        for controller in self.controllers() {
            if let Some(operator) = controller.scope.operator.upgrade() {
                operator.records.lock().clear();
            }
            controller.enqueue_selected(PRIMARY);
        }
    }
}

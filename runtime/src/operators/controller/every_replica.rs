//! [`EveryReplica`]: lets a controller reconcile on a standby, where its writes are refused.
//!
//! | The replica | Reconciles start | They may write |
//! |---|---|---|
//! | Has not synced its caches, or has stopped | No | |
//! | Is a standby | Yes | No |
//! | Has acquired the Lease, and its caches are catching up | Yes | No |
//! | Leads | Yes, and every key runs again | If they began in this state |
//! | Has lost the Lease, and waits for the work of that term | No | No |
//!
//! A reconcile that began on a standby may have read a cache that lacks the last leader's writes. So it never writes.

use crate::base::sync::Arc;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::informers::factory::FactoryCore;

/// The state of a controller with `on_every_replica`, under a manager.
pub(super) struct EveryReplica {
    /// The manager's caches have synced, and it has not stopped.
    is_replica_running: Arc<dyn Fn() -> bool + Send + Sync>,
    /// The factory's caches have caught up since the Lease was acquired.
    fresh: Arc<AtomicBool>,
    /// The manager waits for the running reconciles to end, so none may start.
    pub(super) is_term_ending: AtomicBool,
    /// A reconcile has run without the right to write, since all keys were last enqueued.
    pub(super) has_skipped_writes: AtomicBool,
}

impl EveryReplica {
    /// `None` if the factory has no manager, and so no standby.
    pub(super) fn new(factory: &FactoryCore) -> Option<Self> {
        Some(EveryReplica {
            is_replica_running: Arc::clone(factory.replica_condition.get()?),
            fresh: Arc::clone(&factory.fresh),
            is_term_ending: AtomicBool::new(false),
            has_skipped_writes: AtomicBool::new(false),
        })
    }

    pub(super) fn may_run(&self) -> bool {
        (self.is_replica_running)() && !self.is_term_ending.load(Ordering::SeqCst)
    }

    pub(super) fn has_fresh_caches(&self) -> bool {
        self.fresh.load(Ordering::SeqCst)
    }
}

//! [`EveryReplica`]: lets a controller reconcile on a standby, where its writes are refused.
//!
//! | The replica | Reconciles start | They may write |
//! |---|---|---|
//! | Has not synced its caches, or has stopped | No | |
//! | Is a standby | Yes | No |
//! | Has acquired the Lease, and its caches are catching up | Yes | No |
//! | Leads | Yes, and those of the standby are repeated | If they began in this state |
//! | Has lost the Lease, and waits for the work of that term | No | No |
//!
//! A reconcile that began on a standby may have read a cache that lacks the last leader's writes. So it never writes.
//!
//! A new leader repeats each existing object, and each other key whose last reconcile has wanted to write. So the cleanup
//! of a deleted object is not lost, and a reconciler without one leaves no keys behind.

use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex};
use crate::informers::factory::FactoryCore;
use informer_core::Key;
use std::collections::BTreeSet;

/// The state of a controller with `on_every_replica`, under a manager with leader election.
pub(super) struct EveryReplica {
    /// The manager's caches have synced, and it has not stopped.
    is_replica_running: Arc<dyn Fn() -> bool + Send + Sync>,
    /// The factory's caches have caught up since the Lease was acquired.
    fresh: Arc<AtomicBool>,
    /// The manager waits for the running reconciles to end, so none may start.
    pub(super) is_term_ending: AtomicBool,
    /// The keys whose last reconcile has wanted to write, and could not. `None` if no reconcile has to be repeated.
    pub(super) to_repeat: Mutex<Option<BTreeSet<Key>>>,
}

impl EveryReplica {
    /// `None` if the factory's manager has no election, and so no standby.
    pub(super) fn new(factory: &FactoryCore) -> Option<Self> {
        Some(EveryReplica {
            is_replica_running: Arc::clone(factory.operator.replica_condition.get()?),
            fresh: Arc::clone(&factory.operator.fresh),
            is_term_ending: AtomicBool::new(false),
            to_repeat: Mutex::new(None),
        })
    }

    pub(super) fn may_run(&self) -> bool {
        (self.is_replica_running)() && !self.is_term_ending.load(Ordering::SeqCst)
    }

    pub(super) fn has_fresh_caches(&self) -> bool {
        self.fresh.load(Ordering::SeqCst)
    }

    /// Records the end of a reconcile that began on a standby, or that has lost the Lease.
    pub(super) fn record(&self, key: &Key, has_wanted_to_write: bool) {
        let mut to_repeat = self.to_repeat.lock();
        let keys = to_repeat.get_or_insert_default();
        if has_wanted_to_write {
            keys.insert(key.clone());
        } else {
            keys.remove(key);
        }
    }
}

//! What the explorer of `informer-testkit` needs from a manager.

use super::{ManagerCore, ManagerError, ManagerHandle, StopReason};
use crate::informers::factory::any_factory::AnyFactory;
use informer_core::Key;
use informer_operator::leader::Timing;
use std::time::Duration;

/// Receives the result of `Manager::run`.
pub type OnExit = Box<dyn FnOnce(Result<StopReason, ManagerError>) + Send>;

/// The `Manager` of any runtime.
pub trait AnyManager: Sized {
    /// The runtime's `Client`.
    type Client;
    /// The runtime's `Factory`.
    type Factory: AnyFactory;

    /// A clone of the factory's client.
    fn client_of(factory: &Self::Factory) -> Self::Client;
    /// The part that all runtimes share, and the manager's factory.
    fn parts(&mut self) -> (&mut ManagerCore, &Self::Factory);
    /// Calls `run` on a task or thread of `host`, which must have been started.
    fn run_on(self, host: &Self::Factory, on_exit: OnExit);
}

/// A manager that is ready to be explored.
pub struct Explored {
    handle: ManagerHandle,
    /// The Lease of its election.
    pub lease: Option<Key>,
    /// False after `without_freshness_wait`.
    pub waits_for_fresh_caches: bool,
}

/// Makes a manager that has not run yet independent of signals and of the machine's speed. Returns `None` if it has a
/// sharded controller.
pub fn prepare_exploration(manager: &mut ManagerCore, timeout: Duration) -> Option<Explored> {
    (manager.handle_signals, manager.sync_timeout, manager.shutdown_timeout) = (false, timeout, timeout);
    manager.sends_checks = false;
    let lease = manager.handle.elector().map(|elector| {
        // The Lease never expires by itself; the explorer hands it over.
        let [lease_duration, renew_deadline, retry_period] = [24 * 3_600, 23 * 3_600, 2].map(Duration::from_secs);
        elector.set_timing(Timing::new(lease_duration, renew_deadline, retry_period).expect("the timing is valid"));
        elector.key().clone()
    });
    let waits_for_fresh_caches = manager.factory_options.needs_fresh_caches;
    manager.groups.is_empty().then(|| Explored { handle: manager.handle.clone(), lease, waits_for_fresh_caches })
}

impl Explored {
    /// True once its controllers may reconcile.
    pub fn is_reconciling(&self) -> bool {
        self.handle.is_leader() && self.handle.factory().is_fresh()
    }
}

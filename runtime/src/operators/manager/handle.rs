//! [`ManagerHandle`]: stops a manager and reads its state from other threads and tasks.

use super::checks::Checks;
use super::exit::{ManagerError, StopReason};
use super::hooks::Hooks;
use super::needs::NeedsCheck;
use super::tasks::Tasks;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex, OnceLock};
use crate::informers::factory::FactoryCore;
use crate::operators::leader::Elector;
use crate::operators::sharding::{ManagedFactory, ShardStatus};
use informer_operator::__private::needs::Needs;
use std::fmt;
use std::net::SocketAddr;

/// Stops a manager and reads its state. It is cheap to clone, and no method waits except for your own health checks.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::ManagerHandle;
///
/// /// The status code of a readiness probe on your own server. `handle` comes from `Manager::handle`.
/// fn readiness(handle: &ManagerHandle) -> u16 {
///     if handle.is_ready() { 200 } else { 503 }
/// }
/// ```
#[derive(Clone)]
pub struct ManagerHandle(pub(super) Arc<ManagerShared>);

/// The state that a manager shares with its handles.
pub(super) struct ManagerShared {
    pub(super) factory: Box<dyn ManagedFactory>,
    /// The factories of the shards that run in this replica.
    pub(super) shards: Mutex<Vec<Arc<dyn ManagedFactory>>>,
    pub(super) shard_statuses: Mutex<Vec<ShardStatus>>,
    pub(super) can_shards_work: AtomicBool,
    /// The controllers with `on_every_replica` have attempted their first keys, or the time for that is over.
    pub(super) has_first_pass: AtomicBool,
    /// `run` returns an error.
    pub(super) failed: AtomicBool,
    pub(super) hooks: Arc<Hooks>,
    pub(super) tasks: Arc<Tasks>,
    pub(super) checks_needs: bool,
    /// Those of the options, the election and the shards.
    pub(super) needs_outside_factory: Mutex<Needs>,
    /// Set once `run` has begun to check the needs.
    pub(super) check: OnceLock<Arc<NeedsCheck>>,
    pub(super) readiness: Checks,
    pub(super) liveness: Checks,
    pub(super) stop: OnceLock<StopReason>,
    pub(super) address: OnceLock<SocketAddr>,
}

impl ManagerHandle {
    /// Starts a graceful shutdown, as SIGTERM does. It can be called before `run`, and from a reconciler.
    pub fn stop(&self) {
        self.stop_for(StopReason::Requested);
    }

    /// Returns true if this replica holds the Lease at this moment. Without leader election, it is true from when the caches
    /// have synced until the manager has stopped. It is false during a plan.
    #[doc(alias = "Elected")]
    pub fn is_leader(&self) -> bool {
        self.0.hooks.may_reconcile() && !self.0.hooks.is_planning()
    }

    /// Returns the identity of the Lease's holder, as last read from the server.
    #[doc(alias = "GetLeader")]
    pub fn leader(&self) -> Option<String> {
        self.elector()?.holder()
    }

    /// Returns the result of `/readyz`: true from when the caches have synced until shutdown starts, on standbys too. With leader
    /// election or shards, the server must also have shown that this replica may update its Leases. With shards, the caches of
    /// its first shard count too. With [`check_needs`](super::ManagerOptions::check_needs), so do its permissions and CRDs.
    /// A controller with `on_every_replica` must have attempted each of its first keys, or have had `sync_timeout` for that.
    ///
    /// It also runs the readiness checks that you added, and blocks for up to a second if one of them does.
    pub fn is_ready(&self) -> bool {
        self.is_serving() && self.0.readiness.failing().is_empty()
    }

    /// Returns the result of `/healthz`: false once the manager has failed, for example because the Lease was lost. It is also
    /// false while a `Reconciler` without a `workers` setting can start no more workers, and all are 30 s past their deadline.
    /// With `check_needs`, it is false while the server rejects credentials that only a restart would read again.
    ///
    /// It is false after a controller has ended with one of its sources, until you stop that controller or its primary
    /// informer, or start another controller of the same name.
    ///
    /// It also runs the liveness checks that you added, and blocks for up to a second if one of them does.
    pub fn is_healthy(&self) -> bool {
        let needs_restart = self.has_failed()
            || self.has_hung_controller()
            || self.has_halted_controller()
            || self.0.needs_new_credentials();
        !needs_restart && self.0.liveness.failing().is_empty()
    }

    /// Returns the address of the HTTP server, if there is one. Use it to find the port after listening on port 0.
    pub fn local_addr(&self) -> Option<SocketAddr> {
        self.0.address.get().copied()
    }

    /// Readiness without the user's checks.
    pub(super) fn is_serving(&self) -> bool {
        self.has_synced()
            && self.can_take_part()
            && self.can_shards_work()
            && self.has_first_pass()
            && !self.0.lacks_something()
            && self.stop_reason().is_none()
            && !self.has_failed()
    }

    /// False until the replica has shown that it could work, so that a rolling update does not replace one that does.
    pub(super) fn can_take_part(&self) -> bool {
        self.0.hooks.is_planning()
            || (self.elector().is_none_or(|elector| elector.can_take_part())
                && self.0.shard_statuses.lock().iter().all(|shard| shard.can_take_part))
    }

    /// False until a shard has synced in this replica, unless the replica has no shard to run.
    pub(super) fn can_shards_work(&self) -> bool {
        self.0.hooks.is_planning() || self.0.can_shards_work.load(Ordering::Acquire)
    }

    pub(super) fn has_first_pass(&self) -> bool {
        self.0.has_first_pass.load(Ordering::Acquire)
    }

    pub(super) fn has_synced(&self) -> bool {
        self.0.hooks.synced.load(Ordering::Acquire)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.0.failed.load(Ordering::Acquire) || self.lease_lost().or_else(|| self.informer_died()).is_some()
    }

    pub(super) fn has_hung_controller(&self) -> bool {
        self.gather(FactoryCore::controllers).iter().any(|controller| controller.is_hung())
    }

    pub(super) fn has_halted_controller(&self) -> bool {
        !self.gather(|factory| factory.operator.halted.names()).is_empty()
    }

    pub(super) fn factory(&self) -> &FactoryCore {
        self.0.factory.core()
    }

    /// Joins what `read` returns for the manager's factory and for those of its shards.
    pub(super) fn gather<T>(&self, read: impl Fn(&FactoryCore) -> Vec<T>) -> Vec<T> {
        let shards = self.0.shards.lock().clone();
        [self.factory()].into_iter().chain(shards.iter().map(|shard| shard.core())).flat_map(read).collect()
    }

    pub(super) fn elector(&self) -> Option<&Arc<Elector>> {
        self.0.hooks.elector.get()
    }

    pub(super) fn stop_for(&self, reason: StopReason) {
        self.0.stop.get_or_init(|| reason);
        self.factory().changed().notify();
    }

    pub(super) fn stop_reason(&self) -> Option<StopReason> {
        self.0.stop.get().copied().or_else(|| self.factory().is_stopping().then_some(StopReason::Requested))
    }

    /// The loss of the Lease, if that ends the manager.
    pub(super) fn lease_lost(&self) -> Option<ManagerError> {
        ManagerError::if_lease_lost(self.elector().filter(|_| !self.factory().operator.rejoins)?)
    }

    pub(super) fn informer_died(&self) -> Option<ManagerError> {
        let dead = self.factory().lagging().into_iter().find(|informer| informer.dead)?;
        Some(ManagerError::InformerDied(dead.subject))
    }
}

impl fmt::Debug for ManagerHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ManagerHandle").field("is_leader", &self.is_leader()).finish_non_exhaustive()
    }
}

//! [`ManagerStatus`]: lets the test kit query a factory's manager. It is a trait because `factory` may not import `manager`.

use super::FactoryCore;
use informer_core::time::Time;

/// What the test kit needs to know about a factory's manager.
pub(crate) trait ManagerStatus: Send + Sync {
    /// Returns why this replica's controllers cannot run yet, or `None` if they can. A shard that does not run here is
    /// such a reason, unless a list of the Leases that was requested at or after `since` shows that another replica holds it.
    fn blocked_reason(&self, since: Time) -> Option<String>;
    /// True if the manager has a sharded controller.
    fn is_sharded(&self) -> bool;
    /// Visits the factories of the shards that run in this replica.
    fn for_each_shard(&self, visit: &mut dyn FnMut(&FactoryCore));
    /// The permissions that requests have taken since the last call, and that no declaration covers.
    fn take_undeclared_requests(&self) -> Vec<String>;
}

/// True if the factory's manager has a sharded controller.
pub fn is_sharded(factory: &FactoryCore) -> bool {
    factory.operator.supervisor.get().and_then(|manager| manager.upgrade()).is_some_and(|manager| manager.is_sharded())
}

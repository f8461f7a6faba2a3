//! [`Supervisor`]: the manager of a factory, as the test kit sees it.

use super::FactoryCore;
use informer_core::time::Time;

/// What the test kit needs to know about a factory's manager.
pub(crate) trait Supervisor: Send + Sync {
    /// Why a controller of this replica cannot run yet. A shard counts as another replica's only if a list that was sent
    /// after `since` says so.
    fn pending(&self, since: Time) -> Option<String>;
    fn is_sharded(&self) -> bool;
    /// Visits the factories of the shards that run in this replica.
    fn for_each_shard(&self, visit: &mut dyn FnMut(&FactoryCore));
}

/// True if the factory's manager has a sharded controller.
pub fn is_sharded(factory: &FactoryCore) -> bool {
    factory.supervisor.get().and_then(|manager| manager.upgrade()).is_some_and(|manager| manager.is_sharded())
}

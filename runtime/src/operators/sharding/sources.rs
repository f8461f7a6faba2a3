//! How far the informers of a shard's controllers have synced.

use crate::base::error::Lagging;
use crate::informers::factory::FactoryCore;

/// The shard's own informers that have not synced, and the first such source.
pub(super) fn unsynced_informers(factory: &FactoryCore) -> impl Iterator<Item = Lagging> + use<> {
    factory.lagging().into_iter().chain(unsynced_source(factory))
}

/// Sources other than the shard's own informer belong to the manager's factory, or to any other.
pub(super) fn unsynced_source(factory: &FactoryCore) -> Option<Lagging> {
    factory.controllers().iter().flat_map(|controller| controller.unsynced_sources()).next()
}

/// True if all sources of some controller have synced, or if the shard has no controller.
pub(super) fn can_any_controller_run(factory: &FactoryCore) -> bool {
    let controllers = factory.controllers();
    controllers.is_empty() || controllers.iter().any(|controller| controller.unsynced_sources().is_empty())
}

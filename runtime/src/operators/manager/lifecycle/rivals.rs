//! Refuses a sharded controller that conflicts with another controller of its manager.
//!
//! A factory compares its own controllers when they start. But each shard has its own factory, and starts later.

use super::{ManagerCore, ManagerError};
use crate::operators::controller::rivals::Contender;
use crate::operators::sharding::ShardGroup;
use informer_core::Resource;

impl ManagerCore {
    /// Declares a sharded controller only if the manager has another one of its resource.
    pub(super) fn refuse_rival_shards(&self) -> Result<(), ManagerError> {
        let factory = self.handle.factory();
        let mut earlier = Contender::all_of(factory);
        let unsharded = earlier.iter().map(Contender::resource);
        let resources: Vec<Resource> = unsharded.chain(self.groups.iter().map(ShardGroup::resource)).cloned().collect();
        for group in &self.groups {
            let ours = group.resource();
            if resources.iter().filter(|it| it.group == ours.group && it.plural == ours.plural).count() < 2 {
                continue;
            }
            let declared = group.inspect_declaration(factory, Contender::all_of);
            if let Some(conflict) = declared.iter().find_map(|controller| controller.conflict(&earlier)) {
                return Err(ManagerError::InvalidOptions(conflict));
            }
            earlier.extend(declared);
        }
        Ok(())
    }
}

//! [`OperatorShared`]: what a controller can learn about a factory from one of its informers.

use super::FactoryShared;
use super::shard_setup::ShardSetup;
use crate::base::observe::trace::Trace;
use crate::base::sync::{Arc, Mutex, OnceLock};
use informer_core::Key;
use std::any::Any;

/// The part of [`FactoryShared`] that only controllers and managers use.
pub(crate) struct OperatorShared {
    /// Set by `FactoryOptions::member_cluster`.
    pub(crate) is_member: bool,
    pub(crate) trace: Trace,
    /// The values of higher layers, one of each type. The factory of a shard has those of its manager's factory.
    pub(crate) attachments: Arc<Mutex<Vec<Arc<dyn Any + Send + Sync>>>>,
    /// The Lease of its manager's election, or else the name of its first group of shards.
    pub(crate) lease: Arc<OnceLock<Key>>,
    /// Set if the factory was created for one start of a shard.
    pub(crate) created_in: Option<ShardSetup>,
}

impl OperatorShared {
    /// For the factory of a shard, `parent` is that of its manager.
    pub(crate) fn new(is_member: bool, parent: Option<&FactoryShared>) -> Self {
        OperatorShared {
            is_member,
            trace: Trace::default(),
            attachments: parent.map(|parent| Arc::clone(&parent.operator.attachments)).unwrap_or_default(),
            lease: parent.map(|parent| Arc::clone(&parent.operator.lease)).unwrap_or_default(),
            created_in: ShardSetup::current(),
        }
    }
}

impl FactoryShared {
    /// True if this thread sets up a shard, and this factory is older than that shard.
    pub(crate) fn outlasts_current_shard(&self) -> bool {
        ShardSetup::current().is_some_and(|setup| self.operator.created_in != Some(setup))
    }

    /// True if this factory is declared as a member, or has another URL than `hub`.
    pub(crate) fn is_remote_from(&self, hub: &FactoryShared) -> bool {
        self.operator.is_member || self.server != hub.server
    }

    /// True if this factory is not declared as a member, and is neither `hub` nor one of the same manager.
    pub(crate) fn may_be_undeclared_member_of(&self, hub: &FactoryShared) -> bool {
        !self.operator.is_member && !Arc::ptr_eq(&self.operator.attachments, &hub.operator.attachments)
    }
}

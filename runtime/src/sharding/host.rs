//! What sharding needs from an adapter.

use crate::factory::FactoryCore;
use crate::sync::Arc;
use crate::transport::send_gate::WriteFence;
use informer_core::selector::Shard;

/// An adapter's factory.
pub trait ManagedFactory: Send + Sync {
    /// Its informers and controllers.
    fn core(&self) -> &FactoryCore;
    /// `Factory::start`.
    fn start(&self);
    /// `Factory::request_stop`.
    fn request_stop(&self);
}

/// Starts the shards of one sharded controller.
pub trait ShardHost: Send + Sync {
    /// Starts a factory with the shard's informer and controller. `is_held` is its run condition and its write fence.
    fn start_shard(&self, shard: Shard, is_held: WriteFence) -> Arc<dyn ManagedFactory>;
}

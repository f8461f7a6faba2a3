//! What sharding needs from an adapter.

use super::poller::LeasePoller;
use crate::base::sync::Arc;
use crate::client::config::Config;
use crate::client::transport::send_gate::WriteFence;
use crate::informers::factory::{FactoryCore, FactoryOptions};
use crate::operators::leader::Elector;
use informer_core::selector::Shard;

/// An adapter's factory.
pub trait ManagedFactory: Send + Sync {
    /// The factory's informers and controllers.
    fn core(&self) -> &FactoryCore;
    /// `Factory::start`. By default, the factory must have been started already.
    fn start(&self) {}
    /// `Factory::request_stop`.
    fn request_stop(&self);
}

/// Starts the threads or tasks of one sharded controller.
pub trait ShardHost: Send + Sync {
    /// Runs the request loop of a candidate.
    fn spawn_election(&self, elector: Arc<Elector>);
    /// Runs the request loop of the poller.
    fn spawn_poller(&self, poller: Arc<LeasePoller>);
    /// Starts a factory with the shard's informer and controller. `is_held` is its run condition and its write fence.
    fn start_shard(&self, shard: Shard, is_held: WriteFence) -> Arc<dyn ManagedFactory>;
    /// Sets up an unsharded informer and its controller on a factory of their own, with a client of `config`. It starts nothing.
    fn declare_shard(&self, config: Config, options: FactoryOptions) -> Arc<dyn ManagedFactory>;
}

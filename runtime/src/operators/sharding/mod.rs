//! Sharded controllers: each shard that this replica holds has its own factory, primary informer and controller.
//!
//! A shard leaves by stopping all three. No object is removed from a cache, so a move cannot look like a deletion.

mod group;
mod host;
mod options;
mod poller;
mod slot;
mod sources;
mod withdrawal;

pub(crate) use group::{ShardGroup, ShardStatus};
pub use host::{ManagedFactory, ShardHost};
pub use options::Sharding;
pub use poller::{LeasePoller, PollStep};
pub(crate) use slot::ShardFailure;

//! [`Sharding`]: the settings of a sharded controller.

use crate::operators::leader::LeaderElection;
use informer_core::selector::ShardBy;
use std::time::Duration;

/// How `Manager::sharded` splits a controller over the replicas of an operator.
///
/// The operator needs the verbs `get`, `list`, `create`, `update` and `delete` on `leases.coordination.k8s.io`.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::{ShardBy, Sharding};
///
/// // Pass it to `Operator::sharded`. The objects of one namespace stay in one of the 12 shards.
/// let sharding = Sharding::new("app-controller", 12).by(ShardBy::Namespace);
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Sharding {
    pub(super) election: LeaderElection,
    pub(super) shards: u16,
    pub(super) by: ShardBy,
}

impl Sharding {
    /// Splits a controller into 1 to 256 shards.
    ///
    /// `name` starts the names of the Leases and has at most 63 characters. It must be the same in all replicas, and
    /// differ from that of every other sharded controller with Leases in the namespace.
    pub fn new(name: &str, shards: u16) -> Self {
        Sharding { election: LeaderElection::new(name), shards, by: ShardBy::default() }
    }

    /// Sets what decides the shard of an object. The default is its key.
    pub fn by(self, by: ShardBy) -> Self {
        Sharding { by, ..self }
    }

    /// Sets the namespace of the Leases; see [`LeaderElection::namespace`].
    pub fn namespace(self, namespace: &str) -> Self {
        Sharding { election: self.election.namespace(namespace), ..self }
    }

    /// Sets this replica's unique identity; see [`LeaderElection::identity`].
    pub fn identity(self, identity: &str) -> Self {
        Sharding { election: self.election.identity(identity), ..self }
    }

    /// Sets the durations of the Leases; see [`LeaderElection::timing`].
    pub fn timing(self, lease_duration: Duration, renew_deadline: Duration, retry_period: Duration) -> Self {
        Sharding { election: self.election.timing(lease_duration, renew_deadline, retry_period), ..self }
    }
}

//! [`LeaderElection`]: the settings of an election.

use crate::base::clock::random_seed;
use informer_core::Key;
use informer_core::selector::is_subdomain;
use informer_operator::leader::{Timing, TimingError};
use std::time::Duration;

/// The Lease that the replicas of an operator compete for.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::{LeaderElection, ManagerOptions};
///
/// // Keeps the Lease of an existing operator. An `Operator` takes these options through `.options(..)`.
/// let election = LeaderElection::new("b1f2.example.com").namespace("ops");
/// let options = ManagerOptions::new().leader_election(election);
/// ```
///
/// The operator needs the verbs `get`, `create`, `update`, `list` and `watch` on `leases.coordination.k8s.io`. Invalid
/// settings are reported by `Manager::new`.
///
/// Standbys watch the Lease, so they take over a released one after two requests. Without `list` and `watch`, they poll every 2 to
/// 4.4 s. Lease requests bypass the client's rate limit.
///
/// On tokio and smol, the thread `informer-lease` renews the Leases of a manager and its shards, and calls the observer with the
/// events of their elections. So a reconciler that blocks does not cost the Lease. The renewals stop once the runtime has run no
/// new task for a minute. If tokio's clock is paused when the first election starts, the elections run on that runtime instead.
///
/// A replica is ready only once the server has accepted an update of its Lease, which a standby shows with a dry run. So a rolling
/// update that lacks the permission stops before it replaces the working Pod. A replica that creates the Lease sends that dry run
/// too, and starts its leader tasks after the response.
///
/// Wall clocks may differ by any amount. With the default timing, one replica's clock may also run up to 1.5 times as fast as
/// another's.
///
/// # Caches that a new leader skips
///
/// A new leader waits for the informers of its manager, and for its controllers' sources, to catch up with the server.
/// It waits 10 s for the following caches, and then skips them with a warning:
///
/// - A source in another cluster, which means that its factory has `member_cluster()` or another server URL. A
///   controller that was built with this source keeps waiting. If the source was added to a running controller, that
///   controller goes on.
/// - An informer that is not a source, and whose API is unavailable. Either its API version was removed, or its
///   aggregated API server responds with 503. All controllers go on.
///
/// If a reconcile reads a skipped cache that has not caught up yet, its writes are refused, and it is retried. A
/// reconciler can check `is_readable()` first.
///
/// The same holds for a leader task, which fails at its first refused write. One from `add_leader_task` then starts again,
/// and any other fails the manager. Reads on a thread or task that it has spawned are not noticed.
///
/// Leader tasks also wait longer for a cache that gets 503 or whose cluster is merely slow, and a warning names the cache.
/// The tasks start anyway in these cases:
///
/// - `sync_timeout` has passed.
/// - The cluster was removed, or refuses the first list.
/// - The cluster's requests have failed for 10 s. If the cluster is silent, that is known only when a second request
///   has timed out.
#[derive(Clone, Debug)]
#[must_use]
#[doc(alias = "LeaderElectionConfig", alias = "LeaseLock")]
pub struct LeaderElection {
    name: String,
    namespace: Option<String>,
    identity: Option<String>,
    timing: Result<Timing, TimingError>,
}

impl LeaderElection {
    /// Uses the Lease called `name`, and creates it if necessary.
    #[doc(alias = "LeaderElectionID")]
    pub fn new(name: &str) -> Self {
        LeaderElection { name: name.into(), namespace: None, identity: None, timing: Ok(Timing::default()) }
    }

    /// Sets the Lease's namespace. The default is the client's: that of the Pod, or of the kubeconfig context.
    pub fn namespace(mut self, namespace: &str) -> Self {
        self.namespace = Some(namespace.into());
        self
    }

    /// Sets this replica's `holderIdentity`, which must be unique. The default is `$HOSTNAME` with a random suffix.
    pub fn identity(mut self, identity: &str) -> Self {
        self.identity = Some(identity.into());
        self
    }

    /// Sets the durations described in [`Timing::new`]. The defaults are 15 s, 10 s and 2 s.
    ///
    /// If client-go replicas share the Lease, the renew deadline must be more than 1 s shorter than the lease duration.
    #[doc(alias = "LeaseDuration", alias = "RenewDeadline", alias = "RetryPeriod")]
    pub fn timing(mut self, lease_duration: Duration, renew_deadline: Duration, retry_period: Duration) -> Self {
        self.timing = Timing::new(lease_duration, renew_deadline, retry_period);
        self
    }

    /// Validates the settings, and returns the Lease's key, the identity and the durations.
    pub(crate) fn resolve(self, default_namespace: &str) -> Result<(Key, String, Timing), String> {
        let name = &self.name;
        let namespace = self.namespace.as_deref().unwrap_or(default_namespace);
        if !is_subdomain(name) {
            return Err(format!("the Lease name {name:?} is not a lowercase DNS subdomain of at most 253 characters"));
        }
        if namespace.len() > 63 || namespace.contains('.') || !is_subdomain(namespace) {
            return Err(format!("the namespace {namespace:?} is not a lowercase DNS label of at most 63 characters"));
        }
        let identity = self.identity.unwrap_or_else(|| {
            let host = std::env::var("HOSTNAME").unwrap_or_else(|_| format!("pid-{}", std::process::id()));
            format!("{host}_{:016x}", random_seed())
        });
        if identity.is_empty() {
            return Err("the identity is empty".into());
        }
        Ok((Key::new(namespace, name), identity, self.timing.map_err(|error| error.to_string())?))
    }
}

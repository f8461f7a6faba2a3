//! [`ManagerOptions`]: the settings of a manager.

use super::needs::StatedNeeds;
use crate::informers::factory::FactoryOptions;
use crate::operators::leader::LeaderElection;
use informer_operator::Need;
use serde::Serialize;
use std::time::Duration;
#[cfg(feature = "http-server")]
use {prometheus_client::registry::Registry, std::net::SocketAddr};

/// The settings of a manager. By default there is no leader election and no HTTP server.
///
/// An `Operator` turns on the usual ones, and `Operator::options` changes them.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::ManagerOptions;
/// use std::time::Duration;
///
/// /// Pass it to `Operator::options`.
/// fn for_large_cluster(options: ManagerOptions) -> ManagerOptions {
///     options.sync_timeout(Duration::from_secs(600)).shutdown_timeout(Duration::from_secs(60))
/// }
/// ```
#[derive(Debug)]
#[must_use]
pub struct ManagerOptions {
    pub(super) factory: FactoryOptions,
    pub(super) election: Option<LeaderElection>,
    pub(super) sync_timeout: Duration,
    pub(crate) shutdown_timeout: Duration,
    pub(super) handle_signals: bool,
    pub(super) waits_for_fresh_caches: bool,
    /// Set by [`standby_on_lease_loss`](Self::standby_on_lease_loss).
    pub(super) rejoins: bool,
    pub(super) starts_independently: bool,
    pub(super) checks_needs: bool,
    pub(crate) needs: StatedNeeds,
    /// Set if a live Lease of ours in another namespace refuses the run. Holds the flag that allows it.
    pub(crate) other_installations_flag: Option<String>,
    #[cfg(feature = "http-server")]
    pub(super) http: HttpOptions,
}

/// The settings of the manager's HTTP endpoints.
#[cfg(feature = "http-server")]
#[derive(Debug, Default)]
pub(super) struct HttpOptions {
    pub(super) address: Option<SocketAddr>,
    pub(super) registry: Option<Registry>,
    pub(super) status_page: bool,
}

impl ManagerOptions {
    /// Returns the defaults.
    pub fn new() -> Self {
        ManagerOptions {
            factory: FactoryOptions::default(),
            election: None,
            sync_timeout: Duration::from_secs(120),
            shutdown_timeout: Duration::from_secs(30),
            handle_signals: true,
            waits_for_fresh_caches: true,
            rejoins: false,
            starts_independently: false,
            checks_needs: false,
            needs: StatedNeeds::default(),
            other_installations_flag: None,
            #[cfg(feature = "http-server")]
            http: HttpOptions::default(),
        }
    }

    /// Runs the controllers only while this replica holds a Lease.
    pub fn leader_election(mut self, election: LeaderElection) -> Self {
        self.election = Some(election);
        self
    }

    /// Continues as a standby after losing a Lease, for example during an outage of the API server. By default `run` fails.
    ///
    /// The replica refuses writes, cancels its reconciles and leader tasks, and keeps its caches. When it leads again, it catches
    /// up, starts its leader tasks anew and reconciles every key. A shard that loses its Lease keeps its cache too. If the cancelled
    /// work does not end within the [shutdown timeout](Self::shutdown_timeout), `run` still fails.
    ///
    /// A new leader whose caches do not catch up within the [sync timeout](Self::sync_timeout) also continues as a standby. It
    /// logs why, releases the Lease, and stays out of the election for one lease duration.
    ///
    /// Leader tasks must be added with `Manager::add_leader_task`. Another replica may have led in between, so do not keep state
    /// in memory that only a leader keeps current.
    ///
    /// If the Lease still names this replica, it leads again as soon as the server responds. A client from `cx.client()` stays
    /// cancelled when its term has ended. A replica that starts during an outage has no caches to keep, and still fails after the
    /// sync timeout.
    #[doc(alias = "rejoin", alias = "outage")]
    pub fn standby_on_lease_loss(mut self) -> Self {
        self.rejoins = true;
        self
    }

    /// Runs the controllers whose own sources have synced, while others lack a CRD or a permission. By default `run` waits for
    /// all informers, and fails after the [sync timeout](Self::sync_timeout).
    ///
    /// A controller that has to wait is named in the log, the metrics and the status page, and starts by itself. The replica
    /// becomes ready and starts its tasks without it, so a task has to check `has_synced` before it reads a cache. With
    /// [`check_needs`](Self::check_needs), a missing permission keeps it from becoming ready.
    ///
    /// The manager skips an informer after a 403 or 404, or after 10 s of other failures.
    ///
    /// An informer that is no controller's source still holds the whole manager, because any reconciler may read its lister. With
    /// shards, whose sources are not known beforehand, it is skipped too. A reconcile that reads a skipped cache through a lister
    /// is cancelled: its writes are refused, and it is retried with an error that names the cache. Calls to other systems are not
    /// checked, so make each informer that a reconciler reads one of its sources.
    pub fn independent_controllers(mut self) -> Self {
        self.starts_independently = true;
        self
    }

    /// Sets whether `run` and `plan` check the permissions and CRDs that were declared. The default is false, and true for an
    /// `Operator`. The checks need no permission of their own.
    ///
    /// A replica that lacks a verb, or whose controller waits on a 403, is not ready. With an outdated CRD, or if it may not
    /// write the status, it also does not start to lead. A later 401 or 403 makes it check that request's permission again.
    /// It logs each problem and checks again, at least every 10 s, and the [sync timeout](Self::sync_timeout) does not run meanwhile.
    /// A 403 of an API call is logged once for each verb and resource, with the declaration to add if there is none.
    /// In the test kit, a request that no declaration covers fails the test.
    ///
    /// # At the start
    ///
    /// - A replica that lacks a verb may lead if its caches sync, but it lets other replicas go first.
    /// - If `patch` on the parents' status is denied in all watched namespaces, it does not lead, except with
    ///   `independent_controllers`.
    /// - A CRD is outdated if it lacks a field, type, enum value or subresource that `Operator::crd` has. A CRD from a
    ///   later release is accepted.
    /// - If some watched namespaces have no Role, the replica is ready with warnings, because they may have been
    ///   deleted.
    /// - If the check cannot be carried out, the replica logs that and becomes ready. After server errors, it first
    ///   retries for at least 5 s.
    /// - A sharded replica whose check fails takes shards only if no other replica is in its group. So if the check
    ///   fails on all replicas, the first one runs every shard. A replica that has joined keeps its shards. With
    ///   `independent_controllers`, each replica joins whatever its check finds.
    ///
    /// # Verbs that some parents need
    ///
    /// These verbs only cause a warning at the start, unless they are declared for a direct call:
    ///
    /// - `get` on children and fetched kinds, to read an object that is not cached
    /// - The writes of an optional kind
    /// - `patch` on the parent, for the library's records, if the controller has children but no finalizer or rollout
    ///
    /// If a reconcile fails for lack of one, the replica stops being ready until the verb is granted or no parent needs
    /// it. One tenant's missing Role should not affect the others, so the replica stays ready if another namespace
    /// grants the verb. It checks the namespace where the verb last worked, and up to 16 namespaces that have parents
    /// or children.
    ///
    /// # A permission that is lost later
    ///
    /// The replica keeps its Lease if it can. A waived verb does not count.
    ///
    /// - If the verb is missing in every namespace for which it is declared, the replica is not ready until it is
    ///   granted.
    /// - If the verb is granted somewhere, the cause is a quota, a policy or one tenant's Role, and the replica stays
    ///   ready.
    /// - If the credentials are rejected, the replica is not ready. Those from a token file or a plugin are refreshed
    ///   while it runs. With any others, `/healthz` fails too, so that a restart reads them again.
    #[doc(alias = "rbac", alias = "preflight")]
    pub fn check_needs(mut self, enabled: bool) -> Self {
        self.checks_needs = enabled;
        self
    }

    /// Declares the permissions of direct calls, for [`check_needs`](Self::check_needs). A need that names no place applies in the
    /// whole cluster, or in the namespaces of the `Operator`.
    pub fn need(mut self, need: Need) -> Self {
        self.needs.needed.push(need);
        self
    }

    /// Leaves verbs that are withheld on purpose out of [`check_needs`](Self::check_needs).
    pub fn waive(mut self, need: Need) -> Self {
        self.needs.waived.push(need);
        self
    }

    /// Adds a CustomResourceDefinition that [`check_needs`](Self::check_needs) compares with the installed one.
    pub fn expect_crd(mut self, definition: impl Serialize) -> Self {
        // What is not a CRD is reported by the check.
        self.needs.definitions.push(serde_json::to_value(definition).unwrap_or_default());
        self
    }

    /// Sets the options of the manager's factory, such as an observer.
    pub fn factory(mut self, options: FactoryOptions) -> Self {
        self.factory = options;
        self
    }

    /// Sets how long `run` waits for the caches before it fails. The default is 2 minutes.
    ///
    /// At the start, only the time counts in which no first list makes progress. A list that keeps starting over makes none.
    /// For a plan, and for catching up after the Lease is acquired, all time counts.
    #[doc(alias = "CacheSyncTimeout")]
    pub fn sync_timeout(mut self, timeout: Duration) -> Self {
        self.sync_timeout = timeout;
        self
    }

    /// Starts reconciling as soon as a Lease is acquired, even if the caches lack the last holder's writes.
    ///
    /// A new leader can then undo recent changes and recreate deleted resources. Use it to show that a test notices this.
    pub fn without_freshness_wait(mut self) -> Self {
        self.waits_for_fresh_caches = false;
        self
    }

    /// Sets how long a shutdown waits for running reconciles and tasks before it cancels them. The default is 30 s. It also limits
    /// how long a replica that [continues as a standby](Self::standby_on_lease_loss) waits for its cancelled work.
    #[doc(alias = "GracefulShutdownTimeout")]
    pub fn shutdown_timeout(mut self, timeout: Duration) -> Self {
        self.shutdown_timeout = timeout;
        self
    }

    /// Sets whether SIGTERM and SIGINT stop the manager. The default is true.
    ///
    /// **Pass false if your program handles these signals**, and call [`ManagerHandle::stop`](super::ManagerHandle::stop).
    ///
    /// Otherwise a second signal ends the process at once. So does a first one that arrives after `run` or `plan` has
    /// ended, unless your own handler is known. It is known only on Linux, if it was installed before the first manager ran.
    ///
    /// No write to a socket raises SIGPIPE, whatever this option says.
    #[doc(alias = "SetupSignalHandler", alias = "shutdown_on_signal")]
    pub fn handle_signals(mut self, enabled: bool) -> Self {
        self.handle_signals = enabled;
        self
    }
}

/// These options need the feature `http-server`.
#[cfg(feature = "http-server")]
impl ManagerOptions {
    /// Serves `/healthz`, `/readyz` and `/metrics` on `address`, over plain HTTP and without authentication.
    ///
    /// In a Pod, use `(Ipv6Addr::UNSPECIFIED, port)`. It serves IPv4 and IPv6, and also works on a host without IPv6.
    ///
    /// The server listens from `Manager::new` until `run` returns, on its own threads. It accepts one GET or HEAD request per
    /// connection, with up to 16 KiB of headers. A connection is closed after 10 s of silence, or when it is the oldest of more
    /// than 64. While 16 scrapes are running, more get a 503.
    #[doc(alias = "HealthProbeBindAddress", alias = "BindAddress")]
    pub fn listen(mut self, address: impl Into<SocketAddr>) -> Self {
        self.http.address = Some(address.into());
        self
    }

    /// Adds the manager's metrics to `registry` and serves all of it at `/metrics`. Requires [`listen`](Self::listen).
    pub fn registry(mut self, registry: Registry) -> Self {
        self.http.registry = Some(registry);
        self
    }

    /// Sets whether `/status` serves the status page. The default is false. Requires [`listen`](Self::listen).
    ///
    /// Anyone who can reach the address can read the names of failing objects and their error messages.
    ///
    /// The page lists up to 200 failing or held keys per controller, with up to 1,000 characters of each message. Keeping each
    /// key's last runs costs about 600 bytes per object.
    pub fn status_page(mut self, enabled: bool) -> Self {
        self.http.status_page = enabled;
        self
    }
}

/// For an `Operator`, whose address depends on where and how it runs.
impl ManagerOptions {
    #[cfg(feature = "http-server")]
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        self.http.address
    }

    #[cfg(feature = "http-server")]
    pub(crate) fn without_listener(self) -> Self {
        ManagerOptions { http: HttpOptions::default(), ..self }
    }

    /// Drops the registry and the status page if there is no address to serve them at.
    pub(crate) fn without_unused_endpoints(self) -> Self {
        #[cfg(feature = "http-server")]
        if self.address().is_none() {
            return self.without_listener();
        }
        self
    }
}

impl Default for ManagerOptions {
    fn default() -> Self {
        ManagerOptions::new()
    }
}

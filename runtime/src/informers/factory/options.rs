//! [`FactoryOptions`]: the settings of a factory.

use super::registry::InformerRegistry;
use crate::base::clock::{AsyncRuntime, WallClock};
use crate::base::observe::{Gate, Observer, ResponseHook};
use crate::base::sync::Weak;
use crate::informers::informer::InformerDefaults;

/// The observer and the defaults of a factory's informers. Pass them to `Factory::with_options`.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::{FactoryOptions, caching::InformerDefaults};
///
/// let options = FactoryOptions::default().with_defaults(InformerDefaults::new().namespace("web"));
/// ```
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct FactoryOptions {
    /// Settings for every informer of the factory.
    pub defaults: InformerDefaults,
    /// Receives failures, requests and other events.
    pub observer: Option<Observer>,
    /// A hook that runs before each list or watch request, for fault injection. If it panics, the request fails.
    pub gate: Option<Gate>,
    /// Seeds all jitter, for repeatable tests. Random by default.
    pub seed: Option<u64>,
    /// The number of threads that decode large batches; 0 decodes on the driver. The default is the number of
    /// processors minus one, at most seven, plus one on an async runtime. The threads start with a batch over
    /// 16 KiB, and end after 2 s without one. Decoders, transforms and index functions run on them.
    ///
    /// A cache with 1,000 objects of a type of at least 1 KiB, such as whole Pods, also decodes its updates on these
    /// threads, so that the process does not grow. They then stay until the last such informer stops.
    ///
    /// A decode thread has 16 MiB of stack, or a larger `RUST_MIN_STACK`. An idle one ends after 2 s, unless a large
    /// cache uses it.
    pub decode_threads: Option<usize>,
    /// Replaces the system's wall clock, for tests of a suspended machine. A reading that panics is skipped.
    pub wall_clock: Option<WallClock>,
    /// The asynchronous runtime whose tasks drive the informers. For adapters.
    #[doc(hidden)]
    pub async_runtime: Option<AsyncRuntime>,
    pub(crate) on_response: Option<ResponseHook>,
    #[cfg(feature = "operator")]
    pub(crate) client: Option<super::AnyClient>,
    /// For a shard: the informers of its manager.
    pub(crate) parent: Weak<InformerRegistry>,
    /// Controllers wait until the manager has confirmed the caches.
    pub(crate) needs_fresh_caches: bool,
    /// Set by `ManagerOptions::standby_on_lease_loss`.
    #[cfg(feature = "operator")]
    pub(crate) rejoins: bool,
    pub(crate) parent_shared: Weak<crate::informers::informer::FactoryShared>,
    /// Controllers keep the recent runs of each key, for the status page.
    #[cfg(feature = "operator")]
    pub(crate) records_runs: bool,
    /// Set by [`member_cluster`](Self::member_cluster).
    pub(crate) is_member: bool,
}

impl FactoryOptions {
    /// Creates the default options with an observer.
    pub fn observed(observer: Observer) -> Self {
        FactoryOptions { observer: Some(observer), ..FactoryOptions::default() }
    }

    /// Sets the [`defaults`](Self::defaults) field.
    #[must_use]
    pub fn with_defaults(self, defaults: InformerDefaults) -> Self {
        FactoryOptions { defaults, ..self }
    }

    /// Declares that this factory watches a member cluster of a hub, so that the hub goes on when that cluster fails.
    ///
    /// Add the factory's informers to a *running* controller, with `RunningController::watches`. Then:
    ///
    /// - A write to the member holds its key for the `read_own_writes` timeout, and for 3 s more in which the cache
    ///   can catch up with its server. A cache that still lacks the write is *behind* until it has caught up.
    /// - A new leader waits 10 s for the member's caches, even if the member has the hub's own URL. After that they are
    ///   behind too. So is a cache that was running before the failover, and becomes a source after it.
    /// - The member's responses are not taken for the hub's. Its 403 is no missing permission of the operator, and an
    ///   object with the parent's kind and name is not the parent.
    ///
    /// Check [`is_readable`](crate::informers::informer::InformerHandle::is_readable) before you read such a cache. A reconcile
    /// that reads a cache that is behind cannot write, and is retried. **That guard misses a read on a spawned task or
    /// thread**, which can then create a duplicate. An informer that is no source is not guarded at all.
    ///
    /// A controller still waits for a source that was declared before its start, and a key for its writes in a
    /// multi-namespace informer. A manager's own factory ignores this option.
    ///
    /// Without this option, a key that has written to a failed cluster is held until that cluster returns. A new leader
    /// then recognizes other clusters by their URLs, so it takes a member with the hub's URL for the hub itself. If
    /// that member's cache cannot catch up, nothing is reconciled, and the process exits after `sync_timeout`.
    ///
    /// At a failover, the wait is half of `sync_timeout` if that is less than 10 s. A multi-namespace informer can
    /// count as readable after it, while a forbidden namespace is stale.
    ///
    /// If you stop a member's factory before you remove its source, the controller stops too, and an operator's
    /// `/healthz` fails. To show that the stop was intended, call `stop` on that controller or on the informer of its
    /// own kind. Starting another controller of the same name also clears the failure.
    ///
    /// # One controller for all members
    ///
    /// Serving all members in one reconcile suits a hub that reports on all of them in one status. A silent member then
    /// delays the others: each write to it occupies a worker until the client's timeout, and then holds its key until
    /// the cache is marked as behind. So give the controller more `workers`, and skip a member whose informer has a
    /// `degraded_since()`. Unlike `is_readable()`, that check does not make the key run again, so return `End::waiting`
    /// or `requeue_after`.
    ///
    /// `Operator::controller` does not return its `RunningController`. So join and leave at the start of each reconcile
    /// and cleanup, with `cx.controller()`: read the Secrets from an informer, and compare them with the members that
    /// you keep behind a mutex.
    #[must_use]
    pub fn member_cluster(self) -> Self {
        FactoryOptions { is_member: true, ..self }
    }
}

impl std::fmt::Debug for FactoryOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FactoryOptions")
    }
}

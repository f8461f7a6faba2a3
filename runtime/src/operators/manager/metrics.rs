//! A manager's metrics: those of its factories, and those of its requests, Leases and checks.

use super::handle::ManagerHandle;
use crate::informers::metrics::FactoryReading;
use crate::informers::metrics::table::Table;
use crate::operators::metrics::{self as families, OperatorReading};
use crate::operators::sharding::ShardStatus;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::registry::Registry;
use std::fmt;

impl ManagerHandle {
    /// Adds the manager's metrics to a registry that you serve yourself. Needs the feature `metrics`.
    ///
    /// To put several managers into one registry, give each a sub-registry with its own prefix.
    ///
    /// With another version of prometheus-client than ours, the call fails to compile with "mismatched types". Upgrade
    /// your dependency, or import the adapter's re-export, `prometheus_client`.
    ///
    /// To keep an older version, or the crate `prometheus`, create a second registry from the re-export, and serve it
    /// on a second path. You can also join the two texts. Remove `# EOF` from the first then, because that line ends a
    /// response.
    ///
    /// # Further metrics
    ///
    /// The manual's page "Metrics" has the most used metrics. These are the others, with their labels:
    ///
    /// - `controller_runtime_terminal_reconcile_errors_total` (`controller`): `ReconcileError::give_up`.
    /// - `controller_runtime_reconcile_panics_total` (`controller`): panics.
    /// - `controller_runtime_reconcile_timeouts_total` (`controller`): reconciles that exceeded `reconcile_deadline`.
    /// - `workqueue_adds_total`, `workqueue_retries_total` (`controller`, `name`): keys queued; retries and requeues.
    /// - `workqueue_queue_duration_seconds`, `workqueue_work_duration_seconds` (`controller`, `name`): histograms of
    ///   waiting time (including time as a standby) and working time.
    /// - `workqueue_unfinished_work_seconds`, `workqueue_longest_running_processor_seconds` (`controller`, `name`):
    ///   total and greatest age of the running reconciles.
    /// - `informer_lost_leases_total` (`name`): times that this replica's Lease expired or was taken. A release at
    ///   shutdown does not count.
    /// - `informer_unmet_needs` (`severity`): problems in the last check of permissions and CRDs: `error` or `warning`.
    /// - `informer_controller_unsynced_sources` (`controller`): informers that have not synced, and so keep the
    ///   controller from starting.
    /// - `informer_controller_held_keys` (`controller`): keys that wait for their own writes, for their namespace, or
    ///   for their object to decode. To alert on objects that do not decode, use `informer_quarantined_objects`.
    /// - `informer_controller_rewriting_keys` (`controller`): keys that keep rewriting a child or their status, as in a
    ///   fight with another client.
    /// - `informer_unhealthy_parents_oldest_seconds` (`controller`, `condition`, `reason`): time since the earliest
    ///   `lastTransitionTime` of a false `Ready` or `DataIntact`.
    /// - `informer_abandoned_cleanups_total` (`controller`): cleanups that passed their deadline. One counts again if
    ///   the removal of its finalizer is retried.
    /// - `informer_rollout_oldest_change_seconds` (`controller`): time since the oldest `Progressing` parent began its
    ///   upgrade; 0 if there is none.
    /// - `informer_shard_running` (`group`, `shard`): 1 if this replica reconciles the shard.
    /// - `informer_shard_has_holder` (`group`, `shard`): 1 if the last list of Leases showed a live holder.
    /// - `informer_shard_lease_error` (`group`, `shard`): 1 while Lease requests fail.
    /// - `informer_unsynced` (`resource`): informers without a complete first list.
    /// - `informer_relists_total` (`resource`): completed lists after the first. With several namespaces, each has its
    ///   own first list.
    /// - `informer_last_contact_age_seconds` (`resource`): time since the server last sent data; 0 if it never has.
    /// - `informer_handler_panics_total` (`resource`): panics in handlers, predicates and mappers.
    /// - `informer_handler_pending_notifications` (`resource`): notifications in the buffers of all handlers, without
    ///   the initial state and resyncs.
    /// - `informer_handler_pause_seconds` (`resource`): time since a full `Overflow::Pause` buffer stopped the
    ///   informer; 0 while it reads. The cache is frozen meanwhile, although its staleness is 0.
    ///
    /// Histograms have 18 buckets, from 0.1 ms to 1,000 s. On Linux, `/metrics` also has `process_cpu_seconds_total`,
    /// `process_{resident,virtual}_memory_bytes`, `process_start_time_seconds` and `process_{open,max}_fds`, unless
    /// your registry has its own.
    ///
    /// # Unhealthy parents
    ///
    /// These rules hold for `informer_unhealthy_parents` and its oldest age:
    ///
    /// - They need a `Reconciler` that writes `Ready`, and **a parent type that has the conditions**, as `ParentStatus`
    ///   does.
    /// - They leave out the parents that `only` excludes, but not those that `when` hides.
    /// - `condition` is `Ready` or `DataIntact`, even if `condition_type` has renamed them.
    /// - A parent that is `Running`, `Held` or `AwaitingRollout` counts as `PodProblem` while its message names one. A
    ///   Job's problem counts only if its Pod does not start, as with a wrong image, a missing Secret, a scheduling
    ///   gate or no node with room. A failed Pod or a long init container does not count, because the Job may still
    ///   complete. If the Job gives up, `Running` becomes `JobFailed`.
    /// - The message names only the first problem. A Job's problem that does not count can therefore hide that of its
    ///   next Pod, or of a later workload. Give each Job an `activeDeadlineSeconds`, which limits that time. If no
    ///   workload depends on the Job, apply the Job last.
    /// - A controller exports at most 64 reasons. The newest beyond that, and any over 128 bytes, become `Other`. The
    ///   reasons that the alerts name are always kept.
    pub fn register_metrics(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(Scrape(self.clone())));
        let recorder = &self.0.hooks.recorder;
        registry.register(
            "informer_child_changes",
            "Children that were deleted, recreated, adopted or repaired",
            recorder.child_changes.clone(),
        );
        registry.register(
            "informer_lost_leases",
            "Terms that ended because the Lease was lost",
            recorder.lost_leases.clone(),
        );
        let server = &self.factory().config().server;
        let host = format!("{}:{}", server.host(), server.port());
        let client = registry.sub_registry_with_label(("host".into(), host.into()));
        client.register("rest_client_requests", "Requests to the API server", recorder.requests.clone());
        client.register(
            "rest_client_request_duration_seconds",
            "Latency of API calls",
            recorder.request_duration.clone(),
        );
    }
}

/// Reads a manager's current state at each scrape.
#[derive(Debug)]
struct Scrape(ManagerHandle);

impl Collector for Scrape {
    fn encode(&self, mut out: DescriptorEncoder) -> fmt::Result {
        let factory = FactoryReading {
            name: String::new(),
            informers: self.0.gather(|factory| {
                factory.registry().statuses().iter().map(|status| status.reading(factory.clock())).collect()
            }),
            now: self.0.factory().clock().instant_now(),
        };
        let controllers = self.0.gather(|factory| factory.controllers());
        families::encode(&mut out, &[OperatorReading { factory, controllers }], Vec::new())?;
        let statuses = self.0.0.shard_statuses.lock().clone();
        shards(&mut out, &statuses)?;
        if let Some(check) = self.0.0.check.get() {
            let counts = check.counts().map(|(severity, count)| (vec![("severity", severity)], count));
            Table::new(&mut out, counts).sum(
                "informer_unmet_needs",
                "Problems with permissions and CRDs.",
                |count| *count as f64,
            )?;
        }
        let leases = self.0.elector().map(|elector| (vec![("name", elector.key().name())], elector.is_leader()));
        Table::new(&mut out, leases).sum("leader_election_master_status", "1 on the leader.", |leads| f64::from(*leads))
    }
}

fn shards(out: &mut DescriptorEncoder, shards: &[ShardStatus]) -> fmt::Result {
    if shards.is_empty() {
        return Ok(());
    }
    let indexes: Vec<_> = shards.iter().map(|shard| shard.index.to_string()).collect();
    let rows = shards
        .iter()
        .zip(&indexes)
        .map(|(shard, index)| (vec![("group", shard.group.name()), ("shard", index.as_str())], shard));
    let mut table = Table::new(out, rows);
    table.max("informer_shard_running", "1 if this replica reconciles the shard.", |s| f64::from(s.is_running))?;
    table.max("informer_shard_has_holder", "1 if any replica holds the shard's Lease.", |s| {
        f64::from(s.holder.is_some())
    })?;
    table.max("informer_shard_lease_error", "1 while Lease requests for the shard fail.", |s| {
        f64::from(s.error.is_some())
    })
}

//! Prometheus metrics, with the names that controller-runtime and client-go use.

use super::handle::ManagerHandle;
use crate::controller::ControllerStatus;
use crate::controller::rollout::RolloutStatus;
use crate::informer::InformerHealth;
use crate::sharding::ShardStatus;
use informer_core::__private::rollout::RolloutPhase;
use informer_core::controller::Counts;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::registry::Registry;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Instant;

impl ManagerHandle {
    /// Adds the manager's metrics to a registry that you serve yourself. Needs the feature `metrics`.
    ///
    /// To put several managers into one registry, give each a sub-registry with its own prefix.
    pub fn register_metrics(&self, registry: &mut Registry) {
        registry.register_collector(Box::new(Scrape(self.clone())));
        let recorder = &self.0.hooks.recorder;
        registry.register(
            "informer_child_changes",
            "Children that were deleted, recreated, adopted or repaired",
            recorder.child_changes.clone(),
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
        let factory = self.0.factory();
        let recorder = &self.0.0.hooks.recorder;
        let running = self.0.gather(|factory| factory.controllers());
        let statuses: Vec<_> = running.iter().map(|controller| (controller.name(), controller.status())).collect();
        controllers(&mut out, &statuses)?;
        queues(&mut out, &statuses)?;
        let staged = running.iter().filter_map(|controller| Some((controller.name(), controller.rollout_status()?)));
        rollouts(&mut out, &staged.collect::<Vec<_>>())?;

        recorder.retain(&running);
        // A series that starts at zero lets `rate()` see its first increase.
        for controller in running.iter() {
            _ = recorder.histograms(&controller.name().into());
        }
        let mut histogram = |name, help, family: &dyn EncodeMetric| {
            family.encode(out.encode_descriptor(name, help, None, MetricType::Histogram)?)
        };
        histogram("controller_runtime_reconcile_time_seconds", "Duration of reconciles.", &recorder.reconcile_time)?;
        histogram("workqueue_queue_duration_seconds", "Time that keys waited for a worker.", &recorder.queue_duration)?;
        histogram("workqueue_work_duration_seconds", "Time that workers spent on a key.", &recorder.work_duration)?;

        informers(&mut out, &self.0.gather(|factory| factory.health().informers), factory.clock().instant_now())?;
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

/// Encodes the metrics of each controller.
fn controllers(out: &mut DescriptorEncoder, statuses: &[(&str, ControllerStatus)]) -> fmt::Result {
    let results = statuses.iter().flat_map(|(name, ControllerStatus { counts, .. })| {
        [("success", counts.done), ("requeue_after", counts.requeued), ("error", errors(counts))]
            .map(|(result, count)| (vec![("controller", *name), ("result", result)], count))
    });
    Table::new(out, results).counter("controller_runtime_reconcile", "Finished reconciles.", |count| *count)?;

    let mut table = Table::new(out, statuses.iter().map(|(name, status)| (vec![("controller", *name)], status)));
    table.counter("controller_runtime_reconcile_errors", "Failed reconciles.", |c| errors(&c.counts))?;
    table.counter("controller_runtime_terminal_reconcile_errors", "Errors without retry.", |c| c.counts.given_up)?;
    table.counter("controller_runtime_reconcile_panics", "Reconciles that panicked.", |c| c.counts.panics)?;
    table.counter("controller_runtime_reconcile_timeouts", "Reconciles that exceeded their deadline.", |c| {
        c.counts.cut_short + c.counts.overdue
    })?;
    table.sum("informer_controller_held_keys", "Keys that wait for a cache.", |c| c.held as f64)?;
    table.max("informer_controller_paused", "1 on a standby, and until the caches have caught up.", |c| {
        f64::from(c.paused.is_some())
    })?;
    table.sum("informer_controller_unsynced_sources", "Sources that keep the controller from starting.", |c| {
        c.unsynced_sources.len() as f64
    })?;
    table.sum("controller_runtime_max_concurrent_reconciles", "Workers.", |c| c.workers as f64)?;
    table.sum("controller_runtime_active_workers", "Running reconciles.", |c| c.active as f64)
}

fn queues(out: &mut DescriptorEncoder, statuses: &[(&str, ControllerStatus)]) -> fmt::Result {
    let rows = statuses.iter().map(|(name, status)| (vec![("controller", *name), ("name", *name)], status));
    let mut table = Table::new(out, rows);
    table.sum("workqueue_depth", "Keys waiting for a worker.", |c| c.depth as f64)?;
    table.counter("workqueue_adds", "Keys added.", |c| c.adds)?;
    table.counter("workqueue_retries", "Retries and requeues.", |c| {
        errors(&c.counts) - c.counts.given_up + c.counts.requeued
    })?;
    table
        .sum("workqueue_unfinished_work_seconds", "Total age of running reconciles.", |c| c.unfinished.as_secs_f64())?;
    table.max("workqueue_longest_running_processor_seconds", "Age of the oldest running reconcile.", |c| {
        c.longest_running.as_secs_f64()
    })
}

fn rollouts(out: &mut DescriptorEncoder, rollouts: &[(&str, RolloutStatus)]) -> fmt::Result {
    if rollouts.is_empty() {
        return Ok(());
    }
    let counts = rollouts.iter().flat_map(|(name, rollout)| {
        rollout.counts.map(|(phase, count)| (vec![("controller", *name), ("state", phase.name())], count))
    });
    Table::new(out, counts)
        .sum("informer_rollout_parents", "Parents by their state in the rollout.", |count| *count as f64)?;
    let rows = rollouts.iter().map(|(name, rollout)| (vec![("controller", *name)], rollout));
    Table::new(out, rows).max(
        "informer_rollout_oldest_change_seconds",
        "Time since the oldest Progressing parent was admitted.",
        |rollout| {
            let progressing = rollout.changing.iter().filter(|(_, state, _)| state.phase == RolloutPhase::Progressing);
            progressing.map(|(_, _, age)| age.as_secs_f64()).fold(0.0, f64::max)
        },
    )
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

fn informers(out: &mut DescriptorEncoder, informers: &[InformerHealth], now: Instant) -> fmt::Result {
    let age = |since: Option<Instant>| since.map_or(0.0, |since| now.saturating_duration_since(since).as_secs_f64());
    // The rest of a subject is namespaces and selectors, whose number has no bound.
    let rows =
        informers.iter().map(|one| (vec![("resource", one.subject.split([' ', ',']).next().unwrap_or_default())], one));
    let mut table = Table::new(out, rows);
    table.sum("informer_cache_objects", "Cached objects.", |i| i.objects as f64)?;
    table.sum("informer_quarantined_objects", "Objects that cannot be decoded.", |i| i.quarantined as f64)?;
    table.sum("informer_unsynced", "Informers without a complete list.", |i| f64::from(!i.synced))?;
    table.counter("informer_relists", "Completed lists after the first.", |i| i.lists.saturating_sub(1))?;
    table.max("informer_staleness_seconds", "Time since the watch failed; 0 while it works.", |i| {
        age(i.degraded_since)
    })?;
    table.max("informer_last_contact_age_seconds", "Time since the server last sent data.", |i| age(i.last_contact))
}

pub(super) fn errors(counts: &Counts) -> u64 {
    counts.failures + counts.given_up + counts.panics + counts.unanswered + counts.cut_short
}

type Labels<'a> = Vec<(&'static str, &'a str)>;

/// Encodes metrics of the same rows. Rows with equal labels become one series, because Prometheus drops duplicates.
struct Table<'a, 'e, T> {
    out: &'a mut DescriptorEncoder<'e>,
    series: BTreeMap<Labels<'a>, Vec<T>>,
}

impl<'a, 'e, T> Table<'a, 'e, T> {
    fn new(out: &'a mut DescriptorEncoder<'e>, rows: impl IntoIterator<Item = (Labels<'a>, T)>) -> Self {
        let mut series = BTreeMap::<_, Vec<T>>::new();
        rows.into_iter().for_each(|(labels, row)| series.entry(labels).or_default().push(row));
        Table { out, series }
    }

    /// The encoder appends `_total` to the name.
    fn counter(&mut self, name: &str, help: &str, value: impl Fn(&T) -> u64) -> fmt::Result {
        let mut out = self.out.encode_descriptor(name, help, None, MetricType::Counter)?;
        self.series.iter().try_for_each(|(labels, rows)| {
            ConstCounter::new(rows.iter().map(&value).sum::<u64>()).encode(out.encode_family(labels)?)
        })
    }

    fn sum(&mut self, name: &str, help: &str, value: impl Fn(&T) -> f64) -> fmt::Result {
        self.gauge(name, help, |total, row| total + value(row))
    }

    fn max(&mut self, name: &str, help: &str, value: impl Fn(&T) -> f64) -> fmt::Result {
        self.gauge(name, help, |most, row| most.max(value(row)))
    }

    fn gauge(&mut self, name: &str, help: &str, fold: impl Fn(f64, &T) -> f64) -> fmt::Result {
        let mut out = self.out.encode_descriptor(name, help, None, MetricType::Gauge)?;
        self.series
            .iter()
            .try_for_each(|(labels, rows)| out.encode_family(labels)?.encode_gauge(&rows.iter().fold(0.0, &fold)))
    }
}

//! A manager's metrics: those of its factories, and those of its requests, Leases and checks.

use super::handle::ManagerHandle;
use crate::operators::metrics::families::{self, FactoryReading};
use crate::operators::metrics::table::Table;
use crate::operators::sharding::ShardStatus;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::registry::Registry;
use std::fmt;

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
        let reading = FactoryReading {
            name: String::new(),
            informers: self.0.gather(|factory| {
                factory.registry().statuses().iter().map(|status| status.reading(factory.clock())).collect()
            }),
            controllers: self.0.gather(|factory| factory.controllers()),
            now: self.0.factory().clock().instant_now(),
        };
        families::encode(&mut out, &[reading], Vec::new())?;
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

//! The gauge `hub_member_up`. A reconcile that skips a dead member succeeds, so the manager's metrics do not show one.

use crate::members::Hub;
use informer_tokio::prometheus_client::collector::Collector;
use informer_tokio::prometheus_client::encoding::DescriptorEncoder;
use informer_tokio::prometheus_client::metrics::MetricType;
use informer_tokio::prometheus_client::registry::Registry;
use std::fmt;
use std::sync::Arc;

pub(crate) fn registry(hub: &Arc<Hub>) -> Registry {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(MemberHealth(Arc::clone(hub))));
    registry
}

/// Reads the members at each scrape, so one whose Secret is gone keeps no series.
struct MemberHealth(Arc<Hub>);

impl Collector for MemberHealth {
    fn encode(&self, mut page: DescriptorEncoder<'_>) -> fmt::Result {
        let help = "1 if the member's cache has synced and follows its server.";
        let mut gauge = page.encode_descriptor("hub_member_up", help, None, MetricType::Gauge)?;
        for (name, is_healthy) in self.0.health() {
            gauge.encode_family(&[("member", name)])?.encode_gauge(&i64::from(is_healthy))?;
        }
        Ok(())
    }
}

impl fmt::Debug for MemberHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MemberHealth")
    }
}

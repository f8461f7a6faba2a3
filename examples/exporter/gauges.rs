//! Computes the gauges from the cache at each scrape, so a deleted node or namespace leaves no series behind.

use super::usage::{PodUsage, Totals};
use informer_blocking::prometheus_client::collector::Collector;
use informer_blocking::prometheus_client::encoding::{DescriptorEncoder, EncodeGaugeValue};
use informer_blocking::prometheus_client::metrics::MetricType;
use informer_blocking::prometheus_client::registry::Registry;
use informer_blocking::{Index, InformerHandle};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

/// A manager takes its registry before it has informers, so the Pods are set later.
#[derive(Clone, Debug, Default)]
pub(crate) struct Gauges(Arc<OnceLock<InformerHandle<PodUsage>>>);

impl Gauges {
    pub(crate) fn registry(&self) -> Registry {
        let mut registry = Registry::default();
        registry.register_collector(Box::new(self.clone()));
        registry
    }

    pub(crate) fn read_from(&self, pods: &InformerHandle<PodUsage>) {
        pods.index("node", |pod| pod.node.clone());
        self.0.get_or_init(|| pods.clone());
    }
}

impl Collector for Gauges {
    fn encode(&self, mut page: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(pods) = self.0.get().filter(|pods| pods.has_synced()) else { return Ok(()) };
        for label in ["namespace", "node"] {
            let groups = Groups::of(label, &pods.by_index(label));
            groups.phases(&mut page)?;
            groups.gauge(&mut page, "container_restarts", "Restarts of all containers.", |it| it.restarts)?;
            groups.gauge(&mut page, "requested_cpu_cores", "Reserved CPU.", |it| it.millicores as f64 / 1000.0)?;
            groups.gauge(&mut page, "requested_memory_bytes", "Reserved memory.", |it| it.bytes)?;
        }
        Ok(())
    }
}

/// The totals of each namespace, or of each node.
struct Groups {
    label: &'static str,
    totals: BTreeMap<String, Totals>,
}

impl Groups {
    fn of(label: &'static str, index: &Index<PodUsage>) -> Self {
        let mut totals = BTreeMap::<String, Totals>::new();
        for name in index.values() {
            let pods = index.get(&name);
            let group = totals.entry(name).or_default();
            for pod in pods.iter() {
                group.add(pod);
            }
        }
        Groups { label, totals }
    }

    fn phases(&self, page: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let metric = format!("{}_pods", self.label);
        let mut series = page.encode_descriptor(&metric, "Pods in each phase.", None, MetricType::Gauge)?;
        for (name, totals) in &self.totals {
            for (phase, count) in &totals.phases {
                let phase = format!("{phase:?}");
                series.encode_family(&[(self.label, name.as_str()), ("phase", &phase)])?.encode_gauge(count)?;
            }
        }
        Ok(())
    }

    fn gauge<V: EncodeGaugeValue>(
        &self,
        page: &mut DescriptorEncoder<'_>,
        metric: &str,
        help: &str,
        value: fn(&Totals) -> V,
    ) -> fmt::Result {
        let metric = format!("{}_{metric}", self.label);
        let mut series = page.encode_descriptor(&metric, help, None, MetricType::Gauge)?;
        for (name, totals) in &self.totals {
            series.encode_family(&[(self.label, name.as_str())])?.encode_gauge(&value(totals))?;
        }
        Ok(())
    }
}

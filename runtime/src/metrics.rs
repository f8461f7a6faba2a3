//! [`MetricsCollector`]: Prometheus metrics for a program without a manager.

use crate::base::clock::Clock;
use crate::base::sync::{Arc, Mutex, Weak};
#[cfg(feature = "operator")]
use crate::informers::factory::Dependents;
use crate::informers::factory::any_factory::AnyFactory;
use crate::informers::factory::registry::InformerRegistry;
use crate::informers::metrics::{FactoryReading, Rows};
use crate::informers::workqueue::WorkQueue;
use crate::informers::workqueue::stats::{Measured, QueueStats};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::registry::Registry;
use std::fmt;
use std::hash::Hash;

/// The metrics of factories, their controllers and work queues, for a registry that you serve. Needs the feature `metrics`.
///
/// The `informer_*`, `workqueue_*` and `controller_runtime_*` metrics have the same names as a manager's. Clones share one
/// collector, and you can add to it at any time.
///
/// ```
/// # use informer_runtime::adapters::exports::prometheus_client;
/// # use informer_runtime::adapters::exports::monitoring::MetricsCollector;
/// # use informer_runtime::adapters::exports::queues::WorkQueue;
/// let mut registry = prometheus_client::registry::Registry::default();
/// let metrics = MetricsCollector::register(&mut registry);
/// let queue = WorkQueue::new();
/// metrics.add_queue("pods", &queue);
/// queue.add("web");
///
/// let mut text = String::new();
/// prometheus_client::encoding::text::encode(&mut text, &registry)?;
/// assert!(text.contains("workqueue_depth{name=\"pods\"} 1"));
/// # Ok::<(), std::fmt::Error>(())
/// ```
#[derive(Clone, Debug)]
#[doc(alias = "MetricsProvider", alias = "register_metrics")]
pub struct MetricsCollector(Arc<Mutex<Members>>);

#[derive(Clone, Default)]
struct Members {
    factories: Vec<NamedFactory>,
    queues: Vec<NamedQueue>,
}

#[derive(Clone)]
struct NamedFactory {
    name: String,
    informers: Weak<InformerRegistry>,
    #[cfg(feature = "operator")]
    dependents: Weak<Dependents>,
    clock: Clock,
}

#[derive(Clone)]
struct NamedQueue {
    name: String,
    queue: Weak<dyn Measured>,
}

impl MetricsCollector {
    /// Adds an empty collector to `registry`. Beside another one, or beside a manager, use a sub-registry with a prefix.
    pub fn register(registry: &mut Registry) -> Self {
        let members = Arc::default();
        registry.register_collector(Box::new(Scrape(Arc::clone(&members))));
        MetricsCollector(members)
    }

    /// Adds the informers and controllers of a `Factory`, including later ones, until it stops.
    ///
    /// `name` becomes the label `factory`, which tells clusters apart. An empty name adds no label.
    pub fn add_factory(&self, name: &str, factory: &impl AnyFactory) {
        let core = factory.core();
        let informers = Arc::downgrade(core.registry());
        let factories = &mut self.0.lock().factories;
        factories.retain(|known| known.informers.strong_count() > 0 && !known.informers.ptr_eq(&informers));
        factories.push(NamedFactory {
            name: name.into(),
            informers,
            #[cfg(feature = "operator")]
            dependents: Arc::downgrade(&core.operator.dependents),
            clock: core.clock(),
        });
    }

    /// Adds a work queue with the label `name`, until its last clone is dropped.
    pub fn add_queue<K: Clone + Eq + Hash + Send + 'static>(&self, name: &str, queue: &WorkQueue<K>) {
        let queue = queue.measure();
        let queues = &mut self.0.lock().queues;
        queues.retain(|known| known.queue.strong_count() > 0 && !known.queue.ptr_eq(&queue));
        queues.push(NamedQueue { name: name.into(), queue });
    }
}

impl NamedFactory {
    /// `None` once the factory has stopped.
    fn read(&self) -> Option<FactoryReading> {
        let informers = self.informers.upgrade().filter(|informers| !informers.is_stopping())?;
        Some(FactoryReading {
            name: self.name.clone(),
            informers: informers.statuses().iter().map(|status| status.reading(self.clock)).collect(),
            now: self.clock.instant_now(),
        })
    }
}

/// Reads the members' current state at each scrape.
#[derive(Debug)]
struct Scrape(Arc<Mutex<Members>>);

impl Collector for Scrape {
    fn encode(&self, mut out: DescriptorEncoder) -> fmt::Result {
        // Copied, because reading a member may drop it, which runs the user's destructors.
        let members = self.0.lock().clone();
        let queues = members
            .queues
            .iter()
            .filter_map(|it| Some((vec![("name", it.name.as_str())], it.queue.upgrade()?.stats()?)));
        encode(&mut out, &members.factories, queues.collect())
    }
}

#[cfg(feature = "operator")]
fn encode(out: &mut DescriptorEncoder, factories: &[NamedFactory], queues: Rows<'_, QueueStats>) -> fmt::Result {
    use crate::operators::metrics::{self, OperatorReading};

    let read = |named: &NamedFactory| {
        Some(OperatorReading { factory: named.read()?, controllers: named.dependents.upgrade()?.controllers() })
    };
    metrics::encode(out, &factories.iter().filter_map(read).collect::<Vec<_>>(), queues)
}

#[cfg(not(feature = "operator"))]
fn encode(out: &mut DescriptorEncoder, factories: &[NamedFactory], queues: Rows<'_, QueueStats>) -> fmt::Result {
    use crate::informers::metrics::{informers, work_queues};

    let factories: Vec<_> = factories.iter().filter_map(NamedFactory::read).collect();
    work_queues(out, queues)?;
    informers(out, factories.iter())
}

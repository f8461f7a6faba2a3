//! The metrics of informers, and those of work queues with the names that client-go uses.

pub(crate) mod table;

use crate::informers::informer::reading::InformerReading;
use crate::informers::workqueue::stats::QueueStats;
use prometheus_client::encoding::DescriptorEncoder;
use std::fmt;
use std::time::{Duration, Instant};
use table::{Labels, Table};

/// What a factory has at the time of a scrape.
pub(crate) struct FactoryReading {
    /// The value of the label `factory`. An empty one is left out.
    pub(crate) name: String,
    pub(crate) informers: Vec<InformerReading>,
    pub(crate) now: Instant,
}

impl FactoryReading {
    pub(crate) fn labels<'a>(&'a self, label: &'static str, value: &'a str) -> Labels<'a> {
        let mut labels = vec![(label, value)];
        if !self.name.is_empty() {
            labels.push(("factory", &self.name));
        }
        labels
    }
}

/// The values of a family's series, with their labels.
pub(crate) type Rows<'a, T> = Vec<(Labels<'a>, T)>;

pub(crate) fn work_queues(out: &mut DescriptorEncoder, queues: Rows<'_, QueueStats>) -> fmt::Result {
    let mut table = Table::new(out, queues);
    table.sum("workqueue_depth", "Keys waiting for a worker.", |q| q.depth as f64)?;
    table.counter("workqueue_adds", "Keys added.", |q| q.adds)?;
    table.counter("workqueue_retries", "Retries and requeues.", |q| q.retries)?;
    table.sum("workqueue_unfinished_work_seconds", "Total age of running reconciles.", |q| {
        q.running.iter().sum::<Duration>().as_secs_f64()
    })?;
    table.max("workqueue_longest_running_processor_seconds", "Age of the oldest running reconcile.", |q| {
        q.running.iter().max().map_or(0.0, Duration::as_secs_f64)
    })?;
    table.histogram("workqueue_queue_duration_seconds", "Time that keys waited for a worker.", |q| q.waited)?;
    table.histogram("workqueue_work_duration_seconds", "Time that workers spent on a key.", |q| q.worked)
}

/// An informer, and the time on its factory's clock.
struct InformerRow<'a> {
    reading: &'a InformerReading,
    now: Instant,
}

impl InformerRow<'_> {
    fn age(&self, since: Option<Instant>) -> f64 {
        since.map_or(0.0, |since| self.now.saturating_duration_since(since).as_secs_f64())
    }
}

pub(crate) fn informers<'a>(
    out: &mut DescriptorEncoder,
    factories: impl Iterator<Item = &'a FactoryReading>,
) -> fmt::Result {
    let mut rows = Rows::new();
    for factory in factories {
        for reading in &factory.informers {
            // The rest of a subject is namespaces and selectors, whose number has no bound.
            let resource = reading.health.subject.split([' ', ',']).next().unwrap_or_default();
            rows.push((factory.labels("resource", resource), InformerRow { reading, now: factory.now }));
        }
    }
    let mut table = Table::new(out, rows);
    table.sum("informer_cache_objects", "Cached objects.", |i| i.reading.health.objects as f64)?;
    table.sum("informer_quarantined_objects", "Objects that cannot be decoded.", |i| {
        i.reading.health.quarantined as f64
    })?;
    table.sum("informer_unsynced", "Informers without a complete list.", |i| f64::from(!i.reading.health.synced))?;
    table.counter("informer_relists", "Completed lists after the first.", |i| i.reading.health.relists)?;
    table.max("informer_staleness_seconds", "Time since the watch failed; 0 while it works.", |i| {
        i.age(i.reading.health.degraded_since)
    })?;
    table.counter("informer_handler_panics", "Handler calls that panicked.", |i| i.reading.handler_panics)?;
    table.sum("informer_handler_pending_notifications", "Notifications in the handlers' buffers.", |i| {
        i.reading.pending_notifications as f64
    })?;
    table.max("informer_handler_pause_seconds", "Time since a handler's full buffer paused the informer.", |i| {
        i.age(i.reading.paused_since)
    })?;
    table.max("informer_last_contact_age_seconds", "Time since the server last sent data.", |i| {
        i.age(i.reading.health.last_contact)
    })
}

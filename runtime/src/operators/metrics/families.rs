//! The metrics of informers, controllers and queues, with the names that controller-runtime and client-go use.

use super::table::{Labels, Table};
use crate::base::sync::Arc;
use crate::informers::informer::reading::InformerReading;
use crate::informers::workqueue::stats::QueueStats;
use crate::operators::controller::key_health::KeyHealth;
use crate::operators::controller::rollout::RolloutStatus;
use crate::operators::controller::{ControllerCore, ControllerStatus};
use informer_core::controller::Counts;
use informer_operator::__private::rollout::RolloutPhase;
use prometheus_client::encoding::DescriptorEncoder;
use std::fmt;
use std::time::{Duration, Instant};

/// What a factory has at the time of a scrape.
pub(crate) struct FactoryReading {
    /// The value of the label `factory`. An empty one is left out.
    pub(crate) name: String,
    pub(crate) informers: Vec<InformerReading>,
    pub(crate) controllers: Vec<Arc<ControllerCore>>,
    pub(crate) now: Instant,
}

impl FactoryReading {
    fn labels<'a>(&'a self, label: &'static str, value: &'a str) -> Labels<'a> {
        let mut labels = vec![(label, value)];
        if !self.name.is_empty() {
            labels.push(("factory", &self.name));
        }
        labels
    }
}

/// The values of a family's series, with their labels.
pub(crate) type Rows<'a, T> = Vec<(Labels<'a>, T)>;

/// Encodes each family once, with the series of all factories and of the program's own `queues`.
pub(crate) fn encode<'a>(
    out: &mut DescriptorEncoder,
    factories: &'a [FactoryReading],
    mut queues: Rows<'a, QueueStats>,
) -> fmt::Result {
    let mut statuses = Rows::new();
    let mut durations = Rows::new();
    let mut health = Rows::new();
    let mut staged = Rows::new();
    for factory in factories {
        for controller in &factory.controllers {
            let labels = factory.labels("controller", controller.name());
            let stats = controller.queue_stats();
            durations.push((labels.clone(), stats.worked));
            queues.push((with(&labels, "name", controller.name()), stats));
            staged.extend(controller.rollout_status().map(|rollout| (labels.clone(), rollout)));
            health.push((labels.clone(), controller.key_health()));
            statuses.push((labels, controller.status()));
        }
    }
    controllers(out, statuses)?;
    Table::new(out, durations).histogram(
        "controller_runtime_reconcile_time_seconds",
        "Duration of reconciles.",
        |it| *it,
    )?;
    keys(out, health)?;
    work_queues(out, queues)?;
    rollouts(out, staged)?;
    informers(out, factories)
}

fn with<'a>(labels: &Labels<'a>, label: &'static str, value: &'a str) -> Labels<'a> {
    labels.iter().copied().chain([(label, value)]).collect()
}

fn controllers(out: &mut DescriptorEncoder, statuses: Rows<'_, ControllerStatus>) -> fmt::Result {
    let results = statuses.iter().flat_map(|(labels, ControllerStatus { counts, .. })| {
        [("success", counts.done), ("requeue_after", counts.requeued), ("error", errors(counts))]
            .map(|(result, count)| (with(labels, "result", result), count))
    });
    Table::new(out, results).counter("controller_runtime_reconcile", "Finished reconciles.", |count| *count)?;

    let mut table = Table::new(out, statuses);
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

fn keys(out: &mut DescriptorEncoder, controllers: Rows<'_, KeyHealth>) -> fmt::Result {
    let mut groups = Rows::new();
    for (labels, health) in &controllers {
        for group in &health.unhealthy {
            groups.push((with(&with(labels, "condition", group.condition), "reason", &group.reason), group));
        }
    }
    let mut table = Table::new(out, groups);
    table.sum("informer_unhealthy_parents", "Parents whose condition is false.", |g| g.parents as f64)?;
    table.max("informer_unhealthy_parents_oldest_seconds", "Longest time for which it has been false.", |g| {
        g.oldest.as_secs_f64()
    })?;

    let mut table = Table::new(out, controllers);
    table.max("informer_controller_oldest_failure_seconds", "Longest time for which a key has failed.", |c| {
        c.oldest_failure.as_secs_f64()
    })?;
    table.sum("informer_controller_rewriting_keys", "Keys that keep rewriting a child or their status.", |c| {
        c.rewriting_keys as f64
    })?;
    table.counter("informer_abandoned_cleanups", "Cleanups that passed their deadline.", |c| c.abandoned_cleanups)
}

fn work_queues(out: &mut DescriptorEncoder, queues: Rows<'_, QueueStats>) -> fmt::Result {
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

fn rollouts(out: &mut DescriptorEncoder, rollouts: Rows<'_, RolloutStatus>) -> fmt::Result {
    if rollouts.is_empty() {
        return Ok(());
    }
    let counts = rollouts.iter().flat_map(|(labels, rollout)| {
        rollout.counts.map(|(phase, count)| (with(labels, "state", phase.name()), count))
    });
    Table::new(out, counts)
        .sum("informer_rollout_parents", "Parents by their state in the rollout.", |count| *count as f64)?;
    Table::new(out, rollouts).max(
        "informer_rollout_oldest_change_seconds",
        "Time since the oldest Progressing parent was admitted.",
        |rollout| {
            let progressing = rollout.changing.iter().filter(|(_, state, _)| state.phase == RolloutPhase::Progressing);
            progressing.map(|(_, _, age)| age.as_secs_f64()).fold(0.0, f64::max)
        },
    )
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

fn informers(out: &mut DescriptorEncoder, factories: &[FactoryReading]) -> fmt::Result {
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

pub(crate) fn errors(counts: &Counts) -> u64 {
    counts.failures + counts.given_up + counts.panics + counts.unanswered + counts.cut_short
}

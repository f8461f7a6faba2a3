//! The metrics of controllers, with the names that controller-runtime uses.

use crate::base::sync::Arc;
use crate::informers::metrics::table::{Labels, Table};
use crate::informers::metrics::{FactoryReading, Rows, informers, work_queues};
use crate::informers::workqueue::stats::QueueStats;
use crate::operators::controller::key_health::KeyHealth;
use crate::operators::controller::rollout::RolloutStatus;
use crate::operators::controller::{ControllerCore, ControllerStatus};
use informer_core::controller::Counts;
use informer_operator::__private::rollout::RolloutPhase;
use prometheus_client::encoding::DescriptorEncoder;
use std::fmt;

/// A factory and its controllers at the time of a scrape.
pub(crate) struct OperatorReading {
    pub(crate) factory: FactoryReading,
    pub(crate) controllers: Vec<Arc<ControllerCore>>,
}

/// Encodes each family once, with the series of all factories and of the program's own `queues`.
pub(crate) fn encode<'a>(
    out: &mut DescriptorEncoder,
    factories: &'a [OperatorReading],
    mut queues: Rows<'a, QueueStats>,
) -> fmt::Result {
    let mut statuses = Rows::new();
    let mut durations = Rows::new();
    let mut health = Rows::new();
    let mut staged = Rows::new();
    for OperatorReading { factory, controllers } in factories {
        for controller in controllers {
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
    informers(out, factories.iter().map(|reading| &reading.factory))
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

pub(crate) fn errors(counts: &Counts) -> u64 {
    counts.failures + counts.given_up + counts.panics + counts.unanswered + counts.cut_short
}

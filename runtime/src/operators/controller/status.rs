//! A controller's state, for metrics and the status page.

use super::running::ControllerCore;
use super::trigger::Trigger;
use crate::base::error::Lagging;
use crate::base::sync::Arc;
use crate::informers::factory::{Dependents, FactoryCore};
use informer_core::Key;
use informer_core::controller::Counts;
use informer_operator::__private::controller::HoldReason;
use std::any::Any;
use std::time::Duration;

/// The numbers of one controller at one instant.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ControllerStatus {
    /// True once all sources have synced.
    pub started: bool,
    /// Reconcile counters.
    pub counts: Counts,
    /// The most reconciles that can run at once.
    pub workers: usize,
    /// Reconciles that are running.
    pub active: usize,
    /// Keys that wait for a worker.
    pub depth: usize,
    /// Keys that wait for a retry, a requeue or another timer.
    pub delayed: usize,
    /// How often a key was queued.
    pub adds: u64,
    /// How long the running reconciles have taken so far, in total.
    pub unfinished: Duration,
    /// How long the oldest running reconcile has taken so far.
    pub longest_running: Duration,
    /// The keys that are being reconciled and for how long, oldest first.
    pub running: Vec<(Key, Duration)>,
    /// Keys that wait for their writes, their namespace or a decodable object.
    pub held: usize,
    /// Why no key runs, if none may.
    pub paused: Option<String>,
    /// What the sources read that have not synced.
    pub unsynced_sources: Vec<String>,
}

/// A key whose last reconcile failed, or that is not being reconciled.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct KeyProblem {
    /// The key.
    pub key: Key,
    /// What enqueued it, ignoring retries.
    pub trigger: String,
    /// Failures in a row.
    pub attempts: u32,
    /// The last error, or why the key is held.
    pub message: String,
    /// The time until it runs again; `None` if it waits for a change.
    pub retry_in: Option<Duration>,
}

impl ControllerCore {
    /// The current numbers.
    pub fn status(&self) -> ControllerStatus {
        let leading = !self.shared.is_cancelled();
        let unsynced_sources = self.unsynced_sources().into_iter().map(|source| source.subject).collect();
        let state = self.state.lock();
        let now = self.clock.now();
        let queue = state.dispatcher.queue();
        let running = || state.running.iter().map(|run| now.since(run.since));
        let reasons = [HoldReason::Namespace, HoldReason::OwnWrites, HoldReason::Undecodable];
        ControllerStatus {
            started: state.started,
            counts: state.dispatcher.counts(),
            workers: self.workers(),
            active: queue.processing(),
            depth: queue.len(),
            delayed: state.delayed(),
            adds: queue.adds(),
            unfinished: running().sum(),
            longest_running: running().max().unwrap_or_default(),
            running: state.running.iter().map(|run| run.key.clone()).zip(running()).collect(),
            held: reasons.into_iter().map(|reason| state.admission.held(reason).len()).sum(),
            paused: self.conditions(&state, leading).hold_reason().map(|reason| reason.to_string()),
            unsynced_sources,
        }
    }

    /// The numbers of the controller's queue.
    #[cfg(feature = "metrics")]
    pub(crate) fn queue_stats(&self) -> crate::informers::workqueue::stats::QueueStats {
        let state = self.state.lock();
        let now = self.clock.now();
        let counts = state.dispatcher.counts();
        crate::informers::workqueue::stats::QueueStats {
            depth: state.dispatcher.queue().len(),
            adds: state.dispatcher.queue().adds(),
            retries: counts.failures + counts.panics + counts.unanswered + counts.cut_short + counts.requeued,
            running: state.running.iter().map(|run| now.since(run.since)).collect(),
            waited: state.waited,
            worked: state.worked,
        }
    }

    /// The sources that keep the controller from starting.
    pub(crate) fn unsynced_sources(&self) -> Vec<Lagging> {
        let sources = self.state.lock().caches.all.clone();
        sources.iter().filter_map(|source| source.status().lagging()).collect()
    }

    /// What the status page shows about one key.
    #[cfg(feature = "http-server")]
    pub(crate) fn key_details(&self, key: &Key) -> crate::operators::reconcile::details::KeyDetails {
        let state = self.shared.operator.upgrade();
        let trigger_name = |number| self.trigger_name(Trigger::from_number(number));
        state.map(|state| state.key_details(key, self.clock.now(), trigger_name)).unwrap_or_default()
    }

    /// Up to `limit` keys that are undecodable, failing, rewriting a child, or held, in that order.
    pub fn problems(&self, limit: usize) -> Vec<KeyProblem> {
        let rewriting = self.shared.operator.upgrade().map(|state| state.rewriting_keys(limit, self.clock.now()));
        let state = self.state.lock();
        let now = self.clock.now();
        let problem = |key: &Key, trigger, attempts, message: &str, retry_in| KeyProblem {
            key: key.clone(),
            trigger: self.trigger_name(trigger).to_string(),
            attempts,
            message: message.to_string(),
            retry_in,
        };
        let undecodable = state.caches.blocking_cache().map(|cache| cache.all_undecodable(limit)).unwrap_or_default();
        // The decode error is left out, because it may quote the object.
        let message = &HoldReason::Undecodable.to_string();
        let undecodable =
            undecodable.iter().flat_map(|bad| &bad.key).map(|key| problem(key, Trigger::PRIMARY, 0, message, None));
        let failing = state.failing.iter().map(|(key, failure)| {
            problem(key, failure.trigger, failure.attempts, &failure.message, failure.due.map(|due| due.since(now)))
        });
        let held = [HoldReason::OwnWrites, HoldReason::Namespace].into_iter().flat_map(|reason| {
            state
                .admission
                .held(reason)
                .map(move |(key, trigger)| problem(key, Trigger::from_number(*trigger), 0, &reason.to_string(), None))
        });
        let rewriting =
            rewriting.iter().flatten().map(|(key, message)| problem(key, Trigger::PRIMARY, 0, message, None));
        undecodable.chain(failing).chain(rewriting).chain(held).take(limit).collect()
    }
}

impl FactoryCore {
    /// The factory's controllers that still have a worker or a handle.
    pub fn controllers(&self) -> Vec<Arc<ControllerCore>> {
        self.operator.dependents.controllers()
    }

    /// Makes each controller check again whether it may run.
    pub(crate) fn wake_controllers(&self) {
        for controller in self.controllers() {
            controller.signal().notify();
        }
    }
}

impl Dependents {
    pub(crate) fn controllers(&self) -> Vec<Arc<ControllerCore>> {
        self.all().into_iter().filter_map(|one| (one as Arc<dyn Any + Send + Sync>).downcast().ok()).collect()
    }
}

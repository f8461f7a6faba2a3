//! Reports reconciles that take long. It runs beside the workers, which may all be blocked.

use super::running::ControllerCore;
use super::state::SLOW_RECONCILE;
use crate::base::observe::Observed;
use crate::base::sync::{Signal, deadline};
use informer_core::controller::Overdue;
use std::time::{Duration, Instant};

/// The shortest interval between checks while nothing is running.
const MIN_INTERVAL: Duration = Duration::from_millis(100);

impl ControllerCore {
    /// True if reconciles have a deadline.
    pub fn has_deadline(&self) -> bool {
        self.deadline.is_some()
    }

    /// One check of the watchdog: reports slow and overdue runs, and hands out the rollout's slots that have timed out.
    ///
    /// Call it again past this generation of [`watch_signal`](Self::watch_signal), or at the instant. Returns `None`
    /// once the controller has stopped.
    pub fn watch(&self) -> Option<(u64, Instant)> {
        let generation = self.watchdog.generation();
        self.report_overdue();
        self.report_slow();
        self.summarize_held();
        let rollout_interval = self.check_rollout();

        let state = self.state.lock();
        if state.dispatcher.is_stopped() {
            return None;
        }
        // A run that starts later is not due within this interval, so starting one need not wake the watchdog.
        let shortest = self.deadline.into_iter().chain(rollout_interval).min();
        let interval = shortest.map_or(SLOW_RECONCILE, |shortest| shortest.clamp(MIN_INTERVAL, SLOW_RECONCILE));
        let slow_at = state.running.iter().map(|run| run.report_at);
        let overdue_at = state.dispatcher.overdue_deadline().map(|due| due.at);
        let due = slow_at.chain(overdue_at).chain(state.held_log.deadline());
        let latest = deadline(self.clock.instant_now(), interval);
        Some((generation, due.filter_map(|at| self.clock.at(at)).fold(latest, Instant::min)))
    }

    /// Fills the free slots of the rollout, if there is one. Returns how soon to do that again.
    fn check_rollout(&self) -> Option<Duration> {
        let operator = self.shared.operator.upgrade()?;
        let fleet = operator.fleet.as_ref()?;
        self.fill_rollout_slots(fleet);
        Some(fleet.rules.recheck_interval())
    }

    /// What to wait on between two calls of [`watch`](Self::watch).
    pub fn watch_signal(&self) -> &Signal {
        &self.watchdog
    }

    /// The runs that are past their deadline, oldest first.
    pub fn stuck(&self) -> Vec<Overdue> {
        self.state.lock().dispatcher.stuck(self.clock.now()).collect()
    }

    /// Reports each run that has passed its deadline, once.
    pub(super) fn report_overdue(&self) {
        while self.has_deadline() {
            let Some(overdue) = self.state.lock().dispatcher.overdue(self.clock.now()) else { return };
            self.observe(&Observed::Overdue(&overdue));
            self.write_overdue_status(&overdue);
        }
    }

    /// Reports each slow run, and again whenever its age has doubled.
    fn report_slow(&self) {
        let now = self.clock.now();
        let mut slow = Vec::new();
        for run in self.state.lock().running.iter_mut().filter(|run| run.report_at <= now) {
            run.report_at = now + now.since(run.since);
            slow.push((run.key.clone(), now.since(run.since)));
        }
        let waiting = self.starved_keys().filter(|_| !slow.is_empty());
        for (key, age) in slow {
            self.observe(&Observed::SlowReconcile { controller: &self.name, key: &key, age });
        }
        if let Some(waiting) = waiting {
            let workers = self.state.lock().running.len();
            self.observe(&Observed::WorkersBusy { controller: &self.name, workers, waiting });
        }
    }

    /// How many keys wait, if every worker, or every worker of the backlog, has a slow reconcile.
    fn starved_keys(&self) -> Option<usize> {
        let state = self.state.lock();
        let is_slow = |since| self.clock.now().since(since) >= SLOW_RECONCILE;
        let is_blocked = match &state.concurrency {
            Some(concurrency) => concurrency.is_blocked(self.clock.now(), SLOW_RECONCILE),
            None => state.running.len() >= self.workers && state.running.iter().all(|run| is_slow(run.since)),
        };
        Some(state.dispatcher.queue().len()).filter(|waiting| is_blocked && *waiting > 0)
    }
}

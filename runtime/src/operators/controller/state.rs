//! [`ControllerState`]: everything that decides which key of a controller runs when. It is behind the controller's
//! lock.
//!
//! It calls the core's machines in the order that they need. When a worker asks for a key:
//!
//! 1. [`Concurrency`] says which priorities may start.
//! 2. [`Admission`] takes keys from the dispatcher until it finds one that is not held.
//! 3. [`Echoes`] begins to defer the updates of that key's object, because the run may cause them.
//!
//! When the run ends:
//!
//! 1. [`Concurrency`] may send the key to the backlog.
//! 2. [`Echoes`] enqueues or drops the deferred updates, and may delay the retry. An update takes the key out of the
//!    backlog again.
//! 3. The dispatcher schedules the retry or requeue, and frees the key.

use super::caches::SourceCaches;
use super::failures::Failures;
use super::first_pass::FirstPass;
use super::held_log::HeldLog;
use super::own_writes::{ExpectedWrite, LaggingCache};
use super::relists::Relists;
use super::trigger::Trigger;
use super::unreadable::Unreadable;
use crate::base::sync::Arc;
use crate::informers::informer::AnyCache;
use crate::informers::informer::namespaces::NamespaceGuard;
use crate::informers::workqueue::stats::Durations;
use crate::operators::reconcile::state::OperatorState;
use informer_core::__private::controller::{forget_key, next_timer, pending_follow_ups, retain_queued};
use informer_core::Key;
use informer_core::controller::{Controller, Finished, Run, Verdict};
use informer_core::queue::Priority;
use informer_core::store::{BadItem, UnknownCause};
use informer_core::time::{Duration, Time};
use informer_operator::__private::controller::{
    Admission, Concurrency, Conditions, EarlyRuns, Echoes, HoldReason, KeyEvent, StatusLoop,
};
use std::mem;

/// A running reconcile is logged after this long, and again each time its age has doubled.
pub(super) const SLOW_RECONCILE: Duration = Duration::from_secs(30);

/// A standby sweeps its queue at this length, or at twice the length after the last sweep if that is more.
const MIN_SWEEP_LENGTH: usize = 64;

pub(super) struct ControllerState {
    /// The queue, its timers, and the count of busy workers.
    pub(super) dispatcher: Controller,
    pub(super) admission: Admission<ExpectedWrite>,
    /// Set for a `Reconciler` without `workers`.
    pub(super) concurrency: Option<Concurrency>,
    /// Read under this lock, so that no release of a held key is missed.
    pub(super) caches: SourceCaches,
    pub(super) relists: Relists,
    /// Dropped when the last reconcile after a stop has ended, because it keeps caches alive.
    operator: Option<Arc<OperatorState>>,
    pub(super) failing: Failures,
    pub(super) first_pass: FirstPass,
    pub(super) held_log: HeldLog,
    #[cfg(feature = "async")]
    pub(super) next_poll_warning: Time,
    pub(super) early_runs: EarlyRuns,
    pub(super) unreadable: Unreadable,
    pub(super) echoes: Echoes,
    /// Oldest first.
    pub(super) running: Vec<Running>,
    /// How long keys have waited for a worker, and how long their reconciles took.
    pub(super) waited: Durations,
    pub(super) worked: Durations,
    /// All sources have synced.
    pub(super) started: bool,
    /// When a worker first saw that this replica leads. `None` on a standby.
    leading_since: Option<Time>,
    /// The workers that were added to the permanent ones.
    pub(super) extra_workers: usize,
    /// A worker was sent to wait, and the signal has not been notified for it.
    has_waiting_workers: bool,
    /// The length of the queue at which a standby sweeps it next.
    sweep_length: usize,
}

/// A reconcile in progress.
pub(super) struct Running {
    pub(super) key: Key,
    pub(super) since: Time,
    /// When to report it as slow.
    pub(super) report_at: Time,
    /// Keeps the key's namespace in the caches.
    _namespaces: Vec<NamespaceGuard>,
}

pub(super) enum WorkerStep {
    Run(Run),
    /// No key may start. Ask again when woken, or at this time.
    Wait {
        until: Option<Time>,
    },
}

/// Something to pass to the observer after the lock is released.
pub(super) enum Report {
    MemberBehind(Arc<dyn AnyCache>),
    OutOfScope(UnknownCause),
    Undecodable(BadItem),
    WritesTimedOut { key: Key, cache: Option<LaggingCache> },
    Unwatched { source: String, key: Key },
}

/// What remains to be done about an ended run, after the lock is released.
pub(super) struct RunEnd {
    pub(super) finished: Finished,
    /// A loop to warn about.
    pub(super) status_loop: Option<StatusLoop>,
    pub(super) wakes_workers: bool,
    /// It was the last run of a stopping controller.
    pub(super) has_stopped: bool,
}

impl ControllerState {
    pub(super) fn new(
        dispatcher: Controller,
        admission: Admission<ExpectedWrite>,
        caches: SourceCaches,
        relists: Relists,
        operator: Option<Arc<OperatorState>>,
        concurrency: Option<Concurrency>,
        first_pass: FirstPass,
    ) -> Self {
        ControllerState {
            dispatcher,
            admission,
            concurrency,
            caches,
            relists,
            operator,
            failing: Failures::default(),
            first_pass,
            held_log: HeldLog::default(),
            #[cfg(feature = "async")]
            next_poll_warning: Time::ZERO,
            early_runs: EarlyRuns::default(),
            unreadable: Unreadable::default(),
            echoes: Echoes::default(),
            running: Vec::new(),
            waited: Durations::default(),
            worked: Durations::default(),
            started: false,
            leading_since: None,
            extra_workers: 0,
            has_waiting_workers: false,
            sweep_length: MIN_SWEEP_LENGTH,
        }
    }

    /// Returns true if the caller, who has work for them, has to wake the workers.
    pub(super) fn take_waiting_workers(&mut self) -> bool {
        mem::take(&mut self.has_waiting_workers)
    }

    /// Starts a run for a free worker, or else counts that worker as waiting.
    pub(super) fn next_step(&mut self, now: Time, conditions: Conditions, reports: &mut Vec<Report>) -> WorkerStep {
        match conditions.hold_reason() {
            None => self.first_pass.begin(&mut self.dispatcher),
            Some(HoldReason::NotLeader) => self.sweep_queue(),
            Some(_) => {}
        }
        self.leading_since = conditions.leading.then(|| self.leading_since.unwrap_or(now));
        let lowest = self.concurrency.as_ref().map_or(Priority::Low, Concurrency::lowest_priority);
        if let Some(run) = self.next_run(now, conditions, lowest, reports) {
            return WorkerStep::Run(run);
        }

        // Only the timers count that can end the reason for this wait.
        let timers = if conditions.hold_reason().is_some() {
            [self.relists.deadline(), None]
        } else {
            [self.dispatcher.next_deadline().map(|deadline| deadline.at), self.admission.deadline()]
        };
        self.has_waiting_workers = true;
        WorkerStep::Wait { until: timers.into_iter().flatten().min() }
    }

    /// Since when the key of `run` had waited for a worker. On a standby it has waited for the Lease instead.
    pub(super) fn waiting_since(&self, run: &Run) -> Time {
        run.queued_at().max(self.leading_since.unwrap_or(run.started()))
    }

    /// Starts the run of the next key that is not held, and has at least the priority `lowest`.
    fn next_run(
        &mut self,
        now: Time,
        conditions: Conditions,
        lowest: Priority,
        reports: &mut Vec<Report>,
    ) -> Option<Run> {
        let namespaces_changed = self.caches.report_changes(&mut self.admission);
        // A cache that these keys had to skip has become readable. It need not be a source, so they borrow `Added`.
        for key in self.unreadable.take_ready(&self.caches.listener) {
            self.dispatcher.enqueue_event(now, key, Priority::Low, Trigger::Added.number());
        }

        let run = self.admission.next(now, &mut self.dispatcher, conditions, lowest, &mut self.caches);
        reports.extend(self.caches.newly_behind.take().into_iter().map(Report::MemberBehind));
        // `admission.next` has filled these through `is_namespace_ready`, for the last key that it has checked.
        let namespaces = mem::take(&mut self.caches.guards);
        if let Some(run) = &run {
            self.run_started(now, run, namespaces);
        }

        for (key, event) in self.admission.take_events() {
            reports.extend(self.handle_key_event(key, event));
        }
        if namespaces_changed {
            for (key, _) in self.admission.held(HoldReason::Namespace) {
                reports.extend(unwatched_report(&mut self.caches, key));
            }
        }
        run
    }

    fn run_started(&mut self, now: Time, run: &Run, namespaces: Vec<NamespaceGuard>) {
        if Trigger::of(run) != Trigger::FollowUp {
            self.early_runs.run_started(run.key());
            self.echoes.run_started(run.key());
        }
        if let Some(concurrency) = &mut self.concurrency {
            concurrency.run_started(run);
        }
        let key = run.key().clone();
        self.running.push(Running { key, since: now, report_at: now + SLOW_RECONCILE, _namespaces: namespaces });
    }

    /// Forgets a key that admission has dropped, or describes why it is held.
    fn handle_key_event(&mut self, key: Key, event: KeyEvent) -> Option<Report> {
        if matches!(event, KeyEvent::Dropped(_) | KeyEvent::Held(HoldReason::Namespace | HoldReason::Undecodable)) {
            self.first_pass.remove(&key);
        }
        match event {
            KeyEvent::Dropped(_) => {
                self.failing.forget(&key);
                self.echoes.forget(&key);
                self.caches.out_of_scope(&key).map(Report::OutOfScope)
            }
            KeyEvent::WritesTimedOut => {
                let cache = self.admission.expected_writes(&key).find_map(ExpectedWrite::lagging_cache);
                Some(Report::WritesTimedOut { key, cache })
            }
            KeyEvent::Held(HoldReason::Namespace) => unwatched_report(&mut self.caches, &key),
            KeyEvent::Held(HoldReason::Undecodable) => {
                self.caches.blocking_cache().and_then(|cache| cache.undecodable(&key)).map(Report::Undecodable)
            }
            KeyEvent::Held(_) => None,
        }
    }

    /// Records the end of a run, and frees its key.
    pub(super) fn run_ended(&mut self, now: Time, mut run: Run, verdict: Verdict) -> RunEnd {
        let trigger = Trigger::of(&run);
        self.first_pass.remove(run.key());
        if let Some(position) = self.running.iter().position(|running| running.key == *run.key()) {
            self.running.remove(position);
        }

        // The module's documentation explains this order.
        if let Some(concurrency) = &mut self.concurrency {
            concurrency.run_ended(now, &mut self.dispatcher, &run, &verdict);
        }
        let timer_before_echoes = next_timer(&self.dispatcher);
        let mut status_loop = None;
        if trigger != Trigger::FollowUp {
            status_loop = self.echoes.run_ended(now, &mut self.dispatcher, &mut run, &verdict);
        }
        let has_new_timer = timer_before_echoes != next_timer(&self.dispatcher);
        let finished = self.dispatcher.finished(now, run, verdict);

        self.failing.record(&finished, trigger);
        self.waited.record(finished.queued_for);
        self.worked.record(finished.duration);
        self.forget_if_gone(&finished.key);

        let has_stopped = self.dispatcher.is_stopped();
        if has_stopped {
            self.operator = None;
        }
        let has_work = finished.due.is_some() || has_new_timer || !self.dispatcher.queue().is_empty();
        let wakes_workers = has_stopped || (has_work && self.take_waiting_workers());
        RunEnd { finished, status_loop, wakes_workers, has_stopped }
    }

    /// Starts no further run. Returns what the controller no longer needs, for the caller to drop under no lock.
    pub(super) fn stop(&mut self) -> (Vec<Arc<dyn AnyCache>>, Option<Arc<OperatorState>>) {
        self.dispatcher.stop();
        let caches = mem::take(&mut self.caches.all);
        let operator = if self.dispatcher.is_stopped() { self.operator.take() } else { None };
        (caches, operator)
    }

    /// Removes the timer and the failures of a `Reconciler`'s parent that is gone, for which it would not be called.
    /// Any other controller may have work left for such a key, and so does one with distant children to delete.
    pub(super) fn forget_if_gone(&mut self, key: &Key) {
        let Some((operator, primary)) = self.operator.as_ref().zip(self.caches.all.first()) else { return };
        if operator.rules.has_reconciler && !primary.has_object(key, None) && !operator.has_distant_children(key) {
            forget_key(&mut self.dispatcher, key);
            self.failing.forget(key);
        }
    }

    /// Drops the queued keys of a `Reconciler`'s parents that are gone. On a standby, no worker takes them.
    fn sweep_queue(&mut self) {
        let is_due = self.is_reconciler() && self.dispatcher.queue().len() >= self.sweep_length;
        if is_due && let Some((operator, primary)) = self.operator.as_ref().zip(self.caches.all.first()) {
            retain_queued(&mut self.dispatcher, |key| {
                primary.has_object(key, None) || operator.has_distant_children(key)
            });
            self.sweep_length = MIN_SWEEP_LENGTH.max(2 * self.dispatcher.queue().len());
        }
    }

    fn is_reconciler(&self) -> bool {
        self.operator.as_ref().is_some_and(|operator| operator.rules.has_reconciler)
    }

    /// How many timers of keys are set.
    pub(super) fn delayed(&self) -> usize {
        self.dispatcher.queue().delayed() + pending_follow_ups(&self.dispatcher)
    }

    pub(super) fn awaits_writes(&self) -> bool {
        self.admission.held(HoldReason::OwnWrites).len() > 0
    }
}

/// Reports that a source lacks the key's namespace, once for each namespace.
fn unwatched_report(caches: &mut SourceCaches, key: &Key) -> Option<Report> {
    caches.newly_unwatched(key).map(|source| Report::Unwatched { source, key: key.clone() })
}

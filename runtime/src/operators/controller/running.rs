//! [`ControllerCore`]: hands keys to workers and records the results.

use super::caches::SourceCaches;
use super::failures::Failures;
use super::held_log::HeldLog;
use super::own_writes::{ExpectedWrite, LaggingCache};
use super::relists::Relists;
use super::rollout::Connect;
use super::shared::ControllerScope;
use super::startup::{Ended, Gate, GateCheck};
use super::trigger::{ADDED, EXTERNAL, FOLLOW_UP, PRIMARY, TIMER};
use super::unreadable::Unreadable;
use crate::api::plan_log::PlanLog;
use crate::clock::Clock;
use crate::factory::Stoppable;
use crate::factory::halted::{Expectation, HaltedControllers};
use crate::factory::registry::InformerRegistry;
use crate::guard::{self, Quiet, drop_catching_panic};
use crate::handler::Registration;
use crate::informer::AnyCache;
use crate::informer::namespaces::NamespaceGuard;
use crate::observe::panics::{PanicLog, PanicSite};
use crate::observe::{Observed, Observer, notify_observer, notify_observer_without_warning};
use crate::reconcile::host::Host;
use crate::reconcile::state::OperatorState;
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Lives, Mutex, OnceLock, Signal, Weak};
use crate::workqueue::RateLimiter;
use crate::workqueue::stats::Durations;
use informer_core::__private::controller::{
    Admission, Backoff, Capacity, Concurrency, Conditions, EarlyRuns, Echoes, HoldReason, KeyEvent, ParentUpdate,
    StatusChange, StatusLoop, cancel_delay, enqueue_after, follow_up_after, forget_key, next_timer, pending_follow_ups,
    retain_queued,
};
use informer_core::Key;
use informer_core::controller::{Controller, Counts, Finished, Run, Verdict};
use informer_core::queue::Priority;
use informer_core::selector::Shard;
use informer_core::store::BadItem;
use informer_core::time::{Duration, Time};
use std::any::Any;
use std::collections::BTreeSet;
use std::time::Instant;

/// A running reconcile is logged after this long, and again each time its age has doubled.
pub(super) const SLOW_RECONCILE: Duration = Duration::from_secs(30);

/// A standby sweeps its queue at this length, or at twice the length after the last sweep if that is more.
const MIN_SWEEP_LENGTH: usize = 64;

/// Returns the keys that the controller would reconcile if it started now.
pub(super) type Selection = Box<dyn Fn() -> Vec<Key> + Send + Sync>;

/// A running controller, without its workers.
pub struct ControllerCore {
    /// For its reconciles, which must not keep it alive.
    pub(super) this: Weak<ControllerCore>,
    pub(super) state: Mutex<ControllerState>,
    /// The primary resource is cluster-scoped.
    pub(super) cluster_scoped: bool,
    pub(crate) shard: Option<Shard>,
    pub(super) signal: Arc<Signal>,
    pub(super) clock: Clock,
    pub(super) observer: Option<Observer>,
    /// The primary resource, as in `deployments.apps`.
    pub(super) resource: String,
    pub(super) panics: Arc<PanicLog>,
    pub(super) name: Arc<str>,
    pub(super) declared: super::needs::Declared,
    pub(super) source_names: Vec<String>,
    pub(super) selection: Selection,
    /// The adapter's factory and the wait group of the workers, from which a context makes a `RunningController`.
    pub(super) adapter: OnceLock<(Weak<dyn Any + Send + Sync>, Arc<Lives>)>,
    pub(super) limiter: Quiet<RateLimiter<Key>>,
    /// As in kube-runtime, a run cancels the key's earlier delay, the backoff does not apply to a `Verdict::RetryAfter`, and
    /// `owns` follows every owner.
    pub(super) is_for_kube: bool,
    pub(super) scope: Arc<ControllerScope>,
    /// The factory's caches have caught up since the Lease was acquired.
    pub(super) fresh: Arc<AtomicBool>,
    pub(super) gate: Mutex<Gate>,
    /// True once the controller was asked to stop, or a source has ended.
    pub(super) ending: AtomicBool,
    pub(super) expectation: Arc<Expectation>,
    pub(super) halted: Arc<HaltedControllers>,
    /// The registry of the controller's factory.
    pub(super) registry: Weak<InformerRegistry>,
    pub(super) lives: Arc<Lives>,
    pub(super) workers: usize,
    /// The URL of the API server that has the primary resource.
    pub(super) server: Arc<str>,
    pub(super) deadline: Option<Duration>,
    /// Wakes the watchdog when the controller stops.
    pub(super) watch: Signal,
    pub(super) has_children: bool,
    /// Set if the controller has a rollout.
    pub(super) connect: Option<Connect>,
    pub(super) supports_plan: bool,
    /// Set if its manager makes a plan.
    pub(super) plan: Arc<OnceLock<Arc<PlanLog>>>,
    pub(super) plan_progress: Mutex<PlanProgress>,
}

pub(super) struct ControllerState {
    pub(super) machine: Controller,
    pub(super) admission: Admission<ExpectedWrite>,
    /// Set for a `Reconciler` without `workers`.
    pub(super) concurrency: Option<Concurrency>,
    /// Read under this lock, so that no release of a held key is missed.
    pub(super) caches: SourceCaches,
    relists: Relists,
    /// Dropped when the last reconcile after a stop has ended, because it keeps caches alive.
    operator: Option<Arc<OperatorState>>,
    pub(super) failing: Failures,
    pub(super) held_log: HeldLog,
    #[cfg(feature = "async")]
    pub(super) next_poll_warning: Time,
    pub(super) early_runs: EarlyRuns,
    pub(super) unreadable: Unreadable,
    pub(super) echoes: Echoes,
    pub(super) running: Vec<Running>,
    /// How long keys have waited for a worker, and how long their reconciles took.
    pub(super) waited: Durations,
    pub(super) worked: Durations,
    pub(super) started: bool,
    /// The workers that were added to the permanent ones.
    pub(super) extra_workers: usize,
    /// A worker was sent to wait, and the signal has not been notified for it.
    parked: bool,
    /// The length of the queue at which a standby sweeps it next.
    sweep_length: usize,
}

/// A reconcile in progress.
pub(super) struct Running {
    pub(super) key: Key,
    pub(super) since: Time,
    /// When to report it as slow.
    pub(super) report_at: Time,
    _namespaces: Vec<NamespaceGuard>,
}

/// How far a controller has come with a plan.
#[derive(Default)]
pub(super) struct PlanProgress {
    /// The keys that a start would reconcile. `None` until the sources have synced.
    pub(super) expected: Option<Vec<Key>>,
    /// The keys that have had their turn.
    pub(super) taken: BTreeSet<Key>,
}

/// Something to pass to the observer after the lock is released.
enum Report {
    ManyRuns,
    MemberBehind(Arc<dyn AnyCache>),
    Undecodable(BadItem),
    WritesTimedOut { key: Key, cache: Option<LaggingCache> },
    Unwatched { source: String, key: Key },
}

impl ControllerState {
    pub(super) fn new(
        machine: Controller,
        admission: Admission<ExpectedWrite>,
        caches: SourceCaches,
        relists: Relists,
        operator: Option<Arc<OperatorState>>,
        concurrency: Option<Concurrency>,
    ) -> Self {
        ControllerState {
            machine,
            admission,
            concurrency,
            caches,
            relists,
            operator,
            failing: Failures::default(),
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
            extra_workers: 0,
            parked: false,
            sweep_length: MIN_SWEEP_LENGTH,
        }
    }

    fn next(&mut self, now: Time, conditions: Conditions, lowest: Priority, reports: &mut Vec<Report>) -> Option<Run> {
        let ControllerState { machine, admission, caches, .. } = self;
        let namespaces_changed = caches.report_changes(admission);
        for key in self.unreadable.take_ready(&caches.listener) {
            machine.enqueue_event(now, key, Priority::Low, ADDED);
        }
        let run = admission.next(now, machine, conditions, lowest, caches);
        reports.extend(caches.newly_behind.take().into_iter().map(Report::MemberBehind));
        let _namespaces = std::mem::take(&mut caches.guards);
        if let Some(run) = &run {
            if run.source() != FOLLOW_UP {
                self.early_runs.run_started(run.key());
                self.echoes.run_started(run.key());
            }
            if let Some(concurrency) = &mut self.concurrency {
                concurrency.run_started(run);
                if concurrency.take_warning(now) {
                    reports.push(Report::ManyRuns);
                }
            }
            self.running.push(Running {
                key: run.key().clone(),
                since: now,
                report_at: now + SLOW_RECONCILE,
                _namespaces,
            });
        }
        let unwatched = |caches: &mut SourceCaches, key: &Key| {
            caches.newly_unwatched(key).map(|source| Report::Unwatched { source, key: key.clone() })
        };
        for (key, event) in admission.take_events() {
            match event {
                KeyEvent::Dropped(_) => {
                    self.failing.forget(&key);
                    self.echoes.forget(&key);
                }
                KeyEvent::WritesTimedOut => {
                    let cache = admission.expected_writes(&key).find_map(ExpectedWrite::lagging_cache);
                    reports.push(Report::WritesTimedOut { key, cache });
                }
                KeyEvent::Held(HoldReason::Namespace) => reports.extend(unwatched(caches, &key)),
                KeyEvent::Held(HoldReason::Undecodable) => {
                    reports.extend(
                        caches.blocking_cache().and_then(|cache| cache.undecodable(&key)).map(Report::Undecodable),
                    );
                }
                KeyEvent::Held(_) => {}
            }
        }
        if namespaces_changed {
            reports.extend(admission.held(HoldReason::Namespace).filter_map(|(key, _)| unwatched(caches, key)));
        }
        run
    }

    /// Removes the timer and the failures of a `Reconciler`'s parent that is gone, for which it would not be called.
    /// Any other controller may have work left for such a key.
    pub(super) fn forget_if_gone(&mut self, key: &Key) {
        if self.is_reconciler() && self.caches.all.first().is_some_and(|primary| !primary.has_object(key, None)) {
            forget_key(&mut self.machine, key);
            self.failing.forget(key);
        }
    }

    /// Drops the queued keys of a `Reconciler`'s parents that are gone. On a standby, no worker takes them.
    fn sweep_queue(&mut self) {
        let is_due = self.is_reconciler() && self.machine.queue().len() >= self.sweep_length;
        if is_due && let Some(primary) = self.caches.all.first() {
            retain_queued(&mut self.machine, |key| primary.has_object(key, None));
            self.sweep_length = MIN_SWEEP_LENGTH.max(2 * self.machine.queue().len());
        }
    }

    fn is_reconciler(&self) -> bool {
        self.operator.as_ref().is_some_and(|operator| operator.rules.form.is_reconciler())
    }

    /// How many timers of keys are set.
    pub(super) fn delayed(&self) -> usize {
        self.machine.queue().delayed() + pending_follow_ups(&self.machine)
    }

    pub(super) fn awaits_writes(&self) -> bool {
        self.admission.held(HoldReason::OwnWrites).len() > 0
    }
}

/// A worker's next step.
pub enum Work {
    /// Reconcile, then report with [`ControllerCore::finished`].
    Run(Run),
    /// Wait past this generation of the signal, or until the instant.
    Wait(u64, Option<Instant>),
    /// End the worker.
    Stop,
}

impl ControllerCore {
    /// How many reconciles can run at once.
    pub fn workers(&self) -> usize {
        self.workers
    }

    /// What workers wait on.
    pub fn signal(&self) -> &Signal {
        &self.signal
    }

    /// The name in logs and metrics.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn trigger(&self, trigger: u16) -> &str {
        match trigger {
            TIMER => "requeue",
            EXTERNAL => "external",
            ADDED => "added source",
            FOLLOW_UP => "follow-up",
            source => &self.source_names[usize::from(source - PRIMARY)],
        }
    }

    pub(super) fn observe(&self, observed: &Observed<'_>) {
        notify_observer(self.observer.as_ref(), observed);
    }

    /// Enqueues a key from outside.
    pub fn enqueue(&self, key: Key) {
        self.enqueue_from([key], Priority::Normal, EXTERNAL);
    }

    /// Enqueues every key of the primary cache.
    pub fn enqueue_all(&self) {
        self.enqueue_from(self.primary().map(|primary| primary.keys()).unwrap_or_default(), Priority::Low, EXTERNAL);
    }

    /// Enqueues the primary objects that pass the predicates.
    pub(super) fn enqueue_selected(&self, trigger: u16) {
        self.enqueue_from((self.selection)(), Priority::Low, trigger);
    }

    /// `None` after a stop.
    pub(super) fn primary(&self) -> Option<Arc<dyn AnyCache>> {
        self.state.lock().caches.all.first().cloned()
    }

    /// Makes `ContextExt::controller` work. Call it before the workers start.
    pub fn set_adapter<F: Any + Send + Sync>(&self, factory: &Arc<F>, workers: &Arc<Lives>) {
        _ = self.adapter.set((Arc::<F>::downgrade(factory), Arc::clone(workers)));
    }

    pub(super) fn enqueue_from(&self, keys: impl IntoIterator<Item = Key>, priority: Priority, trigger: u16) {
        self.enqueue_with(keys, |state, now, key| {
            if let (Some(concurrency), Priority::Normal) = (&mut state.concurrency, priority) {
                concurrency.keep_priority(&key);
            }
            state.machine.enqueue_event(now, key, priority, trigger);
        });
    }

    /// Enqueues keys for an event of their children, which a running reconcile may have caused.
    pub(super) fn enqueue_owners(&self, keys: impl IntoIterator<Item = Key>, priority: Priority, trigger: u16) {
        self.enqueue_with(keys, |state, now, key| _ = state.machine.enqueue_event(now, key, priority, trigger));
    }

    /// Enqueues the key of a primary object that a watch event has updated, unless that is the echo of a failed reconcile.
    pub(super) fn enqueue_update(&self, key: Key, update: &ParentUpdate) {
        self.enqueue_with([key], |state, now, key| state.echoes.updated(now, &mut state.machine, key, update.clone()));
    }

    fn enqueue_with(&self, keys: impl IntoIterator<Item = Key>, enqueue: impl Fn(&mut ControllerState, Time, Key)) {
        self.schedule(|state, now| {
            for key in keys {
                // With a namespace, a cluster-scoped object would have two keys and could be reconciled twice at once.
                let key =
                    if self.cluster_scoped && !key.namespace().is_empty() { Key::new("", key.name()) } else { key };
                // Admission would drop the keys of other shards too, but only after they have filled the queue.
                if self.shard.and_then(|shard| shard.contains(key.namespace(), key.name(), None)) != Some(false) {
                    enqueue(state, now, key);
                }
            }
        });
    }

    /// Queues or delays keys, and wakes the waiting workers if they have work or an earlier deadline.
    fn schedule(&self, change: impl FnOnce(&mut ControllerState, Time)) {
        let now = self.clock.now();
        self.update(|state| {
            let before = next_timer(&state.machine);
            change(state, now);
            !state.machine.queue().is_empty() || before != next_timer(&state.machine)
        });
    }

    /// Enqueues a key if it was held because its object did not decode.
    pub(super) fn release(&self, key: &Key) {
        self.update(|ControllerState { admission, machine, .. }| {
            admission.recheck_key(self.clock.now(), machine, key, HoldReason::Undecodable)
        });
    }

    /// Adds the caches of the sources, unless they are there. A source may belong to another factory.
    pub(super) fn add_source_caches(&self, caches: &mut Vec<Arc<dyn AnyCache>>) {
        let added = self.gate.lock().added_caches();
        for source in self.state.lock().caches.all.iter().chain(&added) {
            if !caches.iter().any(|known| Arc::ptr_eq(known, source)) {
                caches.push(Arc::clone(source));
            }
        }
    }

    pub(super) fn conditions(&self, state: &ControllerState, leading: bool) -> Conditions {
        let fresh = self.fresh.load(Ordering::SeqCst)
            && !state.caches.has_skipped_source()
            && !state.relists.holds(&state.caches.all, &state.caches.listener);
        Conditions { synced: state.started, leading, fresh }
    }

    /// Changes the state, and wakes the waiting workers if `change` returns true.
    pub(super) fn update(&self, change: impl FnOnce(&mut ControllerState) -> bool) {
        let mut state = self.state.lock();
        if change(&mut state) && std::mem::take(&mut state.parked) {
            drop(state);
            self.signal.notify();
        }
    }

    /// The next thing for a worker to do.
    pub fn next(&self) -> Work {
        let seen = self.signal.generation();
        self.report_overdue();
        let now = self.clock.now();
        let next_check = self.check_sources(now, Gate::check);
        let leading = !self.scope.is_cancelled();
        let mut work = Work::Stop;
        let mut reports = Vec::new();
        let mut rollbacks = None;
        self.update(|state| {
            if state.machine.is_stopped() {
                return false;
            }
            rollbacks = state.relists.unhandled();
            if rollbacks.is_some() {
                return false;
            }
            state.relists.tick(now);
            let conditions = self.conditions(state, leading);
            if conditions.hold_reason() == Some(HoldReason::NotLeader) {
                state.sweep_queue();
            }
            let room = state.concurrency.as_mut().map_or(Capacity::ANY, |concurrency| concurrency.capacity(now));
            if let Some(lowest) = room.lowest
                && let Some(run) = state.next(now, conditions, lowest, &mut reports)
            {
                if self.is_for_kube {
                    cancel_delay(&mut state.machine, &run);
                }
                work = Work::Run(run);
                // This worker is busy now, so another one takes over released keys and the timeout of held ones.
                return !state.machine.queue().is_empty() || state.awaits_writes();
            }
            let timers = match conditions.hold_reason() {
                _ if room.lowest.is_none() => [None, None],
                Some(_) => [state.relists.deadline(), None],
                None => [state.machine.next_deadline().map(|deadline| deadline.at), state.admission.deadline()],
            };
            state.parked = true;
            let wake_at = timers.into_iter().chain([room.recheck_at, next_check]).flatten().min();
            work = Work::Wait(seen, wake_at.and_then(|at| self.clock.at(at)));
            false
        });
        if let Some(count) = rollbacks {
            // Not under the lock, because this may drop the last reference to the registry.
            let others = self.registry.upgrade().map(|registry| registry.readable_statuses()).unwrap_or_default();
            self.state.lock().relists.begin(now, count, others);
            return self.next();
        }
        for report in &reports {
            self.report(report);
        }
        work
    }

    fn report(&self, report: &Report) {
        let controller = &*self.name;
        match report {
            Report::MemberBehind(cache) => self.report_behind(&**cache),
            Report::ManyRuns => self.warn_of_many_runs(),
            Report::Undecodable(object) => self.observe(&Observed::ReconcileSkipped { controller, object }),
            Report::Unwatched { source, key } => {
                self.observe(&Observed::NamespaceNotWatched { controller, source, namespace: key.namespace() });
            }
            Report::WritesTimedOut { key, cache } => self.report_held(key, cache.as_ref()),
        }
    }

    /// Checks the sources and reports what the controller waits for, on behalf of workers that wait for the factory's start,
    /// which may never come. Call it again past this generation of the [signal](Self::signal), or at the instant. Returns
    /// `None` once the factory has started, the wait was reported, or the controller has stopped.
    pub fn before_start(&self) -> Option<(u64, Instant)> {
        // A stop waits for the observer call below, but not for the caller's sleep between checks.
        let _life = self.lives.enter();
        let seen = self.signal.generation();
        let again = self.check_sources(self.clock.now(), Gate::check_before_start)?;
        Some((seen, self.clock.at(again)?))
    }

    /// Opens the controller when its sources are ready, and stops it when one of them has ended. Returns when to check again.
    fn check_sources(&self, now: Time, check: impl FnOnce(&mut Gate, Time) -> GateCheck) -> Option<Time> {
        if self.ending.load(Ordering::Acquire) {
            return None;
        }
        let state = check(&mut self.gate.lock(), now);
        match state {
            GateCheck::Unchanged(again) => return again,
            GateCheck::Opened => {
                self.state.lock().started = true;
                self.signal.notify();
            }
            GateCheck::Stalled(sources) => {
                let controller = &self.name;
                self.observe(&Observed::ControllerWaits { controller, sources: &sources });
            }
            GateCheck::Late(source) => {
                self.observe(&Observed::Ignored(&format!(
                    "controller {} runs without an added source: {source}",
                    self.name
                )));
                return Some(now);
            }
            GateCheck::Ended(source) => self.stop_for_ended_source(&source),
        }
        None
    }

    /// Stops the controller because a source has ended, and reports that once. A stop of the controller or its factory also
    /// ends the sources, but sets its flag first and is not reported.
    fn stop_for_ended_source(&self, source: &Ended) {
        if self.ending.swap(true, Ordering::AcqRel) {
            return;
        }
        let factory_is_stopping = self.registry.upgrade().is_none_or(|registry| registry.is_closed());
        if !factory_is_stopping {
            self.halted.add(&self.expectation);
        }
        self.shut_down();
        if !factory_is_stopping {
            self.observe(&Observed::ControllerStopped {
                controller: &self.name,
                source: &source.subject,
                died: source.died,
            });
        }
    }

    /// Records the outcome of a run and reports it to the observer.
    pub fn finished(&self, run: Run, verdict: Verdict) -> Finished {
        self.end(run, verdict, None)
    }

    /// Records that a run was cancelled at its [deadline](Self::until), and reports it to the observer. Drop the reconcile's
    /// future first, because the key may run again after this call.
    ///
    /// # Panics
    ///
    /// If the run has no deadline.
    pub fn cut_short(&self, run: Run) -> Finished {
        self.finished(run, self.timed_out())
    }

    pub(super) fn timed_out(&self) -> Verdict {
        Verdict::CutShort(self.deadline.expect("only a controller with a deadline cancels runs on timeout"))
    }

    pub(super) fn end(&self, mut run: Run, verdict: Verdict, retry_after: Option<Duration>) -> Finished {
        if let Verdict::Panicked(text) = &verdict {
            let resource = self.resource.clone();
            self.panics.record(PanicSite { resource, key: Some(run.key().clone()), handler: None }, text);
        }
        let backoff = Backoff { retry_after, keeps_requested_delay: self.is_for_kube };
        let now = self.clock.now();
        backoff.apply(&mut run, &verdict, |key, failures| self.retry_delay(now, key, failures));
        let trigger = run.source();
        // A follow-up leaves what the last reconcile has read, written and used.
        let is_reconcile = trigger != FOLLOW_UP;
        let operator = self.scope.operator.upgrade();
        if let Some(operator) = operator.as_ref().filter(|_| is_reconcile) {
            operator.finish_requests(run.key(), &verdict);
        }
        let mut state = self.state.lock();
        if let Some(position) = state.running.iter().position(|running| running.key == *run.key()) {
            state.running.remove(position);
        }
        let ControllerState { echoes, machine, concurrency, .. } = &mut *state;
        let has_made_room = concurrency.as_mut().is_some_and(|limit| limit.run_ended(now, machine, &run, &verdict));
        let timer = next_timer(machine);
        let status_loop = if is_reconcile { echoes.run_ended(now, machine, &mut run, &verdict) } else { None };
        let has_new_timer = timer != next_timer(machine);
        let mut finished = machine.finished(now, run, verdict);
        state.failing.record(&finished, trigger);
        state.waited.record(finished.queued_for);
        state.worked.record(finished.duration);
        state.forget_if_gone(&finished.key);
        let stopped = state.machine.is_stopped();
        state.operator.take_if(|_| stopped);
        let has_work = has_made_room || finished.due.is_some() || has_new_timer || !state.machine.queue().is_empty();
        let wake = stopped || (has_work && std::mem::take(&mut state.parked));
        drop(state);
        if wake {
            self.signal.notify();
        }
        if stopped {
            self.watch.notify();
        }
        if let Some(operator) = operator {
            operator.finished(&finished, trigger, is_reconcile);
            if let Some(fleet) = &operator.fleet {
                self.fill_rollout_slots(fleet);
            }
        }
        if let Some(status_loop) = status_loop {
            self.warn_of_loop(&finished.key, &status_loop);
        }
        finished.controller = Arc::clone(&self.name);
        // The loss of the Lease fails every running reconcile, and has one warning of its own.
        if matches!(finished.verdict, Verdict::Retry(_)) && self.scope.lacks_lease() {
            notify_observer_without_warning(self.observer.as_ref(), &Observed::Reconcile(&finished));
        } else {
            self.observe(&Observed::Reconcile(&finished));
        }
        finished
    }

    fn warn_of_loop(&self, key: &Key, status_loop: &StatusLoop) {
        let problem = match status_loop {
            StatusLoop::Own(field) => format!(
                "{field}, which runs it again, so those runs are delayed; keep the current time out of the status, and \
                 use requeue_after for many steps"
            ),
            StatusLoop::WithPeers(field) => format!(
                "{field}, so it and the parents that it reads or watches run each other without a pause; keep the \
                 current time and request ids out of the status and of errors"
            ),
        };
        let message = format!("controller {}: each reconcile of {key} changes {problem}", self.name);
        self.observe(&Observed::Ignored(&message));
    }

    /// The events of its children run an operator's parent at any rate. A plain controller counts every failure, as in client-go.
    /// So does a key without an object, because its memory is dropped after each run.
    fn retry_delay(&self, now: Time, key: &Key, failures: u32) -> Option<Duration> {
        let backoff = |failures| guard::call(|| self.limiter.backoff(key, failures)).ok();
        match self.scope.operator.upgrade().filter(|state| state.rules.form.is_reconciler() || self.has_children) {
            Some(state) if state.is_cached(key) => state.memory(key).lock().retry_delay(now, failures, backoff),
            Some(_) | None => backoff(failures),
        }
    }

    /// When the run times out, if it has a deadline.
    pub fn until(&self, run: &Run) -> Option<Instant> {
        run.deadline().and_then(|deadline| self.clock.at(deadline))
    }

    /// Stops starting runs. Those in progress complete.
    pub fn stop(&self) {
        self.expectation.withdraw();
        self.shut_down();
    }

    fn shut_down(&self) {
        self.ending.store(true, Ordering::Release);
        let mut state = self.state.lock();
        state.machine.stop();
        let caches = std::mem::take(&mut state.caches.all);
        let operator = if state.machine.is_stopped() { state.operator.take() } else { None };
        drop(state);
        drop_catching_panic((caches, operator)); // may have the last handle of a cache
        // Removing a handler drops its pending objects, which may run user code, so no lock is held.
        let sources = self.gate.lock().registrations();
        sources.iter().for_each(Registration::remove);
        let added = std::mem::take(&mut self.gate.lock().added);
        drop(added);
        self.signal.notify();
        self.watch.notify();
    }

    /// Stops, cancels the running reconciles, and refuses their further writes.
    pub fn abort(&self) {
        self.scope.abort();
        self.stop();
    }

    /// True once the controller was asked to stop. [`watch_signal`](Self::watch_signal) is notified then.
    pub fn is_stopping(&self) -> bool {
        self.ending.load(Ordering::Acquire)
    }

    /// True once the controller was stopped and its last reconcile has ended.
    pub fn is_stopped(&self) -> bool {
        self.state.lock().machine.is_stopped()
    }

    /// What the controller has done so far.
    pub fn counts(&self) -> Counts {
        self.state.lock().machine.counts()
    }

    /// True if the controller has started and no key is running or ready to run; delayed keys may exist. It has started once
    /// all sources have synced and enqueued the keys of their initial state. After a stop, true if no key is running.
    pub fn is_idle(&self) -> bool {
        let state = self.state.lock();
        state.machine.is_idle() && (self.is_stopping() || !state.awaits_writes())
    }
}

impl Host for ControllerCore {
    fn name(&self) -> &str {
        &self.name
    }

    fn now(&self) -> Time {
        self.clock.now()
    }

    fn observe(&self, observed: &Observed<'_>) {
        ControllerCore::observe(self, observed);
    }

    fn keep_live(&self, key: &Key) {
        if let Some(concurrency) = &mut self.state.lock().concurrency {
            concurrency.keep_priority(key);
        }
    }

    fn status_changed(&self, key: &Key, change: StatusChange) {
        self.state.lock().echoes.status_changed(key, change);
    }

    fn enqueue_after(&self, key: Key, delay: Duration) {
        self.schedule(|state, now| enqueue_after(&mut state.machine, now, key, delay));
    }

    fn follow_up_after(&self, key: Key, delay: Duration) {
        self.schedule(|state, now| follow_up_after(&mut state.machine, now, key, delay));
    }
}

impl Stoppable for ControllerCore {
    fn abort(&self) {
        ControllerCore::abort(self);
    }

    fn is_stopping(&self) -> bool {
        ControllerCore::is_stopping(self)
    }

    fn stop(&self) {
        ControllerCore::stop(self);
    }
}

//! [`ControllerCore`]: a running controller, which hands keys to workers and records the results.
//!
//! The scheduling state is in one [`ControllerState`], behind one lock. The methods here change it under that lock, and
//! only afterwards wake workers and call the observer, which is user code.
//!
//! An event enqueues a key in one of three ways. `Echoes` may delay or drop an update of the key's own object. Apart
//! from that, they differ only if the key is running. If that run times out or fails slowly, its key may
//! move to the *backlog*, the keys of low priority.
//!
//! | Method | The event | It is enqueued | It keeps the key out of the backlog |
//! |---|---|---|---|
//! | `enqueue_owners` | Is of an owned object | At once | No, because the run may have caused it |
//! | `enqueue_update` | Updates the key's own object | After the run, if `Echoes` lets it | If it is enqueued then |
//! | `enqueue_from` | Is any other | At once | If it has normal priority |

use super::shared::ControllerShared;
use super::startup::{EndedSource, SourceCheck, SourceMonitor};
use super::state::{ControllerState, Report, RunEnd, WorkerStep};
use super::trigger::Trigger;
use crate::base::clock::Clock;
use crate::base::guard::{self, CatchDropPanic, drop_catching_panic};
use crate::base::observe::panics::{PanicLog, PanicSite};
use crate::base::observe::{Observed, Observer, notify_observer, notify_observer_without_warning};
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex, OnceLock, Signal, WaitGroup, Weak};
use crate::informers::factory::Stoppable;
use crate::informers::factory::halted::{Expectation, HaltedControllers};
use crate::informers::factory::registry::InformerRegistry;
use crate::informers::handler::Registration;
use crate::informers::informer::AnyCache;
use crate::informers::workqueue::RateLimiter;
use crate::operators::plan::PlanLog;
use crate::operators::reconcile::host::Host;
use informer_core::__private::controller::{cancel_delay, enqueue_after, follow_up_after, next_timer};
use informer_core::Key;
use informer_core::controller::{Counts, Finished, Run, Verdict};
use informer_core::queue::Priority;
use informer_core::selector::Shard;
use informer_core::time::{Duration, Time};
use informer_operator::__private::controller::{
    Backoff, Conditions, HoldReason, ParentUpdate, StatusChange, StatusLoop,
};
use std::any::Any;
use std::collections::BTreeSet;
use std::time::Instant;

/// Returns the keys that the controller would reconcile if it started now.
pub(super) type Selection = Box<dyn Fn() -> Vec<Key> + Send + Sync>;

/// A running controller, without its workers.
pub struct ControllerCore {
    // What it reconciles.
    /// The name in logs and metrics, with its shard.
    pub(super) name: Arc<str>,
    /// The primary resource, as in `deployments.apps`.
    pub(super) resource: String,
    /// The primary resource is cluster-scoped.
    pub(super) cluster_scoped: bool,
    /// The URL of the API server that has the primary resource.
    pub(super) server: Arc<str>,
    pub(crate) shard: Option<Shard>,
    /// The name of each [`Trigger::Source`].
    pub(super) source_names: Vec<String>,

    // Its settings.
    pub(super) workers: usize,
    pub(super) deadline: Option<Duration>,
    /// Its adapter cancels a reconcile at the deadline.
    pub(super) cuts_short: bool,
    /// As in kube-runtime, a run cancels the key's earlier delay, the backoff does not apply to a
    /// `Verdict::RetryAfter`, and `owns` follows every owner.
    pub(super) is_for_kube: bool,
    pub(super) supports_plan: bool,
    pub(super) declared: super::needs::Declared,

    // Its scheduling.
    /// For its reconciles, which must not keep it alive.
    pub(super) this: Weak<ControllerCore>,
    pub(super) state: Mutex<ControllerState>,
    /// Wakes the workers.
    pub(super) signal: Arc<Signal>,
    pub(super) clock: Clock,
    #[cfg(feature = "async")]
    pub(super) last_poll: Arc<super::last_poll::LastPoll>,

    // The user's code, and the adapter that runs it.
    pub(super) observer: Option<Observer>,
    pub(super) panics: Arc<PanicLog>,
    pub(super) selection: Selection,
    /// The adapter's factory and the wait group of the workers, from which a context makes a `RunningController`.
    pub(super) adapter: OnceLock<(Weak<dyn Any + Send + Sync>, Arc<WaitGroup>)>,
    pub(super) limiter: CatchDropPanic<RateLimiter<Key>>,
    pub(super) shared: Arc<ControllerShared>,

    // Its start and stop.
    /// The factory's caches have caught up since the Lease was acquired.
    pub(super) fresh: Arc<AtomicBool>,
    pub(super) sources: Mutex<SourceMonitor>,
    /// True once the controller was asked to stop, or a source has ended.
    pub(super) stopping: AtomicBool,
    /// Says that the program expects this controller to run, until it asks for a stop.
    pub(super) expectation: Arc<Expectation>,
    /// The factory's list of controllers that have stopped although they are expected to run.
    pub(super) halted: Arc<HaltedControllers>,
    /// The registry of the controller's factory.
    pub(super) registry: Weak<InformerRegistry>,
    /// The wait group for which a stop of the factory waits.
    pub(super) wait_group: Arc<WaitGroup>,
    /// Wakes the watchdog when the controller stops.
    pub(super) watchdog: Signal,

    /// Set if its manager makes a plan.
    pub(super) plan: Arc<OnceLock<Arc<PlanLog>>>,
    pub(super) plan_progress: Mutex<PlanProgress>,
}

/// How far a controller has come with a plan.
#[derive(Default)]
pub(super) struct PlanProgress {
    /// The keys that a start would reconcile. `None` until the sources have synced.
    pub(super) expected: Option<Vec<Key>>,
    /// The keys that have had their turn.
    pub(super) taken: BTreeSet<Key>,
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

    pub(super) fn trigger_name(&self, trigger: Trigger) -> &str {
        match trigger {
            Trigger::Timer => "requeue",
            Trigger::External => "external",
            Trigger::Added => "added source",
            Trigger::FollowUp => "follow-up",
            Trigger::Source(index) => &self.source_names[usize::from(index)],
        }
    }

    pub(super) fn observe(&self, observed: &Observed<'_>) {
        notify_observer(self.observer.as_ref(), observed);
    }

    /// Enqueues a key from outside.
    pub fn enqueue(&self, key: Key) {
        self.enqueue_from([key], Priority::Normal, Trigger::External);
    }

    /// Enqueues every key of the primary cache.
    pub fn enqueue_all(&self) {
        self.enqueue_from(
            self.primary().map(|primary| primary.keys()).unwrap_or_default(),
            Priority::Low,
            Trigger::External,
        );
    }

    /// Enqueues the primary objects that pass the predicates.
    pub(super) fn enqueue_selected(&self, trigger: Trigger) {
        self.enqueue_from((self.selection)(), Priority::Low, trigger);
    }

    /// `None` after a stop.
    pub(super) fn primary(&self) -> Option<Arc<dyn AnyCache>> {
        self.state.lock().caches.all.first().cloned()
    }

    /// Makes `ContextExt::controller` work. Call it before the workers start.
    pub fn set_adapter<F: Any + Send + Sync>(&self, factory: &Arc<F>, workers: &Arc<WaitGroup>) {
        _ = self.adapter.set((Arc::<F>::downgrade(factory), Arc::clone(workers)));
    }

    /// Enqueues keys for any cause that has no method of its own; see the [module](self).
    pub(super) fn enqueue_from(&self, keys: impl IntoIterator<Item = Key>, priority: Priority, trigger: Trigger) {
        self.enqueue_with(keys, |state, now, key| {
            if let (Some(concurrency), Priority::Normal) = (&mut state.concurrency, priority) {
                concurrency.keep_priority(&key);
            }
            state.dispatcher.enqueue_event(now, key, priority, trigger.number());
        });
    }

    /// Enqueues keys for an event of their children, which a running reconcile may have caused.
    pub(super) fn enqueue_owners(&self, keys: impl IntoIterator<Item = Key>, priority: Priority, trigger: Trigger) {
        self.enqueue_with(keys, |state, now, key| {
            state.dispatcher.enqueue_event(now, key, priority, trigger.number());
        });
    }

    /// Enqueues the key of a primary object that a watch event has updated. The update may be the echo of a reconcile's
    /// own write, so `Echoes` defers it while the key runs, and may delay or drop it.
    pub(super) fn enqueue_update(&self, key: Key, update: &ParentUpdate) {
        self.enqueue_with([key], |state, now, key| {
            state.echoes.updated(now, &mut state.dispatcher, key, update.clone())
        });
    }

    /// Calls `enqueue` under the lock for each of `keys` that may belong to this controller.
    fn enqueue_with(&self, keys: impl IntoIterator<Item = Key>, enqueue: impl Fn(&mut ControllerState, Time, Key)) {
        self.schedule(|state, now| {
            for key in keys {
                // With a namespace, a cluster-scoped object would have two keys and could be reconciled twice at once.
                let key =
                    if self.cluster_scoped && !key.namespace().is_empty() { Key::new("", key.name()) } else { key };
                // Admission would drop the keys of other shards too, but only after they have filled the queue.
                let in_shard = self.shard.and_then(|shard| shard.contains(key.namespace(), key.name(), None));
                if in_shard != Some(false) {
                    enqueue(state, now, key);
                }
            }
        });
    }

    /// Queues or delays keys, and wakes the waiting workers if they have work or an earlier deadline.
    fn schedule(&self, change: impl FnOnce(&mut ControllerState, Time)) {
        let now = self.clock.now();
        self.update(|state| {
            let before = next_timer(&state.dispatcher);
            change(state, now);
            !state.dispatcher.queue().is_empty() || before != next_timer(&state.dispatcher)
        });
    }

    pub(super) fn release_undecodable(&self, key: &Key) {
        self.update(|ControllerState { admission, dispatcher, .. }| {
            admission.recheck_key(self.clock.now(), dispatcher, key, HoldReason::Undecodable)
        });
    }

    /// Adds the caches of the sources, unless they are there. A source may belong to another factory.
    pub(super) fn add_source_caches(&self, caches: &mut Vec<Arc<dyn AnyCache>>) {
        let added = self.sources.lock().added_caches();
        for source in self.state.lock().caches.all.iter().chain(&added) {
            if !caches.iter().any(|known| Arc::ptr_eq(known, source)) {
                caches.push(Arc::clone(source));
            }
        }
    }

    /// The conditions that hold all keys at once, if one is not met.
    pub(super) fn conditions(&self, state: &ControllerState, leading: bool) -> Conditions {
        // A plan runs each key once, so that run must be able to write.
        let runs_on_standby = self.shared.every_replica.is_some() && self.plan.get().is_none();
        let fresh = (self.fresh.load(Ordering::SeqCst) || runs_on_standby)
            && !state.caches.has_skipped_source()
            && !state.relists.holds(&state.caches.all, &state.caches.listener);
        Conditions { synced: state.started, leading, fresh }
    }

    /// Changes the state, and wakes the waiting workers if `change` returns true.
    pub(super) fn update(&self, change: impl FnOnce(&mut ControllerState) -> bool) {
        let mut state = self.state.lock();
        if change(&mut state) && state.take_waiting_workers() {
            drop(state);
            self.signal.notify();
        }
    }

    /// The next thing for a worker to do.
    pub fn next(&self) -> Work {
        // This is read first, so that any change from here on ends the worker's wait.
        let generation = self.signal.generation();
        self.report_overdue();
        self.repeat_reconciles_as_leader();
        let now = self.clock.now();
        let check_sources_at = self.check_sources(now, SourceMonitor::check);
        let leading = !self.shared.is_cancelled();

        let mut state = self.state.lock();
        if state.dispatcher.is_stopped() {
            return Work::Stop;
        }
        if let Some(rollbacks) = state.relists.unhandled() {
            drop(state);
            self.await_relists(now, rollbacks);
            return self.next();
        }

        state.relists.tick(now);
        let conditions = self.conditions(&state, leading);
        let mut reports = Vec::new();
        let (work, wakes_workers) = match state.next_step(now, conditions, &mut reports) {
            WorkerStep::Run(run) => {
                if self.is_for_kube {
                    cancel_delay(&mut state.dispatcher, &run);
                }
                // This worker is busy now, so another one takes over released keys and the timeout of held ones.
                let has_more_work = !state.dispatcher.queue().is_empty() || state.awaits_writes();
                (Work::Run(run), has_more_work && state.take_waiting_workers())
            }
            WorkerStep::Wait { until } => {
                let wake_at = until.into_iter().chain(check_sources_at).min();
                (Work::Wait(generation, wake_at.and_then(|at| self.clock.at(at))), false)
            }
        };
        drop(state);

        if wakes_workers {
            self.signal.notify();
        }
        for report in &reports {
            self.report(report);
        }
        work
    }

    /// Repeats the reconciles that ran on the standby, once this replica leads.
    fn repeat_reconciles_as_leader(&self) {
        let Some(replica) = self.shared.new_leader() else { return };
        let existing = (self.selection)();
        // Taken under the controller's lock, so that the controller does not look idle before the keys are queued.
        self.schedule(|state, now| {
            let Some(others) = replica.to_repeat.lock().take() else { return };
            for key in existing.into_iter().chain(others) {
                state.dispatcher.enqueue_event(now, key, Priority::Low, Trigger::PRIMARY.number());
            }
        });
    }

    /// Holds all keys until the factory's informers have listed again, because the server was restored.
    fn await_relists(&self, now: Time, rollbacks: u64) {
        // Not under the lock, because this may drop the last reference to the registry.
        let others = self.registry.upgrade().map(|registry| registry.readable_statuses()).unwrap_or_default();
        self.state.lock().relists.begin(now, rollbacks, others);
    }

    fn report(&self, report: &Report) {
        let controller = &*self.name;
        match report {
            Report::MemberBehind(cache) => self.report_behind(&**cache),
            Report::OutOfScope(cause) => {
                self.observe(&Observed::Ignored(&format!("controller of {controller} has dropped a key: {cause}")));
            }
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
        let _wait_guard = self.wait_group.enter();
        let seen = self.signal.generation();
        let again = self.check_sources(self.clock.now(), SourceMonitor::check_before_start)?;
        Some((seen, self.clock.at(again)?))
    }

    /// Opens the controller when its sources are ready, and stops it when one of them has ended. Returns when to check again.
    fn check_sources(&self, now: Time, check: impl FnOnce(&mut SourceMonitor, Time) -> SourceCheck) -> Option<Time> {
        if self.stopping.load(Ordering::Acquire) {
            return None;
        }
        let finding = check(&mut self.sources.lock(), now);
        match finding {
            SourceCheck::Unchanged(again) => return again,
            SourceCheck::Synced => {
                self.state.lock().started = true;
                self.signal.notify();
            }
            SourceCheck::Stalled(sources) => {
                let controller = &self.name;
                self.observe(&Observed::ControllerWaits { controller, sources: &sources });
            }
            SourceCheck::Late(source) => {
                self.observe(&Observed::Ignored(&format!(
                    "controller {} runs without an added source: {source}",
                    self.name
                )));
                return Some(now);
            }
            SourceCheck::Ended(source) => self.stop_for_ended_source(&source),
        }
        None
    }

    /// Stops the controller because a source has ended, and reports that once. A stop of the controller or its factory also
    /// ends the sources, but sets its flag first and is not reported.
    fn stop_for_ended_source(&self, source: &EndedSource) {
        if self.stopping.swap(true, Ordering::AcqRel) {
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
        self.end_run(run, verdict, None)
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

    /// Ends a run. `retry_after` is the `Retry-After` of its last response.
    pub(super) fn end_run(&self, mut run: Run, verdict: Verdict, retry_after: Option<Duration>) -> Finished {
        // First comes what has to be done before the key can run again. The rate limiter is user code, so this
        // precedes the lock of `state`.
        if let Verdict::Panicked(text) = &verdict {
            let resource = self.resource.clone();
            self.panics.record(PanicSite { resource, key: Some(run.key().clone()), handler: None }, text);
        }
        let backoff = Backoff { retry_after, keeps_requested_delay: self.is_for_kube };
        let now = self.clock.now();
        backoff.apply(&mut run, &verdict, |key, failures| self.retry_delay(now, key, failures));
        let trigger = Trigger::of(&run);
        // A follow-up leaves what the last reconcile has read, written and used.
        let is_reconcile = trigger != Trigger::FollowUp;
        let operator = self.shared.operator.upgrade();
        if is_reconcile && let Some(operator) = &operator {
            operator.finish_requests(run.key(), &verdict);
        }

        // From here on, another worker can run the key.
        let RunEnd { mut finished, status_loop, wakes_workers, has_stopped } =
            self.state.lock().run_ended(now, run, verdict);
        if wakes_workers {
            self.signal.notify();
        }
        if has_stopped {
            self.watchdog.notify();
        }

        if let Some(operator) = operator {
            operator.finished(&finished, trigger.number(), is_reconcile);
            if let Some(fleet) = &operator.fleet {
                self.fill_rollout_slots(fleet);
            }
        }

        if let Some(status_loop) = status_loop {
            self.warn_of_loop(&finished.key, &status_loop);
        }
        finished.controller = Arc::clone(&self.name);
        self.report_finished(&finished);
        finished
    }

    fn report_finished(&self, finished: &Finished) {
        // The loss of the Lease fails every running reconcile, and has one warning of its own.
        if matches!(finished.verdict, Verdict::Retry(_)) && self.shared.is_held_by_manager() {
            notify_observer_without_warning(self.observer.as_ref(), &Observed::Reconcile(finished));
        } else {
            self.observe(&Observed::Reconcile(finished));
        }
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

    /// Asks the user's rate limiter for the delay after a failure. `None` if it panics.
    ///
    /// A controller by key backs off further with every failure, as in client-go. But the events of children can run a
    /// failing parent again before its retry is due, and such failures should not count. The operator's memory of the
    /// parent knows when the retry is due. A key without an object has no such memory, so all of its failures count.
    fn retry_delay(&self, now: Time, key: &Key, failures: u32) -> Option<Duration> {
        let backoff = |failures| guard::call(|| self.limiter.backoff(key, failures)).ok();
        match self.shared.operator.upgrade().filter(|state| state.rules.has_reconciler) {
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
        self.stopping.store(true, Ordering::Release);
        let released = self.state.lock().stop();

        // Each of these drops may run user code, so no lock is held. The first may have the last handle of a cache, and
        // removing a handler drops its pending objects.
        drop_catching_panic(released);
        let registrations = self.sources.lock().registrations();
        registrations.iter().for_each(Registration::remove);
        let added = std::mem::take(&mut self.sources.lock().added);
        drop(added);

        self.signal.notify();
        self.watchdog.notify();
    }

    /// Stops, cancels the running reconciles, and refuses their further writes.
    pub fn abort(&self) {
        self.shared.abort();
        self.stop();
    }

    /// True once the controller was asked to stop. [`watch_signal`](Self::watch_signal) is notified then.
    pub fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// True once the controller was stopped and its last reconcile has ended.
    pub fn is_stopped(&self) -> bool {
        self.state.lock().dispatcher.is_stopped()
    }

    /// What the controller has done so far.
    pub fn counts(&self) -> Counts {
        self.state.lock().dispatcher.counts()
    }

    /// True if the controller has started and no key is running or ready to run; delayed keys may exist. It has started once
    /// all sources have synced and enqueued the keys of their initial state. After a stop, true if no key is running.
    pub fn is_idle(&self) -> bool {
        let state = self.state.lock();
        state.dispatcher.is_idle() && (self.is_stopping() || !state.awaits_writes())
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

    fn keep_priority(&self, key: &Key) {
        if let Some(concurrency) = &mut self.state.lock().concurrency {
            concurrency.keep_priority(key);
        }
    }

    fn status_changed(&self, key: &Key, change: StatusChange) {
        self.state.lock().echoes.status_changed(key, change);
    }

    fn enqueue_after(&self, key: Key, delay: Duration) {
        self.schedule(|state, now| enqueue_after(&mut state.dispatcher, now, key, delay));
    }

    fn follow_up_after(&self, key: Key, delay: Duration) {
        self.schedule(|state, now| follow_up_after(&mut state.dispatcher, now, key, delay));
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

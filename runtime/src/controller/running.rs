//! [`ControllerCore`]: hands keys to workers and records the results.

use super::caches::SourceCaches;
use super::declarative::Declarative;
use super::failures::Failures;
use super::own_writes::ExpectedWrite;
use super::plan::PlanProgress;
use super::scope::ControllerScope;
use super::source::Selection;
use super::startup::{Ended, Gate, Look};
use super::watchdog::SLOW_RECONCILE;
use crate::api::plan_log::PlanLog;
use crate::clock::Clock;
use crate::factory::Stoppable;
use crate::factory::registry::InformerRegistry;
use crate::guard::{self, Quiet, drop_quietly};
use crate::handler::Registration;
use crate::informer::AnyCache;
use crate::informer::namespaces::NamespaceGuard;
use crate::observe::panics::{PanicLog, PanicSite};
use crate::observe::{Observed, Observer, tell};
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Lives, Mutex, OnceLock, Signal, Weak};
use crate::workqueue::RateLimiter;
use informer_core::__private::{Admission, Conditions, EarlyRuns, HoldReason, KeyEvent, enqueue_after};
use informer_core::Key;
use informer_core::controller::{Controller, Counts, Finished, Run, Verdict};
use informer_core::queue::{Limiter, Priority};
use informer_core::selector::Shard;
use informer_core::store::BadItem;
use informer_core::time::{Duration, Time};
use std::any::Any;
use std::time::Instant;

/// The trigger of a retry or requeue.
pub(super) const TIMER: u16 = 0;
/// The trigger of a key that the program enqueued.
const EXTERNAL: u16 = 1;
/// The trigger of the primary informer. The other sources follow in order.
pub(super) const PRIMARY: u16 = 2;
/// The trigger of every source that was added to the running controller.
pub(super) const ADDED: u16 = u16::MAX;

/// A running controller, without its workers.
pub struct ControllerCore {
    pub(super) state: Mutex<State>,
    /// What it reconciles has no namespace.
    pub(super) cluster_scoped: bool,
    pub(crate) shard: Option<Shard>,
    pub(super) signal: Arc<Signal>,
    pub(super) clock: Clock,
    pub(super) observer: Option<Observer>,
    /// The primary resource, as in `deployments.apps`.
    pub(super) resource: String,
    pub(super) panics: Arc<PanicLog>,
    pub(super) name: Arc<str>,
    pub(super) source_names: Vec<String>,
    pub(super) selection: Selection,
    pub(super) debounces: bool,
    /// The adapter's factory and the wait group of the workers, from which a context makes a `RunningController`.
    pub(super) adapter: OnceLock<(Weak<dyn Any + Send + Sync>, Arc<Lives>)>,
    pub(super) limiter: Quiet<RateLimiter<Key>>,
    /// As in kube-runtime, the backoff does not apply to a `Verdict::RetryAfter`, and `owns` follows every owner.
    pub(super) is_for_kube: bool,
    pub(super) scope: Arc<ControllerScope>,
    /// The factory's caches have caught up since the Lease was acquired.
    pub(super) fresh: Arc<AtomicBool>,
    pub(super) gate: Mutex<Gate>,
    /// It was asked to stop, or a source has ended.
    pub(super) ending: AtomicBool,
    /// Of its factory.
    pub(super) registry: Weak<InformerRegistry>,
    pub(super) lives: Arc<Lives>,
    pub(super) workers: usize,
    pub(super) deadline: Option<Duration>,
    /// Told when the controller ends.
    pub(super) watch: Signal,
    pub(super) has_children: bool,
    pub(super) supports_plan: bool,
    /// Set if its manager makes a plan.
    pub(super) plan: Arc<OnceLock<Arc<PlanLog>>>,
    pub(super) plan_progress: Mutex<PlanProgress>,
}

pub(super) struct State {
    pub(super) machine: Controller,
    pub(super) admission: Admission<ExpectedWrite>,
    /// Read under this lock, so that no release of a held key is missed.
    pub(super) caches: SourceCaches,
    /// It keeps caches alive, so it is dropped when the last reconcile after a stop has ended.
    declarative: Option<Arc<Declarative>>,
    pub(super) failing: Failures,
    pub(super) early_runs: EarlyRuns,
    pub(super) running: Vec<Running>,
    pub(super) started: bool,
    /// The workers that were added to the permanent ones.
    pub(super) extra_workers: usize,
    /// A worker was sent to wait, and the signal has not been notified for it.
    parked: bool,
}

/// A reconcile in progress.
pub(super) struct Running {
    pub(super) key: Key,
    pub(super) since: Time,
    /// When to report it as slow.
    pub(super) report_at: Time,
    _namespaces: Vec<NamespaceGuard>,
}

/// Something to pass to the observer after the lock is released.
enum Report {
    Undecodable(BadItem),
    WritesTimedOut(Key),
    Unwatched { source: String, key: Key },
}

impl State {
    pub(super) fn new(
        machine: Controller,
        admission: Admission<ExpectedWrite>,
        caches: SourceCaches,
        declarative: Option<Arc<Declarative>>,
    ) -> Self {
        let (failing, early_runs, running) = Default::default();
        State {
            machine,
            admission,
            caches,
            declarative,
            failing,
            early_runs,
            running,
            started: false,
            extra_workers: 0,
            parked: false,
        }
    }

    fn next(&mut self, now: Time, conditions: Conditions, reports: &mut Vec<Report>) -> Option<Run> {
        let State { machine, admission, caches, .. } = self;
        let namespaces_changed = caches.report_changes(admission);
        let run = admission.next(now, machine, conditions, caches);
        let _namespaces = std::mem::take(&mut caches.guards);
        if let Some(run) = &run {
            self.early_runs.run_started(run.key());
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
                KeyEvent::Dropped(_) => self.failing.forget(&key),
                KeyEvent::WritesTimedOut => reports.push(Report::WritesTimedOut(key)),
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

    pub(super) fn awaits_writes(&self) -> bool {
        self.admission.held(HoldReason::OwnWrites).len() > 0
    }
}

/// What a worker is to do.
pub enum Work {
    /// Reconcile, then report with [`ControllerCore::finished`].
    Run(Run),
    /// Wait past this generation of the signal, or until the instant.
    Wait(u64, Option<Instant>),
    /// End.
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
            source => &self.source_names[usize::from(source - PRIMARY)],
        }
    }

    pub(super) fn observe(&self, observed: &Observed<'_>) {
        tell(self.observer.as_ref(), observed);
    }

    /// Enqueues a key from outside.
    pub fn enqueue(&self, key: Key) {
        self.enqueue_from([key], Priority::Normal, EXTERNAL);
    }

    /// Runs `key` after `delay` at the latest, whatever its current reconcile returns.
    pub(super) fn enqueue_after(&self, key: Key, delay: Duration) {
        let now = self.clock.now();
        self.update(|state| {
            enqueue_after(&mut state.machine, now, key, delay);
            true
        });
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
        let now = self.clock.now();
        self.update(|state| {
            let timer = |state: &State| state.machine.queue().next_deadline().map(|deadline| deadline.at);
            let before = self.debounces.then(|| timer(state));
            for key in keys {
                // With a namespace, a cluster-scoped object would have two keys and could be reconciled twice at once.
                let key =
                    if self.cluster_scoped && !key.namespace().is_empty() { Key::new("", key.name()) } else { key };
                // Admission would drop the keys of other shards too, but only after they have filled the queue.
                if self.shard.and_then(|shard| shard.contains(key.namespace(), key.name(), None)) != Some(false) {
                    state.machine.enqueue_event(now, key, priority, trigger);
                }
            }
            !state.machine.queue().is_empty() || before.is_some_and(|before| before != timer(state))
        });
    }

    /// Enqueues a key if it was held because its object did not decode.
    pub(super) fn release(&self, key: &Key) {
        self.update(|State { admission, machine, .. }| {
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

    pub(super) fn conditions(&self, state: &State, leading: bool) -> Conditions {
        let fresh = self.fresh.load(Ordering::SeqCst) && !state.caches.has_skipped_source();
        Conditions { synced: state.started, leading, fresh }
    }

    /// Changes the state, and wakes the waiting workers if `change` returns true.
    pub(super) fn update(&self, change: impl FnOnce(&mut State) -> bool) {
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
        let look_again = self.look_at_sources(now, Gate::look);
        let leading = !self.scope.is_cancelled();
        let (mut work, mut reports) = (Work::Stop, Vec::new());
        self.update(|state| {
            if state.machine.is_stopped() {
                return false;
            }
            let conditions = self.conditions(state, leading);
            if let Some(run) = state.next(now, conditions, &mut reports) {
                work = Work::Run(run);
                // This worker is busy now, so another one takes over released keys and the timeout of held ones.
                return !state.machine.queue().is_empty() || state.awaits_writes();
            }
            let timers = match conditions.hold_reason() {
                Some(_) => [None; 2],
                None => [state.machine.next_deadline().map(|deadline| deadline.at), state.admission.deadline()],
            };
            state.parked = true;
            work =
                Work::Wait(seen, timers.into_iter().flatten().chain(look_again).min().and_then(|at| self.clock.at(at)));
            false
        });
        for report in &reports {
            self.observe(&match report {
                Report::Undecodable(object) => Observed::ReconcileSkipped { controller: &self.name, object },
                Report::Unwatched { source, key } => {
                    Observed::NamespaceNotWatched { controller: &self.name, source, namespace: key.namespace() }
                }
                Report::WritesTimedOut(key) => Observed::OwnWritesTimedOut { controller: &self.name, key },
            });
        }
        work
    }

    /// For an adapter whose workers wait until the factory is started, which may never be: looks at the sources in their
    /// place, and tells what the controller waits for. To be called again past this generation of the [signal](Self::signal),
    /// or at the instant; no more if it is `None`, for the factory was started, or that was told.
    pub fn before_start(&self) -> Option<(u64, Instant)> {
        // Under a life: a stop waits for an observer that is being told, and for nobody who waits to look again.
        let _life = self.lives.enter();
        let seen = self.signal.generation();
        let again = self.look_at_sources(self.clock.now(), Gate::look_before_start)?;
        Some((seen, self.clock.at(again)?))
    }

    /// Opens the controller when its sources are ready, and ends it when one of them has ended. When to look again if nothing
    /// happens.
    fn look_at_sources(&self, now: Time, look: impl FnOnce(&mut Gate, Time) -> Look) -> Option<Time> {
        if self.ending.load(Ordering::Acquire) {
            return None;
        }
        let look = look(&mut self.gate.lock(), now);
        match look {
            Look::Nothing(again) => return again,
            Look::Opens => {
                self.state.lock().started = true;
                self.signal.notify();
            }
            Look::Waits(sources) => {
                let controller = &self.name;
                self.observe(&Observed::ControllerWaits { controller, sources: &sources });
            }
            Look::Late(source) => {
                self.observe(&Observed::Ignored(&format!(
                    "controller {} runs without an added source: {source}",
                    self.name
                )));
                return Some(now);
            }
            Look::Ended(source) => self.lose(&source),
        }
        None
    }

    /// Ends the controller with its source, once, and tells why unless it was to end anyway: a stop of it or of its factory
    /// ends the sources, too, and is seen before they are seen to have ended.
    fn lose(&self, source: &Ended) {
        if self.ending.swap(true, Ordering::AcqRel) {
            return;
        }
        let was_to_end = self.registry.upgrade().is_none_or(|registry| registry.is_stopping());
        self.stop();
        if !was_to_end {
            let (controller, source, died) = (&*self.name, &*source.subject, source.died);
            self.observe(&Observed::ControllerStopped { controller, source, died });
        }
    }

    /// Takes the outcome of a run and tells the observer.
    pub fn finished(&self, run: Run, verdict: Verdict) -> Finished {
        self.end(run, verdict, None)
    }

    /// A run is at its [deadline](Self::until), and what ran for it was dropped before this is called: its key may run
    /// again. Tells the observer.
    ///
    /// # Panics
    ///
    /// If the run has no deadline.
    pub fn cut_short(&self, run: Run) -> Finished {
        self.finished(run, self.timed_out())
    }

    pub(super) fn timed_out(&self) -> Verdict {
        Verdict::CutShort(self.deadline.expect("only a controller with a deadline cuts its runs short"))
    }

    pub(super) fn end(&self, mut run: Run, verdict: Verdict, retry_after: Option<Duration>) -> Finished {
        if let Verdict::Panicked(text) = &verdict {
            let resource = self.resource.clone();
            self.panics.record(PanicSite { resource, key: Some(run.key().clone()), handler: None }, text);
        }
        if !matches!(verdict, Verdict::Done | Verdict::RequeueAfter(_) | Verdict::GiveUp(_)) {
            let failures = run.attempt() - 1;
            let is_exact = self.is_for_kube && matches!(verdict, Verdict::RetryAfter(..));
            let backoff =
                guard::call(|| if is_exact { Duration::ZERO } else { self.limiter.backoff(run.key(), failures) });
            run.delay_retry(backoff.unwrap_or_else(|_| Limiter::default().backoff(failures)));
            run.delay_retry(retry_after.unwrap_or_default().min(Limiter::CAP));
        }
        let (now, trigger) = (self.clock.now(), run.source());
        let declarative = self.scope.declarative.upgrade().inspect(|state| state.finish_reads(run.key(), &verdict));
        let mut state = self.state.lock();
        if let Some(position) = state.running.iter().position(|running| running.key == *run.key()) {
            state.running.remove(position);
        }
        let mut finished = state.machine.finished(now, run, verdict);
        state.failing.record(&finished, trigger);
        let stopped = state.machine.is_stopped();
        state.declarative.take_if(|_| stopped);
        let has_work = finished.due.is_some() || !state.machine.queue().is_empty();
        let wake = stopped || (has_work && std::mem::take(&mut state.parked));
        drop(state);
        if wake {
            self.signal.notify();
        }
        if stopped {
            self.watch.notify();
        }
        if let Some(declarative) = declarative {
            declarative.finished(&finished, trigger);
            if let Some(staging) = &declarative.staging {
                staging.wake(self);
            }
        }
        finished.controller = Arc::clone(&self.name);
        self.observe(&Observed::Reconcile(&finished));
        finished
    }

    /// When a run is to be cut short, where that can be done.
    pub fn until(&self, run: &Run) -> Option<Instant> {
        run.deadline().and_then(|deadline| self.clock.at(deadline))
    }

    /// No new run starts; those that run complete.
    pub fn stop(&self) {
        self.ending.store(true, Ordering::Release);
        let mut state = self.state.lock();
        state.machine.stop();
        let caches = std::mem::take(&mut state.caches.all);
        let declarative = if state.machine.is_stopped() { state.declarative.take() } else { None };
        drop(state);
        drop_quietly((caches, declarative)); // may have the last handle of a cache
        // A removal drops what waits, which may be code of the user's: under no lock.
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

    /// True once it was stopped and nothing runs: a worker would find nothing to do any more.
    pub fn is_stopped(&self) -> bool {
        self.state.lock().machine.is_stopped()
    }

    /// What the controller has done so far.
    pub fn counts(&self) -> Counts {
        self.state.lock().machine.counts()
    }

    /// True once the controller has begun and nothing runs and nothing waits to run now; keys may wait for their time. It has
    /// begun when all informers that feed it are synced and what they had then has called for its keys. After a stop: true
    /// if nothing runs.
    pub fn is_idle(&self) -> bool {
        let state = self.state.lock();
        state.machine.is_idle() && (self.is_stopping() || !state.awaits_writes())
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

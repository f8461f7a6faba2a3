//! [`ControllerCore`]: hands keys to workers and records the results.

use super::failures::Failures;
use super::holds::{Holds, Report};
use super::namespaces::NamespaceHolds;
use super::scope::{Cancellation, Effects};
use super::startup::{Ended, Gate, Look};
use crate::clock::Clock;
use crate::factory::Stoppable;
use crate::factory::registry::InformerRegistry;
use crate::guard::{self, Quiet, drop_quietly};
use crate::handler::Registration;
use crate::observe::{Observed, Observer, tell};
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Lives, Mutex, Signal, Weak, deadline};
use crate::workqueue::RateLimiter;
use informer_core::Key;
use informer_core::controller::{Controller, Counts, Finished, Overdue, Run, Verdict};
use informer_core::queue::{Limiter, Priority};
use informer_core::selector::Shard;
use informer_core::time::{Duration, Time};
use std::time::Instant;

/// Whoever tells of overdue runs does not look more often than this if none is under way: nothing that a person reads is
/// worth more.
const LEAST_LOOK: Duration = Duration::from_millis(100);

/// The trigger of a retry or requeue.
pub(super) const TIMER: u16 = 0;
/// The trigger of a key that the program enqueued.
const EXTERNAL: u16 = 1;
/// The trigger of the primary informer. The other sources follow in order.
pub(super) const PRIMARY: u16 = 2;

/// A running controller, without its workers.
pub struct ControllerCore {
    pub(super) state: Mutex<State>,
    /// What it reconciles has no namespace.
    pub(super) cluster_scoped: bool,
    pub(crate) shard: Option<Shard>,
    pub(super) signal: Arc<Signal>,
    pub(super) clock: Clock,
    pub(super) observer: Option<Observer>,
    pub(super) name: Arc<str>,
    pub(super) source_names: Vec<String>,
    pub(super) limiter: Quiet<RateLimiter<Key>>,
    pub(super) cancellation: Arc<Cancellation>,
    pub(super) own_writes_timeout: Option<Duration>,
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
}

pub(super) struct State {
    pub(super) machine: Controller,
    pub(super) holds: Holds,
    /// Unlike `holds`, it outlasts a stop, because running reconciles still need their namespaces.
    pub(super) namespaces: NamespaceHolds,
    pub(super) failing: Failures,
    pub(super) running_since: Vec<Time>,
    pub(super) started: bool,
    /// A worker was sent to wait, and the signal has not been notified for it.
    parked: bool,
}

impl State {
    pub(super) fn new(machine: Controller, holds: Holds, namespaces: NamespaceHolds) -> Self {
        State {
            machine,
            holds,
            namespaces,
            failing: Failures::default(),
            running_since: Vec::new(),
            started: false,
            parked: false,
        }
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
    /// How many workers to run.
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

    pub(super) fn enqueue_from(&self, keys: impl IntoIterator<Item = Key>, priority: Priority, trigger: u16) {
        let now = self.clock.now();
        self.update(|state| {
            for key in keys {
                // With a namespace, a cluster-scoped object would have two keys and could be reconciled twice at once.
                let key =
                    if self.cluster_scoped && !key.namespace().is_empty() { Key::new("", key.name()) } else { key };
                // `Holds` would drop the keys of other shards too, but only after they have filled the queue.
                if self.shard.and_then(|shard| shard.contains(key.namespace(), key.name(), None)) != Some(false) {
                    state.machine.enqueue_from(now, key, priority, trigger);
                }
            }
            !state.machine.queue().is_empty()
        });
    }

    /// Enqueues a key if it was held because its object did not decode.
    pub(super) fn release(&self, key: &Key) {
        self.update(|State { holds, machine, .. }| {
            holds
                .release(key)
                .is_some_and(|trigger| machine.enqueue_from(self.clock.now(), key.clone(), Priority::Normal, trigger))
        });
    }

    pub(super) fn cache_changed(&self) {
        if self.own_writes_timeout.is_some() {
            self.update(|state| state.holds.cache_changed());
        }
    }

    /// Changes the state, and wakes the waiting workers if `change` returns true.
    fn update(&self, change: impl FnOnce(&mut State) -> bool) {
        let mut state = self.state.lock();
        if change(&mut state) && std::mem::take(&mut state.parked) {
            drop(state);
            self.signal.notify();
        }
    }

    /// The next thing for a worker to do.
    pub fn next(&self) -> Work {
        let seen = self.signal.generation();
        self.tell_overdue();
        let now = self.clock.now();
        let look_again = self.look_at_sources(now, Gate::look);
        let may_run = !self.cancellation.is_cancelled();
        let (mut work, mut reports) = (Work::Stop, Vec::new());
        self.update(|State { machine, holds, namespaces, failing, running_since, parked, .. }| {
            if machine.is_stopped() {
                return false;
            }
            let mut timers = [None; 2];
            if may_run {
                holds.take_ready(now, |key, trigger| _ = machine.enqueue_from(now, key, Priority::Normal, trigger));
                namespaces.take_ready(|key, trigger| _ = machine.enqueue_from(now, key, Priority::Low, trigger));
                let run = machine
                    .next_if(now, |key, trigger| namespaces.admit(key, trigger, || holds.admit(now, key, trigger)));
                for key in std::mem::take(&mut namespaces.dropped).into_iter().chain(std::mem::take(&mut holds.dropped))
                {
                    machine.forget(&key);
                    failing.forget(&key);
                }
                reports = std::mem::take(&mut holds.reports);
                reports.append(&mut namespaces.reports);
                if let Some(run) = run {
                    running_since.push(run.started());
                    work = Work::Run(run);
                    // This worker is busy now, so another one takes over released keys and the timeout of held ones.
                    return !machine.queue().is_empty() || holds.next_check().is_some();
                }
                timers = [machine.next_deadline().map(|deadline| deadline.at), holds.next_check()];
            }
            *parked = true;
            work =
                Work::Wait(seen, timers.into_iter().flatten().chain(look_again).min().and_then(|at| self.clock.at(at)));
            false
        });
        for report in &reports {
            self.observe(&match report {
                Report::Undecodable(object) => Observed::ReconcileSkipped { controller: &self.name, object },
                Report::Unwatched { source, namespace } => {
                    Observed::NamespaceNotWatched { controller: &self.name, source, namespace }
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
                let mut state = self.state.lock();
                state.machine.open();
                state.started = true;
                drop(state);
                self.signal.notify();
            }
            Look::Waits(sources) => {
                let controller = &self.name;
                self.observe(&Observed::ControllerWaits { controller, sources: &sources });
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
        self.end(run, verdict, Effects::default())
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

    pub(super) fn end(&self, mut run: Run, verdict: Verdict, effects: Effects) -> Finished {
        if !matches!(verdict, Verdict::Done | Verdict::RequeueAfter(_) | Verdict::GiveUp(_)) {
            let failures = run.attempt() - 1;
            let backoff = guard::call(|| self.limiter.backoff(run.key(), failures));
            run.delay_retry(backoff.unwrap_or_else(|_| Limiter::default().backoff(failures)));
            run.delay_retry(effects.retry_after.unwrap_or_default().min(Limiter::CAP));
        }
        let (now, trigger) = (self.clock.now(), run.source());
        let mut state = self.state.lock();
        if let Some(index) = state.running_since.iter().position(|since| *since == run.started()) {
            state.running_since.swap_remove(index);
        }
        if let Some(timeout) = self.own_writes_timeout {
            state.holds.wrote(now, run.key(), effects, timeout);
        }
        state.namespaces.finished(run.key());
        let mut finished = state.machine.finished(now, run, verdict);
        state.failing.record(&finished, trigger);
        let stopped = state.machine.is_stopped();
        let has_work = finished.due.is_some() || !state.machine.queue().is_empty();
        let wake = stopped || (has_work && std::mem::take(&mut state.parked));
        drop(state);
        if wake {
            self.signal.notify();
        }
        if stopped {
            self.watch.notify();
        }
        finished.controller = Arc::clone(&self.name);
        self.observe(&Observed::Reconcile(&finished));
        finished
    }

    /// When a run is to be cut short, where that can be done.
    pub fn until(&self, run: &Run) -> Option<Instant> {
        run.deadline().and_then(|deadline| self.clock.at(deadline))
    }

    /// True if somebody is to [watch](Self::watch) over the deadline beside the workers, which may all be taken.
    pub fn has_deadline(&self) -> bool {
        self.deadline.is_some()
    }

    /// Tells of the runs that are overdue. To be called again past this generation of
    /// [`watch_signal`](Self::watch_signal), or at the instant; no more if it is `None`, for the controller has ended.
    pub fn watch(&self) -> Option<(u64, Instant)> {
        let seen = self.watch.generation();
        self.tell_overdue();
        let machine = &self.state.lock().machine;
        if machine.is_stopped() {
            return None;
        }
        // What starts after this look has all of the deadline before it: no start has to wake whoever looks.
        let within = self.deadline.unwrap_or(Duration::MAX).max(LEAST_LOOK);
        let due = machine.overdue_deadline().and_then(|deadline| self.clock.instant(deadline));
        let next = deadline(self.clock.instant_now(), within);
        Some((seen, due.map_or(next, |due| due.min(next))))
    }

    /// What to wait on between two calls of [`watch`](Self::watch).
    pub fn watch_signal(&self) -> &Signal {
        &self.watch
    }

    fn tell_overdue(&self) {
        if self.deadline.is_none() {
            return;
        }
        // Ends: each run is told once, and none starts meanwhile that is overdue already.
        loop {
            let Some(overdue) = self.state.lock().machine.overdue(self.clock.now()) else { return };
            self.observe(&Observed::Overdue(&overdue));
        }
    }

    /// The runs that are over their deadline and go on, the oldest first.
    pub fn stuck(&self) -> Vec<Overdue> {
        self.state.lock().machine.stuck(self.clock.now()).collect()
    }

    /// No new run starts; those that run complete.
    pub fn stop(&self) {
        self.ending.store(true, Ordering::Release);
        let mut state = self.state.lock();
        state.machine.stop();
        let holds = std::mem::take(&mut state.holds);
        drop(state);
        drop_quietly(holds); // may have the last handle of a cache
        // A removal drops what waits, which may be code of the user's: under no lock.
        let sources = self.gate.lock().registrations();
        sources.iter().for_each(Registration::remove);
        self.signal.notify();
        self.watch.notify();
    }

    /// Stops, cancels the running reconciles, and refuses their further writes.
    pub fn abort(&self) {
        self.cancellation.abort();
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
        state.machine.is_idle() && state.holds.awaiting_writes().next().is_none()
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

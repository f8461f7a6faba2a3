//! [`ControllerCore`]: hands keys to workers and records the results.

use super::context::Context;
use super::startup::{Ended, Gate, Look};
use crate::clock::Clock;
use crate::factory::Stoppable;
use crate::factory::registry::InformerRegistry;
use crate::handler::Registration;
use crate::informer::InformerHandle;
use crate::observe::{Observed, Observer, tell};
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Lives, Mutex, Signal, Weak, deadline};
use informer_core::Key;
use informer_core::controller::{Controller, Counts, Finished, Overdue, Run, Verdict};
use informer_core::time::{Duration, Time};
use std::time::Instant;

/// Whoever tells of overdue runs does not look more often than this if none is under way: nothing that a person reads is
/// worth more.
const LEAST_LOOK: Duration = Duration::from_millis(100);

/// A running controller, without its workers.
pub struct ControllerCore {
    pub(super) machine: Mutex<Controller>,
    /// What it reconciles has no namespace.
    pub(super) cluster_scoped: bool,
    pub(super) signal: Arc<Signal>,
    pub(super) clock: Clock,
    pub(super) observer: Option<Observer>,
    /// What it reconciles.
    pub(super) name: String,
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

    /// Calls for a key. Of a cluster-scoped object the name alone counts: with a namespace beside it, it would be another
    /// key, and two reconciles of one object would run at a time.
    pub fn enqueue(&self, key: Key) {
        let is_other = self.cluster_scoped && !key.namespace().is_empty();
        let key = if is_other { Key::new("", key.name()) } else { key };
        let added = self.machine.lock().enqueue(self.clock.now(), key);
        if added {
            self.signal.notify();
        }
    }

    /// The next thing for a worker.
    pub fn next(&self) -> Work {
        let seen = self.signal.generation();
        self.tell_overdue();
        let look_again = self.look_at_sources(Gate::look);
        let mut machine = self.machine.lock();
        if machine.is_stopped() {
            return Work::Stop;
        }
        match machine.next(self.clock.now()) {
            Some(run) => Work::Run(run),
            None => {
                let next =
                    [machine.next_deadline().map(|deadline| deadline.at), look_again].into_iter().flatten().min();
                Work::Wait(seen, next.and_then(|at| self.clock.at(at)))
            }
        }
    }

    /// For an adapter whose workers wait until the factory is started, which may never be: looks at the sources in their
    /// place, and tells what the controller waits for. To be called again past this generation of the [signal](Self::signal),
    /// or at the instant; no more if it is `None`, for the factory was started, or that was told.
    pub fn before_start(&self) -> Option<(u64, Instant)> {
        // Under a life: a stop waits for an observer that is being told, and for nobody who waits to look again.
        let _life = self.lives.enter();
        let seen = self.signal.generation();
        let again = self.look_at_sources(Gate::look_before_start)?;
        Some((seen, self.clock.at(again)?))
    }

    /// Opens the controller when its sources are ready, and ends it when one of them has ended. When to look again if nothing
    /// happens.
    fn look_at_sources(&self, look: impl FnOnce(&mut Gate, Time) -> Look) -> Option<Time> {
        if self.ending.load(Ordering::Acquire) {
            return None;
        }
        let look = look(&mut self.gate.lock(), self.clock.now());
        match look {
            Look::Nothing(again) => return again,
            Look::Opens => {
                self.machine.lock().open();
                self.signal.notify();
            }
            Look::Waits(sources) => {
                let controller = &self.name;
                tell(self.observer.as_ref(), &Observed::ControllerWaits { controller, sources: &sources });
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
            tell(self.observer.as_ref(), &Observed::ControllerStopped { controller, source, died });
        }
    }

    /// Takes the outcome of a run and tells the observer.
    pub fn finished(&self, run: Run, verdict: Verdict) -> Finished {
        self.end(|machine| machine.finished(self.clock.now(), run, verdict))
    }

    /// A run is at its [deadline](Self::until), and what ran for it was dropped before this is called: its key may run
    /// again. Tells the observer.
    ///
    /// # Panics
    ///
    /// If the run has no deadline.
    pub fn cut_short(&self, run: Run) -> Finished {
        self.end(|machine| machine.cut_short(self.clock.now(), run))
    }

    fn end(&self, end: impl FnOnce(&mut Controller) -> Finished) -> Finished {
        let mut machine = self.machine.lock();
        let finished = end(&mut machine);
        let stopped = machine.is_stopped();
        drop(machine);
        self.signal.notify();
        if stopped {
            self.watch.notify();
        }
        tell(self.observer.as_ref(), &Observed::Reconcile(&finished));
        finished
    }

    /// When a run is to be cut short, where that can be done.
    pub fn until(&self, run: &Run) -> Option<Instant> {
        run.deadline().and_then(|deadline| self.clock.at(deadline))
    }

    /// What the reconciler of the objects of `informer` is given for a run.
    pub fn context<T: Send + Sync + 'static>(&self, informer: &InformerHandle<T>, run: &Run) -> Context<T> {
        Context { lister: informer.lister(), attempt: run.attempt(), deadline: self.until(run) }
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
        let machine = self.machine.lock();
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
            let Some(overdue) = self.machine.lock().overdue(self.clock.now()) else { return };
            tell(self.observer.as_ref(), &Observed::Overdue(&overdue));
        }
    }

    /// The runs that are over their deadline and go on, the oldest first.
    pub fn stuck(&self) -> Vec<Overdue> {
        self.machine.lock().stuck(self.clock.now()).collect()
    }

    /// No new run starts; those that run complete.
    pub fn stop(&self) {
        self.ending.store(true, Ordering::Release);
        self.machine.lock().stop();
        // A removal drops what waits, which may be code of the user's: under no lock.
        let sources = self.gate.lock().registrations();
        sources.iter().for_each(Registration::remove);
        self.signal.notify();
        self.watch.notify();
    }

    /// True once it was stopped and nothing runs: a worker would find nothing to do any more.
    pub fn is_stopped(&self) -> bool {
        self.machine.lock().is_stopped()
    }

    /// What the controller has done so far.
    pub fn counts(&self) -> Counts {
        self.machine.lock().counts()
    }

    /// True once the controller has begun and nothing runs and nothing waits to run now; keys may wait for their time. It has
    /// begun when all informers that feed it are synced and what they had then has called for its keys. After a stop: true
    /// if nothing runs.
    pub fn is_idle(&self) -> bool {
        self.machine.lock().is_idle()
    }
}

impl Stoppable for ControllerCore {
    fn stop(&self) {
        ControllerCore::stop(self);
    }
}

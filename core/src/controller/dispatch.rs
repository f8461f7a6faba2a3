//! [`Controller`]: hands keys to workers and schedules retries.
//!
//! ```text
//!          open            drain
//!   Gated ──────► Running ───────► Draining
//!     │              │ stop           │ stop
//!     │ stop, drain  ▼                │
//!     └──────────► Stopping ◄─────────┘
//! ```
//!
//! While `Running`, each free worker gets a ready key. While `Draining`, queued keys still run but none are added.
//! While `Stopping`, no run starts. In the last two, [`is_stopped`](Controller::is_stopped) is true once no work
//! remains.
//!
//! It makes the decisions of a client-go controller's `processNextWorkItem`: `next` is the queue's `Get`, and
//! `finished` is `Forget` or `AddRateLimited`, and then `Done`.
//!
//! The machine runs nothing itself. The driver calls [`next`](Controller::next) until it returns `None`, runs the
//! reconciles, reports each with [`finished`](Controller::finished), and calls again at
//! [`next_deadline`](Controller::next_deadline). The [module documentation](super) has a complete example.
//!
//! # How a key gets into the queue
//!
//! | Cause | Call | The key is ready | Priority |
//! |---|---|---|---|
//! | An event | [`enqueue`](Controller::enqueue), `enqueue_event` | After the debounce | Normal |
//! | A list or a resync | `enqueue_event` | At once | Low: it joins the *backlog* |
//! | A retry or a requeue | [`finished`](Controller::finished), [`enqueue_after`] | After a delay | Normal, unless [demoted](Controller::demote) |
//! | A *follow-up*: a run for the library's own work | [`follow_up_after`] | After a delay | Normal |
//!
//! The queue has one timer for each key. The debounce, the retry and the requeue share it, and the earliest wins.
//!
//! A key's *trigger* is a number that says what has queued it: 0 if nothing is named, as in a retry, [`FOLLOW_UP_SOURCE`] for a
//! follow-up, and otherwise the driver's number for a source. A follow-up's run skips the reconciler, and the other
//! triggers only label logs and metrics. The queue stores a trigger as an [`Origin`].
//!
//! # Deadlines
//!
//! If reconciles have a deadline, the driver cancels a run at its [`Run::deadline`] and reports that with
//! [`cut_short`](Controller::cut_short). [`overdue`](Controller::overdue) returns the runs that it could not cancel:
//!
//! ```
//! use informer_core::Key;
//! use informer_core::controller::{Controller, ControllerConfig, Verdict};
//! use informer_core::time::{Duration, Time};
//!
//! let mut controller = Controller::new(ControllerConfig::new(1).reconcile_deadline(Duration::from_secs(30)));
//! controller.open();
//! controller.enqueue(Time::ZERO, Key::new("web", "a"));
//! let run = controller.next(Time::ZERO).unwrap();
//!
//! let deadline = controller.next_deadline().unwrap().at;
//! assert_eq!((run.deadline(), deadline), (Some(deadline), Time::from_millis(30_000)));
//! assert_eq!(controller.overdue(deadline).unwrap().key, *run.key());
//! assert!(controller.overdue(deadline).is_none(), "each run is reported once");
//! assert_eq!(controller.stuck(deadline).count(), 1);
//!
//! controller.enqueue(deadline, Key::new("web", "a"));
//! assert!(controller.next(deadline).is_none(), "a key never runs twice concurrently");
//! controller.finished(deadline, run, Verdict::Done);
//! assert!(controller.next(deadline).is_some());
//! ```

use super::config::ControllerConfig;
use super::finished::{Counts, Finished};
use super::outcome::Verdict;
use super::overdue::{CANCELLATION_GRACE, Overdue, RunTracker};
use crate::object::Key;
use crate::queue::{KeyState, Origin, Place, Priority, QueueConfig, Ticket, WorkQueue};
use crate::time::{Clock, Deadline, Duration, Time};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;

/// One reconcile in progress. Pass it to [`Controller::finished`] whatever happens, even after a panic. Otherwise its
/// key never runs again and its worker is never freed.
#[derive(Debug)]
#[must_use = "report it with `Controller::finished`, or its key never runs again"]
pub struct Run {
    key: Key,
    attempt: u32,
    ticket: Ticket,
    tracker_id: u64,
    /// The priority with which the key has waited.
    pub(crate) priority: Priority,
    deadline: Option<Time>,
    trigger: Origin,
    queued_at: Time,
    started: Time,
    min_retry_delay: Duration,
}

impl Run {
    /// The trigger that has queued the key, as given to [`Controller::enqueue_from`]; 0 if none was given, as in a retry.
    #[doc(hidden)]
    pub fn source(&self) -> u16 {
        self.trigger.number()
    }

    /// When the key became ready.
    #[doc(hidden)]
    pub fn queued_at(&self) -> Time {
        self.queued_at
    }

    /// When the run was handed out.
    pub fn started(&self) -> Time {
        self.started
    }

    /// If this run fails, retries it no sooner than after `delay`.
    #[doc(hidden)]
    pub fn delay_retry(&mut self, delay: Duration) {
        self.min_retry_delay = self.min_retry_delay.max(delay);
    }

    /// The key to reconcile.
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// 1 if the last run of this key did not fail, else one more than the number of failures in a row.
    pub fn attempt(&self) -> u32 {
        self.attempt
    }

    /// When to cancel this run and call [`Controller::cut_short`], if the controller has a deadline.
    pub fn deadline(&self) -> Option<Time> {
        self.deadline
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DispatchPhase {
    /// A cache has not synced, so a reconcile could miss objects that exist.
    Gated,
    Running,
    /// Queued keys still run, but none are added.
    Draining,
    /// No further run starts.
    Stopping,
}

/// Decides which key runs when; see the [module](super).
#[derive(Debug)]
pub struct Controller {
    clock: Clock,
    queue: WorkQueue<Key>,
    workers: usize,
    phase: DispatchPhase,
    counts: Counts,
    /// The deadlines of the running reconciles.
    tracker: RunTracker,
    debounce: Duration,
    /// The keys that wait for the debounce, with the trigger of their first event. The queue's timers have none.
    debounced: BTreeMap<Key, Origin>,
    /// Used only for its timers, so that a follow-up does not displace the key's later retry or requeue.
    follow_ups: WorkQueue<Key>,
}

impl Controller {
    /// Creates a controller, which starts no run before [`open`](Self::open).
    pub fn new(config: ControllerConfig) -> Self {
        let grace = if config.cuts_short { CANCELLATION_GRACE } else { Duration::ZERO };
        Controller {
            tracker: RunTracker::new(config.reconcile_deadline, grace),
            clock: Clock::default(),
            queue: WorkQueue::new(config.queue),
            workers: config.workers.max(1),
            phase: DispatchPhase::Gated,
            counts: Counts::default(),
            debounce: config.debounce,
            debounced: BTreeMap::new(),
            follow_ups: WorkQueue::new(QueueConfig::new(0)),
        }
    }

    /// Allows runs to start. Call it when all caches that reconciles read have synced, including secondary ones. It has
    /// no effect after [`stop`](Self::stop) or [`drain`](Self::drain).
    pub fn open(&mut self) {
        if self.phase == DispatchPhase::Gated {
            self.phase = DispatchPhase::Running;
        }
    }

    /// Enqueues a key because of an event. It runs after the [debounce](ControllerConfig::debounce) and after the keys
    /// queued before it, as soon as a worker is free. Neither the rate limiter nor a pending retry delays it.
    ///
    /// Returns false, and changes nothing, if the controller is stopping or draining.
    pub fn enqueue(&mut self, now: Time, key: Key) -> bool {
        self.enqueue_event(now, key, Priority::Normal, Origin::UNNAMED.number())
    }

    /// Like [`enqueue`](Self::enqueue), with a priority, and a trigger for [`Run::source`]. Low-priority keys are not
    /// debounced.
    #[doc(hidden)]
    pub fn enqueue_event(&mut self, now: Time, key: Key, priority: Priority, trigger: u16) -> bool {
        self.enqueue_event_since(now, now, key, priority, trigger)
    }

    /// Like [`enqueue_event`](Self::enqueue_event), for an event whose debounce began when it `arrived`.
    pub(crate) fn enqueue_event_since(
        &mut self,
        now: Time,
        arrived: Time,
        key: Key,
        priority: Priority,
        trigger: u16,
    ) -> bool {
        let rest_of_debounce = self.debounce.saturating_sub(now.since(arrived));
        if rest_of_debounce.is_zero() || priority == Priority::Low || self.has_queued_run(now, &key) {
            return self.enqueue_from(now, key, priority, trigger);
        }

        // An event has normal priority, but the timer would put a demoted key into the backlog.
        self.queue.end_demotion(&key);
        let added = self.queue.add_after(self.clock.advance(now), key.clone(), rest_of_debounce);
        if added {
            self.debounced.entry(key).or_insert(Origin::from_number(trigger));
        }
        self.check_step();
        added
    }

    /// True if a run of `key` is queued and has not started. That run will see a new event without any timer.
    fn has_queued_run(&mut self, now: Time, key: &Key) -> bool {
        self.queue.advance(self.clock.advance(now));
        self.queue.state(key).is_some_and(|state| matches!(state.place, Place::Ready | Place::ProcessingAgain))
    }

    /// Like [`enqueue_event`](Self::enqueue_event), without the debounce.
    #[doc(hidden)]
    pub fn enqueue_from(&mut self, now: Time, key: Key, priority: Priority, trigger: u16) -> bool {
        let added = self.queue.add_from(self.clock.advance(now), key, priority, Origin::from_number(trigger));
        self.check_step();
        added
    }

    /// Queues the keys that wait for a retry or requeue, as if their delays had passed. For the test kit.
    #[doc(hidden)]
    pub fn skip_delays(&mut self, now: Time) {
        skip_delays_until(self, now, Time::from_nanos(u64::MAX));
    }

    fn queue_due_follow_ups(&mut self, now: Time) {
        while let Some((key, ticket)) = self.follow_ups.get(now) {
            self.follow_ups.done(now, ticket);
            self.queue.add_from(now, key, Priority::Normal, Origin::FOLLOW_UP);
        }
    }

    /// Returns the next run to start. Call it until it returns `None`, after every other call and at every deadline.
    ///
    /// `None` if no worker is free, no key is ready, the caches are not synced, or the controller is stopping.
    #[allow(clippy::should_implement_trait)] // an Iterator has no clock
    pub fn next(&mut self, now: Time) -> Option<Run> {
        self.next_if(now, |_, _| true)
    }

    /// Like [`next`](Self::next), but the caller *holds* each key for which `may_run(key, trigger)` is false. A held
    /// key leaves the queue, without a run and with its backoff intact, until the caller enqueues it again.
    #[doc(hidden)]
    pub fn next_if(&mut self, now: Time, may_run: impl FnMut(&Key, u16) -> bool) -> Option<Run> {
        self.next_at_least(now, Priority::Low, may_run)
    }

    /// Like [`next_if`](Self::next_if), but leaves the keys below the priority `lowest` in the queue.
    pub(crate) fn next_at_least(
        &mut self,
        now: Time,
        lowest: Priority,
        mut may_run: impl FnMut(&Key, u16) -> bool,
    ) -> Option<Run> {
        let now = self.clock.advance(now);
        if !self.may_start() {
            return None;
        }
        self.queue_due_follow_ups(now);
        loop {
            let (key, ticket) = self.queue.get_at_least(now, lowest)?;
            let trigger = self.debounced.remove(&key).unwrap_or(self.queue.origin(&ticket));
            // `may_run` sees a follow-up as unnamed, because the caller stores that trigger if it holds the key. The
            // key may get events meanwhile, so it must not return as a follow-up, which skips the reconciler.
            let trigger_if_held = if trigger == Origin::FOLLOW_UP { Origin::UNNAMED } else { trigger };
            if may_run(&key, trigger_if_held.number()) {
                return Some(self.start_run(now, key, ticket, trigger));
            }
            self.queue.done(now, ticket);
        }
    }

    fn start_run(&mut self, now: Time, key: Key, ticket: Ticket, trigger: Origin) -> Run {
        self.follow_ups.cancel_delay_of(&key);
        let queued_at = self.queue.queued_at(&ticket);
        let priority = self.queue.priority(&ticket);
        self.queue.end_demotion(&key);
        let attempt = self.queue.retries(&key).saturating_add(1);
        self.counts.reconciles += 1;
        let (tracker_id, deadline) = self.tracker.start(now, &key, attempt);
        self.check_step();
        Run {
            key,
            attempt,
            ticket,
            tracker_id,
            priority,
            deadline,
            trigger,
            queued_at,
            started: now,
            min_retry_delay: Duration::ZERO,
        }
    }

    /// Returns a [held](Self::next_if) key to the queue at once: with normal priority, unless it was demoted.
    pub(crate) fn return_held(&mut self, now: Time, key: Key, trigger: u16) -> bool {
        let priority = self.queue.returning_priority(&key);
        self.enqueue_from(now, key, priority, trigger)
    }

    /// Makes the next run of this key wait with the backlog, unless an event of normal priority follows this call.
    /// It is for a run that has timed out or failed slowly.
    pub(crate) fn demote(&mut self, run: &Run) {
        self.queue.demote(&run.ticket);
    }

    /// Resets the backoff of a key that [`next_if`](Self::next_if) removed permanently.
    #[doc(hidden)]
    pub fn forget(&mut self, key: &Key) {
        self.queue.forget(key);
    }

    /// True if a ready key would run now.
    fn may_start(&self) -> bool {
        let open = match self.phase {
            DispatchPhase::Running | DispatchPhase::Draining => true,
            DispatchPhase::Gated | DispatchPhase::Stopping => false,
        };
        open && self.queue.processing() < self.workers
    }

    /// Records the end of a run and frees its worker. If its key was enqueued during the run, it is ready immediately,
    /// or when its debounce ends.
    ///
    /// # Panics
    ///
    /// If another controller started the run.
    pub fn finished(&mut self, now: Time, run: Run, verdict: Verdict) -> Finished {
        let now = self.clock.advance(now);
        let Run { key, attempt, ticket, tracker_id, queued_at, started, min_retry_delay, .. } = run;
        self.counts.record(&verdict);
        let due = self.schedule_next_run(now, &key, &verdict, min_retry_delay);
        if !verdict.is_success() {
            self.replace_follow_up_with_reconcile(now, &key);
        }
        self.queue.done(now, ticket);
        self.tracker.end(tracker_id);
        self.check_step();
        let queued_for = started.since(queued_at);
        let duration = now.since(started);
        Finished { key, attempt, verdict, at: now, due, controller: Arc::default(), queued_for, duration }
    }

    /// Forgets the key's failures or counts another, and requeues it if the verdict says so. Returns when it is due.
    fn schedule_next_run(
        &mut self,
        now: Time,
        key: &Key,
        verdict: &Verdict,
        min_retry_delay: Duration,
    ) -> Option<Time> {
        let is_scheduled = match verdict {
            Verdict::Done | Verdict::GiveUp(_) => {
                self.queue.forget(key);
                false
            }
            Verdict::RequeueAfter(delay) => {
                self.queue.forget(key);
                self.queue.add_after(now, key.clone(), *delay)
            }
            Verdict::RetryAfter(_, delay) => {
                self.queue.add_rate_limited_after(now, key.clone(), min_retry_delay.max(*delay))
            }
            Verdict::Retry(_) | Verdict::Panicked(_) | Verdict::Unanswered | Verdict::CutShort(_) => {
                self.queue.add_rate_limited_after(now, key.clone(), min_retry_delay)
            }
        };
        // With a zero delay the key is ready already, and has no due time.
        is_scheduled.then(|| self.queue.state(key).and_then(|state| state.due).unwrap_or(now))
    }

    /// Turns the pending follow-up of a failing key into a reconcile at the same time. The follow-up would succeed, and
    /// so reset the backoff.
    fn replace_follow_up_with_reconcile(&mut self, now: Time, key: &Key) {
        let Some(due) = self.follow_ups.state(key).and_then(|state| state.due) else { return };
        self.follow_ups.cancel_delay_of(key);
        self.queue.add_after(now, key.clone(), due.since(now));
    }

    /// Records that a run was cancelled at its [deadline](Run::deadline). That counts as a failure, and its key is
    /// retried with backoff. This consumes the run, so no late result can be reported for it.
    ///
    /// Call it only after the reconcile has really stopped. One that cannot be cancelled, such as a function on a
    /// thread, must keep its run, or its key could run twice concurrently.
    ///
    /// # Panics
    ///
    /// If the run has no deadline, or another controller started it.
    pub fn cut_short(&mut self, now: Time, run: Run) -> Finished {
        let deadline = self.tracker.deadline().filter(|_| run.deadline.is_some());
        let deadline = deadline.expect("Controller::cut_short requires a reconcile deadline");
        self.finished(now, run, Verdict::CutShort(deadline))
    }

    /// Returns the next run that is past its deadline and has not been reported yet. Call it until it returns `None`
    /// whenever you call [`next`](Self::next), also while stopping. The run continues, and ends with
    /// [`finished`](Self::finished) like any other.
    #[must_use]
    pub fn overdue(&mut self, now: Time) -> Option<Overdue> {
        let overdue = self.tracker.poll(self.clock.advance(now))?;
        self.counts.overdue += 1;
        Some(overdue)
    }

    /// Returns the runs that are still running past their deadline, oldest first.
    pub fn stuck(&self, now: Time) -> impl Iterator<Item = Overdue> {
        self.tracker.overdue_at(now.max(self.clock.now()))
    }

    /// Returns when to call [`next`](Self::next) and [`overdue`](Self::overdue) again: when a delayed key is due, or a
    /// run becomes overdue. Delayed keys are ignored while no run could start, because [`finished`](Self::finished) or
    /// [`open`](Self::open) must come first.
    pub fn next_deadline(&self) -> Option<Deadline> {
        let delayed = Deadline::sooner(self.queue.next_deadline(), self.follow_ups.next_deadline());
        Deadline::sooner(delayed.filter(|_| self.may_start()), self.overdue_deadline())
    }

    /// Returns when the next run becomes [`overdue`](Self::overdue). [`next_deadline`](Self::next_deadline) includes
    /// it.
    pub fn overdue_deadline(&self) -> Option<Deadline> {
        self.tracker.due().map(|at| Deadline { at, why: "a run is overdue" })
    }

    /// Stops the controller: running reconciles may finish, but no further one starts. [`unfinished`](Self::unfinished)
    /// returns the keys that stay queued, and delayed keys do not run. It also ends a [`drain`](Self::drain) early.
    pub fn stop(&mut self) {
        self.phase = DispatchPhase::Stopping;
        self.queue.shut_down();
        self.follow_ups.shut_down();
        self.check_step();
    }

    /// Stops the controller after its queued and running keys are done. New keys are rejected, delayed keys and
    /// events that are still being debounced do not run, and failures are not retried. Before [`open`](Self::open)
    /// nothing can run, so this acts as [`stop`](Self::stop).
    pub fn drain(&mut self) {
        match self.phase {
            DispatchPhase::Gated => self.stop(),
            DispatchPhase::Running => {
                self.phase = DispatchPhase::Draining;
                self.queue.shut_down_with_drain();
                self.follow_ups.shut_down();
            }
            DispatchPhase::Draining | DispatchPhase::Stopping => {}
        }
        self.check_step();
    }

    /// True once the controller was stopped or drained, and nothing runs or will run any more.
    pub fn is_stopped(&self) -> bool {
        match self.phase {
            DispatchPhase::Gated | DispatchPhase::Running => false,
            DispatchPhase::Draining => self.queue.is_drained(),
            DispatchPhase::Stopping => self.queue.processing() == 0,
        }
    }

    /// Returns true if no key is running or ready; some may be delayed. Keys that stay queued after a stop do not
    /// count. Returns false before [`open`](Self::open), because the initial keys are not known yet.
    pub fn is_idle(&self) -> bool {
        match self.phase {
            DispatchPhase::Gated => false,
            DispatchPhase::Running | DispatchPhase::Draining => self.queue.is_empty() && self.queue.processing() == 0,
            DispatchPhase::Stopping => self.queue.processing() == 0,
        }
    }

    /// Returns the number of workers.
    pub fn workers(&self) -> usize {
        self.workers
    }

    /// Returns the reconcile counters.
    pub fn counts(&self) -> Counts {
        self.counts
    }

    /// Returns the state of a key, or `None` if it is not queued, delayed or running and has no recorded failure.
    pub fn state(&self, key: &Key) -> Option<KeyState> {
        self.queue.state(key)
    }

    /// Returns the keys that are running or waiting for a worker.
    pub fn unfinished(&self) -> impl Iterator<Item = &Key> {
        self.queue.unfinished()
    }

    /// Returns the work queue, for inspection.
    pub fn queue(&self) -> &WorkQueue<Key> {
        &self.queue
    }

    /// Asserts all invariants. It visits every key, so it is meant for tests.
    ///
    /// # Panics
    ///
    /// If an invariant is violated. The message names it.
    pub fn check(&self) {
        self.queue.check();
        self.check_counts();
    }

    /// The cheap checks, which debug builds run after each change. The queue checks itself.
    fn check_step(&self) {
        if cfg!(debug_assertions) {
            self.check_counts();
        }
    }

    fn check_counts(&self) {
        assert!(self.queue.processing() <= self.workers, "more runs than workers");
        let is_stopping = matches!(self.phase, DispatchPhase::Draining | DispatchPhase::Stopping);
        assert_eq!(is_stopping, self.queue.is_shutting_down(), "the queue shuts down with its controller");
        let Counts { reconciles, done, requeued, failures, given_up, panics, unanswered, cut_short, overdue: _ } =
            self.counts;
        let ended = done + requeued + failures + given_up + panics + unanswered + cut_short;
        assert_eq!(reconciles, ended + self.queue.processing() as u64, "a run was lost");
        let tracked = if self.tracker.deadline().is_some() { self.queue.processing() } else { 0 };
        assert_eq!(self.tracker.len(), tracked, "the deadline of each running reconcile is tracked");
    }
}

// These are free functions, exported through `__private`, so that they are not part of the public API of `Controller`.

/// Runs `key` after `delay` at the latest, whatever its current run returns.
pub fn enqueue_after(controller: &mut Controller, now: Time, key: Key, delay: Duration) {
    controller.queue.add_after(controller.clock.advance(now), key, delay);
    controller.check_step();
}

/// The trigger of a follow-up, as [`Run::source`] returns it.
pub const FOLLOW_UP_SOURCE: u16 = Origin::FOLLOW_UP.number();

/// Schedules a run of `key` that does not call the reconciler, for example to write delayed progress to the status.
/// Any run that starts earlier cancels it. If the key is queued for another cause too, the run is a full reconcile.
pub fn follow_up_after(controller: &mut Controller, now: Time, key: Key, delay: Duration) {
    let now = controller.clock.advance(now);
    controller.follow_ups.add_after(now, key, delay);
    controller.queue_due_follow_ups(now);
}

/// True if `key` waits for a worker, or for the end of its debounce.
pub fn is_queued(controller: &Controller, key: &Key) -> bool {
    match controller.state(key).map(|state| state.place) {
        Some(Place::Ready) => true,
        Some(Place::Idle) => controller.debounced.contains_key(key),
        Some(Place::Processing | Place::ProcessingAgain) | None => false,
    }
}

/// How many keys wait for a follow-up.
pub fn pending_follow_ups(controller: &Controller) -> usize {
    controller.follow_ups.delayed()
}

/// When the first delayed key or follow-up is due, even if no worker is free.
pub fn next_timer(controller: &Controller) -> Option<Time> {
    Deadline::sooner(controller.queue.next_deadline(), controller.follow_ups.next_deadline()).map(|it| it.at)
}

/// Cancels the retry or requeue that an earlier run of the key has scheduled, as kube-runtime does when a run starts.
pub fn cancel_delay(controller: &mut Controller, run: &Run) {
    controller.queue.cancel_delay(&run.ticket);
    controller.check_step();
}

/// Cancels the retry or requeue of a key, and resets its failures. An event that is queued or being debounced still
/// runs.
pub fn forget_key(controller: &mut Controller, key: &Key) {
    // The timer of a debounced key stands for its event.
    if !controller.debounced.contains_key(key) {
        controller.queue.cancel_delay_of(key);
    }
    controller.follow_ups.cancel_delay_of(key);
    controller.queue.forget(key);
    controller.check_step();
}

/// Drops the keys that wait for a worker, and for which `keep` is false.
pub fn retain_queued(controller: &mut Controller, keep: impl FnMut(&Key) -> bool) {
    controller.queue.retain_ready(keep);
    controller.debounced.retain(|key, _| controller.queue.state(key).is_some());
    controller.check_step();
}

/// Ends the delays that would end by `until`. For the test kit.
pub fn skip_delays_until(controller: &mut Controller, now: Time, until: Time) {
    let now = controller.clock.advance(now);
    controller.queue.skip_delays_until(now, until);
    controller.follow_ups.skip_delays_until(now, until);
    controller.queue_due_follow_ups(now);
    controller.check_step();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::{Bucket, Limiter, Place};
    use crate::rng::Rng;
    use crate::time::Duration;
    use std::collections::BTreeMap;
    use std::string::{String, ToString};
    use std::vec::Vec;

    fn key(name: impl ToString) -> Key {
        Key::new("ns", &name.to_string())
    }

    fn open(config: ControllerConfig) -> Controller {
        let mut controller = Controller::new(config);
        controller.open();
        controller
    }

    fn failed() -> Verdict {
        Verdict::Retry(String::from("boom"))
    }

    /// A controller whose key `a` has ended a run with `verdict`, and has asked for a follow-up after 10 s.
    fn with_follow_up(verdict: Verdict) -> Controller {
        let mut controller = open(ControllerConfig::new(1));
        controller.enqueue(Time::ZERO, key("a"));
        let run = controller.next(Time::ZERO).unwrap();
        follow_up_after(&mut controller, Time::ZERO, key("a"), Duration::from_secs(10));
        controller.finished(Time::ZERO, run, verdict);
        controller
    }

    /// The second of each remaining run from `now` on, and whether it is a follow-up.
    fn remaining_runs(controller: &mut Controller, mut now: Time) -> Vec<(u64, bool)> {
        let mut runs = Vec::new();
        while !controller.is_idle() || next_timer(controller).is_some() {
            let run = wait(controller, &mut now);
            runs.push((now.since(Time::ZERO).as_secs(), run.source() == FOLLOW_UP_SOURCE));
            controller.finished(now, run, Verdict::Done);
        }
        runs
    }

    #[test]
    fn follow_up_keeps_a_later_requeue_and_is_cancelled_by_an_earlier_one() {
        for (requeue, expected) in [(60, &[(10, true), (60, false)][..]), (10, &[(10, false)]), (5, &[(5, false)])] {
            let mut controller = with_follow_up(Verdict::RequeueAfter(Duration::from_secs(requeue)));
            assert_eq!(remaining_runs(&mut controller, Time::ZERO), expected);
        }
    }

    #[test]
    fn follow_up_of_a_failed_run_is_a_reconcile() {
        let mut controller = with_follow_up(Verdict::GiveUp(String::new()));
        assert_eq!(remaining_runs(&mut controller, Time::ZERO), [(10, false)]);
    }

    #[test]
    fn follow_up_becomes_a_reconcile_if_an_event_joins_it() {
        let due = Time::from_millis(10_000);
        for priority in [Priority::Normal, Priority::Low] {
            for is_event_first in [false, true] {
                let mut controller = with_follow_up(Verdict::Done);
                if !is_event_first {
                    controller.skip_delays(due);
                }
                controller.enqueue_from(due, key("a"), priority, 3);
                assert_eq!(remaining_runs(&mut controller, due), [(10, false)]);
            }
        }
    }

    #[test]
    fn follow_up_that_is_held_comes_back_as_a_reconcile() {
        let mut held = Vec::new();
        let run = with_follow_up(Verdict::Done).next_if(Time::from_millis(10_000), |_, source| {
            held.push(source);
            false
        });
        assert!(run.is_none() && held == [0]);
    }

    /// Starts the next run at the next deadline, or now if a key is ready.
    fn wait(controller: &mut Controller, now: &mut Time) -> Run {
        if let Some(run) = controller.next(*now) {
            return run;
        }
        let deadline = controller.next_deadline().expect("a delayed key");
        assert!(deadline.at > *now);
        *now = deadline.at;
        controller.next(*now).expect("a key is due at the deadline")
    }

    #[test]
    fn controller_is_idle_only_when_open_with_no_ready_or_running_key() {
        let mut controller = Controller::new(ControllerConfig::new(1));
        assert!(!controller.is_idle(), "the initial keys are not known yet");
        controller.open();
        assert!(controller.is_idle());
        controller.enqueue(Time::ZERO, key("a"));
        assert!(!controller.is_idle());
        let run = controller.next(Time::ZERO).unwrap();
        assert!(!controller.is_idle());
        controller.enqueue(Time::ZERO, key("b"));
        controller.stop();
        assert!(!controller.is_idle(), "a reconcile is still running");
        controller.finished(Time::ZERO, run, Verdict::Done);
        assert!(controller.is_idle(), "keys that stay queued after a stop do not count");
    }

    #[test]
    fn debounce_is_bounded_from_the_first_event() {
        let mut config = ControllerConfig::new(1);
        config.debounce = Duration::from_millis(100);
        let mut controller = open(config);
        let mut runs = Vec::new();
        for millis in 0..1_000 {
            let now = Time::from_millis(millis);
            if let Some(run) = controller.next(now) {
                runs.push((millis, run.source()));
                controller.finished(now, run, Verdict::RequeueAfter(Duration::from_secs(9)));
            }
            if millis < 250 && millis % 30 == 0 {
                controller.enqueue_event(now, key("a"), Priority::Normal, u16::try_from(millis).unwrap());
            }
        }
        assert_eq!(runs, [(100, 0), (220, 120), (340, 240)]);
    }

    #[test]
    fn debounce_skips_backlogs_and_queued_keys_and_keeps_events_during_a_run() {
        let mut config = ControllerConfig::new(1);
        config.debounce = Duration::from_millis(100);
        let mut controller = open(config);
        let at = Time::from_millis;
        controller.enqueue_event(at(0), key("a"), Priority::Low, 0);
        controller.enqueue(at(0), key("a"));
        let run = controller.next(at(0)).unwrap();
        assert_eq!(controller.next_deadline(), None);
        controller.enqueue(at(10), key("a"));
        controller.finished(at(20), run, Verdict::Done);
        assert!(controller.next(at(109)).is_none());
        let run = controller.next(at(110)).unwrap();
        controller.finished(at(110), run, Verdict::Done);
        assert_eq!((controller.queue.tracked(), controller.debounced.len()), (0, 0));
    }

    #[test]
    fn success_and_giving_up_leave_no_state() {
        let mut controller = open(ControllerConfig::new(1).workers(1));
        let mut now = Time::ZERO;
        for n in 0..20_000 {
            controller.enqueue(now, key(n));
        }
        for n in 0..40_000 {
            let run = wait(&mut controller, &mut now);
            let verdict = match (run.attempt(), n % 2) {
                (1, _) => failed(),
                (_, 0) => Verdict::Done,
                _ => Verdict::GiveUp(String::from("gone")),
            };
            controller.finished(now, run, verdict);
        }
        assert_eq!((controller.queue().tracked(), controller.next_deadline()), (0, None));
        assert_eq!(controller.counts().failures, 20_000);
        controller.check();
    }

    #[test]
    fn periodic_requeue_resets_the_failures() {
        let mut controller = open(ControllerConfig::new(1));
        let mut now = Time::ZERO;
        controller.enqueue(now, key("a"));
        for attempt in 1..=3 {
            let run = wait(&mut controller, &mut now);
            assert_eq!(run.attempt(), attempt);
            controller.finished(now, run, failed());
        }
        for round in 0..100 {
            let run = wait(&mut controller, &mut now);
            assert_eq!(run.attempt(), if round == 0 { 4 } else { 1 });
            let finished = controller.finished(now, run, Verdict::RequeueAfter(Duration::from_secs(10)));
            assert_eq!(finished.due, Some(now + Duration::from_secs(10)));
        }
        let run = wait(&mut controller, &mut now);
        assert_eq!(controller.finished(now, run, failed()).due, Some(now + Limiter::BASE));
    }

    #[test]
    fn each_verdict_sets_its_due_time_and_log_line() {
        let mut controller = open(ControllerConfig::new(1));
        let now = Time::from_millis(1_000);
        for (name, verdict, due, retries, line) in [
            ("a", Verdict::Done, None, 0, "ns/a: attempt 1 done"),
            (
                "b",
                Verdict::RequeueAfter(Duration::from_secs(15)),
                Some(16_000),
                0,
                "ns/b: attempt 1 done; again in 15s",
            ),
            ("c", failed(), Some(1_005), 1, "ns/c: attempt 1 failed: boom; retrying in 5ms"),
            (
                "d",
                Verdict::GiveUp(String::from("bad spec")),
                None,
                0,
                "ns/d: attempt 1 failed: bad spec; not retried until something changes",
            ),
            (
                "e",
                Verdict::Panicked(String::from("index out of bounds")),
                Some(1_005),
                1,
                "ns/e: attempt 1 panicked: index out of bounds; retrying in 5ms",
            ),
            (
                "f",
                Verdict::Unanswered,
                Some(1_005),
                1,
                "ns/f: attempt 1 was dropped without an acknowledgement; retrying in 5ms",
            ),
        ] {
            controller.enqueue(now, key(name));
            let run = controller.next(now).unwrap();
            let finished = controller.finished(now, run, verdict);
            assert_eq!(finished.to_string(), line);
            assert_eq!(finished.due, due.map(Time::from_millis));
            assert_eq!(controller.queue().retries(&key(name)), retries);
            assert_eq!(controller.state(&key(name)).and_then(|state| state.due), finished.due);
        }
        controller.check();
    }

    #[test]
    fn requeue_without_a_delay_runs_after_the_queued_keys() {
        let mut controller = open(ControllerConfig::new(1).workers(1));
        let now = Time::ZERO;
        controller.enqueue(now, key("a"));
        let run = controller.next(now).unwrap();
        controller.enqueue(now, key("b"));
        let finished = controller.finished(now, run, Verdict::RequeueAfter(Duration::ZERO));
        assert_eq!(finished.due, Some(now));
        let names = [(); 2].map(|()| {
            let run = controller.next(now).unwrap();
            controller.finished(now, run, Verdict::Done).key
        });
        assert_eq!(names, [key("b"), key("a")]);
    }

    #[test]
    fn initial_objects_bypass_the_rate_limiter() {
        let limiter = Limiter::default().with_bucket(Bucket::per_second(10.0, 100));
        let mut controller = open(ControllerConfig::new(1).limiter(limiter));
        for n in 0..5_000 {
            controller.enqueue(Time::ZERO, key(n));
        }
        assert_eq!((controller.queue().len(), controller.queue().delayed()), (5_000, 0));
        let run = controller.next(Time::ZERO).unwrap();
        controller.finished(Time::ZERO, run, failed());
        assert_eq!(controller.queue().delayed(), 1);
    }

    #[test]
    fn key_that_changes_during_a_panic_runs_once_more_and_is_retried() {
        for changes_during_the_run in [false, true] {
            let mut controller = open(ControllerConfig::new(1));
            let now = Time::ZERO;
            controller.enqueue(now, key("x"));
            let run = controller.next(now).unwrap();
            if changes_during_the_run {
                controller.enqueue(now, key("x"));
            }
            assert!(controller.next(now).is_none(), "x does not run twice concurrently");
            controller.finished(now, run, Verdict::Panicked(String::from("oh")));
            if !changes_during_the_run {
                controller.enqueue(now, key("x"));
            }
            let run = controller.next(now).unwrap();
            assert_eq!((run.key().name(), run.attempt()), ("x", 2));
            controller.finished(now, run, Verdict::Done);
            assert!(controller.next(now).is_none());
            // The scheduled retry still happens, because an event does not cancel it.
            assert_eq!(controller.next_deadline().unwrap().at, now + Limiter::BASE);
        }
    }

    #[test]
    fn one_worker_serves_ten_thousand_keys_fairly() {
        let mut controller = open(ControllerConfig::new(1).workers(1));
        let mut now = Time::ZERO;
        for _ in 0..20 {
            for n in 0..10_000 {
                controller.enqueue(now, key(n));
            }
        }
        let mut runs = BTreeMap::new();
        for _ in 0..30_000 {
            let run = wait(&mut controller, &mut now);
            *runs.entry(run.key().clone()).or_insert(0) += 1;
            controller.finished(now, run, Verdict::RequeueAfter(Duration::ZERO));
        }
        assert_eq!(runs.len(), 10_000);
        assert!(runs.values().all(|runs| *runs == 3), "every key has had the same number of turns");
    }

    #[test]
    fn cancel_delay_removes_only_the_timer_of_its_key() {
        for cancelled in 0..7 {
            let mut controller = open(ControllerConfig::new(1));
            for number in 0..7 {
                enqueue_after(&mut controller, Time::ZERO, key(number), Duration::from_secs(1 + number));
            }
            controller.enqueue(Time::ZERO, key(cancelled));
            let run = controller.next(Time::ZERO).unwrap();
            cancel_delay(&mut controller, &run);
            controller.finished(Time::ZERO, run, Verdict::Done);

            let mut now = Time::ZERO;
            for number in (0..7).filter(|number| *number != cancelled) {
                let run = wait(&mut controller, &mut now);
                assert_eq!((run.key(), now), (&key(number), Time::from_millis(1_000 * (1 + number))));
                controller.finished(now, run, Verdict::Done);
            }
            assert_eq!(controller.queue().tracked(), 0);
        }
    }

    #[test]
    fn panicking_key_does_not_block_the_others() {
        let mut controller = open(ControllerConfig::new(1).workers(2));
        let mut now = Time::ZERO;
        let mut panicked_at = Vec::new();
        while panicked_at.len() < 6 {
            for name in ["a", "b", "c"] {
                controller.enqueue(now, key(name));
            }
            let mut done = 0;
            while let Some(run) = controller.next(now) {
                if run.key().name() == "a" {
                    panicked_at.push(now);
                    controller.finished(now, run, Verdict::Panicked(String::from("poison")));
                } else {
                    done += 1;
                    controller.finished(now, run, Verdict::Done);
                }
            }
            assert_eq!(done, 2);
            now = now + Duration::from_secs(1);
        }
        assert_eq!(controller.counts().panics, 6);
        assert_eq!((controller.workers(), controller.is_idle()), (2, true));

        // Without events in between, the delays grow.
        let mut controller = open(ControllerConfig::new(1));
        controller.enqueue(Time::ZERO, key("a"));
        let mut now = Time::ZERO;
        let mut delays = Vec::new();
        for _ in 0..5 {
            let run = wait(&mut controller, &mut now);
            let finished = controller.finished(now, run, Verdict::Panicked(String::from("poison")));
            delays.push(finished.due.unwrap().since(now).as_millis());
        }
        assert_eq!(delays, [5, 10, 20, 40, 80]);
    }

    #[test]
    fn nothing_runs_before_all_caches_are_synced() {
        let mut controller = Controller::new(ControllerConfig::new(1));
        controller.enqueue(Time::ZERO, key("a"));
        controller.enqueue(Time::ZERO, key("b"));
        assert!(controller.next(Time::from_millis(9_999)).is_none());
        assert_eq!(controller.counts().reconciles, 0);
        assert_eq!(controller.state(&key("a")).unwrap().place, Place::Ready);
        controller.open();
        let runs = [(); 2].map(|()| controller.next(Time::from_millis(10_000)).unwrap());
        assert_eq!(runs.map(|run| run.key), [key("a"), key("b")]);
    }

    #[test]
    fn runs_never_exceed_workers_and_busy_workers_set_no_timer() {
        let mut controller = open(ControllerConfig::new(1).workers(2));
        let now = Time::ZERO;
        for name in ["a", "b", "c"] {
            controller.enqueue(now, key(name));
        }
        let run = controller.next(now).unwrap();
        controller.finished(now, run, failed());
        let b = controller.next(now).unwrap();
        let c = controller.next(now).unwrap();
        assert!(controller.next(now + Duration::from_secs(1)).is_none());
        assert_eq!(controller.next_deadline(), None);
        let later = now + Duration::from_secs(1);
        controller.finished(later, b, Verdict::Done);
        assert_eq!(controller.next(later).map(|run| run.key), Some(key("a")));
        controller.finished(later, c, Verdict::Done);
        assert_eq!(ControllerConfig::new(1).workers(0).workers, 1);
    }

    #[test]
    fn stop_starts_nothing_and_waits_for_running_reconciles() {
        let mut controller = open(ControllerConfig::new(1));
        let now = Time::ZERO;
        for name in ["a", "b", "c"] {
            controller.enqueue(now, key(name));
        }
        let a = controller.next(now).unwrap();
        let b = controller.next(now).unwrap();
        controller.enqueue(now, key("b"));
        controller.stop();
        assert!(controller.next(now).is_none() && !controller.is_stopped());
        let finished = controller.finished(now, a, failed());
        assert_eq!(finished.to_string(), "ns/a: attempt 1 failed: boom; not retrying, as the controller is stopping");
        controller.finished(now, b, Verdict::Done);
        assert!(controller.is_stopped() && controller.next(now).is_none());
        assert!(!controller.enqueue(now, key("d")));
        assert_eq!(controller.unfinished().cloned().collect::<Vec<_>>(), [key("b"), key("c")]);
        assert_eq!(controller.next_deadline(), None);
        controller.check();
    }

    #[test]
    fn drain_runs_queued_keys_without_retries() {
        let mut controller = open(ControllerConfig::new(1).workers(1));
        let now = Time::ZERO;
        for name in ["a", "b"] {
            controller.enqueue(now, key(name));
        }
        let a = controller.next(now).unwrap();
        controller.drain();
        assert_eq!(controller.finished(now, a, failed()).due, None);
        let b = controller.next(now).unwrap();
        assert!(!controller.is_stopped());
        controller.finished(now, b, Verdict::Done);
        assert!(controller.is_stopped() && controller.next(now).is_none());
        controller.check();
    }

    #[test]
    fn drain_ends_at_a_stop_and_does_not_wait_for_open() {
        let mut controller = open(ControllerConfig::new(1));
        controller.enqueue(Time::ZERO, key("a"));
        controller.drain();
        assert!(!controller.is_stopped());
        controller.stop();
        assert!(controller.is_stopped());

        let mut gated = Controller::new(ControllerConfig::new(1));
        gated.enqueue(Time::ZERO, key("a"));
        gated.drain();
        assert!(gated.is_stopped());
        gated.open();
        assert!(gated.next(Time::ZERO).is_none() && gated.is_stopped());
        gated.check();
    }

    #[test]
    fn random_controllers_never_run_a_key_twice_concurrently_and_become_idle() {
        for seed in 0..200 {
            let mut rng = Rng::new(seed);
            let workers = 1 + rng.below(4) as usize;
            let mut controller = open(ControllerConfig::new(seed).workers(workers));
            let mut now = Time::ZERO;
            let mut runs = Vec::<Run>::new();
            for _ in 0..300 {
                match rng.below(4) {
                    0 => _ = controller.enqueue(now, key(rng.below(8))),
                    1 => now = now + rng.span(Duration::from_millis(20)),
                    2 => {
                        if let Some(run) = controller.next(now) {
                            assert!(runs.iter().all(|other| other.key != run.key), "seed {seed}: two runs of one key");
                            runs.push(run);
                        }
                    }
                    _ if runs.is_empty() => {}
                    _ => {
                        let run = runs.swap_remove(rng.below(runs.len() as u64) as usize);
                        let verdict = match rng.below(6) {
                            0 => Verdict::Done,
                            1 => Verdict::RequeueAfter(rng.span(Duration::from_millis(50))),
                            2 => failed(),
                            3 => Verdict::GiveUp(String::new()),
                            4 => Verdict::Unanswered,
                            _ => Verdict::Panicked(String::new()),
                        };
                        controller.finished(now, run, verdict);
                    }
                }
                controller.check();
            }
            // From here on every run succeeds, so the scheduled retries run and then nothing is left.
            for run in runs {
                controller.finished(now, run, Verdict::Done);
            }
            for _ in 0..100 {
                while let Some(run) = controller.next(now) {
                    controller.finished(now, run, Verdict::Done);
                }
                let Some(deadline) = controller.next_deadline() else { break };
                now = deadline.at;
            }
            controller.check();
            // An event may have run a key between a failure and its retry; the failure is forgotten then, too.
            assert_eq!((controller.queue().tracked(), controller.is_idle()), (0, true), "seed {seed}");
        }
    }
}

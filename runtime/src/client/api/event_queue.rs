//! [`EventQueue`]: decides, without IO, which recorded event is written when.
//!
//! A background job runs only while there are unwritten events, and sends one request at a time.

use super::event::{Event, Occurrences, Reporter};
use super::event_limit::EventLimit;
use super::operation::Operation;
use crate::base::clock::{random_seed, system_wall_clock};
use crate::base::error::Error;
use crate::base::sync::Mutex;
use informer_core::DynamicObject;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// How many distinct events may wait to be written.
const MAX_PENDING: usize = 4096;
/// When this many series are known, those that are fully written are forgotten.
const MAX_SERIES: usize = 2 * MAX_PENDING;
/// A series ends after this long without an occurrence, as in client-go.
const SERIES_TIMEOUT: Duration = Duration::from_secs(6 * 60);
/// How often ended series are freed.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// The delay between updates of one series, and between tries of a failed write.
const WRITE_INTERVAL: Duration = Duration::from_secs(10);
/// How often a write is tried, as in client-go.
const MAX_TRIES: u32 = 12;
/// How often a job that waits for a delayed write checks for new events.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The events of one recorder.
pub struct EventQueue {
    reporter: Reporter,
    state: Mutex<State>,
}

/// The queue's state behind its lock.
#[derive(Default)]
struct State {
    series: HashMap<Arc<Event>, Series>,
    /// The series with unwritten occurrences, by due time and id. One stays here while its request is in flight.
    pending: BTreeMap<Slot, Arc<Event>>,
    limit: EventLimit,
    next_sweep: Option<Instant>,
    next_id: u64,
    has_job: bool,
    flushing: bool,
    dropped: u64,
}

type Slot = (Instant, u64);

/// The occurrences of one event, and the progress of writing them.
struct Series {
    seen: Occurrences,
    last_seen: Instant,
    next_write: Instant,
    is_pending: bool,
    exists: bool,
    failures: u32,
}

impl Series {
    fn has_ended(&self, now: Instant) -> bool {
        !self.is_pending && now.saturating_duration_since(self.last_seen) > SERIES_TIMEOUT
    }
}

/// The right to write the events of a queue. There is at most one at a time.
pub struct EventJob {
    queue: Arc<EventQueue>,
    in_flight: Option<InFlight>,
    ended: bool,
}

/// The write that a job has sent.
struct InFlight {
    slot: Slot,
    /// The number of occurrences that it reports.
    count: i32,
}

/// What the background job does next.
pub enum EventStep {
    /// Wait, then call [`EventJob::step`] again.
    Sleep(Duration),
    /// Execute the operation, and pass the result to [`EventJob::finish`].
    Write(Box<Operation<DynamicObject>>),
}

impl EventQueue {
    /// An empty queue.
    pub fn new(controller: &str, field_manager: &str) -> Arc<Self> {
        let state = State { next_id: random_seed() >> 1, ..State::default() };
        Arc::new(EventQueue { reporter: Reporter::new(controller, field_manager), state: Mutex::new(state) })
    }

    /// Counts an occurrence, or drops it if the queue is full or its object has too many Events.
    pub fn record(&self, event: Event, now: Instant) {
        let event = Arc::new(event);
        let mut state = self.state.lock();
        if let Err(cause) = state.record(&event, now) {
            state.dropped += 1;
            drop(state);
            self.report_dropped(&event, cause);
        }
    }

    /// The job to spawn, if there are unwritten events and no job is running.
    pub fn job(self: &Arc<Self>) -> Option<EventJob> {
        let mut state = self.state.lock();
        if state.pending.is_empty() || state.has_job {
            return None;
        }
        state.has_job = true;
        Some(EventJob { queue: Arc::clone(self), in_flight: None, ended: false })
    }

    /// Makes delayed series updates due. Returns true if nothing is left to write.
    pub fn flush(&self) -> bool {
        let mut state = self.state.lock();
        state.flushing = !state.pending.is_empty();
        !state.flushing
    }

    /// How many events have been dropped.
    pub fn dropped(&self) -> u64 {
        self.state.lock().dropped
    }

    /// Drops, counts and logs the events that are not written yet.
    fn abandon(&self) {
        let mut state = self.state.lock();
        let count = std::mem::take(&mut state.pending).len();
        state.series.retain(|_, series| !series.is_pending);
        state.dropped += count as u64;
        drop(state);
        if count > 0 {
            tracing::warn!(count, "dropped Kubernetes events that were not written before shutdown");
        }
    }

    /// Logs ever more rarely, because a missing permission makes every event fail.
    fn report_dropped(&self, event: &Event, cause: &str) {
        let dropped = self.dropped();
        if dropped <= 10 || dropped.is_power_of_two() {
            tracing::warn!(reason = ?event.reason, ?cause, dropped, "dropped a Kubernetes event");
        }
    }
}

impl Drop for EventQueue {
    /// A job keeps its queue alive, so events are left only if the job never ran or its runtime has ended.
    fn drop(&mut self) {
        self.abandon();
    }
}

/// The queues of all recorders of a client and its clones, for a manager to flush when it stops.
#[derive(Clone, Default)]
pub struct EventQueues(Arc<Mutex<Vec<Weak<EventQueue>>>>);

impl EventQueues {
    /// Adds a queue, without keeping it alive.
    pub fn register(&self, queue: &Arc<EventQueue>) {
        let mut queues = self.0.lock();
        queues.retain(|queue| queue.strong_count() > 0);
        queues.push(Arc::downgrade(queue));
    }

    /// Calls [`EventQueue::flush`] on each queue, and returns those with unwritten events.
    pub fn flush(&self) -> Vec<Arc<EventQueue>> {
        let queues = self.0.lock().clone();
        queues.iter().filter_map(Weak::upgrade).filter(|queue| !queue.flush()).collect()
    }

    /// Drops, counts and logs all unwritten events.
    pub fn abandon(&self) {
        self.flush().iter().for_each(|queue| queue.abandon());
    }
}

impl State {
    /// The error says why the event is dropped.
    fn record(&mut self, event: &Arc<Event>, now: Instant) -> Result<(), &'static str> {
        if self.next_sweep.is_none_or(|at| at <= now) {
            self.next_sweep = Some(now + SWEEP_INTERVAL);
            self.series.retain(|_, series| !series.has_ended(now));
            self.limit.sweep(now);
        }
        let known = self.series.get(event);
        if !known.is_some_and(|series| series.is_pending) {
            if self.pending.len() >= MAX_PENDING {
                return Err("too many events are waiting to be written");
            }
            if known.is_none_or(|series| series.has_ended(now)) {
                if !self.limit.admit(event, now) {
                    return Err("its object has too many distinct events; keep changing values out of the note");
                }
                self.series.remove(event);
                if self.series.len() >= MAX_SERIES {
                    self.series.retain(|_, series| series.is_pending);
                }
            }
        }
        let unix = system_wall_clock();
        let series = self.series.entry(Arc::clone(event)).or_insert_with(|| {
            self.next_id += 1;
            let seen = Occurrences { id: self.next_id, count: 0, first: unix, last: unix };
            Series { seen, last_seen: now, next_write: now, is_pending: false, exists: false, failures: 0 }
        });
        series.seen.count = series.seen.count.saturating_add(1);
        series.seen.last = unix;
        series.last_seen = now;
        if !std::mem::replace(&mut series.is_pending, true) {
            self.pending.insert((series.next_write.max(now), series.seen.id), Arc::clone(event));
        }
        Ok(())
    }

    /// Takes the result of writing `count` occurrences. Returns the event if it is dropped.
    fn finish(&mut self, slot: Slot, count: i32, error: Option<&Error>, now: Instant) -> Option<Arc<Event>> {
        let event = self.pending.remove(&slot)?;
        let series = self.series.get_mut(&event)?;
        series.next_write = now;
        series.failures = if error.is_some() { series.failures + 1 } else { 0 };
        let may_retry = series.failures < MAX_TRIES;
        match error {
            None => {
                series.exists = true;
                series.is_pending = series.seen.count > count;
                // The second occurrence starts the series at once.
                if count > 1 {
                    series.next_write += WRITE_INTERVAL;
                }
            }
            // An earlier create succeeded, but its response was lost.
            Some(error) if may_retry && error.is_already_exists() => series.exists = true,
            // The Event has expired.
            Some(error) if may_retry && error.is_not_found() => series.exists = false,
            Some(error) if may_retry && is_transient(error) => {
                series.next_write += error.retry_after().unwrap_or_default().clamp(WRITE_INTERVAL, SERIES_TIMEOUT);
            }
            Some(_) => {
                series.is_pending = false;
                series.failures = 0;
                series.next_write = now + WRITE_INTERVAL;
                self.dropped += 1;
                return Some(event);
            }
        }
        if series.is_pending {
            self.pending.insert((series.next_write, series.seen.id), event);
        }
        None
    }
}

fn is_transient(error: &Error) -> bool {
    !matches!(error, Error::Api(refused) if refused.status.code < 500 && refused.status.code != 429)
}

impl EventJob {
    /// The next step; `None` when the job is over.
    pub fn step(&mut self, now: Instant) -> Option<EventStep> {
        let mut state = self.queue.state.lock();
        if state.pending.is_empty() {
            state.has_job = false;
            state.flushing = false;
            self.ended = true;
            return None;
        }
        let mut candidates = state.pending.iter().take_while(|((due, _), _)| *due <= now || state.flushing);
        let Some((&slot, event)) =
            candidates.find(|((due, _), event)| *due <= now || state.series[*event].failures == 0)
        else {
            state.flushing = false;
            return Some(EventStep::Sleep(POLL_INTERVAL));
        };
        let Series { seen, exists, .. } = state.series[event];
        let event = Arc::clone(event);
        drop(state);
        self.in_flight = Some(InFlight { slot, count: seen.count });
        Some(match self.queue.reporter.write(&event, seen, exists) {
            Ok(operation) => EventStep::Write(Box::new(operation)),
            Err(error) => {
                self.finish(Some(error), now);
                EventStep::Sleep(Duration::ZERO)
            }
        })
    }

    /// Takes the result of a write: its error, if it failed.
    pub fn finish(&mut self, error: Option<Error>, now: Instant) {
        let InFlight { slot, count } = self.in_flight.take().expect("finish follows EventStep::Write");
        let dropped = self.queue.state.lock().finish(slot, count, error.as_ref(), now);
        if let Some((event, error)) = dropped.zip(error) {
            self.queue.report_dropped(&event, &error.to_string());
        }
    }
}

impl Drop for EventJob {
    /// If the job could not be spawned or was cancelled, the next event or flush starts another.
    fn drop(&mut self) {
        if !self.ended {
            self.queue.state.lock().has_job = false;
        }
    }
}

#[cfg(test)]
mod tests;

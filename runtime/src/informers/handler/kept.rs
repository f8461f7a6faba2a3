//! [`KeptObjects`]: the deleted objects that an informer keeps for its saved state.
//!
//! The core's [`Unfinished`] decides what is kept. This file adds the lock, and finds out how far each handler has come.
//! Only an informer with a `schema` or saved state has one.
//!
//! ```text
//! a commit, before readers see it ──► record ──► [ Unfinished ] ──► for_saving ──► the saved state
//! each handler's progress and queue ─► sweep ───┘
//! ```
//!
//! The lock is taken under the store's write lock. So nothing else is locked under it, and no object is dropped there.

use super::options::OwnQueue;
use super::shared::HandlerShared;
use crate::base::guard::CatchDropPanic;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, Mutex};
use informer_core::__private::saved::{ChangeKind, ConsumerId, EarlierObjects, Unfinished};
use informer_core::listener::Notification;
use informer_core::time::{Duration, Time};
use informer_core::{Key, Obj};
use std::any::Any;
use std::collections::HashMap;

/// The shortest interval between the sweeps that follow commits. A sweep visits every kept object.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// A `CatchDropPanic<Obj<T>>` of the informer's object type. Without that type, the bookkeeping is compiled only once.
type AnyObject = Arc<dyn Any + Send + Sync>;

/// The deleted and replaced objects whose change a handler has not finished with.
pub(crate) struct KeptObjects(Mutex<State>);

struct State {
    unfinished: Unfinished<AnyObject>,
    consumers: Vec<Consumer>,
    next_sweep: Time,
    /// The name of the handler that has most recently panicked or ended.
    last_unfinished: String,
    /// The name of a handler that has panicked or ended, if the limit has released an object of such a handler.
    incomplete_for: Option<String>,
    has_reported_limit: bool,
}

#[derive(Clone)]
struct Consumer {
    handler: Arc<HandlerShared>,
    own_queue: Option<OwnQueue>,
}

/// What a saved state needs beside the cached objects.
pub(crate) struct Earlier<T> {
    pub(crate) objects: Vec<Obj<T>>,
    /// The name of a handler for which the limit has released an object. It is returned at most once.
    pub(crate) incomplete_for: Option<String>,
}

/// The methods that pass objects. `T` must be the object type of the informer.
impl KeptObjects {
    /// Starts from a saved state that has these `earlier` objects.
    pub(crate) fn preload<T: Send + Sync + 'static>(&self, earlier: Vec<Obj<T>>) {
        let entries: Vec<_> = earlier.iter().map(|object| (object.key().to_key(), erase(object))).collect();
        self.0.lock().unfinished.preload(entries.into_iter());
    }

    /// Records the changes of a commit, and returns its position. The other arguments are as for
    /// [`Unfinished::begin_commit`].
    pub(crate) fn record<T: Send + Sync + 'static>(
        &self,
        changes: &[Notification<T>],
        is_list: bool,
        cached: usize,
    ) -> u64 {
        let unfinished = &mut self.0.lock().unfinished;
        let position = unfinished.begin_commit(is_list, cached);
        for change in changes {
            if let Some((kind, previous)) = classify(change) {
                unfinished.record(kind, change.key(), &|| erase(previous));
            }
        }
        position
    }

    /// Records that `handler` has panicked on `change`.
    pub(super) fn record_panic<T: Send + Sync + 'static>(&self, handler: &HandlerShared, change: &Notification<T>) {
        let Some((kind, previous)) = classify(change) else { return };
        let mut state = self.0.lock();
        state.last_unfinished.clone_from(&handler.name);
        state.unfinished.record_panic(handler.is_filtered, kind, change.key(), &|| erase(previous));
    }

    /// The objects that are kept for one handler.
    pub(crate) fn of_handler<T: 'static>(&self, handler: &HandlerShared) -> EarlierObjects<Obj<T>> {
        let objects = self.0.lock().unfinished.objects_of(id_of(handler));
        restore_all(&objects)
    }

    /// Returns the objects to add to a state that has no commit after `position`.
    pub(crate) fn for_saving<T: 'static>(&self, position: u64) -> Earlier<T> {
        self.sweep();
        let mut state = self.0.lock();
        let objects = state.unfinished.save(position);
        let incomplete_for = state.take_report();
        let released = state.unfinished.take_released();
        drop(state);
        drop(released);
        Earlier { objects: objects.iter().map(restore).collect(), incomplete_for }
    }
}

/// Following the handlers.
impl KeptObjects {
    pub(crate) fn new(seed: u64) -> Self {
        KeptObjects(Mutex::new(State {
            unfinished: Unfinished::new(seed),
            consumers: Vec::new(),
            next_sweep: Time::ZERO,
            last_unfinished: String::new(),
            incomplete_for: None,
            has_reported_limit: false,
        }))
    }

    /// Keeps objects for a new handler, even before it is attached.
    pub(crate) fn add(&self, handler: &Arc<HandlerShared>, own_queue: Option<OwnQueue>) {
        // What the new handler starts with depends on what the others have finished by now.
        self.sweep();
        let mut state = self.0.lock();
        state.unfinished.add(id_of(handler), handler.is_filtered);
        state.consumers.push(Consumer { handler: Arc::clone(handler), own_queue });
    }

    /// The position of the last commit.
    pub(crate) fn position(&self) -> u64 {
        self.0.lock().unfinished.position()
    }

    /// Sweeps, unless that was done within the last [`SWEEP_INTERVAL`].
    pub(crate) fn sweep_if_due(&self, now: Time) {
        let mut state = self.0.lock();
        if now >= state.next_sweep {
            state.next_sweep = now + SWEEP_INTERVAL;
            drop(state);
            self.sweep();
        }
    }

    /// Releases the objects that the handlers have finished with, and notes which handlers have ended.
    pub(crate) fn sweep(&self) {
        let consumers = self.0.lock().consumers.clone();
        for consumer in &consumers {
            self.sweep_consumer(consumer);
        }

        let mut state = self.0.lock();
        if state.unfinished.enforce_limit() {
            state.incomplete_for = Some(state.last_unfinished.clone());
        }
        let released = state.unfinished.take_released();
        drop(state);
        drop(released);
    }

    fn sweep_consumer(&self, consumer: &Consumer) {
        let id = id_of(&consumer.handler);
        let has_ended = consumer.has_ended();

        // The position comes first: the keys of the commits up to it have reached the queue.
        let position = consumer.handler.progress.processed().position;
        let mut queued = HashMap::new();
        if let Some(own_queue) = &consumer.own_queue {
            let keys = self.0.lock().unfinished.keys_until(id, position);
            for key in keys {
                queued.entry(key).or_insert_with_key(|key| own_queue.first_unfinished(key));
            }
        }

        let mut state = self.0.lock();
        state.unfinished.advance(id, position, &|key: &Key| queued.get(key).copied().flatten());
        if has_ended {
            state.last_unfinished.clone_from(&consumer.handler.name);
            if state.unfinished.is_incomplete(id) {
                state.incomplete_for = Some(consumer.handler.name.clone());
            }
            state.unfinished.end(id);
            // The caller has a clone, so the queue is not dropped under the lock.
            state.consumers.retain(|other| other.handler.id != consumer.handler.id);
        }
    }
}

impl State {
    /// The name of a handler whose objects are incomplete. Returns one at most once.
    fn take_report(&mut self) -> Option<String> {
        if self.has_reported_limit {
            return None;
        }
        let running = self.consumers.iter().find(|it| self.unfinished.is_incomplete(id_of(&it.handler)));
        let name = running.map(|it| it.handler.name.clone()).or_else(|| self.incomplete_for.clone())?;
        self.has_reported_limit = true;
        Some(name)
    }
}

impl Consumer {
    /// True if the handler's progress no longer counts.
    ///
    /// Workers read the live cache, which a drain does not stop. A worker could finish a deletion by reading a recreated
    /// object that is newer than the saved state. So the keys that are in a queue at the drain stay unfinished.
    fn has_ended(&self) -> bool {
        let has_workers = matches!(self.own_queue, Some(OwnQueue::Workers(_)));
        self.handler.is_closed() || (has_workers && self.handler.sealed.load(Ordering::Acquire))
    }
}

fn id_of(handler: &HandlerShared) -> ConsumerId {
    ConsumerId(handler.id.0)
}

/// Returns what `change` does, and the object that it deletes, replaces or adds. `None` if the version stays the same.
fn classify<T>(change: &Notification<T>) -> Option<(ChangeKind, &Obj<T>)> {
    let Some(old) = change.old() else { return Some((ChangeKind::Added, change.object())) };
    if matches!(change, Notification::Deleted { .. }) || change.is_recreation() {
        Some((ChangeKind::Deleted, old))
    } else if old.version() == change.object().version() {
        None
    } else {
        Some((ChangeKind::Replaced, old))
    }
}

fn erase<T: Send + Sync + 'static>(object: &Obj<T>) -> AnyObject {
    Arc::new(CatchDropPanic::new(object.clone()))
}

fn restore_all<T: 'static>(objects: &EarlierObjects<AnyObject>) -> EarlierObjects<Obj<T>> {
    EarlierObjects {
        needed: objects.needed.iter().map(restore).collect(),
        finished_by_another: objects.finished_by_another.iter().map(restore).collect(),
    }
}

fn restore<T: 'static>(object: &AnyObject) -> Obj<T> {
    let object: &CatchDropPanic<Obj<T>> =
        object.downcast_ref().expect("a kept object has the object type of its informer");
    Obj::clone(object)
}

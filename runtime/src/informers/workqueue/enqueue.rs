//! The handlers of `Informer::enqueue_to` and `Informer::enqueue_mapped`.
//!
//! | An object that | Is enqueued by |
//! |---|---|
//! | Decodes | Its notification |
//! | Is quarantined when the handler is attached | `on_synced`, which runs before the handler counts as synced |
//! | Enters the quarantine later, changes there, or leaves it | `on_quarantine`, on the driver |

use super::WorkQueue;
use crate::base::guard::CatchDropPanic;
use crate::base::sync::{Arc, Mutex};
use crate::informers::handler::{HandlerLoop, HandlerOptions, NonBlocking, OwnQueue, Registration};
use crate::informers::informer::{ForAdapters, InformerHandle};
use informer_core::__private::queue::{is_unfinished, of_quarantine, remember_dropped_keys};
use informer_core::Key;
use informer_core::listener::{Notification, ObjectChange};
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

/// [`MappedKeys`] is swept at this size, or at twice its size after the last sweep if that is more.
const MIN_SWEEP_SIZE: usize = 64;

/// Enqueues the keys of one change.
type Enqueue<T> = Arc<dyn Fn(&ObjectChange<'_, T>) + Send + Sync>;

/// Adds a handler that enqueues the key of each changed object. The caller runs the loop.
pub fn enqueuing_handler<T: Send + Sync + 'static>(
    informer: &InformerHandle<T>,
    queue: &WorkQueue<Key>,
) -> (Registration, Box<dyn HandlerLoop>) {
    let mut options = HandlerOptions::default();
    if informer.0.kept.is_some() {
        remember_dropped_keys(&mut queue.0.state.lock().queue);
        let queue = queue.clone();
        let store = Arc::clone(&informer.0.store);
        options.own_queue = Some(OwnQueue::Workers(Arc::new(move |key| {
            let is_cached = store.has_object(key);
            is_unfinished(&queue.0.state.lock().queue, key, is_cached)
        })));
    }

    let target = queue.clone();
    let (registration, handler) = attach(informer, options, Arc::new(move |change| target.add(change.key().to_key())));
    queue.0.sources.add(&informer.0.state, &registration);
    (registration, Box::new(NonBlocking(handler)))
}

/// Adds a handler that enqueues the keys that `map` returns for each change. The caller runs the loop.
pub fn mapping_handler<T, K, I>(
    informer: &InformerHandle<T>,
    queue: &WorkQueue<K>,
    map: impl Fn(&ObjectChange<'_, T>) -> I + Send + Sync + 'static,
) -> (Registration, Box<dyn HandlerLoop>)
where
    T: Send + Sync + 'static,
    K: Clone + Eq + Hash + Send + 'static,
    I: IntoIterator<Item = K>,
{
    let mut options = HandlerOptions::default();
    let mapped = informer.0.kept.is_some().then(|| MappedKeys::new(queue));
    if let Some(mapped) = mapped.clone() {
        // An update can take an object away from a key, as it can from a filter.
        options.is_filtered = true;
        options.own_queue = Some(OwnQueue::Workers(Arc::new(move |object| mapped.is_unfinished(object))));
    }

    let map = CatchDropPanic::new(map);
    let target = queue.clone();
    let enqueue = move |change: &ObjectChange<'_, T>| {
        for key in map(change) {
            match &mapped {
                Some(mapped) => mapped.enqueue(change.key().to_key(), key),
                None => target.add(key),
            }
        }
    };
    let (registration, handler) = attach(informer, options, Arc::new(enqueue));
    queue.0.sources.add(&informer.0.state, &registration);
    (registration, handler)
}

/// Adds a handler that passes every change to `enqueue`, as in the table of the [module](self).
fn attach<T: Send + Sync + 'static>(
    informer: &InformerHandle<T>,
    options: HandlerOptions,
    enqueue: Enqueue<T>,
) -> (Registration, Box<dyn HandlerLoop>) {
    // Coalescing cancels an add against a delete, although a worker may have read the object between the two.
    let mut options = options.with_overflow(informer.backpressure());

    let store = Arc::clone(&informer.0.store);
    let enqueue_initial = Arc::clone(&enqueue);
    options.on_synced = Some(Arc::new(move || {
        for object in &store.undecodable() {
            enqueue_initial(&object.into());
        }
    }));

    let store = Arc::clone(&informer.0.store);
    let enqueue_quarantined = Arc::clone(&enqueue);
    options.on_quarantine = Some(Arc::new(move |change| {
        let cached = store.inspect(|store| store.get(change.key().as_str()).cloned());
        enqueue_quarantined(&of_quarantine(change, cached.as_ref()));
    }));

    informer.handler(options, move |event: &Notification<T>| enqueue(&event.into()))
}

/// The keys to which the changes of each object were mapped. A saved state keeps the earlier version of a changed or
/// deleted object until the workers have succeeded with all of them.
struct MappedKeys<K> {
    queue: WorkQueue<K>,
    /// Locked before the queue.
    state: Mutex<MappedState<K>>,
}

struct MappedState<K> {
    by_object: HashMap<Key, HashSet<K>>,
    /// At least the number of keys in all sets.
    size: usize,
    sweep_size: usize,
}

impl<K: Clone + Eq + Hash> MappedKeys<K> {
    fn new(queue: &WorkQueue<K>) -> Arc<Self> {
        remember_dropped_keys(&mut queue.0.state.lock().queue);
        let state = MappedState { by_object: HashMap::new(), size: 0, sweep_size: MIN_SWEEP_SIZE };
        Arc::new(MappedKeys { queue: queue.clone(), state: Mutex::new(state) })
    }

    fn enqueue(&self, object: Key, key: K) {
        let mut state = self.state.lock();
        self.queue.add(key.clone());
        state.by_object.entry(object).or_default().insert(key);
        state.size += 1;

        if state.size >= state.sweep_size {
            state.by_object.retain(|_, keys| {
                keys.retain(|key| self.has_work_for(key));
                !keys.is_empty()
            });
            state.size = state.by_object.values().map(HashSet::len).sum();
            state.sweep_size = MIN_SWEEP_SIZE.max(2 * state.size);
        }
    }

    fn is_unfinished(&self, object: &Key) -> bool {
        self.state.lock().by_object.get(object).is_some_and(|keys| keys.iter().any(|key| self.has_work_for(key)))
    }

    fn has_work_for(&self, key: &K) -> bool {
        // A mapped key can outlive the object, so its delay may be a periodic check.
        let may_be_periodic = true;
        is_unfinished(&self.queue.0.state.lock().queue, key, may_be_periodic)
    }
}

//! The handlers of `Informer::enqueue_to` and `Informer::enqueue_mapped`.
//!
//! | An object that | Is enqueued by |
//! |---|---|
//! | Decodes | Its notification |
//! | Is quarantined when the handler is attached | `on_synced`, which runs before the handler counts as synced |
//! | Enters the quarantine later, changes there, or leaves it | `on_quarantine`, on the driver |

use super::WorkQueue;
use super::mapped_keys::MappedKeys;
use crate::base::guard::CatchDropPanic;
use crate::base::sync::Arc;
use crate::informers::handler::{EVERY_COMMIT, HandlerLoop, HandlerOptions, NonBlocking, OwnQueue, Registration};
use crate::informers::informer::{ForAdapters, InformerHandle};
use informer_core::__private::queue::{add_for_change, is_unfinished, of_quarantine, remember_dropped_keys};
use informer_core::Key;
use informer_core::listener::{Notification, ObjectChange};
use std::hash::Hash;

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
            is_unfinished(&queue.0.state.lock().queue, key, is_cached).then_some(EVERY_COMMIT)
        })));
    }

    let target = queue.clone();
    let enqueue = move |change: &ObjectChange<'_, T>| target.add_for_change(change.key().to_key());
    let (registration, handler) = attach(informer, options, Arc::new(enqueue));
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
        options.own_queue = Some(OwnQueue::Workers(Arc::new(move |object| mapped.first_unfinished(object))));
    }

    let map = CatchDropPanic::new(map);
    let target = queue.clone();
    let record = mapped.clone();
    let enqueue = move |change: &ObjectChange<'_, T>| {
        for key in map(change) {
            match &record {
                Some(mapped) => mapped.enqueue(change.key().to_key(), key),
                None => target.add_for_change(key),
            }
        }
    };
    let (registration, handler) = attach(informer, options, Arc::new(enqueue));
    if let Some(mapped) = mapped {
        mapped.follow(&registration);
    }
    queue.0.sources.add(&informer.0.state, &registration);
    (registration, handler)
}

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    fn add_for_change(&self, key: K) {
        self.update(|queue, now| add_for_change(queue, now, key));
    }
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

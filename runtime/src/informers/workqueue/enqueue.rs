//! The handler of `Informer::enqueue_to`.
//!
//! | An object that | Is enqueued by |
//! |---|---|
//! | Decodes | Its notification |
//! | Is quarantined when the handler is attached | `on_synced`, which runs before the handler counts as synced |
//! | Enters the quarantine later, changes there, or leaves it | `on_quarantine`, on the driver |

use super::WorkQueue;
use crate::base::sync::Arc;
use crate::informers::handler::{HandlerLoop, HandlerOptions, NonBlocking, OwnQueue, Registration};
use crate::informers::informer::{ForAdapters, InformerHandle};
use informer_core::__private::queue::{is_unfinished, remember_dropped_keys};
use informer_core::Key;
use informer_core::listener::Notification;

/// Adds a handler that enqueues the key of each changed object. The caller runs the loop.
pub fn enqueuing_handler<T: Send + Sync + 'static>(
    informer: &InformerHandle<T>,
    queue: &WorkQueue<Key>,
) -> (Registration, Box<dyn HandlerLoop>) {
    // Coalescing cancels an add against a delete, although a worker may have read the object between the two.
    let mut options = HandlerOptions::default().with_overflow(informer.backpressure());

    if informer.0.kept.is_some() {
        options.own_queue = Some(track_unfinished_keys(informer, queue));
    }

    let store = Arc::clone(&informer.0.store);
    let initial = queue.clone();
    options.on_synced = Some(Arc::new(move || {
        for object in store.undecodable() {
            initial.add(object.key().clone());
        }
    }));

    let quarantined = queue.clone();
    options.on_quarantine = Some(Arc::new(move |change| quarantined.add(change.key().clone())));

    let changed = queue.clone();
    let enqueue = move |event: &Notification<T>| changed.add(event.key().to_key());
    let (registration, handler) = informer.handler(options, enqueue);
    (registration, Box::new(NonBlocking(handler)))
}

/// Lets a saved state keep a deleted object until a worker has succeeded with its key.
fn track_unfinished_keys<T: Send + Sync + 'static>(informer: &InformerHandle<T>, queue: &WorkQueue<Key>) -> OwnQueue {
    remember_dropped_keys(&mut queue.0.state.lock().queue);
    let queue = queue.clone();
    let store = Arc::clone(&informer.0.store);
    OwnQueue::Workers(Arc::new(move |key| {
        let is_cached = store.has_object(key);
        is_unfinished(&queue.0.state.lock().queue, key, is_cached)
    }))
}

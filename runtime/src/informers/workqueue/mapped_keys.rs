//! [`MappedKeys`]: the changes of each object that the workers of `enqueue_mapped` have not finished with.
//!
//! A saved state keeps the earlier version of a changed or deleted object until each key to which that change was mapped has
//! had a successful attempt that began after the change.

use super::WorkQueue;
use crate::base::sync::{Arc, Mutex, OnceLock};
use crate::informers::handler::{ProcessedPosition, Registration};
use informer_core::__private::queue::{AddMark, add_for_change, is_covered, mark_add, remember_dropped_keys};
use informer_core::Key;
use std::collections::HashMap;
use std::hash::Hash;

/// The record is swept at this size, or at twice its size after the last sweep if that is more.
const MIN_SWEEP_SIZE: usize = 64;

pub(super) struct MappedKeys<K> {
    queue: WorkQueue<K>,
    handler: OnceLock<ProcessedPosition>,
    /// Locked before the queue.
    state: Mutex<State<K>>,
}

struct State<K> {
    by_object: HashMap<Key, HashMap<K, Adds>>,
    /// At least the number of keys of all objects.
    size: usize,
    sweep_size: usize,
}

/// The adds of one key for one object. The attempt in flight can cover the earlier ones, and only the next the later ones.
struct Adds {
    earlier: Option<Batch>,
    later: Batch,
}

/// Adds that one attempt will cover together.
#[derive(Clone, Copy)]
struct Batch {
    /// Their changes are from commits after this position.
    after: u64,
    mark: AddMark,
}

impl<K: Clone + Eq + Hash> MappedKeys<K> {
    pub(super) fn new(queue: &WorkQueue<K>) -> Arc<Self> {
        remember_dropped_keys(&mut queue.0.state.lock().queue);
        let state = State { by_object: HashMap::new(), size: 0, sweep_size: MIN_SWEEP_SIZE };
        Arc::new(MappedKeys { queue: queue.clone(), handler: OnceLock::new(), state: Mutex::new(state) })
    }

    /// Sets the handler that calls [`enqueue`](Self::enqueue).
    pub(super) fn follow(&self, handler: &Registration) {
        self.handler.get_or_init(|| handler.processed_position());
    }

    /// Adds `key` to the queue, for the change of `object` that the handler is processing.
    pub(super) fn enqueue(&self, object: Key, key: K) {
        let after = self.handler.get().map_or(0, ProcessedPosition::get);
        let mut state = self.state.lock();
        let keys = state.by_object.entry(object).or_default();
        let unfinished = keys.get(&key).and_then(|adds| self.first_unfinished_batch(&key, adds));
        let mark = self.queue.update(|queue, now| {
            let mark = mark_add(queue, &key);
            add_for_change(queue, now, key.clone());
            mark
        });

        match (keys.get_mut(&key), unfinished) {
            (Some(adds), Some(_)) if adds.later.mark == mark => {}
            (Some(adds), Some(first)) => {
                adds.earlier = Some(Batch { after: first.after, mark: adds.later.mark.max(first.mark) });
                adds.later = Batch { after, mark };
            }
            (Some(_) | None, _) => _ = keys.insert(key, Adds { earlier: None, later: Batch { after, mark } }),
        }

        state.size += 1;
        if state.size >= state.sweep_size {
            self.sweep(&mut state);
        }
    }

    fn sweep(&self, state: &mut State<K>) {
        state.by_object.retain(|_, keys| {
            keys.retain(|key, adds| self.first_unfinished_batch(key, adds).is_some());
            !keys.is_empty()
        });
        state.size = state.by_object.values().map(HashMap::len).sum();
        state.sweep_size = MIN_SWEEP_SIZE.max(2 * state.size);
    }

    /// The position of the first commit whose change of `object` may be unfinished.
    pub(super) fn first_unfinished(&self, object: &Key) -> Option<u64> {
        let state = self.state.lock();
        let batches =
            state.by_object.get(object)?.iter().filter_map(|(key, adds)| self.first_unfinished_batch(key, adds));
        batches.map(|batch| batch.after + 1).min()
    }

    fn first_unfinished_batch(&self, key: &K, adds: &Adds) -> Option<Batch> {
        let queue = &self.queue.0.state.lock().queue;
        adds.earlier.into_iter().chain([adds.later]).find(|batch| !is_covered(queue, key, batch.mark))
    }
}

//! What `informer-testkit` needs from a work queue.

use super::WorkQueue;
use informer_core::__private::queue::{end_bursts, failing_keys};
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::hash::Hash;

/// The most keys whose error a queue remembers.
const MAX_ERRORS: usize = 100;

/// The latest error of the keys that have failed most recently. A key is its `Debug` text.
#[derive(Default)]
pub(super) struct RecentErrors(VecDeque<(String, String)>);

impl RecentErrors {
    pub(super) fn add(&mut self, key: String, error: String) {
        self.0.retain(|(other, _)| *other != key);
        self.0.truncate(MAX_ERRORS - 1);
        self.0.push_front((key, error));
    }
}

/// A work queue without its key type.
pub trait AnyQueue: Debug + Send + Sync {
    /// How often a key was queued so far, if none is ready or being processed.
    fn adds_if_idle(&self) -> Option<u64>;
    /// Makes every debounced key ready. Returns false if there is none.
    fn end_bursts(&self) -> bool;
    /// True if a key waits for any delay.
    fn has_delayed_keys(&self) -> bool;
    /// Makes every delayed key ready.
    fn skip_delays(&self);
    /// Describes the keys that are failing, and the latest panic of a worker since the last call.
    fn take_problems(&self, limit: usize) -> Vec<String>;
}

impl<K: Clone + Eq + Hash + Debug + Send> AnyQueue for WorkQueue<K> {
    fn adds_if_idle(&self) -> Option<u64> {
        // Nobody may be left to take the keys of a queue that was shut down.
        self.update(|queue, _| {
            let is_idle = queue.processing() == 0 && (queue.is_empty() || queue.is_shutting_down());
            is_idle.then(|| queue.adds())
        })
    }

    fn end_bursts(&self) -> bool {
        self.update(end_bursts)
    }

    fn has_delayed_keys(&self) -> bool {
        self.0.state.lock().queue.delayed() > 0
    }

    fn skip_delays(&self) {
        self.update(informer_core::__private::queue::skip_delays);
    }

    fn take_problems(&self, limit: usize) -> Vec<String> {
        let mut state = self.0.state.lock();
        let keys = failing_keys(&state.queue);
        let panic = state.last_panic.take();
        let errors = BTreeMap::from_iter(state.errors.0.clone());
        drop(state);
        let describe = |key: &K| {
            let key = format!("{key:?}");
            let error = errors.get(&key).map_or("its last attempt in a work queue has failed", String::as_str);
            format!("{key}: {error}")
        };
        keys.iter().take(limit).map(describe).chain(panic).collect()
    }
}

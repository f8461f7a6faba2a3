//! Ends a queue, at once or after its keys are done: client-go's `ShutDown` and `ShutDownWithDrain`.

use super::timers::NO_TIMER;
use super::{Place, QueuePhase, WorkQueue};
use core::hash::{BuildHasher, Hash};

/// Which keys the workers have not finished with. A saved state keeps the deleted objects of those keys.
impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Makes [`is_unfinished`](Self::is_unfinished) include the keys that the shutdown drops or rejects.
    pub(crate) fn remember_dropped_keys(&mut self) {
        self.dropped.get_or_insert_default();
    }

    /// True if the key is ready, in processing or failing, or was lost to the shutdown.
    ///
    /// A plain delay counts only if the key has no cached object. Otherwise it is a periodic check, which never ends.
    pub(crate) fn is_unfinished(&self, key: &K, is_cached: bool) -> bool {
        self.was_dropped(key)
            || self.find(key).is_some_and(|slot| self.bursts.due(slot).is_some())
            || self.state(key).is_some_and(|state| state.place != Place::Idle || state.retries > 0 || !is_cached)
    }

    pub(super) fn was_dropped(&self, key: &K) -> bool {
        self.dropped.as_ref().is_some_and(|dropped| dropped.contains(&self.hasher.hash_one(key)))
    }

    /// Notes an add that comes after the shutdown.
    #[cold]
    pub(super) fn reject(&mut self, key: &K) {
        if let Some(dropped) = &mut self.dropped {
            dropped.insert(self.hasher.hash_one(key));
        }
    }
}

impl<K> WorkQueue<K> {
    /// Shuts the queue down. Further adds are ignored and delays are dropped, but ready keys are still handed out. It
    /// also ends a wait for a drain.
    pub fn shut_down(&mut self) {
        self.begin_shutdown(QueuePhase::ShutDown);
    }

    /// Like [`shut_down`](Self::shut_down), but the caller should wait until [`is_drained`](Self::is_drained). Retries
    /// of failing workers are rejected, so the drain terminates.
    pub fn shut_down_with_drain(&mut self) {
        self.begin_shutdown(QueuePhase::Draining);
    }

    fn begin_shutdown(&mut self, phase: QueuePhase) {
        self.phase = phase;
        self.bursts.clear();
        for timer in self.timers.take() {
            let entry = &mut self.entries[timer.slot as usize];
            entry.timer = NO_TIMER;
            if let Some(dropped) = &mut self.dropped {
                dropped.insert(entry.hash);
            }
            self.drop_if_vacant(timer.slot);
        }
        self.check_step();
    }

    /// True after [`shut_down`](Self::shut_down) or [`shut_down_with_drain`](Self::shut_down_with_drain).
    pub fn is_shutting_down(&self) -> bool {
        self.phase != QueuePhase::Open
    }

    /// True if the last shutdown call was [`shut_down_with_drain`](Self::shut_down_with_drain). To wait for a drain,
    /// wait while this is true and [`is_drained`](Self::is_drained) is false. A later [`shut_down`](Self::shut_down)
    /// then ends the wait immediately.
    pub fn is_draining(&self) -> bool {
        self.phase == QueuePhase::Draining
    }

    /// True once the queue is shutting down and no key is ready or in processing. Unlike client-go, which waits only
    /// for keys in flight, a drain includes the queued ones.
    pub fn is_drained(&self) -> bool {
        self.is_shutting_down() && self.ready.is_empty() && self.processing == 0
    }

    /// True once [`get`](Self::get) will never return another key: the queue is shutting down, no key is ready, and no
    /// key in processing was added again. Workers may then exit.
    pub fn is_exhausted(&self) -> bool {
        self.is_shutting_down() && self.ready.is_empty() && self.again == 0
    }
}

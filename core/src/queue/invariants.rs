//! Asserts that the queue's entries, lists, timers and counters agree.

use super::timers::NO_TIMER;
use super::{Place, WorkQueue};
use core::hash::Hash;

/// Debug builds check every entry after each call only while the queue's capacity is at most this, because the check
/// takes time proportional to the capacity.
#[cfg(debug_assertions)]
pub(crate) const CHECKED: usize = 64;

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Asserts all invariants. It visits every key, so it is meant for tests.
    ///
    /// # Panics
    ///
    /// If an invariant is violated. The message names it.
    pub fn check(&self) {
        self.check_counts();
        self.check_entries();
        for (slot, entry) in &self.entries {
            assert_eq!(self.find(&entry.key), Some(slot as u32), "slot {slot} cannot be found by its key");
        }
    }
}

impl<K> WorkQueue<K> {
    #[cfg(not(debug_assertions))]
    pub(super) fn check_step(&self) {}

    /// Runs after every call in debug builds. Checks the counters, and each entry if the capacity is at most
    /// [`CHECKED`].
    #[cfg(debug_assertions)]
    pub(super) fn check_step(&self) {
        self.check_counts();
        if self.entries.capacity() <= CHECKED {
            self.check_entries();
        }
    }

    fn check_counts(&self) {
        assert_eq!(self.table.len(), self.entries.len(), "every key must have one table entry");
        assert!(self.ready.len() + self.processing <= self.entries.len(), "a key is ready or processed once");
        assert!(self.again <= self.processing, "only keys in processing can be marked to run again");
        assert!(self.timers.len() == 0 || !self.is_shutting_down(), "a delay outlives the queue");
        assert!(
            self.next_deadline().is_none_or(|deadline| deadline.at > self.clock.now()),
            "a due key was left behind"
        );
    }

    /// Checks each entry against the counters.
    fn check_entries(&self) {
        self.timers.check(|slot| self.entries[slot as usize].timer);
        let mut ready = alloc::vec![false; self.entries.iter().last().map_or(0, |(slot, _)| slot + 1)];
        for slot in self.ready.iter() {
            assert!(!core::mem::replace(&mut ready[*slot as usize], true), "slot {slot} is ready twice");
        }
        let mut processing = 0;
        let mut again = 0;
        let mut delayed = 0;
        for (slot, entry) in &self.entries {
            assert!(!entry.is_vacant(), "slot {slot} is vacant but not freed");
            assert_eq!(entry.stage.place() == Place::Ready, ready[slot], "slot {slot} is {:?}", entry.stage.place());
            let found = self.table.find(entry.hash, |at| *at as usize == slot);
            assert!(found.is_some(), "slot {slot} is not in the table");
            processing += usize::from(matches!(entry.stage.place(), Place::Processing | Place::ProcessingAgain));
            again += usize::from(entry.stage.place() == Place::ProcessingAgain);
            delayed += usize::from(entry.timer != NO_TIMER);
        }
        assert_eq!((processing, again, delayed), (self.processing, self.again, self.timers.len()));
    }
}

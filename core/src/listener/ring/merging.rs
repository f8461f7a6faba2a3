//! Merges the changes of each key while a handler is behind.
//!
//! ```text
//! buffered:  a 1→2   b added   c 4→5        pushed: a 2→3, b deleted, d added
//! result:    a 1→3   (b)       c 4→5   d added
//! ```
//!
//! This file finds a key's last entry through the *merge index*, `Ring::merging`, and [`join`] decides what the two
//! changes become. `(b)` is a placeholder, because removing an entry would change the numbers of those behind it.
//! Merging ends when the ring is empty.
//!
//! | Policy | Merges | A merged deletion is delivered |
//! |---|---|---|
//! | [`Overflow::Coalesce`] | All buffered changes | At its key's position |
//! | [`Overflow::Grow`] | The changes past the limit | Before the other merged changes |
//!
//! Merging moves a key's later changes ahead of those of other keys. If a new Pod takes the address of a deleted one, a
//! handler could then receive the deletion last, and erase the new Pod from its map of addresses. So `Grow` moves the
//! deletions ahead too.

use super::{Overflow, Ring};
use crate::event::Notification;
use crate::listener::coalesce::{Joined, join};
use crate::listener::entry::RingEntry;
use crate::object::KeyRef;
use crate::store::{HashAt, Positions};
use alloc::collections::VecDeque;
use core::hash::BuildHasher;

/// So few placeholders are not worth removing, which rebuilds the merge index.
const TOLERATED_PLACEHOLDERS: usize = 64;

impl<T> Ring<T> {
    /// Starts merging: copies the notifications out of shared batches and indexes them by key. Drops a resync that has
    /// not started, because it would repeat versions that merged entries are about to overtake.
    pub(super) fn begin_merging(&mut self) {
        let mut entries = VecDeque::with_capacity(self.buffered + 1);
        for entry in core::mem::take(&mut self.entries) {
            match entry {
                RingEntry::Batch { batch, at } => {
                    let before = entries.len();
                    for change in self.recreated.copied(&batch, at) {
                        entries.push_back(RingEntry::Change(change));
                    }
                    // Each joined recreation now counts as one instead of two.
                    let undelivered = batch.len() - at;
                    let copied = entries.len() - before;
                    self.buffered -= undelivered - copied;
                }
                RingEntry::Resync(position) if !position.has_started() => drop(position),
                RingEntry::Resync(_)
                | RingEntry::History(_)
                | RingEntry::Replay(_)
                | RingEntry::Synced
                | RingEntry::Change(_)
                | RingEntry::Nothing(_) => {
                    entries.push_back(entry);
                }
            }
        }
        self.entries = entries;
        // Nothing is merged into a change that counts as running.
        self.merged_from = self.front_number + u64::from(self.first_counts_as_running());
        self.index_entries();
    }

    /// Starts merging the changes that are pushed from now on. Those that are buffered stay as they are.
    pub(super) fn begin_merging_at_end(&mut self) {
        self.merged_from = self.front_number + self.entries.len() as u64;
        self.index_entries();
    }

    /// Coalesces a notification with the last buffered change of its key, or appends it if there is none.
    pub(super) fn merge(&mut self, notification: Notification<T>) {
        let key = notification.key();
        let hash = self.hasher.hash_one(key);
        let last = self.merging.as_ref().expect("the ring is merging");
        let Some(number) = self.find_last(last, hash, key) else {
            if self.goes_first(&notification) {
                self.buffered += 1;
                self.deletions.push_back(notification);
            } else {
                self.append(notification);
                self.index_newest(hash, None);
            }
            return;
        };

        let at = (number - self.front_number) as usize;
        // `Synced` only fills the position until the joined entry replaces it.
        let before = core::mem::replace(&mut self.entries[at], RingEntry::Synced);
        match join(before, notification) {
            Joined::One(RingEntry::Change(deletion)) if self.goes_first(&deletion) => {
                self.stats.merged += 1;
                self.placeholders += 1;
                self.entries[at] = RingEntry::Nothing(deletion.key().to_key());
                self.deletions.push_back(deletion);
            }
            Joined::One(joined) => {
                self.stats.merged += 1;
                if matches!(joined, RingEntry::Nothing(_)) {
                    // The add and the delete cancelled out. The key keeps its position.
                    self.buffered -= 1;
                    self.placeholders += 1;
                    self.stats.hidden += 1;
                }
                self.entries[at] = joined;
            }
            Joined::Refilled(joined) => {
                self.placeholders -= 1;
                self.buffered += 1;
                self.entries[at] = joined;
            }
            Joined::Two(before, after) => {
                self.entries[at] = before;
                self.append(after);
                self.index_newest(hash, Some(number));
            }
        }

        let is_mostly_placeholders = self.placeholders > self.entries.len() / 2;
        if self.placeholders > TOLERATED_PLACEHOLDERS && is_mostly_placeholders {
            self.entries.retain(|entry| !matches!(entry, RingEntry::Nothing(_)));
            self.placeholders = 0;
            self.index_entries();
        }
    }

    /// True if a merged change belongs in `Ring::deletions`.
    fn goes_first(&self, change: &Notification<T>) -> bool {
        matches!(self.overflow, Overflow::Grow { .. }) && matches!(change, Notification::Deleted { .. })
    }

    /// Takes the next of `Ring::deletions`, once the entries from before the merge are delivered.
    pub(super) fn pop_merged_deletion(&mut self) -> Option<Notification<T>> {
        if self.front_number < self.merged_from {
            return None;
        }
        let deletion = self.deletions.pop_front()?;
        self.buffered -= 1;
        self.reset_if_caught_up();
        Some(deletion)
    }

    /// Builds the merge index from the entries that accept changes.
    fn index_entries(&mut self) {
        let first = self.merged_from.saturating_sub(self.front_number) as usize;
        let mut last = Positions::with_capacity(self.entries.len() - first);
        for at in first..self.entries.len() {
            let Some(key) = self.entries[at].key() else { continue };
            let number = self.front_number + at as u64;
            let hash = self.hasher.hash_one(key);
            match self.find_last(&last, hash, key) {
                Some(previous) => last.replace(hash, previous, number),
                None => last.insert(hash, number, self),
            }
        }
        self.merging = Some(last);
    }

    /// Records the newest entry as the last one of its key, in place of the entry numbered `previous`.
    fn index_newest(&mut self, hash: u64, previous: Option<u64>) {
        let number = self.front_number + self.entries.len() as u64 - 1;
        let mut last = self.merging.take().expect("the ring is merging");
        match previous {
            Some(previous) => last.replace(hash, previous, number),
            None => last.insert(hash, number, self),
        }
        self.merging = Some(last);
    }

    /// Removes the entry that was just popped from the merge index, before `front_number` moves on.
    pub(super) fn unindex_front(&mut self, entry: &RingEntry<T>) {
        let (Some(last), Some(key)) = (&mut self.merging, entry.key()) else { return };
        last.remove(self.hasher.hash_one(key), self.front_number);
    }

    /// The number of the last entry of `key`.
    #[inline]
    fn find_last(&self, last: &Positions<u64>, hash: u64, key: KeyRef<'_>) -> Option<u64> {
        last.find(hash, |number| self.key_of(*number) == Some(key))
    }

    fn key_of(&self, number: u64) -> Option<KeyRef<'_>> {
        self.entries.get(number.checked_sub(self.front_number)? as usize)?.key()
    }
}

impl<T> HashAt<u64> for Ring<T> {
    fn hash_at(&self, number: u64) -> u64 {
        self.key_of(number).map_or(0, |key| self.hasher.hash_one(key))
    }
}

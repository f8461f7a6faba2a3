//! Lends a ring's first entry to its handler, so that the handler needs the lock once for a batch or a snapshot.
//!
//! ```text
//! turn ──► the handler reads its Cursor without the lock ──► walked, any number of times ──► recall
//! ```
//!
//! The entry stays in the ring meanwhile. After a recall, what the handler has not reached is buffered as before, and
//! can be merged.

use super::{Delivery, Ring, Turn};
use crate::listener::cursor::{Cursor, next_initial_add, next_resync_update};
use crate::listener::entry::RingEntry;

impl<T> Ring<T> {
    /// Like [`pop`](Self::pop), but returns a cursor over the whole first entry if that is a batch or a snapshot.
    /// Report progress with [`walked`](Self::walked) and return the entry with [`recall`](Self::recall). The producer
    /// may make both calls if it shares the position with the handler. Merged changes, and the batches of a full ring,
    /// are returned one notification at a time.
    ///
    /// # Panics
    ///
    /// In debug builds, if the first entry is borrowed.
    pub fn turn(&mut self) -> Option<Turn<T>> {
        debug_assert!(!self.borrowed, "call recall() before turn() while a cursor is borrowed");
        if let Some(walk) = self.lend() {
            self.borrowed = true;
            self.idle = false;
            return Some(Turn::Cursor(walk));
        }
        if let Some(walk) = self.pop_last_of_batch() {
            self.idle = false;
            self.resume_if_drained();
            return Some(Turn::Cursor(walk));
        }
        Some(match self.pop()? {
            Delivery::Notification(notification) => Turn::Cursor(Cursor::one(notification)),
            Delivery::Synced => Turn::Synced,
        })
    }

    /// Lends the front entry to the handler as a cursor, if it is a batch or a snapshot that can be read outside the
    /// lock.
    fn lend(&mut self) -> Option<Cursor<T>> {
        if self.disconnected {
            return None;
        }
        match self.entries.front_mut()? {
            RingEntry::Batch { batch, at } if !self.full => {
                let walk = Cursor::batch(batch.clone(), *at, self.recreated);
                self.buffered -= walk.place() - *at;
                *at = walk.place();
                Some(walk)
            }
            RingEntry::Replay(position) => {
                let added = next_initial_add(&position.snapshot, &mut position.at)?;
                Some(Cursor::replay(position.snapshot.clone(), position.at, added))
            }
            RingEntry::Resync(position) => {
                let repeat = next_resync_update(&position.snapshot, &mut position.at)?;
                Some(Cursor::resync(position.snapshot.clone(), position.at, repeat))
            }
            RingEntry::Batch { .. }
            | RingEntry::Change(_)
            | RingEntry::History(_)
            | RingEntry::Synced
            | RingEntry::Nothing(_) => None,
        }
    }

    /// Pops the last notification of a batch together with the batch. This may be the last handle, and its objects must
    /// not be dropped here, under the caller's lock.
    fn pop_last_of_batch(&mut self) -> Option<Cursor<T>> {
        let Some(RingEntry::Batch { batch, at }) = self.entries.front() else { return None };
        let (next, _) = self.recreated.step(batch, *at);
        if self.disconnected || next < batch.len() {
            return None;
        }
        let Some(RingEntry::Batch { batch, at }) = self.pop_entry() else { return None };
        self.buffered -= batch.len() - at;
        Some(Cursor::batch(batch, at, self.recreated))
    }

    /// True if the handler has a cursor that has not been recalled.
    pub fn is_lent(&self) -> bool {
        self.borrowed
    }

    /// Records that the handler's cursor has reached `place`. Earlier notifications no longer count as buffered.
    pub fn walked(&mut self, place: usize) {
        if !self.borrowed {
            return;
        }
        match self.entries.front_mut() {
            Some(RingEntry::Batch { at, .. }) => {
                self.buffered -= place - *at;
                *at = place;
            }
            Some(RingEntry::Replay(position) | RingEntry::Resync(position)) => position.at = place,
            Some(RingEntry::Change(_) | RingEntry::History(_) | RingEntry::Synced | RingEntry::Nothing(_)) | None => {
                unreachable!("a borrowed first entry is a batch or a snapshot")
            }
        }
    }

    /// Takes back the borrowed entry at `place`. The handler must not advance further; the rest stays buffered.
    pub fn recall(&mut self, place: usize) {
        self.walked(place);
        if !core::mem::take(&mut self.borrowed) {
            return;
        }
        let is_used_up = matches!(self.entries.front(), Some(RingEntry::Batch { batch, at }) if *at == batch.len());
        if is_used_up {
            self.pop_entry();
        }
    }
}

//! Lets a controller send the retries of a key to the backlog, so that they do not delay live changes.

use super::ready::Rank;
use super::{Priority, Ticket, WorkQueue};
use core::hash::Hash;

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Makes a key that is being processed return with low priority, unless it is added with normal priority after this
    /// call.
    pub(crate) fn demote(&mut self, ticket: &Ticket) {
        self.entries[ticket.slot as usize].rank = Rank::Demoted;
    }

    /// Undoes [`demote`](Self::demote). A ready key keeps its position.
    pub(crate) fn end_demotion(&mut self, key: &K) {
        let Some(slot) = self.find(key) else { return };
        let entry = &mut self.entries[slot as usize];
        if entry.rank == Rank::Demoted {
            entry.rank = Rank::Low;
        }
    }

    /// The priority with which the end of a delay would queue the key.
    pub(crate) fn returning_priority(&self, key: &K) -> Priority {
        self.find(key).map_or(Priority::Normal, |slot| self.entries[slot as usize].rank.returning())
    }
}

//! One entry in a handler's buffer.

use super::batch::Batch;
use crate::event::Notification;
use crate::object::{Key, KeyRef};
use crate::store::Snapshot;
use alloc::vec::IntoIter;

/// Undelivered notifications, or a marker, in a handler's ring.
pub(super) enum RingEntry<T> {
    /// The undelivered part of a batch, starting at `at`.
    Batch { batch: Batch<T>, at: usize },
    /// One notification that this ring owns, so that later ones can be merged into it.
    Change(Notification<T>),
    /// The history of the earlier objects of a saved state, which precedes the initial state. Nothing is merged into it.
    History(IntoIter<Notification<T>>),
    /// The initial state.
    Replay(SnapshotPosition<T>),
    /// A repeat of every object.
    Resync(SnapshotPosition<T>),
    /// The end of the initial state.
    Synced,
    /// A placeholder for an add and delete that cancelled out. It is reused if the key is added again.
    Nothing(Key),
}

/// A position in a snapshot.
pub(super) struct SnapshotPosition<T> {
    pub(super) snapshot: Snapshot<T>,
    pub(super) at: usize,
}

impl<T> SnapshotPosition<T> {
    /// True if delivery has begun, which it can have only for a ring's first entry.
    pub(super) fn has_started(&self) -> bool {
        self.at > 0
    }
}

impl<T> RingEntry<T> {
    /// The key of an entry that is about one object.
    pub(super) fn key(&self) -> Option<KeyRef<'_>> {
        match self {
            RingEntry::Change(notification) => Some(notification.key()),
            RingEntry::Nothing(key) => Some(key.borrowed()),
            RingEntry::Batch { .. }
            | RingEntry::History(_)
            | RingEntry::Replay(_)
            | RingEntry::Resync(_)
            | RingEntry::Synced => None,
        }
    }
}

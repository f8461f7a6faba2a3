//! One entry in a handler's buffer.

use super::batch::Batch;
use crate::event::Notification;
use crate::object::{Key, KeyRef};
use crate::store::Snapshot;

pub(super) enum Entry<T> {
    /// What is left of a batch.
    Batch {
        batch: Batch<T>,
        at: usize,
    },
    Change(Notification<T>),
    /// The initial state.
    Replay(Place<T>),
    Resync(Place<T>),
    Synced,
    /// Added and deleted before the handler looked; the place is used again if the key comes back.
    Nothing(Key),
}

/// How far a snapshot was walked.
pub(super) struct Place<T> {
    pub(super) snapshot: Snapshot<T>,
    pub(super) at: usize,
}

impl<T> Entry<T> {
    pub(super) fn key(&self) -> Option<KeyRef<'_>> {
        match self {
            Entry::Change(notification) => Some(notification.key()),
            Entry::Nothing(key) => Some(key.borrowed()),
            Entry::Batch { .. } | Entry::Replay(_) | Entry::Resync(_) | Entry::Synced => None,
        }
    }
}

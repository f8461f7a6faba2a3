//! [`Expected`]: the reconciles for which the other parents wait.

use crate::object::Key;
use crate::time::Duration;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// How long the others wait. The parent may be held, or its reconcile may hang. Time in the work queue does not count.
const RECONCILE_WAIT: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct Expected {
    /// The parents that a new leader has not reconciled yet. One of them may rank first, or may have failed.
    unseen: BTreeSet<Key>,
    last_seen: Duration,
    /// An unseen parent that was in the work queue at the last check.
    queued_unseen: Option<Key>,
    /// The waiting parents that were woken to take a slot.
    invited: BTreeMap<Key, Invitation>,
}

struct Invitation {
    since: Duration,
    /// The parent was in the work queue at the last check.
    was_queued: bool,
}

impl Expected {
    pub(super) fn new(now: Duration, unseen: Vec<Key>) -> Self {
        Expected { unseen: unseen.into_iter().collect(), last_seen: now, ..Expected::default() }
    }

    pub(super) fn has_unseen(&self) -> bool {
        !self.unseen.is_empty()
    }

    pub(super) fn see(&mut self, now: Duration, key: &Key) {
        if self.unseen.remove(key) {
            self.last_seen = now;
        }
    }

    pub(super) fn remove(&mut self, key: &Key) {
        self.unseen.remove(key);
        self.invited.remove(key);
    }

    /// Invites those of `keys` that have no invitation yet, and returns them.
    pub(super) fn invite(&mut self, now: Duration, mut keys: Vec<Key>) -> Vec<Key> {
        keys.retain(|key| !self.invited.contains_key(key));
        self.invited.extend(keys.iter().map(|key| (key.clone(), Invitation { since: now, was_queued: true })));
        keys
    }

    /// Restarts the wait for the parents that are in the work queue, or were at the last check.
    pub(super) fn extend(&mut self, now: Duration, is_queued: &dyn Fn(&Key) -> bool) {
        let earlier = self.queued_unseen.take();
        if earlier.is_some() {
            self.last_seen = now;
        }
        // The search goes on from the last result, so that it does not visit all held parents in each call.
        let later = earlier.into_iter().flat_map(|key| self.unseen.range(key..));
        self.queued_unseen = later.chain(&self.unseen).find(|key| is_queued(key)).cloned();

        for (key, invitation) in &mut self.invited {
            let is_queued = is_queued(key);
            if is_queued || invitation.was_queued {
                *invitation = Invitation { since: now, was_queued: is_queued };
            }
        }
    }

    pub(super) fn expire_unseen(&mut self, now: Duration) {
        if self.queued_unseen.is_none() && now.saturating_sub(self.last_seen) >= RECONCILE_WAIT {
            self.unseen.clear();
        }
    }

    pub(super) fn expired_invitations(&self, now: Duration) -> Vec<Key> {
        let expired = self.invited.iter().filter(|(_, it)| now.saturating_sub(it.since) >= RECONCILE_WAIT);
        expired.map(|(key, _)| key.clone()).collect()
    }
}

//! [`Unreadable`]: runs a key again when a cache that its reconcile had to skip becomes readable.
//!
//! A cache that catches up and finds no change delivers no event. Without this, a cluster that returns would not get what
//! was changed during its outage.

use crate::base::sync::Arc;
use crate::informers::informer::{ChangeListener, Status};
use informer_core::Key;
use std::collections::BTreeSet;

/// The keys for which `is_readable` has returned false. Each informer has a key once, as the work queue has.
#[derive(Default)]
pub(super) struct Unreadable(Vec<Waiting>);

struct Waiting {
    informer: Arc<Status>,
    keys: BTreeSet<Key>,
}

impl Unreadable {
    /// Returns true if the informer is new here, so that a worker has to call [`take_ready`](Self::take_ready).
    pub(super) fn add(&mut self, informer: &Arc<Status>, key: Key) -> bool {
        if let Some(waiting) = self.0.iter_mut().find(|waiting| Arc::ptr_eq(&waiting.informer, informer)) {
            waiting.keys.insert(key);
            return false;
        }
        self.0.push(Waiting { informer: Arc::clone(informer), keys: BTreeSet::from([key]) });
        true
    }

    /// Takes the keys of the informers that are readable now, and forgets those of stopped ones. `listener` is notified when
    /// one of the others changes.
    pub(super) fn take_ready(&mut self, listener: &Arc<ChangeListener>) -> Vec<Key> {
        let mut ready = Vec::new();
        for waiting in std::mem::take(&mut self.0) {
            waiting.informer.freshness.listen(listener);
            if waiting.informer.is_readable() {
                ready.extend(waiting.keys);
            } else if waiting.informer.lifecycle.ending().is_none() {
                self.0.push(waiting);
            }
        }
        ready
    }
}

//! [`Delivered`]: the objects of one kind that a consumer has received.
//!
//! When a kind gets another informer, its initial state is compared with these, as in a relist.

use informer_core::Obj;
use informer_core::listener::{Cause, Notification};
use std::collections::HashSet;
use std::hash::{Hash, Hasher};

pub(super) struct Delivered<T> {
    /// From the present informer.
    current: HashSet<ByKey<T>>,
    /// From earlier informers, and not yet seen in the present one's initial state.
    earlier: HashSet<ByKey<T>>,
}

/// An object that is compared and hashed by its key.
struct ByKey<T>(Obj<T>);

impl<T> Delivered<T> {
    pub(super) fn new() -> Self {
        Delivered { current: HashSet::new(), earlier: HashSet::new() }
    }

    /// Expects the initial state of another informer.
    pub(super) fn begin_again(&mut self) {
        self.earlier.extend(std::mem::take(&mut self.current));
    }

    /// Records a notification of the present informer, and passes what it means for the consumer to `emit`.
    pub(super) fn apply(&mut self, notification: Notification<T>, mut emit: impl FnMut(Notification<T>)) {
        let object = ByKey(notification.object().clone());
        if matches!(notification, Notification::Deleted { .. }) {
            self.current.remove(&object);
            return emit(notification);
        }
        let earlier = self.earlier.take(&object);
        let new = object.0.clone();
        self.current.replace(object);
        match earlier {
            None => emit(notification),
            Some(ByKey(old)) if old.uid() == new.uid() => {
                emit(Notification::Updated { old, new, cause: Cause::Relist })
            }
            Some(ByKey(old)) => {
                emit(missed_deletion(old));
                emit(Notification::Added { object: new, initial: false, cause: Cause::Relist });
            }
        }
    }

    /// The deletions of the objects that the initial state has lacked, unless they still exist.
    pub(super) fn end_initial_state(&mut self, exists: impl Fn(&Obj<T>) -> bool) -> Vec<Notification<T>> {
        let missing = self.earlier.extract_if(|object| !exists(&object.0));
        let deletions = missing.map(|object| missed_deletion(object.0)).collect();
        self.earlier.shrink_to_fit();
        deletions
    }

    /// The deletions of all objects.
    pub(super) fn into_deletions(self) -> impl Iterator<Item = Notification<T>> {
        self.current.into_iter().chain(self.earlier).map(|object| missed_deletion(object.0))
    }
}

fn missed_deletion<T>(old: Obj<T>) -> Notification<T> {
    Notification::Deleted { object: old.clone(), old, cause: Cause::Relist, final_state_known: false }
}

impl<T> PartialEq for ByKey<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0.key() == other.0.key()
    }
}

impl<T> Eq for ByKey<T> {}

impl<T> Hash for ByKey<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.key().as_str().hash(state);
    }
}

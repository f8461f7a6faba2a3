//! [`Preload`]: starts an informer from the saved state of an earlier run.

use super::Inner;
use crate::informers::cache::store::SharedStore;
use crate::informers::handler::{Channel, KeptObjects};
use informer_core::__private::saved::{history, take_earlier};
use informer_core::Obj;
use informer_core::store::checkpoint::Saved;

/// Saved state, with the function that loads it. Only [`Preload::new`] names that, so it is compiled only for the object
/// types that a program preloads.
pub(crate) struct Preload<T> {
    pub(crate) saved: Saved<T>,
    pub(super) load: Load<T>,
}

/// Fills the store and the kept objects. Returns the objects with duplicate keys.
type Load<T> = fn(Saved<T>, &Inner<T>) -> Vec<Obj<T>>;

/// Queues the changes since the saved state that a new handler would not find in its initial state.
pub(super) type PushHistory<T> = fn(&Channel<T>, &SharedStore<T>, &KeptObjects);

impl<T: Send + Sync + 'static> Preload<T> {
    pub(super) fn new(saved: Saved<T>) -> Self {
        Preload { saved, load }
    }
}

fn load<T: Send + Sync + 'static>(mut saved: Saved<T>, inner: &Inner<T>) -> Vec<Obj<T>> {
    let kept = inner.kept.as_ref().expect("a preloaded informer keeps objects");
    _ = inner.push_history.set(push_history);
    kept.preload(take_earlier(&mut saved));
    inner.store.preload(saved)
}

fn push_history<T: 'static>(channel: &Channel<T>, store: &SharedStore<T>, kept: &KeptObjects) {
    let earlier = kept.of_handler(&channel.shared);
    channel.push_history(store.inspect(|store| history(earlier, store, channel.shared.is_filtered)));
}

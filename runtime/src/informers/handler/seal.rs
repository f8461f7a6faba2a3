//! [`Seal`]: the state at which `drain_and_save` has sealed the handlers' rings.
//!
//! The cache keeps changing, but those handlers receive no later change. With this state, the next run reports each
//! change that they have missed. So it outlives a call that times out, and their items are read from it.

use super::any_channel::AnyChannel;
use super::barrier::Barrier;
use crate::base::guard::drop_each;
use crate::base::sync::Arc;
use informer_core::store::Store;
use std::any::Any;

/// A copy of the store, and the handlers that end at it.
pub(crate) struct Seal {
    /// A [`StoreCopy`] of the informer's object type.
    store: Box<dyn Any + Send + Sync>,
    /// The position of the store's last commit, as the [kept objects](super::KeptObjects) count.
    pub(crate) position: u64,
    barriers: Vec<Barrier>,
}

impl Seal {
    /// Seals the rings of `handlers` at `store`. Call it on the driver, with the barriers of these handlers.
    pub(crate) fn apply<T: Send + Sync + 'static>(
        store: Store<T>,
        position: u64,
        handlers: &[&dyn AnyChannel],
        barriers: Vec<Barrier>,
    ) -> Arc<Self> {
        let store = Box::new(StoreCopy(store));
        let seal = Arc::new(Seal { store, position, barriers });
        for handler in handlers {
            *handler.shared().seal.lock() = Arc::downgrade(&seal);
            handler.seal();
        }
        seal
    }

    /// The store at the seal. `T` must be the object type of the informer.
    pub(crate) fn store<T: 'static>(&self) -> &Store<T> {
        &self.store.downcast_ref::<StoreCopy<T>>().expect("a seal has the object type of its informer").0
    }

    pub(crate) fn barriers(&self) -> &[Barrier] {
        &self.barriers
    }
}

struct StoreCopy<T>(Store<T>);

impl<T> Drop for StoreCopy<T> {
    /// Catches destructor panics, because the copy may have the last handles.
    fn drop(&mut self) {
        let (objects, functions) = std::mem::replace(&mut self.0, Store::new(0)).dismantle();
        drop_each(objects.into_objects());
        drop_each(functions.into_functions());
    }
}

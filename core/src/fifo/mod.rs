//! The queue between the reflector and the store.
//!
//! | | [`InOrderQueue`] | [`DeltaFifo`] |
//! |---|---|---|
//! | used by | informers, by default | programs ported from client-go; informers can select its order with [`QueueKind`] |
//! | order across keys | as received | by each key's first change |
//! | a list | one atomic commit | one delta per object, but one atomic commit in an informer |
//! | a deletion of an unknown key | queued, and dropped by the store | dropped |
//! | a resync | not in the queue: each handler's ring iterates over a snapshot | `Sync` deltas |
//! | memory, if nothing is popped | grows with the changes; an informer stops reading the response | uncoalesced up to a limit, then two deltas per key |
//!
//! Handlers end up with the same view through either queue:
//!
//! ```
//! use informer_core::fifo::{DeltaFifo, InOrderQueue};
//! use informer_core::store::Store;
//! use informer_core::wire::ItemKind;
//! use informer_core::{Key, Obj, Uid, Version};
//!
//! let pod = |version: &str| Obj::new(Key::new("web", "a"), Uid::new("u"), Version::new(version), ());
//! let mut in_order = InOrderQueue::default();
//! let mut per_key = DeltaFifo::new();
//! for version in ["1", "2"] {
//!     in_order.push_event(ItemKind::Modified, pod(version));
//!     per_key.update(pod(version)).unwrap();
//! }
//! let mut one = Store::new(1);
//! let mut other = Store::new(1);
//! let notifications = one.commit(in_order.pop().unwrap()).notifications;
//! assert_eq!(format!("{notifications:?}"), format!("{:?}", per_key.pop().unwrap().apply(&mut other)));
//! ```

mod delta;
mod in_order;
mod key_order;
mod keyed_deltas;
mod per_key;
mod queue;

pub use crate::store::COMMIT_EVENTS;
pub use delta::{
    Delta, DeltaFifo, DeltaKind, DeltaObject, Deltas, EXACT_DELTAS, KeyOf, KnownObjects, NothingKnown, Tombstone,
};
pub use in_order::InOrderQueue;
pub use queue::QueueKind;

pub(crate) use queue::Queue;

#[cfg(test)]
mod tests;

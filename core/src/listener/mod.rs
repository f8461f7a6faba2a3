//! Per-handler buffers of undelivered notifications.
//!
//! ```text
//! commit ──► batch ──► push ──► [ replay of a snapshot | synced | batches … | resync of a snapshot | batches … ] ──► turn
//!              └─────► push ──► [ the same for another handler ] ──► turn
//! ```
//!
//! The notifications of a commit form one shared [`Batch`]. Each handler's [`Ring`] holds a reference to it and a
//! position. The handler borrows a run of notifications as a [`Cursor`].
//!
//! The initial state and a resync are each one entry that iterates over a snapshot, with live changes queued behind it.
//! By default a ring grows, and delivers every notification in order. Past its [limit](Overflow), it coalesces to at most
//! two notifications per key: a delete and what followed it. A key's add, update and delete stay in order, and `old`
//! remains the object that the handler last saw. A coalescing ring copies what it needs out of the shared batches.
//! Memory is therefore bounded by the limit and the live keys.
//!
//! The running call does not count against the limit. Neither does the first change for an idle handler, even if more
//! arrive before its thread wakes.
//!
//! ```
//! use informer_core::listener::{Cause, Delivery, Notification, Overflow, Ring};
//! use informer_core::{Key, Obj, Uid, Version};
//!
//! let at = |version: &str| Obj::new(Key::new("ns", "a"), Uid::new("u"), Version::new(version), ());
//! let update = |old: &Obj<()>, new: &Obj<()>| {
//!     Notification::Updated { old: old.clone(), new: new.clone(), cause: Cause::Watch }
//! };
//! let v1 = at("1");
//! let v2 = at("2");
//! let v3 = at("3");
//! let v4 = at("4");
//! let mut ring = Ring::new(Overflow::Coalesce { limit: 1 });
//! ring.push(update(&v1, &v2)); // not counted: the handler is idle
//! ring.push(update(&v2, &v3)); // buffered
//! ring.push(update(&v3, &v4)); // over the limit: merged
//! for want in [("1", "2"), ("2", "4")] {
//!     let Some(Delivery::Notification(Notification::Updated { old, new, .. })) = ring.pop() else { panic!() };
//!     assert_eq!((old.version().as_str(), new.version().as_str()), want);
//! }
//! assert!(ring.pop().is_none());
//! ```

mod batch;
mod coalesce;
pub(crate) mod cursor;
mod entry;
pub(crate) mod filter;
pub(crate) mod last_delivered;
pub(crate) mod object_change;
mod overflow;
mod recreated;
pub(crate) mod ring;

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;

pub use crate::event::{Cause, Notification};
pub use batch::{Batch, Batches};
pub(crate) use cursor::Cursor;
pub use object_change::ObjectChange;
pub use overflow::{DEFAULT_LIMIT, Overflow};
pub use recreated::Recreated;
#[cfg(test)]
use ring::Turn;
pub use ring::{Delivery, Ring, RingStats};

//! Reports an object whose deletion and recreation the informer missed.
//!
//! A relist, or an event after a gap, can show a new uid under a known key. The commit then has two adjacent
//! notifications, a delete and an add, which a handler receives in one of two forms:
//!
//! ```text
//! Split     deleted a (final state unknown), added a         two calls; between them the handler has no a
//! Flagged   updated a, `is_recreation()`                     one call; the handler sees both objects at once
//! ```
//!
//! `Flagged` joins only such a pair, when the handler reaches it in the batch. Until then it counts as two buffered
//! notifications. A deletion with a known final state, or one followed by an add in a later commit, stays separate. A
//! final state that could not be decoded counts as unknown.
//!
//! A coalescing ring treats a flagged update like any other, so the result may be an update across several uids, or an
//! add of the newest object.
//!
//! Both forms have randomized tests in `core/tests/integration/recreated.rs` and `model.rs`, and tests with a running
//! informer in `runtime/tests/drive/recreated.rs`.
//!
//! ```
//! use informer_core::listener::{Batch, Cause, Delivery, Notification, Overflow, Recreated, Ring};
//! use informer_core::{Key, Obj, Uid, Version};
//!
//! let at = |uid: &str, version: &str| Obj::new(Key::new("ns", "a"), Uid::new(uid), Version::new(version), ());
//! let first = at("u1", "1");
//! let second = at("u2", "5");
//! let unseen = Batch::from(vec![
//!     Notification::Deleted { object: first.clone(), old: first, cause: Cause::Relist, final_state_known: false },
//!     Notification::Added { object: second, initial: false, cause: Cause::Relist },
//! ]);
//! let deliver = |recreated| {
//!     let mut ring = Ring::new(Overflow::default()).with_recreated(recreated);
//!     ring.push_batch(&unseen);
//!     std::iter::from_fn(|| ring.pop()).map(|delivery| match delivery {
//!         Delivery::Notification(notification) => format!("{notification}"),
//!         other => format!("{other:?}"),
//!     }).collect::<Vec<_>>()
//! };
//! assert_eq!(deliver(Recreated::Split), ["deleted ns/a@1 (final state unknown)", "added ns/a@5"]);
//! assert_eq!(deliver(Recreated::Flagged), ["updated ns/a@5 (was 1, recreated)"]);
//! ```

use super::Notification;
use crate::object::same_incarnation;

/// How a handler is notified when a key has a new uid because the informer missed a deletion and recreation.
///
/// Either way, the handler missed the old object's finalization. Track external resources by uid instead of name, so
/// that those of the old object are cleaned up and not attributed to the new one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Recreated {
    /// As a delete with an unknown final state, immediately followed by an add.
    #[default]
    Split,
    /// As one update for which [`Notification::is_recreation`] is true. Use this to see both objects together, or to
    /// avoid tearing down something that only needs a change. The handler must check the flag: the uid, the generation
    /// and all other state start over.
    Flagged,
}

impl Recreated {
    /// Returns the position after the notification at `at`, and the joined update if a recreation starts there.
    pub(super) fn step<T>(self, batch: &[Notification<T>], at: usize) -> (usize, Option<Notification<T>>) {
        match self {
            Recreated::Split => (at + 1, None),
            Recreated::Flagged => match joined(&batch[at..]) {
                Some(update) => (at + 2, Some(update)),
                None => (at + 1, None),
            },
        }
    }

    /// Iterates over copies of the notifications to deliver, starting at `at`.
    pub(super) fn copied<T>(self, batch: &[Notification<T>], mut at: usize) -> impl Iterator<Item = Notification<T>> {
        core::iter::from_fn(move || {
            let here = batch.get(at)?;
            let (next, update) = self.step(batch, at);
            at = next;
            Some(update.unwrap_or_else(|| here.clone()))
        })
    }
}

/// Returns the flagged update if `batch` starts with a recreation.
fn joined<T>(batch: &[Notification<T>]) -> Option<Notification<T>> {
    match batch {
        [
            Notification::Deleted { old, final_state_known: false, .. },
            Notification::Added { object: new, initial: false, cause },
            ..,
        ] if old.key() == new.key() && !same_incarnation(old.uid(), new.uid()) => {
            Some(Notification::Updated { old: old.clone(), new: new.clone(), cause: *cause })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listener::{Batch, Cause, Delivery, Overflow, Ring, Turn};
    use crate::object::{Key, Obj, Uid, Version};
    use std::string::{String, ToString};
    use std::vec::Vec;

    fn at(uid: &str, version: u32) -> Obj<()> {
        Obj::new(Key::new("ns", "a"), Uid::new(uid), Version::new(&version.to_string()), ())
    }

    fn added(object: &Obj<()>) -> Notification<()> {
        Notification::Added { object: object.clone(), initial: false, cause: Cause::Relist }
    }

    fn deleted(old: &Obj<()>, final_state_known: bool) -> Notification<()> {
        Notification::Deleted { object: old.clone(), old: old.clone(), cause: Cause::Relist, final_state_known }
    }

    fn unseen(first: &Obj<()>, second: &Obj<()>) -> Batch<()> {
        Batch::from(Vec::from([deleted(first, false), added(second)]))
    }

    fn flagged(limit: usize) -> Ring<()> {
        Ring::new(Overflow::Coalesce { limit }).with_recreated(Recreated::Flagged)
    }

    fn delivered(ring: &mut Ring<()>) -> Vec<String> {
        let lines = core::iter::from_fn(|| ring.pop()).map(|delivery| match delivery {
            Delivery::Notification(notification) => notification.to_string(),
            Delivery::Synced => "synced".to_string(),
        });
        lines.collect()
    }

    #[test]
    fn recreation_in_one_commit_is_one_flagged_update() {
        let first = at("u1", 1);
        let second = at("u2", 5);
        let mut ring = flagged(9);
        ring.push_batch(&unseen(&first, &second));
        let Some(Turn::Cursor(mut walk)) = ring.turn() else { panic!("expected a cursor") };
        assert!(walk.current().is_recreation() && walk.current().cause() == Cause::Relist);
        assert_eq!(walk.current().to_string(), "updated ns/a@5 (was 1, recreated)");
        assert_eq!((walk.place(), walk.advance(), ring.len()), (2, None, 0), "one call consumes both");
        assert!(matches!(walk.take_made(), Some(update) if Obj::ptr_eq(update.object(), &second)));
        ring.recall(2);
        assert!(!ring.has_work());
    }

    #[test]
    fn other_delete_and_add_pairs_stay_separate() {
        let first = at("u1", 1);
        let second = at("u2", 5);
        let elsewhere = Obj::new(Key::new("ns", "b"), Uid::new("u2"), Version::new("5"), ());
        for commits in [
            [Vec::from([deleted(&first, true), added(&second)]), Vec::new()],
            [Vec::from([deleted(&first, false)]), Vec::from([added(&second)])],
            [Vec::from([deleted(&first, false), added(&elsewhere)]), Vec::new()],
            [Vec::from([deleted(&first, false), added(&at("u1", 5))]), Vec::new()],
            [Vec::from([deleted(&first, false), added(&at("", 5))]), Vec::new()],
        ] {
            let mut ring = flagged(9);
            commits.iter().for_each(|commit| ring.push_batch(&Batch::from(commit.clone())));
            let want: Vec<_> = commits.iter().flatten().map(ToString::to_string).collect();
            assert_eq!((want.len(), delivered(&mut ring)), (2, want));
        }
    }

    #[test]
    fn coalesced_update_goes_from_handlers_object_to_newest_uid() {
        let versions = [at("u1", 1), at("u1", 2), at("u2", 5), at("u3", 7), at("u3", 8)];
        let [first, newer, second, third, last] = &versions;
        let update = |old: &Obj<()>, new: &Obj<()>| Notification::Updated {
            old: old.clone(),
            new: new.clone(),
            cause: Cause::Watch,
        };
        for (known, want) in [(true, "updated ns/a@8 (was 1, recreated)"), (false, "added ns/a@8")] {
            let mut ring = flagged(1);
            ring.push(added(&Obj::new(Key::new("ns", "b"), Uid::new("u"), Version::new("1"), ())));
            assert!(matches!(ring.pop(), Some(Delivery::Notification(_))), "its call runs");
            if !known {
                ring.push(added(first));
            }
            ring.push(update(first, newer));
            ring.push_batch(&unseen(newer, second));
            ring.push_batch(&unseen(second, third));
            ring.push(update(third, last));
            assert_eq!(delivered(&mut ring), [want]);
        }
    }

    #[test]
    fn deletion_of_undelivered_recreation_deletes_handlers_object() {
        let first = at("u1", 1);
        let second = at("u2", 5);
        let last = at("u2", 6);
        for end in [
            Notification::Deleted { object: last, old: second.clone(), cause: Cause::Watch, final_state_known: true },
            deleted(&second, false),
        ] {
            let mut ring = flagged(0);
            ring.push_batch(&unseen(&first, &second));
            ring.push(end);
            let Some(Delivery::Notification(delivered)) = ring.pop() else { panic!("expected a deletion") };
            assert_eq!(delivered.to_string(), "deleted ns/a@1 (final state unknown)");
            assert!(
                [Some(delivered.object()), delivered.old()].map(|has| Obj::ptr_eq(has.unwrap(), &first)) == [true; 2]
            );
            assert!(ring.pop().is_none());
        }
    }

    #[test]
    fn buffered_recreation_counts_as_two_until_coalesced() {
        let first = at("u1", 1);
        let second = at("u2", 5);
        let third = at("u2", 6);
        let mut ring = flagged(4);
        ring.push_batch(&unseen(&first, &second));
        assert_eq!((ring.len(), ring.stats().high_water), (2, 2));
        let update = Notification::Updated { old: second, new: third, cause: Cause::Watch };
        ring.push_batch(&Batch::from((0..4).map(|_| update.clone()).collect::<Vec<_>>()));
        // Four notifications are kept, and the fifth is coalesced into the last of them.
        assert_eq!((ring.len(), delivered(&mut ring).len()), (4, 4));
    }
}

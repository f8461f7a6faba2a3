//! Tests of a ring's guarantees.

use super::*;
use crate::object::{Key, Obj, Uid, Version};
use crate::store::Store;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::format;
use std::string::{String, ToString};
use std::vec::Vec;

fn object(name: &str, version: u64) -> Obj<u64> {
    incarnation("u", name, version)
}

fn incarnation(uid: &str, name: &str, version: u64) -> Obj<u64> {
    Obj::new(Key::new("", name), Uid::new(uid), Version::new(&version.to_string()), version)
}

/// What happens to a key.
#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    Put,
    Delete,
    /// Deleted and recreated while the informer was not watching.
    Recreate,
}

pub(super) fn event() -> impl Strategy<Value = Event> {
    prop_oneof![3 => Just(Event::Put), 2 => Just(Event::Delete), 2 => Just(Event::Recreate)]
}

pub(super) fn recreated() -> impl Strategy<Value = Recreated> {
    prop_oneof![Just(Recreated::Split), Just(Recreated::Flagged)]
}

/// Generates valid changes to a few keys. An object's uid is the version at which it was created.
#[derive(Default)]
pub(super) struct World {
    pub(super) live: BTreeMap<u8, Obj<u64>>,
    version: u64,
}

impl World {
    /// Returns the notifications that a commit produces for one event.
    pub(super) fn happen(&mut self, key: u8, event: Event) -> Vec<Notification<u64>> {
        match (event, self.live.get(&key).cloned()) {
            (Event::Recreate, Some(old)) => {
                self.version += 1;
                let new = incarnation(&self.version.to_string(), &format!("k{key}"), self.version);
                self.live.insert(key, new.clone());
                let object = old.clone();
                let cause = Cause::Relist;
                Vec::from([
                    Notification::Deleted { object, old, cause, final_state_known: false },
                    Notification::Added { object: new, initial: false, cause },
                ])
            }
            (Event::Recreate, None) | (Event::Put, _) => self.change(key, false).into_iter().collect(),
            (Event::Delete, _) => self.change(key, true).into_iter().collect(),
        }
    }

    pub(super) fn change(&mut self, key: u8, delete: bool) -> Option<Notification<u64>> {
        self.version += 1;
        let uid = self.live.get(&key).map_or_else(|| self.version.to_string(), |old| old.uid().to_string());
        let new = incarnation(&uid, &format!("k{key}"), self.version);
        let cause = Cause::Watch;
        match (self.live.get(&key).cloned(), delete) {
            (None, true) => None,
            (None, false) => {
                self.live.insert(key, new.clone());
                Some(Notification::Added { object: new, initial: false, cause })
            }
            (Some(old), false) => {
                self.live.insert(key, new.clone());
                Some(Notification::Updated { old, new, cause })
            }
            (Some(old), true) => {
                self.live.remove(&key);
                Some(Notification::Deleted { object: new, old, cause, final_state_known: true })
            }
        }
    }
}

/// Applies a notification to the handler's view. Panics if the sequence is invalid.
pub(super) fn see(view: &mut BTreeMap<String, u64>, notification: &Notification<u64>) {
    let key = notification.key().to_string();
    match notification {
        Notification::Added { object, .. } => assert!(view.insert(key, **object).is_none(), "added twice"),
        Notification::Updated { old, new, .. } => {
            assert_eq!(view.insert(key, **new), Some(**old), "old is what the handler saw last");
        }
        Notification::Deleted { old, .. } => assert_eq!(view.remove(&key), Some(**old)),
    }
}

proptest! {
    /// Under any coalescing, the sequence stays valid, the end state is right and memory is bounded by the keys.
    #[test]
    fn merging_keeps_every_chain_legal(
        limit in 1usize..6,
        grows in any::<bool>(),
        recreated in recreated(),
        ops in prop::collection::vec((0u8..4, event(), 0usize..4), 0..200),
    ) {
        let overflow = if grows { Overflow::Grow { limit } } else { Overflow::Coalesce { limit } };
        let mut ring = Ring::new(overflow).with_recreated(recreated);
        let mut world = World::default();
        let mut view = BTreeMap::new();
        for (key, event, pops) in ops {
            ring.push_batch(&Batch::from(world.happen(key, event)));
            prop_assert!(ring.counted() <= limit + 2 * 4, "{} buffered", ring.len());
            for _ in 0..pops.saturating_sub(1) {
                if let Some(Delivery::Notification(notification)) = ring.pop() {
                    see(&mut view, &notification);
                }
            }
        }
        while let Some(Delivery::Notification(notification)) = ring.pop() {
            see(&mut view, &notification);
        }
        let want: BTreeMap<_, _> = world.live.values().map(|o| (o.key().to_string(), **o)).collect();
        prop_assert_eq!(view, want);
        prop_assert_eq!((ring.len(), ring.entries(), ring.has_work()), (0, (0, 0), false));
    }
}

#[test]
fn short_lived_keys_do_not_accumulate() {
    let mut ring = Ring::new(Overflow::Coalesce { limit: 8 });
    for n in 0..10_000u64 {
        let it = object(&format!("n{n}"), n);
        ring.push(Notification::Added { object: it.clone(), initial: false, cause: Cause::Watch });
        let object = it.clone();
        let old = it;
        ring.push(Notification::Deleted { object, old, cause: Cause::Watch, final_state_known: true });
    }
    assert!(ring.entries().0 < 256, "{:?} entries", ring.entries());
}

#[test]
fn the_initial_state_comes_first_then_synced_then_changes() {
    let mut store = Store::new(1);
    store.upsert(object("a", 1));
    let mut ring = Ring::new(Overflow::default());
    ring.replay(store.snapshot());
    let old = object("a", 1);
    let new = object("a", 2);
    ring.push(Notification::Updated { old, new, cause: Cause::Watch });
    let delivered: Vec<_> = core::iter::from_fn(|| ring.pop()).map(|d| format!("{d:?}")).collect();
    assert_eq!(delivered, ["Notification(added a@1 by List)", "Synced", "Notification(updated a@2 (was 1) by Watch)"]);
}

#[test]
fn a_resync_queues_behind_changes_and_is_skipped_while_merging() {
    let mut store = Store::new(1);
    store.upsert(object("a", 2));
    let mut ring = Ring::new(Overflow::Coalesce { limit: 2 });
    let update = |old, new| Notification::Updated { old: object("a", old), new: object("a", new), cause: Cause::Watch };
    ring.push(update(0, 1));
    assert!(ring.pop().is_some(), "its call runs");
    ring.push(update(1, 2));
    ring.resync(store.snapshot());
    ring.resync(store.snapshot());
    ring.push(update(2, 3));
    ring.push(update(3, 4));
    ring.resync(store.snapshot());
    let delivered: Vec<_> = core::iter::from_fn(|| ring.pop()).map(|d| format!("{d:?}")).collect();
    assert_eq!(
        delivered,
        ["Notification(updated a@2 (was 1) by Watch)", "Notification(updated a@4 (was 2) by Watch)"],
        "two exact, the third merged; a resync in between would have gone back to version 2"
    );
    ring.resync(store.snapshot());
    assert!(matches!(ring.pop(), Some(Delivery::Notification(n)) if n.cause() == Cause::Resync));
}

#[test]
fn coalescing_a_pushed_resync_keeps_the_cause_of_the_change() {
    let mut ring = Ring::new(Overflow::Coalesce { limit: 1 });
    let changed = object("a", 2);
    ring.push(Notification::Added { object: object("filler", 1), initial: false, cause: Cause::Watch });
    ring.push(Notification::Updated { old: object("a", 1), new: changed.clone(), cause: Cause::Watch });
    ring.push(Notification::Updated { old: changed.clone(), new: changed, cause: Cause::Resync });
    let delivered: Vec<_> = core::iter::from_fn(|| ring.pop()).map(|d| format!("{d:?}")).collect();
    assert_eq!(delivered[1..], ["Notification(updated a@2 (was 1) by Watch)"]);
}

#[test]
fn a_handler_over_its_limit_can_be_disconnected() {
    let mut ring = Ring::new(Overflow::Disconnect { limit: 1 });
    for version in 1..=3 {
        assert!(!ring.is_disconnected(), "one runs, one is buffered");
        let object = object(&format!("n{version}"), version);
        ring.push(Notification::Added { object, initial: false, cause: Cause::Watch });
    }
    assert!(ring.is_disconnected() && !ring.has_work());
}

/// The limit is the same whether or not the handler's thread wakes during a burst.
#[test]
fn burst_limit_is_the_same_for_idle_and_running_handlers() {
    let updates = |old| Notification::Updated { old: object("a", old), new: object("a", old + 1), cause: Cause::Watch };
    for woke_up in [false, true] {
        let mut ring = Ring::new(Overflow::Coalesce { limit: 2 });
        let mut delivered = Vec::new();
        ring.push(updates(0));
        if woke_up {
            delivered.extend(ring.pop());
        }
        for old in 1..5 {
            ring.push(updates(old));
        }
        delivered.extend(core::iter::from_fn(|| ring.pop()));
        let delivered: Vec<_> = delivered.iter().map(|delivery| format!("{delivery:?}")).collect();
        assert_eq!(
            delivered,
            [
                "Notification(updated a@1 (was 0) by Watch)",
                "Notification(updated a@2 (was 1) by Watch)",
                "Notification(updated a@5 (was 2) by Watch)"
            ],
            "woke up: {woke_up}"
        );
    }
}

#[test]
fn a_stalled_ring_holds_no_batch_once_it_merges() {
    let mut ring = Ring::new(Overflow::Coalesce { limit: 4 });
    let mut world = World::default();
    let mut batches = Batches::new();
    for _ in 0..10 {
        let mut delivered = (0..3).filter_map(|key| world.change(key, false)).collect();
        ring.push_batch(&batches.publish(&mut delivered).unwrap());
    }
    let mut back = 0;
    batches.reclaim(10, |delivered| back += delivered.count());
    assert_eq!((back, ring.len()), (30, 3 + 2), "coalesced entries must not retain their batches");
}

#[test]
fn recalled_cursor_is_merged_from_its_position() {
    let mut ring = Ring::new(Overflow::Coalesce { limit: 3 });
    let update = |old| Notification::Updated { old: object("a", old), new: object("a", old + 1), cause: Cause::Watch };
    ring.push_batch(&Batch::from(Vec::from([update(0), update(1), update(2)])));
    let Some(Turn::Cursor(mut walk)) = ring.turn() else { panic!("expected a cursor") };
    let place = walk.advance().unwrap();
    assert!(ring.fits(1) && !ring.fits(3), "one is left, but the ring still counts two");
    ring.walked(place);
    assert!(ring.fits(2) && !ring.fits(3));
    ring.recall(place);
    ring.push_batch(&Batch::from(Vec::from([update(3), update(4), update(5)])));
    let delivered: Vec<_> = core::iter::from_fn(|| ring.pop()).map(|delivery| format!("{delivery:?}")).collect();
    assert_eq!(
        delivered,
        [
            "Notification(updated a@3 (was 2) by Watch)",
            "Notification(updated a@4 (was 3) by Watch)",
            "Notification(updated a@6 (was 4) by Watch)"
        ],
        "three exact, the next one merged into the last of them"
    );
}

#[test]
fn cursor_exposes_a_slice_and_seeks_within_it() {
    let mut ring = Ring::new(Overflow::default());
    let update = |old| Notification::Updated { old: object("a", old), new: object("a", old + 1), cause: Cause::Watch };
    ring.push_batch(&Batch::from((0..6).map(update).collect::<Vec<_>>()));
    let Some(Turn::Cursor(mut walk)) = ring.turn() else { panic!("expected a cursor") };
    let to = walk.reach(3);
    let seen =
        |walk: &Cursor<u64>, to| walk.stretch(to).iter().map(|delivered| **delivered.object()).collect::<Vec<_>>();
    assert_eq!((seen(&walk, to), seen(&walk, walk.place())), (Vec::from([1, 2, 3, 4]), Vec::from([1])));
    walk.go_to(2);
    assert_eq!((**walk.current().object(), seen(&walk, to)), (3, Vec::from([3, 4])));
    walk.go_to(0);
    assert_eq!((walk.place(), walk.advance()), (3, Some(4)));
}

#[test]
fn pause_starts_above_limit_and_ends_at_half() {
    let mut ring = Ring::new(Overflow::Pause { limit: 4 });
    let update = |old| Notification::Updated { old: object("a", old), new: object("a", old + 1), cause: Cause::Watch };
    ring.push_batch(&Batch::from((0..5).map(update).collect::<Vec<_>>()));
    assert!(!ring.is_full(), "one of five counts as running");
    ring.push(update(5));
    assert!(ring.is_full());
    let mut delivered = Vec::new();
    while ring.is_full() {
        delivered.extend(ring.pop());
    }
    assert_eq!((delivered.len(), ring.len(), ring.stats().pauses), (4, 2, 1));
}

#[test]
fn batch_buffers_are_reused_and_released_at_rest() {
    let mut world = World::default();
    let mut batches = Batches::new();
    let mut memory = Vec::new();
    let mut publish = |batches: &mut Batches<u64>| {
        memory.extend((0..4).filter_map(|key| world.change(key, false)));
        batches.publish(&mut memory).unwrap()
    };
    let first = publish(&mut batches);
    let second = publish(&mut batches);
    let place = first.as_ptr();
    drop(first);
    let mut back = Vec::new();
    batches.reclaim(2, |delivered| back.extend(delivered.map(|notification| format!("{notification}"))));
    assert_eq!(back, ["added k0@1", "added k1@2", "added k2@3", "added k3@4"], "the second is held");
    // The third commit receives the buffer, and the fourth publishes it.
    drop(publish(&mut batches));
    assert!(core::ptr::eq(publish(&mut batches).as_ptr(), place));
    assert!(batches.publish(&mut Vec::new()).is_none());
    let mut left = 0;
    batches.rest(|delivered| left += delivered.count());
    assert_eq!((left, second.into_notifications().map(|delivered| delivered.len())), (8, Some(4)));
}

/// Pops every notification.
fn pop_all(ring: &mut Ring<u64>) -> Vec<String> {
    let deliveries = core::iter::from_fn(|| ring.pop());
    let notifications = deliveries.filter_map(|delivery| match delivery {
        Delivery::Notification(notification) => Some(notification.to_string()),
        Delivery::Synced => None,
    });
    notifications.collect()
}

#[test]
fn default_ring_delivers_a_backlog_of_10_000_in_order_and_then_shrinks() {
    let mut ring = Ring::new(Overflow::default());
    let mut world = World::default();
    let mut expected = Vec::new();
    for _ in 0..5_000 {
        for delete in [false, true] {
            let notification = world.change(0, delete).unwrap();
            expected.push(notification.to_string());
            ring.push_batch(&Batch::from(Vec::from([notification])));
        }
    }
    assert!(!ring.has_overflowed());
    assert_eq!(pop_all(&mut ring), expected);
    assert_eq!(ring.capacity(), 0);
}

#[test]
fn overflowed_ring_keeps_its_backlog_and_delivers_later_deletions_first() {
    let mut ring = Ring::new(Overflow::Grow { limit: 1 });
    let mut world = World::default();
    for key in [0, 1, 2] {
        world.change(key, false);
    }
    // The first counts as running, and the second fills the ring.
    for (key, delete) in [(0, false), (0, false), (3, false), (1, false), (2, true), (1, true), (3, false), (1, false)]
    {
        ring.push(world.change(key, delete).unwrap());
    }
    assert!(ring.has_overflowed());
    let expected =
        ["updated k0@4 (was 1)", "updated k0@5 (was 4)", "deleted k2@8", "deleted k1@9", "added k3@10", "added k1@11"];
    assert_eq!(pop_all(&mut ring), expected);
    assert!(!ring.has_overflowed() && !ring.has_work());
}

#[test]
fn ring_grows_to_the_size_of_the_cache_until_it_has_caught_up() {
    let mut ring = Ring::new(Overflow::Grow { limit: 1 });
    let mut world = World::default();
    let mut push = |ring: &mut Ring<u64>, cached| {
        ring.grow_to(cached);
        ring.push(world.change(0, false).unwrap());
    };
    for cached in [4, 3, 2, 1, 0] {
        push(&mut ring, cached);
    }
    assert!(!ring.has_overflowed());
    assert_eq!(pop_all(&mut ring).len(), 5);

    for _ in 0..3 {
        push(&mut ring, 0);
    }
    assert!(ring.has_overflowed());
}

#[test]
fn history_is_never_merged() {
    for overflow in [Overflow::Grow { limit: 0 }, Overflow::Coalesce { limit: 0 }] {
        let mut ring = Ring::new(overflow);
        let mut world = World::default();
        ring.push_history([false, true].map(|delete| world.change(0, delete).unwrap()).into());
        ring.push(world.change(0, false).unwrap());
        assert_eq!(pop_all(&mut ring), ["added k0@1", "deleted k0@2", "added k0@3"]);
    }
}

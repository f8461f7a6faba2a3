//! Property test that compares rings with a naive model under random changes.
//!
//! Three handlers receive the same changes. The first borrows cursors from its ring, as the runtimes do. The second has
//! changes pushed and popped one at a time. The third copies everything into a list. The first two must always agree,
//! and must match the list until they coalesce or disconnect.
//!
//! Under `Recreated::Flagged` the second also gets batches, because a recreation is only detected within a batch.

use super::tests::{Event, World, event, recreated, see};
use super::*;
use crate::store::{Snapshot, Store};
use proptest::prelude::*;
use std::collections::{BTreeMap, VecDeque};
use std::format;
use std::string::String;
use std::vec::Vec;

/// A handler as a runtime drives it: a cursor, and the position that it shares with the producer.
struct CursorHandler {
    ring: Ring<u64>,
    walk: Option<Cursor<u64>>,
    /// The shared position; `None` if nothing is borrowed.
    place: Option<usize>,
}

impl CursorHandler {
    fn recall(&mut self) {
        if let Some(place) = self.place.take() {
            self.ring.recall(place);
        }
    }

    fn push(&mut self, batch: &Batch<u64>) {
        if let Some(place) = self.place {
            self.ring.walked(place);
        }
        if !self.ring.fits(batch.len()) {
            self.recall();
        }
        self.ring.push_batch(batch);
    }

    fn next(&mut self) -> Option<String> {
        if let (Some(walk), Some(_)) = (&mut self.walk, self.place)
            && let Some(place) = walk.advance()
        {
            self.place = Some(place);
            return Some(format!("{:?}", Delivery::Notification(walk.current().clone())));
        }
        self.recall();
        match self.ring.turn()? {
            Turn::Synced => Some("Synced".into()),
            Turn::Cursor(walk) => {
                self.place = Some(walk.place());
                let notifications = format!("{:?}", Delivery::Notification(walk.current().clone()));
                self.walk = Some(walk);
                Some(notifications)
            }
        }
    }

    fn len(&mut self) -> usize {
        if let Some(place) = self.place {
            self.ring.walked(place);
        }
        self.ring.len()
    }
}

/// Marks the end of a resync, which counts as finished only when the handler requests the next item.
const END: &str = "";

/// A copy of every pending delivery, and whether it belongs to a resync.
#[derive(Default)]
struct Naive(VecDeque<(String, bool)>);

impl Naive {
    fn add(&mut self, deliveries: impl Iterator<Item = (Delivery<u64>, bool)>) {
        self.0.extend(deliveries.map(|(delivery, resync)| (format!("{delivery:?}"), resync)));
    }

    fn replay(&mut self, snapshot: &Snapshot<u64>) {
        let added = |object: &crate::Obj<u64>| Notification::Added {
            object: object.clone(),
            initial: true,
            cause: Cause::List,
        };
        self.add(snapshot.iter().map(|object| (Delivery::Notification(added(object)), false)));
        self.add([(Delivery::Synced, false)].into_iter());
    }

    fn resync(&mut self, snapshot: &Snapshot<u64>) {
        // Skipped while the previous resync is unfinished.
        if self.0.iter().all(|(_, resync)| !resync) {
            let repeat = |object: &crate::Obj<u64>| Notification::Updated {
                old: object.clone(),
                new: object.clone(),
                cause: Cause::Resync,
            };
            self.add(snapshot.iter().map(|object| (Delivery::Notification(repeat(object)), true)));
            self.0.push_back((END.into(), true));
        }
    }

    fn next(&mut self) -> Option<String> {
        loop {
            let (text, _) = self.0.pop_front()?;
            if text != END {
                return Some(text);
            }
        }
    }
}

#[derive(Clone, Debug)]
enum Op {
    /// Changes of these keys in one commit.
    Commit(Vec<(u8, Event)>),
    Take(usize),
    Resync,
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let commit = prop::collection::vec((0u8..5, event()), 0..8).prop_map(Op::Commit);
    let op = prop_oneof![3 => commit, 3 => (0usize..9).prop_map(Op::Take), 1 => Just(Op::Resync)];
    prop::collection::vec(op, 0..80)
}

fn overflow() -> impl Strategy<Value = Overflow> {
    prop_oneof![
        4 => (0usize..6).prop_map(|limit| Overflow::Coalesce { limit }),
        4 => (0usize..6).prop_map(|limit| Overflow::Grow { limit }),
        2 => Just(Overflow::Unbounded),
        1 => (0usize..6).prop_map(|limit| Overflow::Disconnect { limit }),
        1 => (0usize..6).prop_map(|limit| Overflow::Pause { limit }),
    ]
}

/// The notifications that a handler receives for one event.
fn as_delivered(recreated: Recreated, of_one_event: Vec<Notification<u64>>) -> Vec<Notification<u64>> {
    match (recreated, &of_one_event[..]) {
        (Recreated::Flagged, [Notification::Deleted { old, .. }, Notification::Added { object, .. }]) => {
            Vec::from([Notification::Updated { old: old.clone(), new: object.clone(), cause: Cause::Relist }])
        }
        _ => of_one_event,
    }
}

proptest! {
    #![proptest_config(crate::tests::cases(256))]

    #[test]
    fn cursor_pop_and_naive_list_deliver_the_same(
        overflow in overflow(),
        recreated in recreated(),
        start in 0u8..5,
        ops in ops(),
    ) {
        let mut world = World::default();
        let mut store = Store::new(1);
        for key in 0..start {
            let _ = world.change(key, false);
        }
        world.live.values().for_each(|object| drop(store.upsert(object.clone())));
        let ring = || Ring::new(overflow).with_recreated(recreated);
        let mut with_cursor = CursorHandler { ring: ring(), walk: None, place: None };
        let mut popped = ring();
        let mut naive = Naive::default();
        with_cursor.ring.replay(store.snapshot());
        popped.replay(store.snapshot());
        naive.replay(&store.snapshot());
        let mut exact = true;
        let mut view = BTreeMap::new();
        for op in ops.into_iter().chain([Op::Take(usize::MAX)]) {
            match op {
                Op::Commit(changes) => {
                    let mut notifications = Vec::new();
                    for (key, event) in changes {
                        let of_this = world.happen(key, event);
                        notifications.extend(of_this.iter().cloned());
                        let to_deliver = as_delivered(recreated, of_this).into_iter().map(Delivery::Notification);
                        naive.add(to_deliver.map(|delivery| (delivery, false)));
                    }
                    for notification in &notifications {
                        match notification {
                            Notification::Deleted { object, .. } => drop(store.remove(&format!("{}", object.key()))),
                            Notification::Added { object, .. } | Notification::Updated { new: object, .. } => {
                                drop(store.upsert(object.clone()));
                            }
                        }
                    }
                    let batch = Batch::from(notifications);
                    match recreated {
                        Recreated::Split => batch.iter().for_each(|notification| popped.push(notification.clone())),
                        Recreated::Flagged => popped.push_batch(&batch),
                    }
                    with_cursor.push(&batch);
                }
                Op::Resync => {
                    let snapshot = store.snapshot();
                    with_cursor.ring.resync(snapshot.clone());
                    popped.resync(snapshot.clone());
                    naive.resync(&snapshot);
                }
                Op::Take(most) => {
                    for _ in 0..most {
                        let delivery = popped.pop();
                        let text = delivery.as_ref().map(|delivery| format!("{delivery:?}"));
                        prop_assert_eq!(&with_cursor.next(), &text);
                        if exact {
                            prop_assert_eq!(&naive.next(), &text);
                        }
                        match delivery {
                            Some(Delivery::Notification(notification)) => {
                                // Only a recreation produces a deletion with an unknown final state. Under `Flagged`,
                                // one can still result from coalescing.
                                let split = matches!(notification, Notification::Deleted { final_state_known: false, .. });
                                match recreated {
                                    Recreated::Split => prop_assert!(!notification.is_recreation()),
                                    Recreated::Flagged => prop_assert!(!(split && exact), "{notification}"),
                                }
                                see(&mut view, &notification);
                            }
                            Some(Delivery::Synced) => {}
                            None => break,
                        }
                    }
                }
            }
            prop_assert_eq!(with_cursor.len(), popped.len());
            prop_assert_eq!(with_cursor.ring.stats(), popped.stats());
            prop_assert_eq!(with_cursor.ring.is_full(), popped.is_full());
            prop_assert_eq!(with_cursor.ring.is_disconnected(), popped.is_disconnected());
            exact &= !popped.is_merging() && !popped.is_disconnected();
        }
        if !popped.is_disconnected() {
            let want: BTreeMap<_, _> = world.live.values().map(|object| (format!("{}", object.key()), **object)).collect();
            prop_assert_eq!(view, want);
        }
        if matches!(overflow, Overflow::Unbounded | Overflow::Pause { .. }) {
            prop_assert!(exact && naive.0.is_empty());
        }
    }
}

//! Tests that run on both informer queues and on a standalone `DeltaFifo`, and tests of how the informer queues differ.
//!
//! A prefix such as `b077` is the rule in `checks/conformance/rules.tsv` that the test covers.

use super::in_order::{item_of, staged};
use super::queue::Queue as InformerQueue;
use super::*;
use crate::listener::{Delivery, Notification, Overflow, Ring};
use crate::object::{Key, Obj, Uid, Version};
use crate::store::{Commit, Store};
use crate::wire::ItemKind;
use alloc::boxed::Box;
use alloc::vec::Vec;
use proptest::prelude::*;
use std::format;
use std::string::String;

fn pod(name: &str, uid: &str, version: &str) -> Obj<()> {
    Obj::new(Key::new("", name), Uid::new(uid), Version::new(version), ())
}

/// A queue, its store, and a handler.
trait Queue {
    fn event(&mut self, kind: ItemKind, object: Obj<()>);
    fn list(&mut self, objects: &[Obj<()>]);
    fn resync(&mut self);
    /// Pops one commit or key. Returns false if the queue is empty.
    fn pop(&mut self) -> bool;
    /// Applies the popped changes.
    fn apply(&mut self);
    fn store(&self) -> &Store<()>;
    fn ring(&mut self) -> &mut Ring<()>;

    fn drain(&mut self) {
        while self.pop() {
            self.apply();
        }
    }

    /// Drains the queue and returns the handler's notifications since the last call.
    fn delivered(&mut self) -> Vec<String> {
        self.drain();
        let ring = self.ring();
        core::iter::from_fn(|| ring.pop())
            .filter_map(|delivery| match delivery {
                Delivery::Notification(notification) => Some(format!("{notification}")),
                Delivery::Synced => None,
            })
            .collect()
    }

    /// Syncs the store and the handler to `objects`.
    fn start(&mut self, objects: &[Obj<()>]) {
        self.list(objects);
        self.drain();
        let snapshot = self.store().snapshot();
        *self.ring() = Ring::new(Overflow::default());
        self.ring().replay(snapshot);
        assert_eq!(self.delivered().len(), objects.len());
    }

    fn stored(&self) -> Vec<String> {
        let mut all: Vec<_> = self.store().iter().map(|object| format!("{object:?}")).collect();
        all.sort();
        all
    }
}

/// Drives either informer queue as an informer does.
struct InInformer {
    queue: InformerQueue<()>,
    store: Store<()>,
    ring: Ring<()>,
    in_flight: Option<Commit<()>>,
    lists: u64,
}

impl Queue for InInformer {
    fn event(&mut self, kind: ItemKind, object: Obj<()>) {
        self.queue.push(item_of(kind, object), &mut Vec::new());
    }

    fn list(&mut self, objects: &[Obj<()>]) {
        self.drain();
        self.lists += 1;
        let version = Version::new(&format!("{}", 1_000 + self.lists));
        self.queue.replace(staged(objects.iter().cloned(), &self.store), version);
    }

    fn resync(&mut self) {
        self.ring.resync(self.store.snapshot());
    }

    fn pop(&mut self) -> bool {
        self.in_flight = self.queue.pop();
        self.in_flight.is_some()
    }

    fn apply(&mut self) {
        let done = self.store.commit(self.in_flight.take().expect("pop() precedes apply()"));
        done.notifications.into_iter().for_each(|notification| self.ring.push(notification));
    }

    fn store(&self) -> &Store<()> {
        &self.store
    }

    fn ring(&mut self) -> &mut Ring<()> {
        &mut self.ring
    }
}

struct Standalone {
    queue: DeltaFifo<()>,
    store: Store<()>,
    ring: Ring<()>,
    in_flight: Option<Deltas<()>>,
}

impl Queue for Standalone {
    fn event(&mut self, kind: ItemKind, object: Obj<()>) {
        match kind {
            ItemKind::Listed | ItemKind::Added => self.queue.add(object).unwrap(),
            ItemKind::Modified => self.queue.update(object).unwrap(),
            ItemKind::Deleted => self.queue.delete(object.into(), &self.store).unwrap(),
        }
    }

    fn list(&mut self, objects: &[Obj<()>]) {
        self.queue.replace(objects.iter().cloned(), &self.store).unwrap();
    }

    fn resync(&mut self) {
        self.queue.resync(&self.store);
    }

    fn pop(&mut self) -> bool {
        self.in_flight = self.queue.pop();
        self.in_flight.is_some()
    }

    fn apply(&mut self) {
        let delivered: Vec<Notification<()>> =
            self.in_flight.take().expect("pop() precedes apply()").apply(&mut self.store);
        delivered.into_iter().for_each(|notification| self.ring.push(notification));
    }

    fn store(&self) -> &Store<()> {
        &self.store
    }

    fn ring(&mut self) -> &mut Ring<()> {
        &mut self.ring
    }
}

fn ring() -> Ring<()> {
    Ring::new(Overflow::default())
}

fn in_informer(kind: QueueKind) -> InInformer {
    InInformer { queue: InformerQueue::new(kind), store: Store::new(1), ring: ring(), in_flight: None, lists: 0 }
}

/// Runs `test` on each of the three queues, after syncing it to `objects`.
fn each(objects: &[Obj<()>], test: impl Fn(&mut dyn Queue)) {
    let standalone = Standalone { queue: DeltaFifo::new(), store: Store::new(1), ring: ring(), in_flight: None };
    let in_informer = [QueueKind::InOrder, QueueKind::DeltaFifo].map(in_informer);
    let queues = in_informer.into_iter().map(|it| Box::new(it) as Box<dyn Queue>).chain([Box::new(standalone) as _]);
    for mut queue in queues {
        queue.start(objects);
        test(&mut *queue);
    }
}

#[test]
fn b077_deletion_during_in_flight_add_is_not_lost() {
    each(&[], |queue| {
        queue.event(ItemKind::Added, pod("a", "u", "1"));
        assert!(queue.pop());
        queue.event(ItemKind::Deleted, pod("a", "u", "2"));
        queue.apply();
        assert_eq!(queue.delivered(), ["added a@1", "deleted a@2"]);
        assert!(queue.store().is_empty());
    });
}

#[test]
fn b078_recreated_object_is_listed_after_its_queued_deletion() {
    each(&[pod("a", "u1", "1")], |queue| {
        queue.event(ItemKind::Deleted, pod("a", "u1", "2"));
        queue.list(&[pod("a", "u2", "3")]);
        assert_eq!(queue.delivered(), ["deleted a@2", "added a@3"]);
        assert!(queue.store().get("a").unwrap().uid() == *"u2");
    });
}

#[test]
fn b079_relist_changes_reach_handler_without_resync() {
    each(&[pod("a", "u", "5"), pod("b", "u", "4")], |queue| {
        queue.list(&[pod("a", "u", "9"), pod("c", "u", "8")]);
        let mut delivered = queue.delivered();
        delivered.sort();
        assert_eq!(delivered, ["added c@8", "deleted b@4 (final state unknown)", "updated a@9 (was 5)"]);
    });
}

#[test]
fn b080_unchanged_list_notifies_nothing() {
    each(&[pod("a", "u", "5"), pod("b", "u", "4")], |queue| {
        queue.list(&[pod("a", "u", "5"), pod("b", "u", "4")]);
        assert_eq!(queue.delivered(), [""; 0]);
        assert_eq!(queue.stored(), ["a@5", "b@4"]);
    });
}

#[test]
fn b081_missed_recreation_is_delete_then_add() {
    each(&[pod("a", "u1", "1")], |queue| {
        queue.list(&[pod("a", "u2", "3")]);
        assert_eq!(queue.delivered(), ["deleted a@1 (final state unknown)", "added a@3"]);
    });
}

#[test]
fn b083_a_list_replaces_and_does_not_merge() {
    each(&[pod("a", "u", "1"), pod("b", "u", "2"), pod("c", "u", "3")], |queue| {
        queue.list(&[pod("a", "u", "1"), pod("c", "u", "3"), pod("d", "u", "4")]);
        let mut delivered = queue.delivered();
        delivered.sort();
        assert_eq!(delivered, ["added d@4", "deleted b@2 (final state unknown)"]);
        assert_eq!(queue.stored(), ["a@1", "c@3", "d@4"]);
    });
}

#[test]
fn b085_queued_key_is_known_and_unknown_deletion_is_dropped() {
    each(&[], |queue| {
        queue.event(ItemKind::Deleted, pod("a", "u", "1"));
        assert_eq!(queue.delivered(), [""; 0]);
        queue.event(ItemKind::Added, pod("b", "u", "2"));
        queue.event(ItemKind::Deleted, pod("b", "u", "3"));
        assert_eq!(queue.delivered(), ["added b@2", "deleted b@3"]);
        assert!(queue.store().is_empty());
    });
}

#[test]
fn b086_a_deletion_carries_its_final_state_and_comes_once() {
    each(&[pod("a", "u", "100")], |queue| {
        queue.event(ItemKind::Deleted, pod("a", "u", "120"));
        queue.list(&[]);
        assert_eq!(queue.delivered(), ["deleted a@120"]);
    });
}

#[test]
fn b089_resync_does_not_revive_pending_deletion() {
    each(&[pod("a", "u", "1"), pod("b", "u", "2")], |queue| {
        queue.event(ItemKind::Deleted, pod("a", "u", "3"));
        queue.resync();
        let delivered = queue.delivered();
        let of_a: Vec<_> = delivered.iter().filter(|text| text.contains("a@")).collect();
        assert_eq!(of_a.last().unwrap().as_str(), "deleted a@3", "never an update after it: {delivered:?}");
        assert_eq!(delivered.iter().filter(|text| *text == "resync b@2").count(), 1);
    });
}

/// Builds watch events with increasing versions.
fn wire(events: &[(&str, ItemKind)]) -> Vec<(ItemKind, Obj<()>)> {
    let version = |at: usize| format!("{}", at + 2_000);
    events.iter().enumerate().map(|(at, (name, kind))| (*kind, pod(name, "u", &version(at)))).collect()
}

/// Applies `events` and returns each commit's notifications and the store's version after it.
fn commits(kind: QueueKind, events: &[(ItemKind, Obj<()>)]) -> (InInformer, Vec<(Vec<String>, String)>) {
    let mut queue = in_informer(kind);
    queue.start(&[pod("a", "u", "5"), pod("b", "u", "6")]);
    events.iter().for_each(|(kind, object)| queue.event(*kind, object.clone()));
    let mut commits = Vec::new();
    while queue.pop() {
        queue.apply();
        let delivered = core::iter::from_fn(|| queue.ring.pop()).map(|delivery| match delivery {
            Delivery::Notification(notification) => format!("{notification}"),
            Delivery::Synced => String::new(),
        });
        commits.push((delivered.collect(), format!("{}", queue.store.version())));
    }
    (queue, commits)
}

#[test]
fn queue_kind_selects_grouped_or_received_order() {
    let events = wire(&[("b", ItemKind::Modified), ("a", ItemKind::Deleted), ("b", ItemKind::Modified)]);
    let delivered = |kind| commits(kind, &events).1.remove(0).0;
    let first = "updated b@2000 (was 6)";
    let second = "updated b@2002 (was 2000)";
    let gone = "deleted a@2001";
    assert_eq!(delivered(QueueKind::InOrder), [first, gone, second]);
    assert_eq!(delivered(QueueKind::DeltaFifo), [first, second, gone]);
}

/// A handler that is notified of a list's first change must find the whole list in the store.
#[test]
fn a_list_is_one_commit_however_long_it_is() {
    let mut queue = in_informer(QueueKind::InOrder);
    queue.start(&[pod("a", "u", "5"), pod("b", "u", "6")]);
    let long: Vec<_> = (0..3 * COMMIT_EVENTS).map(|n| pod(&format!("n{n:04}"), "u", "8")).collect();
    queue.list(&long);
    assert!(queue.pop());
    assert_eq!(queue.stored(), ["a@5", "b@6"], "the list is invisible before the commit");
    queue.apply();
    assert!(!queue.pop(), "the list was a single commit");
    let listed: Vec<_> = long.iter().map(|object| format!("{object:?}")).collect();
    assert_eq!(queue.stored(), listed);
    let delivered = core::iter::from_fn(|| queue.ring.pop()).count();
    assert_eq!(delivered, 2 + listed.len());
}

/// A caller that waits for a version must find all changes up to it, for every key.
#[test]
fn the_version_does_not_move_before_every_change_up_to_it_is_applied() {
    let mut events = [("a", ItemKind::Modified), ("b", ItemKind::Modified)].repeat(COMMIT_EVENTS);
    events.push(("a", ItemKind::Modified));
    let (_, commits) = commits(QueueKind::DeltaFifo, &wire(&events));
    let sizes: Vec<_> = commits.iter().map(|(delivered, version)| (delivered.len(), version.as_str())).collect();
    assert_eq!(
        sizes,
        [(64, "1001"), (64, "1001"), (1, "2128")],
        "a key's changes are split across commits to keep the write lock short"
    );
}

#[test]
fn bookmark_applies_after_earlier_changes() {
    for kind in [QueueKind::InOrder, QueueKind::DeltaFifo] {
        let (mut queue, _) = commits(kind, &[]);
        queue.queue.bookmark(Version::new("3000"));
        assert!(queue.pop());
        queue.apply();
        assert_eq!(queue.store.version().as_str(), "3000");
        queue.event(ItemKind::Modified, pod("a", "u", "3001"));
        queue.queue.bookmark(Version::new("3005"));
        queue.drain();
        assert_eq!(queue.store.version().as_str(), "3005", "{kind}");
    }
}

proptest! {
    #![proptest_config(crate::tests::cases(256))]

    /// The queue kind affects only the order across objects.
    #[test]
    fn queue_kinds_agree_per_object_and_on_final_store(
        events in prop::collection::vec((0usize..4, 0usize..4), 0..200),
    ) {
        let kinds = [ItemKind::Added, ItemKind::Modified, ItemKind::Modified, ItemKind::Deleted];
        let events: Vec<_> = events.into_iter().map(|(key, kind)| (["a", "b", "c", "d"][key], kinds[kind])).collect();
        let outcome = |kind| {
            let (queue, commits) = commits(kind, &wire(&events));
            let mut delivered: Vec<_> = commits.into_iter().flat_map(|(delivered, _)| delivered).collect();
            delivered.sort_by_key(|text| text.split_once(' ').map(|(_, rest)| rest.as_bytes()[0])); // by key, and stable
            (queue.stored(), format!("{}", queue.store.version()), delivered)
        };
        prop_assert_eq!(outcome(QueueKind::InOrder), outcome(QueueKind::DeltaFifo));
    }
}

//! Which commits [`SharedStore`] applies to a copy.

use super::{MAX_IN_PLACE, SharedStore};
use informer_core::fifo::InOrderQueue;
use informer_core::store::{Commit, IndexDef};
use informer_core::wire::ItemKind;
use informer_core::{Key, Obj, Uid, Version};

/// A number of keys that fills the key table. A hash table takes seven keys for every eight places, and then doubles.
const FULL: usize = 448;

const _: () = assert!(FULL > MAX_IN_PLACE && FULL / 2 <= MAX_IN_PLACE);

fn object(n: usize) -> Obj<usize> {
    Obj::new(Key::new("ns", &n.to_string()), Uid::new("u"), Version::new("1"), n)
}

fn list(store: &SharedStore<usize>, objects: usize) -> Commit<usize> {
    let mut queue = InOrderQueue::default();
    store.read(|store| queue.push_list((0..objects).map(object), Version::new("1"), store));
    queue.pop().unwrap()
}

fn event(kind: ItemKind, n: usize) -> Commit<usize> {
    let mut queue = InOrderQueue::default();
    queue.push_event(kind, object(n));
    queue.pop().unwrap()
}

fn listed(objects: usize) -> SharedStore<usize> {
    let store = SharedStore::namespaced(&"numbers".into(), 7);
    drop(store.commit(list(&store, objects)));
    store
}

/// Applies the commit, and returns true if that was done on a copy. A store keeps its version in one buffer, and a copy
/// has its own.
fn copies(store: &SharedStore<usize>, commit: Commit<usize>) -> bool {
    let buffer = || store.read(|store| store.version().as_str().as_ptr());
    let before = buffer();
    drop(store.commit(commit));
    buffer() != before
}

#[test]
fn key_table_of_a_large_store_grows_in_a_copy() {
    let store = listed(1);
    let copied = Vec::from_iter((1..=4 * FULL).filter(|n| copies(&store, event(ItemKind::Added, *n))));
    assert_eq!(copied, [FULL, 2 * FULL, 4 * FULL], "the smaller tables grow in place");
}

#[test]
fn key_table_that_is_full_takes_updates_and_deletions_in_place() {
    let store = listed(FULL);
    assert!(!copies(&store, event(ItemKind::Modified, 0)));
    assert!(!copies(&store, event(ItemKind::Deleted, FULL)), "an unknown key");
    assert!(!copies(&store, event(ItemKind::Deleted, 0)));
}

#[test]
fn key_table_grows_in_a_copy_for_a_list_with_few_changes() {
    let store = listed(FULL - 2);
    assert!(!copies(&store, list(&store, FULL)));
    assert!(copies(&store, list(&store, FULL + 1)));
}

/// A new key can take the place of a deleted one, and so leave the table as full as it was.
#[test]
fn key_table_is_not_copied_again_and_again_while_keys_come_and_go() {
    let store = listed(FULL);
    let mut copied = 0;
    for n in 0..FULL {
        drop(store.commit(event(ItemKind::Deleted, n)));
        copied += usize::from(copies(&store, event(ItemKind::Added, n)));
    }
    assert_eq!(copied, 1);
}

#[test]
fn key_table_growth_keeps_objects_indexes_and_notifications() {
    let store = listed(FULL);
    store.add_index(IndexDef::new("parity", |object: &Obj<usize>| **object % 2)).unwrap();
    let snapshot = store.snapshot();

    let committed = store.commit(event(ItemKind::Added, FULL));
    assert_eq!(Vec::from_iter(committed.notifications.iter().map(|event| **event.object())), [FULL]);
    assert_eq!(snapshot.len(), FULL);
    store.read(|store| {
        assert!((0..=FULL).all(|n| store.get(&format!("ns/{n}")).is_some_and(|object| **object == n)));
        assert_eq!(store.by_index("parity", "0").unwrap().len(), FULL / 2 + 1);
        assert_eq!(store.by_index("namespace", "ns").unwrap().len(), FULL + 1);
    });
}

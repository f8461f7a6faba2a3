//! Tests of `DeltaFifo`, mostly for behaviours that surprise users of client-go's `DeltaFIFO`.

use super::*;
use crate::object::{Uid, Version};
use std::format;
use std::string::String;

fn pod(name: &str, version: &str) -> Obj<()> {
    Obj::new(Key::new("", name), Uid::new("u"), Version::new(version), ())
}

fn tombstone(name: &str, version: &str) -> DeltaObject<()> {
    DeltaObject::Tombstone(Tombstone { key: Key::new("", name), last: Some(pod(name, version)) })
}

fn store(objects: &[(&str, &str)]) -> Store<()> {
    let mut store = Store::new(1);
    for (name, version) in objects {
        store.upsert(pod(name, version));
    }
    store
}

fn popped(fifo: &mut DeltaFifo<()>) -> Vec<String> {
    core::iter::from_fn(|| fifo.pop()).map(|deltas| format!("{deltas:?}")).collect()
}

#[test]
fn key_keeps_its_position_and_pops_with_all_deltas() {
    let mut fifo = DeltaFifo::new();
    fifo.add(pod("a", "1")).unwrap();
    fifo.add(pod("b", "2")).unwrap();
    fifo.update(pod("a", "3")).unwrap();
    assert_eq!((fifo.len(), fifo.get("a").len(), fifo.get("c").len()), (2, 2, 0));
    assert_eq!(format!("{fifo:?}"), "{a: [Added a@1, Updated a@3], b: [Added b@2]}");
    let first = fifo.pop().unwrap();
    assert_eq!((first.key().as_str(), format!("{:?}", first.newest())), ("a", "Updated a@3".into()));
    fifo.update(pod("a", "4")).unwrap();
    assert_eq!(popped(&mut fifo), ["[Added b@2]", "[Updated a@4]"], "a popped key rejoins at the back");
}

#[test]
fn deletion_of_unknown_key_is_dropped_but_marks_synced() {
    let mut fifo = DeltaFifo::new();
    fifo.delete(pod("a", "1").into(), &NothingKnown).unwrap();
    assert!(fifo.is_empty() && fifo.has_synced());
    fifo.delete(pod("a", "1").into(), &store(&[("a", "1")])).unwrap();
    assert_eq!(popped(&mut fifo), ["[Deleted a@1]"]);
    fifo.add(pod("b", "2")).unwrap();
    fifo.delete(pod("b", "3").into(), &NothingKnown).unwrap();
    assert_eq!(popped(&mut fifo), ["[Added b@2, Deleted b@3]"], "a queued key counts as known");
}

#[test]
fn list_missing_a_queued_key_adds_tombstone_with_newest_state() {
    let mut fifo = DeltaFifo::new();
    fifo.add(pod("foo", "1")).unwrap();
    fifo.update(pod("foo", "2")).unwrap();
    fifo.replace([], &store(&[("foo", "1")])).unwrap();
    assert_eq!(popped(&mut fifo), ["[Added foo@1, Updated foo@2, Deleted tombstone of foo@2]"]);
    let known = store(&[("foo", "1")]);
    fifo.delete(pod("foo", "3").into(), &known).unwrap();
    fifo.replace([], &known).unwrap();
    assert_eq!(popped(&mut fifo), ["[Deleted foo@3]"], "a deletion is already queued");
}

#[test]
fn replace_queues_list_then_queued_tombstones_then_known_tombstones() {
    let known = store(&[("a", "1"), ("k", "2"), ("q", "3")]);
    let mut fifo = DeltaFifo::new();
    fifo.update(pod("q", "4")).unwrap();
    fifo.replace([pod("n", "6"), pod("a", "5"), pod("n", "7")], &known).unwrap();
    assert_eq!(
        popped(&mut fifo),
        [
            "[Updated q@4, Deleted tombstone of q@4]",
            "[Replaced n@6, Replaced n@7]",
            "[Replaced a@5]",
            "[Deleted tombstone of k@2]"
        ]
    );
}

#[test]
fn synced_once_first_list_is_applied_empty_or_preceded() {
    let mut fifo = DeltaFifo::<()>::new();
    assert!(!fifo.has_synced());
    fifo.replace([], &NothingKnown).unwrap();
    assert!(fifo.has_synced());

    let mut fifo = DeltaFifo::new();
    fifo.add(pod("a", "1")).unwrap();
    assert!(fifo.has_synced());
    fifo.replace([pod("b", "1")], &NothingKnown).unwrap();
    assert!(fifo.has_synced() && !fifo.pop().unwrap().is_initial());

    let mut fifo = DeltaFifo::new();
    fifo.replace([pod("a", "1"), pod("a", "2"), pod("b", "3")], &store(&[("gone", "1")])).unwrap();
    for key in ["a", "b", "gone"] {
        assert!(!fifo.has_synced());
        assert_eq!(fifo.pop().unwrap().key().as_str(), key);
    }
    assert!(!fifo.has_synced(), "the last one is not applied yet");
    fifo.done();
    assert!(fifo.has_synced());
}

#[test]
fn only_first_list_is_marked_initial() {
    let mut fifo = DeltaFifo::new();
    fifo.replace([pod("a", "1"), pod("b", "2")], &store(&[("gone", "1")])).unwrap();
    fifo.add(pod("later", "4")).unwrap();
    let first = fifo.pop().unwrap();
    assert!(first.is_initial());
    fifo.requeue(first);
    let popped: Vec<_> = core::iter::from_fn(|| fifo.pop()).map(|it| (it.key().clone(), it.is_initial())).collect();
    let popped: Vec<_> = popped.iter().map(|(key, initial)| (key.as_str(), *initial)).collect();
    assert_eq!(popped, [("b", true), ("gone", true), ("later", false), ("a", true)]);
    assert!(fifo.has_synced());
    fifo.replace([pod("new", "5")], &store(&[("a", "1")])).unwrap();
    assert!(!fifo.pop().unwrap().is_initial(), "a later list is not initial");
}

#[test]
fn store_decides_between_add_and_update() {
    let mut known = store(&[("a", "1")]);
    let mut fifo = DeltaFifo::new();
    fifo.add(pod("a", "2")).unwrap();
    fifo.update(pod("b", "3")).unwrap();
    let notifications: Vec<_> =
        [fifo.pop().unwrap(), fifo.pop().unwrap()].iter().flat_map(|it| it.apply(&mut known)).collect();
    assert_eq!(format!("{notifications:?}"), "[updated a@2 (was 1) by Watch, added b@3 by Watch]");
}

#[test]
fn deletion_carries_event_state_and_tombstone_carries_cached_state() {
    let mut known = store(&[("a", "1"), ("b", "2")]);
    let mut fifo = DeltaFifo::new();
    fifo.delete(pod("a", "7").into(), &known).unwrap();
    fifo.replace([], &known).unwrap();
    let notifications: Vec<_> =
        [fifo.pop().unwrap(), fifo.pop().unwrap()].iter().flat_map(|it| it.apply(&mut known)).collect();
    assert_eq!(format!("{notifications:?}"), "[deleted a@7 by Watch, deleted b@2 (final state unknown) by Relist]");
    assert!(known.is_empty());
}

#[test]
fn second_update_has_first_as_old_state() {
    let mut known = store(&[("a", "1")]);
    let mut fifo = DeltaFifo::new();
    fifo.update(pod("a", "2")).unwrap();
    fifo.update(pod("a", "3")).unwrap();
    let notifications = fifo.pop().unwrap().apply(&mut known);
    assert_eq!(format!("{notifications:?}"), "[updated a@2 (was 1) by Watch, updated a@3 (was 2) by Watch]");
}

#[test]
fn failed_deltas_are_requeued_before_newer_ones() {
    let mut fifo = DeltaFifo::new();
    fifo.replace([pod("a", "1"), pod("b", "2")], &NothingKnown).unwrap();
    assert_eq!(fifo.process(|deltas| Err::<(), _>(format!("no {deltas:?}"))), Some(Err("no [Replaced a@1]".into())));
    assert_eq!(fifo.keys().map(|key| key.as_str()).collect::<Vec<_>>(), ["b", "a"]);
    fifo.update(pod("a", "3")).unwrap();
    assert_eq!(fifo.process(|deltas| Ok::<_, ()>(format!("{deltas:?}"))), Some(Ok("[Replaced b@2]".into())));
    assert!(!fifo.has_synced(), "one object of the first list is not processed yet");

    let in_flight = fifo.pop().unwrap();
    fifo.delete(pod("a", "4").into(), &NothingKnown).unwrap();
    fifo.requeue(in_flight);
    assert_eq!(
        fifo.process(|it| Ok::<_, ()>(format!("{it:?}"))),
        Some(Ok("[Replaced a@1, Updated a@3, Deleted a@4]".into()))
    );
    assert!(fifo.has_synced());
    assert_eq!(fifo.process(|_| Ok::<_, ()>(())), None);
}

#[test]
#[should_panic(expected = "cannot requeue a: call requeue() before the next pop() or done()")]
fn requeue_after_done_panics() {
    let mut fifo = DeltaFifo::new();
    fifo.add(pod("a", "1")).unwrap();
    let deltas = fifo.pop().unwrap();
    fifo.done();
    fifo.requeue(deltas);
}

fn number(name: &str, version: &str, value: u32) -> Obj<u32> {
    Obj::new(Key::new("", name), Uid::new("u"), Version::new(version), value)
}

/// A queue whose transform doubles each number and rejects 13.
fn doubling() -> DeltaFifo<u32> {
    DeltaFifo::new().transformed(|n| if **n == 13 { Err(DecodeError::new("13 is refused")) } else { Ok(**n * 2) })
}

fn values(deltas: &[Delta<u32>]) -> Vec<(DeltaKind, Option<u32>)> {
    deltas.iter().map(|delta| (delta.kind, delta.object.last().map(|object| **object))).collect()
}

/// The transform also cannot change an object's identity.
#[test]
fn transform_runs_once_per_object_and_skips_tombstones_and_resyncs() {
    use DeltaKind::{Added, Deleted, Replaced, Sync, Updated};
    let mut known = Store::new(1);
    known.upsert(number("quiet", "1", 7));
    known.upsert(number("gone", "1", 9));
    let mut fifo = doubling();
    fifo.add(number("a", "1", 1)).unwrap();
    fifo.update(number("a", "2", 2)).unwrap();
    fifo.delete(number("a", "3", 3).into(), &known).unwrap();
    assert_eq!(values(fifo.get("a")), [(Added, Some(2)), (Updated, Some(4)), (Deleted, Some(6))]);
    assert_eq!(fifo.get("a")[1].object.last().unwrap().version().as_str(), "2");
    fifo.resync(&known);
    assert_eq!(values(fifo.get("quiet")), [(Sync, Some(7))]);
    fifo.replace([number("quiet", "4", 4)], &known).unwrap();
    assert_eq!(values(fifo.get("quiet")), [(Sync, Some(7)), (Replaced, Some(8))]);
    assert_eq!(values(fifo.get("gone")), [(Sync, Some(9)), (Deleted, Some(9))]);

    let mut fifo = doubling().replaced_as_sync();
    fifo.replace([number("a", "1", 1)], &NothingKnown).unwrap();
    assert_eq!(values(fifo.get("a")), [(Sync, Some(2))], "a listed object is also transformed when queued as Sync");
    let notifications = fifo.pop().unwrap().apply(&mut Store::new(1));
    assert!(matches!(&notifications[..], [Notification::Added { initial: true, .. }]), "{notifications:?}");
}

#[test]
fn transform_error_rejects_whole_list() {
    let mut fifo = doubling();
    let bad = fifo.replace([number("a", "1", 1), number("b", "2", 13)], &NothingKnown).unwrap_err();
    assert_eq!(format!("{bad}"), "b at version 2 cannot be used: 13 is refused");
    assert!(fifo.is_empty() && !fifo.has_synced());
    let bad = fifo.update(number("c", "3", 13)).unwrap_err();
    assert_eq!(bad.key.as_ref().map(|key| key.as_str()), Some("c"));
    assert!(fifo.is_empty());
}

#[test]
fn deletion_is_queued_despite_transform_error() {
    let mut known = Store::new(1);
    known.upsert(number("a", "1", 5));
    let mut fifo = doubling();
    assert!(fifo.delete(number("a", "2", 13).into(), &known).is_err());
    fifo.add(number("b", "3", 1)).unwrap();
    assert!(fifo.delete(number("b", "4", 13).into(), &known).is_err());
    assert_eq!(format!("{:?}", fifo.get("a")), "[Deleted tombstone of a@1]");
    assert_eq!(format!("{:?}", fifo.get("b")), "[Added b@3, Deleted tombstone of b@3]");
}

#[test]
fn get_accepts_anything_with_a_key() {
    let mut fifo = DeltaFifo::new();
    fifo.add(pod("a", "1")).unwrap();
    fifo.add(pod("b", "1")).unwrap();
    let deltas = fifo.pop().unwrap();
    fifo.update(pod("a", "2")).unwrap();
    let object = pod("a", "0");
    let gone = Tombstone::<()> { key: Key::new("", "a"), last: None };
    assert_eq!((fifo.get("a").len(), fifo.get(&Key::new("", "a")).len(), fifo.get(&object).len()), (1, 1, 1));
    assert_eq!((fifo.get(&deltas).len(), fifo.get(deltas.newest()).len(), fifo.get(&gone).len()), (1, 1, 1));
    assert_eq!((fifo.get(&DeltaObject::Tombstone(gone)).len(), fifo.get("c").len()), (1, 0));
}

#[test]
fn deltas_coalesce_past_exact_limit() {
    let mut fifo = DeltaFifo::exact(1);
    let queued = |fifo: &DeltaFifo<()>| format!("{:?}", fifo.get("a"));
    fifo.add(pod("a", "1")).unwrap();
    fifo.update(pod("a", "2")).unwrap();
    assert_eq!(queued(&fifo), "[Added a@1, Updated a@2]");
    fifo.update(pod("a", "3")).unwrap();
    assert_eq!(queued(&fifo), "[Added a@1, Updated a@3]");
    fifo.delete(pod("a", "4").into(), &NothingKnown).unwrap();
    assert_eq!(queued(&fifo), "[Added a@1, Deleted a@4]");
    fifo.add(pod("a", "5")).unwrap();
    fifo.update(pod("a", "6")).unwrap();
    assert_eq!(queued(&fifo), "[Added a@1, Deleted a@4, Added a@6]");
    fifo.delete(pod("a", "7").into(), &NothingKnown).unwrap();
    assert_eq!(queued(&fifo), "[Added a@1, Deleted a@4]", "an add and delete after a deletion cancel out");
    fifo.update(pod("b", "8")).unwrap();
    assert_eq!(format!("{:?}", fifo.get("b")), "[Updated b@8]", "each key always has room for one delta");
}

#[test]
fn duplicate_deletions_keep_the_known_final_state() {
    let known = store(&[("a", "1")]);
    let both = |first: DeltaObject<()>, second: DeltaObject<()>| {
        let mut fifo = DeltaFifo::new();
        fifo.delete(first, &known).unwrap();
        fifo.delete(second, &known).unwrap();
        popped(&mut fifo).join("")
    };
    assert_eq!(both(tombstone("a", "1"), pod("a", "2").into()), "[Deleted a@2]");
    assert_eq!(both(pod("a", "2").into(), tombstone("a", "1")), "[Deleted a@2]");
    assert_eq!(both(pod("a", "2").into(), pod("a", "3").into()), "[Deleted a@2]", "the older");
    assert_eq!(both(tombstone("a", "1"), tombstone("a", "2")), "[Deleted tombstone of a@2]");
    let mut fifo = DeltaFifo::new();
    fifo.add(pod("a", "1")).unwrap();
    fifo.delete(pod("a", "2").into(), &known).unwrap();
    fifo.add(pod("a", "3")).unwrap();
    assert_eq!(popped(&mut fifo), ["[Added a@1, Deleted a@2, Added a@3]"]);
}

#[test]
fn resync_skips_queued_keys() {
    let known = store(&[("a", "1"), ("b", "2")]);
    let mut fifo = DeltaFifo::new();
    fifo.delete(pod("a", "3").into(), &known).unwrap();
    fifo.resync(&known);
    fifo.resync(&known);
    fifo.resync(&NothingKnown);
    assert_eq!(popped(&mut fifo), ["[Deleted a@3]", "[Sync b@2]"]);
    assert!(fifo.is_empty());
}

/// Covers the window between `pop` and the update of the store.
#[test]
fn in_flight_key_counts_as_known_until_done() {
    let mut fifo = DeltaFifo::new();
    fifo.add(pod("a", "1")).unwrap();
    let in_flight = fifo.pop();
    fifo.delete(pod("a", "2").into(), &NothingKnown).unwrap();
    assert_eq!((in_flight.unwrap().list.len(), popped(&mut fifo)), (1, std::vec!["[Deleted a@2]".into()]));

    fifo.add(pod("b", "1")).unwrap();
    let _in_flight = fifo.pop();
    fifo.replace([], &NothingKnown).unwrap();
    fifo.resync(&store(&[("b", "1")]));
    assert_eq!(popped(&mut fifo), ["[Deleted tombstone of b@1]"]);

    fifo.add(pod("c", "1")).unwrap();
    let _in_flight = fifo.pop();
    fifo.resync(&store(&[("c", "0")]));
    fifo.done();
    fifo.delete(pod("c", "2").into(), &NothingKnown).unwrap();
    assert_eq!(popped(&mut fifo), [""; 0], "the consumer never stored it");

    fifo.delete(pod("d", "2").into(), &store(&[("d", "1")])).unwrap();
    let _in_flight = fifo.pop();
    fifo.replace([], &store(&[("d", "1")])).unwrap();
    assert_eq!(popped(&mut fifo), [""; 0], "its deletion is being applied");
}

#[test]
fn closed_queue_drains_and_still_accepts_input() {
    let mut fifo = DeltaFifo::new();
    fifo.add(pod("a", "1")).unwrap();
    fifo.close();
    fifo.add(pod("b", "2")).unwrap();
    assert!(fifo.is_closed());
    assert_eq!(popped(&mut fifo), ["[Added a@1]", "[Added b@2]"]);
}

fn applied(fifo: &mut DeltaFifo<()>, store: &mut Store<()>) -> String {
    let notifications = core::iter::from_fn(|| fifo.pop()).flat_map(|deltas| deltas.apply(store));
    format!("{:?}", Vec::from_iter(notifications))
}

#[test]
fn replaced_as_sync_is_a_resync_only_for_an_unchanged_object() {
    let mut fifo = DeltaFifo::new().replaced_as_sync();
    let mut store = Store::new(1);
    let recreated = Obj::new(Key::new("", "a"), Uid::new("other"), Version::new("3"), ());
    for (listed, expected) in [
        (pod("a", "1"), "[added a@1 by List]"),
        (pod("a", "2"), "[updated a@2 (was 1) by Relist]"),
        (pod("a", "2"), "[resync a@2 by Resync]"),
        (recreated, "[deleted a@2 (final state unknown) by Relist, added a@3 by Relist]"),
        (pod("b", ""), "[added b@ by Relist, deleted a@3 (final state unknown) by Relist]"),
        (pod("b", ""), "[updated b@ (was ) by Relist]"),
    ] {
        fifo.replace([listed], &store).unwrap();
        assert_eq!(applied(&mut fifo, &mut store), expected);
    }
    fifo.resync(&store);
    assert_eq!(applied(&mut fifo, &mut store), "[resync b@ by Resync]");
}

#[test]
fn replaced_as_sync_keeps_its_cause_when_coalesced() {
    let mut fifo = DeltaFifo::exact(0).replaced_as_sync();
    let mut store = Store::new(1);
    fifo.replace([pod("a", "1")], &store).unwrap();
    fifo.update(pod("a", "2")).unwrap();
    assert_eq!(applied(&mut fifo, &mut store), "[added a@2 by List]");

    fifo.resync(&store);
    fifo.replace([pod("a", "3")], &store).unwrap();
    assert_eq!(applied(&mut fifo, &mut store), "[updated a@3 (was 2) by Relist]");
}

#[test]
fn replaced_as_sync_stores_and_delivers_a_new_value_at_the_same_version() {
    let listed = |value| [Obj::new(Key::new("", "a"), Uid::new("u"), Version::new("5"), value)];
    let mut fifo = DeltaFifo::new().replaced_as_sync();
    let mut store = Store::new(1);
    fifo.replace(listed("first"), &store).unwrap();
    fifo.pop().unwrap().apply(&mut store);

    fifo.replace(listed("second"), &store).unwrap();
    let notifications = fifo.pop().unwrap().apply(&mut store);
    let [Notification::Updated { old, new, cause }] = &notifications[..] else { panic!("{notifications:?}") };
    assert_eq!((**old, **new, *cause), ("first", "second", Cause::Resync));
    assert_eq!(**store.get("a").unwrap(), "second");
}

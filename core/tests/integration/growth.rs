//! Checks at the allocator that removed names, index values and queue keys leave no memory behind. Spare capacity is
//! bounded by the peak number in use.

use allocation_counter::measure;
use informer_core::__private::acked::Acknowledged;
use informer_core::__private::listener::Filter;
use informer_core::__private::overlay::Overlay;
use informer_core::controller::{Controller, ControllerConfig, Verdict};
use informer_core::listener::{Cause, Notification};
use informer_core::queue::{Bucket, Limiter, QueueConfig, WorkQueue};
use informer_core::store::{IndexDef, Store};
use informer_core::time::{Duration, Time};
use informer_core::{Key, Obj, Uid, Version};

/// The number of objects that exist at a time.
const LIVE: usize = 100;

const WARM_UP: usize = 1_000;

/// The most measurements per test.
const TRIES: usize = 5;

/// Asserts that some run of rounds leaves the allocated bytes and blocks unchanged.
///
/// Tombstones in a hash table can delay its last resize, so one measurement may show growth. Each retry is as long as
/// all earlier rounds together, so a real leak grows in every one, even in a container that doubles.
fn leaves_nothing(mut round: impl FnMut(usize)) {
    (0..WARM_UP).for_each(&mut round);
    let stretches = (0..TRIES).map(|tried| WARM_UP << tried..WARM_UP << (tried + 1));
    let left = stretches.map(|rounds| {
        let counted = measure(|| rounds.for_each(&mut round));
        assert!(counted.count_total > 0, "names and values are on the heap");
        (counted.bytes_current, counted.count_current)
    });
    let left: Vec<_> = left.take_while(|left| *left != (0, 0)).collect();
    assert!(left.len() < TRIES, "bytes and blocks that were left: {left:?}");
}

fn key(n: usize) -> Key {
    Key::new("ns", &format!("a-name-that-is-long-enough-for-the-heap-{n:08}"))
}

/// The object's value is its number.
fn object(n: usize) -> Obj<usize> {
    Obj::new(key(n), Uid::new("u"), Version::new(&(1_000_000 + n).to_string()), n)
}

fn after(n: usize) -> Time {
    Time::ZERO + Duration::from_secs(n as u64)
}

/// A store with one index of each kind, in which every new object brings new values.
fn indexed() -> Store<usize> {
    let mut store = Store::new(7);
    let value = |n: usize| format!("a-value-that-is-long-enough-for-the-heap-{n:08}");
    store.add_index(IndexDef::namespace()).unwrap();
    store.add_index(IndexDef::new("one", move |n: &Obj<usize>| value(**n))).unwrap();
    // Up to five consecutive objects share a value, which is more than a bucket stores inline.
    store
        .add_index(IndexDef::new("several", move |n: &Obj<usize>| (0..5).map(|m| value(**n + m)).collect::<Vec<_>>()))
        .unwrap();
    store.add_index(IndexDef::new("some", |n: &Obj<usize>| (**n).is_multiple_of(3).then_some(**n))).unwrap();
    store
}

#[test]
fn removed_names_and_index_values_take_no_memory() {
    let mut store = indexed();
    leaves_nothing(|n| {
        store.upsert(object(n));
        if let Some(old) = n.checked_sub(LIVE) {
            assert!(store.remove(key(old).as_str()).is_some());
        }
    });
    assert_eq!(store.index_values("one").unwrap().count(), LIVE);
}

/// Free buckets are kept up to the peak count, so a second wave of values reuses those of the first.
#[test]
#[ignore = "heavy"]
fn heavy_new_index_values_reuse_freed_buckets() {
    let mut store = indexed();
    let mut wave = |number: usize| {
        let numbers = number * 2_000..(number + 1) * 2_000;
        numbers.clone().for_each(|n| _ = store.upsert(object(n)));
        numbers.for_each(|n| _ = store.remove(key(n).as_str()));
        assert_eq!(store.index_values("several").unwrap().count(), 0);
    };
    (0..2).for_each(&mut wave);
    let counted = measure(|| (2..5).for_each(&mut wave));
    assert_eq!((counted.bytes_current, counted.count_current), (0, 0));
}

#[test]
fn objects_whose_index_values_change_leave_none_behind() {
    let mut store = indexed();
    leaves_nothing(|n| {
        let place = key(n % LIVE);
        store.upsert(Obj::new(place, Uid::new("u"), Version::new(&(1_000_000 + n).to_string()), n));
    });
    assert_eq!(store.index_values("one").unwrap().count(), LIVE);
}

/// Keys that fail, wait for a token and for their backoff, and are forgotten.
#[test]
fn keys_that_a_queue_is_done_with_take_no_memory() {
    let mut limiter = Limiter::default();
    limiter.bucket = Some(Bucket::per_second(10.0, 100));
    let mut queue = WorkQueue::new(QueueConfig::new(7).limiter(limiter));
    leaves_nothing(|n| {
        assert!(queue.add(after(n), key(n)) && queue.add_after(after(n), key(n + 1), Duration::from_millis(1)));
        while let Some((key, ticket)) = queue.get(after(n)) {
            if queue.retries(&key) < 2 {
                queue.add_rate_limited(after(n), key);
            } else {
                queue.forget(&key);
            }
            queue.done(after(n), ticket);
        }
    });
    assert!(queue.tracked() < LIVE, "{queue:?}");
}

#[test]
fn runs_that_have_ended_take_no_memory() {
    let mut controller = Controller::new(ControllerConfig::new(7).reconcile_deadline(Duration::from_millis(1)));
    controller.open();
    leaves_nothing(|n| {
        controller.enqueue(after(n), key(n));
        while let Some(run) = controller.next(after(n)) {
            let verdict = match run.attempt() {
                1 => Verdict::Retry("not yet".into()),
                2 => Verdict::Panicked("what a panic says".into()),
                3 => Verdict::RequeueAfter(Duration::from_secs(1)),
                _ => Verdict::GiveUp("never".into()),
            };
            while controller.overdue(after(n + 1)).is_some() {}
            _ = controller.finished(after(n), run, if n % 2 == 0 { verdict } else { Verdict::Done });
        }
    });
}

/// A filter and an acknowledged stream forget an object once it is deleted.
#[test]
fn handlers_forget_deleted_objects() {
    let mut filter = Filter::new(7, |n: &Obj<usize>| (**n).is_multiple_of(2));
    let mut items = Acknowledged::new(QueueConfig::new(7));
    let mut store = Store::new(7);
    leaves_nothing(|n| {
        let cause = Cause::Watch;
        let new = object(n);
        let mut notifications = vec![Notification::Added { object: new.clone(), initial: false, cause }];
        store.upsert(new);
        if let Some(old) = n.checked_sub(LIVE) {
            let old = store.remove(key(old).as_str()).unwrap();
            notifications.push(Notification::Deleted { object: old.clone(), old, cause, final_state_known: true });
        }
        for notification in &notifications {
            _ = filter.apply(notification);
            items.tell(after(n), notification);
        }
        while let Some(item) = items.take(after(n), |key| store.get(key.as_str()).cloned()) {
            let verdict = if item.attempt() == 1 { Verdict::Retry("later".into()) } else { Verdict::Done };
            _ = items.answer(after(n), item, verdict);
        }
    });
    assert!(filter.len() <= LIVE && items.given() <= 2 * LIVE, "{filter:?}, {items:?}");
}

/// Covers writes that the cache has caught up with, and writes that were forgotten.
#[test]
fn settled_overlay_writes_take_no_memory() {
    let mut overlay = Overlay::new();
    let mut store = Store::new(7);
    leaves_nothing(|n| {
        assert_eq!(overlay.put(&store, object(2 * n)), Ok(true));
        assert_eq!(overlay.put(&store, object(2 * n + 1)), Ok(true));
        overlay.forget(key(2 * n).as_str());
        store.upsert(object(2 * n + 1));
        assert_eq!(overlay.settle(&store).len(), 1);
        store.remove(key(2 * n + 1).as_str());
    });
    assert!(overlay.is_empty());
}

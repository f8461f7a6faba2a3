//! What passes through leaves nothing behind: names, values of indexes and keys of queues that never come again take no
//! memory once they are gone, counted at the allocator. What is kept for the next ones is what was in use at once.

use allocation_counter::measure;
use informer_core::controller::acked::Acknowledged;
use informer_core::controller::{Controller, ControllerConfig, Verdict};
use informer_core::listener::filter::Filter;
use informer_core::listener::{Cause, Notification};
use informer_core::lister::overlay::Overlay;
use informer_core::queue::{Bucket, Limiter, QueueConfig, WorkQueue};
use informer_core::store::{IndexDef, Store};
use informer_core::time::{Duration, Time};
use informer_core::{Key, Obj, Uid, Version};

/// How many are there at once.
const LIVE: usize = 100;

const WARM_UP: usize = 1_000;

/// How often it is looked.
const TRIES: usize = 5;

/// Asserts that rounds leave as many bytes and blocks as there were. Entries that were removed count in a table until it is gone
/// through, so that it may still take its last size late: it is looked again after as many rounds as all before, in which what
/// grows with the rounds grows again, even if it takes room for twice as much at once.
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

/// An object is its number.
fn object(n: usize) -> Obj<usize> {
    Obj::new(key(n), Uid::new("u"), Version::new(&(1_000_000 + n).to_string()), n)
}

fn after(n: usize) -> Time {
    Time::ZERO + Duration::from_secs(n as u64)
}

/// An index of each kind, whose values are as new as their objects.
fn indexed() -> Store<usize> {
    let mut store = Store::new(7);
    let value = |n: usize| format!("a-value-that-is-long-enough-for-the-heap-{n:08}");
    store.add_index(IndexDef::namespace()).unwrap();
    store.add_index(IndexDef::new("one", move |n: &Obj<usize>| value(**n))).unwrap();
    // Neighbours share some of theirs: up to five objects have one value, which are more than lie in place.
    store
        .add_index(IndexDef::new("several", move |n: &Obj<usize>| (0..5).map(|m| value(**n + m)).collect::<Vec<_>>()))
        .unwrap();
    store.add_index(IndexDef::new("some", |n: &Obj<usize>| (**n % 3 == 0).then_some(**n))).unwrap();
    store
}

#[test]
fn names_and_index_values_that_are_gone_take_no_memory() {
    let mut store = indexed();
    leaves_nothing(|n| {
        store.upsert(object(n));
        if let Some(old) = n.checked_sub(LIVE) {
            assert!(store.remove(key(old).as_str()).is_some());
        }
    });
    assert_eq!(store.index_values("one").unwrap().count(), LIVE);
}

/// Buckets are kept for the next values, as many as there were at once: another crowd finds the room of the one before.
#[test]
fn a_crowd_of_index_values_takes_the_room_of_the_last_one() {
    let mut store = indexed();
    let mut crowd = |number: usize| {
        let numbers = number * 2_000..(number + 1) * 2_000;
        numbers.clone().for_each(|n| _ = store.upsert(object(n)));
        numbers.for_each(|n| _ = store.remove(key(n).as_str()));
        assert_eq!(store.index_values("several").unwrap().count(), 0);
    };
    (0..2).for_each(&mut crowd);
    let counted = measure(|| (2..5).for_each(&mut crowd));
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

/// What a filter has let through, and what was given of an acknowledged stream, is forgotten with its deletion.
#[test]
fn handlers_remember_nothing_of_what_is_gone() {
    let mut filter = Filter::new(7, |n: &Obj<usize>| **n % 2 == 0);
    let mut items = Acknowledged::new(QueueConfig::new(7));
    let mut store = Store::new(7);
    leaves_nothing(|n| {
        let (cause, new) = (Cause::Watch, object(n));
        let mut told = vec![Notification::Added { object: new.clone(), initial: false, cause }];
        store.upsert(new);
        if let Some(old) = n.checked_sub(LIVE) {
            let old = store.remove(key(old).as_str()).unwrap();
            told.push(Notification::Deleted { object: old.clone(), old, cause, final_state_known: true });
        }
        for notification in &told {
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

/// Own writes of which the cache has come, and such as were taken back.
#[test]
fn own_writes_that_are_over_take_no_memory() {
    let (mut overlay, mut store) = (Overlay::new(), Store::new(7));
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

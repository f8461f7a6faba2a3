//! Shuttle tests of [`Items`](super::Items): a key is with one consumer at a time, and is redelivered until its newest
//! state is acknowledged.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::{Item, ItemOptions, Items, NextItem};
use crate::base::error::Refusal;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex};
use crate::informers::factory::FactoryCore;
use crate::informers::handler::{HandlerOptions, Registration};
use crate::informers::informer::manual::Feeder;
use crate::schedules::{applied, assert_finds_bug, check_small_sample, manual_informer, object};
use informer_core::controller::Verdict;
use informer_core::informer::Change;
use informer_core::listener::Overflow;
use informer_core::queue::Limiter;
use informer_core::{Key, Obj, Version};
use shuttle::thread::spawn;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A stream over a manually populated informer. Retries have no delay, because time does not pass under shuttle.
fn stream(handler: HandlerOptions) -> (FactoryCore, Feeder<u32>, Items<u32>) {
    let (factory, informer, feeder) = manual_informer();
    let limiter = Limiter::exponential(Duration::ZERO, Duration::ZERO);
    let items = Items::new(&informer, ItemOptions { handler, limiter });
    (factory, feeder, items)
}

/// The state that the consumers share.
#[derive(Default)]
struct Seen {
    in_flight: Mutex<BTreeSet<Key>>,
    done: Mutex<BTreeMap<Key, u32>>,
}

/// Succeeds at the third attempt for each key. Ends the stream for all consumers once all of `wanted` is done.
fn consume(items: Items<u32>, seen: &Seen, wanted: &[Obj<u32>]) {
    let registration = items.source().registration().clone();
    for item in items {
        let key = item.key().clone();
        let n = **item.object().expect("nothing is deleted");
        assert!(seen.in_flight.lock().insert(key.clone()), "{key} is with two consumers at once");
        let attempt = item.attempt();
        seen.in_flight.lock().remove(&key);
        match attempt {
            1 => item.retry("on purpose"),
            2 => drop(item),
            _ => {
                let mut done = seen.done.lock();
                assert!(done.insert(key, n).is_none_or(|before| before < n), "it comes again only if it changed");
                let all = wanted.iter().all(|object| done.get(object.key().as_str()) == Some(&**object));
                drop(done);
                item.done();
                if all {
                    registration.remove();
                }
            }
        }
    }
}

#[test]
fn failing_consumers_end_with_the_newest_state_of_each_key() {
    check_small_sample(|| {
        let (_factory, feeder, items) = stream(HandlerOptions::default());
        feeder.list([object("a", 1), object("b", 1)], Version::new("1")).unwrap();
        let seen = Arc::new(Seen::default());
        let consumers = [items.clone(), items].map(|items| {
            let seen = Arc::clone(&seen);
            spawn(move || consume(items, &seen, &[object("a", 2), object("b", 3)]))
        });
        feeder.apply(applied("a", 2)).unwrap();
        feeder.apply(applied("b", 3)).unwrap();
        consumers.into_iter().for_each(|consumer| consumer.join().unwrap());
    });
}

/// Consumers take turns holding the filter. None may miss a wake-up, and notifications must keep their order.
#[test]
fn filtered_consumers_end_with_the_matching_objects() {
    check_small_sample(|| {
        let (_factory, informer, feeder) = manual_informer();
        let items = Items::filtered(&informer, ItemOptions::default(), |object| **object % 2 == 1);
        feeder.list([object("a", 1), object("b", 2)], Version::new("2")).unwrap();
        let has = Arc::new(Mutex::new(BTreeMap::new()));
        let consumers = [items.clone(), items].map(|items| {
            let has = Arc::clone(&has);
            let registration = items.source().registration().clone();
            spawn(move || {
                for item in items {
                    let key = item.key().clone();
                    let n = item.object().map(|object| **object);
                    assert!(n.is_none_or(|n| n % 2 == 1), "{item:?} does not pass");
                    let mut has = has.lock();
                    match n {
                        Some(n) => _ = has.insert(key, n),
                        None => assert!(has.remove(&key).is_some(), "{key} was never delivered"),
                    }
                    let all = has.values().eq([&5]) && has.contains_key("b");
                    drop(has);
                    item.done();
                    if all {
                        registration.remove();
                    }
                }
            })
        });
        feeder.apply(applied("a", 4)).unwrap();
        feeder.apply(applied("b", 5)).unwrap();
        consumers.into_iter().for_each(|consumer| consumer.join().unwrap());
    });
}

/// A deletion carries the last delivered object and repeats until it is acknowledged. Then no state remains.
#[test]
fn deletion_during_retries_is_delivered_until_acknowledged() {
    check_small_sample(|| {
        let (_factory, feeder, mut items) = stream(HandlerOptions::default());
        feeder.list([object("a", 1)], Version::new("1")).unwrap();
        let first = items.next().unwrap();
        let writer = spawn(move || feeder.apply(Change::Deleted(object("a", 2))).unwrap());
        first.retry("on purpose");
        let gone = loop {
            let item = items.next().unwrap();
            assert_eq!(item.last().map(|last| **last), Some(1));
            match item.object() {
                Some(_) => item.give_up("on purpose"),
                None => break item,
            }
        };
        gone.retry("on purpose");
        items.next().unwrap().done();
        writer.join().unwrap();
        assert!(matches!(items.source().next_item(), NextItem::Wait(..)));
        assert_eq!((items.source().waiting(), items.0.0.0.machine.lock().given()), (0, 0));
    });
}

/// The writer that the full stream blocks must resume, and `wait_finished` must wait for the unacknowledged item.
#[test]
fn dropping_the_stream_unblocks_its_writer_and_waits_for_the_item_in_flight() {
    check_small_sample(|| {
        let options = HandlerOptions::default().with_overflow(Overflow::Pause { limit: 1 });
        let (_factory, feeder, mut items) = stream(options);
        feeder.list([object("a", 1)], Version::new("1")).unwrap();
        let registration = items.source().registration().clone();
        let item = items.next().unwrap();
        let writer = spawn(move || {
            for n in 2..6 {
                while let Err(refused) = feeder.apply(applied("a", n)) {
                    assert!(matches!(refused.why, Refusal::Full { .. }));
                    feeder.wait_room(Duration::MAX).unwrap();
                }
            }
        });
        let answered = Arc::new(AtomicBool::new(false));
        let answers = Arc::clone(&answered);
        let answers = spawn(move || {
            answers.store(true, Ordering::Release);
            item.done();
        });
        drop(items);
        registration.wait_finished().unwrap();
        assert!(answered.load(Ordering::Acquire), "the item was in flight");
        writer.join().unwrap();
        answers.join().unwrap();
    });
}

/// `wait_finished` also waits for [`HandlerOptions::on_synced`].
#[test]
fn on_synced_is_not_called_after_the_stream_is_finished() {
    fn check(initial: &[Obj<u32>]) {
        let registration = Arc::new(Mutex::<Option<Registration>>::default());
        let late = Arc::new(AtomicBool::new(false));
        let known = Arc::clone(&registration);
        let late_flag = Arc::clone(&late);
        let on_synced = move || {
            let finished = known.lock().as_ref().is_some_and(Registration::is_finished);
            late_flag.fetch_or(finished, Ordering::AcqRel);
        };
        let options = HandlerOptions { on_synced: Some(Arc::new(on_synced)), ..HandlerOptions::default() };
        let (_factory, feeder, items) = stream(options);
        let removes = items.source().registration().clone();
        *registration.lock() = Some(removes.clone());
        feeder.list(initial.iter().cloned(), Version::new("1")).unwrap();
        let removes = spawn(move || removes.remove());
        items.for_each(Item::done);
        removes.join().unwrap();
        *registration.lock() = None;
        assert!(!late.load(Ordering::Acquire), "called after the end");
    }
    check_small_sample(|| check(&[]));
    check_small_sample(|| check(&[object("a", 1)]));
}

#[test]
fn detects_acknowledgement_without_notify() {
    assert_finds_bug(|| {
        let (_factory, feeder, mut items) = stream(HandlerOptions::default());
        feeder.list([object("a", 1)], Version::new("1")).unwrap();
        let mut item = items.next().unwrap();
        let mut other = items.clone();
        let other = spawn(move || other.next().unwrap().done());
        feeder.apply(applied("a", 2)).unwrap();
        let given = item.given.take().unwrap();
        let shared = &items.0.0.0;
        _ = shared.machine.lock().answer(shared.clock.now(), given, Verdict::Done);
        other.join().unwrap();
    });
}

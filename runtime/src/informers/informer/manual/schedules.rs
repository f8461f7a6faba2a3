//! Shuttle tests of [`DriverSlot`]: no request is lost while another thread has the driver.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::*;
use crate::base::observe::Observed;
use crate::base::sync::OnceLock;
use crate::base::sync::atomic::Ordering;
use crate::client::config::Config;
use crate::informers::factory::{FactoryCore, FactoryOptions};
use crate::informers::handler::{BorrowedDelivery, Deliveries, HandlerOptions};
use crate::informers::informer::ForAdapters;
use crate::informers::informer::driver::{IoAction, IoEvent};
use crate::schedules::{self, assert_finds_bug, check_small_sample};
use informer_core::Resource;
use informer_core::informer::Notice;
use informer_core::time::Time;
use shuttle::thread::spawn;

fn manual_informer() -> (Arc<FactoryCore>, InformerHandle<u32>, Arc<Feeder<u32>>) {
    let (factory, informer, feeder) = schedules::manual_informer();
    feeder.list([], Version::new("1")).unwrap();
    (Arc::new(factory), informer, Arc::new(feeder))
}

fn applied(version: u32) -> Change<u32> {
    schedules::applied("a", version)
}

/// A minimal adapter loop: drives the informer, then sleeps until it is woken.
fn run_adapter(factory: &FactoryCore) {
    // A stop may have come first.
    let Some(mut driver) = factory.take_unstarted().pop() else { return };
    let mut event = IoEvent::Start;
    loop {
        let seen = factory.wake().generation();
        driver.handle(Time::ZERO, if factory.is_stopping() { IoEvent::Stop } else { event });
        assert!(matches!(driver.poll(Time::ZERO), IoAction::Wait(_)));
        if driver.is_stopped() {
            return;
        }
        event = IoEvent::Tick;
        factory.wake().wait_past(seen, None);
    }
}

/// The versions that a handler receives until the informer stops.
fn versions(mut deliveries: Deliveries<u32>) -> Vec<u32> {
    let mut versions = Vec::new();
    while let Some(delivery) = deliveries.next_blocking() {
        if let BorrowedDelivery::Notification(notification) = delivery {
            versions.push(**notification.object());
        }
    }
    versions
}

#[test]
fn handler_added_during_feeding_sees_changes_in_order() {
    check_small_sample(|| {
        let (factory, informer, feeder) = manual_informer();
        let adapter = Arc::clone(&factory);
        let adapter = spawn(move || run_adapter(&adapter));
        let one = spawn(move || {
            for version in [2, 3] {
                feeder.apply(applied(version)).unwrap();
            }
        });
        let (registration, deliveries) = informer.channel(HandlerOptions::default());
        let handler = spawn(move || versions(deliveries));
        one.join().unwrap();
        // Feeding has ended, so the adapter must catch up without further wake-ups.
        while !informer.0.mailbox.lock().is_empty() {
            shuttle::thread::yield_now();
        }
        factory.request_stop();
        adapter.join().unwrap();
        let delivered = handler.join().unwrap();
        assert!(delivered.is_sorted() && delivered.windows(2).all(|pair| pair[0] < pair[1]), "{delivered:?}");
        assert!(registration.is_finished());
    });
}

#[test]
fn stop_during_feeding_returns_the_unapplied_changes() {
    check_small_sample(|| {
        let (factory, informer, feeder) = manual_informer();
        let adapter = Arc::clone(&factory);
        let adapter = spawn(move || run_adapter(&adapter));
        let feeders: Vec<_> = [2, 3]
            .into_iter()
            .map(|version| {
                let feeder = Arc::clone(&feeder);
                spawn(move || match feeder.apply(applied(version)) {
                    Ok(()) => None,
                    Err(refused) => Some((refused.why, *refused.fed.object().expect("it was applied").value())),
                })
            })
            .collect();
        factory.request_stop();
        let refused: Vec<_> = feeders.into_iter().filter_map(|feeder| feeder.join().unwrap()).collect();
        adapter.join().unwrap();
        assert!(refused.iter().all(|(why, _)| *why == Refusal::Stopped));
        assert!(informer.is_stopped());
        assert_eq!(feeder.apply(applied(4)).unwrap_err().why, Refusal::Stopped);
    });
}

/// If a feeder has the driver when the adapter is dropped, the feeder stops it.
#[test]
fn dropping_the_adapter_during_feeding_closes_the_handlers() {
    check_small_sample(|| {
        let (factory, informer, feeder) = manual_informer();
        let driver = factory.take_unstarted().remove(0);
        let (_, deliveries) = informer.channel(HandlerOptions::default());
        let one = spawn(move || _ = feeder.apply(applied(2)));
        let drops = spawn(move || drop(driver));
        let delivered = versions(deliveries);
        assert!(delivered.len() < 2);
        one.join().unwrap();
        drops.join().unwrap();
        assert!(informer.is_stopped());
    });
}

/// A waiter that finds the driver taken is woken when the feeder returns it.
#[test]
fn room_resolves_despite_concurrent_feeders() {
    check_small_sample(|| {
        let (_factory, informer, feeder) = manual_informer();
        let options = HandlerOptions::default().with_overflow(informer_core::listener::Overflow::Pause { limit: 1 });
        let (_, mut deliveries) = informer.channel(options);
        let feeds = Arc::clone(&feeder);
        let feeds = spawn(move || {
            for version in 2..6 {
                while let Err(refused) = feeds.apply(applied(version)) {
                    assert!(matches!(refused.why, Refusal::Full { .. }));
                    shuttle::future::block_on(feeds.room());
                }
            }
        });
        let waiter = Arc::clone(&feeder);
        let waiter = spawn(move || shuttle::future::block_on(waiter.room()));
        let mut delivered = 0;
        while delivered < 4 {
            delivered += usize::from(matches!(deliveries.next_blocking(), Some(BorrowedDelivery::Notification(_))));
        }
        feeds.join().unwrap();
        waiter.join().unwrap();
    });
}

type Two = [(InformerHandle<u32>, Feeder<u32>); 2];

/// Two manual informers whose observer runs during feeding. It receives both, and the index of the one that called it.
fn two(observer: fn(&Two, usize)) -> (FactoryCore, Arc<OnceLock<Two>>) {
    let two: Arc<OnceLock<Two>> = Arc::default();
    let known = Arc::clone(&two);
    let mut options = FactoryOptions::observed(Arc::new(move |observed: &Observed<'_>| {
        if let (Observed::Notice { subject, notice: Notice::Phase(_) }, Some(two)) = (observed, known.get()) {
            observer(two, usize::from(*subject == "b"));
        }
    }));
    options.seed = Some(7);
    options.decode_threads = Some(0);
    let factory = FactoryCore::new(Config::from_url("http://127.0.0.1:1").unwrap(), options);
    let feeds = ["a", "b"].map(|name| factory.fed(FedSpec::of(Resource::cluster("", "v1", name, "Node"))).unwrap());
    assert!(two.set(feeds).is_ok());
    (factory, two)
}

/// Runs `work` for each of the two informers on its own thread.
fn run_concurrently(two: &Arc<OnceLock<Two>>, work: fn(&Two, usize)) {
    let threads = [0, 1].map(|this| {
        let two = Arc::clone(two);
        spawn(move || work(two.get().unwrap(), this))
    });
    threads.into_iter().for_each(|thread| thread.join().unwrap());
}

fn first_list(two: &Two, this: usize) {
    two[this].1.list([], Version::new("1")).unwrap();
}

#[test]
fn observers_that_feed_each_other_are_refused_without_deadlock() {
    check_small_sample(|| {
        let (_factory, two) = two(|two, this| {
            let refused = two[1 - this].1.list([], Version::new("2")).unwrap_err();
            assert!(matches!(refused.why, Refusal::Inside { .. }), "{refused}");
        });
        run_concurrently(&two, first_list);
        for (informer, feeder) in two.get().unwrap() {
            assert!(informer.has_synced() && feeder.version() == *"1");
        }
    });
}

#[test]
fn feeding_index_function_and_indexing_observer_do_not_deadlock() {
    check_small_sample(|| {
        let (_factory, two) = two(|two, this| {
            two[1 - this].0.try_index("from an observer", |n| **n).unwrap();
        });
        let work = |two: &Two, this: usize| match this {
            0 => {
                let feeder = two[1].1.slot.clone();
                let count = Arc::new(crate::base::sync::atomic::AtomicUsize::new(0));
                let calls = Arc::clone(&count);
                two[0].0.index("from a thread", move |n| {
                    assert!(matches!(feeder.wait(), Err(Refusal::Inside { .. })));
                    calls.fetch_add(1, Ordering::Relaxed);
                    **n
                });
                first_list(two, 0);
                two[0].1.apply(applied(2)).unwrap();
                assert!(count.load(Ordering::Relaxed) > 0);
            }
            _ => first_list(two, 1),
        };
        run_concurrently(&two, work);
    });
}

#[test]
fn detects_observer_waiting_for_a_driver_without_the_lock_order_check() {
    assert_finds_bug(|| {
        let (_factory, two) = two(|two, this| {
            let slot = &two[1 - this].1.slot;
            let mut state = slot.state.lock();
            while state.driver.is_none() {
                state.waiting += 1;
                state = slot.free.wait(state);
                state.waiting -= 1;
            }
        });
        run_concurrently(&two, first_list);
    });
}

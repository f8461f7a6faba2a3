//! Shuttle tests of [`InformerRegistry`](super::InformerRegistry): a request for an informer returns a live one or an
//! error, unless it races with an explicit `request_stop`.
//!
//! A [`Lease`] here is a reference-counted handle to an informer, not the Kubernetes object.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use crate::base::error::Error;
use crate::base::sync::Arc;
use crate::informers::factory::FactoryCore;
use crate::informers::factory::refcount::{Leasable, Lease};
use crate::informers::informer::driver::{Drive, IoAction, IoEvent};
use crate::informers::informer::{ForAdapters, InformerHandle, InformerSpec};
use crate::schedules::{assert_finds_bug, check_small_sample, factory};
use informer_core::time::Time;
use informer_core::{DynamicObject, Resource};
use shuttle::thread::spawn;

type Pods = InformerHandle<DynamicObject>;

fn spec() -> InformerSpec<DynamicObject> {
    InformerSpec::of(Resource::namespaced("", "v1", "pods", "Pod"))
}

fn is_stop_requested(pods: &Pods) -> bool {
    pods.0.status.lifecycle.is_dismissed()
}

/// Asserts that `pods` is the only registered informer, and that no other waits for a start.
fn assert_registered(factory: &FactoryCore, pods: &Pods) {
    assert!(!is_stop_requested(pods) && !pods.is_stopped());
    let registered = factory.registry().statuses();
    assert!(registered.len() == 1 && Arc::ptr_eq(&registered[0], &pods.0.status));
    let members = factory.registry().members.lock();
    assert!(members.unstarted.iter().all(|one| Arc::ptr_eq(&one.status, &pods.0.status)));
}

fn assert_gone(factory: &FactoryCore, pods: &Pods) {
    assert!(is_stop_requested(pods) && factory.registry().statuses().is_empty());
    assert!(factory.registry().members.lock().unstarted.is_empty());
}

/// A minimal adapter loop: starts the unstarted informers and drives them until all have stopped.
fn start(factory: &FactoryCore) {
    let mut drivers = factory.take_unstarted();
    let event = |driver: &mut dyn Drive, event: IoEvent<'_>| {
        driver.handle(Time::ZERO, event);
        while !matches!(driver.poll(Time::ZERO), IoAction::Wait(_)) {}
    };
    drivers.iter_mut().for_each(|driver| event(&mut **driver, IoEvent::Start));
    loop {
        let seen = factory.wake().generation();
        for driver in &mut drivers {
            event(&mut **driver, if factory.is_stopping() { IoEvent::Stop } else { IoEvent::Tick });
        }
        drivers.retain(|driver| !driver.is_stopped());
        if drivers.is_empty() {
            return;
        }
        factory.wake().wait_past(seen, None);
    }
}

/// The new lease is counted before another thread can see a count of zero.
#[test]
fn lease_taken_while_the_last_is_dropped_gets_a_live_informer() {
    check_small_sample(|| {
        let factory = Arc::new(factory());
        let (first, lease) = factory.lease(spec()).unwrap();
        let last = spawn(move || drop(lease));
        let (pods, lease) = factory.lease(spec()).unwrap();
        last.join().unwrap();
        assert_registered(&factory, &pods);
        assert_eq!(Arc::ptr_eq(&first.0, &pods.0), !is_stop_requested(&first), "the same one, or a fresh one");
        drop(lease);
        assert_gone(&factory, &pods);
    });
}

#[test]
fn unleased_request_while_the_last_lease_is_dropped_keeps_the_informer() {
    check_small_sample(|| {
        let factory = Arc::new(factory());
        let (_, lease) = factory.lease(spec()).unwrap();
        let last = spawn(move || drop(lease));
        let pods = factory.informer(spec()).unwrap();
        last.join().unwrap();
        assert_registered(&factory, &pods);
        drop(factory.lease(spec()).unwrap());
        assert_registered(&factory, &pods);
    });
}

#[test]
fn concurrently_cloned_leases_stop_the_informer_with_the_last_drop() {
    check_small_sample(|| {
        let factory = Arc::new(factory());
        let (pods, lease) = factory.lease(spec()).unwrap();
        let others = [lease.clone(), lease.clone()].map(|lease| {
            let pods = pods.clone();
            spawn(move || {
                let copy = lease.clone();
                drop(lease);
                assert!(!is_stop_requested(&pods));
                drop(copy);
            })
        });
        assert!(!is_stop_requested(&pods));
        drop(lease);
        others.into_iter().for_each(|other| other.join().unwrap());
        assert_gone(&factory, &pods);
    });
}

/// At any point during the start, the drop closes the handlers and stops the driver.
#[test]
fn last_lease_dropped_during_start_stops_the_informer() {
    check_small_sample(|| {
        let factory = Arc::new(factory());
        let (pods, lease) = factory.lease(spec()).unwrap();
        let (_, mut deliveries) = pods.channel(Default::default());
        let last = spawn(move || drop(lease));
        let to_start = Arc::clone(&factory);
        let start_thread = spawn(move || start(&to_start));
        while deliveries.next_blocking().is_some() {}
        last.join().unwrap();
        start_thread.join().unwrap();
        assert!(pods.is_stopped());
        assert_gone(&factory, &pods);
    });
}

/// A concurrent request returns either the stopping informer or a new one that keeps running.
#[test]
fn informer_requested_during_its_stop_is_the_old_or_a_new_one() {
    check_small_sample(|| {
        let factory = Arc::new(factory());
        let first = factory.informer(spec()).unwrap();
        let stopped = first.clone();
        let stop = spawn(move || stopped.request_stop());
        let pods = factory.informer(spec()).unwrap();
        stop.join().unwrap();
        if Arc::ptr_eq(&first.0, &pods.0) {
            assert_gone(&factory, &pods)
        } else {
            assert_registered(&factory, &pods)
        }
        assert!(
            !is_stop_requested(&factory.informer(spec()).unwrap()),
            "a request after the stop creates a new informer"
        );
    });
}

/// After a start, every informer requested before it counts as started, even one that a concurrent start took.
#[test]
fn concurrent_starts_both_see_the_informer_as_started() {
    check_small_sample(|| {
        let factory = Arc::new(factory());
        let other = Arc::clone(&factory);
        let request_and_start = |factory: &FactoryCore| {
            factory.informer(spec()).unwrap();
            // Dropping the driver would stop the informer.
            factory.take_unstarted().into_iter().for_each(std::mem::forget);
            let waits = factory.check_synced();
            assert!(matches!(waits, Ok(Some(_))), "{waits:?}");
        };
        let other = spawn(move || request_and_start(&other));
        request_and_start(&factory);
        other.join().unwrap();
    });
}

/// Every driver is either driven or dropped.
#[test]
fn start_racing_with_factory_stop_leaves_nothing_running() {
    check_small_sample(|| {
        let factory = Arc::new(factory());
        let pods = factory.informer(spec()).unwrap();
        let (_, mut deliveries) = pods.channel(Default::default());
        let to_start = Arc::clone(&factory);
        let start_thread = spawn(move || start(&to_start));
        let to_stop = Arc::clone(&factory);
        let stop_thread = spawn(move || to_stop.request_stop());
        while deliveries.next_blocking().is_some() {}
        stop_thread.join().unwrap();
        start_thread.join().unwrap();
        assert!(pods.is_stopped() && matches!(factory.informer(spec()), Err(Error::Stopped)));
        assert!(factory.take_unstarted().is_empty());
    });
}

#[test]
fn detects_lease_counted_after_the_lookup() {
    assert_finds_bug(|| {
        let factory = Arc::new(factory());
        let (known, lease) = factory.lease(spec()).unwrap();
        let last = spawn(move || drop(lease));
        let registered = factory.registry().statuses().iter().any(|status| Arc::ptr_eq(status, &known.0.status));
        let (pods, _lease) = if registered {
            // Planted bug: the count is incremented after the lookup, outside the registry's lock.
            Arc::clone(&known.0).add();
            let lease = Lease::counted(&known);
            (known, lease)
        } else {
            factory.lease(spec()).unwrap()
        };
        last.join().unwrap();
        assert_registered(&factory, &pods);
    });
}

/// A manager reads this at every change, and ends if an informer has died.
#[test]
fn informer_that_stops_with_its_last_lease_is_never_reported_as_dead() {
    check_small_sample(|| {
        let factory = Arc::new(factory());
        let (_pods, lease) = factory.lease(spec()).unwrap();
        let last = spawn(move || drop(lease));
        assert!(factory.lagging().iter().all(|informer| !informer.dead));
        last.join().unwrap();
    });
}

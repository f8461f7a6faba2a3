//! [`InformerRegistry`](super::InformerRegistry): whoever asks for an informer gets one that goes on, or hears that there is none.

use crate::error::Error;
use crate::factory::FactoryCore;
use crate::factory::refcount::{Leasable, Lease};
use crate::informer::driver::{Drive, IoAction, IoEvent};
use crate::informer::{ForAdapters, InformerHandle, InformerSpec};
use crate::schedules::{factory, finds, seldom};
use crate::sync::Arc;
use crate::sync::atomic::Ordering;
use informer_core::time::Time;
use informer_core::{DynamicObject, Resource};
use shuttle::thread::spawn;

type Pods = InformerHandle<DynamicObject>;

fn spec() -> InformerSpec<DynamicObject> {
    InformerSpec::of(Resource::namespaced("", "v1", "pods", "Pod"))
}

fn is_leaving(pods: &Pods) -> bool {
    pods.0.status.leaving.load(Ordering::Acquire)
}

/// It is in the registry, and alone there; what waits for a start is it.
fn assert_there(factory: &FactoryCore, pods: &Pods) {
    assert!(!is_leaving(pods) && !pods.is_stopped());
    let there = factory.registry().statuses();
    assert!(there.len() == 1 && Arc::ptr_eq(&there[0], &pods.0.status));
    let members = factory.registry().members.lock();
    assert!(members.unstarted.iter().all(|one| Arc::ptr_eq(&one.status, &pods.0.status)));
}

fn assert_gone(factory: &FactoryCore, pods: &Pods) {
    assert!(is_leaving(pods) && factory.registry().statuses().is_empty());
    assert!(factory.registry().members.lock().unstarted.is_empty());
}

/// An adapter as every one is: it drives what one start gives it, until all of it has stopped.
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

/// B060: the lease counts before anybody can see that there is none.
#[test]
fn whoever_asks_beside_the_end_of_the_last_lease_gets_an_informer_that_stays() {
    seldom(|| {
        let factory = Arc::new(factory());
        let (first, lease) = factory.lease(spec()).unwrap();
        let last = spawn(move || drop(lease));
        let (pods, lease) = factory.lease(spec()).unwrap();
        last.join().unwrap();
        assert_there(&factory, &pods);
        assert_eq!(Arc::ptr_eq(&first.0, &pods.0), !is_leaving(&first), "the same one, or a fresh one");
        drop(lease);
        assert_gone(&factory, &pods);
    });
}

#[test]
fn whoever_asks_without_a_lease_beside_the_end_of_the_last_one_keeps_the_informer() {
    seldom(|| {
        let factory = Arc::new(factory());
        let (_, lease) = factory.lease(spec()).unwrap();
        let last = spawn(move || drop(lease));
        let pods = factory.informer(spec()).unwrap();
        last.join().unwrap();
        assert_there(&factory, &pods);
        drop(factory.lease(spec()).unwrap());
        assert_there(&factory, &pods);
    });
}

#[test]
fn leases_that_are_cloned_and_dropped_beside_each_other_end_the_informer_with_the_last_one() {
    seldom(|| {
        let factory = Arc::new(factory());
        let (pods, lease) = factory.lease(spec()).unwrap();
        let others = [lease.clone(), lease.clone()].map(|lease| {
            let pods = pods.clone();
            spawn(move || {
                let copy = lease.clone();
                drop(lease);
                assert!(!is_leaving(&pods));
                drop(copy);
            })
        });
        assert!(!is_leaving(&pods));
        drop(lease);
        others.into_iter().for_each(|other| other.join().unwrap());
        assert_gone(&factory, &pods);
    });
}

/// Started or not, driven or not yet: its handlers end, and nobody drives it any more.
#[test]
fn an_informer_whose_last_lease_ends_beside_its_start_ends() {
    seldom(|| {
        let factory = Arc::new(factory());
        let (pods, lease) = factory.lease(spec()).unwrap();
        let (_, mut deliveries) = pods.channel(Default::default());
        let last = spawn(move || drop(lease));
        let starts = Arc::clone(&factory);
        let starts = spawn(move || start(&starts));
        while deliveries.next_blocking().is_some() {}
        last.join().unwrap();
        starts.join().unwrap();
        assert!(pods.is_stopped());
        assert_gone(&factory, &pods);
    });
}

/// What is asked for meanwhile is the one that ends, as nobody has it any more, or a fresh one, which stays.
#[test]
fn an_informer_that_is_asked_for_beside_its_stop_ends_or_is_a_fresh_one() {
    seldom(|| {
        let factory = Arc::new(factory());
        let first = factory.informer(spec()).unwrap();
        let stopped = first.clone();
        let stop = spawn(move || stopped.request_stop());
        let pods = factory.informer(spec()).unwrap();
        stop.join().unwrap();
        if Arc::ptr_eq(&first.0, &pods.0) {
            assert_gone(&factory, &pods)
        } else {
            assert_there(&factory, &pods)
        }
        assert!(!is_leaving(&factory.informer(spec()).unwrap()), "asked for after the stop it is a fresh one");
    });
}

/// Each start says of all that was asked for before it that it has begun, also of what another start has taken.
#[test]
fn whoever_starts_what_another_one_starts_is_not_told_that_it_was_never_started() {
    seldom(|| {
        let factory = Arc::new(factory());
        let other = Arc::clone(&factory);
        let ask_and_start = |factory: &FactoryCore| {
            factory.informer(spec()).unwrap();
            // Its driver would end it if it were dropped.
            factory.take_unstarted().into_iter().for_each(std::mem::forget);
            let waits = factory.check_synced();
            assert!(matches!(waits, Ok(Some(_))), "{waits:?}");
        };
        let other = spawn(move || ask_and_start(&other));
        ask_and_start(&factory);
        other.join().unwrap();
    });
}

/// No driver is left over that nobody drives or drops.
#[test]
fn a_start_beside_a_stop_of_the_factory_leaves_nothing_that_runs() {
    seldom(|| {
        let factory = Arc::new(factory());
        let pods = factory.informer(spec()).unwrap();
        let (_, mut deliveries) = pods.channel(Default::default());
        let starts = Arc::clone(&factory);
        let starts = spawn(move || start(&starts));
        let stops = Arc::clone(&factory);
        let stops = spawn(move || stops.request_stop());
        while deliveries.next_blocking().is_some() {}
        stops.join().unwrap();
        starts.join().unwrap();
        assert!(pods.is_stopped() && matches!(factory.informer(spec()), Err(Error::Stopped)));
        assert!(factory.take_unstarted().is_empty());
    });
}

#[test]
fn an_ask_that_looks_before_it_counts_gets_an_informer_that_ends() {
    finds(|| {
        let factory = Arc::new(factory());
        let (known, lease) = factory.lease(spec()).unwrap();
        let last = spawn(move || drop(lease));
        let there = factory.registry().statuses().iter().any(|status| Arc::ptr_eq(status, &known.0.status));
        let (pods, _lease) = if there {
            Arc::clone(&known.0).add();
            let lease = Lease::counted(&known);
            (known, lease)
        } else {
            factory.lease(spec()).unwrap()
        };
        last.join().unwrap();
        assert_there(&factory, &pods);
    });
}

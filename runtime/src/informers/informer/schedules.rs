//! Shuttle tests of the informer's mailbox: no command that races with a stop leaves a handler waiting.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::{Command, ForAdapters, InformerHandle, InformerSpec};
use crate::base::sync::Arc;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::informers::factory::FactoryCore;
use crate::informers::handler::{BorrowedDelivery, Deliveries, HandlerOptions};
use crate::informers::informer::driver::{Drive, IoAction, IoEvent};
use crate::schedules::{self, assert_finds_bug, check_small_sample};
use informer_core::listener::Cause;
use informer_core::reflector::{End, ListStrategy};
use informer_core::time::{Duration, Time};
use informer_core::wire::{Head, RequestId};
use informer_core::{DynamicObject, Resource};
use shuttle::thread::spawn;

fn factory() -> (Arc<FactoryCore>, InformerHandle<DynamicObject>) {
    let factory = schedules::factory();
    let pods = factory
        .informer(InformerSpec::of(Resource::namespaced("", "v1", "pods", "Pod")).strategy(ListStrategy::Paged))
        .unwrap();
    (Arc::new(factory), pods)
}

/// Passes an event to the driver and discards the IO that it requests.
fn drive(driver: &mut dyn Drive, event: IoEvent<'_>) {
    driver.handle(Time::ZERO, event);
    while !matches!(driver.poll(Time::ZERO), IoAction::Wait(_)) {}
}

/// A handler's loop, which ends when the handler is closed.
fn run(mut deliveries: Deliveries<DynamicObject>) {
    while deliveries.next_blocking().is_some() {}
}

#[test]
fn handler_added_during_stop_is_closed() {
    check_small_sample(|| {
        let (factory, pods) = factory();
        let driver = factory.take_unstarted().remove(0);
        let stop = spawn(move || {
            let mut driver = driver;
            drive(&mut *driver, IoEvent::Start);
            drive(&mut *driver, IoEvent::Stop);
            assert!(driver.is_stopped());
        });
        let (registration, deliveries) = pods.channel(HandlerOptions::default());
        run(deliveries);
        assert!(registration.is_finished() && !registration.was_removed());
        stop.join().unwrap();
        pods.refresh();
        assert!(pods.0.mailbox.lock().is_empty(), "a stopped informer queues no commands");
    });
}

/// Whether it is added before the start, during the list or after it, the handler receives each object once, the synced
/// marker, and each object again at its resync.
#[test]
fn handler_added_during_start_and_first_list_gets_every_object() {
    check_small_sample(|| {
        let (factory, pods) = factory();
        let mut driver = factory.take_unstarted().remove(0);
        let received_all = Arc::new(AtomicBool::new(false));
        let handler_flag = Arc::clone(&received_all);
        let handler_factory = Arc::clone(&factory);
        let handler = spawn(move || {
            let options = HandlerOptions { resync: Some(Duration::from_secs(1)), ..HandlerOptions::default() };
            let (registration, mut deliveries) = pods.channel(options);
            let mut take = |_| match deliveries.next_blocking() {
                Some(BorrowedDelivery::Notification(event)) => {
                    (event.cause() == Cause::Resync, event.key().to_string())
                }
                Some(BorrowedDelivery::Synced) => (false, String::from("synced")),
                None => panic!("it was not removed"),
            };
            let first: Vec<_> = (0..4).map(&mut take).collect();
            handler_flag.store(true, Ordering::Release);
            handler_factory.wake().notify();
            let again: Vec<_> = (0..3).map(take).collect();
            registration.remove();
            run(deliveries);
            (first, again)
        });
        let pod = |name: &str| format!(r#"{{"metadata":{{"name":"{name}","uid":"u","resourceVersion":"5"}}}}"#);
        let items = [pod("a"), pod("b")].join(",");
        let list = format!(r#"{{"kind":"PodList","metadata":{{"resourceVersion":"5"}},"items":[{items}]}}"#);
        let event = format!(r#"{{"type":"ADDED","object":{}}}"#, pod("c"));
        let head = Head::new(200);
        drive(&mut *driver, IoEvent::Start);
        drive(&mut *driver, IoEvent::Head(RequestId(1), &head));
        drive(&mut *driver, IoEvent::Body(RequestId(1), list.as_bytes()));
        drive(&mut *driver, IoEvent::End(RequestId(1), &End::Closed));
        drive(&mut *driver, IoEvent::Head(RequestId(2), &head));
        drive(&mut *driver, IoEvent::Body(RequestId(2), event.as_bytes()));
        // An adapter's loop, with the clock frozen until the handler has received everything once.
        let mut now = Time::ZERO;
        while now == Time::ZERO {
            let seen = factory.wake().generation();
            drive(&mut *driver, IoEvent::Tick);
            if received_all.load(Ordering::Acquire) {
                now = Time::from_millis(2_000);
                driver.handle(now, IoEvent::Tick);
                while !matches!(driver.poll(now), IoAction::Wait(_)) {}
            } else {
                factory.wake().wait_past(seen, None);
            }
        }
        let (mut first, mut again) = handler.join().unwrap();
        let synced = first.iter().position(|(_, key)| key == "synced").expect("it is synced");
        assert!(synced >= 2, "the list at least is initial: {first:?}");
        first.sort();
        again.sort();
        assert_eq!(first, ["a", "b", "c", "synced"].map(|key| (false, key.to_string())));
        assert_eq!(again, ["a", "b", "c"].map(|key| (true, key.to_string())));
    });
}

#[test]
fn removal_during_stop_closes_the_handler() {
    check_small_sample(|| {
        let (factory, pods) = factory();
        let driver = factory.take_unstarted().remove(0);
        let (registration, deliveries) = pods.channel(HandlerOptions::default());
        let remover = registration.clone();
        let remover = spawn(move || remover.remove());
        let handler = spawn(move || run(deliveries));
        let mut driver = driver;
        drive(&mut *driver, IoEvent::Start);
        drive(&mut *driver, IoEvent::Tick);
        drive(&mut *driver, IoEvent::Stop);
        remover.join().unwrap();
        handler.join().unwrap();
        assert!(registration.is_finished() && registration.was_removed());
        // A stopped driver must tolerate a tick after a removal that raced with the stop.
        drive(&mut *driver, IoEvent::Tick);
    });
}

/// Stopping the factory drops the driver of an informer that was never started.
#[test]
fn a_handler_of_an_informer_that_never_started_ends_with_the_factory() {
    check_small_sample(|| {
        let (factory, pods) = factory();
        let stop = Arc::clone(&factory);
        let stop = spawn(move || stop.request_stop());
        let (_, deliveries) = pods.channel(HandlerOptions::default());
        run(deliveries);
        stop.join().unwrap();
    });
}

#[test]
fn informer_requested_during_stop_is_refused_or_stops() {
    check_small_sample(|| {
        let (factory, _) = factory();
        let stop = Arc::clone(&factory);
        let stop = spawn(move || stop.request_stop());
        let nodes = InformerSpec::<DynamicObject>::of(Resource::cluster("", "v1", "nodes", "Node"));
        if let Ok(nodes) = factory.informer(nodes) {
            let (_, deliveries) = nodes.channel(HandlerOptions::default());
            run(deliveries);
        }
        stop.join().unwrap();
        assert!(factory.take_unstarted().is_empty());
    });
}

/// The informer is stopped on its own, without its factory, before or during its start.
#[test]
fn informer_stopped_during_its_start_closes_its_handlers() {
    check_small_sample(|| {
        let (factory, pods) = factory();
        let (_, deliveries) = pods.channel(HandlerOptions::default());
        let stopped = pods.clone();
        let stop = spawn(move || stopped.request_stop());
        let handler = spawn(move || run(deliveries));
        for mut driver in factory.take_unstarted() {
            let mut event = IoEvent::Start;
            loop {
                let seen = factory.wake().generation();
                let leaving = pods.0.status.lifecycle.is_dismissed();
                drive(&mut *driver, if leaving { IoEvent::Stop } else { event });
                if driver.is_stopped() {
                    break;
                }
                event = IoEvent::Tick;
                factory.wake().wait_past(seen, None);
            }
        }
        handler.join().unwrap();
        stop.join().unwrap();
        assert!(pods.is_stopped());
    });
}

#[test]
fn a_command_wakes_a_driver_that_is_about_to_sleep() {
    check_small_sample(|| {
        let (factory, pods) = factory();
        let mut driver = factory.take_unstarted().remove(0);
        let id = RequestId(1);
        let head = Head::new(200);
        drive(&mut *driver, IoEvent::Start);
        drive(&mut *driver, IoEvent::Head(id, &head));
        drive(&mut *driver, IoEvent::Body(id, br#"{"kind":"PodList","metadata":{"resourceVersion":"5"},"items":[]}"#));
        drive(&mut *driver, IoEvent::End(id, &End::Closed));
        assert!(pods.has_synced());
        let received = Arc::new(AtomicBool::new(false));
        let handler_flag = Arc::clone(&received);
        let handler_factory = Arc::clone(&factory);
        let handler = spawn(move || {
            let (_, mut deliveries) = pods.channel(HandlerOptions::default());
            assert!(matches!(deliveries.next_blocking(), Some(BorrowedDelivery::Synced)));
            handler_flag.store(true, Ordering::Release);
            handler_factory.wake().notify();
        });
        // An adapter's loop, which reads the generation before it polls.
        loop {
            let seen = factory.wake().generation();
            drive(&mut *driver, IoEvent::Tick);
            if received.load(Ordering::Acquire) {
                break;
            }
            factory.wake().wait_past(seen, None);
        }
        handler.join().unwrap();
    });
}

/// The planted bug: a handler that is added between the two steps is never closed, so its loop deadlocks.
#[test]
fn detects_mailbox_drained_before_the_stopped_flag_is_set() {
    assert_finds_bug(|| {
        let (factory, pods) = factory();
        let inner = Arc::clone(&pods.0);
        let stop = spawn(move || {
            let commands = std::mem::take(&mut *inner.mailbox.lock());
            inner.status.lifecycle.end_driver(inner.shared.clock.now());
            for command in commands {
                if let Command::Add { channel, .. } = command {
                    channel.close();
                }
            }
        });
        let (_, deliveries) = pods.channel(HandlerOptions::default());
        run(deliveries);
        stop.join().unwrap();
        drop(factory);
    });
}

//! Handlers that panic, block, or are added and removed: what they see of the cache, and that they do not affect each
//! other.

use super::*;
use informer_runtime::informers::events::Events;
use informer_runtime::informers::events::acked::{ItemOptions, ItemSource, NextItem};
use std::panic::resume_unwind;
use std::sync::mpsc;

#[test]
fn b093_read_object_is_immutable_and_is_the_old_of_the_next_update() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (_registration, mut deliveries) = informer.channel(HandlerOptions::default());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    assert_eq!(drain_events(&mut deliveries), ["added web/a@5", "synced"]);
    let read = informer.lister().get(&key("a")).unwrap();
    let text = read.json().to_string();
    driver.watch("MODIFIED", "a", 6, "x");
    let Next::Delivery(BorrowedDelivery::Notification(Notification::Updated { old, new, .. })) = deliveries.try_next()
    else {
        panic!("expected an update");
    };
    assert!(Obj::ptr_eq(old, &read) && Obj::ptr_eq(new, &informer.lister().get(&key("a")).unwrap()));
    assert_eq!((read.version().as_str(), read.json()), ("5", text.as_str()));
}

#[test]
fn b096_deletion_removes_the_index_values_of_the_cached_state() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (_registration, mut deliveries) = informer.channel(HandlerOptions::default());
    let by_label = informer.label_index("l");
    let mut driver = TestDriver::take(&factory);
    driver.list(&[]);
    driver.watch("ADDED", "a", 6, "1.2.3.4");
    assert_eq!(by_label.keys("1.2.3.4"), [key("a")]);
    drain_events(&mut deliveries);
    driver.watch("DELETED", "a", 7, "");
    assert!(by_label.get("1.2.3.4").is_empty() && by_label.values().is_empty());
    let Next::Delivery(BorrowedDelivery::Notification(Notification::Deleted { object, old, .. })) =
        deliveries.try_next()
    else {
        panic!("expected a deletion");
    };
    assert!(old.json().contains("1.2.3.4") && !object.json().contains("1.2.3.4"), "both states are there");
}

#[test]
fn b112_cache_is_at_least_as_new_as_the_notification() {
    const LAST_DELETION: u32 = 1_995;
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let cache = informer.clone();
    let calls = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&calls);
    let (registration, mut handler) = informer.handler(
        HandlerOptions::default().with_overflow(Overflow::Unbounded),
        move |event: &Notification<DynamicObject>| {
            counted.fetch_add(1, Ordering::Relaxed);
            let number = |object: &Obj<DynamicObject>| object.version().as_str().parse::<u32>().unwrap();
            let version = number(event.object());
            let deleted = matches!(event, Notification::Deleted { .. });
            match cache.lister().get(&event.key()) {
                Some(cached) => assert!(number(&cached) >= version + u32::from(deleted), "{event}"),
                None => assert!(deleted || version < LAST_DELETION, "nothing deletes it after {event}"),
            }
        },
    );
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    std::thread::scope(|scope| {
        let handler = scope.spawn(|| {
            loop {
                match handler.step() {
                    Step::Delivered => {}
                    Step::Empty(seen) => _ = handler.signal().wait_past(seen, None),
                    Step::Closed => break,
                }
            }
        });
        for version in 6..LAST_DELETION + 5 {
            driver.watch(if version % 5 == 0 { "DELETED" } else { "MODIFIED" }, "a", version, "");
        }
        while calls.load(Ordering::Relaxed) < 1 + 1_994 {
            assert!(!handler.is_finished());
            std::thread::yield_now();
        }
        registration.remove();
        handler.join().unwrap();
    });
    assert_eq!(registration.panics(), 0);
}

/// A factory that records the reports of handler panics.
fn recording_panics(reports: &Arc<Mutex<Vec<String>>>) -> FactoryCore {
    let reports = Arc::clone(reports);
    factory_with(FactoryOptions::observed(Arc::new(move |observed| {
        if matches!(observed, Observed::HandlerPanic { .. }) {
            reports.lock().push(observed.to_string());
        }
    })))
}

#[test]
fn b119_panic_on_an_initial_object_skips_that_call_and_the_handler_syncs() {
    let reports = Arc::default();
    let factory = recording_panics(&reports);
    let informer = factory.informer(spec()).unwrap();
    let received = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&received);
    let (registration, mut handler) =
        informer.handler(HandlerOptions::named("sync"), move |event: &Notification<_>| {
            log.lock().push(event.key().name().to_string());
            if event.key().name() == "b" {
                resume_unwind(Box::new("on purpose")); // without a line on stderr
            }
        });
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b", "c"]);
    run(&mut handler);
    let mut received = received.lock().clone();
    received.sort();
    assert_eq!((received.concat().as_str(), registration.has_synced(), registration.panics()), ("abc", true, 1));
    let report = "handler sync panicked on the addition of web/b: on purpose; the notification was skipped";
    assert_eq!(*reports.lock(), [report], "reported once, with the key and the kind of notification");
}

#[test]
fn panic_report_names_the_notification_for_every_kind_of_handler() {
    let reports = Arc::default();
    let factory = recording_panics(&reports);
    let informer = factory.informer(spec()).unwrap();
    let boom = || resume_unwind(Box::new("on purpose"));
    let options = |name: &str| {
        let mut options = HandlerOptions::named(name);
        options.on_synced = Some(Arc::new(boom));
        options
    };
    let (_function, mut handler) = informer.handler(options("function"), move |_: &Notification<_>| boom());
    let mut events = Events::filtered(&informer, options("events"), move |_: &Obj<DynamicObject>| {
        boom();
        true
    });
    let mut item_options = ItemOptions::default();
    item_options.handler = options("items");
    let items = ItemSource::new(&informer, item_options);
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    run(&mut handler);
    // Two in one batch: the panic on the first must not skip the second.
    driver.watch_all(&[("MODIFIED", "a", 6, ""), ("DELETED", "a", 7, "")]);
    run(&mut handler);
    while let NextItem::Item(item) = items.next_item() {
        item.done();
    }
    assert!(
        events.next_within(Duration::ZERO).is_none(),
        "the filter panics on every call, and is not called for the deletion of an object that never passed"
    );
    let short = |report: &String| {
        let about = report.strip_suffix(": on purpose; the notification was skipped").expect("it says what was done");
        about.replace(" panicked on", "")
    };
    let mut reports: Vec<_> = reports.lock().iter().map(short).collect();
    reports.sort();
    let expected = [
        "handler events an update of web/a",
        "handler events its sync",
        "handler events the addition of web/a",
        "handler function an update of web/a",
        "handler function its sync",
        "handler function the addition of web/a",
        "handler function the deletion of web/a",
        "handler items its sync",
    ];
    assert_eq!(reports, expected);
}

#[test]
fn b120_occasional_panics_lose_no_other_notification_and_leave_no_backlog() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let received = Arc::new(Mutex::new(Vec::new()));
    let other = Log::default();
    let log = Arc::clone(&received);
    let options = || HandlerOptions::default().with_overflow(Overflow::Unbounded);
    let (registration, mut handler) = informer.handler(options(), move |event: &Notification<DynamicObject>| {
        let version: u32 = event.object().version().as_str().parse().unwrap();
        assert_ne!(version % 10, 0, "deliberate test panic");
        log.lock().push(version);
    });
    let (_calm, mut calm) = other.add(&informer, Overflow::Unbounded);
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    driver.update(6..=1_004);
    assert_eq!(registration.pending(), 999);
    run(&mut handler);
    run(&mut calm);
    assert_eq!(*received.lock(), (5..=1_004).filter(|version| version % 10 != 0).collect::<Vec<_>>());
    assert_eq!((registration.panics(), registration.pending(), other.take().len()), (100, 0, 1_000));
}

#[test]
fn b122_blocked_handler_delays_no_read_other_handler_resync_or_stop() {
    let factory = factory();
    let informer = factory.informer(spec().resync(Duration::from_secs(2))).unwrap();
    let (release, held) = mpsc::channel::<()>();
    let (called, is_called) = mpsc::channel();
    let (stuck, mut blocked) = informer.handler(HandlerOptions::default(), move |_: &Notification<_>| {
        called.send(()).unwrap();
        held.recv().ok();
    });
    let other = Log::default();
    let (registration, mut handler) = other.add(&informer, Overflow::default());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    std::thread::scope(|scope| {
        let thread = scope.spawn(move || while blocked.step() == Step::Delivered {});
        is_called.recv().unwrap();
        assert!(informer.has_synced() && !stuck.has_synced());
        driver.watch("ADDED", "b", 6, "");
        assert_eq!(versions(&informer), ["web/a@5", "web/b@6"]);
        let (late, mut deliveries) = informer.channel(HandlerOptions::default());
        driver.process(IoEvent::Tick);
        assert_eq!(drain_events(&mut deliveries).len(), 3, "two objects and the synced marker");
        late.remove();
        driver.now = Time::from_millis(2_000);
        driver.process(IoEvent::Tick);
        run(&mut handler);
        let mut received = other.take();
        received.sort();
        assert_eq!(received, ["added web/a@5", "added web/b@6", "resync web/a@5", "resync web/b@6"]);
        registration.remove();
        assert_eq!(handler.step(), Step::Closed);
        factory.request_stop();
        driver.process(IoEvent::Stop);
        assert!(driver.drive.is_stopped() && !stuck.is_finished());
        drop(release);
        thread.join().unwrap();
    });
    assert!(stuck.is_finished() && !stuck.has_synced());
}

#[test]
fn b124_removed_handlers_leak_nothing_and_receive_nothing_more() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    let calls = Arc::new(AtomicU32::new(0));
    let wait_group = informer.wait_group().count();
    for round in 0..1_000_u32 {
        let counted = Arc::clone(&calls);
        let (registration, mut handler) = informer.handler(HandlerOptions::default(), move |_: &Notification<_>| {
            counted.fetch_add(1, Ordering::Relaxed);
        });
        driver.process(IoEvent::Tick);
        run(&mut handler);
        registration.remove();
        assert_eq!(handler.step(), Step::Closed);
        drop(handler);
        driver.process(IoEvent::Tick);
        assert!(registration.is_finished());
        assert_eq!((calls.load(Ordering::Relaxed), Arc::strong_count(&calls)), (round + 1, 1));
    }
    driver.update(6..=20);
    assert_eq!((calls.load(Ordering::Relaxed), informer.wait_group().count()), (1_000, wait_group));
}

#[test]
fn b125_handler_can_remove_a_running_handler_which_gets_no_further_call() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (release, held) = mpsc::channel::<()>();
    let (called, is_called) = mpsc::channel();
    let calls = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&calls);
    let (victim, mut runs) = informer.handler(HandlerOptions::named("victim"), move |_: &Notification<_>| {
        counted.fetch_add(1, Ordering::SeqCst);
        called.send(()).unwrap();
        held.recv().ok();
    });
    let refused = Arc::new(Mutex::new(String::new()));
    let other = victim.clone();
    let text = Arc::clone(&refused);
    let (_remover, mut removes) = informer.handler(HandlerOptions::named("remover"), move |_: &Notification<_>| {
        other.remove();
        *text.lock() = other.wait_finished().unwrap_err().to_string();
    });
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    std::thread::scope(|scope| {
        let thread = scope.spawn(move || while runs.step() == Step::Delivered {});
        is_called.recv().unwrap();
        assert_eq!(removes.step(), Step::Delivered);
        assert!(refused.lock().contains("wait_finished() was called inside a handler"), "{}", refused.lock());
        assert!(victim.was_removed() && !victim.is_finished(), "its call runs");
        drop(release);
        thread.join().unwrap();
    });
    victim.wait_finished().unwrap();
    assert_eq!(calls.load(Ordering::SeqCst), 1);
}

#[test]
fn b126_removal_before_the_first_delivery_ends_only_that_handlers_waiters() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (removed, mut first) = Log::default().add(&informer, Overflow::default());
    let other = Log::default();
    let (stays, mut second) = other.add(&informer, Overflow::default());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    std::thread::scope(|scope| {
        let waiter = scope.spawn(|| removed.wait_synced(Duration::from_secs(3_600)));
        removed.remove();
        assert_eq!(first.step(), Step::Closed);
        drop(first);
        assert!(!waiter.join().unwrap().unwrap(), "a removed handler never syncs");
    });
    run(&mut second);
    assert_eq!((other.take().len(), stays.has_synced(), stays.was_removed()), (2, true, false));
}

#[test]
fn b126_wait_synced_on_a_removed_handler_does_not_wait_for_its_running_call() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (release, held) = mpsc::channel::<()>();
    let (called, is_called) = mpsc::channel();
    let (registration, mut handler) = informer.handler(HandlerOptions::default(), move |_: &Notification<_>| {
        called.send(()).unwrap();
        held.recv().ok();
    });
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    let thread = std::thread::spawn(move || while handler.step() == Step::Delivered {});
    is_called.recv().unwrap();
    let (said, says) = mpsc::channel();
    let waits = registration.clone();
    let waiter = std::thread::spawn(move || {
        said.send(waits.wait_synced(Duration::from_secs(3_600)).unwrap()).unwrap();
    });
    registration.remove();
    assert_eq!(says.recv_timeout(Duration::from_secs(60)), Ok(false), "a removed handler never syncs");
    assert!(!registration.is_finished(), "its call runs");
    drop(release);
    thread.join().unwrap();
    waiter.join().unwrap();
    assert!(registration.is_finished() && !registration.has_synced());
}

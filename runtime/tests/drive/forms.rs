//! The ways to consume events: iterators, filters and acknowledged streams.

use super::*;
use informer_core::controller::Verdict;
use informer_core::listener::{Delivery, Overflow};
use informer_core::queue::Limiter;
use informer_runtime::informers::events::acked::{Item, ItemOptions, ItemSource, Items, NextItem};
use informer_runtime::informers::events::{Events, filtered};
use informer_runtime::informers::handler::HandlerLoop;

fn start(names: &[&str]) -> (FactoryCore, InformerHandle<DynamicObject>, TestDriver) {
    start_with(FactoryOptions::default(), names)
}

fn start_with(options: FactoryOptions, names: &[&str]) -> (FactoryCore, InformerHandle<DynamicObject>, TestDriver) {
    let factory = factory_with(options);
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(names);
    (factory, informer, driver)
}

/// An observer that records the failures.
fn failures() -> (FactoryOptions, Arc<Mutex<Vec<String>>>) {
    let lines: Arc<Mutex<Vec<String>>> = Arc::default();
    let kept = Arc::clone(&lines);
    let observer = move |observed: &Observed<'_>| {
        if observed.is_failure() {
            kept.lock().push(observed.to_string());
        }
    };
    (FactoryOptions::observed(Arc::new(observer)), lines)
}

fn label(object: &Obj<DynamicObject>) -> &str {
    use informer_core::object::{Meta, Object};
    object.metadata().label("l").unwrap_or_default()
}

/// The next event, without waiting.
fn next(events: &mut Events<DynamicObject>) -> String {
    events.next_within(Duration::ZERO).map_or("nothing".to_string(), |event| event.to_string())
}

#[test]
fn events_yield_notifications_and_end_with_the_informer() {
    let (factory, informer, mut driver) = start(&["a"]);
    let mut events = Events::new(&informer, HandlerOptions::named("mine"));
    driver.watch("MODIFIED", "a", 6, "");
    driver.watch("DELETED", "a", 7, "");
    assert_eq!(events.next().unwrap().to_string(), "added web/a@5");
    assert!(!events.registration().has_synced(), "the next event has not been requested yet");
    assert_eq!(events.next().unwrap().to_string(), "updated web/a@6 (was 5)");
    assert!(events.registration().has_synced());
    assert_eq!(events.next().unwrap().to_string(), "deleted web/a@7");
    assert_eq!(next(&mut events), "nothing");
    assert_eq!(events.registration().name(), "mine");
    factory.request_stop();
    driver.process(IoEvent::Stop);
    drop(driver);
    assert!(events.next().is_none() && events.next().is_none());
    assert!(!events.registration().was_removed());
}

#[test]
fn events_end_on_removal_and_dropping_them_removes_the_handler() {
    let (_factory, informer, mut driver) = start(&["a", "b"]);
    let mut removed = Events::new(&informer, HandlerOptions::default());
    let dropped = Events::new(&informer, HandlerOptions::default());
    driver.process(IoEvent::Tick);
    assert_eq!(removed.by_ref().take(1).count(), 1);
    removed.registration().clone().remove();
    assert_eq!(removed.by_ref().count(), 0, "what was not taken is not delivered");
    let registration = dropped.registration().clone();
    drop(dropped);
    assert!(registration.was_removed() && registration.is_finished());
    let moved = Events::new(&informer, HandlerOptions::default());
    let registration = moved.registration().clone();
    drop(moved.with_synced());
    assert!(registration.is_finished());
}

#[test]
fn with_synced_yields_the_synced_marker_once() {
    for names in [&["a"][..], &[]] {
        let (_factory, informer, mut driver) = start(names);
        let called = Arc::new(AtomicU32::new(0));
        let mut options = HandlerOptions::default();
        let count = Arc::clone(&called);
        options.on_synced = Some(Arc::new(move || _ = count.fetch_add(1, Ordering::SeqCst)));
        let mut events = Events::new(&informer, options).with_synced();
        driver.process(IoEvent::Tick);
        for name in names {
            let Some(Delivery::Notification(event)) = events.next() else { panic!("{name} first") };
            assert_eq!(event.key().name(), *name);
        }
        assert!(matches!(events.next(), Some(Delivery::Synced)) && events.registration().has_synced());
        assert_eq!(called.load(Ordering::SeqCst), 1);
        driver.watch("ADDED", "z", 9, "");
        assert!(matches!(events.next(), Some(Delivery::Notification(event)) if event.key().name() == "z"));
    }
}

#[test]
fn on_synced_panic_is_counted_and_reported_and_does_not_block_the_sync() {
    let (options, lines) = failures();
    let (_factory, informer, mut driver) = start_with(options, &[]);
    let mut options = HandlerOptions::named("mine");
    options.on_synced = Some(Arc::new(|| panic!("on purpose")));
    let mut events = Events::new(&informer, options);
    driver.process(IoEvent::Tick);
    assert_eq!(next(&mut events), "nothing");
    assert!(events.registration().has_synced());
    assert_eq!(events.registration().panics(), 1);
    let line = "handler mine panicked on its sync: on purpose; the notification was skipped";
    assert_eq!(*lines.lock(), [line]);
}

/// Returns what a filtered handler or iterator has received since the last call.
type TakeReceived = Box<dyn FnMut() -> Vec<String>>;

fn both_filtered(
    informer: &InformerHandle<DynamicObject>,
    keep: fn(&Obj<DynamicObject>) -> bool,
) -> [(informer_runtime::informers::handler::Registration, TakeReceived); 2] {
    let mut events = Events::filtered(informer, HandlerOptions::named("events"), keep);
    let of_events = events.registration().clone();
    let take_events = move || {
        std::iter::from_fn(|| events.next_within(Duration::ZERO)).map(|event| event.to_string()).collect::<Vec<_>>()
    };
    let lines: Arc<Mutex<Vec<String>>> = Arc::default();
    let log = Arc::clone(&lines);
    let write = filtered(keep, move |event: &Notification<DynamicObject>| log.lock().push(event.to_string()));
    let (of_handler, mut handler): (_, Box<dyn HandlerLoop>) =
        informer.handler(HandlerOptions::named("handler"), write);
    let take_handler = move || {
        while handler.step() == Step::Delivered {}
        std::mem::take(&mut *lines.lock())
    };
    [(of_events, Box::new(take_events)), (of_handler, Box::new(take_handler))]
}

#[test]
fn object_that_starts_or_stops_matching_is_added_or_deleted() {
    let (_factory, informer, mut driver) = start(&["a"]);
    let forms = both_filtered(&informer, |pod| label(pod) == "in");
    driver.process(IoEvent::Tick);
    driver.watch("MODIFIED", "a", 6, "in");
    driver.watch("MODIFIED", "a", 7, "in");
    driver.watch("MODIFIED", "a", 8, "out");
    driver.watch("MODIFIED", "a", 9, "out");
    driver.watch("ADDED", "b", 10, "in");
    driver.watch("DELETED", "b", 11, "out");
    for (registration, mut received) in forms {
        let want =
            ["added web/a@6", "updated web/a@7 (was 6)", "deleted web/a@7", "added web/b@10", "deleted web/b@11"];
        assert_eq!(received(), want, "{registration:?}");
        assert_eq!(registration.panics(), 0);
    }
}

#[test]
fn filter_panic_is_counted_and_reported_and_skips_the_notification() {
    let (options, lines) = failures();
    let (_factory, informer, mut driver) = start_with(options, &[]);
    let forms = both_filtered(&informer, |pod| {
        assert_ne!(label(pod), "bad", "on purpose");
        label(pod) == "in"
    });
    driver.process(IoEvent::Tick);
    for (version, label) in [(6, "in"), (7, "bad"), (8, "in")] {
        driver.watch(if version == 6 { "ADDED" } else { "MODIFIED" }, "a", version, label);
    }
    driver.watch("ADDED", "b", 9, "bad");
    driver.watch("DELETED", "b", 10, "in");
    for (registration, mut received) in forms {
        assert_eq!(received(), ["added web/a@6", "updated web/a@8 (was 6)"], "{registration:?}");
        assert_eq!(registration.panics(), 2, "{registration:?}");
        let mine = format!("handler {} panicked", registration.name());
        assert_eq!(lines.lock().iter().filter(|line| line.starts_with(&mine)).count(), 2);
    }
}

fn items(informer: &InformerHandle<DynamicObject>) -> ItemSource<DynamicObject> {
    // Retries have no delay here. The core's tests cover the delays.
    let options = ItemOptions::named("mine").limiter(Limiter::exponential(Duration::ZERO, Duration::ZERO));
    ItemSource::new(informer, options)
}

/// The next item, without waiting.
fn step(source: &ItemSource<DynamicObject>) -> Option<Item<DynamicObject>> {
    match source.next_item() {
        NextItem::Item(item) => Some(item),
        NextItem::Wait(..) | NextItem::Closed => None,
    }
}

fn describe(item: Option<&Item<DynamicObject>>) -> String {
    item.map_or("nothing".to_string(), |item| format!("{item:?}"))
}

#[test]
fn key_is_with_one_consumer_and_is_redelivered_with_its_newest_state() {
    let (_factory, informer, mut driver) = start(&["a", "b"]);
    let one = items(&informer);
    let two = one.clone();
    driver.process(IoEvent::Tick);
    let a = step(&one).unwrap();
    let b = step(&two).unwrap();
    assert_eq!((a.key().name(), b.key().name(), a.is_initial()), ("a", "b", true));
    driver.watch("MODIFIED", "a", 6, "");
    driver.watch("MODIFIED", "a", 7, "");
    assert_eq!((describe(step(&one).as_ref()), describe(step(&two).as_ref())), ("nothing".into(), "nothing".into()));
    a.done();
    let a = step(&two).unwrap();
    assert_eq!(describe(Some(&a)), "web/a@7, attempt 1");
    assert_eq!(a.last().unwrap().version().as_str(), "5");
    driver.watch("MODIFIED", "a", 8, "");
    a.retry("the cloud does not answer");
    let a = step(&one).unwrap();
    assert_eq!(describe(Some(&a)), "web/a@8, attempt 2");
    a.done();
    b.give_up("nobody wants it");
    assert_eq!(describe(step(&one).as_ref()), "nothing");
    let counts = one.counts();
    assert_eq!((counts.reconciles, counts.done, counts.failures, counts.given_up, one.waiting()), (4, 2, 1, 1, 0));
}

/// Like [`items`], for the objects that match `keep`.
fn items_filtered(
    informer: &InformerHandle<DynamicObject>,
    keep: impl FnMut(&Obj<DynamicObject>) -> bool + Send + Sync + 'static,
) -> ItemSource<DynamicObject> {
    let options = ItemOptions::named("mine").limiter(Limiter::exponential(Duration::ZERO, Duration::ZERO));
    ItemSource::filtered(informer, options, keep)
}

/// Acknowledges all ready items, and returns `name last>current` for each.
fn acknowledge_all(source: &ItemSource<DynamicObject>) -> Vec<String> {
    let version = |object: Option<&Obj<DynamicObject>>| object.map_or("-".to_string(), |it| it.version().to_string());
    let line = |item: Item<DynamicObject>| {
        let line = format!("{} {}>{}", item.key().name(), version(item.last()), version(item.object()));
        item.done();
        line
    };
    std::iter::from_fn(|| step(source)).map(line).collect()
}

#[test]
fn item_for_an_object_that_stops_matching_is_a_deletion() {
    let (_factory, informer, mut driver) = start(&["a", "b"]);
    let source = items_filtered(&informer, |pod| label(pod) == "in");
    driver.process(IoEvent::Tick);
    assert!(
        acknowledge_all(&source).is_empty() && source.registration().has_synced(),
        "filtered objects do not delay the sync"
    );
    driver.watch("MODIFIED", "a", 6, "in");
    assert_eq!(acknowledge_all(&source), ["a ->6"]);
    driver.watch("MODIFIED", "a", 7, "in");
    assert_eq!(acknowledge_all(&source), ["a 6>7"]);
    driver.watch("MODIFIED", "a", 8, "out");
    let gone = step(&source).unwrap();
    assert_eq!(describe(Some(&gone)), "web/a@7 is gone, attempt 1");
    gone.retry("not yet");
    assert_eq!(acknowledge_all(&source), ["a 7>-"], "until it is acknowledged");
    driver.watch("DELETED", "a", 9, "in");
    driver.watch("MODIFIED", "b", 10, "out");
    assert!(acknowledge_all(&source).is_empty(), "undelivered objects produce no item");
    driver.watch("MODIFIED", "b", 11, "in");
    assert_eq!(acknowledge_all(&source), ["b ->11"]);
    driver.watch("DELETED", "b", 12, "out");
    assert_eq!(acknowledge_all(&source), ["b 11>-"]);
    assert_eq!((source.waiting(), source.registration().panics()), (0, 0));
}

#[test]
fn filtered_item_never_holds_a_non_matching_or_uncached_object() {
    let (_factory, informer, mut driver) = start(&["a", "b", "c"]);
    let source = items_filtered(&informer, |pod| label(pod) != "out");
    driver.process(IoEvent::Tick);
    // No item has been requested yet, so the cache is ahead of the filter.
    driver.watch("MODIFIED", "a", 6, "out");
    driver.watch("DELETED", "b", 7, "");
    let a = step(&source).unwrap();
    assert_eq!(describe(Some(&a)), "web/a@5, attempt 1, initial", "the last state that matched");
    a.retry("the cloud does not answer");
    let mut rest = acknowledge_all(&source);
    rest.sort();
    assert_eq!(rest, ["a 5>-", "a 5>5", "b 5>-", "c ->5"], "b is delivered only as gone");
    assert_eq!(source.waiting(), 0);
}

#[test]
fn item_filter_panic_is_counted_and_reported_and_skips_the_notification() {
    let (options, lines) = failures();
    let (_factory, informer, mut driver) = start_with(options, &["a"]);
    let source = items_filtered(&informer, |pod| {
        assert_ne!(label(pod), "bad", "on purpose");
        true
    });
    driver.process(IoEvent::Tick);
    assert_eq!(acknowledge_all(&source), ["a ->5"]);
    driver.watch("MODIFIED", "a", 6, "bad");
    driver.watch("ADDED", "b", 7, "bad");
    assert!(acknowledge_all(&source).is_empty(), "a panic is not a deletion");
    driver.watch("MODIFIED", "a", 8, "good");
    assert_eq!(acknowledge_all(&source), ["a 5>8"]);
    assert_eq!((source.registration().panics(), source.counts().failures), (2, 0));
    let lines = lines.lock();
    assert!(lines.len() == 2 && lines[0].starts_with("handler mine panicked on an update of web/a"), "{lines:?}");
}

#[test]
fn item_filter_may_read_its_stream_but_not_take_from_it() {
    let (options, lines) = failures();
    let (_factory, informer, mut driver) = start_with(options, &["a"]);
    let itself: Arc<OnceLock<ItemSource<DynamicObject>>> = Arc::default();
    let own_source = Arc::clone(&itself);
    let calls = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&calls);
    let source = items_filtered(&informer, move |_| {
        let source = own_source.get().expect("it is there");
        assert_eq!((source.waiting(), source.counts().reconciles, source.registration().panics()), (0, 0, 0));
        count.fetch_add(1, Ordering::SeqCst);
        step(source).is_some()
    });
    assert!(itself.set(source.clone()).is_ok());
    driver.process(IoEvent::Tick);
    assert!(step(&source).is_none());
    assert_eq!((calls.load(Ordering::SeqCst), source.registration().panics()), (1, 1));
    let why = "taking an item of a filtered stream was called inside the filter of a stream of items, and would wait for \
               itself: call it from elsewhere";
    assert!(lines.lock()[0].contains(why), "{lines:?}");
}

#[test]
fn unacknowledged_item_is_counted_and_redelivered() {
    let (options, lines) = failures();
    let (_factory, informer, mut driver) = start_with(options, &["a"]);
    let source = items(&informer);
    driver.process(IoEvent::Tick);
    drop(step(&source).unwrap());
    let consumer = source.clone();
    let panicked = std::thread::spawn(move || {
        let item = step(&consumer).unwrap();
        panic!("on purpose, with {item:?} in flight");
    });
    assert!(panicked.join().is_err());
    let item = step(&source).unwrap();
    assert_eq!(describe(Some(&item)), "web/a@5, attempt 3");
    item.done();
    assert_eq!((source.counts().unanswered, source.counts().done), (2, 1));
    assert_eq!(lines.lock()[0], "web/a: attempt 1 was dropped without an acknowledgement; retrying in 0ns");
}

#[test]
fn deletion_carries_the_last_delivered_object_until_acknowledged() {
    let (_factory, informer, mut driver) = start(&["a"]);
    let source = items(&informer);
    driver.process(IoEvent::Tick);
    step(&source).unwrap().done();
    driver.watch("DELETED", "a", 6, "");
    driver.watch("ADDED", "b", 7, "");
    driver.watch("DELETED", "b", 8, "");
    let gone = step(&source).unwrap();
    assert_eq!((gone.object().is_none(), gone.last().unwrap().version().as_str()), (true, "5"));
    gone.retry("not yet");
    let gone = step(&source).unwrap();
    assert_eq!(describe(Some(&gone)), "web/a@5 is gone, attempt 2");
    gone.done();
    assert_eq!(describe(step(&source).as_ref()), "nothing", "b was never delivered, so its deletion is skipped");
}

#[test]
fn item_stream_syncs_once_every_initial_key_is_acknowledged_in_any_way() {
    let (_factory, informer, mut driver) = start(&["a", "b"]);
    let called = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&called);
    let mut options = ItemOptions::default();
    options.handler.on_synced = Some(Arc::new(move || {
        count.fetch_add(1, Ordering::SeqCst);
        panic!("on purpose");
    }));
    let source = ItemSource::new(&informer, options);
    driver.process(IoEvent::Tick);
    let a = step(&source).unwrap();
    let b = step(&source).unwrap();
    assert!(step(&source).is_none());
    a.give_up("never");
    assert!(!source.registration().has_synced());
    drop(b);
    assert!(source.registration().has_synced());
    assert_eq!((called.load(Ordering::SeqCst), source.registration().panics()), (1, 1));
    // An empty initial state syncs at once.
    let (_factory, informer, mut driver) = start(&[]);
    let source = items(&informer);
    driver.process(IoEvent::Tick);
    assert!(step(&source).is_none() && source.registration().has_synced());
}

#[test]
fn item_in_flight_can_be_acknowledged_after_the_stream_ends() {
    let (options, lines) = failures();
    let (_factory, informer, mut driver) = start_with(options, &["a", "b"]);
    let mut stream = Items::new(&informer, ItemOptions::default());
    let registration = stream.source().registration().clone();
    driver.process(IoEvent::Tick);
    let a = stream.next().unwrap();
    let b = stream.next().unwrap();
    b.retry("soon");
    registration.remove();
    assert!(stream.next().is_none() && stream.next().is_none(), "a retry is not waited for");
    assert!(!registration.is_finished(), "one item is in flight");
    a.retry("too late");
    assert!(registration.is_finished());
    drop(stream);
    assert!(lines.lock()[1].ends_with("not retrying, as the controller is stopping"), "{lines:?}");
}

#[test]
fn dropping_the_last_consumer_removes_the_handler() {
    let (_factory, informer, mut driver) = start(&["a"]);
    let one = Items::new(&informer, ItemOptions::default());
    let registration = one.source().registration().clone();
    driver.process(IoEvent::Tick);
    let mut two = one.clone();
    drop(one);
    assert!(!registration.was_removed());
    two.next().unwrap().done();
    assert!(two.next_within(Duration::ZERO).is_none());
    drop(two);
    assert!(registration.was_removed() && registration.is_finished());
}

#[test]
fn unconsumed_backlog_is_bounded_by_the_live_keys() {
    let (_factory, informer, mut driver) = start(&["a"]);
    let mut options = ItemOptions::default();
    options.handler.overflow = Overflow::Coalesce { limit: 8 };
    let source = ItemSource::new(&informer, options);
    driver.process(IoEvent::Tick);
    let held = step(&source).unwrap();
    for version in 6..2_006 {
        let name = format!("n{version}");
        driver.watch("ADDED", &name, 2 * version, "");
        driver.watch("DELETED", &name, 2 * version + 1, "");
        driver.watch("MODIFIED", "a", 2 * version + 1, "");
    }
    assert!(source.registration().pending() <= 8 + 2, "{} pending", source.registration().pending());
    assert_eq!(source.waiting(), 1, "only the item in flight");
    let newest = held.object().unwrap().clone();
    held.done();
    let given: Vec<Key> = std::iter::from_fn(|| step(&source))
        .map(|item| {
            let key = item.key().clone();
            item.done();
            key
        })
        .collect();
    assert_eq!(given, [Key::new("web", "a")], "the rest came and went");
    assert_ne!(informer.lister().get(&newest.key().to_key()).unwrap().version(), newest.version());
    assert_eq!(source.waiting(), 0);
}

#[test]
fn always_failing_keys_do_not_block_other_keys() {
    let (_factory, informer, mut driver) = start(&["a", "b", "c"]);
    let source = items(&informer);
    driver.process(IoEvent::Tick);
    let names: Vec<String> = (0..6)
        .map(|_| {
            let item = step(&source).unwrap();
            let name = item.key().name().to_string();
            if name == "c" {
                item.done()
            } else {
                item.retry("never, and at once")
            }
            name
        })
        .collect();
    assert_eq!(names, ["a", "a", "b", "a", "c", "b"]);
    assert_eq!(source.waiting(), 2);
}

#[test]
fn item_verdicts_are_reported_as_reconciles() {
    let received: Arc<Mutex<Vec<Verdict>>> = Arc::default();
    let kept = Arc::clone(&received);
    let observer = move |observed: &Observed<'_>| {
        if let Observed::Reconcile(finished) = observed {
            kept.lock().push(finished.verdict.clone());
        }
    };
    let (_factory, informer, mut driver) = start_with(FactoryOptions::observed(Arc::new(observer)), &["a"]);
    let source = items(&informer);
    driver.process(IoEvent::Tick);
    step(&source).unwrap().again_after(Duration::ZERO);
    step(&source).unwrap().retry("no");
    drop(step(&source).unwrap());
    step(&source).unwrap().give_up("never");
    let want = [
        Verdict::RequeueAfter(Duration::ZERO),
        Verdict::Retry("no".into()),
        Verdict::Unanswered,
        Verdict::GiveUp("never".into()),
    ];
    assert_eq!(*received.lock(), want);
}

#[test]
fn concurrent_consumers_converge_on_the_cache() {
    const KEYS: u32 = 20;
    let (factory, informer, mut driver) = start(&[]);
    let source =
        Items::new(&informer, ItemOptions::named("mine").limiter(Limiter::exponential(Duration::ZERO, Duration::ZERO)));
    driver.process(IoEvent::Tick);
    let view: Mutex<std::collections::BTreeMap<Key, String>> = Mutex::default();
    let busy = Mutex::new(std::collections::BTreeSet::<Key>::new());
    let failed = AtomicU32::new(0);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            let consumer = source.clone();
            let view = &view;
            let busy = &busy;
            let failed = &failed;
            scope.spawn(move || {
                for item in consumer {
                    assert!(busy.lock().insert(item.key().clone()), "{item:?} is with two consumers");
                    std::thread::yield_now();
                    match item.object() {
                        Some(object) => _ = view.lock().insert(item.key().clone(), object.version().to_string()),
                        None => assert!(view.lock().remove(item.key()).is_some(), "{item:?} was never delivered"),
                    }
                    busy.lock().remove(item.key());
                    // Do not retry a deletion: it would be delivered again, and the key is already removed from the
                    // view.
                    if item.object().is_some() && failed.fetch_add(1, Ordering::Relaxed).is_multiple_of(3) {
                        item.retry("now and then");
                    } else {
                        item.done();
                    }
                }
            });
        }
        for version in 6..2_000u32 {
            let name = format!("n{}", version % KEYS);
            match (version / KEYS) % 3 {
                0 => driver.watch("ADDED", &name, version, ""),
                1 => driver.watch("MODIFIED", &name, version, ""),
                _ => driver.watch("DELETED", &name, version, ""),
            }
        }
        // Wait until the view equals the cache and nothing is pending.
        let truth = || -> std::collections::BTreeMap<Key, String> {
            let objects = informer.lister().list();
            objects.iter().map(|object| (object.key().to_key(), object.version().to_string())).collect()
        };
        while *view.lock() != truth() || source.source().waiting() > 0 || source.source().registration().pending() > 0 {
            std::thread::yield_now();
        }
        factory.request_stop();
        driver.process(IoEvent::Stop);
        drop(driver);
    });
    assert!(matches!(source.source().next_item(), NextItem::Closed));
    assert_eq!(source.source().counts().unanswered, 0);
}

#[test]
fn resync_reaches_filtered_events_and_items() {
    let (_factory, informer, mut driver) = start(&["a"]);
    let mut options = HandlerOptions::default();
    options.resync = Some(Duration::from_secs(60));
    let mut kept = Events::filtered(&informer, options.clone(), |pod| pod.key().name() == "a");
    let mut left = Events::filtered(&informer, options.clone(), |pod| pod.key().name() == "b");
    let mut item_options = ItemOptions::default();
    item_options.handler = options;
    let source = ItemSource::new(&informer, item_options.clone());
    let kept_items = ItemSource::filtered(&informer, item_options.clone(), |pod| pod.key().name() == "a");
    let left_items = ItemSource::filtered(&informer, item_options, |pod| pod.key().name() == "b");
    driver.process(IoEvent::Tick);
    assert_eq!((next(&mut kept).as_str(), next(&mut left).as_str()), ("added web/a@5", "nothing"));
    step(&source).unwrap().done();
    step(&kept_items).unwrap().done();
    driver.now = driver.now + Duration::from_secs(61);
    driver.process(IoEvent::Tick);
    let again = kept.next_within(Duration::ZERO).unwrap();
    assert_eq!(again.cause(), Cause::Resync);
    assert_eq!(next(&mut left), "nothing");
    assert_eq!(describe(step(&source).as_ref()), "web/a@5, attempt 1");
    assert_eq!(describe(step(&kept_items).as_ref()), "web/a@5, attempt 1");
    assert!(step(&left_items).is_none());
}

#[test]
fn holder_of_events_or_items_can_call_wait_finished() {
    for removed in [false, true] {
        let factory = factory();
        let informer = factory.informer(spec()).unwrap();
        let mut events = Events::new(&informer, HandlerOptions::default());
        let items = items(&informer);
        let mut driver = TestDriver::take(&factory);
        driver.list(&["a"]);
        assert!(events.next().is_some());
        let registrations = [events.registration().clone(), items.registration().clone()];
        assert!(registrations.iter().all(|registration| !registration.is_finished()));
        if removed {
            registrations.iter().for_each(Registration::remove);
        } else {
            factory.request_stop();
            driver.process(IoEvent::Stop);
        }
        for registration in &registrations {
            registration.wait_finished().unwrap(); // on the thread that holds them
            assert_eq!(registration.was_removed(), removed);
        }
        assert!(events.next().is_none() && step(&items).is_none());
    }
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    factory.request_stop();
    let late = Events::new(&informer, HandlerOptions::default());
    late.registration().wait_finished().unwrap();
}

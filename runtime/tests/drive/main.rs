//! Drives one informer manually through [`Drive`], without sockets, to test how handlers, indexes and stops interleave
//! with the driver.

use informer_core::informer::Notice;
use informer_core::listener::{Cause, Notification, Overflow};
use informer_core::lister::TokenError;
use informer_core::object::DecodeError;
use informer_core::reflector::{End, ListStrategy, Phase};
use informer_core::selector::LabelSelector;
use informer_core::time::{Deadline, Duration, Time};
use informer_core::wire::{Head, Request, RequestId};
use informer_core::{DynamicObject, Key, Obj, Object, Resource};
use informer_runtime::base::observe::Observed;
use informer_runtime::base::sync::{Arc, Mutex, OnceLock, Weak};
use informer_runtime::informers::cache::pages::{Page, Pages};
use informer_runtime::informers::factory::{FactoryCore, FactoryOptions};
use informer_runtime::informers::handler::{
    BorrowedDelivery, Deliveries, HandlerLoop, HandlerOptions, Next, Registration, Step,
};
use informer_runtime::informers::informer::driver::{Drive, IoAction, IoEvent, WALL_CLOCK_EVERY};
use informer_runtime::informers::informer::{ForAdapters, InformerHandle, InformerSpec};
use informer_runtime::{Config, Error};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

mod controller;
mod copies;
mod drops;
mod feed;
mod forms;
mod frozen;
mod handler_warnings;
mod handlers;
mod inside;
mod mutation;
mod namespaces;
mod own_writes;
mod preloaded;
mod reads;
mod recreated;
mod saved_compact;
mod settings;
mod stop_one;
mod stored_formats;
#[cfg(feature = "async")]
mod streams;
mod synced;
mod types;
mod unknown;

/// The message of the panic that `call` must cause.
#[track_caller]
fn panic_of<R>(call: impl FnOnce() -> R) -> String {
    let Err(panic) = std::panic::catch_unwind(std::panic::AssertUnwindSafe(call)) else { panic!("it has returned") };
    *panic.downcast().unwrap()
}

fn pods() -> Resource {
    Resource::namespaced("", "v1", "pods", "Pod")
}

fn spec() -> InformerSpec<DynamicObject> {
    InformerSpec::of(pods()).strategy(ListStrategy::Paged)
}

fn factory() -> FactoryCore {
    factory_with(FactoryOptions::default())
}

fn factory_with(mut options: FactoryOptions) -> FactoryCore {
    // These tests control the time, so the wall clock is frozen too, unless a test supplies its own.
    options.wall_clock.get_or_insert_with(|| Arc::new(|| Duration::from_secs(1_790_000_000)));
    FactoryCore::new(Config::from_url("http://127.0.0.1:1").unwrap(), options)
}

/// Drives a factory's only informer, and records its last request.
struct TestDriver {
    drive: Box<dyn Drive>,
    last: Option<RequestId>,
    paused: Option<RequestId>,
    now: Time,
}

impl TestDriver {
    fn take(factory: &FactoryCore) -> Self {
        let mut drives = factory.take_unstarted();
        assert_eq!(drives.len(), 1);
        TestDriver { drive: drives.remove(0), last: None, paused: None, now: Time::ZERO }
    }

    fn process(&mut self, event: IoEvent<'_>) -> (Vec<Request>, Option<Deadline>) {
        self.process_at(self.now, event)
    }

    /// Handles an event and polls until the driver is idle. Returns the requests that it sent, and its next deadline.
    fn process_at(&mut self, now: Time, event: IoEvent<'_>) -> (Vec<Request>, Option<Deadline>) {
        self.drive.handle(now, event);
        let mut sent = Vec::new();
        loop {
            match self.drive.poll(now) {
                IoAction::Send(request) => {
                    self.last = Some(request.id);
                    sent.push(request);
                }
                IoAction::Wait(deadline) => {
                    self.drive.rest();
                    return (sent, deadline);
                }
                IoAction::Pause(id) => assert!(self.paused.replace(id).is_none(), "paused once"),
                IoAction::Resume(id) => assert_eq!(self.paused.take(), Some(id), "only what was paused is resumed"),
                IoAction::Cancel(id) => self.paused = self.paused.filter(|paused| *paused != id),
            }
        }
    }

    /// Starts the informer, responds to its list, and opens the watch.
    fn list(&mut self, names: &[&str]) {
        self.process(IoEvent::Start);
        let items: Vec<_> = names.iter().map(|name| object(name, "5", "")).collect();
        self.respond_to_list("5", &items);
    }

    /// Responds to a list, and opens the watch that follows.
    fn respond_to_list(&mut self, version: &str, items: &[String]) {
        self.respond_to_list_of("Pod", version, items);
    }

    fn respond_to_list_of(&mut self, kind: &str, version: &str, items: &[String]) {
        let id = self.last.expect("a list was sent");
        let list = format!(
            r#"{{"kind":"{kind}List","apiVersion":"v1","metadata":{{"resourceVersion":"{version}"}},"items":[{}]}}"#,
            items.join(",")
        );
        self.process(IoEvent::Head(id, &Head::new(200)));
        self.process(IoEvent::Body(id, list.as_bytes()));
        let (_, mut deadline) = self.process(IoEvent::End(id, &End::Closed));
        // The mutation detector hashes a long list in slices before it is committed.
        while self.last == Some(id)
            && let Some(Deadline { at, why: "mutation check" }) = deadline
        {
            self.now = at;
            deadline = self.process(IoEvent::Tick).1;
        }
        let watch = self.last.expect("a watch was sent");
        assert_ne!(watch, id);
        self.process(IoEvent::Head(watch, &Head::new(200)));
    }

    fn watch(&mut self, kind: &str, name: &str, version: u32, label: &str) {
        self.watch_all(&[(kind, name, version, label)]);
    }

    /// Sends several watch events in one chunk.
    fn watch_all(&mut self, events: &[(&str, &str, u32, &str)]) {
        let event = |(kind, name, version, label): &(&str, &str, u32, &str)| {
            let object = object(name, &version.to_string(), label);
            format!("{{\"type\":\"{kind}\",\"object\":{object}}}\n")
        };
        let events: String = events.iter().map(event).collect();
        let id = self.last.expect("a watch is open");
        self.process(IoEvent::Body(id, events.as_bytes()));
    }

    /// Sends updates of `a` in one chunk.
    fn update(&mut self, versions: std::ops::RangeInclusive<u32>) {
        let events: Vec<_> = versions.map(|version| ("MODIFIED", "a", version, "")).collect();
        self.watch_all(&events);
    }
}

fn object(name: &str, version: &str, label: &str) -> String {
    format!(
        r#"{{"kind":"Pod","apiVersion":"v1","metadata":{{"name":"{name}","namespace":"web","uid":"u-{name}","resourceVersion":"{version}","labels":{{"l":"{label}"}}}}}}"#
    )
}

/// An object with a given uid.
fn incarnation(name: &str, uid: &str, version: &str) -> String {
    object(name, version, "").replace(&format!("u-{name}"), uid)
}

/// Takes a handler's pending deliveries, as strings.
fn drain_events<T: Send + Sync + 'static>(deliveries: &mut Deliveries<T>) -> Vec<String> {
    let mut events = Vec::new();
    loop {
        match deliveries.try_next() {
            Next::Delivery(BorrowedDelivery::Notification(notification)) => events.push(format!("{notification}")),
            Next::Delivery(_) => events.push("synced".to_string()),
            Next::Empty(_) | Next::Closed => return events,
        }
    }
}

fn versions(informer: &InformerHandle<DynamicObject>) -> Vec<String> {
    let objects = informer.lister().list();
    let mut lines: Vec<_> = objects.iter().map(|object| format!("{}@{}", object.key(), object.version())).collect();
    lines.sort();
    lines
}

fn key(name: &str) -> Key {
    Key::new("web", name)
}

#[test]
fn index_added_between_decode_and_commit_runs_unlocked_and_its_panic_quarantines_one_object() {
    let factory = factory();
    let late: Arc<OnceLock<InformerHandle<DynamicObject>>> = Arc::default();
    let informer = Arc::clone(&late);
    // A transform runs after the driver has read the index functions, and before the commit.
    let adds = move |object: DynamicObject| {
        if object.json().contains("\"add-the-index\"") {
            let informer = informer.get().unwrap().clone();
            let inside = informer.clone();
            informer
                .try_index("late", move |object: &Obj<DynamicObject>| {
                    // Reading the cache would deadlock if the store's lock were held.
                    assert!(inside.lister().get(&key("a")).is_some());
                    assert_ne!(object.key().name(), "bad", "deliberate test panic");
                    vec![object.key().name().to_string()]
                })
                .unwrap();
        }
        Ok(object)
    };
    let informer = factory.informer(spec().transform(adds)).unwrap();
    late.set(informer.clone()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    driver.watch("ADDED", "bad", 6, "add-the-index");
    let index = informer.by_index("late");
    assert_eq!((versions(&informer), index.values()), (vec!["web/a@5".to_string()], vec!["a".to_string()]));
    assert_eq!(informer.phase(), Phase::Watching, "the informer continues");
    let failure = informer.last_failure().expect("it is reported").to_string();
    assert!(
        failure.contains("web/bad at version 6 ") && failure.contains("the function of index \"late\" panicked"),
        "{failure}"
    );
    driver.watch("ADDED", "good", 7, "");
    assert_eq!(index.get("good").len(), 1);
    let is_stale = |name| informer.lister().is_stale(&key(name));
    assert!(!is_stale("good") && is_stale("bad"), "even if no version of it was ever cached");
    let lister = informer.lister();
    let informer_core::store::Lookup::Undecodable(bad) = lister.lookup(&key("bad")) else { panic!("it exists") };
    assert!(bad.last_good().is_none() && bad.metadata().resource_version == "6");
    assert_eq!(["web", "db"].map(|namespace| lister.namespace(namespace).undecodable().len()), [1, 0]);
    assert!(matches!(lister.namespace("db").lookup(&key("bad")), informer_core::store::Lookup::Unknown(_)));
    // The function panics on this version too, so the object stays quarantined.
    driver.watch("MODIFIED", "bad", 8, "");
    driver.watch("DELETED", "bad", 9, "");
    assert_eq!(versions(&informer), ["web/a@5", "web/good@7"]);
}

#[test]
fn index_that_panics_on_a_cached_object_is_refused_and_changes_nothing() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    let error = informer
        .try_index("x", |object: &Obj<DynamicObject>| {
            assert_ne!(object.key().name(), "b", "no b");
            vec![String::new()]
        })
        .unwrap_err();
    let text = error.to_string();
    assert!(text.starts_with("the function of index \"x\" panicked on web/b: ") && text.contains("no b"), "{text}");
    assert!(informer.by_index_of::<String>("x").is_err(), "there is no such index");
    driver.watch("MODIFIED", "b", 6, "");
    assert_eq!(versions(&informer), ["web/a@5", "web/b@6"]);
    informer.try_index("x", |object: &Obj<DynamicObject>| vec![object.key().name().to_string()]).unwrap();
    assert_eq!(informer.by_index("x").values(), ["a", "b"]);
}

#[test]
fn indexes_added_and_removed_during_changes_match_a_recomputation() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    let names: Vec<String> = (0..40).map(|n| format!("p{n}")).collect();
    driver.list(&names.iter().map(String::as_str).collect::<Vec<_>>());
    let label = |object: &Obj<DynamicObject>| {
        let text = object.json();
        let from = text.find("\"l\":\"").unwrap() + 5;
        text[from..from + text[from..].find('"').unwrap()].to_string()
    };
    std::thread::scope(|scope| {
        let indexing = scope.spawn(|| {
            for round in 0..60 {
                informer.try_index(&format!("i{round}"), label).unwrap();
                if round % 3 == 0 {
                    informer.remove_index(&format!("i{round}")).unwrap();
                }
            }
        });
        for version in 6..800_u32 {
            let name = &names[(version as usize * 7) % names.len()];
            let kind = if version % 5 == 0 { "DELETED" } else { "MODIFIED" };
            driver.watch(kind, name, version, &(version % 11).to_string());
        }
        indexing.join().unwrap();
    });
    let objects = informer.lister().list();
    assert!(!objects.is_empty());
    for round in (0..60).filter(|round| round % 3 != 0) {
        let index = informer.by_index(&format!("i{round}"));
        let mut total = 0;
        for value in index.values() {
            let found = index.get(&value);
            assert!(found.iter().all(|object| label(object) == value));
            total += found.len();
        }
        assert_eq!(total, objects.len(), "index {round} holds every object once");
    }
}

#[test]
fn handler_that_removes_itself_is_not_called_again_and_cannot_wait() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let me: Arc<OnceLock<Registration>> = Arc::default();
    let inside = Arc::clone(&me);
    let refusals = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&refusals);
    let (registration, mut handler) = informer.handler(HandlerOptions::named("h"), move |_: &Notification<_>| {
        let me = inside.get().unwrap();
        me.remove();
        me.remove();
        let waits = [me.wait_finished().unwrap_err(), me.wait_synced(Duration::ZERO).unwrap_err()];
        recorded.lock().extend(waits.map(|error| error.to_string()));
    });
    me.set(registration.clone()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    assert_eq!(handler.step(), Step::Delivered);
    assert_eq!(handler.step(), Step::Closed);
    assert!(!registration.is_finished() && registration.was_removed());
    drop(handler);
    registration.wait_finished().unwrap();
    assert!(!registration.has_synced() && !registration.wait_synced(Duration::ZERO).unwrap());
    assert_eq!(refusals.lock().len(), 2);
    assert!(refusals.lock()[0].contains("wait_finished() was called inside a handler or reconciler"));
    driver.watch("ADDED", "c", 6, "");
    assert_eq!((registration.pending(), versions(&informer).len()), (0, 3));
}

#[test]
fn removed_handler_keeps_no_object_alive_while_its_registration_is_held() {
    let factory = factory();
    let made: Arc<Mutex<Vec<Weak<()>>>> = Arc::default();
    let list = Arc::clone(&made);
    let count = move |_| {
        let value = Arc::new(());
        list.lock().push(Arc::downgrade(&value));
        Ok(value)
    };
    let informer = factory.informer(spec().transform(count)).unwrap();
    let (removed, handler) = informer.handler(HandlerOptions::named("sleeps"), |_: &Notification<_>| {});
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    driver.watch("MODIFIED", "a", 6, "");
    assert_eq!(removed.pending(), 1, "the initial state is not counted");
    removed.remove();
    assert_eq!(removed.pending(), 0);
    driver.watch("DELETED", "a", 7, "");
    driver.watch("DELETED", "b", 8, "");
    assert_eq!((informer.lister().len(), made.lock().iter().filter(|value| value.strong_count() > 0).count()), (0, 0));
    drop(handler);
    assert!(removed.is_finished());
}

#[test]
fn stop_before_start_closes_existing_and_later_handlers() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (before, mut handler) = informer.handler(HandlerOptions::default(), |_: &Notification<_>| {});
    assert!(matches!(handler.step(), Step::Empty(_)));
    factory.request_stop();
    factory.request_stop();
    assert_eq!(handler.step(), Step::Closed);
    drop(handler);
    assert!(before.is_finished() && !before.was_removed());
    assert!(factory.take_unstarted().is_empty());
    let (after, mut deliveries) = informer.channel(HandlerOptions::default());
    assert!(matches!(deliveries.try_next(), Next::Closed) && !after.is_finished());
    informer.refresh();
    after.remove();
    drop(deliveries);
    assert!(after.is_finished());
    assert!(matches!(factory.informer(spec()), Err(Error::Stopped)));
    assert!(matches!(factory.wait_synced(Duration::ZERO), Err(Error::Stopped)));
}

#[test]
fn dropped_driver_closes_handlers_and_fails_the_sync_wait() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (registration, mut deliveries) = informer.channel(HandlerOptions::default());
    let driver = TestDriver::take(&factory);
    assert!(matches!(factory.check_synced(), Ok(Some(_))));
    drop(driver);
    assert!(deliveries.next_blocking().is_none());
    drop(deliveries);
    assert!(registration.is_finished());
    assert!(matches!(factory.check_synced(), Err(Error::NotSynced(_))), "waiting cannot help");
}

#[test]
fn observer_panic_is_ignored() {
    let observer = Arc::new(|_: &Observed<'_>| panic!("deliberate test panic"));
    let factory = factory_with(FactoryOptions::observed(observer));
    let informer = factory.informer(spec()).unwrap();
    let (registration, mut handler) =
        informer.handler(HandlerOptions::default(), |_: &Notification<_>| panic!("me too"));
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    while handler.step() == Step::Delivered {}
    assert_eq!((registration.has_synced(), registration.panics(), informer.phase()), (true, 1, Phase::Watching));
}

#[test]
fn equivalent_selectors_share_an_informer_and_other_types_do_not() {
    let factory = factory();
    let labelled = |text: &str| spec().labels(&text.parse().unwrap());
    let first = factory.informer(labelled("b=2,a in (y,x)")).unwrap();
    first.try_index("mine", |_: &Obj<DynamicObject>| Some(String::new())).unwrap();
    let again = factory.informer(labelled("a in (x,y),b=2")).unwrap();
    assert!(again.by_index("mine").try_get("").is_ok(), "the same cache");
    let other = factory.informer(labelled("a in (x,y),b=2").transform(|_| Ok(7))).unwrap();
    assert!(other.by_index_of::<String>("mine").is_err(), "another type is another cache");
    let drives = factory.take_unstarted();
    assert_eq!(drives.len(), 2);
    // Every setting must match, including the tuning.
    let mut config = informer_core::informer::InformerConfig::new(pods());
    config.reflector.strategy = ListStrategy::Paged;
    config.reflector.label_selector = Some("a in (x,y),b=2".into());
    config.reflector.tuning.pages = 3;
    let error = factory.informer(spec().configured(config)).unwrap_err();
    let has_source = std::error::Error::source(&error).is_some();
    assert!(error.to_string().contains("another \"tuning\"") && !has_source, "{error}");
}

#[test]
fn two_closures_in_one_function_are_different_transforms() {
    let factory = factory();
    let length = |object: DynamicObject| Ok(object.json().len());
    let kind = |object: DynamicObject| Ok(object.kind().len());
    factory.informer(spec().transform(length)).unwrap();
    let error = factory.informer(spec().transform(kind)).unwrap_err();
    assert!(error.to_string().contains("another \"transform\""), "{error}");
    factory.informer(spec().transform(length)).unwrap();
    let twice = factory.informer(spec().transform(length).transform(Ok)).unwrap_err();
    assert!(twice.to_string().contains("another \"transform\""), "{twice}");
}

#[test]
fn empty_namespace_means_all_namespaces() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    let lister = informer.lister();
    assert_eq!((lister.namespace("").list().len(), lister.namespace("web").list().len()), (2, 2));
    assert_eq!([lister.len(), lister.namespace("web").len(), lister.namespace("db").len()], [2, 2, 0]);
    assert!(lister.namespace("db").list().is_empty() && lister.namespace("db").get(&key("a")).is_none());
    assert!(lister.namespace("web").named("a").is_some() && lister.named("a").is_none());
    assert!(lister.namespace("").get(&key("a")).is_some());
}

/// Adds a transform that counts its calls.
fn counted(spec: InformerSpec<DynamicObject>) -> (InformerSpec<DynamicObject>, Arc<AtomicU32>) {
    let count = Arc::new(AtomicU32::new(0));
    let mine = count.clone();
    let spec = spec.transform(move |object| {
        mine.fetch_add(1, Ordering::Relaxed);
        Ok(object)
    });
    (spec, count)
}

#[test]
fn transform_runs_once_per_received_version() {
    let (spec, count) = counted(spec().resync(Duration::from_secs(2)));
    let ran = || count.swap(0, Ordering::Relaxed);
    let factory = factory();
    let informer = factory.informer(spec).unwrap();
    let resyncs = Arc::new(AtomicU32::new(0));
    let counted = resyncs.clone();
    let (_registration, mut handler) = informer.handler(HandlerOptions::default(), move |event: &Notification<_>| {
        counted.fetch_add(u32::from(event.cause() == Cause::Resync), Ordering::Relaxed);
    });
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b", "c"]);
    assert_eq!(ran(), 3, "each item of the list");
    driver.watch("MODIFIED", "a", 6, "x");
    assert_eq!(ran(), 1, "an event");
    driver.watch("DELETED", "b", 7, "x");
    assert_eq!(ran(), 1, "the state that a deletion carries");
    driver.now = Time::from_millis(2_000);
    driver.process(IoEvent::Tick);
    while handler.step() == Step::Delivered {}
    assert_eq!((ran(), resyncs.load(Ordering::Relaxed)), (0, 2), "a resync reuses the cached objects");
    let (_late, mut deliveries) = informer.channel(HandlerOptions::default());
    driver.process(IoEvent::Tick);
    assert_eq!(drain_events(&mut deliveries).len(), 3, "two objects and the synced marker");
    informer.index("name", |object: &Obj<DynamicObject>| object.key().name().to_string());
    assert_eq!(ran(), 0, "a late handler or index reuses them too");
    let expired = r#"{"type":"ERROR","object":{"kind":"Status","reason":"Expired","code":410}}"#;
    let watch = driver.last.expect("a watch is open");
    driver.process(IoEvent::Body(watch, expired.as_bytes()));
    driver.now = Time::from_millis(4_000);
    driver.process(IoEvent::Tick);
    driver.respond_to_list("20", &[object("a", "6", "x"), object("d", "15", "")]);
    assert_eq!(versions(&informer), ["web/a@6", "web/d@15"]);
    assert_eq!(ran(), 1, "a relist transforms neither unchanged objects nor tombstones");
}

#[test]
fn a_transform_runs_once_for_each_object_of_a_streaming_list() {
    let (spec, count) = counted(spec().strategy(ListStrategy::Streaming));
    let factory = factory();
    let informer = factory.informer(spec).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    let id = driver.last.expect("a streaming list was sent");
    driver.process(IoEvent::Head(id, &Head::new(200)));
    driver.watch("ADDED", "a", 5, "");
    driver.watch("ADDED", "b", 6, "");
    let marker = r#"{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"9","annotations":{"k8s.io/initial-events-end":"true"}}}}"#;
    driver.process(IoEvent::Body(id, marker.as_bytes()));
    assert_eq!(versions(&informer), ["web/a@5", "web/b@6"]);
    assert_eq!(count.load(Ordering::Relaxed), 2, "not again at the end marker");
}

#[test]
fn transform_error_or_panic_quarantines_only_that_object() {
    let failures = Arc::new(Mutex::new(Vec::new()));
    let seen = failures.clone();
    let observer = Arc::new(move |event: &Observed<'_>| {
        if let Observed::Notice { notice: Notice::Failure(failure), .. } = event {
            seen.lock().push(failure.to_string());
        }
    });
    let factory = factory_with(FactoryOptions::observed(observer));
    let picky = |object: DynamicObject| match object.json() {
        json if json.contains(r#""l":"odd""#) => Err(DecodeError::new("too odd")),
        json if json.contains(r#""l":"bomb""#) => panic!("deliberate test panic"),
        _ => Ok(object),
    };
    let informer = factory.informer(spec().transform(picky)).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    driver.respond_to_list(
        "5",
        &[object("a", "1", ""), object("b", "2", "odd"), object("c", "3", "bomb"), object("d", "4", "")],
    );
    assert_eq!(versions(&informer), ["web/a@1", "web/d@4"]);
    assert_eq!((informer.has_synced(), informer.phase()), (true, Phase::Watching), "the list completes without them");
    driver.watch("MODIFIED", "a", 6, "odd");
    driver.watch("MODIFIED", "d", 7, "bomb");
    assert_eq!(versions(&informer), ["web/a@1", "web/d@4"], "the last good objects stay");
    assert_eq!(informer.lister().version(), "7", "and the version advances");
    driver.watch("MODIFIED", "b", 8, "");
    driver.watch("DELETED", "a", 9, "odd");
    assert_eq!(versions(&informer), ["web/b@8", "web/d@4"], "a repaired object is added, and a deletion applies");
    assert_eq!(informer.phase(), Phase::Watching);
    let failures = failures.lock();
    for (at, (key, reason)) in
        [("web/b", "too odd"), ("web/c", "panic"), ("web/a", "too odd"), ("web/d", "panic")].iter().enumerate()
    {
        let text = failures.get(at).unwrap_or_else(|| panic!("failure {at} is missing: {failures:?}"));
        assert!(text.contains(key) && text.contains(reason), "{at}: {text}");
    }
}

#[test]
fn wall_clock_is_checked_every_10s_and_a_suspend_reopens_the_watch() {
    let unix = Arc::new(Mutex::new(Duration::from_secs(1_790_000_000)));
    let wall = Arc::clone(&unix);
    let mut options = FactoryOptions::default();
    options.wall_clock = Some(Arc::new(move || *wall.lock()));
    let factory = factory_with(options);
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    let soon = |now: Time| Some(Deadline { at: now + WALL_CLOCK_EVERY, why: "wall clock" });
    let mut now = Time::ZERO;
    // The clocks differ by up to a second, and then the wall clock falls behind.
    for wall in [10_000, 9_000, 10_500, 0] {
        now = now + WALL_CLOCK_EVERY;
        *unix.lock() += Duration::from_millis(wall);
        let (sent, deadline) = driver.process_at(now, IoEvent::Tick);
        assert_eq!((sent.len(), deadline), (0, soon(now)));
    }
    // A suspend: 10 s on the monotonic clock, 2 h on the wall clock.
    now = now + WALL_CLOCK_EVERY;
    *unix.lock() += Duration::from_secs(7_200);
    let (sent, _) = driver.process_at(now, IoEvent::Tick);
    assert_eq!(sent.len(), 1);
    assert!(sent[0].fresh_connection && sent[0].query_value("resourceVersion") == Some("5"), "{}", sent[0].target());
    assert_eq!((informer.phase(), informer.last_failure()), (Phase::Opening, None));
    let (_, deadline) = driver.process_at(now, IoEvent::Stop);
    assert_eq!(deadline, None, "a stopped informer has no timer");
}

#[test]
fn wall_clock_panic_skips_the_reading() {
    let unix = Arc::new(Mutex::new(None));
    let wall = Arc::clone(&unix);
    let mut options = FactoryOptions::default();
    options.wall_clock = Some(Arc::new(move || wall.lock().expect("deliberate test panic")));
    let factory = factory_with(options);
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    *unix.lock() = Some(Duration::from_secs(1_790_000_000));
    assert!(driver.process(IoEvent::Tick).0.is_empty(), "the first reading does not indicate a suspend");
    *unix.lock() = None;
    driver.watch("ADDED", "b", 6, "");
    driver.now = driver.now + WALL_CLOCK_EVERY;
    *unix.lock() = Some(Duration::from_secs(1_790_007_200));
    assert_eq!(driver.process(IoEvent::Tick).0.len(), 1, "the next reading reveals the suspend");
    assert_eq!(versions(&informer), ["web/a@5", "web/b@6"]);
}

#[test]
fn handle_reports_last_contact_last_event_and_degraded_since() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    assert_eq!((informer.last_contact(), informer.last_event(), informer.degraded_since()), (None, None, None));
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    let at = |seconds: u64| factory.clock().at(Time::from_millis(seconds * 1_000));
    assert_eq!((informer.last_contact(), informer.last_event(), informer.degraded_since()), (at(0), None, None));
    let event = format!("{{\"type\":\"ADDED\",\"object\":{}}}\n", object("b", "6", ""));
    driver.process_at(Time::from_millis(1_000), IoEvent::Body(driver.last.unwrap(), event.as_bytes()));
    assert_eq!((informer.last_contact(), informer.last_event()), (at(1), at(1)));
    driver.process_at(Time::from_millis(2_000), IoEvent::End(driver.last.unwrap(), &End::Broken("reset".into())));
    driver.process_at(Time::from_millis(4_000), IoEvent::Tick);
    driver.process_at(Time::from_millis(4_000), IoEvent::End(driver.last.unwrap(), &End::Broken("reset".into())));
    assert_eq!((informer.last_contact(), informer.last_event()), (at(1), at(1)));
    assert_eq!((informer.degraded_since(), versions(&informer).len()), (at(2), 2), "the cache stays readable");
    assert_eq!(informer.last_failure().map(|failure| failure.repeats), Some(1));
    driver.process_at(Time::from_millis(9_000), IoEvent::Tick);
    driver.process_at(Time::from_millis(9_000), IoEvent::Head(driver.last.unwrap(), &Head::new(200)));
    assert_eq!((informer.last_contact(), informer.degraded_since()), (at(9), None));
}

#[test]
fn index_is_queried_with_its_value_type() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b", "longer"]);
    let by_length = informer.index("length", |object: &Obj<DynamicObject>| object.key().name().len());
    let by_key = informer.index("key", |object: &Obj<DynamicObject>| Some(object.key().to_key()));
    let by_label = informer.label_index("l");
    driver.watch("ADDED", "at-least-ten", 6, "x");
    driver.watch("ADDED", "cc", 7, "x");
    assert_eq!(by_length.values(), [1, 2, 6, 12], "sorted as numbers, not as strings");
    assert_eq!((by_length.count(&1), by_length.keys(&12)), (2, vec![key("at-least-ten")]));
    assert_eq!((by_key.get(&key("b")).len(), by_key.get(&key("none")).len()), (1, 0));
    assert_eq!((by_label.values(), by_label.count("x")), (vec![String::new(), "x".to_string()], 2));

    // An index found by name is queried with strings, or with its own value type.
    assert_eq!(informer.by_index("length").get("12").len(), 1);
    assert_eq!(informer.by_index_of::<usize>("length").unwrap().count(&1), 2);
    let error = informer.by_index_of::<u8>("length").unwrap_err().to_string();
    assert!(error.contains("index \"length\" holds values of type usize, not u8"), "{error}");

    // An old handle does not read a new index of the same name and another type.
    informer.remove_index("length").unwrap();
    assert!(by_length.try_get(&1).is_err());
    informer.index("length", |_: &Obj<DynamicObject>| "no number");
    assert!(by_length.try_get(&1).is_err());
}

#[test]
fn label_index_matches_a_full_scan() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b", "c"]);
    driver.watch("MODIFIED", "a", 6, "x");
    driver.watch("MODIFIED", "b", 7, "y");
    let selectors = ["l=x", "l in (x,y)", "l", "l!=x", "l notin (x)", "!l", "l=x,l!=x", "other,l=x", "!other,l=y", ""];
    let results = || {
        let lister = informer.lister();
        let found = selectors.map(|selector| {
            let selector = selector.parse().unwrap();
            let mut everywhere: Vec<_> = lister.matching(&selector).iter().map(|o| o.key().to_string()).collect();
            everywhere.sort();
            assert_eq!(lister.namespace("web").matching(&selector).len(), everywhere.len());
            assert!(lister.namespace("db").matching(&selector).is_empty());
            everywhere
        });
        assert!(lister.matching(&LabelSelector::nothing()).is_empty());
        found
    };
    let before = results();
    assert_eq!((before[0].len(), before[1].len(), before[2].len(), before[3].len()), (1, 2, 3, 2));
    informer.label_index("l");
    assert_eq!(results(), before);
    driver.watch("DELETED", "a", 8, "");
    assert_eq!(results()[..3], [vec![], vec!["web/b".to_string()], vec!["web/b".to_string(), "web/c".to_string()]]);
}

#[test]
fn pages_are_one_snapshot_and_a_token_outlives_it() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["e", "c", "a", "d", "b"]);
    let lister = informer.lister();
    let names = |page: &Page<DynamicObject>| -> String { page.objects.iter().map(|o| o.key().name()).collect() };

    let pages = lister.pages(2);
    assert_eq!(pages.iter().map(|page| names(&page)).collect::<Vec<_>>(), ["ab", "cd", "e"]);
    let first = pages.first();
    assert_eq!((first.remaining, first.version.to_string().as_str(), first.moved), (3, "5", false));
    let token = first.next.unwrap().to_string();

    driver.watch("DELETED", "c", 6, "");
    driver.watch("ADDED", "bb", 7, "");
    driver.watch("ADDED", "aa", 8, "x");
    let held = lister.page_after(&token, 2).unwrap();
    assert_eq!((names(&held).as_str(), held.moved), ("cd", false), "the snapshot is still held");
    assert_eq!(lister.pages(0).iter().map(|page| names(&page)).collect::<Vec<_>>(), ["aaabbbde"]);

    drop(pages);
    let gone = lister.page_after(&token, 2).unwrap();
    assert_eq!((names(&gone).as_str(), gone.moved, gone.remaining), ("bbd", true, 1), "what follows b now");
    let last = lister.page_after(&gone.next.unwrap().to_string(), 2).unwrap();
    assert_eq!((names(&last).as_str(), last.next), ("e", None));

    // Pages of a namespace and of a selector.
    let selector: LabelSelector = "l=x".parse().unwrap();
    assert_eq!(names(&lister.namespace("web").pages(0).first()), "aaabbbde");
    assert_eq!(names(&lister.pages_matching(&selector, 9).first()), "aa");
    assert!(lister.namespace("db").pages(3).is_empty());
    let refused = [
        lister.namespace("web").page_after(&token, 2).unwrap_err(),
        lister.page_after_matching(&selector, &token, 2).unwrap_err(),
    ];
    assert_eq!(refused, [TokenError::OtherList, TokenError::OtherList]);
    let error = Error::from(lister.page_after("not a token", 2).unwrap_err()).to_string();
    assert!(error.starts_with("invalid page token \"not a token\": "), "{error}");
}

#[test]
fn pages_are_shared_while_the_cache_is_unchanged() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    let lister = informer.lister();
    let same = |one: &Pages<_>, other: &Pages<_>| std::ptr::eq(one.objects(), other.objects());
    let first = lister.pages(1);
    assert!(same(&first, &lister.pages(7)), "sorted once");
    assert!(!same(&first, &lister.namespace("web").pages(1)));
    assert!(!same(&first, &lister.pages_matching(&"l".parse().unwrap(), 1)));
    driver.watch("MODIFIED", "a", 6, "x");
    assert!(!same(&first, &lister.pages(1)), "another snapshot");
    assert_eq!(first.objects()[0].version().to_string(), "5");
}

#[test]
fn pages_are_consistent_during_concurrent_changes() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    let names: Vec<String> = (0..60).map(|n| format!("p{n:02}")).collect();
    driver.list(&names.iter().map(String::as_str).collect::<Vec<_>>());
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                let lister = informer.lister();
                for _ in 0..300 {
                    let pages = lister.pages(7);
                    let walked: Vec<_> = pages.iter().flat_map(|page| page.objects).collect();
                    assert!(walked.is_sorted_by(|a, b| a.key() < b.key()), "each object once");
                    assert!(walked.len() == pages.len() && walked.len() >= 50);
                }
            });
        }
        // At most ten are deleted at any time.
        for version in 6..1_200_u32 {
            let kind = if version / 10 % 2 == 0 { "DELETED" } else { "ADDED" };
            driver.watch(kind, &names[(version % 10) as usize], version, "");
        }
    });
}

/// The notifications that handlers have received.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    /// Adds a handler that appends to this log.
    fn add(
        &self,
        informer: &InformerHandle<DynamicObject>,
        overflow: Overflow,
    ) -> (Registration, Box<dyn HandlerLoop>) {
        let log = self.clone();
        let mut options = HandlerOptions::default();
        options.overflow = overflow;
        informer.handler(options, move |event: &Notification<_>| log.0.lock().push(event.to_string()))
    }

    /// Takes the lines added since the last call.
    fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.0.lock())
    }
}

/// Delivers everything that is pending.
fn run(handler: &mut Box<dyn HandlerLoop>) {
    while handler.step() == Step::Delivered {}
}

#[test]
fn handler_that_removes_itself_gets_no_more_of_its_current_batch() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let me: Arc<OnceLock<Registration>> = Arc::default();
    let inside = Arc::clone(&me);
    let log = Log::default();
    let recorded = log.clone();
    let (registration, mut handler) = informer.handler(HandlerOptions::default(), move |event: &Notification<_>| {
        recorded.0.lock().push(event.to_string());
        if event.object().version().as_str() == "7" {
            inside.get().unwrap().remove();
        }
    });
    me.set(registration.clone()).unwrap();
    let (stays, mut other) = Log::default().add(&informer, Overflow::default());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    driver.update(6..=9);
    run(&mut handler);
    assert_eq!(log.take(), ["added web/a@5", "updated web/a@6 (was 5)", "updated web/a@7 (was 6)"]);
    assert_eq!((handler.step(), registration.pending(), stays.pending()), (Step::Closed, 0, 4));
    run(&mut other);
    assert_eq!(stays.pending(), 0);
}

#[test]
fn partly_delivered_batch_counts_and_coalesces_only_its_remainder() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let log = Log::default();
    let (registration, mut handler) = log.add(&informer, Overflow::Coalesce { limit: 4 });
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    run(&mut handler);
    driver.update(6..=10);
    assert_eq!((handler.step(), handler.step(), registration.pending()), (Step::Delivered, Step::Delivered, 3));
    driver.update(11..=11);
    assert_eq!((registration.pending(), registration.stats().merged), (4, 0), "exact up to the limit");
    driver.update(12..=20);
    assert_eq!((registration.pending(), registration.stats().merged), (4, 9));
    run(&mut handler);
    let merged = ["updated web/a@10 (was 9)", "updated web/a@20 (was 10)"];
    assert_eq!(log.take().split_off(5), merged);
    assert_eq!(registration.stats().high_water, 5);
}

#[test]
fn idle_and_slow_handlers_keep_no_old_objects_alive() {
    let factory = factory();
    let made: Arc<Mutex<Vec<Weak<()>>>> = Arc::default();
    let list = Arc::clone(&made);
    let count = move |_| {
        let value = Arc::new(());
        list.lock().push(Arc::downgrade(&value));
        Ok(value)
    };
    let informer = factory.informer(spec().transform(count)).unwrap();
    let mut options = HandlerOptions::named("sleeps");
    options.overflow = Overflow::Coalesce { limit: 3 };
    let (sleeps, mut sleeper) = informer.handler(options, |_: &Notification<_>| {});
    let (_wakes, mut handler) = informer.handler(HandlerOptions::named("wakes"), |_: &Notification<_>| {});
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    run(&mut sleeper);
    for version in 6..100 {
        driver.update(version..=version);
        run(&mut handler);
    }
    let alive = || made.lock().iter().filter(|value| value.strong_count() > 0).count();
    // One notification counts as in flight and three are buffered. With the first one's old object, that is five objects.
    assert_eq!((sleeps.pending(), alive()), (4, 5));
    run(&mut sleeper);
    assert_eq!(alive(), 1, "only the cached object");
}

#[test]
fn pause_overflow_blocks_the_informer_until_half_drained() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let log = Log::default();
    let other = Log::default();
    let (registration, mut handler) = log.add(&informer, Overflow::Pause { limit: 4 });
    let (_prompt, mut prompt) = other.add(&informer, Overflow::default());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    run(&mut handler);
    driver.update(6..=10);
    assert_eq!((driver.paused, registration.pending()), (None, 5), "one of the five counts as in flight");
    assert!(informer.held_up_by().is_empty());
    driver.update(11..=11);
    assert_eq!((driver.paused, registration.pending()), (driver.last, 6));
    assert_eq!(informer.held_up_by(), [registration.name()]);
    let late = informer.wait_at_least(&informer_core::Version::new("12"), Duration::ZERO).unwrap_err().to_string();
    let name = registration.name();
    let why = "it is at version 11; it waits for handler";
    assert!(late.ends_with(&format!("{why} {name}, which is full")), "{late}");
    driver.update(12..=30);
    assert_eq!(
        (registration.pending(), versions(&informer)),
        (6, vec!["web/a@11".to_string()]),
        "later events are not committed"
    );
    run(&mut prompt);
    for left in [5, 4, 3] {
        handler.step();
        driver.process(IoEvent::Tick);
        assert_eq!((driver.paused, registration.pending()), (driver.last, left));
    }
    handler.step();
    driver.process(IoEvent::Tick);
    assert_eq!((driver.paused, registration.pending()), (driver.last, 21), "it resumed at two, and is full again");
    while driver.paused.is_some() {
        assert_eq!(handler.step(), Step::Delivered);
        driver.process(IoEvent::Tick);
    }
    run(&mut handler);
    run(&mut prompt);
    assert!(informer.held_up_by().is_empty());
    assert_eq!((log.take().len(), other.take().len()), (26, 26), "each one, unmerged");
    assert_eq!((registration.stats().pauses, registration.stats().merged, registration.panics()), (2, 0, 0));
}

#[test]
fn backpressure_ends_when_the_handler_is_removed_or_panics_or_the_informer_stops() {
    let full = || {
        let factory = factory();
        let informer = factory.informer(spec()).unwrap();
        let mut options = HandlerOptions::default();
        options.overflow = Overflow::Pause { limit: 1 };
        let panics = |_: &Notification<_>| panic!("deliberate test panic");
        let handlers = [informer.handler(options.clone(), panics), informer.handler(options, panics)];
        let mut driver = TestDriver::take(&factory);
        driver.list(&["a"]);
        driver.update(6..=9);
        assert_eq!(driver.paused, driver.last);
        (factory, informer, driver, handlers)
    };

    let (_factory, informer, mut driver, [(first, _one), (second, _other)]) = full();
    driver.update(10..=10);
    assert_eq!(informer.held_up_by(), [first.name(), second.name()]);
    first.remove();
    driver.process(IoEvent::Tick);
    assert_eq!(driver.paused, driver.last, "the other one is full, too");
    assert_eq!(informer.held_up_by(), [second.name()]);
    second.remove();
    driver.process(IoEvent::Tick);
    assert_eq!((driver.paused, versions(&informer)), (None, vec!["web/a@10".to_string()]));

    let (_factory, _informer, mut driver, [(first, mut one), (_second, mut other)]) = full();
    run(&mut one);
    run(&mut other);
    driver.process(IoEvent::Tick);
    assert_eq!((driver.paused, first.panics(), first.has_synced()), (None, 5, true));

    let (factory, informer, mut driver, [(_first, mut one), _second]) = full();
    factory.request_stop();
    driver.process(IoEvent::Stop);
    assert!(informer.held_up_by().is_empty());
    assert!(driver.drive.is_stopped() && driver.paused.is_none());
    assert_eq!(one.step(), Step::Closed);
}

#[test]
fn observer_is_notified_once_of_backpressure_and_once_of_its_end() {
    let reported: Arc<Mutex<Vec<String>>> = Arc::default();
    let lines = Arc::clone(&reported);
    let observer = Arc::new(move |observed: &Observed<'_>| {
        if let Observed::HeldUp { .. } | Observed::Resumed { .. } = observed {
            assert!(!observed.is_failure());
            lines.lock().push(observed.to_string());
        }
    });
    let take = || std::mem::take(&mut *reported.lock());
    let factory = factory_with(FactoryOptions::observed(observer));
    let informer = factory.informer(spec()).unwrap();
    let named = |name: &str| HandlerOptions::named(name).with_overflow(Overflow::Pause { limit: 4 });
    let (first, mut one) = informer.handler(named("first"), |_: &Notification<_>| {});
    let (second, _other) = informer.handler(named("second"), |_: &Notification<_>| {});
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    driver.update(6..=9);
    assert!(take().is_empty(), "there is room");

    driver.update(10..=14);
    assert_eq!(take(), ["pods: blocked by handlers first, second, which are full"]);
    driver.process(IoEvent::Tick);
    run(&mut one);
    driver.process(IoEvent::Tick);
    assert_eq!(informer.held_up_by(), [second.name()]);
    assert!(take().is_empty(), "it is still blocked");
    second.remove();
    driver.process(IoEvent::Tick);
    assert_eq!(take(), ["pods: no longer blocked by backpressure"]);

    // The buffered events, or these, fill the first handler again.
    driver.update(15..=30);
    assert_eq!(take(), ["pods: blocked by handler first, which is full"]);
    assert_eq!(informer.held_up_by(), [first.name()]);
    driver.process(IoEvent::Stop);
    assert!(take().is_empty() && driver.drive.is_stopped(), "a stop is not reported as resuming");
}

/// Handlers are added and removed on other threads during a watch. Each notification's old object must be the last one
/// that its handler received.
#[test]
fn handlers_added_during_a_watch_see_an_unbroken_history() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    let names: Vec<String> = (0..6).map(|n| format!("p{n}")).collect();
    driver.list(&names.iter().map(String::as_str).collect::<Vec<_>>());
    let over = std::sync::atomic::AtomicBool::new(false);
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..4)
            .map(|n| {
                let informer = &informer;
                let over = &over;
                scope.spawn(move || {
                    let policies = [
                        Overflow::Coalesce { limit: 3 },
                        Overflow::Unbounded,
                        Overflow::default(),
                        Overflow::Pause { limit: 100 },
                    ];
                    let mut rounds = 0;
                    let mut last = false;
                    while !last {
                        last = over.load(Ordering::SeqCst);
                        let mut options = HandlerOptions::default();
                        options.overflow = policies[(n + rounds) % 4];
                        let seen = Arc::new(Mutex::new(std::collections::BTreeMap::new()));
                        let view = Arc::clone(&seen);
                        let (registration, mut handler) = informer.handler(options, move |event: &Notification<_>| {
                            let key = event.key().to_string();
                            let mut view = view.lock();
                            let before = if let Notification::Deleted { .. } = event {
                                view.remove(&key)
                            } else {
                                view.insert(key, event.object().version().to_string())
                            };
                            assert_eq!(before, event.old().map(|old| old.version().to_string()), "{event}");
                        });
                        rounds += 1;
                        // Some leave early, the last one stays to the end.
                        let mut steps = 0;
                        while last || steps < 40 * rounds {
                            match handler.step() {
                                Step::Delivered => steps += 1,
                                Step::Empty(_) if last && registration.has_synced() => break,
                                Step::Empty(seen) => {
                                    let soon = Instant::now() + Duration::from_millis(1);
                                    handler.signal().wait_past(seen, Some(soon));
                                    steps += 1;
                                }
                                Step::Closed => break,
                            }
                        }
                        assert_eq!(registration.panics(), 0);
                        registration.remove();
                        assert_eq!(handler.step(), Step::Closed);
                        if last {
                            let seen: Vec<_> =
                                seen.lock().iter().map(|(key, version)| format!("{key}@{version}")).collect();
                            assert_eq!(seen, versions(informer));
                        }
                    }
                    rounds
                })
            })
            .collect();
        for version in 6..3_000_u32 {
            let name = &names[(version as usize * 7) % names.len()];
            let kind = if version % 5 == 0 { "DELETED" } else { "MODIFIED" };
            driver.watch_all(&[(kind, name, 2 * version, ""), ("MODIFIED", name, 2 * version + 1, "")]);
        }
        // Process the events that backpressure has delayed.
        while driver.paused.is_some() {
            driver.process(IoEvent::Tick);
            std::thread::yield_now();
        }
        over.store(true, Ordering::SeqCst);
        while !threads.iter().all(std::thread::ScopedJoinHandle::is_finished) {
            driver.process(IoEvent::Tick);
            std::thread::yield_now();
        }
        assert!(threads.into_iter().all(|thread| thread.join().unwrap() > 1));
    });
}

/// The key and version come from the server's JSON, not from the transformed object. Otherwise every update would look
/// like a resync.
#[test]
fn transform_that_replaces_the_metadata_changes_no_key_and_hides_no_update() {
    let strips = |_| DynamicObject::decode(br#"{"metadata":{"namespace":"db","name":"other"}}"#, &pods());
    let factory = factory();
    let informer = factory.informer(spec().transform(strips).resync(Duration::from_secs(2))).unwrap();
    let (_registration, mut deliveries) = informer.channel(HandlerOptions::default());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    driver.now = Time::from_millis(2_000);
    driver.process(IoEvent::Tick);
    let resyncs = ["resync web/a@5", "resync web/b@5"];
    assert_eq!(drain_events(&mut deliveries), [&["added web/a@5", "added web/b@5", "synced"][..], &resyncs].concat());
    driver.watch("MODIFIED", "a", 6, "");
    driver.watch("MODIFIED", "a", 7, "");
    driver.watch("DELETED", "b", 8, "");
    assert_eq!(
        drain_events(&mut deliveries),
        ["updated web/a@6 (was 5)", "updated web/a@7 (was 6)", "deleted web/b@8"]
    );
    assert_eq!(versions(&informer), ["web/a@7"]);
    assert!(informer.lister().get(&Key::new("db", "other")).is_none());
}

#[test]
fn same_function_added_twice_is_two_handlers() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let calls = Arc::new(AtomicU32::new(0));
    let mine = Arc::clone(&calls);
    let count = move |_: &Notification<DynamicObject>| _ = mine.fetch_add(1, Ordering::Relaxed);
    let (first, mut one) = informer.handler(HandlerOptions::named("h"), count.clone());
    let (second, mut two) = informer.handler(HandlerOptions::named("h"), count);
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    for handler in [&mut one, &mut two] {
        while handler.step() == Step::Delivered {}
    }
    assert_eq!(calls.load(Ordering::Relaxed), 2, "each is called");
    first.remove();
    driver.watch("MODIFIED", "a", 6, "");
    assert_eq!((one.step(), two.step()), (Step::Closed, Step::Delivered));
    assert_eq!((calls.load(Ordering::Relaxed), first.was_removed(), second.was_removed()), (3, true, false));
}

#[test]
fn wait_synced_succeeds_once_synced_even_with_zero_timeout_after_a_stop() {
    let factory = factory();
    let over = Duration::ZERO;
    factory.wait_synced(over).unwrap();
    let informer = factory.informer(spec()).unwrap();
    let (registration, mut handler) = informer.handler(HandlerOptions::default(), |_: &Notification<_>| {});
    let mut driver = TestDriver::take(&factory);
    assert!(matches!(factory.wait_synced(over), Err(Error::NotSynced(_))));
    assert!(!registration.wait_synced(over).unwrap());
    driver.list(&["a"]);
    while handler.step() == Step::Delivered {}
    let succeed = || factory.wait_synced(over).is_ok() && registration.wait_synced(over).unwrap();
    assert!(succeed());
    factory.request_stop();
    drop(driver);
    assert!(informer.is_stopped() && succeed());
}

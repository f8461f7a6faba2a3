//! User destructors: they may call back into the library, and their panics affect nothing else.

use super::*;
use informer_core::{Uid, Version};
use informer_runtime::informers::cache::lister::Lister;
use informer_runtime::informers::cache::mutation_detector::{MutationCheck, SLICE};
use informer_runtime::informers::events::acked::{ItemOptions, ItemSource, NextItem};
use informer_runtime::informers::events::{Events, filtered};
use informer_runtime::informers::factory::Leased;
use std::panic::resume_unwind;

type Hook = Arc<Mutex<Option<Box<dyn Fn() + Send + Sync>>>>;

/// A value that calls a function when it is dropped.
struct DropHook {
    hook: Hook,
    of: String,
}

impl Drop for DropHook {
    fn drop(&mut self) {
        let hook = self.hook.lock().take();
        if let Some(hook) = hook {
            hook();
            self.hook.lock().get_or_insert(hook);
        }
    }
}

fn hooked(hook: &Hook) -> InformerSpec<DropHook> {
    let hook = Arc::clone(hook);
    spec()
        .transform(move |object: DynamicObject| Ok(DropHook { hook: Arc::clone(&hook), of: object.json().to_string() }))
}

fn set(hook: &Hook, call: impl Fn() + Send + Sync + 'static) {
    *hook.lock() = Some(Box::new(call));
}

/// Relists with new versions of all objects. Only the handlers keep the notifications of a list.
fn relist<T: Send + Sync + 'static>(
    driver: &mut TestDriver,
    informer: &InformerHandle<T>,
    version: &str,
    names: &[&str],
) {
    informer.refresh();
    driver.process(IoEvent::Tick);
    let items: Vec<_> = names.iter().map(|name| object(name, version, "")).collect();
    driver.respond_to_list(version, &items);
}

fn drain(handler: &mut dyn HandlerLoop) {
    while let Step::Delivered = handler.step() {}
}

fn dropped(times: &Arc<AtomicU32>, call: impl Fn() + Send + Sync + 'static) -> impl Fn() + Send + Sync + 'static {
    let times = Arc::clone(times);
    move || {
        call();
        times.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn handler_drops_delivered_objects_outside_its_lock() {
    for overflow in [Overflow::default(), Overflow::Pause { limit: 1 }] {
        let hook = Hook::default();
        let times = Arc::<AtomicU32>::default();
        let factory = factory();
        let informer = factory.informer(hooked(&hook)).unwrap();
        let mut driver = TestDriver::take(&factory);
        let mut options = HandlerOptions::default();
        options.overflow = overflow;
        let (registration, mut handler) = informer.handler(options, |_: &Notification<_>| {});
        driver.list(&["a", "b", "c", "d"]);
        drain(&mut *handler);
        relist(&mut driver, &informer, "6", &["a", "b", "c", "d"]);
        assert_eq!(registration.pending(), 4);
        // `pending` takes the lock of the handler's ring.
        set(&hook, dropped(&times, move || _ = registration.pending()));
        drain(&mut *handler);
        assert_eq!(times.load(Ordering::Relaxed), 4, "the handler held the last handles: {overflow:?}");
        hook.lock().take();
    }
}

#[test]
fn item_stream_drops_delivered_objects_outside_its_locks() {
    let hook = Hook::default();
    let times = Arc::<AtomicU32>::default();
    let factory = factory();
    let informer = factory.informer(hooked(&hook)).unwrap();
    let mut driver = TestDriver::take(&factory);
    let items = ItemSource::new(&informer, ItemOptions::default());
    let take = |items: &ItemSource<DropHook>| {
        while let NextItem::Item(item) = items.next_item() {
            assert!(item.object().is_some_and(|object| object.of.contains("Pod")));
            item.done();
        }
    };
    driver.list(&["a", "b"]);
    take(&items);
    relist(&mut driver, &informer, "6", &["a", "b"]);
    take(&items);
    relist(&mut driver, &informer, "7", &["a", "b"]);
    let captured_handle = items.clone();
    set(&hook, dropped(&times, move || _ = captured_handle.waiting()));
    take(&items);
    assert_ne!(times.load(Ordering::Relaxed), 0);
    hook.lock().take(); // it holds a consumer
}

#[test]
fn consumer_can_take_an_item_while_another_drops_objects() {
    let hook = Hook::default();
    let times = Arc::<AtomicU32>::default();
    let factory = factory();
    let informer = factory.informer(hooked(&hook)).unwrap();
    let mut driver = TestDriver::take(&factory);
    let items = ItemSource::new(&informer, ItemOptions::default());
    driver.list(&["a", "b"]);
    let take = || if let NextItem::Item(item) = items.next_item() { Some(item) } else { None };
    // Keep both keys in flight, so that the next call skips all their later notifications.
    let in_flight = [take(), take()].map(|item| item.expect("two objects"));
    relist(&mut driver, &informer, "6", &["a", "b"]);
    relist(&mut driver, &informer, "7", &["a", "b"]);
    let other = items.clone();
    set(
        &hook,
        dropped(&times, move || {
            let other = other.clone();
            let (sender, receiver) = std::sync::mpsc::channel();
            std::thread::spawn(move || sender.send(matches!(other.next_item(), NextItem::Wait(..))));
            assert!(receiver.recv_timeout(Duration::from_secs(10)).expect("it need not wait for the one that drops"));
        }),
    );
    assert!(take().is_none());
    assert_eq!(times.load(Ordering::Relaxed), 2, "both objects of version 6");
    hook.lock().take(); // it holds a consumer
    drop(in_flight);
}

#[test]
fn panicking_destructor_stops_neither_driver_nor_handler() {
    let hook = Hook::default();
    let factory = factory();
    let informer = factory.informer(hooked(&hook)).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    set(&hook, || resume_unwind(Box::new("on purpose"))); // without a line on stderr
    relist(&mut driver, &informer, "6", &["a", "b"]);
    assert_eq!(informer.lister().len(), 2, "the driver goes on");
    let handler = || informer.handler(HandlerOptions::default(), |_: &Notification<_>| {});
    let (late, mut first) = handler();
    let (_, mut second) = handler();
    driver.process(IoEvent::Tick);
    drain(&mut *first);
    drain(&mut *second);
    relist(&mut driver, &informer, "7", &["a", "b"]);
    drain(&mut *second);
    // The first one has the last handles now, and is closed before the second.
    driver.process(IoEvent::Stop);
    assert!(late.pending() == 0 && informer.is_stopped());
    assert_eq!([first.step(), second.step()], [Step::Closed; 2]);
    drop(first);
    assert!(late.is_finished());
}

#[test]
fn deletion_of_an_unknown_object_is_dropped_outside_the_store_lock() {
    let hook = Hook::default();
    let times = Arc::<AtomicU32>::default();
    let factory = factory();
    let informer = factory.informer(hooked(&hook)).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    let lister = informer.lister();
    set(&hook, dropped(&times, move || _ = lister.get(&key("a"))));
    driver.watch_all(&[("DELETED", "unknown", 6, ""), ("MODIFIED", "a", 7, "")]);
    assert_eq!(times.load(Ordering::Relaxed), 2);
    assert_eq!(informer.lister().get(&key("a")).unwrap().version(), *"7");
    set(&hook, || resume_unwind(Box::new("on purpose")));
    driver.watch("DELETED", "unknown", 8, "");
    driver.watch("MODIFIED", "a", 9, "");
    assert_eq!(informer.lister().get(&key("a")).unwrap().version(), *"9", "the driver goes on");
    hook.lock().take();
}

#[test]
fn dropping_deliveries_removes_the_handler_and_resumes_the_informer() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    let mut options = HandlerOptions::default();
    options.overflow = Overflow::Pause { limit: 1 };
    let (registration, deliveries) = informer.channel(options);
    driver.list(&["a"]);
    driver.update(6..=9);
    assert!(driver.paused.is_some(), "the buffer exceeds its limit");
    drop(deliveries);
    driver.process(IoEvent::Tick);
    assert!(driver.paused.is_none() && registration.is_finished() && registration.pending() == 0);
    driver.update(10..=20);
    assert_eq!(versions(&informer), ["web/a@20"]);
}

#[test]
fn refused_request_drops_its_spec_outside_the_lock() {
    let factory = factory();
    let (namespaces, lease) = factory.lease(spec().namespace("other")).unwrap();
    let namespaces = Leased::new(namespaces, lease);
    // The transform holds a lease on the informer that it reads.
    let make_spec = || {
        let namespaces = namespaces.clone();
        spec().transform(move |object| Ok((namespaces.lister().len(), object)))
    };
    factory.informer(make_spec()).unwrap();
    let refused = make_spec();
    drop(namespaces);
    assert_eq!(factory.take_unstarted().len(), 2, "the transform holds a lease");
    factory.request_stop();
    assert!(matches!(factory.informer(refused), Err(Error::Stopped)));
}

/// A value that counts its drops, and panics in them while it is armed.
struct PanicsIfArmed(Arc<Armed>);

#[derive(Default)]
struct Armed {
    now: std::sync::atomic::AtomicBool,
    dropped: AtomicU32,
}

impl Drop for PanicsIfArmed {
    fn drop(&mut self) {
        self.0.dropped.fetch_add(1, Ordering::Relaxed);
        if self.0.now.load(Ordering::Relaxed) {
            resume_unwind(Box::new("on purpose")); // without a line on stderr
        }
    }
}

/// Starts an informer of armed values, up to its list request.
fn armed_informer(
    spec: InformerSpec<DynamicObject>,
) -> (FactoryCore, InformerHandle<PanicsIfArmed>, TestDriver, Arc<Armed>) {
    let factory = factory();
    let armed = Arc::<Armed>::default();
    let shared = Arc::clone(&armed);
    let informer = factory.informer(spec.transform(move |_| Ok(PanicsIfArmed(Arc::clone(&shared))))).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    armed.now.store(true, Ordering::Relaxed);
    (factory, informer, driver, armed)
}

impl Armed {
    /// Returns the drop count and disarms, so that the test's leftovers do not abort the process with two panics.
    fn dropped(&self) -> u32 {
        self.now.store(false, Ordering::Relaxed);
        self.dropped.load(Ordering::Relaxed)
    }
}

/// Sends the start of a list response with these objects.
fn begin_list(driver: &mut TestDriver, names: &[&str]) -> RequestId {
    let id = driver.last.unwrap();
    let items: String = names.iter().map(|name| object(name, "5", "") + ",").collect();
    let list = format!(r#"{{"kind":"PodList","apiVersion":"v1","metadata":{{"resourceVersion":"5"}},"items":[{items}"#);
    driver.process(IoEvent::Head(id, &Head::new(200)));
    driver.process(IoEvent::Body(id, list.as_bytes()));
    id
}

/// Advances the clock until the next request is sent.
fn skip_backoff(driver: &mut TestDriver) {
    driver.now = driver.now + Duration::from_secs(60);
    driver.process(IoEvent::Tick);
}

#[test]
fn interrupted_list_survives_panicking_destructors() {
    let (_factory, informer, mut driver, armed) = armed_informer(spec());
    let id = begin_list(&mut driver, &["a", "b", "c"]);
    driver.process(IoEvent::End(id, &End::Broken("reset".into())));
    skip_backoff(&mut driver);
    driver.respond_to_list("6", &[object("a", "6", "")]);
    assert_eq!((armed.dropped(), informer.lister().len()), (3, 1));
}

#[test]
fn list_rejected_by_a_strict_informer_survives_panicking_destructors() {
    let (_factory, informer, mut driver, armed) = armed_informer(spec().strict());
    let bad = object("bad", "5", "").replace("\"labels\"", "\"finalizers\":7,\"labels\"");
    let id = begin_list(&mut driver, &["a", "b"]);
    driver.process(IoEvent::Body(id, format!("{bad}]}}").as_bytes()));
    driver.process(IoEvent::End(id, &End::Closed));
    assert!(!informer.has_synced() && informer.last_failure().is_some());
    skip_backoff(&mut driver);
    driver.respond_to_list("6", &[object("a", "6", "")]);
    assert_eq!((armed.dropped(), informer.lister().len()), (2, 1));
}

#[test]
fn streaming_list_drops_superseded_objects_and_survives_their_panics() {
    let (_factory, informer, mut driver, armed) = armed_informer(spec().strategy(ListStrategy::Streaming));
    let id = driver.last.unwrap();
    driver.process(IoEvent::Head(id, &Head::new(200)));
    let end = r#"{"type":"BOOKMARK","object":{"kind":"Pod","apiVersion":"v1","metadata":{"resourceVersion":"9","annotations":{"k8s.io/initial-events-end":"true"}}}}"#;
    driver.watch_all(&[
        ("ADDED", "a", 4, ""),
        ("ADDED", "b", 5, ""),
        ("MODIFIED", "a", 6, ""),
        ("DELETED", "b", 7, ""),
    ]);
    driver.process(IoEvent::Body(id, format!("{end}\n").as_bytes()));
    let dropped = armed.dropped();
    assert_eq!((dropped, informer.lister().len()), (3, 1), "a at 4, b at 5 and its last state");
}

#[test]
fn delta_fifo_drops_redundant_objects_and_survives_their_panics() {
    use informer_core::fifo::QueueKind;
    let (_factory, informer, mut driver, armed) = armed_informer(spec().queue(QueueKind::DeltaFifo));
    driver.respond_to_list("5", &[object("a", "5", ""), object("b", "5", "")]);
    driver.watch_all(&[("DELETED", "a", 6, ""), ("DELETED", "a", 7, ""), ("MODIFIED", "b", 8, "")]);
    driver.process(IoEvent::Tick);
    assert!(armed.dropped() >= 1);
    assert_eq!((informer.lister().len(), informer.lister().version().as_str()), (1, "8"));
}

#[test]
fn stop_during_a_list_survives_panicking_destructors() {
    let (_factory, informer, mut driver, armed) = armed_informer(spec());
    let (registration, mut handler) = informer.handler(HandlerOptions::default(), |_: &Notification<_>| {});
    begin_list(&mut driver, &["a", "b", "c"]);
    driver.process(IoEvent::Stop);
    drop(driver);
    assert!(informer.is_stopped());
    assert_eq!(handler.step(), Step::Closed);
    drop(handler);
    assert!(registration.is_finished());
    assert_eq!(armed.dropped(), 3);
}

#[test]
fn object_rejected_by_an_index_is_dropped_without_stopping_the_driver() {
    let (_factory, informer, mut driver, armed) = armed_informer(spec());
    let refuses = |object: &Obj<PanicsIfArmed>| assert_ne!(object.key().name(), "b", "deliberate test panic");
    informer
        .try_index("i", move |object: &Obj<PanicsIfArmed>| {
            refuses(object);
            1_u32
        })
        .unwrap();
    driver.respond_to_list("5", &[object("a", "5", ""), object("b", "5", "")]);
    driver.watch("MODIFIED", "b", 6, "");
    assert_eq!((armed.dropped(), informer.lister().len()), (2, 1));
}

#[test]
fn duplicates_in_saved_state_are_dropped_outside_the_factory_lock() {
    use informer_core::{Uid, Version};
    let hook = Hook::default();
    let times = Arc::<AtomicU32>::default();
    let factory = Arc::new(factory());
    let captured_handle = Arc::downgrade(&factory);
    set(&hook, dropped(&times, move || assert_eq!(captured_handle.upgrade().unwrap().lagging().len(), 1)));
    let twice = ["5", "6"].map(|version| {
        let value = DropHook { hook: Arc::clone(&hook), of: String::new() };
        Obj::new(key("a"), Uid::new("u"), Version::new(version), value)
    });
    let saved = informer_core::store::checkpoint::Saved::new("pods", twice, Version::new("9"));
    let informer = factory.informer(hooked(&hook).schema("pods").preloaded(saved.with_schema("pods"))).unwrap();
    assert_eq!((times.load(Ordering::Relaxed), informer.lister().get(&key("a")).unwrap().version().as_str()), (1, "6"));
    hook.lock().take();
}

/// A value for closures to capture. Its `drop` panics.
struct Captured;

impl Drop for Captured {
    fn drop(&mut self) {
        resume_unwind(Box::new("on purpose"));
    }
}

#[test]
fn handler_syncs_even_if_dropping_on_synced_panics() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    let options = || {
        let captured = Captured;
        let mut options = HandlerOptions::default();
        options.on_synced = Some(Arc::new(move || {
            let _ = &captured;
        }));
        options
    };
    let (registration, mut handler) = informer.handler(options(), |_: &Notification<_>| {});
    let mut item_options = ItemOptions::default();
    item_options.handler = options();
    let items = ItemSource::new(&informer, item_options);
    let mut events = Events::new(&informer, options());
    driver.list(&["a"]);
    drain(&mut *handler);
    assert!(registration.has_synced());
    while let NextItem::Item(item) = items.next_item() {
        item.done();
    }
    assert!(items.registration().has_synced());
    driver.watch("MODIFIED", "a", 6, "");
    assert_eq!(handler.step(), Step::Delivered, "the handler is still registered");
    assert_eq!(events.by_ref().take(2).count(), 2);
    assert!(events.registration().has_synced());
}

#[test]
fn index_removed_during_decoding_survives_a_panicking_closure_drop() {
    let factory = factory();
    let removes = Hook::default();
    let removed = Arc::<AtomicU32>::default();
    let decoding = Arc::clone(&removes);
    let spec = spec().transform(move |object: DynamicObject| {
        if let Some(remove) = decoding.lock().take() {
            remove();
        }
        Ok(object)
    });
    let informer = factory.informer(spec).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    let captured = Captured;
    let index = informer.index("name", move |object| {
        let _ = &captured;
        object.key().name().to_string()
    });
    // Remove the index on another thread, for which only the transform waits.
    let from = informer.clone();
    let times = Arc::clone(&removed);
    set(&removes, move || {
        let from = from.clone();
        let times = Arc::clone(&times);
        let remove = move || {
            from.remove_index("name").unwrap();
            times.fetch_add(1, Ordering::Relaxed);
        };
        std::thread::spawn(remove).join().unwrap();
    });
    drop(index);
    driver.watch("MODIFIED", "a", 6, "");
    assert_eq!(removed.load(Ordering::Relaxed), 1);
    driver.watch("ADDED", "b", 7, "");
    assert_eq!(informer.lister().len(), 2, "the driver goes on");
}

#[test]
fn panicking_drop_of_a_transform_or_check_does_not_kill_the_driver_thread() {
    let factory = factory();
    let decodes = Captured;
    let checks = Captured;
    let spec = spec().transform(move |object: DynamicObject| {
        let _ = &decodes;
        Ok(object)
    });
    let check = MutationCheck::new(move |_: &DynamicObject| {
        let _ = &checks;
        0
    });
    let informer = factory.informer(spec.check_mutations(check)).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    driver.process(IoEvent::Stop);
    drop(driver); // by the thread that drives all informers of a factory
    assert!(informer.is_stopped());
}

/// A spec whose objects panic in every drop.
fn panics_on_drop(dropped: &Arc<AtomicU32>) -> InformerSpec<PanicsOnDrop> {
    let dropped = Arc::clone(dropped);
    spec().transform(move |_: DynamicObject| Ok(PanicsOnDrop(Arc::clone(&dropped))))
}

struct PanicsOnDrop(Arc<AtomicU32>);

impl Drop for PanicsOnDrop {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::Relaxed);
        resume_unwind(Box::new("on purpose")); // without a line on stderr
    }
}

#[test]
fn cache_drops_every_object_despite_panics() {
    let dropped = Arc::<AtomicU32>::default();
    let factory = factory();
    let informer = factory.informer(panics_on_drop(&dropped)).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b", "c"]);
    driver.process(IoEvent::Stop);
    drop((informer, factory));
    assert_eq!(dropped.load(Ordering::Relaxed), 0);
    drop(driver);
    assert_eq!(dropped.load(Ordering::Relaxed), 3);
}

#[test]
fn handler_holding_the_last_snapshot_drops_every_object_despite_panics() {
    /// How far the handler gets before it is dropped.
    #[derive(Clone, Copy, Debug)]
    enum Progress {
        Nowhere,
        Halfway,
        ToTheEnd,
    }
    for progress in [Progress::Nowhere, Progress::Halfway, Progress::ToTheEnd] {
        for resync in [None, Some(Duration::from_secs(3_600))] {
            let dropped = Arc::<AtomicU32>::default();
            let factory = factory();
            let informer = factory.informer(panics_on_drop(&dropped)).unwrap();
            let mut driver = TestDriver::take(&factory);
            driver.list(&["a", "b", "c"]);
            let mut options = HandlerOptions::default();
            options.resync = resync;
            let (registration, mut late) = informer.handler(options, |_: &Notification<_>| {});
            driver.process(IoEvent::Tick);
            if let Some(period) = resync {
                drain(&mut *late);
                driver.now = driver.now + period * 2;
                driver.process(IoEvent::Tick);
            }
            match progress {
                Progress::Nowhere => {}
                Progress::Halfway => assert_eq!([late.step(), late.step()], [Step::Delivered; 2]),
                Progress::ToTheEnd => drain(&mut *late),
            }
            // Afterwards only the handler holds the objects.
            relist(&mut driver, &informer, "6", &[]);
            assert!(informer.lister().is_empty());
            drop(late);
            assert!(registration.is_finished(), "{progress:?}, resync {resync:?}");
            assert_eq!(dropped.load(Ordering::Relaxed), 3, "{progress:?}, resync {resync:?}");
        }
    }
}

#[test]
fn fixed_lister_drops_every_object_despite_panics() {
    let dropped = Arc::<AtomicU32>::default();
    let of = |name: &str| Obj::new(key(name), Uid::new(name), Version::new("1"), PanicsOnDrop(Arc::clone(&dropped)));
    let lister = Lister::of(["a", "a", "a", "b"].map(of));
    assert_eq!((dropped.load(Ordering::Relaxed), lister.len()), (2, 2));
    drop(lister);
    assert_eq!(dropped.load(Ordering::Relaxed), 4);
}

#[test]
fn own_writes_drop_every_object_despite_panics() {
    let dropped = Arc::<AtomicU32>::default();
    let factory = factory();
    let informer = factory.informer(panics_on_drop(&dropped)).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&[]);
    let own = informer.own_writes();
    for name in ["a", "b", "c"] {
        let written = Obj::new(key(name), Uid::new(name), Version::new("7"), PanicsOnDrop(Arc::clone(&dropped)));
        assert!(own.put(written).unwrap());
    }
    drop(own.clone());
    drop((informer, driver, factory));
    assert_eq!((dropped.load(Ordering::Relaxed), own.list().len()), (0, 3));
    drop(own);
    assert_eq!(dropped.load(Ordering::Relaxed), 3);
}

#[test]
fn item_stream_drops_every_object_despite_panics() {
    let dropped = Arc::<AtomicU32>::default();
    let factory = factory();
    let informer = factory.informer(panics_on_drop(&dropped)).unwrap();
    let mut driver = TestDriver::take(&factory);
    let items = ItemSource::new(&informer, ItemOptions::default());
    driver.list(&["a", "b", "c"]);
    // The stream now holds the last delivered object of all three keys.
    for _ in 0..3 {
        let NextItem::Item(item) = items.next_item() else { panic!("three objects") };
        item.done();
    }
    relist(&mut driver, &informer, "6", &[]);
    relist(&mut driver, &informer, "7", &["z"]);
    // None of the four is acknowledged, so all are queued for a retry.
    let in_flight = [(); 4].map(|()| items.next_item());
    assert!(in_flight.iter().all(|item| matches!(item, NextItem::Item(_))));
    drop((informer, driver, factory, items));
    in_flight.into_iter().for_each(drop);
    assert_eq!(dropped.load(Ordering::Relaxed), 4);
}

#[test]
fn mutation_check_drops_every_object_despite_panics() {
    let dropped = Arc::<AtomicU32>::default();
    let factory = factory();
    let spec = panics_on_drop(&dropped).check_mutations(MutationCheck::new(|_: &PanicsOnDrop| 1));
    let informer = factory.informer(spec).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b", "c"]);
    drop((informer, factory));
    drop(driver);
    assert_eq!(dropped.load(Ordering::Relaxed), 3);
}

#[test]
fn filter_drops_every_object_despite_panics() {
    let dropped = Arc::<AtomicU32>::default();
    let factory = factory();
    let informer = factory.informer(panics_on_drop(&dropped)).unwrap();
    let mut driver = TestDriver::take(&factory);
    let function = filtered(|_: &Obj<PanicsOnDrop>| true, |_: &Notification<_>| {});
    let (_, mut handler) = informer.handler(HandlerOptions::default(), function);
    driver.list(&["a", "b", "c"]);
    drain(&mut *handler);
    relist(&mut driver, &informer, "6", &[]);
    drop((informer, factory, driver));
    drop(handler);
    assert_eq!(dropped.load(Ordering::Relaxed), 3);
}

#[test]
fn partly_hashed_list_drops_every_object_despite_panics() {
    for stopped in [false, true] {
        let dropped = Arc::<AtomicU32>::default();
        let factory = factory();
        let spec = panics_on_drop(&dropped).check_mutations(MutationCheck::new(|_: &PanicsOnDrop| 1));
        let informer = factory.informer(spec).unwrap();
        let mut driver = TestDriver::take(&factory);
        let names: Vec<String> = (0..SLICE + 2).map(|number| number.to_string()).collect();
        driver.process(IoEvent::Start);
        let list = begin_list(&mut driver, &names.iter().map(String::as_str).collect::<Vec<_>>());
        driver.process(IoEvent::Body(list, format!("{}]}}", object("last", "5", "")).as_bytes()));
        let (_, deadline) = driver.process(IoEvent::End(list, &End::Closed));
        assert_eq!(deadline.map(|deadline| deadline.why), Some("mutation check"));
        assert!(informer.lister().is_empty(), "only part of the list is hashed");
        if stopped {
            driver.process(IoEvent::Stop);
            assert!(informer.is_stopped());
        }
        drop((informer, factory));
        drop(driver);
        assert_eq!(dropped.load(Ordering::Relaxed) as usize, names.len() + 1, "stopped: {stopped}");
    }
}

#[test]
fn closures_of_one_informer_are_dropped_separately() {
    let dropped = Arc::<AtomicU32>::default();
    let captured = || PanicsOnDrop(Arc::clone(&dropped));
    let factory = factory();
    let first = captured();
    let second = captured();
    let hashes = captured();
    let spec = spec().transform(move |object: DynamicObject| {
        let _ = &first;
        Ok(object)
    });
    let spec = spec.transform(move |object: DynamicObject| {
        let _ = &second;
        Ok(object)
    });
    let check = MutationCheck::new(move |_: &DynamicObject| {
        let _ = &hashes;
        0
    });
    let informer = factory.informer(spec.check_mutations(check)).unwrap();
    for name in ["one", "other"] {
        let indexes = captured();
        informer.index(name, move |object| {
            let _ = &indexes;
            object.key().name().to_string()
        });
    }
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    drop((factory, driver));
    drop(informer);
    assert_eq!(dropped.load(Ordering::Relaxed), 5);
}

#[test]
fn saved_state_replaced_before_it_is_hashed_drops_every_object_despite_panics() {
    for checked in [false, true] {
        let dropped = Arc::<AtomicU32>::default();
        let of = |name: usize| {
            Obj::new(key(&name.to_string()), Uid::new("u"), Version::new("1"), PanicsOnDrop(Arc::clone(&dropped)))
        };
        let saved = informer_core::store::checkpoint::Saved::new("pods", (0..SLICE + 2).map(of), Version::new("2"));
        let factory = factory();
        let check = MutationCheck::new(|_: &PanicsOnDrop| resume_unwind(Box::new("no hash, and so no handle")));
        let informer = factory
            .informer(
                panics_on_drop(&dropped).check_mutations(check).schema("pods").preloaded(saved.with_schema("pods")),
            )
            .unwrap();
        let mut driver = TestDriver::take(&factory);
        driver.list(&[]);
        assert!(informer.lister().is_empty());
        if checked {
            driver.now = driver.now + Duration::from_secs(1);
            driver.process(IoEvent::Tick);
        }
        drop((informer, factory, driver));
        assert_eq!(dropped.load(Ordering::Relaxed) as usize, SLICE + 2, "checked: {checked}");
    }
}

#[test]
fn filtered_item_stream_drops_every_object_despite_panics() {
    let dropped = Arc::<AtomicU32>::default();
    let factory = factory();
    let informer = factory.informer(panics_on_drop(&dropped)).unwrap();
    let mut driver = TestDriver::take(&factory);
    let items = ItemSource::filtered(&informer, ItemOptions::default(), |object| object.key().name() != "c");
    driver.list(&["a", "b", "c"]);
    for _ in 0..2 {
        let NextItem::Item(item) = items.next_item() else { panic!("two pass") };
        item.done();
    }
    relist(&mut driver, &informer, "6", &[]);
    while let NextItem::Item(item) = items.next_item() {
        assert!(item.object().is_none());
        item.done();
    }
    drop((informer, factory, driver, items));
    assert_eq!(dropped.load(Ordering::Relaxed), 3);
}

//! The mutation detector reports the keys of cached objects that were changed in place.

use super::*;
use informer_runtime::informers::cache::mutation_detector::{MutationCheck, SLICE};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// An object that can be changed behind a shared reference.
struct Cell(AtomicU32);

fn content(cell: &Cell) -> u64 {
    u64::from(cell.0.load(Ordering::Relaxed))
}

fn cells(check: MutationCheck<Cell>) -> InformerSpec<Cell> {
    spec().transform(|_| Ok(Cell(AtomicU32::new(0)))).check_mutations(check)
}

/// A factory that records which objects were mutated.
fn watched() -> (FactoryCore, Arc<Mutex<Vec<String>>>) {
    let changed: Arc<Mutex<Vec<String>>> = Arc::default();
    let sink = Arc::clone(&changed);
    let factory = factory_with(FactoryOptions::observed(Arc::new(move |observed| {
        if let Observed::Mutated { key, version, .. } = observed {
            assert!(observed.is_failure());
            sink.lock().push(format!("{key}@{version}"));
        }
    })));
    (factory, changed)
}

fn change(informer: &InformerHandle<Cell>, name: &str) {
    informer.lister().get(&key(name)).unwrap().0.fetch_add(1, Ordering::Relaxed);
}

/// Advances the clock by `time`, a millisecond at a time.
fn advance(driver: &mut TestDriver, time: Duration) {
    let end = driver.now + time;
    while driver.now < end {
        driver.now = driver.now + Duration::from_millis(1);
        driver.process(IoEvent::Tick);
    }
}

#[test]
fn mutation_is_reported_once_within_a_period() {
    let (factory, changed) = watched();
    let check = MutationCheck::new(content).every(Duration::from_millis(100));
    let informer = factory.informer(cells(check)).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    advance(&mut driver, Duration::from_millis(300));
    assert!(changed.lock().is_empty(), "nobody changed anything");
    change(&informer, "b");
    advance(&mut driver, Duration::from_millis(300));
    assert_eq!(*changed.lock(), ["web/b@5"]);
    change(&informer, "b");
    advance(&mut driver, Duration::from_millis(300));
    assert_eq!(changed.lock().len(), 2);
    driver.watch("ADDED", "c", 6, "");
    driver.watch("MODIFIED", "b", 7, "");
    change(&informer, "c");
    advance(&mut driver, Duration::from_millis(300));
    assert_eq!(changed.lock()[2..], ["web/c@6"]);
}

#[test]
fn replaced_or_deleted_object_is_checked_one_last_time() {
    let (factory, changed) = watched();
    let informer = factory.informer(cells(MutationCheck::new(content))).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    change(&informer, "a");
    change(&informer, "b");
    driver.watch("MODIFIED", "a", 6, "");
    driver.watch("DELETED", "b", 7, "");
    assert_eq!(*changed.lock(), ["web/a@5", "web/b@5"]);
}

#[test]
fn large_cache_is_checked_completely_in_slices() {
    let (factory, changed) = watched();
    let informer = factory.informer(cells(MutationCheck::new(content).every(Duration::from_millis(10)))).unwrap();
    let mut driver = TestDriver::take(&factory);
    let names: Vec<String> = (0..5_000).map(|n| format!("n{n}")).collect();
    driver.list(&names.iter().map(String::as_str).collect::<Vec<_>>());
    names.iter().for_each(|name| change(&informer, name));
    advance(&mut driver, Duration::from_millis(8)); // 12 since the start
    let first = changed.lock().len();
    assert!((1..5_000).contains(&first), "{first} at once");
    advance(&mut driver, Duration::from_millis(20));
    assert_eq!(changed.lock().len(), 5_000);
}

#[test]
fn long_list_is_hashed_in_slices_and_becomes_visible_atomically() {
    const OBJECTS: usize = 5_000;
    let hashed = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&hashed);
    let check = MutationCheck::new(move |cell: &Cell| {
        count.fetch_add(1, Ordering::Relaxed);
        content(cell)
    });
    let (factory, changed) = watched();
    let informer = factory.informer(cells(check)).unwrap();
    let lister = informer.lister();
    let mut driver = TestDriver::take(&factory);
    // Runs one driver step, and returns how many objects it hashed.
    let step = |driver: &mut TestDriver, event: IoEvent<'_>| {
        let (_, deadline) = driver.process(event);
        driver.now = driver.now + Duration::from_millis(1);
        (hashed.swap(0, Ordering::Relaxed) as usize, deadline)
    };
    driver.process(IoEvent::Start);
    let list = driver.last.unwrap();
    let items: Vec<_> = (0..OBJECTS).map(|n| object(&format!("n{n}"), "5", "")).collect();
    let body = format!(r#"{{"kind":"PodList","metadata":{{"resourceVersion":"5"}},"items":[{}]}}"#, items.join(","));
    step(&mut driver, IoEvent::Head(list, &Head::new(200)));
    step(&mut driver, IoEvent::Body(list, body.as_bytes()));
    let (mut hashes, _) = step(&mut driver, IoEvent::End(list, &End::Closed));
    let mut steps = 1;
    while driver.last == Some(list) {
        assert!(lister.is_empty() && hashes == SLICE, "{hashes} at once");
        hashes = step(&mut driver, IoEvent::Tick).0;
        steps += 1;
    }
    assert_eq!((steps, hashes, lister.len()), (OBJECTS.div_ceil(SLICE), OBJECTS % SLICE, OBJECTS));

    // Mutate all objects, then delete them with the next list.
    lister.list().iter().for_each(|cell| _ = cell.0.fetch_add(1, Ordering::Relaxed));
    informer.refresh();
    step(&mut driver, IoEvent::Tick);
    driver.respond_to_list("9", &[]);
    assert_eq!((lister.len(), changed.lock().len()), (0, SLICE));
    for _ in 0..2_000 {
        assert!(step(&mut driver, IoEvent::Tick).0 <= SLICE);
    }
    assert_eq!(changed.lock().len(), OBJECTS, "each is checked once more");
}

#[test]
fn stop_does_not_wait_for_a_list_to_be_hashed() {
    let (factory, _) = watched();
    let informer = factory.informer(cells(MutationCheck::new(content))).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    let list = driver.last.unwrap();
    let items: Vec<_> = (0..2 * SLICE).map(|n| object(&format!("n{n}"), "5", "")).collect();
    let body = format!(r#"{{"kind":"PodList","metadata":{{"resourceVersion":"5"}},"items":[{}]}}"#, items.join(","));
    driver.process(IoEvent::Head(list, &Head::new(200)));
    driver.process(IoEvent::Body(list, body.as_bytes()));
    driver.process(IoEvent::End(list, &End::Closed));
    driver.process(IoEvent::Stop);
    assert!(informer.is_stopped() && informer.lister().is_empty() && !informer.has_synced());
}

#[test]
fn panicking_check_names_the_object_and_stops_the_informer() {
    let (factory, changed) = watched();
    let check = MutationCheck::new(content).every(Duration::from_millis(10)).panicking();
    let informer = factory.informer(cells(check)).unwrap();
    let (registration, mut deliveries) = informer.channel(HandlerOptions::default());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    change(&informer, "a");
    let panic = catch_unwind(AssertUnwindSafe(|| advance(&mut driver, Duration::from_millis(30)))).unwrap_err();
    let text = panic.downcast::<String>().unwrap();
    assert!(text.starts_with("pods: web/a at version 5 was changed in the cache"), "{text}");
    assert_eq!(changed.lock().len(), 1);
    drop(driver);
    assert!(informer.is_stopped() && matches!(deliveries.try_next(), Next::Closed));
    drop(deliveries);
    assert!(registration.is_finished());
}

#[test]
fn preloaded_objects_are_hashed_by_the_driver_outside_the_factory_lock() {
    let hashed = Arc::new(AtomicU32::new(0));
    let factory_slot = Arc::<OnceLock<Arc<FactoryCore>>>::default();
    let count = Arc::clone(&hashed);
    let factory = Arc::clone(&factory_slot);
    let check = MutationCheck::new(move |cell: &Cell| {
        if let Some(factory) = factory.get() {
            assert_eq!(factory.lagging().len(), 1, "it may ask the factory");
        }
        count.fetch_add(1, Ordering::Relaxed);
        let content = cell.0.load(Ordering::Relaxed);
        assert_ne!(content, 7, "deliberate test panic");
        u64::from(content)
    });
    let (factory, changed) = watched();
    let objects = [("a", 0), ("b", 7), ("c", 0)].map(|(name, content)| {
        let uid = informer_core::Uid::new(&format!("u-{name}"));
        let version = informer_core::Version::new("5");
        Obj::new(key(name), uid, version, Cell(AtomicU32::new(content)))
    });
    let saved = informer_core::store::checkpoint::Saved::new("pods", objects, informer_core::Version::new("9"));
    let informer = factory
        .informer(cells(check.every(Duration::from_millis(100))).schema("pods").preloaded(saved.with_schema("pods")))
        .unwrap();
    assert_eq!(hashed.load(Ordering::Relaxed), 0, "informers are made under the factory's lock");
    assert!(factory_slot.set(Arc::new(factory)).is_ok());
    let mut driver = TestDriver::take(factory_slot.get().unwrap());
    driver.process(IoEvent::Start);
    assert_eq!(hashed.load(Ordering::Relaxed), 3);
    change(&informer, "a");
    change(&informer, "b");
    advance(&mut driver, Duration::from_millis(300));
    assert_eq!(*changed.lock(), ["web/a@5"], "one whose hash panics is not checked");
}

#[test]
fn two_requests_for_one_informer_must_agree_on_the_check() {
    let factory = factory();
    let transform = |_| Ok(7_u32);
    factory.informer(spec().transform(transform)).unwrap();
    let other = spec().transform(transform).check_mutations(MutationCheck::by_hash());
    let error = factory.informer(other).unwrap_err().to_string();
    assert!(error.contains("another \"mutation check\": it has none, but every 1s, by "), "{error}");
}

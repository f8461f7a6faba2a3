//! When a transform runs, and what its failure affects.

use super::*;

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

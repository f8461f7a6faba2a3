//! When informers and handlers count as synced. An unsynced informer reports why, and does not affect the others.

use super::*;

const FORBIDDEN: &str = r#"{"kind":"Status","reason":"Forbidden","message":"no list for \"ci\"","code":403}"#;

/// One manual driver for each unstarted informer.
fn drivers(factory: &FactoryCore) -> Vec<TestDriver> {
    let driver = |drive| TestDriver { drive, last: None, paused: None, now: Time::ZERO };
    factory.take_unstarted().into_iter().map(driver).collect()
}

/// Responds to the last request with a failure.
fn refuse(driver: &mut TestDriver, code: u16, body: &str) {
    let id = driver.last.expect("a request was sent");
    driver.process(IoEvent::Head(id, &Head::new(code)));
    driver.process(IoEvent::Body(id, body.as_bytes()));
    driver.process(IoEvent::End(id, &End::Closed));
}

/// Skips the backoff, and returns the target of the next request.
fn after_backoff(driver: &mut TestDriver) -> String {
    let (_, mut deadline) = driver.process(IoEvent::Tick);
    // The driver's checks of the wall clock may fall into the backoff.
    while let Some(check) = deadline.filter(|deadline| deadline.why == "wall clock") {
        assert!(check.at.since(Time::ZERO).as_secs() < 3600, "it is tried again");
        driver.now = check.at;
        (_, deadline) = driver.process(IoEvent::Tick);
    }
    driver.now = deadline.expect("it is tried again").at;
    let (sent, _) = driver.process(IoEvent::Tick);
    sent[0].target()
}

#[test]
fn b100_forbidden_namespace_is_reported_while_the_other_is_served() {
    let factory = factory();
    let web = factory.informer(spec().namespace("web")).unwrap();
    let other = factory.informer(spec().namespace("other")).unwrap();
    let [mut served, mut forbidden] = <[TestDriver; 2]>::try_from(drivers(&factory)).ok().expect("there are two");
    let paths: Vec<_> = [&mut served, &mut forbidden]
        .map(|driver| driver.process(IoEvent::Start).0.iter().map(Request::target).collect::<Vec<_>>())
        .concat()
        .iter()
        .map(|target| target.split('?').next().unwrap().to_string())
        .collect();
    assert_eq!(paths, ["/api/v1/namespaces/web/pods", "/api/v1/namespaces/other/pods"]);
    served.respond_to_list("5", &[object("a", "5", "")]);
    refuse(&mut forbidden, 403, FORBIDDEN);
    let error = factory.wait_synced(Duration::ZERO).unwrap_err().to_string();
    assert!(error.contains("pods in namespace \"other\"") && !error.contains("\"web\""), "{error}");
    assert_eq!((versions(&web), web.has_synced(), other.has_synced()), (vec!["web/a@5".to_string()], true, false));
}

#[test]
fn b113_wait_synced_explains_a_forbidden_list_and_succeeds_once_it_is_allowed() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    for _ in 0..3 {
        refuse(&mut driver, 403, FORBIDDEN);
        let error = factory.wait_synced(Duration::ZERO).unwrap_err().to_string();
        for part in ["pods", "list", "403", "no list for \"ci\""] {
            assert!(error.contains(part), "{part:?} is missing: {error}");
        }
        assert!(!informer.has_synced());
        assert!(after_backoff(&mut driver).starts_with("/api/v1/pods?"), "it keeps retrying");
    }
    driver.respond_to_list("5", &[object("a", "5", "")]);
    factory.wait_synced(Duration::ZERO).unwrap();
    assert!(informer.has_synced());
}

#[test]
fn b114_unsynced_informer_does_not_block_others() {
    let factory = factory();
    let good = factory.informer(spec()).unwrap();
    let bad = factory.informer(spec().namespace("other")).unwrap();
    let log = Log::default();
    let (registration, mut handler) = log.add(&good, Overflow::default());
    let [mut works, mut fails] = <[TestDriver; 2]>::try_from(drivers(&factory)).ok().expect("there are two");
    fails.process(IoEvent::Start);
    refuse(&mut fails, 500, "");
    works.list(&["a"]);
    run(&mut handler);
    works.update(6..=6);
    run(&mut handler);
    assert_eq!(log.take(), ["added web/a@5", "updated web/a@6 (was 5)"]);
    assert!(registration.has_synced() && good.has_synced() && !bad.has_synced());
    let lagging: Vec<_> = factory.lagging().into_iter().map(|one| one.subject).collect();
    assert_eq!(lagging, ["pods in namespace \"other\""], "each informer has its own status");
    assert!(bad.lister().is_empty(), "reading what is not there yet does not wait");
    let behind = bad.wait_at_least(&informer_core::Version::new("1"), Duration::ZERO).unwrap_err();
    assert!(behind.to_string().contains("500"), "{behind}");
}

#[test]
fn b115_synced_stays_true_during_a_relist_and_the_phase_shows_it() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (registration, mut handler) = Log::default().add(&informer, Overflow::default());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    run(&mut handler);
    let mut phases = vec![informer.phase()];
    let mut synced = || {
        factory.wait_synced(Duration::ZERO).unwrap();
        assert!(informer.has_synced() && registration.has_synced());
        phases.push(informer.phase());
    };
    refuse(&mut driver, 410, r#"{"kind":"Status","reason":"Expired","code":410}"#);
    synced();
    assert!(after_backoff(&mut driver).contains("resourceVersion=5"));
    synced();
    refuse(&mut driver, 500, "");
    synced();
    after_backoff(&mut driver);
    driver.respond_to_list("9", &[object("b", "8", "")]);
    synced();
    assert_eq!(phases, [Phase::Watching, Phase::Backoff, Phase::Listing, Phase::Backoff, Phase::Watching]);
    assert_eq!(versions(&informer), ["web/b@8"]);
}

#[test]
fn b116_informer_syncs_with_its_list_and_a_handler_after_its_last_initial_call() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let me: Arc<OnceLock<Registration>> = Arc::default();
    let inside = Arc::clone(&me);
    let calls = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&calls);
    let (registration, mut handler) = informer.handler(HandlerOptions::default(), move |_: &Notification<_>| {
        counted.fetch_add(1, Ordering::Relaxed);
        assert!(!inside.get().unwrap().has_synced(), "a call about the first list has not returned");
    });
    me.set(registration.clone()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.process(IoEvent::Start);
    assert!(!informer.has_synced());
    driver.respond_to_list("5", &["a", "b", "c"].map(|name| object(name, "5", "")));
    assert!(informer.has_synced() && informer.lister().len() == 3 && !registration.has_synced());
    run(&mut handler);
    assert_eq!((calls.load(Ordering::Relaxed), registration.panics()), (3, 0));
    assert!(registration.has_synced());
}

#[test]
fn b117_empty_list_syncs_and_later_objects_are_not_initial() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (registration, mut deliveries) = informer.channel(HandlerOptions::default());
    let mut driver = TestDriver::take(&factory);
    driver.list(&[]);
    assert!(informer.has_synced());
    assert!(matches!(deliveries.try_next(), Next::Delivery(BorrowedDelivery::Synced)));
    deliveries.synced(None, |_| {});
    assert!(registration.has_synced());
    driver.watch("ADDED", "a", 6, "");
    let Next::Delivery(BorrowedDelivery::Notification(first)) = deliveries.try_next() else {
        panic!("expected a notification")
    };
    assert!(matches!(first, Notification::Added { initial: false, cause: Cause::Watch, .. }), "{first:?}");
}

#[test]
fn b118_change_during_initial_delivery_neither_syncs_the_handler_nor_is_initial() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let initial = Arc::new(Mutex::new(Vec::new()));
    let sink = Arc::clone(&initial);
    let (registration, mut handler) = informer.handler(HandlerOptions::default(), move |event: &Notification<_>| {
        let initial = matches!(event, Notification::Added { initial: true, .. });
        sink.lock().push((event.key().name().to_string(), initial));
    });
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    assert_eq!(handler.step(), Step::Delivered);
    driver.watch("ADDED", "c", 6, "");
    assert!(!registration.has_synced());
    run(&mut handler);
    assert!(registration.has_synced());
    let initial: Vec<_> = initial.lock().iter().map(|(_, initial)| *initial).collect();
    assert_eq!(initial, [true, true, false]);
}

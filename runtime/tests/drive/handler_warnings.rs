//! Warnings about a handler that is blocked or falls behind.

use super::*;

fn observed() -> (FactoryCore, Arc<Mutex<Vec<String>>>) {
    let lines = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&lines);
    let options = FactoryOptions::observed(Arc::new(move |event| {
        if matches!(event, Observed::SlowHandler { .. } | Observed::HandlerOverflowed { .. }) {
            log.lock().push(event.to_string());
        }
    }));
    (factory_with(options), lines)
}

#[test]
fn slow_handler_is_reported_at_doubling_ages_and_a_working_or_idle_one_never() {
    let (factory, lines) = observed();
    let informer = factory.informer(spec()).unwrap();
    let [mut blocked, mut working, mut idle] =
        ["blocked", "working", "idle"].map(|name| informer.channel(HandlerOptions::named(name)).1);
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    assert!(matches!(blocked.try_next(), Next::Delivery(_)));
    for step in 1..=20 {
        assert!(matches!(working.try_next(), Next::Delivery(_)));
        drain_events(&mut idle);
        driver.now = Time::ZERO + step * WALL_CLOCK_EVERY;
        driver.watch("MODIFIED", "a", 10 + step, "");
    }
    let expected =
        [30, 60, 120].map(|age| format!("pods: handler blocked has been busy with one notification for {age} s"));
    assert_eq!(*lines.lock(), expected);
    assert!(factory.health().is_healthy());
}

#[test]
fn overflow_is_reported_and_unhealthy_until_the_handler_has_caught_up() {
    let (factory, lines) = observed();
    let informer = factory.informer(spec()).unwrap();
    let (registration, mut late) =
        informer.channel(HandlerOptions::named("late").with_overflow(Overflow::Grow { limit: 4 }));
    let _chosen = informer.channel(HandlerOptions::named("chosen").with_overflow(Overflow::Coalesce { limit: 1 }));
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    driver.update(6..=9);
    assert!(lines.lock().is_empty() && factory.health().is_healthy());

    driver.update(10..=19);
    let [line] = &lines.lock().clone()[..] else { panic!("expected one report") };
    assert!(line.starts_with("pods: handler late is too far behind"), "{line}");
    assert_eq!(factory.health().to_string(), "pods: handler late is too far behind, and misses changes");
    assert_eq!(factory.health().informers[0].overflowed, ["late"]);

    assert!(drain_events(&mut late).last().unwrap().starts_with("updated web/a@19"));
    assert!(registration.stats().merged > 0);
    assert!(factory.health().is_healthy());
}

#[test]
fn drain_is_false_after_an_overflow_but_not_after_chosen_coalescing() {
    let policies = [Overflow::Grow { limit: 4 }, Overflow::Grow { limit: 100 }, Overflow::Coalesce { limit: 4 }];
    let results = policies.map(|overflow| {
        let (factory, _) = observed();
        let informer = factory.informer(spec()).unwrap();
        let (registration, mut deliveries) = informer.channel(HandlerOptions::default().with_overflow(overflow));
        let mut driver = TestDriver::take(&factory);
        driver.list(&["a"]);
        drain_events(&mut deliveries);
        deliveries.synced(None, |_| {});
        driver.update(6..=9);
        driver.update(10..=19);
        assert!(!registration.drain(Duration::ZERO).unwrap(), "the backlog still waits");
        driver.watch("MODIFIED", "a", 20, "");
        let has_every_update = drain_events(&mut deliveries).len() == 14;
        (has_every_update, registration.drain(Duration::ZERO).unwrap())
    });
    assert_eq!(results, [(false, false), (true, true), (false, true)]);
}

#[test]
fn relist_that_replaces_the_whole_cache_is_no_overflow() {
    let (factory, lines) = observed();
    let informer = factory.informer(spec()).unwrap();
    let (registration, _deliveries) =
        informer.channel(HandlerOptions::default().with_overflow(Overflow::Grow { limit: 1 }));
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b", "c"]);
    driver.relist("20", &["d", "e", "f"].map(|name| object(name, "10", "")));
    driver.watch("MODIFIED", "d", 21, "");
    assert_eq!(registration.pending(), 7);
    assert!(lines.lock().is_empty());
}

#[test]
fn one_driver_keeps_time_for_its_factory_until_it_ends() {
    struct Count(AtomicU32);
    impl std::task::Wake for Count {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }
    let (factory, lines) = observed();
    factory.informer(spec().namespace("web")).unwrap();
    let mut keeper = TestDriver::take(&factory);
    let (_, mut blocked) = factory.informer(spec()).unwrap().channel(HandlerOptions::named("blocked"));
    let mut other = TestDriver::take(&factory);
    let wakes = Arc::new(Count(AtomicU32::new(0)));
    let keepers_guard = keeper.drive.register_waker(std::task::Waker::noop().clone());
    let _guard = other.drive.register_waker(Arc::clone(&wakes).into());
    keeper.list(&[]);
    other.list(&["a"]);
    assert!(matches!(blocked.try_next(), Next::Delivery(_)));
    assert_ne!(other.process(IoEvent::Tick).1.unwrap().why, "wall clock");

    for step in 1..=4 {
        keeper.process_at(Time::ZERO + step * WALL_CLOCK_EVERY, IoEvent::Tick);
    }
    assert_eq!(lines.lock().len(), 1, "the handler of the sleeping driver is reported");
    assert_eq!(wakes.0.load(Ordering::SeqCst), 4, "the frozen wall clock has drifted at each step");

    drop(keepers_guard);
    assert_eq!(wakes.0.load(Ordering::SeqCst), 5);
    assert_eq!(other.process(IoEvent::Tick).1.unwrap().why, "wall clock");
}

//! Warnings about a handler that is blocked or falls behind.

use super::*;

fn observed() -> (FactoryCore, Arc<Mutex<Vec<String>>>) {
    let lines = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&lines);
    let options = FactoryOptions::observed(Arc::new(move |event| {
        if matches!(event, Observed::SlowHandler { .. } | Observed::ObjectHidden { .. }) && !event.is_failure() {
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
fn hidden_object_is_reported_once_for_each_handler() {
    let (factory, lines) = observed();
    let informer = factory.informer(spec()).unwrap();
    let (late, _deliveries) =
        informer.channel(HandlerOptions::named("late").with_overflow(Overflow::Coalesce { limit: 2 }));
    let _complete = informer.channel(HandlerOptions::named("complete").with_overflow(Overflow::Unbounded));
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    driver.update(6..=19);
    assert!(late.stats().merged > 0 && lines.lock().is_empty(), "merged updates hide no object");

    for (name, version) in [("b", 20), ("c", 22)] {
        driver.watch("ADDED", name, version, "");
        driver.watch("DELETED", name, version + 1, "");
    }
    assert_eq!(late.stats().hidden, 2);
    let [line] = &lines.lock().clone()[..] else { panic!("expected one warning") };
    assert!(line.starts_with("pods: handler late fell behind"), "{line}");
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

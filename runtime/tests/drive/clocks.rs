//! The wall clock, and the times in an informer's health.

use super::*;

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

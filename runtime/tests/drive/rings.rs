//! A handler's buffer: its removal, batches, overflow and backpressure.

use super::*;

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

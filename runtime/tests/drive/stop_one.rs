//! Stopping one informer while the others keep running.

use super::*;
use informer_runtime::informers::factory::Leased;

/// Passes an event to a driver, and returns the actions that it requests.
fn actions(drive: &mut dyn Drive, event: IoEvent<'_>) -> Vec<&'static str> {
    drive.handle(Time::ZERO, event);
    let mut actions = Vec::new();
    loop {
        match drive.poll(Time::ZERO) {
            IoAction::Wait(_) => return actions,
            IoAction::Send(_) => actions.push("send"),
            IoAction::Cancel(_) => actions.push("cancel"),
            IoAction::Pause(_) | IoAction::Resume(_) => actions.push("flow"),
        }
    }
}

fn other() -> InformerSpec<DynamicObject> {
    spec().namespace("other")
}

#[test]
fn stopping_one_informer_cancels_only_its_request_and_handlers() {
    let factory = factory();
    let one = factory.informer(spec()).unwrap();
    let two = factory.informer(other()).unwrap();
    let mut mine = one.channel(HandlerOptions::named("mine"));
    let mut its = two.channel(HandlerOptions::named("its"));
    let mut drives = factory.take_unstarted();
    drives.iter_mut().for_each(|drive| drop(actions(&mut **drive, IoEvent::Start)));
    one.request_stop();
    one.request_stop(); // a second time changes nothing
    let acted: Vec<_> = drives.iter_mut().map(|drive| actions(&mut **drive, IoEvent::Tick)).collect();
    assert_eq!(acted.concat(), ["cancel"]);
    assert!(one.is_stopped() && !two.is_stopped());
    assert!(matches!(mine.1.try_next(), Next::Closed) && matches!(its.1.try_next(), Next::Empty(_)));
    let lagging: Vec<_> = factory.lagging().into_iter().map(|one| one.subject).collect();
    assert_eq!(lagging, ["pods in namespace \"other\""], "nobody waits for what was stopped");
}

#[test]
fn b060_request_after_a_stop_creates_a_new_informer_with_any_options() {
    let factory = factory();
    let first = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    first.request_stop();
    let second = factory.informer(spec().strict()).unwrap();
    assert!(!second.has_synced() && second.lister().is_empty() && first.lister().len() == 1);
    driver.process(IoEvent::Tick);
    assert!(first.is_stopped() && !second.is_stopped());
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a", "b"]);
    assert_eq!((first.lister().len(), second.lister().len()), (1, 2));
    first.request_stop();
    driver.process(IoEvent::Tick);
    assert!(!second.is_stopped(), "the one that was stopped does not stop its successor");
}

#[test]
fn informer_stopped_before_its_start_never_runs() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (registration, mut deliveries) = informer.channel(HandlerOptions::default());
    informer.request_stop();
    assert!(factory.take_unstarted().is_empty() && factory.lagging().is_empty());
    assert!(informer.is_stopped() && matches!(deliveries.try_next(), Next::Closed));
    drop(deliveries);
    assert!(registration.is_finished());
    assert_eq!(informer.wait_group().count(), 0);
}

#[test]
fn informer_stopped_before_its_first_poll_sends_nothing() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    informer.request_stop();
    let (sent, deadline) = driver.process(IoEvent::Start);
    assert!(sent.is_empty() && deadline.is_none() && informer.is_stopped());
}

#[test]
fn leased_informer_stops_with_its_last_lease() {
    let factory = factory();
    let lease = || {
        let (handle, lease) = factory.lease(spec()).unwrap();
        Leased::new(handle, lease)
    };
    let first = lease();
    let second = lease();
    let third = first.clone();
    let watched = InformerHandle::clone(&first);
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    drop(first);
    drop(second);
    driver.process(IoEvent::Tick);
    assert!(!third.is_stopped());
    drop(third);
    driver.process(IoEvent::Tick);
    assert!(watched.is_stopped());
    let again = lease();
    assert!(again.lister().is_empty(), "it is a fresh one");
    drop(again);
    assert!(factory.take_unstarted().is_empty());
}

#[test]
fn plain_informer_stays_shared_after_a_filtered_one_has_left() {
    let factory = factory();
    let filtered = factory.lease(spec().filter(|_| true)).unwrap();
    let plain = factory.informer(spec()).unwrap();
    let mut drivers = Vec::new();
    for drive in factory.take_unstarted() {
        let mut driver = TestDriver { drive, last: None, paused: None, now: Time::ZERO };
        driver.list(&["a"]);
        drivers.push(driver);
    }
    drop(filtered);

    assert_eq!(factory.informer(spec()).unwrap().lister().len(), 1);
    assert!(factory.informer(spec().strict()).is_err(), "other options still conflict");
    assert!(factory.take_unstarted().is_empty());

    let next_filtered = factory.informer(spec().filter(|_| true)).unwrap();
    assert!(plain.has_synced() && !next_filtered.has_synced());
}

#[test]
fn last_lease_does_not_stop_an_informer_that_was_also_requested_without_one() {
    let factory = factory();
    let (handle, lease) = factory.lease(spec()).unwrap();
    let pinned = factory.informer(spec()).unwrap();
    drop((handle, lease.clone(), lease));
    assert!(!pinned.is_stopped());
    assert_eq!(factory.take_unstarted().len(), 1);
    // An explicit stop overrides the leases.
    let (handle, lease) = factory.lease(spec()).unwrap();
    let later = lease.clone();
    handle.request_stop();
    drop((lease, later));
    assert_eq!(factory.lagging().len(), 0);
}

#[test]
fn b129_calls_on_a_stopped_informer_return_at_once_and_its_cache_stays_readable() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    informer.request_stop();
    driver.process(IoEvent::Tick);
    drop(driver);
    let (registration, mut deliveries) = informer.channel(HandlerOptions::default());
    assert!(matches!(deliveries.try_next(), Next::Closed));
    drop(deliveries);
    assert!(registration.is_finished() && !registration.wait_synced(Duration::ZERO).unwrap());
    let by_name = informer.index("name", |object: &Obj<DynamicObject>| object.key().name().to_string());
    assert_eq!((by_name.get("a").len(), versions(&informer)), (1, vec!["web/a@5".to_string()]));
    informer.refresh();
    let error = informer.wait_at_least(&informer_core::Version::new("6"), Duration::ZERO).unwrap_err();
    assert!(matches!(error, Error::Behind(_)) && error.to_string().contains("it was stopped"), "{error}");
    assert_eq!(informer.own_writes().list().len(), 1);
}

#[test]
fn b134_informer_requested_after_the_start_is_reported_and_started_by_the_next() {
    let factory = factory();
    factory.informer(spec()).unwrap();
    let mut first = TestDriver::take(&factory);
    first.list(&["a"]);
    factory.wait_synced(Duration::ZERO).unwrap();
    factory.informer(other()).unwrap();
    let error = factory.wait_synced(Duration::ZERO).unwrap_err().to_string();
    assert_eq!(
        error,
        "an informer is not synced in time: pods in namespace \"other\": not started; call start() after requesting an \
         informer"
    );
    let mut second = TestDriver::take(&factory);
    let (sent, _) = second.process(IoEvent::Start);
    assert_eq!(sent[0].target(), "/api/v1/namespaces/other/pods?limit=500");
    assert!(factory.take_unstarted().is_empty(), "nothing is started twice");
}

#[test]
fn informer_with_a_dead_driver_is_reported_and_replaced_on_request() {
    let factory = factory();
    for synced in [false, true] {
        let (informer, lease) = factory.lease(spec()).unwrap();
        let mut driver = TestDriver::take(&factory);
        if synced {
            driver.list(&["a"]);
            factory.wait_synced(Duration::ZERO).unwrap();
        }
        drop(driver); // as a panic would
        assert!(informer.is_stopped() && informer.has_synced() == synced);
        let [dead] = &factory.lagging()[..] else { panic!("one is dead") };
        assert!(dead.dead && dead.to_string().starts_with("pods: its driver panicked"), "{dead}");
        let error = factory.wait_synced(std::time::Duration::from_secs(60)).unwrap_err().to_string();
        assert!(error.contains("request the informer again"), "{error}");

        // Other options are accepted, because the dead informer cannot conflict with them.
        let fresh = factory.informer(spec().strict()).unwrap();
        assert!(!fresh.is_stopped() && !fresh.has_synced());
        drop(lease);
        let mut driver = TestDriver::take(&factory);
        driver.list(&["a", "b"]);
        factory.wait_synced(Duration::ZERO).unwrap();
        assert_eq!((versions(&fresh).len(), versions(&informer).len()), (2, usize::from(synced)));
        fresh.request_stop();
        driver.process(IoEvent::Tick);
        assert!(fresh.is_stopped() && factory.lagging().is_empty());
    }
}

#[test]
fn stopping_the_unsynced_informer_completes_wait_synced() {
    let factory = factory();
    let _good = factory.informer(spec()).unwrap();
    let bad = factory.informer(other()).unwrap();
    let mut drives = factory.take_unstarted();
    let mut started: Vec<TestDriver> =
        drives.drain(..).map(|drive| TestDriver { drive, last: None, paused: None, now: Time::ZERO }).collect();
    started[0].list(&["a"]);
    started[1].process(IoEvent::Start);
    std::thread::scope(|scope| {
        let waiter = scope.spawn(|| factory.wait_synced(std::time::Duration::from_secs(60)));
        bad.request_stop();
        waiter.join().unwrap().unwrap();
    });
}

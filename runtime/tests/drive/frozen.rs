//! Caches that are no longer updated, because their owner was dropped or their driver is not run.

use super::unknown::look_up;
use super::*;
use informer_core::Version;
use informer_runtime::base::clock::AsyncRuntime;
use informer_runtime::informers::informer::manual::FedSpec;
use std::cell::Cell;

thread_local!(static NOW: Cell<Instant> = Cell::new(Instant::now()));

/// A factory whose clock moves only with [`advance`].
fn factory() -> FactoryCore {
    let mut options = FactoryOptions::default();
    options.async_runtime = Some(AsyncRuntime { is_here: || false, now: || NOW.get() });
    factory_with(options)
}

fn advance(seconds: u64) {
    NOW.set(NOW.get() + Duration::from_secs(seconds));
}

/// What an adapter does when the last clone of its factory is dropped.
fn drop_factory(factory: FactoryCore) {
    factory.report_drop();
    factory.request_stop();
}

#[test]
fn read_panics_a_minute_after_the_factory_was_dropped() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let lister = informer.lister();
    let index = informer.label_index("l");
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    advance(60);
    drop_factory(factory);

    advance(60);
    assert_eq!(["web/a", "web/b"].map(|key| look_up(&lister, key)), ["present", "its factory was dropped"]);
    advance(1);
    let panics = [
        panic_of(|| lister.get(&key("a"))),
        panic_of(|| lister.lookup(&key("a"))),
        panic_of(|| lister.list()),
        panic_of(|| index.count("")),
        panic_of(|| informer.read(|store| store.len())),
    ];
    let expected = "the cache of pods is no longer updated: its factory was dropped; keep the factory";
    assert!(panics.iter().all(|panic| panic.starts_with(expected)), "{panics:?}");

    // Neither a log line nor a driver that has not seen the stop panics.
    assert_eq!(format!("{lister:?}"), "lister of 1 objects");
    driver.watch("ADDED", "b", 6, "");
}

#[test]
fn read_panics_a_minute_after_the_last_lease_was_dropped() {
    let factory = factory();
    let (informer, lease) = factory.lease(spec()).unwrap();
    TestDriver::take(&factory).list(&["a"]);
    let second = lease.clone();
    drop(lease);
    advance(61);
    assert_eq!(informer.lister().len(), 1);
    drop(second);
    advance(61);
    assert!(panic_of(|| informer.lister().len()).contains("its last Leased handle was dropped"));
}

#[test]
fn dropped_factory_fails_neither_a_save_nor_a_read_of_an_informer_that_was_never_started() {
    let factory = factory();
    let started = factory.informer(spec().schema("pods")).unwrap();
    TestDriver::take(&factory).list(&["a"]);
    let unstarted = factory.informer(spec().namespace("web")).unwrap();
    drop_factory(factory);
    advance(3_600);
    assert_eq!(started.saved().unwrap().objects().len(), 1);
    assert_eq!(look_up(&unstarted.lister(), "web/a"), "its factory was dropped");
}

#[test]
fn cache_stays_readable_if_it_was_stopped_before_the_drop_or_is_fed() {
    let stops: [fn(&FactoryCore, &InformerHandle<DynamicObject>); 2] =
        [|factory, _| factory.request_stop(), |_, informer| informer.request_stop()];
    for stop in stops {
        let factory = factory();
        let (informer, lease) = factory.lease(spec()).unwrap();
        let mut driver = TestDriver::take(&factory);
        driver.list(&["a"]);
        stop(&factory, &informer);
        drop(lease);
        drop_factory(factory);
        advance(3_600);
        assert_eq!(["web/a", "web/b"].map(|key| look_up(&informer.lister(), key)), ["present", "gone"]);
    }

    let factory = factory();
    let (informer, feeder) = factory.fed(FedSpec::<u8>::of(pods())).unwrap();
    feeder.list([], Version::new("1")).unwrap();
    drop_factory(factory);
    advance(3_600);
    assert_eq!(look_up(&informer.lister(), "web/a"), "gone");
}

/// Synced informers whose drivers are registered as an adapter does it. The first one has the factory's timer.
fn synced<const N: usize>(
    factory: &FactoryCore,
) -> [(InformerHandle<DynamicObject>, TestDriver, impl Sized + use<N>); N] {
    std::array::from_fn(|number| {
        let informer = factory.informer(spec().namespace("web").labels(&format!("l!={number}").parse().unwrap()));
        let mut driver = TestDriver::take(factory);
        let guard = driver.drive.register_waker(std::task::Waker::noop().clone());
        driver.list(&["a"]);
        (informer.unwrap(), driver, guard)
    })
}

#[test]
fn informers_are_unhealthy_while_their_drivers_are_not_run() {
    let factory = factory();
    let [(_, mut timekeeper, _first), (idle, _driver, _second)] = synced(&factory);
    let (_, feeder) = factory.fed(FedSpec::<u8>::of(pods())).unwrap();
    feeder.list([], Version::new("1")).unwrap();
    let healthy = || factory.health().informers.iter().filter(|informer| informer.is_healthy()).count();

    // Each timer is 4 s late, and the second driver never runs.
    for _ in 0..10 {
        advance(14);
        assert_eq!((healthy(), idle.degraded_since()), (3, None));
        timekeeper.process_at(factory.clock().now(), IoEvent::Tick);
    }

    let last_run = NOW.get();
    advance(16);
    assert_eq!((healthy(), idle.degraded_since()), (1, Some(last_run)), "a fed informer needs no runtime");
    assert!(factory.health().to_string().contains("is blocked or not driven"), "{}", factory.health());

    timekeeper.process_at(factory.clock().now(), IoEvent::Tick);
    assert_eq!((healthy(), idle.degraded_since()), (3, None));
}

#[test]
fn long_step_of_one_driver_does_not_make_the_others_unhealthy() {
    let factory = factory();
    let [(_, mut timekeeper, _first), (idle, _driver, _second)] = synced(&factory);
    timekeeper.drive.handle(factory.clock().now(), IoEvent::Tick);
    advance(60);
    assert_eq!(idle.degraded_since(), None);
}

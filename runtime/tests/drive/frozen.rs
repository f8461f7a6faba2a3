//! Caches that are no longer updated, because their owner was dropped or their driver is not run.

use super::unknown::look_up;
use super::*;
use informer_core::Version;
use informer_runtime::clock::AsyncRuntime;
use informer_runtime::informer::manual::FedSpec;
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
fn read_panics_ten_seconds_after_the_factory_was_dropped() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let lister = informer.lister();
    let index = informer.label_index("l");
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    advance(60);
    drop_factory(factory);

    advance(10);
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
fn read_panics_ten_seconds_after_the_last_lease_was_dropped() {
    let factory = factory();
    let (informer, lease) = factory.lease(spec()).unwrap();
    TestDriver::take(&factory).list(&["a"]);
    let second = lease.clone();
    drop(lease);
    advance(11);
    assert_eq!(informer.lister().len(), 1);
    drop(second);
    advance(11);
    assert!(panic_of(|| informer.lister().len()).contains("its last Leased handle was dropped"));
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

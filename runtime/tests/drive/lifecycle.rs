//! The stop and the death of an informer, and the wait for its sync.

use super::*;

#[test]
fn stop_before_start_closes_existing_and_later_handlers() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (before, mut handler) = informer.handler(HandlerOptions::default(), |_: &Notification<_>| {});
    assert!(matches!(handler.step(), Step::Empty(_)));
    factory.request_stop();
    factory.request_stop();
    assert_eq!(handler.step(), Step::Closed);
    drop(handler);
    assert!(before.is_finished() && !before.was_removed());
    assert!(factory.take_unstarted().is_empty());
    let (after, mut deliveries) = informer.channel(HandlerOptions::default());
    assert!(matches!(deliveries.try_next(), Next::Closed) && !after.is_finished());
    informer.refresh();
    after.remove();
    drop(deliveries);
    assert!(after.is_finished());
    assert!(matches!(factory.informer(spec()), Err(Error::Stopped)));
    assert!(matches!(factory.wait_synced(Duration::ZERO), Err(Error::Stopped)));
}

#[test]
fn dropped_driver_closes_handlers_and_fails_the_sync_wait() {
    let factory = factory();
    let informer = factory.informer(spec()).unwrap();
    let (registration, mut deliveries) = informer.channel(HandlerOptions::default());
    let driver = TestDriver::take(&factory);
    assert!(matches!(factory.check_synced(), Ok(Some(_))));
    drop(driver);
    assert!(deliveries.next_blocking().is_none());
    drop(deliveries);
    assert!(registration.is_finished());
    assert!(matches!(factory.check_synced(), Err(Error::NotSynced(_))), "waiting cannot help");
}

#[test]
fn observer_panic_is_ignored() {
    let observer = Arc::new(|_: &Observed<'_>| panic!("deliberate test panic"));
    let factory = factory_with(FactoryOptions::observed(observer));
    let informer = factory.informer(spec()).unwrap();
    let (registration, mut handler) =
        informer.handler(HandlerOptions::default(), |_: &Notification<_>| panic!("me too"));
    let mut driver = TestDriver::take(&factory);
    driver.list(&["a"]);
    while handler.step() == Step::Delivered {}
    assert_eq!((registration.has_synced(), registration.panics(), informer.phase()), (true, 1, Phase::Watching));
}

#[test]
fn wait_synced_succeeds_once_synced_even_with_zero_timeout_after_a_stop() {
    let factory = factory();
    let over = Duration::ZERO;
    factory.wait_synced(over).unwrap();
    let informer = factory.informer(spec()).unwrap();
    let (registration, mut handler) = informer.handler(HandlerOptions::default(), |_: &Notification<_>| {});
    let mut driver = TestDriver::take(&factory);
    assert!(matches!(factory.wait_synced(over), Err(Error::NotSynced(_))));
    assert!(!registration.wait_synced(over).unwrap());
    driver.list(&["a"]);
    while handler.step() == Step::Delivered {}
    let succeed = || factory.wait_synced(over).is_ok() && registration.wait_synced(over).unwrap();
    assert!(succeed());
    factory.request_stop();
    drop(driver);
    assert!(informer.is_stopped() && succeed());
}

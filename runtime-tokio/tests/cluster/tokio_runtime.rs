//! Behaviour inside, outside and after a tokio runtime, and in one that lacks a driver.

use crate::support::*;
use informer_tokio::{
    Client, Config, DynamicObject, Factory, FactoryOptions, Failure, FedSpec, Notice, Observed, Resource, Version,
};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::unbounded_channel;

#[test]
fn a_runtime_that_goes_away_takes_everything_along() {
    let served = serve();
    let factory = factory(&served);
    let maps = factory.informer::<ConfigMap>();
    let registration = maps.handle(|_| {});
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        factory.start();
        factory.synced(LONG).await.unwrap();
    });
    drop(runtime);
    assert_eq!(factory.tasks(), 0);
    assert!(registration.is_finished());
    // What comes later ends at once.
    assert!(maps.handle(|_| {}).is_finished());
}

/// The runtime drops at once what it is given then, and with it the last factory, which stops what gave it.
#[test]
fn a_handler_that_holds_the_last_factory_may_come_after_the_runtime_has_gone() {
    let factory = Factory::offline();
    let (informer, _feeder) = factory.fed(FedSpec::<ConfigMap>::new()).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async { factory.start() });
    drop(runtime);
    let (done, returned) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let registration = informer.handle(move |_| _ = factory.is_stopping());
        done.send(registration.is_finished()).unwrap();
    });
    assert!(returned.recv_timeout(LONG).expect("it returns"));
}

#[test]
fn what_was_asked_for_outside_a_runtime_runs_after_the_start_inside_one() {
    let served = serve();
    put(&served, "web/a", "1");
    let factory = factory(&served);
    let maps = factory.informer::<ConfigMap>();
    let log = Log::default();
    let registration = maps.handle(log.handler());
    assert_eq!(factory.tasks(), 0);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        factory.start();
        assert!(registration.synced().await);
    });
    assert_eq!(log.lines(), ["*web/a=1"]);
    drop((factory, maps));
    drop(runtime);
    assert!(registration.is_finished());
}

#[test]
#[should_panic(expected = "Factory::start was called outside a tokio runtime")]
fn a_start_outside_a_runtime_says_so() {
    factory(&serve()).start();
}

#[test]
fn a_request_whose_task_panics_has_failed_with_the_text_of_the_panic_and_is_retried() {
    // One cannot open a socket in it, and tokio says so with a panic.
    let without_io = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    without_io.block_on(async {
        let (tell, mut told) = unbounded_channel::<Failure>();
        let observer = Arc::new(move |observed: &Observed<'_>| {
            if let Observed::Notice { notice: Notice::Failure(failure), .. } = observed {
                let _ = tell.send(failure.clone());
            }
        });
        let client = Client::connect(Config::from_url("http://127.0.0.1:1").unwrap()).unwrap();
        let factory = Factory::with_options(client, FactoryOptions::observed(observer));
        let pods = factory.informer_of::<DynamicObject>(Resource::namespaced("", "v1", "pods", "Pod"));
        factory.start();
        // The first is of the streaming list, the others are of the paged one.
        for repeats in [0, 0, 1] {
            let failure = told.recv().await.expect("an informer that goes on");
            assert!(failure.message.contains("panicked: ") && failure.message.contains("IO"), "{failure}");
            assert!(failure.repeats == repeats && failure.retry_in.is_some(), "{failure}");
        }
        assert!(pods.last_failure().is_some());
        factory.stop(Duration::from_secs(60)).await.unwrap();
    });
}

#[test]
fn a_runtime_without_timers_is_refused_at_the_start_with_the_way_out_and_another_one_will_do() {
    let factory = Factory::offline();
    let (pods, feeder) = factory.fed(FedSpec::<DynamicObject>::of("pods".parse().unwrap())).unwrap();
    let without_timers = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    let refused = without_timers.block_on(async { catch_unwind(AssertUnwindSafe(|| factory.start())) });
    let panic = refused.expect_err("its driver could not wait for a deadline");
    let text =
        panic.downcast_ref::<&str>().map(ToString::to_string).or(panic.downcast_ref::<String>().cloned()).unwrap();
    assert!(text.contains("enable_time"), "{text}");
    assert_eq!(factory.tasks(), 0);

    let with_timers = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    with_timers.block_on(async {
        factory.start();
        assert_ne!(factory.tasks(), 0);
        feeder.list([], Version::new("1")).unwrap();
        factory.synced(Duration::from_secs(60)).await.unwrap();
        factory.stop(Duration::from_secs(60)).await.unwrap();
    });
    assert!(pods.lister().is_empty());
}

#[tokio::test]
async fn a_blocking_wait_in_a_task_is_an_error_that_says_so() {
    let client = Client::connect(Config::from_url("http://127.0.0.1:1").unwrap()).unwrap();
    let factory = Factory::new(client);
    let pods = factory.informer_of::<DynamicObject>(Resource::namespaced("", "v1", "pods", "Pod"));
    let registration = pods.handle(|_| {});
    let error = registration.wait_synced(Duration::from_secs(3600)).unwrap_err();
    assert_eq!(
        error.to_string(),
        "wait_synced() was called inside an asynchronous runtime, where synced() can be awaited, and would wait for \
         itself: call it from elsewhere"
    );
    assert!(registration.wait_finished().is_err());
    // A thread of one's own may wait.
    let waited = std::thread::spawn(move || registration.wait_synced(Duration::ZERO)).join().unwrap();
    assert!(!waited.unwrap());
    factory.stop(Duration::from_secs(2)).await.unwrap();
}

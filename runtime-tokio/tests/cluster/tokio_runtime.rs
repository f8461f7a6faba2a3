//! Behaviour inside, outside and after a tokio runtime, and in one that lacks a driver.

use crate::support::*;
use informer_tokio::monitoring::{Failure, Notice, Observed};
use informer_tokio::objects::Version;
use informer_tokio::sources::FedSpec;
use informer_tokio::{Client, Config, DynamicObject, Factory, FactoryOptions, Resource};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::unbounded_channel;

#[test]
fn dropping_the_runtime_ends_all_tasks_and_handlers() {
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
    test_support::eventually("the handler has ended", || registration.is_finished());
    // A handler that is added later ends at once.
    assert!(maps.handle(|_| {}).is_finished());
}

/// A runtime that has shut down drops a new task inside `spawn`. Here that drops the last factory, which then stops the
/// informer that is in the middle of adding the handler.
#[test]
fn handler_that_owns_the_last_factory_can_be_added_after_the_runtime_is_dropped() {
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
    assert!(returned.recv_timeout(LONG).expect("no deadlock"));
}

#[test]
fn handler_added_outside_a_runtime_runs_after_a_start_inside_one() {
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
    test_support::eventually("the handler has ended", || registration.is_finished());
}

#[test]
#[should_panic(expected = "Factory::start was called outside a tokio runtime")]
fn start_outside_a_runtime_panics() {
    factory(&serve()).start();
}

#[test]
fn panic_in_a_request_task_is_a_failure_with_its_text_and_is_retried() {
    // Opening a socket in this runtime makes tokio panic.
    let without_io = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    without_io.block_on(async {
        let (sender, mut failures) = unbounded_channel::<Failure>();
        let observer = Arc::new(move |observed: &Observed<'_>| {
            if let Observed::Notice { notice: Notice::Failure(failure), .. } = observed {
                let _ = sender.send(failure.clone());
            }
        });
        let client = Client::connect(Config::from_url("http://127.0.0.1:1").unwrap()).unwrap();
        let factory = Factory::with_options(client, FactoryOptions::observed(observer));
        let pods = factory.informer_of::<DynamicObject>(Resource::namespaced("", "v1", "pods", "Pod"));
        factory.start();
        // The first failure is of the streaming list, and the others are of the paged list.
        for repeats in [0, 0, 1] {
            let failure = failures.recv().await.expect("the informer retries");
            assert!(failure.message.contains("panicked: ") && failure.message.contains("IO"), "{failure}");
            assert!(failure.repeats == repeats && failure.retry_in.is_some(), "{failure}");
        }
        assert!(pods.last_failure().is_some());
        factory.stop(Duration::from_secs(60)).await.unwrap();
    });
}

#[test]
fn start_without_timers_panics_with_a_hint_and_can_be_repeated_on_another_runtime() {
    let factory = Factory::offline();
    let (pods, feeder) = factory.fed(FedSpec::<DynamicObject>::of("pods".parse().unwrap())).unwrap();
    let without_timers = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    let refused = without_timers.block_on(async { catch_unwind(AssertUnwindSafe(|| factory.start())) });
    let panic = refused.expect_err("the driver needs timers");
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
async fn blocking_handler_wait_is_refused_inside_a_task() {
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
    assert!(registration.wait_finished().unwrap_err().to_string().contains("where finished() can be awaited"));
    // A thread outside the runtime may block.
    let waited = std::thread::spawn(move || registration.wait_synced(Duration::ZERO)).join().unwrap();
    assert!(!waited.unwrap());
    factory.stop(Duration::from_secs(2)).await.unwrap();
}

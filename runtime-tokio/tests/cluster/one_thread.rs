//! On one thread, as under a CPU limit, a loop with slow steps lets other tasks run. The clock is paused, and each step moves it.

use crate::shared::support::warnings_with;
use informer_tokio::handlers::{HandlerOptions, Overflow};
use informer_tokio::objects::Version;
use informer_tokio::prelude::*;
use informer_tokio::sources::{Change, FedSpec, Feeder};
use serde_json::json;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::task::{self, Poll, Waker};

const STEPS: usize = 200;

/// Lets time pass without yielding.
fn block(milliseconds: u64) {
    let advance = pin!(tokio::time::advance(Duration::from_millis(milliseconds)));
    _ = advance.poll(&mut task::Context::from_waker(Waker::noop()));
}

#[derive(Clone, Default)]
struct Steps(Arc<AtomicUsize>);

impl Steps {
    fn take(&self, milliseconds: u64) {
        block(milliseconds);
        self.0.fetch_add(1, SeqCst);
    }

    /// Runs another task until all steps are taken. Returns the most steps between two of its turns.
    async fn most_in_a_row(&self) -> usize {
        let mut seen = 0;
        let mut most = 0;
        while seen < STEPS {
            tokio::task::yield_now().await;
            let taken = self.0.load(SeqCst);
            most = most.max(taken - seen);
            seen = taken;
        }
        most
    }
}

fn resource() -> Resource {
    Resource::namespaced("example.com", "v1", "apps", "App")
}

fn app(number: usize) -> Obj<DynamicObject> {
    let metadata = json!({"namespace": "web", "name": number.to_string(), "uid": "u", "resourceVersion": "1"});
    let json = json!({"metadata": metadata}).to_string();
    Obj::of(DynamicObject::decode(json.as_bytes(), &resource()).unwrap()).unwrap()
}

pub(crate) fn apps(factory: &Factory, count: usize) -> (Informer<DynamicObject>, Feeder<DynamicObject>) {
    let (informer, feeder) = factory.fed(FedSpec::of(resource())).unwrap();
    feeder.list((0..count).map(app), Version::new("1")).unwrap();
    (informer, feeder)
}

#[tokio::test(start_paused = true)]
async fn worker_yields_after_10_ms_or_64_reconciles() {
    for (milliseconds, expected) in [(100, 1), (3, 4), (0, 64)] {
        let factory = Factory::offline();
        let (apps, _feeder) = apps(&factory, STEPS);
        let steps = Steps::default();
        let counter = steps.clone();
        Controller::new(apps).workers(1).start(move |_, _| {
            counter.take(milliseconds);
            async { Ok(Outcome::done()) }
        });
        factory.start();
        assert_eq!(steps.most_in_a_row().await, expected, "{milliseconds} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn async_handler_yields_after_64_deliveries_or_when_it_asks() {
    for (asks, expected) in [(false, 64), (true, 1)] {
        let factory = Factory::offline();
        let (apps, _feeder) = apps(&factory, STEPS);
        let steps = Steps::default();
        let counter = steps.clone();
        apps.handle_async(move |_| {
            let counter = counter.clone();
            async move {
                counter.take(250);
                if asks {
                    tokio::task::yield_now().await;
                }
            }
        });
        factory.start();
        assert_eq!(steps.most_in_a_row().await, expected, "asks: {asks}");
    }
}

/// The handler needs two thirds of the thread.
#[tokio::test(start_paused = true)]
async fn slow_async_handler_keeps_up_beside_busy_workers() {
    const EVENTS: usize = 1000;
    const MILLISECONDS_PER_EVENT: usize = 30;

    let factory = Factory::offline();
    let (busy, _busy_feeder) = apps(&factory, STEPS);
    // A controller whose reconciles never wait uses only four workers, whatever its limit is.
    for _ in 0..12 {
        Controller::new(busy.clone()).start(|_, _| {
            block(10);
            async { Ok(Outcome::requeue_after(Duration::from_millis(1))) }
        });
    }
    let other_factory = Factory::offline();
    let (watched, feeder) = apps(&other_factory, 0);
    let handled = Steps::default();
    let counter = handled.clone();
    let options = HandlerOptions::named("audit").with_overflow(Overflow::Disconnect { limit: 200 });
    let handler = watched.handle_async_with(options, move |_| {
        counter.take(20);
        async {}
    });
    factory.start();
    other_factory.start();

    let began = tokio::time::Instant::now();
    let mut fed = 0;
    while handled.0.load(SeqCst) < EVENTS {
        assert!(!handler.is_closed(), "disconnected after {fed} events");
        let due = EVENTS.min(began.elapsed().as_millis() as usize / MILLISECONDS_PER_EVENT);
        feeder.apply_all((fed..due).map(|number| Change::Applied(app(number)))).unwrap();
        fed = due;
        block(1);
        tokio::task::yield_now().await;
    }
}

#[tokio::test(start_paused = true)]
async fn stream_of_keys_yields_after_10_ms() {
    struct SlowKeys(Steps);

    impl futures_core::Stream for SlowKeys {
        type Item = Key;

        fn poll_next(self: Pin<&mut Self>, _: &mut task::Context<'_>) -> Poll<Option<Key>> {
            self.0.take(3);
            Poll::Ready(Some(Key::new("web", "0")))
        }
    }

    let factory = Factory::offline();
    let (apps, _feeder) = apps(&factory, 0);
    let steps = Steps::default();
    Controller::new(apps).start(|_, _| async { Ok(Outcome::done()) }).enqueue_from(SlowKeys(steps.clone()));
    factory.start();
    assert_eq!(steps.most_in_a_row().await, 4);
}

#[tokio::test(start_paused = true)]
async fn source_on_a_task_yields_after_one_slow_claim() {
    /// Passes for a built-in predicate, so that its source runs on a task.
    struct Slow(Steps);

    impl informer_core::controller::Predicate<DynamicObject> for Slow {
        fn passes(&self, _: &informer_tokio::Notification<DynamicObject>) -> bool {
            self.0.take(100);
            true
        }

        fn only_filters_updates(&self) -> bool {
            true
        }
    }

    let factory = Factory::offline();
    let (apps, _feeder) = apps(&factory, STEPS);
    let steps = Steps::default();
    Controller::new(apps).when(Slow(steps.clone())).start(|_, _| async { Ok(Outcome::done()) });
    factory.start();
    assert!(steps.most_in_a_row().await <= 8);
}

#[tokio::test(start_paused = true)]
async fn long_poll_is_logged_once_and_a_long_wait_is_not() {
    let warnings = || warnings_with("controller blocker");
    assert!(warnings().is_empty());
    let observer = Arc::new(AtomicUsize::new(0));
    let failures = observer.clone();
    let factory = Factory::offline_with(FactoryOptions::observed(Arc::new(move |event| {
        failures.fetch_add(event.is_failure().into(), SeqCst);
    })));
    let (apps, _feeder) = apps(&factory, 4);
    let reconciler =
        Controller::new(apps).named("blocker").field_manager("test").workers(1).reconcile(async |app, _| {
            block(900);
            tokio::time::sleep(Duration::from_secs(5)).await;
            block(if app.key().name() < "2" { 900 } else { 12_000 });
            Ok(End::complete())
        });
    let running = reconciler.without_status().start();
    factory.start();
    tokio::time::sleep(Duration::from_secs(100)).await;

    assert_eq!(running.counts().done, 4);
    assert_eq!(observer.load(SeqCst), 0);
    let [warning] = &warnings()[..] else { panic!("{:?}", warnings()) };
    for part in ["web/2", "12.0s", "blocks", "lacks CPU", "spawn_blocking"] {
        assert!(warning.contains(part), "{warning}");
    }
}

//! Runs the shared controller tests on tasks.

use crate::support::{ConfigMap, LONG, Log, eventually, factory, put, serve};
use informer_tokio as adapter;
use std::pin::Pin;
use std::task::{Context, Poll};

macro_rules! reconcile {
    ($body:expr) => {
        async move { $body }
    };
}

macro_rules! wait {
    ($call:expr) => {
        $call.await
    };
}

macro_rules! background {
    ($body:expr) => {{
        let runtime = tokio::runtime::Handle::current();
        std::thread::spawn(move || runtime.block_on(async move { $body }))
    }};
}

#[path = "../../../runtime/tests/adapters/reconciles.rs"]
mod shared;

fn on_runtime(test: impl FnOnce()) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    test();
}

async fn ignore_stop(_: std::sync::mpsc::Receiver<()>) {
    std::future::pending().await
}

/// A stream with one key that never ends.
fn key_source(key: adapter::Key) -> (impl futures_core::Stream<Item = adapter::Key>, impl Sized) {
    struct One(Option<adapter::Key>);
    impl futures_core::Stream for One {
        type Item = adapter::Key;

        fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
            self.0.take().map_or(Poll::Pending, |key| Poll::Ready(Some(key)))
        }
    }
    (One(Some(key)), ())
}

#[tokio::test]
async fn abort_drops_a_pending_reconcile() {
    let (served, polled) = (serve(), Log::default());
    put(&served, "ns/a", "1");
    let (factory, log) = (factory(&served), polled.clone());
    let running = adapter::Controller::new(factory.informer::<ConfigMap>()).start(move |_, _| {
        let log = log.clone();
        async move {
            log.add("polled");
            std::future::pending().await
        }
    });
    factory.start();
    eventually("the reconcile", || polled.len() == 1).await;
    running.abort();
    running.wait(LONG).await.unwrap();
    assert_eq!(running.counts().failures, 1);
}

#[tokio::test]
async fn dropping_run_stops_the_tasks_in_order_and_cancels_one_that_ignores_it() {
    use adapter::prelude::*;

    let (served, log) = (serve(), Log::default());
    let options = ManagerOptions::new().handle_signals(false).shutdown_timeout(Duration::ZERO);
    let manager = Manager::new(crate::support::client(&served), options).unwrap();
    for (name, when) in [("leader", RunWhen::Leader), ("after", RunWhen::AfterSync), ("before", RunWhen::BeforeSync)] {
        shared::tasks::add_logging_task(&manager, name, when, &log);
    }
    let (alive, is_alive) = tokio::sync::oneshot::channel::<()>();
    manager.add_task("deaf", RunWhen::AfterSync, |_| async move {
        let _alive = alive;
        std::future::pending().await
    });
    let run = tokio::spawn(manager.run());
    assert_eq!(log.until(3).await, ["before started", "after started", "leader started"]);
    run.abort();
    assert_eq!(log.until(8).await[3..], shared::tasks::STOPS);
    is_alive.await.unwrap_err();
}

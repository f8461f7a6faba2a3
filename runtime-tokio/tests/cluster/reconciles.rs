//! Cancellation of async reconciles and manager tasks.

use crate::shared::reconciles::tasks;
use crate::support::{ConfigMap, LONG, Log, eventually, factory, put, serve};
use informer_tokio as adapter;

#[tokio::test]
async fn abort_drops_a_pending_reconcile() {
    let served = serve();
    let polled = Log::default();
    put(&served, "ns/a", "1");
    let factory = factory(&served);
    let log = polled.clone();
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

    let served = serve();
    let log = Log::default();
    let options = ManagerOptions::new().handle_signals(false).shutdown_timeout(Duration::ZERO);
    let manager = Manager::new(crate::support::client(&served), options).unwrap();
    for (name, when) in [("leader", RunWhen::Leader), ("after", RunWhen::AfterSync), ("before", RunWhen::BeforeSync)] {
        tasks::add_logging_task(&manager, name, when, &log);
    }
    let (alive, is_alive) = tokio::sync::oneshot::channel::<()>();
    manager.add_task("deaf", RunWhen::AfterSync, |_| async move {
        let _alive = alive;
        std::future::pending().await
    });
    let run = tokio::spawn(manager.run());
    assert_eq!(log.until(3).await, ["before started", "after started", "leader started"]);
    run.abort();
    assert_eq!(log.until(8).await[3..], tasks::STOPS);
    is_alive.await.unwrap_err();
}

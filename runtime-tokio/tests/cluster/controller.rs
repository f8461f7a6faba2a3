//! Async controllers: finalizers, retries, deadlines and stops.

use crate::shared::controller::put_widget;
use crate::support::*;
use informer_core::queue::Limiter;
use informer_tokio::monitoring::Observed;
use informer_tokio::triggers::{generation_changed, mapped};
use informer_tokio::{
    Controller, DeleteOptions, Factory, FactoryOptions, Key, LabelSelector, Notification, Object, Outcome,
    ReconcileError,
};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The controller adds a finalizer, cleans up and removes it. Only then is the object deleted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn finalizer_delays_the_deletion_until_the_controller_has_cleaned_up() {
    const FINALIZER: &str = "example.com/clean-up";
    let served = serve();
    put_widget(&served, "a");
    let client = client(&served);
    let factory = Factory::new(client.clone());
    let widgets = factory.informer::<Widget>();
    let reports = Log::default();
    let log = reports.clone();
    let _registration = widgets.handle(move |event| {
        let marked = |widget: &Widget| widget.metadata.deletion_timestamp.is_some();
        if let Notification::Deleted { object, final_state_known, .. } = event {
            log.add(format!("deleted, marked {}, known {final_state_known}", marked(object)));
        } else if marked(event.object()) {
            log.add("marked");
        }
    });
    // Setting the deletion timestamp increments the generation, so this predicate passes it.
    let running = Controller::new(widgets).when(generation_changed()).start(move |key, cx| {
        let client = client.clone();
        async move {
            let Some(widget) = cx.get(&key) else { return Ok(Outcome::done()) };
            let own = client.api::<Widget>();
            let maps = client.api::<ConfigMap>();
            if widget.metadata.deletion_timestamp.is_some() {
                match maps.delete(&key, DeleteOptions::default()).await {
                    Ok(deletion) => assert!(deletion.is_gone()),
                    Err(error) if error.is_not_found() => {}
                    Err(error) => return Err(error.into()),
                }
                own.merge_patch(&key, &json!({"metadata": {"finalizers": null}})).await?;
                return Ok(Outcome::done());
            }
            // Add the finalizer first, because a child that is created before it might never be cleaned up.
            own.merge_patch(&key, &json!({"metadata": {"finalizers": [FINALIZER]}})).await?;
            match maps.create(key.namespace(), &ConfigMap::new(key.name(), "1")).await {
                Err(error) if error.is_conflict() => {}
                result => drop(result?),
            }
            Ok(Outcome::done())
        }
    });
    factory.start();
    let key = Key::new("web", "a");
    let has = |resource| served.with(|server, _| server.get(&resource, &key).is_some());
    eventually("there is a child", || has(ConfigMap::resource())).await;

    let deletion = factory.client().api::<Widget>().delete(&key, DeleteOptions::default()).await.unwrap();
    assert!(!deletion.is_gone(), "{deletion:?}");
    assert!(deletion.object().unwrap().metadata.deletion_timestamp.is_some());
    eventually("the widget is gone", || !has(Widget::resource())).await;
    assert!(!has(ConfigMap::resource()), "the child is deleted before its parent");
    assert_eq!(reports.until(2).await, ["marked", "deleted, marked true, known true"]);
    eventually("the controller is idle", || running.is_idle()).await;
    assert_eq!(running.counts().panics, 0);
    factory.stop(STOP).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reconcile_errors_and_panics_are_retried_and_reported() {
    let served = serve();
    put_widget(&served, "a");
    let reports = Log::default();
    let log = reports.clone();
    let observer = move |observed: &Observed<'_>| {
        if let Observed::Reconcile(finished) = observed {
            log.add(finished.to_string());
        }
    };
    let factory = Factory::with_options(client(&served), FactoryOptions::observed(Arc::new(observer)));
    let calls = AtomicUsize::new(0);
    let running = Controller::new(factory.informer::<Widget>()).start(move |_, cx| {
        let call = calls.fetch_add(1, Ordering::SeqCst);
        assert!(call != 1, "panic before the future");
        async move {
            match call {
                0 => Err(ReconcileError::retry("not yet")),
                2 => panic!("panic inside the future"),
                _ => {
                    assert_eq!(cx.attempt(), 4);
                    Ok(Outcome::done())
                }
            }
        }
    });
    factory.start();
    let reports = reports.until(4).await;
    for (line, part) in reports.iter().zip(["not yet", "panic before the future", "panic inside the future", "done"]) {
        assert!(line.starts_with("web/a: attempt ") && line.contains(part), "{reports:?}");
    }
    let counts = running.counts();
    assert_eq!((counts.reconciles, counts.panics, counts.done), (4, 2, 1));
    factory.stop(STOP).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_never_reconcile_the_same_key_concurrently() {
    let served = serve();
    for name in ["a", "b", "c"] {
        put_widget(&served, name);
    }
    let factory = factory(&served);
    let maps = factory.informer::<ConfigMap>();
    let running_keys = Arc::new(Mutex::new(BTreeSet::new()));
    let twice = Arc::new(AtomicBool::new(false));
    let keys = Arc::clone(&running_keys);
    let flag = Arc::clone(&twice);
    // Every ConfigMap enqueues every widget.
    let all = mapped(|_: &_| ["a", "b", "c"].map(|name| Key::new("web", name)));
    let running = Controller::new(factory.informer::<Widget>()).watches(&maps, all).workers(8).start(move |key, _| {
        let keys = Arc::clone(&keys);
        let flag = Arc::clone(&flag);
        async move {
            if !keys.lock().unwrap().insert(key.clone()) {
                flag.store(true, Ordering::SeqCst);
            }
            crate::sleep(Duration::from_millis(2)).await;
            keys.lock().unwrap().remove(&key);
            Ok(Outcome::done())
        }
    });
    factory.start();
    factory.synced(LONG).await.unwrap();
    for value in 0..50 {
        put(&served, "web/x", &value.to_string());
        crate::sleep(Duration::from_millis(1)).await;
    }
    eventually("the last change is in the cache", || {
        maps.lister().get(&Key::new("web", "x")).is_some_and(|map| map.text() == "49")
    })
    .await;
    eventually("the controller is idle", || running.is_idle() && running.counts().reconciles > 3).await;
    assert!(!twice.load(Ordering::SeqCst));
    factory.stop(STOP).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deadline_drops_the_reconcile_before_its_key_runs_again() {
    /// Marks a key as in flight until it is dropped.
    struct InFlight(Arc<Mutex<BTreeSet<Key>>>, Key);
    impl Drop for InFlight {
        fn drop(&mut self) {
            self.0.lock().unwrap().remove(&self.1);
        }
    }

    let served = serve();
    put_widget(&served, "a");
    let reports = Log::default();
    let log = reports.clone();
    let observer = move |observed: &Observed<'_>| {
        if let Observed::Reconcile(finished) = observed {
            log.add(finished.to_string());
        }
    };
    let factory = Factory::with_options(client(&served), FactoryOptions::observed(Arc::new(observer)));
    let in_flight = Arc::new(Mutex::new(BTreeSet::new()));
    let deadline = Duration::from_millis(20);
    let controller = Controller::new(factory.informer::<Widget>()).reconcile_deadline(deadline);
    let running = controller.start(move |key, cx| {
        assert!(in_flight.lock().unwrap().insert(key.clone()), "{key} is reconciled concurrently");
        assert!(cx.deadline().is_some());
        let guard = InFlight(Arc::clone(&in_flight), key);
        async move {
            let _guard = guard;
            if cx.attempt() < 3 {
                std::future::pending::<()>().await;
            }
            Ok(Outcome::done())
        }
    });
    factory.start();
    let advice = "add timeouts to the reconciler's calls, or raise the deadline";
    assert_eq!(
        reports.until(3).await,
        [
            format!("web/a: attempt 1 was cancelled at its deadline of 20ms ({advice}); retrying in 5ms"),
            format!("web/a: attempt 2 was cancelled at its deadline of 20ms ({advice}); retrying in 10ms"),
            "web/a: attempt 3 done".to_string(),
        ]
    );
    let counts = running.counts();
    assert_eq!((counts.reconciles, counts.cut_short, counts.done, counts.panics), (3, 2, 1, 0));
    assert!(running.stuck().is_empty());
    factory.stop(STOP).await.unwrap();
    running.wait(STOP).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn blocking_reconcile_is_reported_as_overdue_and_its_late_result_counts() {
    let served = serve();
    put_widget(&served, "a");
    let reports = Log::default();
    let log = reports.clone();
    let observer = move |observed: &Observed<'_>| {
        if let Observed::Overdue(overdue) = observed {
            log.add(format!("overdue {} {}", overdue.key, overdue.attempt));
        } else if let Observed::Reconcile(finished) = observed {
            log.add(finished.to_string());
        }
    };
    let factory = Factory::with_options(client(&served), FactoryOptions::observed(Arc::new(observer)));
    let (release, wait) = std::sync::mpsc::channel::<()>();
    let wait = Mutex::new(wait);
    let controller = Controller::new(factory.informer::<Widget>()).workers(1);
    let running = controller.reconcile_deadline(Duration::from_millis(5)).start(move |_, _| {
        // This blocks the only worker, so only the watchdog can report it.
        _ = wait.lock().unwrap().recv();
        async { Ok(Outcome::done()) }
    });
    factory.start();
    assert_eq!(reports.until(1).await, ["overdue web/a 1"]);
    assert_eq!(running.stuck().iter().map(|run| run.key.to_string()).collect::<Vec<_>>(), ["web/a"]);
    release.send(()).unwrap();
    assert_eq!(reports.until(2).await, ["overdue web/a 1", "web/a: attempt 1 done"]);
    assert!(running.stuck().is_empty());
    assert_eq!((running.counts().overdue, running.counts().done), (1, 1));
    factory.stop(STOP).await.unwrap();
    running.wait(STOP).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn run_ends_with_its_factory_or_when_it_is_dropped() {
    let served = serve();
    put_widget(&served, "a");
    let factory = factory(&served);
    let log = Log::default();
    let write = log.clone();
    let widgets = factory.informer::<Widget>();
    let run = tokio::spawn(Controller::new(widgets.clone()).run(move |key, _| {
        write.add(key.to_string());
        async { Ok(Outcome::done()) }
    }));
    factory.start();
    assert_eq!(log.until(1).await, ["web/a"]);
    let second = Controller::new(widgets).run(|_, _| async { Ok(Outcome::done()) });
    assert!(tokio::time::timeout(Duration::from_millis(20), second).await.is_err());
    factory.stop(STOP).await.unwrap();
    run.await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stop_waits_for_a_reconcile_and_is_refused_inside_it() {
    let served = serve();
    put_widget(&served, "a");
    let factory = factory(&served);
    let log = Log::default();
    let inner = factory.clone();
    let write = log.clone();
    let gate = Arc::new(tokio::sync::Semaphore::new(0));
    let wait = Arc::clone(&gate);
    let limiter = Limiter::default();
    Controller::new(factory.informer::<Widget>()).rate_limiter(limiter.into()).start(move |_, _| {
        let inner = inner.clone();
        let write = write.clone();
        let wait = Arc::clone(&wait);
        async move {
            write.add(inner.stop(LONG).await.unwrap_err().to_string());
            drop(wait.acquire().await);
            write.add("out");
            Ok(Outcome::done())
        }
    });
    factory.start();
    assert!(log.until(1).await[0].starts_with("stop() was called inside a handler or reconciler"));
    assert!(factory.stop(Duration::from_millis(50)).await.is_err());
    gate.add_permits(1);
    factory.stop(STOP).await.unwrap();
    assert_eq!(log.lines()[1], "out");
}

#[tokio::test]
async fn controller_of_a_stopped_factory_ends_at_once() {
    let served = serve();
    let factory = factory(&served);
    let widgets = factory.informer::<Widget>();
    factory.stop(STOP).await.unwrap();
    let running = Controller::new(widgets.clone()).start(|_, _| async { Ok(Outcome::done()) });
    running.wait(STOP).await.unwrap();
    let registration = widgets.handle_async(|_| async {});
    assert!(!registration.synced().await);
    assert!(widgets.lister().matching(&LabelSelector::everything()).is_empty());
}

//! Controllers on threads: retries, deadlines, stops, and one reconcile per key at a time.

use crate::support::*;
use informer_blocking::core::queue::Limiter;
use informer_blocking::monitoring::Observed;
use informer_blocking::triggers::resource_version_changed;
use informer_blocking::{Controller, Error, Factory, FactoryOptions, Outcome, ReconcileError};
use informer_runtime::base::sync::{Mutex, Signal};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

#[test]
fn reconcile_is_retried_after_an_error_or_panic_but_not_after_give_up() {
    let served = serve();
    for name in ["error", "panic", "hopeless", "later"] {
        put(&served, &format!("ns/{name}"), "1");
    }
    let factory = factory(&served);
    let log = Log::default();
    let writer = log.clone();
    let limiter = Limiter::exponential(Duration::from_millis(1), Duration::from_millis(10));
    let running = Controller::new(factory.informer::<ConfigMap>())
        .when(resource_version_changed())
        .rate_limiter(limiter.into())
        .start(move |key, cx| {
            writer.add(format!("{} {}", key.name(), cx.attempt()));
            match (key.name(), cx.attempt()) {
                ("error", 1) => Err(ReconcileError::retry("the cloud is away")),
                ("panic", 1..3) => panic!("a panic that belongs to the test"),
                ("hopeless", _) => Err(ReconcileError::give_up("it makes no sense")),
                ("later", _) if writer.lines().iter().filter(|line| line.starts_with("later")).count() == 1 => {
                    Ok(Outcome::requeue_after(Duration::from_millis(1)))
                }
                _ => Ok(Outcome::done()),
            }
        });
    factory.start();
    eventually("all keys are done", || running.counts().done == 3 && running.is_idle());
    let mut lines = log.lines();
    lines.sort_unstable();
    assert_eq!(lines, ["error 1", "error 2", "hopeless 1", "later 1", "later 1", "panic 1", "panic 2", "panic 3"]);
    let counts = running.counts();
    assert_eq!((counts.reconciles, counts.requeued), (8, 1));
    factory.stop(STOP).unwrap();
}

#[test]
fn workers_run_different_keys_concurrently_but_never_the_same_key() {
    let served = serve();
    for number in 0..8 {
        put(&served, &format!("ns/m{number}"), "0");
    }
    let factory = factory(&served);
    let running_now = Arc::new(Mutex::new(BTreeSet::new()));
    let most = Arc::new(AtomicUsize::new(0));
    let together = Arc::new(Signal::new());
    let keys = Arc::clone(&running_now);
    let width = Arc::clone(&most);
    let meet = Arc::clone(&together);
    let running = Controller::new(factory.informer::<ConfigMap>()).workers(4).start(move |key, _| {
        let now = {
            let mut keys = keys.lock();
            assert!(keys.insert(key.clone()), "{key} is reconciled concurrently");
            keys.len()
        };
        width.fetch_max(now, Ordering::SeqCst);
        // The first four reconciles wait for each other.
        loop {
            let seen = meet.generation();
            if width.load(Ordering::SeqCst) == 4 {
                break;
            }
            meet.wait_past(seen, Some(std::time::Instant::now() + Duration::from_millis(5)));
        }
        meet.notify();
        keys.lock().remove(&key);
        Ok(Outcome::done())
    });
    factory.start();
    for value in 1..50 {
        put(&served, "ns/m1", &value.to_string());
        put(&served, "ns/m2", &value.to_string());
    }
    eventually("the controller is idle", || running.counts().done >= 8 && running.is_idle());
    assert_eq!(most.load(Ordering::SeqCst), 4);
    assert_eq!(running.counts().panics, 0);
    factory.stop(STOP).unwrap();
}

#[test]
fn hung_reconcile_is_reported_once_and_blocks_only_its_own_key() {
    let served = serve();
    put(&served, "ns/hangs", "1");
    let reports = Log::default();
    let log = reports.clone();
    let observer = move |observed: &Observed<'_>| {
        if let Observed::Overdue(overdue) = observed {
            log.add(format!("overdue {}", overdue.key));
        } else if let Observed::Reconcile(finished) = observed {
            log.add(finished.to_string());
        }
    };
    let factory = Factory::with_options(client(&served), FactoryOptions::observed(Arc::new(observer)));
    let in_flight = Mutex::new(BTreeSet::new());
    let (release, wait) = mpsc::channel::<()>();
    let wait = Mutex::new(wait);
    let first = AtomicBool::new(true);
    let maps = factory.informer::<ConfigMap>();
    let controller = Controller::new(maps.clone()).workers(2).reconcile_deadline(Duration::from_millis(5));
    let running = controller.start(move |key, cx| {
        assert!(in_flight.lock().insert(key.clone()), "{key} is reconciled concurrently");
        assert!(cx.deadline().is_some());
        if key.name() == "hangs" && first.swap(false, Ordering::SeqCst) {
            _ = wait.lock().recv();
        }
        in_flight.lock().remove(&key);
        Ok(Outcome::done())
    });
    factory.start();
    eventually("the overdue reconcile is reported", || reports.len() == 1);
    assert_eq!(running.stuck().iter().map(|run| run.key.to_string()).collect::<Vec<_>>(), ["ns/hangs"]);

    put(&served, "ns/hangs", "2");
    put(&served, "ns/other", "1");
    eventually("the other worker continues", || reports.lines().iter().any(|line| line == "ns/other: attempt 1 done"));
    let hangs = || reports.lines().into_iter().filter(|line| line.contains("hangs")).collect::<Vec<_>>();
    assert_eq!(hangs(), ["overdue ns/hangs"]);

    release.send(()).unwrap();
    eventually("the change made during the hang is reconciled", || running.is_idle() && running.counts().done == 3);
    eventually("all reconciles are reported", || hangs().len() == 3);
    assert_eq!(hangs(), ["overdue ns/hangs", "ns/hangs: attempt 1 done", "ns/hangs: attempt 1 done"]);
    assert!(running.stuck().is_empty());
    assert_eq!((running.counts().overdue, running.counts().panics), (1, 0));
    factory.stop(STOP).unwrap();
}

#[test]
fn hung_reconcile_is_reported_without_a_free_worker_and_during_a_stop() {
    let served = serve();
    put(&served, "ns/m", "1");
    let reports = Log::default();
    let log = reports.clone();
    let observer = move |observed: &Observed<'_>| {
        if let Observed::Overdue(overdue) = observed {
            log.add(overdue.key.to_string());
        }
    };
    let factory = Factory::with_options(client(&served), FactoryOptions::observed(Arc::new(observer)));
    let (release, wait) = mpsc::channel::<()>();
    let wait = Mutex::new(wait);
    let controller = Controller::new(factory.informer::<ConfigMap>()).workers(1);
    let running = controller.reconcile_deadline(Duration::from_millis(30)).start(move |_, _| {
        _ = wait.lock().recv();
        Ok(Outcome::done())
    });
    factory.start();
    eventually("the reconcile starts", || running.counts().reconciles == 1);
    running.stop();
    eventually("the overdue reconcile is reported", || reports.lines() == ["ns/m"]);
    assert!(running.wait(Duration::from_millis(1)).is_err());
    release.send(()).unwrap();
    running.wait(STOP).unwrap();
    factory.stop(STOP).unwrap();
    assert_eq!(reports.len(), 1);
}

#[test]
fn controller_reports_a_stopped_source_but_not_a_stopped_factory() {
    let served = serve();
    put(&served, "ns/m", "1");
    let reports = Log::default();
    let log = reports.clone();
    let observer = move |observed: &Observed<'_>| {
        if let Observed::ControllerStopped { .. } = observed {
            log.add(observed.to_string());
        }
    };
    let factory = Factory::with_options(client(&served), FactoryOptions::observed(Arc::new(observer)));
    let widgets = factory.informer::<Widget>();
    let maps = factory.informer::<ConfigMap>();
    let loses = Controller::new(widgets.clone()).owns(&maps).start(|_, _| Ok(Outcome::done()));
    let keeps = Controller::new(widgets).start(|_, _| Ok(Outcome::done()));
    factory.start();
    eventually("both controllers have started", || loses.is_idle() && keeps.is_idle());
    maps.request_stop();
    loses.wait(STOP).unwrap();
    assert!(!keeps.is_stopped());
    factory.stop(STOP).unwrap();
    assert_eq!(
        reports.lines(),
        ["controller of widgets.example.com stopped: its source configmaps was stopped; to go on without \
        an added source, call SourceHandle::remove before you stop its informer or factory"]
    );
}

#[test]
fn run_returns_on_factory_stop_which_is_refused_inside_a_reconciler() {
    let served = serve();
    put(&served, "ns/m", "1");
    let factory = factory(&served);
    let maps = factory.informer::<ConfigMap>();
    factory.start();
    let (send, receive) = mpsc::channel();
    let inside = factory.clone();
    let thread = std::thread::spawn(move || {
        Controller::new(maps).workers(1).run(move |_, _| {
            send.send(inside.stop(STOP)).unwrap();
            Ok(Outcome::done())
        });
    });
    let refused = receive.recv_timeout(LONG).unwrap().unwrap_err();
    assert!(matches!(refused, Error::WouldDeadlock { .. }), "{refused}");
    factory.stop(STOP).unwrap();
    thread.join().unwrap();
    // A controller that starts after the stop ends at once.
    let late = Controller::new(orphaned_informer(&served)).start(|_, _| Ok(Outcome::done()));
    late.wait(STOP).unwrap();
    assert_eq!(late.counts().reconciles, 0);
}

/// Returns an informer whose factory has been dropped.
fn orphaned_informer(served: &informer_sim::Served) -> informer_blocking::Informer<ConfigMap> {
    factory(served).informer()
}

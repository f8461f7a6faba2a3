//! Metrics without a manager.

use crate::support::*;
use informer_blocking::handlers::{HandlerOptions, Overflow};
use informer_blocking::monitoring::MetricsCollector;
use informer_blocking::prometheus_client::{encoding::text::encode, registry::Registry};
use informer_blocking::queues::WorkQueue;
use informer_blocking::{Controller, Outcome};
use std::sync::{Mutex, mpsc};
use test_support::sample;

fn scrape(registry: &Registry) -> String {
    let mut text = String::new();
    encode(&mut text, registry).unwrap();
    text
}

#[test]
fn metrics_cover_factories_controllers_and_queues_while_they_run() {
    let served = serve();
    for key in ["web/a", "web/b", "web/c"] {
        put(&served, key, "1");
    }
    let mut registry = Registry::default();
    let metrics = MetricsCollector::register(&mut registry);
    let home = factory(&served);
    let member = factory(&served);
    metrics.add_factory("", &home);
    metrics.add_factory("\"east\"", &member);
    member.informer::<ConfigMap>();
    let (release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    let controller = Controller::new(home.informer::<ConfigMap>()).named("maps").workers(1).start(move |_, _| {
        _ = released.lock().unwrap().recv();
        Ok(Outcome::done())
    });
    home.start();
    release.send(()).unwrap();
    eventually("the second reconcile runs", || controller.counts().reconciles == 2);
    assert_eq!(controller.queue_depth(), 1);
    let queue = WorkQueue::new();
    metrics.add_queue("own", &queue);
    for key in 0..3 {
        queue.add(key);
    }
    queue.get().unwrap().done();
    let in_flight = queue.get().unwrap();
    queue.add_after(9, LONG);

    let text = scrape(&registry);
    for line in [
        r#"informer_cache_objects{resource="configmaps"} 3.0"#,
        r#"informer_unsynced{resource="configmaps",factory="\"east\""} 1.0"#,
        r#"workqueue_depth{controller="maps",name="maps"} 1.0"#,
        r#"workqueue_work_duration_seconds_count{controller="maps",name="maps"} 1"#,
        r#"workqueue_depth{name="own"} 1.0"#,
        r#"workqueue_adds_total{name="own"} 3"#,
        r#"workqueue_retries_total{name="own"} 1"#,
        r#"workqueue_queue_duration_seconds_count{name="own"} 2"#,
        r#"workqueue_work_duration_seconds_bucket{le="+Inf",name="own"} 1"#,
        "# TYPE workqueue_depth gauge",
    ] {
        assert_eq!(text.lines().filter(|it| *it == line).count(), 1, "{line} in {text}");
    }

    member.request_stop();
    drop((in_flight, queue));
    let text = scrape(&registry);
    assert!(!text.contains("factory=") && !text.contains("\"own\""), "{text}");
}

#[test]
fn metrics_count_the_attempts_and_retries_of_a_worker() {
    let mut registry = Registry::default();
    let queue = WorkQueue::new();
    MetricsCollector::register(&mut registry).add_queue("own", &queue);
    queue.add("a");
    queue.work(|key| {
        if queue.num_requeues(key) < 2 {
            return Err("busy");
        }
        queue.shut_down();
        Ok(())
    });
    let text = scrape(&registry);
    for line in [r#"workqueue_retries_total{name="own"} 2"#, r#"workqueue_work_duration_seconds_count{name="own"} 3"#] {
        assert!(text.lines().any(|it| it == line), "{line} in {text}");
    }
}

#[test]
fn metrics_show_a_handler_that_panics_or_pauses_its_informer() {
    let served = serve();
    let mut registry = Registry::default();
    let factory = factory(&served);
    MetricsCollector::register(&mut registry).add_factory("", &factory);
    let value = |name: &str| sample(&scrape(&registry), &format!("informer_handler_{name}")).unwrap();
    let maps = factory.informer::<ConfigMap>();
    let panicking = maps.handle(|event| assert_ne!(event.key().name(), "0"));
    let (release, released) = mpsc::channel::<()>();
    let options = HandlerOptions::default().with_overflow(Overflow::Pause { limit: 2 });
    let blocked = maps.handle_with(options, move |_| _ = released.recv());
    factory.start();
    eventually("the handlers have synced", || blocked.has_synced() && panicking.has_synced());
    assert_eq!(["panics_total", "pending_notifications", "pause_seconds"].map(value), [0.0; 3]);

    for number in 0..10 {
        put(&served, &format!("web/{number}"), "1");
    }
    eventually("the pause", || value("pause_seconds") > 0.0 && value("pending_notifications") >= 2.0);
    eventually("the panic", || value("panics_total") == 1.0);

    panicking.remove();
    drop(release);
    eventually("the cache is complete", || maps.lister().len() == 10);
    eventually("the pause has ended", || value("pause_seconds") == 0.0 && value("pending_notifications") == 0.0);
    assert_eq!(value("panics_total"), 1.0, "a counter does not fall");
}

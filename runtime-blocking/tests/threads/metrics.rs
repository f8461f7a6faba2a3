//! Metrics without a manager.

use crate::support::*;
use informer_blocking::monitoring::MetricsCollector;
use informer_blocking::prometheus_client::{encoding::text::encode, registry::Registry};
use informer_blocking::{Controller, Outcome, WorkQueue};
use std::sync::{Mutex, mpsc};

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

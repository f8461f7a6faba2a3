//! A `Reconciler` behind a slow API server, and what it logs when its server fails.

use super::super::support::warnings_with;
use super::tasks::{elected, spawn_run};
use super::*;

/// Starts a controller of 20 parents. Its reconciler creates a ConfigMap with `client`.
fn start(cluster: &Cluster, factory: &Factory, name: &str, client: &Client) -> RunningController {
    for number in 0..20 {
        cluster.put::<Widget>(&format!("{name}-{number}"), json!({}));
    }
    let api = client.api::<ConfigMap>();
    let controller = Controller::new(factory.informer::<Widget>())
        .named(name)
        .field_manager("test")
        .read_own_writes(Duration::from_millis(50))
        .owns(&factory.informer::<ConfigMap>());
    let reconciler = controller.reconcile(move |parent, _| {
        let api = api.clone();
        reconcile!({
            wait!(api.create("ns", &json!({"metadata": {"name": parent.key().name()}})))?;
            Ok(End::complete())
        })
    });
    reconciler.without_status().start()
}

#[test]
fn slow_responses_and_retry_after_limit_the_reconciles() {
    for fault in [Fault::delay(HOUR), Fault::fail(429)] {
        with_cluster(|cluster| {
            cluster.inject(fault.method("POST").resource("configmaps").always());
            let running = start(&cluster, &cluster.factory, "limited", cluster.factory.client());
            cluster.factory.start();
            until(|| running.counts().reconciles >= 12);
            std::thread::sleep(Duration::from_millis(100));
            assert_eq!(running.counts().reconciles, 12);
            running.abort();
        });
    }
}

#[test]
fn wait_for_a_worker_does_not_use_up_the_deadline_of_a_cleanup() {
    const DEADLINE: Duration = Duration::from_secs(5);
    with_cluster(|cluster| {
        cluster.put::<Widget>("leaves", json!({"metadata": {"finalizers": ["example.com/cleanup"]}}));
        cluster.inject(Fault::delay(DEADLINE + Duration::from_secs(2)).resource("configmaps").always());
        let api = cluster.factory.client().api::<ConfigMap>();
        let steps = Log::default();
        let log = steps.clone();
        let running = Controller::new(cluster.factory.informer::<Widget>())
            .workers(16)
            .field_manager("test")
            .reconcile(move |parent, _| {
                let api = api.clone();
                reconcile!({
                    if parent.key().name() != "leaves" {
                        _ = wait!(api.get(&parent.key()));
                    }
                    Ok(End::complete())
                })
            })
            .finalizer("example.com/cleanup", move |_, _| {
                log.add("step");
                let end = match log.len() {
                    1 => End::waiting("Deleting", "the files").requeue_after(Duration::from_secs(1)),
                    2 => End::waiting("Deleting", "the bucket").requeue_after(Duration::from_millis(1)),
                    _ => End::complete(),
                };
                reconcile!(Ok(end))
            })
            .cleanup_deadline(DEADLINE)
            .without_status()
            .start();
        cluster.factory.start();
        until(|| running.counts().done >= 1);
        cluster.delete::<Widget>("leaves");
        until(|| steps.len() >= 1);
        // These take every place until the deadline has passed.
        for number in 0..24 {
            cluster
                .put::<Widget>(&format!("slow-{number}"), json!({"metadata": {"finalizers": ["example.com/cleanup"]}}));
        }
        until(|| cluster.served.with(|server, _| server.count(&Widget::resource())) == 24);
        running.abort();
        assert_eq!(steps.len(), 3);
    });
}

#[test]
fn canary_that_fails_at_a_slow_server_is_retried_ahead_of_the_backlog() {
    with_cluster(|cluster| {
        for number in 0..13 {
            cluster.put::<Widget>(&format!("hung-{number}"), json!({}));
        }
        cluster.inject(Fault::delay(HOUR).resource("configmaps").always());
        let client = cluster.factory.client().clone();
        let attempts = Log::default();
        let log = attempts.clone();
        let running = Controller::new(cluster.factory.informer::<Widget>())
            .field_manager("test")
            .rollout(Rollout::new("v1"))
            .reconcile(move |parent, _| {
                log.add(parent.key().name());
                let timeout = if parent.key().name().starts_with("hung") { HOUR } else { Duration::from_millis(600) };
                let api = client.clone().timeout(timeout).api::<ConfigMap>();
                reconcile!({
                    wait!(api.get(&parent.key()))?;
                    Ok(End::complete())
                })
            })
            .owns_status()
            .start();
        cluster.factory.start();
        until(|| attempts.len() >= 12);
        cluster.put::<Widget>("ordinary", json!({}));
        cluster.put::<Widget>("canary", json!({"metadata": {"labels": {"informer-rollout": "canary"}}}));
        let attempts_of = |name: &str| attempts.lines().iter().filter(|line| *line == name).count();
        until(|| attempts_of("canary") >= 3);
        running.abort();
        assert_eq!(attempts_of("ordinary"), 1);
    });
}

#[test]
fn write_with_unknown_outcome_does_not_blame_the_watch() {
    with_cluster(|cluster| {
        let warnings = || warnings_with("controller of unknown: ns/");
        assert!(warnings().is_empty());
        cluster.inject(Fault::fail(504).method("POST").resource("configmaps").always());
        let running = start(&cluster, &cluster.factory, "unknown", cluster.factory.client());
        cluster.factory.start();
        until(|| cluster.reported("timed out waiting for the writes") >= 20 && warnings().len() >= 3);
        running.abort();
        assert_eq!(warnings().len(), 3);
        assert!(warnings().iter().all(|line| line.contains("may have been applied")), "{:?}", warnings());
    });
}

#[test]
fn lost_lease_logs_no_warning_for_each_reconcile() {
    with_cluster(|cluster| {
        let warnings = || warnings_with("ns/deposed-");
        assert!(warnings().is_empty());
        cluster.inject(Fault::delay(HOUR).method("POST").resource("configmaps").always());
        let manager = cluster.observed_manager(elected().standby_on_lease_loss());
        let running = start(&cluster, manager.factory(), "deposed", manager.factory().client());
        let (handle, run) = spawn_run(manager);
        until(|| running.counts().reconciles >= 12);
        cluster.steal_lease();
        until(|| cluster.reported("the loss of leadership") >= 12);
        assert_eq!(warnings(), [""; 0]);
        handle.stop();
        run.join().unwrap().unwrap();
    });
}

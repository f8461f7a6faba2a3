//! Status writes that run their own key, or another controller's, again and again. A slow machine only lowers the counts.

use super::*;
use k8s_openapi::api::batch::v1::Job;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

fn cluster_with_site() -> Cluster {
    let cluster = Cluster::real().unwrap();
    cluster.apply(&definition().to_string()).unwrap();
    cluster.apply("{apiVersion: status.test/v1, kind: Site, metadata: {name: a}, spec: {}}").unwrap();
    cluster
}

/// Returns a client, and the number of its API calls.
fn counting_client(cluster: &Cluster) -> (Client, Arc<AtomicUsize>) {
    let requests = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&requests);
    let hook = Arc::new(move |_: &informer_runtime::client::api::RequestReport| _ = count.fetch_add(1, SeqCst));
    (Client::connect(cluster.config()).unwrap().with_request_hook(hook), requests)
}

#[test]
#[ignore = "needs a real API server"]
fn error_with_a_varying_text_sends_under_20_requests_in_10_s() {
    let cluster = cluster_with_site();
    let (client, requests) = counting_client(&cluster);
    let factory = Factory::new(client);
    let sites = Controller::new(factory.informer_of::<DynamicObject>(SITES));
    let reconciler = sites.field_manager("test").manages_kind::<Job>().reconcile(|site, cx| {
        // The server's message has the uid that it has generated for the Job.
        let labels = json!({"app": "a"});
        let pod = json!({"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]});
        let spec =
            json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}});
        let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "a"}, "spec": spec});
        cx.apply_child(&site, job)?;
        Ok(End::complete())
    });
    let running = reconciler.owns_status().start();
    let message = || cluster.get("sites", "a").unwrap().unwrap()["status"]["conditions"][0]["message"].to_string();
    let start = std::time::Instant::now();
    factory.start();
    let mut in_time = 0;
    let mut messages = std::collections::BTreeSet::new();
    eventually("10 s and two errors", || {
        let count = requests.load(SeqCst);
        let is_over = start.elapsed() >= Duration::from_secs(10);
        if !is_over {
            in_time = count;
        }
        messages.extend(Some(message()).filter(|message| message.contains("spec.selector")));
        is_over && messages.len() > 1
    });
    println!("{in_time} requests, {} reconciles", running.counts().reconciles);
    assert!(in_time < 20, "{in_time}");
}

#[test]
#[ignore = "needs a real API server"]
fn controllers_that_fight_over_a_status_back_off_and_name_each_other() {
    type Statement = fn(&str) -> (Value, Vec<Condition>);
    let cases: [(&str, Statement); 3] = [
        ("status.entries", |name| (json!({"entries": [{"by": name}]}), Vec::new())),
        ("status.phase", |name| (json!({"phase": name}), Vec::new())),
        ("status.conditions[type=\"Ours\"]", |name| (Value::Null, vec![Condition::new("Ours", true, "Test", name)])),
    ];
    let cluster = cluster_with_site();
    for (field, statement) in cases {
        let log = Arc::new(Mutex::new(Vec::new()));
        let changes = Arc::new(AtomicUsize::new(0));
        let start = std::time::Instant::now();
        let factories = ["one", "two"].map(|name| {
            let lines = Arc::clone(&log);
            let observer = move |event: &informer_blocking::monitoring::Observed<'_>| {
                lines.lock().unwrap().push(event.to_string())
            };
            let client = Client::connect(cluster.config()).unwrap();
            let factory = Factory::with_options(client, FactoryOptions::observed(Arc::new(observer)));
            let changes = Arc::clone(&changes);
            let sites = Controller::new(factory.informer_of::<DynamicObject>(SITES)).field_manager(name);
            let reconciler = sites.reconcile(move |site, cx| {
                let (fields, conditions) = statement(name);
                if save(&cx, &site, &fields, &conditions) && start.elapsed() < Duration::from_secs(8) {
                    changes.fetch_add(1, SeqCst);
                }
                Ok(End::complete())
            });
            reconciler.without_status().start();
            factory.start();
            factory
        });
        let is_named = |rival: &str| {
            let report = format!("keeps rewriting its status; the field manager \"{rival}-status\" changes {field}");
            log.lock().unwrap().iter().any(|line| line.ends_with(&report))
        };
        eventually("both reports", || is_named("one") && is_named("two") && start.elapsed() >= Duration::from_secs(8));
        // About 20: each controller has its first write, five repairs, and one after each of 0.5, 1, 2 and 4 s.
        println!("{field}: {changes:?} changes");
        assert!(changes.load(SeqCst) < 30, "{field}: {changes:?}");
        for factory in factories {
            factory.stop(PATIENCE).unwrap();
        }
    }
}

//! A status write after an earlier write of the parent, which can save its read.

use super::*;

/// Returns a factory, and the method and status code of each of its API calls.
fn recording_factory(cluster: &Cluster) -> (Factory, Log) {
    let requests = Log::default();
    let sent = requests.clone();
    let client = cluster.factory.client().clone().with_request_hook(Arc::new(move |report| {
        sent.add(format!("{} {}", report.method, report.code.unwrap()));
    }));
    (Factory::new(client), requests)
}

fn stored_conditions(cluster: &Cluster) -> Value {
    let stored = cluster.served.with(|server, _| server.get(&Widget::resource(), &Key::new("ns", "a"))).unwrap();
    serde_json::from_str::<Value>(stored.json()).unwrap()["status"]["conditions"].take()
}

/// Adds a finalizer, calls `meanwhile`, and sets a condition. Returns the requests, and the stored conditions.
fn finalizer_then_status(cluster: Cluster, meanwhile: fn(&Cluster)) -> (Vec<String>, Vec<Value>) {
    cluster.put::<Widget>("a", json!({}));
    let cluster = Arc::new(cluster);
    let shared = Arc::clone(&cluster);
    let (factory, requests) = recording_factory(&cluster);
    let is_first = AtomicBool::new(true);
    let reconciler = Controller::new(factory.informer::<Widget>()).field_manager("test").reconcile(move |_, cx| {
        if is_first.swap(false, SeqCst) {
            meanwhile(&shared);
        }
        reconcile!({
            cx.report_condition(Condition::new("Ours", true, "Set", ""))?;
            Ok(End::complete())
        })
    });
    let running =
        reconciler.finalizer("example.com/a", |_, _| reconcile!(Ok(End::complete()))).without_status().start();
    factory.start();
    until(|| running.counts().done > 1 && running.is_idle());
    let conditions = stored_conditions(&cluster);
    let types = conditions.as_array().unwrap().iter().map(|condition| condition["type"].clone());
    (requests.lines(), types.collect())
}

#[test]
fn response_of_an_earlier_write_replaces_the_read() {
    with_cluster(|cluster| {
        let (requests, conditions) = finalizer_then_status(cluster, |_| {});
        assert_eq!(requests[..2], ["PATCH 200", "PATCH 200"]);
        assert_eq!(conditions, ["Ours"]);
    });
}

#[test]
fn outdated_response_conflicts_and_loses_no_condition() {
    with_cluster(|cluster| {
        let (requests, conditions) = finalizer_then_status(cluster, |cluster| {
            let status = json!({"conditions": [{"type": "Theirs", "status": "True"}]});
            cluster.put::<Widget>("a", json!({"metadata": {"finalizers": ["example.com/a"]}, "status": status}));
        });
        assert_eq!(requests[..4], ["PATCH 200", "PATCH 409", "GET 200", "PATCH 200"]);
        assert_eq!(conditions, ["Theirs", "Ours"]);
    });
}

/// Sets a condition twice, in reconciles that see the same cached object. Returns the requests of the second, and the
/// stored conditions.
fn second_status_change<T: Object + serde::Serialize>(
    cluster: &Cluster,
    spec: InformerSpec<T>,
    between: fn(&Cluster),
) -> (Vec<String>, Value) {
    let theirs = json!({"type": "Theirs", "status": "True", "severity": "Info"});
    cluster.put::<Widget>("a", json!({"status": {"conditions": [theirs]}}));
    let (factory, requests) = recording_factory(cluster);
    let is_ready = Arc::new(AtomicBool::new(false));
    let input = Arc::clone(&is_ready);
    let reconciler = Controller::new(factory.informer_with(spec)).field_manager("test").reconcile(move |_, cx| {
        let condition = Condition::new("Ours", input.load(SeqCst), "Set", "");
        reconcile!({
            cx.report_condition(condition)?;
            Ok(End::complete())
        })
    });
    let running = reconciler.without_status().start();
    factory.start();
    until(|| running.counts().done > 1 && running.is_idle());
    let earlier = requests.lines().len();
    between(cluster);
    is_ready.store(true, SeqCst);
    running.enqueue(Key::new("ns", "a"));
    until(|| running.counts().done > 2 && running.is_idle());
    let conditions = stored_conditions(cluster);
    assert_eq!(conditions.as_array().unwrap().last().unwrap()["status"], "True");
    (requests.lines().split_off(earlier), conditions)
}

#[test]
fn cache_that_has_the_last_status_replaces_the_read() {
    with_cluster(|cluster| {
        let spec = InformerSpec::<DynamicObject>::of(Widget::resource());
        let (requests, conditions) = second_status_change(&cluster, spec, |_| {});
        assert_eq!(requests, ["PATCH 200"]);
        assert_eq!(conditions[0]["severity"], "Info");
    });
}

#[test]
fn cached_type_that_hides_a_part_of_the_status_does_not_replace_the_read() {
    #[derive(serde::Deserialize, serde::Serialize)]
    struct Narrow {
        metadata: Metadata,
        status: NarrowStatus,
    }
    #[derive(serde::Deserialize, serde::Serialize)]
    struct NarrowStatus {
        conditions: Vec<Condition>,
    }
    impl_object!(Narrow, Widget::resource());

    with_cluster(|cluster| {
        let (requests, conditions) = second_status_change(&cluster, InformerSpec::<Narrow>::new(), |_| {});
        assert_eq!(requests, ["GET 200", "PATCH 200"]);
        assert_eq!(conditions[0]["severity"], "Info");
    });
}

#[test]
fn outdated_cache_conflicts_and_loses_no_condition() {
    with_cluster(|cluster| {
        let spec = InformerSpec::<DynamicObject>::of(Widget::resource());
        let (requests, conditions) = second_status_change(&cluster, spec, |cluster| {
            cluster.hold_watches::<Widget>();
            cluster.put::<Widget>("a", json!({"status": {"conditions": [{"type": "Later", "status": "True"}]}}));
        });
        assert_eq!(requests, ["PATCH 409", "GET 200", "PATCH 200"]);
        assert_eq!(conditions[0]["type"], "Later");
    });
}

#[test]
fn failed_reconcile_is_run_by_changes_of_others_but_not_by_its_own_status() {
    with_cluster(|cluster| {
        cluster.put::<Widget>("a", json!({}));
        let runs = Log::default();
        let log = runs.clone();
        let children = cluster.factory.informer::<ConfigMap>();
        let widgets = Controller::new(cluster.factory.informer::<Widget>()).workers(1).owns(&children);
        let reconciler = widgets.field_manager("test").reconcile(move |widget, _| {
            log.add(widget.key().name());
            let error = ReconcileError::retry_after(format!("error {}", log.len()), HOUR);
            reconcile!(if widget.key().name() == "a" { Err(error) } else { Ok(End::complete()) })
        });
        let running = reconciler.owns_status().start();
        cluster.factory.start();
        // A new object's event comes after the echo.
        let assert_runs = |failures: u64, marker: &str| {
            until(|| running.counts().failures >= failures);
            cluster.put::<Widget>(marker, json!({}));
            until(|| runs.lines().contains(&marker.to_string()) && running.is_idle());
            assert_eq!(running.counts().failures, failures);
        };
        assert_runs(1, "first");
        cluster.put::<Widget>("a", json!({"metadata": {"labels": {"changed": "yes"}}}));
        assert_runs(2, "second");
        cluster.child("a", "1");
        assert_runs(3, "third");
    });
}

//! `set_status` after another write of the parent in the same reconcile.

use super::*;

/// Adds a finalizer, calls `meanwhile`, and sets a condition. Returns the requests, and the stored conditions.
fn finalizer_then_status(cluster: Cluster, meanwhile: fn(&Cluster)) -> (Vec<String>, Vec<Value>) {
    cluster.put::<Widget>("a", json!({}));
    let cluster = Arc::new(cluster);
    let shared = Arc::clone(&cluster);
    let requests = Log::default();
    let sent = requests.clone();
    let client = cluster.factory.client().clone();
    let factory =
        Factory::new(client.with_request_hook(Arc::new(move |report| {
            sent.add(format!("{} {}", report.method, report.code.unwrap()))
        })));
    let running = Controller::new(factory.informer::<Widget>()).field_manager("test").start(move |key, cx| {
        let cluster = Arc::clone(&shared);
        reconcile!({
            let cached = cx.get(&key).unwrap();
            let widget = wait!(cx.client().api::<Widget>().add_finalizer(&cached, "example.com/a"))?;
            if cached.metadata.finalizers.is_empty() {
                meanwhile(&cluster);
            }
            wait!(cx.set_status(&widget, (), [Condition::new("Ours", true, "Set", "")]))?;
            Ok(Outcome::done())
        })
    });
    factory.start();
    until(|| running.counts().done > 1 && running.is_idle());
    let stored = cluster.served.with(|server, _| server.get(&Widget::resource(), &Key::new("ns", "a"))).unwrap();
    let stored: Value = serde_json::from_str(stored.json()).unwrap();
    let types = stored["status"]["conditions"].as_array().unwrap().iter().map(|condition| condition["type"].clone());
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

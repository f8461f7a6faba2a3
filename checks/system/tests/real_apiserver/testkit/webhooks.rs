//! Webhooks from closures.

use super::*;
use informer_testkit::Denial;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

#[test]
fn webhooks_need_a_real_server() {
    let cluster = Cluster::simulated().unwrap();
    assert_fails(cluster.mutating_webhook("pods", |_, _| {}), "Cluster::mutating_webhook needs a real server");
    assert_fails(cluster.validating_webhook("pods", |_, _| Ok(())), "Cluster::validating_webhook needs a real server");
}

/// Sends a request through the cluster's proxy, and returns the body of the response.
fn send(cluster: &Cluster, method: &str, target: &str, body: &serde_json::Value) -> serde_json::Value {
    let config = cluster.config();
    let token = config.authorization(false).unwrap().unwrap();
    let body = body.to_string();
    let mut socket = std::net::TcpStream::connect((config.server.host(), config.server.port())).unwrap();
    let head = format!("authorization: {}\r\ncontent-type: application/json\r\nconnection: close", token.expose());
    write!(socket, "{method} {target} HTTP/1.1\r\n{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).unwrap();
    let chunks = response.split_once("\r\n\r\n").unwrap().1.split("\r\n");
    serde_json::from_str(&chunks.skip(1).step_by(2).collect::<String>()).unwrap()
}

#[test]
#[ignore = "needs a real API server"]
fn mutating_webhooks_edit_creates_updates_and_dry_runs_until_dropped() {
    let cluster = Cluster::real().unwrap();
    assert_fails(cluster.mutating_webhook("widgets", |_, _| {}), "\"widgets\" is not served");
    let calls = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&calls);
    let first = cluster.mutating_webhook("configmaps", move |request, map| {
        if request.namespace == "web" {
            seen.lock().unwrap().push((request.old.is_some(), request.is_dry_run));
            map["data"] = json!({"by": "first"});
            map.as_object_mut().unwrap().remove("immutable");
        }
    });
    let second =
        cluster.mutating_webhook("ConfigMap", |_, map| map["data"]["after"] = map["data"]["by"].to_string().into());
    let webhooks = [first.unwrap(), second.unwrap()];
    let edited = json!({"by": "first", "after": "\"first\""});

    cluster.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: web}, immutable: true}").unwrap();
    cluster.patch("configmaps", "web/a", &json!({"data": {"by": "test"}})).unwrap();
    let stored = cluster.get("configmaps", "web/a").unwrap().unwrap();
    assert_eq!((&stored["data"], stored.get("immutable")), (&edited, None));
    let path = "/api/v1/namespaces/web/configmaps?dryRun=All";
    assert_eq!(send(&cluster, "POST", path, &json!({"metadata": {"name": "b"}}))["data"], edited);
    let mut distinct = calls.lock().unwrap().clone();
    distinct.dedup();
    assert_eq!(distinct, [(false, false), (true, false), (false, true)]);

    drop(webhooks);
    cluster.patch("configmaps", "web/a", &json!({"data": {"by": "test"}})).unwrap();
    assert_eq!(cluster.get("configmaps", "web/a").unwrap().unwrap()["data"]["by"], "test");
    assert!(cluster.list("mutatingwebhookconfigurations").unwrap().is_empty());
}

#[test]
#[ignore = "needs a real API server"]
fn validating_webhooks_deny_as_kubebuilder_does_and_report_panics() {
    let cluster = Cluster::real().unwrap();
    let webhook = cluster.validating_webhook("leases", |_, lease| match lease["spec"]["holderIdentity"].as_str() {
        Some("forbidden") => Err(Denial::forbidden("not this one")),
        Some("invalid") => Err(Denial::invalid("spec.holderIdentity", "nor this one")),
        Some("panic") => panic!("a bug in the hook"),
        _ => Ok(()),
    });
    let webhook = webhook.unwrap();
    let create = |holder: &str| {
        let lease = json!({"metadata": {"name": "a"}, "spec": {"holderIdentity": holder}});
        send(&cluster, "POST", "/apis/coordination.k8s.io/v1/namespaces/default/leases?dryRun=All", &lease)
    };
    let denial = |status: &serde_json::Value| {
        let message = status["message"].as_str().unwrap().split_once("denied the request: ").unwrap().1;
        format!("{} {message}", status["code"])
    };
    assert_eq!(create("allowed")["kind"], "Lease");
    let forbidden = create("forbidden");
    assert_eq!((&*denial(&forbidden), forbidden.get("details")), ("403 not this one", None));
    let invalid = create("invalid");
    let cause = "Invalid value: \"invalid\": nor this one";
    assert_eq!(
        denial(&invalid),
        format!("422 Lease.coordination.k8s.io \"a\" is invalid: spec.holderIdentity: {cause}")
    );
    let causes = json!([{"reason": "FieldValueInvalid", "message": cause, "field": "spec.holderIdentity"}]);
    assert_eq!(invalid["details"]["causes"], causes);

    let panicked = "the webhook for leases.coordination.k8s.io panicked: a bug in the hook";
    let factory: Factory = cluster.factory().unwrap();
    let _informer = factory.informer_of::<DynamicObject>(MAPS);
    assert_eq!(denial(&create("panic")), format!("500 {panicked}"));
    assert_fails(cluster.wait_idle(&factory), panicked);
    cluster.wait_idle(&factory).unwrap();
    create("panic");
    let panic = catch_unwind(AssertUnwindSafe(|| drop(webhook))).unwrap_err();
    assert_eq!(panic.downcast_ref::<String>().unwrap(), panicked);
    assert_eq!(create("forbidden")["kind"], "Lease");
}

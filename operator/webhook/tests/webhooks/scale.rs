//! `kubectl scale` calls the validators.

use crate::queues::{Queue, crd, webhooks};
use crate::{kubectl, queue};
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_webhook::{Review, Webhooks, WithWebhooks, install};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use test_support::eventually;

fn scalable(count: &str) -> Value {
    let mut crd = json!(crd());
    for version in crd["spec"]["versions"].as_array_mut().unwrap() {
        version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]["replicas"] =
            json!({"type": "integer"});
        version["subresources"]["scale"] = json!({"specReplicasPath": count, "statusReplicasPath": ".status.replicas"});
    }
    crd
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn kubectl_scale_shows_the_validator_the_object_with_its_new_count() {
    let seen = Arc::new(Mutex::new(Value::Null));
    let last = Arc::clone(&seen);
    let webhooks = webhooks().validate(move |queue: &Queue, review: &Review<Queue>| {
        *last.lock().unwrap() = json!([review.old().map(|old| &old.spec), queue.spec]);
        Ok(())
    });
    let cluster = Cluster::real().unwrap();
    let operator = Operator::new("queue-operator", "1").crd(scalable(".spec.size")).webhooks(webhooks);
    let server = install(&cluster, &operator).unwrap();
    cluster.apply(&queue("v1", json!({"topic": "orders", "size": 2})).to_string()).unwrap();
    let scale =
        |version, count| kubectl(&cluster, &format!("scale queues.{version}.example.com a --replicas {count}"), "");
    let spec = |size| json!({"topic": "orders", "retryTopic": "orders-retry", "size": size});

    for (version, size) in [("v1", 3), ("v1beta1", 4)] {
        for smaller in [1, 0] {
            let error = scale(version, smaller).unwrap_err();
            assert!(error.contains("spec.size cannot shrink"), "{error}");
        }
        assert_eq!(scale(version, size).unwrap(), "");
        assert_eq!(*seen.lock().unwrap(), json!([spec(size - 1), spec(size)]));
        assert_eq!(cluster.get("queues", "a").unwrap().unwrap()["spec"], spec(size));
    }

    cluster.patch("clusterrolebindings", "queue-operator-webhooks:default", &json!({"subjects": []})).unwrap();
    eventually("the missing permission", || scale("v1", 4).is_err_and(|error| error.contains("needs `get` on queues")));
    drop(server);
    cluster.patch("queues.v1beta1.example.com", "a", &json!({"metadata": {"labels": {"a": "b"}}})).unwrap();
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn slow_kubectl_scale_from_no_count_to_zero_is_validated_and_an_unchanged_count_is_not() {
    let frozen = |_: &Queue, review: &Review<Queue>| if review.old().is_some() { Err("frozen".into()) } else { Ok(()) };
    let cluster = Cluster::real().unwrap();
    let operator = Operator::new("queue-operator", "1").crd(scalable(".spec.replicas"));
    let _server = install(&cluster, &operator.webhooks(webhooks().validate(frozen))).unwrap();
    let mut object = queue("v1", json!({"topic": "orders", "size": 2}));
    cluster.apply(&object.to_string()).unwrap();
    assert!(kubectl(&cluster, "scale queue a --replicas 0", "").unwrap_err().contains("frozen"));

    json_patch::merge(&mut object, &json!({"metadata": {"name": "b"}, "spec": {"replicas": 1}}));
    cluster.apply(&object.to_string()).unwrap();
    kubectl(&cluster, "scale queue b --replicas 1", "").unwrap();
}

/// As after a rollback of the server alone.
#[test]
#[ignore = "needs a real API server and kubectl"]
fn slow_kubectl_scale_and_create_pass_a_server_that_does_not_expect_them() {
    let cluster = Cluster::real().unwrap();
    let mut crd = scalable(".spec.size");
    crd["spec"]["conversion"] = json!({"strategy": "None"});
    let _server = install(&cluster, &Operator::new("queue-operator", "1").crd(crd).webhooks(Webhooks::new())).unwrap();
    let rule = json!({
        "operations": ["CREATE", "UPDATE"], "apiGroups": ["example.com"], "apiVersions": ["*"],
        "resources": ["queues", "queues/scale"],
    });
    let patch = json!([{"op": "add", "path": "/webhooks/0/rules", "value": [rule]}]);
    let configuration = "validatingwebhookconfiguration queue-operator-webhooks.default";
    kubectl(&cluster, &format!("patch {configuration} --type json -p {patch}"), "").unwrap();
    cluster.apply(&queue("v1beta1", json!({"subject": "orders", "size": 0})).to_string()).unwrap();
    let mut count = 0;
    eventually("the warning", || {
        count += 1;
        let warnings =
            kubectl(&cluster, &format!("scale queues.v1beta1.example.com a --replicas {count}"), "").unwrap();
        warnings.contains("has no function for \"Scale\"")
    });
}

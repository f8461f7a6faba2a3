//! The webhooks behind a real API server.

use crate::queues::{crd, operator, webhooks};
use crate::{Queue, create_with_kubectl, kubectl, pod, queue};
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_webhook::{Review, Webhooks, WithWebhooks, install, move_field};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use test_support::eventually;

const QUEUES: &str = "queues.v1.example.com";
const OLD_QUEUES: &str = "queues.v1beta1.example.com";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a real API server"]
async fn webhooks_admit_and_convert_and_their_outage_fails_only_changes_of_data() {
    let cluster = Cluster::real().unwrap();
    let operator = operator().webhooks(webhooks());
    let server = install(&cluster, &operator).unwrap();
    let running = cluster.run(&operator).unwrap();
    let original = queue("v1beta1", json!({"subject": "orders", "size": 2})).to_string();
    cluster.apply(&original).unwrap();
    let converted = cluster.get("queues.v1.example.com", "a").unwrap().unwrap();
    assert_eq!(converted["spec"], json!({"topic": "orders", "retryTopic": "orders-retry", "size": 2}));
    assert_eq!(
        eventually("the child", || cluster.get("configmaps", "a").unwrap().ok_or(String::from("none")))["data"]["topic"],
        "orders"
    );
    let error = cluster.patch(OLD_QUEUES, "a", &json!({"spec": {"size": 1}})).unwrap_err().to_string();
    assert!(error.contains("spec.size cannot shrink"), "{error}");
    cluster.apply(&pod("true").to_string()).unwrap();
    assert_eq!(cluster.get("pods", "true").unwrap().unwrap()["spec"]["containers"][1]["name"], "queue-proxy");
    tokio::task::block_in_place(|| drop(running));

    drop(server);
    let error = cluster.patch(OLD_QUEUES, "a", &json!({"spec": {"size": 3}})).unwrap_err().to_string();
    assert!(error.contains("failed calling webhook"), "{error}");
    cluster.apply(&pod("false").to_string()).unwrap();
    cluster.patch(OLD_QUEUES, "a", &json!({"metadata": {"finalizers": ["example.com/hold"]}})).unwrap();
    // `Cluster::delete` would then look for garbage in the operator's version, which needs the converter.
    let stored_version = Resource::namespaced("example.com", "v1beta1", "queues", "Queue");
    let queues = Client::connect(cluster.config()).unwrap().api_of::<DynamicObject>(stored_version);
    let key = Key::new("default", "a");
    _ = queues.delete(&key, DeleteOptions::default()).await.unwrap();
    queues.merge_patch(&key, &json!({"metadata": {"finalizers": null}})).await.unwrap();
    assert_eq!(cluster.get(OLD_QUEUES, "a").unwrap(), None);
}

#[test]
#[ignore = "needs a real API server"]
fn functions_read_with_their_own_permissions_and_a_panic_or_hang_fails_one_request() {
    let with_reads = webhooks()
        .need(Need::of::<ConfigMap>(&["get"]))
        .validate_async(async |queue: &Queue, review: &Review<Queue>| match queue.spec.topic.as_str() {
            "panic" => panic!("on purpose"),
            "hang" => std::future::pending().await,
            "forbidden" => Ok(review.client()?.api::<Secret>().get_opt(&Key::new("default", "a")).await.map(drop)?),
            _ => Ok(()),
        })
        .validate(|queue: &Queue, review: &Review<Queue>| {
            review.get::<ConfigMap>(&Key::new(review.namespace(), &queue.spec.topic))?.ok_or("unknown topic")?;
            Ok(())
        });
    let cluster = Cluster::real().unwrap();
    let _server = install(&cluster, &operator().webhooks(with_reads)).unwrap();
    let create = |topic| cluster.apply(&queue("v1", json!({"topic": topic, "size": 1})).to_string());
    for (topic, expected) in
        [("panic", "panicked"), ("hang", "timed out"), ("forbidden", "403"), ("new", "unknown topic")]
    {
        let error = create(topic).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    cluster.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: new}}").unwrap();
    create("new").unwrap();
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn object_that_does_not_fit_the_mutator_is_refused_and_a_stored_one_is_repaired_or_deleted() {
    let cluster = Cluster::real().unwrap();
    let crd = crate::patches::crd_with_any_spec();
    cluster.apply(&crd.to_string()).unwrap();
    let misfit = |name: &str| {
        let mut object = queue("v1", json!({"topic": 1}));
        object["metadata"] = json!({"name": name, "finalizers": ["example.com/hold"]});
        object
    };
    for name in ["repaired", "deleted"] {
        cluster.apply(&misfit(name).to_string()).unwrap();
    }
    let webhooks = Webhooks::new().mutate(|queue: &mut Queue, _: &Review<Queue>| {
        queue.spec.topic.make_ascii_lowercase();
        Ok(())
    });
    let _server = install(&cluster, &Operator::new("queue-operator", "1").crd(crd).webhooks(webhooks)).unwrap();

    let error = create_with_kubectl(&cluster, &misfit("new")).unwrap_err();
    assert!(error.contains("spec.topic: the operator cannot read this Queue"), "{error}");
    cluster.patch(QUEUES, "repaired", &json!({"spec": {"topic": "ORDERS"}})).unwrap();
    assert_eq!(cluster.get(QUEUES, "repaired").unwrap().unwrap()["spec"]["topic"], "orders");
    kubectl(&cluster, "delete queue deleted --wait=false", "").unwrap();
    cluster.patch(QUEUES, "deleted", &json!({"metadata": {"finalizers": null}, "spec": {"size": 1}})).unwrap();
    assert_eq!(cluster.get(QUEUES, "deleted").unwrap(), None);
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn kubectl_shows_why_the_server_has_refused_a_request_without_a_review() {
    let cluster = Cluster::real().unwrap();
    let _server = install(&cluster, &operator().webhooks(webhooks())).unwrap();
    // Each `<` takes six bytes in the API server's JSON.
    let large = queue("v1beta1", json!({"subject": "<".repeat(2 << 20), "size": 1})).to_string();
    let path = "/apis/example.com/v1beta1/namespaces/default/queues";
    let error = kubectl(&cluster, &format!("create --raw {path} -f -"), &large).unwrap_err();
    assert!(error.contains("the body exceeds 7 MiB"), "{error}");

    // The converter gets a review of the wrong kind at the path for validators.
    create_with_kubectl(&cluster, &queue("v1beta1", json!({"subject": "orders", "size": 1}))).unwrap();
    let mut conversion =
        cluster.get("customresourcedefinitions", "queues.example.com").unwrap().unwrap()["spec"]["conversion"].take();
    let url = &mut conversion["webhook"]["clientConfig"]["url"];
    *url = url.as_str().unwrap().replace("/convert", "/validate").into();
    let patch = json!({"spec": {"conversion": conversion}});
    kubectl(&cluster, &format!("patch crd queues.example.com --type merge -p {patch}"), "").unwrap();
    let error = eventually("a failed read", || kubectl(&cluster, "get queue a", "").err().ok_or(String::from("none")));
    assert!(error.contains("the body is not an AdmissionReview"), "{error}");
}

/// Neither direction converts a topic that starts with `@` while `is_strict`, and both lose the retry topic.
fn strict_webhooks(is_strict: &Arc<AtomicBool>) -> Webhooks {
    let convert = |from, to| {
        let is_strict = Arc::clone(is_strict);
        move |object: &mut Value| {
            let topic = object.pointer(from).and_then(Value::as_str).unwrap_or_default();
            if topic.starts_with('@') && is_strict.load(SeqCst) {
                return Err("no macros".into());
            }
            object.pointer_mut("/spec/retryTopic").map(Value::take);
            move_field(object, from, to)
        }
    };
    let up = convert("/spec/subject", "/spec/topic");
    let down = convert("/spec/topic", "/spec/subject");
    Webhooks::new().validate(|_: &Queue, _: &Review<Queue>| Ok(())).convert::<Queue>("v1beta1", up, down)
}

#[test]
fn admit_has_no_crd_and_only_warns_of_an_unconvertible_object() {
    let webhooks = strict_webhooks(&Arc::new(true.into()));
    let object = queue("v1", json!({"topic": "@daily"}));
    assert!(webhooks.clone().without_version_guard().admit(&object, None).unwrap().warnings.is_empty());
    let admitted = webhooks.admit(&object, None).unwrap();
    assert_eq!(admitted.warnings, ["this Queue cannot be converted to v1beta1: no macros"]);
}

#[test]
#[ignore = "needs a real API server"]
fn slow_unconvertible_object_is_refused_unless_the_old_one_is_too_and_can_be_corrected() {
    let cluster = Cluster::real().unwrap();
    let is_strict = Arc::new(AtomicBool::new(false));
    let serve = |operator: Operator| {
        // `install` waits until each version can be listed.
        is_strict.store(false, SeqCst);
        let server = install(&cluster, &operator.webhooks(strict_webhooks(&is_strict))).unwrap();
        is_strict.store(true, SeqCst);
        server
    };
    let mut definition = crd();
    cluster.apply(&json!(definition).to_string()).unwrap();
    cluster.apply(&queue("v1beta1", json!({"subject": "@daily", "size": 1})).to_string()).unwrap();
    let _server = serve(operator());
    cluster.patch(OLD_QUEUES, "a", &json!({"spec": {"subject": "daily"}})).unwrap();
    assert_eq!(cluster.get(QUEUES, "a").unwrap().unwrap()["spec"]["topic"], "daily");

    let mut store_v1 = |serves_v1beta1| {
        for version in &mut definition.spec.versions {
            version.storage = version.name == "v1";
            version.served = version.storage || serves_v1beta1;
        }
        serve(Operator::new("queue-operator", "3.0.0").crd(definition.clone()))
    };
    let write = |name: &str, topic: &str| {
        let mut object = queue("v1", json!({"topic": topic, "retryTopic": "lost", "size": 1}));
        object["metadata"]["name"] = name.into();
        cluster.apply(&object.to_string()).map_err(|error| error.to_string())
    };
    let _server = store_v1(false);
    eventually("the new storage version", || write("b", "@daily"));
    let _server = store_v1(true);
    write("b", "@hourly").unwrap();
    write("b", "hourly").unwrap();
    for name in ["b", "new"] {
        let error = write(name, "@daily").unwrap_err();
        assert!(error.contains("this Queue cannot be converted to v1beta1: no macros"), "{error}");
    }
    assert_eq!(eventually("a list", || cluster.list(OLD_QUEUES).map_err(|error| error.to_string())).len(), 2);
}

#[test]
#[ignore = "needs a real API server"]
fn slow_without_the_guard_only_the_preferred_of_the_other_versions_must_hold_an_object() {
    for (other, is_refused) in [("v1beta1", false), ("v2alpha1", false), ("v1preview1", false), ("v2", true)] {
        let mut definition = crd();
        for version in &mut definition.spec.versions {
            version.storage = version.name == "v1";
            if !version.storage {
                version.name = other.into();
            }
        }
        let down = |object: &mut Value| match object["spec"]["topic"] == "@daily" {
            true => Err("no macros".into()),
            false => move_field(object, "/spec/topic", "/spec/subject"),
        };
        let up = |object: &mut Value| move_field(object, "/spec/subject", "/spec/topic");
        let webhooks = Webhooks::new().without_version_guard().convert::<Queue>(other, up, down);
        let cluster = Cluster::real().unwrap();
        let operator = Operator::new("queue-operator", "3.0.0").crd(definition).webhooks(webhooks);
        let _server = install(&cluster, &operator).unwrap();
        match cluster.apply(&queue("v1", json!({"topic": "@daily", "size": 1})).to_string()) {
            Ok(_) => assert!(!is_refused, "{other}"),
            Err(error) => assert!(is_refused && error.to_string().contains("converted to v2: no macros"), "{error}"),
        }
    }
}

//! Field errors, and the options that change when the API server calls a function.

use crate::queues::{operator, webhooks};
use crate::{Queue, pod, queue};
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_webhook::{FieldErrors, Review, Webhooks, WithWebhooks, install};
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

const INJECT: &str = "example.com/inject";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a real API server"]
async fn slow_named_label_or_annotation_calls_the_validator_and_field_errors_give_422() {
    let frozen = |_: &Queue, review: &Review<Queue>| {
        let mut errors = FieldErrors::new();
        if review.old().is_some() {
            errors.add("spec.topic", "is frozen");
            errors.add("spec.size", "is too");
        }
        errors.into_result()
    };
    let webhooks = webhooks().validate(frozen).on_label_change("example.com/tier").on_annotation_change("note");
    let cluster = Cluster::real().unwrap();
    let _server = install(&cluster, &operator().webhooks(webhooks.clone())).unwrap();
    let mut old = queue("v1", json!({"topic": "t", "size": 1}));
    old["metadata"]["annotations"] = json!({"note": "a"});
    cluster.apply(&old.to_string()).unwrap();
    let queues = Client::connect(cluster.config()).unwrap().api::<Queue>().dry_run();
    for (metadata, is_called) in [
        (json!({"labels": {"example.com/tier": ""}}), true),
        (json!({"annotations": {"note": "b"}}), true),
        (json!({"annotations": null}), true),
        (json!({"labels": {"note": "b"}}), false),
        (json!({"annotations": {"example.com/tier": "b"}}), false),
    ] {
        let patch = json!({"metadata": metadata});
        let mut new = old.clone();
        json_patch::merge(&mut new, &patch);
        assert_eq!(webhooks.admit(&new, Some(&old)).is_err(), is_called, "{patch}");
        match queues.merge_patch(&Key::new("default", "a"), &patch).await.err() {
            Some(Error::Api(error)) if is_called => {
                assert_eq!((error.status.code, &*error.status.reason, &*error.status.object), (422, "Invalid", "a"));
                assert!(error.status.message.ends_with("spec.topic: is frozen; spec.size: is too"), "{error:?}");
            }
            other => assert!(other.is_none() && !is_called, "{patch}: {other:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a real API server"]
async fn slow_each_option_for_pods_works_by_itself() {
    let cluster = Cluster::real().unwrap();
    let serve = |webhooks| install(&cluster, &operator().webhooks(webhooks)).unwrap();
    let pods = Client::connect(cluster.config()).unwrap().api::<Pod>().dry_run();
    let containers = async |pod: &Value| {
        let created = pods.create("default", pod).await.ok()?;
        Some(created.spec?.containers.len())
    };
    let opted_in = pod("true");
    let mut unlabelled = pod("none");
    unlabelled["metadata"]["labels"].take();

    let server = serve(webhooks().select_pods_by_namespace());
    assert_eq!(containers(&opted_in).await, Some(1));
    cluster.patch("namespaces", "default", &json!({"metadata": {"labels": {INJECT: "true"}}})).unwrap();
    tokio::time::timeout(test_support::TIMEOUT, async { while containers(&unlabelled).await != Some(2) {} })
        .await
        .unwrap();
    assert_eq!(containers(&pod("false")).await, Some(1));
    drop(server);
    assert_eq!(containers(&unlabelled).await, None);

    let server = serve(webhooks().admit_pods_on_failure());
    assert_eq!([containers(&opted_in).await, containers(&unlabelled).await], [Some(2), Some(1)]);
    drop(server);
    assert_eq!(containers(&opted_in).await, Some(1));

    // Configurations are called in the order of their names.
    let remover = informer_webhook::Webhooks::new().mutate_pods(INJECT, |pod: &mut Pod, _: &Review<Pod>| {
        pod.spec.get_or_insert_default().containers.truncate(1);
        Ok(())
    });
    let _remover = install(&cluster, &Operator::new("sidecar-remover", "1").webhooks(remover)).unwrap();
    let _server = serve(webhooks());
    assert_eq!(containers(&opted_in).await, Some(1));
    let _server = serve(webhooks().reinvoke_pod_mutators());
    assert_eq!(containers(&opted_in).await, Some(2));
}

#[derive(serde::Deserialize, serde::Serialize)]
struct TieredQueue {
    metadata: LossyObjectMeta,
    spec: TieredSpec,
}
impl_object!(TieredQueue, Resource::namespaced("example.com", "v1", "queues", "Queue"), LossyObjectMeta);

#[derive(serde::Deserialize, serde::Serialize)]
struct TieredSpec {
    #[serde(default)]
    tiers: Vec<Tier>,
    size: u8,
}

#[derive(serde::Deserialize, serde::Serialize)]
enum Tier {
    Free,
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn value_that_a_function_cannot_read_gives_422_with_its_field() {
    let mut crd = json!(crate::queues::crd());
    for version in crd["spec"]["versions"].as_array_mut().unwrap() {
        let tiers = json!({"type": "array", "items": {"type": "string", "enum": ["Free"]}});
        version["schema"]["openAPIV3Schema"]["properties"]["spec"] =
            json!({"type": "object", "properties": {"tiers": tiers, "size": {"type": "integer"}}});
    }
    let typed = |object: &mut Value| {
        serde_json::from_value::<Option<Vec<Tier>>>(object["spec"]["tiers"].clone())?;
        Ok(())
    };
    let converting = || Webhooks::new().convert::<TieredQueue>("v1beta1", typed, typed);
    let cluster = Cluster::real().unwrap();
    let serve = |webhooks| install(&cluster, &Operator::new("queues", "1").crd(&crd).webhooks(webhooks)).unwrap();
    let check = |version, spec: Value, field: &str| {
        let error = crate::create_with_kubectl(&cluster, &queue(version, spec)).unwrap_err();
        assert!(error.starts_with(&format!(r#"The Queue "a" is invalid: {field}: "#)), "{error}");
    };

    let _server = serve(converting().mutate(|_: &mut TieredQueue, _: &Review<TieredQueue>| Ok(())));
    check("v1", json!({"size": 1, "tiers": ["Free", "Fre"]}), "spec.tiers[1]");
    check("v1beta1", json!({"size": 1, "tiers": ["Fre"]}), "spec.tiers[]");
    check("v1", json!({"size": "1"}), "spec.size");
    check("v1", json!({}), "spec");

    // Only the type has this bound.
    let _server = serve(converting().validate(|_: &TieredQueue, _: &Review<TieredQueue>| Ok(())));
    check("v1", json!({"size": 256}), "spec.size");
    crate::create_with_kubectl(&cluster, &queue("v1beta1", json!({"size": 1, "tiers": ["Free"]}))).unwrap();
}

//! The webhooks behind a real API server.

use crate::queues::{operator, webhooks};
use crate::{Queue, pod, queue};
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_webhook::{Review, WithWebhooks, install};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde_json::json;
use test_support::eventually;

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

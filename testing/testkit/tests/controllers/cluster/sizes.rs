//! Both servers refuse an object that is too large for etcd, and too much data in a ConfigMap or Secret.

use super::admission::definition;
use super::raw::{send, verdict};
use informer_testkit::Cluster;
use serde_json::{Value, json};

on_both_servers!(large_objects_are_refused);

const MIB: usize = 1 << 20;
const ETCD_LIMIT: usize = 3 * MIB / 2;
const THINGS: &str = "/apis/a.io/v1/namespaces/default/things";

fn large_objects_are_refused(cluster: Cluster) {
    let map = json!({"type": "object", "additionalProperties": {"type": "string"}});
    cluster.apply(&definition(json!({"text": {"type": "string"}, "map": map})).to_string()).unwrap();
    json_has_the_limit_of_etcd(&cluster);
    managed_fields_are_dropped_to_fit(&cluster);
    protobuf_has_the_limit_of_etcd(&cluster);
    data_has_one_mebibyte(&cluster);
}

fn thing(name: &str, text: String) -> Value {
    json!({"apiVersion": "a.io/v1", "kind": "Thing", "metadata": {"name": name}, "text": text})
}

#[track_caller]
fn assert_too_large(response: &Value) {
    assert_eq!(verdict(response), "500");
    assert_eq!(response["message"], "etcdserver: request is too large");
}

fn json_has_the_limit_of_etcd(cluster: &Cluster) {
    let apply = |name: &str, text| send(cluster, "APPLY", &format!("{THINGS}/{name}"), &thing(name, text));
    // The rest of the object and etcd's transaction take these bytes. The length of its request id varies.
    let most = ETCD_LIMIT - 456 - conflict_read_bytes(cluster);
    let margin = 4;
    assert_too_large(&apply("a", "x".repeat(most + margin)));
    assert_eq!(cluster.get("things", "a").unwrap(), None);
    assert_eq!(verdict(&apply("a", "x".repeat(most - margin))), "ok");
    assert_too_large(&apply("a", "y".repeat(most + margin)));
    assert_eq!(verdict(&apply("a", "y".repeat(most - margin))), "ok");

    // A POST has a smaller transaction, and can do without `managedFields`.
    let most = ETCD_LIMIT - 300;
    assert_too_large(&send(cluster, "POST", THINGS, &thing("b", "x".repeat(most + margin))));
    assert_eq!(verdict(&send(cluster, "POST", THINGS, &thing("b", "x".repeat(most - margin)))), "ok");

    // Go writes six bytes for this character.
    assert_too_large(&apply("escaped", "<".repeat(ETCD_LIMIT / 6)));
    let huge = apply("huge", "x".repeat(2 * MIB));
    assert_eq!(verdict(&huge), "500");
    assert!(huge["message"].as_str().unwrap().contains("trying to send message larger than max"), "{huge}");
    let large = thing("large", "x".repeat(2_000_000));
    assert_too_large(&send(cluster, "POST", THINGS, &large));
    assert_eq!(verdict(&send(cluster, "POST", &format!("{THINGS}?dryRun=All"), &large)), "ok");
    assert!(cluster.apply(&large.to_string()).unwrap_err().to_string().contains("request is too large"));
}

/// Before Kubernetes 1.38, the transaction of an apply or update also reads the key, in case of a conflict.
fn conflict_read_bytes(cluster: &Cluster) -> usize {
    let version = send(cluster, "GET", "/version", &Value::Null);
    let minor: u32 = version["minor"].as_str().unwrap().trim_end_matches('+').parse().unwrap();
    if minor < 38 { 39 } else { 0 }
}

/// The keys of a map are stored again in `managedFields`.
fn managed_fields_are_dropped_to_fit(cluster: &Cluster) {
    let mut object = thing("keys", String::new());
    object["map"] = (0..1000).map(|number| (format!("{number:01000}"), "")).collect();
    assert_too_large(&send(cluster, "APPLY", &format!("{THINGS}/keys"), &object));
    let created = send(cluster, "POST", THINGS, &object);
    assert_eq!(verdict(&created), "ok");
    assert!(created["metadata"]["managedFields"].is_null());
}

/// JSON needs two bytes for a quote, and protobuf one.
fn protobuf_has_the_limit_of_etcd(cluster: &Cluster) {
    let create = |bytes: usize| {
        let argument = "\"".repeat(MIB / 2) + &"x".repeat(bytes - MIB / 2);
        let spec = json!({"containers": [{"name": "a", "image": "a", "args": [argument]}]});
        let template = json!({"metadata": {"name": "a"}, "template": {"spec": spec}});
        send(cluster, "POST", "/api/v1/namespaces/default/podtemplates", &template)
    };
    assert_too_large(&create(ETCD_LIMIT - 100));
    assert_eq!(verdict(&create(ETCD_LIMIT - 500)), "ok");
}

fn data_has_one_mebibyte(cluster: &Cluster) {
    for (resource, field, refusal) in
        [("configmaps", "data", "422 TooLong []"), ("secrets", "stringData", "422 TooLong data")]
    {
        let binary = if resource == "secrets" { "data" } else { "binaryData" };
        for (bytes, expected) in [(MIB + 1, refusal), (MIB, "ok")] {
            let object =
                json!({"metadata": {"name": "a"}, field: {"a": "\"".repeat(bytes - 2)}, binary: {"b": "AAA="}});
            let response = send(cluster, "POST", &format!("/api/v1/namespaces/default/{resource}"), &object);
            assert_eq!(verdict(&response), expected, "{resource}");
        }
    }
}

//! A kind with a converter and nothing else stores no object that loses a field or fails a list.

use crate::{Queue, create_with_kubectl, kubectl, queue};
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_webhook::{
    BoxError, Installed, Webhooks, WithWebhooks, install, move_field, move_from_annotation, move_to_annotation,
};
use serde_json::{Value, json};
use test_support::eventually;

const QUEUES: &str = "queues.v1.example.com";
const OLD_QUEUES: &str = "queues.v1beta1.example.com";

/// The example's CRD, with more fields in the spec of `v1`, and in that of both versions.
fn crd(storage: &str, only_in_v1: &Value, in_both: &Value) -> Value {
    let mut crd = json!(crate::queues::crd());
    for version in crd["spec"]["versions"].as_array_mut().unwrap() {
        let is_v1 = version["name"] == "v1";
        version["storage"] = (version["name"] == storage).into();
        let fields = &mut version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"];
        json_patch::merge(fields, in_both);
        if is_v1 {
            json_patch::merge(fields, only_in_v1);
        }
    }
    crd
}

fn with_priority(storage: &str) -> Value {
    crd(storage, &json!({"priority": {"type": "integer"}}), &json!({}))
}

fn up(object: &mut Value) -> Result<(), BoxError> {
    move_field(object, "/spec/subject", "/spec/topic")
}

fn down(object: &mut Value) -> Result<(), BoxError> {
    move_field(object, "/spec/topic", "/spec/subject")
}

fn renaming() -> Webhooks {
    Webhooks::new().convert::<Queue>("v1beta1", up, down)
}

fn serve(cluster: &Cluster, crd: Value, webhooks: Webhooks) -> Installed {
    install(cluster, &Operator::new("queue-operator", "1.0.0").crd(crd).webhooks(webhooks)).unwrap()
}

fn new_queue(name: &str, fields: Value) -> Value {
    let mut object = queue("v1", json!({"topic": "orders", "size": 1}));
    json_patch::merge(&mut object, &json!({"metadata": {"name": name}, "spec": fields}));
    object
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn field_that_does_not_come_back_from_storage_is_refused_and_harmless_differences_are_not() {
    let strings = json!({"type": "array", "items": {"type": "string"}});
    let only_in_v1 = json!({
        "priority": {"type": "integer"}, "paused": {"type": "boolean"}, "note": {"type": "string", "nullable": true},
        "durable": {"type": "boolean", "default": true}, "rate": {"type": "number", "default": 1.0}, "zones": strings,
        "retry": {"type": "object", "default": {"after": "1s"}, "properties": {
            "after": {"type": "string"}, "times": {"type": "integer", "default": 3},
        }},
    });
    let normalise = |object: &mut Value| {
        if let Some(Value::Array(tags)) = object.pointer_mut("/spec/tags") {
            *tags = Vec::from_iter(tags.iter().map(|tag| tag.as_str().unwrap().to_lowercase().into()));
            tags.sort_by_key(Value::to_string);
            tags.dedup();
            tags.truncate(2);
        }
        down(object)
    };
    let cluster = Cluster::real().unwrap();
    let webhooks = Webhooks::new().convert::<Queue>("v1beta1", up, normalise);
    let _server = serve(&cluster, crd("v1beta1", &only_in_v1, &json!({"tags": strings})), webhooks);

    for (fields, lost) in [
        (json!({"priority": 3}), "spec.priority"),
        (json!({"durable": false}), "spec.durable"),
        (json!({"zones": ["a"]}), "spec.zones[]"),
        (json!({"tags": ["a", "b", "c"]}), "spec.tags[]"),
    ] {
        let error = create_with_kubectl(&cluster, &new_queue("a", fields)).unwrap_err();
        assert!(error.contains(&format!("{lost} of this Queue would be lost")), "{error}");
    }
    let mut harmless = new_queue("a", json!({"priority": 0, "paused": false, "zones": [], "tags": ["B", "a", "a"]}));
    harmless["spec"]["note"] = Value::Null;
    harmless["spec"]["inNoSchema"] = 1.into();
    harmless["metadata"]["finalizers"] = json!(["example.com/hold"]);
    assert_eq!(create_with_kubectl(&cluster, &harmless).unwrap(), "");
    assert_eq!(cluster.get(QUEUES, "a").unwrap().unwrap()["spec"]["tags"], json!(["a", "b"]));

    let error = cluster.patch(QUEUES, "a", &json!({"spec": {"priority": 3}})).unwrap_err().to_string();
    assert!(error.contains("spec.priority of this Queue would be lost"), "{error}");
    let status = r#"{"status":{"observedGeneration":1}}"#;
    kubectl(&cluster, &format!("patch {QUEUES} a --subresource status --type merge -p {status}"), "").unwrap();
    cluster.patch(QUEUES, "a", &json!({"spec": {"size": 2}})).unwrap();
    kubectl(&cluster, &format!("delete {QUEUES} a --wait=false"), "").unwrap();
    cluster.patch(QUEUES, "a", &json!({"metadata": {"finalizers": null}})).unwrap();
    assert_eq!(cluster.get(QUEUES, "a").unwrap(), None);
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn slow_field_is_admitted_if_the_installed_crd_keeps_it_or_the_old_object_loses_it_too() {
    let cluster = Cluster::real().unwrap();
    cluster.apply(&with_priority("v1").to_string()).unwrap();
    cluster.apply(&new_queue("old", json!({"priority": 3})).to_string()).unwrap();
    let _server = serve(&cluster, with_priority("v1beta1"), renaming());
    let create = |name| create_with_kubectl(&cluster, &new_queue(name, json!({"priority": 3})));
    assert!(create("new").unwrap_err().contains("would be lost"));
    assert_eq!(cluster.get(QUEUES, "old").unwrap().unwrap()["spec"]["priority"], 3);
    cluster.patch(QUEUES, "old", &json!({"spec": {"size": 2}})).unwrap();

    let newer = crd("v1beta1", &json!({}), &json!({"priority": {"type": "integer"}}));
    cluster.apply(&newer.to_string()).unwrap();
    let mut probe = queue("v1beta1", json!({"subject": "orders", "size": 1, "priority": 3}));
    probe["metadata"]["name"] = "probe".into();
    eventually("the API server uses the newer CRD", || cluster.apply(&probe.to_string()).is_ok());
    assert_eq!(create("new").unwrap(), "");
    assert_eq!(cluster.get(QUEUES, "new").unwrap().unwrap()["spec"]["priority"], 3);
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn field_that_a_served_version_erases_is_refused_and_an_object_that_has_it_stays_editable() {
    let cluster = Cluster::real().unwrap();
    let only_in_v1 = json!({
        "priority": {"type": "integer"}, "replicas": {"type": "integer", "default": 1},
        "selector": {"type": "object", "additionalProperties": {"type": "string"}},
        "labels": {"type": "object", "additionalProperties": {"type": "string"}, "default": {}},
        "zones": {"type": "array", "items": {"type": "string"}, "default": ["a", "b"]},
        "retry": {"type": "object", "default": {"after": null, "times": 0}, "properties": {
            "after": {"type": "string", "nullable": true}, "times": {"type": "integer"},
        }},
    });
    let definition = crd("v1", &only_in_v1, &json!({"limit": {"type": "string", "default": "1Gi"}}));
    cluster.apply(&definition.to_string()).unwrap();
    let old =
        json!({"priority": 3, "selector": {"a": "1"}, "labels": {"a": "1"}, "zones": ["a", "b", "c"], "retry": {}});
    cluster.apply(&new_queue("old", old).to_string()).unwrap();
    let normalise = |object: &mut Value| {
        if object["spec"]["limit"] == "1024Mi" {
            object["spec"]["limit"] = "1Gi".into();
        }
        down(object)
    };
    let _server = serve(&cluster, definition.clone(), Webhooks::new().convert::<Queue>("v1beta1", up, normalise));

    let create = |name, fields| create_with_kubectl(&cluster, &new_queue(name, fields));
    for (field, value) in
        [("priority", json!(3)), ("replicas", json!(3)), ("zones", json!(["a"])), ("zones", json!([]))]
    {
        let error = create("new", json!({field: value})).unwrap_err();
        assert!(error.contains(&format!("spec.{field} of this Queue would be lost")), "{error}");
        assert!(error.contains("v1beta1") && error.contains("move_to_annotation"), "{error}");
    }
    assert_eq!(create("new", json!({"replicas": 1, "limit": "1024Mi", "retry": {}})).unwrap(), "");
    assert!(cluster.patch(QUEUES, "new", &json!({"spec": {"priority": 3}})).is_err());
    cluster.patch(QUEUES, "old", &json!({"spec": {"size": 2, "priority": 4}})).unwrap();
    cluster.patch(QUEUES, "old", &json!({"spec": {"selector": {"a": null, "b": "2"}}})).unwrap();
    cluster.patch(QUEUES, "old", &json!({"spec": {"labels": {"b": "2"}, "zones": ["a", "c"]}})).unwrap();
    assert!(cluster.patch(QUEUES, "old", &json!({"spec": {"retry": {"after": "1s"}}})).is_err());
    assert!(cluster.patch(QUEUES, "new", &json!({"spec": {"selector": {"b": "2"}}})).is_err());
    assert!(cluster.patch(QUEUES, "old", &json!({"spec": {"replicas": 2}})).is_err());

    // The installed CRD counts, since it can be newer than the server's.
    let mut retired = definition;
    for version in retired["spec"]["versions"].as_array_mut().unwrap() {
        version["served"] = (version["name"] == "v1").into();
    }
    cluster.apply(&retired.to_string()).unwrap();
    assert_eq!(create("retired", json!({"priority": 3})).unwrap(), "");
}

/// The converter of the manual.
#[test]
#[ignore = "needs a real API server and kubectl"]
fn field_in_an_annotation_survives_storage_and_the_edits_of_an_old_client() {
    const PRIORITY: &str = "example.com/priority";
    let up = |object: &mut Value| up(object).and_then(|()| move_from_annotation(object, PRIORITY, "/spec/priority"));
    let down = |object: &mut Value| down(object).and_then(|()| move_to_annotation(object, "/spec/priority", PRIORITY));
    for storage in ["v1beta1", "v1"] {
        let webhooks = Webhooks::new().convert::<Queue>("v1beta1", up, down).on_annotation_change(PRIORITY);
        webhooks.check_round_trips(&with_priority(storage), &[new_queue("a", json!({"priority": 3}))]).unwrap();
        let cluster = Cluster::real().unwrap();
        let _server = serve(&cluster, with_priority(storage), webhooks);
        let run = |line: &str, input: &Value| assert_eq!(kubectl(&cluster, line, &input.to_string()).unwrap(), "");
        let expect = |spec: Value| {
            let found = cluster.get(QUEUES, "a").unwrap().unwrap();
            assert_eq!(
                (&found["spec"], &found["metadata"]["annotations"][PRIORITY]),
                (&spec, &Value::Null),
                "{storage}"
            );
        };
        let with_size = |size: u8| json!({"topic": "orders", "size": size, "priority": 3});
        let old_queue = |size: u8| queue("v1beta1", json!({"subject": "orders", "size": size}));

        run("apply --server-side -f -", &new_queue("a", json!({"priority": 3})));
        expect(with_size(1));
        let mut read = cluster.get(OLD_QUEUES, "a").unwrap().unwrap();
        read["spec"]["size"] = 2.into();
        run("replace -f -", &read);
        expect(with_size(2));
        cluster.patch(OLD_QUEUES, "a", &json!({"metadata": {"labels": {"a": "b"}}, "spec": {"size": 3}})).unwrap();
        expect(with_size(3));
        run("apply --server-side --field-manager old --force-conflicts -f -", &old_queue(4));
        expect(with_size(4));
        run("apply --server-side --field-manager old -f -", &old_queue(5));
        expect(with_size(5));
        run("apply --server-side -f -", &new_queue("a", json!({"size": 5})));
        expect(json!({"topic": "orders", "size": 5}));

        cluster.patch(OLD_QUEUES, "a", &json!({"metadata": {"annotations": {PRIORITY: "not JSON"}}})).unwrap();
        assert_eq!(cluster.list(QUEUES).unwrap()[0]["metadata"]["annotations"][PRIORITY], "not JSON");
    }
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn object_that_does_not_convert_is_refused_without_a_validator() {
    let strict = |object: &mut Value| match object["spec"]["topic"] == "@daily" {
        true => Err("no macros".into()),
        false => down(object),
    };
    let cluster = Cluster::real().unwrap();
    let _server = serve(&cluster, with_priority("v1"), Webhooks::new().convert::<Queue>("v1beta1", up, strict));
    let error = create_with_kubectl(&cluster, &new_queue("a", json!({"topic": "@daily"}))).unwrap_err();
    assert!(error.contains("this Queue cannot be converted to v1beta1: no macros"), "{error}");
    create_with_kubectl(&cluster, &new_queue("a", json!({}))).unwrap();
    assert_eq!(cluster.list(OLD_QUEUES).unwrap().len(), 1);
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn slow_object_that_fails_once_the_installed_crd_has_pruned_it_is_refused() {
    let strict =
        |object: &mut Value| match object["spec"]["subject"] == "urgent" && object["spec"]["priority"].is_null() {
            true => Err("no priority".into()),
            false => up(object),
        };
    let cluster = Cluster::real().unwrap();
    let _server = serve(&cluster, with_priority("v1beta1"), Webhooks::new().convert::<Queue>("v1beta1", strict, down));
    let error = create_with_kubectl(&cluster, &new_queue("a", json!({"topic": "urgent", "priority": 3}))).unwrap_err();
    assert!(error.contains("this Queue cannot be converted to v1: no priority"), "{error}");
    assert_eq!(cluster.list(QUEUES).unwrap().len(), 0);
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn slow_object_that_is_too_large_only_with_its_managed_fields_is_stored() {
    let map =
        json!({"type": "object", "additionalProperties": {"type": "object", "properties": {"n": {"type": "integer"}}}});
    let cluster = Cluster::real().unwrap();
    let _server = serve(&cluster, crd("v1beta1", &json!({}), &json!({"map": map})), renaming());
    // Each `<` takes six bytes in the API server's JSON, and managedFields repeat the keys.
    let entries = Value::from_iter((0..1_000).map(|at| (format!("{at}{}", "<".repeat(150)), json!({"n": 1}))));
    let mut object = new_queue("a", json!({"map": entries}));
    let fields = Value::from_iter((0..1_500).map(|at| (format!("f:{at}{}", "<".repeat(150)), json!({}))));
    object["metadata"]["managedFields"] = json!([{
        "manager": "other", "operation": "Update", "apiVersion": "example.com/v1", "fieldsType": "FieldsV1",
        "fieldsV1": {"f:spec": {"f:gone": fields}},
    }]);
    create_with_kubectl(&cluster, &object).unwrap();
    let stored = cluster.get(QUEUES, "a").unwrap().unwrap();
    assert_eq!(stored["spec"], object["spec"]);
    assert_eq!(stored["metadata"]["managedFields"], Value::Null);
}

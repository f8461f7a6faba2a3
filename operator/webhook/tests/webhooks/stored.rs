//! Validation and `check_round_trips` agree with the API server about which objects it can store and convert back.

use crate::{Queue, create_with_kubectl, queue};
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_webhook::{BoxError, Installed, Review, Webhooks, WithWebhooks, install};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

#[derive(serde::Deserialize, serde::Serialize)]
struct QueueWithAnySpec {
    metadata: LossyObjectMeta,
    spec: Value,
}
impl_object!(QueueWithAnySpec, Resource::namespaced("example.com", "v1", "queues", "Queue"), LossyObjectMeta);

/// Both versions have `spec.topic`. Only `v1`, which is stored, has `spec.extra` with this schema.
fn crd(extra: Value) -> Value {
    let mut crd = json!(crate::queues::crd());
    for version in crd["spec"]["versions"].as_array_mut().unwrap() {
        let mut fields = json!({"topic": {"type": "string"}});
        let is_storage = version["name"] == "v1";
        if is_storage {
            fields["extra"] = extra.clone();
        }
        version["storage"] = is_storage.into();
        version["schema"]["openAPIV3Schema"]["properties"]["spec"] = json!({"type": "object", "properties": fields});
    }
    crd
}

fn validating() -> Webhooks {
    Webhooks::new().validate(|_: &Queue, _: &Review<Queue>| Ok(()))
}

fn serve(cluster: &Cluster, crd: Value, webhooks: Webhooks) -> Installed {
    install(cluster, &Operator::new("queue-operator", "1.0.0").crd(crd).webhooks(webhooks)).unwrap()
}

/// Creates a Queue whose name is its topic. An apply would also convert parts of it.
fn create(cluster: &Cluster, version: &'static str, topic: &str) -> Result<Value, String> {
    let mut object = queue(version, json!({"topic": topic}));
    object["metadata"]["name"] = topic.into();
    let resource = Resource::namespaced("example.com", version, "queues", "Queue");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let queues = Client::connect(cluster.config()).unwrap().api_of::<DynamicObject>(resource);
        Ok(queues.create("default", &object).await.map_err(|error| error.to_string())?.parse().unwrap())
    })
}

#[test]
#[ignore = "needs a real API server"]
fn converter_may_rely_on_a_default_of_the_storage_version() {
    let up = |_: &mut Value| Ok(());
    let down = |object: &mut Value| {
        let spec = &object["spec"];
        match spec["topic"].as_str() {
            Some("bad") => Err("a bad topic".into()),
            Some("without-default") if spec["extra"] == 3 => Err("a default".into()),
            Some("plain" | "mutate" | "mutated") if spec["extra"] != 3 => Err("no extra".into()),
            _ => Ok(()),
        }
    };
    let webhooks = validating().convert::<Queue>("v1beta1", up, down).mutate(|queue: &mut Queue, _: &Review<Queue>| {
        if queue.spec.topic == "mutate" {
            queue.spec.topic = "mutated".into();
        }
        Ok(())
    });
    let cluster = Cluster::real().unwrap();
    let _server = serve(&cluster, crd(json!({"type": "integer", "default": 3})), webhooks);
    assert_eq!(create(&cluster, "v1beta1", "plain").unwrap()["spec"], json!({"topic": "plain"}));
    assert_eq!(create(&cluster, "v1beta1", "mutate").unwrap()["spec"], json!({"topic": "mutated"}));
    for (topic, cause) in [("bad", "a bad topic"), ("without-default", "a default")] {
        let error = create(&cluster, "v1beta1", topic).unwrap_err();
        assert!(error.contains(&format!("this Queue cannot be converted to v1beta1: {cause}")), "{error}");
    }
    assert_eq!(cluster.list("queues.v1beta1.example.com").unwrap().len(), 2);
}

#[test]
#[ignore = "needs a real API server"]
fn slow_write_in_the_storage_version_is_refused_if_the_installed_crd_lacks_a_default() {
    let with_status = |extra: Value| {
        let mut crd = crd(extra);
        for version in crd["spec"]["versions"].as_array_mut().unwrap() {
            version["subresources"] = json!({"status": {}});
            version["schema"]["openAPIV3Schema"]["properties"]["status"] = json!({"type": "object", "default": {}});
        }
        crd
    };
    let down = |object: &mut Value| {
        if object["spec"]["extra"].is_null() || object["status"].is_null() { Err("no default".into()) } else { Ok(()) }
    };
    let cluster = Cluster::real().unwrap();
    let webhooks = validating().convert::<Queue>("v1beta1", |_| Ok(()), down);
    let _server = serve(&cluster, with_status(json!({"type": "integer", "default": 3})), webhooks);
    create(&cluster, "v1", "first").unwrap();

    cluster.apply(&with_status(json!({"type": "integer"})).to_string()).unwrap();
    // Until the API server uses that CRD, validation passes and the name is taken.
    test_support::eventually("validation refuses the Queue", || {
        create(&cluster, "v1", "first").unwrap_err().contains("cannot be converted to v1beta1: no default")
    });
    assert_eq!(cluster.list("queues.v1beta1.example.com").unwrap().len(), 1);
}

#[test]
#[ignore = "needs a real API server"]
fn defaults_of_a_version_that_is_not_stored_do_not_hide_a_change_of_the_mutator() {
    let mut crd = crd(json!({"type": "integer", "default": 3}));
    for version in crd["spec"]["versions"].as_array_mut().unwrap() {
        version["storage"] = (version["name"] == "v1beta1").into();
    }
    let down = |object: &mut Value| match object["spec"]["extra"] {
        Value::Null => Err("no extra".into()),
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) | Value::Object(_) => Ok(()),
    };
    let set_to_default = |queue: &mut QueueWithAnySpec, _: &Review<QueueWithAnySpec>| {
        queue.spec["extra"] = 3.into();
        Ok(())
    };
    let cluster = Cluster::real().unwrap();
    let _server =
        serve(&cluster, crd, validating().convert::<Queue>("v1beta1", |_| Ok(()), down).mutate(set_to_default));
    let error = create(&cluster, "v1beta1", "a").unwrap_err();
    assert!(error.contains("denied the request") && error.contains("no extra"), "{error}");
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn slow_field_that_only_a_newer_crd_keeps_gives_a_warning() {
    let with_providers = |providers: Value| crd(json!({"type": "object", "properties": providers}));
    let up = |object: &mut Value| {
        if let Some(provider) = object["spec"]["topic"].as_str() {
            object["spec"]["extra"] = json!({provider: "bucket"});
        }
        Ok(())
    };
    let down = |object: &mut Value| match object["spec"]["extra"].as_object() {
        Some(providers) if providers.is_empty() => Err("no provider".into()),
        _ => Ok(()),
    };
    let string = json!({"type": "string"});
    let cluster = Cluster::real().unwrap();
    let _server =
        serve(&cluster, with_providers(json!({"s3": string})), validating().convert::<Queue>("v1beta1", up, down));
    cluster.apply(&with_providers(json!({"s3": string, "gcs": string})).to_string()).unwrap();
    let probe = queue("v1", json!({"topic": "probe", "extra": {"gcs": "bucket"}})).to_string();
    test_support::eventually("the API server uses the newer CRD", || cluster.apply(&probe).is_ok());
    cluster.delete("queues", "a").unwrap();

    let stderr = create_with_kubectl(&cluster, &queue("v1beta1", json!({"topic": "gcs"}))).unwrap();
    assert!(stderr.contains("Warning: this Queue cannot be converted to v1beta1: no provider"), "{stderr}");
    assert_eq!(cluster.get("queues", "a").unwrap().unwrap()["spec"]["extra"], json!({"gcs": "bucket"}));
}

#[test]
#[ignore = "needs a real API server"]
fn slow_field_that_only_a_newer_crd_keeps_is_refused_if_it_does_not_convert() {
    let with_providers = |providers: Value| crd(json!({"type": "object", "properties": providers}));
    let down = |object: &mut Value| match object["spec"]["extra"].get("gcs") {
        Some(_) => Err("an unknown provider".into()),
        None => Ok(()),
    };
    let string = json!({"type": "string"});
    let cluster = Cluster::real().unwrap();
    let webhooks = validating().convert::<Queue>("v1beta1", |_| Ok(()), down);
    let _server = serve(&cluster, with_providers(json!({"s3": string})), webhooks);
    cluster.apply(&with_providers(json!({"s3": string, "gcs": string, "azure": string})).to_string()).unwrap();
    let apply = |provider: &str| {
        cluster.apply(&queue("v1", json!({"topic": "orders", "extra": {provider: "bucket"}})).to_string())
    };
    test_support::eventually("the API server uses the newer CRD", || apply("azure").is_ok());

    let error = apply("gcs").unwrap_err().to_string();
    assert!(error.contains("this Queue cannot be converted to v1beta1: an unknown provider"), "{error}");
    assert_eq!(cluster.list("queues.v1beta1.example.com").unwrap().len(), 1);
}

#[test]
#[ignore = "needs a real API server"]
fn apply_succeeds_when_the_server_converts_a_part_without_metadata() {
    static LACKED_METADATA: AtomicBool = AtomicBool::new(false);
    let convert = |object: &mut Value| {
        LACKED_METADATA.fetch_or(object.get("metadata").is_none(), Ordering::SeqCst);
        Ok(())
    };
    let cluster = Cluster::real().unwrap();
    let webhooks = Webhooks::new().convert::<Queue>("v1beta1", convert, convert);
    let mut crd = crd(json!({"type": "integer"}));
    for version in crd["spec"]["versions"].as_array_mut().unwrap() {
        version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]["extra"] = json!({"type": "integer"});
    }
    let _server = serve(&cluster, crd, webhooks);
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        // A manager that owns a label moves to another version, while a second manager owns a part of the spec.
        let mut labelled = queue("v1", json!({"topic": "first"}));
        labelled["metadata"]["labels"] = json!({"app": "web"});
        for (manager, version, object) in [
            ("other", "v1", queue("v1", json!({"extra": 1}))),
            ("moving", "v1", labelled),
            ("moving", "v1beta1", queue("v1beta1", json!({"topic": "orders"}))),
        ] {
            let client = Client::connect(cluster.config()).unwrap().with_field_manager(manager);
            let resource = Resource::namespaced("example.com", version, "queues", "Queue");
            client.api_of::<DynamicObject>(resource).apply(&Key::new("default", "a"), &object).await.unwrap();
        }
    });
    assert!(LACKED_METADATA.load(Ordering::SeqCst));
    let stored = cluster.get("queues", "a").unwrap().unwrap();
    assert_eq!(stored["metadata"]["labels"], Value::Null);
    assert_eq!(stored["spec"], json!({"topic": "orders", "extra": 1}));
}

#[test]
#[ignore = "needs a real API server"]
fn slow_validation_repeats_no_conversion_and_prunes_and_defaults_as_the_server_does() {
    let number = json!({"type": "integer", "default": 1});
    let item = json!({"type": "object", "default": {}, "properties": {"n": number}});
    let schema = json!({"type": "object", "properties": {
        "missing": item, "null": number, "nullable": {"type": "integer", "default": 1, "nullable": true},
        "nullWithoutDefault": {"type": "integer"}, "missingParent": {"type": "object", "properties": {"n": number}},
        "list": {"type": "array", "items": item}, "map": {"type": "object", "additionalProperties": item},
        "open": {"type": "object", "x-kubernetes-preserve-unknown-fields": true, "properties": {"closed": item}},
        "openList": {"type": "array", "x-kubernetes-preserve-unknown-fields": true, "items": item},
        "embedded": {"type": "object", "x-kubernetes-embedded-resource": true, "properties": {"n": number}},
    }});
    let extra = json!({
        "x": 1, "null": null, "nullable": null, "nullWithoutDefault": null, "list": [null, {"x": 1}, {"n": 2}],
        "map": {"a": null, "b": {"x": 1}}, "open": {"x": null, "closed": {"x": 1}}, "openList": [{"x": 1}],
        "embedded": {"apiVersion": "v1", "kind": "Pod", "x": 1},
    });
    let inputs = Arc::new(Mutex::new(Vec::new()));
    let recording = |output: Value| {
        let inputs = Arc::clone(&inputs);
        move |object: &mut Value| {
            // The API server sets the uid after the conversions for managedFields, and before validation.
            if object["metadata"]["uid"].is_string() {
                inputs.lock().unwrap().push(object["spec"]["extra"].take());
                object["spec"]["extra"] = output.clone();
            }
            Ok(())
        }
    };
    let cluster = Cluster::real().unwrap();
    let webhooks = validating().convert::<Queue>("v1beta1", recording(extra), recording(Value::Null));
    let _server = serve(&cluster, crd(schema), webhooks);
    create(&cluster, "v1beta1", "a").unwrap();

    let stored = cluster.get("queues.v1.example.com", "a").unwrap().unwrap()["spec"]["extra"].take();
    assert_eq!(stored["list"], json!([{"n": 1}, {"n": 1}, {"n": 2}]));
    // Validation converts up, and down with and without pruning. Then the API server converts up and down.
    let mut inputs = inputs.lock().unwrap().clone();
    let unpruned = inputs.remove(2);
    assert_eq!(unpruned["list"], json!([{"n": 1}, {"x": 1, "n": 1}, {"n": 2}]));
    assert_eq!(inputs[..4], [Value::Null, stored.clone(), Value::Null, stored]);
    assert_eq!(inputs.iter().filter(|input| input.is_null()).count(), 2);
}

/// For each topic, the metadata that the converter writes in `v1beta1`, and what is wrong with it.
fn metadata_cases() -> Value {
    json!({
        "string": ["annotations", {"Example.com/size": "3 or 4"}, null],
        "label": ["labels", {"example.com/size": "3"}, null],
        "integer": ["annotations", {"size": 3}, "metadata.annotations[size] must be a string"],
        "null": ["annotations", {"size": null}, "metadata.annotations[size] must be a string"],
        "list": ["annotations", ["size"], "metadata.annotations must be a map"],
        "key": ["annotations", {"/spec/size": "3"}, "metadata.annotations[/spec/size] has an invalid key"],
        "boolean": ["labels", {"large": true}, "metadata.labels[large] must be a string"],
        "value": ["labels", {"size": "3 or 4"}, "metadata.labels[size] is not a valid label"],
    })
}

fn writing_metadata() -> Webhooks {
    let up = |object: &mut Value| -> Result<(), BoxError> {
        if let Some(metadata) = object["metadata"].as_object_mut() {
            metadata.retain(|name, _| name != "labels" && name != "annotations");
        }
        Ok(())
    };
    validating().convert::<Queue>("v1beta1", up, |object| {
        if let Some(topic) = object["spec"]["topic"].as_str() {
            let case = &metadata_cases()[topic];
            object["metadata"][case[0].as_str().unwrap()] = case[1].clone();
        }
        Ok(())
    })
}

#[test]
fn round_trip_fails_for_a_label_or_annotation_that_the_server_rejects() {
    let mut crd = crd(Value::Null);
    crd["spec"]["versions"][0]["schema"] = crd["spec"]["versions"][1]["schema"].clone();
    for (topic, case) in metadata_cases().as_object().unwrap() {
        let example = queue("v1", json!({"topic": topic}));
        let warnings = writing_metadata().admit(&example, None).unwrap().warnings;
        let error = writing_metadata().check_round_trips(&crd, &[example]).err().map(|error| error.to_string());
        let fault = case[2].as_str();
        assert_eq!(error, fault.map(|it| format!("example 1: after the conversion to v1beta1, {it}")));
        assert_eq!(warnings, fault.map(|it| format!("this Queue cannot be converted to v1beta1: {it}")).as_slice());
    }
}

#[test]
#[ignore = "needs a real API server"]
fn slow_server_rejects_the_same_labels_and_annotations() {
    let cluster = Cluster::real().unwrap();
    let _server = serve(&cluster, crd(json!({"type": "integer"})), writing_metadata());
    for (topic, case) in metadata_cases().as_object().unwrap() {
        // This write needs no conversion, so validation only warns.
        create(&cluster, "v1", topic).unwrap();
        match cluster.get("queues.v1beta1.example.com", topic) {
            Ok(found) => assert!(found.is_some() && case[2].is_null(), "{topic}"),
            Err(error) => assert!(case[2].is_string() && error.to_string().contains("invalid metadata"), "{error}"),
        }
    }
}

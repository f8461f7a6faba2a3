//! Nulls on both servers: in built-in maps and lists, and in the library's applies to a CRD that has no nullable field.

use super::raw::send;
use informer_blocking::Child;
use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use serde_json::{Value, json};

const PARTS: Resource = Resource::namespaced("a.io", "v1", "parts", "Part");

on_both_servers!(null_among_strings_becomes_an_empty_string);

fn null_among_strings_becomes_an_empty_string(cluster: Cluster) {
    let get = |resource, name| cluster.get(resource, name).unwrap().unwrap();
    let empty = json!({"a": ""});
    cluster.apply(&definition()).unwrap();
    let metadata = "metadata:\n  name: a\n  labels:\n    a:\n  annotations:\n    a:\n";
    cluster.apply(&format!("apiVersion: a.io/v1\nkind: Part\n{metadata}")).unwrap();
    for kind in ["ConfigMap", "Secret"] {
        cluster.apply(&format!("apiVersion: v1\nkind: {kind}\n{metadata}data:\n  a:\n")).unwrap();
        assert_eq!(get(kind, "a")["data"], empty, "{kind}");
    }
    for kind in ["Part", "ConfigMap", "Secret"] {
        let metadata = get(kind, "a")["metadata"].take();
        assert_eq!([&metadata["labels"], &metadata["annotations"]], [&empty; 2], "{kind}");
    }

    // An apply replaces a stored value, and a merge patch removes the key.
    cluster.patch("configmaps", "a", &json!({"data": {"a": "b"}})).unwrap();
    cluster.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {a: null}}").unwrap();
    assert_eq!(get("configmaps", "a")["data"], empty);
    cluster.patch("configmaps", "a", &json!({"data": {"a": null, "b": "c"}})).unwrap();
    assert_eq!(get("configmaps", "a")["data"], json!({"b": "c"}));

    let container = json!({"name": "a", "image": "a", "args": [null], "resources": {"limits": {"cpu": null}}});
    let spec = json!({"nodeSelector": {"a": null}, "containers": [container]});
    let pod = json!({"metadata": {"name": "a", "labels": {"a": null}}, "spec": spec});
    let pod = send(&cluster, "POST", "/api/v1/namespaces/default/pods", &pod);
    assert_eq!([&pod["metadata"]["labels"], &pod["spec"]["nodeSelector"]], [&empty; 2], "{pod}");
    assert_eq!(pod["spec"]["containers"][0]["args"], json!([""]));
    assert_eq!(pod["spec"]["containers"][0]["resources"]["limits"], json!({"cpu": "0"}));
}

#[derive(Default, serde::Deserialize, serde::Serialize)]
#[serde(default)]
struct Fields {
    text: Value,
    inner: Value,
    list: Value,
}

/// Runs inside another test, which shares its real server.
pub(super) fn check(cluster: &Cluster) {
    cluster.apply(&definition()).unwrap();

    let factory: Factory = cluster.factory().unwrap();
    let parts = factory.informer_of::<DynamicObject>(PARTS);
    let controller = Controller::new(parts.clone()).field_manager("test").manages(&parts);
    let reconciler = controller.only(|part| part.key().name() == "parent").reconcile(|parent, cx| {
        let spec = parent.parse::<Value>()?["spec"].take();
        let text = &spec["text"];
        let fields = json!({"text": text, "inner": {"text": text}, "list": [{"text": text}]});
        let child = Child::new(part("child", fields.clone()));
        cx.apply_child(&parent, if spec["inner"].is_object() { child.keep_nulls() } else { child })?;
        cx.report(&parent, |status: &mut Fields| *status = serde_json::from_value(fields).unwrap())?;
        Ok(End::complete())
    });
    reconciler.may_prune_resource(PARTS).without_status().start();
    let problems = |spec: Value| {
        cluster.apply(&part("parent", spec).to_string()).unwrap();
        cluster.wait_idle(&factory).unwrap().problems
    };

    for spec in [json!({}), json!({"text": "t"}), json!({"list": []})] {
        assert_eq!(problems(spec.clone()), [""; 0], "{spec}");
        for (name, field) in [("parent", "status"), ("child", "spec")] {
            let fields = cluster.get("parts", name).unwrap().unwrap()[field].take();
            assert_eq!([&fields["text"], &fields["inner"]["text"], &fields["list"][0]["text"]], [&spec["text"]; 3]);
        }
    }
    let with_nulls = problems(json!({"inner": {}}));
    assert!(with_nulls.len() == 1 && with_nulls[0].contains(r#"must be of type string: "null""#), "{with_nulls:?}");
}

#[test]
fn empty_key_of_a_fixture_is_dropped_on_the_simulator() {
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(&definition()).unwrap();
    cluster.apply("apiVersion: a.io/v1\nkind: Part\nmetadata: {name: a}\nspec:\n  text: t\n  list:\n").unwrap();
    assert_eq!(cluster.get("parts", "a").unwrap().unwrap()["spec"], json!({"text": "t"}));
}

fn definition() -> String {
    let inner = json!({"type": "object", "properties": {"text": {"type": "string"}}});
    let fields = json!({"type": "object", "properties": {
        "text": {"type": "string"}, "inner": inner, "list": {"type": "array", "items": inner},
    }});
    let mut crd = super::admission::definition(json!({"spec": fields, "status": fields}));
    crd["metadata"]["name"] = "parts.a.io".into();
    crd["spec"]["names"] = json!({"plural": "parts", "kind": "Part"});
    crd["spec"]["versions"][0]["subresources"] = json!({"status": {}});
    crd.to_string()
}

fn part(name: &str, spec: Value) -> Value {
    json!({"apiVersion": "a.io/v1", "kind": "Part", "metadata": {"name": name}, "spec": spec})
}

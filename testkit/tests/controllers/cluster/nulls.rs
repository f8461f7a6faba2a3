//! The library's applies of children and of the status fit a CRD that has no nullable field, on both servers.

use informer_blocking::Child;
use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use serde_json::{Value, json};

const PARTS: Resource = Resource::namespaced("a.io", "v1", "parts", "Part");

/// Runs inside another test, which shares its real server.
pub(super) fn check(cluster: &Cluster) {
    cluster.apply(&definition()).unwrap();

    let factory: Factory = cluster.factory().unwrap();
    let parts = factory.informer_of::<DynamicObject>(PARTS);
    Controller::new(parts.clone()).field_manager("test").manages(&parts).start(|key, cx| {
        let Some(parent) = cx.get(&key).filter(|_| key.name() == "parent") else { return Ok(Outcome::done()) };
        let spec = parent.parse::<Value>()?["spec"].take();
        let text = &spec["text"];
        let fields = json!({"text": text, "inner": {"text": text}, "list": [{"text": text}]});
        let child = Child::new(part("child", fields.clone()));
        cx.apply_child(&parent, if spec["inner"].is_object() { child.keep_nulls() } else { child })?;
        cx.set_status(&parent, fields, Vec::new())?;
        Ok(Outcome::done())
    });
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

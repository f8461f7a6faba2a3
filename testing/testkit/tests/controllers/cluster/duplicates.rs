//! On both servers, an object whose stored lists break a newer schema can still be written.

use super::admission::definition;
use super::raw::{send, verdict};
use informer_testkit::Cluster;
use serde_json::{Value, json};

on_both_servers!(stored_duplicates_do_not_block_updates);

const THINGS: &str = "/apis/a.io/v1/namespaces/default/things";

/// Each condition is a type of one letter and a status, as in `aTrue`.
fn status(conditions: &str) -> Value {
    let condition = |text: &str| json!({"type": text[..1], "status": text[1..]});
    let conditions: Value = conditions.split(' ').map(condition).collect();
    json!({"apiVersion": "a.io/v1", "kind": "Thing", "status": {"conditions": conditions}})
}

fn install(cluster: &Cluster, is_strict: bool) {
    let fields = json!({"type": {"type": "string"}, "status": {"type": "string"}, "note": {"type": "string"}});
    let mut conditions =
        json!({"type": "array", "items": {"type": "object", "required": ["type"], "properties": fields}});
    if is_strict {
        conditions["x-kubernetes-list-type"] = "map".into();
        conditions["x-kubernetes-list-map-keys"] = json!(["type"]);
        conditions["items"]["properties"]["status"]["enum"] = json!(["True", "False"]);
    }
    let set = json!({"type": "array", "items": {"type": "integer"}, "x-kubernetes-list-type": "set"});
    let mut crd =
        definition(json!({"set": set, "status": {"type": "object", "properties": {"conditions": conditions}}}));
    crd["spec"]["versions"][0]["subresources"] = json!({"status": {}});
    cluster.apply(&crd.to_string()).unwrap();
}

fn stored_duplicates_do_not_block_updates(cluster: Cluster) {
    let write = |method, path: &str, body: &Value| verdict(&send(&cluster, method, &format!("{THINGS}/{path}"), body));
    let conditions = |name| cluster.get("things", name).unwrap().unwrap()["status"]["conditions"].take();
    install(&cluster, false);
    let mut noted = status("aTrue aFalse");
    for at in 0..2 {
        noted["status"]["conditions"][at]["note"] = "old".into();
    }
    for (name, stored) in [("patched", status("aTrue aFalse")), ("applied", noted), ("maybe", status("aMaybe"))] {
        cluster.apply(&format!("{{apiVersion: a.io/v1, kind: Thing, metadata: {{name: {name}}}}}")).unwrap();
        assert_eq!(write("PATCH", &format!("{name}/status"), &stored), "ok");
    }
    install(&cluster, true);
    // A real server takes a moment to use the new schema.
    let duplicate = "422 Duplicate status.conditions[1]";
    assert!((0..10_000).any(|_| write("PATCH", "maybe/status?dryRun=All", &status("bTrue bTrue")) == duplicate));

    // While one list has duplicates, any list may get more. The other rules still apply.
    assert_eq!(write("PATCH", "patched/status", &status("aTrue aFalse bTrue bTrue")), "ok");
    assert_eq!(write("PATCH", "patched", &json!({"set": [1, 1]})), "ok");
    assert_eq!(write("PATCH", "patched", &json!({"set": [1]})), "ok");
    assert_eq!(
        write("PATCH", "patched/status", &status("aTrue aFalse cMaybe")),
        "422 NotSupported status.conditions[2].status"
    );
    assert_eq!(write("PATCH", "patched/status", &status("aTrue")), "ok");
    assert_eq!(write("PATCH", "patched/status", &status("aTrue aFalse")), duplicate);
    assert_eq!(write("PATCH", "patched", &json!({"set": [1, 1]})), "422 Duplicate set[1]");

    // An apply keeps the duplicates of another key, and replaces those of its own.
    assert_eq!(write("APPLY", "applied/status", &status("bTrue")), "ok");
    assert_eq!(conditions("applied").as_array().unwrap().len(), 3);
    assert_eq!(write("APPLY", "applied/status", &status("aTrue bTrue")), "ok");
    assert_eq!(conditions("applied"), status("aTrue bTrue")["status"]["conditions"]);

    // An unchanged item of a keyed list is not checked again.
    assert_eq!(write("PATCH", "maybe/status", &status("bTrue aMaybe")), "ok");
}

//! The simulator rejects, or warns of, the names and patterns that a real server rejects.

use super::validation::object;
use informer_sim::__private::take_warnings;
use informer_sim::HttpRequest;
use informer_testkit::Cluster;
use serde_json::{Value, json};

/// Runs inside another test, which shares its real server.
pub(super) fn check(cluster: &Cluster) {
    names_and_patterns_are_checked(cluster);
    replicas_have_their_default(cluster);
}

/// The CRD of the kind `Thing`.
pub(super) fn definition(properties: Value) -> Value {
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": properties}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "things.a.io"},
        "spec": {
            "group": "a.io", "scope": "Namespaced", "names": {"plural": "things", "kind": "Thing"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    })
}

/// Creates an object on the simulator, and returns the warnings that the test kit would print.
pub(super) fn warnings(cluster: &Cluster, path: &str, object: &Value) -> Vec<String> {
    cluster.server(|server| {
        server.call(&HttpRequest::new("POST", path).body(object.to_string())).unwrap();
        take_warnings(server)
    })
}

pub(super) const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

fn named(name: &str, mut object: Value) -> Value {
    object["metadata"]["name"] = name.into();
    object
}

fn names_and_patterns_are_checked(cluster: &Cluster) {
    let metadata = json!({"type": "object", "properties": {"name": {"type": "string", "pattern": "^[a-z]+$"}}});
    let host = json!({"type": "string", "pattern": r"^[\w-.]+$"});
    cluster.apply(&definition(json!({"metadata": metadata, "host": host})).to_string()).unwrap();
    let thing = |host: &str| json!({"apiVersion": "a.io/v1", "kind": "Thing", "host": host});
    cluster.apply(&named("a", thing("a-b.c_d")).to_string()).unwrap();
    let schedule = json!({"schedule": "0 0 1 1 *", "jobTemplate": {"spec": object("Job")["spec"]}});
    for (name, object, cause) in [
        ("1a", thing("a"), "metadata.name in body should match '^[a-z]+$'"),
        ("b", thing("a/b"), r"host in body should match '^[\w-.]+$'"),
        ("db.eu", object("StatefulSet"), "must not contain dots"),
        (&"a".repeat(53), json!({"apiVersion": "batch/v1", "kind": "CronJob", "spec": schedule}), "no more than 52"),
    ] {
        let error = cluster.apply(&named(name, object).to_string()).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

fn replicas_have_their_default(cluster: &Cluster) {
    for kind in ["StatefulSet", "ReplicaSet"] {
        let mut set = named("defaulted", object("Deployment"));
        set["kind"] = kind.into();
        cluster.apply(&set.to_string()).unwrap();
        assert_eq!(cluster.get(kind, "defaulted").unwrap().unwrap()["spec"]["replicas"], 1);
    }
}

#[test]
fn unsupported_pattern_gives_a_warning() {
    let crd = definition(json!({"name": {"type": "string", "pattern": r"^\p{L}+$"}}));
    let warnings = warnings(&Cluster::simulated().unwrap(), CRDS, &crd);
    assert!(warnings.len() == 1 && warnings[0].contains(r"the pattern `^\p{L}+$`"), "{warnings:?}");
}

//! Which resources exist: the validation and versions of CRDs, the built-in kinds, and the objects of a new cluster.

#[path = "../../../../../testing/sim/tests/contract/cases.rs"]
mod cases;

use super::{differing, normal};
use crate::harness::{cluster, eventually};
use cases::{DefinitionCase, two_versions};
use informer_runtime::Config;
use informer_sim::Served;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use test_support::http::{Answer, Endpoint};

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/// What a server did, by the name of the step.
type Log = BTreeMap<String, Value>;

/// Plays the same steps on both servers, and compares their logs.
fn compare(play: impl Fn(&Endpoint, &mut Log)) {
    let cluster = cluster();
    let server = informer_sim::__private::new_cluster(informer_sim::Config::default());
    let served = Served::start(server, "127.0.0.1:0".parse().unwrap()).unwrap();
    let [real, simulated] = [cluster.admin(), Endpoint(Config::from_url(&served.url()).unwrap())].map(|server| {
        server.ask("POST", "/api/v1/namespaces", r#"{"metadata": {"name": "resources"}}"#);
        let mut log = Log::new();
        play(&server, &mut log);
        json!(log)
    });
    let mut unequal = String::new();
    differing("", Some(&real), Some(&simulated), &mut unequal);
    assert!(unequal.is_empty(), "{unequal}");
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The status code, and the field and reason of each cause.
fn verdict(response: &Answer) -> Value {
    let body = response.json();
    let causes = list(&body["details"]["causes"]).iter().map(|it| format!("{} {}", it["field"], it["reason"]));
    // A real server repeats errors about the storage version under this name.
    let causes = causes.filter(|it| !it.starts_with(r#""status.storedVersions""#));
    json!([response.status, causes.collect::<BTreeSet<_>>()])
}

fn wait_for(server: &Endpoint, path: &str, status: u16) {
    eventually(path, || match server.ask("GET", path, "") {
        response if response.status == status => Ok(()),
        response => Err(response.body),
    });
}

#[test]
#[ignore = "needs a real API server"]
fn crds_get_the_same_verdicts() {
    compare(|server, log| {
        for case in DefinitionCase::all() {
            let body = case.crd.to_string();
            let response = server.ask("POST", &format!("{CRDS}?dryRun=All"), &body);
            let name = case.crd["metadata"]["name"].as_str().unwrap();
            let applied = server.ask("APPLY", &format!("{CRDS}/{name}?dryRun=All&fieldManager=a"), &body);
            let expected = case.expects(response.status, &response.json());
            log.insert(case.line.into(), json!([verdict(&response), expected, applied.status < 300]));
        }
    });
}

#[test]
#[ignore = "needs a real API server"]
fn crd_versions_are_served_alike() {
    const CRD: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/things.versions.example.com";
    let [beta, v1, v2] =
        ["v1beta1", "v1", "v2"].map(|it| format!("/apis/versions.example.com/{it}/namespaces/resources/things"));
    let thing = |version: &str, name: &str, spec: Value| {
        let version = format!("versions.example.com/{version}");
        json!({"apiVersion": version, "kind": "Thing", "metadata": {"name": name}, "spec": spec})
    };
    compare(|server, log| {
        let mut send = |method: &str, path: &str, body: Value| {
            let response = server.ask(method, path, &if body.is_null() { String::new() } else { body.to_string() });
            let body: Value = serde_json::from_str(&response.body).unwrap_or_default();
            let mut seen = if path == CRD { verdict(&response) } else { normal(&response) };
            for entry in list(&body["metadata"]["managedFields"]).iter().filter(|_| path != CRD) {
                seen["owners"][format!("{} {}", entry["manager"], entry["subresource"])] = entry["apiVersion"].clone();
            }
            log.insert(format!("{:02} {method} {}", log.len(), path.split('?').next().unwrap()), seen);
            body
        };
        let mut crd = two_versions("versions.example.com");
        send("POST", CRDS, crd.clone());
        for path in [&beta, &v1, "/apis/versions.example.com/v1"] {
            wait_for(server, path, 200);
        }
        send("GET", "/apis/versions.example.com", Value::Null);
        let start = send("GET", &v1, Value::Null)["metadata"]["resourceVersion"].as_str().unwrap().to_owned();
        let mut a = send("POST", &v1, thing("v1", "a", json!({"size": 1, "old": "x", "new": "y"})));
        send("GET", &format!("{beta}/a"), Value::Null);
        send("POST", &beta, thing("v1beta1", "a", json!({})));
        a["spec"]["size"] = 2.into();
        send("PUT", &format!("{v1}/a"), a.clone());
        send("PUT", &format!("{v1}/a"), a);
        send("PATCH", &format!("{v1}/a/status"), json!({"status": {"ready": true}}));
        send("PATCH", &format!("{beta}/a/status"), json!({"status": {"ready": false}}));
        let mut b = thing("v1beta1", "b", json!({"size": 3, "old": "x"}));
        b["metadata"]["finalizers"] = json!(["example.com/a"]);
        send("APPLY", &format!("{beta}/b?fieldManager=one"), b);
        send("APPLY", &format!("{v1}/b?fieldManager=two"), thing("v1", "b", json!({"size": 4})));
        send("APPLY", &format!("{v1}/b?fieldManager=two&force=true"), thing("v1", "b", json!({"size": 4})));
        send("GET", &format!("{v1}?fieldSelector=spec.size%3D4"), Value::Null);
        send("DELETE", &format!("{v1}/b"), Value::Null);
        send("GET", &beta, Value::Null);
        server.must("PATCH", &format!("{beta}/b"), r#"{"metadata": {"finalizers": null}}"#);
        for path in [&beta, &v1] {
            send("GET", &format!("{path}?watch=1&timeoutSeconds=1&resourceVersion={start}"), Value::Null);
        }

        // Move the storage to a new version, then retire the old one.
        let spec = json!({"type": "object", "properties": {"size": {"type": "integer"}}});
        crd["spec"]["versions"][0]["storage"] = false.into();
        crd["spec"]["versions"].as_array_mut().unwrap().push(cases::version("v2", true, spec));
        send("PATCH", CRD, json!({"spec": crd["spec"]}));
        wait_for(server, &v2, 200);
        send("GET", &v2, Value::Null);
        send("GET", &format!("{beta}/a"), Value::Null);
        let without_beta = json!({"spec": {"versions": list(&crd["spec"]["versions"])[1..]}});
        send("PATCH", CRD, without_beta.clone());
        server.must("PATCH", &format!("{v2}/a"), r#"{"spec": {"size": 5}}"#);
        server.must("PATCH", &format!("{CRD}/status"), r#"{"status": {"storedVersions": ["v2"]}}"#);
        send("PATCH", CRD, without_beta);
        wait_for(server, &beta, 404);
        wait_for(server, &v1, 200);
        send("GET", &v1, Value::Null);
        send("PATCH", CRD, json!({"spec": {"scope": "Cluster", "names": {"kind": "Other"}}}));
        server.must("DELETE", CRD, "");
        wait_for(server, &v1, 404);
    });
}

/// Each built-in resource that can be watched, with the path of its API version.
fn stored_resources(server: &Endpoint) -> Vec<(String, Value)> {
    let groups = server.must("GET", "/apis", "");
    let crds = server.must("GET", CRDS, "");
    // The group of a CRD that another test has just deleted may still be listed.
    let is_custom = |group: &Value| {
        group["name"].as_str().unwrap().ends_with("example.com")
            || list(&crds["items"]).iter().any(|crd| crd["spec"]["group"] == group["name"])
    };
    let builtin = list(&groups["groups"]).iter().filter(|group| !is_custom(group));
    let versions = builtin.flat_map(|group| list(&group["versions"])).map(|it| it["groupVersion"].as_str().unwrap());
    let mut found = Vec::new();
    for path in versions.map(|it| format!("/apis/{it}")).chain(["/api/v1".into()]) {
        let all = server.must("GET", &path, "")["resources"].take();
        for resource in list(&all).iter().filter(|it| list(&it["verbs"]).contains(&"watch".into())) {
            let status = format!("{}/status", resource["name"].as_str().unwrap());
            let names = ["name", "singularName", "kind", "namespaced", "shortNames", "categories"];
            let mut facts: Value = names.into_iter().map(|name| (name, resource[name].clone())).collect();
            facts["status"] = list(&all).iter().any(|it| it["name"] == status).into();
            found.push((path.clone(), facts));
        }
    }
    found
}

#[test]
#[ignore = "needs a real API server"]
fn builtin_kinds_are_stored_alike() {
    let pod = r#"{"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}"#;
    let samples = include_str!("kinds.txt").replace(": POD", &format!(": {pod}"));
    let samples = samples.replace(": SELECTOR", r#": {"matchLabels": {"a": "b"}}"#);
    compare(|server, log| {
        for (prefix, resource) in stored_resources(server) {
            let plural = resource["name"].as_str().unwrap();
            let scope = if resource["namespaced"] == true { "/namespaces/resources" } else { "" };
            let collection = format!("{prefix}{scope}/{plural}");
            log.insert(collection.clone(), resource.clone());
            let own: Vec<&str> = samples.lines().filter_map(|it| it.strip_prefix(plural)?.strip_prefix(' ')).collect();
            assert!(!own.is_empty() || matches!(plural, "events" | "customresourcedefinitions"), "no sample: {plural}");
            for (at, sample) in own.into_iter().enumerate() {
                let mut object: Value = serde_json::from_str(sample).unwrap();
                let name = object["metadata"]["name"].as_str().map_or(format!("sample-{at}"), str::to_owned);
                object["metadata"]["name"] = name.as_str().into();
                let path = format!("{collection}/{name}");
                let body = object.to_string();
                let upsert = server.ask("PUT", &format!("{path}?dryRun=All"), &body).status;
                let mut created = server.must("POST", &format!("{collection}?fieldValidation=Strict"), &body);
                let generation = created["metadata"]["generation"].clone();
                let status = status_of(&created);
                created["metadata"]["resourceVersion"].take();
                let unconditional = server.ask("PUT", &format!("{path}?dryRun=All"), &created.to_string()).status;
                let deleted = server.must("DELETE", &format!("{path}?propagationPolicy=Background"), "");
                let seen = json!({
                    "upsert": upsert, "generation": generation, "status": status, "unconditional": unconditional,
                    "deleted": deleted["kind"],
                });
                log.insert(path, seen);
            }
        }
    });
}

/// The status without times and nulls.
fn status_of(object: &Value) -> Value {
    let mut status = super::masked("", object["status"].clone());
    if let Some(fields) = status.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
        fields.entry("lastPhaseTransitionTime").and_modify(|time| *time = "(time)".into());
    }
    status
}

#[test]
#[ignore = "needs a real API server"]
fn namespaces_and_the_version_look_alike() {
    compare(|server, log| {
        let mut send = |method: &str, path: &str, body: &str| {
            let response = server.ask(method, &format!("/api/v1/namespaces{path}"), body);
            log.insert(format!("{} {method} {path}", log.len()), normal(&response));
        };
        for name in ["/default", "/kube-node-lease", "/kube-public", "/kube-system"] {
            wait_for(server, &format!("/api/v1/namespaces{name}"), 200);
            send("GET", name, "");
        }
        send("DELETE", "/kube-system?dryRun=All", "");
        send("POST", "", r#"{"metadata": {"name": "labelled", "labels": {"kubernetes.io/metadata.name": "other"}}}"#);
        send("PUT", "/labelled", r#"{"metadata": {"name": "labelled", "labels": {"a": "b"}}}"#);
        send("PATCH", "/labelled", r#"{"spec": {"finalizers": ["example.com/a"]}}"#);
        let apply = r#"{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "applied"}}"#;
        send("APPLY", "/applied?fieldManager=a", apply);
        send("APPLY", "/applied?fieldManager=a", apply);
        let generated = server.must("POST", "/api/v1/namespaces?dryRun=All", r#"{"metadata": {"generateName": "a-"}}"#);
        assert_eq!(generated["metadata"]["labels"]["kubernetes.io/metadata.name"], generated["metadata"]["name"]);
        let version = server.must("GET", "/version/", "");
        let fields: BTreeSet<&String> = version.as_object().unwrap().keys().collect();
        log.insert("version".into(), json!([fields, version["major"], version["minor"]]));
    });
}

#[test]
#[ignore = "needs a real API server"]
fn autoscaler_versions_show_the_same_object() {
    compare(|server, log| {
        let [v1, v2] =
            ["v1", "v2"].map(|it| format!("/apis/autoscaling/{it}/namespaces/resources/horizontalpodautoscalers"));
        let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"});
        let spec =
            json!({"scaleTargetRef": target, "minReplicas": 1, "maxReplicas": 2, "targetCPUUtilizationPercentage": 50});
        server.must("POST", &v1, &json!({"metadata": {"name": "both"}, "spec": spec}).to_string());
        let status = json!({"status": {"desiredReplicas": 2, "currentCPUUtilizationPercentage": 70}});
        server.must("PATCH", &format!("{v1}/both/status"), &status.to_string());
        for path in [&v1, &v2] {
            let object = server.must("GET", &format!("{path}/both"), "");
            log.insert(path.clone(), json!([object["spec"], object["status"]]));
        }
        server.must("DELETE", &format!("{v2}/both"), "");
        assert_eq!(server.ask("GET", &format!("{v1}/both"), "").status, 404);
    });
}

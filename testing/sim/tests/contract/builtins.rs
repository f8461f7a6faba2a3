//! Built-in kinds: which are served, what the server adds to them, and the objects of a new cluster.

use crate::cases::{definition, version};
use crate::support::{CM, World};
use informer_core::__private::wire::rfc3339_seconds;
use informer_core::Resource;
use informer_sim::__private::new_cluster;
use informer_sim::{Config, Options, Server};
use serde_json::json;
use std::time::SystemTime;

const NAMESPACES: &str = "/api/v1/namespaces";

fn with(server: Server) -> World {
    let mut world = World::new(Config::default());
    world.server = server;
    world
}

fn cluster() -> World {
    with(new_cluster(Config::default()))
}

#[test]
fn only_a_cluster_has_namespaces_and_the_current_time() {
    let now = || SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let mut plain = with(Server::new(Config::default()));
    let mut cluster = cluster();
    plain.server.register_common();
    assert_eq!(plain.get(NAMESPACES).names(), [""; 0]);
    assert_eq!(cluster.get(NAMESPACES).names(), ["default", "kube-node-lease", "kube-public", "kube-system"]);

    let before = now();
    let [fixed, current] = [&mut plain, &mut cluster].map(|it| it.send("POST", CM, r#"{"metadata": {"name": "a"}}"#));
    assert_eq!(fixed.meta("creationTimestamp"), "2026-01-01T00:00:00Z");
    let created = rfc3339_seconds(current.meta("creationTimestamp").as_str().unwrap()).unwrap();
    assert!((before..=now()).contains(&created), "{created} is not {before}");
    assert_eq!([fixed, current].map(|it| it.meta("resourceVersion")), ["2", "2"]);
}

#[test]
fn a_namespace_has_its_label_finalizer_and_phase() {
    let mut world = cluster();
    world.send("POST", NAMESPACES, r#"{"metadata": {"name": "a", "finalizers": ["a.b/c"]}}"#);
    world.send("PATCH", &format!("{NAMESPACES}/a"), r#"{"metadata": {"labels": null}, "spec": null}"#);
    for name in ["a", "default"] {
        let found = world.get(&format!("{NAMESPACES}?labelSelector=kubernetes.io/metadata.name%3D{name}")).json();
        assert_eq!(found["items"][0]["spec"], json!({"finalizers": ["kubernetes"]}));
        assert_eq!(found["items"][0]["status"], json!({"phase": "Active"}));
    }
    assert_eq!(world.send("DELETE", &format!("{NAMESPACES}/a"), "").json()["status"]["phase"], "Terminating");
    assert_eq!(world.send("DELETE", &format!("{NAMESPACES}/default"), "").status, 403);
}

#[test]
fn a_new_object_has_the_initial_status_of_its_kind() {
    let mut world = cluster();
    for (path, expected) in [
        ("/apis/apps/v1/namespaces/n/statefulsets", json!({"replicas": 0, "availableReplicas": 0})),
        ("/apis/batch/v1/namespaces/n/jobs", json!({})),
        ("/api/v1/namespaces/n/services", json!({"loadBalancer": {}})),
        ("/api/v1/namespaces/n/persistentvolumeclaims", json!({"phase": "Pending"})),
    ] {
        let created = world.send("POST", path, r#"{"metadata": {"name": "a"}, "status": {"replicas": 7}}"#);
        assert_eq!(created.json()["status"], expected, "{path}");
    }
}

#[test]
fn a_write_through_autoscaling_v1_keeps_the_fields_of_v2() {
    let mut world = cluster();
    let [v1, v2] = ["v1", "v2"].map(|it| format!("/apis/autoscaling/{it}/namespaces/n/horizontalpodautoscalers"));
    let metric = |name: &str, percent: u32| {
        let target = json!({"type": "Utilization", "averageUtilization": percent});
        json!({"type": "Resource", "resource": {"name": name, "target": target}})
    };
    let spec = |cpu| json!({"maxReplicas": 3, "metrics": [metric("memory", 70), metric("cpu", cpu)]});
    world.send("POST", &v2, &json!({"metadata": {"name": "a"}, "spec": spec(50)}).to_string());
    let expected = json!({"maxReplicas": 3, "targetCPUUtilizationPercentage": 50});
    assert_eq!(world.get(&format!("{v1}/a")).json()["spec"], expected);
    world.send("PATCH", &format!("{v1}/a"), r#"{"spec": {"targetCPUUtilizationPercentage": 60}}"#);
    assert_eq!(world.get(&format!("{v2}/a")).json()["spec"], spec(60));
}

#[test]
fn a_program_can_still_register_or_shadow_a_less_common_kind() {
    let classes = Resource::cluster("storage.k8s.io", "v1", "storageclasses", "StorageClass");
    let autoscalers = Resource::namespaced("autoscaling", "v2", "horizontalpodautoscalers", "HorizontalPodAutoscaler");
    let mut world = with(Server::new(Config::default()));
    world.server.register(autoscalers, Options::default());
    world.server.register_common();
    world.server.register(classes.clone(), Options::default());
    assert_eq!(world.server.put(&classes, r#"{"metadata": {"name": "a"}}"#), Ok(2));

    let mut crd = definition("a.b", [version("v1", true, json!({"type": "object"}))]);
    crd["spec"]["names"]["kind"] = "IPAddress".into();
    world.send("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &crd.to_string());
    assert_eq!(world.server.resources().find(|it| it.kind == "IPAddress").unwrap().group, "a.b");
}

#[test]
fn reviews_fail_clearly_and_the_version_has_two_paths() {
    let mut world = cluster();
    let review = world.send("POST", "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", "{}");
    assert!(review.error().contains("selfsubjectaccessreviews is not simulated"));
    assert_eq!(["/version", "/version/"].map(|path| world.get(path).json()["minor"].clone()), ["36", "36"]);
}

#[test]
fn a_cluster_scoped_object_loses_its_namespace() {
    let mut world = cluster();
    let body = r#"{"metadata": {"name": "a", "namespace": "other"}}"#;
    for (method, path) in [("POST", "/api/v1/nodes"), ("PUT", "/api/v1/nodes/a"), ("PATCH", "/api/v1/nodes/a")] {
        let response = world.send(method, path, body);
        assert_eq!([response.meta("name"), response.meta("namespace")], [json!("a"), json!(null)], "{method}");
    }
    assert_eq!(world.send("POST", CM, body).status, 400);
}

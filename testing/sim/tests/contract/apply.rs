//! Server-side apply, the other patch formats, and CRD schemas.

use crate::support::{CM, Response, World};
use informer_core::Resource;
use informer_sim::{Config, HttpRequest, Options, Server};
use serde_json::{Value, json};
use std::time::Duration;

const WEB: &str = "/apis/apps/v1/namespaces/n/deployments/web";

fn common() -> World {
    let mut world = World::new(Config::default());
    world.server = Server::new(Config::default());
    world.server.register_common();
    world
}

fn patch(world: &mut World, format: &str, target: &str, body: &Value) -> Response {
    let request = HttpRequest::new("PATCH", target).header("content-type", &format!("application/{format}"));
    world.request(request.body(body.to_string()))
}

fn apply(world: &mut World, manager: &str, containers: Value) -> Response {
    let spec = json!({"template": {"spec": {"containers": containers}}});
    let body = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec});
    patch(world, "apply-patch+yaml", &format!("{WEB}?fieldManager={manager}"), &body)
}

fn images(response: &Response) -> Vec<Value> {
    let containers = &response.json()["spec"]["template"]["spec"]["containers"];
    containers.as_array().unwrap().iter().map(|container| container["image"].clone()).collect()
}

#[test]
fn a_repeated_apply_changes_nothing() {
    let mut world = common();
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "stringData": {"a": "b"}});
    let apply_all = |world: &mut World| {
        [
            apply(world, "one", json!([{"name": "a", "env": [], "args": null, "ports": [{"containerPort": 80}]}])),
            apply(world, "two", json!([{"name": "b"}])),
            patch(world, "apply-patch+yaml", "/api/v1/namespaces/n/secrets/s?fieldManager=one", &secret),
        ]
        .map(|response| response.status)
    };
    assert_eq!(apply_all(&mut world), [201, 200, 201]);
    let version = world.server.version();
    world.advance(Duration::from_secs(5));
    assert_eq!(apply_all(&mut world), [200; 3]);
    assert_eq!(world.server.version(), version);
}

#[test]
fn apply_merges_keyed_lists_and_reports_conflicts() {
    let world = &mut common();
    apply(world, "one", json!([{"name": "a", "image": "a1"}]));
    assert_eq!(images(&apply(world, "two", json!([{"name": "b", "image": "b1"}]))), ["a1", "b1"]);
    assert_eq!(
        apply(world, "two", json!([{"name": "a", "image": "a2"}])).error(),
        r#"409 Conflict Apply failed with 1 conflict: conflict with "one": .spec.template.spec.containers[name="a"].image"#
    );
    assert_eq!(images(&apply(world, "two&force=true", json!([{"name": "a", "image": "a2"}]))), ["a2"]);
    let strategic = json!({"spec": {"template": {"spec": {"containers": [{"name": "c", "image": "c1"}]}}}});
    assert_eq!(images(&patch(world, "strategic-merge-patch+json", WEB, &strategic)), ["c1", "a2"]);
}

#[test]
fn malformed_patches_get_a_response_and_leave_the_object_writable() {
    let world = &mut common();
    apply(world, "one", json!([{"name": "a", "image": "a1"}]));
    for value in [json!(null), json!(7), json!("x"), json!([null]), json!([[]]), json!({}), json!({"$patch": 1})] {
        for path in ["", "metadata", "metadata/managedFields", "spec", "spec/strategy", "spec/template/spec/containers"]
        {
            let names = path.rsplit('/').filter(|name| !name.is_empty());
            let mut body = names.fold(value.clone(), |inner, name| json!({name: inner}));
            if body.is_object() {
                body["apiVersion"] = "apps/v1".into();
                body["kind"] = "Deployment".into();
            }
            for format in ["apply-patch+yaml", "strategic-merge-patch+json", "merge-patch+json", "json-patch+json"] {
                for subresource in ["", "/status", "/scale", "-new"] {
                    patch(world, format, &format!("{WEB}{subresource}?fieldManager=two"), &body);
                }
            }
        }
    }
    assert!(images(&apply(world, "one&force=true", json!([{"name": "a", "image": "a2"}]))).contains(&json!("a2")));
}

#[test]
fn a_json_patch_cannot_grow_an_object_without_bound() {
    let world = &mut World::with_five();
    let copies = (0..40).map(|at| json!({"op": "copy", "from": "/metadata", "path": format!("/metadata/{at}")}));
    assert_eq!(patch(world, "json-patch+json", &format!("{CM}/a"), &copies.collect()).status, 413);
}

#[test]
fn a_crd_without_the_status_subresource_treats_status_as_a_plain_field() {
    let world = &mut common();
    let status =
        json!({"type": "object", "properties": {"n": {"type": "integer"}, "d": {"type": "integer", "default": 1}}});
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"status": status}}});
    let crd = json!({"metadata": {"name": "gs.a.b"}, "spec": {
        "group": "a.b", "scope": "Cluster", "names": {"plural": "gs", "kind": "G"},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
    }});
    world.send("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &crd.to_string());
    world.send("POST", "/apis/a.b/v1/gs", r#"{"kind": "G", "metadata": {"name": "g"}}"#);
    assert_eq!(world.send("PATCH", "/apis/a.b/v1/gs/g/status", "{}").error(), r#"404 NotFound gs.a.b "g" not found"#);
    let response = world.send("PATCH", "/apis/a.b/v1/gs/g", r#"{"status": {"n": 2, "unknown": 3}}"#);
    assert_eq!((response.meta("generation"), &response.json()["status"]), (json!(2), &json!({"n": 2, "d": 1})));
    assert_eq!(world.send("PATCH", "/apis/a.b/v1/gs/g", r#"{"status": {"n": "x"}}"#).status, 422);
}

#[test]
fn unsupported_requests_say_so() {
    let world = &mut common();
    assert!(world.get("/api/v1/namespaces/n/pods/p/log").error().contains("pods/log is not simulated"));
    let post = |media: &str, body: &[u8]| HttpRequest::new("POST", CM).header("content-type", media).body(body);
    assert!(world.request(post("application/yaml", b"kind: ConfigMap")).error().contains("is not simulated"));
    let truncated = world.request(post("application/vnd.kubernetes.protobuf", b"k8s\0\x0a\x7f"));
    assert_eq!(truncated.error(), "400 BadRequest error decoding protobuf: a field is truncated");
}

#[test]
fn both_event_apis_show_the_same_objects() {
    let world = &mut common();
    let events = Resource::namespaced("events.k8s.io", "v1", "events", "Event");
    world.server.register(events.clone(), Options::default());
    world.server.put(&events, r#"{"metadata": {"name": "e", "namespace": "n"}, "note": "hello"}"#).unwrap();
    assert_eq!(world.get("/api/v1/namespaces/n/events/e").json()["message"], "hello");
    world.send("DELETE", "/api/v1/namespaces/n/events/e", "");
    assert_eq!(world.server.count(&events), 0);
}

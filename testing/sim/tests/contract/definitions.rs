//! CRDs: validation, warnings and versions.

use crate::cases::{DefinitionCase, definition, two_versions, version};
use crate::support::{CM, Response, World, configmaps};
use informer_core::Resource;
use informer_sim::__private::stored_resources;
use informer_sim::{Config, HttpRequest};
use serde_json::{Value, json};

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const CRD: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/things.a.b";
const BETA: &str = "/apis/a.b/v1beta1/namespaces/n/things";
const V1: &str = "/apis/a.b/v1/namespaces/n/things";

fn apply(crd: &Value) -> HttpRequest {
    let request = HttpRequest::new("PATCH", &format!("{CRD}?fieldManager=test"));
    request.header("content-type", "application/apply-patch+yaml").body(crd.to_string())
}

fn defined(crd: &Value) -> World {
    let mut world = World::new(Config::default());
    let response = world.request(apply(crd));
    assert_eq!(response.status, 201, "{}", response.text());
    world
}

fn create(world: &mut World, path: &str, metadata: Value) -> Response {
    world.send("POST", path, &json!({"kind": "Thing", "metadata": metadata, "spec": {"size": 1}}).to_string())
}

fn owned_by(owner: &Value, name: &str) -> Value {
    let version = &owner["apiVersion"];
    let kind = &owner["kind"];
    let metadata = &owner["metadata"];
    let reference = json!({"apiVersion": version, "kind": kind, "name": metadata["name"], "uid": metadata["uid"]});
    json!({"name": name, "ownerReferences": [reference]})
}

#[test]
fn crds_are_validated() {
    for case in DefinitionCase::all() {
        let mut world = World::new(Config::default());
        let response = world.send("POST", CRDS, &case.crd.to_string());
        assert!(case.expects(response.status, &response.json()), "{}\n{}", case.line, response.text());
        assert_eq!(world.get(CRDS).names().len(), usize::from(response.status == 201), "{}", case.line);
    }
}

#[test]
fn an_invalid_crd_update_changes_nothing() {
    let mut world = defined(&two_versions("a.b"));
    let refused = world.request(apply(&definition("a.b", [version("v1beta1", true, json!({}))])));
    assert!(refused.error().contains("properties[spec].type: Required value"), "{}", refused.text());
    let misspelled = definition("a.b", [version("v1beta1", true, json!({"type": "object", "requried": ["a"]}))]);
    assert!(world.request(apply(&misspelled)).error().ends_with("spec.requried: field not declared in schema"));
    assert_eq!(create(&mut world, V1, json!({"name": "a"})).status, 201);
}

#[test]
#[cfg(not(feature = "cel"))]
fn cel_rules_give_one_warning() {
    use informer_sim::__private::take_warnings;

    let rule = json!({"type": "string", "x-kubernetes-validations": [{"rule": "self != ''"}]});
    let spec = json!({"type": "object", "properties": {"a": rule, "b": {"type": "array", "items": rule}}});
    let mut crd = definition("a.b", [version("v1", true, spec.clone()), version("v2", false, spec)]);
    let mut world = World::new(Config::default());
    let warning = world.request(apply(&crd)).headers["warning"].clone();
    assert!(warning.starts_with(r#"299 - "things.a.b has CEL rules"#) && warning.contains("real API server"));
    assert_eq!(create(&mut world, V1, json!({"name": "a"})).status, 201);

    // A field with the name of the keyword is not a rule.
    let plain = json!({"type": "object", "properties": {"x-kubernetes-validations": {"type": "string"}}});
    let mut world = World::new(Config::default());
    world.server.call(&apply(&definition("a.b", [version("v1", true, plain)]))).unwrap();
    assert_eq!(take_warnings(&mut world.server), [""; 0]);
    for (short_name, warnings) in [("a", 1), ("a", 0), ("b", 0)] {
        crd["spec"]["names"]["shortNames"] = json!([short_name]);
        world.server.call(&apply(&crd)).unwrap();
        assert_eq!(take_warnings(&mut world.server).len(), warnings);
    }
    assert!(!world.get(CRD).headers.contains_key("warning"));
}

#[test]
fn every_version_shows_every_write_under_one_resource_version() {
    let mut world = defined(&two_versions("a.b"));
    let from = world.server.version();
    let watches = [BETA, V1].map(|path| world.open(HttpRequest::get(&format!("{path}?watch=1"))));
    assert_eq!(create(&mut world, V1, json!({"name": "a"})).json()["spec"], json!({"size": 1}));
    assert_eq!(world.get(&format!("{BETA}/a")).json()["spec"], json!({"size": 1, "old": "old"}));
    world.send("PATCH", &format!("{BETA}/a"), r#"{"spec": {"size": 2}}"#);
    assert_eq!(world.get(&format!("{V1}?fieldSelector=spec.size%3D2")).names(), ["a"]);
    world.send("DELETE", CRD, "");
    let expected = [("ADDED", 1), ("MODIFIED", 2), ("DELETED", 4)].map(|(kind, at)| format!("{kind} a@{}", from + at));
    for (watch, version) in watches.into_iter().zip(["a.b/v1beta1", "a.b/v1"]) {
        let watch = world.response(watch);
        assert_eq!((watch.events(), watch.ended), (expected.to_vec(), true));
        assert!(watch.frames().iter().all(|frame| frame["object"]["apiVersion"] == version));
    }
    assert_eq!([BETA, V1].map(|path| world.get(path).status), [404; 2]);
}

#[test]
fn garbage_collection_follows_owners_across_versions_and_a_new_storage_version() {
    let mut crd = two_versions("a.b");
    let mut world = defined(&crd);
    world.server.enable_garbage_collection();
    let map = world.send("POST", CM, r#"{"metadata": {"name": "top"}}"#).json();
    let thing = create(&mut world, V1, owned_by(&map, "a")).json();
    world.send("POST", CM, &json!({"metadata": owned_by(&thing, "bottom")}).to_string());

    crd["spec"]["versions"][0]["storage"] = false.into();
    crd["spec"]["versions"][1]["storage"] = true.into();
    crd["spec"]["versions"][0]["served"] = false.into();
    assert_eq!(world.request(apply(&crd)).json()["status"]["storedVersions"], json!(["v1beta1", "v1"]));
    assert_eq!((world.get(BETA).status, world.get(V1).names().len(), world.server.count(&configmaps())), (404, 1, 2));
    world.send("DELETE", &format!("{CM}/top"), "");
    assert_eq!((world.get(V1).names().len(), world.server.count(&configmaps())), (0, 0));
}

#[test]
fn a_finalizer_removed_through_another_version_releases_the_crd() {
    let mut world = defined(&two_versions("a.b"));
    create(&mut world, BETA, json!({"name": "a", "finalizers": ["a.b/c"]}));
    world.send("DELETE", CRD, "");
    assert_eq!((create(&mut world, V1, json!({"name": "b"})).status, world.get(CRD).status), (403, 200));
    world.send("PATCH", &format!("{V1}/a"), r#"{"metadata": {"finalizers": null}}"#);
    assert_eq!(world.get(CRD).status, 404);
}

#[test]
fn each_version_is_a_resource_but_only_one_is_stored() {
    let world = defined(&two_versions("a.b"));
    let versions = |all: Vec<&Resource>| -> Vec<String> {
        all.into_iter().filter(|it| it.kind == "Thing").map(Resource::api_version).collect()
    };
    assert_eq!(versions(world.server.resources().collect()), ["a.b/v1beta1", "a.b/v1"]);
    assert_eq!(versions(stored_resources(&world.server).collect()), ["a.b/v1beta1"]);
}

#[test]
fn a_version_that_needs_a_webhook_fails_clearly() {
    let mut crd = two_versions("a.b");
    let service = json!({"namespace": "n", "name": "convert"});
    let webhook = json!({"conversionReviewVersions": ["v1"], "clientConfig": {"service": service}});
    crd["spec"]["conversion"] = json!({"strategy": "Webhook", "webhook": webhook});
    let mut world = World::new(Config::default());
    assert!(world.request(apply(&crd)).headers["warning"].contains("serves only its storage version"));
    assert_eq!(create(&mut world, BETA, json!({"name": "a"})).status, 201);
    let expected = "400 BadRequest webhook conversion of things.a.b between v1 and v1beta1 is not simulated by \
                    informer-sim; use a real API server";
    assert_eq!([world.get(V1), create(&mut world, V1, json!({"name": "b"}))].map(|it| it.error()), [expected; 2]);
    assert_eq!(world.get("/apis/a.b").json()["preferredVersion"]["version"], "v1beta1");

    let mut moved = crd.clone();
    moved["spec"]["versions"][0]["storage"] = false.into();
    moved["spec"]["versions"][1]["storage"] = true.into();
    assert!(world.request(apply(&moved)).error().contains("to a new storage version is not simulated"));
    assert_eq!(world.request(apply(&two_versions("a.b"))).status, 200);
    assert_eq!(world.get(V1).names(), ["a"]);
}

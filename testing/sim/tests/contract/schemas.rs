//! How the schema and the scale paths of a CRD restrict and prune its objects.

use crate::cases::{definition, version};
use crate::support::{Response, World};
use informer_core::Resource;
use informer_sim::{Config, HttpRequest};
use serde_json::{Value, json};

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const THINGS: &str = "/apis/a.b/v1/namespaces/n/things";
const THING: Resource = Resource::namespaced("a.b", "v1", "things", "Thing");

/// A server with a CRD whose spec and status both have these properties.
fn serving(properties: Value, subresources: Value) -> World {
    let schema = json!({"type": "object", "properties": properties});
    let mut version = version("v1", true, schema.clone());
    version["schema"]["openAPIV3Schema"]["properties"]["status"] = schema;
    version["subresources"] = subresources;
    let mut world = World::new(Config::default());
    assert_eq!(world.send("POST", CRDS, &definition("a.b", [version]).to_string()).status, 201);
    world
}

fn thing(name: &str, part: &str, fields: Value) -> String {
    json!({"apiVersion": "a.b/v1", "kind": "Thing", "metadata": {"name": name, "namespace": "n"}, part: fields})
        .to_string()
}

/// Applies the spec or the status of the Thing `a`.
fn apply(world: &mut World, part: &str, fields: Value) -> Response {
    let subresource = if part == "status" { "/status" } else { "" };
    let request = HttpRequest::new("PATCH", &format!("{THINGS}/a{subresource}?fieldManager=m&fieldValidation=Strict"));
    world.request(request.header("content-type", "application/apply-patch+yaml").body(thing("a", part, fields)))
}

fn create(world: &mut World, spec: Value) -> Response {
    world.send("POST", &format!("{THINGS}?dryRun=All"), &thing("new", "spec", spec))
}

#[track_caller]
fn assert_invalid(response: &Response, field: &str) {
    assert_eq!(response.status, 422, "{}", response.text());
    let causes = response.json()["details"]["causes"].take();
    assert_eq!(causes.as_array().unwrap().iter().map(|it| &it["field"]).collect::<Vec<_>>(), [field]);
}

#[test]
fn null_in_an_apply_needs_a_nullable_field_or_a_default() {
    let text = json!({"type": "string"});
    let item = json!({"type": "object", "required": ["text"], "properties": {"text": text}});
    let properties = json!({
        "text": text,
        "list": {"type": "array", "items": item},
        "nullable": {"type": "string", "nullable": true},
        "defaulted": {"type": "string", "default": "d"},
        "any": {"x-kubernetes-preserve-unknown-fields": true},
    });
    let world = &mut serving(properties, json!({"status": {}}));
    assert_invalid(&apply(world, "spec", json!({"text": null})), "spec.text");
    for part in ["spec", "status"] {
        let allowed = apply(world, part, json!({"text": "t", "nullable": null, "defaulted": null, "any": null}));
        assert_eq!(allowed.json()[part], json!({"text": "t", "nullable": null, "defaulted": "d"}));
        assert_invalid(&apply(world, part, json!({"text": null})), &format!("{part}.text"));
        assert_invalid(&apply(world, part, json!({"list": [{"text": null}]})), &format!("{part}.list[0].text"));
    }
    assert_eq!(create(world, json!({"text": null})).json()["spec"], json!({"defaulted": "d"}));

    // A null that `put` has stored is not the fault of a later apply.
    world.server.put(&THING, &thing("a", "spec", json!({"text": null}))).unwrap();
    assert_eq!(apply(world, "spec", json!({"nullable": "n"})).status, 200);
}

#[test]
fn field_that_leaves_the_crd_is_hidden_and_then_dropped_by_a_write() {
    let text = json!({"type": "string"});
    let world = &mut serving(json!({"old": text, "kept": text}), json!({}));
    let declare_old = |world: &mut World, is_declared: bool| {
        let properties = if is_declared { json!({"old": text, "kept": text}) } else { json!({"kept": text}) };
        let versions = [version("v1", true, json!({"type": "object", "properties": properties}))];
        let patch = json!({"spec": {"versions": versions}}).to_string();
        assert_eq!(world.send("PATCH", &format!("{CRDS}/things.a.b"), &patch).status, 200);
    };
    let specs = |world: &mut World| [0, 1].map(|at| world.get(THINGS).json()["items"][at]["spec"].take());
    let whole = json!({"old": "o", "kept": "k"});
    let pruned = json!({"kept": "k"});
    let created = ["a", "b"].map(|name| world.send("POST", THINGS, &thing(name, "spec", whole.clone())));

    declare_old(world, false);
    assert_eq!(specs(world), [pruned.clone(), pruned.clone()]);
    assert_eq!(world.get(&format!("{THINGS}/a")).meta("resourceVersion"), created[0].meta("resourceVersion"));
    let strict = world.send("PATCH", &format!("{THINGS}/b?fieldValidation=Strict"), r#"{"spec": {"old": "o"}}"#);
    assert!(strict.error().contains(r#"unknown field "spec.old""#));
    world.send("PATCH", &format!("{THINGS}/b"), r#"{"metadata": {"labels": {"a": "b"}}}"#);

    declare_old(world, true);
    assert_eq!(specs(world), [whole, pruned]);
}

#[test]
fn unknown_field_from_put_survives_a_change_of_the_crd() {
    let world = &mut serving(json!({"kept": {"type": "string"}}), json!({}));
    let spec = json!({"kept": "k", "unknown": "u"});
    world.server.put(&THING, &thing("a", "spec", spec.clone())).unwrap();
    let properties = json!({"kept": {"type": "string"}, "new": {"type": "string"}});
    let versions = [version("v1", true, json!({"type": "object", "properties": properties}))];
    for patch in [json!({"spec": {"names": {"shortNames": ["th"]}}}), json!({"spec": {"versions": versions}})] {
        assert_eq!(world.send("PATCH", &format!("{CRDS}/things.a.b"), &patch.to_string()).status, 200);
        assert_eq!(world.get(&format!("{THINGS}/a")).json()["spec"], spec, "{patch}");
    }
}

#[test]
fn scale_paths_must_have_counts_and_a_string() {
    let properties = json!({
        "replicas": {"type": "integer", "nullable": true},
        "selector": {"x-kubernetes-preserve-unknown-fields": true},
    });
    let scale = json!({
        "specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas",
        "labelSelectorPath": ".spec.selector",
    });
    let world = &mut serving(properties, json!({"status": {}, "scale": scale}));
    assert_invalid(&create(world, json!({"selector": {"matchLabels": {"a": "b"}}})), ".spec.selector");
    assert_eq!(apply(world, "spec", json!({})).status, 201);
    assert_eq!(world.get(&format!("{THINGS}/a/scale")).status, 500);
    for part in ["spec", "status"] {
        for count in [json!(null), json!(-1), json!(1_u32 << 31)] {
            assert_invalid(&apply(world, part, json!({"replicas": count})), &format!(".{part}.replicas"));
        }
        for count in [i32::MAX, 0] {
            assert_eq!(apply(world, part, json!({"replicas": count, "selector": "a=b"})).status, 200);
        }
    }
    assert_eq!(world.get(&format!("{THINGS}/a/scale")).json()["status"], json!({"replicas": 0, "selector": "a=b"}));
}

/// A server whose Things have a scale, with 3 replicas by default. `put` has stored the Thing `a` with this spec.
fn scalable(spec: Value) -> World {
    let scale = json!({"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"});
    let mut world = serving(json!({"replicas": {"type": "integer", "default": 3}}), json!({"scale": scale}));
    world.server.put(&THING, &thing("a", "spec", spec)).unwrap();
    world
}

#[test]
fn scale_path_that_is_unchanged_does_not_block_a_write() {
    let world = &mut scalable(json!({"replicas": -1}));
    let path = format!("{THINGS}/a");
    assert_eq!(world.send("PATCH", &path, r#"{"metadata": {"finalizers": ["a.b/c"]}}"#).status, 200);
    assert_invalid(&world.send("PATCH", &path, r#"{"spec": {"replicas": -2}}"#), ".spec.replicas");
}

#[test]
fn scale_shows_the_default_of_a_missing_count() {
    let world = &mut scalable(json!({}));
    assert_eq!(world.get(&format!("{THINGS}/a/scale")).json()["spec"], json!({"replicas": 3}));
}

#[test]
fn integer_must_fit_an_i64() {
    let world = &mut serving(json!({"n": {"type": "integer", "format": "uint64"}, "f": {"type": "number"}}), json!({}));
    for spec in [json!({"n": i64::MAX}), json!({"n": i64::MIN}), json!({"n": 3.0}), json!({"f": u64::MAX})] {
        assert_eq!(create(world, spec).status, 201);
    }
    assert_invalid(&create(world, json!({"n": 1_u64 << 63})), "spec.n");
    assert_invalid(&apply(world, "spec", json!({"n": u64::MAX})), "spec.n");
}

#[test]
fn additional_properties_without_a_schema_lose_their_fields() {
    let properties = json!({
        "map": {"type": "object", "additionalProperties": true},
        "free": {"type": "object", "additionalProperties": {"x-kubernetes-preserve-unknown-fields": true}},
    });
    let world = &mut serving(properties, json!({}));
    let value = json!({"a": 1, "b": {"c": 2}, "list": [{"c": 2}, 3]});
    let spec = json!({"map": value, "free": value});
    let stored = json!({"map": {"a": 1, "b": {}, "list": [{}, 3]}, "free": value});
    assert_eq!(create(world, spec.clone()).json()["spec"], stored);
    assert_eq!(apply(world, "spec", spec).json()["spec"], stored);
}

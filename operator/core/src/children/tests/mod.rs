//! The rules for children. `checks/system/tests/real_apiserver/children` checks them against a real server.

mod adoption;
mod copies;
mod exact;
mod fights;
mod implied;
mod lifetimes;
mod note_room;
mod ownership;
mod pinned;
mod recreation;
mod released;
mod repair;
mod server;
mod transcript;
mod withdrawal;
mod zero_replicas;

use super::coverage::{Coverage, coverage};
use super::drift::{Drift, Verified};
use super::marker::ANNOTATION;
use super::note::Carried;
use super::step::{ChildStep, Facts};
use super::*;
use crate::fieldset;
use crate::json::merge;
use crate::json::{members, text};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use alloc::{format, vec};
use informer_core::object::{DynamicObject, LossyObjectMeta, Obj, Object, Resource};
use serde_json::{Value, json};

const KINDS: [Resource; 3] = [
    Resource::namespaced("", "v1", "secrets", "Secret"),
    Resource::namespaced("", "v1", "things", "Thing"),
    Resource::cluster("", "v1", "nodes", "Node"),
];

fn merged(mut base: Value, changes: &Value) -> Value {
    members(changes).for_each(|(name, value)| base[name] = value.clone());
    base
}

fn parent_metadata(changes: &Value) -> Value {
    merged(json!({"namespace": "ns", "name": "p", "uid": "u", "resourceVersion": "5", "generation": 2}), changes)
}

fn parent_with(changes: Value) -> Parent {
    let json = json!({"metadata": parent_metadata(&changes)}).to_string();
    Parent::new(&Obj::of(DynamicObject::decode(json.as_bytes(), &KINDS[1]).unwrap()).unwrap(), "my operator".into())
        .unwrap()
}

fn parent() -> Parent {
    parent_with(json!({}))
}

fn child(changes: Value) -> Child {
    merged(json!({"apiVersion": "v1", "kind": "Thing", "metadata": {"name": "c"}}), &changes).into()
}

fn desired(child: Child) -> Desired {
    Desired::new(child, &parent(), KINDS.iter()).unwrap().0
}

fn marker(desired: &Desired) -> &str {
    text(&desired.body()["metadata"]["annotations"][ANNOTATION])
}

fn entry(manager: &str, operation: &str, set: Value) -> Value {
    json!({"manager": manager, "operation": operation, "apiVersion": "v1", "fieldsV1": set})
}

/// The object after an apply that left `set` to our manager.
fn applied(desired: &Desired, set: Value) -> Value {
    let set = merged(
        set,
        &json!({"f:metadata": {"f:annotations": {"f:informer-child": {}}, "f:ownerReferences": {r#"k:{"uid":"u"}"#: {}}}}),
    );
    let server = json!({"uid": "c", "resourceVersion": "9", "generation": 1, "managedFields": [entry("my operator", "Apply", set)]});
    merged(desired.body().clone(), &json!({"metadata": merged(desired.body()["metadata"].clone(), &server)}))
}

fn known(is_parent_confirmed: bool) -> Facts<'static> {
    Facts { is_parent_confirmed, deleted_parent: Some("gone"), ..Facts::default() }
}

fn step(desired: &Desired, live: &Value) -> ChildStep {
    desired.next_step(&parent(), &Stored::Read(live.clone()), &known(true))
}

fn add_entry(live: &mut Value, entry: Value) {
    live["metadata"]["managedFields"].as_array_mut().unwrap().push(entry);
}

fn metadata(json: &Value) -> LossyObjectMeta {
    serde_json::from_str(&json.to_string()).unwrap()
}

#[test]
fn marker_format_and_hash_are_stable() {
    let spec = json!({"spec": {"b": [1, true, "x", 0.5], "a": {}}});
    assert_eq!(marker(&desired(child(spec.clone()))), "1 u a524d67dee023481 prune my operator");
    let copied = json!({"metadata": {"name": "c", "uid": "old"}, "spec": {"a": {}, "b": [1.0, true, "x", 0.5], "c": null}, "status": {}});
    assert_eq!(marker(&desired(child(copied))), marker(&desired(child(spec.clone()))));
    assert_eq!(marker(&desired(child(spec).create_only().keep())), "1 u 0000000000000000 keep my operator");
}

#[test]
fn secret_values_stay_out_of_the_marker_and_are_still_applied() {
    let [old, new] = ["a", "b"].map(|value| desired(child(json!({"kind": "Secret", "stringData": {"k": value}}))));
    assert_eq!(
        (marker(&old), &new.body()["data"], new.body().get("stringData")),
        (marker(&new), &json!({"k": "Yg=="}), None)
    );
    let mut live = applied(&old, json!({"f:data": {"f:k": {}}}));
    let verified = Some(Verified { fingerprint: old.fingerprint, generation: None });
    let drift = |live: &Value| {
        [(&old, None), (&old, verified), (&new, None), (&new, verified)]
            .map(|(one, then)| one.drift(&parent(), live, then))
    };
    assert_eq!(drift(&live), [Drift::None, Drift::None, Drift::Certain, Drift::Certain]);
    live["data"].take(); // a metadata-only cache
    assert_eq!(drift(&live), [Drift::Likely, Drift::Likely, Drift::Likely, Drift::Likely]);
}

#[test]
fn only_a_core_secret_hides_its_data_and_debug_shows_no_body() {
    let other_group = Resource::namespaced("example.com", "v1", "secrets", "Secret");
    for resource in [&KINDS[1], &other_group] {
        let [old, new] = [1, 2].map(|value| {
            let child = child(json!({"apiVersion": resource.api_version(), "kind": resource.kind, "data": value}));
            Desired::new(child, &parent(), [resource].into_iter()).unwrap().0
        });
        assert_ne!(marker(&old), marker(&new), "{resource}");
    }
    let text = format!("{:?}", child(json!({"kind": "Secret", "stringData": {"k": "password"}})));
    assert!(text.starts_with("Child") && !text.contains("password"), "{text}");
}

#[test]
fn child_keeps_its_other_owners_and_names_its_parent_once() {
    let owners = json!([{"uid": "u", "name": "outdated"}, {"uid": "x"}]);
    let desired = desired(child(json!({"metadata": {"name": "c", "ownerReferences": owners}})));
    assert_eq!(desired.body()["metadata"]["ownerReferences"], json!([{"uid": "x"}, parent().reference]));
}

#[test]
fn recreation_needs_the_option_and_never_deletes_a_create_only_child() {
    let plain = || child(json!({}));
    let children = [plain(), plain().create_only(), plain().recreate(), plain().recreate().create_only()];
    assert_eq!(children.map(|child| desired(child).recreation().is_some()), [false, false, true, false]);
}

#[test]
fn status_writer_does_not_make_an_empty_list_doubtful() {
    let desired = desired(child(json!({"spec": []})));
    let mut live = applied(&desired, json!({}));
    let status = merged(entry("kubelet", "Update", json!({"f:spec": {}})), &json!({"subresource": "status"}));
    live["metadata"]["managedFields"].as_array_mut().unwrap().push(status);
    assert_eq!(coverage(desired.body(), &live, "my operator"), Coverage::Complete);
}

#[test]
fn invalid_children_are_refused_with_the_cause() {
    for (changes, namespace, cause) in [
        (json!({"kind": "Other"}), "ns", "Controller::manages"),
        (json!({"apiVersion": "v2"}), "ns", "Controller::manages"),
        (json!({"metadata": {"generateName": "c"}}), "ns", "metadata.name"),
        (json!({"metadata": {"name": "c", "namespace": "other"}}), "ns", "cannot own it"),
        (json!({"kind": "Node"}), "ns", "cannot own it"),
        (json!({}), "", "needs metadata.namespace"),
        (json!({"metadata": {"name": "c", "annotations": 1}}), "ns", "not an object"),
        (
            json!({"metadata": {"name": "c", "ownerReferences": [{"uid": "x", "controller": true}]}}),
            "ns",
            "another controlling owner",
        ),
        (json!({"kind": "Secret", "stringData": {"port": 80}}), "ns", "maps of strings"),
    ] {
        let error =
            Desired::new(child(changes), &parent_with(json!({"namespace": namespace})), KINDS.iter()).err().unwrap();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn coverage_finds_drift_without_comparing_values() {
    use Coverage::{Complete, Doubtful, Unverified};
    let lost = |path: &[&str]| Coverage::Lost(["f:spec"].iter().chain(path).map(ToString::to_string).collect());
    let ports = json!([{"port": 53}, {"port": 53, "p": "UDP"}]);
    let udp = json!({"port": 53, "p": "UDP"});
    let tcp = json!({"port": 53, "p": "TCP"});
    let only_udp = json!({r#"k:{"p":"UDP","port":53}"#: {"f:port": {}, "f:p": {}}});
    let both = merged(only_udp.clone(), &json!({r#"k:{"p":"TCP","port":53}"#: {"f:port": {}}}));
    // The applied value, our set, another manager's set and the cached value.
    for (case, expected) in [
        (json!([{"cpu": "0.5"}, {"f:cpu": {}}, {"f:other": {}}, {"cpu": "500m"}]), Complete),
        (json!([{"a": 1, "b": 1}, {"f:a": {}}, null, {"a": 1}]), lost(&["f:b"])),
        (json!([{}, null, null, null]), lost(&[])),
        (json!([{}, {"f:released": {}}, null, null]), Complete),
        (json!([{"a": 1}, {}, null, {"a": 1}]), Complete),
        (json!([{"a": 1}, {}, {"f:a": {}}, {"a": 2}]), lost(&["f:a"])),
        (json!([{"a": 1}, {}, null, {}]), Doubtful),
        (json!([{"a": "", "b": 0, "c": false, "d": {}, "e": []}, {}, null, {}]), Unverified),
        (json!([{"a": 1}, {}, null, null]), Unverified),
        (json!([[], null, null, null]), Complete),
        (json!([[], null, only_udp, [udp]]), Complete),
        (json!([[], null, {}, null]), Doubtful),
        (json!([[], null, {}, ["x"]]), lost(&[])),
        (json!([["x"], null, {}, ["y"]]), lost(&[])),
        (json!([["x"], {"v:\"x\"": {}}, null, null]), Complete),
        (json!([["x"], {"v:\"y\"": {}}, null, null]), lost(&[])),
        (json!([ports, both, null, [tcp, {"port": 80}, udp]]), Complete),
        (json!([ports, both, null, [udp, tcp]]), Doubtful),
        (json!([ports, both, null, null]), Unverified),
        (json!([ports, only_udp, null, [udp]]), lost(&[])),
    ] {
        let desired = desired(child(json!({"spec": case[0]})));
        let mut live = merged(applied(&desired, json!({"f:spec": case[1]})), &json!({"spec": case[3]}));
        live["metadata"]["managedFields"]
            .as_array_mut()
            .unwrap()
            .insert(0, entry("my operator", "Update", json!({"f:spec": case[2]})));
        assert_eq!(coverage(desired.body(), &live, "my operator"), expected, "{case}");
        let drift = [Some(0), None, Some(1)].map(|generation| {
            desired.drift(&parent(), &live, Some(Verified { fingerprint: desired.fingerprint, generation }))
                != Drift::None
        });
        assert_eq!(drift, [expected >= Unverified, expected >= Doubtful, expected > Doubtful], "{case}");
    }
    let desired = desired(child(json!({"metadata": {"name": "c", "labels": {"a": "b"}}})));
    assert_eq!(coverage(desired.body(), desired.body(), ""), Doubtful);
    assert_eq!(coverage(desired.body(), &applied(&desired, json!({})), "another"), Coverage::Lost(vec![]));
    assert_eq!(
        coverage(desired.body(), &json!({"metadata": {"annotations": desired.body()["metadata"]["annotations"]}}), ""),
        Coverage::Lost(vec![])
    );
}

#[test]
fn create_only_child_is_patched_only_to_restore_its_selector_labels() {
    let metadata = json!({"name": "c", "labels": {"ours": "yes", "other": "x"}});
    let mut desired = desired(child(json!({"metadata": metadata, "spec": 1})).create_only());
    desired.selector = Some("ours=yes".parse().unwrap());
    let mut live = merged(applied(&desired, json!({})), &json!({"spec": 2}));
    let step = |live: &Value| step(&desired, live);
    assert_eq!(step(&live), ChildStep::Done);

    live["metadata"]["labels"].take();
    let ChildStep::Patch(patch) = step(&live) else { panic!("{:?}", step(&live)) };
    assert_eq!((&patch["metadata"]["labels"], patch.get("spec")), (&json!({"ours": "yes"}), None));
}

#[test]
fn parent_is_stale_after_any_change_but_status_and_finalizers() {
    let newer = |changes: Value| metadata(&parent_metadata(&merged(changes, &json!({"resourceVersion": "6"}))));
    assert!(parent().is_current(&newer(json!({"finalizers": ["a"]}))));
    assert!(parent().is_current(&newer(json!({"annotations": {"informer-note-1": "x"}}))));
    let changes = json!({"generation": 3, "uid": "x", "labels": {"a": "b"}, "annotations": {"a": "b"}, "deletionTimestamp": "now"});
    members(&changes).for_each(|(name, value)| assert!(!parent().is_current(&newer(json!({name: value}))), "{name}"));
    let none = json!({"generation": null});
    assert!(parent_with(none.clone()).is_current(&metadata(&parent_metadata(&none))));
    assert!(!parent_with(none.clone()).is_current(&newer(none)));
}

#[test]
fn custom_resource_that_lacks_an_empty_value_has_drifted() {
    let custom = Resource::namespaced("example.com", "v1", "things", "Thing");
    let built_in = Resource::namespaced("networking.k8s.io", "v1", "things", "Thing");
    for (spec, set) in [(json!({"enabled": false}), json!({"f:spec": {}})), (json!([]), json!({}))] {
        let drift = [&custom, &built_in].map(|resource| {
            let child = child(json!({"apiVersion": resource.api_version(), "spec": spec}));
            let desired = Desired::new(child, &parent(), [resource].into_iter()).unwrap().0;
            let live = merged(applied(&desired, set.clone()), &json!({"spec": {}}));
            desired.drift(&parent(), &live, None)
        });
        assert_eq!(drift, [Drift::Likely, Drift::None], "{spec}");
    }
}

#[test]
fn wrong_options_are_refused_with_the_cause() {
    let plain = || child(json!({"spec": {"list": [{"name": "a"}], "ports": [{"port": 1}]}}));
    for (child, cause) in [
        (plain().outlive_parent().recreate_orphaning(), "outlive_parent and recreate exclude each other"),
        (plain().run_once(), "only for a Job"),
        (plain().immutable("spec.class"), "JSON pointer"),
        (plain().immutable("/metadata/labels"), "into the contents"),
        (plain().release("spec.replicas"), "JSON pointer"),
        (plain().release("/spec/"), "JSON pointer"),
        (plain().release("/metadata/ownerReferences"), "identifies the child"),
        (plain().release("/spec/list/0/size"), "selected by their `name`"),
        (plain().release("/spec/ports/*/nodePort"), "each must have a name"),
        (plain().release("/spec/*"), "only the items of a list"),
    ] {
        let error = Desired::new(child, &parent(), KINDS.iter()).err().unwrap();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn nulls_are_kept_on_request_except_in_metadata() {
    let body =
        json!({"metadata": {"name": "c", "creationTimestamp": null, "labels": null}, "spec": {"a": null, "b": 1.0}});
    let [plain, with_nulls] = [child(body.clone()), child(body).keep_nulls()].map(desired);
    assert_eq!([&plain.body()["spec"], &with_nulls.body()["spec"]], [&json!({"b": 1}), &json!({"a": null, "b": 1})]);
    assert_eq!(with_nulls.body()["metadata"].get("labels"), None);
}

#[test]
fn notes_have_a_stable_format_and_are_not_copied_to_children() {
    let key = informer_core::object::Key::new("ns", "c");
    let name = "informer-note-d3d9a23175f3f29e";
    for (note, text) in [
        (Note::Succeeded { template: 0xab, keep: true }, "1 succeeded 00000000000000ab keep Thing/c my operator"),
        (
            Note::Released(Carried(r#"[{"a":"b c"}]"#.into())),
            r#"1 released [{"a":"b\u0020c"}] prune Thing/c my operator"#,
        ),
        (Note::Created, "1 created - prune Thing/c my operator"),
    ] {
        let annotations = json!({name: text});
        assert_eq!(
            note.patch(&parent(), &KINDS[1], &key),
            json!({"metadata": {"uid": "u", "annotations": annotations}})
        );
        let noted = parent_with(json!({"annotations": annotations, "namespace": "restored"}));
        assert_eq!(
            noted.notes.get(&noted, &KINDS[1], &informer_core::object::Key::new("restored", "c")),
            Some(note.clone())
        );
        assert_eq!(noted.notes.prunable().count(), usize::from(!text.contains(" keep ")));
        assert_eq!(note::Notes::of(&metadata(&json!({"annotations": annotations})), "other").prunable().count(), 0);

        let copying = |annotations: Value| {
            let template = json!({"metadata": {"annotations": annotations}});
            desired(child(
                json!({"metadata": {"name": "c", "annotations": annotations}, "spec": {"template": template}}),
            ))
        };
        assert_eq!(marker(&copying(annotations)), marker(&copying(Value::Null)));
    }
}

#[test]
fn pairing_matches_complete_keys_before_defaulted_ones() {
    let names = ["port", "protocol"].map(String::from);
    let stated = [json!({"port": 53}), json!({"port": 53, "protocol": "UDP"}), json!({"port": 80})];
    let stored = [json!({"port": 53, "protocol": "UDP"}), json!({"protocol": "TCP", "port": 53})];
    assert_eq!(fieldset::pair(&stated, &stored, &names), [Some(1), Some(0), None]);
}

//! The rules for children. `conformance/tests/real_apiserver/children` checks them against a real server.

use super::*;
use crate::object::{DynamicObject, LossyObjectMeta, Obj, Object, Resource};
use alloc::string::ToString;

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
    text(&desired.body["metadata"]["annotations"][ANNOTATION])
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
    merged(desired.body.clone(), &json!({"metadata": merged(desired.body["metadata"].clone(), &server)}))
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
        (marker(&old), &new.body["data"], new.body.get("stringData")),
        (marker(&new), &json!({"k": "Yg=="}), None)
    );
    let mut live = applied(&old, json!({"f:data": {"f:k": {}}}));
    let verified = Some(Verified { fingerprint: old.fingerprint, generation: None });
    let drift = |live: &Value| {
        [(&old, None), (&old, verified), (&new, None), (&new, verified)]
            .map(|(one, then)| one.has_drifted(&parent(), live, then))
    };
    assert_eq!(drift(&live), [false, false, true, true]);
    live["data"].take(); // a metadata-only cache
    assert_eq!(drift(&live), [true, false, true, true]);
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
    assert_eq!(desired.body["metadata"]["ownerReferences"], json!([{"uid": "x"}, parent().reference]));
}

#[test]
fn recreation_needs_the_option_and_never_deletes_a_create_only_child() {
    let plain = || child(json!({}));
    let children = [plain(), plain().create_only(), plain().recreate(), plain().recreate().create_only()];
    assert_eq!(children.map(|child| desired(child).may_recreate()), [false, false, true, false]);
}

#[test]
fn status_writer_does_not_make_an_empty_list_doubtful() {
    let desired = desired(child(json!({"spec": []})));
    let mut live = applied(&desired, json!({}));
    let status = merged(entry("kubelet", "Update", json!({"f:spec": {}})), &json!({"subresource": "status"}));
    live["metadata"]["managedFields"].as_array_mut().unwrap().push(status);
    assert_eq!(coverage(&desired.body, &live, "my operator"), Coverage::Unverified);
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
    use Coverage::*;
    let (ports, udp, tcp) = (
        json!([{"port": 53}, {"port": 53, "p": "UDP"}]),
        json!({"port": 53, "p": "UDP"}),
        json!({"port": 53, "p": "TCP"}),
    );
    let only_udp = json!({r#"k:{"p":"UDP","port":53}"#: {"f:port": {}, "f:p": {}}});
    let both = merged(only_udp.clone(), &json!({r#"k:{"p":"TCP","port":53}"#: {"f:port": {}}}));
    // The applied value, our set, another manager's set and the cached value.
    for (case, expected) in [
        (json!([{"cpu": "0.5"}, {"f:cpu": {}}, {"f:other": {}}, {"cpu": "500m"}]), Complete),
        (json!([{"a": 1, "b": 1}, {"f:a": {}}, null, {"a": 1}]), Lost),
        (json!([{}, null, null, null]), Lost),
        (json!([{"a": 1}, {}, null, {"a": 1}]), Complete),
        (json!([{"a": 1}, {}, {"f:a": {}}, {"a": 2}]), Lost),
        (json!([{"a": 1}, {}, null, {}]), Doubtful),
        (json!([{"a": "", "b": 0, "c": false, "d": {}, "e": []}, {}, null, {}]), Unverified),
        (json!([{"a": 1}, {}, null, null]), Unverified),
        (json!([[], null, null, null]), Unverified),
        (json!([[], null, {}, ["x"]]), Doubtful),
        (json!([["x"], null, {}, ["y"]]), Lost),
        (json!([["x"], {"v:\"x\"": {}}, null, null]), Complete),
        (json!([["x"], {"v:\"y\"": {}}, null, null]), Lost),
        (json!([ports, both, null, [tcp, {"port": 80}, udp]]), Complete),
        (json!([ports, both, null, [udp, tcp]]), Doubtful),
        (json!([ports, both, null, null]), Unverified),
        (json!([ports, only_udp, null, [udp]]), Lost),
    ] {
        let desired = desired(child(json!({"spec": case[0]})));
        let mut live = merged(applied(&desired, json!({"f:spec": case[1]})), &json!({"spec": case[3]}));
        live["metadata"]["managedFields"]
            .as_array_mut()
            .unwrap()
            .insert(0, entry("my operator", "Update", json!({"f:spec": case[2]})));
        assert_eq!(coverage(&desired.body, &live, "my operator"), expected, "{case}");
        let drift = [Some(0), None, Some(1)].map(|generation| {
            desired.has_drifted(&parent(), &live, Some(Verified { fingerprint: desired.fingerprint, generation }))
        });
        assert_eq!(drift, [expected >= Unverified, expected >= Doubtful, expected == Lost], "{case}");
    }
    let desired = desired(child(json!({"metadata": {"name": "c", "labels": {"a": "b"}}})));
    assert_eq!(coverage(&desired.body, &desired.body, ""), Doubtful);
    assert_eq!(coverage(&desired.body, &applied(&desired, json!({})), "another"), Lost);
    assert_eq!(
        coverage(&desired.body, &json!({"metadata": {"annotations": desired.body["metadata"]["annotations"]}}), ""),
        Lost
    );
}

#[test]
fn only_our_own_or_an_adopted_object_is_written() {
    let [plain, adopting] = [child(json!({})), child(json!({})).adopt()].map(desired);
    for (changes, expected) in [
        (json!({}), ["Done"; 4]),
        (json!({"annotations": {ANNOTATION: "1 u 1 prune my operator"}}), ["Apply"; 4]),
        (json!({"annotations": null}), ["Read", "Apply", "Apply", "Apply"]),
        (json!({"annotations": {ANNOTATION: "1 u 1 prune other"}}), ["Read", "is managed by", "Apply", "Apply"]),
        (json!({"ownerReferences": null}), ["Read", "ConfirmParent", "ConfirmParent", "Apply"]),
        (json!({"ownerReferences": null, "annotations": null}), ["Read", "without an owner", "ConfirmParent", "Apply"]),
        (
            json!({"ownerReferences": [{"uid": "x", "controller": true}]}),
            ["Read", "controlled", "controlled", "controlled"],
        ),
        (json!({"deletionTimestamp": "now"}), ["Read", "AwaitDeletion", "AwaitDeletion", "AwaitDeletion"]),
    ] {
        let live = json!({"metadata": merged(applied(&plain, json!({}))["metadata"].take(), &changes)});
        let (cached, read) = (Stored::Cached(live.clone()), Stored::Read(live));
        let cases =
            [(&plain, &cached, false), (&plain, &read, false), (&adopting, &read, false), (&adopting, &read, true)];
        for ((desired, stored, confirmed), expected) in cases.into_iter().zip(expected) {
            let step = desired.next_step(&parent(), stored, None, confirmed);
            assert!(format!("{step:?}").contains(expected), "{changes}: {step:?}");
            if let Ok(ChildStep::Apply(body)) = step {
                assert_eq!(["uid", "resourceVersion"].map(|name| text(&body["metadata"][name])), ["c", "9"]);
            }
        }
    }
}

#[test]
fn create_only_child_is_patched_only_to_restore_its_selector_labels() {
    let metadata = json!({"name": "c", "labels": {"ours": "yes", "other": "x"}});
    let mut desired = desired(child(json!({"metadata": metadata, "spec": 1})).create_only());
    desired.selector = Some("ours=yes".parse().unwrap());
    let mut live = merged(applied(&desired, json!({})), &json!({"spec": 2}));
    let step = |live: &Value| desired.next_step(&parent(), &Stored::Read(live.clone()), None, true).unwrap();
    assert_eq!(step(&live), ChildStep::Done);

    live["metadata"]["labels"].take();
    let ChildStep::Patch(patch) = step(&live) else { panic!("{:?}", step(&live)) };
    assert_eq!((&patch["metadata"]["labels"], patch.get("spec")), (&json!({"ours": "yes"}), None));
}

#[test]
fn adoption_takes_the_fields_of_previous_authors_only() {
    let desired = desired(child(json!({"spec": [{"name": "app"}], "metadata": {"name": "c", "labels": {"a": "b"}}})));
    let item = |name: &str| json!({"f:spec": {format!("k:{}", json!({"name": name})): {"f:name": {}}}});
    let live = json!({"metadata": {"managedFields": [
        entry("kubectl", "Update", item("app")),
        entry("sidecar", "Update", item("proxy")),
        entry("labeller", "Update", json!({"f:metadata": {"f:labels": {"f:a": {}}}})),
        merged(entry("scaler", "Update", item("app")), &json!({"subresource": "scale"})),
        entry("old", "Update", json!({"f:old": {}, "f:metadata": {"f:finalizers": {}, "f:ownerReferences": {r#"k:{"uid":"u"}"#: {}}}})),
        entry("my operator", "Update", json!({"f:created": {}})),
        entry("before-first-apply", "Update", json!({"f:other": {}})),
    ]}});
    let own = json!({"f:old": {}, "f:created": {}});
    for (is_adoption, left, set) in [(false, 5, own.clone()), (true, 4, merged(own, &item("app")))] {
        let entries = adoption::take_over(&desired.body, &live, &parent(), is_adoption).unwrap();
        assert_eq!((&entries[left]["fieldsV1"], entries.get(left + 1)), (&set, None));
    }
    assert_eq!(
        adoption::without_placeholder(&live).unwrap(),
        json!(live["metadata"]["managedFields"].as_array().unwrap()[..6])
    );
    // The server ignores an empty list of entries.
    for manager in ["before-first-apply", "kubectl"] {
        let live = json!({"metadata": {"managedFields": [entry(manager, "Update", json!({}))]}});
        assert_eq!(adoption::without_placeholder(&live), None, "{manager}");
    }
}

#[test]
fn deletion_needs_the_owner_and_the_marker() {
    let parents =
        [json!({}), json!({"deletionTimestamp": "now"}), json!({"deletionTimestamp": "now", "finalizers": ["orphan"]})]
            .map(parent_with);
    let marked = |text: &str| (json!({"annotations": {ANNOTATION: text}}), [false; 3]);
    for (changes, expected) in [
        (json!({}), [true, true, false]),
        (json!({"annotations": null}), [false, true, false]),
        (json!({"deletionTimestamp": "now"}), [false, true, false]),
        (json!({"ownerReferences": [{"uid": "x", "controller": true}, {"uid": "u"}]}), [false; 3]),
        marked("1 u 1 keep my operator"),
        marked("1 u 1 prune other"),
        marked("1 x 1 prune my operator"),
        marked("2 u 1 prune my operator"),
    ] {
        let child = metadata(&merged(desired(child(json!({}))).body["metadata"].take(), &changes));
        assert_eq!(parents.each_ref().map(|parent| parent.may_delete(&child)), expected, "{changes}");
    }
}

#[test]
fn parent_is_stale_after_any_change_but_status_and_finalizers() {
    let newer = |changes: Value| metadata(&parent_metadata(&merged(changes, &json!({"resourceVersion": "6"}))));
    assert!(parent().is_current(&newer(json!({"finalizers": ["a"]}))));
    let changes = json!({"generation": 3, "uid": "x", "labels": {"a": "b"}, "annotations": {"a": "b"}, "deletionTimestamp": "now"});
    members(&changes).for_each(|(name, value)| assert!(!parent().is_current(&newer(json!({name: value}))), "{name}"));
    let none = json!({"generation": null});
    assert!(parent_with(none.clone()).is_current(&metadata(&parent_metadata(&none))));
    assert!(!parent_with(none.clone()).is_current(&newer(none)));
}

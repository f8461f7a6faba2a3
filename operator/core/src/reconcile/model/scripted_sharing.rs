//! Scripted histories in which the server rejects the removal of shared fields.

use super::app::HOME;
use super::incidents::Incident;
use super::reconciler::Habit;
use super::script::{ALWAYS, Call, dropped_version, forbidden, scripted, status};
use super::server::{DROPPED_VERSION, Id, Kind};
use super::world::{Setup, World};
use crate::children::Child;
use crate::json::{items, text};
use serde_json::{Value, json};
use std::prelude::rust_2024::*;

/// Matches the applies of shared fields, and no other request.
const SHARED_APPLY: &str = "without force";

fn share(id: &Id, spec: Value) -> Call {
    Call::Apply(Child::new(id.with(json!({"spec": spec}))).shared())
}

/// A parent that has set `spec` on an object whose owner has applied an empty map `spec.tags`.
fn sharing(kind: Kind, spec: Value) -> (World, Id) {
    let id = Id::new(kind, HOME, "theirs");
    let theirs = id.with(json!({"spec": {"tags": {}}}));
    let mut world = World::new(0, scripted());
    world.server.apply(&id, "owner", &theirs).unwrap();
    world.play([share(&id, spec)]);
    // In this server, a new key takes the whole map from its owner.
    world.server.apply(&id, "owner", &theirs).unwrap();
    (world, id)
}

fn invalid(reason: &str, field: &str) -> Value {
    status(422, "Object \"theirs\" is invalid", json!({"reason": reason, "field": field}))
}

fn immutable(field: &str) -> Value {
    invalid("FieldValueInvalid", field)
}

fn is_owned_by_parent(object: &Value) -> bool {
    items(&object["metadata"]["managedFields"]).iter().any(|it| text(&it["manager"]).starts_with("informer-shared-"))
}

#[test]
fn last_key_of_a_map_is_removed_by_emptying_it_unless_the_other_fields_are_invalid() {
    for (size, is_valid, expected) in [
        (None, true, json!({"tags": {}})),
        (Some(2), true, json!({"tags": {}, "size": 2})),
        (Some(2), false, json!({"tags": {"ours": "yes"}, "size": 1})),
    ] {
        let (mut world, id) = sharing(Kind::Database, json!({"tags": {"ours": "yes"}, "size": 1}));
        world.reject(SHARED_APPLY, if is_valid { 1 } else { ALWAYS }, invalid("FieldValueTypeInvalid", "spec.tags"));
        world.reject("dry run", if is_valid { 0 } else { ALWAYS }, immutable("spec.size"));
        world.play(size.map(|size| share(&id, json!({"size": size}))));
        assert_eq!(world.server.get(&id)["spec"], expected);
        assert_eq!(world.is_ready(0), is_valid);
        assert_eq!(world.count_requests("theirs json"), usize::from(is_valid));
    }
}

#[test]
fn immutable_field_of_a_built_in_kind_is_abandoned_with_a_warning() {
    for (fields, may_patch, expected) in [
        (&["spec.class"][..], true, json!({"tags": {}, "class": "a"})),
        (&["spec.class", "spec.size"], true, json!({"tags": {}, "class": "a", "size": 1})),
        (&["spec.class"], false, json!({"tags": {}, "class": "a", "size": 1})),
    ] {
        let (mut world, id) = sharing(Kind::Service, json!({"class": "a", "size": 1}));
        for field in fields {
            world.reject(SHARED_APPLY, if may_patch { 1 } else { ALWAYS }, immutable(field));
        }
        world.reject("theirs merge", if may_patch { 0 } else { ALWAYS }, forbidden());
        world.happen(Incident::Delete, 0);
        world.run_for(1);
        assert!(world.remaining_parents().is_empty());
        assert_eq!(world.server.get(&id)["spec"], expected);
        assert_eq!(is_owned_by_parent(world.server.get(&id)), !may_patch);
        assert!(world.count_events("FieldsAbandoned", "Service home/theirs") > 0);
    }
}

#[test]
fn apply_that_sets_fields_abandons_only_one_that_it_does_not_state() {
    for (field, size) in [("spec.class", 2), ("spec.size", 1)] {
        let (mut world, id) = sharing(Kind::Service, json!({"class": "a", "size": 1}));
        world.reject(SHARED_APPLY, if size == 2 { 1 } else { ALWAYS }, immutable(field));
        world.play([share(&id, json!({"size": 2}))]);
        assert_eq!(world.server.get(&id)["spec"], json!({"tags": {}, "class": "a", "size": size}));
        assert_eq!(world.count_events("FieldsAbandoned", ""), usize::from(size == 2));
    }
}

#[test]
fn field_that_a_crd_does_not_let_go_holds_the_parent_until_it_does() {
    let (mut world, id) = sharing(Kind::Database, json!({"class": "a"}));
    world.reject(SHARED_APPLY, ALWAYS, immutable("spec.class"));
    world.happen(Incident::Delete, 0);
    world.run_for(30);
    world.assert_ready_says("ReconcileFailed", "to leave them there, remove the finalizer");
    assert!(is_owned_by_parent(world.server.get(&id)));

    world.end_rejections();
    world.run_again();
    assert!(world.remaining_parents().is_empty());
    assert_eq!(world.server.get(&id)["spec"], json!({"tags": {}}));
}

#[test]
fn removal_of_shared_fields_migrates_only_the_entries_of_a_dropped_version() {
    let (mut world, id) = sharing(Kind::Database, json!({"class": "a"}));
    for (manager, version) in [("kubectl", DROPPED_VERSION), ("helm", "example.org/v1beta1")] {
        let mut entries = items(&world.server.get(&id)["metadata"]["managedFields"]).to_vec();
        entries.push(json!({"manager": manager, "apiVersion": version, "fieldsV1": {"f:status": {}}}));
        world.tamper(&id, json!({"metadata": {"managedFields": entries}}));
    }
    world.reject(SHARED_APPLY, 1, dropped_version());
    world.play([]);
    let object = world.server.get(&id);
    let versions = items(&object["metadata"]["managedFields"]).iter().map(|entry| text(&entry["apiVersion"]));
    assert_eq!(Vec::from_iter(versions), ["example.org/v1", "example.org/v1", "example.org/v1beta1"]);
    assert_eq!(object["spec"], json!({"tags": {}}));
}

#[test]
fn failed_shared_apply_withdraws_other_fields_only_in_a_swap() {
    let conflict = || status(409, "Apply failed with 1 conflict", Value::Null);
    for (refusal, rival, field, is_swap) in [
        (conflict(), "informer-shared-operator-0", "class", true),
        (conflict(), "informer-shared-operator-0", "size", false),
        (conflict(), "informer-shared-operator-0-keep", "class", false),
        (conflict(), "kubectl", "class", false),
        (forbidden(), "informer-shared-operator-0", "class", false),
    ] {
        let [first, later] = ["first", "later"].map(|name| Id::new(Kind::Service, HOME, name));
        let mut world = World::new(0, Setup { habit: Habit::IgnoresErrors, ..scripted() });
        world.server.apply(&first, rival, &first.with(json!({"spec": {field: "theirs"}}))).unwrap();
        world.server.apply(&later, "owner", &later.with(json!({"spec": {"size": 1}}))).unwrap();
        world.play([share(&later, json!({"class": "ours"}))]);

        // The reconciler leaves its loop at the failure, so it does not come to `later`.
        world.reject("first apply", ALWAYS, refusal);
        world.play([share(&first, json!({"class": "ours"}))]);
        assert_eq!(is_owned_by_parent(world.server.get(&later)), !is_swap, "{rival} {field}");
        assert!(!world.is_ready(0));
    }
}

//! Scripted histories in which a StatefulSet names a create-only Secret.

use super::app::HOME;
use super::incidents::Incident::Failover;
use super::script::{Call, scripted};
use super::server::{Id, Kind};
use super::world::{World, ready};
use crate::children::Child;
use crate::volumes::CHECKED;
use serde_json::{Value, json};
use std::prelude::rust_2024::*;

const ADVICE: &str = "Child::outlive_parent, or with Child::recreate";

fn secret_id() -> Id {
    Id::new(Kind::Secret, HOME, "password")
}

fn set_id() -> Id {
    Id::new(Kind::StatefulSet, HOME, "db")
}

fn secret() -> Child {
    Child::new(secret_id().with(json!({"stringData": {"password": "example"}}))).create_only()
}

/// `spec` replaces members of that of a StatefulSet with retained claims, which names the Secret.
fn set(spec: Value) -> Child {
    let mut set = set_id().with(json!({"spec": {
        "template": {"spec": {"containers": [{"envFrom": [{"secretRef": {"name": "password"}}]}]}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
    }}));
    crate::json::merge(&mut set["spec"], &spec);
    Child::new(set)
}

fn deleting_claims() -> Child {
    set(json!({"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}))
}

fn both_orders(secret: Child, set: Child) -> [[Call; 2]; 2] {
    [[secret.clone(), set.clone()], [set, secret]].map(|children| children.map(Call::Apply))
}

impl World {
    fn owns_secret(&self) -> bool {
        assert!(self.exists(&secret_id()));
        self.server.get(&secret_id())["metadata"]["ownerReferences"][0].is_object()
    }

    #[track_caller]
    fn assert_no_failure(&self) {
        assert_ne!(ready(self.parent(0))["reason"], "ReconcileFailed", "{}", ready(self.parent(0)));
    }
}

/// The parent has an owned Secret, as a release without the rule has generated it.
fn upgraded() -> World {
    let mut world = World::new(0, scripted());
    world.play([Call::Apply(secret())]);
    world.tamper(&secret_id(), json!({"metadata": {"annotations": {CHECKED: null}}}));
    assert!(world.owns_secret());
    world
}

#[test]
fn new_password_that_would_go_before_its_claims_is_refused_in_either_order() {
    for set in [set(json!({})), deleting_claims().outlive_parent()] {
        for calls in both_orders(secret(), set.clone()) {
            let mut world = World::new(0, scripted());
            world.play(calls);
            world.happen(Failover, 0);
            world.run_again();
            world.assert_ready_says("ReconcileFailed", ADVICE);
            // Either there is no data, or its password stays.
            assert_ne!(world.exists(&set_id()), world.owns_secret());

            world.play([secret().outlive_parent(), set.clone()].map(Call::Apply));
            world.assert_no_failure();
            assert!(world.exists(&set_id()) && !world.owns_secret());
        }
    }
}

#[test]
fn secret_that_is_disposable_or_opens_no_retained_claim_keeps_its_owner() {
    let other_secret = json!({"template": {"spec": {"containers": [{"envFrom": [{"secretRef": {"name": "other"}}]}]}}});
    for (secret, set) in [
        (secret().recreate(), set(json!({}))),
        (Child::new(secret_id().header()), set(json!({}))),
        (secret(), deleting_claims()),
        (secret(), set(json!({"volumeClaimTemplates": []}))),
        (secret(), set(other_secret)),
    ] {
        for calls in both_orders(secret, set) {
            let mut world = World::new(0, scripted());
            world.play(calls);
            world.run_again();
            world.assert_no_failure();
            assert!(world.exists(&set_id()) && world.owns_secret());
        }
    }
}

#[test]
fn edit_that_retains_the_claims_is_applied_and_keeps_their_password() {
    let retaining = set(json!({"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain"}}));
    for (before, after) in both_orders(secret(), deleting_claims()).into_iter().zip(both_orders(secret(), retaining)) {
        let mut world = World::new(0, scripted());
        world.play(before);
        world.play(after);
        assert_eq!(
            world.server.get(&set_id())["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"],
            "Retain"
        );
        assert!(!world.owns_secret());
    }
}

#[test]
fn password_of_an_earlier_release_outlives_its_parent_in_either_order() {
    for set in [set(json!({})), set(json!({})).outlive_parent()] {
        for calls in both_orders(secret(), set) {
            let mut world = upgraded();
            let data = world.server.get(&secret_id())["data"].clone();
            world.play(calls);
            world.assert_no_failure();
            assert!(world.exists(&set_id()) && !world.owns_secret());
            assert_eq!(world.server.get(&secret_id())["data"], data);
        }
    }
}

#[test]
fn password_keeps_outliving_without_its_stateful_set_until_it_is_disposable() {
    let mut world = upgraded();
    world.play([secret(), set(json!({}))].map(Call::Apply));
    world.script_next([Call::Apply(secret())]);
    world.server.delete(&set_id());
    world.happen(Failover, 0);
    world.run_again();
    assert!(!world.exists(&set_id()) && !world.owns_secret());

    world.play([Call::Apply(secret().recreate())]);
    assert!(world.owns_secret());
}

#[test]
fn deleted_stateful_set_returns_if_its_password_already_outlives() {
    let mut world = World::new(0, scripted());
    world.play([secret(), deleting_claims()].map(Call::Apply));
    let retaining = set(json!({"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain"}}));
    world.play([secret(), retaining].map(Call::Apply));
    assert!(!world.owns_secret());
    world.server.delete(&set_id());
    world.happen(Failover, 0);
    world.run_again();
    assert!(world.exists(&set_id()) && !world.owns_secret());
}

//! Scripted histories in which a StatefulSet is created beside claims that exist.

use super::app::HOME;
use super::script::{ALWAYS, Call, forbidden, scripted};
use super::server::{Id, Kind};
use super::world::World;
use crate::children::Child;
use serde_json::{Value, json};
use std::prelude::rust_2024::*;

fn id() -> Id {
    Id::new(Kind::StatefulSet, HOME, "db")
}

/// `spec` is added to that of a StatefulSet which deletes its claims when it is scaled down.
fn set(spec: Value) -> Child {
    let mut set = id().with(json!({"spec": {
        "volumeClaimTemplates": [{"metadata": {"name": "data"}}, {"metadata": {"name": "wal"}}],
        "persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"},
    }}));
    crate::json::merge(&mut set["spec"], &spec);
    Child::new(set)
}

fn with_claims(names: &[&str]) -> World {
    let mut world = World::new(0, scripted());
    for name in names {
        let claim = Id::new(Kind::Claim, HOME, name);
        world.server.store(&claim, claim.header());
    }
    world
}

fn created_replicas(claims: &[&str], set: Child) -> Option<u64> {
    let mut world = with_claims(claims);
    world.play([Call::Apply(set)]);
    assert!(world.exists(&id()));
    world.server.get(&id())["spec"]["replicas"].as_u64()
}

const THREE: [&str; 3] = ["data-db-0", "data-db-1", "data-db-2"];

#[test]
fn count_that_is_left_to_others_covers_the_existing_claims() {
    assert_eq!(created_replicas(&THREE, set(json!({}))), Some(3));
    assert_eq!(created_replicas(&THREE, set(json!({"replicas": 2})).release("/spec/replicas")), Some(3));
    assert_eq!(created_replicas(&THREE, set(json!({"replicas": 2})).create_only()), Some(3));
    assert_eq!(created_replicas(&["data-db-0", "wal-db-10"], set(json!({}))), Some(11));
    assert_eq!(created_replicas(&THREE, set(json!({"ordinals": {"start": 1}}))), Some(2));
}

#[test]
fn count_stays_if_it_is_ours_or_loses_no_claim() {
    let retains = json!({"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Retain"}});
    assert_eq!(created_replicas(&THREE, set(retains)), None);
    assert_eq!(created_replicas(&THREE, set(json!({"replicas": 2}))), Some(2));
    assert_eq!(created_replicas(&THREE, set(json!({"replicas": 5})).release("/spec/replicas")), Some(5));
    assert_eq!(created_replicas(&[], set(json!({"replicas": 0})).release("/spec/replicas")), Some(0));
    let others = ["data-db-0", "data-db-2-0", "data-db-02", "logs-db-2", "data-db-20260101"];
    assert_eq!(created_replicas(&others, set(json!({}))), None);
}

#[test]
fn claim_that_is_being_deleted_does_not_count() {
    let mut world = with_claims(&THREE);
    let deleted = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
    world.tamper(&Id::new(Kind::Claim, HOME, THREE[2]), deleted);
    world.play([Call::Apply(set(json!({})))]);
    assert_eq!(world.server.get(&id())["spec"]["replicas"], 2);
}

#[test]
fn stateful_set_is_not_created_while_its_claims_cannot_be_listed() {
    let mut world = with_claims(&THREE);
    world.reject("persistentvolumeclaims?", ALWAYS, forbidden());
    world.play([Call::Apply(set(json!({})))]);
    world.assert_ready_says("ReconcileFailed", "the role does not allow it");
    assert!(!world.exists(&id()));

    world.end_rejections();
    world.run_again();
    assert_eq!(world.server.get(&id())["spec"]["replicas"], 3);
}

//! Scripted histories in which the server refuses the parent's status.

use super::app::{HOME, Spec};
use super::cleanups::Obstacle;
use super::incidents::Incident::{BlockCleanup, Delete, Edit, ToggleMembership};
use super::script::{ALWAYS, Call, forbidden, scripted, status};
use super::server::{Id, Kind};
use super::world::{Setup, World};
use crate::children::Child;
use informer_core::time::Duration;
use serde_json::{Value, json};
use std::prelude::rust_2024::*;

/// Matches every write of the status.
const STATUS: &str = "/status merge";

#[test]
fn deleted_claim_gets_its_event_while_status_writes_are_refused() {
    for refusal in [forbidden(), status(500, "etcd is full", Value::Null)] {
        let mut world = World::new(0, scripted());
        let claim = Id::new(Kind::Claim, HOME, "data-db-0");
        world.server.store(&claim, claim.with(json!({"spec": {"volumeName": "disk"}})));
        let spec = json!({"replicas": 1, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]});
        world.play([Call::Apply(Child::new(Id::new(Kind::StatefulSet, HOME, "db").with(json!({"spec": spec}))))]);

        let is_rejection = refusal == forbidden();
        world.reject(STATUS, ALWAYS, refusal);
        world.tamper(&claim, json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}));
        world.run_again();
        assert_eq!(world.count_events("ClaimDeleted", "data-db-0"), 1);
        assert_eq!(world.count_events("StatusNotWritten", "") > 0, is_rejection);
    }
}

fn invalid() -> Value {
    status(422, "App \"app0000\" is invalid", json!({"reason": "FieldValueInvalid", "field": "status.phase"}))
}

/// A new parent whose reconciler adds one to the stored `phase`. The server refuses the writes that contain `pattern`.
fn refusing(pattern: &str, refusal: Value) -> World {
    let mut world = World::starting(0, Setup { spec: Spec { phases: 5, ..Spec::default() }, ..scripted() });
    world.reject(pattern, ALWAYS, refusal);
    world.run_again();
    world
}

#[test]
fn reconciler_does_not_go_on_from_a_rejected_field() {
    for (pattern, refusal) in [(r#""phase":1"#, invalid()), (STATUS, forbidden())] {
        let mut world = refusing(pattern, refusal);
        world.run_again();
        world.happen(Edit, 0);
        world.run_again();
        assert_eq!(world.count_requests(r#""phase":2"#), 0, "{pattern}");

        world.end_rejections();
        world.run_again();
        assert!(world.is_ready(0) && world.count_requests(r#""phase":2"#) > 0);
    }
}

#[test]
fn edit_discards_a_rejected_field_as_ready_advises() {
    let mut world = refusing(r#""phase":1"#, invalid());
    world.run_again();
    world.assert_ready_says("ReconcileFailed", "an edit of the spec discards");
    world.assert_ready_says("ReconcileFailed", "is invalid");

    world.tamper(&world.setup.app(0).parent(), json!({"spec": {"phases": 0}}));
    world.run_again();
    assert!(world.is_ready(0) && world.parent(0)["status"]["phase"].is_null());
}

#[test]
fn edit_keeps_a_field_while_every_status_is_rejected() {
    let mut world = refusing(STATUS, invalid());
    world.run_again();
    assert_eq!(world.count_requests(r#""phase":2"#), 0);

    // The reconciler does not report the field again.
    world.tamper(&world.setup.app(0).parent(), json!({"spec": {"phases": 0}}));
    world.run_again();
    world.end_rejections();
    world.run_again();
    assert!(world.is_ready(0));
    assert_eq!(world.parent(0)["status"]["phase"], 1);
}

#[test]
fn reconciler_replaces_a_rejected_field_of_a_parent_without_a_generation() {
    let mut world = World::starting(0, Setup { spec: Spec { phases: 5, ..Spec::default() }, ..scripted() });
    world.tamper(&world.setup.app(0).parent(), json!({"metadata": {"generation": null}}));
    world.reject(r#""phase":1"#, ALWAYS, invalid());
    world.run_again();
    world.run_again();
    assert!(world.parent(0)["metadata"]["generation"].is_null());
    assert!(world.parent(0)["status"]["phase"].as_u64() > Some(1));
}

#[test]
fn rejected_field_does_not_hold_a_cleanup() {
    for (pattern, refusal) in [(r#""phase":1"#, invalid()), (STATUS, forbidden())] {
        for incident in [Delete, ToggleMembership] {
            let mut world = refusing(pattern, refusal.clone());
            assert!(world.parent(0)["metadata"]["finalizers"].is_array());
            world.happen(incident, 0);
            world.run_for(30);
            assert!(world.parent(0)["metadata"]["finalizers"].is_null(), "{pattern} {incident:?}");
        }
    }
}

#[test]
fn cleanup_whose_own_field_is_refused_waits_until_its_deadline() {
    for refusal in [forbidden(), invalid(), status(500, "etcd is full", Value::Null)] {
        for cleanup_deadline in [None, Some(Duration::from_secs(300))] {
            let mut world = World::new(0, Setup { cleanup_deadline, ..scripted() });
            world.reject(STATUS, ALWAYS, refusal.clone());
            world.happen(BlockCleanup(Some(Obstacle::UnsavedBackup)), 0);
            world.happen(Delete, 0);
            world.run_for(290);
            assert_eq!(world.remaining_parents(), [0]);

            world.run_for(20);
            assert_eq!(world.remaining_parents().is_empty(), cleanup_deadline.is_some());
            assert_eq!(world.count_events("CleanupAbandoned", ""), usize::from(cleanup_deadline.is_some()));
        }
    }
}

//! Scripted histories in which the server refuses the parent's status.

use super::app::HOME;
use super::script::{ALWAYS, Call, forbidden, scripted, status};
use super::server::{Id, Kind};
use super::world::World;
use crate::operator::children::Child;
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

//! Scripted histories in which other field managers have written to the parent.

use super::incidents::Incident;
use super::reconciler::Mishap;
use super::script::{ALWAYS, forbidden, scripted};
use super::server::DROPPED_VERSION;
use super::world::{Setup, World, ready};
use crate::operator::json::{items, text};
use crate::wire::rfc3339;
use serde_json::{Value, json};
use std::prelude::rust_2024::*;

const CURRENT: &str = "example.com/v1";
const OLDER: &str = "example.com/v1beta1";

impl World {
    /// Replaces the `managedFields` of the parent, which this server does not maintain.
    fn set_managers(&mut self, entries: Value) {
        self.tamper(&self.setup.app(0).parent(), json!({"metadata": {"managedFields": entries}}));
    }

    /// Another client writes a true `Ready` for the current generation.
    fn write_ready(&mut self, unix_seconds: u64) {
        let ready = json!({
            "type": "Ready", "status": "True", "reason": "Ready", "lastTransitionTime": rfc3339(unix_seconds),
            "observedGeneration": self.parent(0)["metadata"]["generation"],
        });
        self.tamper(&self.setup.app(0).parent(), json!({"status": {"conditions": [ready]}}));
    }

    /// Runs a reconciler that always fails, and returns whether `Ready` says so.
    fn reports_failure(&mut self) -> bool {
        self.tenants[0].mishaps = Some((Mishap::Fails, u32::MAX));
        self.run_again();
        ready(self.parent(0))["reason"] == "ReconcileFailed"
    }
}

fn owner_of_ready(manager: &str, member: &str) -> Value {
    let fields = json!({"f:status": {"f:conditions": {r#"k:{"type":"Ready"}"#: {member: {}}}}});
    json!({"manager": manager, "apiVersion": CURRENT, "fieldsV1": fields})
}

#[test]
fn status_migrates_our_entries_and_those_of_a_dropped_version_if_it_may() {
    for (may_patch, expected) in [(true, [CURRENT, CURRENT, OLDER]), (false, [OLDER, DROPPED_VERSION, OLDER])] {
        let mut world = World::new(0, scripted());
        let entries = [("operator-status", OLDER), ("kubectl", DROPPED_VERSION), ("helm", OLDER)];
        world.set_managers(entries.map(|(name, version)| json!({"manager": name, "apiVersion": version})).into());
        world.reject("dry run", if may_patch { 0 } else { ALWAYS }, forbidden());
        world.happen(Incident::Edit, 0);
        world.run_for(1);
        assert_eq!(ready(world.parent(0))["observedGeneration"], 2);
        let entries = items(&world.parent(0)["metadata"]["managedFields"]);
        assert_eq!(Vec::from_iter(entries.iter().map(|entry| text(&entry["apiVersion"]))), expected);
    }
}

#[test]
fn ready_that_may_be_a_copy_of_ours_stays_unless_we_own_a_part_of_it() {
    for is_maintained in [false, true] {
        let mut world = World::new(0, Setup { owns_condition: false, ..scripted() });
        let ours = is_maintained.then(|| owner_of_ready("operator-status", "f:observedGeneration"));
        world.set_managers(ours.into_iter().chain([owner_of_ready("other", "f:status")]).collect());
        world.write_ready(world.seconds());
        assert_eq!(world.reports_failure(), is_maintained);
    }
}

#[test]
fn writer_of_ready_that_has_followed_an_edit_is_not_taken_for_a_backup_tool() {
    for follows_edit in [false, true] {
        let mut world = World::new(0, Setup { owns_condition: false, ..scripted() });
        world.set_managers(json!([owner_of_ready("other", "f:status")]));
        world.write_ready(world.seconds());
        assert!(!world.reports_failure());
        world.happen(Incident::Edit, 0);
        if follows_edit {
            world.write_ready(world.seconds());
        }
        assert!(!world.reports_failure());

        // A condition from before the parent's creation looks restored.
        world.write_ready(1);
        assert_eq!(world.reports_failure(), !follows_edit);
    }
}

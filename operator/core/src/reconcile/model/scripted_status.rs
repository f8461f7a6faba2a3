//! Scripted histories in which other field managers have written to the parent.

use super::incidents::Incident;
use super::script::{ALWAYS, forbidden, scripted};
use super::server::DROPPED_VERSION;
use super::world::{World, ready};
use crate::json::{items, text};
use serde_json::{Value, json};
use std::prelude::rust_2024::*;

const CURRENT: &str = "example.com/v1";
const OLDER: &str = "example.com/v1beta1";

impl World {
    /// Replaces the `managedFields` of the parent, which this server does not maintain.
    fn set_managers(&mut self, entries: Value) {
        self.tamper(&self.setup.app(0).parent(), json!({"metadata": {"managedFields": entries}}));
    }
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

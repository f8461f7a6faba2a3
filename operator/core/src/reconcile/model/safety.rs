//! What no write of the operator may do, whatever its reconciler does: claim readiness, or destroy something, without proof.

use super::app::{FINALIZER, INVALID_ADDRESS, Spec, ZONES, index, is_member, wanted_zones};
use super::driver::Run;
use super::server::{Change, Kind};
use super::world::{Password, World, ready};
use crate::json::{items, text};
use informer_core::time::Time;
use serde_json::Value;
use std::prelude::rust_2024::*;

/// What has really happened in one reconcile, whatever the machine has recorded.
pub(super) struct Witness {
    /// The generation for which the user's function has made all of its calls with success.
    pub(super) completed: Option<i64>,
    pub(super) has_failed_call: bool,
    /// The reconciler has come to its end, and has promised to go on after each failed apply.
    pub(super) may_prune_after_failure: bool,
    /// The cleanup has returned paused.
    pub(super) is_paused: bool,
    /// The operator has warned that it gives up the cleanup.
    pub(super) has_warned_of_abandoning: bool,
    /// Since when this process has been able to clean up after the parent.
    pub(super) leaving_since: Option<Time>,
    /// Each spec that the server has had during the reconcile; `None` while the parent was leaving.
    specs: Vec<Option<Spec>>,
    /// The claim was already being deleted when the reconcile began.
    pub(super) had_deleted_claim: bool,
}

impl Witness {
    pub(super) fn new(world: &World, index: usize, leaving_since: Option<Time>) -> Self {
        let mut witness = Witness {
            completed: None,
            has_failed_call: false,
            may_prune_after_failure: false,
            is_paused: false,
            has_warned_of_abandoning: false,
            leaving_since,
            specs: Vec::new(),
            had_deleted_claim: world.has_deleted_claim(index),
        };
        witness.see(world.parent(index));
        witness
    }

    pub(super) fn see(&mut self, parent: &Value) {
        self.specs.push((is_member(parent) && !is_deleted(parent)).then(|| Spec::of(parent)));
    }

    /// True if the parent was leaving, or if a complete reconcile has met a spec that does not want something.
    fn proves_unwanted(&self, is_wanted: impl Fn(Spec) -> bool) -> bool {
        let is_unwanted = self.specs.iter().flatten().any(|spec| !is_wanted(*spec));
        let has_stated_all = self.completed.is_some() || self.may_prune_after_failure;
        self.specs.iter().any(Option::is_none) || (is_unwanted && has_stated_all)
    }

    /// True if the parent has asked for a valid Service that only a new object can be.
    fn proves_replaced(&self, service: &Value) -> bool {
        let mut valid = self.specs.iter().flatten().filter(|spec| spec.address != Some(INVALID_ADDRESS));
        valid.any(|spec| spec.cluster_ip().is_some_and(|address| service["spec"]["clusterIP"] != address))
    }
}

fn is_deleted(object: &Value) -> bool {
    object.is_null() || object["metadata"]["deletionTimestamp"].is_string()
}

impl World {
    pub(super) fn has_deleted_claim(&self, index: usize) -> bool {
        self.claim(index)["metadata"]["deletionTimestamp"].is_string()
    }

    /// Checks a change that a request of `run` has made.
    pub(super) fn check_safety(&mut self, run: &Run, change: &Change) {
        let index = index(&run.cached.key().to_key());
        let witness = run.witness.borrow();
        let Change { id, old, new, .. } = change;
        let name = id.key.name();
        if id.kind == Kind::Parent {
            let is_spared = self.setup.has_own_kind && !is_deleted(old);
            assert!(!(is_spared && loses_finalizer(change)), "safety: {name} is alive, and has lost its finalizer");
            if loses_finalizer(change) && witness.completed.is_none() {
                self.check_abandoned_cleanup(run, &witness);
            }
            return check_ready(run, &witness, change);
        }
        if id.kind == Kind::Namespace {
            return self.check_shared_labels(index, &witness, change);
        }
        if new.is_null() && !is_deleted(self.parent(index)) {
            let app = self.setup.app(index);
            assert!(
                app.all_children().contains(id) && id.kind != Kind::StatefulSet,
                "safety: {name} has data, or is no child"
            );
            let is_replaced = id.kind == Kind::Service && witness.proves_replaced(old);
            assert!(
                is_replaced || witness.proves_unwanted(|spec| app.wanted(spec).contains(id)),
                "safety: {id:?} was deleted without proof"
            );
            assert!(!self.protects_data_of(id), "safety: {name} was deleted with its data");
            self.deletions.services += usize::from(is_replaced);
            self.deletions.databases += usize::from(id.kind == Kind::Database);
            assert!(!self.is_mounted(index, name), "safety: a Pod needs {name}");
        }
        if *id == self.setup.app(index).password(0) && old["data"] != new["data"] {
            assert!(old.is_null() && self.tenants[index].password != Password::Lost, "safety: {name} was replaced");
        }
        if id.kind == Kind::StatefulSet && !old.is_null() && !new.is_null() && old["spec"] != new["spec"] {
            assert!(!witness.had_deleted_claim || !self.has_deleted_claim(index), "safety: {name} has lost its volume");
        }
    }

    fn check_shared_labels(&self, index: usize, witness: &Witness, Change { id, old, new, .. }: &Change) {
        let zone = ZONES.into_iter().find(|zone| *zone == id.key.name()).unwrap();
        for other in 0..self.setup.parents {
            let label = self.setup.app(other).name();
            if old["metadata"]["labels"][&label].is_null() || !new["metadata"]["labels"][&label].is_null() {
                continue;
            }
            let is_allowed = witness.proves_unwanted(|spec| wanted_zones(spec).any(|it| it == zone));
            assert!(other == index && is_allowed, "safety: the label {label} was withdrawn from {zone} without proof");
        }
    }
}

/// True if the parent loses the finalizer of the cleanup, or is left without one.
fn loses_finalizer(Change { old, new, .. }: &Change) -> bool {
    let before = items(&old["metadata"]["finalizers"]);
    let after = items(&new["metadata"]["finalizers"]);
    after.len() < before.len() && !after.iter().any(|name| name == FINALIZER)
}

fn check_ready(run: &Run, witness: &Witness, Change { id, old, new, .. }: &Change) {
    let name = id.key.name();
    let before = ready(old);
    let after = ready(new);
    let has_given_up = items(&new["status"]["conditions"]).iter().any(|condition| condition["reason"] == "GaveUp");
    assert!(!has_given_up || after["status"] == "False", "safety: {name} is stalled beside {after}");
    let is_news = ["status", "observedGeneration"].iter().any(|member| before[member] != after[member]);
    // `assert_truth` judges the `Ready` of a parent that waits for its turn.
    if after["status"] == "True" && is_news && !run.reconcile.borrow().awaits_rollout() {
        let reason = text(&after["reason"]);
        assert_eq!(
            after["observedGeneration"].as_i64(),
            witness.completed,
            "safety: {name} is {reason} without a complete reconcile"
        );
    }
}

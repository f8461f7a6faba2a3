//! What users may expect besides safety: progress, a quick rollback, a true `Ready`, no false alarm, and rest.

use super::app::{Spec, ZONES, container, index, is_member, namespace, wanted_zones};
use super::harm::{LAG_SECONDS, Record};
use super::incidents::Incident;
use super::pods::{Flaw, Pods, START_SECONDS};
use super::server::Kind;
use super::world::{Password, REPAIR_SECONDS, World, ready};
use crate::rollout::{Candidate, ROLLOUT_ANNOTATION, RolloutPhase};
use std::prelude::rust_2024::*;

/// While the tenants' faults last.
impl World {
    /// The running release reaches every healthy parent. Returns how often it has stopped at faults that look like its own, and
    /// has needed the command that it names.
    pub(super) fn assert_progress(&mut self) -> usize {
        self.end_faults();
        for stops in 0..self.setup.parents {
            let deadline = self.seconds() + (self.setup.parents as u64 + 3) * 2 * REPAIR_SECONDS;
            while !self.left_behind().is_empty() && self.seconds() < deadline {
                self.run_for(REPAIR_SECONDS);
            }
            let left = self.left_behind();
            if left.is_empty() {
                return stops;
            }
            let blockers = self.blockers();
            assert!(!blockers.is_empty(), "progress: {left:?} wait for nobody");
            assert!(blockers.iter().all(|it| !self.is_healthy(*it)), "progress: one of {blockers:?} is healthy");
            let could_try = |index: &usize| {
                self.is_ready(*index) && self.tenants[*index].pods.is_some_and(|pods| pods.flaw.is_none())
            };
            let has_cause = !left.iter().any(could_try) || blockers.iter().any(|it| self.looks_like_victim(*it));
            assert!(has_cause, "progress: {left:?} wait for {blockers:?}");
            for blocker in blockers {
                self.happen(Incident::Release, blocker);
            }
        }
        std::panic!("progress: the commands do not help");
    }

    /// The parents that the rollout names as having stopped it.
    pub(super) fn blockers(&self) -> Vec<usize> {
        let informers = &self.leader.informers;
        informers.slots().blockers(informers.census()).iter().map(index).collect()
    }

    /// True if nothing tells the fault of this tenant from that of a release.
    fn looks_like_victim(&self, index: usize) -> bool {
        let tenant = &self.tenants[index];
        let Record { touched_at, admitted_at, .. } = self.harm.records[index];
        let may_have_been_drained =
            self.state(index).unwrap().phase == RolloutPhase::Repairing && touched_at <= admitted_at;
        let has_hidden_crashes = !self.setup.lists_pods && tenant.flaw().is_some_and(Flaw::is_late);
        self.has_note(index, " spare") || tenant.is_restored || may_have_been_drained || has_hidden_crashes
    }

    /// True if the conditions of a parent contain this text.
    pub(super) fn has_note(&self, index: usize, word: &str) -> bool {
        self.parent(index)["status"]["conditions"].to_string().contains(word)
    }

    fn left_behind(&self) -> Vec<usize> {
        let is_due = |index: &usize| self.is_healthy(*index) && self.may_change(*index) && !self.has_release(*index);
        (0..self.setup.parents).filter(is_due).collect()
    }

    fn is_healthy(&self, index: usize) -> bool {
        let tenant = &self.tenants[index];
        let Spec { is_scaled_to_zero, is_paused, .. } = tenant.spec;
        let has_data = tenant.password == Password::Original && !self.has_deleted_claim(index);
        tenant.flaw().is_none() && !is_scaled_to_zero && !is_paused && !self.input(index).is_null() && has_data
    }

    fn may_change(&self, index: usize) -> bool {
        let parent = self.parent(index);
        !self.is_frozen && parent["metadata"]["annotations"][ROLLOUT_ANNOTATION] != "hold" && is_member(parent)
    }

    /// Call it after deploying the release that `victims` had completed. Those that are down go back before any could be ready.
    pub(super) fn assert_rollback(&mut self, victims: &[usize]) {
        self.end_faults();
        let fails_soon = |pods: Pods| (0..LAG_SECONDS).all(|it| !pods.readiness(self.seconds() + it).0);
        let is_down = |index: &usize| {
            self.tenants[*index].pods.is_some_and(fails_soon) && self.is_healthy(*index) && self.may_change(*index)
        };
        let down = Vec::from_iter(victims.iter().copied().filter(is_down));
        self.run_for(LAG_SECONDS);
        assert!(down.iter().all(|index| self.has_release(*index)), "rollback: one of {down:?} waits");
    }

    /// Leaves out those that a restore may have left without their status.
    pub(super) fn victims_among(&self, parents: &[usize]) -> Vec<usize> {
        self.counted_victims().filter(|victim| parents.contains(victim) && !self.tenants[*victim].is_restored).collect()
    }

    /// Call it while the operator is idle.
    pub(super) fn assert_truth(&self) {
        for index in (0..self.setup.parents).filter(|index| !self.leader.retries.contains(index)) {
            let tenant = &self.tenants[index];
            let reason = &ready(self.parent(index))["reason"];
            assert!(
                reason != "NewPassword" || tenant.password != Password::Original,
                "false alarm: {index} has its password"
            );
            if !self.is_ready(index) {
                continue;
            }
            let set = self.stateful_set(index);
            // A reconciler that skips or forgets a child decides itself what is withheld.
            if !self.has_left_out_workload && !tenant.is_restored {
                let wanted = self.setup.app(index).stateful_set(self.release, tenant.spec, self.input(index));
                assert!(
                    container(set)["args"] == container(&wanted)["args"],
                    "truth: {index} lacks what its tenant has asked for"
                );
                assert!(tenant.pods.is_some() || tenant.spec.is_scaled_to_zero, "truth: {index} has no Pods");
            }
            let is_orphan = set["metadata"]["ownerReferences"].is_null();
            assert!(
                tenant.pods.is_none_or(|pods| pods.readiness(self.seconds()).0) || is_orphan,
                "truth: {index} is not ready"
            );
            assert!(
                !set.is_null() || self.release.flaw == Some(Flaw::ForgetsWorkload),
                "truth: {index} has no workload"
            );
            assert!(
                !self.has_deleted_claim(index) || set.is_null() || is_orphan || tenant.pods.is_none(),
                "truth: {index} is losing its claim"
            );
        }
    }
}

/// Once the incidents have ended.
impl World {
    /// Every parent becomes ready with the running release, at worst one after the other. It then has all that it wants, and
    /// nothing else.
    pub(super) fn assert_finishes(&mut self) {
        let deadline = self.seconds() + (self.setup.parents as u64 + 3) * (START_SECONDS + 60) + 5 * REPAIR_SECONDS;
        self.run_for(1);
        while let Some(index) = (0..self.setup.parents).find(|index| !self.is_finished(*index)) {
            assert!(self.seconds() < deadline, "false alarm: {index} does not finish: {}", self.parent(index));
            self.follow_advice();
            self.run_for(60);
        }
    }

    pub(super) fn is_finished(&self, index: usize) -> bool {
        let app = self.setup.app(index);
        let spec = self.tenants[index].spec;
        let parent = self.parent(index);
        let is_current = || self.leader.informers.rollout.is_current(&Candidate::new(parent, "RolledOut", "Ready"));
        self.is_ready(index)
            && ready(parent)["observedGeneration"] == parent["metadata"]["generation"]
            && (!self.setup.has_rollout || is_current())
            && parent["status"]["phase"].as_u64().unwrap_or(0) == spec.phases
            && self.works(index)
            && self.stateful_set(index)["spec"] == app.stateful_set(self.release, spec, self.input(index))["spec"]
            && self.server.get(&app.child(Kind::ConfigMap))["data"] == app.config_map(self.release)["data"]
            && self.server.get(&app.child(Kind::Service))["spec"] == app.service(spec)["spec"]
            && self.labelled_zones(index).eq(wanted_zones(spec))
            && !self.has_unwanted_child(index)
    }

    pub(super) fn labelled_zones(&self, index: usize) -> impl Iterator<Item = &'static str> {
        let label = self.setup.app(index).name();
        ZONES
            .into_iter()
            .filter(move |zone| self.server.get(&namespace(zone))["metadata"]["labels"][&label].is_string())
    }

    /// A restored child that was never wanted again has no owner, and is not the parent's to delete.
    fn has_unwanted_child(&self, index: usize) -> bool {
        let app = self.setup.app(index);
        let wanted = app.wanted(self.tenants[index].spec);
        let is_owned =
            |id| self.server.get(id)["metadata"]["ownerReferences"][0]["uid"] == self.parent(index)["metadata"]["uid"];
        app.all_children()
            .iter()
            .any(|id| !wanted.contains(id) && is_owned(id) && !self.is_mounted(index, id.key.name()))
    }

    /// Once the rollout has finished or has stopped, a further reconcile of each parent writes nothing.
    pub(super) fn assert_nothing_is_written_at_rest(&mut self) {
        self.end_faults();
        let is_restless = |world: &World| world.tenants.iter().filter_map(|it| it.pods?.flaw).any(Flaw::repeats);
        let has_settled = (0..4 * self.setup.parents).any(|_| {
            let writes = self.writes;
            // A parent that has given up its slot, and has no workload, turns out to be new in its next reconcile.
            for index in 0..self.setup.parents {
                if self.stateful_set(index).is_null() {
                    self.enqueue(index);
                }
            }
            // Longer than the longest backoff, too.
            self.run_for(2 * REPAIR_SECONDS);
            self.writes == writes || is_restless(self)
        });
        assert!(has_settled, "the writes never end");
        let writes = self.writes;
        self.note(format_args!("at rest"));
        for index in 0..self.setup.parents {
            self.enqueue(index);
        }
        self.run_for(1);
        assert!(self.writes == writes || is_restless(self), "a reconcile has written at rest");
    }

    /// Deleted parents go, and leave no shared label.
    pub(super) fn assert_parents_go(&mut self) {
        self.has_faults = true;
        self.happen_to_all(Incident::Delete);
        self.run_for(3);
        self.end_faults();
        self.run_for(2 * REPAIR_SECONDS);
        for index in 0..self.setup.parents {
            assert!(self.parent(index).is_null(), "{index} stays: {}", self.parent(index));
            assert_eq!(self.labelled_zones(index).next(), None, "{index} has left a label");
        }
    }
}

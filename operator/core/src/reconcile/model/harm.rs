//! How many parents a rollout may break, and how many it may restart at once.
//!
//! A *victim* has got a broken release while its Pods worked, or had been unready for less than the repair timeout. It stops being
//! one if an administrator frees its slot by releasing, deleting, restoring or excluding it.

use super::app::{is_member, template};
use super::incidents::Incident;
use super::pods::{Flaw, START_SECONDS};
use super::server::{Change, Kind};
use super::world::{Password, REPAIR_SECONDS, World, ready};
use crate::json::text;
use crate::rollout::ROLLOUT_ANNOTATION;
use alloc::collections::BTreeSet;
use std::prelude::rust_2024::*;
use std::vec;

/// A decision may be based on a cache that is this far behind.
pub(super) const LAG_SECONDS: u64 = 30;

pub(super) struct Harm {
    /// Of the running release.
    pub(super) victims: BTreeSet<usize>,
    pub(super) records: Vec<Record>,
    /// How many parents have started while the limit's number had failed.
    spares: usize,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Record {
    /// Since when a child has been missing or not ready, with no pause that an operator would notice.
    unready_since: Option<u64>,
    last_unready: u64,
    /// It had all of its children, and they were ready, when it was last looked at.
    works: bool,
    /// It was admitted without a slot, or has lost its slot to an administrator.
    is_outside_limit: bool,
    /// When its tenant has last done something.
    pub(super) touched_at: u64,
    /// When it was last admitted to another template.
    pub(super) admitted_at: u64,
    /// When a release has restarted its Pods, unless they were already down for another reason.
    restarted_at: Option<u64>,
}

impl Harm {
    pub(super) fn new(parents: usize) -> Self {
        Harm { victims: BTreeSet::new(), records: vec![Record::default(); parents], spares: 0 }
    }
}

impl World {
    pub(super) fn begin_counting_harm(&mut self) {
        self.harm.victims.clear();
        self.harm.spares = 0;
        for record in &mut self.harm.records {
            record.is_outside_limit = false;
        }
    }

    /// Call it after each change on the server, before the Pods follow it.
    pub(super) fn watch_change(&mut self, index: usize, change: &Change) {
        let Change { id, old, new, .. } = change;
        if id.kind == Kind::Parent {
            self.watch_parent(index, change);
        } else if id.kind == Kind::StatefulSet && !new.is_null() && old["spec"]["template"] != new["spec"]["template"] {
            if template(old) != template(new) {
                self.watch_restart(index);
            }
            self.watch_workload_change(index);
        }
        self.watch_health(index);
    }

    fn watch_parent(&mut self, index: usize, Change { old, new, .. }: &Change) {
        for run in self.leader.tasks.iter().map(|task| &task.run).chain(self.late.iter().map(|late| &late.run)) {
            if run.cached.key().name() == self.setup.app(index).name() {
                run.witness.borrow_mut().see(new);
            }
        }
        let rules = &self.leader.informers.rollout;
        let earlier = rules.state(old);
        if let Some(state) = rules.state(new).filter(|state| Some(state) != earlier.as_ref()) {
            let conditions = new["status"]["conditions"].as_array().unwrap();
            let notes =
                conditions.iter().find(|it| it["type"] == "RolledOutNotes").map_or("", |it| text(&it["message"]));
            self.note(format_args!("  {index} is {} {}: {notes}", state.phase.name(), state.message()));
            let was_admitted =
                old.is_null() || earlier.is_some_and(|it| it.phase.is_changing() && it.target == state.target);
            if state.phase.is_changing() && !was_admitted && !self.has_release(index) {
                self.watch_admission(index);
            }
        }
        let reason = text(&ready(new)["reason"]);
        if reason != text(&ready(old)["reason"]) {
            self.note(format_args!("  {index} says {reason}: {}", text(&ready(new)["message"])));
        }
        if reason == "LeftoverChild" && self.release.flaw == Some(Flaw::ForgetsWorkload) {
            self.watch_workload_change(index);
        }
    }

    fn watch_health(&mut self, index: usize) {
        let now = self.seconds();
        let works = self.works(index);
        let record = &mut self.harm.records[index];
        if !record.works {
            record.last_unready = now;
        } else if record.last_unready + LAG_SECONDS < now {
            record.unready_since = None;
        }
        if !works {
            record.unready_since.get_or_insert(now);
        }
        record.works = works;
    }

    /// True if it has every child that it asks for, and all of its Pods are ready.
    pub(super) fn works(&self, index: usize) -> bool {
        let tenant = &self.tenants[index];
        let are_pods_ready = tenant.pods.map_or(tenant.spec.is_scaled_to_zero, |pods| pods.readiness(self.seconds()).0);
        let has_children = self.setup.app(index).wanted(tenant.spec).iter().all(|id| !self.server.get(id).is_null());
        are_pods_ready && has_children && tenant.password != Password::Lost
    }

    pub(super) fn watch_incident(&mut self, incident: Incident, index: usize) {
        use Incident::{
            DeleteClaim, Failover, Hold, MarkCanary, Release, RemoveAnnotation, Replace, Restore, ToggleMembership,
        };

        let now = self.seconds();
        let record = &mut self.harm.records[index];
        let frees_slot = matches!(incident, Replace | Restore { .. } | ToggleMembership | DeleteClaim);
        record.is_outside_limit |= incident == Release || (frees_slot && self.harm.victims.contains(&index));
        if !matches!(incident, Failover | MarkCanary | Hold | RemoveAnnotation) {
            record.touched_at = now;
        }
    }

    /// Call it when a parent is admitted to the running release. Fails if enough others have failed.
    fn watch_admission(&mut self, index: usize) {
        self.watch_health(index);
        let now = self.seconds();
        let record = &mut self.harm.records[index];
        record.admitted_at = now;
        record.is_outside_limit |= record.unready_since.is_some_and(|it| it + REPAIR_SECONDS <= now + LAG_SECONDS);
        if record.is_outside_limit || !self.release.flaw.is_some_and(Flaw::is_late) {
            return;
        }
        let has_failed = |victim: &usize| {
            let Record { touched_at, admitted_at, .. } = self.harm.records[*victim];
            let first_failure = self.tenants[*victim].pods.and_then(|pods| pods.first_failure(self.setup.lists_pods));
            touched_at < admitted_at && first_failure.is_some_and(|time| time + LAG_SECONDS < now)
        };
        let failed = Vec::from_iter(self.counted_victims().filter(has_failed));
        self.harm.spares += usize::from(failed.len() >= self.limit());
        assert!(self.harm.spares <= 1, "harm: {index} starts after {failed:?} have failed");
    }

    /// Call it when the running release changes or abandons the workload of a parent. Fails if that is one victim too many.
    fn watch_workload_change(&mut self, index: usize) {
        let tenant = &self.tenants[index];
        let was_healthy = tenant.pods.is_some_and(|pods| pods.flaw.is_none());
        let is_harmed =
            was_healthy && self.release.flaw.is_some() && !tenant.spec.is_scaled_to_zero && tenant.flaw().is_none();
        if is_harmed && self.harm.victims.insert(index) && self.release.flaw == Some(Flaw::NeverReady) {
            let victims = Vec::from_iter(self.counted_victims());
            assert!(victims.len() <= self.limit() + 1, "harm: it has broken {victims:?}");
        }
    }

    /// Call it when a parent gets the template of another release. Fails if it worked, and the limit's number are restarting.
    fn watch_restart(&mut self, index: usize) {
        let now = self.seconds();
        let is_undisturbed =
            |record: Record, since: u64| record.touched_at + REPAIR_SECONDS < since && !record.is_outside_limit;
        let is_restarting = |other: &usize| {
            let record = self.harm.records[*other];
            record.restarted_at.is_some_and(|time| now < time + START_SECONDS && is_undisturbed(record, time))
        };
        // A parent whose first reconcile in a new release fails cannot claim its slot.
        let has_claimed = |other: &usize| !self.leader.retries.contains(other);
        let restarting = Vec::from_iter((0..self.setup.parents).filter(is_restarting).filter(has_claimed));
        let record = self.harm.records[index];
        let metadata = &self.parent(index)["metadata"];
        let is_marked = ["labels", "annotations"].iter().any(|map| metadata[map][ROLLOUT_ANNOTATION].is_string());
        let is_sound = record.works && self.tenants[index].pods.is_some_and(|pods| pods.flaw.is_none());
        if is_sound && is_undisturbed(record, now) && !is_marked && is_member(self.parent(index)) {
            let is_within_limit = self.setup.max_parents.is_none_or(|limit| restarting.len() < limit);
            assert!(is_within_limit, "harm: {index} restarts beside {restarting:?}");
        }
        self.harm.records[index].restarted_at = (is_sound || restarting.contains(&index)).then_some(now);
    }

    pub(super) fn counted_victims(&self) -> impl Iterator<Item = usize> {
        self.harm.victims.iter().copied().filter(|index| !self.harm.records[*index].is_outside_limit)
    }

    fn limit(&self) -> usize {
        match self.setup.has_rollout {
            true => self.setup.max_parents.unwrap_or(1),
            false => self.setup.parents,
        }
    }
}

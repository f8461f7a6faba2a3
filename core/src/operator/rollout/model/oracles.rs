//! What users may expect of a rollout: harm, progress, rollback and truth.
//!
//! A *victim* has got a broken release while its Pods worked, or had been unready for less than the repair timeout. It stops being
//! one if an administrator frees its slot by releasing, deleting or restoring it.

use super::cluster::{Child, Flaw, Spec, WORKLOAD};
use super::history::Incident;
use super::world::{REPAIR_SECONDS, START_SECONDS, World, index};
use crate::operator::rollout::{Candidate, ROLLOUT_ANNOTATION, RolloutPhase};
use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

/// A decision may be based on a cache that is this far behind.
const LAG_SECONDS: u64 = 30;

pub(super) struct Harm {
    /// Of the running release.
    pub(super) victims: BTreeSet<usize>,
    records: Vec<Record>,
    /// How many parents have started while the limit's number had failed.
    spares: usize,
}

#[derive(Clone, Copy, Default)]
struct Record {
    /// Since when a child has been missing or not ready, with no pause that an operator would notice.
    unready_since: Option<u64>,
    last_unready: u64,
    /// It was admitted without a slot, or has lost its slot to an administrator.
    is_outside_limit: bool,
    /// When its tenant has last done something.
    touched_at: u64,
    /// When it last got another template.
    admitted_at: u64,
}

impl Harm {
    pub(super) fn new(parents: usize) -> Self {
        Harm { victims: BTreeSet::new(), records: vec![Record::default(); parents], spares: 0 }
    }
}

/// Harm.
impl World {
    pub(super) fn begin_counting_harm(&mut self) {
        self.harm.victims.clear();
        self.harm.spares = 0;
        for record in &mut self.harm.records {
            record.is_outside_limit = false;
        }
    }

    /// Call it before and after each change of a parent.
    pub(super) fn watch_health(&mut self, index: usize) {
        let record = &mut self.harm.records[index];
        if !self.server[index].works() {
            record.unready_since.get_or_insert(self.now);
            record.last_unready = self.now;
        } else if record.last_unready + LAG_SECONDS < self.now {
            record.unready_since = None;
        }
    }

    pub(super) fn watch_incident(&mut self, incident: Incident, index: usize) {
        let record = &mut self.harm.records[index];
        let frees_slot = matches!(incident, Incident::Replace | Incident::Restore { .. });
        record.is_outside_limit |= incident == Incident::Release || (frees_slot && self.harm.victims.contains(&index));
        if !matches!(incident, Incident::Failover | Incident::MarkCanary | Incident::Hold | Incident::RemoveAnnotation)
        {
            record.touched_at = self.now;
        }
    }

    /// Call it when a parent is admitted to the running release. Fails if enough others have failed.
    pub(super) fn watch_admission(&mut self, index: usize) {
        self.watch_health(index);
        let record = &mut self.harm.records[index];
        record.admitted_at = self.now;
        record.is_outside_limit |= record.unready_since.is_some_and(|it| it + REPAIR_SECONDS <= self.now + LAG_SECONDS);
        if record.is_outside_limit || !self.setup.is_automatic || !self.release.flaw.is_some_and(Flaw::is_late) {
            return;
        }
        let has_failed = |victim: &usize| {
            let Record { touched_at, admitted_at, .. } = self.harm.records[*victim];
            let first_failure = self.pods(*victim).and_then(|pods| pods.first_failure(self.setup.lists_pods));
            touched_at < admitted_at && first_failure.is_some_and(|time| time + LAG_SECONDS < self.now)
        };
        let failed = Vec::from_iter(self.counted_victims().filter(has_failed));
        self.harm.spares += usize::from(failed.len() >= self.limit());
        assert!(self.harm.spares <= 1, "harm: {index} starts after {failed:?} have failed");
    }

    /// Call it before the running release changes or abandons the workload of a parent. Fails if that is one victim too many.
    pub(super) fn watch_workload_change(&mut self, index: usize, spec: Spec) {
        let was_healthy = self.pods(index).is_some_and(|pods| pods.flaw.is_none());
        let is_harmed = was_healthy && self.release.flaw.is_some() && !spec.is_scaled_to_zero && spec.flaw.is_none();
        if is_harmed && self.harm.victims.insert(index) && self.release.flaw == Some(Flaw::NeverReady) {
            let victims = Vec::from_iter(self.counted_victims());
            // The older form lets every edit and every earlier holder through, so only `scenarios` has its numbers.
            assert!(victims.len() <= self.limit() + 1 || !self.setup.is_automatic, "harm: it has broken {victims:?}");
        }
    }

    fn counted_victims(&self) -> impl Iterator<Item = usize> {
        self.harm.victims.iter().copied().filter(|index| !self.harm.records[*index].is_outside_limit)
    }

    fn limit(&self) -> usize {
        self.setup.max_parents.unwrap_or(1)
    }
}

/// Progress, rollback and truth.
impl World {
    /// The running release reaches every healthy parent, while the tenants' faults last. Returns how often it has stopped at
    /// faults that look like its own, and has needed the command that it names.
    pub(super) fn assert_progress(&mut self) -> usize {
        self.has_faults = false;
        for stops in 0..self.setup.parents {
            let deadline = self.now + (self.setup.parents as u64 + 3) * 2 * REPAIR_SECONDS;
            while !self.left_behind().is_empty() && self.now < deadline {
                self.run_for(REPAIR_SECONDS);
            }
            let left = self.left_behind();
            if left.is_empty() {
                return stops;
            }
            let blockers = Vec::from_iter(self.operator.slots.blockers(self.census()).iter().map(index));
            assert!(!blockers.is_empty(), "progress: {left:?} wait for nobody");
            assert!(blockers.iter().all(|it| !self.is_healthy(*it)), "progress: one of {blockers:?} is healthy");
            let could_try = |index: &usize| {
                let parent = &self.server[*index];
                parent.is_ready() && self.pods(*index).is_some_and(|pods| pods.flaw.is_none())
            };
            let has_cause = !left.iter().any(could_try) || blockers.iter().any(|it| self.looks_like_victim(*it));
            assert!(has_cause, "progress: {left:?} wait for {blockers:?}");
            for blocker in blockers {
                self.happen(Incident::Release, blocker);
            }
        }
        panic!("progress: the commands do not help");
    }

    /// True if nothing tells the fault of this tenant from that of a release.
    fn looks_like_victim(&self, index: usize) -> bool {
        let state = self.state(index).unwrap();
        let parent = &self.server[index];
        let Record { touched_at, admitted_at, .. } = self.harm.records[index];
        let may_have_been_drained = state.phase == RolloutPhase::Repairing && touched_at <= admitted_at;
        let has_hidden_crashes = !self.setup.lists_pods && parent.spec.flaw.is_some_and(Flaw::is_late);
        state.notes.trial.is_spare || parent.is_restored || may_have_been_drained || has_hidden_crashes
    }

    fn left_behind(&self) -> Vec<usize> {
        let is_due = |index: &usize| self.is_healthy(*index) && self.may_change(*index) && !self.has_release(*index);
        (0..self.setup.parents).filter(is_due).collect()
    }

    fn is_healthy(&self, index: usize) -> bool {
        let Spec { flaw, is_scaled_to_zero, is_paused, .. } = self.server[index].spec;
        flaw.is_none() && !is_scaled_to_zero && !is_paused && self.server[index].secret.is_some()
    }

    fn may_change(&self, index: usize) -> bool {
        !self.is_frozen && self.server[index].metadata("annotations")[ROLLOUT_ANNOTATION] != "hold"
    }

    pub(super) fn has_release(&self, index: usize) -> bool {
        let workload = self.server[index].children[WORKLOAD].as_ref();
        workload.is_some_and(|child| child.hash >> 32 == self.release.template)
    }

    /// Call it after deploying the release that `victims` had completed. Those that are down go back before any could be ready.
    pub(super) fn assert_rollback(&mut self, victims: &[usize]) {
        self.has_faults = false;
        let is_down = |index: &usize| {
            let fails_soon = |pods: super::cluster::Pods| (0..LAG_SECONDS).all(|it| !pods.readiness(self.now + it).0);
            self.pods(*index).is_some_and(fails_soon) && self.is_healthy(*index) && self.may_change(*index)
        };
        let down = Vec::from_iter(victims.iter().copied().filter(is_down));
        self.run_for(LAG_SECONDS);
        assert!(down.iter().all(|index| self.has_release(*index)), "rollback: one of {down:?} waits");
    }

    /// Leaves out those that a restore may have left without their status.
    pub(super) fn victims_among(&self, parents: &[usize]) -> Vec<usize> {
        self.counted_victims().filter(|victim| parents.contains(victim) && !self.server[*victim].is_restored).collect()
    }

    /// Call it while the operator is idle.
    pub(super) fn assert_truth(&self) {
        let is_failing = |index: usize| self.operator.retries.contains(&index);
        for (index, parent) in self.server.iter().enumerate().filter(|(index, it)| it.is_ready() && !is_failing(*index))
        {
            // A reconciler that skips or forgets a child decides itself what is withheld.
            if !self.has_left_out_workload && self.setup.is_automatic && !parent.is_restored {
                let wanted = Child::hash(WORKLOAD, self.release, parent) as u32;
                let has_request = parent.children[WORKLOAD].as_ref().is_some_and(|child| child.hash as u32 == wanted);
                assert!(has_request, "truth: {index} lacks what its tenant has asked for");
                assert!(parent.has_wanted_pods(), "truth: {index} has no Pods");
            }
            assert!(
                parent.children.iter().flatten().all(|child| child.stored.is_ready || child.stored.is_orphan),
                "truth: {index} is not ready"
            );
            let has_workload = parent.children[WORKLOAD].is_some() || self.release.flaw == Some(Flaw::ForgetsWorkload);
            assert!(has_workload, "truth: {index} has no workload");
        }
    }
}

/// What holds once the faults have ended.
impl World {
    /// Every parent becomes ready with the running release, at worst one after the other.
    pub(super) fn assert_finishes(&mut self) {
        let deadline = self.now + (self.setup.parents as u64 + 3) * (START_SECONDS + 60) + 3 * REPAIR_SECONDS;
        self.run_for(1);
        while let Some(index) = (0..self.setup.parents).find(|index| !self.is_finished(*index)) {
            assert!(self.now < deadline, "{index} does not finish: {}", self.server[index].json);
            self.run_for(60);
        }
    }

    pub(super) fn is_finished(&self, index: usize) -> bool {
        let parent = &self.server[index];
        let is_wanted = |(kind, child): (usize, &Option<Child>)| {
            child.as_ref().is_some_and(|child| child.hash == Child::hash(kind, self.release, parent))
        };
        parent.children.iter().enumerate().all(is_wanted)
            && parent.works()
            && parent.is_ready()
            && self.operator.rules.is_current(&Candidate::new(&parent.json, "RolledOut", "Ready"))
    }

    /// Once the rollout has finished or stands still, a further reconcile of each parent writes nothing.
    pub(super) fn assert_nothing_is_written_at_rest(&mut self) {
        self.has_faults = false;
        let is_restless = |world: &World| {
            (0..world.setup.parents)
                .any(|index| world.pods(index).is_some_and(|pods| pods.flaw.is_some_and(Flaw::repeats)))
        };
        let has_settled = (0..4 * self.setup.parents).any(|_| {
            let writes = self.writes;
            // A parent that has given up its slot, and has no workload, turns out to be new in its next reconcile.
            let is_empty = |index: &usize| self.server[*index].children[WORKLOAD].is_none();
            self.operator.queue.extend((0..self.setup.parents).filter(is_empty));
            self.run_for(REPAIR_SECONDS + 120);
            self.writes == writes || is_restless(self)
        });
        assert!(has_settled, "the writes never end");
        let writes = self.writes;
        self.note(format_args!("at rest"));
        self.operator.queue.extend(0..self.setup.parents);
        self.run_for(1);
        assert!(self.writes == writes || is_restless(self), "a reconcile has written at rest");
    }
}

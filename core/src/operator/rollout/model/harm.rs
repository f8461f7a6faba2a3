//! The oracle: how many healthy parents a broken release may break, and what must hold at rest.
//!
//! A *victim* had Pods that worked, or would have after a drain or their start, until it got the broken release.
//!
//! | The release's Pods | Victims at most |
//! |---|---|
//! | Never become ready, or it forgets them | `max_parents`, by default 1 |
//! | Crash after they were ready, without `may_roll_out` | Twice the widest limit, and that limit again for each failover |
//! | The same, with `may_roll_out` | No bound: a completed parent never holds a slot again |
//!
//! A victim does not count if it
//!
//! - was released, deleted or restored, all of which free its slot;
//! - was admitted with an edit while it was not ready, or with any edit if the reconciler calls `may_roll_out`;
//! - held a slot for the previous release, and was not ready, or the reconciler calls `may_roll_out`;
//! - was scaled to zero, unless it was ready when it was admitted and `may_roll_out` is not called;
//! - was not ready when it was admitted, more than the repair timeout ago, and neither is the next victim;
//! - was paused, if its Pods are ready at times or were only forgotten;
//! - crashes late, and was edited, or no other parent waited.

use super::cluster::{Child, Flaw, Spec, WORKLOAD};
use super::history::Incident;
use super::world::{REPAIR_SECONDS, START_SECONDS, World};
use crate::operator::rollout::{Candidate, ParentCache, RolloutPhase, RolloutState};
use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

/// A decision may be based on a cache that is this far behind.
const LAG_SECONDS: u64 = 30;

pub(super) struct Harm {
    /// Of the running release.
    pub(super) victims: BTreeSet<usize>,
    records: Vec<Record>,
    failovers: usize,
}

#[derive(Clone, Copy, Default)]
struct Record {
    is_excused: bool,
    /// The last time at which a child was missing or not ready.
    unready_at: u64,
    /// Its reconciles have failed at some time, so it may go last.
    has_failed: bool,
    admitted_at: u64,
    was_admitted_unready: bool,
}

impl Harm {
    pub(super) fn new(parents: usize) -> Self {
        Harm { victims: BTreeSet::new(), records: vec![Record::default(); parents], failovers: 0 }
    }
}

/// What the oracle observes.
impl World {
    pub(super) fn begin_counting_harm(&mut self) {
        self.harm.victims.clear();
        self.harm.failovers = 0;
        for index in 0..self.setup.parents {
            self.harm.records[index].is_excused = false;
        }
    }

    /// Call it before each change of a parent.
    pub(super) fn watch_health(&mut self, index: usize) {
        if !self.server[index].has_ready_children() {
            self.harm.records[index].unready_at = self.now;
        }
        if self.has_late_flaw() && self.operator.cache.count(RolloutPhase::Waiting) == 0 {
            for victim in &self.harm.victims {
                self.harm.records[*victim].is_excused = true;
            }
        }
    }

    pub(super) fn watch_state(&mut self, index: usize, earlier: Option<&RolloutState>, state: &RolloutState) {
        let was_admitted = earlier.is_some_and(|earlier| earlier.phase.is_changing() && earlier.target == state.target);
        if !state.phase.is_changing() || was_admitted || self.harm.victims.contains(&index) {
            return;
        }
        let record = &mut self.harm.records[index];
        record.admitted_at = self.now;
        record.was_admitted_unready = record.unready_at + LAG_SECONDS >= self.now;
        let was_edited = earlier.is_some_and(|earlier| earlier.generation < state.generation);
        let had_slot =
            earlier.is_some_and(|earlier| earlier.phase == RolloutPhase::Progressing && !earlier.notes.has_relapsed);
        record.is_excused |= (was_edited || had_slot) && (record.was_admitted_unready || !self.setup.is_automatic);
    }

    pub(super) fn watch_incident(&mut self, incident: Incident, index: usize) {
        let is_victim = self.harm.victims.contains(&index);
        let is_late = self.has_late_flaw();
        let record = &mut self.harm.records[index];
        match incident {
            Incident::Release => record.is_excused = true,
            Incident::Replace | Incident::Restore { .. } => record.is_excused |= is_victim,
            Incident::ToggleScaleToZero => {
                record.is_excused |= is_victim && (is_late || record.was_admitted_unready || !self.setup.is_automatic);
            }
            Incident::Edit | Incident::WrongEdit => record.is_excused |= is_victim && is_late,
            Incident::TogglePause => record.is_excused |= is_victim && self.release.flaw != Some(Flaw::NeverReady),
            Incident::Errors => record.has_failed = true,
            Incident::Failover => self.harm.failovers += 1,
            Incident::Hold
            | Incident::RemoveAnnotation
            | Incident::MarkCanary
            | Incident::ToggleFreeze
            | Incident::Drain
            | Incident::DeleteChild(_) => {}
        }
    }

    /// Call it before the running release changes or abandons the workload of a parent. Fails if that is one victim too many.
    pub(super) fn watch_workload_change(&mut self, index: usize, spec: Spec) {
        let was_healthy = self.pods(index).is_some_and(|pods| pods.flaw.is_none());
        let is_harmed = was_healthy && self.release.flaw.is_some() && !spec.is_scaled_to_zero && !spec.is_wrong;
        if !is_harmed || !self.harm.victims.insert(index) {
            return;
        }
        self.note(format_args!("  {index} is a victim"));
        let records = &self.harm.records;
        let ignores_repairs = records[index].was_admitted_unready || records[index].has_failed || self.has_late_flaw();
        let counts = |victim: &&usize| {
            let record = records[**victim];
            let has_timed_out =
                record.was_admitted_unready && record.admitted_at + REPAIR_SECONDS <= self.now + LAG_SECONDS;
            !(record.is_excused || (has_timed_out && ignores_repairs))
        };
        let counted: Vec<_> = self.harm.victims.iter().filter(counts).collect();
        assert!(records[index].is_excused || counted.len() <= self.bound(), "the release has broken {counted:?}");
    }

    fn bound(&self) -> usize {
        let widest = self.setup.max_parents.unwrap_or((self.setup.parents / 10).max(1));
        match (self.has_late_flaw(), self.setup.is_automatic) {
            (false, _) => self.setup.max_parents.unwrap_or(1),
            (true, true) => (2 + self.harm.failovers) * widest,
            (true, false) => usize::MAX,
        }
    }

    /// Such a parent is never at rest.
    fn has_crash_loop(&self) -> bool {
        (0..self.setup.parents).any(|index| self.pods(index).is_some_and(|pods| pods.flaw == Some(Flaw::CrashLoop)))
    }

    fn has_late_flaw(&self) -> bool {
        self.release.flaw.is_some_and(Flaw::is_late)
    }
}

/// What holds once the operator is idle.
impl World {
    pub(super) fn assert_no_parent_is_ready_without_workload(&self) {
        for (index, parent) in self.server.iter().enumerate() {
            // A release that has no workload decides what is ready for the parents that it has admitted.
            let is_admitted = || {
                self.state(index)
                    .is_some_and(|state| !matches!(state.phase, RolloutPhase::Waiting | RolloutPhase::Held))
            };
            let is_exempt = self.release.flaw == Some(Flaw::ForgetsWorkload) && is_admitted();
            assert!(is_exempt || !parent.is_ready() || parent.children[WORKLOAD].is_some(), "{index} has no workload");
        }
    }

    /// Every parent becomes ready with the running release, at worst one after the other.
    pub(super) fn assert_finishes(&mut self) {
        let deadline = self.now + (self.setup.parents as u64 + 3) * (START_SECONDS + 60);
        self.run_for(1);
        while let Some(index) = (0..self.setup.parents).find(|index| !self.is_finished(*index)) {
            assert!(self.now < deadline, "{index} does not finish: {}", self.server[index].json);
            self.run_for(60);
        }
    }

    pub(super) fn is_finished(&self, index: usize) -> bool {
        let parent = &self.server[index];
        let is_wanted = |(kind, child): (usize, &Option<Child>)| {
            child.as_ref().is_some_and(|child| child.hash == Child::hash(kind, self.release, parent.spec))
        };
        parent.children.iter().enumerate().all(is_wanted)
            && parent.has_ready_children()
            && parent.is_ready()
            && self.operator.rules.is_current(&Candidate::new(&parent.json, "RolledOut", "Ready"))
    }

    /// Once the rollout has finished or stands still, a further reconcile of each parent writes nothing.
    pub(super) fn assert_nothing_is_written_at_rest(&mut self) {
        self.has_faults = false;
        let has_settled = (0..4 * self.setup.parents).any(|_| {
            let writes = self.writes;
            // A parent that has given up its slot, and has no workload, turns out to be new in its next reconcile.
            let is_empty = |index: &usize| self.server[*index].children[WORKLOAD].is_none();
            self.operator.queue.extend((0..self.setup.parents).filter(is_empty));
            self.run_for(REPAIR_SECONDS + 60);
            self.writes == writes || self.has_crash_loop()
        });
        assert!(has_settled, "the writes never end");
        if self.has_crash_loop() {
            return;
        }
        self.note(format_args!("at rest"));
        let writes = self.writes;
        self.operator.queue.extend(0..self.setup.parents);
        self.run_for(1);
        assert_eq!(self.writes, writes, "a reconcile has written at rest");
        self.assert_no_parent_is_ready_without_workload();
    }
}

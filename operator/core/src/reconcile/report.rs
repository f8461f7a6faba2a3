//! [`WriteReport`]: writes the status fields and conditions from `cx.report`, and the library's own conditions.
//!
//! Those are `Ready`, `ReadyNotes`, `Stalled`, and a state of the rollout that has waited for this write.
//! `observedGeneration` is written only with `Ready`. Only the response shows whether the server drops a field, so a
//! second write may follow to correct `Ready`.

use super::caches::{Cached, ChildRef};
use super::failure::Failure;
use super::inputs::input_record;
use super::machine::{Machine, Procedure, StepResult};
use super::ready::{ReadyFacts, decide_ready};
use super::stalled::decide_stalled;
use super::status::WriteStatus;
use crate::children::Note;
use crate::controller::ending::Conclusion;
use crate::ready_notes::ReadyNotes;
use crate::rollout::keeps_running;
use crate::status::{ProgressDelay, StatusReport};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::task::{Poll, ready};
use informer_core::controller::Verdict;
use informer_core::object::Condition;
use informer_core::time::Duration;

/// The result is true if the status has changed.
pub struct WriteReport<'a> {
    cached: &'a dyn Cached,
    report: StatusReport,
    facts: ReadyFacts,
    /// `None` before each write, and if there is nothing to write.
    write: Option<WriteStatus>,
    is_second_write: bool,
    has_changed: bool,
}

impl<'a> WriteReport<'a> {
    /// `conclusion` is the library's only fact about `Ready`. Without one, `Ready` stays as it is.
    pub(super) fn new(cached: &'a dyn Cached, report: StatusReport, conclusion: Option<Condition>) -> Box<Self> {
        WriteReport::with_facts(cached, report, ReadyFacts { conclusion, ..ReadyFacts::default() })
    }

    pub(super) fn with_facts(cached: &'a dyn Cached, report: StatusReport, facts: ReadyFacts) -> Box<Self> {
        Box::new(WriteReport { cached, report, facts, write: None, is_second_write: false, has_changed: false })
    }

    /// Starts a call of `save_status`, which writes what was reported so far and leaves `Ready` as it is.
    pub fn at_once(machine: &mut Machine<'_>, cached: &'a dyn Cached) -> Result<Self, Failure> {
        machine.run.report(Some(machine.caches), |report| Ok(*WriteReport::new(cached, report.clone(), None)))
    }

    /// Reports that the reconcile is past its deadline. It cannot be cancelled, so it ends later.
    pub fn overdue(machine: &mut Machine<'_>, cached: &'a dyn Cached, deadline: Duration) -> Self {
        let ready = Conclusion::Failed(Verdict::CutShort(deadline)).ready(None);
        *WriteReport::new(cached, machine.run.reported.clone(), ready)
    }

    fn start(&self, machine: &mut Machine<'_>) -> Result<Option<WriteStatus>, Failure> {
        let conditions = self.ready_conditions(machine)?;
        let has_ready = !conditions.is_empty();
        if !has_ready && self.report.is_empty() && machine.run.latest_parent.pending_state().is_none() {
            return Ok(None);
        }
        let ready_type = machine.rules.policy.ready_type.as_deref().unwrap_or_default();
        let mut update = self.report.update(machine.parent, ready_type, conditions);
        update.writes_generation = has_ready && machine.rules.writes_generation();
        if let Some(condition) = machine.run.latest_parent.pending_state() {
            update.renew(condition.clone());
        }
        WriteStatus::start(machine, update, self.cached)
    }

    /// `Ready`, `ReadyNotes` and `Stalled`, or nothing if `Ready` stays as it is.
    fn ready_conditions(&self, machine: &Machine<'_>) -> Result<Vec<Condition>, Failure> {
        if !machine.rules.writes_ready() || machine.run.is_deselected() {
            return Ok(Vec::new());
        }
        let Some(ready) = decide_ready(&self.facts, &self.report, machine.rules.ready_type()) else {
            return Ok(Vec::new());
        };
        let notes = ReadyNotes {
            // Only a rollout reads it.
            is_waiting: ready.is_waiting && machine.caches.fleet().is_some(),
            lost: self.lost_children(machine)?,
            inputs: input_record(machine, self.cached)?,
            workloads: self.workload_counts(machine)?,
        };
        let notes = notes.beside(&ready.condition);
        let stalled = decide_stalled(&self.facts, &self.report, machine.rules.ready_type());
        Ok([ready.condition, notes].into_iter().chain(stalled).collect())
    }

    /// See [`ReadyNotes::workloads`]. Only a complete reconcile changes it.
    fn workload_counts(&self, machine: &Machine<'_>) -> Result<BTreeMap<String, usize>, Failure> {
        if machine.caches.fleet().is_none() {
            return Ok(BTreeMap::new());
        }
        if !machine.run.has_pruned() {
            let parent = self.cached.masked(ProgressDelay::FIELDS)?;
            return Ok(ReadyNotes::read(&parent, machine.rules.ready_type()).workloads);
        }
        let mut counts = BTreeMap::<String, usize>::new();
        for id in machine.run.children.applied_and_owned() {
            let resource = machine.caches.resource(id);
            if keeps_running(resource) {
                *counts.entry((*resource.kind).into()).or_default() += 1;
            }
        }
        Ok(if counts.values().sum::<usize>() > 1 { counts } else { BTreeMap::new() })
    }

    /// The children with data that are missing, each by the name of its note. A child stays in this set until it is
    /// applied, or a complete reconcile does not want it.
    fn lost_children(&self, machine: &Machine<'_>) -> Result<BTreeSet<String>, Failure> {
        let children = &machine.run.children;
        let is_complete = machine.run.has_pruned() && !children.has_leftover() && children.skipped().is_empty();
        if is_complete {
            return Ok(BTreeSet::new());
        }
        let mut lost = ReadyNotes::read(&self.cached.masked(ProgressDelay::FIELDS)?, machine.rules.ready_type()).lost;
        let note = |id: &ChildRef| Note::name(machine.parent, machine.caches.resource(id), &id.key);
        lost.retain(|lost| children.applied().iter().all(|child| note(&child.id) != *lost));
        lost.extend(children.lost().keys().cloned());
        Ok(lost)
    }
}

impl Procedure for WriteReport<'_> {
    type Output = bool;
    const IS_ESSENTIAL: bool = false;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<bool> {
        loop {
            if self.write.is_none() {
                self.write = self.start(machine)?;
            }
            let written = ready!(self.write.advance(machine))?;
            self.has_changed |= written.has_changed;
            machine.memory.status.add_dropped(&written.dropped);
            machine.run.reported.saved(&self.report, written.dropped);

            let is_ready_outdated =
                self.facts.most_urgent().is_some() && machine.run.reported.dropped() != self.report.dropped();
            if !is_ready_outdated || self.is_second_write {
                return Poll::Ready(Ok(self.has_changed));
            }
            self.report = machine.run.reported.clone();
            self.write = None;
            self.is_second_write = true;
        }
    }
}

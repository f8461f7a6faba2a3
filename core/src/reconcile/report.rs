//! [`WriteReport`] writes what a reconciler has reported, and [`SetStatus`] is one call of `set_status`.

use super::caches::{Cached, ChildRef};
use super::failure::Failure;
use super::inputs::input_record;
use super::io::Notice;
use super::machine::{Machine, Outcome, Procedure};
use super::status::WriteStatus;
use crate::controller::Verdict;
use crate::controller::ending::Conclusion;
use crate::object::Condition;
use crate::operator::children::Note;
use crate::operator::ready_notes::ReadyNotes;
use crate::operator::rollout::HELD;
use crate::operator::status::{ProgressDelay, StatusReport, StatusUpdate};
use crate::time::Duration;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;
use core::task::{Poll, ready};
use serde_json::Value;

/// Writes a report, and with `ready` also `observedGeneration`. If the server drops a field, a second write names it in
/// `ready`. The result is true if the status has changed.
pub struct WriteReport<'a> {
    cached: &'a dyn Cached,
    report: StatusReport,
    ready: Option<Condition>,
    /// `ready` is that of `End::waiting`.
    pub(super) is_waiting: bool,
    /// `None` before each write.
    write: Option<WriteStatus>,
    is_second_write: bool,
    has_changed: bool,
}

impl<'a> WriteReport<'a> {
    pub(super) fn new(cached: &'a dyn Cached, report: StatusReport, ready: Option<Condition>) -> Box<Self> {
        Box::new(WriteReport {
            cached,
            report,
            ready,
            is_waiting: false,
            write: None,
            is_second_write: false,
            has_changed: false,
        })
    }

    /// Reports that the reconcile is past its deadline. It cannot be cancelled, so it ends later.
    pub fn overdue(machine: &mut Machine<'_>, cached: &'a dyn Cached, deadline: Duration) -> Self {
        let ready = Conclusion::Failed(Verdict::CutShort(deadline)).ready(None);
        *WriteReport::new(cached, machine.run.reported().clone(), ready)
    }

    fn start(&self, machine: &mut Machine<'_>) -> Result<Option<WriteStatus>, Failure> {
        let conditions = self.conditions(machine)?;
        let has_ready = !conditions.is_empty();
        if !has_ready && self.report.is_empty() && machine.run.latest_parent().pending_state().is_none() {
            return Ok(None);
        }
        let ready_type = machine.rules.policy.ready_type.as_deref().unwrap_or_default();
        let mut update = self.report.update(machine.parent, ready_type, conditions);
        update.writes_generation = has_ready && machine.rules.writes_generation;
        if let Some(condition) = machine.run.latest_parent().pending_state() {
            update.renew(condition.clone());
        }
        WriteStatus::start(machine, update, self.cached)
    }

    /// `Ready` and its notes, if they are written.
    fn conditions(&self, machine: &Machine<'_>) -> Result<Vec<Condition>, Failure> {
        let is_written = machine.rules.writes_ready() && !machine.lifecycle().is_deselected();
        let Some(ready) = self.ready.clone().filter(|_| is_written) else { return Ok(Vec::new()) };
        let ready_type = machine.rules.ready_type();
        let ready = self.report.dropped().override_ready(ready);
        let objection = self.report.objection(ready_type).filter(|_| ready.is_true());
        let notes = ReadyNotes {
            // Only a rollout reads it.
            is_waiting: (self.is_waiting || objection.is_some()) && machine.caches.fleet().is_some(),
            lost: self.lost_children(machine)?,
            inputs: input_record(machine, self.cached)?,
        };
        let ready = Condition { type_: ready_type.into(), ..objection.cloned().unwrap_or(ready) };
        let notes = notes.beside(&ready);
        Ok([ready, notes].into())
    }

    /// A child stays lost until it is applied, or a complete reconcile does not want it.
    fn lost_children(&self, machine: &Machine<'_>) -> Result<BTreeSet<String>, Failure> {
        let children = machine.run.children();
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

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<bool> {
        loop {
            if self.write.is_none() {
                self.write = self.start(machine)?;
            }
            let written = ready!(self.write.advance(machine))?;
            self.has_changed |= written.has_changed;
            machine.memory.status_mut().add_dropped(&written.dropped);
            machine.run.reported().saved(&self.report, written.dropped);
            if self.is_second_write || self.ready.is_none() || machine.run.reported().dropped() == self.report.dropped()
            {
                break;
            }
            self.report = machine.run.reported().clone();
            self.write = None;
            self.is_second_write = true;
        }
        Poll::Ready(Ok(self.has_changed))
    }
}

/// One call of `set_status`. The result is true if the status has changed.
pub struct SetStatus<'a>(State<'a>);

enum State<'a> {
    /// The arguments are a part of the report.
    Reporting(Box<WriteReport<'a>>),
    /// In the older forms, nothing else may read the schema of a skipped child.
    ReadingSchemas(StatusUpdate, &'a dyn Cached),
    Writing(Option<WriteStatus>),
}

impl<'a> SetStatus<'a> {
    /// Starts a call. `update` has its fields and `conditions`.
    pub fn start(
        machine: &mut Machine<'_>,
        cached: &'a dyn Cached,
        mut update: StatusUpdate,
        conditions: Vec<Condition>,
    ) -> Result<Self, Failure> {
        if !machine.rules.form.is_reconciler() {
            // Without `Ready`, the generation would say that a held edit was acted on.
            let is_held = machine.run.turn().obstacle().is_some_and(|why| why.reason() == HELD);
            update.writes_generation = machine.rules.writes_generation && !is_held;
            let state = State::ReadingSchemas(update, cached);
            return Ok(SetStatus(machine.read_schemas(|_, kind| kind.is_schema_wanted(), state)));
        }
        let stored = cached.to_json()?;
        machine.run.report(Some(machine.caches), |report| {
            report.state(&stored["status"], &update);
            for condition in conditions {
                report.add_condition(condition);
            }
            Ok(SetStatus(State::Reporting(WriteReport::new(cached, report.clone(), None))))
        })
    }
}

impl Procedure for SetStatus<'_> {
    type Output = bool;
    const IS_ESSENTIAL: bool = false;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<bool> {
        loop {
            self.0 = match &mut self.0 {
                State::Reporting(write) => return write.advance(machine),
                State::ReadingSchemas(update, cached) => {
                    ready!(machine.response())?;
                    State::Writing(WriteStatus::start(machine, mem::take(update), *cached)?)
                }
                State::Writing(write) => return write.advance(machine).map_ok(|written| written.has_changed),
            };
        }
    }
}

impl Machine<'_> {
    /// Keeps the fields that were reported but not written, for the next run. Call it however this one has ended.
    pub fn keep_unsaved_report(mut self) {
        let Some(unsaved) = self.run.take_unsaved(self.parent) else { return };
        let mut fields = Value::Null;
        unsaved.report.restore_unsaved(&mut fields);
        // The log is the only record of them if this process ends.
        self.notify(Notice::Unsaved(fields));
        self.memory.status_mut().keep_unsaved(unsaved);
    }
}

//! Carries the status fields that one run could not write over to the next.
//!
//! For example, a reconciler creates a bucket and reports its id, but the write of the status fails. The next run
//! writes the id before it calls the reconciler, which would otherwise create a second bucket.

use super::caches::Cached;
use super::failure::{ErrorClass, Failure};
use super::io::Notice;
use super::machine::{Machine, Procedure, StepResult};
use super::report::WriteReport;
use super::task::Task;
use super::unsaved_report::UnsavedReport;
use alloc::boxed::Box;
use core::task::{Poll, ready};
use serde_json::Value;

/// The end of the run tries the write again, and adds the server's response to this.
const REJECTED: &str = "cannot write the status of an earlier reconcile, so the reconciler waits; an edit of the spec discards that status";

impl Machine<'_> {
    /// Keeps the fields that were reported but not written, for the next run. Call it however this one has ended.
    pub fn keep_unsaved_report(mut self) {
        let report = self.run.take_report();
        if !report.has_unsaved_fields() || matches!(self.run.task(), Task::Nothing) {
            return;
        }
        // The log is the only record of them if this process ends.
        let mut fields = Value::Null;
        report.restore_unsaved(&mut fields);
        self.notify(Notice::Unsaved(fields));
        let was_leaving = self.is_parent_leaving();
        self.memory.status.keep_unsaved(UnsavedReport {
            report,
            history: self.run.save_history,
            parent_uid: self.parent.reference.uid.clone(),
            generation: self.parent.generation,
            was_leaving,
        });
    }
}

/// Writes an [`UnsavedReport`]. Its failure ends the run before the user's function, whose work nothing would record.
pub(super) struct SaveEarlierReport<'a> {
    write: Box<WriteReport<'a>>,
    unsaved: Box<UnsavedReport>,
}

/// Where the fields are when the user's function is called.
pub(super) enum Saved {
    OnServer,
    /// The function still sees them in its parent.
    InMemory,
    /// The reconciler is called without them.
    Nowhere,
}

impl<'a> SaveEarlierReport<'a> {
    /// Returns `None` if the parent has all fields that earlier runs have reported.
    pub(super) fn start(machine: &mut Machine<'_>, cached: &'a dyn Cached) -> Result<Option<Self>, Failure> {
        let parent = machine.parent;
        let Some(mut unsaved) = machine.memory.status.take_unsaved(parent) else { return Ok(None) };
        unsaved.report.rebase(&cached.to_json()?["status"]);
        if !unsaved.report.has_unsaved_fields() {
            return Ok(None);
        }
        let has_begun_to_leave = machine.is_parent_leaving() && !unsaved.was_leaving;
        unsaved.history.predates_edit |= has_begun_to_leave || unsaved.generation != parent.generation;
        machine.run.save_history.predates_edit = unsaved.history.predates_edit;
        machine.run.resume_report(unsaved.report.clone());
        Ok(Some(SaveEarlierReport { write: WriteReport::new(cached, unsaved.report.clone(), None), unsaved }))
    }

    /// Decides whether the run can go on although the fields still cannot be written. The first row that applies:
    ///
    /// | The case | [`Saved`] |
    /// |---|---|
    /// | the parent is leaving, and the fields predate an edit | `InMemory` |
    /// | the failure is not a rejection | none: the run fails |
    /// | the parent is leaving, and the fields are invalid | `InMemory` |
    /// | the parent is leaving | none: the run fails |
    /// | the fields are invalid, and predate an edit | `Nowhere` |
    /// | the fields are invalid, and the parent has no generation | `InMemory` |
    /// | the fields predate an edit, and the failure is not a missing permission | `InMemory` |
    /// | any other | none: the run fails |
    ///
    /// [`SaveHistory`](super::unsaved_report::SaveHistory) defines *invalid* and *predate an edit*.
    fn after_failure(&self, machine: &Machine<'_>, failure: Failure) -> Result<Saved, Failure> {
        let history = self.unsaved.history;
        let is_rejected = failure.is(ErrorClass::Rejected);
        if machine.is_parent_leaving() {
            // A cleanup must not wait for the reconciler's fields. It does wait for its own unless they can never be
            // stored, because it may rely on them, as on the name of a last backup.
            let may_go_on = history.predates_edit || (is_rejected && history.is_invalid);
            return if may_go_on { Ok(Saved::InMemory) } else { Err(failure) };
        }
        if !is_rejected {
            return Err(failure);
        }
        if !history.is_invalid {
            // Every status is rejected, so the fields may be valid, and must not be discarded. But if the CRD requires
            // one of them, only the reconciler can correct it, after an edit. No edit cures a missing permission.
            return if history.predates_edit && !failure.is_forbidden() { Ok(Saved::InMemory) } else { Err(failure) };
        }
        if history.predates_edit {
            Ok(Saved::Nowhere)
        } else if machine.parent.generation.is_none() {
            // No edit of a Service can be recognized, so only the reconciler can replace the value.
            Ok(Saved::InMemory)
        } else {
            Err(Failure::Refused(REJECTED.into()))
        }
    }
}

impl Procedure for SaveEarlierReport<'_> {
    type Output = Saved;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Saved> {
        let saved = match ready!(self.write.advance(machine)) {
            Ok(_) => Saved::OnServer,
            Err(failure) => self.after_failure(machine, failure)?,
        };
        match saved {
            Saved::OnServer => machine.run.save_history.predates_edit = false,
            Saved::InMemory => {}
            Saved::Nowhere => {
                drop(machine.run.take_report());
                machine.run.save_history.predates_edit = false;
            }
        }
        Poll::Ready(Ok(saved))
    }
}

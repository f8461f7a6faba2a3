//! [`Publish`]: the last step of a reconcile. It writes `Ready` and the report, and then records the warning Events.
//!
//! ```text
//! Writing ─┬───────────────────────────────────────────────────────────────┬─► Warning, for each Event ─► Done
//!          └─ rejected ─► WritingRejection ─► SavingField, for each field ─┘
//! ```
//!
//! One invalid value makes the server reject the whole status. `Ready` is then written alone, with that error. The
//! reported fields follow one by one, so that the invalid one does not lose the others, such as a cloud resource's id.

use super::caches::Cached;
use super::data_report::DataReport;
use super::failure::{ErrorClass, Failure};
use super::machine::{Machine, Procedure, StepResult};
use super::ready_facts::ready_facts;
use super::report::WriteReport;
use super::task::Task;
use crate::Readiness;
use crate::controller::ending::Conclusion;
use crate::readiness::RECONCILE_FAILED;
use crate::status::StatusReport;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::{IntoIter, Vec};
use core::mem;
use core::task::{Poll, ready};
use informer_core::__private::errors::failure_cause;
use informer_core::controller::Verdict;

/// Its result is what the queue does with the key.
pub(super) struct Publish<'a> {
    cached: &'a dyn Cached,
    verdict: Verdict,
    /// The verdict was `Done` before the write.
    was_done: bool,
    /// The failure of the reconcile or of a child. It becomes an Event if no `Ready` shows it.
    failure: Option<String>,
    /// The Events that are still to be recorded, from last to first.
    events: Vec<Readiness>,
    state: State<'a>,
}

enum State<'a> {
    Writing(Box<WriteReport<'a>>),
    WritingRejection(Box<WriteReport<'a>>),
    /// Holds the names of the later fields.
    SavingField(Box<WriteReport<'a>>, IntoIter<String>),
    Warning,
    Done,
}

impl<'a> Publish<'a> {
    /// `children` is their readiness, if the conclusion needs that. `pod_problem` is the result of the diagnosis.
    pub(super) fn start(
        machine: &mut Machine<'_>,
        cached: &'a dyn Cached,
        conclusion: &Conclusion,
        children: Option<Readiness>,
        pod_problem: Option<String>,
    ) -> Self {
        let failure = if let Conclusion::Failed(verdict) = conclusion {
            Some(failure_cause(verdict))
        } else {
            children.as_ref().filter(|children| children.is_failed()).map(Readiness::to_string)
        };
        let data = DataReport::of(machine, cached, conclusion.is_failure());
        let facts = ready_facts(machine, cached, conclusion, children, pod_problem, &data);
        let mut events = data.events;
        events.extend(machine.run.take_warnings());

        if shows_ready(machine) && !machine.run.is_plan() {
            for condition in data.conditions {
                machine.run.reported.add_condition(condition);
            }
        }
        let state = State::Writing(WriteReport::with_facts(cached, machine.run.reported.clone(), facts));
        let verdict = conclusion.verdict();
        Publish { cached, was_done: verdict == Verdict::Done, verdict, failure, events, state }
    }

    /// Records the next Event. The failure comes last.
    fn warn_next(&mut self, machine: &mut Machine<'_>) -> State<'a> {
        if let Some(warning) = self.events.pop() {
            return machine.warn(warning.reason(), warning.message().into(), State::Warning);
        }
        match self.failure.take() {
            Some(failure) if !shows_ready(machine) => machine.warn(RECONCILE_FAILED, failure, State::Warning),
            Some(_) | None => State::Done,
        }
    }

    /// Fails the reconcile, because the write of its status has failed. After a rejection, `Ready` is written alone.
    fn not_written(&mut self, machine: &mut Machine<'_>, failure: &Failure) -> State<'a> {
        self.verdict = Verdict::Retry(match &self.verdict {
            Verdict::Retry(cause) | Verdict::RetryAfter(cause, _) | Verdict::GiveUp(cause) => {
                format!("{cause}; and its status cannot be written: {failure}")
            }
            Verdict::Done | Verdict::RequeueAfter(_) => format!("cannot write the status: {failure}"),
            Verdict::Panicked(_) | Verdict::CutShort(_) | Verdict::Unanswered => return self.warn_next(machine),
            _ => return self.warn_next(machine),
        });
        self.failure = Some(failure_cause(&self.verdict));
        if !failure.is(ErrorClass::Rejected) {
            return self.warn_next(machine);
        }
        let ready = Conclusion::Failed(self.verdict.clone()).ready(None);
        State::WritingRejection(WriteReport::new(self.cached, StatusReport::default(), ready))
    }

    /// Writes the next of the unsaved fields in `names`. After the last one, it goes on to the Events.
    fn save_field(&mut self, machine: &mut Machine<'_>, mut names: IntoIter<String>) -> State<'a> {
        if let Some(name) = names.next() {
            return State::SavingField(WriteReport::new(self.cached, machine.run.reported.only(&name), None), names);
        }
        machine.run.save_history.report_refused();
        // The server has accepted `Ready`, so the remaining fields are invalid, and a retry would report the same ones.
        if self.was_done && shows_ready(machine) && machine.run.reported.has_unsaved_fields() {
            self.verdict = Verdict::GiveUp(failure_cause(&self.verdict));
        }
        self.warn_next(machine)
    }

    /// Fails a run that would count as done, if the server has dropped a field. A retry would be dropped too.
    fn finish(&self, machine: &mut Machine<'_>) -> Verdict {
        let dropped = machine.run.reported.dropped();
        let is_done = self.verdict == Verdict::Done && matches!(machine.run.task(), Task::Reconcile);
        if is_done && !dropped.is_empty() { Verdict::GiveUp(dropped.to_string()) } else { self.verdict.clone() }
    }
}

impl Procedure for Publish<'_> {
    type Output = Verdict;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Verdict> {
        loop {
            self.state = match &mut self.state {
                State::Writing(write) => match ready!(write.advance(machine)) {
                    Ok(_) => self.warn_next(machine),
                    Err(failure) => self.not_written(machine, &failure),
                },
                State::WritingRejection(write) => match ready!(write.advance(machine)) {
                    Ok(_) => {
                        let names = machine.run.reported.unsaved_names();
                        self.save_field(machine, names.into_iter())
                    }
                    // Nothing else would show that the stored `Ready` is outdated. This Event includes the failure.
                    Err(_) => {
                        self.failure = None;
                        machine.warn("StatusNotWritten", failure_cause(&self.verdict), State::Warning)
                    }
                },
                State::SavingField(write, names) => match ready!(write.advance(machine)) {
                    Err(failure) if !failure.is(ErrorClass::Rejected) => self.warn_next(machine),
                    // A rejected field stays unsaved, and does not stop the others.
                    Ok(_) | Err(_) => {
                        let names = mem::take(names);
                        self.save_field(machine, names)
                    }
                },
                State::Warning => ready!(machine.completion()).map(|()| self.warn_next(machine))?,
                State::Done => return Poll::Ready(Ok(self.finish(machine))),
            };
        }
    }
}

/// True if this parent gets a `Ready` from this controller.
fn shows_ready(machine: &Machine<'_>) -> bool {
    machine.rules.writes_ready() && !machine.run.is_deselected()
}

//! [`Publish`]: writes `Ready` and the report at the end of a reconcile, and saves what it can if the server refuses them.
//!
//! ```text
//! Writing ─ refused ─► WritingRefusal ─┬─ accepted ─► SavingField, for each one
//!    │                                 └─ refused ──► Warning
//!    └─ a failure that no `Ready` shows ────────────► Warning
//! ```

use super::caches::Cached;
use super::diagnose::{name_cause, timer_after};
use super::failure::{ErrorClass, Failure};
use super::lifecycle::Task;
use super::machine::{Machine, Outcome, Procedure};
use super::report::WriteReport;
use super::rollout_reports::name_blockers;
use super::status_memory::ReadyOwner;
use super::volumes::Volumes;
use crate::controller::Verdict;
use crate::controller::ending::{Conclusion, failure_cause};
use crate::object::Condition;
use crate::operator::Readiness;
use crate::operator::readiness::RECONCILE_FAILED;
use crate::operator::status::{ProgressDelay, StatusReport};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::{IntoIter, Vec};
use core::mem;
use core::task::{Poll, ready};

/// The last write of a reconcile. Its result is what the queue does with the key.
pub(super) struct Publish<'a> {
    cached: &'a dyn Cached,
    verdict: Verdict,
    /// The reconcile was done until its status could not be written.
    was_done: bool,
    /// The failure of the reconcile or of a child.
    fault: Option<String>,
    /// The findings that are still to be recorded as Events.
    warnings: Vec<Readiness>,
    state: State<'a>,
}

enum State<'a> {
    Writing(Box<WriteReport<'a>>),
    /// If the server accepts the condition alone, it has refused what the reconciler reported.
    WritingRefusal(Box<WriteReport<'a>>),
    /// The fields are written one by one, so that a refused value does not take an id with it. Holds the later ones.
    SavingField(Box<WriteReport<'a>>, IntoIter<String>),
    WarningOfData,
    Warning,
    Done,
}

impl<'a> Publish<'a> {
    pub(super) fn start(
        machine: &mut Machine<'_>,
        cached: &'a dyn Cached,
        conclusion: &Conclusion,
        children: Option<Readiness>,
        pod_problem: Option<String>,
    ) -> Self {
        let fault = if let Conclusion::Failed(verdict) = conclusion {
            Some(failure_cause(verdict))
        } else {
            children.as_ref().filter(|children| children.is_failed()).map(Readiness::to_string)
        };
        let mut ready = conclusion.ready(children);
        let mut data = Volumes::report(machine, cached, conclusion.is_failure());
        data.warnings.extend(machine.run.take_warnings());
        if let Some(ready) = &mut ready {
            if let Some(cause) = pod_problem {
                name_cause(ready, conclusion, cause);
            }
            if let Some(finding) = data.finding.filter(|_| ready.is_true()) {
                ready.reason = finding.reason;
                ready.message = finding.message;
            }
            data.warnings.extend(name_blockers(machine, ready));
            withhold_progress(machine, cached, conclusion, ready);
        }
        let ready = ready.map(|ready| second_installation(machine).unwrap_or(ready));
        if shows_ready(machine) && !machine.run.is_plan() {
            for condition in data.conditions {
                machine.run.reported().add_condition(condition);
            }
        }
        let mut write = WriteReport::new(cached, machine.run.reported().clone(), data.obstacle.or(ready));
        write.is_waiting = matches!(conclusion, Conclusion::Waiting(..));
        let state = State::Writing(write);
        let verdict = conclusion.verdict();
        Publish { cached, was_done: verdict == Verdict::Done, verdict, fault, warnings: data.warnings, state }
    }

    /// Records the findings as Events, and the fault if no `Ready` shows it.
    fn report_fault(&mut self, machine: &mut Machine<'_>) -> State<'a> {
        if let Some(warning) = self.warnings.pop() {
            return machine.warn(warning.reason(), warning.message().into(), State::WarningOfData);
        }
        let fault = self.fault.take().filter(|_| !shows_ready(machine));
        fault.map_or(State::Done, |fault| machine.warn(RECONCILE_FAILED, fault, State::Warning))
    }

    fn not_written(&mut self, machine: &mut Machine<'_>, failure: &Failure) -> State<'a> {
        self.verdict = Verdict::Retry(match &self.verdict {
            Verdict::Retry(cause) | Verdict::RetryAfter(cause, _) | Verdict::GiveUp(cause) => {
                format!("{cause}; and its status cannot be written: {failure}")
            }
            Verdict::Done | Verdict::RequeueAfter(_) => format!("cannot write the status: {failure}"),
            Verdict::Panicked(_) | Verdict::CutShort(_) | Verdict::Unanswered => return State::Done,
        });
        self.fault = Some(failure_cause(&self.verdict));
        if !failure.is(ErrorClass::Rejected) {
            return self.report_fault(machine);
        }
        let ready = Conclusion::Failed(self.verdict.clone()).ready(None);
        State::WritingRefusal(WriteReport::new(self.cached, StatusReport::default(), ready))
    }

    fn save_field(&mut self, machine: &mut Machine<'_>, mut names: IntoIter<String>) -> State<'a> {
        if let Some(name) = names.next() {
            return State::SavingField(WriteReport::new(self.cached, machine.run.reported().only(&name), None), names);
        }
        machine.run.report_refused();
        // A retry would report the same. Without `Ready`, nothing has shown that the server accepts any status.
        if self.was_done && shows_ready(machine) && machine.run.reported().has_unsaved_fields() {
            self.verdict = Verdict::GiveUp(failure_cause(&self.verdict));
        }
        self.report_fault(machine)
    }

    /// Fails a run that would count as done, if the server has dropped a field. A retry would be dropped too.
    fn finish(&self, machine: &mut Machine<'_>) -> Verdict {
        let dropped = machine.run.reported().dropped();
        let is_done = self.verdict == Verdict::Done && matches!(machine.run.task(), Task::Reconcile);
        if is_done && !dropped.is_empty() { Verdict::GiveUp(dropped.to_string()) } else { self.verdict.clone() }
    }
}

impl Procedure for Publish<'_> {
    type Output = Verdict;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Verdict> {
        loop {
            self.state = match &mut self.state {
                State::Writing(write) => match ready!(write.advance(machine)) {
                    Ok(_) => self.report_fault(machine),
                    Err(failure) => self.not_written(machine, &failure),
                },
                State::WritingRefusal(write) => match ready!(write.advance(machine)) {
                    Ok(_) => {
                        let names = machine.run.reported().unsaved_names();
                        self.save_field(machine, names.into_iter())
                    }
                    // Otherwise nothing would show that the stored `Ready` is outdated.
                    Err(_) => machine.warn("StatusNotWritten", failure_cause(&self.verdict), State::Warning),
                },
                State::SavingField(write, names) => match ready!(write.advance(machine)) {
                    Err(failure) if !failure.is(ErrorClass::Rejected) => State::Done,
                    Ok(_) | Err(_) => {
                        let names = mem::take(names);
                        self.save_field(machine, names)
                    }
                },
                State::WarningOfData => ready!(machine.response()).map(|_| self.report_fault(machine))?,
                State::Warning => ready!(machine.response()).map(|_| State::Done)?,
                State::Done => return Poll::Ready(Ok(self.finish(machine))),
            };
        }
    }
}

/// The `Ready` of a parent whose child another installation keeps changing. It schedules the run that clears it.
fn second_installation(machine: &mut Machine<'_>) -> Option<Condition> {
    let mut writes = machine.memory.children().iter().filter_map(|child| child.memory.writes.as_ref());
    let (names, left) = writes.find_map(|it| it.installations(machine.clocks.now, machine.rules.lease.as_ref()))?;
    machine.run_after(left);
    Some(Readiness::in_progress("Contested", format!("{names}, undo each other's changes; remove one")).into())
}

fn shows_ready(machine: &Machine<'_>) -> bool {
    let is_left = matches!(machine.memory.status().ready_owner(), ReadyOwner::Foreign | ReadyOwner::Unclear { .. });
    machine.rules.writes_ready() && !is_left && !machine.lifecycle().is_deselected()
}

/// Keeps the stored message in `ready` if only a child's progress has changed, and schedules the run that writes it.
fn withhold_progress(machine: &mut Machine<'_>, cached: &dyn Cached, conclusion: &Conclusion, ready: &mut Condition) {
    let progress = machine.memory.progress();
    if !conclusion.needs_children() || !machine.rules.writes_ready() {
        return progress.clear();
    }
    let parent = || cached.masked(ProgressDelay::FIELDS).unwrap_or_default();
    if let Some(left) = progress.withhold(machine.clocks.now, parent, machine.rules.ready_type(), ready) {
        machine.notify(timer_after(machine, conclusion)(left));
    }
}

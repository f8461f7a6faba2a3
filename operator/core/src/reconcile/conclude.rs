//! [`Conclude`]: ends a reconcile after the user's function has returned.
//!
//! ```text
//! EndingCleanup, Pruning,      ─► Judging ─► ReadingVolumeRecord, ─► Diagnosing ─► Publishing ─► verdict
//! Recreating or TellingRollout               if the cache hides it
//! ```
//!
//! [`first_state`] chooses among the four. The status comes last, because its `Ready` shows the rollout that a parent
//! was ready. A deleted parent gets no status once its cleanup has finished.

use super::caches::Cached;
use super::child_call::late_call;
use super::cleanup::{CleanupEnd, EndCleanup};
use super::conclusion::{add_failure, conclusion_of};
use super::data_report::needs_stored_record;
use super::diagnose::Diagnose;
use super::failure::Failure;
use super::io::{Notice, Request};
use super::machine::{Machine, Procedure, StepResult};
use super::prune::{NOT_REACHED_ADVICE, Prune, is_partial_failure};
use super::publish::Publish;
use super::recreate::RecreateChildren;
use super::rollout::AskRollout;
use super::task::Task;
use crate::Readiness;
use crate::controller::ending::Conclusion;
use crate::rollout::RolloutEnding;
use alloc::format;
use core::task::{Poll, ready};
use informer_core::controller::Verdict;

/// The end of a reconcile that the library has begun. Its result is what the queue does with the key.
pub struct Conclude<'a> {
    cached: &'a dyn Cached,
    conclusion: Conclusion,
    /// The readiness of the children, if `Ready` depends on it. `Judging` sets it.
    children: Option<Readiness>,
    state: State<'a>,
}

enum State<'a> {
    EndingCleanup(EndCleanup),
    Pruning(Option<Prune>),
    Recreating(RecreateChildren),
    TellingRollout(Option<AskRollout>),
    /// Holds the failure of the state before it.
    Judging(Option<Failure>),
    ReadingVolumeRecord,
    Diagnosing(Option<Diagnose>),
    Publishing(Publish<'a>),
    Done(Verdict),
}

impl<'a> Conclude<'a> {
    /// Ends the reconcile of `cached`. `verdict` is that of the user's function.
    pub fn start(machine: &mut Machine<'_>, cached: &'a dyn Cached, verdict: Verdict) -> Self {
        let conclusion = conclusion_of(machine, verdict.clone());
        let state = first_state(machine, &conclusion, verdict).unwrap_or_else(|failure| State::Judging(Some(failure)));
        Conclude { cached, conclusion, children: None, state }
    }

    /// Makes the conclusion final, and judges the children. `failure` is that of the library's own step before this.
    fn judge(&mut self, machine: &mut Machine<'_>, failure: Option<Failure>) {
        let judged = match failure {
            Some(failure) => Err(failure),
            None => self.judge_children(machine),
        };
        self.children = match judged {
            Ok(children) => children,
            Err(failure) => {
                add_failure(machine, &mut self.conclusion, failure);
                // If pruning has found no slot, the new conclusion is `AwaitingRollout`, which needs the children too.
                self.judge_children(machine).unwrap_or_default()
            }
        };

        if let Conclusion::Failed(Verdict::Retry(error)) = &mut self.conclusion
            && machine.run.children.has_unreached()
        {
            *error = format!("{error}; {NOT_REACHED_ADVICE}");
        }
        machine.memory.concluded(machine.clocks.now, self.conclusion.is_failure());
        report_to_plan(machine, &self.conclusion);
    }

    fn after_judging(&self, machine: &mut Machine<'_>) -> State<'a> {
        if machine.run.is_deselected() {
            return State::Publishing(Publish::start(machine, self.cached, &self.conclusion, None, None));
        }
        if needs_stored_record(machine, self.cached) {
            return machine.send(Request::ReadParent, State::ReadingVolumeRecord);
        }
        self.diagnose(machine)
    }

    fn judge_children(&self, machine: &Machine<'_>) -> Result<Option<Readiness>, Failure> {
        if self.conclusion.needs_children() { machine.readiness().map(Some) } else { Ok(None) }
    }

    fn diagnose(&self, machine: &mut Machine<'_>) -> State<'a> {
        State::Diagnosing(Diagnose::start(machine, self.cached, &self.conclusion, self.children.as_ref()))
    }
}

impl Procedure for Conclude<'_> {
    type Output = Verdict;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Verdict> {
        loop {
            self.state = match &mut self.state {
                State::EndingCleanup(cleanup) => match ready!(cleanup.advance(machine, &mut self.conclusion))? {
                    CleanupEnd::ParentGoes => State::Done(Verdict::Done),
                    CleanupEnd::ParentStays(result) => State::Judging(result.err()),
                },
                State::Pruning(prune) => State::Judging(ready!(prune.advance(machine)).err()),
                State::Recreating(recreate) => State::Judging(ready!(recreate.advance(machine)).err()),
                State::TellingRollout(rollout) => State::Judging(ready!(rollout.advance(machine)).err()),
                State::Judging(failure) => {
                    let failure = failure.take();
                    self.judge(machine, failure);
                    self.after_judging(machine)
                }
                State::ReadingVolumeRecord => {
                    let parent = ready!(machine.stored_parent())?.unwrap_or_default();
                    machine.memory.status.track_conditions(&parent);
                    self.diagnose(machine)
                }
                State::Diagnosing(diagnose) => {
                    // A diagnosis only adds words, so its failure is ignored.
                    let cause = ready!(diagnose.advance(machine)).unwrap_or_default();
                    let children = self.children.take();
                    State::Publishing(Publish::start(machine, self.cached, &self.conclusion, children, cause))
                }
                State::Publishing(publish) => return publish.advance(machine),
                State::Done(verdict) => return Poll::Ready(Ok(verdict.clone())),
            };
        }
    }
}

/// What the library does first. `verdict` is that of the user's function.
fn first_state<'a>(machine: &mut Machine<'_>, conclusion: &Conclusion, verdict: Verdict) -> Result<State<'a>, Failure> {
    let is_complete = matches!(conclusion, Conclusion::Complete(_));
    match machine.run.task() {
        Task::Reconcile => after_reconciler(machine, conclusion, &verdict),
        Task::Cleanup(parent) => {
            let parent = parent.clone();
            EndCleanup::start(machine, parent, conclusion).map(State::EndingCleanup)
        }
        Task::TearDown if is_complete => Ok(State::Pruning(Some(Prune::tear_down(machine)?))),
        Task::TearDown => Ok(State::Judging(None)),
        Task::Nothing => Ok(State::Done(verdict)),
    }
}

fn after_reconciler<'a>(
    machine: &mut Machine<'_>,
    conclusion: &Conclusion,
    verdict: &Verdict,
) -> Result<State<'a>, Failure> {
    let ending = match conclusion {
        Conclusion::Complete(_) => return prune(machine),
        Conclusion::AwaitingRollout(_) if machine.run.deleted_claim().is_some() => RolloutEnding::Paused,
        Conclusion::AwaitingRollout(_) => return RecreateChildren::start(machine).map(State::Recreating),
        Conclusion::Waiting(..) => RolloutEnding::Waiting,
        Conclusion::Paused(_) => RolloutEnding::Paused,
        Conclusion::Failed(_) if has_ignored_failed_apply(machine, verdict) => return prune(machine),
        Conclusion::Failed(_) => RolloutEnding::Failed,
        Conclusion::Retrying(_) => return Ok(State::Judging(None)),
    };
    AskRollout::end(machine, ending).map(State::TellingRollout)
}

/// True if the reconciler has returned complete, and only applies have failed that leave the rest fit for pruning.
fn has_ignored_failed_apply(machine: &Machine<'_>, verdict: &Verdict) -> bool {
    *verdict == Verdict::Done && is_partial_failure(machine)
}

fn prune<'a>(machine: &mut Machine<'_>) -> Result<State<'a>, Failure> {
    // A child that an earlier reconciler applied after it had returned may come late again, and must not be pruned.
    if let Some(child) = machine.memory.late_child(machine.parent, |child| machine.run.children.is_wanted(child)) {
        return Err(late_call(machine, &child));
    }
    Prune::unwanted_children(machine).map(State::Pruning)
}

/// Tells a plan why it does not show all of the parent's changes.
fn report_to_plan(machine: &mut Machine<'_>, conclusion: &Conclusion) {
    match conclusion {
        Conclusion::Paused(_) => machine.notify(Notice::PlanPaused),
        Conclusion::Waiting(why, _) => {
            machine.notify(Notice::PlanIncomplete(format!("the reconciler waits ({}): {why}", why.reason())));
        }
        Conclusion::Complete(_) | Conclusion::AwaitingRollout(_) | Conclusion::Retrying(_) | Conclusion::Failed(_) => {}
    }
}

//! [`Conclude`]: ends a reconcile after the user's function has returned.
//!
//! The first step depends on the [`Task`] and the [`Conclusion`]. The first row that applies decides:
//!
//! | Task | Conclusion | First step |
//! |---|---|---|
//! | `Nothing` | any | none, and no status is written |
//! | `Cleanup` | any | `EndingCleanup` |
//! | `TearDown` | `Complete` | `Pruning`, in which no child is wanted |
//! | `Reconcile` | `Complete`, or `Failed` by a [partial failure](is_partial_failure) | `Pruning` |
//! | `Reconcile` | `AwaitingRollout`, unless a deleted claim is the cause | `Recreating` |
//! | `Reconcile` | any other but `Retrying` | `TellingRollout` |
//! | any other | | none |
//!
//! ```text
//! first step ─► ReadingVolumeRecord, if the cache hides it ─► Diagnosing ─► Publishing ─► verdict
//! ```
//!
//! If the first step fails, the conclusion is made again with that failure, unless it is `Failed` already. The status
//! comes last, because its `Ready` shows the rollout that a parent was ready. A finished cleanup of a deleted parent
//! writes no status.

use super::caches::Cached;
use super::child_call::late_call;
use super::cleanup::{CleanupEnd, EndCleanup};
use super::conclusion::{add_failure, conclusion_of};
use super::data_report::needs_stored_record;
use super::diagnose::Diagnose;
use super::failure::Failure;
use super::io::{Notice, Request};
use super::lifecycle::Task;
use super::machine::{Machine, Outcome, Procedure};
use super::prune::{NOT_REACHED_ADVICE, Prune, is_partial_failure};
use super::publish::Publish;
use super::recreate::RecreateChildren;
use super::rollout::AskRollout;
use crate::controller::Verdict;
use crate::controller::ending::Conclusion;
use crate::operator::Readiness;
use crate::operator::rollout::RolloutEnding;
use alloc::format;
use core::task::{Poll, ready};

/// The end of a reconcile that the library has begun. Its result is what the queue does with the key.
pub struct Conclude<'a> {
    cached: &'a dyn Cached,
    conclusion: Conclusion,
    /// The readiness of the children after the first step, if `Ready` depends on it.
    children: Option<Readiness>,
    state: State<'a>,
}

/// A state that holds `None` has nothing to do.
enum State<'a> {
    EndingCleanup(EndCleanup),
    Pruning(Option<Prune>),
    Recreating(RecreateChildren),
    TellingRollout(Option<AskRollout>),
    ReadingVolumeRecord,
    Diagnosing(Option<Diagnose>),
    Publishing(Publish<'a>),
    Done(Verdict),
}

impl<'a> Conclude<'a> {
    /// Ends the reconcile of `cached`. `verdict` is that of the user's function.
    pub fn start(machine: &mut Machine<'_>, cached: &'a dyn Cached, verdict: Verdict) -> Self {
        let is_partial = verdict == Verdict::Done && is_partial_failure(machine);
        let conclusion = conclusion_of(machine, verdict.clone());
        // `Done` stays only for `Task::Nothing`. Otherwise the first step replaces it.
        let mut this = Conclude { cached, conclusion, children: None, state: State::Done(verdict) };

        let first_step = match (machine.run.task(), &this.conclusion) {
            (Task::Nothing, _) => return this,
            (Task::Cleanup(parent), conclusion) => {
                let parent = parent.clone();
                EndCleanup::start(machine, parent, conclusion).map(State::EndingCleanup)
            }
            (Task::TearDown, Conclusion::Complete(_)) => Prune::tear_down(machine).map(Some).map(State::Pruning),
            (Task::TearDown, _) => Ok(State::TellingRollout(None)),
            (Task::Reconcile, Conclusion::Failed(_)) if is_partial => prune(machine),
            (Task::Reconcile, conclusion) => after_reconciler(machine, conclusion),
        };
        this.state = first_step.unwrap_or_else(|failure| this.after_first_step(machine, Err(failure)));
        this
    }

    /// Makes the conclusion final, and goes on towards the write of the status.
    fn after_first_step(&mut self, machine: &mut Machine<'_>, result: Result<(), Failure>) -> State<'a> {
        self.children = match result.and_then(|()| self.judge_children(machine)) {
            Ok(children) => children,
            Err(failure) => {
                add_failure(machine, &mut self.conclusion, failure);
                // The new conclusion decides whether the children count. They do if pruning has found no slot, so that
                // the parent now awaits the rollout.
                self.judge_children(machine).unwrap_or_default()
            }
        };
        if let Conclusion::Failed(Verdict::Retry(error)) = &mut self.conclusion {
            if machine.run.children.has_unreached() {
                *error = format!("{error}; {NOT_REACHED_ADVICE}");
            }
        }
        machine.memory.concluded(machine.clocks.now, self.conclusion.is_failure());
        report_to_plan(machine, &self.conclusion);

        if machine.lifecycle().is_deselected() {
            self.children = None;
            return State::Diagnosing(None);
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

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Verdict> {
        loop {
            self.state = match &mut self.state {
                State::EndingCleanup(cleanup) => match ready!(cleanup.advance(machine, &mut self.conclusion))? {
                    CleanupEnd::ParentGoes => State::Done(Verdict::Done),
                    CleanupEnd::ParentStays(result) => self.after_first_step(machine, result),
                },
                State::Pruning(prune) => {
                    let result = ready!(prune.advance(machine));
                    self.after_first_step(machine, result)
                }
                State::Recreating(recreate) => {
                    let result = ready!(recreate.advance(machine));
                    self.after_first_step(machine, result)
                }
                State::TellingRollout(rollout) => {
                    let result = ready!(rollout.advance(machine)).map(drop);
                    self.after_first_step(machine, result)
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

/// The first step after the reconciler of an active parent.
fn after_reconciler<'a>(machine: &mut Machine<'_>, conclusion: &Conclusion) -> Result<State<'a>, Failure> {
    let ending = match conclusion {
        Conclusion::Complete(_) => return prune(machine),
        Conclusion::AwaitingRollout(_) if machine.run.deleted_claim().is_some() => RolloutEnding::Paused,
        Conclusion::AwaitingRollout(_) => return RecreateChildren::start(machine).map(State::Recreating),
        Conclusion::Waiting(..) => RolloutEnding::Waiting,
        Conclusion::Paused(_) => RolloutEnding::Paused,
        Conclusion::Failed(_) => RolloutEnding::Failed,
        Conclusion::Retrying(_) => return Ok(State::TellingRollout(None)),
    };
    AskRollout::end(machine, ending).map(State::TellingRollout)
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

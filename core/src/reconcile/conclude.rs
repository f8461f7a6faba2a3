//! [`Conclude`]: ends a reconcile as its [`Conclusion`] says.
//!
//! ```text
//! Complete, or confined ─────► Pruning ───┐
//! AwaitingRollout ───────────► Restoring ─┼─► ReadingRecord ─► Diagnosing ─► Publishing ─► verdict
//! Waiting, Paused or Failed ─► Ending ────┘
//! a cleanup that is complete or given up ─► Releasing ─► Warning ─► RemovingFinalizers ─► done
//! ```
//!
//! The status comes last, because its `Ready` shows the rollout that a parent was ready.

use super::after_cleanup::after_cleanup;
use super::apply::late_call;
use super::caches::Cached;
use super::diagnose::Diagnose;
use super::failure::Failure;
use super::io::{Notice, Request};
use super::lifecycle::Task;
use super::machine::{Machine, Outcome, Procedure};
use super::prune::{NOT_REACHED_ADVICE, Prune, is_partial_failure};
use super::publish::Publish;
use super::repairs::RestoreChildren;
use super::rollout::AskRollout;
use super::volumes::Volumes;
use crate::controller::Verdict;
use crate::controller::ending::{AfterCleanup, Conclusion};
use crate::controller::outcome::message_mut;
use crate::object::{DynamicObject, Obj};
use crate::operator::Readiness;
use crate::operator::rollout::RolloutEnding;
use alloc::format;
use alloc::string::ToString;
use core::task::{Poll, ready};

/// The end of a reconcile that the library has begun. Its result is what the queue does with the key.
pub struct Conclude<'a> {
    cached: &'a dyn Cached,
    conclusion: Conclusion,
    state: State<'a>,
}

enum State<'a> {
    Pruning(Option<Prune>),
    Restoring(RestoreChildren),
    Ending(Option<AskRollout>),
    /// These two hold the parent whose finalizers are removed next.
    Releasing(Prune, Obj<DynamicObject>),
    Warning(Obj<DynamicObject>),
    RemovingFinalizers,
    /// These two hold the readiness of the children.
    ReadingRecord(Option<Readiness>),
    Diagnosing(Option<Diagnose>, Option<Readiness>),
    Publishing(Publish<'a>),
    Done(Verdict),
}

impl<'a> Conclude<'a> {
    /// Ends the reconcile of `cached`. `verdict` is that of the user's function.
    pub fn start(machine: &mut Machine<'_>, cached: &'a dyn Cached, verdict: Verdict) -> Self {
        let is_confined = verdict == Verdict::Done && is_partial_failure(machine);
        let mut this = Conclude { cached, conclusion: decide(machine, verdict.clone()), state: State::Done(verdict) };
        let state = match (machine.run.task(), &this.conclusion) {
            (Task::Nothing, _) => return this,
            (Task::Cleanup(parent), _) => this.release(parent.clone(), machine),
            (Task::TearDown, Conclusion::Complete(_)) => Prune::tear_down(machine).map(Some).map(State::Pruning),
            (Task::TearDown, _) => Ok(State::Ending(None)),
            (_, Conclusion::Complete(_)) => prune(machine),
            (_, Conclusion::Failed(_)) if is_confined => prune(machine),
            (_, Conclusion::AwaitingRollout(_)) if machine.run.deleted_claim().is_some() => {
                AskRollout::end(machine, RolloutEnding::Paused).map(State::Ending)
            }
            (_, Conclusion::AwaitingRollout(_)) => RestoreChildren::start(machine).map(State::Restoring),
            (_, Conclusion::Waiting(..)) => AskRollout::end(machine, RolloutEnding::Waiting).map(State::Ending),
            (_, Conclusion::Paused(_)) => AskRollout::end(machine, RolloutEnding::Paused).map(State::Ending),
            (_, Conclusion::Failed(_)) => AskRollout::end(machine, RolloutEnding::Failed).map(State::Ending),
            (_, Conclusion::Retrying(_)) => Ok(State::Ending(None)),
        };
        this.state = state.unwrap_or_else(|failure| this.publish(machine, Err(failure)));
        this
    }

    /// Starts the library's own part of a cleanup, unless that of the user has to run again.
    fn release(&self, parent: Obj<DynamicObject>, machine: &mut Machine<'_>) -> Result<State<'a>, Failure> {
        if matches!(after_cleanup(&self.conclusion, &parent, machine)?, AfterCleanup::Wait(_)) {
            return self.end_cleanup(parent, machine);
        }
        Ok(State::Releasing(Prune::tear_down(machine)?, parent))
    }

    /// Goes on to remove the finalizers if the cleanup is complete or past its deadline.
    fn end_cleanup(&self, parent: Obj<DynamicObject>, machine: &mut Machine<'_>) -> Result<State<'a>, Failure> {
        Ok(match after_cleanup(&self.conclusion, &parent, machine)? {
            AfterCleanup::RemoveFinalizer => State::Warning(parent),
            AfterCleanup::GiveUp(message) => {
                machine.notify(Notice::CleanupAbandoned);
                let warning = Request::Warn { reason: "CleanupAbandoned".into(), action: "Cleanup", message };
                machine.send(warning, State::Warning(parent))
            }
            AfterCleanup::Wait(left) => {
                machine.run_after(left);
                State::Ending(None)
            }
        })
    }

    /// Starts the diagnosis and the write of the status, given the result of what has preceded them.
    fn publish(&mut self, machine: &mut Machine<'_>, result: Result<(), Failure>) -> State<'a> {
        let children = result.and_then(|()| self.conclusion.needs_children().then(|| machine.readiness()).transpose());
        let children = children.unwrap_or_else(|failure| {
            self.fail(machine, failure);
            self.conclusion.needs_children().then(|| machine.readiness().ok()).flatten()
        });
        if let (Conclusion::Failed(Verdict::Retry(error)), true) =
            (&mut self.conclusion, machine.run.children().has_unreached())
        {
            *error = format!("{error}; {NOT_REACHED_ADVICE}");
        }
        machine.memory.concluded(machine.clocks.now, self.conclusion.is_failure());
        match &self.conclusion {
            Conclusion::Paused(_) => machine.notify(Notice::PlanPaused),
            Conclusion::Waiting(why, _) => {
                machine.notify(Notice::PlanIncomplete(format!("the reconciler waits ({}): {why}", why.reason())));
            }
            Conclusion::Complete(_)
            | Conclusion::AwaitingRollout(_)
            | Conclusion::Retrying(_)
            | Conclusion::Failed(_) => {}
        }
        if machine.lifecycle().is_deselected() {
            return State::Diagnosing(None, None);
        }
        if Volumes::needs_stored_record(machine, self.cached) {
            return machine.send(Request::ReadParent, State::ReadingRecord(children));
        }
        self.diagnose(machine, children)
    }

    fn fail(&mut self, machine: &mut Machine<'_>, failure: Failure) {
        let failure = machine.run.fail(failure);
        // The reconciler's own failure matters more.
        if !matches!(self.conclusion, Conclusion::Failed(_)) {
            self.conclusion = decide(machine, Verdict::Retry(failure.to_string()));
        }
    }

    fn diagnose(&self, machine: &mut Machine<'_>, children: Option<Readiness>) -> State<'a> {
        State::Diagnosing(Diagnose::start(machine, self.cached, &self.conclusion, children.as_ref()), children)
    }
}

impl Procedure for Conclude<'_> {
    type Output = Verdict;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Verdict> {
        loop {
            let result = match &mut self.state {
                State::Pruning(prune) => ready!(prune.advance(machine)),
                State::Restoring(restore) => ready!(restore.advance(machine)),
                State::Ending(rollout) => ready!(rollout.advance(machine)).map(drop),
                State::Releasing(prune, parent) => {
                    let parent = parent.clone();
                    if let Err(failure) = ready!(prune.advance(machine)) {
                        self.fail(machine, failure);
                    }
                    self.state = self.end_cleanup(parent, machine)?;
                    continue;
                }
                State::Warning(parent) => {
                    ready!(machine.response())?;
                    machine.memory.rely_on_finalizer();
                    let names = machine.rules.policy.finalizers().cloned().collect();
                    let removal = Request::RemoveFinalizers { parent: parent.clone(), names };
                    self.state = machine.send(removal, State::RemovingFinalizers);
                    continue;
                }
                State::RemovingFinalizers => match ready!(machine.response()) {
                    Ok(_) if machine.parent.is_terminating => return Poll::Ready(Ok(Verdict::Done)),
                    // A parent that stays gets what the cleanup has reported.
                    result => result.map(drop),
                },
                State::ReadingRecord(children) => {
                    let parent = ready!(machine.stored_parent())?.unwrap_or_default();
                    machine.memory.status_mut().track_conditions(&parent);
                    let children = children.take();
                    self.state = self.diagnose(machine, children);
                    continue;
                }
                State::Diagnosing(diagnose, children) => {
                    let cause = ready!(diagnose.advance(machine)).unwrap_or_default();
                    let publish = Publish::start(machine, self.cached, &self.conclusion, children.take(), cause);
                    self.state = State::Publishing(publish);
                    continue;
                }
                State::Publishing(publish) => return publish.advance(machine),
                State::Done(verdict) => return Poll::Ready(Ok(verdict.clone())),
            };
            self.state = self.publish(machine, result);
        }
    }
}

fn prune<'a>(machine: &mut Machine<'_>) -> Result<State<'a>, Failure> {
    if let Some(child) = machine.memory.late_child(machine.parent, |child| machine.run.children().is_wanted(child)) {
        return Err(late_call(machine, &child));
    }
    Prune::unwanted_children(machine).map(State::Pruning)
}

fn decide(machine: &Machine<'_>, verdict: Verdict) -> Conclusion {
    let failing_for = machine.memory.failing_for(machine.clocks.now);
    let mut conclusion =
        Conclusion::of(machine.run.facts(verdict, machine.traffic.is_last_request_transient, failing_for));
    revise_message(machine, &mut conclusion);
    conclusion
}

/// Removes the values of Secrets from the reconciler's words, and adds the way back from a loss if those have replaced it.
fn revise_message(machine: &Machine<'_>, conclusion: &mut Conclusion) {
    let secrets = &machine.traffic.secrets;
    match conclusion {
        Conclusion::Retrying(verdict) | Conclusion::Failed(verdict) => {
            let Some(message) = message_mut(verdict) else { return };
            secrets.redact(message);
            let Some(loss) = machine.run.children().lost().values().next() else { return };
            // A value may equal a name in the command.
            let mut quoted = loss.clone();
            secrets.redact(&mut quoted);
            *message =
                if message.contains(&quoted) { message.replace(&quoted, loss) } else { format!("{loss}; {message}") };
        }
        Conclusion::Waiting(why, _) => {
            let mut message = why.message().into();
            secrets.redact(&mut message);
            *why = Readiness::in_progress(why.reason(), message);
        }
        Conclusion::Complete(_) | Conclusion::AwaitingRollout(_) | Conclusion::Paused(_) => {}
    }
}

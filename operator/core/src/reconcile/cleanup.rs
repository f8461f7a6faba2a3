//! [`EndCleanup`]: what follows the user's cleanup function, up to the removal of the finalizers.
//!
//! ```text
//! the cleanup is complete, or past its deadline ─► TearingDown ─┬─ complete ─────────────────┬─► RemovingFinalizers
//!                                                               ├─ past deadline ─► Warning ─┘
//! otherwise ────────────────────────────────────────────────────┴─► RunsAgain
//! ```
//!
//! If tearing down fails, the cleanup has failed, so the deadline is checked a second time. `ConfirmingInstallation`
//! precedes the removal from a deselected parent, because another installation may have taken it over meanwhile.

use super::after_cleanup::after_cleanup;
use super::conclusion::add_failure;
use super::failure::Failure;
use super::installation::{is_taken_over, obeyed_installation};
use super::io::{Notice, Request};
use super::machine::{Machine, Procedure, StepResult};
use super::prune::Prune;
use crate::controller::ending::{AfterCleanup, Conclusion};
use alloc::boxed::Box;
use core::task::{Poll, ready};
use informer_core::object::{DynamicObject, Obj};

/// The library's own part of a cleanup.
pub(super) struct EndCleanup {
    /// The parent as the server had it before the cleanup.
    parent: Obj<DynamicObject>,
    state: State,
}

enum State {
    TearingDown(Box<Prune>),
    /// Records an Event that the cleanup was abandoned.
    Warning,
    ConfirmingInstallation,
    RemovingFinalizers,
    /// The finalizers stay.
    RunsAgain,
}

/// Whether the parent still needs a status after its cleanup.
pub(super) enum CleanupEnd {
    /// It is being deleted, and the controller's finalizers no longer hold it.
    ParentGoes,
    /// It is only deselected, or it still has the finalizers. An error is that of their removal.
    ParentStays(Result<(), Failure>),
}

impl EndCleanup {
    /// `conclusion` is that of the user's cleanup function.
    pub(super) fn start(
        machine: &mut Machine<'_>,
        parent: Obj<DynamicObject>,
        conclusion: &Conclusion,
    ) -> Result<Self, Failure> {
        let state = match after_cleanup(conclusion, &parent, machine)? {
            AfterCleanup::RemoveFinalizer | AfterCleanup::GiveUp(_) => {
                State::TearingDown(Prune::tear_down(machine)?.into())
            }
            AfterCleanup::Wait(left) => {
                machine.run_after(left);
                State::RunsAgain
            }
        };
        Ok(EndCleanup { parent, state })
    }

    /// A failure of tearing down changes `conclusion`.
    pub(super) fn advance(&mut self, machine: &mut Machine<'_>, conclusion: &mut Conclusion) -> StepResult<CleanupEnd> {
        loop {
            self.state = match &mut self.state {
                State::TearingDown(prune) => {
                    if let Err(failure) = ready!(prune.advance(machine)) {
                        add_failure(machine, conclusion, failure);
                    }
                    self.after_tearing_down(machine, conclusion)?
                }
                State::Warning => ready!(machine.completion()).map(|()| self.confirm_installation(machine))?,
                State::ConfirmingInstallation => match ready!(machine.stored_parent())? {
                    Some(live) if is_taken_over(machine, &live) => State::RunsAgain,
                    Some(_) | None => self.remove_finalizers(machine),
                },
                State::RemovingFinalizers => {
                    let removal = ready!(machine.completion());
                    let goes = removal.is_ok() && machine.parent.is_terminating;
                    let end = if goes { CleanupEnd::ParentGoes } else { CleanupEnd::ParentStays(removal) };
                    return Poll::Ready(Ok(end));
                }
                State::RunsAgain => return Poll::Ready(Ok(CleanupEnd::ParentStays(Ok(())))),
            };
        }
    }

    fn after_tearing_down(&self, machine: &mut Machine<'_>, conclusion: &Conclusion) -> Result<State, Failure> {
        Ok(match after_cleanup(conclusion, &self.parent, machine)? {
            AfterCleanup::RemoveFinalizer => self.confirm_installation(machine),
            AfterCleanup::GiveUp(message) => {
                machine.notify(Notice::CleanupAbandoned);
                let warning = Request::Warn { reason: "CleanupAbandoned".into(), action: "Cleanup", message };
                machine.send(warning, State::Warning)
            }
            AfterCleanup::Wait(left) => {
                machine.run_after(left);
                State::RunsAgain
            }
        })
    }

    fn confirm_installation(&self, machine: &mut Machine<'_>) -> State {
        if obeyed_installation(machine).is_some() && !machine.parent.is_terminating {
            machine.send(Request::GetParent, State::ConfirmingInstallation)
        } else {
            self.remove_finalizers(machine)
        }
    }

    fn remove_finalizers(&self, machine: &mut Machine<'_>) -> State {
        machine.memory.rely_on_finalizer();
        let names = machine.rules.policy.finalizers().cloned().collect();
        machine.send(Request::RemoveFinalizers { parent: self.parent.clone(), names }, State::RemovingFinalizers)
    }
}

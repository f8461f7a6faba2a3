//! [`MayRollOut`]: one call of `may_roll_out`.

use super::failure::Failure;
use super::machine::{Machine, Procedure, StepResult};
use super::rollout::{AskRollout, Clearance, join_rollout};
use crate::rollout::RolloutEvent;
use core::task::{Poll, ready};

/// One call of `may_roll_out`. Its result is true if the reconciler may go on.
pub struct MayRollOut(State);

enum State {
    /// The rollout judges the children, which may need the schemas of their kinds.
    ReadingSchemas,
    Asking(Option<AskRollout>),
}

impl MayRollOut {
    /// Starts an [announced](super::Reconcile::announce_call) call. It fails if the controller has no rollout.
    pub fn start(machine: &mut Machine<'_>) -> Result<Self, Failure> {
        join_rollout(machine)?;
        Ok(MayRollOut(machine.read_schemas(|_, kind| !kind.is_absent(), State::ReadingSchemas)))
    }
}

impl Procedure for MayRollOut {
    type Output = bool;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<bool> {
        loop {
            self.0 = match &mut self.0 {
                State::ReadingSchemas => {
                    ready!(machine.completion())?;
                    State::Asking(AskRollout::start(machine, RolloutEvent::MayRollOut)?)
                }
                State::Asking(rollout) => {
                    let clearance = ready!(rollout.advance(machine))?;
                    machine.run.calls.finish(None);
                    return Poll::Ready(Ok(clearance == Clearance::Proceed));
                }
            };
        }
    }
}

//! [`WarnOfMisfit`]: records an Event about a stored value that does not fit its type, where no `Ready` shows it.

use super::machine::{Machine, Procedure, StepResult};
use crate::readiness::RECONCILE_FAILED;
use alloc::string::String;

/// One warning Event. It writes nothing to the parent.
pub struct WarnOfMisfit(());

impl WarnOfMisfit {
    /// Reports a parent that does not decode, and that `Controller::only` may reject.
    pub fn undecodable(machine: &mut Machine<'_>, message: String) -> Self {
        machine.warn(RECONCILE_FAILED, message, WarnOfMisfit(()))
    }
}

impl Procedure for WarnOfMisfit {
    type Output = ();

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<()> {
        machine.completion()
    }
}

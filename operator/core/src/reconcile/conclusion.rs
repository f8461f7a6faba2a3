//! Makes the [`Conclusion`] of a reconcile, with a message that is safe to store in its parent.

use super::calls::{FailedCall, Wait};
use super::failure::{ErrorClass, Failure};
use super::machine::Machine;
use crate::Readiness;
use crate::controller::ending::{Conclusion, ReconcileFacts};
use alloc::format;
use alloc::string::{String, ToString};
use informer_core::__private::controller::message_mut;
use informer_core::controller::Verdict;

/// Decides how the reconcile ends. `verdict` is that of the user's function.
pub(super) fn conclusion_of(machine: &Machine<'_>, verdict: Verdict) -> Conclusion {
    let mut conclusion = Conclusion::of(facts(machine, verdict));

    // The reconciler's own words may quote the value of a Secret.
    match &mut conclusion {
        Conclusion::Retrying(verdict) | Conclusion::Failed(verdict) => {
            if let Some(message) = message_mut(verdict) {
                machine.traffic.secrets.redact(message);
                add_recovery_instructions(machine, message);
            }
        }
        Conclusion::Waiting(why, _) => {
            let mut message = why.message().into();
            machine.traffic.secrets.redact(&mut message);
            *why = Readiness::in_progress(why.reason(), message);
        }
        Conclusion::Complete(_) | Conclusion::AwaitingRollout(_) | Conclusion::Paused(_) => {}
    }
    conclusion
}

fn facts(machine: &Machine<'_>, verdict: Verdict) -> ReconcileFacts {
    use ErrorClass::{Conflict, OutcomeUnknown, TryAgain, Unavailable};

    let call = machine.run.calls.first_failure();
    let wait = call.and_then(|call| call.wait);
    let is_transient = |call: &FailedCall| matches!(call.class, Conflict | OutcomeUnknown | Unavailable | TryAgain);
    let returned = match machine.run.returned_end() {
        Some(end) if verdict == Verdict::Done => Ok(end.clone()),
        Some(_) | None => Err(verdict),
    };
    ReconcileFacts {
        returned,
        failed_call: call.map(|call| call.message.clone()),
        is_transient: call.map_or(machine.traffic.is_last_request_transient, is_transient),
        failing_for: machine.memory.failing_for(machine.clocks.now),
        is_namespace_terminating: wait == Some(Wait::NamespaceTerminating),
        awaits_deletion: wait == Some(Wait::Deletion),
        awaits_rollout: machine.run.awaits_rollout(),
        was_refused_a_slot: machine.run.calls.has_deferred(),
    }
}

/// Decides again, because one of the library's own steps has failed after the user's function.
pub(super) fn add_failure(machine: &mut Machine<'_>, conclusion: &mut Conclusion, failure: Failure) {
    let failure = machine.run.fail(failure);
    // The reconciler's own failure matters more.
    if !matches!(conclusion, Conclusion::Failed(_)) {
        *conclusion = conclusion_of(machine, Verdict::Retry(failure.to_string()));
    }
}

/// If a child with data is lost, makes sure that the redacted `message` says how to get it back. The reconciler may
/// have replaced the error that says so, and redaction may have hit a name in its command that equals a Secret's value.
fn add_recovery_instructions(machine: &Machine<'_>, message: &mut String) {
    let Some(instructions) = machine.run.children.lost().values().next() else { return };
    let mut redacted = instructions.clone();
    machine.traffic.secrets.redact(&mut redacted);
    *message = if message.contains(&redacted) {
        message.replace(&redacted, instructions)
    } else {
        format!("{instructions}; {message}")
    };
}

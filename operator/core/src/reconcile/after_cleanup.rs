//! Whether a cleanup is complete, runs again, or is given up at its deadline.

use super::caches::Cached;
use super::failure::Failure;
use super::machine::Machine;
use super::task::Task;
use crate::controller::ending::{AfterCleanup, Conclusion};
use crate::view::metadata;
use alloc::string::String;
use informer_core::controller::Verdict;
use informer_core::object::{DynamicObject, Obj};
use informer_core::time::Duration;

/// What follows if the cleanup of `parent` ends now, with `conclusion`.
pub(super) fn after_cleanup(
    conclusion: &Conclusion,
    parent: &Obj<DynamicObject>,
    machine: &mut Machine<'_>,
) -> Result<AfterCleanup, Failure> {
    let deleted_at = metadata(&parent.to_json()?).deleted().seconds();
    let deleted_for = deleted_at.map(|at| machine.clocks.unix.saturating_sub(Duration::from_secs(at)));

    // Waits for a worker do not count towards the deadline.
    let time = machine.memory.cleanup_time();
    let tried_for = time.mark_active(machine.clocks.now);
    // The first wait can have begun before the deletion, and that part must not be taken from the attempts.
    let without_waits = |elapsed: Duration| elapsed.saturating_sub(time.extension()).max(tried_for.min(elapsed));
    // A deselected parent has no deletion time, so its deadline counts from the first attempt.
    let deleted_for = deleted_for.map_or(tried_for, without_waits);
    let deadline = machine.rules.policy.cleanup_deadline;
    Ok(conclusion.after_cleanup(deadline, deleted_for, tried_for))
}

/// True if this is a cleanup past its deadline, so that a failure now would not be retried.
pub(super) fn is_last_attempt(machine: &mut Machine<'_>) -> Result<bool, Failure> {
    let Task::Cleanup(parent) = machine.run.task() else { return Ok(false) };
    let failed = Conclusion::Failed(Verdict::Retry(String::new()));
    Ok(matches!(after_cleanup(&failed, &parent.clone(), machine)?, AfterCleanup::GiveUp(_)))
}

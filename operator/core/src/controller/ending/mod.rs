//! [`Conclusion`]: what the library does when a reconciler that returns an [`End`] has ended.
//!
//! If it has returned an `End` and no call has failed, the `End` decides. But while the rollout has not admitted the
//! parent, any `End` except a pause becomes `AwaitingRollout`, which does not prune.
//!
//! Otherwise the reconcile has failed, even if the reconciler has ignored the call's error, and the first row that
//! applies decides:
//!
//! | The failure | Conclusion |
//! |---|---|
//! | Follows a call that lacked a rollout slot; no other call has failed, and it is no timeout | `AwaitingRollout` |
//! | Is anything but a plain retry, such as a panic, a timeout or a retry after a given delay | `Failed` |
//! | Comes from a namespace that is being deleted | `Waiting` |
//! | Is that `delete_children` waits for a child | `Waiting` |
//! | Is transient, and the parent has failed for under 5 s | `Retrying`, so `Ready` stays |
//! | Is any other | `Failed` |

mod end;
#[cfg(test)]
mod tests;

pub use end::End;

use crate::Readiness;
use crate::readiness::RECONCILE_FAILED;
use alloc::format;
use alloc::string::String;
use end::EndKind;
use informer_core::__private::errors::failure_cause;
use informer_core::controller::Verdict;
use informer_core::object::Condition;
use informer_core::time::Duration;

/// How long conflicts and lost responses are retried before `Ready` shows them. The default backoff makes ten attempts in it.
const TRANSIENT_FAILURE_TIME: Duration = Duration::from_secs(5);

/// A reconciler may wait for something outside the cluster, which causes no event.
pub(crate) const WAITING_INTERVAL: Duration = Duration::from_secs(60);

/// How long one process tries a cleanup at least. The deadline may have passed while the operator was down.
const MIN_CLEANUP_TIME: Duration = Duration::from_secs(60);

/// What is known about a reconcile when its reconciler has ended.
pub(crate) struct ReconcileFacts {
    /// What it has returned, or how it has failed.
    pub returned: Result<End, Verdict>,
    /// The error of a call about children or inputs, which the reconciler may have ignored.
    pub failed_call: Option<String>,
    /// The last request or the failed call met a conflict, got no response, or came too early.
    pub is_transient: bool,
    /// How long ago the first of the parent's earlier failures in a row was.
    pub failing_for: Duration,
    /// The server has refused a child because its namespace is being deleted.
    pub is_namespace_terminating: bool,
    /// The failed call is `delete_children`, which waits for a child.
    pub awaits_deletion: bool,
    /// The rollout has not admitted the parent.
    pub awaits_rollout: bool,
    /// A call was refused for want of a slot; that is no `failed_call`. The reconciler may have panicked on it.
    pub was_refused_a_slot: bool,
}

/// The decision about an ended reconcile. A duration is the delay of a requeue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Conclusion {
    /// Prune, and report the readiness of the children. No other conclusion prunes.
    Complete(Option<Duration>),
    /// Report the readiness of the stored children.
    AwaitingRollout(Option<Duration>),
    /// Report this readiness.
    Waiting(Readiness, Duration),
    /// Report that nothing is known.
    Paused(Option<Duration>),
    /// Retry, and leave `Ready` and `observedGeneration` as they are.
    Retrying(Verdict),
    /// Report the failure.
    Failed(Verdict),
}

impl Conclusion {
    /// Decides how a reconcile ends, by the table of the [module](self).
    pub(crate) fn of(facts: ReconcileFacts) -> Self {
        let failure = match (facts.returned, &facts.failed_call) {
            (Ok(end), None) => return Conclusion::of_end(end, facts.awaits_rollout),
            (Ok(_), Some(ignored)) => Verdict::Retry(ignored.clone()),
            (Err(verdict), _) => verdict,
        };
        let only_lacks_slot = facts.was_refused_a_slot && facts.failed_call.is_none();
        let deletion_message = facts.failed_call.filter(|_| facts.awaits_deletion);
        let wait = |reason, why: &str| Conclusion::Waiting(Readiness::in_progress(reason, why), WAITING_INTERVAL);

        if only_lacks_slot && !matches!(failure, Verdict::CutShort(_)) {
            Conclusion::AwaitingRollout(None)
        } else if !matches!(failure, Verdict::Retry(_)) {
            Conclusion::Failed(failure)
        } else if facts.is_namespace_terminating {
            wait("NamespaceTerminating", "no child can be created while its namespace is being deleted")
        } else if let Some(message) = deletion_message {
            wait("Terminating", &message)
        } else if facts.is_transient && facts.failing_for < TRANSIENT_FAILURE_TIME {
            Conclusion::Retrying(failure)
        } else {
            Conclusion::Failed(failure)
        }
    }

    /// The conclusion of a reconcile in which nothing has failed.
    fn of_end(end: End, awaits_rollout: bool) -> Self {
        match end.kind {
            EndKind::Paused => Conclusion::Paused(end.requeue),
            EndKind::Complete | EndKind::Waiting(_) if awaits_rollout => Conclusion::AwaitingRollout(end.requeue),
            EndKind::Complete => Conclusion::Complete(end.requeue),
            EndKind::Waiting(readiness) => Conclusion::Waiting(readiness, end.requeue.unwrap_or(WAITING_INTERVAL)),
        }
    }

    pub(crate) fn is_failure(&self) -> bool {
        matches!(self, Conclusion::Retrying(_) | Conclusion::Failed(_))
    }

    /// True if the condition `Ready` is that of the children.
    pub(crate) fn needs_children(&self) -> bool {
        matches!(self, Conclusion::Complete(_) | Conclusion::AwaitingRollout(_))
    }

    /// The condition `Ready`; `None` if it stays. `children` is their readiness if that is [needed](Self::needs_children).
    pub(crate) fn ready(&self, children: Option<Readiness>) -> Option<Condition> {
        match self {
            Conclusion::Complete(_) | Conclusion::AwaitingRollout(_) => children.map(Readiness::into_parent_condition),
            Conclusion::Waiting(readiness, _) => Some(readiness.clone().into()),
            Conclusion::Paused(_) => Some(Condition::new("Ready", None, "Paused", "the reconciler is paused")),
            Conclusion::Retrying(_) => None,
            Conclusion::Failed(verdict) => Some(Readiness::failed(RECONCILE_FAILED, failure_cause(verdict)).into()),
        }
    }

    /// What the queue does with the key.
    pub(crate) fn verdict(&self) -> Verdict {
        match self {
            Conclusion::Complete(requeue) | Conclusion::AwaitingRollout(requeue) | Conclusion::Paused(requeue) => {
                requeue.map_or(Verdict::Done, Verdict::RequeueAfter)
            }
            Conclusion::Waiting(_, delay) => Verdict::RequeueAfter(*delay),
            Conclusion::Retrying(verdict) | Conclusion::Failed(verdict) => verdict.clone(),
        }
    }

    /// Decides about the finalizer after a cleanup. The parent's deletion began `deleted_for` ago, and this process first ran
    /// the cleanup `tried_for` ago.
    ///
    /// For example, with a deadline of 10 min, an operator that starts an hour after the deletion still tries for a
    /// minute.
    pub(crate) fn after_cleanup(
        &self,
        deadline: Option<Duration>,
        deleted_for: Duration,
        tried_for: Duration,
    ) -> AfterCleanup {
        let obstacle = match self {
            Conclusion::Complete(_) => return AfterCleanup::RemoveFinalizer,
            Conclusion::Paused(_) | Conclusion::AwaitingRollout(_) => return AfterCleanup::Wait(None),
            Conclusion::Waiting(readiness, _) => format!("{}: {readiness}", readiness.reason()),
            Conclusion::Retrying(verdict) | Conclusion::Failed(verdict) => failure_cause(verdict),
        };
        let Some(deadline) = deadline else { return AfterCleanup::Wait(None) };
        let until_deadline = deadline.saturating_sub(deleted_for);
        let until_tried_enough = deadline.min(MIN_CLEANUP_TIME).saturating_sub(tried_for);
        let left = until_deadline.max(until_tried_enough);
        if left.is_zero() {
            AfterCleanup::GiveUp(format!(
                "gave up the cleanup after {deadline:?}, so resources may be left: {obstacle}"
            ))
        } else {
            AfterCleanup::Wait(Some(left))
        }
    }
}

/// What happens to the finalizer after a cleanup has ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum AfterCleanup {
    /// The cleanup is complete.
    RemoveFinalizer,
    /// Report this warning, and remove the finalizer.
    GiveUp(String),
    /// It stays. With a deadline, the cleanup runs again after this delay at the latest.
    Wait(Option<Duration>),
}

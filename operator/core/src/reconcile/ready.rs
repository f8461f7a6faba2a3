//! What a parent's `Ready` condition says, and when. The functions here are pure.
//!
//! `Ready` is written when a reconcile ends, and when one on a thread passes its deadline. It stays as it is:
//!
//! - while a conflict or a lost response is retried, for 5 s at most, unless a claim is being deleted;
//! - if `Controller::only` rejects the parent, or the condition is the cluster's;
//! - in the writes of `save_status`, and of an earlier reconcile's report.
//!
//! Otherwise the first row that applies decides. The last column says how it reaches [`decide_ready`].
//!
//! | When | Status | Reason | Input |
//! |---|---|---|---|
//! | The server has dropped a reported field, which the CRD lacks | False | `StatusFieldDropped` | the report |
//! | A claim of a StatefulSet is being deleted | False | `ClaimDeleted` | `lost_data` |
//! | A password is newer than its data, and the reconcile has not failed | False | `NewPassword` | `lost_data` |
//! | A second installation keeps changing a child | False | `Contested` | `second_installation` |
//! | The reconcile has failed, panicked or timed out; the parent does not decode; or the server rejects its status | False | `ReconcileFailed` | `conclusion` |
//! | The reconciler has returned `End::paused` | Unknown | `Paused` | `conclusion` |
//! | It has returned `End::waiting`, and does not wait for the rollout | False | the reconciler's | `conclusion` |
//! | A child cannot be created, because the parent's namespace is being deleted | False | `NamespaceTerminating` | `conclusion` |
//! | The parent's deletion waits for a child, or for another finalizer | False | `Terminating` | `conclusion` |
//! | The rollout withholds an edit, an input or a repair | False | `AwaitingRollout`, `AwaitingRepair` or `Held` | `conclusion` |
//! | A child has failed | False | the child's | `conclusion` |
//! | A call about a child is unfinished, or nothing was applied or pruned | False | `NotApplied` | `conclusion` |
//! | A child is in progress | False | `InProgress`, `PodProblem` or the child's | `conclusion` |
//! | A child's namespace is being deleted; pruning has left a child; or a holder of a slot has no Pods | False | `NamespaceTerminating`, `LeftoverChild` or `RolloutStopped` | `conclusion` |
//! | The reconciler has reported a `Ready` that is not true | the reconciler's | the reconciler's | the report |
//! | `DataIntact` is false | True | that of `DataIntact` | `conclusion` |
//! | Every child is ready | True | `Ready` | `conclusion` |
//!
//! The message can also name the cause of a Pod's problem, and the parents that block the rollout; see [`Details`]. A
//! message that differs only in a child's progress, such as its count of ready Pods, is written after a delay.

use super::rollout_reports::BLOCKED;
use crate::readiness::{IN_PROGRESS, POD_PROBLEM};
use crate::status::StatusReport;
use alloc::format;
use alloc::string::String;
use informer_core::object::Condition;

/// What the library has found out about a parent. Each condition is what `Ready` says if that fact decides.
#[derive(Default)]
pub(super) struct ReadyFacts {
    /// `ClaimDeleted` or `NewPassword`.
    pub(super) lost_data: Option<Condition>,
    /// `Contested`, if a second installation keeps changing a child. Set only together with `conclusion`.
    pub(super) second_installation: Option<Condition>,
    /// How the reconcile has ended, with its [`Details`].
    pub(super) conclusion: Option<Condition>,
    /// The conclusion is `Waiting`.
    pub(super) is_waiting: bool,
    /// The conclusion is a failure that is not retried.
    pub(super) has_given_up: bool,
}

impl ReadyFacts {
    /// The first fact that applies. Without one, `Ready` stays as it is, as during a short retry.
    pub(super) fn most_urgent(&self) -> Option<&Condition> {
        self.lost_data.as_ref().or(self.second_installation.as_ref()).or(self.conclusion.as_ref())
    }
}

/// The `Ready` to write.
pub(super) struct Ready {
    pub(super) condition: Condition,
    /// The reconciler has not completed, by its conclusion or by the `Ready` that it has reported.
    pub(super) is_waiting: bool,
}

/// Decides `Ready`, whose type is `ready_type`, by the module's table. Returns `None` if it stays as it is.
pub(super) fn decide_ready(facts: &ReadyFacts, report: &StatusReport, ready_type: &str) -> Option<Ready> {
    let of_facts = facts.most_urgent()?.clone();
    // If the server has dropped a status field, `StatusFieldDropped` wins. It keeps the message of an unready fact.
    let of_library = report.dropped().override_ready(of_facts);
    // A `Ready` that the reconciler has reported can only make the parent unready.
    let of_reconciler = if of_library.is_true() { report.objection(ready_type) } else { None };
    let mut condition = of_reconciler.cloned().unwrap_or(of_library);
    condition.type_ = ready_type.into();
    Some(Ready { is_waiting: facts.is_waiting || of_reconciler.is_some(), condition })
}

/// What changes the reason and the message of the conclusion's condition, but not its status.
///
/// The message is a stored format, which a later process parses: `TEXT; PodProblem: CAUSE; RolloutBlocked: BLOCKERS`.
/// Each part is optional. With the reason `PodProblem`, the message begins with the cause.
pub(super) struct Details {
    /// The condition is the readiness of the children.
    pub(super) is_of_children: bool,
    /// Why the Pods of an unready workload do not start.
    pub(super) pod_problem: Option<String>,
    /// A false `DataIntact`.
    pub(super) data_warning: Option<Condition>,
    /// The parents that keep this one waiting in the rollout.
    pub(super) blockers: Option<String>,
}

impl Details {
    pub(super) fn add_to(self, mut ready: Condition) -> Condition {
        if let Some(cause) = self.pod_problem {
            if self.is_of_children && ready.reason == IN_PROGRESS {
                // The cause replaces a count of Pods, which would change with each turn of a crash loop.
                ready.reason = POD_PROBLEM.into();
                ready.message = cause;
            } else if ready.reason != "ReplicaFailure" {
                ready.message += &format!("; {POD_PROBLEM}: {cause}");
            }
        }

        // `kubectl get` shows only `Ready`, so a true one repeats the warning.
        if let Some(warning) = self.data_warning.filter(|_| ready.is_true()) {
            ready.reason = warning.reason;
            ready.message = warning.message;
        }

        if let Some(blockers) = self.blockers {
            let separator = if ready.message.is_empty() { "" } else { "; " };
            ready.message += &format!("{separator}{BLOCKED}: {blockers}");
        }
        ready
    }
}

/// The [`Details::pod_problem`] in a stored `Ready` with this reason and message.
pub(super) fn pod_problem_in<'a>(reason: &str, message: &'a str) -> Option<&'a str> {
    let without_blockers = message.split(&format!("; {BLOCKED}: ")).next()?;
    if reason == POD_PROBLEM {
        return Some(without_blockers);
    }
    let (_, cause) = without_blockers.split_once(&format!("; {POD_PROBLEM}: "))?;
    Some(cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn condition(is_true: bool, reason: &str) -> Condition {
        Condition::new("Ready", is_true, reason, "text")
    }

    #[test]
    fn ready_follows_the_first_fact_that_applies() {
        let mut report = StatusReport::default();
        report.add_condition(condition(false, "Own"));
        let reason = |facts: &ReadyFacts| decide_ready(facts, &report, "Ready").map(|ready| ready.condition.reason);

        let mut facts = ReadyFacts::default();
        assert_eq!(reason(&facts), None);
        facts.conclusion = Some(condition(true, "Ready"));
        assert_eq!(reason(&facts).unwrap(), "Own");
        facts.conclusion = Some(condition(false, IN_PROGRESS));
        assert_eq!(reason(&facts).unwrap(), IN_PROGRESS);
        facts.second_installation = Some(condition(false, "Contested"));
        assert_eq!(reason(&facts).unwrap(), "Contested");
        facts.lost_data = Some(condition(false, "ClaimDeleted"));
        assert_eq!(reason(&facts).unwrap(), "ClaimDeleted");
    }

    #[test]
    fn pod_problem_is_read_back_from_the_message() {
        for (reason, expected) in [
            (IN_PROGRESS, "cause; RolloutBlocked: others"),
            ("Held", "text; PodProblem: cause; RolloutBlocked: others"),
        ] {
            let details = Details {
                is_of_children: true,
                pod_problem: Some("cause".into()),
                data_warning: None,
                blockers: Some("others".into()),
            };
            let ready = details.add_to(condition(false, reason));
            assert_eq!(ready.message, expected);
            assert_eq!(pod_problem_in(&ready.reason, &ready.message), Some("cause"));
        }
    }
}

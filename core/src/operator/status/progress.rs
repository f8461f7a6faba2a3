//! [`ProgressDelay`]: writes the progress of a child to its parent's `Ready` at most twice a minute.
//!
//! A workload's status changes with each of its Pods. Most are ready before the delay ends, so their progress is never written.

use crate::object::Condition;
use crate::operator::field_mask::FieldMask;
use crate::operator::readiness::IN_PROGRESS;
use crate::operator::view::conditions;
use crate::time::{Duration, Time};
use serde_json::Value;

const DELAY: Duration = Duration::from_secs(30);

/// When the message of one parent's `Ready` has to be brought up to date.
#[derive(Clone, Copy, Default)]
pub(crate) struct ProgressDelay {
    due: Option<Time>,
}

impl ProgressDelay {
    /// What [`withhold`](Self::withhold) reads of a parent.
    pub(crate) const FIELDS: FieldMask = FieldMask(&[
        ("metadata", FieldMask(&[("generation", FieldMask::ALL)])),
        ("status", FieldMask(&[("conditions", FieldMask::ALL)])),
    ]);

    /// True if `ready` is the only kind of condition that is ever withheld.
    pub(crate) fn applies_to(ready: &Condition) -> bool {
        ready.reason == IN_PROGRESS
    }

    /// Gives `ready` the stored message if only the progress of the same child differs. Returns the delay after which the parent
    /// then has to run again.
    pub(crate) fn withhold(
        &mut self,
        now: Time,
        parent: &Value,
        ready_type: &str,
        ready: &mut Condition,
    ) -> Option<Duration> {
        let due = self.due.take().unwrap_or(now + DELAY);
        let stored = conditions(parent).find(ready_type)?;
        let message = stored.message();
        let is_same_state = Self::applies_to(ready)
            && stored.status() == ready.status
            && stored.reason() == ready.reason
            && stored.observes(parent)
            && child_in(message) == child_in(&ready.message);
        if !is_same_state || message == ready.message || now >= due {
            return None;
        }
        self.due = Some(due);
        ready.message = message.into();
        Some(due.since(now))
    }

    /// Lets the message be written, as if the delay had passed. For the test kit.
    pub(crate) fn skip(&mut self) {
        self.due = self.due.map(|_| Time::ZERO);
    }
}

/// The readiness of children starts with a child's kind and name, as in `StatefulSet db: `.
fn child_in(message: &str) -> &str {
    message.split_once(": ").map_or(message, |(child, _)| child)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const STORED: &str = "Deployment web: 0 of 3 Pods are available";
    const LATER: &str = "Deployment web: 1 of 3 Pods are available";

    fn parent(generation: i64, reason: &str) -> Value {
        let ready =
            json!({"type": "Ready", "status": "False", "reason": reason, "message": STORED, "observedGeneration": 1});
        json!({"metadata": {"generation": generation}, "status": {"conditions": [ready]}})
    }

    /// Whether the message is written, and the seconds until the next run.
    fn decide(delay: &mut ProgressDelay, second: u64, parent: &Value, reason: &str, message: &str) -> (bool, u64) {
        let mut ready = Condition::new("Ready", false, reason, message);
        let left = delay.withhold(Time::ZERO + Duration::from_secs(second), parent, "Ready", &mut ready);
        (ready.message == message, left.unwrap_or_default().as_secs())
    }

    #[test]
    fn progress_is_written_30_s_after_its_first_change() {
        let mut delay = ProgressDelay::default();
        let parent = parent(1, IN_PROGRESS);
        let results = [5, 25, 35, 36].map(|second| decide(&mut delay, second, &parent, IN_PROGRESS, LATER));
        assert_eq!(results, [(false, 30), (false, 10), (true, 0), (false, 30)]);
    }

    #[test]
    fn new_generation_reason_or_child_is_written_at_once() {
        for (parent, reason, message) in [
            (parent(2, IN_PROGRESS), IN_PROGRESS, LATER),
            (parent(1, "ReplicaFailure"), IN_PROGRESS, LATER),
            (parent(1, IN_PROGRESS), "ReplicaFailure", "Deployment web: exceeded quota"),
            (parent(1, "ReplicaFailure"), "ReplicaFailure", "Deployment web: exceeded quota"),
            (parent(1, IN_PROGRESS), IN_PROGRESS, "Deployment api: 1 of 3 Pods are available"),
            (json!({"metadata": {"generation": 1}}), IN_PROGRESS, LATER),
        ] {
            assert_eq!(decide(&mut ProgressDelay::default(), 0, &parent, reason, message), (true, 0), "{message}");
        }
    }
}

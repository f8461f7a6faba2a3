//! [`ProgressDelay`]: writes the progress of a child to its parent's `Ready` at most twice a minute.
//!
//! A workload's status changes with each of its Pods. Most are ready before the delay ends, so their progress is never written.

use crate::field_mask::FieldMask;
use crate::readiness::IN_PROGRESS;
use crate::view::condition;
use alloc::boxed::Box;
use core::mem;
use informer_core::object::Condition;
use informer_core::time::{Duration, Time};
use serde_json::Value;

const DELAY: Duration = Duration::from_secs(30);

/// The message that one parent's `Ready` does not show yet.
#[derive(Default)]
pub(crate) struct ProgressDelay(Option<Box<Withheld>>);

struct Withheld {
    message: Box<str>,
    due: Time,
}

impl ProgressDelay {
    /// What [`withhold`](Self::withhold) reads of a parent.
    pub(crate) const FIELDS: FieldMask = FieldMask(&[
        ("metadata", FieldMask(&[("generation", FieldMask::ALL)])),
        ("status", FieldMask(&[("conditions", FieldMask::ALL)])),
    ]);

    /// Gives `ready` the stored message if only the progress of the same child differs. Returns the delay after which the
    /// [withheld](Self::withheld) one is due.
    pub(crate) fn withhold(
        &mut self,
        now: Time,
        parent: impl FnOnce() -> Value,
        ready_type: &str,
        ready: &mut Condition,
    ) -> Option<Duration> {
        let due = self.0.take().map_or(now + DELAY, |withheld| withheld.due);
        if ready.reason != IN_PROGRESS || now >= due {
            return None;
        }
        let parent = parent();
        let stored = stored_progress(&parent, ready_type, ready).filter(|stored| *stored != ready.message)?;
        let message = mem::replace(&mut ready.message, stored.into()).into();
        self.0 = Some(Box::new(Withheld { message, due }));
        Some(due.since(now))
    }

    /// When the withheld message is due, if there is one.
    pub(crate) fn due(&self) -> Option<Time> {
        self.0.as_ref().map(|withheld| withheld.due)
    }

    /// The withheld condition, if it still differs from that of `parent` in nothing but its progress.
    pub(crate) fn withheld(&self, parent: &Value, ready_type: &str) -> Option<Condition> {
        let ready = Condition::new(ready_type, false, IN_PROGRESS, &*self.0.as_ref()?.message);
        stored_progress(parent, ready_type, &ready).is_some().then_some(ready)
    }

    /// Forgets the message, because it was written or no longer applies.
    pub(crate) fn clear(&mut self) {
        self.0 = None;
    }

    /// Lets the message be written, as if the delay had passed. For the test kit.
    pub(crate) fn skip(&mut self) {
        if let Some(withheld) = &mut self.0 {
            withheld.due = Time::ZERO;
        }
    }
}

/// The stored message, if the stored condition is current, and in the same state and about the same child as `ready`.
fn stored_progress<'a>(parent: &'a Value, ready_type: &str, ready: &Condition) -> Option<&'a str> {
    let stored = condition(parent, ready_type);
    let is_same_state = stored.status() == ready.status && stored.reason() == ready.reason && stored.observes(parent);
    (is_same_state && child_in(stored.message()) == child_in(&ready.message)).then(|| stored.message())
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
        let left = delay.withhold(Time::ZERO + Duration::from_secs(second), || parent.clone(), "Ready", &mut ready);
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
    fn withheld_progress_replaces_only_the_condition_that_it_was_withheld_from() {
        let mut delay = ProgressDelay::default();
        decide(&mut delay, 0, &parent(1, IN_PROGRESS), IN_PROGRESS, LATER);
        let message = |parent: Value| delay.withheld(&parent, "Ready").map(|ready| ready.message);
        assert_eq!(message(parent(1, IN_PROGRESS)).as_deref(), Some(LATER));
        assert_eq!([parent(2, IN_PROGRESS), parent(1, "Contested"), json!({})].map(message), [None, None, None]);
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

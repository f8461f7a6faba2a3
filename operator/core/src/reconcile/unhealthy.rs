//! [`UnhealthyParents`]: the parents whose stored `Ready` or `DataIntact` is false. Only the metrics read it.

use super::caches::Cached;
use super::ready::pod_problem_in;
use super::rules::Rules;
use crate::pods::is_start_failure;
use crate::readiness::POD_PROBLEM;
use crate::view::condition;
use crate::volumes::RECORD_FIELDS;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use informer_core::object::Key;
use informer_core::time::Duration;

/// A reconciler chooses its own reasons, and each becomes a time series.
const MAX_REASONS: usize = 64;

/// A longer reason is a message, and counts as [`OTHER`].
const MAX_REASON_BYTES: usize = 128;

/// Stands for the reasons beyond [`MAX_REASONS`].
const OTHER: &str = "Other";

/// The alerts select or exclude these, so the limit never hides them.
const RESERVED: [&str; 7] =
    ["ClaimDeleted", "NewPassword", "VolumeReplaced", "Held", "AwaitingRollout", "Running", OTHER];

/// These can last without a fault, so no alert fires for them.
const SILENT: [&str; 3] = ["Held", "AwaitingRollout", "Running"];

/// A condition of one parent that is false.
pub struct FalseCondition {
    /// `Ready` or `DataIntact`, even if the controller has renamed them.
    name: &'static str,
    reason: Box<str>,
    /// Its `lastTransitionTime`, in seconds since the Unix epoch.
    since: Option<u64>,
}

impl FalseCondition {
    /// Those that a controller with these rules has stored on `parent`.
    pub fn all_of(parent: &dyn Cached, rules: &Rules) -> Vec<FalseCondition> {
        let parent = parent.masked(RECORD_FIELDS).unwrap_or_default();
        let mut found = Vec::new();
        for (name, type_) in [("Ready", rules.ready_type()), ("DataIntact", &rules.data_intact_type())] {
            let stored = condition(&parent, type_);
            if stored.is_false() {
                let reason = counted_reason(stored.reason(), stored.message());
                found.push(FalseCondition { name, reason: reason.into(), since: stored.last_transition().seconds() });
            }
        }
        found
    }
}

/// A silent reason must not hide a Pod problem. For example, a Job with a wrong image stays `Running` for ever.
fn counted_reason<'a>(reason: &'a str, message: &str) -> &'a str {
    if SILENT.contains(&reason) && pod_problem_in(reason, message).is_some_and(needs_attention) {
        POD_PROBLEM
    } else if reason.len() > MAX_REASON_BYTES {
        OTHER
    } else {
        reason
    }
}

/// A healthy Job may work in its init containers, and keeps the failed Pods of earlier attempts. If its Pods keep
/// failing, it becomes `JobFailed` by itself. So a Job needs attention here only if its Pods do not start.
fn needs_attention(cause: &str) -> bool {
    !cause.starts_with("Job ") || is_start_failure(cause)
}

/// The false conditions of one controller's parents. A healthy parent takes no memory.
#[derive(Default)]
pub struct UnhealthyParents(BTreeMap<Key, Box<[FalseCondition]>>);

/// The parents that have one condition false for one reason.
pub struct UnhealthyGroup {
    /// `Ready` or `DataIntact`.
    pub condition: &'static str,
    /// Several groups can have the reason `Other`.
    pub reason: String,
    /// How many parents there are.
    pub parents: usize,
    /// The longest time for which the condition has been false, for whatever reasons.
    pub oldest: Duration,
}

impl UnhealthyParents {
    /// Replaces what is known of one parent.
    pub fn set(&mut self, parent: Key, conditions: Vec<FalseCondition>) {
        if conditions.is_empty() {
            self.0.remove(&parent);
        } else {
            self.0.insert(parent, conditions.into());
        }
    }

    /// Groups the parents, with at most 64 distinct reasons. `now` is the time since the Unix epoch.
    pub fn groups(&self, now: Duration) -> Vec<UnhealthyGroup> {
        let mut groups = BTreeMap::new();
        for FalseCondition { name, reason, since } in self.0.values().flatten() {
            let group = groups.entry((name, reason)).or_insert_with(|| UnhealthyGroup {
                condition: name,
                reason: String::from(&**reason),
                parents: 0,
                oldest: Duration::ZERO,
            });
            let age = since.map_or(Duration::ZERO, |since| now.saturating_sub(Duration::from_secs(since)));
            group.parents += 1;
            group.oldest = group.oldest.max(age);
        }

        // The oldest groups keep their reasons, so that new reasons do not take the series of an alert that fires.
        let mut groups: Vec<UnhealthyGroup> = groups.into_values().collect();
        groups.sort_by_key(|group| Reverse(group.oldest));
        let unreserved = groups.iter_mut().filter(|group| !RESERVED.contains(&group.reason.as_str()));
        for group in unreserved.skip(MAX_REASONS - RESERVED.len()) {
            group.reason = OTHER.into();
        }
        groups
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;
    use alloc::{format, vec};

    #[test]
    fn job_is_a_pod_problem_only_if_its_pod_does_not_start() {
        for (cause, expected) in [
            ("Job a: container b of Pod c cannot pull the image typo", "PodProblem"),
            ("Job a: Pod c has failed (Evicted)", "Running"),
            ("Job a: container b of Pod c exited with code 1", "Running"),
            ("StatefulSet a: container b of Pod c exited with code 1", "PodProblem"),
        ] {
            let message = format!("it waits; PodProblem: {cause}");
            assert_eq!(counted_reason("Running", &message), expected, "{cause}");
        }
    }

    #[test]
    fn limit_keeps_the_oldest_and_the_reserved_reasons_and_every_parent() {
        let mut parents = UnhealthyParents::default();
        let reasons = (0..200).map(|number| format!("Own{number}")).chain(RESERVED.map(String::from));
        for (reason, since) in reasons.zip(0..) {
            let key = Key::new("web", &reason);
            parents.set(key, vec![FalseCondition { name: "Ready", reason: reason.into(), since: Some(since) }]);
        }

        let groups = parents.groups(Duration::from_secs(1_000));
        let reasons: BTreeSet<_> = groups.iter().map(|group| group.reason.as_str()).collect();
        assert_eq!(reasons.len(), 64);
        assert!(RESERVED.iter().all(|reason| reasons.contains(reason)));
        assert!(reasons.contains("Own56") && !reasons.contains("Own57"));
        assert_eq!(groups.iter().map(|group| group.parents).sum::<usize>(), 207);
    }
}

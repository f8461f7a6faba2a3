//! [`Census`]: what the stored states of all parents say about a revision. It comes from an index of the cache.

use super::candidate::Candidate;
use super::settings::RolloutRules;
use super::state::{RolloutPhase, RolloutState};
use super::trial::{Blame, Duty, Pods, Slot};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::{Key, Version};
use informer_core::time::Duration;
use serde_json::Value;

/// The cache of the parents, indexed by [`RolloutRules::index_values`]. It contains every write of earlier leaders.
pub trait ParentCache {
    /// The version of the parent with this key and uid.
    fn version(&self, key: &Key, uid: &str) -> Option<Version>;
    /// How many parents have this index value.
    fn count(&self, value: &str) -> usize;
    /// Their keys.
    fn keys(&self, value: &str) -> Vec<Key>;
}

/// What one parent means for the others. A role is *recent* for the repair timeout, and *old* afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It has got a slot for this revision, and is not complete.
    Holder,
    /// A holder whose failure counts against the revision.
    Blamed,
    /// A holder that had been unready for a short time before its turn.
    Disrupted,
    /// A holder that its user may have broken.
    Doubtful,
    /// A holder that goes back from a withdrawn revision.
    GoingBack,
    /// A `Progressing` holder that has failed, and is not merely starting.
    Failed,
    /// A `Progressing` holder with the canary's label.
    Canary,
    /// It has or had the spare slot, which is beyond the limit.
    Spare,
    /// The revision has changed it, and it runs.
    Success,
    /// A success that was healthy and unedited, so it shows that the revision works.
    Witness,
    /// An early success, or a parent that has paused in its turn. Its Pods are checked for restarts before admissions.
    Sentinel,
    /// It has had this revision before another one, so this is a rollback.
    Returning,
}

impl RolloutRules {
    /// The index values of a parent that has the `ROLLOUT_FIELDS`: its phase, and each role with and without the
    /// [period](Self::repair_period) in which it began, as in `Progressing`, `Holder` and `Holder/48617`.
    pub fn index_values(&self, parent: &Value) -> Vec<String> {
        let parent = Candidate::new(parent, self.condition_type(), "");
        let mut values = Vec::from([self.counted_phase(&parent).name().into()]);
        let Some(state) = &parent.state else { return values };
        for role in self.roles(state, parent.is_canary) {
            values.extend([format!("{role:?}"), format!("{role:?}/{}", self.repair_period(state.since))]);
        }
        values
    }

    pub(super) fn roles(&self, state: &RolloutState, is_canary: bool) -> Vec<Role> {
        let trial = &state.notes.trial;
        let is_returning = self.has_left_revision(state);
        let Some(blame) = self.blame(state) else { return Vec::from_iter(is_returning.then_some(Role::Returning)) };
        let is_holder = self.is_holder(state);
        let is_progressing = state.phase == RolloutPhase::Progressing;
        let has_succeeded =
            state.phase == RolloutPhase::Complete && state.target == self.revision() && trial.is_success();
        let roles = [
            (Role::Holder, is_holder),
            (Role::Blamed, is_holder && blame == Blame::Revision),
            (Role::Disrupted, is_holder && blame == Blame::Disruption),
            (Role::Doubtful, is_holder && blame == Blame::InDoubt),
            (Role::GoingBack, is_holder && blame == Blame::WithdrawnRevision),
            (Role::Failed, is_progressing && trial.setback.is_failure()),
            (Role::Canary, is_progressing && is_canary),
            (Role::Spare, trial.slot == Slot::Spare),
            (Role::Success, has_succeeded),
            (Role::Witness, has_succeeded && blame == Blame::Revision),
            (Role::Sentinel, trial.duty == Duty::Sentinel && (has_succeeded || state.phase == RolloutPhase::Waiting)),
            (Role::Returning, is_returning),
        ];
        roles.into_iter().filter_map(|(role, applies)| applies.then_some(role)).collect()
    }

    /// To an operator at v1, this is true of `v2` with the note `before:v1`, of `v1 -> v2`, and of a `v1 -> v1` that
    /// is on its way back.
    fn has_left_revision(&self, state: &RolloutState) -> bool {
        let has_moved = state.target != state.completed || state.notes.trial.blame == Blame::WithdrawnRevision;
        let has_completed = state.completed == self.revision() && !state.notes.has_unproven_children();
        state.notes.before.as_deref() == Some(self.revision()) || (has_completed && has_moved)
    }

    pub(super) fn is_holder(&self, state: &RolloutState) -> bool {
        let Some(blame) = self.blame(state) else { return false };
        let trial = &state.notes.trial;
        match state.phase {
            // A parent that is admitted for a rollback has one of these two, and a slot. One that is rolled back in
            // the middle of a repair has neither: its fault is older than the withdrawn revision, and may never end.
            RolloutPhase::Repairing if blame == Blame::WithdrawnRevision => {
                trial.is_success() || trial.pods == Pods::Required
            }
            RolloutPhase::Progressing | RolloutPhase::Repairing => true,
            RolloutPhase::Complete | RolloutPhase::Waiting | RolloutPhase::Held | RolloutPhase::Released => false,
        }
    }

    /// What a failure in this state is blamed on; `None` if the state says nothing about this revision.
    fn blame(&self, state: &RolloutState) -> Option<Blame> {
        let trial = &state.notes.trial;
        (state.target == self.revision()).then_some(if trial.slot == Slot::Spare {
            Blame::Revision
        } else {
            trial.blame
        })
    }
}

/// The parents at one time.
#[derive(Clone, Copy)]
#[allow(missing_docs)]
pub struct Census<'a> {
    pub rules: &'a RolloutRules,
    pub cache: &'a dyn ParentCache,
    /// Since the Unix epoch.
    pub now: Duration,
}

impl Census<'_> {
    /// True once a witness has run the revision for the repair timeout.
    pub(super) fn is_proven(self) -> bool {
        self.old(Role::Witness) > 0
    }

    pub(super) fn count(self, role: Role) -> usize {
        self.cache.count(&format!("{role:?}"))
    }

    pub(super) fn keys(self, role: Role) -> Vec<Key> {
        self.cache.keys(&format!("{role:?}"))
    }

    pub(super) fn recent(self, role: Role) -> usize {
        if self.count(role) == 0 { 0 } else { self.recent_values(role).map(|value| self.cache.count(&value)).sum() }
    }

    pub(super) fn old(self, role: Role) -> usize {
        // The cache may change between the reads. The lower total keeps a recent parent from passing for an old one.
        let before = self.count(role);
        let recent = self.recent(role);
        before.min(self.count(role)).saturating_sub(recent)
    }

    pub(super) fn recent_keys(self, role: Role) -> BTreeSet<Key> {
        self.recent_values(role).flat_map(|value| self.cache.keys(&value)).collect()
    }

    pub(super) fn old_keys(self, role: Role) -> impl Iterator<Item = Key> {
        let recent = self.recent_keys(role);
        self.keys(role).into_iter().filter(move |key| !recent.contains(key))
    }

    fn recent_values(self, role: Role) -> impl Iterator<Item = String> {
        self.rules.recent_repair_periods(self.now).map(move |period| format!("{role:?}/{period}"))
    }
}

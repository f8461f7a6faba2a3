//! [`Census`]: what the stored states of all parents say about a revision. It comes from an index of the cache.

use super::candidate::Candidate;
use super::notes::Blame;
use super::settings::RolloutRules;
use super::state::{RolloutPhase, RolloutState};
use crate::object::{Key, Version};
use crate::time::Duration;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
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
    /// It was admitted to this revision, and is not complete. So are the next six.
    Holder,
    /// Its failure counts against the revision.
    Blamed,
    /// It had been unready for a short time.
    Disrupted,
    /// Its tenant may have broken it.
    Doubtful,
    /// It goes back from a withdrawn revision.
    GoingBack,
    /// It has failed, and is not merely starting.
    Failed,
    Canary,
    /// It has or had the spare slot.
    Spare,
    /// The revision has changed it, and it runs. So does the next one.
    Success,
    /// It was healthy and untouched.
    Witness,
    /// Its Pods are checked before each admission.
    Sentinel,
    /// It has had this revision before another one, so this is a rollback.
    Returning,
}

impl RolloutRules {
    /// The values in the index of a parent that has the `ROLLOUT_FIELDS`: its phase, and each role with and without its period.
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
        let is_progressing = state.phase == RolloutPhase::Progressing;
        let is_returning = state.notes.before.as_deref() == Some(self.revision())
            || (state.completed == self.revision()
                && (state.target != state.completed || trial.blame == Blame::Withdrawn));
        let blame = match self.is_automatic {
            true if state.target != self.revision() => return Vec::from_iter(is_returning.then_some(Role::Returning)),
            true if trial.is_spare => Blame::Revision,
            true => trial.blame,
            false if is_progressing => Blame::Revision,
            false => Blame::Disruption,
        };
        // A parent that goes back from `Repairing` begins no new trial, so it has neither flag. It was unready before the
        // withdrawn revision reached it, and may never recover.
        let has_earlier_fault = blame == Blame::Withdrawn && !trial.counts_as_success && !trial.was_running;
        let holds = is_progressing || (state.phase == RolloutPhase::Repairing && !has_earlier_fault);
        let has_succeeded =
            state.phase == RolloutPhase::Complete && state.target == self.revision() && trial.counts_as_success;
        let roles = [
            (Role::Holder, holds),
            (Role::Blamed, holds && blame == Blame::Revision),
            (Role::Disrupted, holds && blame == Blame::Disruption),
            (Role::Doubtful, holds && blame == Blame::Unknown),
            (Role::GoingBack, holds && blame == Blame::Withdrawn),
            (Role::Failed, holds && is_progressing && trial.has_failed),
            (Role::Canary, holds && is_progressing && is_canary),
            (Role::Spare, trial.is_spare),
            (Role::Success, has_succeeded),
            (Role::Witness, has_succeeded && blame == Blame::Revision),
            (Role::Sentinel, trial.is_sentinel && (has_succeeded || state.phase == RolloutPhase::Waiting)),
            (Role::Returning, is_returning && self.is_automatic),
        ];
        roles.into_iter().filter_map(|(role, applies)| applies.then_some(role)).collect()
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
    /// True once a healthy, untouched parent has run the revision for the repair timeout. In the older form, any success serves.
    pub(super) fn is_proven(self) -> bool {
        if self.rules.is_automatic { self.old(Role::Witness) > 0 } else { self.count(Role::Success) > 0 }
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
        // A recent parent that comes or goes meanwhile must not pass for an old one.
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

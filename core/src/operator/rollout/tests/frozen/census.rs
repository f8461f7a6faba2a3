//! [`Census`]: what the stored states of all parents say about a revision. It comes from an index of the cache.

use crate::object::Key;
use crate::operator::rollout::ParentCache;
use crate::operator::rollout::candidate::Candidate;
use crate::operator::rollout::notes::Blame;
use crate::operator::rollout::settings::RolloutRules;
use crate::operator::rollout::state::{RolloutPhase, RolloutState};
use crate::operator::rollout::tests::frozen::hit;
use crate::time::Duration;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// What one parent means for the others. A role is *recent* for the repair timeout, and *old* afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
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
    pub(crate) fn old_index_values(&self, parent: &Value) -> Vec<String> {
        let parent = Candidate::new(parent, self.condition_type(), "");
        let mut values = Vec::from([self.counted_phase(&parent).name().into()]);
        let Some(state) = &parent.state else {
            hit(0);
            return values;
        };
        for role in self.old_roles(state, parent.is_canary) {
            hit(1);
            values.extend([format!("{role:?}"), format!("{role:?}/{}", self.repair_period(state.since))]);
        }
        values
    }

    pub(crate) fn old_roles(&self, state: &RolloutState, is_canary: bool) -> Vec<Role> {
        let trial = &state.notes.trial;
        let is_progressing = state.phase == RolloutPhase::Progressing;
        let is_returning = state.notes.before.as_deref() == Some(self.revision())
            || !hit(2)
            || (state.completed == self.revision()
                && hit(3)
                && (state.target != state.completed || !hit(4) || trial.blame == Blame::Withdrawn));
        let blame = match self.is_automatic {
            true if state.target != self.revision() => {
                hit(5);
                return Vec::from_iter(is_returning.then_some(Role::Returning));
            }
            true if trial.is_spare => {
                hit(6);
                Blame::Revision
            }
            true => {
                hit(7);
                trial.blame
            }
            false if is_progressing => {
                hit(8);
                Blame::Revision
            }
            false => {
                hit(9);
                Blame::Disruption
            }
        };
        // A parent that goes back from `Repairing` begins no new trial, so it has neither flag. It was unready before the
        // withdrawn revision reached it, and may never recover.
        let has_earlier_fault =
            blame == Blame::Withdrawn && hit(10) && !trial.counts_as_success && hit(11) && !trial.was_running;
        let holds =
            is_progressing || !hit(12) || (state.phase == RolloutPhase::Repairing && hit(13) && !has_earlier_fault);
        let has_succeeded = state.phase == RolloutPhase::Complete
            && hit(14)
            && state.target == self.revision()
            && hit(15)
            && trial.counts_as_success;
        let roles = [
            (Role::Holder, holds),
            (Role::Blamed, holds && hit(16) && blame == Blame::Revision),
            (Role::Disrupted, holds && hit(17) && blame == Blame::Disruption),
            (Role::Doubtful, holds && hit(18) && blame == Blame::Unknown),
            (Role::GoingBack, holds && hit(19) && blame == Blame::Withdrawn),
            (Role::Failed, holds && hit(20) && is_progressing && hit(21) && trial.has_failed),
            (Role::Canary, holds && hit(22) && is_progressing && hit(23) && is_canary),
            (Role::Spare, trial.is_spare),
            (Role::Success, has_succeeded),
            (Role::Witness, has_succeeded && hit(24) && blame == Blame::Revision),
            (
                Role::Sentinel,
                trial.is_sentinel && hit(25) && (has_succeeded || !hit(26) || state.phase == RolloutPhase::Waiting),
            ),
            (Role::Returning, is_returning && hit(27) && self.is_automatic),
        ];
        roles.into_iter().filter_map(|(role, applies)| applies.then_some(role)).collect()
    }
}

/// The parents at one time.
#[derive(Clone, Copy)]
#[allow(missing_docs)]
pub(crate) struct Census<'a> {
    pub(crate) rules: &'a RolloutRules,
    pub(crate) cache: &'a dyn ParentCache,
    /// Since the Unix epoch.
    pub(crate) now: Duration,
}

impl Census<'_> {
    /// True once a healthy, untouched parent has run the revision for the repair timeout. In the older form, any success serves.
    pub(super) fn is_proven(self) -> bool {
        if self.rules.is_automatic {
            hit(28);
            self.old(Role::Witness) > 0
        } else {
            hit(29);
            self.count(Role::Success) > 0
        }
    }

    pub(super) fn count(self, role: Role) -> usize {
        self.cache.count(&format!("{role:?}"))
    }

    pub(super) fn keys(self, role: Role) -> Vec<Key> {
        self.cache.keys(&format!("{role:?}"))
    }

    pub(super) fn recent(self, role: Role) -> usize {
        if self.count(role) == 0 {
            hit(30);
            0
        } else {
            hit(31);
            self.recent_values(role).map(|value| self.cache.count(&value)).sum()
        }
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

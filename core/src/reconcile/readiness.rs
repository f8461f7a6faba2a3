//! The readiness of all children of a reconcile.

use super::caches::{Caches, ChildCache, ChildContent, ChildRef, ChildState, KeyAndObject};
use super::failure::Failure;
use super::machine::Machine;
use super::state::Reconcile;
use crate::object::Key;
use crate::operator::Readiness;
use crate::operator::children::is_workload;
use crate::operator::readiness::{CombinedReadiness, NOT_APPLIED};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

impl Machine<'_> {
    pub(super) fn readiness(&self) -> Result<Readiness, Failure> {
        self.run.readiness(self.caches, &self.parent.key, &self.parent.reference.uid, &self.parent.manager)
    }
}

impl Reconcile {
    /// Implements `cx.readiness`, for the parent with this `key` and `uid`.
    pub fn readiness(&self, caches: &dyn Caches, key: &Key, uid: &str, manager: &str) -> Result<Readiness, Failure> {
        let mut all = CombinedReadiness::default();
        let mut add = |id: &ChildRef, readiness: Readiness| all.add(caches.resource(id), &id.key, &readiness);
        for child in self.children().applied() {
            add(&child.id, caches.readiness(child)?);
        }
        for id in self.children().only_skipped() {
            match self.children().skipped_state(caches, id) {
                Some(child) => add(id, caches.readiness(&child)?),
                None => add(id, Readiness::in_progress("Missing", "it does not exist")),
            }
        }
        if self.awaits_rollout() {
            let mut others = self.not_applied(caches, |kind| kind.children(uid, manager))?;
            let applied = self.children().applied().iter().map(|child| &**child);
            if !others.iter().chain(applied).any(|child| is_workload(caches.resource(&child.id))) {
                others.extend(self.not_applied(caches, |kind| kind.orphans(key, manager))?);
            }
            for child in others {
                add(&child.id, caches.readiness(&child)?);
            }
        }
        let all = all.finish();
        // Nobody must be advised to delete a leftover child while its replacement does not work.
        let stalled = self.children().stall().or_else(|| self.turn().stall().cloned()).filter(|_| all.is_ready());
        Ok(self.unfinished().or(stalled).filter(|_| self.awaits_rollout() || !all.is_failed()).unwrap_or(all))
    }

    /// Why the children do not show what the parent asks for.
    fn unfinished(&self) -> Option<Readiness> {
        let has_failed = !self.was_refused_a_slot() || self.has_failed_call();
        match self.turn().obstacle() {
            Some(obstacle) => Some(obstacle.clone()),
            None if self.children().unfinished_calls() > 0 && has_failed => {
                Some(Readiness::in_progress(NOT_APPLIED, "a child could not be applied"))
            }
            None if self.children().is_undecided() && !self.awaits_rollout() => {
                Some(Readiness::in_progress(NOT_APPLIED, "no child was applied"))
            }
            None => None,
        }
    }

    /// The cached objects that `select` returns, sorted by kind and key, except those that were applied.
    pub(super) fn not_applied(
        &self,
        caches: &dyn Caches,
        select: impl Fn(&dyn ChildCache) -> Result<Vec<KeyAndObject>, Failure>,
    ) -> Result<Vec<ChildState>, Failure> {
        let applied = self.children().applied().iter().map(|child| (&caches.resource(&child.id).kind, &child.id.key));
        let applied: BTreeSet<_> = applied.collect();
        let mut children = Vec::new();
        for (kind, cache) in caches.kinds() {
            for (key, object) in select(cache)? {
                if !applied.contains(&(&cache.resource().kind, &key)) {
                    children.push(caches.child_state(ChildRef { kind, key }, ChildContent::Cached(object)));
                }
            }
        }
        children.sort_unstable_by(|one, other| one.id.cmp(&other.id));
        Ok(children)
    }
}

//! The readiness of all children of a reconcile.
//!
//! It is that of the first child that has failed, or else of the first child in progress. The rest of the reconcile can
//! override it.
//!
//! For example, a release renames a StatefulSet to `new`. Pruning leaves the old one, because it holds data:
//!
//! ```text
//! StatefulSet new    the rest of the reconcile         result
//! in progress        pruning has left the old one      in progress, with the reason of `new`
//! ready              pruning has left the old one      failed, LeftoverChild
//! ready              a Service could not be applied    in progress, NotApplied
//! failed             a Service could not be applied    failed, with the reason of `new`
//! ready              the old one is gone               ready
//! ```

use super::caches::{Caches, ChildCache, ChildContent, ChildRef, ChildState, KeyAndObject};
use super::children::ObjectId;
use super::failure::Failure;
use super::machine::Machine;
use super::state::Reconcile;
use crate::Readiness;
use crate::children::is_workload;
use crate::readiness::{CombinedReadiness, NOT_APPLIED};
use alloc::vec::Vec;
use informer_core::object::{Key, Resource};

/// Which children count.
#[derive(Clone, Copy, PartialEq)]
enum Counted {
    All,
    /// Those that are cached with their status. That is enough to report the failure of a child in an Event.
    WithStatus,
}

impl Machine<'_> {
    pub(super) fn readiness(&self) -> Result<Readiness, Failure> {
        let Machine { caches, parent, rules, .. } = *self;
        let is_needed = rules.readiness_reader(caches.fleet().is_some()).is_some();
        let counted = if is_needed { Counted::All } else { Counted::WithStatus };
        let children =
            self.run.combine_children(caches, &parent.key, &parent.reference.uid, &parent.manager, counted)?;
        Ok(self.run.override_children(children))
    }

    /// The parent's cached children of the chosen kinds that this reconcile has not applied, sorted by kind and key.
    pub(super) fn children_not_applied(&self, is_chosen: fn(&Resource) -> bool) -> Result<Vec<ChildState>, Failure> {
        self.run.not_applied(self.caches, |kind| match is_chosen(kind.resource()) {
            true => kind.children(&self.parent.reference.uid, &self.parent.manager),
            false => Ok(Vec::new()),
        })
    }
}

impl Reconcile {
    /// Implements `cx.readiness`, for the parent with this `key` and `uid`.
    pub fn readiness(&self, caches: &dyn Caches, key: &Key, uid: &str, manager: &str) -> Result<Readiness, Failure> {
        Ok(self.override_children(self.combine_children(caches, key, uid, manager, Counted::All)?))
    }

    /// The readiness of the `children`, unless the rest of the reconcile overrides it.
    fn override_children(&self, children: Readiness) -> Readiness {
        if let Some(unfinished) = self.unfinished() {
            // A parent that waits in a rollout says what it lacks, even if a child has failed.
            let reports_failed_child = children.is_failed() && !self.awaits_rollout();
            return if reports_failed_child { children } else { unfinished };
        }
        match self.stall() {
            // Nobody must be advised to delete a leftover child while its replacement does not work.
            Some(stall) if children.is_ready() => stall,
            Some(_) | None => children,
        }
    }

    /// Combines the readiness of the children. Their order decides which child the message names.
    ///
    /// Judging a child can also schedule the parent's next run, so a failed child does not end the loops.
    fn combine_children(
        &self,
        caches: &dyn Caches,
        key: &Key,
        uid: &str,
        manager: &str,
        counted: Counted,
    ) -> Result<Readiness, Failure> {
        let is_counted = |id: &ChildRef| counted == Counted::All || !caches.kind(id.kind).is_metadata_only();
        let mut all = CombinedReadiness::default();
        let mut add = |id: &ChildRef, readiness: Readiness| all.add(key, caches.resource(id), &id.key, &readiness);
        for child in self.children.applied().iter().filter(|child| is_counted(&child.id)) {
            add(&child.id, caches.readiness(child)?);
        }

        // A skipped child is not written, but the parent still wants it.
        for id in self.children.only_skipped().filter(|id| is_counted(id)) {
            match self.children.skipped_state(caches, id) {
                Some(child) => add(id, caches.readiness(&child)?),
                None => add(id, Readiness::in_progress("Missing", "it does not exist")),
            }
        }

        // The reconciler of a waiting parent may have returned before it came to some of its children.
        if self.awaits_rollout() {
            for child in self.other_children(caches, key, uid, manager)? {
                add(&child.id, caches.readiness(&child)?);
            }
        }
        Ok(all.finish())
    }

    /// The parent's cached children that this reconcile has not applied.
    fn other_children(
        &self,
        caches: &dyn Caches,
        key: &Key,
        uid: &str,
        manager: &str,
    ) -> Result<Vec<ChildState>, Failure> {
        let mut others = self.not_applied(caches, |kind| kind.children(uid, manager))?;

        // After a restore from a backup, the parent's workloads may exist without an owner until it adopts them.
        let applied = self.children.applied().iter().map(|child| &**child);
        let mut owned = others.iter().chain(applied);
        let owns_workload = owned.any(|child| is_workload(caches.resource(&child.id)));
        if !owns_workload {
            let orphans = self.not_applied(caches, |kind| kind.orphans(key, manager))?;
            others.extend(orphans);
        }
        Ok(others)
    }

    /// Why the parent is not ready even if its children are: a terminating namespace, a leftover child, or a slot in
    /// the rollout that the parent keeps because it has no Pods.
    fn stall(&self) -> Option<Readiness> {
        self.children.stall().or_else(|| self.turn.stall().cloned())
    }

    /// Why the children do not show what the parent asks for.
    fn unfinished(&self) -> Option<Readiness> {
        // The rollout withholds something that the parent needs, such as an edit of its spec.
        if let Some(obstacle) = self.turn.obstacle() {
            return Some(obstacle.clone());
        }

        // A call that the rollout has refused is unfinished too, but waiting for a slot is no failure.
        if !self.calls.are_all_finished() && !self.calls.are_only_deferred() {
            return Some(Readiness::in_progress(NOT_APPLIED, "a child could not be applied"));
        }

        // An empty set of children is ready, but the reconciler may have returned before its first child. A waiting
        // parent is judged by its cached children instead.
        if self.children.is_undecided() && !self.awaits_rollout() {
            return Some(Readiness::in_progress(NOT_APPLIED, "no child was applied"));
        }
        None
    }

    /// The cached objects that `select` returns, sorted by kind and key, except those that were applied.
    fn not_applied(
        &self,
        caches: &dyn Caches,
        select: impl Fn(&dyn ChildCache) -> Result<Vec<KeyAndObject>, Failure>,
    ) -> Result<Vec<ChildState>, Failure> {
        let applied = self.children.applied_ids(caches);
        let mut children = Vec::new();
        for (kind, cache) in caches.kinds() {
            for (key, object) in select(cache)? {
                if !applied.contains(&ObjectId::new(cache.resource(), &key)) {
                    children.push(caches.child_state(ChildRef { kind, key }, ChildContent::Cached(object)));
                }
            }
        }
        children.sort_unstable_by(|one, other| one.id.cmp(&other.id));
        Ok(children)
    }
}

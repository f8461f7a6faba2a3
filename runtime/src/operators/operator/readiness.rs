//! Implements `cx.readiness`.

use super::applied::{ChildContent, ChildState};
use super::host::Reconcile;
use super::progress::Admission;
use super::state::OperatorState;
use crate::error::Error;
use crate::sync::Arc;
use informer_core::__private::{CombinedReadiness, NOT_APPLIED, is_workload, requires};
use informer_core::controller::Readiness;
use informer_core::{Key, Resource};
use std::collections::BTreeSet;

pub(crate) fn readiness(scope: Option<&dyn Reconcile>, parent_uid: &str) -> Result<Readiness, Error> {
    let no_controller =
        || Error::Context("cannot tell what is ready: the context has no controller with children".into());
    let scope = scope.ok_or_else(no_controller)?;
    let state = scope.state().ok_or_else(no_controller)?;
    // The lock is not held while the user's rules run.
    let progress = scope.progress().lock();
    let applied = progress.applied.clone();
    let skipped = progress.skipped.clone();
    let stated: BTreeSet<_> = progress.stated.keys().cloned().collect();
    let is_waiting = progress.awaits_rollout();
    let unfinished = match &progress.admission {
        Admission::Refused { obstacle: Some(obstacle), .. } => Some(obstacle.clone()),
        _ if progress.unapplied > 0 && (!progress.was_refused_a_slot || progress.failed_call.is_some()) => {
            Some(Readiness::in_progress(NOT_APPLIED, "a child could not be applied"))
        }
        _ if applied.is_empty() && !progress.has_pruned && !is_waiting => {
            Some(Readiness::in_progress(NOT_APPLIED, "no child was applied"))
        }
        Admission::Undecided | Admission::Admitted | Admission::Refused { .. } => None,
    };
    let leftover = progress.leftover.as_ref().map(|message| Readiness::failed("LeftoverChild", message));
    let stalled = leftover.or_else(|| progress.rollout_stall.clone());
    drop(progress);

    let mut all = CombinedReadiness::default();
    for child in &applied {
        all.add(&child.resource, &child.key, &child.readiness()?);
    }
    for (kind, key) in skipped.difference(&stated) {
        let cached =
            state.kinds[*kind].get(key).map(|cached| state.child_state(*kind, key, ChildContent::Cached(cached)));
        let readiness =
            cached.map_or(Ok(Readiness::in_progress("Missing", "it does not exist")), |child| child.readiness());
        all.add(state.kinds[*kind].resource(), key, &readiness?);
    }
    if is_waiting {
        let mut children = state.other_children(parent_uid, &applied)?;
        if !children.iter().chain(applied.iter().map(|child| &**child)).any(|child| is_workload(&child.resource)) {
            children.extend(state.orphans(scope.key())?);
        }
        for child in children {
            all.add(&child.resource, &child.key, &child.readiness()?);
        }
    }
    let all = all.finish();
    // Nobody must be advised to delete a leftover child while its replacement does not work.
    let stalled = stalled.filter(|_| all.is_ready());
    Ok(unfinished.or(stalled).filter(|_| is_waiting || !all.is_failed()).unwrap_or(all))
}

/// The applied and skipped children that run Pods.
pub(super) struct Workloads(Vec<Arc<ChildState>>);

impl Workloads {
    pub(super) fn of(scope: &dyn Reconcile, state: &OperatorState) -> Self {
        let progress = scope.progress().lock();
        let mut children = progress.applied.clone();
        let skipped = progress.skipped.clone();
        drop(progress);
        for (kind, key) in &skipped {
            let cached = state.kinds[*kind].get(key);
            children.extend(cached.map(|cached| Arc::new(state.child_state(*kind, key, ChildContent::Cached(cached)))));
        }
        children.retain(|child| is_workload(&child.resource));
        Workloads(children)
    }

    pub(super) fn are_ready(&self) -> Result<bool, Error> {
        for child in &self.0 {
            if !child.readiness()?.is_ready() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Names a workload whose Pods cannot start without this ConfigMap, Secret or ServiceAccount.
    pub(super) fn user_of(&self, resource: &Resource, name: &str) -> Option<String> {
        // A Job that is ready has ended.
        let mut running = self.0.iter().filter(|child| child.resource.kind != "Job");
        let user = running.find(|child| child.object().is_ok_and(|object| requires(&object, resource, name)))?;
        Some(format!("{} {}", user.resource.kind, user.key.name()))
    }
}

impl OperatorState {
    pub(super) fn child_state(&self, kind: usize, key: &Key, state: ChildContent) -> ChildState {
        let kind = &self.kinds[kind];
        let resource = kind.resource().clone();
        let rule = self.rules.iter().rfind(|(of, _)| of.group == resource.group && of.plural == resource.plural);
        // A response has the whole object, but using it would hide that later reconciles get only the metadata.
        let state = if kind.is_metadata_only() { ChildContent::MetadataOnly } else { state };
        ChildState {
            rule: rule.map(|(_, rule)| rule.clone()),
            tracker: Arc::clone(kind.tracker()),
            resource,
            key: key.clone(),
            state,
            is_contested: false,
            is_planned: false,
        }
    }

    /// The restored children that `parent` will probably adopt.
    fn orphans(&self, parent: &Key) -> Result<Vec<ChildState>, Error> {
        let manager = self.field_manager.as_deref().unwrap_or_default();
        let mut children = Vec::new();
        for (index, kind) in self.kinds.iter().enumerate() {
            let orphans = kind.orphans(parent, manager)?.into_iter();
            children.extend(orphans.map(|(key, child)| self.child_state(index, &key, ChildContent::Cached(child))));
        }
        Ok(children)
    }

    /// The cached children of a parent, sorted by kind and key, except those that were applied.
    fn other_children(&self, parent_uid: &str, applied: &[Arc<ChildState>]) -> Result<Vec<ChildState>, Error> {
        let applied: BTreeSet<_> = applied.iter().map(|child| (&child.resource.kind, &child.key)).collect();
        let manager = self.field_manager.as_deref().unwrap_or_default();
        let mut children = Vec::new();
        for (index, kind) in self.kinds.iter().enumerate() {
            let mut cached = kind.children(parent_uid, manager)?;
            cached.retain(|(key, _)| !applied.contains(&(&kind.resource().kind, key)));
            cached.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
            children.extend(
                cached.into_iter().map(|(key, child)| self.child_state(index, &key, ChildContent::Cached(child))),
            );
        }
        Ok(children)
    }
}

//! Implements `cx.readiness` and `cx.ready_condition`.

use super::applied::{ChildState, State};
use super::progress::Gate;
use super::state::Declarative;
use crate::controller::Context;
use crate::controller::scope::ReconcileScope;
use crate::error::Error;
use informer_core::__private::{CombinedReadiness, NOT_APPLIED, RECONCILE_FAILED};
use informer_core::controller::Readiness;
use informer_core::object::Condition;
use informer_core::{Key, Object};
use std::collections::BTreeSet;
use std::fmt::Display;

impl<T: Object> Context<T> {
    /// Combines the readiness of the children that this reconcile has applied or skipped so far. The message names the first one
    /// that has failed, or else the first one in progress.
    ///
    /// While the parent waits for a rollout, its other children count too, as they are in the cache. A reconcile that has
    /// applied no child and has not pruned is in progress.
    ///
    /// # Errors
    ///
    /// If a child's informer caches only metadata and its kind has a status, or the context has no controller.
    pub fn readiness(&self) -> Result<Readiness, Error> {
        let parent = self.scope.as_ref().and_then(|scope| self.get(&scope.key));
        readiness(self.scope.as_deref(), &parent.map(|parent| parent.uid().to_string()).unwrap_or_default())
    }

    /// Returns the condition `Ready` for `set_status`: false with the message of an error, and otherwise as
    /// [`readiness`](Self::readiness) says. `result` is that of the code which has applied the children.
    pub fn ready_condition<R, E: Display>(&self, result: &Result<R, E>) -> Condition {
        let readiness = match result {
            Ok(_) => self.readiness().map_err(|error| error.to_string()),
            Err(error) => Err(error.to_string()),
        };
        readiness.unwrap_or_else(|message| Readiness::failed(RECONCILE_FAILED, message)).into()
    }
}

pub(super) fn readiness(scope: Option<&ReconcileScope>, parent_uid: &str) -> Result<Readiness, Error> {
    let no_controller =
        || Error::Context("cannot tell what is ready: the context has no controller with children".into());
    let scope = scope.ok_or_else(no_controller)?;
    let state = scope.shared.declarative.upgrade().ok_or_else(no_controller)?;
    // The lock is not held while the user's rules run.
    let progress = scope.progress.lock();
    let applied = progress.applied.clone();
    let skipped = progress.skipped.clone();
    let stated = progress.stated.keys().cloned().collect();
    let is_waiting = matches!(progress.gate, Some(Gate::Closed { .. }));
    let unfinished = match progress.gate {
        Some(Gate::Closed { setback: Some(setback), .. }) => Some(setback.readiness()),
        Some(Gate::Closed { has_pending_edit: true, .. }) => {
            Some(Readiness::in_progress("Held", "the latest spec is not applied while it is held"))
        }
        _ if progress.unapplied > 0 => Some(Readiness::in_progress(NOT_APPLIED, "a child could not be applied")),
        _ if applied.is_empty() && !progress.has_pruned && !is_waiting => {
            Some(Readiness::in_progress(NOT_APPLIED, "no child was applied"))
        }
        _ => None,
    };
    drop(progress);

    let mut all = CombinedReadiness::default();
    for child in &applied {
        all.add(&child.resource, &child.key, &child.readiness()?);
    }
    for (kind, key) in skipped.difference(&stated) {
        let cached = state.kinds[*kind].get(key).map(|cached| state.child_state(*kind, key, State::Cached(cached)));
        let readiness =
            cached.map_or(Ok(Readiness::in_progress("Missing", "it does not exist")), |child| child.readiness());
        all.add(state.kinds[*kind].resource(), key, &readiness?);
    }
    if is_waiting {
        let children = state.other_children(parent_uid, &stated)?;
        for child in if children.is_empty() { state.orphans(&scope.key)? } else { children } {
            all.add(&child.resource, &child.key, &child.readiness()?);
        }
    }
    let all = all.finish();
    Ok(unfinished.filter(|_| is_waiting || !all.is_failed()).unwrap_or(all))
}

impl Declarative {
    pub(super) fn child_state(&self, kind: usize, key: &Key, state: State) -> ChildState {
        let kind = &self.kinds[kind];
        let resource = kind.resource().clone();
        let rule = self.rules.iter().rfind(|(of, _)| of.group == resource.group && of.plural == resource.plural);
        // A response has the whole object, but using it would hide that later reconciles get only the metadata.
        let state = if kind.is_metadata_only() { State::MetadataOnly } else { state };
        ChildState {
            rule: rule.map(|(_, rule)| rule.clone()),
            resource,
            key: key.clone(),
            state,
            is_contested: false,
            is_planned: false,
        }
    }

    /// The restored children that `parent` will probably adopt.
    pub(super) fn orphans(&self, parent: &Key) -> Result<Vec<ChildState>, Error> {
        let manager = self.field_manager.as_deref().unwrap_or_default();
        let mut children = Vec::new();
        for (index, kind) in self.kinds.iter().enumerate() {
            let orphans = kind.orphans(parent, manager)?.into_iter();
            children.extend(orphans.map(|(key, child)| self.child_state(index, &key, State::Cached(child))));
        }
        Ok(children)
    }

    /// The cached children of a parent, sorted by kind and key, except those in `stated`.
    pub(super) fn other_children(
        &self,
        parent_uid: &str,
        stated: &BTreeSet<(usize, Key)>,
    ) -> Result<Vec<ChildState>, Error> {
        let manager = self.field_manager.as_deref().unwrap_or_default();
        let mut children = Vec::new();
        for (index, kind) in self.kinds.iter().enumerate() {
            let mut cached = kind.children(parent_uid, manager)?;
            cached.retain(|(key, _)| !stated.contains(&(index, key.clone())));
            cached.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
            children.extend(cached.into_iter().map(|(key, child)| self.child_state(index, &key, State::Cached(child))));
        }
        Ok(children)
    }
}

//! [`Volumes`]: what the caches show about a parent's StatefulSets and their PersistentVolumeClaims.
//!
//! A StatefulSet is *protected* unless its parent is being deleted, or it was applied as one whose volumes may be lost.
//! A *finding* is a sign that its data is in danger. `data_report.rs` turns the findings into conditions and Events.

use super::caches::{ChildRef, ClaimCache};
use super::machine::Machine;
use crate::Readiness;
use crate::field_mask::FieldMask;
use crate::volumes::{Claim, ClaimUse, SET_FIELDS, SetClaims, rescue};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use informer_core::object::Key;
use informer_core::time::Duration;
use serde_json::Value;

/// How often a parent with a finding runs. A predicate may hide its acceptance, and the watch of claims may be failing.
pub(super) const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The protected StatefulSets of a parent, whether or not this reconcile has reached them.
pub(super) struct Volumes {
    pub(super) sets: Vec<Set>,
    /// The cache may still lack claims.
    pub(super) is_loading: bool,
}

/// A protected StatefulSet, with those of its claims that are cached and have a volume.
pub(super) struct Set {
    pub(super) key: Key,
    pub(super) object: Value,
    pub(super) claims: Vec<(ClaimUse, Claim)>,
}

impl Volumes {
    /// Reads the caches. The parent runs again when one of its claims changes.
    pub(super) fn of(machine: &Machine<'_>) -> Self {
        let parent = machine.parent;
        let mut volumes = Volumes { sets: Vec::new(), is_loading: false };
        for id in stateful_sets(machine) {
            let Some(cache) = protecting_cache(machine, &id) else { continue };
            let Some(object) = latest_child(machine, &id, SET_FIELDS) else { continue };
            volumes.is_loading |= cache.is_loading(id.key.namespace());
            let claims = SetClaims::of(&id.key, &object).look_up(|claim| cache.get(&parent.key, claim));
            volumes.sets.push(Set { key: id.key, object, claims });
        }
        volumes
    }

    /// The finding about a claim that is being deleted, from a fresh read or else from the cache.
    pub(super) fn deleted_claim(&self, machine: &Machine<'_>) -> Option<Readiness> {
        let message = machine.run.deleted_claim().cloned().or_else(|| rescue(self.claims()))?;
        Some(Readiness::failed("ClaimDeleted", message))
    }

    pub(super) fn claims(&self) -> impl Iterator<Item = &(ClaimUse, Claim)> {
        self.sets.iter().flat_map(|set| &set.claims)
    }
}

/// The StatefulSets that the parent controls or wants, if their claims are watched.
pub(super) fn stateful_sets(machine: &Machine<'_>) -> BTreeSet<ChildRef> {
    let Machine { caches, parent, .. } = *machine;
    let mut ids = BTreeSet::new();
    for (kind, cache) in caches.kinds().filter(|(kind, _)| caches.claims(*kind).is_some()) {
        let owned = cache.children(&parent.reference.uid, &parent.manager).unwrap_or_default();
        ids.extend(owned.into_iter().map(|(key, _)| ChildRef { kind, key }));
        ids.extend(machine.run.children.wanted().filter(|id| id.kind == kind).cloned());
    }
    ids
}

/// The cache of the claims of a child, if that is a StatefulSet whose data is protected.
pub(super) fn protecting_cache<'a>(machine: &Machine<'a>, id: &ChildRef) -> Option<&'a dyn ClaimCache> {
    let is_disposable = || machine.memory.record(id).is_some_and(|child| child.is_disposable);
    machine.caches.claims(id.kind).filter(|_| !machine.parent.is_terminating && !is_disposable())
}

/// True if the controller has a cache of claims, as a `Reconciler` with StatefulSets does.
pub(super) fn watches_claims(machine: &Machine<'_>) -> bool {
    machine.caches.kinds().any(|(kind, _)| machine.caches.claims(kind).is_some())
}

/// A child as this reconcile has applied it, or else as it is cached.
pub(super) fn latest_child(machine: &Machine<'_>, id: &ChildRef, mask: FieldMask) -> Option<Value> {
    applied_child(machine, id, mask).or_else(|| cached_child(machine, id, mask))
}

pub(super) fn applied_child(machine: &Machine<'_>, id: &ChildRef, mask: FieldMask) -> Option<Value> {
    let applied = machine.run.children.applied().iter().rfind(|child| child.id == *id)?;
    Some(applied.masked(mask).ok()??.into_owned())
}

pub(super) fn cached_child(machine: &Machine<'_>, id: &ChildRef, mask: FieldMask) -> Option<Value> {
    machine.caches.kind(id.kind).get(&id.key)?.masked(mask).ok()
}

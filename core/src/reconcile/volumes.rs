//! [`Volumes`]: what the caches show about a parent's StatefulSets, their PersistentVolumeClaims and their passwords.
//!
//! A StatefulSet is *protected* unless its parent is being deleted, or it was applied as one whose volumes may be lost.
//! A *finding* is a sign that its data is in danger. `data_report.rs` turns the findings into conditions and Events.

use super::caches::{ChildRef, ChildState, ClaimCache};
use super::machine::Machine;
use crate::object::{Key, Resource};
use crate::operator::Readiness;
use crate::operator::children::requires;
use crate::operator::field_mask::FieldMask;
use crate::operator::view::metadata;
use crate::operator::volumes::{Claim, ClaimUse, GENERATED, Generated, NewSecret, VolumeRecord};
use crate::operator::volumes::{SECRET_FIELDS, SET_FIELDS, claims_of, rescue};
use crate::time::Duration;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

const SECRETS: Resource = Resource::namespaced("", "v1", "secrets", "Secret");

/// How often a parent with a finding runs. A predicate may hide its acceptance, and the watch of claims may be failing.
pub(super) const RECHECK_INTERVAL: Duration = Duration::from_secs(60);

/// The protected StatefulSets of a parent, whether or not this reconcile has reached them.
pub(super) struct Volumes {
    sets: Vec<Set>,
    /// The cache may still lack claims.
    pub(super) is_loading: bool,
}

/// A protected StatefulSet, with those of its claims that are cached and have a volume.
struct Set {
    key: Key,
    object: Value,
    claims: Vec<(ClaimUse, Claim)>,
}

impl Volumes {
    /// Reads the caches. The parent runs again when one of its claims changes.
    pub(super) fn of(machine: &Machine<'_>) -> Self {
        let Machine { caches, parent, .. } = *machine;
        let mut ids = BTreeSet::new();
        for (kind, cache) in caches.kinds().filter(|(kind, _)| caches.claims(*kind).is_some()) {
            let owned = cache.children(&parent.reference.uid, &parent.manager).unwrap_or_default();
            ids.extend(owned.into_iter().map(|(key, _)| ChildRef { kind, key }));
            ids.extend(machine.run.children.wanted().filter(|id| id.kind == kind).cloned());
        }
        let mut volumes = Volumes { sets: Vec::new(), is_loading: false };
        for id in ids {
            let Some(cache) = protecting_cache(machine, &id) else { continue };
            let Some(object) = latest(machine, &id, SET_FIELDS) else { continue };
            volumes.is_loading |= cache.is_loading(id.key.namespace());
            let names = claims_of(&id.key, &object).into_iter();
            let claims =
                names.filter_map(|name| cache.get(&parent.key, &name.key).map(|claim| (name, claim))).collect();
            volumes.sets.push(Set { key: id.key, object, claims });
        }
        volumes
    }

    /// The finding about a claim that is being deleted, from a fresh read or else from the cache.
    pub(super) fn deleted_claim(&self, machine: &Machine<'_>) -> Option<Readiness> {
        let message = machine.run.deleted_claim().cloned().or_else(|| rescue(self.claims()))?;
        Some(Readiness::failed("ClaimDeleted", message))
    }

    /// The finding about a password that has replaced another. Unlike the others, it can be the fault of a release.
    pub(super) fn replaced_password(&self, machine: &Machine<'_>) -> Option<Readiness> {
        self.new_secret(machine).filter(|(why, _)| matches!(why, NewSecret::Replaces(_))).map(|(_, finding)| finding)
    }

    /// Brings the *volume record*, which says which volume each claim had, up to date with the claims that have come
    /// and gone. `stored` is its text, from the parent's condition `DataIntactNotes`.
    pub(super) fn record(&self, machine: &Machine<'_>, stored: &str) -> VolumeRecord {
        let mut record = VolumeRecord::parse(stored, &machine.parent.reference.uid);
        for set in &self.sets {
            record.observe(&set.key, &set.object, &set.claims);
        }
        // Unless the reconcile is complete, a StatefulSet that is missing may be about to be created again.
        if machine.run.has_pruned() {
            let skipped = machine.run.children.skipped().iter().map(|id| &id.key);
            record.retain(self.sets.iter().map(|set| &set.key).chain(skipped));
        }
        record
    }

    /// The most serious finding about a generated Secret. Each is compared with the oldest claim of its StatefulSet,
    /// because a database that was initialized with an earlier password does not accept a new one.
    pub(super) fn new_secret(&self, machine: &Machine<'_>) -> Option<(NewSecret, Readiness)> {
        let mut findings = Vec::new();
        for set in &self.sets {
            let Some((oldest, claim)) = set.claims.iter().min_by_key(|(_, claim)| claim.created) else { continue };
            let secrets = set.generated_secrets(machine);
            for secret in &secrets {
                if let Some(why) = NewSecret::judge(secret, claim, &secrets, |name| self.requires(name)) {
                    let finding = why.describe(&set.key, metadata(secret).name(), &oldest.key);
                    findings.push((why, finding));
                }
            }
        }
        findings.into_iter().min_by(|(one, _), (other, _)| one.cmp(other))
    }

    fn requires(&self, secret: &str) -> bool {
        self.sets.iter().any(|set| set.requires(secret))
    }

    pub(super) fn claims(&self) -> impl Iterator<Item = &(ClaimUse, Claim)> {
        self.sets.iter().flat_map(|set| &set.claims)
    }
}

impl Set {
    /// The create-only Secrets that it requires.
    fn generated_secrets(&self, machine: &Machine<'_>) -> Vec<Value> {
        let read = |name: &str| {
            let key = Key::new(self.key.namespace(), name);
            let mut kinds = machine.caches.kinds().filter(|(_, cache)| *cache.resource() == SECRETS);
            kinds.find_map(|(kind, _)| latest(machine, &ChildRef { kind, key: key.clone() }, SECRET_FIELDS))
        };
        machine.memory.created.secrets().filter(|name| self.requires(name)).filter_map(read).collect()
    }

    fn requires(&self, secret: &str) -> bool {
        requires(&self.object, &SECRETS, secret)
    }
}

/// Adds the annotation [`GENERATED`] to the body that creates a create-only Secret. `is_renewal` is true if the parent
/// has had a Secret of the same name.
///
/// The annotation names the Secrets whose place this one may take. For example, a release renames the Secret `password`
/// to `credentials`. The StatefulSet still requires `password` when `credentials` is created, so that is a predecessor.
pub(super) fn annotate_generated_secret(
    machine: &Machine<'_>,
    parent_created: u64,
    is_renewal: bool,
    secret: &mut Value,
) {
    if !watches_claims(machine) {
        return;
    }
    let volumes = Volumes::of(machine);
    let children = &machine.run.children;
    // A StatefulSet that was applied first no longer shows what it required, so any unwanted Secret counts then.
    let is_changed_set = |child: &ChildState| child.was_changed && protecting_cache(machine, &child.id).is_some();
    let has_changed_set = children.applied().iter().any(|child| is_changed_set(child));
    let is_unwanted = |name: &str| children.wanted().all(|id| id.key.name() != name);

    // The predecessors are an earlier Secret of this name, and the generated ones that a StatefulSet may have used.
    let mut predecessors = Vec::new();
    if is_renewal {
        predecessors.push(String::from(metadata(secret).name()));
    }
    for name in machine.memory.created.secrets().filter(|name| !metadata(secret).has_name(name)) {
        if volumes.requires(name) || (has_changed_set && is_unwanted(name)) {
            predecessors.push(name.into());
        }
    }
    let generated = Generated { at: machine.clocks.unix.as_secs(), parent_created, predecessors };
    secret["metadata"]["annotations"][GENERATED] = generated.text().into();
}

/// The cache of the claims of a child, if that is a StatefulSet whose data is protected.
pub(super) fn protecting_cache<'a>(machine: &Machine<'a>, id: &ChildRef) -> Option<&'a dyn ClaimCache> {
    let is_disposable = || machine.memory.children().iter().any(|child| child.is_disposable && child.id == *id);
    machine.caches.claims(id.kind).filter(|_| !machine.parent.is_terminating && !is_disposable())
}

/// True if the controller has a cache of claims, as a `Reconciler` with StatefulSets does.
pub(super) fn watches_claims(machine: &Machine<'_>) -> bool {
    machine.caches.kinds().any(|(kind, _)| machine.caches.claims(kind).is_some())
}

/// A child as this reconcile has applied it, or else as it is cached.
fn latest(machine: &Machine<'_>, id: &ChildRef, mask: FieldMask) -> Option<Value> {
    let applied = machine.run.children.applied().iter().rfind(|child| child.id == *id);
    match applied.and_then(|child| child.masked(mask).ok()?) {
        Some(object) => Some(object.into_owned()),
        None => machine.caches.kind(id.kind).get(&id.key)?.masked(mask).ok(),
    }
}

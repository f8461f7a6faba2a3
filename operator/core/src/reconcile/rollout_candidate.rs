//! Describes a parent for the rollout's rules, as a [`Candidate`].
//!
//! Most reconciles are of a parent that is up to date, which its own fields show. Its children are added only if
//! needed.

use super::caches::{ChildContent, ChildRef, FleetCache};
use super::children::ObjectId;
use super::failure::Failure;
use super::inputs::changed_inputs;
use super::machine::Machine;
use super::volumes::Volumes;
use crate::children::count_owned_fields;
use crate::rollout::{Candidate, ROLLOUT_CHILD_FIELDS, StoredChild, child_id};
use alloc::collections::BTreeSet;
use serde_json::Value;

/// Which cached children to add.
#[derive(Clone, Copy, PartialEq)]
enum Ownership {
    Owned,
    /// They have no owner, and look like the parent's, as after a restore from a backup.
    Orphaned,
}

/// What the parent's `ROLLOUT_FIELDS` show.
pub(super) fn candidate(machine: &Machine<'_>, fleet: &dyn FleetCache, parent: &Value) -> Candidate {
    Candidate::new(parent, fleet.rules().condition_type(), machine.rules.ready_type())
}

/// Adds what this reconcile has found out about the parent's data and inputs.
pub(super) fn add_findings(machine: &Machine<'_>, candidate: &mut Candidate, parent: &Value) {
    candidate.has_deleted_claim = Volumes::of(machine).deleted_claim(machine).is_some();
    candidate.has_lost_child = !machine.run.children.lost().is_empty();
    candidate.changed_inputs = changed_inputs(machine, parent);
}

/// Adds the children, and what else only a parent that may need a slot is judged by.
pub(super) fn add_details(machine: &Machine<'_>, candidate: &mut Candidate) -> Result<(), Failure> {
    let Machine { caches, parent, .. } = *machine;
    candidate.kubectl_name = machine.kubectl_name();
    candidate.is_recreating = parent.notes.has_recreation();

    for child in machine.run.children.applied() {
        let resource = caches.resource(&child.id);
        let object = child.masked(ROLLOUT_CHILD_FIELDS)?.unwrap_or_default();
        let mut stored = StoredChild::new(child_id(&parent.key, resource, &child.id.key), resource, &object);
        stored.is_ready = caches.readiness(child).is_ok_and(|readiness| readiness.is_ready());
        stored.is_applied = true;
        candidate.children.push(stored);
    }

    let applied = machine.run.children.applied_ids(caches);
    add_cached_children(machine, candidate, &applied, Ownership::Owned)?;
    // A restored parent may have no status and own no workload, but it is not new.
    if candidate.runs_nothing() {
        add_cached_children(machine, candidate, &applied, Ownership::Orphaned)?;
    }
    Ok(())
}

/// Adds the cached children of each kind, except those that were `applied`.
fn add_cached_children(
    machine: &Machine<'_>,
    candidate: &mut Candidate,
    applied: &BTreeSet<ObjectId<'_>>,
    ownership: Ownership,
) -> Result<(), Failure> {
    let Machine { caches, parent, .. } = *machine;
    for (kind, cache) in caches.kinds() {
        candidate.add_kind(cache.resource());
        let objects = match ownership {
            Ownership::Owned => cache.children(&parent.reference.uid, &parent.manager)?,
            Ownership::Orphaned => cache.orphans(&parent.key, &parent.manager)?,
        };
        for (key, object) in objects {
            if applied.contains(&ObjectId::new(cache.resource(), &key)) {
                continue;
            }
            if ownership == Ownership::Orphaned {
                // Without an owner reference, its change or deletion would not run the parent.
                cache.watch(&parent.key, &key);
            }
            let id = child_id(&parent.key, cache.resource(), &key);
            let fields = object.masked(ROLLOUT_CHILD_FIELDS)?;
            let mut stored = StoredChild::new(id, cache.resource(), &fields);
            stored.owned_fields = count_owned_fields(&fields, &parent.manager);
            let child = caches.child_state(ChildRef { kind, key }, ChildContent::Cached(object));
            stored.is_ready = caches.readiness(&child)?.is_ready();
            stored.is_orphan = ownership == Ownership::Orphaned;
            candidate.children.push(stored);
        }
    }
    Ok(())
}

//! Finds a generated Secret that may not open the data of a StatefulSet.
//!
//! A database that was initialized with one password does not accept another. For example, a release renames the
//! create-only Secret `password` to `credentials`, which gets a new value. The annotation [`GENERATED`] of
//! `credentials` then records when it was made, and that `password` is its *predecessor*.

use super::caches::ChildRef;
use super::machine::Machine;
use super::volumes::{Set, Volumes, applied_child, cached_child, latest_child};
use super::volumes::{protecting_cache, stateful_sets, watches_claims};
use crate::Readiness;
use crate::children::required_secrets;
use crate::view::metadata;
use crate::volumes::{GENERATED, Generated, NewSecret, SECRET_FIELDS, SET_FIELDS};
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::{Key, Resource};
use serde_json::Value;

const SECRETS: Resource = Resource::namespaced("", "v1", "secrets", "Secret");

/// Adds [`GENERATED`] to the body that creates a Secret. `is_renewal` is true if the parent has had one of that name.
pub(super) fn annotate_generated_secret(
    machine: &mut Machine<'_>,
    parent_created: u64,
    is_renewal: bool,
    secret: &mut Value,
) {
    if !watches_claims(machine) {
        return;
    }
    let mut predecessors = used_secrets(machine);
    predecessors.retain(|name| !metadata(secret).has_name(name));
    if is_renewal {
        predecessors.insert(0, metadata(secret).name().into());
    }
    let generated = Generated { at: machine.clocks.unix.as_secs(), parent_created, predecessors };
    secret["metadata"]["annotations"][GENERATED] = generated.text().into();
}

/// The names of the generated Secrets that a StatefulSet may have used until this reconcile.
fn used_secrets(machine: &mut Machine<'_>) -> Vec<String> {
    let required = required_by_protected_sets(machine);
    let children = &machine.run.children;
    let has_changed_set =
        children.applied().iter().any(|child| child.was_changed && protecting_cache(machine, &child.id).is_some());
    let wanted = BTreeSet::from_iter(children.wanted().map(|id| id.key.name()));

    let mut used = Vec::new();
    for name in machine.memory.created.secrets() {
        let is_still_used = required.contains(name);
        // A StatefulSet that this reconcile has changed does not show what it required, so any unwanted Secret counts.
        let may_have_been_used = has_changed_set && !wanted.contains(name);
        if is_still_used || may_have_been_used {
            used.push(name.into());
        }
    }
    used
}

/// The Secrets that the StatefulSets of [`Volumes`] require. Each new Secret asks, so an applied set is decoded once.
fn required_by_protected_sets(machine: &mut Machine<'_>) -> BTreeSet<String> {
    let mut required = BTreeSet::new();
    for id in stateful_sets(machine) {
        if protecting_cache(machine, &id).is_none() {
            continue;
        }
        if let Some(names) = machine.run.children.required_secrets(&id) {
            required.extend(names.iter().cloned());
        } else if let Some(set) = applied_child(machine, &id, SET_FIELDS) {
            let names = required_secrets(&set);
            required.extend(names.iter().cloned());
            machine.run.children.set_required_secrets(id, names);
        } else if let Some(set) = cached_child(machine, &id, SET_FIELDS) {
            required.extend(required_secrets(&set));
        }
    }
    required
}

/// The most serious finding about a generated Secret. Each is compared with the oldest claim of its StatefulSet.
pub(super) fn find_new_secret(machine: &Machine<'_>, volumes: &Volumes) -> Option<(NewSecret, Readiness)> {
    let required = BTreeSet::from_iter(volumes.sets.iter().flat_map(|set| required_secrets(&set.object)));
    let mut findings = Vec::new();
    for set in &volumes.sets {
        let Some((oldest, claim)) = set.claims.iter().min_by_key(|(_, claim)| claim.created) else { continue };
        let secrets = generated_secrets(machine, set);
        for secret in &secrets {
            if let Some(why) = NewSecret::judge(secret, claim, &secrets, |name| required.contains(name)) {
                let finding = why.describe(&set.key, metadata(secret).name(), &oldest.key);
                findings.push((why, finding));
            }
        }
    }
    findings.into_iter().min_by(|(one, _), (other, _)| one.cmp(other))
}

/// The finding about a password that has replaced another. Unlike the others, it can be the fault of a release.
pub(super) fn find_replaced_password(machine: &Machine<'_>) -> Option<Readiness> {
    let (why, finding) = find_new_secret(machine, &Volumes::of(machine))?;
    matches!(why, NewSecret::Replaces(_)).then_some(finding)
}

/// The create-only Secrets that `set` requires.
fn generated_secrets(machine: &Machine<'_>, set: &Set) -> Vec<Value> {
    let read = |name: &str| {
        let key = Key::new(set.key.namespace(), name);
        let mut kinds = machine.caches.kinds().filter(|(_, cache)| *cache.resource() == SECRETS);
        kinds.find_map(|(kind, _)| latest_child(machine, &ChildRef { kind, key: key.clone() }, SECRET_FIELDS))
    };
    let required = BTreeSet::from_iter(required_secrets(&set.object));
    machine.memory.created.secrets().filter(|name| required.contains(*name)).filter_map(read).collect()
}

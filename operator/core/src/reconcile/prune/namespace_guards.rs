//! Keeps the NetworkPolicies, ResourceQuotas and LimitRanges in a Namespace that is not applied, and still exists.
//!
//! Its Pods go on running, and would be without their limits. Kubernetes deletes the guards with the Namespace.

use super::candidate::{Candidates, Keep};
use super::classify::is_wanted;
use crate::reconcile::{Failure, Machine};
use alloc::collections::BTreeSet;
use alloc::string::String;
use informer_core::object::Resource;

pub(super) fn keep_namespace_guards(machine: &mut Machine<'_>, candidates: &mut Candidates) -> Result<(), Failure> {
    let caches = machine.caches;
    let guards = candidates.iter_mut().filter(|it| it.is_deletion() && is_guard(caches.resource(&it.id)));
    let mut guards = guards.peekable();
    if guards.peek().is_none() {
        return Ok(());
    }
    let left = left_namespaces(machine)?;
    for guard in guards.filter(|guard| left.contains(guard.id.key.namespace())) {
        guard.keep(machine, Keep::NamespaceRemains);
    }
    Ok(())
}

fn is_guard(resource: &Resource) -> bool {
    matches!(
        (&*resource.group, &*resource.plural),
        ("networking.k8s.io", "networkpolicies") | ("", "resourcequotas" | "limitranges")
    )
}

/// The Namespaces that this controller has applied for the parent, and does not want.
fn left_namespaces(machine: &Machine<'_>) -> Result<BTreeSet<String>, Failure> {
    let Machine { caches, parent, .. } = *machine;
    let is_namespace = |resource: &Resource| resource.group.is_empty() && resource.plural == "namespaces";
    let mut left = BTreeSet::new();
    for (kind, cache) in caches.kinds().filter(|(_, cache)| is_namespace(cache.resource())) {
        for key in cache.possible_children(parent, &BTreeSet::new())? {
            // A Namespace that other code creates for the parent is never wanted, and is no leftover.
            let cached = cache.get(&key).map(|cached| cached.to_json()).transpose()?;
            if cached.is_none_or(|it| parent.has_manager_of(&it)) && !is_wanted(machine, kind, &key) {
                cache.watch(&parent.key, &key);
                left.insert(key.name().into());
            }
        }
    }
    Ok(left)
}

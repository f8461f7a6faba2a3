//! What a denied permission means for a replica. One tenant's namespace must not stop the work in the others.

use super::{Access, Needs, Permission, Reason, Severity};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

impl Needs {
    /// The consequence of each permission that a starting replica is `denied`, which is at most `limit`.
    pub fn weigh(&self, denied: &BTreeSet<&Permission>, limit: Severity) -> Vec<(&Permission, Reason)> {
        let (lacking, granted): (Vec<_>, Vec<_>) = self.permissions().partition(|(it, _)| denied.contains(it));
        let granted_somewhere = BTreeSet::from_iter(granted.iter().map(|(it, _)| &it.access));
        // A namespace takes its Role with it. Asking whether it exists would need a permission.
        let needs_role = |(permission, reason): &&(&Permission, &Reason)| {
            reason.severity > Severity::Warning && !permission.broader().any(|it| self.declared.contains_key(&it))
        };
        let with_role = BTreeSet::from_iter(granted.iter().filter(needs_role).map(|(it, _)| &it.namespace));
        let limit_of = |Permission { namespace, access }: &Permission| match self.tenants.contains(namespace)
            && granted_somewhere.contains(access)
        {
            true if with_role.contains(namespace) => Severity::NotReady,
            true => Severity::Warning,
            false => limit,
        };
        lacking.into_iter().map(|(it, why)| (it, why.with_severity(why.severity.min(limit_of(it))))).collect()
    }

    /// The permissions whose lack would explain the `refused` requests of a running replica. Each list has one verb in all
    /// of its namespaces, and counts only if it is denied in all.
    pub fn suspects(&self, refused: &BTreeSet<Access>) -> Vec<Vec<(&Permission, Reason)>> {
        let mut suspects = BTreeMap::<&Access, Vec<_>>::new();
        for (permission, reason) in self.permissions().filter(|(_, reason)| reason.severity > Severity::Optional) {
            if refused.iter().any(|request| may_take(request, &permission.access)) {
                let places = suspects.entry(&permission.access).or_default();
                places.push((permission, reason.with_severity(Severity::NotReady)));
            }
        }
        suspects.into_values().collect()
    }
}

/// An apply may create the object, and an informer also watches.
fn may_take(request: &Access, access: &Access) -> bool {
    let is_implied = matches!((&*request.verb, &*access.verb), ("patch", "create") | ("list", "watch"));
    request.group == access.group && request.resource == access.resource && (request.verb == access.verb || is_implied)
}

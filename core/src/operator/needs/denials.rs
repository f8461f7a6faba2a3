//! What a denied permission means for a replica. One tenant's namespace must not stop the work in the others.

use super::{Access, Needs, Permission, Reason, Severity};
use crate::object::Resource;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

/// Bounds the reviews that look for a namespace in which a refused verb works.
const MAX_OTHER_NAMESPACES: usize = 16;

/// What the parents of a running replica show about its permissions.
#[derive(Default)]
pub struct Usage {
    /// The requests that have got a 401 or 403 in the latest reconcile of a parent that still exists.
    pub refused: BTreeSet<Permission>,
    /// The latest successful request of each verb and resource, with the name of its object.
    pub succeeded: Vec<Permission>,
    /// The namespaces of the parents.
    pub parents: BTreeSet<String>,
    /// Each kind of children, with the namespaces in which one is applied.
    pub children: Vec<(Resource, BTreeSet<String>)>,
}

/// One verb that may be missing. It counts only if it is denied in all of these places.
pub struct Suspect<'a> {
    /// Where it is declared.
    pub declared: Vec<(&'a Permission, Reason)>,
    /// Where a Role may grant it, although it is declared for the whole cluster.
    pub elsewhere: Vec<Permission>,
}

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

    /// The verbs whose lack would explain the `refused` requests of a running replica.
    ///
    /// One that the check at the start only warns about counts while a parent needs it.
    pub fn suspects(&self, refused: &BTreeSet<Access>, usage: &Usage) -> Vec<Suspect<'_>> {
        let mut verbs = BTreeMap::<&Access, Vec<_>>::new();
        for (permission, reason) in self.permissions().filter(|(_, reason)| reason.severity > Severity::Optional) {
            if refused.iter().any(|request| may_take(request, &permission.access)) {
                verbs.entry(&permission.access).or_default().push((permission, reason));
            }
        }
        let mut suspects = Vec::new();
        for (access, places) in verbs {
            let is_required = places.iter().any(|(_, reason)| reason.severity > Severity::Warning);
            let is_cluster_wide = places.iter().any(|(permission, _)| permission.namespace.is_empty());
            let elsewhere = match usage.refused.iter().find(|request| may_take(&request.access, access)) {
                _ if is_required => Vec::new(),
                Some(request) if is_cluster_wide && !request.namespace.is_empty() => usage.likely_grants(access),
                Some(_) => Vec::new(),
                None => continue,
            };
            let declared = places.into_iter().map(|(it, why)| (it, why.with_severity(Severity::NotReady))).collect();
            suspects.push(Suspect { declared, elsewhere });
        }
        suspects
    }
}

impl Usage {
    /// `access` where it has last worked, in the namespaces that have such a child, and then in those of the parents.
    fn likely_grants(&self, access: &Access) -> Vec<Permission> {
        let kinds =
            self.children.iter().filter(|(kind, _)| kind.group == access.group && kind.plural == access.resource);
        let namespaces = kinds.flat_map(|(_, namespaces)| namespaces).chain(&self.parents);
        let permission = |namespace: &String| Permission { namespace: namespace.clone(), access: access.clone() };
        let succeeded =
            self.succeeded.iter().filter(|it| Access { name: String::new(), ..it.access.clone() } == *access);
        succeeded.cloned().chain(namespaces.take(MAX_OTHER_NAMESPACES).map(permission)).collect()
    }
}

/// An apply may create the object, and an informer also watches.
fn may_take(request: &Access, access: &Access) -> bool {
    let is_implied = matches!((&*request.verb, &*access.verb), ("patch", "create") | ("list", "watch"));
    request.group == access.group && request.resource == access.resource && (request.verb == access.verb || is_implied)
}

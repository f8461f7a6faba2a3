//! Decides how serious a missing permission is. One namespace must not stop the work in the others.
//!
//! - At the start, access reviews show which declared permissions are *denied*. [`Needs::weigh`] rates those.
//! - Later, a request may be *refused* with 401 or 403. A quota or an admission policy responds with 403 too, so
//!   [`Needs::suspects`] selects the permissions to review again.

use super::{Access, Needs, Permission, Reason, Severity};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Resource;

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

/// One verb on one resource that may be missing. It is reported only if reviews deny all of these permissions.
pub struct Suspect<'a> {
    /// The verb in each place where it is declared.
    pub declared: Vec<(&'a Permission, Reason)>,
    /// The verb in the namespaces where a Role may grant it, although it is declared for the whole cluster.
    pub elsewhere: Vec<Permission>,
}

impl Needs {
    /// Rates each permission that a starting replica is `denied`. It has its declared severity, up to a cap.
    /// A *tenant* is a namespace of a multi-namespace informer, which goes on without a forbidden one.
    ///
    /// | The verb is denied | Cap |
    /// |---|---|
    /// | for a tenant without a Role, and granted elsewhere | `Warning`: the namespace may have been deleted |
    /// | for a tenant with a Role, and granted elsewhere | `NotReady`: that Role is incomplete |
    /// | in any other way | `limit` |
    pub fn weigh(&self, denied: &BTreeSet<&Permission>, limit: Severity) -> Vec<(&Permission, Reason)> {
        let (lacking, granted): (Vec<_>, Vec<_>) = self.permissions().partition(|(it, _)| denied.contains(it));
        let granted_somewhere = BTreeSet::from_iter(granted.iter().map(|(permission, _)| &permission.access));
        let granted_by_role = granted.iter().filter(|(permission, reason)| self.proves_role(permission, reason));
        let namespaces_with_role = BTreeSet::from_iter(granted_by_role.map(|(permission, _)| &permission.namespace));

        let mut weighed = Vec::new();
        for (permission, reason) in lacking {
            let Permission { namespace, access } = permission;
            let works_for_other_tenants = self.tenants.contains(namespace) && granted_somewhere.contains(access);
            let has_role = namespaces_with_role.contains(namespace);
            let tenant_cap = if has_role { Severity::NotReady } else { Severity::Warning };
            let cap = if works_for_other_tenants { tenant_cap } else { limit };
            weighed.push((permission, reason.with_severity(reason.severity.min(cap))));
        }
        weighed
    }

    /// True if a grant of this permission shows that its namespace has a Role, and so still exists. Reading the
    /// Namespace instead would need another permission.
    fn proves_role(&self, permission: &Permission, reason: &Reason) -> bool {
        // The grant may come from the same verb for the whole cluster or for all objects, if that is declared too.
        let has_broader_grant = || permission.broader().any(|broader| self.declared.contains_key(&broader));
        // Only required permissions count, because every working Role has those.
        is_required(reason) && !has_broader_grant()
    }

    /// The verbs whose lack would explain the `refused` requests of a running replica, and make it not ready.
    ///
    /// A required verb always counts, and an optional one never. One with the severity `Warning` counts while the
    /// latest reconcile of some parent has had it refused.
    pub fn suspects(&self, refused: &BTreeSet<Access>, usage: &Usage) -> Vec<Suspect<'_>> {
        let mut places_by_verb = BTreeMap::<&Access, Vec<_>>::new();
        for (permission, reason) in self.permissions().filter(|(_, reason)| reason.severity > Severity::Optional) {
            if refused.iter().any(|request| may_need(request, &permission.access)) {
                places_by_verb.entry(&permission.access).or_default().push((permission, reason));
            }
        }
        places_by_verb.into_iter().filter_map(|(access, places)| Suspect::of(access, places, usage)).collect()
    }
}

impl<'a> Suspect<'a> {
    /// `places` are the declarations of the verb `access`. Returns `None` if its lack would do no harm: it is not
    /// required, and no parent's latest reconcile has had it refused.
    fn of(access: &Access, places: Vec<(&'a Permission, &Reason)>, usage: &Usage) -> Option<Self> {
        let is_required_somewhere = places.iter().any(|(_, reason)| is_required(reason));
        let elsewhere = if is_required_somewhere {
            Vec::new()
        } else {
            let refused = usage.refused.iter().find(|request| may_need(&request.access, access))?;
            // Roles may grant a cluster-wide verb in other namespaces than the refused one. The parents there can work.
            let is_cluster_wide = places.iter().any(|(permission, _)| permission.namespace.is_empty());
            let is_refused_in_namespace = !refused.namespace.is_empty();
            if is_cluster_wide && is_refused_in_namespace { usage.likely_grants(access) } else { Vec::new() }
        };
        let declared = places.into_iter().map(|(place, why)| (place, why.with_severity(Severity::NotReady))).collect();
        Some(Suspect { declared, elsewhere })
    }
}

impl Usage {
    /// The places where `access` is likely to be granted: where it has last worked, then the namespaces that have a
    /// child of its resource, and then those of the parents.
    fn likely_grants(&self, access: &Access) -> Vec<Permission> {
        let without_name = |request: &Permission| Access { name: String::new(), ..request.access.clone() };
        let succeeded = self.succeeded.iter().filter(|request| without_name(request) == *access);

        let is_resource = |kind: &Resource| kind.group == access.group && kind.plural == access.resource;
        let of_children = self.children.iter().filter(|(kind, _)| is_resource(kind)).flat_map(|(_, places)| places);
        let namespaces = of_children.chain(&self.parents).take(MAX_OTHER_NAMESPACES);
        let permission = |namespace: &String| Permission { namespace: namespace.clone(), access: access.clone() };
        succeeded.cloned().chain(namespaces.map(permission)).collect()
    }
}

/// True if a replica is not ready without the permission.
fn is_required(reason: &Reason) -> bool {
    reason.severity > Severity::Warning
}

/// True if `request` may need `access`. An apply may create the object, and an informer that lists also watches.
fn may_need(request: &Access, access: &Access) -> bool {
    let is_implied = matches!((&*request.verb, &*access.verb), ("patch", "create") | ("list", "watch"));
    request.group == access.group && request.resource == access.resource && (request.verb == access.verb || is_implied)
}

//! Decides how serious a missing permission is. One namespace must not stop the work in the others.
//!
//! - At the start, access reviews show which declared permissions are *denied*. [`Needs::weigh`] rates those.
//! - Later, a request may be *refused* with 401 or 403. A quota or an admission policy responds with 403 too, so
//!   [`Needs::suspects`] selects the permissions to review again.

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

        // Asking whether a namespace exists would need a permission. But a namespace takes its Role with it, and a
        // required permission comes from that Role unless a broader one is declared.
        let proves_role = |(permission, reason): &&(&Permission, &Reason)| {
            is_required(reason) && !permission.broader().any(|broader| self.declared.contains_key(&broader))
        };
        let namespaces_with_role = BTreeSet::from_iter(granted.iter().filter(proves_role).map(|(it, _)| &it.namespace));

        let cap = |Permission { namespace, access }: &Permission| {
            let works_for_other_tenants = self.tenants.contains(namespace) && granted_somewhere.contains(access);
            match (works_for_other_tenants, namespaces_with_role.contains(namespace)) {
                (true, false) => Severity::Warning,
                (true, true) => Severity::NotReady,
                (false, _) => limit,
            }
        };
        lacking.into_iter().map(|(it, reason)| (it, reason.with_severity(reason.severity.min(cap(it))))).collect()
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

        let mut suspects = Vec::new();
        for (access, places) in places_by_verb {
            let mut elsewhere = Vec::new();
            if !places.iter().any(|(_, reason)| is_required(reason)) {
                let Some(request) = usage.refused.iter().find(|it| may_need(&it.access, access)) else { continue };
                // Such a verb may be granted by a Role in only some namespaces, and then the others can work.
                let is_cluster_wide = places.iter().any(|(permission, _)| permission.namespace.is_empty());
                if is_cluster_wide && !request.namespace.is_empty() {
                    elsewhere = usage.likely_grants(access);
                }
            }
            let declared = places.into_iter().map(|(it, why)| (it, why.with_severity(Severity::NotReady))).collect();
            suspects.push(Suspect { declared, elsewhere });
        }
        suspects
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

/// True if a replica is not ready without the permission that is declared for this reason.
fn is_required(reason: &Reason) -> bool {
    reason.severity > Severity::Warning
}

/// True if `request` may need `access`. An apply may create the object, and an informer that lists also watches.
fn may_need(request: &Access, access: &Access) -> bool {
    let is_implied = matches!((&*request.verb, &*access.verb), ("patch", "create") | ("list", "watch"));
    request.group == access.group && request.resource == access.resource && (request.verb == access.verb || is_implied)
}

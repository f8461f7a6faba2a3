//! [`Needs`]: the permissions and CRDs that an operator needs from its cluster.
//!
//! ```text
//! declarations ─► Needs ─┬─► roles, to print
//!                        ├─► with the server's reviews and schemas: a CheckReport
//!                        └─► whether a request was declared, for the test kit
//! ```

mod declarations;
mod definition;
mod denials;
mod need;
mod permission;
mod report;
mod roles;
#[cfg(test)]
mod tests;

pub use declarations::{ControllerUse, StatusUse};
pub use definition::{Differences, ExpectedVersion, RELEASE_PREFIX, Served, mark_release};
pub use denials::{Suspect, Usage};
pub use need::{KindUse, Need};
pub use permission::{Access, Permission, RulesReview};
pub use report::{CheckReport, Findings};
pub use roles::{PolicyRule, roles};

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Resource;
use serde_json::Value;

/// What happens to a replica that lacks something.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// It logs a warning, and does without.
    Optional,
    /// It logs a warning. Only some reconcilers need it, so it is ready unless such a request fails everywhere.
    Warning,
    /// It is not ready, so a rolling update stops. It may still lead, so that a restart does not turn a partial fault into an outage.
    NotReady,
    /// It is not ready, and does not start to work.
    Blocking,
}

/// Why a permission is needed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reason {
    /// The consequence of lacking it.
    pub severity: Severity,
    /// Follows "because", as in `the controller app manages services`.
    pub declaration: String,
}

impl Reason {
    fn with_severity(&self, severity: Severity) -> Reason {
        Reason { severity, ..self.clone() }
    }
}

/// Everything that one manager has declared.
#[derive(Clone, Default)]
pub struct Needs {
    /// Includes the waived ones.
    declared: BTreeMap<Permission, Reason>,
    waivers: Vec<Need>,
    /// Those without which a deletion or an update cannot be checked, and so fails. They cannot be waived.
    safety_checks: BTreeSet<Permission>,
    watched: Vec<KindUse>,
    /// The namespaces of multi-namespace informers, which go on without a forbidden one.
    tenants: BTreeSet<String>,
    definitions: Vec<Value>,
    /// The parents whose `status.observedGeneration` the library writes.
    pub observed_parents: Vec<Resource>,
    /// The namespace of the operator's Pod.
    own_namespace: String,
    mistakes: Vec<String>,
}

impl Needs {
    /// The needs of an operator that runs in `own_namespace` and has declared nothing.
    pub fn new(own_namespace: &str) -> Self {
        Needs { own_namespace: own_namespace.into(), ..Needs::default() }
    }

    /// Adds the need of a direct call. It applies in `namespaces`, unless it names its own.
    pub fn add_stated(&mut self, need: &Need, namespaces: &[String], declaration: &str) {
        self.mistakes.extend(need.mistake());
        let reason = Reason { severity: Severity::NotReady, declaration: declaration.into() };
        self.add_need(need, namespaces, &reason);
        if let Some(read) = need.read_before_update() {
            // An update with plain JSON or a type of k8s-openapi does without it.
            let declaration = format!("{declaration}, and an update may read the object first");
            self.add_need(&read, namespaces, &Reason { severity: Severity::Warning, declaration });
        }
    }

    /// Leaves the verbs of `need` out of the checks and the roles.
    pub fn waive(&mut self, need: &Need) {
        self.mistakes.extend(need.mistake());
        self.waivers.push(need.clone());
    }

    /// Adds the CustomResourceDefinition that the operator was written for.
    pub fn expect_definition(&mut self, definition: Value) {
        if definition["kind"] == "CustomResourceDefinition" && definition["spec"]["versions"].is_array() {
            self.definitions.push(definition);
        } else {
            self.mistakes.push("an expected CRD is not a CustomResourceDefinition with spec.versions".into());
        }
    }

    /// Adds the permissions, kinds and mistakes of `other`.
    pub fn extend(&mut self, other: &Needs) {
        for (permission, reason) in &other.declared {
            self.add(permission.clone(), reason);
        }
        self.safety_checks.extend(other.safety_checks.iter().cloned());
        self.watched.extend_from_slice(&other.watched);
        self.tenants.extend(other.tenants.iter().cloned());
        self.observed_parents.extend_from_slice(&other.observed_parents);
        self.mistakes.extend_from_slice(&other.mistakes);
    }

    /// Checks the arguments of the declarations.
    ///
    /// # Errors
    ///
    /// The first invalid one, or a waiver of a safety check.
    pub fn validate(&self) -> Result<(), String> {
        if let Some(permission) = self.safety_checks.iter().find(|permission| self.is_waived(permission)) {
            let Access { verb, resource, .. } = &permission.access;
            let declaration = &self.declared[permission].declaration;
            return Err(format!("`{verb}` on {resource} cannot be waived, because {declaration}"));
        }
        self.mistakes.first().cloned().map_or(Ok(()), Err)
    }

    /// The permissions to print and check, sorted by namespace.
    pub fn permissions(&self) -> impl Iterator<Item = (&Permission, &Reason)> {
        self.declared.iter().filter(|(permission, _)| !self.is_waived(permission))
    }

    /// True if a waiver names this permission.
    pub fn is_waived(&self, permission: &Permission) -> bool {
        self.waivers.iter().any(|waiver| waiver.matches(permission, &self.own_namespace))
    }

    /// True if a declaration covers a request that takes this permission, or the request needs no grant.
    pub fn covers(&self, request: &Permission) -> bool {
        request.access.is_granted_to_all()
            || self.declared.contains_key(request)
            || request.broader().any(|broader| self.declared.contains_key(&broader))
    }

    /// The API versions of the expected CRDs that the operator uses. An unused one may be dropped by a newer release.
    pub fn expected_versions(&self) -> Vec<ExpectedVersion<'_>> {
        self.definitions.iter().flat_map(|definition| ExpectedVersion::used(definition, &self.watched)).collect()
    }

    fn add_need(&mut self, need: &Need, place: &[String], why: &Reason) {
        for permission in need.permissions(place, &self.own_namespace) {
            self.add(permission, why);
        }
    }

    /// Adds the need of a check before a write. It can be waived only if a replica may start without it.
    fn add_safety_check(&mut self, need: &Need, place: &[String], why: &Reason) {
        self.add_need(need, place, why);
        if why.severity >= Severity::NotReady {
            self.safety_checks.extend(need.permissions(place, &self.own_namespace));
        }
    }

    /// Of several reasons, the first with the highest severity stays.
    fn add(&mut self, permission: Permission, reason: &Reason) {
        if self.declared.get(&permission).is_none_or(|known| known.severity < reason.severity) {
            self.declared.insert(permission, reason.clone());
        }
    }
}

/// Joins the first few of `names`, and counts the others.
pub(super) fn abridged(names: &[impl AsRef<str>], limit: usize) -> String {
    let shown = Vec::from_iter(names.iter().take(limit).map(AsRef::as_ref)).join(", ");
    if names.len() > limit { format!("{shown} and {} more", names.len() - limit) } else { shown }
}

//! [`Need`]: verbs that an operator states for its direct calls, or waives.

use super::{Access, Permission};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec;
use alloc::vec::Vec;
use informer_core::__private::update::subresource_to_read;
use informer_core::object::{Object, Resource};
use informer_core::selector::is_subdomain;

/// The verbs of the API, followed by those that only authorization knows.
pub(super) const VERBS: [&str; 15] = [
    "get",
    "list",
    "watch",
    "create",
    "update",
    "patch",
    "delete",
    "deletecollection",
    "approve",
    "attest",
    "bind",
    "escalate",
    "impersonate",
    "sign",
    "use",
];

/// RBAC verbs on one resource, for `Operator::need` and `Operator::waive`.
///
/// A need applies in the operator's namespaces, and a waiver everywhere, unless it names a place. An unknown verb or an invalid
/// name is an error when the operator starts, or prints its manifests. A need of `update` implies `get`, because
/// an update may read the object first.
///
/// ```
/// # mod informer_tokio { pub use {informer_core::Resource, informer_operator::Need}; }
/// use informer_tokio::{Need, Resource};
///
/// const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");
/// let evictions = Need::new(PODS, &["create"]).subresource("eviction").in_namespace("shop");
/// # drop(evictions);
/// ```
#[derive(Clone, Debug)]
#[must_use]
#[doc(alias = "rbac", alias = "PolicyRule")]
pub struct Need {
    resource: Resource,
    subresource: String,
    verbs: Vec<String>,
    name: String,
    place: NeededIn,
}

/// Where a need applies.
#[derive(Clone, Debug)]
enum NeededIn {
    Unstated,
    Namespace(String),
    OwnNamespace,
    Cluster,
}

impl Need {
    /// These verbs, such as `get` and `patch`, on the objects of type `K`.
    pub fn of<K: Object>(verbs: &[&str]) -> Self {
        const { assert!(!K::DYNAMIC, "this type has no resource of its own: use Need::new") };
        Need::new(K::resource(), verbs)
    }

    /// Like [`of`](Self::of), for a resource that has no type.
    pub fn new(resource: Resource, verbs: &[&str]) -> Self {
        let verbs = verbs.iter().map(ToString::to_string).collect();
        Need { resource, subresource: String::new(), verbs, name: String::new(), place: NeededIn::Unstated }
    }

    /// Applies to a subresource, such as `scale`, instead of the object.
    pub fn subresource(self, name: &str) -> Self {
        Need { subresource: name.into(), ..self }
    }

    /// Applies only to the object with this name. RBAC cannot restrict the `create` of an object in this way.
    pub fn named(self, name: &str) -> Self {
        Need { name: name.into(), ..self }
    }

    /// Applies in this namespace.
    pub fn in_namespace(self, namespace: &str) -> Self {
        Need { place: NeededIn::Namespace(namespace.into()), ..self }
    }

    /// Applies in the namespace of the operator's Pod or kubeconfig context.
    pub fn in_own_namespace(self) -> Self {
        Need { place: NeededIn::OwnNamespace, ..self }
    }

    /// Applies in all namespaces, also if the operator watches only some.
    pub fn cluster_wide(self) -> Self {
        Need { place: NeededIn::Cluster, ..self }
    }

    /// Describes the first invalid argument.
    pub(super) fn mistake(&self) -> Option<String> {
        let is_label = |name: &str| name.len() <= 63 && !name.contains('.') && is_subdomain(name);
        let cause = if let Some(verb) = self.verbs.iter().find(|verb| !VERBS.contains(&verb.as_str())) {
            format!("{verb:?} is not an RBAC verb; use {}", VERBS.join(", "))
        } else if self.verbs.is_empty() {
            "it has no verb".into()
        } else if self.resource.plural.is_empty() || self.resource.plural.contains('/') {
            "the resource needs a plural name without a slash; use Need::subresource".into()
        } else if self.subresource.contains('/') {
            format!("the subresource {:?} must not contain a slash", self.subresource)
        } else if let NeededIn::Namespace(name) = &self.place {
            Some(name).filter(|name| !is_label(name)).map(|name| format!("{name:?} is not a valid namespace"))?
        } else {
            return None;
        };
        Some(format!("invalid need of {}: {cause}", self.resource))
    }

    /// The read that precedes an update with a struct of the program's own, if this need has that verb.
    pub(super) fn read_before_update(&self) -> Option<Need> {
        // Only authorization knows the subresource `finalizers`, so no request updates it.
        let updates = self.verbs.iter().any(|verb| verb == "update") && self.subresource != "finalizers";
        let subresource = subresource_to_read(&self.subresource).into();
        updates.then(|| Need { verbs: vec!["get".into()], subresource, ..self.clone() })
    }

    /// One permission for each verb and namespace. `unstated` has the namespaces of a need that names no place.
    pub(super) fn permissions(&self, unstated: &[String], own_namespace: &str) -> Vec<Permission> {
        let namespaces = match self.namespace(own_namespace) {
            Some(namespace) => vec![namespace.into()],
            None => unstated.to_vec(),
        };
        let in_namespace = |namespace: &String, verb: &String| Permission {
            namespace: namespace.clone(),
            access: Access {
                group: self.resource.group.to_string(),
                resource: self.path(),
                name: self.name.clone(),
                verb: verb.clone(),
            },
        };
        namespaces.iter().flat_map(|name| self.verbs.iter().map(move |verb| in_namespace(name, verb))).collect()
    }

    /// True if this need, as a waiver, includes `permission`.
    pub(super) fn matches(&self, permission: &Permission, own_namespace: &str) -> bool {
        let Permission { namespace, access } = permission;
        self.verbs.contains(&access.verb)
            && self.resource.group == access.group
            && self.path() == access.resource
            && (self.name.is_empty() || self.name == access.name)
            && self.namespace(own_namespace).is_none_or(|stated| stated.is_empty() || stated == namespace)
    }

    /// The stated namespace, which is empty for the whole cluster.
    fn namespace<'a>(&'a self, own_namespace: &'a str) -> Option<&'a str> {
        match &self.place {
            _ if !self.resource.namespaced => Some(""),
            NeededIn::Unstated => None,
            NeededIn::Namespace(namespace) => Some(namespace),
            NeededIn::OwnNamespace => Some(own_namespace),
            NeededIn::Cluster => Some(""),
        }
    }

    fn path(&self) -> String {
        match &*self.subresource {
            "" => self.resource.plural.to_string(),
            subresource => format!("{}/{subresource}", self.resource.plural),
        }
    }
}

/// The objects of one informer.
#[derive(Clone, Debug)]
pub struct KindUse {
    /// What it lists and watches.
    pub resource: Resource,
    /// One empty name means the whole cluster.
    pub namespaces: Vec<String>,
    /// The resource need not be installed.
    pub is_optional: bool,
}

impl KindUse {
    /// The permission to list it, in each of its namespaces.
    pub fn lists(&self) -> Vec<Permission> {
        Need::new(self.resource.clone(), &["list"]).permissions(&self.namespaces, "")
    }
}

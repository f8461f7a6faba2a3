//! [`Permission`]: one verb on one resource in one place, and the server's reviews of it.

use crate::json::{items, text};
use alloc::string::String;
use core::fmt;
use serde_json::{Value, json};

/// One verb on one resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Access {
    /// Empty for the core group.
    pub group: String,
    /// The plural name, with the subresource as in `pods/eviction`.
    pub resource: String,
    /// The name of one object, or empty for all.
    pub name: String,
    /// An RBAC verb.
    pub verb: String,
}

/// An [`Access`] in one namespace, or in the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permission {
    /// Empty for the whole cluster.
    pub namespace: String,
    /// What is permitted there.
    pub access: Access,
}

impl Access {
    /// Every authenticated user may review itself.
    pub(super) fn is_granted_to_all(&self) -> bool {
        matches!(&*self.group, "authorization.k8s.io" | "authentication.k8s.io")
            && self.resource.starts_with("selfsubject")
    }

    /// The resource as kubectl names it, as in `deployments.apps/scale`, and the object's name.
    pub(super) fn target(&self) -> String {
        let (plural, subresource) = self.plural_and_subresource();
        let mut target = String::from(plural);
        for (separator, part) in [(".", &*self.group), ("/", subresource), (" named ", &self.name)] {
            if !part.is_empty() {
                target.extend([separator, part]);
            }
        }
        target
    }

    fn plural_and_subresource(&self) -> (&str, &str) {
        self.resource.split_once('/').unwrap_or((&self.resource, ""))
    }
}

impl Permission {
    /// The body of the SelfSubjectAccessReview that asks for this permission.
    pub fn review(&self) -> Value {
        let Access { group, name, verb, .. } = &self.access;
        let (resource, subresource) = self.access.plural_and_subresource();
        json!({
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SelfSubjectAccessReview",
            "spec": {"resourceAttributes": {
                "namespace": self.namespace, "group": group, "resource": resource, "subresource": subresource,
                "name": name, "verb": verb,
            }},
        })
    }

    /// The other permissions that include this one: those for all objects, for the whole cluster, or both.
    pub(super) fn broader(&self) -> impl Iterator<Item = Permission> + '_ {
        let with = |(namespace, name): (&str, &str)| Permission {
            namespace: namespace.into(),
            access: Access { name: name.into(), ..self.access.clone() },
        };
        let namespace = &*self.namespace;
        let name = &*self.access.name;
        [(namespace, ""), ("", name), ("", "")].into_iter().filter(move |place| *place != (namespace, name)).map(with)
    }
}

impl fmt::Display for Permission {
    /// As in `patch on deployments.apps/scale in the namespace shop`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {} in ", self.access.verb, self.access.target())?;
        match &*self.namespace {
            "" => f.write_str("the whole cluster"),
            namespace => write!(f, "the namespace {namespace}"),
        }
    }
}

/// The response to a SelfSubjectRulesReview: the caller's rules in one namespace.
pub struct RulesReview(pub Value);

impl RulesReview {
    /// The body of the request.
    pub fn request(namespace: &str) -> Value {
        json!({"apiVersion": "authorization.k8s.io/v1", "kind": "SelfSubjectRulesReview", "spec": {"namespace": namespace}})
    }

    /// True if one of the rules allows `access`, by the matching rules of RBAC.
    pub fn allows(&self, access: &Access) -> bool {
        let has = |list: &Value, wanted: &str| items(list).iter().any(|item| item == "*" || item == wanted);
        let (_, subresource) = access.plural_and_subresource();
        let is_of_any_resource = |item: &Value| text(item).strip_prefix("*/") == Some(subresource);
        items(&self.0["status"]["resourceRules"]).iter().any(|rule| {
            let names = items(&rule["resourceNames"]);
            has(&rule["verbs"], &access.verb)
                && has(&rule["apiGroups"], &access.group)
                && (has(&rule["resources"], &access.resource)
                    || (!subresource.is_empty() && items(&rule["resources"]).iter().any(is_of_any_resource)))
                && (names.is_empty() || names.iter().any(|name| *name == *access.name))
        })
    }

    /// False if an authorizer cannot list its rules, as a webhook cannot. It may allow more.
    pub fn is_complete(&self) -> bool {
        self.0["status"]["incomplete"] == false
    }
}

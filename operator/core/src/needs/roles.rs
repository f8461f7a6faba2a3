//! [`roles`]: the least RBAC rules that grant an operator's permissions.

use super::need::VERBS;
use super::{Access, Needs, Permission};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use serde_json::{Value, json};

/// One rule of a Role or ClusterRole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyRule {
    /// Names the resource. Its own verb is one of `verbs`.
    pub(super) access: Access,
    /// In the customary order.
    pub(super) verbs: Vec<String>,
}

/// The rules of each namespace. The empty name has those of the ClusterRole. A permission that another includes is left out.
pub fn roles(needs: &Needs) -> BTreeMap<String, Vec<PolicyRule>> {
    let granted: BTreeSet<&Permission> = needs.permissions().map(|(permission, _)| permission).collect();
    let mut accesses = BTreeMap::<String, Vec<&Access>>::new();
    for permission in &granted {
        if !permission.broader().any(|broader| granted.contains(&broader)) {
            accesses.entry(permission.namespace.clone()).or_default().push(&permission.access);
        }
    }
    accesses.into_iter().map(|(namespace, accesses)| (namespace, PolicyRule::group(&accesses))).collect()
}

impl PolicyRule {
    /// Joins the verbs of each resource. `accesses` is sorted.
    pub(super) fn group(accesses: &[&Access]) -> Vec<PolicyRule> {
        let is_same = |a: &&Access, b: &&Access| (&a.group, &a.resource, &a.name) == (&b.group, &b.resource, &b.name);
        let rule = |accesses: &[&Access]| {
            let mut verbs: Vec<_> = accesses.iter().map(|access| access.verb.clone()).collect();
            verbs.sort_by_key(|verb| VERBS.iter().position(|known| known == verb));
            PolicyRule { access: accesses[0].clone(), verbs }
        };
        accesses.chunk_by(is_same).map(rule).collect()
    }

    /// The rule as an item of `rules`.
    pub fn to_json(&self) -> Value {
        let Access { group, resource, name, .. } = &self.access;
        let mut rule = json!({"apiGroups": [group], "resources": [resource], "verbs": self.verbs});
        if !name.is_empty() {
            rule["resourceNames"] = json!([name]);
        }
        rule
    }
}

impl fmt::Display for PolicyRule {
    /// One line of YAML, for a message.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Access { group, resource, name, .. } = &self.access;
        // A plain `*` would begin an alias.
        let quoted = |name: &str| {
            if name.is_empty() || name.starts_with('*') { Value::from(name).to_string() } else { name.into() }
        };
        let [group, resource] = [group, resource].map(|name| quoted(name));
        write!(f, "{{apiGroups: [{group}], resources: [{resource}], ")?;
        if !name.is_empty() {
            write!(f, "resourceNames: [{}], ", Value::from(&**name))?;
        }
        write!(f, "verbs: [{}]}}", self.verbs.join(", "))
    }
}

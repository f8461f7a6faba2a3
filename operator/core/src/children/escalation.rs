//! Explains a 403 for a child that grants permissions. RBAC lets a client grant only those that it holds.

use crate::json::{items, text};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Resource;
use serde_json::Value;

/// The declarations that allow `child`, if it is a role or a binding.
pub(super) fn escalation_advice(resource: &Resource, child: &Value) -> Option<String> {
    let mut needs = Vec::new();
    if let Some(kind) = child["roleRef"]["kind"].as_str() {
        // Without the name, `bind` would also allow `cluster-admin`.
        needs.push(format!(r#".need(Need::of::<{kind}>(&["bind"]).named({:?}))"#, text(&child["roleRef"]["name"])));
    }
    for rule in items(&child["rules"]) {
        needs.extend(items(&rule["resources"]).iter().map(|name| declaration(text(name), rule)));
    }
    (resource.group == "rbac.authorization.k8s.io" && !needs.is_empty()).then(|| {
        format!(
            "the operator can grant only what it holds; add `{}`, and apply the manifests again",
            needs.join("`, `")
        )
    })
}

fn declaration(resource: &str, rule: &Value) -> String {
    let verbs = &rule["verbs"];
    let kind = |plural: &str| {
        let name = format!("{plural}.{}", text(&rule["apiGroups"][0]));
        name.trim_end_matches('.').parse::<Resource>().map_or(format!("TYPE OF {plural}"), |it| it.kind.into())
    };
    match resource.split_once('/') {
        Some((plural, name)) => format!(".need(Need::of::<{}>(&{verbs}).subresource({name:?}))", kind(plural)),
        None => format!(".needs::<{}>(&{verbs})", kind(resource)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn advice_for_a_binding_allows_only_its_role() {
        let bindings = Resource::namespaced("rbac.authorization.k8s.io", "v1", "rolebindings", "RoleBinding");
        for kind in ["Role", "ClusterRole"] {
            let advice = escalation_advice(&bindings, &json!({"roleRef": {"kind": kind, "name": "view"}})).unwrap();
            assert!(
                advice.contains(&format!(r#"add `.need(Need::of::<{kind}>(&["bind"]).named("view"))`,"#)),
                "{advice}"
            );
        }
    }
}

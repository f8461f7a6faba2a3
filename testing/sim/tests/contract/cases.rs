//! Inputs for these tests and for the comparison with the real server.

use serde_json::{Value, json};

/// One line of `definitions.txt`.
pub(crate) struct DefinitionCase {
    pub(crate) line: &'static str,
    pub(crate) crd: Value,
    code: u16,
    field: &'static str,
}

impl DefinitionCase {
    pub(crate) fn all() -> impl Iterator<Item = DefinitionCase> {
        let lines = include_str!("definitions.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        lines.map(|line| {
            let parts: Vec<&str> = line.splitn(3, " | ").collect();
            let (code, field) = parts[0].split_once(' ').unwrap_or((parts[0], ""));
            let change: Value = serde_json::from_str(parts[2]).expect(line);
            let spec = json!({"type": "object", "properties": {"field": {"type": "string"}}});
            let mut crd = definition("cases.example.com", [version("v1", true, spec)]);
            let version = &mut crd["spec"]["versions"][0];
            match parts[1] {
                "field" => version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]["field"] = change,
                "root" => merge(&mut version["schema"]["openAPIV3Schema"], &change),
                "version" => merge(version, &change),
                _ => merge(&mut crd, &change),
            }
            DefinitionCase { line, crd, code: code.parse().expect(line), field }
        })
    }

    /// True if this is the expected response.
    pub(crate) fn expects(&self, code: u16, body: &Value) -> bool {
        let mut causes = body["details"]["causes"].as_array().into_iter().flatten();
        code == self.code && (code != 422 || causes.any(|it| it["field"].as_str().unwrap().ends_with(self.field)))
    }
}

fn merge(target: &mut Value, patch: &Value) {
    let Some(fields) = patch.as_object() else { return target.clone_from(patch) };
    if !target.is_object() {
        *target = json!({});
    }
    for (name, value) in fields {
        merge(&mut target[name], value);
    }
    target.as_object_mut().unwrap().retain(|_, value| !value.is_null());
}

/// A CRD of the namespaced kind Thing.
pub(crate) fn definition<const N: usize>(group: &str, versions: [Value; N]) -> Value {
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("things.{group}")},
        "spec": {
            "group": group, "scope": "Namespaced", "names": {"plural": "things", "kind": "Thing"},
            "versions": versions.as_slice(),
        },
    })
}

/// A served version with this schema of the spec.
pub(crate) fn version(name: &str, storage: bool, spec: Value) -> Value {
    let status = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let schema = json!({"type": "object", "properties": {"spec": spec, "status": status}});
    json!({"name": name, "served": true, "storage": storage, "schema": {"openAPIV3Schema": schema}})
}

/// A CRD stored as v1beta1 and also served as v1. Both have `size`; `old` and `new` exist in only one of them.
pub(crate) fn two_versions(group: &str) -> Value {
    let spec = |own: &str| {
        let size = json!({"type": "integer"});
        let own_schema = json!({"type": "string", "default": own});
        json!({"type": "object", "properties": {"size": size, own: own_schema}})
    };
    let mut v1 = version("v1", false, spec("new"));
    v1["subresources"] = json!({"status": {}});
    v1["selectableFields"] = json!([{"jsonPath": ".spec.size"}]);
    definition(group, [version("v1beta1", true, spec("old")), v1])
}

//! The fields of the built-in types, read from the generated `builtin.txt`.
//!
//! An unindented line names a struct. Each indented line is a field: protobuf number, JSON name (`-` if its fields are
//! inlined), type (`[]` starts a list, `{}` a map), and markers.

use informer_core::Resource;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{LazyLock, OnceLock};

/// Marks a struct that Go writes even when it is empty.
pub(crate) const ALWAYS: &str = "x-always-present";

/// Marks a field that Go leaves out when it has its zero value.
pub(crate) const OMIT_EMPTY: &str = "x-omit-empty";

/// Marks a scalar that Go writes even when it has its zero value.
pub(crate) const ZERO: &str = "x-keep-zero";

/// Marks a quantity. Its value is how many decimal places the server keeps.
pub(crate) const QUANTITY: &str = "x-quantity-decimals";

/// Marks the values of a map or the items of a list. Its value is what Go decodes a null to.
pub(crate) const NULL_BECOMES: &str = "x-null-becomes";

/// Constant defaults that the API server sets in code, as struct, field and JSON.
const DEFAULTS: &[(&str, &str, &str)] = &[
    ("apps.DeploymentSpec", "replicas", "1"),
    ("apps.DeploymentSpec", "revisionHistoryLimit", "10"),
    ("apps.DeploymentSpec", "progressDeadlineSeconds", "600"),
    ("apps.DeploymentStrategy", "type", r#""RollingUpdate""#),
    ("apps.RollingUpdateDeployment", "maxSurge", r#""25%""#),
    ("apps.RollingUpdateDeployment", "maxUnavailable", r#""25%""#),
    ("core.PodSpec", "restartPolicy", r#""Always""#),
    ("core.PodSpec", "terminationGracePeriodSeconds", "30"),
    ("core.PodSpec", "dnsPolicy", r#""ClusterFirst""#),
    ("core.PodSpec", "securityContext", "{}"),
    ("core.PodSpec", "schedulerName", r#""default-scheduler""#),
    ("core.Container", "terminationMessagePath", r#""/dev/termination-log""#),
    ("core.Container", "terminationMessagePolicy", r#""File""#),
    ("core.Probe", "timeoutSeconds", "1"),
    ("core.Probe", "periodSeconds", "10"),
    ("core.Probe", "successThreshold", "1"),
    ("core.Probe", "failureThreshold", "3"),
    ("core.HTTPGetAction", "path", r#""/""#),
    ("core.HTTPGetAction", "scheme", r#""HTTP""#),
    ("core.ObjectFieldSelector", "apiVersion", r#""v1""#),
    ("core.SecretVolumeSource", "defaultMode", "420"),
    ("core.ConfigMapVolumeSource", "defaultMode", "420"),
    ("core.ServiceSpec", "type", r#""ClusterIP""#),
    ("core.ServiceSpec", "sessionAffinity", r#""None""#),
    ("core.Secret", "type", r#""Opaque""#),
];

/// A built-in Go struct, with its schema once that has been needed.
#[derive(Debug)]
pub(crate) struct Struct {
    pub(crate) name: &'static str,
    atomic: bool,
    pub(crate) fields: Vec<Field>,
    schema: OnceLock<Value>,
}

/// One field of a built-in struct. `number` is its protobuf field number.
#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) number: u64,
    pub(crate) name: &'static str,
    pub(crate) kind: &'static str,
    pub(crate) markers: Vec<&'static str>,
}

static STRUCTS: LazyLock<BTreeMap<&str, Struct>> = LazyLock::new(|| {
    let mut all: Vec<Struct> = Vec::new();
    for line in include_str!("builtin.txt").lines().skip(1) {
        let words: Vec<&str> = line.split(' ').collect();
        if let (["", number, name, kind, markers @ ..], Some(last)) = (words.as_slice(), all.last_mut()) {
            let number = number.parse().expect("a field starts with its number");
            last.fields.push(Field { number, name, kind, markers: markers.to_vec() });
        } else {
            all.push(Struct { name: words[0], atomic: words.len() > 1, fields: Vec::new(), schema: OnceLock::new() });
        }
    }
    all.into_iter().map(|one| (one.name, one)).collect()
});

impl Struct {
    /// Looks up a name such as `core.PodSpec`.
    pub(crate) fn named(name: &str) -> Option<&'static Struct> {
        STRUCTS.get(name)
    }

    pub(crate) fn of(resource: &Resource) -> Option<&'static Struct> {
        Struct::of_kind(&resource.api_version(), &resource.kind)
    }

    pub(crate) fn of_kind(api_version: &str, kind: &str) -> Option<&'static Struct> {
        let (group, version) = api_version.split_once('/').unwrap_or(("core", api_version));
        let package =
            group.trim_end_matches(".k8s.io").trim_end_matches(".authorization").trim_end_matches(".apiserver");
        Struct::named(&if version == "v1" {
            format!("{package}.{kind}")
        } else {
            format!("{package}/{version}.{kind}")
        })
    }

    /// The schema of a whole object of this type.
    pub(crate) fn schema(&self) -> &Value {
        self.schema.get_or_init(|| super::of_object(Some(&expand(self.name))))
    }
}

/// The OpenAPI schema of a type of `builtin.txt`.
pub(super) fn expand(kind: &str) -> Value {
    for (prefix, name, keyword) in [("[]", "array", "items"), ("{}", "object", "additionalProperties")] {
        if let Some(inner) = kind.strip_prefix(prefix) {
            let mut element = expand(inner);
            match inner {
                "string" | "bytes" => element[NULL_BECOMES] = "".into(),
                "quantity" => element[NULL_BECOMES] = "0".into(),
                _ => {}
            }
            return Value::from_iter([("type", name.into()), (keyword, element)]);
        }
    }
    match kind {
        "string" => json!({"type": "string"}),
        "bool" => json!({"type": "boolean"}),
        "int" => json!({"type": "integer"}),
        "bytes" => json!({"type": "string", "format": "byte"}),
        "time" => json!({"type": "string", "format": "date-time"}),
        "microtime" => json!({"type": "string", "format": "micro-time"}),
        "intorstring" => json!({"x-kubernetes-int-or-string": true}),
        "quantity" => json!({"x-kubernetes-preserve-unknown-fields": true, QUANTITY: 9}),
        "json" => json!({"x-kubernetes-preserve-unknown-fields": true}),
        name => {
            let mut schema = json!({"type": "object", "properties": {}});
            add_fields(&STRUCTS[name], &mut schema["properties"]);
            if STRUCTS[name].atomic {
                schema["x-kubernetes-map-type"] = "atomic".into();
            }
            schema
        }
    }
}

/// Adds the schema of each field of a struct to `properties`, including the fields of embedded structs.
fn add_fields(of: &Struct, properties: &mut Value) {
    for field in &of.fields {
        if field.name == "-" {
            add_fields(&STRUCTS[field.kind], properties);
            continue;
        }
        let mut schema = expand(field.kind);
        // The server rounds the values of a `ResourceList` up to thousandths.
        if field.kind == "{}quantity" && of.name.starts_with("core.") {
            schema["additionalProperties"][QUANTITY] = 3.into();
        }
        for marker in &field.markers {
            match marker.split_once('=').unwrap_or((marker, "")) {
                ("always", _) => schema[ALWAYS] = true.into(),
                ("omitempty", _) => schema[OMIT_EMPTY] = true.into(),
                ("zero", _) => schema[ZERO] = true.into(),
                ("atomic", _) => schema["x-kubernetes-map-type"] = "atomic".into(),
                ("set", _) => schema["x-kubernetes-list-type"] = "set".into(),
                ("keys", keys) => {
                    schema["x-kubernetes-list-type"] = "map".into();
                    schema["x-kubernetes-list-map-keys"] = keys.split(',').collect();
                }
                ("patch", strategy) => schema["x-kubernetes-patch-strategy"] = strategy.into(),
                ("by", key) => schema["x-kubernetes-patch-merge-key"] = key.into(),
                (keyword, value) => schema[keyword] = value.into(),
            }
        }
        if let Some((.., json)) = DEFAULTS.iter().find(|(owner, name, _)| (*owner, *name) == (of.name, field.name)) {
            schema["default"] = serde_json::from_str(json).expect("defaults are JSON");
        }
        properties[field.name] = schema;
    }
}

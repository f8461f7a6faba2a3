//! [`ExpectedVersion`]: compares a CRD with what the server publishes about it. Reading the installed CRD would need a grant.
//!
//! Discovery has the scope and the subresources, and `/openapi/v3` the schema. Only what loses or refuses data counts: a missing
//! field, another type, or a missing enum value. A later release may have removed those on purpose, so a schema names its release.

use super::KindUse;
use crate::json::{items, members, text};
use crate::pruning::Place;
use crate::{openapi, releases};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::__private::number::canonical;
use serde_json::Value;

/// Precedes the operator's name and version in a schema's description. The server does not publish a CRD's annotations.
pub const RELEASE_PREFIX: &str = "Defined by the operator ";

/// Names the release in each schema of `definition`. It is a stored format; see `docs/stored-formats.md`.
pub fn mark_release(definition: &mut Value, operator: &str, version: &str) {
    let versions = definition.pointer_mut("/spec/versions").and_then(Value::as_array_mut);
    let schemas = versions.into_iter().flatten().filter_map(|it| it.pointer_mut("/schema/openAPIV3Schema"));
    for schema in schemas.filter(|schema| schema.is_object()) {
        let own = Vec::from_iter(text(&schema["description"]).lines().filter(|it| !it.starts_with(RELEASE_PREFIX)));
        schema["description"] = format!("{}\n{RELEASE_PREFIX}{operator} {version}", own.join("\n")).trim().into();
    }
}

/// The operator and the version that a schema names.
fn release(schema: &Value) -> Option<(&str, &str)> {
    text(&schema["description"]).lines().last()?.strip_prefix(RELEASE_PREFIX)?.split_once(' ')
}

/// How an installed CRD differs from the expected one.
#[derive(Debug, PartialEq, Eq)]
pub struct Differences {
    /// What it lacks.
    pub lacking: Vec<String>,
    /// Its version, if it is from a later release of the same operator.
    pub later_release: Option<String>,
}

/// One API version of a CRD that an operator was written for.
pub struct ExpectedVersion<'a> {
    spec: &'a Value,
    version: &'a Value,
    /// The operator can run while it is not installed.
    pub is_optional: bool,
}

/// What discovery says about an [`ExpectedVersion`].
#[derive(Debug, PartialEq, Eq)]
pub enum Served {
    /// The CRD is not installed, or does not serve this version.
    No,
    /// With the differences in its scope, kind and subresources.
    Yes(Vec<String>),
}

impl<'a> ExpectedVersion<'a> {
    /// The versions of `definition` that are watched, or else its storage version.
    pub(super) fn used(definition: &'a Value, watched: &[KindUse]) -> Vec<Self> {
        let spec = &definition["spec"];
        let is_of_kind =
            |kind: &&KindUse| spec["group"] == *kind.resource.group && spec["names"]["plural"] == *kind.resource.plural;
        let watched: Vec<_> = watched.iter().filter(is_of_kind).collect();
        let is_optional = !watched.is_empty() && watched.iter().all(|kind| kind.is_optional);
        let is_used = |version: &&Value| match watched.is_empty() {
            true => version["storage"] == true && version["served"] == true,
            false => watched.iter().any(|kind| version["name"] == *kind.resource.version),
        };
        let versions = items(&spec["versions"]).iter().filter(is_used);
        versions.map(|version| ExpectedVersion { spec, version, is_optional }).collect()
    }

    /// The name of the CRD.
    pub fn name(&self) -> String {
        format!("{}.{}", text(&self.spec["names"]["plural"]), text(&self.spec["group"]))
    }

    /// The group and version, as in `example.com/v1`.
    pub fn api_version(&self) -> String {
        format!("{}/{}", text(&self.spec["group"]), text(&self.version["name"]))
    }

    /// Compares it with the APIResourceList of its API version, which is null if there is none.
    pub fn compare_discovery(&self, list: &Value) -> Served {
        let plural = text(&self.spec["names"]["plural"]);
        let find = |name: &str| items(&list["resources"]).iter().find(|resource| resource["name"] == name);
        let Some(served) = find(plural) else { return Served::No };
        let mut differences = Vec::new();
        if served["namespaced"] != (self.spec["scope"] == "Namespaced") {
            differences.push(format!("the scope {}", text(&self.spec["scope"])));
        }
        if served["kind"] != self.spec["names"]["kind"] {
            differences.push(format!("the kind {}", text(&self.spec["names"]["kind"])));
        }
        for name in ["status", "scale"] {
            if self.version["subresources"][name].is_object() && find(&format!("{plural}/{name}")).is_none() {
                differences.push(format!("the {name} subresource"));
            }
        }
        Served::Yes(differences)
    }

    /// Lists what the schema in the OpenAPI `document` of its API version lacks. `None` if the document does not have the kind.
    pub fn compare_schema(&self, document: &[u8]) -> Option<Differences> {
        let kind = text(&self.spec["names"]["kind"]);
        let installed =
            openapi::schema_of(document, text(&self.spec["group"]), Some(text(&self.version["name"])), kind)?;
        let mut lacking = Vec::new();
        let expected = &self.version["schema"]["openAPIV3Schema"];
        compare(expected, Place::root(&installed), "", &mut lacking);
        lacking.sort();
        let later = release(&installed).filter(|(operator, version)| {
            release(expected).is_some_and(|(name, own)| name == *operator && releases::is_lower_release(own, version))
        });
        Some(Differences { lacking, later_release: later.map(|(_, version)| version.into()) })
    }
}

/// Adds what `installed` lacks at `path` and below. The parser has limited its depth.
fn compare(expected: &Value, place: Place<'_>, path: &str, lacking: &mut Vec<String>) {
    let installed = place.schema;
    let wanted = text(&expected["type"]);
    let actual = text(&installed["type"]);
    let accepts_type = match (wanted, actual) {
        (_, "") | ("integer", "number") => true,
        ("", _) => expected["x-kubernetes-int-or-string"] != true,
        _ => wanted == actual,
    };
    if !accepts_type {
        let wanted = if wanted.is_empty() { "int-or-string" } else { wanted };
        return lacking.push(format!("the type {wanted} of {path} (it has {actual})"));
    }
    if let Some(allowed) = installed["enum"].as_array().filter(|allowed| !allowed.is_empty()) {
        let is_same = |a: &Value, b: &Value| match (a, b) {
            (Value::Number(_), _) => a.as_f64() == b.as_f64(),
            (Value::String(_), _) => a == b,
            _ => canonical(a.clone()) == canonical(b.clone()),
        };
        let is_refused = |value: &&Value| !value.is_null() && !allowed.iter().any(|other| is_same(value, other));
        let refused = items(&expected["enum"]).iter().filter(is_refused);
        lacking.extend(refused.map(|value| format!("the value {value} of {path}")));
        if items(&expected["enum"]).is_empty() {
            lacking.push(format!("the values of {path} beyond its enum"));
        }
    }
    if expected["items"].is_object() && installed["items"].is_object() {
        compare(&expected["items"], place.items(), &format!("{path}[*]"), lacking);
    }
    compare_members(expected, place, path, lacking);
}

fn compare_members(expected: &Value, place: Place<'_>, path: &str, lacking: &mut Vec<String>) {
    let installed = place.schema;
    let mut compare_member = |name: &str, schema: &Value| {
        let path = if path.is_empty() { name.into() } else { format!("{path}.{name}") };
        let counterpart = place.member(name).place();
        // With `additionalProperties: false`, the server refuses the member instead of pruning it.
        match counterpart.filter(|counterpart| *counterpart.schema != false) {
            Some(counterpart) => compare(schema, counterpart, &path, lacking),
            None => lacking.push(format!("the field {path}")),
        }
    };
    for (name, schema) in members(&expected["properties"]) {
        compare_member(name, schema);
    }

    let entries = &expected["additionalProperties"];
    let is_open = expected["x-kubernetes-preserve-unknown-fields"] == true || *entries == true;
    // An installed object with properties may be that of a newer release, which has given a free-form field a schema.
    let is_emptied = installed["type"] == "object" && members(&installed["properties"]).next().is_none();
    if entries.is_object() || is_open && is_emptied && installed["additionalProperties"].is_null() {
        compare_member("*", entries);
    }
}

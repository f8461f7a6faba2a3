//! Validates a CRD. Its schemas are checked by [`structural`].
//!
//! Errors use the paths of kube-apiserver, which reports a part that all versions share once, under `spec`.

use crate::names::{NameRule, identifier_problems};
use crate::schema::{items, structural, text};
use crate::status::Cause;
use serde_json::Value;
use std::collections::BTreeSet;

const APPROVAL: &str = "api-approved.kubernetes.io";
const MAX_SELECTABLE_FIELDS: usize = 8;

/// Checks everything but the syntax and cost of CEL rules, and the address of a conversion webhook.
pub(crate) fn all(crd: &Value, old: Option<&Value>) -> Vec<Cause> {
    let spec = &crd["spec"];
    let mut causes = identity(text(&crd["metadata"]["name"]), spec);
    other_names(&spec["names"], &mut causes);
    versions(items(&spec["versions"]), &mut causes);
    conversion(&spec["conversion"], &mut causes);
    approval(crd, &mut causes);
    if spec["preserveUnknownFields"] == true {
        let why = "cannot set to true, set x-kubernetes-preserve-unknown-fields to true in spec.versions[*].schema \
                   instead";
        causes.push(Cause::invalid("spec.preserveUnknownFields", true, why));
    }
    for (at, stored) in items(&crd["status"]["storedVersions"]).iter().enumerate() {
        if items(&spec["versions"]).iter().all(|version| version["name"] != *stored) {
            let why = "missing from spec.versions; a former storage version must stay until it is removed from \
                       status.storedVersions";
            causes.push(Cause::invalid(format!("status.storedVersions[{at}]"), stored, why));
        }
    }
    for path in ["/spec/scope", "/spec/names/kind", "/spec/group", "/spec/names/plural"] {
        let new = crd.pointer(path).unwrap_or(&Value::Null);
        if old.and_then(|old| old.pointer(path)).is_some_and(|old| old != new) {
            causes.push(Cause::invalid(path[1..].replace('/', "."), new, "field is immutable"));
        }
    }
    causes
}

/// Checks the names that become part of paths and objects, and that there is one storage version.
pub(crate) fn identity(name: &str, spec: &Value) -> Vec<Cause> {
    let mut causes = Vec::new();
    let [group, plural, kind] = [&spec["group"], &spec["names"]["plural"], &spec["names"]["kind"]].map(text);
    if name != format!("{plural}.{group}") {
        let why = r#"must be spec.names.plural+"."+spec.group"#;
        causes.push(Cause::invalid("metadata.name", format_args!("{name:?}"), why));
    }
    for (value, field) in [(group, "spec.group"), (plural, "spec.names.plural"), (kind, "spec.names.kind")] {
        causes.extend(value.is_empty().then(|| Cause::missing(field)));
    }
    let mut why = NameRule::Subdomain.problems(group);
    if why.is_empty() && !group.contains('.') {
        why.push("should be a domain with at least one dot".to_owned());
    }
    if !group.is_empty() && !why.is_empty() {
        causes.push(Cause::invalid("spec.group", &spec["group"], why.join(",")));
    }
    match text(&spec["scope"]) {
        "Namespaced" | "Cluster" => {}
        "" => causes.push(Cause::missing("spec.scope")),
        _ => causes.push(Cause::unsupported("spec.scope", &spec["scope"], r#""Cluster", "Namespaced""#)),
    }
    for field in ["plural", "kind"] {
        declared_name(&spec["names"], field, &mut causes);
    }
    let versions = items(&spec["versions"]);
    let names: Vec<&str> = versions.iter().map(|version| text(&version["name"])).collect();
    for (at, name) in names.iter().enumerate() {
        identifier(format!("spec.versions[{at}].name"), name, &mut causes);
    }
    let mut refuse = |why| causes.push(Cause::invalid("spec.versions", format_args!("{names:?}"), why));
    if names.iter().collect::<BTreeSet<_>>().len() < names.len() {
        refuse("must contain unique version names");
    }
    if versions.iter().filter(|version| version["storage"] == true).count() != 1 {
        refuse("must have exactly one version marked as storage version");
    }
    causes
}

fn identifier(path: String, value: &str, causes: &mut Vec<Cause>) {
    let why = identifier_problems(value);
    if !why.is_empty() {
        causes.push(Cause::invalid(path, format_args!("{value:?}"), why.join(",")));
    }
}

/// Checks one of `spec.names`, if it is set.
fn declared_name(names: &Value, field: &str, causes: &mut Vec<Cause>) {
    let value = text(&names[field]);
    let is_kind = matches!(field, "kind" | "listKind");
    let why = identifier_problems(&if is_kind { value.to_lowercase() } else { value.to_owned() });
    if !value.is_empty() && !why.is_empty() {
        let but = if is_kind { "may have mixed case, but should otherwise match: " } else { "" };
        causes.push(Cause::invalid(format!("spec.names.{field}"), &names[field], format!("{but}{}", why.join(","))));
    }
}

fn other_names(names: &Value, causes: &mut Vec<Cause>) {
    for field in ["singular", "listKind"] {
        declared_name(names, field, causes);
    }
    if names["kind"].is_string() && names["kind"] == names["listKind"] {
        causes.push(Cause::invalid("spec.names.listKind", &names["kind"], "kind and listKind may not be the same"));
    }
    for field in ["shortNames", "categories"] {
        for (at, name) in items(&names[field]).iter().enumerate() {
            identifier(format!("spec.names.{field}[{at}]"), text(name), causes);
        }
    }
}

/// Validates the versions of a CRD. A part that all versions share is reported once, under its shared name.
fn versions(all: &[Value], causes: &mut Vec<Cause>) {
    let has_status = |version: &Value| version["subresources"]["status"].is_object();
    for (at, version) in all.iter().enumerate() {
        // Where to report a part, or `None` if it was reported for the first version.
        let path = |field: &str, shared_name: &str| match all.iter().all(|other| other[field] == version[field]) {
            true => (at == 0).then(|| format!("spec.{shared_name}")),
            false => Some(format!("spec.versions[{at}].{field}")),
        };
        let schema = &version["schema"]["openAPIV3Schema"];
        if schema.is_null() {
            causes.push(Cause::missing(format!("spec.versions[{at}].schema.openAPIV3Schema")));
        } else if let Some(path) = path("schema", "validation") {
            let status = if path == "spec.validation" { all.iter().any(has_status) } else { has_status(version) };
            causes.extend(structural::validate(schema, &format!("{path}.openAPIV3Schema"), status));
        }
        if let Some(path) = path("subresources", "subresources") {
            scale(&version["subresources"]["scale"], &path, causes);
        }
        if let Some(path) = path("additionalPrinterColumns", "additionalPrinterColumns") {
            for (at, value) in items(&version["additionalPrinterColumns"]).iter().enumerate() {
                column(value, &format!("{path}[{at}]"), causes);
            }
        }
        if let Some(path) = path("selectableFields", "selectableFields") {
            selectable_fields(items(&version["selectableFields"]), schema, &path, causes);
        }
        if version["deprecationWarning"].is_string() && version["deprecated"] != true {
            let path = format!("spec.versions[{at}].deprecationWarning");
            let why = "can only be set for deprecated versions";
            causes.push(Cause::invalid(path, &version["deprecationWarning"], why));
        }
    }
}

fn scale(scale: &Value, path: &str, causes: &mut Vec<Cause>) {
    if scale.is_null() {
        return;
    }
    for (field, parents, required) in [
        ("specReplicasPath", &[".spec"][..], true),
        ("statusReplicasPath", &[".status"], true),
        ("labelSelectorPath", &[".spec", ".status"], false),
    ] {
        let value = text(&scale[field]);
        let path = format!("{path}.scale.{field}");
        if value.is_empty() {
            causes.extend(required.then(|| Cause::missing(path)));
        } else if !parents.iter().any(|parent| value.starts_with(&format!("{parent}."))) {
            let why = format!("should be a json path under {}", parents.join(" or "));
            causes.push(Cause::invalid(path, &scale[field], why));
        }
    }
}

fn column(column: &Value, path: &str, causes: &mut Vec<Cause>) {
    for (field, reported) in [("name", "name"), ("type", "type"), ("jsonPath", "JSONPath")] {
        causes.extend(text(&column[field]).is_empty().then(|| Cause::missing(format!("{path}.{reported}"))));
    }
    for (field, allowed) in [
        ("type", "boolean,date,integer,number,string"),
        ("format", "byte,date,date-time,double,float,int32,int64,password"),
    ] {
        let value = text(&column[field]);
        if !value.is_empty() && allowed.split(',').all(|it| it != value) {
            causes.push(Cause::invalid(format!("{path}.{field}"), &column[field], format!("must be one of {allowed}")));
        }
    }
    if text(&column["jsonPath"]).starts_with(|first| first != '.') {
        let why = "must be a simple json path starting with .";
        causes.push(Cause::invalid(format!("{path}.JSONPath"), &column["jsonPath"], why));
    }
}

/// Validates the `selectableFields` of one version against its schema.
fn selectable_fields(fields: &[Value], schema: &Value, path: &str, causes: &mut Vec<Cause>) {
    let mut seen = BTreeSet::new();
    for (at, field) in fields.iter().enumerate() {
        let value = text(&field["jsonPath"]);
        let path = format!("{path}[{at}].jsonPath");
        let steps = value.split('.').skip(1);
        let found = steps.fold(schema, |at, name| at["properties"].get(name).unwrap_or(&at["additionalProperties"]));
        let why = if value.is_empty() {
            causes.push(Cause::missing(path));
            continue;
        } else if !value.starts_with('.') || !found.is_object() {
            "is an invalid path: does not refer to a valid field"
        } else if value.starts_with(".metadata.") {
            "must not point to fields in metadata"
        } else if !matches!(text(&found["type"]), "string" | "boolean" | "integer") {
            "must point to a field of type string, boolean or integer"
        } else {
            causes.extend((!seen.insert(value)).then(|| Cause::duplicate(path, &field["jsonPath"])));
            continue;
        };
        causes.push(Cause::invalid(path, &field["jsonPath"], why));
    }
    if seen.len() > MAX_SELECTABLE_FIELDS {
        causes.push(Cause::too_many(path, seen.len(), MAX_SELECTABLE_FIELDS as u64));
    }
}

/// Validates `spec.conversion`.
fn conversion(conversion: &Value, causes: &mut Vec<Cause>) {
    const CLIENT: &str = "spec.conversion.webhookClientConfig";
    const REVIEWS: &str = "spec.conversion.conversionReviewVersions";
    let strategy = &conversion["strategy"];
    let client = &conversion["webhook"]["clientConfig"];
    let reviews = &conversion["webhook"]["conversionReviewVersions"];
    match text(strategy) {
        "Webhook" => {
            if client["url"].is_null() == client["service"].is_null() {
                causes.push(Cause::required(CLIENT, "exactly one of url or service is required"));
            }
            if items(reviews).is_empty() {
                causes.push(Cause::missing(REVIEWS));
            } else if !items(reviews).iter().any(|version| version == "v1" || version == "v1beta1") {
                causes.push(Cause::invalid(REVIEWS, reviews, "must include at least one of v1, v1beta1"));
            }
            return;
        }
        "None" => {}
        "" => causes.extend(conversion.is_object().then(|| Cause::missing("spec.conversion.strategy"))),
        _ => causes.push(Cause::unsupported("spec.conversion.strategy", strategy, r#""None", "Webhook""#)),
    }
    for (path, is_set) in [(CLIENT, !client.is_null()), (REVIEWS, !items(reviews).is_empty())] {
        causes.extend(is_set.then(|| Cause::forbidden(path, "should not be set when strategy is not set to Webhook")));
    }
}

/// The groups of the Kubernetes project need an annotation.
fn approval(crd: &Value, causes: &mut Vec<Cause>) {
    let group = format!(".{}", text(&crd["spec"]["group"]));
    let value = &crd["metadata"]["annotations"][APPROVAL];
    let is_url = text(value).split_once("://").is_some_and(|(scheme, rest)| !scheme.is_empty() && !rest.is_empty());
    let protected = group.ends_with(".k8s.io") || group.ends_with(".kubernetes.io");
    if protected && !is_url && !text(value).starts_with("unapproved") {
        let path = format!("metadata.annotations[{APPROVAL}]");
        let why = r#"protected groups must have this annotation, with a URL or a reason starting with "unapproved""#;
        causes.push(if text(value).is_empty() { Cause::required(path, why) } else { Cause::invalid(path, value, why) });
    }
}

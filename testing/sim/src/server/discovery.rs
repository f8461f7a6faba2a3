//! Discovery (`/version`, `/api`, `/apis`) and the OpenAPI documents that kubectl reads.

use super::{Reply, Server, patch};
use crate::table::Table;
use serde_json::{Value, json};
use std::cmp::Reverse;

/// An OpenAPI v2 document without types, as protobuf. kubectl insists on one before it applies a `List`.
const OPENAPI_V2: &str = "\x0a\x032.0";

impl Server {
    /// The document at `path`, if it is a discovery path of something that is served.
    pub(super) fn discover(&self, path: &str) -> Option<Reply> {
        let document = match *path.trim_matches('/').split('/').collect::<Vec<_>>() {
            ["version"] => json!({
                "major": "1", "minor": "36", "emulationMajor": "1", "emulationMinor": "36",
                "minCompatibilityMajor": "1", "minCompatibilityMinor": "35", "gitVersion": "v1.36.1", "gitCommit": "",
                "gitTreeState": "", "buildDate": "1970-01-01T00:00:00Z", "goVersion": "", "compiler": "", "platform": "",
            }),
            ["api"] => json!({"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []}),
            ["apis"] => {
                let names = distinct(self.served().map(|table| &*table.resource.group).filter(|name| !name.is_empty()));
                let groups: Value = names.into_iter().filter_map(|name| self.group(name)).collect();
                json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": groups})
            }
            ["apis", group] => {
                let mut group = self.group(group)?;
                group["kind"] = "APIGroup".into();
                group["apiVersion"] = "v1".into();
                group
            }
            ["api", "v1"] => resource_list("v1", &self.served_in("v1").unwrap_or_default()),
            ["apis", group, version] => {
                let name = format!("{group}/{version}");
                resource_list(&name, &self.served_in(&name)?)
            }
            ["openapi", "v2"] => return Some(Reply::Text { status: 200, text: OPENAPI_V2 }),
            ["openapi", "v3"] => {
                let link = |path: String| (path.clone(), json!({"serverRelativeURL": format!("/openapi/v3/{path}")}));
                json!({"paths": self.served().map(prefix).map(link).collect::<Value>()})
            }
            ["openapi", "v3", "api", version] => openapi(&self.served_in(version)?),
            ["openapi", "v3", "apis", group, version] => openapi(&self.served_in(&format!("{group}/{version}"))?),
            _ => return None,
        };
        Some(Reply::Json { status: 200, text: document.to_string() })
    }

    fn served_in(&self, api_version: &str) -> Option<Vec<&Table>> {
        let tables: Vec<&Table> = self.served().filter(|table| table.shape.api_version == api_version).collect();
        (!tables.is_empty()).then_some(tables)
    }

    fn group(&self, name: &str) -> Option<Value> {
        let version =
            |table: &Table| json!({"groupVersion": table.shape.api_version, "version": table.resource.version});
        let mut tables: Vec<&Table> = self.served().filter(|table| table.resource.group == name).collect();
        tables.sort_by_key(|table| (table.shape.needs_webhook, preference(&table.resource.version)));
        let versions = distinct(tables.into_iter().map(version));
        Some(json!({"name": name, "versions": versions, "preferredVersion": versions.first()?}))
    }
}

/// Sorts versions as Kubernetes prefers them: v2, v1, v1beta2, v1beta1, v1alpha1, then other names alphabetically.
fn preference(version: &str) -> impl Ord + use<> {
    let rank = version.strip_prefix('v').and_then(|rest| {
        let mut stages = ["alpha", "beta"].into_iter().enumerate();
        let (stage, (major, minor)) =
            stages.find_map(|(stage, name)| Some((stage, rest.split_once(name)?))).unwrap_or((2, (rest, "0")));
        Some((stage, major.parse::<u64>().ok()?, minor.parse::<u64>().ok()?))
    });
    (Reverse(rank), version.to_owned())
}

/// Builds the `APIResourceList` of one group and version.
fn resource_list(api_version: &str, tables: &[&Table]) -> Value {
    let mut resources = Vec::new();
    for table in tables {
        let resource = &table.resource;
        let names = &table.shape.names;
        let entry = |name: &str, singular: &str, verbs: &str| {
            let verbs: Value = verbs.split(' ').collect();
            let namespaced = resource.namespaced;
            let kind = &resource.kind;
            json!({"name": name, "singularName": singular, "namespaced": namespaced, "kind": kind, "verbs": verbs})
        };
        let singular = names.singular.clone().unwrap_or_else(|| resource.kind.to_lowercase());
        let mut main = entry(&resource.plural, &singular, "delete deletecollection get list patch create update watch");
        for (field, list) in [("shortNames", &names.short_names), ("categories", &names.categories)] {
            if let Some(list) = list.as_ref().filter(|list| !list.is_empty()) {
                main[field] = json!(list);
            }
        }
        resources.push(main);
        for name in table.subresources() {
            let (verbs, other_type) = match name {
                "binding" => ("create", Some(("", "Binding"))),
                "eviction" => ("create", Some(("policy", "Eviction"))),
                "scale" => ("get patch update", Some(("autoscaling", "Scale"))),
                _ => ("get patch update", None),
            };
            let mut entry = entry(&format!("{}/{name}", resource.plural), "", verbs);
            if let Some((group, kind)) = other_type {
                entry["kind"] = kind.into();
                if !group.is_empty() {
                    entry["group"] = group.into();
                    entry["version"] = "v1".into();
                }
            }
            resources.push(entry);
        }
    }
    json!({"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": api_version, "resources": resources})
}

/// Each kind's schema and PATCH operation, from which kubectl learns merge keys and that the server validates fields.
fn openapi(tables: &[&Table]) -> Value {
    let mut document = json!({"openapi": "3.0.0", "info": {"title": "Kubernetes", "version": "unversioned"}});
    for table in tables {
        let resource = &table.resource;
        let kind = json!({"group": resource.group, "version": resource.version, "kind": resource.kind});
        let mut schema = table.shape.schema().0.clone();
        schema["x-kubernetes-group-version-kind"] = json!([kind]);
        document["components"]["schemas"][&*resource.kind] = schema;
        // kubectl cannot compute a strategic patch without a complete schema.
        let types = patch::media_types(table.shape.builtin_name().is_empty());
        let content: Value = types.iter().map(|&name| (name, json!({}))).collect();
        let parameters = ["dryRun", "fieldManager", "fieldValidation"]
            .map(|name| json!({"name": name, "in": "query", "schema": {"type": "string"}}));
        let scope = if resource.namespaced { "/namespaces/{namespace}" } else { "" };
        document["paths"][format!("/{}{scope}/{}/{{name}}", prefix(table), resource.plural)]["patch"] = json!({
            "x-kubernetes-group-version-kind": kind, "parameters": parameters, "requestBody": {"content": content},
            "responses": {"200": {"description": "OK"}},
        });
    }
    document
}

fn prefix(table: &Table) -> String {
    format!("{}/{}", if table.resource.group.is_empty() { "api" } else { "apis" }, table.shape.api_version)
}

fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut out = Vec::new();
    for item in items {
        if !out.contains(&item) {
            out.push(item);
        }
    }
    out
}

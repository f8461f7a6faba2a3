//! The JSON of discovery responses. Go encodes an empty list as `null` or omits it, so lists are optional.

use super::ApiResource;
use informer_core::Resource;
use serde::Deserialize;
use std::collections::HashMap;

/// The response of `/api` or `/apis`.
#[derive(Deserialize)]
pub(super) struct Root {
    /// Aggregated discovery.
    pub(super) items: Option<Vec<AggregatedGroup>>,
    /// Legacy `/api`.
    pub(super) versions: Option<Vec<String>>,
    /// Legacy `/apis`.
    pub(super) groups: Option<Vec<LegacyGroup>>,
}

#[derive(Deserialize)]
pub(super) struct AggregatedGroup {
    #[serde(default)]
    pub(super) metadata: GroupName,
    pub(super) versions: Option<Vec<AggregatedVersion>>,
}

#[derive(Deserialize, Default)]
pub(super) struct GroupName {
    #[serde(default)]
    pub(super) name: String,
}

#[derive(Deserialize)]
pub(super) struct AggregatedVersion {
    pub(super) version: String,
    pub(super) resources: Option<Vec<Entry>>,
    pub(super) freshness: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LegacyGroup {
    pub(super) name: String,
    pub(super) versions: Option<Vec<LegacyVersion>>,
    pub(super) preferred_version: Option<LegacyVersion>,
}

#[derive(Deserialize, PartialEq)]
pub(super) struct LegacyVersion {
    pub(super) version: String,
}

/// The legacy response for one version of a group.
#[derive(Deserialize)]
pub(super) struct ResourceList {
    pub(super) resources: Option<Vec<Entry>>,
}

/// A resource in either format. Aggregated discovery has `responseKind` and `scope` in place of `kind` and `namespaced`.
#[derive(Deserialize, Default)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Entry {
    #[serde(alias = "resource")]
    name: String,
    #[serde(alias = "singularResource")]
    singular_name: String,
    kind: String,
    response_kind: Option<ResponseKind>,
    namespaced: bool,
    scope: String,
    short_names: Option<Vec<String>>,
    verbs: Option<Vec<String>>,
    categories: Option<Vec<String>>,
    /// Legacy discovery has an entry such as `pods/log` for each instead.
    subresources: Option<Vec<Subresource>>,
}

#[derive(Deserialize)]
struct Subresource {
    subresource: String,
}

#[derive(Deserialize)]
struct ResponseKind {
    #[serde(default)]
    kind: String,
}

/// Converts the entries of one version of a group.
pub(super) fn resources(group: &str, version: &str, entries: Vec<Entry>) -> Vec<ApiResource> {
    let mut legacy_subresources = HashMap::<String, Vec<String>>::new();
    for (plural, subresource) in entries.iter().filter_map(|entry| entry.name.split_once('/')) {
        legacy_subresources.entry(plural.into()).or_default().push(subresource.into());
    }
    let mut resources: Vec<_> = entries.into_iter().filter_map(|entry| entry.into_resource(group, version)).collect();
    for found in &mut resources {
        found.subresources.extend(legacy_subresources.remove(&*found.resource.plural).unwrap_or_default());
    }
    resources
}

impl Entry {
    /// Converts a discovery entry. `None` for a subresource such as `pods/log`, and for an entry that only holds
    /// subresources and so has no kind.
    fn into_resource(self, group: &str, version: &str) -> Option<ApiResource> {
        let kind = self.response_kind.map_or(self.kind, |response| response.kind);
        (is_name(&self.name) && !kind.is_empty()).then(|| ApiResource {
            resource: Resource::dynamic(
                group,
                version,
                &self.name,
                &kind,
                self.namespaced || self.scope == "Namespaced",
            ),
            singular: self.singular_name,
            short_names: self.short_names.unwrap_or_default(),
            verbs: self.verbs.unwrap_or_default(),
            subresources: self.subresources.into_iter().flatten().map(|entry| entry.subresource).collect(),
            categories: self.categories.unwrap_or_default(),
        })
    }
}

/// Whether a group, version or plural from the server is safe as one segment of a request path.
pub(super) fn is_name(text: &str) -> bool {
    text.len() <= 253
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

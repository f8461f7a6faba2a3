//! [`Shape`]: the type information of one resource.

use crate::common::Builtin;
use crate::schema::builtin::Struct;
use crate::schema::{self, Schema};
use crate::text::{open_member, push_string};
use informer_core::Resource;
use serde::Deserialize;
use serde_json::Value;
use std::sync::LazyLock;

/// How objects of one resource look on the wire.
#[derive(Clone, Debug)]
pub(crate) struct Shape {
    pub(crate) kind: String,
    pub(crate) api_version: String,
    pub(crate) custom: bool,
    /// Whether the server counts generations.
    pub(crate) generations: bool,
    /// Paths of the selectable fields, other than name and namespace.
    pub(crate) fields: Vec<String>,
    pub(crate) names: OtherNames,
    pub(crate) scale: Option<ScalePaths>,
    /// The schema from the CRD, with type and metadata added.
    pub(crate) declared: Option<Value>,
    pub(crate) has_cel_rules: bool,
    /// This version of a custom resource would have to be converted by a webhook, so requests for it fail.
    pub(crate) needs_webhook: bool,
    known: Option<&'static Builtin>,
    builtin: Option<&'static Struct>,
}

/// The names that discovery lists besides plural and kind.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct OtherNames {
    pub(crate) singular: Option<String>,
    pub(crate) short_names: Option<Vec<String>>,
    pub(crate) categories: Option<Vec<String>>,
}

/// Where the scale subresource finds its values, as in `.spec.replicas`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ScalePaths {
    pub(crate) spec_replicas_path: String,
    pub(crate) status_replicas_path: String,
    pub(crate) label_selector_path: String,
}

impl Shape {
    pub(crate) fn new(resource: &Resource, custom: bool) -> Self {
        let builtin = Struct::of(resource).filter(|_| !custom);
        let known = Builtin::of(resource).filter(|_| !custom);
        let name = builtin.map_or("", |of| of.name);
        let scales = matches!(name, "apps.Deployment" | "apps.ReplicaSet" | "apps.StatefulSet");
        Shape {
            kind: resource.kind.to_string(),
            api_version: resource.api_version(),
            custom,
            generations: custom || known.map_or(!resource.group.is_empty(), |it| it.has("generation")),
            fields: crate::kinds::selectable_fields(name),
            names: OtherNames {
                singular: None,
                short_names: known.map(|it| it.values("short=")),
                categories: known.map(|it| it.values("category=")),
            },
            scale: scales.then(|| ScalePaths {
                spec_replicas_path: ".spec.replicas".into(),
                status_replicas_path: ".status.replicas".into(),
                label_selector_path: ".spec.selector".into(),
            }),
            declared: None,
            has_cel_rules: false,
            needs_webhook: false,
            known,
            builtin,
        }
    }

    /// The type's name in `schema/builtin.txt`, as in `apps.Deployment`; empty for other types.
    pub(crate) fn builtin_name(&self) -> &'static str {
        self.builtin.map_or("", |of| of.name)
    }

    /// True for a built-in resource with this trait in [`common`](crate::common).
    pub(crate) fn has_trait(&self, name: &str) -> bool {
        self.known.is_some_and(|it| it.has(name))
    }

    pub(crate) fn schema(&self) -> Schema<'_> {
        static ANY: LazyLock<Value> = LazyLock::new(|| schema::of_object(None));
        Schema(self.declared.as_ref().or(self.builtin.map(Struct::schema)).unwrap_or(&ANY))
    }

    /// True if field selectors may name this path.
    pub(crate) fn has_field(&self, path: &str) -> bool {
        matches!(path, "metadata.name" | "metadata.namespace") || self.fields.iter().any(|have| have == path)
    }

    /// `"kind":…,"apiVersion":…`: custom resources are sorted by name, built-in ones are not.
    pub(crate) fn type_meta(&self) -> String {
        let kind = ("kind", &self.kind);
        let api_version = ("apiVersion", &self.api_version);
        let order = if self.custom { [api_version, kind] } else { [kind, api_version] };
        let mut out = String::from("{");
        for (name, value) in order {
            open_member(&mut out, name);
            push_string(&mut out, value);
        }
        out.split_off(1)
    }
}

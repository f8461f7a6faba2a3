//! [`Shape`]: the type information of one resource.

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
    /// Whether the server counts generations: custom resources, and built-in ones that have a spec, except Leases. Of
    /// the core group only Pods and ReplicationControllers do.
    pub(crate) generations: bool,
    /// Paths of the fields, beside name and namespace, that field selectors may name.
    pub(crate) fields: Vec<String>,
    pub(crate) names: OtherNames,
    pub(crate) scale: Option<ScalePaths>,
    /// The schema from the CRD, with type and metadata added.
    pub(crate) declared: Option<Value>,
    /// Versions that the CRD serves besides the storage version.
    pub(crate) other_versions: Vec<String>,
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
        let name = builtin.map_or("", |of| of.name);
        let scales = matches!(name, "apps.Deployment" | "apps.ReplicaSet" | "apps.StatefulSet");
        Shape {
            kind: resource.kind.to_string(),
            api_version: resource.api_version(),
            custom,
            generations: custom
                || matches!(name, "core.Pod" | "core.ReplicationController")
                || !matches!(&*resource.group, "" | "coordination.k8s.io"),
            fields: crate::kinds::selectable_fields(name),
            names: if custom { OtherNames::default() } else { OtherNames::of_builtin(&resource.plural) },
            scale: scales.then(|| ScalePaths {
                spec_replicas_path: ".spec.replicas".into(),
                status_replicas_path: ".status.replicas".into(),
                label_selector_path: ".spec.selector".into(),
            }),
            declared: None,
            other_versions: Vec::new(),
            builtin,
        }
    }

    /// The type's name in `schema/builtin.txt`, as in `apps.Deployment`; empty for other types.
    pub(crate) fn builtin_name(&self) -> &'static str {
        self.builtin.map_or("", |of| of.name)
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
        let (kind, api_version) = (("kind", &self.kind), ("apiVersion", &self.api_version));
        let order = if self.custom { [api_version, kind] } else { [kind, api_version] };
        let mut out = String::from("{");
        for (name, value) in order {
            open_member(&mut out, name);
            push_string(&mut out, value);
        }
        out.split_off(1)
    }
}

impl OtherNames {
    fn of_builtin(plural: &str) -> Self {
        let (short_names, categories) = match plural {
            "configmaps" => ("cm", ""),
            "cronjobs" => ("cj", "all"),
            "customresourcedefinitions" => ("crd crds", "api-extensions"),
            "daemonsets" => ("ds", "all"),
            "deployments" => ("deploy", "all"),
            "endpoints" => ("ep", ""),
            "events" => ("ev", ""),
            "ingresses" => ("ing", ""),
            "jobs" => ("", "all"),
            "namespaces" => ("ns", ""),
            "networkpolicies" => ("netpol", ""),
            "nodes" => ("no", ""),
            "persistentvolumeclaims" => ("pvc", ""),
            "persistentvolumes" => ("pv", ""),
            "poddisruptionbudgets" => ("pdb", ""),
            "pods" => ("po", "all"),
            "replicasets" => ("rs", "all"),
            "replicationcontrollers" => ("rc", "all"),
            "serviceaccounts" => ("sa", ""),
            "services" => ("svc", "all"),
            "statefulsets" => ("sts", "all"),
            _ => ("", ""),
        };
        let list = |words: &str| Some(words.split_whitespace().map(str::to_owned).collect());
        OtherNames { singular: None, short_names: list(short_names), categories: list(categories) }
    }
}

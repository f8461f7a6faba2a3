//! A parent and its child: every `Widget` has a `ConfigMap` of the same name with its text.

use informer_core::{Metadata, Object, Resource};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The label by which our children are known.
pub const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "informer-example");

/// A custom resource.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Widget {
    /// Metadata.
    pub metadata: Metadata,
    /// What the widget shall be.
    pub spec: WidgetSpec,
}

/// What a widget shall be.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WidgetSpec {
    /// What stands in its child.
    pub text: String,
}

impl Object for Widget {
    type Meta = Metadata;

    fn resource() -> Resource {
        Resource::namespaced("example.com", "v1", "widgets", "Widget")
    }

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }
}

/// The child, with the fields that matter here. Do not pass such a type to `update`, which would erase the others.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConfigMap {
    /// Metadata.
    pub metadata: Metadata,
    /// Values by name.
    #[serde(default)]
    pub data: BTreeMap<String, String>,
}

impl Object for ConfigMap {
    type Meta = Metadata;

    fn resource() -> Resource {
        Resource::namespaced("", "v1", "configmaps", "ConfigMap")
    }

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }
}

/// The child that a widget should have.
pub fn desired(widget: &Widget) -> ConfigMap {
    ConfigMap {
        metadata: Metadata { name: widget.metadata.name.clone(), labels: [MANAGED_BY].into(), ..Metadata::default() },
        data: BTreeMap::from([("text".to_string(), widget.spec.text.clone())]),
    }
}

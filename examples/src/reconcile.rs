//! A parent and its child: every `Widget` has a `ConfigMap` of the same name with its text.

use informer_core::{Metadata, Resource, impl_object};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The label that selects our children.
pub const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "informer-example");

/// A custom resource.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Widget {
    /// Metadata.
    pub metadata: Metadata,
    /// The desired state.
    pub spec: WidgetSpec,
}

/// The desired state of a widget.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WidgetSpec {
    /// The text to store in the widget's child.
    pub text: String,
}

impl_object!(Widget, Resource::namespaced("example.com", "v1", "widgets", "Widget"));

/// The child, with the fields that matter here.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConfigMap {
    /// Metadata.
    pub metadata: Metadata,
    /// Values by name.
    #[serde(default)]
    pub data: BTreeMap<String, String>,
}

impl_object!(ConfigMap, Resource::namespaced("", "v1", "configmaps", "ConfigMap"));

/// The child that a widget should have.
pub fn desired(widget: &Widget) -> ConfigMap {
    ConfigMap {
        metadata: Metadata { name: widget.metadata.name.clone(), labels: [MANAGED_BY].into(), ..Metadata::default() },
        data: BTreeMap::from([("text".to_string(), widget.spec.text.clone())]),
    }
}

//! The typed objects of these tests.

use informer_core::{Metadata, Resource, impl_object};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Widget {
    pub(crate) metadata: Metadata,
    pub(crate) spec: WidgetSpec,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct WidgetSpec {
    pub(crate) text: String,
}

impl_object!(Widget, Resource::namespaced("example.com", "v1", "widgets", "Widget"));

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ConfigMap {
    pub(crate) metadata: Metadata,
    #[serde(default)]
    pub(crate) data: BTreeMap<String, String>,
}

impl_object!(ConfigMap, Resource::namespaced("", "v1", "configmaps", "ConfigMap"));

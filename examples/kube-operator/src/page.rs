//! The custom resource.
#![allow(missing_docs, reason = "kube's derive generates fields without documentation")]

use kube::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A document to publish.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "example.com", version = "v1", kind = "Page", namespaced, status = "PageStatus")]
#[serde(rename_all = "camelCase")]
pub struct PageSpec {
    /// The text of the page.
    pub content: String,
    /// The media type, such as `text/html`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
}

/// What the operator has published.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PageStatus {
    /// The name of the ConfigMap that has the content.
    pub config_map: String,
    /// The generation of the spec that the ConfigMap reflects.
    pub observed_generation: i64,
}

/// The older version, which only the conversion webhook serves.
pub mod v1alpha1 {
    use super::{CustomResource, Deserialize, JsonSchema, PageStatus, Serialize};

    /// A document to publish.
    #[derive(CustomResource, Clone, Debug, Serialize, Deserialize, JsonSchema)]
    #[kube(group = "example.com", version = "v1alpha1", kind = "Page", namespaced, status = "PageStatus")]
    #[serde(rename_all = "camelCase")]
    pub struct PageSpec {
        /// The text of the page.
        pub body: String,
        /// The media type, such as `text/html`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub content_type: Option<String>,
    }
}

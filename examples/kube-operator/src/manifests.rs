//! The generated CRD, and the objects that register the webhooks.

use crate::Result;
use crate::page::{Page, v1alpha1};
use k8s_openapi::api::admissionregistration::v1::{MutatingWebhookConfiguration, ValidatingWebhookConfiguration};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
use kube::core::crd::merge_crds;
use serde_json::{Value, from_value, json};

/// The CRD for an operator without webhooks. It has only `v1`.
pub fn definition() -> CustomResourceDefinition {
    Page::crd()
}

/// What an operator with webhooks installs.
pub struct WithWebhooks {
    /// The CRD, with both versions and the conversion webhook.
    pub definition: CustomResourceDefinition,
    /// Registers the defaulting webhook.
    pub defaulting: MutatingWebhookConfiguration,
    /// Registers the validating webhook.
    pub validating: ValidatingWebhookConfiguration,
}

impl WithWebhooks {
    /// `client_config` returns the `clientConfig` for a path: a `caBundle`, and a `service` or a `url`.
    pub fn new(client_config: impl Fn(&str) -> Value) -> Result<Self> {
        let mut definition = merge_crds(vec![Page::crd(), v1alpha1::Page::crd()], "v1")?;
        definition.spec.conversion = from_value(json!({
            "strategy": "Webhook",
            "webhook": {"clientConfig": client_config("/convert"), "conversionReviewVersions": ["v1"]},
        }))?;
        // The server converts a request for another version to v1 before it calls these.
        let admission = |path| {
            json!({"metadata": {"name": "pages.example.com"}, "webhooks": [{
                "name": "pages.example.com",
                "clientConfig": client_config(path),
                "rules": [{
                    "apiGroups": ["example.com"],
                    "apiVersions": ["v1"],
                    "resources": ["pages"],
                    "operations": ["CREATE", "UPDATE"],
                }],
                "admissionReviewVersions": ["v1"],
                "sideEffects": "None",
            }]})
        };
        let (defaulting, validating) = (from_value(admission("/default"))?, from_value(admission("/validate"))?);
        Ok(WithWebhooks { definition, defaulting, validating })
    }
}

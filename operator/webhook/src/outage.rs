//! Finds, for the command `check`, the webhook servers that the API server calls and that have no ready Pod.

use crate::conversion::{Definition, service_of};
use crate::readiness::read_installed;
use informer_core::{DynamicObject, Resource};
use informer_tokio::{Client, LabelSelector, ListOptions};
use serde_json::Value;
use std::collections::BTreeSet;

const CONFIGURATIONS: [(&str, &str); 2] = [
    ("mutatingwebhookconfigurations", "MutatingWebhookConfiguration"),
    ("validatingwebhookconfigurations", "ValidatingWebhookConfiguration"),
];
const SLICES: Resource = Resource::namespaced("discovery.k8s.io", "v1", "endpointslices", "EndpointSlice");

/// One warning for each installation of the server `name` that is down. What the caller may not read is skipped.
pub(crate) async fn warnings(client: &Client, name: &str, definitions: &[Value]) -> Vec<String> {
    let mut services = BTreeSet::new();
    for (plural, kind) in CONFIGURATIONS {
        let resource = Resource::cluster("admissionregistration.k8s.io", "v1", plural, kind);
        let found = list(client, resource, "", "app.kubernetes.io/name", name).await.unwrap_or_default();
        services.extend(found.iter().filter_map(|configuration| service_of(&configuration["webhooks"][0])));
    }
    for own in definitions.iter().map(Definition) {
        match read_installed(client, own.name()).await {
            Ok(installed) => services.extend(installed.and_then(|it| Definition(&it).converter_service())),
            Err(error) => tracing::info!("the CRD {} is not checked: {error}", own.name()),
        }
    }
    let mut warnings = Vec::new();
    for service in services.iter().filter(|service| service.name() == name) {
        let slices = list(client, SLICES, service.namespace(), "kubernetes.io/service-name", name).await;
        let mut endpoints = slices.iter().flatten().filter_map(|slice| slice["endpoints"].as_array()).flatten();
        if slices.is_some() && endpoints.all(|endpoint| endpoint["conditions"]["ready"] == false) {
            warnings.push(format!("the webhook server {service} has no ready Pod, so the requests that need it fail"));
        }
    }
    warnings
}

async fn list(client: &Client, resource: Resource, namespace: &str, label: &str, value: &str) -> Option<Vec<Value>> {
    let options = ListOptions::default().labels(LabelSelector::eq(label, value).ok()?);
    let found = client.api_of::<DynamicObject>(resource).list(namespace, &options).await.ok()?;
    found.items.iter().map(|object| object.parse().ok()).collect()
}

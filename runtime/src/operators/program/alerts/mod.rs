//! The alerts of an installation, as a rule file or as objects for the Prometheus Operator.
//!
//! The two rule files in this folder are their only source. Each starts with the line `groups:`, and has `JOB` in place
//! of the scrape job. Each rule has `labels: {…}` on one line.
//! promtool tests them with `alerts.test.yaml` in `examples/deploy/prometheus` and `operator/webhook/tests`.

use crate::operators::manager::task::BoxError;
use serde_json::{Value, json};

const API_VERSION: &str = "monitoring.coreos.com/v1";

/// A Deployment that Prometheus scrapes. Its names are valid DNS names, so YAML and PromQL need no escapes for them.
pub(super) struct Target {
    pub(super) component: Component,
    pub(super) name: String,
    pub(super) namespace: Option<String>,
}

#[derive(Clone, Copy)]
pub(super) enum Component {
    Operator,
    WebhookServer,
}

/// A file for Prometheus' `rule_files`, with one group for each target.
pub(super) fn rule_file(targets: &[Target]) -> String {
    let mut text =
        String::from("# Printed by `manifests --alerts`. Each group has the name of its scrape job.\ngroups:\n");
    for target in targets {
        for line in target.rules().lines().skip(1) {
            text.extend([line, "\n"]);
        }
    }
    text
}

impl Target {
    pub(super) fn pod_monitor(&self, metadata: &Value, pod_labels: &Value) -> Value {
        let endpoint = match self.component {
            Component::Operator => json!({"port": "http"}),
            // The scrape must work with an expired certificate, to report it. It sends no credentials.
            Component::WebhookServer => {
                json!({"port": "https", "scheme": "https", "tlsConfig": {"insecureSkipVerify": true}})
            }
        };
        let spec = json!({"selector": {"matchLabels": pod_labels}, "podMetricsEndpoints": [endpoint]});
        json!({"apiVersion": API_VERSION, "kind": "PodMonitor", "metadata": metadata, "spec": spec})
    }

    pub(super) fn prometheus_rule(&self, metadata: &Value) -> Result<Value, BoxError> {
        let spec: Value = serde_saphyr::from_str(&self.rules())?;
        Ok(json!({"apiVersion": API_VERSION, "kind": "PrometheusRule", "metadata": metadata, "spec": spec}))
    }

    fn rules(&self) -> String {
        let source = match self.component {
            Component::Operator => include_str!("operator.yaml"),
            Component::WebhookServer => include_str!("webhooks.yaml"),
        };
        let rules = source.replace("JOB", &self.job());

        // An `AlertmanagerConfig` matches only alerts with its own namespace, and `by` and `absent` drop that label.
        match &self.namespace {
            Some(namespace) => rules.replace("labels: {", &format!(r#"labels: {{namespace: "{namespace}", "#)),
            None => rules,
        }
    }

    /// The Prometheus Operator names the job of a PodMonitor `NAMESPACE/NAME`.
    fn job(&self) -> String {
        self.namespace.as_ref().map_or(self.name.clone(), |namespace| format!("{namespace}/{}", self.name))
    }
}

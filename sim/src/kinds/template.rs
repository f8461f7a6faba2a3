//! Finds the mistakes in a Pod template for which a cluster creates no Pod: in labels, the selector, names, ports, mounts and
//! quantities, and in the name and the restart policy of a Job.
//!
//! They only cause warnings, because tests that pass with such a template must keep passing.

use crate::names::{NameRule, key_problems, value_problems};
use crate::schema::builtin::QUANTITY;
use crate::schema::{Schema, items, join, text};
use informer_core::__private::parse::quantity;
use serde_json::Value;
use std::collections::BTreeSet;

/// The longest name of a port, as of an IANA service.
const PORT_NAME_MAX: usize = 15;

/// The mistakes in a workload or a Pod, each with its path.
pub(crate) fn mistakes(kind: &str, object: &Value, schema: Schema<'_>) -> Vec<String> {
    let root = Field { value: object, path: String::new() };
    let spec = root.get("spec");
    let name = root.get("metadata").get("name");
    let template = match kind {
        "apps.Deployment" | "apps.StatefulSet" | "apps.DaemonSet" | "apps.ReplicaSet" => spec.get("template"),
        "batch.Job" | "core.ReplicationController" => spec.get("template"),
        "batch.CronJob" => spec.get("jobTemplate").get("spec").get("template"),
        "core.Pod" => root,
        _ => return Vec::new(),
    };
    let mut mistakes = Mistakes::default();
    let labels = template.get("metadata").get("labels");
    mistakes.labels(&labels);
    // A stub without containers is not meant to run.
    let has_containers = !items(&template.value["spec"]["containers"]).is_empty();
    if kind.starts_with("apps.") && has_containers {
        mistakes.selector(&spec.get("selector"), &labels);
    }
    let policy = template.get("spec").get("restartPolicy");
    if kind.starts_with("batch.") && has_containers && !matches!(text(policy.value), "OnFailure" | "Never") {
        mistakes.add(&policy, "must be OnFailure or Never");
    }
    if kind == "batch.Job" && spec.value["manualSelector"] != true {
        for why in value_problems(text(name.value)) {
            mistakes.add(&name, &format!("the name becomes a label, and {why}"));
        }
    }
    mistakes.pod(&template.get("spec"), items(&spec.value["volumeClaimTemplates"]));
    mistakes.quantities(&spec, schema.field("spec"));
    mistakes.0
}

/// A value and its path. A missing one is null.
struct Field<'a> {
    value: &'a Value,
    path: String,
}

impl<'a> Field<'a> {
    fn get(&self, name: &str) -> Field<'a> {
        Field { value: &self.value[name], path: join(&self.path, name) }
    }

    fn items(&self) -> Vec<Field<'a>> {
        let item = |(at, value)| Field { value, path: format!("{}[{at}]", self.path) };
        items(self.value).iter().enumerate().map(item).collect()
    }

    fn keys(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.value.as_object().into_iter().flatten().map(|(key, _)| key.as_str())
    }
}

#[derive(Default)]
struct Mistakes(Vec<String>);

impl Mistakes {
    fn add(&mut self, field: &Field<'_>, why: &str) {
        self.0.push(format!("{}: {:.100}: {why}", field.path, field.value.to_string()));
    }

    fn labels(&mut self, labels: &Field<'_>) {
        for key in labels.keys() {
            let label = labels.get(key);
            for why in key_problems(key).into_iter().chain(value_problems(text(label.value))) {
                self.add(&label, &why);
            }
        }
    }

    fn selector(&mut self, selector: &Field<'_>, labels: &Field<'_>) {
        let pairs = selector.get("matchLabels");
        let expressions = items(&selector.value["matchExpressions"]);
        let holds = |expression: &Value| {
            let label = &labels.value[text(&expression["key"])];
            match text(&expression["operator"]) {
                "In" => items(&expression["values"]).contains(label),
                "NotIn" => !items(&expression["values"]).contains(label),
                "Exists" => !label.is_null(),
                "DoesNotExist" => label.is_null(),
                _ => false,
            }
        };
        if pairs.keys().next().is_none() && expressions.is_empty() {
            self.add(selector, "must not be empty");
        } else if !(pairs.keys().all(|key| pairs.value[key] == labels.value[key]) && expressions.iter().all(holds)) {
            self.add(selector, "does not match the template's labels");
        }
    }

    fn pod(&mut self, spec: &Field<'_>, claim_templates: &[Value]) {
        let mut volumes = self.names(&spec.get("volumes").items());
        volumes.extend(claim_templates.iter().map(|claim| text(&claim["metadata"]["name"])));
        let mut containers = spec.get("containers").items();
        containers.extend(spec.get("initContainers").items());
        self.names(&containers);
        for container in &containers {
            for port in container.get("ports").items() {
                self.port(&port);
            }
            self.mounts(&container.get("volumeMounts"), &volumes);
        }
    }

    /// Checks and returns the names of containers or volumes.
    fn names<'a>(&mut self, list: &[Field<'a>]) -> BTreeSet<&'a str> {
        let mut seen = BTreeSet::new();
        for name in list.iter().map(|item| item.get("name")) {
            for why in NameRule::Label.problems(text(name.value)) {
                self.add(&name, &why);
            }
            if !seen.insert(text(name.value)) {
                self.add(&name, "must be unique");
            }
        }
        seen
    }

    fn port(&mut self, port: &Field<'_>) {
        let name = text(&port.value["name"]);
        let is_valid = name.len() <= PORT_NAME_MAX
            && NameRule::Label.problems(name).is_empty()
            && name.contains(|it: char| it.is_ascii_lowercase())
            && !name.contains("--");
        if !name.is_empty() && !is_valid {
            let why = "lower-case letters, digits and single inner hyphens, and at least one letter";
            self.add(&port.get("name"), &format!("must have at most {PORT_NAME_MAX} {why}"));
        }
        for (field, least) in [("containerPort", 1), ("hostPort", 0)] {
            if !(least..=65535).contains(&port.value[field].as_i64().unwrap_or(0)) {
                self.add(&port.get(field), "must be between 1 and 65535");
            }
        }
        if !matches!(text(&port.value["protocol"]), "" | "TCP" | "UDP" | "SCTP") {
            self.add(&port.get("protocol"), "must be TCP, UDP or SCTP");
        }
    }

    fn mounts(&mut self, mounts: &Field<'_>, volumes: &BTreeSet<&str>) {
        let mut paths = BTreeSet::new();
        for mount in mounts.items() {
            if !volumes.contains(text(&mount.value["name"])) {
                self.add(&mount.get("name"), "no volume has this name");
            }
            let path = text(&mount.value["mountPath"]);
            if path.is_empty() || !paths.insert(path) {
                self.add(&mount.get("mountPath"), "must be set and unique");
            }
            let below = text(&mount.value["subPath"]);
            if below.starts_with('/') || below.split('/').any(|part| part == "..") {
                self.add(&mount.get("subPath"), "must be a relative path without '..'");
            }
        }
    }

    fn quantities(&mut self, field: &Field<'_>, schema: Schema<'_>) {
        if schema.0.get(QUANTITY).is_some() && quantity(field.value).is_none_or(|amount| amount < 0.0) {
            self.add(field, "must be a quantity of at least 0, such as 500m or 1Gi");
        }
        // Only the requirements of Pods and containers have `claims`. Those of a volume may exceed their limit.
        if schema.declares("claims") {
            let requests = field.get("requests");
            for name in requests.keys() {
                let limit = quantity(&field.value["limits"][name]);
                if limit.is_some() && quantity(&requests.value[name]) > limit {
                    self.add(&requests.get(name), "must not exceed its limit");
                }
            }
        }
        for name in field.keys() {
            self.quantities(&field.get(name), schema.field(name));
        }
        for item in field.items() {
            self.quantities(&item, schema.items());
        }
    }
}

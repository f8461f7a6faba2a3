//! Validates a Pod or the Pod template of a workload: labels, the selector, the restart policy, and the names, images, ports,
//! variables, mounts and resources of containers. Each cause has the reason and the field that a real server gives it.

use super::thousandths;
use crate::names::{NameRule, key_problems, value_problems};
use crate::schema::builtin::QUANTITY;
use crate::schema::{Schema, items, join, text};
use crate::status::Cause;
use informer_core::__private::parse::quantity;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt::Display;

/// The longest name of a port, as of an IANA service.
const PORT_NAME_MAX: usize = 15;

/// The mistakes in a workload or a Pod. Other kinds have none.
pub(crate) fn check(kind: &str, object: &Value, schema: Schema<'_>) -> Vec<Cause> {
    let root = Field { value: object, path: String::new() };
    let spec = root.get("spec");
    let mut mistakes = Mistakes::default();
    let template = match kind {
        "apps.Deployment" | "apps.StatefulSet" | "apps.DaemonSet" | "apps.ReplicaSet" => spec.get("template"),
        "batch.Job" | "core.ReplicationController" => spec.get("template"),
        "batch.CronJob" => spec.get("jobTemplate").get("spec").get("template"),
        "core.Pod" => root,
        _ => return Vec::new(),
    };
    if kind.starts_with("apps.") {
        mistakes.selector(&spec.get("selector"), &template.get("metadata").get("labels"));
    }
    if kind == "batch.Job" && spec.value["manualSelector"] != true {
        let name = &object["metadata"]["name"];
        let label = Field { value: name, path: join(&template.path, "labels") };
        for why in value_problems(text(name)) {
            mistakes.invalid(&label, format_args!("the Job's name becomes a label, and {why}"));
        }
    }
    if kind != "core.Pod" {
        mistakes.template_metadata(&template);
    }
    mistakes.pod(&template.get("spec"), items(&spec.value["volumeClaimTemplates"]));
    mistakes.restart_policy(kind, &template.get("spec").get("restartPolicy"));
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
struct Mistakes(Vec<Cause>);

impl Mistakes {
    fn invalid(&mut self, field: &Field<'_>, why: impl Display) {
        self.0.push(Cause::invalid(field.path.clone(), format_args!("{:.100}", field.value.to_string()), why));
    }

    fn missing(&mut self, field: &Field<'_>) {
        self.0.push(Cause::missing(field.path.clone()));
    }

    /// Checks a string that has no default.
    fn require(&mut self, field: &Field<'_>) {
        if text(field.value).is_empty() {
            self.missing(field);
        }
    }

    /// Checks a string that has a default.
    fn one_of(&mut self, field: &Field<'_>, supported: &[&str]) {
        let value = text(field.value);
        if !value.is_empty() && !supported.contains(&value) {
            let supported: Vec<String> = supported.iter().map(|it| format!("{it:?}")).collect();
            self.0.push(Cause::unsupported(field.path.clone(), field.value, &supported.join(", ")));
        }
    }

    /// The server's paths for these lack `metadata`.
    fn template_metadata(&mut self, template: &Field<'_>) {
        let metadata = template.get("metadata");
        let labels = metadata.get("labels");
        for key in labels.keys() {
            let path = join(&template.path, "labels");
            let value = &labels.value[key];
            for why in key_problems(key) {
                self.invalid(&Field { value: &key.into(), path: path.clone() }, why);
            }
            for why in value_problems(text(value)) {
                self.invalid(&Field { value, path: path.clone() }, why);
            }
        }
        for key in metadata.get("annotations").keys() {
            for why in key_problems(&key.to_lowercase()) {
                self.invalid(&Field { value: &key.into(), path: join(&template.path, "annotations") }, why);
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
        if selector.value.is_null() {
            self.missing(selector);
        } else if pairs.keys().next().is_none() && expressions.is_empty() {
            self.invalid(selector, "empty selector is invalid");
        } else if !(pairs.keys().all(|key| pairs.value[key] == labels.value[key]) && expressions.iter().all(holds)) {
            self.invalid(labels, "`selector` does not match template `labels`");
        }
    }

    fn restart_policy(&mut self, kind: &str, policy: &Field<'_>) {
        match (kind, text(policy.value)) {
            ("core.Pod", _) => self.one_of(policy, &["Always", "OnFailure", "Never"]),
            ("batch.Job" | "batch.CronJob", "" | "Always") => {
                self.0.push(Cause::required(policy.path.clone(), r#"valid values: "OnFailure", "Never""#));
            }
            ("batch.Job" | "batch.CronJob", _) => self.one_of(policy, &["OnFailure", "Never"]),
            _ => self.one_of(policy, &["Always"]),
        }
    }

    fn pod(&mut self, spec: &Field<'_>, claim_templates: &[Value]) {
        let mut volumes = self.names(&spec.get("volumes").items());
        volumes.extend(claim_templates.iter().map(|claim| text(&claim["metadata"]["name"])));
        let mut containers = spec.get("containers").items();
        if containers.is_empty() {
            self.missing(&spec.get("containers"));
        }
        containers.extend(spec.get("initContainers").items());
        self.names(&containers);
        for container in &containers {
            self.require(&container.get("image"));
            for port in container.get("ports").items() {
                self.port(&port);
            }
            for variable in container.get("env").items() {
                self.require(&variable.get("name"));
            }
            self.mounts(&container.get("volumeMounts"), &volumes);
            self.one_of(&container.get("imagePullPolicy"), &["Always", "IfNotPresent", "Never"]);
        }
    }

    /// Checks and returns the names of containers or volumes.
    fn names<'a>(&mut self, list: &[Field<'a>]) -> BTreeSet<&'a str> {
        let mut seen = BTreeSet::new();
        for name in list.iter().map(|item| item.get("name")) {
            self.require(&name);
            for why in NameRule::Label.problems(text(name.value)) {
                self.invalid(&name, why);
            }
            if !seen.insert(text(name.value)) {
                self.0.push(Cause::duplicate(name.path, name.value));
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
            self.invalid(&port.get("name"), format_args!("must have at most {PORT_NAME_MAX} {why}"));
        }
        if port.value["containerPort"].as_i64().unwrap_or(0) == 0 {
            self.missing(&port.get("containerPort"));
        }
        for number in [port.get("containerPort"), port.get("hostPort")] {
            if !(0..=65535).contains(&number.value.as_i64().unwrap_or(0)) {
                self.invalid(&number, "must be between 1 and 65535, inclusive");
            }
        }
        self.one_of(&port.get("protocol"), &["SCTP", "TCP", "UDP"]);
    }

    fn mounts(&mut self, mounts: &Field<'_>, volumes: &BTreeSet<&str>) {
        let mut paths = BTreeSet::new();
        for mount in mounts.items() {
            let name = mount.get("name");
            if !volumes.contains(text(name.value)) {
                self.0.push(Cause::new("FieldValueNotFound", name.path, format!("Not found: {}", name.value)));
            }
            let path = mount.get("mountPath");
            self.require(&path);
            if !paths.insert(text(path.value)) {
                self.invalid(&path, "must be unique");
            }
            // The server's path for this lacks the index.
            let below = Field { value: &mount.value["subPath"], path: join(&mounts.path, "subPath") };
            if text(below.value).starts_with('/') || text(below.value).split('/').any(|part| part == "..") {
                self.invalid(&below, "must be a relative path without '..'");
            }
        }
    }

    fn quantities(&mut self, field: &Field<'_>, schema: Schema<'_>) {
        if schema.0.get(QUANTITY).is_some() && quantity(field.value).is_some_and(|amount| amount < 0.0) {
            self.invalid(field, "must be greater than or equal to 0");
        }
        // Only the requirements of Pods and containers have `claims`. Those of a volume may exceed their limit.
        if schema.declares("claims") {
            let requests = field.get("requests");
            for name in requests.keys() {
                let limit = &field.value["limits"][name];
                let request = Field { value: &requests.value[name], path: requests.path.clone() };
                if thousandths(limit).is_some_and(|limit| thousandths(request.value) > Some(limit)) {
                    self.invalid(
                        &request,
                        format_args!("must be less than or equal to {name} limit of {}", text(limit)),
                    );
                }
            }
        }
        for name in field.keys() {
            let mut member = field.get(name);
            if !schema.declares(name) {
                member.path = format!("{}[{name}]", field.path);
            }
            self.quantities(&member, schema.field(name));
        }
        for item in field.items() {
            self.quantities(&item, schema.items());
        }
    }
}

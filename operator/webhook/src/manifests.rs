//! The objects that run and register the webhooks.

use crate::admission::{Stage, UNCHECKED_MEMBERS};
use crate::certificate::certificates;
use crate::conversion::Definition;
use crate::server::{CONVERSION, CONVERSION_PATH, DRAIN};
use crate::webhooks::Trigger;
use crate::{BoxError, Webhooks};
use base64::prelude::{BASE64_STANDARD, Engine};
use informer_core::Resource;
use informer_runtime::__private::{Installation, WEBHOOK_PORT};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::Write;

pub(crate) const CERTIFICATE_FOLDER: &str = "/etc/webhook-tls";

/// With the value `webhook-server`, it selects what an installation applies first.
const COMPONENT_LABEL: &str = "app.kubernetes.io/component";

/// Builds the objects of one installation.
pub(crate) struct Printer<'a> {
    webhooks: &'a Webhooks,
    installation: &'a Installation,
    /// Where a test serves the webhooks, in place of the Service.
    url: Option<&'a str>,
}

impl<'a> Printer<'a> {
    pub(crate) fn new(
        webhooks: &'a Webhooks,
        installation: &'a Installation,
        url: Option<&'a str>,
    ) -> Result<Self, BoxError> {
        if let Some(bundle) = &installation.ca_bundle
            && (certificates(bundle).is_none() || String::from_utf8_lossy(bundle).contains("PRIVATE KEY"))
        {
            let flag = installation.flag_names.spelling("webhook-ca");
            return Err(format!("the file of {flag} must have PEM certificates, and no private key").into());
        }
        let name = &installation.name;
        if name.len() > 63 || !name.starts_with(|first: char| first.is_ascii_lowercase()) {
            let rule = "the operator's name must start with a letter and have at most 54 characters";
            return Err(format!("{name} cannot be the name of the webhooks' Service: {rule}").into());
        }
        Ok(Printer { webhooks, installation, url })
    }

    /// The CRDs, with their conversion.
    pub(crate) fn definitions(&self) -> Result<Vec<Value>, BoxError> {
        for converter in &self.webhooks.converters {
            self.definition_of(&converter.hub)?;
        }
        let mut definitions = self.installation.definitions.clone();
        for definition in &mut definitions {
            if self.is_converted(Definition(definition))? {
                let webhook =
                    json!({"conversionReviewVersions": ["v1"], "clientConfig": self.client_config(CONVERSION_PATH)?});
                definition["spec"]["conversion"] = json!({"strategy": "Webhook", "webhook": webhook});
                self.request_injection(definition)?;
                if self.installation.ca_bundle.is_none() {
                    let kind = Definition(definition).kind();
                    let flag = self.installation.flag_names.spelling("webhook-ca");
                    writeln!(std::io::stderr(), "note: without {flag}, reading a {kind} needs cert-manager")?;
                }
            }
        }
        Ok(definitions)
    }

    /// The server, and then the configurations that call it. `deployment` is like the operator's, with the server's name.
    pub(crate) fn objects(&self, deployment: Value) -> Result<Vec<Value>, BoxError> {
        let name = &self.installation.name;
        let metadata = &deployment["metadata"];
        let object = |version: &str, kind: &str, spec: Value| json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec});
        let mut objects = self.installation.account.clone();
        if self.installation.ca_bundle.is_none() {
            let host = format!("{name}.{}.svc", self.namespace()?);
            let certificate = json!({
                "secretName": self.secret_name(), "commonName": name, "dnsNames": [host], "issuerRef": {"name": name},
            });
            objects.push(object("cert-manager.io/v1", "Issuer", json!({"selfSigned": {}})));
            objects.push(object("cert-manager.io/v1", "Certificate", certificate));
        }
        let port = json!({"name": "https", "port": 443, "targetPort": "https"});
        objects.push(object("v1", "Service", json!({"selector": metadata["labels"], "ports": [port]})));
        if self.installation.has_budget {
            // Without that policy, a server that never becomes ready would block every drain.
            let selector = json!({"matchLabels": metadata["labels"]});
            let budget =
                json!({"selector": selector, "maxUnavailable": 1, "unhealthyPodEvictionPolicy": "AlwaysAllow"});
            objects.push(object("policy/v1", "PodDisruptionBudget", budget));
        }
        objects.push(self.deployment(deployment));
        for object in &mut objects {
            object["metadata"]["labels"][COMPONENT_LABEL] = "webhook-server".into();
        }
        objects.extend(self.configurations()?);
        self.print_notes()?;
        Ok(objects)
    }

    fn print_notes(&self) -> Result<(), BoxError> {
        let pods = &self.webhooks.pods;
        let own = self.namespace()?;
        let is_exempt = |name: &String| name == own || name == "kube-system";
        if pods.label.is_some() && self.installation.watched.as_ref().is_some_and(|it| it.iter().all(is_exempt)) {
            let cause = format!("it skips {own} and kube-system, and no other namespace is watched");
            writeln!(std::io::stderr(), "note: mutate_pods can match no Pod: {cause}")?;
        }
        Ok(())
    }

    /// All three entries are always there: once cert-manager has injected a CA into one, an apply cannot remove it.
    pub(crate) fn configurations(&self) -> Result<[Value; 2], BoxError> {
        let configuration = |kind: &str, stages: &[Stage]| -> Result<Value, BoxError> {
            let mut object = json!({
                "apiVersion": "admissionregistration.k8s.io/v1", "kind": kind,
                "metadata": {"name": self.cluster_name()?, "labels": {"app.kubernetes.io/name": self.installation.name}},
                "webhooks": stages.iter().map(|stage| self.entry(*stage)).collect::<Result<Vec<_>, _>>()?,
            });
            self.request_injection(&mut object)?;
            Ok(object)
        };
        Ok([
            configuration("MutatingWebhookConfiguration", &[Stage::Mutate, Stage::MutatePods])?,
            configuration("ValidatingWebhookConfiguration", &[Stage::Validate])?,
        ])
    }

    fn deployment(&self, mut deployment: Value) -> Value {
        let pod = &mut deployment["spec"]["template"]["spec"];
        pod["terminationGracePeriodSeconds"] = ((DRAIN + CONVERSION.function_timeout).as_secs() + 5).into();
        pod["volumes"] = json!([{"name": "tls", "secret": {"secretName": self.secret_name()}}]);
        let container = &mut pod["containers"][0];
        container["ports"] = json!([{"name": "https", "containerPort": WEBHOOK_PORT}]);
        container["volumeMounts"] = json!([{"name": "tls", "mountPath": CERTIFICATE_FOLDER, "readOnly": true}]);
        for (probe, path) in [("livenessProbe", "/healthz"), ("readinessProbe", "/readyz")] {
            container[probe] =
                json!({"httpGet": {"scheme": "HTTPS", "path": path, "port": "https"}, "timeoutSeconds": 5});
        }
        deployment
    }

    fn entry(&self, stage: Stage) -> Result<Value, BoxError> {
        let mut entry = json!({
            "name": format!("{}.{}", stage.name(), self.cluster_name()?), "clientConfig": self.client_config(stage.name())?,
            "admissionReviewVersions": ["v1"], "sideEffects": "None", "failurePolicy": "Fail", "timeoutSeconds": 10,
            "rules": [unused_rule()],
        });
        let by_name =
            |operator, names| json!({"key": "kubernetes.io/metadata.name", "operator": operator, "values": names});
        let mut namespaces = Vec::from_iter(self.installation.watched.iter().map(|names| by_name("In", json!(names))));
        let pods = &self.webhooks.pods;
        match (stage, &pods.label) {
            (Stage::Mutate | Stage::Validate, _) => self.match_own_kinds(stage, &mut entry)?,
            (Stage::MutatePods, Some(label)) => {
                entry["rules"] = json!([rule(&["CREATE"], "", "pods", &["v1"])]);
                if pods.is_label_on_namespace {
                    namespaces.push(json!({"key": label, "operator": "In", "values": ["true"]}));
                    let has_not_opted_out = json!({"key": label, "operator": "NotIn", "values": ["false"]});
                    entry["objectSelector"] = json!({"matchExpressions": [has_not_opted_out]});
                } else {
                    entry["objectSelector"] = json!({"matchLabels": {label: "true"}});
                }
                if pods.ignores_failures {
                    entry["failurePolicy"] = "Ignore".into();
                }
                if pods.is_reinvoked {
                    entry["reinvocationPolicy"] = "IfNeeded".into();
                }
                // A server that is down must not refuse the Pods that would bring it back.
                let own = self.url.is_none().then_some(self.namespace()?);
                namespaces.push(by_name("NotIn", Value::from_iter(own.into_iter().chain(["kube-system"]))));
            }
            (Stage::MutatePods, None) => {}
        }
        if !namespaces.is_empty() {
            entry["namespaceSelector"] = json!({"matchExpressions": namespaces});
        }
        Ok(entry)
    }

    /// Matches only the writes that change data, so that finalizers, labels and deletions work while the server is down.
    fn match_own_kinds(&self, stage: Stage, entry: &mut Value) -> Result<(), BoxError> {
        let mut rules = Vec::new();
        let mut members = BTreeSet::from(["spec"]);
        let mut has_scale = false;
        for kind in self.webhooks.kinds(stage) {
            let definition = self.definition_of(kind)?;
            let mut add_rule = |operations: &[&str], resource: &str, versions: &[&str]| {
                let rule = rule(operations, definition.group(), resource, versions);
                if !rules.contains(&rule) {
                    rules.push(rule);
                }
            };
            add_rule(&["CREATE", "UPDATE"], &kind.plural, &Vec::from_iter(definition.versions().map(|it| it.name)));
            // It is in the same entry, because a server from before this rule admits an unknown kind, but not an unknown path.
            let scalable = definition.scalable_versions();
            if stage == Stage::Validate && !scalable.is_empty() {
                add_rule(&["UPDATE"], &format!("{}/scale", kind.plural), &scalable);
                has_scale = true;
            }
            let declared =
                definition.versions().filter_map(|version| version.schema["properties"].as_object()).flatten();
            members.extend(declared.map(|(name, _)| name.as_str()).filter(|name| !UNCHECKED_MEMBERS.contains(name)));
        }
        let mut expression = String::from("oldObject == null");
        for member in members.into_iter().map(Value::from) {
            expression += &format!(" || object[?{member}] != oldObject[?{member}]");
        }
        for Trigger { map, key } in &self.webhooks.triggers {
            let path = format!("metadata[?{}][?{}]", json!(map), json!(key));
            expression += &format!(" || object.{path} != oldObject.{path}");
        }
        if has_scale {
            // Comparing two Scales would miss a change from no count to zero.
            expression += " || has(request.subResource)";
        }
        if !rules.is_empty() {
            entry["rules"] = rules.into();
        }
        entry["matchConditions"] = json!([{"name": "changes-data", "expression": expression}]);
        Ok(())
    }

    fn is_converted(&self, definition: Definition<'_>) -> Result<bool, BoxError> {
        let converters = Vec::from_iter(self.webhooks.converters_of(definition.group(), definition.kind()));
        let Some(first) = converters.first() else { return Ok(false) };
        match definition.versions().find(|version| !self.webhooks.converts(definition, version.name)) {
            Some(version) => {
                Err(format!("{} has no converter for {}; add Webhooks::convert", first.hub, version.name).into())
            }
            None => Ok(true),
        }
    }

    fn definition_of(&self, resource: &Resource) -> Result<Definition<'a>, BoxError> {
        let definition = Definition::find(&self.installation.definitions, resource);
        definition.filter(|it| it.versions().any(|version| version.name == resource.version)).ok_or_else(|| {
            format!("a webhook has {resource} {}, which is in none of the CRDs of Operator::crd", resource.version)
                .into()
        })
    }

    fn client_config(&self, path: &str) -> Result<Value, BoxError> {
        let mut config = match self.url {
            Some(url) => json!({"url": format!("{url}/{path}")}),
            None => {
                json!({"service": {"namespace": self.namespace()?, "name": self.installation.name, "path": format!("/{path}")}})
            }
        };
        if let Some(bundle) = &self.installation.ca_bundle {
            config["caBundle"] = BASE64_STANDARD.encode(bundle).into();
        }
        Ok(config)
    }

    fn request_injection(&self, object: &mut Value) -> Result<(), BoxError> {
        if self.installation.ca_bundle.is_none() {
            let certificate = format!("{}/{}", self.namespace()?, self.installation.name);
            object["metadata"]["annotations"]["cert-manager.io/inject-ca-from"] = certificate.into();
        }
        Ok(())
    }

    fn namespace(&self) -> Result<&'a str, BoxError> {
        self.installation.namespace.as_deref().ok_or_else(|| {
            let [namespace, ca] = ["namespace", "webhook-ca"].map(|name| self.installation.flag_names.spelling(name));
            let fix = format!("pass {namespace}, and {ca} unless you use cert-manager");
            format!("the API server must know where the webhooks run; {fix}").into()
        })
    }

    fn cluster_name(&self) -> Result<String, BoxError> {
        Ok(format!("{}.{}", self.installation.name, self.namespace()?))
    }

    fn secret_name(&self) -> String {
        format!("{}-tls", self.installation.name)
    }
}

/// An apply replaces the list of rules as a whole. So each states its default `scope`, or a deployer would see a
/// change.
fn rule(operations: &[&str], group: &str, resource: &str, versions: &[&str]) -> Value {
    json!({"operations": operations, "apiGroups": [group], "resources": [resource], "apiVersions": versions, "scope": "*"})
}

/// The rule of an entry without functions. It matches nothing.
///
/// The server does not store an empty list, so every apply of one counts as a change. Leaving out the list would keep
/// the rules of an earlier release, if another field manager such as Helm owns them too.
fn unused_rule() -> Value {
    rule(&["CREATE"], "none.invalid", "none", &["v1"])
}

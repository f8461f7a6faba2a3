//! The objects that install an operator: its CRDs, its account and roles, and its Deployment.
//!
//! A second apply of them changes nothing. So they state each default inside a part that an apply replaces as a whole,
//! and have no empty value that the server omits.

use super::alerts::{self, Component, Target};
use super::flag_names::FlagNames;
use super::webhooks::{Installation, WEBHOOK_PORT, server_name};
use super::{AnyOperator, Program, empty_values, policies, protection, yaml};
use crate::base::guard;
use crate::client::config::Config;
use crate::informers::informer::namespaces::checked_names;
use crate::operators::manager::lifecycle::exploration::AnyManager;
use crate::operators::manager::task::BoxError;
use crate::operators::manager::{ManagerCore, ManagerOptions};
use informer_core::Key;
use informer_core::selector::{LabelSelector, is_subdomain};
use informer_operator::__private::needs::{Needs, PolicyRule, roles};
use informer_operator::__private::versions::check_unconverted_versions;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// The port of probes and metrics in a Pod.
pub(super) const DEFAULT_PORT: u16 = 8080;

/// Follows the operator's name in that of the Secret with its variables.
pub(super) const SECRET_SUFFIX: &str = "-env";

/// Stands for the operator's namespace while that is left to `kubectl apply --namespace`.
const UNKNOWN_NAMESPACE: &str = "informer-unknown-namespace";

/// What a Pod gets beyond the shutdown timeout, to release its Lease and send its last Events.
const GRACE_MARGIN: Duration = Duration::from_secs(15);

/// The user `nonroot` of distroless images.
const USER: u32 = 65532;

const RBAC_VERSION: &str = "rbac.authorization.k8s.io/v1";

const NAME_LABEL: &str = "app.kubernetes.io/name";

/// The flags of the command `manifests`.
#[derive(Clone, Default)]
pub struct ManifestOptions {
    /// Where the operator runs.
    pub namespace: Option<String>,
    /// Adds the Deployment.
    pub image: Option<String>,
    /// Prints only the operator's Roles and ClusterRole.
    pub only_rules: bool,
    /// Leaves out the CRDs, and the policies that protect them.
    pub omits_definitions: bool,
    /// The arguments of the container, except for its address.
    pub arguments: Vec<String>,
    /// How flags are written in those arguments, and in messages.
    pub flag_names: FlagNames,
    /// The environment variables that the container gets from a Secret.
    pub variables: Vec<String>,
    /// The container's `RUST_LOG`.
    pub log_filter: Option<String>,
    /// Leaves out `runAsUser`.
    pub omits_user: bool,
    /// Leaves out the role that extends `view`.
    pub omits_aggregated_roles: bool,
    /// Adds the role that extends `edit` and `admin`.
    pub has_edit_role: bool,
    /// The content of the file of `--webhook-ca`.
    pub webhook_ca: Option<Vec<u8>>,
    /// Adds a PodDisruptionBudget for the webhook server.
    pub has_webhook_budget: bool,
    /// Prints only a rule file for Prometheus.
    pub only_alerts: bool,
    /// Adds PodMonitors and PrometheusRules.
    pub has_monitors: bool,
    /// Further labels of the PodMonitors and PrometheusRules, as `KEY=VALUE`.
    pub monitor_labels: Vec<String>,
    /// Adds a NetworkPolicy that lets only this namespace reach the port of the metrics.
    pub scraper_namespace: Option<String>,
    /// Adds a FlowSchema for the Leases.
    pub has_flow_schema: bool,
}

impl ManifestOptions {
    /// Names the printed clients of the port `http`, if there are any.
    pub(super) fn port_clients(&self) -> Option<&'static str> {
        if self.image.is_some() {
            return Some("the probes of the Deployment");
        }
        (self.has_monitors || self.scraper_namespace.is_some()).then_some("the scrapes of Prometheus")
    }
}

/// Prints the manifests of `operator`. Its declarations run on a manager that has no server, and never starts.
///
/// # Errors
///
/// If an option, a setting or a declaration is invalid.
pub fn manifests<O: AnyOperator>(operator: &O, options: &ManifestOptions) -> Result<String, BoxError> {
    let mut operator = operator.clone();
    let mut printer = Printer::new(operator.program(), options)?;
    let targets = printer.scrape_targets(operator.program());
    if options.only_alerts {
        return Ok(alerts::rule_file(&targets));
    }
    let monitors = printer.monitors(&targets)?;
    let mut manager = declare(&mut operator, printer.own_namespace())?;
    let definitions = operator.program().definitions_for(manager.parts().0)?;
    printer.definitions = operator.program().with_release_mark(definitions);
    let webhooks = printer.add_webhooks(operator.program())?;
    if !options.only_rules && !options.omits_definitions {
        printer.definitions.iter().try_for_each(check_unconverted_versions)?;
    }
    Ok(printer.print(manager.parts().0)? + &yaml::documents(&webhooks)? + &yaml::documents_for_helm(&monitors)?)
}

/// Prints the CRDs of `operator`, as they are in its manifests.
///
/// # Errors
///
/// If it has none, or one is invalid.
pub fn crds<O: AnyOperator>(operator: &O) -> Result<String, BoxError> {
    crds_with(operator, &ManifestOptions::default())
}

/// Like [`crds`], with the options that a conversion webhook needs.
///
/// # Errors
///
/// Also if such an option is missing.
pub fn crds_with<O: AnyOperator>(operator: &O, options: &ManifestOptions) -> Result<String, BoxError> {
    let mut operator = operator.clone();
    let mut definitions = operator.program().definitions()?;
    if definitions.is_empty() {
        return Err("this operator has no CRD; pass it to Operator::crd".into());
    }
    let mut without_setup = operator.clone();
    without_setup.program().skips_setup = true;
    // The setup runs only if a declaration depends on it.
    match with_defaults(without_setup).or_else(|_| with_defaults(operator.clone())) {
        Ok(completed) => definitions = completed,
        // A declaration may need something that only the operator's Pod has.
        Err(error) => writeln!(
            std::io::stderr(),
            "warning: the CRDs get no default status, because a declaration has failed: {error}"
        )?,
    }
    let program = operator.program();
    if let Some(webhooks) = &program.webhooks {
        definitions = webhooks.definitions(&Installation::new(program, options, definitions)?)?;
    }
    definitions.iter().try_for_each(check_unconverted_versions)?;
    Ok(yaml::documents(&finished(program.with_release_mark(definitions)))?)
}

/// The CRDs as the server stores them, with the annotations that stop deployers from deleting them.
fn finished(mut definitions: Vec<Value>) -> Vec<Value> {
    for definition in &mut definitions {
        empty_values::remove_from(definition);
        protection::keep(definition);
    }
    definitions
}

/// The ServiceAccount `name` of the webhooks, with the roles for their needs in the `watched` namespaces.
pub(super) fn account(
    program: &Program,
    options: &ManifestOptions,
    name: &str,
    watched: Option<&[String]>,
) -> Result<Vec<Value>, BoxError> {
    let options = ManifestOptions { image: None, ..options.clone() };
    let printer = Printer { name: name.into(), ..Printer::new(program, &options)? };
    let mut needs = Needs::new(printer.own_namespace());
    for need in program.webhooks.iter().flat_map(|webhooks| webhooks.needs(&printer.definitions)) {
        needs.add_stated(&need, watched.unwrap_or(&[String::new()]), "the webhooks state that need");
    }
    needs.validate()?;
    Ok(printer.account(&roles(&needs)))
}

/// The CRDs with the default statuses, which depend on the declarations.
fn with_defaults<O: AnyOperator>(mut operator: O) -> Result<Vec<Value>, BoxError> {
    guard::call(|| {
        let mut manager = declare(&mut operator, UNKNOWN_NAMESPACE)?;
        Ok(operator.program().definitions_for(manager.parts().0)?)
    })?
}

fn declare<O: AnyOperator>(operator: &mut O, namespace: &str) -> Result<O::Manager, BoxError> {
    operator.program().adjustments.push(Arc::new(ManagerOptions::without_listener));
    Ok(operator.build(O::connect(Config::for_declarations(namespace))?)?)
}

/// The manifests of one operator.
struct Printer<'a> {
    options: &'a ManifestOptions,
    name: String,
    /// The Secret with the container's variables.
    secret: String,
    definitions: Vec<Value>,
    address: SocketAddr,
    shutdown_timeout: Duration,
}

impl<'a> Printer<'a> {
    fn new(program: &Program, options: &'a ManifestOptions) -> Result<Self, BoxError> {
        let name = program.name.clone();
        if name.len() > 121 || !is_subdomain(&name) {
            return Err(format!(
                "the operator's name {name:?} is not a lower-case DNS subdomain of at most 121 characters"
            )
            .into());
        }
        checked_names(&options.namespace)?;
        checked_names(&options.scraper_namespace)?;
        let is_invalid = |image: &&String| image.is_empty() || !image.chars().all(|it| it.is_ascii_graphic());
        if let Some(image) = options.image.as_ref().filter(is_invalid) {
            return Err(format!("invalid image {image:?}: use a reference such as example.com/operator:1.2").into());
        }
        let settings = program.options();
        let address = settings.address().unwrap_or((Ipv6Addr::UNSPECIFIED, DEFAULT_PORT).into());
        if let Some(clients) = options.port_clients()
            && (address.port() == 0 || !address.ip().is_unspecified())
        {
            let flag = options.flag_names.spelling("listen");
            let variable = if options.flag_names.is_taken("listen") { "" } else { " or $LISTEN" };
            let fix = format!("set {flag}{variable} to a port such as :8080, which other Pods can reach too");
            return Err(format!("{clients} cannot reach {address}; {fix}").into());
        }
        Ok(Printer {
            options,
            secret: format!("{name}{SECRET_SUFFIX}"),
            name,
            definitions: program.definitions()?,
            address,
            shutdown_timeout: settings.shutdown_timeout,
        })
    }

    fn flag(&self, name: &str) -> String {
        self.options.flag_names.spelling(name)
    }

    fn missing_namespace(&self, reason: &str) -> BoxError {
        format!("{reason}; pass {}", self.flag("namespace")).into()
    }

    fn print(&self, manager: &mut ManagerCore) -> Result<String, BoxError> {
        let roles = roles(&manager.declare_needs()?);
        let mut objects = Vec::new();
        if self.options.only_rules {
            objects.extend(roles.iter().map(|(namespace, rules)| self.role(namespace, rules)));
            return Ok(yaml::documents(&objects)?);
        }
        if self.options.namespace.is_none() && roles.keys().any(|namespace| namespace != UNKNOWN_NAMESPACE) {
            let reason = "this operator has permissions outside its own namespace, so its bindings must name that";
            return Err(self.missing_namespace(reason));
        }
        if !self.options.omits_definitions {
            objects.extend(finished(self.definitions.clone()));
            for crd in self.definitions.iter().filter_map(|definition| definition["metadata"]["name"].as_str()) {
                objects.extend(protection::policy(crd, &self.name, &self.labels()));
            }
        }
        objects.extend(self.account(&roles));
        objects.extend(self.aggregated_roles()?);
        let lease_namespaces = manager.lease_namespaces();
        objects.extend(self.options.image.as_ref().map(|image| self.deployment(image, !lease_namespaces.is_empty())));
        if let Some(scraper) = &self.options.scraper_namespace {
            objects.push(policies::network_policy(&self.own_metadata(), self.address.port(), scraper));
        }
        if self.options.has_flow_schema {
            objects.push(self.flow_schema(&lease_namespaces)?);
        }
        Ok(yaml::documents(&objects)?)
    }

    fn flow_schema(&self, lease_namespaces: &BTreeSet<&str>) -> Result<Value, BoxError> {
        let Some(namespace) = &self.options.namespace else {
            return Err(self.missing_namespace("the FlowSchema must name the operator's namespace"));
        };
        if lease_namespaces.is_empty() {
            let reason = "this operator has neither an election nor shards, so it has no Lease";
            return Err(format!("{reason}; omit {}", self.flag("flow-schema")).into());
        }
        // Unlike that of a role, this name cannot have a colon.
        let metadata = self.metadata(&format!("{}.{namespace}", self.name), "");
        Ok(policies::flow_schema(&metadata, &Key::new(namespace, &self.name), lease_namespaces))
    }

    fn scrape_targets(&self, program: &Program) -> Vec<Target> {
        let target = |component, name| Target { component, name, namespace: self.options.namespace.clone() };
        let mut targets = vec![target(Component::Operator, self.name.clone())];
        if program.webhooks.is_some() && !self.options.omits_definitions {
            targets.push(target(Component::WebhookServer, server_name(program)));
        }
        targets
    }

    /// Each target has its own objects, so that a rollback with `--no-crds` keeps those of the webhook server.
    fn monitors(&self, targets: &[Target]) -> Result<Vec<Value>, BoxError> {
        let mut objects = Vec::new();
        if !self.options.has_monitors {
            return Ok(objects);
        }
        let Some(namespace) = &self.options.namespace else {
            return Err(self.missing_namespace("the scrape job in the alerts includes the operator's namespace"));
        };
        for target in targets {
            let pod_labels = labels_of(&target.name);
            let mut metadata = json!({"name": target.name, "namespace": namespace, "labels": pod_labels});
            for label in &self.options.monitor_labels {
                let (key, value) = parse_label(label)
                    .map_err(|why| format!("invalid value {label:?} for {}: {why}", self.flag("prometheus-label")))?;
                metadata["labels"][key] = value.into();
            }
            objects.extend([target.pod_monitor(&metadata, &pod_labels), target.prometheus_rule(&metadata)?]);
        }
        Ok(objects)
    }

    fn account(&self, roles: &BTreeMap<String, Vec<PolicyRule>>) -> Vec<Value> {
        let mut objects = vec![json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": self.own_metadata()})];
        for (namespace, rules) in roles {
            let role = self.role(namespace, rules);
            let binding = self.binding(&role);
            objects.extend([role, binding]);
        }
        objects
    }

    /// Adds their conversion to the CRDs, and returns the other objects of the webhooks.
    fn add_webhooks(&mut self, program: &Program) -> Result<Vec<Value>, BoxError> {
        let Some(webhooks) = program.webhooks.as_ref() else { return Ok(Vec::new()) };
        if self.options.only_rules {
            let [rules, image] = ["rules", "image"].map(|name| self.flag(name));
            writeln!(std::io::stderr(), "note: {rules} leaves out the webhook server's roles; {image} prints them")?;
            return Ok(Vec::new());
        }
        if self.options.omits_definitions {
            let flag = self.flag("no-crds");
            writeln!(std::io::stderr(), "note: {flag} also leaves out the webhooks, which the installed CRDs need")?;
            return Ok(Vec::new());
        }
        let installation = Installation::new(program, self.options, self.definitions.clone())?;
        self.definitions = webhooks.definitions(&installation)?;
        let Some(image) = &self.options.image else {
            let flag = self.flag("image");
            writeln!(std::io::stderr(), "warning: without {flag}, the webhook server and its rules are left out")?;
            return Ok(Vec::new());
        };
        let mut options = self.options.clone();
        match options.arguments.iter_mut().rfind(|argument| *argument == "run") {
            Some(command) => *command = "webhooks".into(),
            None => options.arguments.push("webhooks".into()),
        }
        let server = Printer {
            options: &options,
            name: installation.name.clone(),
            secret: self.secret.clone(),
            definitions: Vec::new(),
            address: (Ipv6Addr::UNSPECIFIED, WEBHOOK_PORT).into(),
            shutdown_timeout: self.shutdown_timeout,
        };
        webhooks.objects(&installation, server.deployment(image, true))
    }

    fn own_namespace(&self) -> &str {
        self.options.namespace.as_deref().unwrap_or(UNKNOWN_NAMESPACE)
    }

    /// Outside the operator's namespace, a name includes that namespace, so that two installations do not share an object.
    fn shared_name(&self) -> String {
        self.options.namespace.as_ref().map_or(self.name.clone(), |namespace| format!("{}:{namespace}", self.name))
    }

    fn labels(&self) -> Value {
        labels_of(&self.name)
    }

    fn own_metadata(&self) -> Value {
        self.metadata(&self.name, self.own_namespace())
    }

    fn metadata(&self, name: &str, namespace: &str) -> Value {
        let mut metadata = json!({"name": name, "labels": self.labels()});
        if !matches!(namespace, "" | UNKNOWN_NAMESPACE) {
            metadata["namespace"] = namespace.into();
        }
        metadata
    }

    fn role(&self, namespace: &str, rules: &[PolicyRule]) -> Value {
        let kind = if namespace.is_empty() { "ClusterRole" } else { "Role" };
        let name = if namespace == self.own_namespace() { self.name.clone() } else { self.shared_name() };
        let rules: Vec<_> = rules.iter().map(PolicyRule::to_json).collect();
        json!({"apiVersion": RBAC_VERSION, "kind": kind, "metadata": self.metadata(&name, namespace), "rules": rules})
    }

    fn binding(&self, role: &Value) -> Value {
        let kind = if role["kind"] == "Role" { "RoleBinding" } else { "ClusterRoleBinding" };
        let mut account = json!({"kind": "ServiceAccount", "name": self.name});
        if let Some(namespace) = &self.options.namespace {
            account["namespace"] = namespace.as_str().into();
        }
        json!({
            "apiVersion": RBAC_VERSION, "kind": kind, "metadata": role["metadata"],
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": role["kind"], "name": role["metadata"]["name"]},
            "subjects": [account],
        })
    }

    /// Adds the namespaced custom resources to the built-in role `view`. `edit` and `admin` get them only on request,
    /// because a user who can create a parent uses the operator's permissions.
    fn aggregated_roles(&self) -> Result<Vec<Value>, BoxError> {
        let specs = self.definitions.iter().map(|definition| &definition["spec"]);
        let specs: Vec<_> = specs.filter(|spec| spec["scope"] == "Namespaced").collect();
        if specs.is_empty() || self.options.omits_aggregated_roles {
            return Ok(Vec::new());
        }
        let role = |level: &str, verbs: &[&str]| {
            let mut metadata = self.metadata(&format!("{}:{level}", self.shared_name()), "");
            metadata["labels"][format!("rbac.authorization.k8s.io/aggregate-to-{level}")] = "true".into();
            let rule =
                |spec: &&Value| json!({"apiGroups": [spec["group"]], "resources": resources_of(spec), "verbs": verbs});
            let rules: Vec<_> = specs.iter().map(rule).collect();
            json!({"apiVersion": RBAC_VERSION, "kind": "ClusterRole", "metadata": metadata, "rules": rules})
        };
        // Kubernetes adds `view` to `edit`, and `edit` to `admin`.
        let mut roles = vec![role("view", &["get", "list", "watch"])];
        if self.options.has_edit_role {
            roles.push(role("edit", &["create", "update", "patch", "delete", "deletecollection"]));
        } else {
            writeln!(
                std::io::stderr(),
                "note: without {}, a namespace's editors and admins get no right to change the custom resources; \
                 kubectl apply leaves an installed ClusterRole {}:edit, which grants it",
                self.flag("edit-role"),
                self.shared_name(),
            )?;
        }
        Ok(roles)
    }

    /// Without Leases, two Pods would both reconcile, so there is never more than one.
    fn deployment(&self, image: &str, has_leases: bool) -> Value {
        let flag = self.flag("listen");
        let listen = format!("{flag}={}", self.address.to_string().trim_start_matches("[::]"));
        // The kubelet would replace `$(NAME)` with a variable.
        let arguments: Vec<_> =
            self.options.arguments.iter().chain([&listen]).map(|it| it.replace('$', "$$")).collect();
        let mut container = json!({
            "name": "operator", "image": image, "args": arguments, "terminationMessagePolicy": "FallbackToLogsOnError",
            "ports": [{"name": "http", "containerPort": self.address.port()}],
            "livenessProbe": {"httpGet": {"path": "/healthz", "port": "http"}},
            "readinessProbe": {"httpGet": {"path": "/readyz", "port": "http"}},
            "resources": {"requests": {"cpu": "50m", "memory": "64Mi"}},
            "securityContext": {
                "runAsNonRoot": true, "readOnlyRootFilesystem": true, "allowPrivilegeEscalation": false,
                "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
            },
        });
        if !self.options.omits_user {
            container["securityContext"]["runAsUser"] = USER.into();
        }
        let secret = &self.secret;
        let variable = |name| json!({"name": name, "valueFrom": {"secretKeyRef": {"name": secret, "key": name}}});
        let mut variables = Vec::from_iter(self.options.variables.iter().map(variable));
        variables.extend(self.options.log_filter.as_deref().map(|filter| match filter {
            // The server stores no empty value, so a deployer would see a change at every apply.
            "" => json!({"name": "RUST_LOG"}),
            _ => json!({"name": "RUST_LOG", "value": filter}),
        }));
        if !variables.is_empty() {
            container["env"] = variables.into();
        }
        let grace_period = self.shutdown_timeout.saturating_add(GRACE_MARGIN).as_secs().min(i32::MAX as u64);
        let pod = json!({"serviceAccountName": self.name, "terminationGracePeriodSeconds": grace_period, "containers": [container]});
        let (replicas, strategy) = match has_leases {
            true => (2, json!({"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 0, "maxSurge": 1}})),
            false => (1, json!({"type": "Recreate"})),
        };
        json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": self.own_metadata(),
            "spec": {
                "replicas": replicas, "strategy": strategy, "selector": {"matchLabels": self.labels()},
                "template": {"metadata": {"labels": self.labels()}, "spec": pod},
            },
        })
    }
}

/// The labels of the Deployment `name`, its Pods and its other objects.
fn labels_of(name: &str) -> Value {
    // A label value has at most 63 characters.
    json!({NAME_LABEL: name[..name.len().min(63)].trim_end_matches(['-', '.'])})
}

fn parse_label(label: &str) -> Result<(&str, &str), BoxError> {
    let (key, value) = label.split_once('=').ok_or("use KEY=VALUE")?;
    LabelSelector::eq(key, value)?;
    if key == NAME_LABEL {
        return Err("that label already has the name of the Deployment; use another key".into());
    }
    Ok((key, value))
}

/// The resource of a CRD, and its `scale` if it has one. The status is the operator's.
fn resources_of(spec: &Value) -> Vec<String> {
    let plural = spec["names"]["plural"].as_str().unwrap_or_default();
    let mut versions = spec["versions"].as_array().into_iter().flatten();
    let has_scale = versions.any(|version| version["subresources"]["scale"].is_object());
    [plural.into()].into_iter().chain(has_scale.then(|| format!("{plural}/scale"))).collect()
}

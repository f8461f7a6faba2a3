//! What an operator needs from its cluster: its manifests, its checks, undeclared requests and dropped status fields.

mod arguments;
mod crds;
mod declared;
mod dropped;
mod live;
mod printed;
mod shards;
mod startup;

use informer_runtime::__private::{AnyOperator, ManifestOptions};
use informer_testkit::{Cluster, Fault};
use informer_tokio::prelude::*;
use informer_tokio::{CheckReport, ManagerHandle};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use serde_json::{Value, json};
use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use test_support::{eventually, recording};

static RUNTIME: LazyLock<tokio::runtime::Runtime> = LazyLock::new(|| tokio::runtime::Runtime::new().unwrap());

/// A kind of sites. Each test that changes the CRD has its own API group.
#[derive(Clone)]
struct Sites {
    group: String,
}

impl Sites {
    fn new(name: &str) -> Self {
        Sites { group: format!("{name}.example.com") }
    }

    fn resource(&self) -> Resource {
        Resource::dynamic(&self.group, "v1", "sites", "Site", true)
    }

    fn plural(&self) -> String {
        self.resource().to_string()
    }

    fn spec(&self) -> impl Fn() -> InformerSpec<DynamicObject> + Send + Sync + use<> {
        let resource = self.resource();
        move || InformerSpec::of(resource.clone())
    }

    fn crd(&self) -> Value {
        let spec = json!({"image": {"type": "string"}, "tier": {"type": "string", "enum": ["free", "paid"]}});
        let status = json!({"record": {"type": "string"}});
        let properties =
            json!({"spec": {"type": "object", "properties": spec}, "status": {"type": "object", "properties": status}});
        let schema = json!({"openAPIV3Schema": {"type": "object", "properties": properties}});
        json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": self.plural()},
            "spec": {
                "group": self.group, "scope": "Namespaced", "names": {"kind": "Site", "plural": "sites"},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
            },
        })
    }

    /// The printed CRD after an edit of its version. It lacks the default status, which the checks must not require.
    fn edited_crd(&self, edit: impl FnOnce(&mut Value)) -> String {
        let mut crd = self.operator().program().definitions().unwrap().remove(0);
        edit(&mut crd["spec"]["versions"][0]);
        crd.to_string()
    }

    /// The CRD of an earlier release, which lacks a field of the spec or the status.
    fn crd_without(&self, part: &str, field: &str) -> String {
        self.edited_crd(|version| _ = fields(version, part).as_object_mut().unwrap().remove(field))
    }

    /// An operator without controllers.
    fn base(&self) -> Operator {
        Operator::new("site-operator", "1").crd(self.crd())
    }

    /// The operator of `docs/getting-started.md`.
    fn operator(&self) -> Operator {
        self.base()
            .controller_with(self.spec(), |sites| sites.manages_kind::<Deployment>().supports_plan().reconcile(deploy))
    }

    fn object(&self, namespace: &str, name: &str) -> String {
        let metadata = json!({"name": name, "namespace": namespace});
        json!({"apiVersion": format!("{}/v1", self.group), "kind": "Site", "metadata": metadata, "spec": {"image": "web"}})
            .to_string()
    }

    /// Null if it does not exist.
    fn get(&self, cluster: &Cluster, key: &str) -> Value {
        cluster.get(&self.plural(), key).unwrap().unwrap_or_default()
    }
}

fn fields<'a>(version: &'a mut Value, part: &str) -> &'a mut Value {
    &mut version["schema"]["openAPIV3Schema"]["properties"][part]["properties"]
}

async fn deploy(site: Obj<DynamicObject>, cx: Context<DynamicObject>) -> Result<End, ReconcileError> {
    let name = site.key().name();
    let labels = json!({"example.com/site": name});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "web", "image": "web"}]}});
    let spec = json!({"selector": {"matchLabels": labels}, "template": template});
    cx.apply_child(
        &site,
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}),
    )
    .await?;
    Ok(End::complete())
}

fn in_namespace(namespace: &str) -> ManifestOptions {
    ManifestOptions { namespace: Some(namespace.into()), ..ManifestOptions::default() }
}

fn manifests(operator: &impl AnyOperator, options: &ManifestOptions) -> String {
    informer_runtime::__private::manifests(operator, options).unwrap()
}

fn parse(yaml: &str) -> Vec<Value> {
    yaml.split("---\n").skip(1).map(|document| serde_saphyr::from_str(document).unwrap()).collect()
}

/// Runs kubectl as the administrator. `command` is split at its spaces. After a failure it returns standard error.
fn run_kubectl(cluster: &Cluster, command: &str, input: &str) -> Result<String, String> {
    let mut kubectl = Command::new("kubectl");
    kubectl.arg("--kubeconfig").arg(cluster.kubeconfig().unwrap()).args(command.split(' '));
    kubectl.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = kubectl.spawn().expect("kubectl is not in PATH");
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    if output.status.success() { Ok(stdout) } else { Err(stderr) }
}

fn check(operator: &Operator, config: &Config) -> CheckReport {
    RUNTIME.block_on(operator.manager(Client::connect(config.clone()).unwrap()).unwrap().check()).unwrap()
}

/// Repeats the check until its report has `expected`, because the server applies a change of a role or CRD a moment late.
#[track_caller]
fn await_report(operator: &Operator, config: &Config, expected: &str) -> String {
    eventually(&format!("a report with {expected:?}"), || {
        let report = check(operator, config).to_string();
        if report.contains(expected) { Ok(report) } else { Err(report) }
    })
}

/// A replica with all of its checks. Dropping it stops it.
struct Checked(ManagerHandle);

impl Checked {
    fn start(operator: &Operator, config: &Config) -> Self {
        let operator = operator.clone().options(|options| options.handle_signals(false).listen(([127, 0, 0, 1], 0)));
        let manager = operator.manager(Client::connect(config.clone()).unwrap()).unwrap();
        let handle = manager.handle();
        RUNTIME.spawn(manager.run());
        Checked(handle)
    }

    fn get(&self, path: &str) -> String {
        let config = Config::from_url(&format!("http://{}", self.0.local_addr().unwrap())).unwrap();
        test_support::http::Endpoint(config).ask("GET", path, "").body
    }

    fn await_unmet_need(&self) {
        eventually("the replica to report an unmet need", || {
            self.get("/readyz").contains("a permission is missing, or a CRD")
        });
        assert!(!self.0.is_ready() && self.0.is_healthy());
    }

    fn await_ready_leader(&self) {
        eventually("the replica to be ready and to lead", || self.0.is_ready() && self.0.is_leader());
    }
}

impl Drop for Checked {
    fn drop(&mut self) {
        self.0.stop();
    }
}

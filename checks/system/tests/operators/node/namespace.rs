//! [`Namespace`]: one test's part of the node.

use crate::reconciles::crd;
use informer_runtime::__private::{ManifestOptions, crds, manifests};
use informer_tokio::prelude::*;
use serde_json::{Value, json};
use std::io::Write;
use std::process::{Command, Stdio};
use std::time::Instant;
use test_support::{Check, Replica};

/// The kubelet's back-off reaches five minutes.
const TIMEOUT: Duration = Duration::from_secs(360);
/// Most checks start kubectl, which takes CPU time from the node.
const PAUSE: Duration = Duration::from_secs(1);

/// Dropping it deletes the namespace, after printing its objects and Events if the test has failed.
pub(super) struct Namespace {
    pub(super) name: String,
}

impl Namespace {
    pub(super) fn new(prefix: &str) -> Self {
        // Anywhere else, kubectl would reach the developer's own cluster.
        assert!(std::env::var_os("INFORMER_ON_NODE").is_some(), "run this test with checks/peers/node/test");
        let namespace = Namespace { name: format!("{prefix}-{}", std::process::id()) };
        namespace.kubectl(&format!("create namespace {}", namespace.name));
        namespace.kubectl("wait --for=create --timeout=5m serviceaccount/default");
        namespace
    }

    /// Runs kubectl in this namespace as the administrator. A shell parses `arguments`.
    #[track_caller]
    pub(super) fn kubectl(&self, arguments: &str) -> String {
        self.try_kubectl(arguments, "").unwrap()
    }

    pub(super) fn try_kubectl(&self, arguments: &str, input: &str) -> Result<String, String> {
        output(Command::new("sh").arg("-c").arg(format!("kubectl --namespace {} {arguments}", self.name)), input)
    }

    /// Applies JSON or YAML.
    #[track_caller]
    pub(super) fn apply(&self, objects: impl ToString) {
        self.try_kubectl("apply --server-side --force-conflicts -f -", &objects.to_string()).unwrap();
    }

    /// Reads an object such as `pod/orders-0`. It is null if there is none.
    #[track_caller]
    pub(super) fn get(&self, object: &str) -> Value {
        let text = self.kubectl(&format!("get {object} --ignore-not-found --output json"));
        if text.is_empty() { Value::Null } else { serde_json::from_str(&text).unwrap() }
    }

    pub(super) fn apply_db(&self, name: &str, spec: Value) {
        self.apply(json!({"apiVersion": "example.com/v1", "kind": "Db", "metadata": {"name": name}, "spec": spec}));
    }

    /// A condition of an object such as `db/orders`. It is null if there is none.
    pub(super) fn condition(&self, object: &str, name: &str) -> Value {
        let object = self.get(object);
        let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
        conditions.find(|condition| condition["type"] == name).cloned().unwrap_or_default()
    }

    /// An operator of this namespace's `Db`s, without controllers.
    pub(super) fn operator(&self, version: &str) -> Operator {
        Operator::new(&self.name, version).crd(crd()).namespaces([&self.name])
    }

    /// Installs and starts an operator.
    pub(super) fn run(&self, operator: &Operator) -> Replica {
        self.install(operator);
        self.start(operator)
    }

    /// Applies an operator's printed CRDs, ServiceAccount and roles. The policies are left out, so that any release can
    /// follow any other.
    pub(super) fn install(&self, operator: &Operator) {
        let options = ManifestOptions {
            namespace: Some(self.name.clone()),
            omits_definitions: true,
            ..ManifestOptions::default()
        };
        self.apply(crds(operator).unwrap() + &manifests(operator, &options).unwrap());
        wait_for("the CRD", || self.try_kubectl("get dbs", ""));
    }

    /// Starts an operator in this process, as the ServiceAccount that was installed.
    pub(super) fn start(&self, operator: &Operator) -> Replica {
        let operator = operator.clone().options(|options| options.handle_signals(false));
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let client = Client::connect(self.account()).unwrap();
        let manager = runtime.block_on(async { operator.manager(client) }).unwrap();
        Replica::spawn(manager.handle(), move || runtime.block_on(manager.run()))
    }

    fn account(&self) -> Config {
        let mut kubeconfig: Value = serde_json::from_str(&self.kubectl("config view --flatten --output json")).unwrap();
        kubeconfig["users"][0]["user"] = json!({"token": self.kubectl(&format!("create token {}", self.name))});
        kubeconfig["contexts"][0]["context"]["namespace"] = json!(self.name);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, kubeconfig.to_string()).unwrap();
        Config::from_kubeconfig(file.path(), None).unwrap()
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for arguments in ["describe dbs", "get statefulsets,pods,pvc", "events"] {
                eprintln!("{}", self.try_kubectl(arguments, "").unwrap_or_else(|error| error));
            }
        }
        drop(self.try_kubectl(&format!("delete namespace {} --wait=false", self.name), ""));
    }
}

/// Like `eventually`, at the pace of a kubelet.
#[track_caller]
pub(super) fn wait_for<C: Check>(what: &str, mut check: impl FnMut() -> C) -> C::Found {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match check().into_result() {
            Ok(found) => return found,
            Err(why) => assert!(Instant::now() < deadline, "timed out waiting for: {what}\n{why}"),
        }
        std::thread::sleep(PAUSE);
    }
}

/// The trimmed standard output of a command, or its standard error if it fails.
pub(super) fn output(command: &mut Command, input: &str) -> Result<String, String> {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).trim().into())
    } else {
        Err(format!("{:?}: {}", command.get_args(), String::from_utf8_lossy(&output.stderr)))
    }
}

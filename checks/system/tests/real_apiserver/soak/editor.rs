//! [`Editor`]: the users and the administrator of one namespace.

use super::etcd::latest_revision;
use super::history::{HandEdit, History, Kind};
use crate::harness::Cluster;
use informer_core::rng::Rng;
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use test_support::http::Endpoint;

const APPS: u64 = 30;

pub(crate) struct Editor {
    admin: Endpoint,
    etcd: Endpoint,
    kubeconfig: PathBuf,
    namespace: &'static str,
    rng: Rng,
    edits: u64,
    /// The kubectl commands that succeeded.
    pub(crate) hand_edits: u64,
}

impl Editor {
    /// Sends its requests to the API server of `cluster`.
    pub(crate) fn new(cluster: &Cluster, etcd: Endpoint, namespace: &'static str, rng: Rng) -> Self {
        let kubeconfig = cluster.kubeconfig("admin");
        Editor { admin: cluster.admin(), etcd, kubeconfig, namespace, rng, edits: 0, hand_edits: 0 }
    }

    /// Makes one random change through the API.
    pub(crate) fn edit(&mut self, history: &mut History) {
        let name = format!("app-{}", self.rng.below(APPS));
        match self.rng.below(100) {
            0..2 => self.change_secret(),
            2..10 => {
                if let Some(app) = history.get(Kind::App, &name) {
                    self.delete_app(app);
                }
            }
            10..17 => _ = self.send("PATCH", Kind::Deployment, &name, &json!({"spec": {"replicas": 0}})),
            17..24 => {
                let delete = || self.send("DELETE", Kind::Service, &name, &json!({}));
                self.delete_child(history, Kind::Service, &name, delete);
            }
            _ => self.apply_app(&name),
        }
    }

    /// Changes a random Deployment with kubectl. Returns the command, or `None` if the Deployment was missing or changed.
    pub(crate) fn edit_by_hand(&mut self, history: &mut History) -> Option<String> {
        self.edits += 1;
        let count = history.all(Kind::Deployment).count().max(1);
        let deployment = history.all(Kind::Deployment).nth(self.rng.below(count as u64) as usize)?;
        let name = deployment["metadata"]["name"].as_str().unwrap().to_string();
        let image = format!("hand:{}", self.edits);
        // In turn, so that a short run has each of them.
        let command = match self.hand_edits % 5 {
            0 => format!("replace -f {} -o json", self.write_manifest(&name, &image)),
            1 => format!("set image deployment/{name} app={image} -o json"),
            2 => format!("delete deployment/{name} --wait=false"),
            3 => format!("label deployment/{name} example.com/app=hand-{0} note={0} --overwrite", self.edits),
            _ => format!("scale deployment/{name} --replicas=4"),
        };
        if command.starts_with("delete") {
            self.delete_child(history, Kind::Deployment, &name, || self.kubectl(&command))?;
        } else if command.ends_with("-o json") {
            let changed: Value = serde_json::from_str(&self.kubectl(&command)?).unwrap();
            let revision = changed["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap();
            history.expect(HandEdit::Update { revision });
        } else {
            // The history allows any change of labels and replicas, and checks them when it has converged.
            self.kubectl(&command)?;
        }
        self.hand_edits += 1;
        Some(command)
    }

    /// Writes a Deployment without the operator's owner reference and annotations, and returns the file's name.
    fn write_manifest(&self, name: &str, image: &str) -> String {
        let labels = json!({"example.com/app": name});
        let template =
            json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", "image": image}]}});
        let manifest = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name, "labels": labels},
            "spec": {"selector": {"matchLabels": labels}, "template": template},
        });
        let file = format!("{name}.json");
        fs::write(self.kubeconfig.with_file_name(&file), manifest.to_string()).unwrap();
        file
    }

    fn kubectl(&self, command: &str) -> Option<String> {
        let mut kubectl = Command::new("kubectl");
        kubectl.current_dir(self.kubeconfig.parent().unwrap()).arg("--kubeconfig").arg(&self.kubeconfig);
        kubectl.args(["--cache-dir", "kubectl-cache", "--namespace", self.namespace]).args(command.split(' '));
        let output = kubectl.output().expect("kubectl is not in PATH");
        if output.status.success() {
            return Some(String::from_utf8(output.stdout).unwrap());
        }
        let error = String::from_utf8_lossy(&output.stderr);
        let is_race =
            ["not found", "no objects passed", "Operation cannot be fulfilled"].iter().any(|it| error.contains(it));
        assert!(is_race, "kubectl {command}: {error}");
        None
    }

    /// Runs `delete`, and reports the deletion to the history if it succeeds.
    fn delete_child<T>(
        &self,
        history: &mut History,
        kind: Kind,
        name: &str,
        delete: impl Fn() -> Option<T>,
    ) -> Option<T> {
        let first = latest_revision(&self.etcd) + 1;
        let result = delete()?;
        history.expect(HandEdit::Deletion { kind, name: name.into(), revisions: first..=latest_revision(&self.etcd) });
        Some(result)
    }

    pub(crate) fn change_secret(&mut self) {
        self.edits += 1;
        self.send("PATCH", Kind::Secret, "credentials", &json!({"stringData": {"PASSWORD": self.edits.to_string()}}));
    }

    pub(crate) fn apply_app(&mut self, name: &str) {
        self.edits += 1;
        let edit = self.edits;
        let replicas = 1 + self.rng.below(3);
        let mut spec = json!({"image": format!("app:{edit}"), "replicas": replicas, "secret": "credentials"});
        if self.rng.below(3) == 0 {
            spec["image"] = json!(format!("app:{edit}-alone"));
            spec["service"] = json!(false);
        }
        if self.rng.below(2) == 0 {
            spec["args"] = json!(["--a", "--b", "--c"][self.rng.below(3) as usize..]);
        }
        let app = json!({"apiVersion": "example.com/v1", "kind": "App", "metadata": {"name": name}, "spec": spec});
        self.send("APPLY", Kind::App, &format!("{name}?fieldManager=user"), &app);
    }

    pub(crate) fn delete_all(&self, history: &History) {
        for app in history.all(Kind::App) {
            self.delete_app(app);
        }
    }

    /// Without a precondition, kube-apiserver ignores a finalizer that is added while it handles the delete.
    fn delete_app(&self, app: &Value) {
        let metadata = &app["metadata"];
        let preconditions = json!({"uid": metadata["uid"], "resourceVersion": metadata["resourceVersion"]});
        self.send("DELETE", Kind::App, metadata["name"].as_str().unwrap(), &json!({"preconditions": preconditions}));
    }

    /// Returns `None` if the object is missing or has changed, or the server is not ready.
    fn send(&self, method: &str, kind: Kind, name: &str, body: &Value) -> Option<Value> {
        let (group, plural) = match kind {
            Kind::App => ("apis/example.com", "apps"),
            Kind::Deployment => ("apis/apps", "deployments"),
            Kind::Service => ("api", "services"),
            Kind::Secret => ("api", "secrets"),
            Kind::Token => ("api", "configmaps"),
            Kind::Lease => ("apis/coordination.k8s.io", "leases"),
        };
        let path = format!("/{group}/v1/namespaces/{}/{plural}/{name}", self.namespace);
        let response = self.admin.ask(method, &path, &body.to_string());
        assert!(matches!(response.status, ..300 | 404 | 409 | 429 | 503), "{method} {path}: {}", response.body);
        (response.status < 300).then(|| response.json())
    }
}

//! The life of an operator with webhooks, by the manual's commands. `peers/node/test` imports the two releases as images.

use super::namespace::{Namespace, output, wait_for};
use informer_blocking::prelude::*;
use serde_json::json;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::{fs, thread};

const BEFORE: &str = "queues_before";
const AFTER: &str = "queues";
const SERVER: &str = "queue-operator-webhooks";
const OLD_QUEUES: Resource = Resource::namespaced("example.com", "v1beta1", "queues", "Queue");

struct Site {
    ops: Namespace,
    folder: tempfile::TempDir,
}

impl Site {
    /// Makes a certificate, and adds it to the bundle.
    fn issue(&self) {
        let script = format!(
            "openssl req -x509 -newkey rsa:2048 -nodes -days 1 -keyout tls.key -out tls.crt -subj /CN=webhooks \
             -addext subjectAltName=DNS:{SERVER}.{}.svc && cat tls.crt >> bundle.crt",
            self.ops.name
        );
        output(Command::new("sh").args(["-c", &script]).current_dir(&self.folder), "").unwrap();
    }

    fn store_certificate(&self) {
        let folder = self.folder.path().display();
        let files = format!("--cert {folder}/tls.crt --key {folder}/tls.key");
        self.ops.apply(self.ops.kubectl(&format!("create secret tls {SERVER}-tls {files} --dry-run=client -o json")));
    }

    fn manifests(&self, release: &str, flags: &str) -> String {
        let program = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("debug/examples").join(release);
        let arguments =
            format!("manifests --namespace {} --image {release}:1 --webhook-ca bundle.crt {flags}", self.ops.name);
        output(Command::new(program).args(arguments.split_whitespace()).current_dir(&self.folder), "").unwrap()
    }

    fn install(&self, manifests: &str) {
        self.ops
            .try_kubectl("apply --server-side -f - -l app.kubernetes.io/component=webhook-server", manifests)
            .unwrap();
        self.await_rollout(SERVER);
        self.apply(manifests);
    }

    fn apply(&self, manifests: &str) {
        self.ops.try_kubectl("apply --server-side -f -", manifests).unwrap();
        self.await_rollout("queue-operator");
    }

    fn await_rollout(&self, name: &str) {
        self.ops.kubectl(&format!("rollout status deployment/{name} --timeout 5m"));
    }

    /// Waits until the earlier Pods have ended, and the operator has reconciled a write from after that.
    fn settle(&self, tenant: &Namespace) {
        wait_for("four Pods", || self.ops.kubectl("get pods -o name").lines().count() == 4);
        let written = tenant.get("queues.v1beta1.example.com/a")["spec"]["size"].as_i64().unwrap();
        wait_for("the child", || {
            tenant.get("configmap/a")["data"]["size"].as_str().is_some_and(|it| it.parse::<i64>().unwrap() > written)
        });
    }
}

/// Edits the spec until `stop` is closed. Returns the number of writes, and their errors.
fn keep_writing(namespace: &str, stop: &Receiver<()>) -> (u32, Vec<Error>) {
    let queues = Client::connect_default().unwrap().api_of::<DynamicObject>(OLD_QUEUES);
    let mut size = 0;
    let mut errors = Vec::new();
    while stop.recv_timeout(Duration::from_millis(100)) == Err(RecvTimeoutError::Timeout) {
        size += 1;
        errors.extend(queues.merge_patch(&Key::new(namespace, "a"), &json!({"spec": {"size": size}})).err());
    }
    (size, errors)
}

#[test]
#[ignore = "needs a real node"]
fn no_write_fails_through_a_restart_a_renewal_an_upgrade_and_a_rollback() {
    let site = Site { ops: Namespace::new("webhooks"), folder: tempfile::tempdir().unwrap() };
    let tenant = Namespace::new("queues");
    site.ops.kubectl(&format!("label namespace {} pod-security.kubernetes.io/enforce=restricted", site.ops.name));
    site.issue();
    site.store_certificate();
    site.install(&site.manifests(BEFORE, ""));
    let queue = |size| json!({"apiVersion": "example.com/v1beta1", "kind": "Queue", "metadata": {"name": "a"}, "spec": {"subject": "orders", "size": size}});
    assert!(tenant.try_kubectl("create -f -", &queue(-1).to_string()).unwrap_err().contains("spec.size is negative"));
    tenant.apply(queue(0));
    let (stop, stopped) = channel();
    let namespace = tenant.name.clone();
    let writer = thread::spawn(move || keep_writing(&namespace, &stopped));

    site.ops.kubectl(&format!("rollout restart deployment/{SERVER}"));
    site.await_rollout(SERVER);
    site.settle(&tenant);

    site.issue();
    site.install(&site.manifests(BEFORE, ""));
    site.store_certificate();
    let logs = || site.ops.kubectl(&format!("logs -l app.kubernetes.io/name={SERVER}"));
    wait_for("the new certificate", || logs().matches("serving a new certificate").count() == 2);
    fs::copy(site.folder.path().join("tls.crt"), site.folder.path().join("bundle.crt")).unwrap();
    site.install(&site.manifests(BEFORE, ""));

    let upgrade = site.manifests(AFTER, "");
    site.install(&upgrade);
    site.settle(&tenant);
    // As the next release would.
    site.apply(
        &upgrade
            .replace("storage: true", "WAS")
            .replace("storage: false", "storage: true")
            .replace("WAS", "storage: false"),
    );
    site.settle(&tenant);
    assert_eq!(site.ops.get("crd/queues.example.com")["status"]["storedVersions"], json!(["v1beta1", "v1"]));

    let rollback = site.manifests(BEFORE, "--no-crds");
    site.apply(&rollback);
    site.settle(&tenant);
    let spec = tenant.get("queues.v1.example.com/a")["spec"].take();
    assert_eq!([&spec["topic"], &spec["retryTopic"]], ["orders", "orders-retry"]);
    drop(stop);
    let (writes, errors) = writer.join().unwrap();
    println!("{writes} writes");
    assert!(writes > 100 && errors.is_empty(), "of {writes} writes: {errors:?}");

    site.ops.try_kubectl("delete -f -", &rollback).unwrap();
    tenant.kubectl(&format!("delete namespace {} --timeout 5m", tenant.name));
    site.ops.kubectl("delete crd queues.example.com --timeout 5m");
    site.ops.try_kubectl("delete --ignore-not-found -f -", &upgrade).unwrap();
    assert!(
        !site
            .ops
            .kubectl("get validatingwebhookconfigurations,mutatingwebhookconfigurations,deployments")
            .contains("queue")
    );
}

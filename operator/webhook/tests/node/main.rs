//! The life of an operator with webhooks on a real node, by the manual's own commands and under steady writes.
//!
//! `checks/peers/node/test-webhooks` runs these tests. They drain the node, so they share it with no others.
#![cfg(unix)]

mod site;
mod traffic;

use serde_json::json;
use site::Site;
use std::process::Command;
use test_support::Process;
use traffic::{Traffic, next_size};

const SERVER_PODS: &str = "-n ops -l app.kubernetes.io/name=queue-operator-webhooks";
const NO_ERRORS: [&str; 0] = [];

// The parts by which the manual's recipes are found.
const APPLY_SERVER: &str = "until old=";
const APPLY_REST: &str = "--server-side -f all.yaml &&";
const ALLOW_DELETION: &str = "kubectl annotate crd queues.example.com informer-allow-deletion=true";
const REMOVE_OPERATOR: &str = "site:1 | kubectl delete";
const NEW_CERTIFICATE: &str = "openssl req";
const STORE_CERTIFICATE: &str = "create secret tls";

impl Site {
    fn start_cert_manager(&self) -> Process {
        self.run("kubectl apply --server-side -f $ADD_ONS/crds");
        self.wait_for("kubectl wait --for=condition=Established -f $ADD_ONS/crds");
        let command = Command::new(format!("{}/bin/cert-manager", std::env::var("ADD_ONS").unwrap()));
        Process::spawn("cert-manager".into(), command, self.folder.path().join("cert-manager.log"))
    }

    fn install(&mut self, release: u8) {
        self.release = release;
        self.follow(APPLY_SERVER);
        self.follow(APPLY_REST);
    }

    fn install_with_helm(&mut self, release: u8) {
        self.release = release;
        self.follow(APPLY_SERVER);
        self.follow("helm upgrade --install");
    }

    fn create_queue(&self) {
        let queue = json!({
            "apiVersion": "example.com/v1beta1", "kind": "Queue", "metadata": {"name": "a"},
            "spec": {"subject": "orders", "size": 0},
        });
        self.wait_for(&format!("kubectl create -n shop -f - <<<'{queue}'"));
        self.wait_for("kubectl get -n shop configmap/a");
    }

    /// Waits until the earlier Pods have ended, and the operator has reconciled a write from after that.
    fn settle(&self) {
        self.run("kubectl rollout status -n ops deployment/queue-operator");
        self.wait_for("[ $(kubectl get pods -n ops -o name | wc -l) = 4 ]");
        let size = next_size();
        self.wait_for(&format!("[ $(kubectl get -n shop configmap/a -o jsonpath={{.data.size}}) -gt {size} ]"));
        assert_eq!(self.run("kubectl get -n shop configmap/a -o jsonpath={.data.topic}"), "orders");
    }

    fn await_new_certificate(&self) {
        // An edit of a Pod makes the kubelet refresh its volumes.
        self.wait_for(&format!(
            "kubectl annotate pods {SERVER_PODS} --overwrite refreshed=$RANDOM
             [ $(kubectl logs {SERVER_PODS} | grep -c 'serving a new certificate') = 2 ]"
        ));
    }

    /// The last steps of "remove everything".
    fn remove_webhooks(&self) {
        self.follow("delete mutatingwebhookconfiguration");
        self.follow("delete --ignore-not-found -f all.yaml");
        self.run("kubectl run -n shop web --image web --labels example.com/inject=true --dry-run=server");
        let kinds =
            "mutatingwebhookconfigurations,validatingwebhookconfigurations,crds,clusterroles,deploy,pdb,secrets";
        let left = self.run(&format!("kubectl get -n ops {kinds} -o name"));
        assert!(!left.contains("queue"), "{left}");
        self.run("kubectl delete namespace ops shop");
    }
}

#[test]
#[ignore = "needs a real node"]
fn kubectl_and_cert_manager_fail_no_write_from_an_upgrade_to_a_retired_version() {
    let mut site = Site::new();
    let _cert_manager = site.start_cert_manager();
    site.install(1);
    site.create_queue();
    let traffic = Traffic::start("v1beta1");
    site.install(2);
    site.settle();
    let errors = traffic.stop();
    let precedes_injection = |error: &String| error.contains("conversion webhook") && error.contains("x509");
    assert!(errors.iter().all(precedes_injection), "{errors:#?}");

    let traffic = Traffic::start("v1beta1");
    site.run("kubectl rollout undo -n ops deployment/queue-operator-webhooks");
    site.wait_for(&format!("kubectl logs {SERVER_PODS} | grep 'not ready: cannot convert'"));
    site.try_run("kubectl rollout status -n ops deployment/queue-operator-webhooks --timeout 15s").unwrap_err();
    site.run("kubectl apply --server-side --force-conflicts -f all.yaml");
    site.settle();

    // For longer than an evicted server keeps serving.
    let blocked = site.try_run("kubectl drain node --timeout 25s").unwrap_err();
    site.run("kubectl uncordon node; kubectl rollout status -n ops deployment/queue-operator-webhooks");
    assert!(blocked.contains("disruption budget"), "{blocked}");
    site.settle();

    let renew = json!([{"op": "add", "path": "/status/conditions/-", "value": {"type": "Issuing", "status": "True"}}]);
    site.run(&format!(
        "kubectl patch -n ops certificate/queue-operator-webhooks --subresource status --type json -p '{renew}'"
    ));
    site.await_new_certificate();

    site.install(3);
    site.release = 1;
    site.follow("--no-crds --namespace ops --image example.com/site:1 | kubectl apply");
    site.settle();
    site.install(3);
    site.settle();
    assert_eq!(traffic.stop(), NO_ERRORS);

    let traffic = Traffic::start("v1");
    site.follow("storedVersions");
    site.follow(r#""conversion":null"#);
    site.install(4);
    site.settle();
    assert_eq!(traffic.stop(), NO_ERRORS);

    site.follow("api-resources");
    // Not in the foreground, because the garbage collector still knows this object by its retired version.
    site.run("kubectl delete queues --all --all-namespaces");
    assert_eq!(site.run("kubectl get queues.v1.example.com --all-namespaces -o name"), "");
    site.follow(REMOVE_OPERATOR);
    site.follow("informer-allow-deletion=true &&");
    site.remove_webhooks();
}

#[test]
#[ignore = "needs a real node"]
fn helm_and_an_own_certificate_fail_no_request_in_a_renewal_upgrades_and_a_rollback() {
    let mut site = Site::new();
    site.run("mkdir -p chart/templates; echo '{apiVersion: v2, name: queues, version: 1.0.0}' >chart/Chart.yaml");
    site.follow(NEW_CERTIFICATE);
    site.follow(STORE_CERTIFICATE);
    site.run("cp tls.crt bundle.crt");
    site.flags = "--webhook-ca bundle.crt";
    site.install_with_helm(1);
    site.create_queue();
    let refused = site.try_run(r#"kubectl patch -n shop queue/a --type merge -p '{"spec":{"size":-1}}'"#).unwrap_err();
    assert!(refused.contains(r#"The Queue "a" is invalid: spec.size: is negative"#), "{refused}");
    let traffic = Traffic::start("v1beta1");
    site.install_with_helm(2);
    site.settle();

    site.follow(NEW_CERTIFICATE);
    site.run("cat tls.crt >>bundle.crt");
    site.install_with_helm(2);
    site.follow(STORE_CERTIFICATE);
    site.await_new_certificate();
    site.run("cp tls.crt bundle.crt");

    site.install_with_helm(3);
    site.run("helm rollback queue-operator 1 --namespace ops --wait");
    site.settle();
    assert_eq!(site.run("kubectl get -n shop queue/a -o jsonpath={.spec.retryTopic}"), "orders-retry");
    assert_eq!(traffic.stop(), NO_ERRORS);

    site.run("kubectl delete namespace shop; kubectl create namespace shop");
    site.create_queue();
    site.follow("--cascade=foreground");
    site.run("helm uninstall queue-operator --namespace ops; kubectl delete crd queues.example.com");
    site.remove_webhooks();
}

#[test]
#[ignore = "needs a real node"]
fn rescue_ends_a_deletion_that_hangs_without_the_operator_and_its_converter() {
    let mut site = Site::new();
    let _cert_manager = site.start_cert_manager();
    site.install(2);
    site.create_queue();
    assert!(!site.run("operator check").contains("no ready Pod"));
    site.follow(REMOVE_OPERATOR);
    site.wait_for("[ $(kubectl get pods -n ops -o name | wc -l) = 2 ]");
    site.run(ALLOW_DELETION);
    site.run("kubectl delete --ignore-not-found --wait=false -f all.yaml; kubectl delete secrets -n ops --all");
    site.wait_for("[ $(kubectl get pods -n ops -o name | wc -l) = 0 ]");
    assert!(site.run("operator check").contains("ops/queue-operator-webhooks has no ready Pod"));

    site.follow(APPLY_SERVER);
    site.follow("base64 -d");
    site.follow("--for=delete");
    site.follow(REMOVE_OPERATOR);
    site.remove_webhooks();
}

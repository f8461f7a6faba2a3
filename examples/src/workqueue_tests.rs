//! Runs both `workqueue_controller` examples as processes, against the simulator.

use informer_testkit::Cluster;
use serde_json::json;
use std::process::Command;
use test_support::{Process, build_programs, eventually};

fn check(example: &str) {
    let programs = build_programs(&["--example", "workqueue_controller", "--example", "workqueue_controller_tokio"]);
    let cluster = Cluster::simulated().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("kubeconfig");
    let settings = json!({
        "current-context": "sim",
        "contexts": [{"name": "sim", "context": {"cluster": "sim"}}],
        "clusters": [{"name": "sim", "cluster": {"server": cluster.config().server.to_string()}}],
    });
    std::fs::write(&kubeconfig, settings.to_string()).unwrap();
    let mut command = Command::new(programs.join("examples").join(example));
    command.arg("--kubeconfig").arg(kubeconfig);
    let process = Process::spawn(example.into(), command, folder.path().join("log"));

    let apply = |name: &str, failures: &str| {
        let metadata = json!({"namespace": "demo", "name": name, "labels": {"app": "shop", "failures": failures}});
        cluster.apply(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}).to_string()).unwrap();
    };
    let expect = |text: &str| {
        eventually(text, || {
            let log = process.log();
            if log.contains(text) { Ok(()) } else { Err(log) }
        });
    };

    // As many broken objects as there are workers.
    apply("broken", "99");
    apply("invalid", "x");
    expect("demo/broken: attempt 6 failed: the backend is unavailable");
    expect("demo/invalid: attempt 6 failed: invalid digit");
    apply("good", "0");
    expect("ConfigMaps of the app shop: 3");
    expect("demo/good synced after 0 retries");
    apply("flaky", "2");
    expect("demo/flaky synced after 2 retries");
}

#[test]
fn workqueue_controller_retries_and_reads_its_index() {
    check("workqueue_controller");
}

#[test]
fn workqueue_controller_on_tokio_retries_and_reads_its_index() {
    check("workqueue_controller_tokio");
}

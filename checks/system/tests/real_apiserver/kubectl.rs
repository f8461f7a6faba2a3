//! Informers see the changes that kubectl makes, and cache what kubectl reads.

use crate::harness::cluster;
use crate::watcher::{View, Watcher};
use informer_core::Key;
use informer_runtime::informers::informer::InformerSpec;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::Value;
use std::path::Path;
use std::process::Command;

fn kubectl(kubeconfig: &Path, namespace: &str, arguments: &[&str]) -> String {
    let mut kubectl = Command::new("kubectl");
    kubectl.arg("--kubeconfig").arg(kubeconfig).args(["--namespace", namespace]).args(arguments);
    let output = kubectl.output().expect("kubectl is not in PATH");
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("kubectl prints text")
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn kubectl_changes_are_seen_and_its_reads_match_the_cache() {
    let cluster = cluster();
    let namespace = cluster.namespace("kubectl");
    let kubeconfig = cluster.kubeconfig("admin");
    let run = |arguments: &[&str]| kubectl(&kubeconfig, &namespace, arguments);
    run(&["create", "configmap", "a", "--from-literal=k=v"]);
    let watchers = Watcher::synced_pair(&cluster.config("admin"), Some(&namespace), InformerSpec::<ConfigMap>::new);
    run(&["create", "configmap", "b", "--from-literal=k=v"]);
    run(&["label", "configmap", "b", "tier=web"]);
    run(&["label", "configmap", "b", "tier=web", "--overwrite"]);
    run(&["annotate", "configmap", "a", "note=x"]);
    run(&["create", "configmap", "c"]);
    run(&["delete", "configmap", "c"]);
    let listed: Value = serde_json::from_str(&run(&["get", "configmaps", "-o", "json"])).unwrap();
    let text = |item: &Value, name: &str| item["metadata"][name].as_str().unwrap_or_default().to_string();
    let items = listed["items"].as_array().unwrap().iter();
    let listed: View = items
        .map(|item| {
            let key = Key::new(&text(item, "namespace"), &text(item, "name")).to_string();
            (key, (text(item, "uid"), text(item, "resourceVersion")))
        })
        .collect();
    for watcher in watchers {
        watcher.agrees_with(&cluster.admin());
        assert_eq!(watcher.cached(), listed, "{}", watcher.name);
        for seen in watcher.seen() {
            // Setting a label to its current value changes nothing, so the server sends no event.
            assert_eq!(seen.story("kubectl/b"), ["added", "updated"], "{}", watcher.name);
            assert_eq!(seen.story("kubectl/a"), ["added", "updated"], "{}", watcher.name);
            assert_eq!(seen.story("kubectl/c"), ["added", "deleted"], "{}", watcher.name);
        }
        watcher.stop();
    }
}

//! The manifests of other projects' releases apply as children, and then cost nothing.

use super::*;
use informer_testkit::Cluster;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

fn yaml_files(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    let files = |path: PathBuf| if path.is_dir() { yaml_files(&path) } else { vec![path] };
    paths.into_iter().flat_map(files).filter(|path| path.extension().is_some_and(|name| name == "yaml")).collect()
}

/// The objects by kind, namespace and name. A later file replaces an earlier one's object.
fn objects(cluster: &Cluster, folder: &Path) -> Vec<Value> {
    let mut objects = BTreeMap::new();
    for file in yaml_files(folder) {
        // kubectl only converts the file to JSON.
        let mut kubectl = Command::new("kubectl");
        kubectl.arg("--kubeconfig").arg(cluster.kubeconfig().unwrap());
        let output = kubectl
            .args(["annotate", "example.com/absent-", "--local", "-o", "json", "-f"])
            .arg(&file)
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8(output.stdout).unwrap();
        for object in serde_json::Deserializer::from_str(&text).into_iter::<Value>().map(Result::unwrap) {
            // Namespaces and CRDs go first. Webhooks go last, because no server answers them.
            let stage = match object["kind"].as_str().unwrap() {
                "Namespace" | "CustomResourceDefinition" => 0,
                kind if kind.ends_with("WebhookConfiguration") || kind == "APIService" => 2,
                _ => 1,
            };
            let identity = [&object["kind"], &object["metadata"]["namespace"], &object["metadata"]["name"]];
            objects.insert((stage, identity.map(Value::to_string)), object);
        }
    }
    objects.into_values().collect()
}

#[test]
#[ignore = "needs a live cluster, and a folder of releases in INFORMER_RELEASES"]
fn slow_releases_apply_as_children_and_rest() {
    let root = PathBuf::from(std::env::var_os("INFORMER_RELEASES").expect("INFORMER_RELEASES is not set"));
    let folders: Vec<_> = std::fs::read_dir(root).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(!folders.is_empty());
    for folder in folders {
        let cluster = scene::new_cluster();
        let mut scene = Scene::on(&cluster, "releases", "Global");
        let objects = objects(&cluster, &folder);
        let is_definition = |object: &&Value| object["kind"] == "CustomResourceDefinition";
        let definitions: Vec<_> = objects.iter().filter(is_definition).cloned().collect();
        for batch in [definitions, objects] {
            let discovery = Client::connect(cluster.config()).unwrap().discover().unwrap();
            let mut children = Vec::new();
            scene.kinds.clear();
            for mut object in batch {
                let is_kind =
                    |kind: &&Resource| object["kind"] == *kind.kind && object["apiVersion"] == kind.api_version();
                // A release may use the CRDs of yet another project.
                let Some(kind) = discovery.resources().iter().map(|served| &served.resource).find(is_kind) else {
                    println!("left out: {} {}", object["kind"], object["metadata"]["name"]);
                    continue;
                };
                if object["metadata"]["name"].is_null() {
                    object["metadata"]["name"] =
                        format!("{}0", object["metadata"]["generateName"].as_str().unwrap()).into();
                }
                if kind.namespaced {
                    let namespace = object["metadata"]["namespace"].as_str().unwrap_or("default").to_string();
                    _ = scene.try_kubectl(&format!("create namespace {namespace}"), "");
                    object["metadata"]["namespace"] = namespace.into();
                }
                if !scene.kinds.contains(kind) {
                    scene.kinds.push(kind.clone());
                }
                children.push(option(object, "adopt"));
            }
            println!("{}: {} children of {} kinds", folder.display(), children.len(), scene.kinds.len());
            scene.set_large_children(children);
            scene.restart();
            scene.converge();
            std::thread::sleep(Duration::from_secs(3));
            assert_eq!(scene.run().unwrap(), "", "{:?}", scene.proxy.requests().last());
            scene.assert_rests();
        }
    }
}

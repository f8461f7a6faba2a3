//! Children elsewhere, the notes of installations and passwords, and `Stalled`, as a release has stored them.
//!
//! `fdaed3fb.json` has the objects of the installation `blue` of [`operator`], built against that commit, on a live
//! cluster of Kubernetes 1.36. The Tenant `a` is ready, and the reconciler has given up on `invalid`.

use super::tenants_operator::operator;
use super::{Objects, put};
use informer_core::Resource;
use informer_testkit::Cluster;
use serde_json::{Value, json};

const CHILDREN: [&str; 3] = ["secrets", "statefulsets", "configmaps"];

fn recorded() -> Objects {
    serde_json::from_str(include_str!("fdaed3fb.json")).unwrap()
}

fn load(objects: &Objects) -> Cluster {
    let cluster = Cluster::simulated().unwrap();
    cluster.run(&operator("none")).unwrap().stop().unwrap(); // installs the CRD
    // The Namespace of a parent owns its children elsewhere, so it keeps its uid.
    for namespace in &objects["namespaces"] {
        let resource = Resource::cluster("", "v1", "namespaces", "Namespace");
        cluster.server(|server| server.put(&resource, &namespace.to_string())).unwrap();
    }
    for plural in ["tenants"].into_iter().chain(CHILDREN) {
        for object in &objects[plural] {
            put(&cluster, plural, object);
        }
    }
    cluster
}

fn run_until_idle(cluster: &Cluster, class: &'static str) {
    let running = cluster.run(&operator(class)).unwrap();
    cluster.wait_idle(running.factory()).unwrap();
    running.stop().unwrap();
}

fn tenant(cluster: &Cluster, name: &str) -> Value {
    cluster.get("tenants", &format!("home/{name}")).unwrap().unwrap()
}

#[test]
fn neither_the_same_installation_nor_another_writes_to_a_released_child_or_note() {
    for class in ["blue", "green"] {
        let cluster = load(&recorded());
        let state = || (CHILDREN.map(|it| cluster.list(it).unwrap()), tenant(&cluster, "a")["metadata"].take());
        let (children, metadata) = state();
        run_until_idle(&cluster, class);
        assert_eq!(state().0, children, "{class}");
        assert_eq!(state().1["annotations"], metadata["annotations"], "{class}");
        assert_eq!(state().1["finalizers"], json!(["example.com/tenant"]), "{class}");
    }
}

#[test]
fn released_child_elsewhere_goes_with_its_parent_and_the_password_stays() {
    let cluster = load(&recorded());
    cluster.delete("tenants", "home/a").unwrap();
    assert!(cluster.get("configmaps", "elsewhere/a").unwrap().is_some());
    run_until_idle(&cluster, "blue");
    assert_eq!(cluster.get("configmaps", "elsewhere/a").unwrap(), None);
    assert!(cluster.get("secrets", "home/a").unwrap().is_some());
}

#[test]
fn released_stalled_is_removed_after_a_repair() {
    let cluster = load(&recorded());
    let is_stalled = || tenant(&cluster, "invalid")["status"]["conditions"].to_string().contains("\"Stalled\"");
    assert!(is_stalled());
    cluster.patch("tenants", "home/invalid", &json!({"spec": {"valid": true}})).unwrap();
    run_until_idle(&cluster, "blue");
    assert!(!is_stalled());
}

//! The operator of this tree takes over the objects that a released one has stored.
//!
//! `f0307a7c.json` has the objects of [`operator`], built against that commit, on a live cluster of Kubernetes 1.36. It
//! stopped in the rollout from release 1 to 2: `a` is complete, the new Pods of `b` fail, and `c` waits.
//! `f0307a7c-crd.yaml` is the output of its command `crds`. Never regenerate these files; add others for a new release.

mod databases;
mod earlier;
mod operator;
mod tenants;
mod tenants_operator;

use informer_core::Resource;
use informer_operator::__private::needs::mark_release;
use informer_testkit::Cluster;
use operator::operator;
use serde_json::Value;
use std::collections::BTreeMap;

const DEFINITION: &str = include_str!("f0307a7c-crd.yaml");

const CHILDREN: [&str; 4] = ["secrets", "configmaps", "services", "deployments"];

/// Recorded objects, by the plural of their resource.
pub(crate) type Objects = BTreeMap<String, Vec<Value>>;

/// Stores a recorded object in the simulator, with its uid, status and `managedFields`.
pub(crate) fn put(cluster: &Cluster, plural: &str, object: &Value) {
    let api_version = object["apiVersion"].as_str().unwrap();
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let resource = Resource::dynamic(group, version, plural, object["kind"].as_str().unwrap(), true);
    cluster.server(|server| server.put(&resource, &object.to_string())).unwrap();
}

fn recorded() -> Objects {
    serde_json::from_str(include_str!("f0307a7c.json")).unwrap()
}

fn load(objects: &Objects) -> Cluster {
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(DEFINITION).unwrap();
    // The parents come first, or their children would be garbage.
    for plural in ["sites", "leases"].into_iter().chain(CHILDREN) {
        for object in &objects[plural] {
            put(&cluster, plural, object);
        }
    }
    cluster
}

fn run_until_idle(cluster: &Cluster) {
    let running = cluster.run(&operator("2")).unwrap();
    cluster.wait_idle(running.factory()).unwrap();
    running.stop().unwrap();
}

fn rollout_state(site: &Value) -> [&Value; 2] {
    let conditions = site["status"]["conditions"].as_array().unwrap();
    let condition = conditions.iter().find(|condition| condition["type"] == "RolledOut").unwrap();
    [&condition["reason"], &condition["message"]]
}

#[test]
fn released_objects_are_taken_over_without_a_write_to_a_child() {
    let recorded = recorded();
    let cluster = load(&recorded);
    let children = || CHILDREN.map(|plural| cluster.list(plural).unwrap());
    let before = children();
    run_until_idle(&cluster);
    assert_eq!(children(), before);

    let sites = cluster.list("sites").unwrap();
    assert_eq!(Vec::from_iter(sites.iter().map(|site| rollout_state(site)[0])), ["Complete", "Progressing", "Waiting"]);
    for (site, old) in sites.iter().zip(&recorded["sites"]) {
        assert_eq!(rollout_state(site), rollout_state(old));
        assert_eq!(site["metadata"]["annotations"], old["metadata"]["annotations"]);
        assert_eq!(site["status"]["address"], old["status"]["address"]);
    }

    let transitions = |lease: &Value| lease["spec"]["leaseTransitions"].as_u64().unwrap();
    let leases = cluster.list("leases").unwrap();
    assert_eq!(Vec::from_iter(leases.iter().map(transitions)), [transitions(&recorded["leases"][0]) + 1]);
}

#[test]
fn released_definition_has_the_mark_that_this_tree_writes() {
    let released: Value = serde_saphyr::from_str(DEFINITION).unwrap();
    let mut marked = released.clone();
    mark_release(&mut marked, "site-operator", "3");
    assert_eq!(
        marked.to_string(),
        released.to_string().replace("operator site-operator 2", "operator site-operator 3")
    );
}

#[test]
fn released_note_keeps_a_lost_password_from_being_generated_again() {
    let mut recorded = recorded();
    recorded.get_mut("secrets").unwrap().retain(|secret| secret["metadata"]["name"] != "a");
    let cluster = load(&recorded);
    run_until_idle(&cluster);
    assert_eq!(cluster.get("secrets", "a").unwrap(), None);
    assert!(cluster.get("sites", "a").unwrap().unwrap()["status"].to_string().contains("kubectl annotate"));
}

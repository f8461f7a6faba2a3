mod readiness;
mod releases;

use crate::harness::eventually;
use informer_blocking::prelude::*;
use informer_core::rng::Rng;
use informer_testkit::{Cluster, PodState};
use serde_json::{Value, json};
use std::sync::OnceLock;
use test_support::http::Endpoint;

const DEFINITION: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: databases.rollouts.test}
spec:
  group: rollouts.test
  scope: Namespaced
  names: {kind: Database, plural: databases}
  versions:
  - {name: v1, served: true, storage: true, subresources: {status: {}},
     schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
";

const DATABASES: Resource = Resource::namespaced("rollouts.test", "v1", "databases", "Database");
const DEPLOYMENTS: Resource = Resource::namespaced("apps", "v1", "deployments", "Deployment");
const STATEFUL_SETS: Resource = Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet");
const JOBS: Resource = Resource::namespaced("batch", "v1", "jobs", "Job");

/// A Pod takes a few rounds of the kubelet to start. It fails if its image contains `bad`.
fn cluster() -> &'static Cluster {
    static CLUSTER: OnceLock<Cluster> = OnceLock::new();
    CLUSTER.get_or_init(|| {
        let cluster = Cluster::real().unwrap();
        cluster.apply(&format!("{DEFINITION}---\n{}", readiness::definitions().join("\n---\n"))).unwrap();
        let mut rng = Rng::new(1);
        let state = move |pod: &Value| {
            let is_bad = pod["spec"]["containers"][0]["image"].as_str().unwrap().contains("bad");
            match (pod["spec"]["restartPolicy"] == "Never", is_bad) {
                _ if pod["status"]["phase"] == "Pending" && rng.below(2) == 0 => PodState::Pending,
                (true, true) => PodState::Failed,
                (true, false) => PodState::Succeeded,
                (false, true) => PodState::Failing,
                (false, false) => PodState::Ready,
            }
        };
        cluster.run_pods(state).unwrap();
        cluster
    })
}

fn seeded() -> Rng {
    Rng::new(std::env::var("INFORMER_FAULT_SEED").map_or(1, |seed| seed.parse().unwrap()))
}

fn workload(resource: &Resource, name: &str, image: &str, replicas: u64) -> Value {
    let labels = json!({"app": name});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "db", "image": image}]}});
    json!({
        "apiVersion": resource.api_version(), "kind": resource.kind, "metadata": {"name": name},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template},
    })
}

fn apply_database(namespace: &str, name: &str, spec: Value) {
    let metadata = json!({"namespace": namespace, "name": name});
    let database = json!({"apiVersion": "rollouts.test/v1", "kind": "Database", "metadata": metadata, "spec": spec});
    cluster().apply(&database.to_string()).unwrap();
}

fn condition(object: &Value, name: &str) -> Value {
    object["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .find(|one| one["type"] == name)
        .cloned()
        .unwrap_or_default()
}

fn list(resource: &Resource, namespace: &str) -> Vec<Value> {
    Endpoint(cluster().config()).must("GET", &resource.path(Some(namespace)), "")["items"].as_array().unwrap().clone()
}

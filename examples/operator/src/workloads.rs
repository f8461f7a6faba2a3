//! [`Workloads`]: makes the demo's Deployments ready on a server that cannot run them.

use super::cluster::{Cluster, Result, condition, ignore_not_found};
use informer_blocking::ListOptions;
use informer_blocking::requests::PatchType;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Node, Pod};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// A controller manager that has not looked at any Deployment for this long is taken not to exist.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// What the demo has to do in place of the cluster.
pub(super) enum Workloads {
    /// Nothing: the cluster has nodes.
    Run,
    /// The controller manager creates Pods, but there is no kubelet.
    MarkPods,
    /// There is only an API server.
    MarkDeployments,
}

impl Workloads {
    /// Call it when there are Deployments.
    pub(super) fn detect(cluster: &Cluster, is_simulated: bool) -> Result<Self> {
        let start = Instant::now();
        while !is_simulated && start.elapsed() < DETECTION_TIMEOUT {
            // A user who may not list nodes is on a real cluster.
            if !cluster.api::<Node>().list("", &ListOptions::default()).is_ok_and(|nodes| nodes.items.is_empty()) {
                return Ok(Workloads::Run);
            }
            if cluster.list::<Deployment>()?.values().any(|one| !one["status"]["observedGeneration"].is_null()) {
                return Ok(Workloads::MarkPods);
            }
            std::thread::sleep(DETECTION_TIMEOUT / 20);
        }
        Ok(Workloads::MarkDeployments)
    }

    pub(super) fn advance(&self, cluster: &Cluster) -> Result<()> {
        let (api, statuses): (_, Vec<_>) = match self {
            Workloads::Run => return Ok(()),
            Workloads::MarkPods => {
                let pods = cluster.list::<Pod>()?.into_iter();
                (cluster.api::<Pod>(), pods.filter_map(|(name, pod)| Some((name, pod_status(&pod)?))).collect())
            }
            Workloads::MarkDeployments => {
                let all = cluster.list::<Deployment>()?.into_iter();
                let statuses = all.filter_map(|(name, one)| Some((name, deployment_status(&one)?)));
                (cluster.api::<Deployment>(), statuses.collect())
            }
        };
        for (name, status) in statuses {
            let patch = json!({"status": status});
            ignore_not_found(api.patch_subresource::<Value>(&cluster.key(&name), "status", PatchType::Merge, &patch))?;
        }
        Ok(())
    }
}

fn pod_status(pod: &Value) -> Option<Value> {
    let is_ready = condition(pod, "Ready")["status"] == "True";
    (!is_ready).then(|| json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}))
}

/// The old Pods stay available if the new ones cannot be created, as on a real cluster.
fn deployment_status(deployment: &Value) -> Option<Value> {
    let generation = &deployment["metadata"]["generation"];
    let replicas = &deployment["spec"]["replicas"];
    let containers = deployment["spec"]["template"]["spec"]["containers"].as_array()?;
    let is_valid = containers.iter().filter_map(|one| one["image"].as_str()).all(|image| image == image.trim());
    let status = json!({
        "observedGeneration": generation, "replicas": replicas, "readyReplicas": replicas, "availableReplicas": replicas,
        "updatedReplicas": if is_valid { replicas.clone() } else { 0.into() },
    });
    (deployment["status"]["observedGeneration"] != *generation).then_some(status)
}

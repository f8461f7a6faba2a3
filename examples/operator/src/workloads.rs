//! [`Workloads`]: makes the demo's Deployments ready, or crashes them, on a server that cannot run them.

use super::cluster::{Cluster, Result, condition, ignore_not_found};
use informer_blocking::ListOptions;
use informer_blocking::requests::PatchType;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Node, Pod};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A controller manager that has not looked at any Deployment for this long is taken not to exist.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// Nothing is wrong with this image. Its Pods do what [`Staged`] says, so it is not deployed to a cluster with nodes.
pub(super) const CRASHING_IMAGE: &str = "registry.k8s.io/pause:3.9";

/// The state of the newest Pods of an App.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Health {
    Starting,
    Ready,
    Crashed,
}

/// The health of the Pods with [`CRASHING_IMAGE`], by the name of their App. The others are starting.
pub(super) type Staged = BTreeMap<String, Health>;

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

    pub(super) fn advance(&self, cluster: &Cluster, staged: &Staged) -> Result<()> {
        let (api, statuses): (_, Vec<_>) = match self {
            Workloads::Run => return Ok(()),
            Workloads::MarkPods => {
                let pods = cluster.list::<Pod>()?.into_iter();
                (cluster.api::<Pod>(), pods.filter_map(|(name, pod)| Some((name, pod_status(&pod, staged)?))).collect())
            }
            Workloads::MarkDeployments => {
                let all = cluster.list::<Deployment>()?.into_iter();
                let statuses = all.filter_map(|(name, one)| Some((name, deployment_status(&one, staged)?)));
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

/// `object` is a Pod or a Deployment, and `spec` that of its Pods.
fn health(object: &Value, spec: &Value, staged: &Staged) -> Health {
    let containers = spec["containers"].as_array().into_iter().flatten();
    let images: Vec<&str> = containers.filter_map(|one| one["image"].as_str()).collect();
    if images.contains(&CRASHING_IMAGE) {
        let app = object["metadata"]["labels"]["example.com/app"].as_str().unwrap_or_default();
        staged.get(app).copied().unwrap_or(Health::Starting)
    } else if images.iter().all(|image| *image == image.trim()) {
        Health::Ready
    } else {
        Health::Starting
    }
}

fn pod_status(pod: &Value, staged: &Staged) -> Option<Value> {
    let ready = if health(pod, &pod["spec"], staged) == Health::Ready { "True" } else { "False" };
    let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]});
    (condition(pod, "Ready")["status"] != ready).then_some(status)
}

/// The old Pods stay available until the new ones have been ready, as on a real cluster.
fn deployment_status(deployment: &Value, staged: &Staged) -> Option<Value> {
    let health = health(deployment, &deployment["spec"]["template"]["spec"], staged);
    let replicas = deployment["spec"]["replicas"].as_i64()?;
    let ready = if health == Health::Crashed { 0 } else { replicas };
    let status = json!({
        "observedGeneration": deployment["metadata"]["generation"], "replicas": replicas,
        "readyReplicas": ready, "availableReplicas": ready,
        "updatedReplicas": if health == Health::Starting { 0 } else { replicas },
    });
    // The server leaves out a count of zero.
    let is_stored = |(name, value): (&String, &Value)| *value == deployment["status"][name].as_i64().unwrap_or(0);
    (!status.as_object()?.iter().all(is_stored)).then_some(status)
}

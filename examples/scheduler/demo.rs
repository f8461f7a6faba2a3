//! Runs the scheduler on a simulated cluster, and tests it. A real scheduler needs none of this.

use crate::{NAME, operator};
use informer_testkit::Cluster;
use serde_json::{Value, json};
use std::error::Error;
use std::process::ExitCode;
use std::time::{Duration, Instant};

pub(crate) async fn run() -> Result<ExitCode, Box<dyn Error>> {
    let cluster = Cluster::simulated()?;
    add_node(&cluster, "small", 300)?;
    for name in ["a", "b", "c", "d"] {
        add_pod(&cluster, name, 100)?;
    }
    let scheduler = cluster.run(&operator())?;
    println!("four Pods of 100m, and a Node with 300m:");
    print_when(&cluster, |nodes| nodes.iter().flatten().count() == 3).await?;

    println!("that Node is cordoned, and another one joins:");
    cluster.patch("nodes", "small", &json!({"spec": {"unschedulable": true}}))?;
    add_node(&cluster, "large", 8000)?;
    print_when(&cluster, |nodes| nodes == [Some("large")]).await?;

    scheduler.stop_async().await?;
    Ok(ExitCode::SUCCESS)
}

/// Waits until `is_done` accepts the Nodes of the Pods that are not being deleted, and prints those Pods.
async fn print_when(cluster: &Cluster, is_done: impl Fn(&[Option<&str>]) -> bool) -> Result<(), Box<dyn Error>> {
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(60) {
        let mut pods = cluster.list("pods")?;
        pods.retain(|pod| pod["metadata"]["deletionTimestamp"].is_null());
        if is_done(&pods.iter().map(node_of).collect::<Vec<_>>()) {
            for pod in &pods {
                println!("  {} is on {}", pod["metadata"]["name"], node_of(pod).unwrap_or("no Node"));
            }
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Err("the Pods were not placed in time".into())
}

fn node_of(pod: &Value) -> Option<&str> {
    pod["spec"]["nodeName"].as_str()
}

fn add_node(cluster: &Cluster, name: &str, millicores: u64) -> Result<(), informer_testkit::Error> {
    let status = json!({"allocatable": {"cpu": format!("{millicores}m"), "pods": "110"}});
    cluster.apply(
        &json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status}).to_string(),
    )?;
    // A real server marks a new Node as not ready.
    cluster.patch("nodes", name, &json!({"spec": {"taints": null}})).map(drop)
}

fn add_pod(cluster: &Cluster, name: &str, millicores: u64) -> Result<(), informer_testkit::Error> {
    let container = json!({"name": "c", "image": "i", "resources": {"requests": {"cpu": format!("{millicores}m")}}});
    let spec = json!({"schedulerName": NAME, "terminationGracePeriodSeconds": 0, "containers": [container]});
    cluster
        .apply(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}).to_string())
        .map(drop)
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;

//! An agent that labels log records with their Pod, even if a record arrives after that Pod was deleted.
//!
//! ```text
//! cargo run --example log_agent                        # a recreated Pod on a simulated API server
//! cargo run --example log_agent -- --kubeconfig FILE   # labels the lines of standard input with a real cluster's Pods
//! ```
//!
//! Each record starts with the uid or the IP of its Pod. Copy `log_agent/recent_pods.rs`, which has the cache.

#[path = "log_agent/recent_pods.rs"]
mod recent_pods;

use informer_blocking::{objects::Version, prelude::*};
use informer_examples::target::Target;
use recent_pods::RecentPods;
use serde_json::json;
use std::io::BufRead;
use std::sync::Arc;

const RETENTION: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(60);

fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init(); // shows the failures of informers
    let target = Target::from_arguments()?;
    let factory = Factory::new(Client::connect(target.config)?);

    let pods = RecentPods::new(RETENTION)?;
    // An agent on each node would select `spec.nodeName` with `InformerSpec::fields`.
    let informer = factory.informer();
    let handler = pods.follow(&informer);
    let expiring = Arc::clone(&pods);
    std::thread::spawn(move || expiring.run_expiry());
    factory.start();
    factory.synced(TIMEOUT)?;
    // The informer syncs before its handler has copied the Pods.
    if !handler.wait_synced(TIMEOUT)? {
        return Err("the handler has not received all Pods in time".into());
    }

    if let Some(simulator) = &target.simulator {
        simulator.apply(&web_pod("1", "10.0.0.1"))?;
        simulator.delete("pods", "shop/web")?;
        simulator.apply(&web_pod("2", "10.0.0.2"))?;
        informer.at_least(&Version::new(&simulator.server(|server| server.version()).to_string()), TIMEOUT)?;
        assert!(handler.drain(TIMEOUT)?);
        for record in ["10.0.0.1 shutting down", "10.0.0.2 starting", "10.0.0.3 hello"] {
            println!("{}", label(&pods, record));
        }
    } else {
        for record in std::io::stdin().lock().split(b'\n') {
            println!("{}", label(&pods, &String::from_utf8_lossy(&record?)));
        }
    }

    pods.stop_expiry();
    Ok(factory.stop(TIMEOUT)?)
}

fn label(pods: &RecentPods, record: &str) -> String {
    let source = record.split_whitespace().next().unwrap_or_default();
    match pods.by_uid(source).or_else(|| pods.by_ip(source)) {
        Some(pod) => format!("pod={} version={} {record}", pod.key(), pod.metadata().label("version").unwrap_or("-")),
        None => format!("pod=- version=- {record}"),
    }
}

fn web_pod(version: &str, ip: &str) -> String {
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"namespace": "shop", "name": "web", "labels": {"version": version}},
        "spec": {"containers": [{"name": "web", "image": "web"}]},
        "status": {"phase": "Running", "podIPs": [{"ip": ip}]},
    });
    pod.to_string()
}

//! A Prometheus exporter of the Pod phases, restarts and requested resources of each namespace and node. It caches a
//! projection of each Pod, and serves `/metrics`, `/healthz` and `/readyz`. `exporter/deploy.yaml` runs it in a Pod.
//!
//! ```text
//! cargo run --example exporter                                             # prints one scrape of a simulated cluster
//! cargo run --example exporter -- --kubeconfig FILE [--listen HOST:PORT]   # serves a real one, on 127.0.0.1:8080
//! cargo run --example exporter -- --listen HOST:PORT                       # the default kubeconfig, or the Pod's service account
//! cargo run --example exporter -- --listen HOST:PORT --shard 0/4           # a quarter of the Pods
//! ```
//!
//! Each Pod is in one shard, so the shards' gauges add up, as in `sum by (node, phase) (node_pods)`. That holds while every
//! shard is scraped once: not while one restarts, or their number changes.

#[path = "exporter/gauges.rs"]
mod gauges;
#[path = "exporter/usage.rs"]
mod usage;

use gauges::Gauges;
use informer_blocking::monitoring::MetricsCollector;
use informer_blocking::objects::parse_quantity;
use informer_blocking::prelude::*;
use informer_blocking::prometheus_client::encoding::prometheus_text;
use k8s_openapi::api::core::v1::Pod;
use serde_json::json;
use std::net::ToSocketAddrs;
use usage::PodUsage;

type Failure = Box<dyn std::error::Error>;

const SYNC_TIMEOUT: Duration = Duration::from_secs(300);
const USAGE: &str = "usage: exporter [--kubeconfig FILE] [--listen HOST:PORT] [--shard INDEX/COUNT]";

projection!(PodUsage of Pod, without metadata);

fn main() -> Result<(), Failure> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let arguments = Vec::from_iter(std::env::args().skip(1));
    if arguments.is_empty() {
        return simulate();
    }
    let mut kubeconfig = None;
    let mut address = "127.0.0.1:8080";
    let mut pods = InformerSpec::new();
    for option in Vec::from_iter(arguments.iter().map(String::as_str)).chunks(2) {
        match *option {
            ["--kubeconfig", file] => kubeconfig = Some(file),
            ["--listen", value] => address = value,
            ["--shard", value] => pods = pods.shard(value.parse()?),
            _ => return Err(USAGE.into()),
        }
    }
    let config = kubeconfig.map_or_else(Config::load_default, |file| Config::from_kubeconfig(file, None))?;
    serve(config, address, pods)
}

/// Runs until SIGTERM or SIGINT. A manager needs no controller to serve metrics and probes.
fn serve(config: Config, address: &str, pods: InformerSpec<PodUsage>) -> Result<(), Failure> {
    let address = address.to_socket_addrs()?.next().ok_or("--listen names no address")?;
    let gauges = Gauges::default();
    let options = ManagerOptions::new().listen(address).registry(gauges.registry()).sync_timeout(SYNC_TIMEOUT);
    let manager = Manager::new(Client::connect(config)?, options.without_freshness_wait())?;
    gauges.read_from(&manager.factory().informer_with(pods));
    let address = manager.handle().local_addr().unwrap_or(address);
    manager.add_task("announce", RunWhen::AfterSync, move |_| {
        println!("listening on {address}");
        Ok(())
    });
    manager.run()?;
    Ok(())
}

fn simulate() -> Result<(), Failure> {
    let cluster = informer_testkit::Cluster::simulated()?;
    for (name, phase, cpu) in [("web", "Running", "250m"), ("db", "Running", "2"), ("backup", "Succeeded", "1")] {
        let container =
            json!({"name": "main", "image": name, "resources": {"requests": {"cpu": cpu, "memory": "1Gi"}}});
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "shop", "name": name},
            "spec": {"nodeName": "node-1", "containers": [container]},
            "status": {"phase": phase, "containerStatuses": [{"name": "main", "restartCount": 1}]},
        });
        cluster.apply(&pod.to_string())?;
    }
    let factory = Factory::new(Client::connect(cluster.config())?);
    let gauges = Gauges::default();
    gauges.read_from(&factory.informer());
    let mut registry = gauges.registry();
    MetricsCollector::register(&mut registry).add_factory("", &factory);
    factory.start();
    factory.synced(SYNC_TIMEOUT)?;

    let mut page = String::new();
    prometheus_text::encode(&mut page, &registry)?;
    print!("{page}");
    assert!(page.contains("node_requested_cpu_cores{node=\"node-1\"} 2.25\n"));
    assert!(page.contains("namespace_container_restarts{namespace=\"shop\"} 3\n"));
    Ok(factory.stop(Duration::from_secs(30))?)
}

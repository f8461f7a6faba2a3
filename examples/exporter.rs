//! A Prometheus exporter of the Pod phases, restarts and requested resources of each namespace and node. It caches a
//! projection of each Pod, and needs `list` and `watch` on Pods.
//!
//! ```text
//! cargo run --example exporter                                             # prints one scrape of a simulated cluster
//! cargo run --example exporter -- --kubeconfig FILE [--listen HOST:PORT]   # serves a real one, on 127.0.0.1:8080
//! ```

#[path = "exporter/http.rs"]
mod http;
#[path = "exporter/usage.rs"]
mod usage;

use informer_blocking::monitoring::MetricsCollector;
use informer_blocking::prelude::*;
use informer_blocking::prometheus_client::{encoding::text::encode, registry::Registry};
use k8s_openapi::api::core::v1::Pod;
use serde_json::json;

type Failure = Box<dyn std::error::Error>;

#[derive(serde::Deserialize)]
struct PodUsage {
    spec: usage::Spec,
    status: usage::Status,
}
projection!(PodUsage of Pod, without metadata);

/// Fills the cache, and returns the function that renders a scrape.
fn start(factory: &Factory) -> Result<impl Fn() -> String + use<>, Error> {
    let pods = factory.informer::<PodUsage>();
    let indexes = [pods.by_index("namespace"), pods.index("node", |pod| pod.spec.node_name.clone())];
    let mut registry = Registry::default();
    MetricsCollector::register(&mut registry).add_factory("", factory);
    factory.start();
    factory.synced(Duration::from_secs(300))?;

    Ok(move || {
        let mut page = String::new();
        for index in &indexes {
            let mut groups = usage::Groups::new();
            for value in index.values() {
                let pods = index.get(&value);
                let totals = groups.entry(value).or_default();
                for pod in pods.iter() {
                    totals.add(&pod.spec, &pod.status);
                }
            }
            page += &usage::render(index.name(), &groups);
        }
        encode(&mut page, &registry).expect("a String accepts every write");
        page
    })
}

fn main() -> Result<(), Failure> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let (file, address) = match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [] => return simulate(),
        ["--kubeconfig", file] => (file, "127.0.0.1:8080"),
        ["--kubeconfig", file, "--listen", address] | ["--listen", address, "--kubeconfig", file] => (file, address),
        _ => return Err("usage: exporter [--kubeconfig FILE [--listen HOST:PORT]]".into()),
    };
    let factory = Factory::new(Client::connect(Config::from_kubeconfig(file, None)?)?);
    Ok(http::serve(address, start(&factory)?)?)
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
    let page = start(&factory)?();
    print!("{page}");
    assert!(page.contains("node_requested_cpu_cores{node=\"node-1\"} 2.25\n"));
    assert!(page.contains("namespace_container_restarts{namespace=\"shop\"} 3\n"));
    Ok(factory.stop(Duration::from_secs(30))?)
}

//! Our side of `peers/run exporter`: the example `exporter` on either adapter. Usage: `ours-exporter threads|tokio`.

#[path = "../../../../examples/exporter/http.rs"]
mod http;
#[path = "../../../../examples/exporter/usage.rs"]
mod usage;

use informer_blocking::monitoring::MetricsCollector;
use informer_blocking::prometheus_client::{encoding::text::encode, registry::Registry};
use informer_blocking::{Config, InformerHandle, projection};
use k8s_openapi::api::core::v1::Pod;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(300);
const ADDRESS: &str = "127.0.0.1:0";

#[derive(serde::Deserialize)]
struct PodUsage {
    spec: usage::Spec,
    status: usage::Status,
}
projection!(PodUsage of Pod, without metadata);

type Failure = Box<dyn std::error::Error>;

fn main() -> Result<(), Failure> {
    let config = Config::from_kubeconfig(informer_peers::forms::kubeconfig().ok_or("no cluster")?, None)?;
    match std::env::args().nth(1).as_deref() {
        Some("threads") => on_threads(config),
        Some("tokio") => on_tokio(config),
        _ => Err("usage: ours-exporter threads|tokio".into()),
    }
}

fn on_threads(config: Config) -> Result<(), Failure> {
    let factory = informer_blocking::Factory::new(informer_blocking::Client::connect(config)?);
    let mut registry = Registry::default();
    MetricsCollector::register(&mut registry).add_factory("", &factory);
    let page = page(&factory.informer(), registry);
    factory.start();
    factory.synced(TIMEOUT)?;
    Ok(http::serve(ADDRESS, page)?)
}

/// The HTTP server blocks the main thread, which runs no tasks.
#[tokio::main]
async fn on_tokio(config: Config) -> Result<(), Failure> {
    let factory = informer_tokio::Factory::new(informer_tokio::Client::connect(config)?);
    let mut registry = Registry::default();
    MetricsCollector::register(&mut registry).add_factory("", &factory);
    let page = page(&factory.informer(), registry);
    factory.start();
    factory.synced(TIMEOUT).await?;
    Ok(http::serve(ADDRESS, page)?)
}

fn page(pods: &InformerHandle<PodUsage>, registry: Registry) -> impl Fn() -> String + use<> {
    let indexes = [pods.by_index("namespace"), pods.index("node", |pod| pod.spec.node_name.clone())];
    move || {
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
    }
}

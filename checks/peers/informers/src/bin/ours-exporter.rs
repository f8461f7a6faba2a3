//! Our side of `checks/peers/run exporter`: the example `exporter` on either adapter. Usage: `ours-exporter threads|tokio|shared|pages|streaming`.
//!
//! `pages` and `streaming` are `tokio` with those list strategies. `shared` also watches four empty namespaces on the same connection.
//! `plain` accepts no gzip, as in a Pod. `distant` always accepts it, and has the large HTTP/2 window.

#[path = "../../../../../examples/exporter/gauges.rs"]
mod gauges;
#[path = "../../../../../examples/exporter/usage.rs"]
mod usage;

use gauges::Gauges;
use informer_blocking::caching::ListStrategy;
use informer_blocking::objects::parse_quantity;
use informer_blocking::{Config, InformerSpec, ManagerOptions, RunWhen, projection};
use k8s_openapi::api::core::v1::Pod;
use std::time::Duration;
use usage::PodUsage;

const SYNC_TIMEOUT: Duration = Duration::from_secs(300);

projection!(PodUsage of Pod, without metadata);

type Failure = Box<dyn std::error::Error>;

fn main() -> Result<(), Failure> {
    let config = Config::from_kubeconfig(informer_peers::forms::kubeconfig().ok_or("no cluster")?, None)?;
    match std::env::args().nth(1).as_deref() {
        Some("threads") => on_threads(config),
        Some("tokio") => on_tokio(config, InformerSpec::new(), 0),
        Some("shared") => on_tokio(config, InformerSpec::new(), 4),
        Some("pages") => on_tokio(config, InformerSpec::new().strategy(ListStrategy::Paged), 0),
        Some("streaming") => on_tokio(config, InformerSpec::new().strategy(ListStrategy::Streaming), 0),
        _ => Err("usage: ours-exporter threads|tokio|shared|pages|streaming".into()),
    }
}

fn options(gauges: &Gauges) -> ManagerOptions {
    let options = ManagerOptions::new().listen(([127, 0, 0, 1], 0)).registry(gauges.registry());
    options.sync_timeout(SYNC_TIMEOUT).without_freshness_wait()
}

fn on_threads(config: Config) -> Result<(), Failure> {
    let gauges = Gauges::default();
    let manager = informer_blocking::Manager::new(informer_blocking::Client::connect(config)?, options(&gauges))?;
    gauges.read_from(&manager.factory().informer());
    let address = manager.handle().local_addr().ok_or("no address")?;
    manager.add_task("announce", RunWhen::AfterSync, move |_| {
        println!("listening on {address}");
        Ok(())
    });
    manager.run()?;
    Ok(())
}

#[tokio::main]
async fn on_tokio(config: Config, pods: InformerSpec<PodUsage>, others: usize) -> Result<(), Failure> {
    let gauges = Gauges::default();
    let manager = informer_tokio::Manager::new(informer_tokio::Client::connect(config)?, options(&gauges))?;
    gauges.read_from(&manager.factory().informer_with(pods));
    for other in 0..others {
        manager.factory().informer_with(InformerSpec::<PodUsage>::new().namespace(&format!("empty-{other}")));
    }
    let address = manager.handle().local_addr().ok_or("no address")?;
    manager.add_task("announce", RunWhen::AfterSync, move |_| async move {
        println!("listening on {address}");
        Ok(())
    });
    manager.run().await?;
    Ok(())
}

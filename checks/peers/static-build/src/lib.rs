//! Our side of `checks/peers/run static`: the example `exporter` on tokio. The two programs differ only in their allocator.

// The example's modules name the blocking adapter, for types that both adapters export.
extern crate informer_tokio as informer_blocking;

#[path = "../../../../examples/exporter/gauges.rs"]
mod gauges;
#[path = "../../../../examples/exporter/usage.rs"]
mod usage;

use gauges::Gauges;
use informer_tokio::objects::parse_quantity;
use informer_tokio::{Client, Config, Manager, ManagerOptions, Resource, RunWhen, projection};
use std::error::Error;
use std::time::Duration;
use usage::PodUsage;

const SYNC_TIMEOUT: Duration = Duration::from_secs(300);

projection!(PodUsage, Resource::namespaced("", "v1", "pods", "Pod"), without metadata);

/// Syncs, prints the address of the metrics, and serves them until the process is killed.
///
/// # Errors
///
/// If the runner has named no cluster, or the sync fails.
#[tokio::main]
pub async fn export() -> Result<(), Box<dyn Error>> {
    let config = Config::from_kubeconfig(informer_peers::forms::kubeconfig().ok_or("no cluster")?, None)?;
    let gauges = Gauges::default();
    let options = ManagerOptions::new().listen(([127, 0, 0, 1], 0)).registry(gauges.registry());
    let manager = Manager::new(Client::connect(config)?, options.sync_timeout(SYNC_TIMEOUT).without_freshness_wait())?;
    gauges.read_from(&manager.factory().informer());
    let address = manager.handle().local_addr().ok_or("no address")?;
    manager.add_task("announce", RunWhen::AfterSync, move |_| async move {
        println!("listening on {address}");
        Ok(())
    });
    manager.run().await?;
    Ok(())
}

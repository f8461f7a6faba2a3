//! Runs two replicas of the hub on three simulated clusters, and checks each step. A real hub needs none of this.

use crate::copies::COPY_LABEL;
use crate::members::MEMBER_LABEL;
use informer_sim::Fault;
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_tokio::{ManagerError, ManagerHandle, StopReason};
use serde_json::json;
use std::time::Instant;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const TIMEOUT: Duration = Duration::from_secs(90);

pub(crate) fn run(runtime: &Runtime, operator: fn() -> Operator) -> Result {
    let hub = Cluster::simulated()?;
    let east = Cluster::simulated()?;
    let west = Cluster::simulated()?;
    hub.apply("{apiVersion: v1, kind: Namespace, metadata: {name: default}}")?;
    west.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: banner}, data: {value: local}}")?;
    let leader = Replica::start(runtime, operator, &hub)?;

    set_member(&hub, "east", &east, "first-token")?;
    set_member(&hub, "west", &west, "first-token")?;
    for name in ["banner", "limits", "settings"] {
        set_original(&hub, name, "1")?;
    }
    expect(&east, "banner=1 limits=1 settings=1")?;
    expect(&west, "banner=local limits=1 settings=1")?;
    println!("east and west have joined: both have the copies, and west keeps its own banner");
    let standby = Replica::start(runtime, operator, &hub)?;

    west.inject(Fault::fail(503).always());
    set_original(&hub, "settings", "2")?;
    expect(&east, "banner=1 limits=1 settings=2")?;
    println!("west is down: east still gets changes");

    leader.stop(runtime)?;
    hub.delete("configmaps", "banner")?;
    hub.delete("configmaps", "limits")?;
    expect(&east, "settings=2")?;
    println!("the standby has taken over, and has deleted two copies in east");

    west.clear_faults();
    expect(&west, "banner=local settings=2")?;
    println!("west is back, and has what it missed");

    hub.delete("secrets", "east")?;
    set_member(&hub, "west", &west, "second-token")?;
    // The Secrets and the ConfigMaps have separate watches, so give the hub time to see that first.
    std::thread::sleep(Duration::from_secs(2));
    set_original(&hub, "settings", "3")?;
    expect(&west, "banner=local settings=3")?;
    expect(&east, "settings=2")?;
    println!("west's Secret was rotated, and east's deleted: west gets changes, and east keeps its last copy");
    standby.stop(runtime)
}

struct Replica {
    handle: ManagerHandle,
    task: JoinHandle<std::result::Result<StopReason, ManagerError>>,
}

impl Replica {
    fn start(runtime: &Runtime, operator: fn() -> Operator, hub: &Cluster) -> Result<Replica> {
        let operator = operator().options(|options| options.handle_signals(false));
        let manager = operator.manager(Client::connect(hub.config())?)?;
        Ok(Replica { handle: manager.handle(), task: runtime.spawn(manager.run()) })
    }

    fn stop(self, runtime: &Runtime) -> Result {
        self.handle.stop();
        runtime.block_on(self.task)??;
        Ok(())
    }
}

fn set_member(hub: &Cluster, name: &str, member: &Cluster, token: &str) -> Result {
    let kubeconfig = json!({
        "clusters": [{"name": name, "cluster": {"server": member.config().server.to_string()}}],
        "users": [{"name": "hub", "user": {"token": token}}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": "hub"}}],
        "current-context": name,
    });
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "labels": {MEMBER_LABEL: "true"}},
        "stringData": {"kubeconfig": kubeconfig.to_string()},
    });
    Ok(hub.apply(&secret.to_string())?)
}

fn set_original(hub: &Cluster, name: &str, value: &str) -> Result {
    let original = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "labels": {COPY_LABEL: "true"}},
        "data": {"value": value},
    });
    Ok(hub.apply(&original.to_string())?)
}

/// Waits until the member has exactly these ConfigMaps, each written as `name=value`.
fn expect(member: &Cluster, expected: &str) -> Result {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let mut found = Vec::new();
        for map in member.list("configmaps")? {
            let name = map["metadata"]["name"].as_str().unwrap_or_default();
            let value = map["data"]["value"].as_str().unwrap_or_default();
            found.push(format!("{name}={value}"));
        }
        if found.join(" ") == expected {
            return Ok(());
        }
        if Instant::now() > deadline {
            return Err(format!("expected {expected}, found {found:?}").into());
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

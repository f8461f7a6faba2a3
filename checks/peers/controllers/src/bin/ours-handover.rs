//! `ours-handover PODS PAUSE_MS wait|no-wait`: starts two managers, stops the leader after a pause, and prints a [`Handover`].

use informer_controller_sides::{NAMESPACE, Result, connect};
use informer_peers::handover::Handover;
use informer_tokio::objects::LossyObjectMeta;
use informer_tokio::prelude::*;
use informer_tokio::{ManagerError, ManagerHandle, StopReason};
use serde::Deserialize;
use serde_json::json;
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::Instant;
use tokio::runtime::Runtime;

const CONFIG_MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");
const TIMEOUT: Duration = Duration::from_secs(120);

fn main() -> Result {
    let args: Vec<_> = std::env::args().skip(1).collect();
    let [pods, pause_ms, mode] = &args[..] else {
        return Err("usage: ours-handover PODS PAUSE_MS wait|no-wait".into());
    };
    let pods = pods.parse()?;
    let wait = mode != "no-wait";
    let config_maps = connect()?.api_of::<DynamicObject>(CONFIG_MAPS);
    Runtime::new()?.block_on(config_maps.apply(&Key::new(NAMESPACE, "work"), &json!({"data": {"key": "value"}})))?;

    let leader = Replica::start(pods, wait)?;
    leader.wait_for("the leader to reconcile", || leader.first_reconcile.get())?;
    let standby = Replica::start(pods, wait)?;
    thread::sleep(Duration::from_millis(pause_ms.parse()?));

    let stopped = Instant::now();
    leader.handle.stop();
    let reconciled = standby.wait_for("the standby to reconcile", || standby.first_reconcile.get())?;
    let time = reconciled.checked_duration_since(stopped).ok_or("the standby reconciled before the handover")?;
    let health = standby.factory.health();
    let pods = health.informers.iter().find(|informer| informer.subject.contains("pods")).ok_or("no Pod informer")?;
    println!("{}", json!(Handover { seconds: time.as_secs_f64(), relists: pods.lists - 1 }));
    leader.stop().and(standby.stop())
}

/// A manager with its own client and runtime. It reconciles ConfigMaps and caches Pods.
struct Replica {
    handle: ManagerHandle,
    factory: Factory,
    first_reconcile: Arc<OnceLock<Instant>>,
    thread: JoinHandle<std::result::Result<StopReason, ManagerError>>,
}

impl Replica {
    /// Returns when all Pods are cached.
    fn start(pod_count: usize, wait: bool) -> Result<Self> {
        let options = ManagerOptions::new().leader_election(LeaderElection::new("handover")).handle_signals(false);
        let manager = Manager::new(connect()?, if wait { options } else { options.without_freshness_wait() })?;
        let handle = manager.handle();
        let factory = manager.factory().clone();
        let pods = factory.informer_with(InformerSpec::<Pod>::new()).lister();
        let config_maps = factory.informer_with(InformerSpec::<DynamicObject>::of(CONFIG_MAPS).namespace(NAMESPACE));
        let first_reconcile = Arc::new(OnceLock::new());
        let first = Arc::clone(&first_reconcile);
        Controller::new(config_maps).start(move |_, _| {
            first.get_or_init(Instant::now);
            async { Ok(Outcome::done()) }
        });
        let runtime = Runtime::new()?;
        let thread = thread::spawn(move || runtime.block_on(manager.run()));
        let replica = Replica { handle, factory, first_reconcile, thread };
        replica.wait_for("the caches", || (replica.handle.is_ready() && pods.len() == pod_count).then_some(()))?;
        Ok(replica)
    }

    fn wait_for<T>(&self, what: &str, poll: impl Fn() -> Option<T>) -> Result<T> {
        let start = Instant::now();
        while start.elapsed() < TIMEOUT && !self.thread.is_finished() {
            if let Some(value) = poll() {
                return Ok(value);
            }
            thread::sleep(Duration::from_millis(10));
        }
        Err(format!("waited {:?} for {what}; informers: {}", start.elapsed(), self.factory.health()).into())
    }

    fn stop(self) -> Result {
        self.handle.stop();
        self.thread.join().map_err(|_| "the manager panicked")??;
        Ok(())
    }
}

/// A projection. The server still sends whole Pods in protobuf, as it does for the `k8s-openapi` type.
#[derive(Deserialize)]
struct Pod {
    metadata: LossyObjectMeta,
}

impl Object for Pod {
    type Meta = LossyObjectMeta;
    const PROTOBUF: bool = true;

    fn resource() -> Resource {
        Resource::namespaced("", "v1", "pods", "Pod")
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
}

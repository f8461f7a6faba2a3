//! A scheduler that never overcommits a Node, and evicts its Pods from Nodes that are cordoned.
//!
//! ```text
//! cargo run --example scheduler                 # on a simulated cluster
//! cargo run --example scheduler -- run          # on your current kubeconfig's cluster
//! cargo run --example scheduler -- manifests --namespace ops --image IMAGE
//! ```
//!
//! It places and evicts only Pods with `schedulerName: example`. It knows nothing of affinity, volumes or ports, and uses
//! no Node that has a taint. docs/scheduling.md explains it.

#[path = "scheduler/demo.rs"]
mod demo;

use informer_tokio::handlers::Registration;
use informer_tokio::objects::{Quantity, Version};
use informer_tokio::{ErrorKind, Index, prelude::*};
use k8s_openapi::api::core::v1::{Node, Pod};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

const NAME: &str = "example";
const RETRY: Duration = Duration::from_secs(2);

fn main() -> Result<std::process::ExitCode, Box<dyn std::error::Error>> {
    let runtime = tokio::runtime::Runtime::new()?;
    if std::env::args_os().len() == 1 {
        return runtime.block_on(demo::run());
    }
    Ok(runtime.block_on(operator().main()))
}

fn operator() -> Operator {
    let operator = Operator::new("scheduler", env!("CARGO_PKG_VERSION"))
        .need(Need::of::<Pod>(&["create"]).subresource("binding"))
        .need(Need::of::<Pod>(&["create"]).subresource("eviction"));
    operator.setup(|manager| {
        let pods = manager.informer::<Workload>();
        let nodes = manager.informer::<Machine>();
        let by_node = pods.index("node", |pod| pod.spec.node_name.clone());

        let used = Arc::new(Mutex::default());
        let sums = Arc::clone(&used);
        let handler = pods.handle(move |change| update_sums(&mut sums.lock().expect("no holder panics"), change));
        let scheduler = Arc::new(Scheduler { nodes: nodes.lister(), used, handler, reserved: Mutex::default() });
        Controller::new(pods.clone())
            .when_fn(|change| change.object().is_waiting())
            .workers(1) // two would choose the same free space
            .start(move |key, cx| Arc::clone(&scheduler).schedule(key, cx));
        Controller::new(nodes).start(move |key, cx| drain(key, cx, by_node.clone()));
        Ok(())
    })
}

/// Amounts by the name of their resource, such as `cpu`.
type Amounts = BTreeMap<String, Quantity>;

#[derive(Deserialize)]
struct Workload {
    metadata: LossyObjectMeta,
    spec: WorkloadSpec,
    #[serde(default)]
    status: WorkloadStatus,
}
projection!(Workload of Pod);

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct WorkloadSpec {
    scheduler_name: String,
    node_name: Option<String>,
    scheduling_gates: Vec<IgnoredAny>,
    containers: Vec<Container>,
    init_containers: Vec<Container>,
    resources: Resources,
    overhead: Amounts,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Container {
    resources: Resources,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Resources {
    requests: Amounts,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct WorkloadStatus {
    phase: String,
}

#[derive(Deserialize)]
struct Machine {
    metadata: LossyObjectMeta,
    #[serde(default)]
    spec: MachineSpec,
    #[serde(default)]
    status: MachineStatus,
}
projection!(Machine of Node);

#[derive(Default, Deserialize)]
#[serde(default)]
struct MachineSpec {
    unschedulable: bool,
    taints: Vec<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct MachineStatus {
    allocatable: Amounts,
}

impl Workload {
    fn is_waiting(&self) -> bool {
        let is_held = self.metadata.is_terminating() || !self.spec.scheduling_gates.is_empty();
        self.spec.scheduler_name == NAME && self.spec.node_name.is_none() && !is_held
    }

    /// The Node on which it takes room. A Pod that is being deleted still does.
    fn occupies(&self) -> Option<&String> {
        self.spec.node_name.as_ref().filter(|_| !matches!(&*self.status.phase, "Succeeded" | "Failed"))
    }

    /// An upper bound of what it needs, because it counts init containers as if they kept running.
    fn requests(&self) -> Amounts {
        let mut total = Amounts::from([("pods".into(), 1.into())]);
        for container in self.spec.containers.iter().chain(&self.spec.init_containers) {
            add(&mut total, &container.resources.requests, 1);
        }
        for (name, of_pod) in &self.spec.resources.requests {
            total.entry(name.clone()).and_modify(|amount| *amount = (*of_pod).max(*amount)).or_insert(*of_pod);
        }
        add(&mut total, &self.spec.overhead, 1);
        total
    }
}

fn add(total: &mut Amounts, amounts: &Amounts, sign: i64) {
    for (name, amount) in amounts {
        *total.entry(name.clone()).or_default() += *amount * sign;
    }
}

fn update_sums(used: &mut HashMap<String, Amounts>, change: &Notification<Workload>) {
    let new = (!matches!(change, Notification::Deleted { .. })).then(|| change.object());
    for (pod, sign) in [(change.old(), -1), (new, 1)] {
        let Some((pod, node)) = pod.and_then(|pod| Some((pod, pod.occupies()?))) else { continue };
        let total = used.entry(node.clone()).or_default();
        add(total, &pod.requests(), sign);
        if total["pods"] == 0.into() {
            used.remove(node);
        }
    }
}

struct Scheduler {
    nodes: Lister<Machine>,
    /// The requests on each Node, which `handler` keeps.
    used: Arc<Mutex<HashMap<String, Amounts>>>,
    handler: Registration,
    /// The bindings that were sent, and that the cache does not show yet.
    reserved: Mutex<HashMap<Key, Reservation>>,
}

struct Reservation {
    /// The binding applies only to this version of the Pod.
    version: Version,
    node: String,
    requests: Amounts,
}

impl Scheduler {
    async fn schedule(self: Arc<Self>, key: Key, cx: Context<Workload>) -> Result<Outcome, ReconcileError> {
        // A Pod's next version shows its binding, or rules it out. The sums have that version only after the flush.
        let pods = cx.lister();
        let is_open = |key: &Key, it: &Reservation| pods.get(key).is_some_and(|pod| pod.version() == it.version);
        let pod = cx.get(&key).filter(|pod| pod.is_waiting());
        self.reserved.lock().expect("no holder panics").retain(|key, it| is_open(key, it));
        let Some(pod) = pod else { return Ok(Outcome::done()) };
        self.handler.flushed_async().await?;

        // After a lost response, the Pod may be on the Node of the first attempt already.
        let earlier = self.reserved.lock().expect("no holder panics").get(&key).map(|it| it.node.clone());
        let requests = pod.requests();
        let Some(node) = earlier.clone().or_else(|| self.find_room(&requests)) else {
            return Ok(Outcome::requeue_after(RETRY));
        };
        let reservation = Reservation { version: pod.version().to_version(), node: node.clone(), requests };
        self.reserved.lock().expect("no holder panics").insert(key.clone(), reservation);

        let result = cx.client().api::<Workload>().bind(&pod, &node).await;
        if earlier.is_none() && result.as_ref().is_err_and(|error| error.kind() != ErrorKind::OutcomeUnknown) {
            self.reserved.lock().expect("no holder panics").remove(&key);
        }
        result?;
        Ok(Outcome::done())
    }

    fn find_room(&self, requests: &Amounts) -> Option<String> {
        let used = self.used.lock().expect("no holder panics");
        let reserved = self.reserved.lock().expect("no holder panics");
        let has_room = |node: &Obj<Machine>| {
            let name = node.key().name().to_string();
            let mut total = used.get(&name).cloned().unwrap_or_default();
            for reservation in reserved.values().filter(|it| it.node == name) {
                add(&mut total, &reservation.requests, 1);
            }
            add(&mut total, requests, 1);
            requests.keys().all(|name| total[name] <= node.status.allocatable.get(name).copied().unwrap_or_default())
        };
        let mut open =
            self.nodes.list().into_iter().filter(|node| !node.spec.unschedulable && node.spec.taints.is_empty());
        open.find(has_room).map(|node| node.key().name().to_string())
    }
}

async fn drain(key: Key, cx: Context<Machine>, by_node: Index<Workload>) -> Result<Outcome, ReconcileError> {
    if !cx.get(&key).is_some_and(|node| node.spec.unschedulable) {
        return Ok(Outcome::done());
    }
    let api = cx.client().api::<Workload>();
    let mut first_error = None;
    for pod in by_node.get(key.name()).iter().filter(|pod| pod.spec.scheduler_name == NAME) {
        // With the uid, a new Pod of the same name on another Node is safe.
        let only_this = DeleteOptions::default().with_uid(pod.uid());
        if !pod.metadata.is_terminating()
            && let Err(error) = api.evict(&pod.key(), only_this).await
            && !(error.is_disruption_budget() || error.is_not_found() || error.is_conflict())
        {
            first_error.get_or_insert(error);
        }
    }
    // Again as long as it is cordoned: a budget may allow more, and a binding may have been under way.
    first_error.map_or(Ok(Outcome::requeue_after(RETRY)), |error| Err(error.into()))
}

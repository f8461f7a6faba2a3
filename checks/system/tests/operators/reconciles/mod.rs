//! An `Operator` of databases, on the simulator and on the live cluster.

mod autoscaled;
mod bounds;
mod child_kinds;
pub(crate) mod claims;
mod clones;
mod copies;
mod endings;
mod exact;
mod exact_histories;
mod finalizers;
mod follow_ups;
mod foreign;
mod hidden_parents;
mod histories;
mod ignored_statuses;
mod installations;
mod invalid_children;
mod leaks;
mod left_tasks;
mod leftovers;
pub(crate) mod log;
mod losses;
mod metadata_only;
mod metrics;
mod mistakes;
mod namesakes;
mod options;
mod others;
mod own_kind;
mod pace;
mod parent_kinds;
mod passwords;
mod policy_types;
mod pruning;
mod pruning_faults;
mod refusals;
mod requests;
mod restores;
mod retention;
mod rivals;
mod rollbacks;
mod runtimes;
mod shapes;
mod shard_setups;
mod stalled;
mod standbys;
mod statuses;
mod stuck_pods;
mod unsaved;

use informer_testkit::{Cluster, Fault, PodState, RunningOperator};
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Secret, Service};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;
use test_support::{eventually as until, recording};

#[derive(Deserialize, Serialize)]
pub(crate) struct Db {
    metadata: Metadata,
    pub(crate) spec: Value,
    status: Option<ParentStatus<Fields>>,
}

#[derive(Default, Deserialize, Serialize)]
struct Fields {
    bucket: Option<String>,
    members: u32,
}

impl_object!(Db, Resource::namespaced("example.com", "v1", "dbs", "Db"));

/// A type that only some specs fit.
#[derive(Deserialize, Serialize)]
struct StrictDb {
    metadata: Metadata,
    spec: StrictSpec,
    status: Option<ParentStatus>,
}

#[derive(Deserialize, Serialize)]
struct StrictSpec {
    size: u8,
}

impl_object!(StrictDb, Resource::namespaced("example.com", "v1", "dbs", "Db"));

pub(crate) fn crd() -> Value {
    let fields = json!({"bucket": {"type": "string", "maxLength": 10}, "members": {"type": "integer"}});
    let properties = json!({
        "spec": {"type": "object", "x-kubernetes-preserve-unknown-fields": true},
        "status": {"type": "object", "required": ["members"], "properties": fields},
    });
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": properties}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "dbs.example.com"},
        "spec": {
            "group": "example.com", "scope": "Namespaced", "names": {"kind": "Db", "plural": "dbs"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    })
}

pub(crate) fn config_map(name: &str, value: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"value": value}})
}

pub(crate) fn service(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"clusterIP": "None"}})
}

pub(crate) fn stateful_set(name: &str, image: &str, config: &str) -> Value {
    let labels = json!({"db": name});
    let container = json!({"name": "db", "image": image, "envFrom": [{"configMapRef": {"name": config}}]});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [container]}});
    let spec = json!({"replicas": 1, "selector": {"matchLabels": labels}, "template": template});
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": name}, "spec": spec})
}

pub(crate) fn declare(dbs: Controller<Db>) -> Controller<Db> {
    dbs.manages_kind::<ConfigMap>()
        .manages_kind::<StatefulSet>()
        .manages_kind::<Service>()
        .fetches::<Secret>()
        .supports_plan()
}

/// The states that tests have chosen for Pods, by their namespace, their parent and their image.
static POD_STATES: Mutex<BTreeMap<[String; 3], PodState>> = Mutex::new(BTreeMap::new());

/// The state of a Pod, or of the Pods of a template. Unless a test has chosen one, only the image `broken` fails.
fn pod_state(namespace: &Value, pod: &Value) -> PodState {
    let image = &pod["spec"]["containers"][0]["image"];
    let key = [namespace, &pod["metadata"]["labels"]["db"], image].map(|part| part.as_str().unwrap_or_default().into());
    let chosen = POD_STATES.lock().unwrap().get(&key).copied();
    chosen.unwrap_or(if image == "broken" { PodState::Failing } else { PodState::Ready })
}

/// Its Pods get their [`pod_state`].
fn live_cluster() -> Cluster {
    let cluster = Cluster::real().unwrap();
    cluster.run_pods(|pod| pod_state(&pod["metadata"]["namespace"], pod)).unwrap();
    cluster
}

/// One namespace of a cluster, and a runtime for its operators.
pub(crate) struct Site {
    pub(crate) cluster: Cluster,
    pub(crate) namespace: String,
    is_live: bool,
    runtime: tokio::runtime::Runtime,
}

impl Site {
    pub(crate) fn simulated() -> Site {
        Site::on(recording::simulated_cluster(), "shop", false)
    }

    /// On a [`live_cluster`] that the tests share.
    pub(crate) fn live(namespace: &str) -> Site {
        static CLUSTER: OnceLock<Cluster> = OnceLock::new();
        let cluster = CLUSTER.get_or_init(live_cluster);
        cluster.clear_faults();
        Site::on(cluster.clone(), namespace, true)
    }

    fn on(cluster: Cluster, namespace: &str, is_live: bool) -> Site {
        cluster
            .apply(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}).to_string())
            .unwrap();
        Site { cluster, namespace: namespace.into(), is_live, runtime: tokio::runtime::Runtime::new().unwrap() }
    }

    /// An operator without controllers, whose Lease no other test uses.
    pub(crate) fn operator(&self) -> Operator {
        let election = LeaderElection::new(&self.namespace);
        let operator = Operator::new("db-operator", "1").crd(crd()).namespaces([&self.namespace]);
        operator.options(move |options| options.leader_election(election.clone()))
    }

    pub(crate) fn run(&self, operator: &Operator) -> RunningOperator<Factory> {
        let _entered = self.runtime.enter();
        self.cluster.run(operator).unwrap()
    }

    pub(crate) fn plan(&self, operator: &Operator) -> informer_tokio::Plan {
        let operator = operator.clone().options(|options| options.handle_signals(false));
        let client = Client::connect(self.cluster.config()).unwrap();
        let plan = self.runtime.block_on(operator.manager(client).unwrap().plan()).unwrap();
        recording::record_plan(&plan);
        plan
    }

    pub(crate) fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.namespace)
    }

    pub(crate) fn create(&self, name: &str, spec: Value) {
        let metadata = json!({"name": name, "namespace": self.namespace});
        let db = json!({"apiVersion": "example.com/v1", "kind": "Db", "metadata": metadata, "spec": spec});
        self.cluster.apply(&db.to_string()).unwrap();
    }

    fn create_secret(&self, name: &str) {
        let secret =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": self.namespace}});
        self.cluster.apply(&secret.to_string()).unwrap();
    }

    pub(crate) fn edit(&self, name: &str, spec: Value) {
        self.cluster.patch("dbs", &self.key(name), &json!({"spec": spec})).unwrap();
    }

    /// Null if it does not exist.
    pub(crate) fn get(&self, resource: &str, name: &str) -> Value {
        self.cluster.get(resource, &self.key(name)).unwrap().unwrap_or_default()
    }

    pub(crate) fn list(&self, resource: &str) -> Vec<Value> {
        let mut objects = self.cluster.list(resource).unwrap();
        objects.retain(|object| object["metadata"]["namespace"] == self.namespace);
        objects
    }

    /// The Events about the object `name` in any namespace, as `reason: note`.
    pub(crate) fn events(&self, name: &str) -> Vec<String> {
        let events = self.cluster.list("events.events.k8s.io").unwrap();
        let ours =
            events.iter().filter(|it| it["regarding"]["name"] == name && it["reportingController"] == "db-operator");
        ours.map(|event| ["reason", "note"].map(|member| event[member].as_str().unwrap()).join(": ")).collect()
    }

    /// The condition `Ready` as `status reason: message`, if it and `observedGeneration` are current.
    pub(crate) fn ready(&self, name: &str) -> String {
        let db = self.get("dbs", name);
        let ready = condition(&db, "Ready");
        let generation = &db["metadata"]["generation"];
        if ready["observedGeneration"] != *generation || db["status"]["observedGeneration"] != *generation {
            return format!("outdated: {}", db["status"]);
        }
        let [status, reason, message] =
            ["status", "reason", "message"].map(|name| ready[name].as_str().unwrap_or_default());
        format!("{status} {reason}: {message}")
    }

    #[track_caller]
    pub(crate) fn await_ready(&self, name: &str, expected: &str) {
        test_support::eventually(&format!("{name} to be {expected}"), || {
            self.simulate_workloads();
            let ready = self.ready(name);
            if ready.contains(expected) { Ok(()) } else { Err(ready) }
        });
    }

    /// Stands in for the StatefulSet controller on the simulator.
    pub(crate) fn simulate_workloads(&self) {
        for set in self.list("statefulsets").into_iter().filter(|_| !self.is_live) {
            let replicas = set["spec"]["replicas"].as_i64().unwrap();
            let state = pod_state(&set["metadata"]["namespace"], &set["spec"]["template"]);
            let ready = if state == PodState::Ready { replicas } else { 0 };
            let status = json!({
                "observedGeneration": set["metadata"]["generation"], "replicas": replicas, "updatedReplicas": replicas,
                "readyReplicas": ready, "availableReplicas": ready,
            });
            if set["status"] == status {
                continue;
            }
            _ = self.cluster.patch(
                "statefulsets",
                &self.key(set["metadata"]["name"].as_str().unwrap()),
                &json!({"status": status}),
            );
        }
    }
}

pub(crate) fn condition(db: &Value, type_: &str) -> Value {
    let mut conditions = db["status"]["conditions"].as_array().into_iter().flatten();
    conditions.find(|condition| condition["type"] == type_).cloned().unwrap_or_default()
}

//! A standby's readiness, and how soon a replica with `standby_on_lease_loss` works again after an outage.

use crate::harness::{Cluster, cluster, eventually};
use crate::soak::replica::listed_path;
use informer_blocking::monitoring::{ElectionEvent, Observed};
use informer_blocking::objects::LossyObjectMeta;
use informer_blocking::prelude::*;
use k8s_openapi::api::core::v1::ConfigMap;
use serde::Deserialize;
use serde_json::json;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::sleep;
use std::time::Instant;
use test_support::Replica;

#[test]
#[ignore = "needs a real API server"]
fn standby_is_not_ready_until_its_role_allows_updating_the_lease() {
    let cluster = cluster();
    let admin = cluster.admin();
    let namespace = cluster.namespace("standby-readiness");
    let leases = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases");
    let lease =
        json!({"metadata": {"name": "lock"}, "spec": {"holderIdentity": "leader", "leaseDurationSeconds": 3600}});
    let lease = admin.must("POST", &leases, &lease.to_string());
    let rbac = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}");
    let rule = json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["get", "list", "watch", "create"]});
    admin.must("POST", &format!("{rbac}/roles"), &json!({"metadata": {"name": "lock"}, "rules": [rule]}).to_string());
    let binding = json!({
        "metadata": {"name": "lock"}, "roleRef": {"kind": "Role", "name": "lock"},
        "subjects": [{"kind": "User", "name": "reader"}],
    });
    admin.must("POST", &format!("{rbac}/rolebindings"), &binding.to_string());
    eventually("the Role applies", || cluster.endpoint("reader").ask("GET", &leases, "").status == 200);

    let refusals = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&refusals);
    let observer = move |observed: &Observed<'_>| {
        if let Observed::Election { event: ElectionEvent::RequestFailed(error), .. } = observed {
            count.fetch_add(usize::from(error.contains("cannot update resource")), SeqCst);
        }
    };
    let options = ManagerOptions::new()
        .handle_signals(false)
        .leader_election(LeaderElection::new("lock").namespace(&namespace))
        .factory(FactoryOptions::observed(Arc::new(observer)));
    let manager = Manager::new(Client::connect(cluster.config("reader")).unwrap(), options).unwrap();
    let handle = manager.handle();
    let replica = Replica::spawn(manager.handle(), || manager.run());
    eventually("the server refuses an update", || refusals.load(SeqCst) > 0);
    assert_eq!(handle.leader().as_deref(), Some("leader"));
    assert!(!handle.is_ready() && handle.is_healthy());

    let grant = json!([{"op": "add", "path": "/rules/0/verbs/-", "value": "update"}]);
    admin.must("JSON-PATCH", &format!("{rbac}/roles/lock"), &grant.to_string());
    eventually("the standby is ready", || handle.is_ready());
    assert!(!handle.is_leader());
    assert_eq!(admin.must("GET", &format!("{leases}/lock"), ""), lease, "the check has changed the Lease");
    replica.stop();
}

const PODS: usize = 20_000;
/// The pauses differ by a part of the retry period, so that the server does not always return just before a timer is due.
const PAUSES: [Duration; 3] = [Duration::from_secs(60), Duration::from_millis(60_700), Duration::from_millis(61_400)];

/// It asserts the number of lists, and only prints the times. `checks/README.md` has the results.
#[test]
#[ignore = "needs a real API server and Go"]
fn slow_paused_server_causes_no_list_of_20000_client_go_pods() {
    let cluster = Cluster::start("pause", &[]);
    store_pods(&cluster);
    cluster.admin().must("POST", "/api/v1/namespaces/default/configmaps", r#"{"metadata": {"name": "work"}}"#);
    let leaders = ["tokio", "threads"].map(|runtime| Leader::start(&cluster, runtime));
    // Before `ConsistentListFromCache`, the bookmarks of a quiet resource do not advance.
    let expected = usize::from(cluster.minor_version() <= 30);
    for pause in PAUSES {
        for leader in &leaders {
            *leader.seen.lock().unwrap() = Seen::default();
        }
        cluster.freeze();
        sleep(pause);
        for leader in &leaders {
            assert!(!leader.replica.handle.is_leader() && leader.replica.handle.is_ready(), "{}", leader.runtime);
        }
        let returned = Instant::now();
        cluster.thaw();
        for leader in &leaders {
            leader.wait_for_reconcile();
        }
        for Leader { runtime, seen, .. } in &leaders {
            let seen = seen.lock().unwrap();
            let [lease, reconcile] = [seen.acquired, seen.first_reconcile].map(|at| at.unwrap() - returned);
            println!(
                "{runtime}: Lease after {lease:.2?}, first reconcile after {reconcile:.2?}, lists {:?}",
                seen.lists
            );
            assert_eq!(seen.lists.iter().filter(|path| path.ends_with("/pods")).count(), expected, "{runtime}");
        }
    }
    for leader in leaders {
        leader.replica.stop();
    }
}

/// Writes the Pods of `checks/peers/run handover` into etcd.
fn store_pods(cluster: &Cluster) {
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join("client-go-pods");
    let mut go = Command::new("go");
    go.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../peers/client-go")).env("CGO_ENABLED", "0");
    go.env("GOTOOLCHAIN", "auto");
    go.args(["build", "-mod=readonly", "-trimpath", "-buildvcs=false", "-o"]).arg(&program).arg("./cmd/pods");
    assert!(go.status().expect("Go is not in PATH").success(), "the Pod generator does not build");
    let etcd = format!("http://{}", cluster.etcd().0.server.authority());
    assert!(Command::new(program).args(["load", &etcd, &PODS.to_string(), "small"]).status().unwrap().success());
}

/// What a leader's observer has received.
#[derive(Default)]
struct Seen {
    acquired: Option<Instant>,
    first_reconcile: Option<Instant>,
    lists: Vec<String>,
}

/// A manager with its own Lease, which reconciles one ConfigMap and caches the Pods.
struct Leader {
    runtime: &'static str,
    replica: Replica,
    seen: Arc<Mutex<Seen>>,
}

impl Leader {
    /// Returns when it has reconciled.
    fn start(cluster: &Cluster, runtime: &'static str) -> Self {
        let seen = Arc::new(Mutex::new(Seen::default()));
        let log = Arc::clone(&seen);
        let observer = move |observed: &Observed<'_>| {
            let mut seen = log.lock().unwrap();
            seen.lists.extend(listed_path(observed).map(String::from));
            if matches!(observed, Observed::Election { event: ElectionEvent::StartedLeading, .. }) {
                seen.acquired.get_or_insert_with(Instant::now);
            } else if matches!(observed, Observed::Reconcile(_)) {
                seen.first_reconcile.get_or_insert_with(Instant::now);
            }
        };
        let options = ManagerOptions::new()
            .handle_signals(false)
            .leader_election(LeaderElection::new(runtime))
            .standby_on_lease_loss()
            .factory(FactoryOptions::observed(Arc::new(observer)));
        let maps = InformerSpec::<ConfigMap>::new().namespace("default");
        let pods;
        let replica = if runtime == "tokio" {
            use informer_tokio::{Client, Controller, Manager};
            let manager = Manager::new(Client::connect(cluster.config("admin")).unwrap(), options).unwrap();
            pods = manager.factory().informer::<Pod>().lister();
            Controller::new(manager.factory().informer_with(maps)).start(|_, _| async { Ok(Outcome::done()) });
            let tokio = tokio::runtime::Runtime::new().unwrap();
            Replica::spawn(manager.handle(), move || tokio.block_on(manager.run()))
        } else {
            let manager = Manager::new(Client::connect(cluster.config("admin")).unwrap(), options).unwrap();
            pods = manager.factory().informer::<Pod>().lister();
            Controller::new(manager.factory().informer_with(maps)).start(|_, _| Ok(Outcome::done()));
            Replica::spawn(manager.handle(), || manager.run())
        };
        let leader = Leader { runtime, replica, seen };
        leader.wait_for_reconcile();
        assert_eq!(pods.len(), PODS);
        leader
    }

    fn wait_for_reconcile(&self) {
        eventually("a reconcile", || self.seen.lock().unwrap().first_reconcile.is_some());
    }
}

/// A projection. The server still sends whole Pods.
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

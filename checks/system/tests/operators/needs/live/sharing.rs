//! The example `sharer` under its printed roles.

#[allow(dead_code)] // its `main`
#[path = "../../../../../../examples/operator/shapes/sharer.rs"]
mod sharer;

use super::*;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The operator under its own account, and the tenant whose Secret it shares.
struct Tenant {
    name: String,
    operator: Operator,
    config: Config,
}

/// The operator watches the whole cluster, so its tests take turns.
static INSTALLATION: LazyLock<Mutex<Config>> = LazyLock::new(|| install_in("sharer", &sharer::operator()).into());

impl Tenant {
    /// Creates the namespace `NAME-home` with the Secret `token`.
    fn new(name: &str, config: &Config) -> Self {
        let tenant = Tenant { name: name.into(), operator: sharer::operator(), config: config.clone() };
        tenant.add_namespace("home");
        tenant.put_secret("home", "AAAA");
        tenant
    }

    fn namespace(&self, suffix: &str) -> String {
        format!("{}-{suffix}", self.name)
    }

    fn add_namespace(&self, suffix: &str) {
        let metadata = json!({"name": self.namespace(suffix), "labels": {"example.com/tenant": self.name}});
        apply(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}));
    }

    fn put_secret(&self, suffix: &str, value: &str) {
        let metadata = json!({"name": "token", "namespace": self.namespace(suffix)});
        apply(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {"value": value}}));
    }

    /// Null if it does not exist.
    fn secret(&self, suffix: &str) -> Value {
        CLUSTER.get("secrets", &format!("{}/token", self.namespace(suffix))).unwrap().unwrap_or_default()
    }

    #[track_caller]
    fn await_value(&self, suffix: &str, value: Option<&str>) {
        eventually(&format!("{value:?} in {suffix}"), || self.secret(suffix)["data"]["value"].as_str() == value);
    }

    fn share(&self, suffix: &str) {
        let metadata = json!({"name": "token", "namespace": self.namespace(suffix)});
        apply(
            &json!({"apiVersion": "example.com/v1", "kind": "Share", "metadata": metadata, "spec": {"secret": "token"}}),
        );
    }

    fn unshare(&self, suffix: &str) {
        kubectl(&format!("delete share token --namespace {}", self.namespace(suffix)), "");
    }

    fn ready(&self, suffix: &str) -> String {
        let share = CLUSTER.get("shares", &format!("{}/token", self.namespace(suffix))).unwrap().unwrap();
        condition(&share, "Ready").to_string()
    }

    #[track_caller]
    fn await_ready_with(&self, suffix: &str, expected: &str) {
        eventually(expected, || Some(self.ready(suffix)).filter(|it| !it.contains(expected)).map_or(Ok(()), Err));
    }

    fn start(&self) -> Checked {
        let replica = Checked::start(&self.operator, &self.config);
        replica.await_ready_leader();
        replica
    }
}

fn stop(replica: Checked) {
    drop(replica);
    let holder = || CLUSTER.get("leases", "sharer/sharer").unwrap().unwrap()["spec"]["holderIdentity"].take();
    eventually("the Lease to be released", || holder().as_str().is_none_or(str::is_empty));
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn sharer_harms_no_neighbour_and_leaves_no_copy() {
    let config = INSTALLATION.lock().unwrap_or_else(PoisonError::into_inner);
    let tenant = Tenant::new("blue", &config);
    for suffix in ["a-taken", "b-full", "leaving", "staying"] {
        tenant.add_namespace(suffix);
    }
    Tenant::new("red", &config).add_namespace("other");
    tenant.put_secret("a-taken", "MINE");
    let taken = tenant.secret("a-taken");
    kubectl("create quota none --hard secrets=0 --namespace blue-b-full", "");
    eventually("the quota", || {
        CLUSTER.get("resourcequotas", "blue-b-full/none").unwrap().unwrap()["status"]["hard"].is_object()
    });

    // Two namespaces refuse their copy, and stop neither an apply nor pruning in the others.
    let replica = tenant.start();
    tenant.share("home");
    tenant.await_ready_with("home", "blue-a-taken/token: it is not this parent's child");
    tenant.put_secret("home", "BBBB");
    tenant.await_value("leaving", Some("BBBB"));
    kubectl("label namespace blue-leaving example.com/tenant-", "");
    tenant.await_value("leaving", None);
    let copy = tenant.secret("staying");
    assert_eq!(copy["metadata"]["ownerReferences"][0]["name"], "blue-home");
    assert_eq!(CLUSTER.get("secrets", "red-other/token").unwrap(), None);

    // A copy is repaired, and another parent cannot take it.
    kubectl("delete secret token --namespace blue-staying", "");
    tenant.await_value("staying", Some("BBBB"));
    tenant.share("a-taken");
    tenant.await_ready_with("a-taken", "ReconcileFailed");
    tenant.unshare("a-taken");
    assert_eq!(["home", "staying"].map(|it| tenant.secret(it)["data"]["value"].take()), ["BBBB", "BBBB"]);

    // A parent that is created again during a downtime keeps the copy, and one that is deleted loses it.
    let uid = tenant.secret("staying")["metadata"]["uid"].take();
    stop(replica);
    tenant.unshare("home");
    tenant.share("home");
    tenant.put_secret("home", "CCCC");
    let replica = tenant.start();
    tenant.await_value("staying", Some("CCCC"));
    assert_eq!(tenant.secret("staying")["metadata"]["uid"], uid);
    stop(replica);
    tenant.unshare("home");
    let replica = tenant.start();
    tenant.await_value("staying", None);

    // Without an operator, the copy goes with the parent's namespace.
    tenant.share("home");
    tenant.await_value("staying", Some("CCCC"));
    stop(replica);
    kubectl("delete namespace blue-home --wait=false", "");
    tenant.await_value("staying", None);
    assert_eq!(tenant.secret("a-taken"), taken);
}

/// Prints how long `is_done` takes to become true, and returns the replica's requests by then.
fn measure(what: &str, count: u32, replica: &Checked, since: Instant, is_done: impl Fn() -> bool) -> String {
    while !is_done() {
        assert!(since.elapsed() < Duration::from_secs(600), "{what} does not end");
        std::thread::sleep(Duration::from_millis(100));
    }
    let time = since.elapsed();
    let metrics = replica.get("/metrics");
    let requests =
        metrics.lines().filter(|line| line.starts_with("rest_client_requests_total")).collect::<Vec<_>>().join("\n");
    println!("{what} with {count} namespaces: {time:.1?}, or {:.1?} each\n{requests}", time / count);
    requests
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn slow_sharer_fills_many_namespaces_and_a_restart_writes_nothing() {
    let config = INSTALLATION.lock().unwrap_or_else(PoisonError::into_inner);
    for count in [100, 1_000] {
        let tenant = Tenant::new(&format!("size{count}"), &config);
        for number in 0..count {
            tenant.add_namespace(&format!("{number:04}"));
        }
        let is_ours = |secret: &Value| secret["metadata"]["ownerReferences"][0]["name"] == tenant.namespace("home");
        let copies = || Vec::from_iter(CLUSTER.list("secrets").unwrap().into_iter().filter(is_ours));

        let replica = tenant.start();
        let since = Instant::now();
        tenant.share("home");
        measure("creation", count, &replica, since, || tenant.ready("home").contains("True"));
        let created = copies();
        assert_eq!(created.len(), count as usize);
        stop(replica);

        let since = Instant::now();
        let replica = tenant.start();
        let has_reconciled = || {
            let metrics = replica.get("/metrics");
            metrics.lines().any(|line| line.starts_with("controller_runtime_reconcile_total") && !line.ends_with(" 0"))
        };
        let requests = measure("restart", count, &replica, since, has_reconciled);
        assert!(requests.contains("GET") && !requests.contains("PATCH") && !requests.contains("DELETE"), "{requests}");
        assert_eq!(copies(), created);

        let since = Instant::now();
        tenant.unshare("home");
        measure("sweep", count, &replica, since, || {
            [0, count - 1].iter().all(|it| tenant.secret(&format!("{it:04}")).is_null()) && copies().is_empty()
        });
        stop(replica);
    }
}

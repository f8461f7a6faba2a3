//! A restore of etcd undoes a deletion that the operator's cache still shows.

use super::*;
use informer_testkit::EtcdSnapshot;
use informer_tokio::RunningController;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use tokio::sync::Semaphore;

const FINALIZER: &str = "example.com/backups";

/// What a cleanup does after it was allowed to go on.
#[derive(Clone, Copy, PartialEq)]
enum Cleanup {
    FailsTwice,
    Completes,
    DeletesChildren,
}

/// An operator without an election, whose parent `a` was deleted after a backup. Each cleanup needs a permit of the `gate`, until that is closed.
struct Scene {
    site: Site,
    factory: Factory,
    controller: RunningController,
    cleanups: Arc<AtomicUsize>,
    gate: Arc<Semaphore>,
    backup: Value,
    snapshot: Option<EtcdSnapshot>,
}

/// Gives the parent a claim, and with `spec.shares` a field in the ConfigMap `target`.
async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "a"}, "spec": spec});
    cx.apply_child(&db, claim).await?;
    if db.spec["shares"] == true {
        cx.apply_child(&db, Child::new(config_map("target", "ours")).shared()).await?;
    }
    Ok(End::complete())
}

impl Scene {
    fn new(site: Site, cleanup: Cleanup) -> Scene {
        Scene::with_spec(site, cleanup, json!({"shares": cleanup != Cleanup::DeletesChildren}))
    }

    fn with_spec(site: Site, cleanup: Cleanup, spec: Value) -> Scene {
        Scene::with_deadline(site, cleanup, spec, None)
    }

    fn with_deadline(site: Site, cleanup: Cleanup, spec: Value, deadline: Option<Duration>) -> Scene {
        let mut crd = crd();
        informer_operator::__private::status::complete_definition(&mut crd, true, &[]);
        site.cluster.apply(&crd.to_string()).unwrap();
        site.cluster.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: target, namespace: shop}}").unwrap();
        site.create("a", spec);

        let cleanups = Arc::new(AtomicUsize::new(0));
        let gate = Arc::new(Semaphore::new(0));
        let (count, permits) = (cleanups.clone(), gate.clone());
        let clean_up = move |db: Obj<Db>, cx: Context<Db>| {
            let earlier = count.fetch_add(1, SeqCst);
            let permits = permits.clone();
            async move {
                if let Ok(permit) = permits.acquire().await {
                    permit.forget();
                }
                match cleanup {
                    Cleanup::FailsTwice if earlier < 2 => return Err("the credentials are gone".into()),
                    Cleanup::FailsTwice | Cleanup::Completes => {}
                    Cleanup::DeletesChildren => cx.delete_children(&db).await?,
                }
                Ok(End::complete())
            }
        };
        let entered = site.runtime.enter();
        let factory: Factory = site.cluster.factory().unwrap();
        let dbs = Controller::new(factory.informer::<Db>()).field_manager("db-operator");
        let dbs = dbs.manages_kind::<ConfigMap>().manages_kind::<PersistentVolumeClaim>();
        let mut reconciler = dbs.reconcile(reconcile).owns_status().finalizer(FINALIZER, clean_up);
        if let Some(deadline) = deadline {
            reconciler = reconciler.cleanup_deadline(deadline);
        }
        let controller = reconciler.start();
        factory.start();
        drop(entered);
        site.await_ready("a", "NotBound");

        let backup = site.get("dbs", "a");
        let snapshot = site.is_live.then(|| site.cluster.snapshot_etcd().unwrap());
        site.cluster.delete("dbs", "shop/a").unwrap();
        until("the cleanup", || cleanups.load(SeqCst) == 1);
        Scene { site, factory, controller, cleanups, gate, backup, snapshot }
    }

    /// Restores the backup, while the caches notice nothing.
    fn restore(&self) {
        self.hold_caches(true);
        match &self.snapshot {
            Some(snapshot) => self.site.cluster.restore_etcd(snapshot).unwrap(),
            None => self.replace_parent(&self.backup),
        }
    }

    fn hold_caches(&self, is_held: bool) {
        informer_runtime::informers::factory::any_factory::AnyFactory::core(&self.factory).hold(is_held);
    }

    /// Replaces the terminating parent on the simulator, and keeps its claim from the garbage collector.
    fn replace_parent(&self, parent: &Value) {
        let dbs = Resource::namespaced("example.com", "v1", "dbs", "Db");
        let set_owners = |owners: &Value| {
            let patch = json!({"metadata": {"ownerReferences": owners}});
            self.site.cluster.patch("persistentvolumeclaims", "shop/a", &patch).unwrap();
        };
        let owners = self.claim()["metadata"]["ownerReferences"].take();
        set_owners(&Value::Null);
        self.site.cluster.patch("dbs", "shop/a", &json!({"metadata": {"finalizers": null}})).unwrap();
        self.site.cluster.server(|server| server.put(&dbs, &parent.to_string())).unwrap();
        set_owners(&owners);
    }

    fn claim(&self) -> Value {
        self.site.get("persistentvolumeclaims", "a")
    }

    fn has_claim(&self) -> bool {
        !self.claim().is_null() && self.claim()["metadata"]["deletionTimestamp"].is_null()
    }

    fn shared_field(&self) -> Value {
        self.site.get("configmaps", "target")["data"]["value"].take()
    }

    /// Lets the cleanup go on, and waits until a run has succeeded, or this many have failed.
    fn resume(&self, failures: u64) {
        let before = self.controller.counts();
        self.gate.close();
        until("the runs", || {
            let counts = self.controller.counts();
            counts.done > before.done || counts.failures >= before.failures + failures
        });
    }

    /// The parent has kept its finalizer, and a real deletion still finishes.
    fn assert_recovery(&self) {
        assert_eq!(self.site.get("dbs", "a")["metadata"]["finalizers"], json!([FINALIZER]));
        let cleanups = self.cleanups.load(SeqCst);
        self.hold_caches(false);
        self.site.edit("a", json!({"edited": true}));
        self.site.await_ready("a", "NotBound");
        assert_eq!(self.cleanups.load(SeqCst), cleanups);

        // No controller manager removes the claim's protection.
        let unprotected = json!({"metadata": {"finalizers": null}});
        self.site.cluster.patch("persistentvolumeclaims", "shop/a", &unprotected).unwrap();
        self.site.cluster.delete("dbs", "shop/a").unwrap();
        until("the deletion", || self.site.get("dbs", "a").is_null());
        assert_eq!(self.shared_field(), Value::Null);
    }
}

fn check_retry(site: Site) {
    let scene = Scene::new(site, Cleanup::FailsTwice);
    // The second failure writes no status, so its retry does not wait for the cache.
    scene.gate.add_permits(1);
    until("the second cleanup", || scene.cleanups.load(SeqCst) == 2);
    scene.restore();
    scene.resume(2);
    assert_eq!(scene.cleanups.load(SeqCst), 2);
    assert_eq!(scene.shared_field(), "ours");
    scene.assert_recovery();
}

fn check_running_cleanup(site: Site, cleanup: Cleanup) {
    let scene = Scene::new(site, cleanup);
    scene.restore();
    let field = scene.shared_field();
    scene.resume(1);
    assert!(scene.has_claim());
    assert_eq!(scene.shared_field(), field);
    scene.assert_recovery();
}

fn check_reconcile_finalizer(site: Site) {
    let scene = Scene::new(site, Cleanup::Completes);
    let terminating = scene.factory.informer::<Db>().lister().get(&Key::new("shop", "a")).unwrap();
    scene.restore();
    let api = scene.factory.client().api::<Db>();
    let call = api.reconcile_finalizer(&terminating, FINALIZER, || async { panic!("the parent is alive") });
    assert!(scene.site.runtime.block_on(call).unwrap().is_none());
    assert_eq!(scene.site.get("dbs", "a")["metadata"]["finalizers"], json!([FINALIZER]));
}

#[test]
fn failed_cleanup_is_not_retried_for_a_restored_parent() {
    check_retry(Site::simulated());
}

#[test]
fn running_cleanup_deletes_no_child_of_a_restored_parent() {
    check_running_cleanup(Site::simulated(), Cleanup::DeletesChildren);
}

#[test]
fn running_cleanup_withdraws_no_field_of_a_restored_parent() {
    check_running_cleanup(Site::simulated(), Cleanup::Completes);
}

#[test]
fn reconcile_finalizer_leaves_a_restored_parent() {
    check_reconcile_finalizer(Site::simulated());
}

#[test]
#[ignore = "needs a real API server"]
fn slow_restore_of_etcd_stops_each_kind_of_cleanup() {
    let site = || Site::on(Cluster::real().unwrap(), "shop", true);
    check_retry(site());
    check_running_cleanup(site(), Cleanup::DeletesChildren);
    check_running_cleanup(site(), Cleanup::Completes);
    check_reconcile_finalizer(site());
}

#[test]
fn namesake_does_not_stop_a_withdrawal() {
    let scene = Scene::new(Site::simulated(), Cleanup::Completes);
    let mut namesake = scene.backup.clone();
    namesake["metadata"]["uid"] = json!("another");
    scene.hold_caches(true);
    scene.replace_parent(&namesake);
    scene.resume(1);
    assert_eq!(scene.shared_field(), Value::Null);
}

#[test]
fn failed_read_of_the_parent_stops_the_pruning_of_a_cleanup() {
    for code in [403, 500] {
        let scene = Scene::new(Site::simulated(), Cleanup::DeletesChildren);
        scene.site.cluster.inject(Fault::fail(code).method("GET").resource("dbs").name("a").always());
        scene.resume(1);
        assert!(scene.has_claim(), "{code}");
    }
}

#[test]
fn forbidden_read_of_a_restored_parent_withdraws_nothing() {
    let scene = Scene::new(Site::simulated(), Cleanup::Completes);
    scene.restore();
    scene.site.cluster.inject(Fault::fail(403).method("GET").resource("dbs").name("a").always());
    scene.resume(1);
    assert_eq!(scene.shared_field(), "ours");
}

#[test]
fn failed_read_of_the_parent_at_the_deadline_leaves_no_shared_field() {
    for cleanup in [Cleanup::Completes, Cleanup::FailsTwice, Cleanup::DeletesChildren] {
        let scene = Scene::with_deadline(Site::simulated(), cleanup, json!({"shares": true}), Some(Duration::ZERO));
        scene.site.cluster.inject(Fault::fail(500).method("GET").resource("dbs").name("a").always());
        scene.resume(1);
        assert!(scene.site.list("dbs").is_empty());
        assert_eq!(scene.shared_field(), Value::Null);
    }
}

#[test]
fn failed_read_of_a_restored_parent_at_the_deadline_deletes_no_child() {
    let scene = Scene::with_deadline(Site::simulated(), Cleanup::DeletesChildren, json!({}), Some(Duration::ZERO));
    scene.restore();
    scene.site.cluster.inject(Fault::fail(500).method("GET").resource("dbs").name("a").always());
    scene.resume(1);
    assert!(scene.has_claim());
    assert_eq!(scene.site.list("dbs").len(), 1);
}

#[test]
fn failed_read_of_the_parent_before_the_deadline_withdraws_nothing() {
    let deadline = Some(Duration::from_secs(3600));
    let scene = Scene::with_deadline(Site::simulated(), Cleanup::Completes, json!({"shares": true}), deadline);
    scene.site.cluster.inject(Fault::fail(500).method("GET").resource("dbs").name("a").always());
    scene.resume(1);
    assert_eq!(scene.shared_field(), "ours");
}

#[test]
fn deletion_with_nothing_to_prune_does_not_read_the_parent_again() {
    let scene = Scene::with_spec(Site::simulated(), Cleanup::Completes, json!({}));
    scene.site.cluster.inject(Fault::fail(500).method("GET").resource("dbs").name("a").always());
    scene.resume(1);
    assert!(scene.site.list("dbs").is_empty());
}

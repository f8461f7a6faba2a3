//! Status fields that a reconciler has reported, and that the server has not stored.

use super::*;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

const FINALIZER: &str = "example.com/bucket";

/// A parent whose status is a plain struct, which serializes a `None` as null and a whole `f64` with a fraction.
#[derive(Deserialize, Serialize)]
struct PlainDb {
    metadata: Metadata,
    spec: Value,
    status: Option<PlainStatus>,
}

#[derive(Default, Deserialize, Serialize)]
struct PlainStatus {
    #[serde(default)]
    storage: Storage,
}

#[derive(Default, Deserialize, Serialize)]
struct Storage {
    bucket: Option<String>,
    #[serde(default)]
    gibibytes: f64,
}

impl_object!(PlainDb, Resource::namespaced("example.com", "v1", "dbs", "Db"));

#[test]
fn unsaved_field_of_a_plain_struct_survives_a_failed_write() {
    let site = Site::simulated();
    let mut crd = crd();
    let storage = json!({"bucket": {"type": "string"}, "gibibytes": {"type": "number"}});
    crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["status"] =
        json!({"type": "object", "properties": {"storage": {"type": "object", "properties": storage}}});
    let buckets = Arc::new(AtomicU32::new(0));
    let cloud = Arc::clone(&buckets);
    let operator = Operator::new("db-operator", "1").crd(crd).controller(move |dbs: Controller<PlainDb>| {
        let cloud = Arc::clone(&cloud);
        dbs.reconcile(move |db, cx| {
            let cloud = Arc::clone(&cloud);
            async move {
                cx.report(&db, |status: &mut PlainStatus| status.storage.gibibytes = 2.0)?;
                let has_bucket = db.status.as_ref().is_some_and(|status| status.storage.bucket.is_some());
                if db.spec["backups"] == true && !has_bucket {
                    let name = format!("b-{}", cloud.fetch_add(1, Ordering::Relaxed));
                    cx.report(&db, |status: &mut PlainStatus| status.storage.bucket = Some(name))?;
                }
                Ok(End::complete())
            }
        })
    });
    let running = site.run(&operator);
    site.create("db", json!({}));
    site.await_ready("db", "True Ready");
    site.cluster.wait_idle(running.factory()).unwrap();

    site.cluster.inject(Fault::fail(500).method("PATCH").resource("dbs/status"));
    site.edit("db", json!({"backups": true}));
    site.await_ready("db", "True Ready");
    assert_eq!(site.cluster.pending_faults(), 0);
    assert_eq!(site.get("dbs", "db")["status"]["storage"]["bucket"], "b-0");
    assert_eq!(buckets.load(Ordering::Relaxed), 1);
}

fn assert_cleanup_gets_the_unsaved_field(site: &Site, code: u16) {
    let created = Arc::new(AtomicU32::new(0));
    let deleted = Arc::new(Mutex::new(Vec::new()));
    let cloud = (Arc::clone(&created), Arc::clone(&deleted));
    let _running = site.run(&site.operator().controller(move |dbs: Controller<Db>| {
        let (created, deleted) = cloud.clone();
        let reconciler = dbs.reconcile(move |db, cx| {
            let created = Arc::clone(&created);
            async move {
                if db.status.as_ref().is_none_or(|status| status.bucket.is_none()) {
                    let name = format!("b-{}", created.fetch_add(1, Ordering::Relaxed));
                    cx.report(&db, |status: &mut Fields| status.bucket = Some(name))?;
                }
                Ok(End::complete())
            }
        });
        reconciler.finalizer(FINALIZER, move |db, _| {
            deleted.lock().unwrap().push(db.status.as_ref().and_then(|status| status.bucket.clone()));
            async { Ok(End::complete()) }
        })
    }));
    site.cluster.inject(Fault::fail(code).method("PATCH").resource("dbs/status").always());
    site.create("db", json!({}));
    until("the bucket", || created.load(Ordering::Relaxed) > 0);

    site.cluster.delete("dbs", &site.key("db")).unwrap();
    until("the parent to go", || site.get("dbs", "db").is_null());
    assert_eq!(*deleted.lock().unwrap(), [Some("b-0".to_string())]);
    assert_eq!(created.load(Ordering::Relaxed), 1);
}

#[test]
fn cleanup_gets_the_unsaved_field_while_status_writes_fail() {
    for code in [403, 500] {
        assert_cleanup_gets_the_unsaved_field(&Site::simulated(), code);
    }
}

/// The CRD is not the printed one. It requires `members`, so the server rejects `Ready` alone too.
fn assert_corrected_spec_replaces_a_rejected_field(site: &Site) {
    let mut crd = crd();
    let version = &mut crd["spec"]["versions"][0];
    version["subresources"] = json!({"status": {}});
    version["schema"]["openAPIV3Schema"]["properties"]["status"]["x-kubernetes-preserve-unknown-fields"] = true.into();
    site.cluster.apply(&crd.to_string()).unwrap();
    let is_down = Arc::new(AtomicBool::new(false));
    let outage = Arc::clone(&is_down);
    let _running = site.run(&Operator::new("db-operator", "1").controller(move |dbs: Controller<Db>| {
        let outage = Arc::clone(&outage);
        dbs.reconcile(move |db, cx| {
            let outage = Arc::clone(&outage);
            async move {
                let bucket = db.spec["bucket"].as_str().unwrap().to_string();
                if outage.swap(false, Ordering::Relaxed) {
                    return Err("the cloud is down".into());
                }
                cx.report(&db, |status: &mut Fields| *status = Fields { bucket: Some(bucket), members: 3 })?;
                Ok(End::complete())
            }
        })
        .owns_status()
    }));
    site.create("rejected", json!({"bucket": "longer than the schema allows"}));
    until("the warning", || site.events("rejected").iter().any(|event| event.starts_with("StatusNotWritten")));

    // The first run after the edit fails before it has reported the corrected value.
    is_down.store(true, Ordering::Relaxed);
    site.edit("rejected", json!({"bucket": "b-2"}));
    site.await_ready("rejected", "True Ready");
    assert_eq!(site.get("dbs", "rejected")["status"]["bucket"], "b-2");
}

#[test]
fn corrected_spec_replaces_a_rejected_field_if_the_status_has_a_required_one() {
    assert_corrected_spec_replaces_a_rejected_field(&Site::simulated());
}

/// Stores a name before it creates the bucket of that name, as a careful reconciler or cleanup does.
async fn record_then_create(db: Obj<Db>, cx: Context<Db>, created: Arc<AtomicBool>) -> Result<End, ReconcileError> {
    if db.status.as_ref().is_none_or(|status| status.bucket.is_none()) {
        cx.report(&db, |status: &mut Fields| *status = Fields { bucket: Some("b".into()), members: 1 })?;
        cx.save_status(&db).await?;
    }
    created.store(true, Ordering::Relaxed);
    Ok(End::complete())
}

/// Forbids status writes until the operator has tried several more, and returns true if it has created a bucket.
fn creates_while_forbidden(site: &Site, created: &AtomicBool, change: impl FnOnce()) -> bool {
    site.cluster.inject(Fault::fail(403).method("PATCH").resource("dbs/status").times(1_000));
    change();
    let pending = site.cluster.pending_faults();
    until("more attempts", || created.load(Ordering::Relaxed) || site.cluster.pending_faults() < pending - 12);
    created.load(Ordering::Relaxed)
}

#[test]
fn edit_does_not_show_a_reconciler_the_field_that_it_may_not_write() {
    let site = Site::simulated();
    let created = Arc::new(AtomicBool::new(false));
    let cloud = Arc::clone(&created);
    let _running = site.run(&site.operator().controller(move |dbs: Controller<Db>| {
        let cloud = Arc::clone(&cloud);
        dbs.reconcile(move |db, cx| record_then_create(db, cx, Arc::clone(&cloud)))
    }));
    assert!(!creates_while_forbidden(&site, &created, || {
        site.create("db", json!({}));
        until("the warning", || !site.events("db").is_empty());
        site.edit("db", json!({"size": 2}));
    }));
}

#[test]
fn cleanup_waits_until_its_own_field_is_stored() {
    let site = Site::simulated();
    let created = Arc::new(AtomicBool::new(false));
    let cloud = Arc::clone(&created);
    let running = site.run(&site.operator().controller(move |dbs: Controller<Db>| {
        let cloud = Arc::clone(&cloud);
        dbs.reconcile(|_, _| async { Ok(End::complete()) })
            .finalizer(FINALIZER, move |db, cx| record_then_create(db, cx, Arc::clone(&cloud)))
    }));
    site.create("db", json!({}));
    site.await_ready("db", "True Ready");
    site.cluster.wait_idle(running.factory()).unwrap();
    assert!(!creates_while_forbidden(&site, &created, || site.cluster.delete("dbs", &site.key("db")).unwrap()));
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn cleanup_gets_the_unsaved_field_while_status_writes_fail() {
        assert_cleanup_gets_the_unsaved_field(&Site::live("unsaved-cleanup"), 500);
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn corrected_spec_replaces_a_rejected_field_if_the_status_has_a_required_one() {
        assert_corrected_spec_replaces_a_rejected_field(&Site::on(Cluster::real().unwrap(), "unsaved-edit", true));
    }
}

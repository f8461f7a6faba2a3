//! What a parent costs, and that the requests which are saved were not needed.

use super::*;
use informer_core::object::{Identity, Meta, OwnerRef};
use informer_testkit::Denial;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

const NOTE: &str = "informer-note-revision";

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let name = db.key().name();
    let mut set = stateful_set(name, "postgres", name);
    set["spec"]["replicas"] = db.spec["replicas"].clone();
    cx.apply_child(&db, set).await?;
    cx.apply_child(&db, service(name)).await?;
    Ok(End::complete())
}

/// No parent ever gets a slot, so one that needs it stays as it is.
fn operator(site: &Site) -> Operator {
    site.operator().controller(|dbs| {
        let dbs = declare(dbs).rollout(Rollout::new("v1").max_parents(0));
        dbs.reconcile(reconcile).finalizer("example.com/backups", |_, _| async { Ok(End::complete()) })
    })
}

/// How many requests for the parents `work` causes. It must make the simulator's changes directly.
fn count(site: &Site, method: &str, work: impl FnOnce()) -> u64 {
    const MANY: u64 = 1_000;
    site.cluster.inject(Fault::delay(Duration::ZERO).method(method).resource("dbs").name("a").times(MANY));
    work();
    let left = site.cluster.pending_faults();
    site.cluster.clear_faults();
    MANY - left
}

#[track_caller]
fn assert_complete(site: &Site, name: &str) {
    let db = site.get("dbs", name);
    let rolled_out = condition(&db, "RolledOut");
    assert_eq!([&rolled_out["reason"], &rolled_out["message"]], ["Complete", "v1"], "{db}");
    assert_eq!(rolled_out["observedGeneration"], db["metadata"]["generation"], "{db}");
    assert!(rolled_out["lastTransitionTime"].is_string(), "{db}");
}

#[test]
fn new_parent_costs_two_writes_and_an_edit_one() {
    let site = Site::simulated();
    let running = site.run(&operator(&site));
    let settle = || assert!(site.cluster.wait_idle(running.factory()).unwrap().problems.is_empty());
    let writes = count(&site, "PATCH", || {
        site.create("a", json!({"replicas": 1}));
        settle();
    });
    assert_eq!(writes, 2);
    assert_complete(&site, "a");

    let writes = count(&site, "PATCH", || {
        site.edit("a", json!({"replicas": 2}));
        settle();
    });
    assert_eq!(writes, 1);
    assert_complete(&site, "a");
}

#[test]
fn new_parent_without_a_finalizer_costs_two_writes() {
    let site = Site::simulated();
    let running =
        site.run(&site.operator().controller(|dbs| declare(dbs).rollout(Rollout::new("v1")).reconcile(reconcile)));
    let writes = count(&site, "PATCH", || {
        site.create("a", json!({"replicas": 1}));
        site.cluster.wait_idle(running.factory()).unwrap();
    });
    assert_eq!(writes, 2);
    assert_complete(&site, "a");
}

fn edit_is_reported_while_the_parent_cannot_be_read(site: &Site) {
    let _running = site.run(&operator(site));
    site.create("a", json!({"replicas": 1}));
    // An earlier edit may conflict with this write of the status, and a conflict needs a read.
    site.await_ready("a", "True Ready");
    site.cluster.inject(Fault::fail(503).method("GET").resource("dbs").name("a").always());
    site.edit("a", json!({"replicas": 2}));
    until("the new status", || !site.ready("a").starts_with("outdated"));
    site.cluster.clear_faults();
    assert_complete(site, "a");
}

#[test]
fn edit_needs_no_read() {
    edit_is_reported_while_the_parent_cannot_be_read(&Site::simulated());
}

#[test]
fn failed_edit_still_gives_the_rollout_its_generation() {
    let site = Site::simulated();
    let _running = site.run(&operator(&site));
    site.create("a", json!({"replicas": 1}));
    site.await_ready("a", "True Ready");
    site.cluster.inject(Fault::fail(403).method("PATCH").resource("statefulsets").always());
    site.edit("a", json!({"replicas": 2}));
    until("the failure", || site.ready("a").starts_with("False ReconcileFailed"));
    assert_complete(&site, "a");
}

fn parent_that_was_interrupted_after_its_first_child_needs_no_slot(site: &Site) {
    let running = site.run(&operator(site));
    site.cluster.inject(Fault::fail(503).method("PATCH").resource("services").always());
    // Every write after that of the finalizer.
    site.cluster.inject(Fault::fail(503).method("PATCH").resource("dbs").nth(2).always());
    site.create("a", json!({"replicas": 1}));
    until("the StatefulSet", || !site.get("statefulsets", "a").is_null());
    running.stop().unwrap();
    site.cluster.clear_faults();
    assert_eq!(site.get("dbs", "a")["status"], Value::Null);
    assert!(site.get("services", "a").is_null());

    let _running = site.run(&operator(site));
    until("the Service", || !site.get("services", "a").is_null());
    until("the status", || !site.ready("a").starts_with("outdated"));
    assert_complete(site, "a");
}

#[test]
fn interrupted_creation_needs_no_slot() {
    let site = Site::simulated();
    parent_that_was_interrupted_after_its_first_child_needs_no_slot(&site);
}

#[test]
fn progress_is_written_late_and_readiness_at_once() {
    let site = Site::simulated();
    let seen = Arc::new(Mutex::new(String::new()));
    let last_seen = Arc::clone(&seen);
    let running = site.run(&site.operator().controller(move |dbs| {
        let seen = Arc::clone(&last_seen);
        declare(dbs).reconcile(move |db, cx| {
            let seen = Arc::clone(&seen);
            async move {
                let end = reconcile(db, cx.clone()).await?;
                *seen.lock().unwrap() = cx.readiness()?.to_string();
                Ok(end)
            }
        })
    }));
    let make_available = |pods: u32, expected: &str| {
        let status = json!({"observedGeneration": 1, "replicas": 3, "updatedReplicas": 3, "availableReplicas": pods});
        site.cluster.patch("statefulsets", &site.key("a"), &json!({"status": status})).unwrap();
        until("the reconcile", || seen.lock().unwrap().contains(expected));
    };
    site.create("a", json!({"replicas": 3}));
    site.cluster.wait_idle(running.factory()).unwrap();

    let writes = count(&site, "PATCH", || {
        make_available(0, "0 of 3");
        make_available(1, "1 of 3");
        make_available(2, "2 of 3");
    });
    assert_eq!(writes, 0);
    // This runs the postponed keys.
    site.cluster.wait_idle(running.factory()).unwrap();
    assert_eq!(site.ready("a"), "False InProgress: StatefulSet a: 2 of 3 Pods are available");

    let started = Instant::now();
    make_available(3, "ready");
    until("Ready", || site.ready("a").starts_with("True"));
    make_available(1, "1 of 3");
    until("the loss of a Pod", || site.ready("a").ends_with("1 of 3 Pods are available"));
    assert!(started.elapsed() < Duration::from_secs(30), "it has waited for the delay");
}

/// A parent whose type hides its annotations, and counts how often they are read.
#[derive(Deserialize, Serialize)]
struct Terse {
    metadata: TerseMetadata,
    status: Option<ParentStatus>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct TerseMetadata {
    namespace: String,
    name: String,
    uid: String,
    resource_version: String,
    generation: Option<i64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    finalizers: Vec<String>,
}

static ANNOTATION_SCANS: AtomicUsize = AtomicUsize::new(0);

impl Meta for TerseMetadata {
    fn identity(&self) -> Option<Identity<'_>> {
        let Self { namespace, name, uid, resource_version, .. } = self;
        Some(Identity { namespace, name, uid, resource_version })
    }

    fn generation(&self) -> Option<i64> {
        self.generation
    }

    fn is_terminating(&self) -> bool {
        false
    }

    fn label(&self, _: &str) -> Option<&str> {
        None
    }

    fn labels(&self) -> impl Iterator<Item = (&str, &str)> {
        std::iter::empty()
    }

    fn annotation(&self, _: &str) -> Option<&str> {
        None
    }

    fn annotations(&self) -> impl Iterator<Item = (&str, &str)> {
        ANNOTATION_SCANS.fetch_add(usize::from(self.name == "counted"), SeqCst);
        std::iter::empty()
    }

    fn finalizers(&self) -> impl Iterator<Item = &str> {
        self.finalizers.iter().map(String::as_str)
    }

    fn owners(&self) -> impl Iterator<Item = OwnerRef<'_>> {
        std::iter::empty()
    }
}

impl Object for Terse {
    type Meta = TerseMetadata;

    fn resource() -> Resource {
        Db::resource()
    }

    fn metadata(&self) -> &TerseMetadata {
        &self.metadata
    }
}

#[test]
fn notes_of_a_parent_are_not_read_again_for_each_child() {
    let site = Site::simulated();
    let running = site.run(&site.operator().controller(|dbs: Controller<Terse>| {
        dbs.manages_kind::<ConfigMap>().reconcile(|db, cx| async move {
            let before = ANNOTATION_SCANS.load(SeqCst);
            assert!(before > 0);
            for number in 0..20 {
                cx.apply_child(&db, config_map(&format!("part-{number}"), "")).await?;
            }
            assert_eq!(ANNOTATION_SCANS.load(SeqCst), before);
            Ok(End::complete())
        })
    }));
    site.create("counted", json!({}));
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    assert_eq!(site.list("configmaps").len(), 20);
}

fn note_keeps_the_annotations_that_a_type_hides(site: &Site) {
    let _running = site.run(&site.operator().controller(|dbs: Controller<Terse>| {
        let complete = |_, _| async { Ok(End::complete()) };
        dbs.rollout(Rollout::new("v1")).reconcile(complete).finalizer("example.com/backups", complete)
    }));
    let metadata = json!({"name": "a", "namespace": site.namespace, "annotations": {"team": "shop"}});
    site.cluster
        .apply(&json!({"apiVersion": "example.com/v1", "kind": "Db", "metadata": metadata}).to_string())
        .unwrap();
    site.await_ready("a", "True Ready");
    let metadata = &site.get("dbs", "a")["metadata"];
    let note = format!("1 {} RolledOut v1", metadata["uid"].as_str().unwrap());
    assert_eq!(metadata["annotations"], json!({"team": "shop", NOTE: note}));
    assert_complete(site, "a");
}

#[test]
fn note_keeps_hidden_annotations() {
    note_keeps_the_annotations_that_a_type_hides(&Site::simulated());
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn interrupted_creation_needs_no_slot() {
        parent_that_was_interrupted_after_its_first_child_needs_no_slot(&Site::live("interrupted"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn edited_rollout_condition_is_repaired() {
        let site = Site::live("edited-condition");
        let _running = site.run(&operator(&site));
        site.create("a", json!({"replicas": 0}));
        site.await_ready("a", "True Ready");
        for (field, wrong) in [("status", json!("False")), ("observedGeneration", json!(99))] {
            let mut conditions = site.get("dbs", "a")["status"]["conditions"].clone();
            let rolled_out = conditions.as_array_mut().unwrap().iter_mut().find(|one| one["type"] == "RolledOut");
            let right = std::mem::replace(&mut rolled_out.unwrap()[field], wrong);
            site.cluster.patch("dbs", &site.key("a"), &json!({"status": {"conditions": conditions}})).unwrap();
            until(field, || condition(&site.get("dbs", "a"), "RolledOut")[field] == right);
            assert_complete(&site, "a");
        }
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn edit_needs_no_read() {
        edit_is_reported_while_the_parent_cannot_be_read(&Site::live("edit-without-read"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn note_keeps_hidden_annotations() {
        note_keeps_the_annotations_that_a_type_hides(&Site::live("hidden-annotations"));
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn webhook_that_denies_the_note_does_not_stop_a_new_parent() {
        let site = Site::live("denied-note");
        let _running = site.run(&operator(&site));
        let deny_note = |_: &_, db: &Value| match db["metadata"]["annotations"][NOTE] {
            Value::Null => Ok(()),
            Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) | Value::Object(_) => {
                Err(Denial::forbidden("unknown annotation"))
            }
        };
        let _webhook = site.cluster.validating_webhook("dbs", deny_note).unwrap();
        site.create("a", json!({"replicas": 0}));
        site.await_ready("a", "True Ready");
        assert_complete(&site, "a");
        assert!(site.get("dbs", "a")["metadata"]["annotations"][NOTE].is_null());
    }
}

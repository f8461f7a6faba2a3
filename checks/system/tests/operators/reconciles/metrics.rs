//! The metrics from which the alerts learn of broken parents.

use super::*;
use informer_tokio::ManagerHandle;
use informer_tokio::prometheus_client::{encoding::text::encode, registry::Registry};
use k8s_openapi::api::batch::v1::Job;
use test_support::sample;

const OLDEST_FAILURE: &str = "informer_controller_oldest_failure_seconds";

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    if db.spec["fails"] == true {
        return Err(ReconcileError::give_up("the spec is invalid"));
    }
    if let Some(reason) = db.spec["waits"].as_str() {
        return Ok(End::waiting(reason, "it waits"));
    }
    cx.apply_child(&db, config_map(db.key().name(), "ours")).await?;
    Ok(End::complete())
}

fn reconciler(dbs: Controller<Db>) -> Reconciler<Db> {
    declare(dbs).named("dbs").only(|db| db.spec["out"] != true).reconcile(reconcile)
}

struct Replica {
    handle: ManagerHandle,
    registry: Registry,
}

impl Replica {
    fn start(site: &Site, reconciler: fn(Controller<Db>) -> Reconciler<Db>) -> Replica {
        let mut crd = crd();
        informer_operator::__private::status::complete_definition(&mut crd, true, &[]);
        site.cluster.apply(&crd.to_string()).unwrap();
        let operator = site.operator().controller(reconciler).options(|options| options.handle_signals(false));
        let manager = operator.manager(Client::connect(site.cluster.config()).unwrap()).unwrap();
        let mut replica = Replica { handle: manager.handle(), registry: Registry::default() };
        replica.handle.register_metrics(&mut replica.registry);
        site.runtime.spawn(manager.run());
        replica
    }

    fn value(&self, series: &str) -> Option<f64> {
        let mut page = String::new();
        encode(&mut page, &self.registry).unwrap();
        sample(&page, series)
    }

    fn unhealthy(&self, suffix: &str, condition: &str, reason: &str) -> Option<f64> {
        let labels = format!(r#"controller="dbs",condition="{condition}",reason="{reason}""#);
        self.value(&format!("informer_unhealthy_parents{suffix}{{{labels}}}"))
    }
}

#[test]
fn unready_parent_counts_until_it_recovers_leaves_or_is_deleted() {
    let site = Site::simulated();
    let replica = Replica::start(&site, reconciler);
    let await_count = |count| until("the count", || replica.unhealthy("", "Ready", "NoSecret") == count);
    for name in ["recovers", "leaves", "deleted"] {
        site.create(name, json!({"waits": "NoSecret"}));
    }
    await_count(Some(3.0));
    site.edit("recovers", json!({"waits": null}));
    await_count(Some(2.0));
    site.edit("leaves", json!({"out": true}));
    await_count(Some(1.0));
    site.cluster.delete("dbs", "shop/deleted").unwrap();
    await_count(None);
}

#[test]
fn age_is_that_of_the_stored_condition_under_its_own_type() {
    let site = Site::simulated();
    let renamed = |dbs| reconciler(dbs).condition_type("BackupReady");
    let leader = Replica::start(&site, renamed);
    until("the election", || leader.handle.is_leader());
    site.cluster.inject(Fault::fail(403).resource("dbs/status").always());
    site.create("a", json!({}));
    let conditions = [("BackupReady", "PodProblem"), ("BackupDataIntact", "VolumeReplaced"), ("Ready", "Theirs")].map(|(type_, reason)| {
        json!({"type": type_, "status": "False", "reason": reason, "message": "", "lastTransitionTime": "2020-01-01T00:00:00Z"})
    });
    site.cluster.patch("dbs", "shop/a", &json!({"status": {"members": 0, "conditions": conditions}})).unwrap();

    let standby = Replica::start(&site, renamed);
    let five_years = Some(5.0 * 365.0 * 86_400.0);
    for replica in [leader, standby] {
        until("the age", || replica.unhealthy("_oldest_seconds", "Ready", "PodProblem") > five_years);
        assert_eq!(replica.unhealthy("", "DataIntact", "VolumeReplaced"), Some(1.0));
        assert_eq!(replica.unhealthy("", "Ready", "Theirs"), None);
    }
}

#[test]
fn pod_problem_replaces_only_the_reasons_that_never_alert() {
    let site = Site::simulated();
    let replica = Replica::start(&site, reconciler);
    site.cluster.inject(Fault::fail(403).resource("dbs/status").always());
    let reasons = ["Running", "Held", "AwaitingRollout", "NewPassword"];
    for reason in reasons {
        for (name, message) in [("broken", "it waits; PodProblem: StatefulSet a: it fails"), ("healthy", "it waits")] {
            let name = format!("{name}-{}", reason.to_lowercase());
            let ready = json!({
                "type": "Ready", "status": "False", "reason": reason, "message": message,
                "lastTransitionTime": "2020-01-01T00:00:00Z",
            });
            site.create(&name, json!({}));
            let status = json!({"status": {"members": 0, "conditions": [ready]}});
            site.cluster.patch("dbs", &site.key(&name), &status).unwrap();
        }
    }

    let count = |reason| replica.unhealthy("", "Ready", reason).unwrap_or(0.0);
    until("all parents", || reasons.map(count).iter().sum::<f64>() + count("PodProblem") == 8.0);
    assert_eq!(reasons.map(count), [1.0, 1.0, 1.0, 2.0]);
}

/// The Pods are first listed after ten seconds.
#[test]
fn job_counts_as_a_pod_problem_until_its_init_container_runs() {
    fn pod_spec() -> Value {
        let dump = json!({"name": "dump", "image": "typo"});
        json!({"restartPolicy": "Never", "initContainers": [dump], "containers": [{"name": "main", "image": "upload"}]})
    }
    let site = Site::simulated();
    let replica = Replica::start(&site, |dbs| {
        dbs.named("dbs").manages_kind::<Job>().reconcile(|db, cx| async move {
            let template = json!({"metadata": {"labels": {"db": "a"}}, "spec": pod_spec()});
            let spec = json!({"manualSelector": true, "selector": {"matchLabels": {"db": "a"}}, "template": template});
            let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "a"}, "spec": spec});
            cx.apply_child(&db, job).await?;
            Ok(End::complete())
        })
    });
    site.create("a", json!({}));
    until("the Job", || replica.unhealthy("", "Ready", "Running") == Some(1.0));

    let uid = site.get("jobs", "a")["metadata"]["uid"].take();
    let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": "a", "uid": uid});
    let metadata = json!({"name": "a-0", "namespace": "shop", "labels": {"db": "a"}, "ownerReferences": [owner]});
    let waiting = json!({"name": "dump", "state": {"waiting": {"reason": "ErrImagePull"}}});
    let status = json!({"initContainerStatuses": [waiting]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod_spec(), "status": status});
    site.cluster.apply(&pod.to_string()).unwrap();
    until("the cause", || site.ready("a").contains("cannot pull the image typo"));
    until("the gauge", || replica.unhealthy("", "Ready", "PodProblem") == Some(1.0));
    assert_eq!(replica.unhealthy("", "Ready", "Running"), None);
    assert!(site.ready("a").starts_with("False Running: "));

    let running = json!({"name": "dump", "state": {"running": {"startedAt": "2020-01-01T00:00:00Z"}}});
    site.cluster.patch("pods", &site.key("a-0"), &json!({"status": {"initContainerStatuses": [running]}})).unwrap();
    until("the next cause", || site.ready("a").contains("init container dump of Pod a-0 has not finished"));
    until("the silent reason", || replica.unhealthy("", "Ready", "Running") == Some(1.0));
    assert_eq!(replica.unhealthy("", "Ready", "PodProblem"), None);
}

#[test]
fn failure_ages_until_its_key_succeeds_or_the_lease_is_lost() {
    let site = Site::simulated();
    let replica = Replica::start(&site, reconciler);
    site.create("a", json!({"fails": true}));
    until("the failure", || replica.value(OLDEST_FAILURE) > Some(1.0));
    site.edit("a", json!({"again": true}));
    site.create("b", json!({}));
    site.await_ready("a", "ReconcileFailed");
    site.await_ready("b", "True Ready");
    assert!(replica.value(OLDEST_FAILURE) > Some(1.0));
    site.edit("a", json!({"fails": false}));
    until("the success", || replica.value(OLDEST_FAILURE) == Some(0.0));

    site.edit("a", json!({"fails": true}));
    until("the failure", || replica.value(OLDEST_FAILURE) > Some(0.0));
    assert_eq!(replica.value("informer_lost_leases_total"), Some(0.0));
    let taken = json!({"spec": {"holderIdentity": "another", "leaseDurationSeconds": 3600}});
    site.cluster.patch("leases", "shop", &taken).unwrap();
    until("the loss", || replica.value("informer_lost_leases_total") == Some(1.0));
    assert_eq!(replica.value(OLDEST_FAILURE), Some(0.0));
}

#[test]
fn fight_and_abandoned_cleanup_are_counted() {
    let site = Site::simulated();
    let replica = Replica::start(&site, |dbs| {
        let clean_up = |_, _| async { Ok(End::waiting("NoCredentials", "it waits")) };
        reconciler(dbs).finalizer("example.com/backups", clean_up).cleanup_deadline(Duration::from_secs(1))
    });
    site.create("a", json!({}));
    site.await_ready("a", "True Ready");
    assert_eq!(replica.value("informer_controller_rewriting_keys"), Some(0.0));
    assert_eq!(replica.value("informer_abandoned_cleanups_total"), Some(0.0));

    until("the fight", || {
        site.cluster.patch("configmaps", "shop/a", &json!({"data": {"value": "theirs"}})).unwrap();
        replica.value("informer_controller_rewriting_keys") == Some(1.0)
    });
    site.cluster.delete("dbs", "shop/a").unwrap();
    until("the deletion", || site.get("dbs", "a").is_null());
    assert_eq!(replica.value("informer_abandoned_cleanups_total"), Some(1.0));
}

#[test]
fn panic_in_only_neither_quarantines_a_parent_nor_loses_its_event() {
    let site = Site::simulated();
    let replica = Replica::start(&site, |dbs| reconciler(dbs.only(|db| db.spec["member"].as_bool().unwrap())));
    site.create("a", json!({"member": true, "waits": "NoSecret"}));
    site.await_ready("a", "NoSecret");
    site.edit("a", json!({"member": null}));
    until("the reconcile", || replica.value("controller_runtime_reconcile_panics_total") > Some(0.0));
    for name in ["informer_quarantined_objects", "informer_handler_panics_total"] {
        assert_eq!(replica.value(&format!("{name}{{resource=\"dbs.example.com\"}}")), Some(0.0));
    }
}

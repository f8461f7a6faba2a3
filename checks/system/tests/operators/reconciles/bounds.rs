//! Parents with more children, claims or annotations than usual, and rare declarations.

use super::*;
use k8s_openapi::api::batch::v1::Job;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

/// Applies the objects in `spec.children`. Secrets are create-only.
async fn apply_all(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    for body in db.spec["children"].as_array().unwrap() {
        let child = Child::new(body.clone());
        cx.apply_child(&db, if body["kind"] == "Secret" { child.create_only() } else { child }).await?;
    }
    Ok(End::complete())
}

fn operator(site: &Site) -> Operator {
    site.operator().controller(|dbs| declare(dbs).manages_kind::<Secret>().reconcile(apply_all))
}

#[test]
fn many_jobs_that_are_deleted_during_one_reconcile_do_not_run_again() {
    const JOBS: usize = 40;
    static IS_SLOW: AtomicBool = AtomicBool::new(true);
    let site = Site::simulated();
    let running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
        dbs.manages_kind::<Job>().reconcile(|db, cx| async move {
            let pod = json!({"restartPolicy": "Never", "containers": [{"name": "job", "image": "job"}]});
            for number in 0..JOBS {
                let metadata = json!({"name": format!("job-{number}")});
                let spec = json!({"template": {"spec": pod}});
                let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec});
                cx.apply_child(&db, Child::new(job).run_once()).await?;
            }
            while IS_SLOW.load(SeqCst) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            Ok(End::complete())
        })
    }));
    site.create("db", json!({}));
    until("the Jobs", || site.list("jobs").len() == JOBS);
    for key in (0..JOBS).map(|number| site.key(&format!("job-{number}"))) {
        let status = json!({"status": {"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]}});
        site.cluster.patch("jobs", &key, &status).unwrap();
        site.cluster.delete("jobs", &key).unwrap();
    }
    IS_SLOW.store(false, SeqCst);
    site.cluster.wait_idle(running.factory()).unwrap();
    assert_eq!(site.list("jobs").len(), 0);
    site.await_ready("db", "True Ready");
}

#[test]
fn sharded_controller_can_read_its_own_kind() {
    let site = Site::simulated();
    let _running = site.run(&site.operator().sharded(Sharding::new("dbs", 3), InformerSpec::<Db>::new, |dbs| {
        let all = dbs.related(InformerSpec::<Db>::new());
        let lister = all.lister();
        dbs.reads(&all).reconcile(move |db, cx| {
            let primary = cx.read(&lister, &Key::new(db.key().namespace(), "primary")).unwrap();
            std::future::ready(Ok(primary.map_or(End::waiting("NoPrimary", ""), |_| End::complete())))
        })
    }));
    let replicas = ["a", "b", "c", "d"];
    for name in replicas {
        site.create(name, json!({}));
        site.await_ready(name, "NoPrimary");
    }
    site.create("primary", json!({}));
    for name in replicas {
        site.await_ready(name, "True Ready");
    }
}

#[test]
fn controllers_with_only_count_their_own_parents_in_a_rollout() {
    let site = Site::simulated();
    let release = |image: &'static str| {
        ["a", "b"].into_iter().fold(site.operator(), |operator, class| {
            operator.controller(move |dbs| {
                let dbs = declare(dbs).named(class).field_manager(class).only(move |db| db.spec["class"] == class);
                dbs.rollout(Rollout::new(image).max_parents(1)).reconcile(move |db, cx| async move {
                    cx.apply_child(&db, stateful_set(db.key().name(), image, "config")).await?;
                    Ok(End::complete())
                })
            })
        })
    };
    let running = site.run(&release("good"));
    for name in ["a1", "a2", "a3", "b1", "b2", "b3"] {
        site.create(name, json!({"class": &name[..1]}));
        site.await_ready(name, "True Ready");
    }
    drop(running);

    let running = site.run(&release("broken"));
    site.cluster.wait_idle(running.factory()).unwrap();
    let sets = site.list("statefulsets");
    let broken = sets.iter().filter(|set| set["spec"]["template"]["spec"]["containers"][0]["image"] == "broken");
    assert_eq!(Vec::from_iter(broken.map(|set| &set["metadata"]["name"].as_str().unwrap()[..1])), ["a", "b"]);
}

mod live {
    use super::*;

    #[test]
    #[ignore = "needs a live cluster"]
    fn events_are_recorded_for_any_field_manager() {
        let site = Site::live("event-sources");
        let sources = [("acme:site", "acme-site"), ("Acme/my site!", "Acme-my-site"), ("acme.io/site", "acme.io/site")];
        for (number, (manager, reported)) in sources.into_iter().enumerate() {
            let _running = site.run(&site.operator().controller(move |dbs: Controller<Db>| {
                dbs.field_manager(manager).reconcile(|db, cx| async move {
                    cx.events().warning(&db, "NoQuorum", "Elect", "");
                    Ok(End::complete())
                })
            }));
            site.create(&format!("db-{number}"), json!({}));
            until(manager, || site.list("events.events.k8s.io").iter().any(|it| it["reportingController"] == reported));
        }
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn own_zero_ends_when_the_count_is_left_to_others() {
        let site = Site::live("zero-replicas");
        let _running = site.run(&operator(&site));
        let count_after = |replicas: Option<u8>, image: &str| {
            let mut set = stateful_set("db", image, "config");
            set["spec"]["replicas"] = replicas.into();
            site.create("db", json!({"children": [config_map("config", ""), set]}));
            site.await_ready("db", "True Ready");
            site.get("statefulsets", "db")["spec"]["replicas"].take()
        };
        assert_eq!(count_after(Some(0), "1"), 0);
        assert_eq!(count_after(None, "1"), 1);

        // An administrator's zero stays, also in a StatefulSet that is created again.
        site.cluster.patch("statefulsets", &site.key("db"), &json!({"spec": {"replicas": 0}})).unwrap();
        assert_eq!(count_after(None, "2"), 0);
        site.cluster.delete("statefulsets", &site.key("db")).unwrap();
        until("the new StatefulSet", || site.get("statefulsets", "db").is_object());
        assert_eq!([count_after(None, "3"), count_after(None, "4")], [0, 0]);
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn password_is_not_created_while_its_note_does_not_fit() {
        let site = Site::live("full-annotations");
        let _running = site.run(&operator(&site));
        let annotate = |bytes: usize| {
            let patch = json!({"metadata": {"annotations": {"filler": "x".repeat(bytes)}}});
            site.cluster.patch("dbs", &site.key("db"), &patch).unwrap();
        };
        site.create("db", json!({"children": []}));
        annotate(256 * 1_024 - 50);
        site.edit(
            "db",
            json!({"children": [{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "password"}}]}),
        );
        site.await_ready("db", "the limit of 256 KiB");
        assert_eq!(site.get("secrets", "password"), Value::Null);
        annotate(256 * 1_024 - 100);
        site.await_ready("db", "True Ready");
    }

    #[test]
    #[ignore = "needs a live cluster"]
    fn deleted_claim_of_a_large_stateful_set_withholds_its_update() {
        let site = Site::live("many-claims");
        let _running = site.run(&operator(&site));
        let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}});
        let want = |image: &str| {
            let mut set = stateful_set("db", image, "config");
            set["spec"]["replicas"] = 520.into();
            set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}, "spec": spec}]);
            site.create("db", json!({"children": [set]}));
        };
        want("broken");
        until("the StatefulSet", || site.get("statefulsets", "db").is_object());

        let metadata =
            json!({"name": "data-db-519", "namespace": site.namespace, "finalizers": ["example.com/in-use"]});
        let mut claim =
            json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec});
        // The control plane calls a claim `Lost` if it was bound to a volume that does not exist.
        claim["metadata"]["annotations"] = json!({"pv.kubernetes.io/bind-completed": "yes"});
        claim["spec"]["volumeName"] = "last".into();
        site.cluster.apply(&claim.to_string()).unwrap();
        let key = site.key("data-db-519");
        site.cluster.patch("persistentvolumeclaims", &key, &json!({"status": {"phase": "Lost"}})).unwrap();
        site.cluster.delete("persistentvolumeclaims", &key).unwrap();

        want("2");
        site.await_ready("db", "ClaimDeleted: StatefulSet db: the claim data-db-519");
        assert_eq!(site.get("statefulsets", "db")["spec"]["template"]["spec"]["containers"][0]["image"], "broken");
    }
}

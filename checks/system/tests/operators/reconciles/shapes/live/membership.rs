//! `Controller::only`.

use super::*;

fn members(dbs: Controller<Db>) -> Controller<Db> {
    declare(dbs).only(|db| db.metadata().annotation("out").is_none() && db.spec["class"] != "other")
}

#[test]
#[ignore = "needs a live cluster"]
fn leaving_parent_is_pruned_except_for_its_data_and_keeps_its_finalizer() {
    let site = Site::live("leaving");
    let operator = site.operator().controller(|dbs| {
        let reconciler = members(dbs).when(generation_changed()).reconcile(|db, cx| async move {
            for child in [config_map("db", ""), stateful_set("db", "db", "db"), service("db")] {
                cx.apply_child(&db, child).await?;
            }
            cx.report(&db, |status: &mut Fields| status.bucket = Some("b".into()))?;
            Ok(End::complete())
        });
        reconciler.finalizer("example.com/bucket", |db, cx| async move {
            cx.delete_children(&db).await?;
            cx.report(&db, |status: &mut Fields| status.bucket = None)?;
            Ok(End::complete())
        })
    });
    let running = site.run(&operator);
    site.create("stranger", json!({"class": "other"}));
    site.create("leaver", json!({}));
    site.await_ready("leaver", "True Ready");
    site.settle(&running);
    site.annotate("dbs", "leaver", json!({"out": ""}));
    until("the teardown", || site.get("services", "db").is_null());
    site.settle(&running);
    let finalizers = || site.get("dbs", "leaver")["metadata"]["finalizers"].take();
    assert_eq!(finalizers(), json!(["example.com/bucket"]));
    assert_eq!(site.get("dbs", "leaver")["status"]["bucket"], "b");
    assert_eq!(
        ["configmaps", "statefulsets", "services"].map(|it| site.get(it, "db").is_object()),
        [true, true, false]
    );
    running.stop().unwrap();

    site.assert_starts_without_requests(&operator, &[("dbs", "leaver"), ("dbs", "stranger"), ("statefulsets", "db")]);
    let plan = site.plan(&operator);
    assert!(plan.is_complete(), "{plan}");
    assert_eq!(site.get("dbs", "stranger")["metadata"]["managedFields"].as_array().unwrap().len(), 1);
    assert_eq!(site.events("stranger"), [""; 0]);
    assert!(site.events("leaver").iter().all(|event| event.starts_with("CleanupDeferred: ")));

    let running = site.run(&operator);
    site.annotate("dbs", "leaver", json!({"out": null}));
    until("it to join again", || site.get("services", "db").is_object());

    site.settle(&running);
    let replacement = json!({"metadata": {"annotations": {"out": ""}, "finalizers": null}});
    site.cluster.patch("dbs", &site.key("leaver"), &replacement).unwrap();
    until("the finalizer to return", || finalizers() == json!(["example.com/bucket"]));
    site.settle(&running);
    assert_eq!(site.get("dbs", "leaver")["status"]["bucket"], "b");

    // An administrator can still skip the cleanup.
    site.cluster.patch("dbs", &site.key("leaver"), &json!({"metadata": {"finalizers": null}})).unwrap();
    site.settle(&running);
    assert_eq!(finalizers(), Value::Null);
}

#[test]
#[ignore = "needs a live cluster"]
fn leaving_parent_frees_its_slot_of_the_rollout() {
    let site = Site::live("leaving-rollout");
    let release = |image: &'static str| {
        site.operator().controller(move |dbs| {
            members(dbs).rollout(Rollout::new(image).max_parents(1)).reconcile(move |db, cx| async move {
                cx.apply_child(&db, stateful_set(db.key().name(), image, "none")).await?;
                Ok(End::complete())
            })
        })
    };
    let running = site.run(&release("good"));
    for name in ["a", "b"] {
        site.create(name, json!({}));
        site.await_ready(name, "True Ready");
    }
    running.stop().unwrap();
    let running = site.run(&release("broken"));
    let changed = || {
        Vec::from_iter(["a", "b"].into_iter().filter(|it| site.get("statefulsets", it)["metadata"]["generation"] == 2))
    };
    until("the first change", || !changed().is_empty());
    site.settle(&running);
    assert_eq!(changed().len(), 1);
    site.annotate("dbs", changed()[0], json!({"out": ""}));
    until("the second change", || changed().len() == 2);
}

#[test]
#[ignore = "needs a live cluster"]
fn undecodable_spec_shows_only_on_a_member() {
    let site = Site::live("undecodable-members");
    let operator = site.operator().controller(|dbs: Controller<StrictDb>| {
        dbs.only(|db| db.key().name() != "outsider" && db.metadata().annotation("out").is_none())
            .reconcile(|_, _| async { Ok(End::complete()) })
    });
    site.run(&operator).stop().unwrap();
    for name in ["outsider", "claimed", "member"] {
        site.create(name, json!({"size": 1_000}));
    }
    let theirs = json!({"type": "Ready", "status": "True", "reason": "Theirs"});
    site.cluster.patch("dbs", &site.key("claimed"), &json!({"status": {"conditions": [theirs]}})).unwrap();
    let running = site.run(&operator);
    site.await_ready("member", "cannot decode this object: spec.size");
    site.cluster.wait_idle(running.factory()).unwrap();
    assert_eq!(["outsider", "claimed"].map(|name| condition(&site.get("dbs", name), "Ready")), [Value::Null, theirs]);
    assert_eq!([site.events("outsider"), site.events("claimed")].concat(), [""; 0]);

    site.edit("member", json!({"size": 1}));
    site.await_ready("member", "True Ready");
    let leaving = json!({"metadata": {"annotations": {"out": ""}}, "spec": {"size": 1_000}});
    site.cluster.patch("dbs", &site.key("member"), &leaving).unwrap();
    site.await_ready("member", "cannot decode this object: spec.size");
}

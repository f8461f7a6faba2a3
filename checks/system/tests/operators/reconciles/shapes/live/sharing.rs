//! `Child::shared`.

use super::*;
use k8s_openapi::api::apps::v1::Deployment;

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    for fields in db.spec["share"].as_array().into_iter().flatten() {
        let child = Child::new(fields.clone()).shared();
        cx.apply_child(&db, if db.spec["keep"] == true { child.keep() } else { child }).await?;
    }
    if db.spec["own"] == true {
        cx.apply_child(&db, config_map("target", "own")).await?;
    }
    Ok(End::complete())
}

fn operator(site: &Site) -> Operator {
    site.operator().controller(|dbs| {
        let dbs = declare(dbs).manages_kind::<Deployment>().only(|db| db.spec["out"] != true);
        dbs.reconcile(reconcile).finalizer("example.com/fields", |_, _| async { Ok(End::complete()) })
    })
}

fn keys(data: Value) -> Value {
    json!([{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "target"}, "data": data}])
}

#[track_caller]
fn await_data(site: &Site, expected: Value) {
    eventually(&expected.to_string(), || {
        let target = site.get("configmaps", "target");
        if target["data"] == expected { Ok(()) } else { Err(format!("{target}\n{}", site.ready("a"))) }
    });
}

#[test]
#[ignore = "needs a live cluster"]
fn each_parent_withdraws_only_its_own_fields_also_after_a_restart() {
    let site = Site::live("sharing");
    let mut owner = Owner::of(&site);
    owner.create(&site.namespace, config_map("target", "theirs"));
    owner.create(&site.namespace, deployment("web", "none"));
    let spec = site.get("deployments", "web")["spec"].take();
    let running = site.run(&operator(&site));
    for name in ["a", "b", "c", "kept"] {
        site.create(name, json!({"share": keys(json!({name: "1", "value": "theirs"})), "keep": name == "kept"}));
    }
    let pod = json!({"spec": {"containers": [{"name": "db", "env": [{"name": "A", "value": "1"}]}]}});
    let env =
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"template": pod}});
    site.create("env", json!({"share": [env]}));
    site.await_ready("env", "True Ready");
    assert_ne!(site.get("deployments", "web")["spec"], spec);
    let all = json!({"value": "theirs", "a": "1", "b": "1", "c": "1", "kept": "1"});
    await_data(&site, all.clone());
    site.cluster.patch("configmaps", &site.key("target"), &json!({"data": {"a": null}})).unwrap();
    await_data(&site, all.clone());
    running.stop().unwrap();
    site.assert_starts_without_requests(&operator(&site), &[("configmaps", "target"), ("deployments", "web")]);

    site.edit("a", json!({"share": null}));
    site.edit("b", json!({"out": true}));
    site.edit("c", json!({"share": keys(json!({"c": "2"}))}));
    let plan = site.plan(&operator(&site));
    assert!(
        plan.is_complete() && ["data.a", "data.b", "data.c"].iter().all(|it| plan.to_json().contains(it)),
        "{plan}"
    );
    await_data(&site, all);
    for name in ["c", "kept", "env"] {
        site.cluster.delete("dbs", &site.key(name)).unwrap();
    }
    site.cluster.inject(Fault::fail(403).method("PATCH").resource("deployments"));
    let _running = site.run(&operator(&site));
    until("the deletions", || site.list("dbs").len() == 2);
    await_data(&site, json!({"value": "theirs", "kept": "1"}));
    assert_eq!(site.get("deployments", "web")["spec"], spec);
    owner.check_and_delete();
}

#[test]
#[ignore = "needs a live cluster"]
fn shared_object_is_neither_created_nor_forced() {
    let site = Site::live("sharing-conflicts");
    let running = site.run(&operator(&site));
    site.create("a", json!({"share": keys(json!({"value": "ours"}))}));
    site.await_ready("a", "not found");
    Owner::of(&site).create(&site.namespace, config_map("target", "theirs"));
    site.await_ready("a", "conflict with \"owner\"");
    assert!(site.ready("a").contains("remove that field from the object"));
    await_data(&site, json!({"value": "theirs"}));

    // The owner still owns the map that has lost its last key.
    site.cluster.patch("configmaps", &site.key("target"), &json!({"data": {"value": null}})).unwrap();
    for (value, keep) in [("1", false), ("2", true), ("3", false)] {
        site.edit("a", json!({"share": keys(json!({"value": value})), "keep": keep}));
        await_data(&site, json!({"value": value}));
    }
    site.cluster.delete("configmaps", &site.key("target")).unwrap();
    site.edit("a", json!({"share": null}));
    site.await_ready("a", "True Ready");
    assert!(site.get("configmaps", "target").is_null());

    site.edit("a", json!({"own": true}));
    site.await_ready("a", "True Ready");
    site.edit("a", json!({"own": false, "share": keys(json!({"a": "1"}))}));
    site.await_ready("a", "it is a child");
    running.stop().unwrap();
    let _running = site.run(&site.operator().controller(|dbs| declare(dbs).reconcile(reconcile)));
    site.await_ready("a", "add Reconciler::finalizer or Child::keep");
    await_data(&site, json!({"value": "own"}));
}

#[test]
#[ignore = "needs a live cluster"]
fn cache_without_managed_fields_is_refused() {
    let site = Site::live("sharing-stripped");
    site.put(placed(config_map("target", "theirs"), &site.namespace));
    let _running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
        let maps = dbs.related(InformerSpec::<DynamicObject>::of(ConfigMap::resource()).without_managed_fields());
        dbs.manages(&maps).reconcile(reconcile)
    }));
    site.create("a", json!({"share": keys(json!({"a": "1"})), "keep": true}));
    site.await_ready("a", "no cache would show its shared fields");
    await_data(&site, json!({"value": "theirs"}));
}

#[test]
#[ignore = "needs a live cluster"]
fn fields_on_the_parent_need_no_finalizer_and_random_ones_stop() {
    let site = Site::live("sharing-itself");
    let _running = site.run(&site.operator().controller(|dbs: Controller<Db>| {
        dbs.only(|db| db.spec["out"] != true)
            .manages_kind::<Db>()
            .reconcile(|db, cx| async move {
                let spec = json!({"now": format!("{:?}", Instant::now())});
                let fields =
                    json!({"apiVersion": "example.com/v1", "kind": "Db", "metadata": {"name": "a"}, "spec": spec});
                cx.apply_child(&db, Child::new(fields).shared()).await?;
                Ok(End::complete())
            })
            .holds_data::<Db>()
    }));
    site.create("a", json!({"size": 1}));
    site.await_ready("a", "each reconcile gives it other contents");
    site.edit("a", json!({"out": true}));
    until("the withdrawal", || site.get("dbs", "a")["spec"] == json!({"size": 1, "out": true}));
}

#[test]
#[ignore = "needs a live cluster"]
fn volume_is_withdrawn_once_the_mount_of_another_parent_is_gone() {
    let site = Site::live("sharing-order");
    site.put(placed(deployment("web", "none"), &site.namespace));
    let original = site.get("deployments", "web")["spec"].take();
    let _running = site.run(&operator(&site));
    for (name, pod) in [
        ("volume", json!({"volumes": [{"name": "v", "emptyDir": {}}]})),
        ("mount", json!({"containers": [{"name": "db", "volumeMounts": [{"name": "v", "mountPath": "/v"}]}]})),
    ] {
        let spec = json!({"template": {"spec": pod}});
        let fields = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec});
        site.create(name, json!({"share": [fields]}));
        site.await_ready(name, "True Ready");
    }
    site.cluster.delete("dbs", &site.key("volume")).unwrap();
    site.await_ready("volume", "volumeMounts");
    site.cluster.delete("dbs", &site.key("mount")).unwrap();
    until("both deletions", || site.list("dbs").is_empty());
    assert_eq!(site.get("deployments", "web")["spec"], original);
}

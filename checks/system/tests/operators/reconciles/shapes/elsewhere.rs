//! A namespaced parent with children elsewhere, on the simulator.

use super::super::*;
use informer_runtime::__private::ManifestOptions;
use informer_testkit::Explorer;
use informer_tokio::{ShardBy, Sharding};
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Gives the parent a ConfigMap of its name in each namespace of `spec.to`.
async fn reconcile(db: Obj<Db>, cx: Context<Db>, value: &str) -> Result<End, ReconcileError> {
    for namespace in db.spec["to"].as_array().unwrap() {
        let mut copy = config_map(db.key().name(), value);
        copy["metadata"]["namespace"] = namespace.clone();
        _ = cx.apply_child(&db, copy).await;
    }
    Ok(End::complete())
}

fn copying(dbs: Controller<Db>, value: &'static str) -> Reconciler<Db> {
    let dbs = dbs.manages_kind_elsewhere::<ConfigMap>().supports_plan();
    dbs.reconcile(move |db, cx| reconcile(db, cx, value)).prune_other_namespaces()
}

fn base() -> Operator {
    Operator::new("db-operator", "1").crd(crd()).without_leader_election()
}

fn operator() -> Operator {
    base().controller(|dbs| copying(dbs, "1"))
}

fn namespace(name: &str) -> String {
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}).to_string()
}

/// The parents `names` have their copies in `east` and `west`, and no operator runs.
fn with_copies(names: &[&str]) -> Site {
    let site = Site::simulated();
    site.cluster.apply(&["east", "west"].map(namespace).join("\n---\n")).unwrap();
    let running = site.run(&operator());
    for name in names {
        site.create(name, json!({"to": ["east", "west"]}));
        site.await_ready(name, "True Ready");
    }
    running.stop().unwrap();
    site
}

fn copies(site: &Site) -> Vec<String> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let key = |it: &Value| format!("{}/{}", text(&it["metadata"]["namespace"]), text(&it["metadata"]["name"]));
    let mut keys = Vec::from_iter(site.cluster.list("configmaps").unwrap().iter().map(key));
    keys.sort();
    keys
}

/// Runs the declarations, as a start does before it takes a Lease.
fn manifests(operator: &Operator) -> String {
    let options = ManifestOptions { namespace: Some("ops".into()), ..ManifestOptions::default() };
    informer_runtime::__private::manifests(operator, &options).unwrap()
}

fn run_until_idle(site: &Site, operator: &Operator) {
    let running = site.run(operator);
    assert_eq!(site.cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    running.stop().unwrap();
}

#[test]
fn sweep_is_retried_although_a_predicate_hides_the_deletion() {
    let site = with_copies(&["a", "b"]);
    let hides_deletions = |event: &Notification<Db>| !matches!(event, Notification::Deleted { .. });
    let running = site.run(&base().controller(move |dbs| copying(dbs.when_fn(hides_deletions), "1")));
    site.cluster.wait_idle(running.factory()).unwrap();
    site.cluster.inject(Fault::fail(403).method("GET").resource("dbs").name("a").times(3));
    site.cluster.delete("dbs", &site.key("a")).unwrap();
    until("the sweep", || copies(&site) == ["east/b", "west/b"]);
    assert_eq!(site.cluster.pending_faults(), 0);
}

#[test]
fn installation_leaves_the_children_of_parents_that_it_does_not_see() {
    let site = with_copies(&["a"]);
    let selected = || InformerSpec::<Db>::new().labels(&"class=other".parse().unwrap());
    run_until_idle(&site, &base().controller_with(selected, |dbs| copying(dbs, "2")));
    assert_eq!(copies(&site), ["east/a", "west/a"]);

    // It may not be allowed to read that namespace.
    site.cluster.delete("dbs", &site.key("a")).unwrap();
    run_until_idle(&site, &base().namespaces(["east", "west"]).controller(|dbs| copying(dbs, "2")));
    assert_eq!(copies(&site), ["east/a", "west/a"]);
    run_until_idle(&site, &base().namespaces(["shop", "east"]).controller(|dbs| copying(dbs, "2")));
    assert_eq!(copies(&site), ["west/a"]);
}

#[test]
fn unwatched_namespace_stops_no_other() {
    let site = with_copies(&["a"]);
    site.edit("a", json!({"to": ["north", "east"]}));
    let _running = site.run(&base().namespaces(["shop", "east", "west"]).controller(|dbs| copying(dbs, "1")));
    site.await_ready("a", "north/a: the controller does not watch that namespace");
    until("the pruning", || copies(&site) == ["east/a"]);
}

#[test]
fn informer_with_a_namespace_allows_only_that() {
    let site = with_copies(&[]);
    let _running = site.run(&base().controller(|dbs| {
        let east = dbs.related(InformerSpec::<DynamicObject>::of(ConfigMap::resource()).namespace("east"));
        dbs.manages_kind::<ConfigMap>().manages_elsewhere(&east).reconcile(|db, cx| reconcile(db, cx, "1"))
    }));
    site.create("a", json!({"to": ["shop", "east", "west"]}));
    site.await_ready("a", "west/a: the controller does not watch that namespace");
    assert_eq!(copies(&site), ["east/a", "shop/a"]);
}

#[test]
fn plan_shows_each_write_and_each_sweep() {
    let site = with_copies(&["edited", "deleted"]);
    assert!(!site.plan(&operator()).has_changes());
    site.edit("edited", json!({"to": ["east"]}));
    site.cluster.delete("dbs", &site.key("deleted")).unwrap();
    let before = site.cluster.list("configmaps").unwrap();
    let plan = site.plan(&base().controller(|dbs| copying(dbs, "2")));
    let json = plan.to_json();
    assert!(plan.is_complete(), "{plan}");
    assert_eq!(
        ["\"delete\"", "\"change\""].map(|action| json.matches(&format!(":{action}")).count()),
        [3, 1],
        "{json}"
    );
    assert_eq!(site.cluster.list("configmaps").unwrap(), before);
}

#[test]
fn rollout_holds_back_children_of_one_name() {
    let site = with_copies(&["a"]);
    let release = |value: &'static str| {
        base().controller(move |dbs: Controller<Db>| copying(dbs.rollout(Rollout::new(value)), value))
    };
    let values =
        || ["east/a", "west/a"].map(|key| site.cluster.get("configmaps", key).unwrap().unwrap()["data"].take());
    let hold = |value: Value| {
        let patch = json!({"metadata": {"annotations": {"informer-rollout": value}}});
        site.cluster.patch("dbs", &site.key("a"), &patch).unwrap();
    };
    run_until_idle(&site, &release("1"));
    hold("hold".into());
    let running = site.run(&release("2"));
    site.cluster.wait_idle(running.factory()).unwrap();
    assert_eq!(values(), [json!({"value": "1"}), json!({"value": "1"})]);
    hold(Value::Null);
    until("the rollout", || values() == [json!({"value": "2"}), json!({"value": "2"})]);
}

#[test]
fn each_shard_sweeps_after_its_own_parents() {
    let site = with_copies(&["a", "b", "c", "stays"]);
    for name in ["a", "b", "c"] {
        site.cluster.delete("dbs", &site.key(name)).unwrap();
    }
    let _running = site.run(&base().sharded(Sharding::new("dbs", 3), InformerSpec::new, |dbs| copying(dbs, "1")));
    until("the sweeps", || copies(&site) == ["east/stays", "west/stays"]);
}

#[test]
fn what_cannot_be_swept_safely_is_refused_at_the_start() {
    let refusal = |operator: Operator| {
        let site = Site::simulated();
        let _entered = site.runtime.enter();
        *catch_unwind(AssertUnwindSafe(|| manifests(&operator)))
            .expect_err("it has started")
            .downcast::<String>()
            .unwrap()
    };
    let declarations: [fn(Controller<Db>) -> Controller<Db>; 3] = [
        Controller::manages_kind_elsewhere::<StatefulSet>,
        Controller::manages_kind_elsewhere::<PersistentVolumeClaim>,
        Controller::manages_kind_elsewhere::<Namespace>,
    ];
    for declare in declarations {
        let message = refusal(base().controller(move |dbs| copying(declare(dbs), "1")));
        assert!(message.contains("run Pods or hold data"), "{message}");
    }
    let message = refusal(base().controller(|dbs| copying(dbs, "1").holds_data::<ConfigMap>()));
    assert!(message.contains("configmaps hold data"), "{message}");
    let by_uid = Sharding::new("dbs", 2).by(ShardBy::Uid);
    let message = refusal(base().sharded(by_uid, InformerSpec::new, |dbs| copying(dbs, "1")));
    assert!(message.contains("ShardBy::Uid"), "{message}");
}

#[test]
fn roles_allow_reading_only_the_namespaces_of_the_parents() {
    let operator = base().namespaces(["shop", "east"]).controller(|dbs| copying(dbs, "1"));
    let manifests = manifests(&operator);
    let rules = Vec::from_iter(manifests.lines().filter(|line| line.contains("[namespaces]")));
    assert!(rules.len() == 2 && rules.iter().all(|rule| rule.contains("resourceNames")), "{manifests}");
}

#[test]
#[ignore = "heavy"]
fn heavy_children_elsewhere_pass_exploration() {
    const DB: &str = "{apiVersion: example.com/v1, kind: Db, metadata: {name: a}, spec: {to: [east, west]}}";
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let explorer = Explorer::operator(&operator())
        .manifest(["east", "west"].map(namespace).join("\n---\n"))
        .step("create", |cluster| cluster.apply(DB))
        .step("shrink", |cluster| cluster.patch("dbs", "a", &json!({"spec": {"to": ["east"]}})))
        .step("delete", |cluster| cluster.delete("dbs", "a"))
        .step("create again", |cluster| cluster.apply(DB));
    let report = explorer.run().unwrap();
    report.assert_clean();
    assert!(report.runs > 20, "{report}");
}

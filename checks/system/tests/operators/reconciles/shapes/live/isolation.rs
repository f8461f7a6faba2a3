//! The namespaces of a cluster-scoped parent.

use super::*;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Namespace;

async fn reconcile(parent: Obj<DynamicObject>, cx: Context<DynamicObject>) -> Result<End, ReconcileError> {
    let spec = parent.parse::<Value>()?["spec"].take();
    for child in spec["children"].as_array().unwrap() {
        let result = cx.apply_child(&parent, child.clone()).await;
        if spec["errors"] == "returned" {
            result?;
        }
    }
    if spec["errors"] == "also of a read" {
        _ = cx.fetch::<Secret>(&Key::new("not", "declared")).await;
    }
    Ok(End::complete())
}

#[test]
#[ignore = "needs a live cluster"]
fn trouble_in_one_namespace_stays_there() {
    let site = Site::live("isolation");
    let definition = crd().to_string().replace("dbs", "grids").replace("Db", "Grid").replace("Namespaced", "Cluster");
    let operator = Operator::new("grids", "1").crd(serde_json::from_str::<Value>(&definition).unwrap());
    let _running = site.run(&operator.controller_with(
        || InformerSpec::of(Resource::cluster("example.com", "v1", "grids", "Grid")),
        |grids| {
            grids.manages_kind::<ConfigMap>().manages_kind::<Deployment>().reconcile(reconcile).prune_other_namespaces()
        },
    ));
    let [taken, working, plain, ending] = ["taken", "working", "plain", "ending"].map(|it| site.tenant(it));
    let map = |namespace: &str, name: &str| placed(config_map(name, ""), namespace);
    let exists = |namespace: &str, name: &str| site.get_in("configmaps", namespace, name).is_object();
    let web = placed(deployment("web", "a"), &working);
    let state = |errors: &str, children: Value, expected: &str| {
        let spec = json!({"errors": errors, "children": children});
        site.put(
            json!({"apiVersion": "example.com/v1", "kind": "Grid", "metadata": {"name": site.namespace}, "spec": spec}),
        );
        site.await_global("grids", expected);
    };

    // A workload keeps only the input in its own namespace.
    state("returned", json!([map(&working, "a"), web, map(&plain, "a")]), "True");
    state("returned", json!([map(&working, "a"), web, map(&plain, "b"), map(&taken, "a")]), "True");
    assert!(!exists(&plain, "a"));

    site.put(map(&taken, "b"));
    for errors in ["returned", "also of a read", "ignored"] {
        state(errors, json!([map(&taken, "b")]), "exists without an owner");
        assert_eq!(exists(&plain, "b"), errors != "ignored");
        assert!(
            exists(&taken, "a") && exists(&working, "a") && site.get_in("deployments", &working, "web").is_object()
        );
    }

    let mut obstacle = map(&ending, "obstacle");
    obstacle["metadata"]["finalizers"] = json!(["example.com/hold"]);
    site.put(obstacle);
    site.cluster.delete("namespaces", &ending).unwrap();
    until("the refusal", || site.cluster.apply(&map(&ending, &format!("probe-{}", unique())).to_string()).is_err());
    state(
        "returned",
        json!([map(&ending, "c"), map(&plain, "c")]),
        &format!("the namespace {ending} is being deleted"),
    );
    assert!(exists(&plain, "c") && !exists(&taken, "a") && exists(&working, "a"));

    site.cluster
        .patch("configmaps", &format!("{ending}/obstacle"), &json!({"metadata": {"finalizers": null}}))
        .unwrap();
    state("returned", json!([]), "True");
    until("the rest to be pruned", || !exists(&working, "a"));
}

/// Labels each of its namespaces, and gives it a ConfigMap.
async fn claim(team: Obj<DynamicObject>, cx: Context<DynamicObject>) -> Result<End, ReconcileError> {
    for namespace in team.parse::<Value>()?["spec"]["namespaces"].as_array().unwrap() {
        let metadata = json!({"name": namespace, "labels": {"team": team.key().name()}});
        let label = Child::new(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})).shared();
        if cx.apply_child(&team, label).await.is_ok() {
            _ = cx
                .apply_child(&team, placed(config_map("access", team.key().name()), namespace.as_str().unwrap()))
                .await;
        }
    }
    Ok(End::complete())
}

#[test]
#[ignore = "needs a live cluster"]
fn conflict_on_a_shared_namespace_stops_no_pruning_and_no_swap() {
    let site = Site::live("teams");
    let definition = crd().to_string().replace("dbs", "teams").replace("Db", "Team").replace("Namespaced", "Cluster");
    let operator =
        Operator::new("teams", "1").crd(serde_json::from_str::<Value>(&definition).unwrap()).controller_with(
            || InformerSpec::of(Resource::cluster("example.com", "v1", "teams", "Team")),
            |teams| {
                let reconciler = teams.manages_kind::<ConfigMap>().manages_kind::<Namespace>().reconcile(claim);
                reconciler
                    .prune_other_namespaces()
                    .finalizer("example.com/labels", |_, _| async { Ok(End::complete()) })
            },
        );
    let [one, two] = ["one", "two"].map(|it| site.tenant(it));
    let assign = |team: &str, namespace: &str| {
        let spec = json!({"namespaces": [namespace]});
        site.put(json!({"apiVersion": "example.com/v1", "kind": "Team", "metadata": {"name": team}, "spec": spec}));
    };
    let belongs_to = |namespace: &str, team: Value| {
        site.cluster.get("namespaces", namespace).unwrap().unwrap()["metadata"]["labels"]["team"] == team
            && site.get_in("configmaps", namespace, "access")["data"]["value"] == team
    };
    let running = site.run(&operator);
    assign("a", &one);
    assign("b", &two);
    until("both claims", || belongs_to(&one, json!("a")) && belongs_to(&two, json!("b")));
    running.stop().unwrap();

    assign("a", &two);
    assign("b", &one);
    let _running = site.run(&operator);
    until("the swap", || belongs_to(&one, json!("b")) && belongs_to(&two, json!("a")));

    assign("a", &one);
    until("the deselected namespace to be cleared", || belongs_to(&two, Value::Null));
    assert!(belongs_to(&one, json!("b")));
}

#[test]
#[ignore = "needs a live cluster"]
fn namespaced_parent_prunes_nothing_after_a_failure_on_another_namespace() {
    let site = Site::live("labeller");
    let _running = site.run(&site.operator().controller(|dbs| {
        declare(dbs).manages_kind::<Namespace>().reconcile(|db, cx| async move {
            let metadata = json!({"name": db.spec["target"], "labels": {"db": "a"}});
            let label = Child::new(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}));
            if cx.apply_child(&db, label.shared().keep()).await.is_ok() {
                cx.apply_child(&db, service("a")).await?;
            }
            Ok(End::complete())
        })
    }));
    site.create("a", json!({"target": site.tenant("target")}));
    site.await_ready("a", "True Ready");
    site.edit("a", json!({"target": "labeller-absent"}));
    site.await_ready("a", "not found");
    assert!(site.get("services", "a").is_object());
}

/// Gives each of its namespaces a ConfigMap, and then a label.
async fn guard(zone: Obj<DynamicObject>, cx: Context<DynamicObject>) -> Result<End, ReconcileError> {
    let spec = zone.parse::<Value>()?["spec"].take();
    for namespace in spec["namespaces"].as_array().unwrap() {
        let name = if spec["invalidIn"] == *namespace { "INVALID" } else { "deny-all" };
        let policy = Child::new(placed(config_map(name, ""), namespace.as_str().unwrap()));
        let metadata = json!({"name": namespace, "labels": {"guarded": "yes"}});
        let label = Child::new(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})).shared();
        let [first, second] = if spec["labelFirst"] == true { [label, policy] } else { [policy, label] };
        if cx.apply_child(&zone, first).await.is_ok() {
            cx.apply_child(&zone, second).await?;
        } else if spec["breaks"] == true {
            break;
        }
    }
    Ok(End::complete())
}

#[test]
#[ignore = "needs a live cluster"]
fn failed_apply_costs_nothing_that_the_reconciler_has_not_reached() {
    let site = Site::live("unreached");
    let definition = crd().to_string().replace("dbs", "zones").replace("Db", "Zone").replace("Namespaced", "Cluster");
    let run = |adjust: fn(Reconciler<DynamicObject>) -> Reconciler<DynamicObject>| {
        site.run(&Operator::new("zones", "1").crd(serde_json::from_str::<Value>(&definition).unwrap()).controller_with(
            || InformerSpec::of(Resource::cluster("example.com", "v1", "zones", "Zone")),
            move |zones| {
                let reconciler = zones.manages_kind::<ConfigMap>().manages_kind::<Namespace>().reconcile(guard);
                adjust(reconciler.finalizer("example.com/labels", |_, _| async { Ok(End::complete()) }))
            },
        ))
    };
    let state = |spec: Value, expected: &str| {
        let metadata = json!({"name": site.namespace});
        site.put(json!({"apiVersion": "example.com/v1", "kind": "Zone", "metadata": metadata, "spec": spec}));
        site.await_global("zones", expected);
    };
    let has_policy = |namespace: &str| site.get_in("configmaps", namespace, "deny-all").is_object();
    let has_label = |namespace: &str| {
        site.cluster.get("namespaces", namespace).unwrap().unwrap()["metadata"]["labels"]["guarded"] == "yes"
    };
    let [one, two] = ["one", "two"].map(|it| site.tenant(it));
    let running = run(|it| it);
    state(json!({"namespaces": [one, two]}), "True");
    state(json!({"namespaces": ["absent", one, two], "breaks": true}), "prune_other_namespaces");
    assert!(has_policy(&one) && has_label(&one));
    state(json!({"namespaces": ["absent", one], "breaks": false, "labelFirst": true}), "prune_other_namespaces");
    // The library cannot tell this loop from one that a failed shared apply has ended early.
    assert!(has_policy(&two) && has_label(&two));
    state(json!({"namespaces": [one, two], "labelFirst": false, "invalidIn": one}), "INVALID");
    assert!(has_label(&one) && has_label(&two));
    running.stop().unwrap();

    let _running = run(Reconciler::prune_other_namespaces);
    state(json!({"namespaces": [one], "invalidIn": one}), "INVALID");
    assert!(has_policy(&one) && has_label(&one) && !has_policy(&two) && !has_label(&two));
}

fn unique() -> u128 {
    std::time::UNIX_EPOCH.elapsed().unwrap().as_micros()
}

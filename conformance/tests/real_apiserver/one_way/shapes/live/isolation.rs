//! The namespaces of a cluster-scoped parent.

use super::*;
use k8s_openapi::api::apps::v1::Deployment;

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
        |grids| grids.manages_kind::<ConfigMap>().manages_kind::<Deployment>().reconcile(reconcile),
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

fn unique() -> u128 {
    std::time::UNIX_EPOCH.elapsed().unwrap().as_micros()
}

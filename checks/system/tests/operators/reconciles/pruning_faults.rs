//! A failed request must not make pruning delete what a complete reconcile would keep.

use super::*;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;

#[test]
fn child_that_stops_being_kept_during_the_patch_of_its_owner_keeps_its_data() {
    let site = Site::simulated();
    let running = site.run(&site.operator().controller(|dbs| {
        declare(dbs).reconcile(|db, cx| async move {
            if db.spec["isWanted"] == true {
                cx.apply_child(&db, Child::new(stateful_set("db", "db", "db")).keep()).await?;
            }
            Ok(End::complete())
        })
    }));
    site.create("db", json!({"isWanted": true}));
    site.await_ready("db", "True Ready");
    site.edit("db", json!({"isWanted": false}));
    site.await_ready("db", "True Ready");
    site.cluster.wait_idle(running.factory()).unwrap();

    let mut metadata = site.get("statefulsets", "db")["metadata"].take();
    let patch = |metadata: Value| site.cluster.patch("statefulsets", &site.key("db"), &json!({"metadata": metadata}));
    site.cluster.inject(Fault::delay(Duration::from_millis(500)).method("PATCH").resource("statefulsets"));
    metadata["ownerReferences"][0]["apiVersion"] = "example.com/v1beta1".into();
    patch(json!({"ownerReferences": metadata["ownerReferences"]})).unwrap();
    until("the patch of the owner", || site.cluster.pending_faults() == 0);
    let marker = metadata["annotations"]["informer-child"].as_str().unwrap().replace(" keep ", " prune ");
    patch(json!({"annotations": {"informer-child": marker}})).unwrap();

    let is_deleted = || site.get("statefulsets", "db").is_null();
    until("the decision", || is_deleted() || site.ready("db").contains("LeftoverChild"));
    assert!(!is_deleted());
}

#[test]
fn failure_in_another_namespace_spares_the_configuration_in_an_unwanted_one() {
    let site = Site::simulated();
    let definition = crd().to_string().replace("dbs", "grids").replace("Db", "Grid").replace("Namespaced", "Cluster");
    let operator = Operator::new("grids", "1").crd(serde_json::from_str::<Value>(&definition).unwrap());
    let running = site.run(&operator.controller_with(
        || InformerSpec::<DynamicObject>::of(Resource::cluster("example.com", "v1", "grids", "Grid")),
        |grids| {
            let grids = grids.manages_kind::<CustomResourceDefinition>();
            let reconciler =
                grids.manages_kind::<ConfigMap>().manages_kind::<Namespace>().reconcile(|grid, cx| async move {
                    for child in grid.parse::<Value>()?["spec"]["children"].as_array().unwrap() {
                        _ = cx.apply_child(&grid, child.clone()).await;
                    }
                    Ok(End::complete())
                });
            reconciler.prune_other_namespaces()
        },
    ));
    let map_in = |namespace: &str| {
        let mut map = config_map("settings", "");
        map["metadata"]["namespace"] = namespace.into();
        map
    };
    let exists_in =
        |namespace: &str| site.cluster.get("configmaps", &format!("{namespace}/settings")).unwrap().is_some();
    let want = |children: Value| {
        let spec = json!({"children": children});
        let grid = json!({"apiVersion": "example.com/v1", "kind": "Grid", "metadata": {"name": "grid"}, "spec": spec});
        site.cluster.apply(&grid.to_string()).unwrap();
    };
    let tenant = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "tenant"}});
    // Data in the cluster's scope must not stop the pruning of every namespace.
    want(json!([crd(), tenant, map_in("tenant"), map_in("default")]));
    until("the children", || exists_in("tenant") && exists_in("default"));
    site.cluster.wait_idle(running.factory()).unwrap();
    assert!(site.cluster.get("customresourcedefinitions", "dbs.example.com").unwrap().is_some());

    // The name is taken, so this apply fails.
    site.cluster.apply(&map_in("shop").to_string()).unwrap();
    want(json!([map_in("shop")]));
    until("the failure", || {
        condition(&site.cluster.get("grids", "grid").unwrap().unwrap(), "Ready")["reason"] == "ReconcileFailed"
    });
    assert_eq!([exists_in("tenant"), exists_in("default")], [true, false]);
}

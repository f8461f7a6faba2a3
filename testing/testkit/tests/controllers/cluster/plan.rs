//! A test can assert with a plan that an upgrade restarts nothing.

use informer_blocking::Plan;
use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use serde_json::{Value, json};

on_both_servers!(plan_tells_whether_an_upgrade_restarts_a_workload);

const PARENT: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: web}}";
const MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");
const DEPLOYMENTS: Resource = Resource::namespaced("apps", "v1", "deployments", "Deployment");

#[derive(Clone, Copy)]
struct Release {
    image: &'static str,
    /// A label of the Deployment, and not of its Pods.
    team: &'static str,
    name: &'static str,
    /// The contents of a ConfigMap whose `resourceVersion` is in the Pod template.
    config: &'static str,
}

fn setup(factory: &Factory, release: Release) {
    let web = InformerSpec::<DynamicObject>::of(MAPS).fields(&"metadata.name=web".parse().unwrap());
    let deployments = factory.informer_of::<DynamicObject>(DEPLOYMENTS);
    let maps = factory.informer_of::<DynamicObject>(MAPS);
    let controller = Controller::new(factory.informer_with(web)).field_manager("test").manages(&deployments);
    let reconciler = controller.manages(&maps).supports_plan().reconcile(move |parent, cx| {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "config"}, "data": {"v": release.config}});
        let map: Value = cx.apply_child(&parent, map)?.parse()?;
        let labels = json!({"app": "web"});
        let metadata = json!({"labels": labels, "annotations": {"config": map["metadata"]["resourceVersion"]}});
        let pod = json!({"metadata": metadata, "spec": {"containers": [{"name": "web", "image": release.image}]}});
        let deployment = json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": release.name, "labels": {"team": release.team}},
            "spec": {"selector": {"matchLabels": labels}, "template": pod},
        });
        cx.apply_child(&parent, deployment)?;
        Ok(End::complete())
});
    reconciler.start();
}

fn plan(cluster: &Cluster, release: Release) -> Plan {
    let client = Client::connect(cluster.config()).unwrap();
    let manager = Manager::new(client, ManagerOptions::new().handle_signals(false)).unwrap();
    setup(manager.factory(), release);
    manager.plan().unwrap()
}

fn plan_tells_whether_an_upgrade_restarts_a_workload(cluster: Cluster) {
    let installed = Release { image: "web:1", team: "a", name: "web", config: "1" };
    cluster.apply(PARENT).unwrap();
    let factory: Factory = cluster.factory().unwrap();
    setup(&factory, installed);
    cluster.wait_idle(&factory).unwrap();

    let relabelled = plan(&cluster, Release { team: "b", ..installed });
    assert!(relabelled.exit_code() == 2 && relabelled.restarts().is_empty(), "{relabelled}");
    for release in [
        Release { image: "web:2", ..installed },
        Release { config: "2", ..installed },
        Release { name: "renamed", ..installed },
    ] {
        assert_eq!(plan(&cluster, release).restarts(), ["Deployment default/web"]);
    }
    assert_eq!(plan(&cluster, installed).exit_code(), 0);

    // The installed version has kept running, and can still write.
    cluster.delete("deployments", "web").unwrap();
    cluster.wait_idle(&factory).unwrap();
    assert_eq!(cluster.get("deployments", "web").unwrap().unwrap()["metadata"]["labels"]["team"], "a");
}

//! What pruning does after a tracked read, while an object has never decoded.

use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use k8s_openapi::api::core::v1::{ConfigMap, Service, ServiceAccount};
use serde::Deserialize;
use serde_json::{Value, json};

on_both_servers!(
    read_indexed_prunes_beside_an_unrelated_undecodable_object,
    read_indexed_keeps_the_child_of_an_undecodable_object_after_a_restart,
    read_matching_keeps_the_child_of_an_undecodable_object_after_a_restart,
);

const PARENT: &str = "{apiVersion: v1, kind: Service, metadata: {name: parent, labels: {app: routes}}, \
    spec: {ports: [{port: 80}]}}";

/// A ConfigMap that names its parent, a Service.
#[derive(Deserialize)]
struct Route {
    metadata: LossyObjectMeta,
    data: RouteData,
}
projection!(Route of ConfigMap);

#[derive(Deserialize)]
struct RouteData {
    parent: String,
    mode: Mode,
}

#[derive(Deserialize, PartialEq)]
enum Mode {
    On,
    Off,
}

/// How the reconciler finds its routes.
#[derive(Clone, Copy, PartialEq)]
enum Program {
    Indexed,
    Matching,
}

/// Gives the parent a ServiceAccount for each of its routes that is on.
fn operator(program: Program) -> Operator {
    Operator::new("routes", "1").controller(move |services: Controller<Service>| {
        let routes = services.related(InformerSpec::<Route>::new());
        let lister = routes.lister();
        let by_parent = routes.index("parent", |route| route.data.parent.clone());
        let services = services.only(|service| service.metadata().label("app") == Some("routes"));
        services.manages_kind::<ServiceAccount>().reads(&routes).reconcile(move |service, cx| {
            let routes = match program {
                Program::Indexed => cx.read_indexed(&by_parent, "parent")?,
                Program::Matching => cx.read_matching(&lister, &"route".parse()?)?,
            };
            for route in routes.iter().filter(|route| route.data.mode == Mode::On) {
                let metadata = json!({"name": route.metadata.name});
                cx.apply_child(&service, json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}))?;
            }
            Ok(End::complete())
        })
    })
}

fn put_route(cluster: &Cluster, mode: &str) {
    let metadata = json!({"name": "a", "labels": {"route": ""}});
    let data = json!({"parent": "parent", "mode": mode});
    let route = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
    cluster.apply(&route.to_string()).unwrap();
}

/// Runs a new process until it is idle, and returns the uid of the route's child.
fn run(cluster: &Cluster, program: Program) -> Option<Value> {
    let running = cluster.run(&operator(program)).unwrap();
    cluster.wait_idle(running.factory()).unwrap();
    running.stop().unwrap();
    cluster.get("serviceaccounts", "a").unwrap().map(|mut child| child["metadata"]["uid"].take())
}

/// Every namespace has such a ConfigMap: `kube-root-ca.crt`. If it stopped pruning, revoked access would stay.
fn read_indexed_prunes_beside_an_unrelated_undecodable_object(cluster: Cluster) {
    cluster.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: unrelated}, data: {ca: x}}").unwrap();
    cluster.apply(PARENT).unwrap();
    put_route(&cluster, "On");
    assert!(run(&cluster, Program::Indexed).is_some());

    put_route(&cluster, "Off");
    assert_eq!(run(&cluster, Program::Indexed), None);
}

fn read_indexed_keeps_the_child_of_an_undecodable_object_after_a_restart(cluster: Cluster) {
    assert_child_survives_an_unknown_mode(&cluster, Program::Indexed);
}

fn read_matching_keeps_the_child_of_an_undecodable_object_after_a_restart(cluster: Cluster) {
    assert_child_survives_an_unknown_mode(&cluster, Program::Matching);
}

fn assert_child_survives_an_unknown_mode(cluster: &Cluster, program: Program) {
    cluster.apply(PARENT).unwrap();
    put_route(cluster, "On");
    let uid = run(cluster, program).unwrap();

    put_route(cluster, "Newer");
    assert_eq!(run(cluster, program), Some(uid));
}

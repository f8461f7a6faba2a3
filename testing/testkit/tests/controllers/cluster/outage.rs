//! Restarts of the server, and restores of etcd.

use informer_blocking::prelude::*;
use informer_testkit::{Cluster, RunningOperator};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde_json::{Value, json};
use std::io::ErrorKind;
use std::net::TcpStream;

on_both_servers!(operator_converges_after_a_restart, stopped_server_refuses_connections_until_it_is_started);

const CRD: &str = include_str!("../../../../../examples/src/bugs/crd.yaml");

/// Starts an operator that copies the labels of each Secret in `web` to the data of a ConfigMap that outlives it.
fn run_operator(cluster: &Cluster) -> RunningOperator<Factory> {
    let operator = Operator::new("copies", "1").namespaces(["web"]).without_leader_election();
    let operator = operator.controller(|secrets: Controller<Secret>| {
        let reconciler = secrets.manages_kind::<ConfigMap>().reconcile(|secret, cx| {
            let metadata = json!({"name": secret.key().name()});
            let data = &secret.metadata.labels;
            let copy = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
            cx.apply_child(&secret, Child::new(copy).outlive_parent())?;
            Ok(End::complete())
        });
        reconciler.without_status()
    });
    cluster.run(&operator).unwrap()
}

fn apply_secret(cluster: &Cluster, name: &str, value: &str) {
    let metadata = json!({"name": name, "namespace": "web", "labels": {"value": value}});
    cluster.apply(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata}).to_string()).unwrap();
}

/// Waits until the operator is idle, and returns the value in each ConfigMap by name.
fn copies(cluster: &Cluster, running: &RunningOperator<Factory>) -> Value {
    assert_eq!(cluster.wait_idle(running.factory()).unwrap().problems, [""; 0]);
    let maps = cluster.list("configmaps").unwrap();
    maps.iter().map(|map| (map["metadata"]["name"].as_str().unwrap(), map["data"]["value"].clone())).collect()
}

fn operator_converges_after_a_restart(cluster: Cluster) {
    cluster.apply(CRD).unwrap();
    apply_secret(&cluster, "kept", "1");
    apply_secret(&cluster, "changed", "1");
    let running = run_operator(&cluster);
    assert_eq!(copies(&cluster, &running), json!({"kept": "1", "changed": "1"}));

    cluster.restart_server().unwrap();
    assert_eq!(cluster.list("databases").unwrap().len(), 0);
    apply_secret(&cluster, "changed", "2");
    apply_secret(&cluster, "new", "2");
    cluster.delete("configmaps", "web/kept").unwrap();
    assert_eq!(copies(&cluster, &running), json!({"kept": "1", "changed": "2", "new": "2"}));
    running.stop().unwrap();
}

fn stopped_server_refuses_connections_until_it_is_started(cluster: Cluster) {
    apply_secret(&cluster, "kept", "1");
    let config = cluster.config();
    let client = Client::connect(config.clone()).unwrap();
    let uid = || client.api::<Secret>().get(&Key::new("web", "kept")).unwrap().metadata.uid.clone();
    let before = uid();

    // Each call does nothing the second time.
    cluster.stop_server().unwrap();
    cluster.stop_server().unwrap();
    let refused = TcpStream::connect((config.server.host(), config.server.port())).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
    cluster.start_server().unwrap();
    cluster.start_server().unwrap();
    assert_eq!(uid(), before);
}

#[test]
#[ignore = "needs a real API server"]
fn restore_undoes_later_changes_in_the_server_and_in_caches() {
    let cluster = Cluster::real().unwrap();
    apply_secret(&cluster, "changed", "1");
    // The operator gives this one no child.
    cluster.apply("{apiVersion: v1, kind: Secret, metadata: {name: deleted, labels: {value: '1'}}}").unwrap();
    let running = run_operator(&cluster);
    let restored = json!({"changed": "1"});
    assert_eq!(copies(&cluster, &running), restored);
    running.stop().unwrap();
    let factory: Factory = cluster.factory().unwrap();
    let secrets = factory.informer::<Secret>().lister();
    let cached = || -> Value {
        cluster.wait_idle(&factory).unwrap();
        let entry = |secret: &Obj<Secret>| (secret.key().to_string(), json!(secret.metadata.labels)["value"].take());
        secrets.list().iter().map(entry).collect()
    };
    let snapshot = cluster.snapshot_etcd().unwrap();

    // The second round restores the same snapshot again, from a stopped server.
    for is_stopped in [false, true] {
        // A Secret has no generation, so one operator would count the writes of all rounds as a rewrite loop.
        let running = run_operator(&cluster);
        cluster.apply(CRD).unwrap();
        cluster.apply("{apiVersion: v1, kind: Secret, metadata: {name: lost, namespace: lost}}").unwrap();
        apply_secret(&cluster, "lost", "2");
        apply_secret(&cluster, "changed", "2");
        assert_eq!(copies(&cluster, &running), json!({"changed": "2", "lost": "2"}));
        cluster.delete("secrets", "deleted").unwrap();
        assert_eq!(cached(), json!({"web/changed": "2", "web/lost": "2", "lost/lost": null}));

        if is_stopped {
            cluster.stop_server().unwrap();
            let error = cluster.list("secrets").unwrap_err().to_string();
            assert!(error.contains("kube-apiserver, which is not running"), "{error}");
        }
        cluster.restore_etcd(&snapshot).unwrap();
        assert_eq!(cluster.get("secrets", "lost/lost").unwrap(), None);
        assert!(cluster.list("databases").unwrap_err().to_string().contains("databases"));
        assert_eq!(cached(), json!({"web/changed": "1", "default/deleted": "1"}));
        assert_eq!(copies(&cluster, &running), restored);
        running.stop().unwrap();
    }

    apply_secret(&cluster, "changed", "3");
    assert_eq!(cached(), json!({"web/changed": "3", "default/deleted": "1"}));
}

#[test]
#[ignore = "needs a real API server"]
fn restore_rejects_a_snapshot_of_another_cluster() {
    let snapshot = Cluster::real().unwrap().snapshot_etcd().unwrap();
    let error = Cluster::simulated().unwrap().restore_etcd(&snapshot).unwrap_err();
    assert!(error.to_string().contains("Cluster::restore_etcd needs a real server"), "{error}");
    let other = Cluster::real().unwrap();
    assert_eq!(
        other.restore_etcd(&snapshot).unwrap_err().to_string(),
        "cannot restore etcd: the snapshot is of another cluster"
    );
    assert!(other.get("namespaces", "default").unwrap().is_some());
}

#[test]
fn snapshot_needs_a_real_server() {
    let error = Cluster::simulated().unwrap().snapshot_etcd().unwrap_err();
    assert!(error.to_string().contains("Cluster::snapshot_etcd needs a real server"), "{error}");
}

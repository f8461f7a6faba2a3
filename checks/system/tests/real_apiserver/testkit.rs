//! What `informer-testkit` does only on a real server. The tests that run on both servers are in the examples crate.

mod live;
mod process;
mod webhooks;

use informer_blocking::DeleteOptions;
use informer_blocking::prelude::*;
use informer_blocking::requests::PropagationPolicy;
use informer_testkit::{Cluster, Fault, PodState};
use serde_json::json;
use std::fmt::Debug;
use std::io::{Read, Write};

const RBAC: &str = include_str!("../../../../examples/deploy/rbac.yaml");
const MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");

#[track_caller]
fn assert_fails<T: Debug>(result: Result<T, informer_testkit::Error>, cause: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(cause), "{error}");
}

fn map(name: &str, metadata: serde_json::Value) -> String {
    let mut map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
    map["metadata"]["name"] = name.into();
    map.to_string()
}

#[test]
fn the_simulator_refuses_to_check_rbac() {
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(RBAC).unwrap();
    assert_fails(cluster.as_service_account("app-operator"), "the simulator has no RBAC");
}

#[test]
fn run_pods_and_kubeconfig_need_a_real_server() {
    let cluster = Cluster::simulated().unwrap();
    assert_fails(cluster.run_pods(|_| PodState::Ready), "Cluster::run_pods needs a real server");
    assert_fails(cluster.kubeconfig(), "Cluster::kubeconfig needs a real server");
}

#[test]
#[ignore = "needs a real API server"]
fn the_example_operator_needs_the_rules_of_its_rbac_manifest() {
    let cluster = Cluster::real().unwrap();
    assert_fails(cluster.as_service_account("app-operator"), "\"app-operator\" not found");
    cluster.apply(include_str!("../../../../examples/deploy/crd.yaml")).unwrap();
    cluster.apply("{apiVersion: v1, kind: Secret, metadata: {name: s}}").unwrap();
    cluster
        .apply("{apiVersion: example.com/v1, kind: App, metadata: {name: a}, spec: {image: i, replicas: 1, secret: s}}")
        .unwrap();
    let run = |rbac: &str| {
        cluster.apply(rbac).unwrap();
        let client = Client::connect(cluster.as_service_account("default/app-operator")?.config()).unwrap();
        let options = ManagerOptions::new().handle_signals(false).leader_election(LeaderElection::new("app-operator"));
        let manager = Manager::new(client, options).unwrap();
        let factory = manager.factory().clone();
        let handle = manager.handle();
        crate::example::threads::setup(&factory, "default");
        let thread = std::thread::spawn(|| manager.run());
        let result = cluster.wait_idle(&factory);
        handle.stop();
        thread.join().unwrap().unwrap();
        result.map(|idle| idle.problems)
    };
    let without = |from: &str, to: &str| {
        assert!(RBAC.contains(from), "{from}");
        run(&RBAC.replace(from, to))
    };
    let denied = "403 Forbidden: secrets is forbidden: User \"system:serviceaccount:default:app-operator\" cannot";
    let secret_verbs = "[secrets], verbs: [get, list, watch]";
    assert_fails(without(secret_verbs, "[secrets], verbs: [get]"), &format!("{denied} list"));
    assert_fails(without(secret_verbs, "[secrets], verbs: [get, list]"), &format!("{denied} watch"));
    assert_fails(
        without("[leases], verbs: [create]", "[leases], verbs: [delete]"),
        "cannot create resource \"leases\"",
    );
    let problems = without(secret_verbs, "[secrets], verbs: [list, watch]").unwrap();
    assert!(problems.last().unwrap().contains("cannot get resource \"secrets\""), "{problems:?}");
    let problems = without("[apps/finalizers], verbs: [update]", "[apps/finalizers], verbs: [get]").unwrap();
    assert!(problems.last().unwrap().contains("cannot set blockOwnerDeletion"), "{problems:?}");
    let problems = without("[apps/status], verbs: [patch]", "[apps/status], verbs: [get]").unwrap();
    assert!(problems.last().unwrap().contains("cannot patch resource \"apps/status\""), "{problems:?}");

    assert_eq!(run(RBAC).unwrap(), [""; 0]);
    assert!(cluster.get("deployments", "a").unwrap().is_some());
    assert!(cluster.get("apps", "a").unwrap().unwrap()["status"]["conditions"].is_array());
    assert_eq!(cluster.list("roles").unwrap().len(), 1);

    let lease_verbs = "verbs: [get, list, watch, update]";
    // Without a Lease, the manager leads before it sends any update.
    cluster.delete("leases", "app-operator").unwrap();
    assert_fails(without(lease_verbs, "verbs: [get, list, watch]"), "cannot update resource \"leases\"");
    // Another holder makes the manager try to watch the Lease, until it expires.
    let held = json!({"spec": {"holderIdentity": "other", "leaseDurationSeconds": 2}});
    cluster.patch("leases", "app-operator", &held).unwrap();
    let problems = without(lease_verbs, "verbs: [get, update]").unwrap();
    assert!(!problems.is_empty() && problems.iter().all(|it| it.contains("resource \"leases\"")), "{problems:?}");
}

#[test]
#[ignore = "needs a real API server"]
fn deletions_that_need_garbage_collection_fail() {
    let cluster = Cluster::real().unwrap();
    let family = |name: &str, finalizers: &[&str]| {
        cluster.apply(&map(name, json!({"finalizers": finalizers}))).unwrap();
        let uid = cluster.get("configmaps", name).unwrap().unwrap()["metadata"]["uid"].take();
        let owners = json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": uid}]);
        cluster.apply(&map(&format!("{name}-child"), json!({"ownerReferences": owners}))).unwrap();
    };
    let factory: Factory = cluster.factory().unwrap();
    let _informer = factory.informer_of::<DynamicObject>(MAPS);
    let maps = factory.client().api_of::<DynamicObject>(MAPS);

    family("a", &[]);
    assert_fails(cluster.delete("configmaps", "a"), "default/a-child stays after its owner was deleted");
    family("b", &[]);
    _ = maps.delete(&Key::new("default", "b"), DeleteOptions::default()).unwrap();
    assert_fails(
        cluster.wait_idle(&factory),
        "default/b-child stays after its owner was deleted: a real test server has no garbage",
    );
    family("c", &[]);
    _ = maps
        .delete(
            &Key::new("default", "c"),
            DeleteOptions::default().with_propagation_policy(PropagationPolicy::Foreground),
        )
        .unwrap();
    assert_fails(cluster.wait_idle(&factory), "default/c stays, because it was deleted with foreground");
    cluster.apply(&map("a", json!({"namespace": "web"}))).unwrap();
    assert_fails(cluster.delete("namespaces", "web"), "web stays Terminating");

    // A finalizer that deletes the children itself needs no garbage collector.
    family("d", &["example.com/cleanup"]);
    cluster.delete("configmaps", "d").unwrap();
    cluster.delete("configmaps", "d-child").unwrap();
    cluster.patch("configmaps", "d", &json!({"metadata": {"finalizers": null}})).unwrap();
    cluster.wait_idle(&factory).unwrap();

    let panic = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| cluster.server(|_| ()))).unwrap_err();
    assert!(panic.downcast_ref::<&str>().unwrap().contains("Cluster::server needs the simulator"));
}

#[test]
#[ignore = "needs a real API server"]
fn delete_accepts_a_finalizer_that_deletes_the_dependent_meanwhile() {
    const SECRETS: Resource = Resource::namespaced("", "v1", "secrets", "Secret");
    let cluster = Cluster::real().unwrap();
    let client = Client::connect(cluster.config()).unwrap();
    let maps = client.api_of::<DynamicObject>(MAPS);
    let secrets = client.api_of::<DynamicObject>(SECRETS);
    // `delete` lists the ConfigMaps, then these, then the Secrets, which leaves time for the cleanup in between.
    for kind in ["Endpoints", "LimitRange", "ResourceQuota"] {
        cluster.apply(&format!("{{apiVersion: v1, kind: {kind}, metadata: {{name: filler}}}}")).unwrap();
    }
    let key = Key::new("default", "a");
    for _ in 0..25 {
        cluster
            .apply("{apiVersion: v1, kind: Secret, metadata: {name: a, finalizers: [example.com/cleanup]}}")
            .unwrap();
        let uid = cluster.get("secrets", "a").unwrap().unwrap()["metadata"]["uid"].take();
        let owners = json!([{"apiVersion": "v1", "kind": "Secret", "name": "a", "uid": uid}]);
        cluster.apply(&map("a", json!({"ownerReferences": owners}))).unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while cluster.get("secrets", "a").unwrap().unwrap()["metadata"]["deletionTimestamp"].is_null() {}
                _ = maps.delete(&key, DeleteOptions::default()).unwrap();
                secrets.merge_patch(&key, &json!({"metadata": {"finalizers": null}})).unwrap();
            });
            cluster.delete("secrets", "a").unwrap();
        });
        assert_eq!(cluster.get("secrets", "a").unwrap(), None);
    }
}

#[test]
#[ignore = "needs a real API server"]
fn the_proxy_carries_protobuf_gzip_and_watches() {
    let cluster = Cluster::real().unwrap();
    let large = |name: &str| cluster.apply(&map(name, json!({"annotations": {"a": "x".repeat(200_000)}}))).unwrap();
    large("a");
    let config = cluster.config();
    let mut socket = std::net::TcpStream::connect((config.server.host(), config.server.port())).unwrap();
    let headers = "accept: application/vnd.kubernetes.protobuf\r\naccept-encoding: gzip\r\nconnection: close";
    let token = config.authorization(false).unwrap().unwrap();
    write!(socket, "GET /api/v1/configmaps HTTP/1.1\r\n{headers}\r\nauthorization: {}\r\n\r\n", token.expose())
        .unwrap();
    let mut response = Vec::new();
    socket.read_to_end(&mut response).unwrap();
    let head = String::from_utf8_lossy(&response);
    assert!(
        head.contains("content-encoding: gzip") && head.contains("content-type: application/vnd.kubernetes.protobuf")
    );

    let factory: Factory = cluster.factory().unwrap();
    let spec = InformerSpec::<k8s_openapi::api::core::v1::ConfigMap>::new().namespace("default");
    let maps = factory.informer_with(spec);
    cluster.inject(Fault::fail(429).method("GET"));
    cluster.wait_idle(&factory).unwrap();
    large("b");
    cluster.wait_idle(&factory).unwrap();
    let length =
        |name| maps.lister().get(&Key::new("default", name)).unwrap().metadata.annotations.as_ref().unwrap()["a"].len();
    assert_eq!((["a", "b"].map(length), cluster.pending_faults()), ([200_000; 2], 0));
    assert_eq!(factory.health().informers[0].lists, 1);
}

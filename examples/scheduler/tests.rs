//! No Node is ever overcommitted, and each Pod for which there is room is placed in the end.

use super::*;
use informer_core::rng::Rng;
use informer_sim::Fault;
use test_support::eventually;

const NODES: [(&str, u64); 3] = [("a", 300), ("b", 700), ("c", 1000)];

/// Reads the request without `Quantity`.
fn millicores(pod: &Value) -> u64 {
    let text = pod["spec"]["containers"][0]["resources"]["requests"]["cpu"].as_str().unwrap();
    text.strip_suffix('m').unwrap().parse().unwrap()
}

/// The room that is left on each Node. Only this test frees room, so a check before each deletion covers the history.
#[track_caller]
fn free(pods: &[Value], seed: u64) -> [u64; 3] {
    NODES.map(|(node, size)| {
        let used: u64 = pods.iter().filter(|pod| node_of(pod) == Some(node)).map(millicores).sum();
        size.checked_sub(used).unwrap_or_else(|| panic!("seed {seed}: {node} has {used}m of {size}m"))
    })
}

fn check_history(cluster: &Cluster, seed: u64) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let mut rng = Rng::new(seed);
    for (name, size) in NODES {
        add_node(cluster, name, size).unwrap();
    }
    let mut replicas = std::collections::VecDeque::from([(); 2].map(|()| cluster.run(&operator()).unwrap()));
    eventually("a replica leads", || !cluster.list("leases").unwrap().is_empty());

    for step in 0..40 {
        let pods = cluster.list("pods").unwrap();
        free(&pods, seed);
        match rng.below(12) {
            0 => cluster.hold_watches("pods").unwrap(),
            1 => cluster.release_watches(),
            2 => cluster.inject(Fault::lose_response().resource("pods/binding")),
            3 => cluster.inject(Fault::fail([409, 500, 504][rng.below(3) as usize]).resource("pods/binding")),
            4 => {
                replicas.pop_front().unwrap().stop().unwrap();
                replicas.push_back(cluster.run(&operator()).unwrap());
            }
            5 if !pods.is_empty() => {
                let name = pods[rng.below(pods.len() as u64) as usize]["metadata"]["name"].as_str().unwrap();
                cluster.delete("pods", name).unwrap();
            }
            _ => add_pod(cluster, &format!("pod-{step}"), 100 * (1 + rng.below(3))).unwrap(),
        }
        std::thread::sleep(Duration::from_millis(rng.below(60)));
    }

    cluster.release_watches();
    cluster.clear_faults();
    eventually(&format!("seed {seed}: no waiting Pod fits"), || {
        let pods = cluster.list("pods").unwrap();
        let most = free(&pods, seed).into_iter().max().unwrap();
        pods.iter().filter(|pod| node_of(pod).is_none()).all(|pod| millicores(pod) > most)
    });
    for replica in replicas {
        replica.stop().unwrap();
    }
}

#[test]
fn no_node_is_overcommitted_through_lagging_caches_lost_responses_and_failovers() {
    for seed in test_support::seeds(3) {
        check_history(&Cluster::simulated().unwrap(), seed);
    }
}

#[test]
#[ignore = "needs a real API server"]
fn no_node_of_a_real_server_is_overcommitted() {
    for seed in test_support::seeds(2) {
        check_history(&Cluster::real().unwrap(), seed);
    }
}

fn check_drain(cluster: &Cluster) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    add_node(cluster, "a", 1000).unwrap();
    let scheduler = cluster.run(&operator()).unwrap();
    for name in ["guarded", "plain"] {
        add_pod(cluster, name, 100).unwrap();
    }
    eventually("both are bound", || cluster.list("pods").unwrap().iter().all(|pod| node_of(pod).is_some()));
    cluster.patch("pods", "guarded", &json!({"metadata": {"labels": {"app": "db"}}})).unwrap();
    let status = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
    let client = informer_blocking::Client::connect(cluster.config()).unwrap();
    let pods = client.api::<k8s_openapi::api::core::v1::Pod>();
    pods.merge_patch_status(&informer_core::Key::new("default", "guarded"), &status).unwrap();
    let budget = "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: db},
        spec: {minAvailable: 1, selector: {matchLabels: {app: db}}}}";
    cluster.apply(budget).unwrap();

    cluster.patch("nodes", "a", &json!({"spec": {"unschedulable": true}})).unwrap();
    eventually("the Pod without a budget is evicted", || cluster.get("pods", "plain").unwrap().is_none());
    assert!(cluster.get("pods", "guarded").unwrap().is_some());
    cluster.delete("poddisruptionbudgets.policy", "db").unwrap();
    eventually("the other one is evicted", || cluster.list("pods").unwrap().is_empty());
    scheduler.stop().unwrap();
}

#[test]
fn drain_goes_on_beside_a_budget() {
    check_drain(&Cluster::simulated().unwrap());
}

#[test]
#[ignore = "needs a real API server"]
fn drain_goes_on_beside_a_budget_of_a_real_server() {
    check_drain(&Cluster::real().unwrap());
}

//! Compares the Pod statuses of the test kit's `run_pods` with those of the real kubelet.

use super::namespace::{Namespace, wait_for};
use super::postgres::IMAGE;
use informer_testkit::Cluster;
use informer_testkit::PodState::{self, *};
use serde_json::{Value, json};
use test_support::eventually;

/// Each Pod, with the states through which the test kit takes it.
fn cases() -> Vec<(Value, &'static [PodState])> {
    let mut missing = pod("missing", "Always", "true");
    missing["spec"]["containers"][0]["image"] = json!("missing:1");
    let mut unready = pod("unready", "Always", "sleep 9999");
    unready["spec"]["containers"][0]["readinessProbe"] = json!({"tcpSocket": {"port": 1}});
    vec![
        (missing, &[ImagePullBackOff]),
        (unready, &[Failing]),
        (pod("ready", "Always", "sleep 9999"), &[Ready]),
        (pod("crashing", "Always", "exit 1"), &[CrashLoopBackOff]),
        (pod("greedy", "Always", "sleep 2; exec tail /dev/zero"), &[OomKilled]),
        (pod("flapping", "Always", "sleep 20; exit 1"), &[Ready, CrashLoopBackOff, Ready]),
        (pod("succeeded", "Never", "true"), &[Succeeded]),
        (pod("failed", "Never", "exit 1"), &[Failed]),
        (pod("crashed", "Never", "exit 1"), &[CrashLoopBackOff]),
    ]
}

fn pod(name: &str, restart_policy: &str, script: &str) -> Value {
    let resources = json!({"limits": {"memory": "32Mi"}});
    let container = json!({"name": "main", "image": IMAGE, "command": ["sh", "-c", script], "resources": resources});
    let spec = json!({"restartPolicy": restart_policy, "containers": [container]});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})
}

/// The part of a status that does not depend on time.
fn summary(pod: &Value) -> Value {
    let state = |state: &Value| {
        let ended = &state["terminated"];
        json!([state["running"].is_object(), state["waiting"]["reason"], ended["reason"], ended["exitCode"]])
    };
    let condition = |name: &str| {
        let condition = pod["status"]["conditions"].as_array()?.iter().find(|it| it["type"] == name)?;
        Some(json!([condition["status"], condition["reason"]]))
    };
    let container = &pod["status"]["containerStatuses"][0];
    json!({
        "phase": pod["status"]["phase"],
        "conditions": [condition("Ready"), condition("ContainersReady")],
        "ready": container["ready"],
        "started": container["started"],
        "hasRestarted": container["restartCount"] != 0,
        "state": state(&container["state"]),
        "lastState": state(&container["lastState"]),
    })
}

/// The Pod after the test kit has brought it to each of the states.
fn imitate(cluster: &Cluster, pod: &Value, states: &[PodState]) -> Value {
    let name = pod["metadata"]["name"].as_str().unwrap();
    let read = || cluster.get("pods", name).unwrap().unwrap();
    cluster.run_pods(|_| Pending).unwrap();
    cluster.apply(&pod.to_string()).unwrap();
    for &state in states {
        eventually("a pass that changes nothing", || {
            let before = read();
            cluster.run_pods(move |_| state).unwrap();
            read() == before
        });
    }
    read()
}

#[test]
#[ignore = "needs a real node"]
fn run_pods_reports_what_the_real_kubelet_does() {
    let namespace = Namespace::new("kubelet");
    let cluster = Cluster::real().unwrap();
    let mut unseen = Vec::new();
    for (pod, states) in cases() {
        unseen.push((pod["metadata"]["name"].clone(), summary(&imitate(&cluster, &pod, states))));
    }
    for (pod, _) in cases() {
        namespace.apply(pod);
    }
    // A real Pod goes round its loop, so each status needs to show only once.
    wait_for("each status on the node", || {
        let pods = namespace.get("pods");
        let pods = pods["items"].as_array().unwrap().iter();
        let real: Vec<_> = pods.map(|pod| (pod["metadata"]["name"].clone(), summary(pod))).collect();
        unseen.retain(|expected| !real.contains(expected));
        if unseen.is_empty() { Ok(()) } else { Err(format!("not seen: {}\nnow: {}", json!(unseen), json!(real))) }
    });
}

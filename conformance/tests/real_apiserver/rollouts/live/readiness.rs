//! The condition `Ready` against `kubectl rollout status`, `kubectl wait` and the Pods themselves.

use super::*;
use std::process::Command;

const NAMESPACE: &str = "readiness";

/// Each parent is named after the kind of its one child, which is in its spec.
fn start_operator() -> Factory {
    let factory: Factory = cluster().factory().unwrap();
    let informer = |resource| factory.informer_with(InformerSpec::<DynamicObject>::of(resource).namespace(NAMESPACE));
    let controller = Controller::new(informer(DATABASES)).field_manager("test");
    [DEPLOYMENTS, STATEFUL_SETS, JOBS].into_iter().fold(controller, |all, kind| all.manages(&informer(kind))).start(
        |key, cx| {
            let Some(parent) = cx.get(&key) else { return Ok(Outcome::done()) };
            let child = Child::new(parent.parse::<Value>()?["spec"]["child"].take()).recreate();
            let result = cx.apply_child(&parent, child);
            cx.set_status(&parent, (), [cx.ready_condition(&result)])?;
            result?;
            Ok(Outcome::done())
        },
    );
    factory.start();
    factory
}

/// The output if it succeeds.
fn kubectl(arguments: &str) -> Option<String> {
    let mut command = Command::new("kubectl");
    command.arg("--kubeconfig").arg(cluster().kubeconfig().unwrap());
    command.arg("--cache-dir").arg(std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("kubectl-cache"));
    let output = command.args(["--namespace", NAMESPACE]).args(arguments.split(' ')).output().unwrap();
    output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
}

fn pods(name: &str) -> Vec<Value> {
    let mut pods = list(&Resource::namespaced("", "v1", "pods", "Pod"), NAMESPACE);
    pods.retain(|pod| pod["metadata"]["labels"]["app"] == name && pod["metadata"]["deletionTimestamp"].is_null());
    pods
}

/// The parent's `Ready` condition, if it is for the current spec.
fn verdict(name: &str) -> Value {
    let parent = cluster().get("databases", &format!("{NAMESPACE}/{name}")).unwrap().unwrap();
    Some(condition(&parent, "Ready"))
        .filter(|ready| ready["observedGeneration"] == parent["metadata"]["generation"])
        .unwrap_or_default()
}

fn check_workload(resource: &Resource, image: &str, replicas: u64) {
    let name = resource.kind.to_lowercase();
    apply_database(NAMESPACE, &name, json!({"child": workload(resource, &name, image, replicas)}));
    let has_image = |pod: &Value| pod["spec"]["containers"][0]["image"] == image;
    let is_finished = || {
        let output = kubectl(&format!("rollout status {name}/{name} --watch=false")).unwrap_or_default();
        output.contains("successfully rolled out") || output.contains("complete")
    };
    if image.contains("bad") {
        let is_stuck = |pod: &Value| has_image(pod) && pod["status"]["phase"] == "Running";
        until("a broken Pod", || {
            assert_ne!(verdict(&name)["status"], "True", "{name} {image}");
            pods(&name).iter().any(is_stuck) && !verdict(&name).is_null()
        });
        assert!(!is_finished());
        return;
    }
    // Polls without a pause, so that the check follows the first `Ready` at once.
    let start = std::time::Instant::now();
    while verdict(&name)["status"] != "True" {
        assert!(start.elapsed() < crate::harness::PATIENCE, "{name} {image}: {}", verdict(&name));
        // A StatefulSet does not replace a Pod that has never been ready.
        for pod in pods(&name)
            .iter()
            .filter(|pod| *resource == STATEFUL_SETS && pod["spec"]["containers"][0]["image"] == "bad")
        {
            _ = cluster().delete("pods", &format!("{NAMESPACE}/{}", pod["metadata"]["name"].as_str().unwrap()));
        }
    }
    let pods = pods(&name);
    assert_eq!(pods.len() as u64, replicas, "{name} {image}");
    assert!(
        pods.iter().all(|pod| has_image(pod) && condition(pod, "Ready")["status"] == "True"),
        "{name} {image}: {pods:?}"
    );
    assert!(is_finished(), "{name} {image}");
}

fn check_job(image: &str) {
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "job", "image": image}]});
    let spec = json!({"backoffLimit": 0, "template": {"spec": pod}});
    apply_database(
        NAMESPACE,
        "job",
        json!({"child": {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "job"}, "spec": spec}}),
    );
    until("the end of the Job", || ["Ready", "JobFailed"].iter().any(|reason| verdict("job")["reason"] == *reason));
    let is_ready = verdict("job")["status"] == "True";
    assert_eq!(is_ready, !image.contains("bad"));
    let condition = if is_ready { "Complete" } else { "Failed" };
    assert!(kubectl(&format!("wait job/job --for=condition={condition} --timeout=0")).is_some());
}

#[test]
#[ignore = "needs a live cluster"]
fn ready_is_never_earlier_than_kubectl_says() {
    apply_database(NAMESPACE, "job", json!({}));
    let factory = start_operator();
    let mut rng = seeded();
    let mut history =
        || Vec::from_iter((0..10).map(|_| (["a", "b", "c", "bad"][rng.below(4) as usize], 1 + rng.below(3))));
    let [deployments, sets] = [history(), history()];
    std::thread::scope(|scope| {
        scope.spawn(|| deployments.iter().for_each(|(image, replicas)| check_workload(&DEPLOYMENTS, image, *replicas)));
        scope.spawn(|| sets.iter().for_each(|(image, replicas)| check_workload(&STATEFUL_SETS, image, *replicas)));
        ["a", "bad", "b"].into_iter().for_each(check_job);
    });
    factory.stop(crate::harness::PATIENCE).unwrap();
}

//! The condition `Ready` against `kubectl rollout status`, `kubectl wait` and the Pods themselves; and for children whose
//! status does not say which spec it describes.

use super::*;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Instant;

const NAMESPACE: &str = "readiness";

/// Each parent is named after the kind of its one child, which is in its spec.
fn start_operator() -> Factory {
    let factory: Factory = cluster().factory().unwrap();
    let informer = |resource| factory.informer_with(InformerSpec::<DynamicObject>::of(resource).namespace(NAMESPACE));
    let controller = Controller::new(informer(DATABASES)).field_manager("test");
    let controller =
        [DEPLOYMENTS, STATEFUL_SETS, JOBS].into_iter().fold(controller, |all, kind| all.manages(&informer(kind)));
    let reconciler = controller.reconcile(|parent, cx| {
        cx.apply_child(&parent, Child::new(parent.parse::<Value>()?["spec"]["child"].take()).recreate())?;
        Ok(End::complete())
    });
    reconciler.owns_status().start();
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
        eventually("a broken Pod", || {
            assert_ne!(verdict(&name)["status"], "True", "{name} {image}");
            pods(&name).iter().any(is_stuck) && !verdict(&name).is_null()
        });
        assert!(!is_finished());
        return;
    }
    // Polls without a pause, so that the check follows the first `Ready` at once.
    let start = Instant::now();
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
    eventually("the end of the Job", || {
        ["Ready", "JobFailed"].iter().any(|reason| verdict("job")["reason"] == *reason)
    });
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

const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");
const CLAIMS: Resource = Resource::namespaced("", "v1", "persistentvolumeclaims", "PersistentVolumeClaim");
/// Has conditions that name no generation.
const CACHES: Resource = Resource::namespaced("rollouts.test", "v1", "caches", "Cache");
/// Has no status.
const ALERTS: Resource = Resource::namespaced("rollouts.test", "v1", "alerts", "Alert");
/// Has a status without conditions.
const BUCKETS: Resource = Resource::namespaced("rollouts.test", "v1", "buckets", "Bucket");

/// One parent with one child. Both are named `a`, and have a namespace of their own.
struct Family {
    namespace: &'static str,
    kind: Resource,
    /// The parent's generation and the reason of `cx.readiness`, for each reconcile.
    reasons: Arc<Mutex<Vec<(i64, String)>>>,
}

impl Family {
    fn new(namespace: &'static str, kind: Resource, spec: Value) -> Self {
        let family = Family { namespace, kind, reasons: Arc::default() };
        family.set_spec(spec);
        family
    }

    fn start_operator(&self) -> Factory {
        let factory: Factory = cluster().factory().unwrap();
        let informer =
            |resource| factory.informer_with(InformerSpec::<DynamicObject>::of(resource).namespace(self.namespace));
        let reasons = Arc::clone(&self.reasons);
        let controller = Controller::new(informer(DATABASES)).field_manager("test");
        let reconciler = controller.manages(&informer(self.kind.clone())).reconcile(move |parent, cx| {
            let mut json = parent.parse::<Value>()?;
            cx.apply_child(&parent, Child::new(json["spec"]["child"].take()))?;
            let readiness = cx.readiness()?;
            reasons.lock().unwrap().push((json["metadata"]["generation"].as_i64().unwrap(), readiness.reason().into()));
            Ok(End::complete())
        });
        reconciler.may_prune_resource(self.kind.clone()).owns_status().start();
        factory.start();
        factory
    }

    fn set_spec(&self, spec: Value) {
        let child = json!({"apiVersion": self.kind.api_version(), "kind": self.kind.kind, "metadata": {"name": "a"}, "spec": spec});
        apply_database(self.namespace, "a", json!({"child": child}));
    }

    fn set_status(&self, status: Value) {
        cluster().patch(&self.kind.plural, &format!("{}/a", self.namespace), &json!({"status": status})).unwrap();
    }

    /// Waits until the parent's `Ready` has this reason for the current spec, and returns its message.
    fn await_reason(&self, reason: &str) -> String {
        let parent = || cluster().get("databases", &format!("{}/a", self.namespace)).unwrap().unwrap();
        eventually(&format!("{reason} in {}", self.namespace), || {
            let parent = parent();
            let ready = condition(&parent, "Ready");
            ready["reason"] == reason && ready["observedGeneration"] == parent["metadata"]["generation"]
        });
        condition(&parent(), "Ready")["message"].as_str().unwrap().into()
    }

    fn was_ready_in(&self, generation: i64) -> bool {
        self.reasons.lock().unwrap().contains(&(generation, "Ready".into()))
    }
}

fn definition(resource: &Resource, status: Option<Value>) -> String {
    let mut properties = json!({"spec": {"type": "object", "properties": {"size": {"type": "integer"}}}});
    if let Some(status) = status {
        properties["status"] = json!({"type": "object", "properties": status});
    }
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": properties}});
    let version =
        json!({"name": "v1", "served": true, "storage": true, "subresources": {"status": {}}, "schema": schema});
    let names = json!({"kind": resource.kind, "plural": resource.plural});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{}.{}", resource.plural, resource.group)},
        "spec": {"group": resource.group, "scope": "Namespaced", "names": names, "versions": [version]},
    })
    .to_string()
}

/// The CRDs of the children. They are applied with the parent's, because each later one restarts the controller manager.
pub(super) fn definitions() -> [String; 3] {
    let conditions =
        json!({"type": "array", "items": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    [
        definition(&CACHES, Some(json!({"conditions": conditions}))),
        definition(&ALERTS, None),
        definition(&BUCKETS, Some(json!({"phase": {"type": "string"}}))),
    ]
}

/// The operator restarts during the wait, and nothing but its own timer ends it.
fn check_settling() {
    let family = Family::new("settling", CACHES, json!({"size": 1}));
    let operator = family.start_operator();
    assert!(family.await_reason("NoReadyCondition").contains("ready_when"));
    let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": "2020-01-01T00:00:00Z"});
    family.set_status(json!({"conditions": [ready]}));
    family.await_reason("Ready");

    let start = Instant::now();
    family.set_spec(json!({"size": 2}));
    family.await_reason("Settling");
    operator.stop(crate::harness::PATIENCE).unwrap();
    let operator = family.start_operator();
    family.await_reason("Ready");
    assert!(start.elapsed() >= Duration::from_secs(10), "{:?}", start.elapsed());
    operator.stop(crate::harness::PATIENCE).unwrap();
}

/// The response to the apply still has the `Ready` of the old container.
fn check_pod() {
    let spec = |image: &str| json!({"containers": [{"name": "db", "image": image}]});
    let family = Family::new("pod-images", PODS, spec("db:1"));
    let operator = family.start_operator();
    family.await_reason("Ready");
    family.set_spec(spec("db:bad"));
    family.await_reason("NotReady");
    assert!(!family.was_ready_in(2));
    assert!(family.reasons.lock().unwrap().contains(&(2, "Updating".into())));
    family.set_spec(spec("db:2"));
    family.await_reason("Ready");
    operator.stop(crate::harness::PATIENCE).unwrap();
}

/// The cluster runs no volume controllers, so this writes what they would. Admission lets only a bound claim grow.
fn check_claim() {
    let class = "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: growing},
        provisioner: rollouts.test/disk, allowVolumeExpansion: true}";
    cluster().apply(class).unwrap();
    let spec = |size: &str| {
        let resources = json!({"requests": {"storage": size}});
        json!({"storageClassName": "growing", "volumeName": "growing", "accessModes": ["ReadWriteOnce"], "resources": resources})
    };
    let family = Family::new("expansion", CLAIMS, spec("1Gi"));
    let operator = family.start_operator();
    family.await_reason("NotBound");
    family.set_status(json!({"phase": "Bound", "capacity": {"storage": "1Gi"}}));
    family.await_reason("Ready");
    family.set_spec(spec("2Gi"));
    family.await_reason("Resizing");
    family.set_status(json!({"allocatedResourceStatuses": {"storage": "ControllerResizeInfeasible"}}));
    family.await_reason("ResizeFailed");
    assert!(!family.was_ready_in(2));
    family.set_status(json!({"allocatedResourceStatuses": null, "capacity": {"storage": "2Gi"}}));
    family.await_reason("Ready");
    operator.stop(crate::harness::PATIENCE).unwrap();
}

fn check_schemas() {
    for (namespace, kind, reason) in [("no-status", ALERTS, "Ready"), ("no-conditions", BUCKETS, "NoReadinessRule")] {
        let family = Family::new(namespace, kind, json!({"size": 1}));
        let operator = family.start_operator();
        assert_eq!(family.await_reason(reason).contains("ready_when"), reason != "Ready");
        operator.stop(crate::harness::PATIENCE).unwrap();
    }
}

/// The checks run side by side, so that the others pass within the time to settle.
#[test]
#[ignore = "needs a live cluster"]
fn ready_needs_evidence_for_the_applied_spec() {
    std::thread::scope(|scope| {
        for check in [check_settling, check_pod, check_claim, check_schemas] {
            scope.spawn(check);
        }
    });
}

//! The test kit with kube-controller-manager. A cluster takes seconds to start, so each test checks several things.

use super::{MAPS, assert_fails, map};
use crate::harness::eventually;
use informer_blocking::DeleteOptions;
use informer_blocking::prelude::*;
use informer_blocking::requests::PropagationPolicy;
use informer_testkit::{Cluster, Fault, PodState};
use serde_json::{Value, json};
use std::process::Command;

/// A cluster, and a factory to wait for.
struct Live {
    cluster: Cluster,
    factory: Factory,
    _informer: Informer<DynamicObject>,
}

impl Live {
    fn start() -> Live {
        let assets = std::env::var_os("KUBEBUILDER_ASSETS").unwrap_or_default();
        let program = std::path::Path::new(&assets).join("kube-controller-manager");
        assert!(program.is_file(), "KUBEBUILDER_ASSETS has no kube-controller-manager");
        let cluster = Cluster::real().unwrap();
        let factory: Factory = cluster.factory().unwrap();
        Live { _informer: factory.informer_of(MAPS), cluster, factory }
    }

    fn settle(&self) {
        self.cluster.wait_idle(&self.factory).unwrap();
    }

    fn apply(&self, object: &Value) {
        self.cluster.apply(&object.to_string()).unwrap();
    }

    #[track_caller]
    fn get(&self, resource: &str, name: &str) -> Value {
        self.cluster.get(resource, name).unwrap().expect("the object exists")
    }

    fn names(&self, resource: &str) -> Vec<String> {
        let objects = self.cluster.list(resource).unwrap();
        objects.iter().map(|object| object["metadata"]["name"].as_str().unwrap().to_string()).collect()
    }

    fn exists(&self, resource: &str, name: &str) -> bool {
        self.cluster.get(resource, name).unwrap().is_some()
    }

    /// The metadata of a dependent of the given object.
    fn owned_by(&self, resource: &str, name: &str) -> Value {
        let owner = self.get(resource, name);
        json!({"ownerReferences": [{
            "apiVersion": owner["apiVersion"],
            "kind": owner["kind"],
            "name": name,
            "uid": owner["metadata"]["uid"],
            "blockOwnerDeletion": true,
        }]})
    }

    fn kubectl(&self, arguments: &str) -> String {
        let home = tempfile::tempdir().unwrap();
        let mut command = Command::new("kubectl");
        command.arg("--kubeconfig").arg(self.cluster.kubeconfig().unwrap()).arg("--cache-dir").arg(home.path());
        let output = command.args(arguments.split(' ')).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }
}

fn definition(kind: &str) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let version =
        json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.example.com")},
        "spec": {"group": "example.com", "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": [version]},
    })
}

fn pod_spec(image: &str) -> Value {
    json!({"containers": [{"name": "main", "image": image}]})
}

fn workload(kind: &str, name: &str, image: &str) -> Value {
    let labels = json!({"app": name});
    let template = json!({"metadata": {"labels": labels}, "spec": pod_spec(image)});
    let spec = json!({"replicas": 2, "selector": {"matchLabels": labels}, "template": template});
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn job(name: &str, image: &str) -> Value {
    let mut template = json!({"spec": pod_spec(image)});
    template["spec"]["restartPolicy"] = "Never".into();
    let spec = json!({"completions": 2, "backoffLimit": 0, "template": template});
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec})
}

fn state_by_image(pod: &Value) -> PodState {
    match pod["spec"]["containers"][0]["image"].as_str().unwrap() {
        "broken" => PodState::Failing,
        "exits-0" => PodState::Succeeded,
        "exits-1" => PodState::Failed,
        _ => PodState::Ready,
    }
}

fn is_true(object: &Value, condition: &str) -> bool {
    object["status"]["conditions"]
        .as_array()
        .unwrap()
        .iter()
        .any(|it| it["type"] == condition && it["status"] == "True")
}

#[test]
#[ignore = "needs kube-controller-manager"]
fn garbage_is_collected_when_delete_or_a_wait_returns() {
    let live = Live::start();
    let cluster = &live.cluster;
    let widget = json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "a"}});
    live.apply(&definition("Widget"));
    live.apply(&widget);
    cluster.apply(&map("child", live.owned_by("widgets", "a"))).unwrap();
    cluster.apply(&map("grandchild", live.owned_by("configmaps", "child"))).unwrap();
    // The garbage collector never acts on a reference to a kind that is not served.
    let unknown = json!([{"apiVersion": "example.com/v1", "kind": "Unknown", "name": "a", "uid": "1"}]);
    cluster.apply(&map("unresolved", json!({"ownerReferences": unknown}))).unwrap();
    cluster.delete("widgets", "a").unwrap();
    assert_eq!(live.names("configmaps"), ["unresolved"]);
    cluster.delete("configmaps", "unresolved").unwrap();

    let maps = live.factory.client().api_of::<DynamicObject>(MAPS);
    let delete_parent = |policy| {
        let options = DeleteOptions::default().with_propagation_policy(policy);
        _ = maps.delete(&Key::new("default", "parent"), options).unwrap();
        live.settle();
    };
    cluster.apply(&map("parent", json!({}))).unwrap();
    let mut held = live.owned_by("configmaps", "parent");
    held["finalizers"] = json!(["example.com/hold"]);
    cluster.apply(&map("held", held)).unwrap();
    live.settle();
    delete_parent(PropagationPolicy::Foreground);
    assert!(live.get("configmaps", "held")["metadata"]["deletionTimestamp"].is_string());
    assert!(live.exists("configmaps", "parent"));
    cluster.patch("configmaps", "held", &json!({"metadata": {"finalizers": null}})).unwrap();
    assert_eq!(live.names("configmaps"), [""; 0]);

    cluster.apply(&map("parent", json!({}))).unwrap();
    cluster.apply(&map("kept", live.owned_by("configmaps", "parent"))).unwrap();
    live.settle();
    delete_parent(PropagationPolicy::Orphan);
    assert_eq!(live.names("configmaps"), ["kept"]);
    assert_eq!(live.get("configmaps", "kept")["metadata"]["ownerReferences"], Value::Null);

    let claim = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}";
    cluster.apply(claim).unwrap();
    let finalizers = live.get("persistentvolumeclaims", "data")["metadata"]["finalizers"].take();
    assert_eq!(finalizers, json!(["kubernetes.io/pvc-protection"]));
    cluster.delete("persistentvolumeclaims", "data").unwrap();
    assert!(!live.exists("persistentvolumeclaims", "data"));

    let metadata = json!({"name": "a", "namespace": "web"});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod_spec("v1")});
    live.apply(&pod);
    assert_eq!(live.get("pods", "web/a")["spec"]["serviceAccountName"], "default");
    assert_eq!(live.names("serviceaccounts"), [""; 0]);
    cluster.delete("namespaces", "web").unwrap();
    assert!(!live.exists("namespaces", "web"));
    live.apply(&pod);
    assert!(live.exists("pods", "web/a"));
}

#[test]
#[ignore = "needs kube-controller-manager"]
fn workloads_follow_the_rule_of_run_pods() {
    let live = Live::start();
    let cluster = &live.cluster;
    let roll_out = |image: &str| {
        live.apply(&workload("Deployment", "web", image));
        live.apply(&workload("StatefulSet", "db", image));
        live.settle();
    };
    // The total, updated and ready replicas.
    let counts = |resource: &str, name: &str| {
        let status = live.get(resource, name)["status"].take();
        ["replicas", "updatedReplicas", "readyReplicas"].map(|field| status[field].as_u64().unwrap_or(0))
    };
    roll_out("v1");
    assert_eq!(counts("deployments", "web"), [2, 2, 0]);
    assert_eq!(counts("statefulsets", "db"), [1, 1, 0]);

    cluster.run_pods(state_by_image).unwrap();
    roll_out("v2");
    assert_eq!(counts("deployments", "web"), [2, 2, 2]);
    assert_eq!(counts("statefulsets", "db"), [2, 2, 2]);
    let pod = live.get("pods", "db-0");
    assert_eq!(pod["status"]["containerStatuses"][0]["image"], "v2");
    assert_eq!(pod["status"]["podIP"], Value::Null);

    roll_out("broken");
    assert_eq!(counts("deployments", "web"), [3, 1, 2]);
    assert_eq!(counts("statefulsets", "db"), [2, 1, 1]);
    assert_eq!(live.get("pods", "db-1")["status"]["phase"], "Running");

    live.apply(&job("good", "exits-0"));
    live.apply(&job("bad", "exits-1"));
    live.settle();
    assert!(is_true(&live.get("jobs", "good"), "Complete"));
    assert!(is_true(&live.get("jobs", "bad"), "Failed"));

    cluster.run_pods(|_| PodState::Ready).unwrap();
    live.settle();
    assert_eq!(counts("deployments", "web"), [2, 2, 2]);
    assert_eq!(counts("statefulsets", "db"), [2, 2, 2]);
    cluster.run_pods(|_| PodState::Pending).unwrap();
    assert_eq!(live.get("pods", "db-0")["status"]["phase"], "Pending");

    for (resource, name) in [("deployments", "web"), ("statefulsets", "db"), ("jobs", "good"), ("jobs", "bad")] {
        cluster.delete(resource, name).unwrap();
    }
    assert_eq!(live.names("pods"), [""; 0]);

    // The server keeps a deleted Pod on a node until a kubelet confirms.
    let mut bound = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "bound"}, "spec": pod_spec("v1")});
    bound["spec"]["nodeName"] = "a".into();
    live.apply(&bound);
    let pods = live.factory.client().api::<k8s_openapi::api::core::v1::Pod>();
    _ = pods.delete(&Key::new("default", "bound"), DeleteOptions::default()).unwrap();
    live.settle();
    assert!(!live.exists("pods", "bound"));

    cluster.run_pods(|_| panic!("a bad rule")).unwrap();
    live.apply(&bound);
    assert_fails(cluster.wait_idle(&live.factory), "the rule of run_pods panicked: a bad rule");
}

#[test]
#[ignore = "needs kube-controller-manager"]
fn wait_ends_although_a_webhook_without_endpoints_blocks_a_rollout() {
    let live = Live::start();
    // The Service is headless, so that there is no address to dial however the server routes.
    let webhook = "
{apiVersion: v1, kind: Service, metadata: {name: hook}, spec: {clusterIP: None, ports: [{port: 443}]}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: hook}
webhooks:
- name: hook.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  clientConfig: {service: {namespace: default, name: hook}}
  rules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [replicasets]}]";
    live.cluster.apply(webhook).unwrap();
    let mut probe = workload("ReplicaSet", "probe", "v1");
    probe["spec"]["replicas"] = 0.into();
    eventually("the webhook is in effect", || {
        probe["spec"]["minReadySeconds"] = (probe["spec"]["minReadySeconds"].as_u64().unwrap_or(0) + 1).into();
        match live.cluster.apply(&probe.to_string()) {
            Err(error) if error.to_string().contains("no endpoints available for service") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });

    live.apply(&workload("Deployment", "web", "v1"));
    live.settle();
    assert_eq!(live.get("deployments", "web")["status"]["conditions"][0]["reason"], "ReplicaSetCreateError");
}

#[test]
#[ignore = "needs kube-controller-manager and kubectl"]
fn kubectl_bypasses_faults_and_its_changes_are_awaited() {
    let live = Live::start();
    let cluster = &live.cluster;
    cluster.run_pods(state_by_image).unwrap();
    cluster.inject(Fault::fail(500).method("POST").always());
    live.kubectl("create deployment web --image=v1");
    // Nothing waits through the test kit here, so the background thread has marked the Pod.
    assert!(live.kubectl("rollout status deployment/web --timeout=120s").contains("successfully rolled out"));
    assert_eq!(cluster.pending_faults(), 1);

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, definition("Gadget").to_string()).unwrap();
    live.kubectl(&format!("create --validate=false -f {}", file.path().display()));
    live.settle();
    let mut gadget = json!({"apiVersion": "example.com/v1", "kind": "Gadget"});
    gadget["metadata"] = live.owned_by("deployments", "web");
    gadget["metadata"]["name"] = "a".into();
    std::fs::write(&file, gadget.to_string()).unwrap();
    live.kubectl(&format!("create --validate=false -f {}", file.path().display()));
    live.kubectl("delete deployment web --wait=false");
    live.settle();
    assert_eq!(live.names("gadgets"), [""; 0]);
    assert_eq!(live.names("pods"), [""; 0]);
}

#[test]
#[ignore = "needs kube-controller-manager"]
fn default_delete_of_a_job_or_replication_controller_takes_its_pods() {
    let live = Live::start();
    let mut controller = workload("ReplicationController", "old", "web");
    controller["apiVersion"] = "v1".into();
    controller["spec"]["selector"] = json!({"app": "old"});
    for object in [controller, job("one", "web"), job("all", "web")] {
        live.apply(&object);
    }
    let has_pods = |prefixes: &[&str]| {
        let mut owners = Vec::from_iter(live.names("pods").iter().map(|name| name[..3].to_owned()));
        owners.sort();
        owners.dedup();
        if owners == prefixes { Ok(()) } else { Err(format!("{owners:?}")) }
    };
    eventually("each has a Pod", || has_pods(&["all", "old", "one"]));

    let client = Client::connect(live.cluster.config()).unwrap();
    let jobs = client.api::<k8s_openapi::api::batch::v1::Job>();
    let controllers = client.api::<k8s_openapi::api::core::v1::ReplicationController>();
    _ = jobs.delete(&Key::new("default", "one"), DeleteOptions::default()).unwrap();
    _ = controllers.delete(&Key::new("default", "old"), DeleteOptions::default()).unwrap();
    jobs.delete_collection("default", &ListOptions::default(), DeleteOptions::default()).unwrap();
    eventually("the Pods are gone", || has_pods(&[]));
}

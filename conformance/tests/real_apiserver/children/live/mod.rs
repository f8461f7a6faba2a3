//! Children beside kube-controller-manager and kubectl.

mod destruction;
mod histories;
mod lifetimes;
mod releases;
mod repair;

use super::*;
use crate::failover::until;
use informer_testkit::PodState;

/// A scene whose Pods become ready. Those of Jobs succeed, unless their image is `fails` or `runs`.
fn live(namespace: &str) -> Scene {
    let assets = std::path::PathBuf::from(std::env::var_os("KUBEBUILDER_ASSETS").unwrap_or_default());
    assert!(assets.join("kube-controller-manager").is_file(), "KUBEBUILDER_ASSETS has no kube-controller-manager");
    let state = |pod: &Value| match pod["spec"]["containers"][0]["image"].as_str() {
        _ if pod["spec"]["restartPolicy"] != "Never" => PodState::Ready,
        Some("fails") => PodState::Failed,
        Some("runs") => PodState::Ready,
        _ => PodState::Succeeded,
    };
    scene::cluster().run_pods(state).unwrap();
    let scene = Scene::new(namespace, "Map");
    until("the default account", || scene.try_kubectl("get serviceaccount default", "").is_ok());
    scene
}

/// Sets the members at these JSON pointers. `POD` stands for the Pod template's spec, and `APP` for its first container.
fn with(mut object: Value, changes: &[(&str, Value)]) -> Value {
    for (pointer, value) in changes {
        let pointer = expand(pointer);
        let (holder, name) = pointer.rsplit_once('/').unwrap();
        let members = object.pointer_mut(holder).unwrap().as_object_mut().unwrap();
        if value.is_null() {
            members.remove(name);
        } else {
            members.insert(name.into(), value.clone());
        }
    }
    object
}

fn expand(pointer: &str) -> String {
    pointer.replace("APP", "POD/containers/0").replace("POD", "/spec/template/spec")
}

fn at(object: &Value, pointer: &str) -> Value {
    object.pointer(&expand(pointer)).cloned().unwrap_or_default()
}

fn option(object: Value, options: &str) -> Value {
    with(object, &[("/option", options.into())])
}

fn pod_spec() -> Value {
    json!({
        "containers": [{
            "name": "db", "image": "db:1",
            "env": [{"name": "PW", "valueFrom": {"secretKeyRef": {"name": "db", "key": "pw"}}}, {"name": "MODE", "value": "a"}],
            "ports": [{"name": "sql", "containerPort": 5432}],
            "readinessProbe": {"httpGet": {"path": "/", "port": 8080}},
            "resources": {"requests": {"cpu": "0.5"}},
            "volumeMounts": [{"name": "config", "mountPath": "/config"}],
        }],
        "volumes": [{"name": "config", "configMap": {"name": "db"}}],
    })
}

fn claim_spec(size: &str) -> Value {
    json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}})
}

fn claim_templates(size: &str) -> Value {
    json!([{"metadata": {"name": "data"}, "spec": claim_spec(size)}])
}

fn stateful_set() -> Value {
    let set = object("StatefulSet", "db", workload("db", pod_spec()));
    with(set, &[("/spec/replicas", json!(1)), ("/spec/volumeClaimTemplates", claim_templates("1Gi"))])
}

fn deployment() -> Value {
    with(object("Deployment", "pool", workload("pool", pod_spec())), &[("/spec/replicas", json!(1))])
}

fn service() -> Value {
    object("Service", "db", json!({"spec": {"selector": {"app": "db"}, "ports": [{"name": "sql", "port": 80}]}}))
}

fn claim() -> Value {
    object("PersistentVolumeClaim", "backup", json!({"spec": claim_spec("1Gi")}))
}

fn secret(password: &str) -> Value {
    object("Secret", "db", json!({"stringData": {"pw": password}}))
}

fn budget() -> Value {
    object(
        "PodDisruptionBudget",
        "db",
        json!({"spec": {"maxUnavailable": 1, "selector": {"matchLabels": {"app": "db"}}}}),
    )
}

impl Scene {
    /// The stored form of a desired child.
    fn stored(&self, child: &Value) -> Value {
        self.get(child["kind"].as_str().unwrap(), child["metadata"]["name"].as_str().unwrap())
    }

    /// Runs `kubectl patch` with JSON patch operations that set, or for null remove, these members.
    fn try_edit(&self, child: &Value, changes: &[(&str, Value)]) -> Result<String, String> {
        let operation = |(pointer, value): &(&str, Value)| json!({"op": if value.is_null() { "remove" } else { "add" }, "path": expand(pointer), "value": value});
        let patch = Value::from_iter(changes.iter().map(operation));
        let name = format!("{}/{}", child["kind"].as_str().unwrap(), child["metadata"]["name"].as_str().unwrap());
        self.try_kubectl(&format!("patch {name} --type=json -p {patch}"), "")
    }

    #[track_caller]
    fn edit(&self, child: &Value, changes: &[(&str, Value)]) {
        self.try_edit(child, changes).unwrap();
    }

    /// Restarts the controller, and checks that it sends nothing.
    #[track_caller]
    fn assert_rests(&mut self) {
        self.restart();
        assert_eq!(self.run().unwrap(), "", "{:?}", self.proxy.requests().last());
    }
}

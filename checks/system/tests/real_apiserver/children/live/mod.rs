//! Children beside kube-controller-manager and kubectl.

mod admission;
mod destruction;
mod histories;
mod hostility;
mod lifetimes;
mod releases;
mod repair;
mod versions;

use super::*;
use crate::harness::eventually;
use informer_testkit::{Denial, PodState, Webhook};

/// A scene whose Pods become ready. Those of Jobs succeed, unless their image is `fails` or `runs`.
fn live(namespace: &str) -> Scene {
    let assets = std::path::PathBuf::from(std::env::var_os("KUBEBUILDER_ASSETS").unwrap_or_default());
    assert!(assets.join("kube-controller-manager").is_file(), "KUBEBUILDER_ASSETS has no kube-controller-manager");
    let state =
        |pod: &Value| match pod["spec"]["containers"][0]["image"].as_str().and_then(|image| image.split('@').next()) {
            _ if pod["spec"]["restartPolicy"] != "Never" => PodState::Ready,
            Some("fails") => PodState::Failed,
            Some("runs") => PodState::Ready,
            _ => PodState::Succeeded,
        };
    scene::cluster().run_pods(state).unwrap();
    let scene = Scene::new(namespace, "Map");
    eventually("the default account", || scene.try_kubectl("get serviceaccount default", "").is_ok());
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

/// A Job that keeps running.
fn running_job() -> Value {
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "a", "image": "runs"}]});
    object("Job", "job", json!({"spec": {"template": {"spec": pod}}}))
}

fn volume() -> Value {
    object("Volume", "data", json!({"spec": {"class": "fast", "size": 100, "zone": "a"}}))
}

fn labelled(child: &Value) -> Value {
    with(child.clone(), &[("/metadata/labels", json!({"a": "b"}))])
}

/// Adds a digest to each image of a Pod template that has none.
fn pin_images(workload: &mut Value, digest: u64) {
    for container in workload["spec"]["template"]["spec"]["containers"].as_array_mut().unwrap() {
        let image = container["image"].as_str().unwrap();
        if !image.contains('@') {
            container["image"] = format!("{image}@sha256:{digest:064x}").into();
        }
    }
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

    fn stored_uid(&self, child: &Value) -> Value {
        self.stored(child)["metadata"]["uid"].take()
    }

    /// Runs `mutate` as a webhook in this namespace. Its second argument is true for an update.
    fn mutate(&self, resource: &str, mutate: impl Fn(&mut Value, bool) + Send + Sync + 'static) -> Webhook {
        let namespace = self.namespace().to_string();
        let webhook = scene::cluster().mutating_webhook(resource, move |request, object| {
            if request.namespace == namespace {
                mutate(object, request.old.is_some());
            }
        });
        webhook.unwrap()
    }

    /// Runs `validate` as a webhook for the updates in this namespace. It receives the new and the old object.
    fn validate(
        &self,
        resource: &str,
        validate: impl Fn(&Value, &Value) -> Option<Denial> + Send + Sync + 'static,
    ) -> Webhook {
        let namespace = self.namespace().to_string();
        let webhook = scene::cluster().validating_webhook(resource, move |request, new| {
            let old = request.old.as_ref().filter(|_| request.namespace == namespace);
            old.and_then(|old| validate(new, old)).map_or(Ok(()), Err)
        });
        webhook.unwrap()
    }

    /// Restarts the controller, and checks that it sends nothing.
    #[track_caller]
    fn assert_rests(&mut self) {
        self.restart();
        assert_eq!(self.run().unwrap(), "", "{:?}", self.proxy.requests().last());
    }
}

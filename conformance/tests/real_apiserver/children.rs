//! Children and status on a real server. The controller applies whatever its parent's spec lists.

#[path = "children/oracle.rs"]
mod oracle;
#[path = "children/rules.rs"]
mod rules;

use crate::failover::until;
use crate::harness::{Cluster, PATIENCE};
use crate::http::Endpoint;
use crate::late_watches::LateWatches;
use informer_blocking::prelude::*;
use informer_blocking::{LabelSelector, RunningController};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};

const KINDS: [Resource; 7] = [
    Resource::namespaced("apps", "v1", "deployments", "Deployment"),
    Resource::namespaced("", "v1", "services", "Service"),
    Resource::namespaced("", "v1", "secrets", "Secret"),
    Resource::namespaced("", "v1", "configmaps", "ConfigMap"),
    Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet"),
    // Custom resources without a schema for the spec, named after the list type of their conditions.
    Resource::namespaced("children.test", "v1", "atomics", "Atomic"),
    Resource::namespaced("children.test", "v1", "maps", "Map"),
];

fn resource(kind: &str) -> Resource {
    KINDS.into_iter().find(|resource| resource.kind == kind).unwrap()
}

fn object(kind: &str, name: &str, mut fields: Value) -> Value {
    (fields["apiVersion"], fields["kind"], fields["metadata"]["name"]) =
        (resource(kind).api_version().into(), kind.into(), name.into());
    fields
}

fn workload(label: &str, pod: Value) -> Value {
    json!({"spec": {"selector": {"matchLabels": {"app": label}}, "template": {"metadata": {"labels": {"app": label}}, "spec": pod}}})
}

fn install(admin: &Endpoint, kind: &str) {
    let (plural, any) =
        (resource(kind).plural, json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true}));
    let (mut condition, mut status) = (any.clone(), any.clone());
    (condition["required"], condition["properties"]) = (json!(["type"]), json!({"type": {"type": "string"}}));
    status["properties"]["conditions"] = json!({
        "type": "array", "items": condition,
        "x-kubernetes-list-type": kind.to_lowercase(), "x-kubernetes-list-map-keys": (kind == "Map").then_some(["type"]),
    });
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": any, "status": status}}});
    let definition = json!({"metadata": {"name": format!("{plural}.children.test")}, "spec": {
        "group": "children.test", "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
        "versions": [{"name": "v1", "served": true, "storage": true, "subresources": {"status": {}}, "schema": schema}],
    }});
    let response =
        admin.ask("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &definition.to_string());
    assert!(matches!(response.status, 201 | 409), "{response:?}");
    until("the CRD is served", || admin.ask("GET", &resource(kind).path(None), "").status == 200);
}

fn reconcile(key: &Key, cx: &Context<DynamicObject>) -> Result<(), Error> {
    let Some(parent) = cx.get(key) else { return Ok(()) };
    let spec = parent.parse::<Value>().unwrap()["spec"].take();
    if spec["cleanup"] == true {
        return cx.delete_children(&parent);
    }
    for mut body in spec["children"].as_array().cloned().unwrap_or_default() {
        let option = body["option"].take();
        let child = Child::new(body);
        cx.apply_child(
            &parent,
            match option.as_str() {
                Some("create_only") => child.create_only(),
                Some("keep") => child.keep(),
                Some("adopt") => child.adopt(),
                Some("recreate") => child.recreate(),
                Some("keep recreate") => child.keep().recreate(),
                Some("create_only adopt") => child.create_only().adopt(),
                _ => child,
            },
        )?;
    }
    cx.prune_children(&parent)?;
    let Some(ready) = spec["ready"].as_bool() else { return Ok(()) };
    cx.set_status(&parent, &spec["status"], [Condition::new("Ready", ready, "Test", "")]).map(drop)
}

/// One parent in its own namespace. It is reconciled only on request, so that each test controls the order of events.
struct Scene {
    admin: Endpoint,
    proxy: LateWatches,
    kind: &'static str,
    /// For the informers of the children, from the next restart.
    selector: LabelSelector,
    controller: Option<(Factory, RunningController)>,
    turn: Arc<Mutex<Turn>>,
}

enum Turn {
    Requested,
    Ended(Result<(), String>),
}

impl Scene {
    fn new(cluster: &Cluster, namespace: &str, kind: &'static str) -> Self {
        ["Atomic", "Map"].iter().for_each(|kind| install(&cluster.admin(), kind));
        let proxy = LateWatches::to(cluster.config("admin"), &cluster.namespace(namespace));
        let mut scene = Scene {
            admin: cluster.admin(),
            proxy,
            kind,
            selector: LabelSelector::default(),
            controller: None,
            turn: Arc::new(Mutex::new(Turn::Ended(Ok(())))),
        };
        scene.create(&object(kind, "parent", json!({})));
        scene.restart();
        scene
    }

    fn restart(&mut self) {
        let (factory, turn) =
            (Factory::new(Client::connect(self.proxy.config.clone()).unwrap()), Arc::clone(&self.turn));
        let spec = |kind| InformerSpec::<DynamicObject>::of(kind).namespace(&self.proxy.config.namespace);
        let informer = |kind| factory.informer_with(spec(kind).labels(&self.selector));
        let controller = Controller::new(factory.informer_with(spec(resource(self.kind))))
            .field_manager("test")
            .read_own_writes(Duration::from_millis(500));
        let running =
            KINDS.into_iter().fold(controller, |all, kind| all.manages(&informer(kind))).start(move |key, cx| {
                let mut turn = turn.lock().unwrap();
                if key.name() == "parent" && matches!(*turn, Turn::Requested) {
                    *turn = Turn::Ended(reconcile(&key, &cx).map_err(|error| format!("{:?}: {error}", error.kind())));
                }
                Ok(Outcome::done())
            });
        factory.start();
        factory.synced(PATIENCE).unwrap();
        self.controller.replace((factory, running)).into_iter().for_each(|(old, _)| old.stop(PATIENCE).unwrap());
    }

    fn catch_up(&self) {
        self.controller.as_ref().unwrap().0.catch_up(PATIENCE).unwrap();
    }

    /// Reconciles once on current caches. Returns the methods of its requests, or its error.
    fn run(&self) -> Result<String, String> {
        self.catch_up();
        self.run_stale()
    }

    fn run_stale(&self) -> Result<String, String> {
        let before = self.proxy.requests().len();
        *self.turn.lock().unwrap() = Turn::Requested;
        self.controller.as_ref().unwrap().1.enqueue(Key::new(&self.proxy.config.namespace, "parent"));
        until("the reconcile", || matches!(*self.turn.lock().unwrap(), Turn::Ended(_)));
        if let Turn::Ended(Err(error)) = &*self.turn.lock().unwrap() {
            return Err(error.clone());
        }
        let requests = self.proxy.requests().split_off(before);
        let calls = requests.iter().filter(|line| !line.contains("watch=") && !line.contains("limit="));
        Ok(calls.map(|line| line.split(' ').next().unwrap()).collect::<Vec<_>>().join(" "))
    }

    fn set_spec(&self, spec: Value) {
        self.send("JSON-PATCH", self.kind, "parent", json!([{"op": "add", "path": "/spec", "value": spec}]));
    }

    fn want(&self, children: &[Value]) -> Result<String, String> {
        self.set_spec(json!({"children": children}));
        self.run()
    }

    fn path(&self, kind: &str, name: &str) -> String {
        format!("{}/{name}", resource(kind).path(Some(&self.proxy.config.namespace)))
    }

    fn send(&self, method: &str, kind: &str, name: &str, body: Value) -> Value {
        self.admin.must(method, self.path(kind, name).trim_end_matches('/'), &body.to_string())
    }

    fn create(&self, object: &Value) -> Value {
        self.send("POST", object["kind"].as_str().unwrap(), "", object.clone())
    }

    /// Null if it does not exist.
    fn get(&self, kind: &str, name: &str) -> Value {
        Some(self.admin.ask("GET", &self.path(kind, name), ""))
            .filter(|response| response.status != 404)
            .map_or(Value::Null, |response| response.json())
    }
}

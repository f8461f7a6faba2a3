//! `Manager::plan` on a real server. The operator applies whatever its release lists for each parent.

mod accounts;
mod benchmark;
mod children;
mod live;
mod restarts;
mod verbs;

use crate::harness::eventually;
use informer_blocking::Plan;
use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use k8s_openapi::api::apps::v1::StatefulSet;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};
use test_support::http::Endpoint;

const SITES: Resource = Resource::namespaced("plan.test", "v1", "sites", "Site");
const DEPLOYMENTS: Resource = Resource::namespaced("apps", "v1", "deployments", "Deployment");
const STATEFUL_SETS: Resource = Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet");
const SERVICES: Resource = Resource::namespaced("", "v1", "services", "Service");
const CONFIG_MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");
const SECRETS: Resource = Resource::namespaced("", "v1", "secrets", "Secret");
const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");
const CHILDREN: [Resource; 5] = [DEPLOYMENTS, STATEFUL_SETS, SERVICES, CONFIG_MAPS, SECRETS];

/// The children of each parent. The member `option` of a child names one of its options, and a null child ends the reconcile.
type Release = BTreeMap<String, Vec<Value>>;

fn new_cluster() -> Cluster {
    let any = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let scale = json!({"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "sites.plan.test"},
        "spec": {
            "group": "plan.test", "scope": "Namespaced", "names": {"kind": "Site", "plural": "sites"},
            "versions": [{
                "name": "v1", "served": true, "storage": true, "subresources": {"status": {}, "scale": scale},
                "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": any, "status": any}}},
            }],
        },
    });
    let cluster = Cluster::real().unwrap();
    cluster.apply(&definition.to_string()).unwrap();
    cluster
}

/// All tests share it.
fn cluster() -> &'static Cluster {
    static CLUSTER: OnceLock<Cluster> = OnceLock::new();
    CLUSTER.get_or_init(new_cluster)
}

fn new_manager(config: Config) -> Manager {
    Manager::new(Client::connect(config).unwrap(), ManagerOptions::new().handle_signals(false)).unwrap()
}

fn object(resource: &Resource, name: &str, mut fields: Value) -> Value {
    fields["apiVersion"] = resource.api_version().into();
    fields["kind"] = resource.kind.to_string().into();
    fields["metadata"]["name"] = name.into();
    fields
}

fn workload(resource: &Resource, name: &str) -> Value {
    let container = json!({
        "name": "app", "image": "app:1",
        "env": [{"name": "MODE", "value": "a"}, {"name": "OLD", "value": "a"}],
        "readinessProbe": {"httpGet": {"path": "/", "port": 8080}},
        "resources": {"requests": {"cpu": "0.5"}},
    });
    let labels = json!({"app": name});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [container]}});
    let spec = json!({"replicas": 2, "selector": {"matchLabels": labels}, "template": template});
    object(resource, name, json!({"metadata": {"annotations": {"team": "a"}}, "spec": spec}))
}

fn service(name: &str) -> Value {
    let spec = json!({"clusterIP": "None", "selector": {"app": name}, "ports": [{"name": "http", "port": 80}]});
    object(&SERVICES, name, json!({"spec": spec}))
}

/// Sets the member at a JSON pointer, or for null removes it. `APP` stands for the first container of a Pod template.
fn set(object: &mut Value, pointer: &str, value: Value) {
    let pointer = pointer.replace("APP", "/spec/template/spec/containers/0");
    let (holder, name) = pointer.rsplit_once('/').unwrap();
    let members = object.pointer_mut(holder).unwrap().as_object_mut().unwrap();
    if value.is_null() {
        members.remove(name);
    } else {
        members.insert(name.into(), value);
    }
}

fn child(mut body: Value) -> Child {
    let option = body.as_object_mut().unwrap().remove("option").unwrap_or_default();
    let child = Child::new(body);
    match option.as_str() {
        None => child,
        Some("adopt") => child.adopt(),
        Some("create_only") => child.create_only(),
        Some("recreate") => child.recreate(),
        Some("recreate_orphaning") => child.recreate_orphaning(),
        Some(other) => panic!("unknown option {other}"),
    }
}

/// The namespace of one test.
struct Scene {
    admin: Endpoint,
    namespace: &'static str,
}

impl Scene {
    fn new(namespace: &'static str) -> Self {
        Scene::on(cluster(), namespace)
    }

    fn on(cluster: &Cluster, namespace: &'static str) -> Self {
        let admin = Endpoint(cluster.config());
        admin.must("POST", "/api/v1/namespaces", &json!({"metadata": {"name": namespace}}).to_string());
        Scene { admin, namespace }
    }

    fn path(&self, resource: &Resource) -> String {
        resource.path(Some(self.namespace))
    }

    #[track_caller]
    fn create(&self, resource: &Resource, name: &str, fields: Value) {
        self.admin.must("POST", &self.path(resource), &object(resource, name, fields).to_string());
    }

    #[track_caller]
    fn send(&self, method: &str, resource: &Resource, name: &str, body: Value) {
        self.admin.must(method, &format!("{}/{name}", self.path(resource)), &body.to_string());
    }

    /// The stored objects, by kind and name, as in `Service web`.
    fn snapshot(&self, resources: &[Resource]) -> BTreeMap<String, Value> {
        let mut objects = BTreeMap::new();
        for resource in resources {
            for item in self.admin.must("GET", &self.path(resource), "")["items"].as_array().unwrap() {
                let name = item["metadata"]["name"].as_str().unwrap();
                // kube-controller-manager creates it in its own time.
                if name != "kube-root-ca.crt" {
                    objects.insert(format!("{} {name}", resource.kind), item.clone());
                }
            }
        }
        objects
    }

    fn informer(&self, manager: &Manager, resource: &Resource) -> Informer<DynamicObject> {
        manager.factory().informer_with(InformerSpec::of(resource.clone()).namespace(self.namespace))
    }

    /// Returns the operator, and the parents whose reconcile has succeeded.
    fn operator(&self, config: Config, release: &Release) -> (Manager, Arc<Mutex<BTreeSet<String>>>) {
        let manager = new_manager(config);
        let mut controller = Controller::new(self.informer(&manager, &SITES)).named("sites").field_manager("test");
        for resource in &CHILDREN {
            controller = controller.manages(&self.informer(&manager, resource));
        }
        let release = release.clone();
        let succeeded = Arc::new(Mutex::new(BTreeSet::new()));
        let log = Arc::clone(&succeeded);
        let reconciler = controller.supports_plan().reconcile(move |site, cx| {
            let name = site.key().name();
            let children = &release[name];
            for body in children.iter().take_while(|body| !body.is_null()) {
                cx.apply_child(&site, child(body.clone()))?;
            }
            log.lock().unwrap().insert(name.to_string());
            Ok(if children.contains(&Value::Null) { End::waiting("Early", "a child is null") } else { End::complete() })
        });
        reconciler.may_prune::<StatefulSet>().without_status().start();
        (manager, succeeded)
    }

    /// Creates the parents, and [runs](Self::run) their first release.
    fn install(&self, release: &Release) {
        for name in release.keys() {
            self.create(&SITES, name, json!({"spec": {}}));
        }
        self.run(release);
    }

    /// Runs the operator until it has reconciled each parent.
    fn run(&self, release: &Release) {
        let (manager, succeeded) = self.operator(self.admin.0.clone(), release);
        let handle = manager.handle();
        let run = std::thread::spawn(move || manager.run());
        eventually("all reconciles", || succeeded.lock().unwrap().len() == release.len());
        handle.stop();
        run.join().unwrap().unwrap();
    }

    fn plan(&self, release: &Release) -> Plan {
        self.plan_as(self.admin.0.clone(), release)
    }

    fn plan_as(&self, config: Config, release: &Release) -> Plan {
        self.operator(config, release).0.plan().unwrap()
    }
}

/// The release of a single parent, `web`.
fn release(children: impl IntoIterator<Item = Value>) -> Release {
    Release::from([("web".into(), children.into_iter().collect())])
}

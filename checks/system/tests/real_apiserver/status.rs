//! Status writes, and errors about Secrets, on a real server. The cases share one server, and each has its own namespace.

mod loops;
mod versions;

use crate::harness::{PATIENCE, eventually};
use informer_blocking::prelude::*;
use informer_blocking::{ErrorKind, RunningController};
use informer_core::object::MetadataOnly;
use informer_testkit::Cluster;
use k8s_openapi::api::core::v1::{Pod, Secret};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex, mpsc};
use test_support::LateWatches;
use test_support::http::Endpoint;

const SITES: Resource = Resource::namespaced("status.test", "v1", "sites", "Site");

#[test]
#[ignore = "needs a real API server"]
fn status_is_written_exactly_and_errors_hide_secrets() {
    let cluster = Cluster::real().unwrap();
    cluster.apply(&definition().to_string()).unwrap();
    unset_field_goes_whoever_has_written_it(&cluster);
    removed_key_goes_without_managed_fields(&cluster);
    condition_is_removed_in_the_same_write(&cluster);
    later_change_needs_a_read_only_after_a_write_of_another_client(&cluster);
    hidden_conditions_of_a_pod_stay(&cluster);
    errors_have_no_value_of_a_secret(&cluster);
}

fn unset_field_goes_whoever_has_written_it(cluster: &Cluster) {
    let stored =
        json!({"phase": "Ready", "error": "x", "map": {"a": 1, "b": 1}, "atomic": {"a": 1}, "keyed": [{"name": "a"}]});
    for (method, manager) in [("PATCH", "legacy"), ("APPLY", "legacy"), ("PATCH", "test"), ("APPLY", "test")] {
        let mut scene = Scene::site(cluster, &format!("status-{}-{manager}", method.to_lowercase()));
        scene.write_status(method, manager, &stored);
        scene.write_status("APPLY", "other", &json!({"theirs": 1, "map": {"theirs": 1}}));
        scene.assert_rests(&stored);

        let fewer = json!({"error": null, "map": {"b": null}, "atomic": null, "keyed": null});
        assert_eq!(scene.report_fields(&fewer), "GET PATCH");
        assert_eq!(scene.fields(), json!({"phase": "Ready", "theirs": 1, "map": {"a": 1, "theirs": 1}}));
        scene.assert_rests(&fewer);
    }
}

fn removed_key_goes_without_managed_fields(cluster: &Cluster) {
    let lean = || InformerSpec::<DynamicObject>::of(SITES).without_managed_fields();
    let stripped = Scene::site(cluster, "status-stripped");
    stripped.strip_managed_fields();
    for mut scene in [stripped, Scene::new(cluster, "status-lean-cache", SITES, json!({}), lean)] {
        scene.write_status("PATCH", "other", &json!({"theirs": 1, "map": {"theirs": 1}}));
        let both = json!({"map": {"a": 1, "b": 1}});
        scene.report_fields(&both);
        scene.assert_rests(&both);
        let fewer = json!({"map": {"b": null}});
        scene.report_fields(&fewer);
        assert_eq!(scene.fields(), json!({"theirs": 1, "map": {"a": 1, "theirs": 1}}));
        scene.assert_rests(&fewer);
    }
}

fn condition_is_removed_in_the_same_write(cluster: &Cluster) {
    let mut scene = Scene::site(cluster, "status-conditions");
    scene.write_status("APPLY", "other", &json!({"conditions": [{"type": "Other"}, {"type": "Degraded"}]}));
    let conditions = [Condition::absent("Degraded"), Condition::new("Ours", true, "Test", "")];
    assert_eq!(scene.report(json!({"phase": "Ready"}), &conditions), "GET PATCH");
    assert_eq!(scene.condition_types(), ["Other", "Ours"]);
    scene.restart();
    assert_eq!(scene.report(json!({"phase": "Ready"}), &conditions), "");

    let conditions = [Condition::absent("Other"), Condition::absent("Ours")];
    assert_eq!(scene.report(Value::Null, &conditions), "GET PATCH");
    assert_eq!(scene.get()["status"], json!({"phase": "Ready"}));
    scene.restart();
    assert_eq!(scene.report(Value::Null, &conditions), "");
}

fn later_change_needs_a_read_only_after_a_write_of_another_client(cluster: &Cluster) {
    let mut scene = Scene::site(cluster, "status-later-change");
    let ready = |is_ready: bool| [Condition::new("Ours", is_ready, "Test", "")];
    let other = json!({"type": "Other", "severity": "Info"});
    scene.write_status("APPLY", "other", &json!({"conditions": [other], "map": {"theirs": 1}}));
    assert_eq!(scene.report(json!({"error": "x", "map": {"a": 1}}), &ready(false)), "GET PATCH");
    let requests = scene.run_without_catching_up(move |cx, site| {
        let patch = json!({"phase": "Ready", "error": null, "map": {"a": null}});
        assert!(save(cx, site, &patch, &ready(true)));
    });
    assert_eq!(requests, "PATCH");
    let mut fields = scene.fields();
    assert_eq!(fields["conditions"].take()[0], other);
    assert_eq!(fields, json!({"conditions": null, "phase": "Ready", "map": {"theirs": 1}}));

    scene.write_status("APPLY", "third", &json!({"conditions": [{"type": "Third"}]}));
    assert_eq!(scene.report(json!({"phase": "Ready"}), &ready(false)), "GET PATCH");
    assert_eq!(scene.condition_types(), ["Other", "Ours", "Third"]);
    scene.restart();
    assert_eq!(scene.report(json!({"phase": "Ready"}), &ready(false)), "");
}

fn hidden_conditions_of_a_pod_stay(cluster: &Cluster) {
    let pod = json!({"containers": [{"name": "app", "image": "i"}], "schedulingGates": [{"name": "example.com/wait"}]});
    let mut scene = Scene::new(cluster, "status-pod", Pod::resource(), pod, InformerSpec::<MetadataOnly<Pod>>::new);
    assert_eq!(scene.condition_types(), ["PodScheduled"]);
    scene.report(Value::Null, &[Condition::new("example.com/Ready", true, "Test", "")]);
    assert_eq!(scene.condition_types(), ["PodScheduled", "example.com/Ready"]);
    scene.restart();
    scene.report(Value::Null, &[Condition::absent("example.com/Ready")]);
    assert_eq!(scene.condition_types(), ["PodScheduled"]);
}

fn errors_have_no_value_of_a_secret(cluster: &Cluster) {
    const MARKER: &str = "hunter2-marker";
    const ENCODED: &str = "aHVudGVyMi1tYXJrZXI=";
    const PIN: u32 = 73_737_373;
    #[derive(Debug, Deserialize)]
    struct Numbers {
        #[serde(rename = "data")]
        _data: std::collections::BTreeMap<String, u16>,
    }

    let scene = Scene::site(cluster, "status-secrets");
    // The first result is the server's response, and the second the cached object.
    for _ in 0..2 {
        scene.run(|cx, site| {
            let secret =
                json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "stringData": {"key": MARKER}});
            let error = cx.apply_child(site, secret).unwrap().parse::<Numbers>().unwrap_err().to_string();
            assert!(error.ends_with("data.key: invalid type: string, expected u16"), "{error}");
        });
    }

    let secrets = Client::connect(cluster.config()).unwrap().with_field_manager("user").api::<Secret>();
    let key = Key::new("status-secrets", "s");
    let docker = json!({"type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": MARKER}});
    let errors = [
        (secrets.merge_patch(&key, &json!({"data": {"other": "not base64"}})), ErrorKind::Invalid, "illegal base64"),
        (secrets.merge_patch(&key, &json!({"stringData": {"pin": PIN}})), ErrorKind::Invalid, "stringData"),
        (
            secrets.apply(&key, &json!({"stringData": {"pin": PIN}})),
            ErrorKind::Rejected,
            ".stringData.pin: expected string",
        ),
        (secrets.apply(&key, &json!({"stringData": [MARKER]})), ErrorKind::Rejected, ".stringData: expected map"),
        (secrets.apply(&key, &json!({"data": {"other": MARKER}})), ErrorKind::Rejected, "illegal base64"),
        (secrets.apply(&Key::new("status-secrets", "docker"), &docker), ErrorKind::Invalid, "data[.dockerconfigjson]"),
    ];
    for (result, kind, cause) in errors {
        let error = result.unwrap_err();
        let text = format!("{error} {error:?}");
        assert!(error.kind() == kind && text.contains(cause), "{:?}: {text}", error.kind());
        assert!([MARKER, ENCODED, &PIN.to_string(), "'h'"].iter().all(|value| !text.contains(value)), "{text}");
    }
}

fn definition() -> Value {
    let any = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let list_by = |key: &str| {
        let item = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true, "required": [key], "properties": {key: {"type": "string"}}});
        json!({"type": "array", "items": item, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": [key]})
    };
    let mut status = any.clone();
    status["properties"] = json!({
        "conditions": list_by("type"),
        "keyed": list_by("name"),
        "map": {"type": "object", "additionalProperties": {"type": "integer"}},
        "atomic": {"type": "object", "additionalProperties": {"type": "integer"}, "x-kubernetes-map-type": "atomic"},
    });
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": any, "status": status}}});
    json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "sites.status.test"}, "spec": {
        "group": "status.test", "scope": "Namespaced", "names": {"kind": "Site", "plural": "sites"},
        "versions": [{"name": "v1", "served": true, "storage": true, "subresources": {"status": {}}, "schema": schema}],
    }})
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Fields {
    phase: Value,
    error: Value,
    map: Value,
    atomic: Value,
    keyed: Value,
    entries: Value,
}

/// Edits the [`Fields`] as the merge patch `patch` would, unless that is null, and saves the status.
fn save<T: Object + Serialize>(cx: &Context<T>, parent: &Obj<T>, patch: &Value, conditions: &[Condition]) -> bool {
    if !patch.is_null() {
        let edit = |fields: &mut Fields| {
            let mut json = json!(fields);
            merge(&mut json, patch);
            *fields = serde_json::from_value(json).unwrap();
        };
        cx.report(parent, edit).unwrap();
    }
    for condition in conditions {
        cx.report_condition(condition.clone()).unwrap();
    }
    cx.save_status(parent).unwrap()
}

fn merge(target: &mut Value, patch: &Value) {
    let Some(members) = patch.as_object() else { return target.clone_from(patch) };
    for (name, value) in members {
        merge(&mut target[name], value);
        target.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    }
}

type Job<T> = Box<dyn FnOnce(&Context<T>, &Obj<T>) + Send>;

/// One parent, and a controller with the field manager `test` that runs one job at a time.
struct Scene<T> {
    admin: Endpoint,
    proxy: LateWatches,
    resource: Resource,
    spec: fn() -> InformerSpec<T>,
    controller: Option<(Factory, RunningController)>,
    job: Arc<Mutex<Option<Job<T>>>>,
}

impl Scene<DynamicObject> {
    fn site(cluster: &Cluster, namespace: &str) -> Self {
        Scene::new(cluster, namespace, SITES, json!({"size": 1}), || InformerSpec::of(SITES))
    }
}

impl<T: Object + Serialize> Scene<T> {
    fn new(
        cluster: &Cluster,
        namespace: &str,
        resource: Resource,
        spec: Value,
        informer: fn() -> InformerSpec<T>,
    ) -> Self {
        let admin = Endpoint(cluster.config());
        admin.must("POST", "/api/v1/namespaces", &json!({"metadata": {"name": namespace}}).to_string());
        let parent = json!({"apiVersion": resource.api_version(), "kind": resource.kind, "metadata": {"name": "parent"}, "spec": spec});
        admin.must("POST", &resource.path(Some(namespace)), &parent.to_string());
        let proxy = LateWatches::to(cluster.config(), namespace);
        let mut scene = Scene { admin, proxy, resource, spec: informer, controller: None, job: Arc::default() };
        scene.restart();
        scene
    }

    fn restart(&mut self) {
        if let Some((old, _)) = self.controller.take() {
            old.stop(PATIENCE).unwrap();
        }
        let namespace = &self.proxy.config.namespace;
        let factory = Factory::new(Client::connect(self.proxy.config.clone()).unwrap());
        let secrets = factory.informer_with(InformerSpec::<DynamicObject>::of(Secret::resource()).namespace(namespace));
        let parents = factory.informer_with((self.spec)().namespace(namespace));
        let job = Arc::clone(&self.job);
        let reconciler =
            Controller::new(parents).field_manager("test").manages(&secrets).reconcile(move |parent, cx| {
                let job = job.lock().unwrap().take();
                if let Some(job) = job {
                    job(&cx, &parent);
                }
                // Nothing is pruned, and only a job writes the status.
                Ok(End::paused())
            });
        let running = reconciler.without_status().start();
        factory.start();
        factory.synced(PATIENCE).unwrap();
        self.controller = Some((factory, running));
    }

    /// Runs `job` in a reconcile on current caches. Returns the methods of its requests.
    fn run(&self, job: impl FnOnce(&Context<T>, &Obj<T>) + Send + 'static) -> String {
        self.controller.as_ref().unwrap().0.catch_up(PATIENCE).unwrap();
        self.run_without_catching_up(job)
    }

    /// Like `run`, whose catching up lists again. The caches are only known to have the controller's own writes.
    fn run_without_catching_up(&self, job: impl FnOnce(&Context<T>, &Obj<T>) + Send + 'static) -> String {
        let (_, running) = self.controller.as_ref().unwrap();
        eventually("an idle controller", || running.is_idle());
        let before = self.proxy.requests().len();
        let (done, ended) = mpsc::channel();
        *self.job.lock().unwrap() = Some(Box::new(move |cx, parent| {
            job(cx, parent);
            done.send(()).unwrap();
        }));
        running.enqueue(Key::new(&self.proxy.config.namespace, "parent"));
        ended.recv_timeout(PATIENCE).expect("the job failed");
        let requests = self.proxy.requests().split_off(before);
        let calls = requests.iter().filter(|line| line.contains("/parent"));
        calls.map(|line| line.split(' ').next().unwrap()).collect::<Vec<_>>().join(" ")
    }

    fn report(&self, patch: Value, conditions: &[Condition]) -> String {
        let conditions = conditions.to_vec();
        self.run(move |cx, parent| _ = save(cx, parent, &patch, &conditions))
    }

    fn report_fields(&self, patch: &Value) -> String {
        self.report(patch.clone(), &[])
    }

    /// Asserts that reporting `fields` sends nothing, also after a restart.
    #[track_caller]
    fn assert_rests(&mut self, fields: &Value) {
        assert_eq!(self.report_fields(fields), "", "at rest in {}", self.proxy.config.namespace);
        self.restart();
        assert_eq!(self.report_fields(fields), "", "after a restart in {}", self.proxy.config.namespace);
    }

    fn send(&self, method: &str, suffix: &str, body: &Value) -> Value {
        let path = format!("{}/parent{suffix}", self.resource.path(Some(&self.proxy.config.namespace)));
        self.admin.must(method, &path, &if body.is_null() { String::new() } else { body.to_string() })
    }

    fn get(&self) -> Value {
        self.send("GET", "", &Value::Null)
    }

    fn write_status(&self, method: &str, manager: &str, status: &Value) {
        let body =
            json!({"apiVersion": "status.test/v1", "kind": "Site", "metadata": {"name": "parent"}, "status": status});
        self.send(method, &format!("/status?fieldManager={manager}"), &body);
    }

    fn strip_managed_fields(&self) {
        let stripped = self.send("PATCH", "", &json!({"metadata": {"managedFields": [{}]}}));
        assert_eq!(stripped["metadata"]["managedFields"], Value::Null);
    }

    fn fields(&self) -> Value {
        self.get()["status"].take()
    }

    fn condition_types(&self) -> Vec<Value> {
        self.get()["status"]["conditions"].as_array().unwrap().iter().map(|entry| entry["type"].clone()).collect()
    }
}

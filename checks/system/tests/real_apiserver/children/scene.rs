//! [`Scene`]: one parent in its own namespace, and a controller that applies the children in its spec.

use super::{KINDS, definition, object, resource};
use crate::harness::{PATIENCE, eventually};
use informer_blocking::monitoring::Observed;
use informer_blocking::prelude::*;
use informer_blocking::queues::RateLimiter;
use informer_blocking::{MetadataOnly, RunningController};
use informer_core::controller::Verdict;
use informer_runtime::informers::factory::any_factory::AnyFactory;
use informer_testkit::Cluster;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Secret};
use serde_json::{Value, json};
use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, OnceLock};
use test_support::LateWatches;
use test_support::http::Endpoint;

/// The verbs that `docs/security.md` lists. In particular, `update` is only for `finalizers`.
const RBAC: &str = "
{apiVersion: v1, kind: ServiceAccount, metadata: {name: children}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: children}
rules:
- {apiGroups: ['*'], resources: ['*'], verbs: [get, list, watch, create, patch, delete]}
- {apiGroups: ['*'], resources: ['*/finalizers'], verbs: [update]}
- {apiGroups: [rbac.authorization.k8s.io], resources: [roles, clusterroles], verbs: [bind, escalate]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: children}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: children}
subjects: [{kind: ServiceAccount, name: children, namespace: default}]
";

/// How an error starts if the reconciler has succeeded, and a later step of the library has failed.
pub(super) const AFTER_RECONCILER: &str = "after the reconciler";

/// Starts a cluster with the custom resources and the controller's account.
pub(super) fn new_cluster() -> Cluster {
    let cluster = Cluster::real().unwrap();
    cluster.apply(&["Atomic", "Map", "Global", "Volume"].map(|kind| definition(kind).to_string()).concat()).unwrap();
    cluster.apply(RBAC).unwrap();
    cluster
}

/// All scenes share it.
pub(super) fn cluster() -> &'static Cluster {
    static CLUSTER: OnceLock<Cluster> = OnceLock::new();
    CLUSTER.get_or_init(new_cluster)
}

/// What the informers of the children keep.
#[derive(Clone, Copy, Debug)]
pub(super) enum Cache {
    Whole,
    WithoutManagedFields,
    MetadataOnly,
    /// A transform removes this member of the metadata.
    Without(&'static str),
}

pub(super) struct Scene {
    pub(super) admin: Endpoint,
    pub(super) proxy: LateWatches,
    cluster: Cluster,
    kind: &'static str,
    /// These three apply to the informers of the children, from the next restart.
    pub(super) selector: LabelSelector,
    pub(super) cache: Cache,
    pub(super) kinds: Vec<Resource>,
    has_cleanup: bool,
    controller: Option<(Factory, RunningController)>,
    state: Arc<Mutex<State>>,
    /// The lines that the observer has received about children.
    log: Arc<Mutex<Vec<String>>>,
    /// The changes of children that the observer has received.
    changes: Arc<Mutex<Vec<String>>>,
    home: tempfile::TempDir,
}

#[derive(Default)]
struct State {
    /// Unless this is set, the parent is reconciled only on request, so that a test controls the order of events.
    is_automatic: bool,
    is_requested: bool,
    /// What the reconciler has returned, until the library has ended that reconcile.
    returned: Option<Result<(), String>>,
    result: Option<Result<(), String>>,
    /// Children that are too large for the parent's spec.
    large: Vec<Value>,
    /// What `apply_child` has returned in the last reconcile.
    applied: Vec<Value>,
}

impl State {
    /// Runs `function` if a reconcile is due, and otherwise pauses, which sends nothing.
    fn call(
        &mut self,
        function: Function,
        parent: &Parent,
        cx: &Context<DynamicObject>,
    ) -> Result<End, ReconcileError> {
        // A reconcile that began before the request may have an older spec.
        let generation = parent.metadata().generation;
        let is_outdated =
            cx.get(&parent.key().to_key()).is_some_and(|cached| cached.metadata().generation > generation);
        if is_outdated || !(std::mem::take(&mut self.is_requested) || self.is_automatic) {
            return Ok(End::paused());
        }
        let result = function(parent, cx, self);
        self.returned = Some(result.as_ref().map(drop).map_err(|error| format!("{:?}: {error}", error.kind())));
        Ok(result?)
    }

    fn end(&mut self, verdict: &Verdict) {
        let Some(returned) = self.returned.take() else { return };
        let is_complete = matches!(verdict, Verdict::Done | Verdict::RequeueAfter(_));
        self.result =
            Some(returned.and(if is_complete { Ok(()) } else { Err(format!("{AFTER_RECONCILER}: {verdict:?}")) }));
    }
}

type Parent = Obj<DynamicObject>;
type Function = fn(&Parent, &Context<DynamicObject>, &mut State) -> Result<End, Error>;

#[derive(Default, serde::Deserialize, serde::Serialize)]
#[serde(default)]
struct Fields {
    a: Value,
    b: Value,
}

/// The member `option` has the names of the options, the pointers of released fields, and `immutable=POINTER`.
fn child(mut body: Value) -> Child {
    let options = body.as_object_mut().unwrap().remove("option").unwrap_or_default();
    options.as_str().unwrap_or_default().split_whitespace().fold(Child::new(body), |child, option| match option {
        "create_only" => child.create_only(),
        "keep" => child.keep(),
        "adopt" => child.adopt(),
        "recreate" => child.recreate(),
        "recreate_orphaning" => child.recreate_orphaning(),
        "outlive_parent" => child.outlive_parent(),
        "run_once" => child.run_once(),
        "keep_nulls" => child.keep_nulls(),
        pointer => match pointer.strip_prefix("immutable=") {
            Some(pointer) => child.immutable(pointer),
            None => child.release(pointer),
        },
    })
}

fn reconcile(parent: &Parent, cx: &Context<DynamicObject>, state: &mut State) -> Result<End, Error> {
    let spec = parent.parse::<Value>().unwrap()["spec"].take();
    state.applied.clear();
    let mut result = Ok(());
    for body in spec["children"].as_array().into_iter().flatten().chain(&state.large) {
        if body["option"] == "skip" {
            let name = Key::new(parent.key().namespace(), body["metadata"]["name"].as_str().unwrap());
            cx.skip_child(&resource(body["kind"].as_str().unwrap()), &name)?;
        } else {
            // A child that fails does not keep the later ones from being tried.
            let applied = cx.apply_child(parent, child(body.clone()));
            result = result.and(applied.map(|applied| state.applied.push(applied.parse().unwrap_or_default())));
        }
    }
    result?;
    if let Some(is_done) = spec["done"].as_bool() {
        cx.report(parent, |fields: &mut Fields| *fields = serde_json::from_value(spec["status"].clone()).unwrap())?;
        cx.report_condition(Condition::new("Done", is_done, "Test", ""))?;
    }
    Ok(End::complete())
}

/// It never completes, so the parent stays.
fn clean_up(parent: &Parent, cx: &Context<DynamicObject>, state: &mut State) -> Result<End, Error> {
    if parent.parse::<Value>().unwrap()["spec"]["cleanup"] == true {
        cx.delete_children(parent)?;
    } else {
        _ = reconcile(parent, cx, state)?;
    }
    Ok(End::paused())
}

impl Scene {
    pub(super) fn new(namespace: &str, kind: &'static str) -> Self {
        Scene::on(cluster(), namespace, kind)
    }

    pub(super) fn on(cluster: &Cluster, namespace: &str, kind: &'static str) -> Self {
        let own = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}});
        cluster.apply(&own.to_string()).unwrap();
        let account = cluster.as_service_account("children").unwrap();
        let mut scene = Scene {
            admin: Endpoint(cluster.config()),
            proxy: LateWatches::to(account.config(), namespace),
            cluster: cluster.clone(),
            kind,
            selector: LabelSelector::default(),
            cache: Cache::Whole,
            kinds: KINDS.into_iter().filter(|child| child.namespaced == resource(kind).namespaced).collect(),
            has_cleanup: false,
            controller: None,
            state: Arc::default(),
            log: Arc::default(),
            changes: Arc::default(),
            home: tempfile::tempdir().unwrap(),
        };
        scene.create(&object(kind, "parent", json!({})));
        scene.restart();
        scene
    }

    pub(super) fn namespace(&self) -> &str {
        &self.proxy.config.namespace
    }

    /// Adds a kind of children, and restarts.
    pub(super) fn also_manage(&mut self, kind: &str) {
        self.kinds.push(resource(kind));
        self.restart();
    }

    /// Gives the parent a finalizer, and restarts. The cleanup deletes the children if `spec.cleanup` is true.
    pub(super) fn add_cleanup(&mut self) {
        self.has_cleanup = true;
        self.restart();
        self.converge();
    }

    pub(super) fn stop(&mut self) {
        if let Some((factory, _)) = self.controller.take() {
            factory.stop(PATIENCE).unwrap();
        }
    }

    pub(super) fn restart(&mut self) {
        self.stop();
        let log = Arc::clone(&self.log);
        let state = Arc::clone(&self.state);
        let changes = Arc::clone(&self.changes);
        let options = FactoryOptions::observed(Arc::new(move |observed| {
            if let Observed::Reconcile(run) = observed
                && run.key.name() == "parent"
            {
                state.lock().unwrap().end(&run.verdict);
            }
            if let Observed::ChildChanged { change, .. } = observed {
                changes.lock().unwrap().push(change.to_string());
            }
            let line = observed.to_string();
            if line.starts_with("controller of") || line.contains("ownerReferences") {
                log.lock().unwrap().push(line);
            }
        }));
        let factory = Factory::with_options(Client::connect(self.proxy.config.clone()).unwrap(), options);
        let mut controller = Controller::new(factory.informer_with(self.spec::<DynamicObject>(resource(self.kind))))
            .field_manager("test")
            .only(|parent| parent.key().name() == "parent")
            // A failed key is not retried, so a test sees whether anything else wakes it.
            .rate_limiter(RateLimiter::from_fn(|_, _| Duration::from_secs(3_600)))
            .read_own_writes(Duration::from_millis(500));
        for kind in &self.kinds {
            controller = self.manage(controller, &factory, kind);
        }
        let call = |function: Function| {
            let state = Arc::clone(&self.state);
            move |parent, cx| state.lock().unwrap().call(function, &parent, &cx)
        };
        let mut reconciler = controller
            .reconcile(call(reconcile))
            .without_status()
            .may_prune::<ConfigMap>()
            .may_prune::<PersistentVolumeClaim>()
            .may_prune::<Secret>()
            .may_prune::<StatefulSet>();
        for kind in self.kinds.iter().filter(|kind| kind.group.contains('.') && kind.kind != "CustomResourceDefinition")
        {
            reconciler = reconciler.may_prune_resource(kind.clone());
        }
        if self.has_cleanup {
            reconciler = reconciler.finalizer("children.test/cleanup", call(clean_up));
        }
        let running = reconciler.start();
        factory.start();
        factory.synced(PATIENCE).unwrap();
        self.controller = Some((factory, running));
    }

    fn spec<K: Object>(&self, kind: Resource) -> InformerSpec<K> {
        let spec = InformerSpec::of(kind);
        if resource(self.kind).namespaced { spec.namespace(self.namespace()) } else { spec }
    }

    fn manage(
        &self,
        controller: Controller<DynamicObject>,
        factory: &Factory,
        kind: &Resource,
    ) -> Controller<DynamicObject> {
        let whole = self.spec::<DynamicObject>(kind.clone()).labels(&self.selector);
        let spec = match self.cache {
            // The parent's informer is shared.
            _ if kind.kind == self.kind => whole,
            Cache::Whole => whole,
            Cache::WithoutManagedFields => whole.without_managed_fields(),
            Cache::Without(member) => {
                let kind = kind.clone();
                whole.transform(move |object: DynamicObject| {
                    let mut json: Value = serde_json::from_str(object.json()).unwrap();
                    json["metadata"].as_object_mut().unwrap().remove(member);
                    DynamicObject::decode(json.to_string().as_bytes(), &kind)
                })
            }
            Cache::MetadataOnly => {
                let spec = self.spec::<MetadataOnly<DynamicObject>>(kind.clone()).labels(&self.selector);
                return controller.manages(&factory.informer_with(spec));
            }
        };
        controller.manages(&factory.informer_with(spec))
    }

    /// From now on, events run the reconciler.
    pub(super) fn set_automatic(&self, is_automatic: bool) {
        self.state.lock().unwrap().is_automatic = is_automatic;
    }

    pub(super) fn set_large_children(&self, children: Vec<Value>) {
        self.state.lock().unwrap().large = children;
    }

    fn factory(&self) -> &Factory {
        &self.controller.as_ref().unwrap().0
    }

    pub(super) fn catch_up(&self) {
        self.factory().catch_up(PATIENCE).unwrap();
    }

    /// Reconciles once on current caches. Returns the methods of its requests, or its error.
    pub(super) fn run(&self) -> Result<String, String> {
        self.catch_up();
        self.run_stale()
    }

    pub(super) fn run_stale(&self) -> Result<String, String> {
        let before = self.proxy.requests().len();
        self.state.lock().unwrap().is_requested = true;
        let namespace = if resource(self.kind).namespaced { self.namespace() } else { "" };
        self.controller.as_ref().unwrap().1.enqueue(Key::new(namespace, "parent"));
        eventually("the reconcile", || {
            let state = self.state.lock().unwrap();
            !state.is_requested && state.returned.is_none()
        });
        self.result().unwrap()?;
        Ok(self.calls_since(before).join(" "))
    }

    /// Reconciles until that needs no request. The cluster's own controllers can cause a conflict or two on the way.
    #[track_caller]
    pub(super) fn converge(&self) {
        let mut results = Vec::new();
        // Catching up makes the informers list again. A cache that omits something then costs a read.
        let is_free = |method: &str| method == "GET" && !matches!(self.cache, Cache::Whole);
        let is_at_rest =
            |result: &Result<String, String>| result.as_ref().is_ok_and(|calls| calls.split_whitespace().all(is_free));
        while !results.last().is_some_and(is_at_rest) {
            assert!(results.len() < 50, "{:?}", results.last());
            results.push(self.run());
            if let Some(Err(error)) = results.last() {
                assert!(error.starts_with("TryAgain") || error.starts_with(AFTER_RECONCILER), "{error}");
                std::thread::sleep(Duration::from_millis(100));
            }
        }
    }

    /// The methods of the requests since the proxy had `start` of them, without lists, watches, Events and the schema
    /// that each process reads for a custom kind. A dry run is `DRY`.
    pub(super) fn calls_since(&self, start: usize) -> Vec<String> {
        let requests = self.proxy.requests().split_off(start);
        let calls = requests
            .iter()
            .filter(|line| !["watch=", "limit=", "/openapi/", "/events"].iter().any(|part| line.contains(part)));
        calls.map(|line| if line.contains("dryRun") { "DRY" } else { line.split(' ').next().unwrap() }.into()).collect()
    }

    /// Of the last reconcile.
    pub(super) fn result(&self) -> Option<Result<(), String>> {
        self.state.lock().unwrap().result.clone()
    }

    pub(super) fn applied(&self) -> Vec<Value> {
        self.state.lock().unwrap().applied.clone()
    }

    pub(super) fn take_changes(&self) -> Vec<String> {
        std::mem::take(&mut self.changes.lock().unwrap())
    }

    pub(super) fn log(&self) -> String {
        self.log.lock().unwrap().join("\n")
    }

    pub(super) fn problems(&self) -> String {
        let controllers = self.factory().core().controllers();
        controllers[0].problems(10).into_iter().map(|problem| problem.message).collect()
    }

    pub(super) fn set_spec(&self, spec: Value) {
        self.send("JSON-PATCH", self.kind, "parent", json!([{"op": "add", "path": "/spec", "value": spec}]));
    }

    pub(super) fn want(&self, children: &[Value]) -> Result<String, String> {
        self.set_spec(json!({"children": children}));
        self.run()
    }

    /// Sets the children, and [converges](Self::converge).
    #[track_caller]
    pub(super) fn reach(&self, children: &[Value]) {
        self.set_spec(json!({"children": children}));
        self.converge();
    }

    pub(super) fn path(&self, kind: &str, name: &str) -> String {
        let resource = resource(kind);
        format!("{}/{name}", resource.path(resource.namespaced.then(|| self.namespace())))
    }

    #[track_caller]
    pub(super) fn send(&self, method: &str, kind: &str, name: &str, body: Value) -> Value {
        self.admin.must(method, self.path(kind, name).trim_end_matches('/'), &body.to_string())
    }

    #[track_caller]
    pub(super) fn create(&self, object: &Value) -> Value {
        self.send("POST", object["kind"].as_str().unwrap(), "", object.clone())
    }

    /// Null if it does not exist.
    pub(super) fn get(&self, kind: &str, name: &str) -> Value {
        Some(self.admin.ask("GET", &self.path(kind, name), ""))
            .filter(|response| response.status != 404)
            .map_or(Value::Null, |response| response.json())
    }

    /// Empty if it does not exist.
    pub(super) fn uid(&self, kind: &str, name: &str) -> String {
        self.get(kind, name)["metadata"]["uid"].as_str().unwrap_or_default().into()
    }

    /// Runs kubectl in the namespace with this standard input. Arguments are separated by spaces.
    pub(super) fn try_kubectl(&self, arguments: &str, input: &str) -> Result<String, String> {
        let mut command = Command::new("kubectl");
        command.arg("--kubeconfig").arg(self.cluster.kubeconfig().unwrap()).arg("--cache-dir").arg(self.home.path());
        command.args(["--namespace", self.namespace()]).args(arguments.split(' '));
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        process.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        let output = process.wait_with_output().unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
    }

    #[track_caller]
    pub(super) fn kubectl(&self, arguments: &str) -> String {
        self.try_kubectl(arguments, "").unwrap()
    }

    /// Runs a command such as `replace` on these objects.
    #[track_caller]
    pub(super) fn kubectl_with(&self, command: &str, objects: &[Value]) {
        let mut objects = objects.to_vec();
        for object in &mut objects {
            object.as_object_mut().unwrap().remove("option");
        }
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        self.try_kubectl(&format!("{command} --validate=false -f -"), &list.to_string()).unwrap();
    }

    /// Saves the parent and these children with `kubectl get`, deletes them, and creates them again with `command`.
    pub(super) fn restore(&mut self, children: &[Value], command: &str) {
        self.stop();
        let name = |child: &Value| {
            format!("{}/{}", child["kind"].as_str().unwrap(), child["metadata"]["name"].as_str().unwrap())
        };
        let names: Vec<_> = [format!("{}/parent", self.kind)].into_iter().chain(children.iter().map(name)).collect();
        let backup: Value = serde_json::from_str(&self.kubectl(&format!("get -o json {}", names.join(" ")))).unwrap();
        let mut objects = backup["items"].as_array().unwrap().clone();
        self.kubectl(&format!("delete --ignore-not-found --wait=false {}", names.join(" ")));
        for object in &mut objects {
            let metadata = object["metadata"].as_object_mut().unwrap();
            let name = metadata["name"].as_str().unwrap().to_string();
            metadata.retain(|member, _| !["uid", "resourceVersion", "ownerReferences"].contains(&member.as_str()));
            eventually("the deletion", || self.get(object["kind"].as_str().unwrap(), &name).is_null());
        }
        self.kubectl_with(command, &objects);
        self.restart();
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        self.proxy.release();
        if let Some((factory, _)) = self.controller.take() {
            factory.request_stop();
        }
    }
}

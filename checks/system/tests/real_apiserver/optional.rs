//! An optional kind of children whose CRD comes and goes under a running manager.

use crate::harness::{Cluster, PATIENCE, cluster, eventually};
use crate::sync::DEFINITIONS;
use informer_blocking::monitoring::{Notice, Observed};
use informer_blocking::prelude::*;
use informer_blocking::{ManagerHandle, Notification};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use test_support::http::Endpoint;

const PARENTS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");
const SECRETS: Resource = Resource::namespaced("", "v1", "secrets", "Secret");

fn child(resource: &Resource, name: &str) -> Value {
    let mut child = json!({"apiVersion": resource.api_version(), "kind": resource.kind, "metadata": {"name": name}});
    // Pruning reads a custom child that is cached without a spec, and keeps the Secret if that read fails.
    if *resource != SECRETS {
        child["spec"] = json!({"interval": 1});
    }
    child
}

/// A manager that gives each ConfigMap a Monitor and a Secret.
struct Scene {
    admin: Endpoint,
    namespace: String,
    monitors: Informer<DynamicObject>,
    /// The notifications of the Monitors, and the changes of their kind.
    history: Arc<Mutex<Vec<String>>>,
    reconciling: Arc<Mutex<()>>,
    handle: ManagerHandle,
    run: JoinHandle<()>,
}

impl Scene {
    /// `name` is the namespace, and the first part of the group.
    fn start(cluster: &Cluster, name: &str, user: &str) -> Self {
        let admin = cluster.admin();
        let namespace = cluster.namespace(name);
        let group = format!("{name}.test");
        let rule = json!({"apiGroups": ["", "coordination.k8s.io", group], "resources": ["*"], "verbs": ["*"]});
        let rbac = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}");
        admin.must(
            "POST",
            &format!("{rbac}/roles"),
            &json!({"metadata": {"name": "all"}, "rules": [rule]}).to_string(),
        );
        let binding = json!({
            "metadata": {"name": "all"}, "roleRef": {"kind": "Role", "name": "all"},
            "subjects": [{"kind": "User", "name": "reader"}],
        });
        admin.must("POST", &format!("{rbac}/rolebindings"), &binding.to_string());

        let history = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&history);
        let observer = move |event: &Observed<'_>| {
            if let Observed::Notice { notice: notice @ (Notice::Installed | Notice::NotInstalled), .. } = event {
                log.lock().unwrap().push(notice.to_string());
            }
        };
        let mut config = cluster.config(user);
        config.namespace.clone_from(&namespace);
        // The Lease outlasts a restart of the server.
        let election = LeaderElection::new("optional").timing(PATIENCE * 4, PATIENCE * 3, Duration::from_secs(1));
        let options = ManagerOptions::new().handle_signals(false).leader_election(election);
        let options = options.factory(FactoryOptions::observed(Arc::new(observer)));
        let manager = Manager::new(Client::connect(config).unwrap(), options).unwrap();
        let spec = |resource| InformerSpec::<DynamicObject>::of(resource).namespace(&namespace);
        let factory = manager.factory();
        let kind = Resource::dynamic(&group, "v1", "monitors", "Monitor", true);
        let monitors = factory.informer_with(spec(kind.clone()).optional().schema("monitors"));
        let log = Arc::clone(&history);
        monitors.handle(move |event| {
            if !matches!(event, Notification::Updated { .. }) {
                let verb = if matches!(event, Notification::Added { .. }) { "added" } else { "deleted" };
                log.lock().unwrap().push(verb.into());
            }
        });
        let reconciling = Arc::new(Mutex::new(()));
        let turn = Arc::clone(&reconciling);
        let controller = Controller::new(factory.informer_with(spec(PARENTS))).field_manager("test");
        let controller = controller.manages(&monitors).manages(&factory.informer_with(spec(SECRETS)));
        let prunable = kind.clone();
        let reconciler = controller.reconcile(move |parent, cx| {
            let _turn = turn.lock().unwrap();
            cx.apply_child(&parent, child(&SECRETS, parent.metadata().label("secret").unwrap()))?;
            match cx.apply_child(&parent, child(&kind, parent.key().name())) {
                Err(error) if error.is_not_installed() => {}
                result => _ = result?,
            }
            Ok(End::complete())
        });
        reconciler.may_prune_resource(prunable).start();
        let parent = json!({"metadata": {"name": "parent", "labels": {"secret": "first"}}});
        admin.must("POST", &PARENTS.path(Some(&namespace)), &parent.to_string());
        let handle = manager.handle();
        let run = std::thread::spawn(move || _ = manager.run().unwrap());
        Scene { admin, namespace, monitors, history, reconciling, handle, run }
    }

    fn crd_path(&self) -> String {
        format!("{DEFINITIONS}/{}", self.monitors.resource())
    }

    /// Creates or changes the CRD.
    fn serve(&self, v1: bool, v2: bool) {
        let spec = json!({"type": "object", "properties": {"interval": {"type": "integer"}}});
        let schema = json!({"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}});
        let version = |name, served| json!({"name": name, "served": served, "storage": name == "v1", "schema": schema});
        let crd = json!({"metadata": {"name": self.monitors.resource().to_string()}, "spec": {
            "group": self.monitors.resource().group, "scope": "Namespaced", "names": {"kind": "Monitor", "plural": "monitors"},
            "versions": [version("v1", v1), version("v2", v2)],
        }});
        if self.admin.ask("POST", DEFINITIONS, &crd.to_string()).status == 409 {
            let patch = json!([{"op": "replace", "path": "/spec/versions", "value": crd["spec"]["versions"]}]);
            self.admin.must("JSON-PATCH", &self.crd_path(), &patch.to_string());
        }
    }

    /// Holds back the reconciler, because a server can accept an apply while it deletes the CRD, and then keeps that object.
    fn delete_crd(&self) {
        let _paused = self.reconciling.lock().unwrap();
        self.admin.must("DELETE", &self.crd_path(), "");
        self.expect(&["deleted", "not installed"]);
    }

    /// Checks that the controller applies and prunes the other kind.
    fn replace_secret(&self, name: &str) {
        let patch = json!([{"op": "replace", "path": "/metadata/labels/secret", "value": name}]);
        self.admin.must("JSON-PATCH", &format!("{}/parent", PARENTS.path(Some(&self.namespace))), &patch.to_string());
        eventually("only the new Secret exists", || {
            let list = self.admin.must("GET", &SECRETS.path(Some(&self.namespace)), "");
            list["items"].as_array().unwrap().iter().map(|item| &item["metadata"]["name"]).eq([name])
        });
    }

    fn is_watching(&self) -> bool {
        self.monitors.phase() == informer_blocking::monitoring::Phase::Watching
            && self.monitors.degraded_since().is_none()
    }

    /// Waits for these additions to the history. Two threads write it, so their order is not checked.
    #[track_caller]
    fn expect(&self, lines: &[&str]) {
        eventually("the history grows", || self.history.lock().unwrap().len() >= lines.len());
        let mut found = std::mem::take(&mut *self.history.lock().unwrap());
        let mut expected = lines.to_vec();
        found.sort_unstable();
        expected.sort_unstable();
        assert_eq!(found, expected);
    }

    fn expect_failure(&self, text: &str) {
        eventually(text, || self.monitors.last_failure().is_some_and(|failure| failure.message.contains(text)));
    }

    fn stop(self) {
        self.expect(&[]);
        self.handle.stop();
        self.run.join().unwrap();
    }
}

#[test]
#[ignore = "needs a real API server"]
fn optional_kind_follows_its_crd_across_restarts_without_permission_on_crds() {
    let cluster = cluster();
    let scene = Scene::start(&cluster, "optional-restarts", "reader");
    let restart = || {
        cluster.kill();
        eventually("the outage is noticed", || scene.monitors.degraded_since().is_some());
        cluster.start_server();
        eventually("the informer recovers", || scene.monitors.degraded_since().is_none());
    };
    scene.replace_secret("absent");
    assert!(scene.handle.is_ready() && scene.handle.is_leader() && !scene.monitors.is_installed());
    scene.expect(&["not installed"]);
    restart();

    scene.serve(true, false);
    scene.expect(&["installed", "added"]);
    restart();
    scene.replace_secret("installed");
    eventually("the watch is open", || scene.is_watching());
    scene.expect(&[]);

    scene.delete_crd();
    scene.replace_secret("removed");
    scene.serve(true, false);
    scene.expect(&["installed", "added"]);
    scene.stop();
}

#[test]
#[ignore = "needs a real API server"]
fn optional_kind_that_is_no_longer_served_keeps_its_objects() {
    let cluster = cluster();
    for user in ["admin", "reader"] {
        let scene = Scene::start(&cluster, &format!("optional-{user}"), user);
        scene.expect(&["not installed"]);
        scene.serve(true, true);
        scene.expect(&["installed", "added"]);

        scene.serve(false, true);
        scene.expect_failure(".test/v2/monitors");
        assert!(scene.monitors.is_installed());
        scene.serve(false, false);
        if user == "admin" {
            scene.expect_failure("CustomResourceDefinition exists");
        } else {
            scene.expect(&["not installed"]);
        }
        scene.replace_secret("unserved");
        assert_eq!(scene.monitors.lister().len(), 1);

        scene.serve(true, false);
        eventually("the watch is open", || scene.is_watching());
        scene.expect(if user == "admin" { &[] } else { &["installed"] });
        scene.stop();
    }
}

#[test]
#[ignore = "needs a real API server"]
fn optional_saved_objects_are_deleted_if_their_crd_was_removed_meanwhile() {
    let cluster = cluster();
    let scene = Scene::start(&cluster, "optional-saved", "admin");
    scene.expect(&["not installed"]);
    scene.serve(true, false);
    scene.expect(&["installed", "added"]);
    let spec = InformerSpec::of(scene.monitors.resource().clone()).namespace(&scene.namespace).optional();
    let spec = spec.schema("monitors").preloaded(scene.monitors.saved().unwrap());
    scene.delete_crd();

    let factory = Factory::new(Client::connect(cluster.config("admin")).unwrap());
    let monitors = factory.informer_with(spec);
    assert_eq!(monitors.lister().len(), 1);
    factory.start();
    factory.catch_up(PATIENCE).unwrap();
    assert_eq!((monitors.lister().len(), monitors.has_synced(), monitors.is_installed()), (0, true, false));
    factory.stop(PATIENCE).unwrap();
    scene.stop();
}

//! [`Editor`]: the users of one namespace, and its garbage collector.

use super::history::{DOOMED, History, Kind};
use crate::http::Endpoint;
use informer_core::rng::Rng;
use serde_json::{Value, json};

const APPS: u64 = 30;

pub(super) struct Editor {
    admin: Endpoint,
    namespace: &'static str,
    rng: Rng,
    edits: u64,
    /// False while replicas run that do not know `args` and `service`.
    uses_new_fields: bool,
}

impl Editor {
    pub(super) fn new(admin: Endpoint, namespace: &'static str, rng: Rng) -> Self {
        Editor { admin, namespace, rng, edits: 0, uses_new_fields: false }
    }

    pub(super) fn use_new_fields(&mut self) {
        self.uses_new_fields = true;
    }

    pub(super) fn edit(&mut self, history: &History) {
        self.edits += 1;
        let name = format!("app-{}", self.rng.below(APPS));
        match self.rng.below(100) {
            0..2 => {
                let secret = json!({"stringData": {"PASSWORD": self.edits.to_string()}});
                self.send("PATCH", Kind::Secret, "credentials", &secret);
            }
            2..10 => history.get(Kind::App, &name).into_iter().for_each(|app| self.delete(Kind::App, app)),
            10..17 => _ = self.send("PATCH", Kind::Deployment, &name, &json!({"spec": {"replicas": 0}})),
            17..24 => {
                let doomed = self.send("PATCH", Kind::Service, &name, &json!({"metadata": {"labels": {DOOMED: ""}}}));
                doomed.iter().for_each(|service| self.delete(Kind::Service, service));
            }
            _ => self.apply_app(&name),
        }
    }

    fn apply_app(&mut self, name: &str) {
        let (edit, replicas) = (self.edits, 1 + self.rng.below(3));
        let mut spec = json!({"image": format!("app:{edit}"), "replicas": replicas, "secret": "credentials"});
        if self.uses_new_fields && self.rng.below(3) == 0 {
            (spec["image"], spec["service"]) = (json!(format!("app:{edit}-alone")), json!(false));
        }
        if self.uses_new_fields && self.rng.below(2) == 0 {
            spec["args"] = json!(["--a", "--b", "--c"][self.rng.below(3) as usize..]);
        }
        let app = json!({"apiVersion": "example.com/v1", "kind": "App", "metadata": {"name": name}, "spec": spec});
        self.send("APPLY", Kind::App, &format!("{name}?fieldManager=user"), &app);
    }

    /// A bare API server has no garbage collector.
    pub(super) fn collect_garbage(&self, history: &History) {
        history.orphans().for_each(|(kind, child)| self.delete(kind, child));
    }

    pub(super) fn delete_all(&self, history: &History) {
        history.all(Kind::App).for_each(|app| self.delete(Kind::App, app));
    }

    /// Without a precondition, kube-apiserver ignores a finalizer that is added while it handles the delete.
    fn delete(&self, kind: Kind, object: &Value) {
        let metadata = &object["metadata"];
        let preconditions = json!({"uid": metadata["uid"], "resourceVersion": metadata["resourceVersion"]});
        self.send("DELETE", kind, metadata["name"].as_str().unwrap(), &json!({"preconditions": preconditions}));
    }

    /// Returns `None` if the object is missing or has changed, or the server is not ready.
    fn send(&self, method: &str, kind: Kind, name: &str, body: &Value) -> Option<Value> {
        let (group, plural) = match kind {
            Kind::App => ("apis/example.com", "apps"),
            Kind::Deployment => ("apis/apps", "deployments"),
            Kind::Service => ("api", "services"),
            Kind::Secret => ("api", "secrets"),
            Kind::Token => ("api", "configmaps"),
            Kind::Lease => ("apis/coordination.k8s.io", "leases"),
        };
        let path = format!("/{group}/v1/namespaces/{}/{plural}/{name}", self.namespace);
        let response = self.admin.ask(method, &path, &body.to_string());
        assert!(matches!(response.status, ..300 | 404 | 409 | 429 | 503), "{method} {path}: {}", response.body);
        (response.status < 300).then(|| response.json())
    }
}

//! Tests of the explorer. Most have a buggy controller and its correct twin.

mod causes;
mod declared;
mod failures;
mod false_alarms;
mod history;
mod invariants;
mod leftovers;
mod managers;
mod manual;
mod random;
mod readiness;
mod restarts;
mod status_loops;
mod verdicts;

use informer_blocking::prelude::*;
use informer_blocking::{Api, RunningController};
use informer_testkit::{Cluster, Explorer, Finding, Report};
use serde_json::{Value, json};
use std::hash::{BuildHasher, RandomState};

type Result<T = (), E = ReconcileError> = std::result::Result<T, E>;

const CRD: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sites.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: sites, kind: Site}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
";

const SITES: Resource = Resource::namespaced("example.com", "v1", "sites", "Site");
const MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");
const SECRETS: Resource = Resource::namespaced("", "v1", "secrets", "Secret");
const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");
const DEPLOYMENTS: Resource = Resource::namespaced("apps", "v1", "deployments", "Deployment");

/// One reconcile of an existing Site.
struct Site {
    object: Obj<DynamicObject>,
    /// As the cache has it.
    json: Value,
    cx: Context<DynamicObject>,
    children: Lister<DynamicObject>,
}

impl Site {
    fn api(&self, resource: Resource) -> Api<DynamicObject> {
        self.cx.client().api_of(resource)
    }

    /// Reads a child from the cache.
    fn cached(&self, name: &str) -> Option<Value> {
        self.children.get(&key(name)).map(|child| child.parse().unwrap())
    }

    /// Reads an object from the server.
    fn live(&self, resource: Resource, name: &str) -> Result<Option<Value>> {
        match self.api(resource).get(&key(name)) {
            Err(error) if error.is_not_found() => Ok(None),
            result => Ok(Some(result?.parse()?)),
        }
    }

    fn child(&self, resource: &Resource, name: &str, mut body: Value) -> Result<Value> {
        body["apiVersion"] = resource.api_version().to_string().into();
        body["kind"] = resource.kind.to_string().into();
        body["metadata"]["name"] = name.into();
        body["metadata"]["ownerReferences"] = json!([controller_reference(&self.object)?]);
        Ok(body)
    }

    /// Creates a child unless it exists, and returns the stored one.
    fn ensure(&self, resource: Resource, name: &str, body: Value) -> Result<Value> {
        match self.api(resource.clone()).create("default", &self.child(&resource, name, body)?) {
            Err(error) if error.is_already_exists() => Ok(self.live(resource, name)?.ok_or("it was just deleted")?),
            result => Ok(result?.parse()?),
        }
    }

    fn ensure_unowned(&self, resource: Resource, name: &str) -> Result {
        match self.api(resource).create("default", &json!({"metadata": {"name": name}})) {
            Err(error) if !error.is_already_exists() => Err(error.into()),
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Creates or overwrites a child.
    fn put(&self, resource: Resource, name: &str, body: Value) -> Result {
        self.ensure(resource.clone(), name, body.clone())?;
        self.api(resource).merge_patch(&key(name), &body)?;
        Ok(())
    }

    fn delete(&self, resource: Resource, name: &str) -> Result {
        _ = self.api(resource).delete(&key(name), DeleteOptions::default())?;
        Ok(())
    }

    fn set_status(&self, status: Value) -> Result {
        self.api(SITES).merge_patch_status(&self.object.key(), &json!({"status": status}))?;
        Ok(())
    }

    fn image(&self) -> &Value {
        &self.json["spec"]["image"]
    }
}

fn key(name: &str) -> Key {
    Key::new("default", name)
}

/// Starts a controller of Sites that owns objects of the resource `children`.
fn start(
    factory: &Factory,
    children: &Resource,
    reconcile: impl Fn(&Site) -> Result + Send + Sync + 'static,
) -> RunningController {
    let children = factory.informer_of::<DynamicObject>(children.clone());
    Controller::new(factory.informer_of::<DynamicObject>(SITES)).owns(&children).start(move |key, cx| {
        if let Some(object) = cx.get(&key) {
            reconcile(&Site { json: object.parse()?, object, cx, children: children.lister() })?;
        }
        Ok(Outcome::done())
    })
}

/// An exploration whose first step creates the Site `a` with the image `v1`.
fn explorer(
    children: Resource,
    reconcile: impl Fn(&Site) -> Result + Clone + Send + Sync + 'static,
) -> Explorer<Factory> {
    with_site(Explorer::new(move |factory| Ok(start(factory, &children, reconcile.clone()))))
}

fn with_site(explorer: Explorer<Factory>) -> Explorer<Factory> {
    explorer.manifest(CRD).step("create", image("v1"))
}

fn image(image: &'static str) -> impl Fn(&Cluster) -> Result<(), informer_testkit::Error> {
    let site =
        json!({"apiVersion": "example.com/v1", "kind": "Site", "metadata": {"name": "a"}, "spec": {"image": image}});
    move |cluster| cluster.apply(&site.to_string())
}

fn delete(cluster: &Cluster) -> Result<(), informer_testkit::Error> {
    cluster.delete("sites", "a")
}

fn pod(image: &Value) -> Value {
    json!({"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [{"name": "a", "image": image}]}})
}

fn deployment(image: &Value) -> Value {
    json!({"spec": {"selector": {"matchLabels": {"app": "a"}}, "template": pod(image)}})
}

fn token() -> String {
    format!("{:016x}{:016x}", RandomState::new().hash_one(0), RandomState::new().hash_one(1))
}

/// The first finding with a run whose id starts with `id`. It must be about `object` and mention `difference`.
#[track_caller]
fn found<'a>(report: &'a Report, id: &str, object: &str, difference: &str) -> &'a Finding {
    let is_wanted = |it: &&Finding| {
        it.also.iter().chain([&it.id]).any(|it| it.starts_with(id))
            && it.object == object
            && it.difference.contains(difference)
    };
    report.findings.iter().find(is_wanted).unwrap_or_else(|| panic!("no [{id}] {object}: {difference}\n{report}"))
}

/// Set by [`slow_correct_controllers_pass_every_fault`]. Otherwise they get only the faults that their test is about.
const EVERY_FAULT: &str = "INFORMER_TEST_EVERY_FAULT";

/// Explores, and checks that runs were compared and that none is a finding.
#[track_caller]
fn clean_report_without(skipped: &[&str], explorer: Explorer<Factory>) -> Report {
    let skipped = if std::env::var_os(EVERY_FAULT).is_some() { &[] } else { skipped };
    let report = skipped.iter().copied().fold(explorer, Explorer::skip).run().unwrap();
    report.assert_clean();
    assert!(report.runs > 0 && report.runs * 2 > report.inapplicable.len(), "{report}");
    report
}

#[track_caller]
fn clean_report(explorer: Explorer<Factory>) -> Report {
    clean_report_without(&["failed-read", "conflict", "long-crash"], explorer)
}

/// Tries the faults that hide inputs from the controller, and so change its history.
#[track_caller]
fn passes_downtime(explorer: Explorer<Factory>) -> Report {
    let others =
        ["rejected", "failed-read", "conflict", "lost-response", "crash", "long-crash", "stale", "lag", "missed"];
    clean_report_without(&others, explorer)
}

#[test]
#[ignore = "needs a few minutes"]
fn slow_correct_controllers_pass_every_fault() {
    let mut tests = std::process::Command::new(std::env::current_exe().unwrap());
    let output =
        tests.args(["explorer::", "--include-ignored", "--skip", "::slow_"]).env(EVERY_FAULT, "1").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
}

#[track_caller]
fn passes(explorer: Explorer<Factory>) {
    _ = clean_report(explorer);
}

/// Checks that there is no finding without a fault, nor with this one.
#[track_caller]
fn passes_fault(explorer: Explorer<Factory>, id: &str) {
    let report = explorer.replay(id).unwrap();
    assert_eq!((report.findings.len(), report.runs), (0, 1), "{report}");
}

#[track_caller]
fn passes_checks(explorer: Explorer<Factory>) {
    match std::env::var_os(EVERY_FAULT) {
        Some(_) => passes(explorer),
        None => passes_fault(explorer, "restart/0"),
    }
}

/// Explores with the default settings, which must give exactly one finding.
#[track_caller]
fn only_finding(explorer: Explorer<Factory>, id: &str, object: &str, difference: &str) -> Finding {
    let report = explorer.run().unwrap();
    assert_eq!(report.findings.len(), 1, "{report}");
    found(&report, id, object, difference).clone()
}

#[track_caller]
fn assert_masked(report: &Report, line: &str) {
    assert!(report.masked.iter().any(|masked| masked.contains(line)), "{line} is not masked\n{report}");
}

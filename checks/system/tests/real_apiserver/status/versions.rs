//! A parent whose `managedFields` name an API version that its CRD drops.

use super::*;
use informer_runtime::client::api::RequestReport;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

const V2: Resource = Resource::namespaced("status.test", "v2", "sites", "Site");

const WITHOUT_PATCH: &str = "
{apiVersion: v1, kind: ServiceAccount, metadata: {name: test}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: test}
rules:
- {apiGroups: [status.test], resources: [sites], verbs: [get, list, watch]}
- {apiGroups: [status.test], resources: [sites/status], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: test}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: test}
subjects: [{kind: ServiceAccount, name: test, namespace: default}]
";

fn with_versions(cluster: &Cluster, names: &[&str]) {
    let mut definition = definition();
    let versions = names.iter().map(|name| {
        let mut version = definition["spec"]["versions"][0].clone();
        version["name"] = (*name).into();
        version["storage"] = (*name == "v2").into();
        version
    });
    definition["spec"]["versions"] = versions.collect();
    cluster.apply(&definition.to_string()).unwrap();
}

impl Scene<DynamicObject> {
    fn v2(cluster: &Cluster, namespace: &str) -> Self {
        Scene::new(cluster, namespace, V2, json!({"size": 1}), || InformerSpec::of(V2))
    }

    /// Applies `fields` through an API version, and returns the response.
    fn apply_as(
        &self,
        manager: &str,
        version: &str,
        subresource: &str,
        mut fields: Value,
    ) -> test_support::http::Answer {
        fields["apiVersion"] = format!("status.test/{version}").into();
        fields["kind"] = "Site".into();
        fields["metadata"]["name"] = "parent".into();
        let collection = format!("/apis/status.test/{version}/namespaces/{}/sites", self.proxy.config.namespace);
        self.admin.ask(
            "APPLY",
            &format!("{collection}/parent{subresource}?fieldManager={manager}"),
            &fields.to_string(),
        )
    }

    /// Leaves the entries of a release that used v1.
    fn run_old_release(&self) {
        let condition = json!({
            "type": "Ours", "status": "True", "reason": "Test", "message": "", "observedGeneration": 1,
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        });
        let status = json!({"status": {"phase": "Ready", "conditions": [condition]}});
        assert_eq!(self.apply_as("test-status", "v1", "/status", status).status, 200);
        assert_eq!(self.apply_as("test", "v1", "", json!({"metadata": {"finalizers": ["a.test/b"]}})).status, 200);
    }

    /// Reports the status that the old release has stored.
    fn report_ready(&self) -> String {
        self.report(json!({"phase": "Ready"}), &[Condition::new("Ours", true, "Test", "")])
    }

    #[track_caller]
    fn assert_stays_ready(&mut self) {
        assert_eq!(self.report_ready(), "");
        self.restart();
        assert_eq!(self.report_ready(), "", "after a restart");
    }

    fn label_as(&self, manager: &str, version: &str) -> test_support::http::Answer {
        self.apply_as(manager, version, "", json!({"metadata": {"labels": {manager: "yes"}}}))
    }

    /// The entries of these managers, as in `test v1`.
    fn versions_of(&self, managers: &[&str]) -> Vec<String> {
        let object = self.get();
        let entries = object["metadata"]["managedFields"].as_array().unwrap();
        let of = |manager: &&str| {
            let versions = entries.iter().filter(|entry| entry["manager"] == *manager);
            let versions: std::collections::BTreeSet<_> =
                versions.map(|it| &it["apiVersion"].as_str().unwrap()[12..]).collect();
            format!("{manager} {}", Vec::from_iter(versions).join(" "))
        };
        managers.iter().map(of).collect()
    }
}

#[test]
#[ignore = "needs a real API server"]
fn entries_of_an_old_api_version_move_once_and_block_no_apply() {
    let cluster = Cluster::real().unwrap();
    with_versions(&cluster, &["v0", "v1", "v2"]);
    let ready = json!({"phase": "Ready"});
    let [mut early, mut late, mut foreign] = ["early", "late", "foreign"].map(|name| Scene::v2(&cluster, name));
    early.run_old_release();
    late.run_old_release();
    assert_eq!([late.label_as("user", "v1").status, late.label_as("other", "v0").status], [200, 200]);
    assert_eq!(foreign.apply_as("user", "v1", "/status", json!({"status": ready})).status, 200);

    assert_eq!(early.report_ready(), "GET PATCH");
    assert_eq!(early.versions_of(&["test", "test-status"]), ["test v2", "test-status v2"]);
    assert_eq!(early.get()["metadata"]["generation"], 1);
    early.assert_stays_ready();

    with_versions(&cluster, &["v0", "v2"]);
    eventually("the server's failure", || late.label_as("bystander", "v2").status == 500);
    assert_eq!(early.label_as("user", "v2").status, 200);

    assert_eq!(late.report_ready(), "GET PATCH PATCH PATCH", "two are dry runs");
    let versions = late.versions_of(&["test", "test-status", "user", "other"]);
    assert_eq!(versions, ["test v2", "test-status v2", "user v2", "other v0"]);
    assert_eq!(late.label_as("user", "v2").status, 200);
    late.assert_stays_ready();

    assert_eq!(foreign.report_ready(), "GET PATCH", "a merge patch needs no migration");
    assert_eq!(foreign.condition_types(), ["Ours"]);
    foreign.assert_stays_ready();
}

#[test]
#[ignore = "needs a real API server"]
fn forbidden_migration_warns_once_and_fails_no_reconcile() {
    let cluster = Cluster::real().unwrap();
    with_versions(&cluster, &["v1", "v2"]);
    for name in ["one", "two"] {
        Scene::v2(&cluster, name).run_old_release();
    }
    cluster.apply(WITHOUT_PATCH).unwrap();
    let warnings = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&warnings);
    let observer = move |event: &informer_blocking::monitoring::Observed<'_>| {
        // Kubernetes 1.30 refuses the streaming list.
        if event.is_failure() && !event.to_string().contains("sendInitialEvents") {
            log.lock().unwrap().push(event.to_string());
        }
    };
    let denials = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&denials);
    let hook = move |report: &RequestReport| _ = count.fetch_add(usize::from(report.code == Some(403)), SeqCst);
    let config = cluster.as_service_account("test").unwrap().config();
    let client = Client::connect(config).unwrap().with_request_hook(Arc::new(hook));
    let factory = Factory::with_options(client, FactoryOptions::observed(Arc::new(observer)));
    let sites = Controller::new(factory.informer_of::<DynamicObject>(V2)).field_manager("test");
    let reconciler = sites.reconcile(|site, cx| {
        cx.report(&site, |fields: &mut Fields| fields.phase = "New".into())?;
        Ok(End::complete())
    });
    let running = reconciler.owns_status().start();
    cluster.wait_idle(&factory).unwrap();
    assert_eq!((running.counts().failures, denials.load(SeqCst)), (0, 2), "each parent is tried once");
    assert_eq!(cluster.get("sites", "two/parent").unwrap().unwrap()["status"]["phase"], "New");
    let warnings = warnings.lock().unwrap();
    assert!(warnings.len() == 1 && warnings[0].contains("this needs `patch` on sites.status.test"), "{warnings:?}");
}

//! An operator whose ServiceAccount has a Role in each of two namespaces, and no cluster-wide rights.

use informer_blocking::RunningController;
use informer_blocking::monitoring::Observed;
use informer_blocking::prelude::*;
use informer_core::informer::Notice;
use informer_runtime::__private::confine;
use informer_testkit::Cluster;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde_json::json;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

const SITES: Resource = Resource::namespaced("roles.test", "v1", "sites", "Site");

const SETUP: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sites.roles.test}
spec:
  group: roles.test
  scope: Namespaced
  names: {plural: sites, kind: Site}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: operator}}
";

const READS_SECRETS: &str = "{apiGroups: [''], resources: [secrets], verbs: [get, list, watch]}";
const RUNS_SITES: &str =
    "{apiGroups: ['', roles.test], resources: [configmaps, sites, sites/finalizers], verbs: ['*']}";

/// Grants `rules` in a namespace, and gives it a Secret with its name as a label.
fn prepare(cluster: &Cluster, namespace: &str, rules: &[&str]) {
    let rules = rules.join(", ");
    let manifests = format!(
        "
{{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {{name: operator, namespace: {namespace}}}, rules: [{rules}]}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{name: operator, namespace: {namespace}}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: Role, name: operator}}
subjects: [{{kind: ServiceAccount, name: operator, namespace: default}}]
---
{{apiVersion: v1, kind: Secret, metadata: {{name: input, namespace: {namespace}, labels: {{v: {namespace}}}}}}}
"
    );
    cluster.apply(&manifests).unwrap();
}

/// Gives each Site the child that its label names, with the labels of its own namespace's Secret and of the shared one.
fn start(sites: Informer<DynamicObject>) -> RunningController {
    let controller = Controller::new(sites).field_manager("test").manages_kind::<ConfigMap>();
    let reconciler = controller.fetches::<Secret>().fetches_in::<Secret>("shared").reconcile(|site, cx| {
        let mut inputs = Vec::new();
        for namespace in [site.key().namespace(), "shared"] {
            let secret = cx.fetch::<Secret>(&Key::new(namespace, "input"))?;
            inputs.extend(secret.and_then(|secret| secret.metadata.labels?.remove("v")));
        }
        let child = json!({"metadata": {"name": site.metadata().label("child")}, "data": {"inputs": inputs.join(" ")}});
        cx.apply_child(&site, &serde_json::from_value::<ConfigMap>(child).unwrap())?;
        Ok(End::complete())
    });
    reconciler.without_status().start()
}

#[test]
#[ignore = "needs a real API server"]
fn role_in_each_of_two_namespaces_is_enough_for_children_and_fetches() {
    let cluster = Cluster::real().unwrap();
    cluster.apply(SETUP).unwrap();
    prepare(&cluster, "a", &[RUNS_SITES, READS_SECRETS]);
    prepare(&cluster, "b", &[RUNS_SITES, READS_SECRETS]);
    prepare(&cluster, "shared", &[READS_SECRETS]);
    let account = cluster.as_service_account("operator").unwrap();
    let client = Client::connect(account.config()).unwrap();
    // The authorizer learns of the bindings in order, shortly after they are stored.
    test_support::eventually("the bindings apply", || {
        client.api::<Secret>().get(&Key::new("shared", "input")).map_err(|error| error.to_string())
    });

    for (form, expected_fallbacks) in [("fixed", 0), ("editable", 2)] {
        let fallbacks = Arc::new(AtomicUsize::new(0));
        let failures = Arc::new(Mutex::new(Vec::new()));
        let count = Arc::clone(&fallbacks);
        let log = Arc::clone(&failures);
        let observer = move |observed: &Observed<'_>| {
            // A server with an old etcd refuses streaming lists.
            let is_harmless =
                matches!(observed, Observed::Notice { notice: Notice::Failure(failure), .. } if failure.code != 403);
            if matches!(observed, Observed::Notice { notice: Notice::NamespaceFallback, .. }) {
                count.fetch_add(1, Ordering::Relaxed);
            } else if observed.is_failure() && !is_harmless {
                log.lock().unwrap().push(observed.to_string());
            }
        };
        let factory = Factory::with_options(client.clone(), FactoryOptions::observed(Arc::new(observer)));
        let spec = InformerSpec::of(SITES);
        start(match form {
            "fixed" => factory.informer_with(confine(spec, &["a", "b"].map(String::from).into())),
            _ => factory.multi_namespace(spec, ["a", "b"]).unwrap().0,
        });
        let settle = || {
            cluster.wait_idle(&factory).unwrap();
            let failures = failures.lock().unwrap().clone();
            assert_eq!(failures, [""; 0]);
        };
        factory.start();
        settle();

        for namespace in ["a", "b"] {
            let metadata = json!({"name": "web", "namespace": namespace, "labels": {"child": form}});
            cluster
                .apply(&json!({"apiVersion": "roles.test/v1", "kind": "Site", "metadata": metadata}).to_string())
                .unwrap();
        }
        settle();
        cluster.patch("secrets", "shared/input", &json!({"metadata": {"labels": {"v": form}}})).unwrap();
        settle();
        let children = cluster.list("configmaps").unwrap();
        let children: Vec<_> =
            children.iter().map(|map| json!([map["metadata"]["name"], map["data"]["inputs"]])).collect();
        assert_eq!(children, [json!([form, format!("a {form}")]), json!([form, format!("b {form}")])]);

        cluster.patch("sites", "b/web", &json!({"metadata": {"labels": {"child": "renamed"}}})).unwrap();
        settle();
        assert!(cluster.get("configmaps", "b/renamed").unwrap().is_some());
        assert_eq!(cluster.get("configmaps", &format!("b/{form}")).unwrap(), None);
        factory.stop(Duration::from_secs(30)).unwrap();
        assert_eq!(fallbacks.load(Ordering::Relaxed), expected_fallbacks);
    }
}

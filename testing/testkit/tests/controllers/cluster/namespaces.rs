//! The simulator creates and empties namespaces as a live cluster does.

use crate::types::ConfigMap;
use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use serde_json::json;

fn map(name: &str) -> String {
    format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}, namespace: web}}}}")
}

fn lifecycle(cluster: &Cluster) {
    let phase = || cluster.get("namespaces", "web").unwrap().map(|mut it| it["status"]["phase"].take());
    for name in ["a", "held"] {
        cluster.apply(&map(name)).unwrap();
    }
    assert_eq!(phase().unwrap(), "Active");
    cluster.patch("configmaps", "web/held", &json!({"metadata": {"finalizers": ["a.io/b"]}})).unwrap();

    cluster.delete("namespaces", "web").unwrap();
    cluster.patch("namespaces", "web", &json!({"metadata": {"labels": {"a": "b"}}})).unwrap();
    assert_eq!(phase().unwrap(), "Terminating");
    assert_eq!(cluster.get("configmaps", "web/a").unwrap(), None);
    assert!(cluster.apply(&map("b")).unwrap_err().to_string().contains("because it is being terminated"));

    cluster.patch("configmaps", "web/held", &json!({"metadata": {"finalizers": null}})).unwrap();
    assert_eq!(phase(), None);
    let maps = Client::connect(cluster.config()).unwrap().api::<ConfigMap>();
    let error = maps.create("nowhere", &json!({"metadata": {"name": "a"}})).unwrap_err();
    assert!(error.to_string().contains(r#"namespaces "nowhere" not found"#), "{error}");
    assert!(cluster.delete("namespaces", "default").unwrap_err().to_string().contains("may not be deleted"));
}

#[test]
fn namespace_is_created_and_emptied() {
    lifecycle(&Cluster::simulated().unwrap());
}

#[test]
fn check_repeats_the_namespace_lifecycle() {
    let start = |factory: &Factory| Controller::new(factory.informer::<ConfigMap>()).start(|_, _| Ok(Outcome::done()));
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(&map("a")).unwrap();
    let factory = cluster.factory().unwrap();
    start(&factory);
    cluster.wait_idle(&factory).unwrap();
    cluster.delete("namespaces", "web").unwrap();
    let report = cluster.check(&factory, move |factory| Ok(start(factory))).unwrap();
    assert!(report.findings.is_empty() && !report.inapplicable.contains(&"history".into()), "{report}");
}

mod live {
    #[test]
    #[ignore = "needs kube-controller-manager"]
    fn namespace_is_created_and_emptied() {
        super::lifecycle(&super::Cluster::real().unwrap());
    }
}

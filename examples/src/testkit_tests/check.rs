//! `Cluster::check` finds the bugs that need no fault, on both servers.

use informer_blocking::RunningController;
use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde_json::json;

on_both_servers!(check_finds_each_kind_of_bug_and_passes_the_correct_twin);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    None,
    NoPrune,
    UntrackedRead,
    RandomChild,
    UnknownField,
}

/// Gives the ConfigMap `parent` a Secret of the name in its data, with a value from the ConfigMap `settings`.
fn start(factory: &Factory, namespace: &str, bug: Bug) -> RunningController {
    let maps = factory.informer_with(InformerSpec::<ConfigMap>::new().namespace(namespace));
    let secrets = factory.informer_with(InformerSpec::<Secret>::new().namespace(namespace));
    let process = format!("{:?}", std::time::Instant::now());
    let controller = Controller::new(maps.clone()).field_manager("test").manages(&secrets).reads(&maps);
    controller.start(move |key, cx| {
        let Some(parent) = cx.get(&key).filter(|_| key.name() == "parent") else { return Ok(Outcome::done()) };
        let settings = Key::new(key.namespace(), "settings");
        let settings = if bug == Bug::UntrackedRead { cx.get(&settings) } else { cx.read(&maps.lister(), &settings)? };
        let mut data = json!(settings.ok_or("no settings")?.data);
        if bug == Bug::RandomChild {
            data["process"] = process.as_str().into();
        }
        let metadata = json!({"name": parent.data.as_ref().ok_or("no data")?["child"]});
        cx.apply_child(&parent, json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data}))?;
        if bug != Bug::NoPrune {
            cx.prune_children(&parent)?;
        }
        if bug == Bug::UnknownField {
            cx.client().api::<ConfigMap>().merge_patch(&key, &json!({"immutible": false}))?;
        }
        Ok(Outcome::requeue_after(Duration::from_secs(3_600)))
    })
}

fn check_finds_each_kind_of_bug_and_passes_the_correct_twin(cluster: Cluster) {
    let cases = [
        (Bug::None, "correct", vec![]),
        (Bug::NoPrune, "no-prune", vec!["history secrets no-prune/a"]),
        (Bug::UntrackedRead, "untracked", vec!["restart secrets untracked/b"]),
        (Bug::RandomChild, "random", vec!["restart secrets random/a"]),
        (Bug::UnknownField, "unknown", vec!["warning configmaps unknown/parent"]),
    ];
    for (bug, namespace, expected) in cases {
        let map = |name: &str, data: &str| {
            format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}, namespace: {namespace}}}, data: {data}}}")
        };
        let factory: Factory = cluster.factory().unwrap();
        start(&factory, namespace, bug);
        cluster.apply(&map("settings", "{level: low}")).unwrap();
        for change in [map("parent", "{child: a}"), map("parent", "{child: b}"), map("settings", "{level: high}")] {
            cluster.apply(&change).unwrap();
            cluster.wait_idle(&factory).unwrap();
        }
        let report = cluster.check(&factory, move |factory| Ok(start(factory, namespace, bug))).unwrap();
        let summary = |it: &informer_testkit::Finding| format!("{} {}", it.id.split('/').next().unwrap(), it.object);
        assert_eq!(Vec::from_iter(report.findings.iter().map(summary)), expected, "{report}");
        assert!(report.inapplicable.is_empty(), "{report}");
    }
}

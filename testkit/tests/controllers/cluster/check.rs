//! `Cluster::check` finds the bugs that need no fault, on both servers.

use informer_blocking::RunningController;
use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use serde_json::json;

on_both_servers!(check_finds_a_random_child_and_a_warning);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    NoPrune,
    UntrackedRead,
    RandomChild,
    UnknownField,
}

/// Gives the ConfigMap `parent` a Secret of the name in its data, with a value from the ConfigMap `settings`.
fn start(factory: &Factory, bugs: &'static [Bug]) -> RunningController {
    let maps = factory.informer_with(InformerSpec::<ConfigMap>::new().namespace("default"));
    let secrets = factory.informer_with(InformerSpec::<Secret>::new().namespace("default"));
    let process = format!("{:?}", std::time::Instant::now());
    let controller = Controller::new(maps.clone()).field_manager("test").manages(&secrets).reads(&maps);
    controller.start(move |key, cx| {
        let Some(parent) = cx.get(&key).filter(|_| key.name() == "parent") else { return Ok(Outcome::done()) };
        let settings = Key::new(key.namespace(), "settings");
        let settings =
            if bugs.contains(&Bug::UntrackedRead) { cx.get(&settings) } else { cx.read(&maps.lister(), &settings)? };
        let mut data = json!(settings.ok_or("no settings")?.data);
        if bugs.contains(&Bug::RandomChild) {
            data["process"] = process.as_str().into();
        }
        let metadata = json!({"name": parent.data.as_ref().ok_or("no data")?["child"]});
        cx.apply_child(
            &parent,
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data}),
        )?;
        if !bugs.contains(&Bug::NoPrune) {
            cx.prune_children(&parent)?;
        }
        if bugs.contains(&Bug::UnknownField) {
            cx.client().api::<ConfigMap>().merge_patch(&key, &json!({"immutible": false}))?;
        }
        Ok(Outcome::requeue_after(Duration::from_secs(3_600)))
    })
}

/// The check and the object of each finding.
fn findings(cluster: &Cluster, bugs: &'static [Bug], changes: &[(&str, &str)]) -> Vec<String> {
    let factory: Factory = cluster.factory().unwrap();
    start(&factory, bugs);
    for (name, data) in changes {
        cluster
            .apply(&format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}}}, data: {data}}}"))
            .unwrap();
        cluster.wait_idle(&factory).unwrap();
    }
    let report = cluster.check(&factory, move |factory| Ok(start(factory, bugs))).unwrap();
    assert!(report.inapplicable.is_empty(), "{report}");
    report.findings.iter().map(|it| format!("{} {}", it.id.split('/').next().unwrap(), it.object)).collect()
}

const CHANGES: [(&str, &str); 4] =
    [("settings", "{level: low}"), ("parent", "{child: a}"), ("parent", "{child: b}"), ("settings", "{level: high}")];

#[test]
#[ignore = "heavy"]
fn heavy_check_finds_what_the_waits_have_hidden_and_passes_the_correct_twin() {
    let findings = |bugs| findings(&Cluster::simulated().unwrap(), bugs, &CHANGES);
    assert_eq!(findings(&[Bug::NoPrune]), ["history secrets default/a"]);
    assert_eq!(findings(&[Bug::UntrackedRead]), ["restart secrets default/b"]);
    assert_eq!(findings(&[]), [""; 0]);
}

fn check_finds_a_random_child_and_a_warning(cluster: Cluster) {
    let findings = findings(&cluster, &[Bug::RandomChild, Bug::UnknownField], &CHANGES[..2]);
    assert_eq!(findings, ["restart secrets default/a", "warning configmaps default/parent"]);
}

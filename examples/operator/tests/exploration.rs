//! Reruns the operator with crashes, lost responses, stale caches and failovers.

use example_operator::tasks::{Release, declare, operator};
use informer_testkit::Explorer;
use informer_tokio::prelude::*;
use serde_json::json;
use std::sync::Arc;

const APP: &str =
    "{apiVersion: example.com/v1, kind: App, metadata: {name: a}, spec: {image: i, replicas: 1, secret: s, args: [x]}}";
const SECRET: &str = "{apiVersion: v1, kind: Secret, metadata: {name: s}, stringData: {password: old}}";

fn with_steps(explorer: Explorer<Factory>) -> Explorer<Factory> {
    explorer
        .manifest(SECRET)
        .step("create", |cluster| cluster.apply(APP))
        .step("delete", |cluster| cluster.delete("apps", "a"))
        .step("create again", |cluster| cluster.apply(APP))
        .step("shrink and rotate", |cluster| {
            cluster.patch("apps", "a", &json!({"spec": {"replicas": 2, "args": null, "service": false}}))?;
            cluster.apply(&SECRET.replace("old", "new"))
        })
}

fn assert_passes(explorer: Explorer<Factory>) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let report = with_steps(explorer).run().unwrap();
    report.assert_clean();
    assert!(report.runs > 50, "{report}");
}

#[test]
fn example_operator_survives_a_crash_after_its_first_write() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let report = with_steps(Explorer::operator(&operator(Release::new(None)))).replay("crash/1/1").unwrap();
    report.assert_clean();
    assert_eq!(report.runs, 1, "{report}");
}

#[test]
#[ignore = "heavy"]
fn heavy_example_operator_passes_exploration() {
    let explorer = Explorer::new(|factory: &Factory| {
        let apps = Controller::new(factory.informer()).field_manager("app-operator");
        Ok(declare(apps, Arc::new(Release::new(None))).start())
    });
    assert_passes(explorer.manifest(include_str!("../../deploy/crd.yaml")));
}

#[test]
#[ignore = "heavy"]
fn heavy_example_operator_passes_exploration_as_a_manager() {
    let explorer = Explorer::operator(&operator(Release::new(None)));
    // A manager handles these as a plain factory does.
    assert_passes(explorer.skip("failed-read").skip("conflict").skip("long-crash"));
}

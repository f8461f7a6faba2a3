//! Reruns the operator with crashes, lost responses and stale caches.

use informer_testkit::Explorer;
use serde_json::json;

#[test]
fn the_example_operator_passes_exploration() {
    const APP: &str = "{apiVersion: example.com/v1, kind: App, metadata: {name: a}, spec: {image: i, replicas: 1, secret: s, args: [x]}}";
    const SECRET: &str = "{apiVersion: v1, kind: Secret, metadata: {name: s}, stringData: {password: old}}";
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let report = Explorer::new(|factory| Ok(example_operator::tasks::setup(factory, "default")))
        .manifest(include_str!("../../deploy/crd.yaml"))
        .manifest(SECRET)
        .step("create", |cluster| cluster.apply(APP))
        .step("delete", |cluster| cluster.delete("apps", "a"))
        .step("create again", |cluster| cluster.apply(APP))
        .step("shrink and rotate", |cluster| {
            cluster.patch("apps", "a", &json!({"spec": {"replicas": 2, "args": null, "service": false}}))?;
            cluster.apply(&SECRET.replace("old", "new"))
        })
        .run()
        .unwrap();
    report.assert_clean();
    assert!(report.runs > 50, "{report}");
}

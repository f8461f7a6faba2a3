//! Children whose CRD changes its versions, and CRDs as children.

use super::*;

/// The CRD of `Widget`. The last version is the stored one.
fn widgets(versions: &[&str]) -> Value {
    let mut crd = definition("Widget");
    let template = crd["spec"]["versions"][0].take();
    let version = |name: &&str| {
        with(template.clone(), &[("/name", json!(name)), ("/storage", json!(versions.last() == Some(name)))])
    };
    crd["spec"]["versions"] = versions.iter().map(version).collect();
    crd
}

#[test]
#[ignore = "needs a live cluster"]
fn crd_that_drops_a_stored_version_keeps_its_objects_and_their_entries_are_rewritten() {
    let cluster = scene::new_cluster();
    let mut definitions = Scene::on(&cluster, "versions-crd", "Global");
    definitions.also_manage("CustomResourceDefinition");
    let crd = |versions: &[&str]| option(widgets(versions), "recreate");
    definitions.reach(&[crd(&["v1"])]);
    definitions.reach(&[crd(&["v1", "v2"])]);

    let mut scene = Scene::on(&cluster, "versions", "Map");
    scene.also_manage("Widget");
    let widget =
        |size: u64| object("Widget", "w", json!({"spec": {"size": size, "dropped": (size == 1).then_some(true)}}));
    scene.reach(&[widget(1)]);
    let old_path = scene.path("Widget", "w?fieldManager=old").replace("/v2/", "/v1/");
    scene.admin.must("PATCH", &old_path, &json!({"spec": {"theirs": 1}}).to_string());
    let uid = scene.uid("Widget", "w");

    assert_refused(definitions.want(&[crd(&["v2"])]), ErrorKind::Invalid, "storedVersions");
    assert_eq!(scene.uid("Widget", "w"), uid);

    let stored_versions = json!({"status": {"storedVersions": ["v2"]}});
    definitions.send("PATCH", "CustomResourceDefinition", "widgets.children.test/status", stored_versions);
    definitions.reach(&[crd(&["v2"])]);
    let apply = || {
        scene.admin.ask(
            "APPLY",
            &scene.path("Widget", "w?fieldManager=user&dryRun=All"),
            &object("Widget", "w", json!({"spec": {"user": 1}})).to_string(),
        )
    };
    eventually("the dropped version", || apply().status == 500);
    scene.reach(&[widget(2)]);
    assert_eq!(
        (scene.get("Widget", "w")["spec"].take(), scene.uid("Widget", "w")),
        (json!({"size": 2, "theirs": 1}), uid)
    );
    assert_eq!(apply().status, 200);
}

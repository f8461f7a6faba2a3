//! Children that outlive their parent, are skipped, or run once, and the cost of a cleanup.

use super::*;

fn job(image: &str, options: &str) -> Value {
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "migrate", "image": image}]});
    let spec = json!({"ttlSecondsAfterFinished": 0, "backoffLimit": 0, "template": {"spec": pod}});
    option(object("Job", "migrate", json!({"spec": spec})), options)
}

fn await_condition(scene: &Scene, condition: &str) {
    scene.kubectl(&format!("wait job/migrate --for=condition={condition} --timeout=60s"));
}

#[test]
#[ignore = "needs a live cluster"]
fn child_outlives_its_parent_and_returns_to_the_next_one() {
    let scene = live("lifetime-outlive");
    let password = |value: &str| option(secret(value), "create_only outlive_parent");
    scene.reach(&[option(secret("first"), "create_only"), map("settings", "1", ""), map("plain", "", "")]);
    scene.reach(&[password("second"), map("settings", "1", "outlive_parent"), map("plain", "", "")]);
    let uid = scene.uid("Secret", "db");

    // There is no owner reference to wake the parent.
    scene.set_automatic(true);
    scene.run().unwrap();
    scene.kubectl("delete configmap/settings");
    eventually("the repair", || scene.get("ConfigMap", "settings")["data"]["v"] == "1");
    scene.set_automatic(false);

    scene.reach(&[map("plain", "", "")]);
    scene.kubectl("delete map/parent --cascade=foreground");
    assert!(scene.get("ConfigMap", "plain").is_null() && !scene.get("ConfigMap", "settings").is_null());
    scene.create(&object("Map", "parent", json!({})));
    scene.reach(&[password("third")]);
    assert_eq!((scene.uid("Secret", "db"), &scene.applied()[0]["data"]["pw"]), (uid, &json!("Zmlyc3Q=")));

    let rival = scene.create(&object("Map", "other", json!({})));
    let marker = format!("1 {} 0 keep test", rival["metadata"]["uid"].as_str().unwrap());
    scene.send("PATCH", "Secret", "db", json!({"metadata": {"annotations": {"informer-child": marker}}}));
    assert_refused(scene.run(), ErrorKind::NameTaken, "it belongs to the parent with uid");
}

#[test]
#[ignore = "needs a live cluster"]
fn kept_child_stays_with_a_living_parent_that_is_not_cached() {
    let scene = live("lifetime-uncached");
    let children = ["a", "b", "c"].map(|name| map(name, "ours", "create_only outlive_parent"));
    // The watch is held, so the cache lacks the other parents as it would lack those of another shard.
    scene.set_spec(json!({"children": children}));
    scene.catch_up();
    scene.proxy.hold();
    for (name, kind, plural) in [("a", "Atomic", "atomics"), ("b", "Map", ""), ("c", "Map", "")] {
        let uid = scene.create(&object(kind, name, json!({})))["metadata"]["uid"].take();
        let uid = uid.as_str().unwrap();
        let mut annotations = json!({"informer-child": format!("1 {uid} 0 keep test")});
        if !plural.is_empty() {
            annotations["informer-child-parent"] =
                format!("1 {uid} children.test/v1 {kind} {plural} elsewhere/{name}").into();
        }
        scene.create(&with(map(name, "theirs", ""), &[("/metadata/annotations", annotations)]));
    }
    let stored = || children.each_ref().map(|child| scene.stored(child));
    let before = stored();
    assert_refused(scene.run_stale(), ErrorKind::NameTaken, r#"the Atomic "a""#);
    assert_eq!(stored(), before);

    scene.proxy.release();
    scene.kubectl("delete atomic/a map/b map/c");
    scene.converge();
    let marker = |child: Value| child["metadata"]["annotations"]["informer-child"].as_str().unwrap().to_string();
    assert!(stored().map(marker).iter().all(|marker| marker.contains(&scene.uid("Map", "parent"))));
}

#[test]
#[ignore = "needs a live cluster"]
fn adoptions_of_children_without_a_record_of_their_parent_share_one_list() {
    let scene = live("lifetime-list");
    let children =
        Vec::from_iter((0..10).map(|number| map(&format!("kept{number}"), "", "create_only outlive_parent")));
    for (number, child) in children.iter().enumerate() {
        let marker = json!({"informer-child": format!("1 gone-{number} 0 keep test")});
        scene.create(&with(child.clone(), &[("/metadata/annotations", marker)]));
    }
    scene.set_spec(json!({"children": children}));
    scene.catch_up();
    let start = scene.proxy.requests().len();
    scene.run_stale().unwrap();
    let lists = scene.proxy.requests().split_off(start).into_iter().filter(|line| line.contains("/maps?limit="));
    assert_eq!((lists.count(), scene.take_changes().len()), (1, 10));
}

#[test]
#[ignore = "needs a live cluster"]
fn skipped_child_is_neither_repaired_nor_pruned() {
    let scene = live("lifetime-skip");
    scene.reach(&[map("skipped", "1", ""), map("pruned", "1", "")]);
    scene.edit(&map("skipped", "", ""), &[("/data/v", json!("2"))]);
    assert_eq!(scene.want(&[map("skipped", "", "skip"), map("missing", "", "skip")]).unwrap(), "GET DELETE");
    assert_eq!(
        ["skipped", "pruned"].map(|name| scene.get("ConfigMap", name)["data"]["v"].take()),
        [json!("2"), Value::Null]
    );
    scene.reach(&[]);
    assert_eq!(scene.get("ConfigMap", "skipped"), Value::Null);
}

#[test]
#[ignore = "needs a live cluster"]
fn job_runs_once_although_its_ttl_removes_it() {
    let mut scene = live("lifetime-once");
    let assert_has_run = |scene: &Scene| {
        scene.converge();
        assert_eq!((scene.get("Job", "migrate"), &scene.applied()[0]["status"]["succeeded"]), (Value::Null, &json!(1)));
    };
    // It finishes while the controller is down.
    scene.want(&[job("v1", "run_once")]).unwrap();
    await_condition(&scene, "Complete");
    scene.restart();
    scene.converge();
    eventually("the TTL", || scene.get("Job", "migrate").is_null());
    assert_has_run(&scene);
    scene.assert_rests();

    let parent = object("Map", "parent", json!({"spec": {"children": [job("v2", "run_once")]}}));
    scene.kubectl_with("replace", &[parent]);
    assert_has_run(&scene);
    scene.restore(&[map("other", "", "")].map(|child| scene.create(&child)), "create");
    assert_has_run(&scene);

    // With `recreate`, each template runs once.
    assert_eq!(scene.want(&[job("v1", "run_once recreate")]).unwrap(), "");
    scene.want(&[job("v2", "run_once recreate")]).unwrap();
    await_condition(&scene, "Complete");
    scene.converge();
    eventually("the TTL", || scene.get("Job", "migrate").is_null());
    assert_has_run(&scene);

    // It runs again after another template has failed, and then not for a change that keeps the template.
    let lasting = |image| with(job(image, "run_once recreate"), &[("/spec/ttlSecondsAfterFinished", Value::Null)]);
    scene.want(&[lasting("fails")]).unwrap();
    await_condition(&scene, "Failed");
    scene.reach(&[lasting("v2")]);
    await_condition(&scene, "Complete");
    scene.converge();
    let uid = scene.uid("Job", "migrate");
    scene.reach(&[with(lasting("v2"), &[("/spec/completions", json!(2))])]);
    assert_eq!(scene.uid("Job", "migrate"), uid);

    scene.reach(&[]);
    assert_eq!(scene.get("Map", "parent")["metadata"]["annotations"], Value::Null);
}

#[test]
#[ignore = "needs a live cluster"]
fn failed_job_stays_until_it_is_deleted_and_then_runs_again() {
    let scene = live("lifetime-failed");
    scene.want(&[job("fails", "run_once")]).unwrap();
    await_condition(&scene, "Failed");
    let failed = scene.uid("Job", "migrate");
    assert_eq!((scene.run().unwrap(), scene.uid("Job", "migrate")), (String::new(), failed.clone()));
    scene.kubectl("delete job/migrate");
    scene.converge();
    assert!(![String::new(), failed].contains(&scene.uid("Job", "migrate")));
}

#[test]
#[ignore = "needs a live cluster"]
fn cleanup_deletes_each_child_once() {
    let mut scene = live("lifetime-cleanup");
    scene.add_cleanup();
    let held = json!({"metadata": {"finalizers": ["example.com/hold"]}});
    let names: Vec<_> = (0..20).map(|n| format!("held{n}")).collect();
    scene.reach(&Vec::from_iter(names.iter().map(|name| object("ConfigMap", name, held.clone()))));
    scene.send("DELETE", "Map", "parent", json!({}));
    scene.set_spec(json!({"cleanup": true}));
    let start = scene.proxy.requests().len();
    scene.set_automatic(true);
    assert_refused(scene.run(), ErrorKind::TryAgain, "which is being deleted");
    for name in &names {
        scene.send("PATCH", "ConfigMap", name, json!({"metadata": {"finalizers": null}}));
    }
    eventually("the cleanup", || scene.result() == Some(Ok(())));
    let mut calls = scene.calls_since(start);
    // Each run of the cleanup reads the parent, and no child is read.
    let reads = scene.proxy.requests().split_off(start);
    assert!(!reads.iter().any(|line| line.starts_with("GET") && line.contains("/configmaps/")), "{reads:?}");
    calls.retain(|method| method != "GET");
    assert_eq!(calls, ["DELETE"; 20]);
}

//! Ownership, pruning, the options of a child, and status.

use super::*;

fn owner(of: &Value) -> Value {
    json!([{"apiVersion": of["apiVersion"], "kind": of["kind"], "name": of["metadata"]["name"], "uid": of["metadata"]["uid"], "controller": true}])
}

/// Each run of a cleanup reads the parent. A run that an event has started may have done so before `calls` began.
#[track_caller]
fn assert_only_reads(calls: &str) {
    assert!(calls.split_whitespace().all(|method| method == "GET"), "{calls}");
}

#[test]
#[ignore = "needs a real API server"]
fn another_owners_object_is_never_taken_even_on_a_stale_cache() {
    let scene = Scene::new("children-owners", "Map");
    let other = owner(&scene.create(&map("other", "", "")));
    // The same field manager, which the server would let replace the owner.
    let theirs = |name: &str| {
        let body = object("ConfigMap", name, json!({"metadata": {"ownerReferences": other}}));
        scene.send("APPLY", "ConfigMap", &format!("{name}?fieldManager=test"), body)
    };
    scene.want(&[map("changed", "1", ""), map("pruned", "1", "")]).unwrap();
    scene.proxy.hold();
    for name in ["missed", "changed", "pruned"] {
        scene.set_spec(json!({"children": Vec::from_iter((name != "pruned").then(|| map(name, "2", "adopt")))}));
        scene.catch_up();
        let before = theirs(name);
        match name {
            "pruned" => assert_eq!(scene.run_stale().unwrap(), "GET DELETE GET"),
            _ => assert_refused(scene.run_stale(), ErrorKind::NameTaken, "is controlled by the ConfigMap \"other\""),
        }
        assert_eq!(scene.get("ConfigMap", name), before);
    }
}

#[test]
#[ignore = "needs a real API server"]
fn adoption_is_explicit_and_removes_the_previous_authors_fields() {
    let scene = Scene::new("children-adoption", "Map");
    for (name, owners) in [("loose", Value::Null), ("legacy", owner(&scene.get("Map", "parent")))] {
        scene.create(&object(
            "ConfigMap",
            name,
            json!({"metadata": {"ownerReferences": owners}, "data": {"v": "0", "old": ""}}),
        ));
        scene.send("PATCH", "ConfigMap", &format!("{name}?fieldManager=third"), json!({"data": {"third": ""}}));
    }
    assert_refused(scene.want(&[map("loose", "1", "")]), ErrorKind::NameTaken, "Child::adopt");
    scene.want(&[map("loose", "1", "adopt"), map("legacy", "1", "")]).unwrap();
    for name in ["loose", "legacy"] {
        assert_eq!(scene.get("ConfigMap", name)["data"], json!({"v": "1", "third": ""}));
    }
    assert_eq!(scene.run().unwrap(), "");
}

#[test]
#[ignore = "needs a real API server"]
fn pruning_spares_kept_and_foreign_children_and_create_only_is_not_overwritten() {
    let scene = Scene::new("children-options", "Map");
    let children = |password| [map("password", password, "create_only"), map("volume", "", "keep")];
    assert_eq!(scene.want(&children("first")).unwrap(), "GET PATCH PATCH PATCH", "two are for the creation note");
    assert_eq!(scene.want(&children("second")).unwrap(), "");
    let password = scene.get("ConfigMap", "password");
    assert_eq!(password["data"]["v"], "first");
    let copied = json!({"annotations": password["metadata"]["annotations"], "ownerReferences": owner(&password)});
    scene.create(&object("ConfigMap", "grandchild", json!({"metadata": copied})));
    scene.create(&object(
        "ConfigMap",
        "sibling",
        json!({"metadata": {"ownerReferences": password["metadata"]["ownerReferences"]}}),
    ));
    assert_eq!(scene.want(&[]).unwrap(), "GET DELETE PATCH", "the note goes too");
    assert_eq!(scene.get("ConfigMap", "password"), Value::Null);
}

#[test]
#[ignore = "needs a real API server"]
fn stale_or_terminating_parent_neither_prunes_nor_creates() {
    let mut scene = Scene::new("children-stale", "Map");
    scene.add_cleanup();
    scene.want(&[map("a", "", "")]).unwrap();
    scene.proxy.hold();
    scene.set_spec(json!({}));
    scene.catch_up();
    scene.set_spec(json!({"children": [map("a", "", "")]}));
    let error = scene.run_stale().unwrap_err();
    assert!(error.starts_with(scene::AFTER_RECONCILER) && error.contains("has changed on the server"), "{error}");

    scene.send("DELETE", "Map", "parent", json!({"propagationPolicy": "Orphan"}));
    assert_refused(scene.want(&[map("b", "", "")]), ErrorKind::TryAgain, "its parent is being deleted");
    assert_only_reads(&scene.want(&[]).unwrap());
    scene.set_spec(json!({"cleanup": true}));
    assert_only_reads(&scene.run().unwrap());
    // The finalizer `orphan` goes.
    scene.send("PATCH", "Map", "parent", json!({"metadata": {"finalizers": ["children.test/cleanup"]}}));
    assert_eq!(scene.run().unwrap().replace("GET ", ""), "DELETE");
    assert_eq!(scene.get("ConfigMap", "a"), Value::Null);
}

#[test]
#[ignore = "needs a real API server"]
fn delete_children_fails_until_they_are_gone() {
    let mut scene = Scene::new("children-cleanup", "Map");
    scene.add_cleanup();
    let service = object("Service", "s", json!({"spec": {"ports": [{"port": 80}]}}));
    scene.want(&[map("held", "", ""), service]).unwrap();
    scene.send("PATCH", "ConfigMap", "held", json!({"metadata": {"finalizers": ["example.com/a"]}}));
    scene.send("DELETE", "ConfigMap", "held", json!({}));
    assert_refused(scene.run(), ErrorKind::TryAgain, "it is being deleted");
    scene.send("DELETE", "Map", "parent", json!({}));
    scene.set_spec(json!({"cleanup": true}));
    for _ in 0..2 {
        assert_refused(scene.run(), ErrorKind::TryAgain, "waiting for ConfigMap children-cleanup/held");
        assert_eq!(scene.get("Service", "s"), Value::Null);
    }
    scene.send("PATCH", "ConfigMap", "held", json!({"metadata": {"finalizers": null}}));
    assert_only_reads(&scene.run().unwrap());
}

#[test]
#[ignore = "needs a real API server"]
fn create_only_child_gets_the_labels_that_its_informer_selects() {
    let mut scene = Scene::new("children-labels", "Map");
    scene.selector = "ours=yes,!theirs".parse().unwrap();
    scene.restart();
    scene.create(&map("password", "old", ""));
    let mut child = map("password", "new", "create_only adopt");
    child["metadata"]["labels"] = json!({"ours": "yes", "only": "at-creation"});
    for labels in [json!({}), json!({"ours": null}), json!({"theirs": ""})] {
        scene.send("PATCH", "ConfigMap", "password", json!({"metadata": {"labels": labels}}));
        scene.want(&[child.clone()]).unwrap();
        let stored = scene.get("ConfigMap", "password");
        assert_eq!((&stored["metadata"]["labels"], &stored["data"]["v"]), (&json!({"ours": "yes"}), &json!("old")));
        assert_eq!(scene.run().unwrap(), "");
    }
}

#[test]
#[ignore = "needs a real API server"]
fn malformed_child_is_rejected_and_not_an_unknown_outcome() {
    let scene = Scene::new("children-malformed", "Map");
    for mut container in [
        json!({"env": [{"name": "A", "value": "1"}, {"name": "A", "value": "2"}]}),
        json!({"misspelt": 1}),
        json!({"resources": {"limits": {"memory": "x"}}}),
    ] {
        (container["name"], container["image"]) = ("app".into(), "i".into());
        let child = object("Deployment", "c", workload("a", json!({"containers": [container]})));
        assert_refused(scene.want(&[child]), ErrorKind::Rejected, "500");
    }
}

#[test]
#[ignore = "needs a real API server"]
fn recreation_needs_the_option_and_a_valid_replacement() {
    let scene = Scene::new("children-recreate", "Map");
    let want = |label: &str, image: &str, option: &str| {
        let mut child =
            object("Deployment", "c", workload(label, json!({"containers": [{"name": "app", "image": image}]})));
        child["option"] = option.into();
        scene.want(&[child])
    };
    want("a", "i", "").unwrap();
    let first = scene.get("Deployment", "c");
    assert_refused(want("b", "i", ""), ErrorKind::Invalid, "immutable");
    assert_refused(want("b", "", "recreate"), ErrorKind::Refused, "image");
    assert_refused(want("b", "", "recreate"), ErrorKind::Refused, "immutable");
    assert_refused(want("b", "i", "keep recreate"), ErrorKind::Refused, "exclude each other");
    assert_eq!(scene.get("Deployment", "c"), first);
    want("b", "i", "recreate").unwrap();
    assert_eq!(scene.get("Deployment", "c")["spec"]["selector"]["matchLabels"]["app"], "b");
}

#[test]
#[ignore = "needs a real API server"]
fn status_keeps_other_writers_conditions_in_map_and_atomic_lists() {
    for kind in ["Map", "Atomic"] {
        let mut scene = Scene::new(&format!("status-{}", kind.to_lowercase()), kind);
        scene.proxy.hold();
        for (round, fields) in
            [json!({"a": 1, "b": {"x": 1, "y": 2}}), json!({"b": {"x": 1}}), json!({})].into_iter().enumerate()
        {
            scene.set_spec(json!({"status": fields, "done": round == 1}));
            scene.catch_up();
            // The cache misses this write. In a map list it must not conflict with ours.
            let theirs = json!({"type": "Other", "status": round.to_string(), "lastProbeTime": "then"});
            let body = object(kind, "parent", json!({"status": {"theirs": round, "conditions": [theirs]}}));
            scene.send("APPLY", kind, &format!("parent/status?fieldManager=other&force={}", kind == "Atomic"), body);
            scene.run_stale().unwrap();

            let mut status = scene.get(kind, "parent")["status"].take();
            let mut expected = fields;
            let conditions = status.as_object_mut().unwrap().remove("conditions").unwrap();
            expected["theirs"] = round.into();
            assert_eq!((status, &conditions[0]), (expected, &theirs));
            assert_eq!(
                (conditions[1]["status"] == "True", &conditions[1]["observedGeneration"]),
                (round == 1, &json!(round + 2))
            );
            assert_eq!(scene.run().unwrap(), "");
        }
        scene.proxy.release();
        scene.restart();
        assert_eq!(scene.run().unwrap(), "");
    }
}

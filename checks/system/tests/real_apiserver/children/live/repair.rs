//! Every edit is repaired, and what is harmless stays.

use super::*;

/// What the server would store for a new object of this child.
fn fresh(scene: &Scene, child: &Value) -> Value {
    let child = with(child.clone(), &[("/metadata/name", json!("fresh")), ("/option", Value::Null)]);
    scene.send("POST", child["kind"].as_str().unwrap(), "?dryRun=All", child.clone())
}

fn managers(object: &Value) -> Vec<String> {
    let entries = object["metadata"]["managedFields"].as_array().unwrap().iter();
    entries
        .map(|entry| format!("{} {}", entry["manager"].as_str().unwrap(), entry["operation"].as_str().unwrap()))
        .collect()
}

#[test]
#[ignore = "needs a live cluster"]
fn edits_that_an_apply_cannot_undo_are_repaired_with_few_requests() {
    let mut scene = live("repair-edits");
    let unnamed = object("Service", "plain", json!({"spec": {"type": "NodePort", "ports": [{"port": 80}]}}));
    let children = [option(stateful_set(), "recreate"), deployment(), service(), unnamed.clone(), budget()];
    scene.reach(&children);
    let uids = children.each_ref().map(|child| scene.stored(child)["metadata"]["uid"].take());
    let sidecar = json!({"name": "proxy", "image": "proxy", "ports": [{"name": "admin", "containerPort": 9901}]});
    let additions = [("APP/env/-", json!({"name": "DEBUG", "value": "1"})), ("POD/containers/-", sidecar)];
    scene.edit(&deployment(), &additions);
    scene.edit(&service(), &[("/spec/ports/-", json!({"name": "debug", "port": 81}))]);

    let tcp = json!({"tcpSocket": {"port": 5432}});
    let two_named = json!([{"name": "a", "port": 8080}, {"name": "b", "port": 81}]);
    let cases = [
        (service(), vec![("/spec/ports/0/port", json!(8080))]),
        (unnamed.clone(), vec![("/spec/ports/0/port", json!(8080))]),
        (unnamed, vec![("/spec/ports", two_named)]),
        (budget(), vec![("/spec/maxUnavailable", Value::Null), ("/spec/minAvailable", json!(2))]),
        (deployment(), vec![("APP/ports/0/containerPort", json!(5433))]),
        (deployment(), vec![("APP/env/0/valueFrom", Value::Null), ("APP/env/0/value", json!("x"))]),
        (
            deployment(),
            vec![("APP/env/1/value", Value::Null), ("APP/env/1/valueFrom", at(&deployment(), "APP/env/0/valueFrom"))],
        ),
        (deployment(), vec![("APP/readinessProbe", tcp.clone())]),
        (stateful_set(), vec![("POD/volumes/0/configMap", Value::Null), ("POD/volumes/0/emptyDir", json!({}))]),
        (
            stateful_set(),
            vec![("APP/readinessProbe", tcp), ("APP/ports/0/containerPort", json!(1)), ("/spec/replicas", json!(2))],
        ),
    ];
    for (child, edit) in cases {
        let before = scene.stored(&child);
        scene.edit(&child, &edit);
        let start = scene.proxy.requests().len();
        scene.converge();
        let calls = scene.calls_since(start);
        let mut after = scene.stored(&child);
        if child["metadata"]["name"] == "plain" {
            after["spec"]["ports"][0]["nodePort"] = before["spec"]["ports"][0]["nodePort"].clone();
        }
        assert_eq!(after["spec"], before["spec"], "{edit:?}");
        assert!(calls.len() <= 40 && !calls.contains(&"DELETE".into()), "{edit:?}: {calls:?}");
        assert_eq!(Vec::from_iter(managers(&after).iter().filter(|name| name.starts_with("test"))), ["test Apply"]);
        println!("{} dry runs for {edit:?}", calls.iter().filter(|call| *call == "DRY").count());
    }
    scene.kubectl("set env statefulset/db PW=x");
    scene.take_changes();
    scene.converge();
    let removed = r#"removed spec.template.spec.containers[name="db"].env[name="PW"].value"#;
    assert_eq!(
        scene.take_changes(),
        [format!("repaired StatefulSet repair-edits/db: {removed}, which the desired fields exclude")]
    );
    assert_eq!(children.each_ref().map(|child| scene.stored(child)["metadata"]["uid"].take()), uids);
    scene.assert_rests();
}

#[test]
#[ignore = "needs a live cluster"]
fn own_changes_remove_only_the_defaults_and_additions_that_they_exclude() {
    let mut scene = live("repair-own");
    scene.reach(&[deployment(), stateful_set()]);
    let mounts = json!([{"name": "config", "mountPath": "/a"}, {"name": "logs", "mountPath": "/b"}]);
    let additions = [
        ("POD/volumes/-", json!({"name": "logs", "emptyDir": {}})),
        ("POD/containers/-", json!({"name": "proxy", "image": "proxy", "volumeMounts": mounts})),
        ("APP/resources/limits", json!({"cpu": "1", "memory": "1Gi"})),
    ];
    scene.edit(&deployment(), &additions);

    let changes = [
        ("/spec/strategy", json!({"type": "Recreate"})),
        ("APP/resources/requests/cpu", json!(2)),
        ("APP/volumeMounts", Value::Null),
        ("POD/volumes", Value::Null),
    ];
    let on_delete = with(stateful_set(), &[("/spec/updateStrategy", json!({"type": "OnDelete"}))]);
    scene.reach(&[with(deployment(), &changes), on_delete.clone()]);
    let stored = scene.stored(&deployment());
    assert_eq!(stored["spec"]["strategy"], json!({"type": "Recreate"}));
    assert_eq!(at(&stored, "APP/resources"), json!({"limits": {"memory": "1Gi"}, "requests": {"cpu": "2"}}));
    assert_eq!(at(&stored, "POD/containers/1/volumeMounts"), json!([mounts[1]]));
    assert_eq!(scene.stored(&on_delete)["spec"], fresh(&scene, &on_delete)["spec"]);
    scene.assert_rests();

    // No second owner keeps a repaired field once it is dropped.
    scene.reach(&[stateful_set()]);
    assert_eq!(scene.stored(&on_delete)["spec"], fresh(&scene, &stateful_set())["spec"]);
}

#[test]
#[ignore = "needs a live cluster"]
fn unchanged_failure_is_not_diagnosed_again() {
    let scene = live("repair-repeat");
    scene.reach(&[stateful_set()]);
    let larger = with(stateful_set(), &[("/spec/volumeClaimTemplates", claim_templates("2Gi"))]);
    let dry_runs = |children: &[Value], cause: &str| {
        let start = scene.proxy.requests().len();
        let result = if children.is_empty() { scene.run() } else { scene.want(children) };
        assert_refused(result, ErrorKind::Invalid, cause);
        scene.calls_since(start).iter().filter(|call| *call == "DRY").count()
    };
    assert_eq!([dry_runs(&[larger], "Child::recreate"), dry_runs(&[], "Child::recreate")], [3, 0]);
    let invalid = with(stateful_set(), &[("/spec/replicas", json!(-1))]);
    assert_eq!([dry_runs(&[invalid], "replicas"), dry_runs(&[], "replicas")], [1, 0]);
}

#[test]
#[ignore = "needs a live cluster"]
fn replaced_child_is_recognised_also_after_a_restart() {
    let mut scene = live("repair-replace");
    let children = [map("settings", "1", ""), map("password", "first", "create_only"), secret("a"), service()];
    scene.reach(&children);
    let uids = children.each_ref().map(|child| scene.stored(child)["metadata"]["uid"].take());
    for cache in [Cache::Whole, Cache::MetadataOnly, Cache::WithoutManagedFields] {
        let edited = with(service(), &[("/spec/ports/0/port", json!(8080))]);
        scene.kubectl_with("replace", &[map("settings", "2", ""), map("password", "second", ""), secret("b"), edited]);
        scene.cache = cache;
        scene.restart();
        scene.converge();
        let stored = children.each_ref().map(|child| scene.stored(child));
        assert_eq!(stored.each_ref().map(|child| child["metadata"]["uid"].clone()), uids);
        assert!(stored.iter().all(|child| child["metadata"]["ownerReferences"][0]["name"] == "parent"));
        let values = [&stored[0]["data"]["v"], &stored[1]["data"]["v"], &stored[2]["data"]["pw"]];
        assert_eq!(values, ["1", "second", "YQ=="]);
        assert_eq!(stored[3]["spec"]["ports"].as_array().unwrap().len(), 1);
        assert_eq!(scene.take_changes().iter().filter(|line| line.starts_with("adopted")).count(), 4);
    }
}

#[test]
#[ignore = "needs a live cluster"]
fn freed_name_wakes_the_parent() {
    let mut scene = live("repair-name");
    for selector in ["", "ours=yes"] {
        scene.selector = selector.parse().unwrap();
        scene.restart();
        let name = format!("taken{}", selector.len());
        scene.create(&map(&name, "theirs", ""));
        let child = with(map(&name, "ours", ""), &[("/metadata/labels", json!({"ours": "yes"}))]);
        scene.send("PATCH", "Map", "parent", json!({"metadata": {"labels": {"ours": "yes"}}}));
        scene.set_automatic(true);
        assert_refused(scene.want(&[child]), ErrorKind::NameTaken, "Child::adopt");
        scene.kubectl(&format!("delete configmap {name}"));
        eventually("the child", || scene.get("ConfigMap", &name)["data"]["v"] == "ours");
    }
}

#[test]
#[ignore = "needs a live cluster"]
fn drift_that_managed_fields_do_not_show_is_repaired() {
    let mut scene = live("repair-silent");
    let values = json!({"spec": {"a": {"enabled": false}, "b": {"count": 0}, "c": {"list": []}}});
    let values = object("Atomic", "values", values);
    for cache in [Cache::Whole, Cache::MetadataOnly, Cache::WithoutManagedFields] {
        scene.cache = cache;
        scene.restart();
        let with_account = with(deployment(), &[("POD/serviceAccountName", json!("admin"))]);
        scene.reach(&[secret("a"), values.clone(), with_account]);
        let theirs = object("Secret", "db", json!({"stringData": {"pw": "theirs"}}));
        scene.kubectl_with("apply --server-side", &[theirs]);
        scene.reach(&[secret("a"), values.clone(), deployment()]);
        assert_eq!(scene.get("Secret", "db")["data"]["pw"], "YQ==", "{cache:?}");
        assert_eq!(scene.stored(&deployment())["spec"], fresh(&scene, &deployment())["spec"], "{cache:?}");

        for pointer in ["/spec/a/enabled", "/spec/b/count", "/spec/c/list"] {
            scene.edit(&values, &[(pointer, Value::Null)]);
            scene.restart();
            scene.converge();
            assert_eq!(scene.stored(&values)["spec"], values["spec"], "{cache:?}");
        }
    }
}

#[test]
#[ignore = "needs a live cluster"]
fn outdated_owner_reference_is_corrected_so_that_the_child_is_collected() {
    let scene = live("repair-owner");
    let children = [map("password", "", "create_only"), map("kept", "", "keep"), map("plain", "", "")];
    scene.reach(&children);
    for child in &children {
        scene.edit(child, &[("/metadata/ownerReferences/0/apiVersion", json!("children.test/v1beta1"))]);
    }
    scene.reach(&[children[0].clone(), children[2].clone()]);
    scene.kubectl("delete map parent");
    eventually("the collection", || children.iter().all(|child| scene.stored(child).is_null()));
}

#[test]
#[ignore = "needs a live cluster"]
fn transform_does_not_turn_pruning_off_silently() {
    let mut scene = live("repair-transform");
    scene.cache = Cache::Without("annotations");
    scene.restart();
    scene.reach(&[map("pruned", "", ""), map("kept", "", "keep")]);
    scene.restart();
    scene.reach(&[]);
    assert_eq!(["pruned", "kept"].map(|name| scene.get("ConfigMap", name).is_null()), [true, false]);

    scene.cache = Cache::Without("ownerReferences");
    scene.restart();
    scene.reach(&[map("hidden", "", "")]);
    assert!(
        scene.log().contains("configmaps: the cached type or its transform drops ownerReferences"),
        "{}",
        scene.log()
    );
}

#[test]
#[ignore = "needs a live cluster"]
fn aggregated_cluster_role_keeps_the_rules_of_the_control_plane() {
    let mut scene = Scene::new("repair-aggregation", "Global");
    let rules = json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}]);
    let labels = json!({"children.test/aggregate": "true"});
    scene.create(&object("ClusterRole", "part", json!({"metadata": {"labels": labels}, "rules": rules})));
    let aggregation = json!({"clusterRoleSelectors": [{"matchLabels": labels}]});
    let role = object("ClusterRole", "whole", json!({"aggregationRule": aggregation, "rules": []}));
    scene.reach(std::slice::from_ref(&role));
    eventually("the aggregation", || scene.stored(&role)["rules"] == rules);
    scene.assert_rests();
    scene.want(&[with(role, &[("/metadata/labels", json!({"a": "b"}))])]).unwrap();
    assert_eq!(scene.applied()[0]["rules"], rules);
}

#[test]
#[ignore = "needs a live cluster"]
fn fight_slows_down_names_the_rival_and_still_repairs() {
    let scene = live("repair-fight");
    scene.reach(&[map("contested", "ours", ""), map("later", "ours", "")]);
    scene.set_automatic(true);
    let value = |name: &str| scene.get("ConfigMap", name)["data"]["v"].take();
    let overwrite = |name: &str| {
        scene.send("PATCH", "ConfigMap", &format!("{name}?fieldManager=rival"), json!({"data": {"v": "theirs"}}));
    };
    let started = std::time::Instant::now();
    for _ in 0..8 {
        overwrite("contested");
        eventually("the repair", || value("contested") == "ours");
    }
    assert!(started.elapsed() >= Duration::from_millis(500 + 1_000 + 2_000));
    let rival = r#"the field manager "rival" changes data.v"#;
    assert!(
        scene.log().contains(&format!("keeps rewriting ConfigMap repair-fight/contested; {rival}")),
        "{}",
        scene.log()
    );
    assert!(scene.problems().contains(rival), "{}", scene.problems());

    // A delayed repair holds up neither the later children nor a change of the spec.
    overwrite("contested");
    overwrite("later");
    scene.run().unwrap();
    assert_eq!(value("later"), "ours");
    scene.want(&[map("contested", "new", "")]).unwrap();
    assert_eq!(value("contested"), "new");
}

#[test]
#[ignore = "needs a live cluster"]
fn explicit_nulls_are_stored_restored_and_dropped() {
    let mut scene = live("repair-nulls");
    let values = |spec: Value| option(object("Atomic", "values", json!({"spec": {"values": spec}})), "keep_nulls");
    for spec in
        [json!({"a": {"x": 1}, "b": 1}), json!({"a": null, "b": null}), json!({"a": {"x": null}}), json!({"b": 1})]
    {
        scene.reach(&[values(spec.clone())]);
        assert_eq!(scene.get("Atomic", "values")["spec"]["values"], spec);
        scene.assert_rests();
    }
    scene.reach(&[values(json!({"a": null}))]);
    for edit in [json!(1), Value::Null] {
        scene.edit(&values(Value::Null), &[("/spec/values/a", edit)]);
        scene.converge();
        assert_eq!(scene.get("Atomic", "values")["spec"]["values"], json!({"a": null}));
    }
}

#[test]
#[ignore = "needs a live cluster"]
fn scaling_costs_no_request_beside_an_empty_list() {
    let scene = live("repair-scaling");
    scene.reach(&[with(deployment(), &[("/spec/replicas", Value::Null), ("APP/volumeMounts", json!([]))])]);
    scene.kubectl("scale deployment/pool --replicas=2");
    assert_eq!(scene.run().unwrap(), "");
}

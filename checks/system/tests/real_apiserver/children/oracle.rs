//! Random spec edits and foreign edits, with the server's own apply as the oracle. `INFORMER_FAULT_SEED` sets the seed.

use super::*;
use informer_core::rng::Rng;

/// Includes values that the server normalises, defaults or omits.
fn children(rng: &mut Rng) -> Vec<Value> {
    let mut pick = |choices: Value| choices[rng.below(choices.as_array().unwrap().len() as u64) as usize].clone();
    let [a, b, from] = [
        json!({"name": "A", "value": ""}),
        json!({"name": "B", "value": "b"}),
        json!({"name": "C", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}),
    ];
    let pod = json!({
        "nodeSelector": pick(json!([null, {"a": "1"}, {"a": "1", "b": "2"}])),
        "volumes": pick(json!([null, [], [{"name": "tmp", "emptyDir": {}}]])),
        "containers": [{
            "name": "app", "image": pick(json!(["i:1", "i:2"])), "command": [],
            "args": pick(json!([null, ["--a"], ["--a", "--skip-auth"], ["--skip-auth", "--a"]])),
            "env": pick(json!([null, [], [a, b], [b, a], [from, b, a]])),
            "ports": pick(json!([null, [{"containerPort": 53}, {"containerPort": 53, "protocol": "UDP"}]])),
            "resources": pick(json!([null, {}, {"limits": {"cpu": "0.5"}}, {"limits": {"cpu": 1, "memory": "1024Mi"}}])),
        }],
    });
    let mut deployment = workload("a", pod.clone());
    let mut set = workload("a", pod);
    deployment["spec"]["replicas"] = pick(json!([0, 2]));
    deployment["metadata"]["labels"] = pick(json!([null, {}, {"a": "1"}]));
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1024Mi"}}});
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}, "spec": claim}]);
    let ports = pick(json!([[{"name": "a", "port": 80}], [{"name": "a", "port": 80}, {"name": "b", "port": 81}]]));
    let data = json!([null, {"a": "1"}, {"a": "2"}, {"a": "1", "b": ""}]);
    let mut all = vec![
        object("Deployment", "c", deployment),
        object("StatefulSet", "c", set),
        object("Service", "c", json!({"spec": {"clusterIP": "None", "selector": {"app": "a"}, "ports": ports}})),
        object("Secret", "c", json!({"stringData": pick(data.clone())})),
        object("ConfigMap", "c", json!({"data": pick(data.clone())})),
        object("Atomic", "c", json!({"spec": {"list": pick(json!([[], [1, 2]])), "nested": pick(data)}})),
    ];
    // Configuration is not pruned beside a workload that is not ready, and here none is.
    all.retain(|child| rng.below(8) > 0 || child["kind"] == "Secret" || child["kind"] == "ConfigMap");
    all.iter_mut().for_each(remove_nulls);
    all
}

fn remove_nulls(value: &mut Value) {
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|_, field| !field.is_null());
        fields.values_mut().for_each(remove_nulls);
    }
    value.as_array_mut().into_iter().flatten().for_each(remove_nulls);
}

/// Each changes only fields that the controller sets, and fails if the child lacks them.
fn foreign_edits() -> Vec<(&'static str, Value)> {
    let full =
        |path: &str| path.replace("POD", "/spec/template/spec").replace("APP", "/spec/template/spec/containers/0");
    let remove = |path: &str| json!([{"op": "remove", "path": full(path)}]);
    let add = |path: &str, value: Value| json!([{"op": "add", "path": full(path), "value": value}]);
    let change = |path: &str, value: Value| json!([remove(path)[0], add(path, value)[0]]);
    let swap = |path: &str| json!([{"op": "move", "from": full(path) + "/1", "path": full(path) + "/0"}]);
    let mut edits = vec![
        ("Deployment", change("/spec/replicas", json!(7))),
        ("Deployment", change("/metadata/labels/a", json!("x"))),
        ("Service", add("/spec/selector/extra", json!("x"))),
        ("Service", swap("/spec/ports")),
        ("Service", remove("/spec/ports/1")),
        ("Secret", change("/data/a", json!("eA=="))),
        ("Secret", remove("/data/a")),
        ("Secret", remove("/metadata/ownerReferences")),
        ("ConfigMap", remove("/data")),
        ("ConfigMap", remove("/metadata/annotations")),
        ("ConfigMap", add("/metadata/managedFields", json!([{}]))),
        ("Atomic", change("/spec/nested/a", json!("x"))),
        ("Atomic", remove("/spec/nested/a")),
        ("Atomic", add("/spec/list/-", json!(3))),
    ];
    let of_pod = [
        swap("APP/args"),
        swap("APP/env"),
        swap("APP/ports"),
        remove("APP/env/0"),
        remove("APP/ports/0"),
        remove("POD/volumes"),
        add("APP/command", json!(["sh"])),
        add("POD/nodeSelector/x", json!("x")),
        change("APP/resources/limits/cpu", json!("3")),
    ];
    edits.extend(of_pod.into_iter().flat_map(|edit| [("Deployment", edit.clone()), ("StatefulSet", edit)]));
    edits
}

fn content(object: &Value) -> Value {
    json!([object["spec"], object["data"], object["metadata"]["labels"]])
}

fn check(scene: &Scene, wanted: &[Value], step: &str) {
    for kind in ["Deployment", "StatefulSet", "Service", "Secret", "ConfigMap", "Atomic"] {
        let live = scene.get(kind, "c");
        let Some(mut body) = wanted.iter().find(|child| child["kind"] == kind).cloned() else {
            assert_eq!(live, Value::Null, "{step}");
            continue;
        };
        assert_eq!(live["metadata"]["ownerReferences"][0]["name"], "parent", "{step}");
        // An unconditional apply, and a new object.
        for name in ["c", "new"] {
            body["metadata"]["name"] = name.into();
            let expected =
                scene.send("APPLY", kind, &format!("{name}?fieldManager=test&force=true&dryRun=All"), body.clone());
            assert!(content(&live) == content(&expected), "{step}, {name}:\n{live}\n{expected}");
        }
    }
}

#[test]
#[ignore = "needs a real API server"]
fn children_equal_an_unconditional_apply_and_a_new_object_after_any_edits() {
    let mut rng = Rng::new(std::env::var("INFORMER_FAULT_SEED").map_or(1, |seed| seed.parse().unwrap()));
    let mut scene = Scene::new("children-oracle", "Map");
    let edits = foreign_edits();
    let mut wanted = Vec::new();
    let mut drifts = 0;
    for round in 0..60 {
        let mut step = format!("round {round}");
        if round % 3 == 0 {
            wanted = children(&mut rng);
            scene.set_spec(json!({"children": wanted}));
        } else {
            // One edit for each child, so that an obvious one does not hide another.
            for kind in wanted.iter().map(|child| child["kind"].as_str().unwrap()) {
                let own: Vec<_> =
                    edits.iter().filter(|(of, _)| *of == kind).map(|(_, edit)| edit.to_string()).collect();
                let (method, edit) = own
                    .get(rng.below(own.len() as u64 + 1) as usize)
                    .map_or(("DELETE", ""), |edit| ("JSON-PATCH", edit));
                drifts += usize::from(scene.admin.ask(method, &scene.path(kind, "c"), edit).status == 200);
                step += &format!("; {kind} {method} {edit}");
            }
        }
        if rng.below(3) == 0 {
            scene.restart();
        }
        scene.run().expect(&step);
        check(&scene, &wanted, &step);

        scene.admin.ask(
            "PATCH",
            &scene.path("Deployment", "c/status"),
            &json!({"status": {"replicas": round}}).to_string(),
        );
        if rng.below(3) == 0 {
            scene.restart();
        }
        assert_eq!(scene.run().unwrap(), "", "{step}: {:#?}", scene.proxy.requests().last());
    }
    assert!(drifts > 80, "{drifts}");
}

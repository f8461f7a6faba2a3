//! The plan of single upgrades, in particular of those that take several dependent writes.

use super::*;

/// Plans an upgrade of a Deployment that sets these members, and returns its lines.
fn upgrade(scene: &Scene, changes: &[(&str, Value)]) -> String {
    let mut deployment = workload(&DEPLOYMENTS, "web");
    for (pointer, value) in changes {
        set(&mut deployment, pointer, value.clone());
    }
    let plan = scene.plan(&release([deployment])).to_string();
    plan.lines().filter_map(|line| line.strip_prefix("  ")).collect::<Vec<_>>().join("\n")
}

#[test]
#[ignore = "needs kube-apiserver"]
fn upgrades_of_a_deployment_list_their_fields_and_restarts() {
    let scene = Scene::new("upgrades");
    scene.install(&release([workload(&DEPLOYMENTS, "web")]));
    let generation = || scene.snapshot(&[DEPLOYMENTS])["Deployment web"]["metadata"]["generation"].clone();
    let before = generation();
    let drop_replicas = ("/spec/replicas", Value::Null);
    let recreate_strategy = ("/spec/strategy", json!({"type": "Recreate"}));
    let labels = json!({"app": "web", "tier": "front"});
    let restart = "change Deployment web (restarts Pods): spec.template.spec.containers[app]";
    let strategy = "change Deployment web: spec.strategy.rollingUpdate, spec.strategy.type";
    for (changes, expected) in [
        (vec![], String::new()),
        (vec![("APP/resources/requests/cpu", json!("500m"))], String::new()),
        (vec![("APP/imagePullPolicy", json!("IfNotPresent"))], String::new()),
        (vec![drop_replicas.clone()], String::new()),
        (vec![("/metadata/annotations/team", json!("b"))], "change Deployment web: metadata.annotations.team".into()),
        (vec![("APP/image", json!("app:2"))], format!("{restart}.image")),
        (vec![("APP/readinessProbe", Value::Null)], format!("{restart}.readinessProbe")),
        (vec![drop_replicas.clone(), ("APP/readinessProbe", Value::Null)], format!("{restart}.readinessProbe")),
        (
            vec![drop_replicas.clone(), ("/metadata/annotations", Value::Null)],
            "change Deployment web: metadata.annotations.team".into(),
        ),
        (vec![recreate_strategy.clone()], strategy.into()),
        (vec![recreate_strategy, drop_replicas], strategy.into()),
        (
            vec![
                ("/spec/selector/matchLabels", labels.clone()),
                ("/spec/template/metadata/labels", labels),
                ("/option", json!("recreate")),
            ],
            "recreate Deployment web (restarts Pods): spec.selector.matchLabels.tier, spec.template.metadata.labels.tier".into(),
        ),
    ] {
        // Only kube-controller-manager adds this annotation.
        let lines = upgrade(&scene, &changes).replace("metadata.annotations[\"deployment.kubernetes.io/revision\"], ", "");
        assert_eq!(lines, expected, "{changes:?}");
    }
    assert_eq!(generation(), before);
}

#[test]
#[ignore = "needs kube-apiserver"]
fn adoption_lists_the_fields_of_the_previous_author_that_it_removes() {
    let scene = Scene::new("adoption");
    scene.create(&SITES, "web", json!({}));
    scene.create(&CONFIG_MAPS, "adopted", json!({"data": {"kept": "a", "old": "a"}}));
    let map = object(&CONFIG_MAPS, "adopted", json!({"data": {"kept": "a"}, "option": "adopt"}));
    let expected = "\
Site adoption/web
  change ConfigMap adopted: data.old, metadata.ownerReferences[web]
Plan for 1 parent: 1 to change; no workload restarts.";
    assert_eq!(scene.plan(&release([map.clone()])).to_string(), expected);
    scene.run(&release([map]));
    assert_eq!(scene.snapshot(&[CONFIG_MAPS])["ConfigMap adopted"]["data"], json!({"kept": "a"}));
}

#[test]
#[ignore = "needs kube-apiserver"]
fn secrets_show_only_the_names_of_their_keys() {
    let scene = Scene::new("secrets");
    let secret = |name, fields| object(&SECRETS, name, fields);
    let generated = |value| secret("generated", json!({"stringData": {"password": value}, "option": "create_only"}));
    scene.install(&release([secret("db", json!({"stringData": {"password": "hunter1"}})), generated("hunter2")]));
    let changed = secret("db", json!({"stringData": {"password": "hunter3"}}));
    let invalid = secret(
        "invalid",
        json!({"type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": "hunter4"}}),
    );
    let plan = scene.plan(&release([changed, generated("hunter5"), invalid]));
    let text = plan.to_string();
    assert!(text.contains("web\n  change Secret db: data.password\n  incomplete: "), "{plan}");
    assert!(text.contains("a plan does not show the server's message about a Secret"), "{plan}");
    // The second is the start of each value in base64.
    for value in ["hunter", "aHVudGVy"] {
        assert!(!text.contains(value) && !plan.to_json().contains(value), "{plan}");
    }
}

#[test]
#[ignore = "needs kube-apiserver"]
fn field_that_the_server_does_not_know_is_incomplete() {
    let scene = Scene::new("unknown-field");
    scene.install(&release([workload(&DEPLOYMENTS, "web")]));
    // Without the replica count, the dry run is a merge patch.
    for replicas in [json!(2), Value::Null] {
        let lines = upgrade(&scene, &[("/spec/fromTheFuture", json!(true)), ("/spec/replicas", replicas)]);
        assert!(lines.starts_with("incomplete: ") && lines.lines().count() == 1, "{lines}");
    }
}

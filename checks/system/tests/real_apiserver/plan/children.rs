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
        (vec![("APP/image", json!("app:2"))], format!("{restart}.image\n  image of app: app:1 -> app:2")),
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
    assert!(text.contains("data[.dockerconfigjson] (FieldValueInvalid)"), "{plan}");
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
        assert!(lines.contains("spec.fromTheFuture"), "{lines}");
    }
}

#[test]
#[ignore = "needs kube-apiserver"]
fn pod_security_warning_is_shown_under_the_change_of_each_parent() {
    let scene = Scene::new("pod-security");
    let release_of = |children: &dyn Fn(&str) -> Value| -> Release {
        ["a", "b"].into_iter().map(|name| (name.into(), vec![children(name)])).collect()
    };
    scene.install(&release_of(&|name| workload(&DEPLOYMENTS, name)));
    let labels = json!({"metadata": {"labels": {"pod-security.kubernetes.io/warn": "baseline"}}});
    scene.admin.must("PATCH", "/api/v1/namespaces/pod-security", &labels.to_string());
    let unsafe_workload = |name: &str| {
        let mut deployment = workload(&DEPLOYMENTS, name);
        set(&mut deployment, "APP/ports", json!([{"containerPort": 80, "hostPort": 31337}]));
        set(&mut deployment, "APP/securityContext", json!({"privileged": true}));
        deployment
    };
    let changed = "\
Site pod-security/a, pod-security/b
  change Deployment <name> (restarts Pods): spec.template.spec.containers[app].ports, spec.template.spec.containers[app].securityContext
    warning: would violate PodSecurity \"baseline:latest\": hostPort, privileged
Plan for 2 parents: 2 to change; 2 workloads restart.";
    // Admission reads the namespace from a cache.
    eventually("the warning", || scene.plan(&release_of(&unsafe_workload)).to_string().contains("warning"));
    assert_eq!(scene.plan(&release_of(&unsafe_workload)).to_string(), changed);

    let recreated = scene.plan(&release_of(&|name| {
        let mut deployment = unsafe_workload(name);
        set(&mut deployment, "/spec/selector/matchLabels/tier", json!("front"));
        set(&mut deployment, "/spec/template/metadata/labels/tier", json!("front"));
        set(&mut deployment, "/option", json!("recreate"));
        deployment
    }));
    let created = scene.plan(&release_of(&|name| unsafe_workload(&format!("{name}-new"))));
    for plan in [recreated, created] {
        assert_eq!(plan.to_json().matches("hostPort, privileged").count(), 2, "{plan}");
        assert!(!plan.to_json().contains("31337"), "{plan}");
    }
}

#[test]
#[ignore = "needs kube-apiserver"]
fn rejections_and_warnings_show_no_values() {
    let scene = Scene::new("values");
    let pod = |value: &str| {
        let variable = json!({"name": "PASSWORD", "value": value});
        let container = json!({"name": "app", "image": "app:1", "env": [variable, variable]});
        json!({"spec": {"containers": [container]}})
    };
    scene.create(&SITES, "web", json!({}));
    eventually("the Pod", || {
        let body = object(&PODS, "web", pod("hunter1")).to_string();
        scene.admin.ask("POST", &scene.path(&PODS), &body).status == 201
    });
    scene.create(&CONFIG_MAPS, "web", json!({"data": {"password": "hunter2"}}));
    let _webhook = cluster()
        .validating_webhook("configmaps", |request, map| match &request.old {
            Some(old) if request.namespace == "values" => Err(informer_testkit::Denial::invalid(
                "data.password",
                format!("{} is not {}", map["data"], old["data"]),
            )),
            Some(_) | None => Ok(()),
        })
        .unwrap();

    let logged = Arc::new(Mutex::new(String::new()));
    let log = Arc::clone(&logged);
    let config = cluster().config().with_warning_handler(move |text| log.lock().unwrap().push_str(text));
    let manager = Manager::new(Client::connect(config).unwrap(), ManagerOptions::new().handle_signals(false)).unwrap();
    Controller::new(scene.informer(&manager, &SITES)).supports_plan().start(move |key, cx| {
        let api = |resource| cx.client().api_of::<DynamicObject>(resource);
        let mut template = workload(&DEPLOYMENTS, "web");
        template["spec"]["template"]["spec"] = pod("hunter3")["spec"].take();
        api(DEPLOYMENTS).create("values", &template)?;
        let denied = api(CONFIG_MAPS).merge_patch(&key, &json!({"data": {"password": "hunter4"}})).unwrap_err();
        let invalid = api(PODS).merge_patch(&key, &pod("hunter5")).unwrap_err();
        Err(ReconcileError::retry(format!("{denied} {denied:?} {invalid} {invalid:?}")))
    });
    let plan = manager.plan().unwrap();
    let logged = logged.lock().unwrap();
    let all = format!("{plan}\n{}\n{logged}", plan.to_json());
    assert!(!all.contains("hunter") && !all.contains("PASSWORD"), "{all}");
    for shown in [
        "422 Invalid: Pod \"web\" is invalid: spec (FieldValueForbidden)",
        ".testkit.invalid\" denied the request, data.password (FieldValueInvalid)",
        "\n    warning: spec.template.spec.containers[0].env[1] (a plan omits",
    ] {
        assert!(all.contains(shown), "{shown}: {all}");
    }
}

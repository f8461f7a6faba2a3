//! No edit, policy, restore or upgrade deletes a child or resets its data.

use super::*;

/// Installs an admission policy for one namespace, and waits until `is_in_effect`.
fn install_policy(scene: &Scene, kind: &str, rule: Value, mut spec: Value, is_in_effect: impl FnMut() -> bool) {
    let metadata = json!({"name": scene.namespace()});
    let namespaces = json!({"matchLabels": {"kubernetes.io/metadata.name": scene.namespace()}});
    spec["matchConstraints"] = json!({"resourceRules": [rule], "namespaceSelector": namespaces});
    let mut binding = json!({"policyName": scene.namespace()});
    if kind.starts_with("Validating") {
        binding["validationActions"] = json!(["Deny"]);
    }
    let policy = |kind: String, spec: Value| json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec});
    scene.kubectl_with("create", &[policy(kind.into(), spec), policy(format!("{kind}Binding"), binding)]);
    eventually("the policy", is_in_effect);
}

#[test]
#[ignore = "needs a live cluster"]
fn policy_that_denies_an_update_causes_no_recreation() {
    let scene = live("destroy-policy");
    let set = option(stateful_set(), "recreate");
    scene.reach(std::slice::from_ref(&set));
    let uid = scene.uid("StatefulSet", "db");
    let rule =
        json!({"apiGroups": ["apps"], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["statefulsets"]});
    let validations = json!({"validations": [{"expression": "object.spec == oldObject.spec", "message": "frozen"}]});
    let is_denied = || scene.try_kubectl("set image statefulset/db db=x --dry-run=server", "").is_err();
    install_policy(&scene, "ValidatingAdmissionPolicy", rule, validations, is_denied);

    assert_refused(scene.want(&[with(set, &[("APP/image", json!("db:2"))])]), ErrorKind::Invalid, "frozen");
    assert_eq!(scene.uid("StatefulSet", "db"), uid);
}

#[test]
#[ignore = "needs a live cluster"]
fn pod_that_admission_changed_is_recreated_only_for_our_own_change() {
    let mut scene = live("destroy-admission");
    let container = json!({"name": "db", "image": "db:1", "args": ["--ours"]});
    let pod = option(object("Pod", "db", json!({"spec": {"containers": [container]}})), "recreate");
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]});
    let expression = r#"[JSONPatch{op: "add", path: "/spec/containers/0/args/-", value: "--injected"}]"#;
    let mutations = json!({"reinvocationPolicy": "Never", "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}]});
    let args = |pod: &Value| pod["spec"]["containers"][0]["args"].clone();
    let is_injected =
        || args(&scene.send("POST", "Pod", "?dryRun=All", pod.clone())) == json!(["--ours", "--injected"]);
    install_policy(&scene, "MutatingAdmissionPolicy", rule, mutations, is_injected);

    scene.cache = Cache::WithoutManagedFields;
    scene.restart();
    scene.reach(std::slice::from_ref(&pod));
    let uid = scene.uid("Pod", "db");
    scene.restart();
    assert_eq!(scene.run().unwrap(), "GET");
    scene.reach(&[with(pod.clone(), &[("/spec/containers/0/image", json!("db:2"))])]);
    assert_eq!((scene.uid("Pod", "db"), at(&scene.stored(&pod), "/spec/containers/0/image")), (uid, json!("db:2")));

    scene.reach(&[with(pod.clone(), &[("/spec/containers/0/args", json!(["--new"]))])]);
    assert_eq!(args(&scene.stored(&pod)), json!(["--new", "--injected"]));
}

#[test]
#[ignore = "needs a live cluster"]
fn edit_that_cannot_be_undone_is_an_error_and_no_recreation() {
    let scene = live("destroy-irreversible");
    let settings = map("settings", "1", "recreate");
    let mut volume = option(claim(), "recreate");
    volume["spec"]["storageClassName"] = "expandable".into();
    volume["spec"]["volumeName"] = "expandable".into();
    let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "expandable"},
        "provisioner": "example.com/none", "allowVolumeExpansion": true});
    let stored_volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "expandable"}, "spec": {
        "storageClassName": "expandable", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"},
        "csi": {"driver": "example.com", "volumeHandle": "a"}}});
    scene.kubectl_with("create", &[class, stored_volume]);
    scene.reach(&[volume.clone(), settings.clone()]);
    scene.send(
        "PATCH",
        "PersistentVolumeClaim",
        "backup/status",
        json!({"status": {"phase": "Bound", "capacity": {"storage": "1Gi"}}}),
    );
    let uids = [&volume, &settings].map(|child| scene.stored(child)["metadata"]["uid"].take());

    let size = "/spec/resources/requests/storage";
    assert_refused(scene.want(&[with(volume.clone(), &[(size, json!("1Mi"))])]), ErrorKind::Invalid, "cannot shrink");
    scene.edit(&volume, &[(size, json!("2Gi"))]);
    scene.send("PATCH", "PersistentVolumeClaim", "backup/status", json!({"status": {"capacity": {"storage": "2Gi"}}}));
    scene.edit(&settings, &[("/data/v", json!("2")), ("/immutable", json!(true))]);
    // An unrelated change of ours must not be taken for the cause.
    assert_refused(
        scene.want(&[labelled(&volume)]),
        ErrorKind::Invalid,
        "spec.resources.requests.storage cannot be changed",
    );
    assert_refused(scene.want(&[labelled(&settings)]), ErrorKind::Invalid, "data.v cannot be changed");

    scene.reach(&[option(labelled(&volume), size), option(labelled(&settings), "/data/v")]);
    assert_eq!([&volume, &settings].map(|child| scene.stored(child)["metadata"]["uid"].take()), uids);
    assert_eq!(at(&scene.stored(&volume), size), "2Gi");
}

#[test]
#[ignore = "needs a live cluster"]
fn own_immutable_change_recreates_each_kind() {
    let scene = live("destroy-immutable");
    let role = |name: &str| json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name});
    let cases = [
        (running_job(), ("APP/args", json!(["new"]))),
        (object("RoleBinding", "db", json!({"roleRef": role("view")})), ("/roleRef", role("edit"))),
        (with(secret("a"), &[("/immutable", json!(true))]), ("/stringData/pw", json!("b"))),
        (service(), ("/spec/clusterIP", json!("None"))),
        (stateful_set(), ("/spec/podManagementPolicy", json!("Parallel"))),
    ];
    for (child, change) in cases {
        let child = option(child, "recreate");
        scene.reach(std::slice::from_ref(&child));
        let before = scene.stored(&child)["metadata"]["uid"].take();
        if child["kind"] == "StatefulSet" {
            scene.kubectl("set env statefulset/db PW=x");
            scene.kubectl("scale statefulset/db --replicas=2");
        }
        scene.take_changes();
        scene.reach(&[with(child.clone(), &[change])]);
        assert_ne!(scene.stored(&child)["metadata"]["uid"], before);
        let changes = scene.take_changes();
        assert!(
            matches!(&changes[..], [line] if line.starts_with("recreated") && scene.log().contains(line)),
            "{changes:?}"
        );
    }
}

#[test]
#[ignore = "needs a live cluster"]
fn stateful_set_is_recreated_around_its_pods_and_claims() {
    let mut scene = live("destroy-orphan");
    let retention = json!({"whenDeleted": "Delete", "whenScaled": "Delete"});
    let changes = [("/spec/replicas", Value::Null), ("/spec/persistentVolumeClaimRetentionPolicy", retention)];
    let set = option(with(stateful_set(), &changes), "recreate_orphaning /spec/template/spec/containers/db/resources");
    scene.reach(std::slice::from_ref(&set));
    scene.kubectl("scale statefulset/db --replicas=2");
    scene.kubectl("set resources statefulset/db --requests=cpu=4");
    scene.kubectl("rollout restart statefulset/db");
    scene.kubectl("rollout status statefulset/db");
    let dependents = |scene: &Scene| {
        [0, 1].map(|n| {
            [scene.uid("Pod", &format!("db-{n}")), scene.uid("PersistentVolumeClaim", &format!("data-db-{n}"))]
        })
    };
    let before = dependents(&scene);

    let other_labels = json!({"app": "other"});
    let relabelled =
        [("/spec/selector/matchLabels", other_labels.clone()), ("/spec/template/metadata/labels", other_labels)];
    let expression = json!([{"key": "tier", "operator": "Exists"}]);
    let narrowed =
        [("/spec/selector/matchExpressions", expression), ("/spec/template/metadata/labels/tier", json!("a"))];
    for changes in [relabelled, narrowed] {
        assert_refused(scene.want(&[with(set.clone(), &changes)]), ErrorKind::Refused, "would not match the Pods");
    }

    // The finalizer makes sure that the controller restarts between the delete and the create.
    scene.edit(&set, &[("/metadata/finalizers", json!(["example.com/hold"]))]);
    let larger = with(set.clone(), &[("/spec/volumeClaimTemplates", claim_templates("2Gi"))]);
    assert_refused(scene.want(std::slice::from_ref(&larger)), ErrorKind::TryAgain, "it is being deleted");
    scene.kubectl_with("replace", &[object("Map", "parent", json!({"spec": {"children": [larger]}}))]);
    assert_refused(scene.run(), ErrorKind::TryAgain, "it is being deleted");
    eventually("the orphaning", || scene.stored(&set)["metadata"]["finalizers"] == json!(["example.com/hold"]));
    scene.edit(&set, &[("/metadata/finalizers", Value::Null)]);
    scene.restart();
    scene.converge();
    scene.kubectl("rollout status statefulset/db");
    let stored = scene.stored(&set);
    assert_eq!(at(&stored, "/spec/volumeClaimTemplates/0/spec/resources/requests/storage"), "2Gi");
    assert_eq!((&stored["spec"]["replicas"], dependents(&scene)), (&json!(2), before.clone()));
    assert_eq!(scene.get("Pod", "db-1")["metadata"]["ownerReferences"][0]["uid"], stored["metadata"]["uid"]);
    assert_eq!(scene.get("Map", "parent")["metadata"]["annotations"], Value::Null);

    scene.kubectl("delete statefulset/db --cascade=orphan");
    scene.converge();
    scene.kubectl("rollout status statefulset/db");
    assert_eq!((&scene.stored(&set)["spec"], dependents(&scene)), (&stored["spec"], before));
}

#[test]
#[ignore = "needs a live cluster"]
fn replicas_stay_when_they_are_left_out() {
    let mut scene = live("destroy-replicas");
    let named = |name: &str, replicas: Value| {
        with(
            deployment(),
            &[("/metadata/name", name.into()), ("/spec/replicas", replicas), ("/spec/paused", json!(true))],
        )
    };
    let parent = scene.get("Map", "parent");
    let owner = json!([{"apiVersion": "children.test/v1", "kind": "Map", "name": "parent", "uid": parent["metadata"]["uid"], "controller": true}]);
    for (round, cache) in [Cache::Whole, Cache::MetadataOnly, Cache::WithoutManagedFields].into_iter().enumerate() {
        scene.cache = cache;
        scene.restart();
        let names = ["ours", "adopted", "upgraded"].map(|name| format!("{name}{round}"));
        scene.reach(&[named(&names[0], json!(5))]);
        scene.create(&named(&names[1], json!(5)));
        scene.create(&with(named(&names[2], json!(5)), &[("/metadata/ownerReferences", owner.clone())]));
        scene.reach(&names.each_ref().map(|name| option(named(name, Value::Null), "adopt")));
        assert_eq!(names.map(|name| scene.get("Deployment", &name)["spec"]["replicas"].take()), [5; 3], "{cache:?}");
    }
}

#[test]
#[ignore = "needs a live cluster"]
fn released_field_has_an_initial_value_and_then_keeps_the_stored_one() {
    let mut scene = live("destroy-release");
    let requests = "/spec/template/spec/containers/*/resources/requests";
    let list = json!([{"name": "a", "size": 1, "other": 1}]);
    let values = option(object("Atomic", "values", json!({"spec": {"list": list}})), "/spec/list/a/size");
    let pool = option(with(deployment(), &[("/spec/replicas", json!(2))]), "/spec/replicas");
    let limited = with(stateful_set(), &[("APP/resources/limits", json!({"cpu": "4"}))]);
    scene.reach(&[pool.clone(), values.clone(), limited]);
    assert_eq!(
        (at(&scene.stored(&pool), "/spec/replicas"), at(&scene.stored(&values), "/spec/list")),
        (json!(2), list)
    );
    scene.assert_rests();

    scene.kubectl("scale deployment/pool --replicas=3");
    scene.edit(&values, &[("/spec/list/0/size", json!(7))]);
    let set = option(with(stateful_set(), &[("APP/resources", Value::Null)]), requests);
    scene.reach(&[
        with(pool.clone(), &[("APP/image", json!("db:2"))]),
        with(values.clone(), &[("/spec/list/0/other", json!(2))]),
        set.clone(),
    ]);
    assert_eq!(at(&scene.stored(&pool), "/spec/replicas"), 3);
    assert_eq!(at(&scene.stored(&values), "/spec/list"), json!([{"name": "a", "size": 7, "other": 2}]));
    assert_eq!(at(&scene.stored(&set), "APP/resources"), json!({"requests": {"cpu": "500m"}}));
    scene.reach(&[with(set.clone(), &[("APP/image", json!("db:2"))])]);
    assert_eq!(at(&scene.stored(&set), "APP/resources"), json!({"requests": {"cpu": "500m"}}));
    scene.assert_rests();
}

#[test]
#[ignore = "needs a live cluster"]
fn restored_child_keeps_its_uid_and_all_other_fields() {
    let mut scene = live("destroy-restore");
    let headless = with(service(), &[("/spec/clusterIP", json!("None"))]);
    let password = option(secret("first"), "create_only");
    for (command, options) in [("create", "adopt recreate"), ("apply", ""), ("apply --server-side", "recreate")] {
        let children = [
            option(claim(), options),
            option(headless.clone(), options),
            option(deployment(), options),
            password.clone(),
        ];
        scene.reach(&children);
        scene.kubectl("annotate --overwrite service/db example.com/load-balancer=internal");
        scene.edit(&claim(), &[("/spec/volumeName", json!("volume"))]);
        scene.edit(&deployment(), &[("APP/env/-", json!({"name": "DEBUG", "value": "1"}))]);
        scene.restore(&children, command);
        let restored = children.each_ref().map(|child| scene.stored(child));
        scene.take_changes();
        scene.converge();
        for (child, restored) in children.iter().zip(restored) {
            let stored = scene.stored(child);
            for pointer in ["/metadata/uid", "/spec", "/data", "/metadata/annotations/example.com~1load-balancer"] {
                assert_eq!(at(&stored, pointer), at(&restored, pointer), "{command}");
            }
            assert_eq!(at(&stored, "/metadata/ownerReferences/0/uid"), scene.uid("Map", "parent"));
        }
        assert_eq!(scene.take_changes().iter().filter(|line| line.contains("for an earlier parent")).count(), 4);
        scene.assert_rests();

        // The restore owns every field too, which must not keep those that we drop.
        let smaller = with(deployment(), &[("APP/env", Value::Null), ("APP/readinessProbe", Value::Null)]);
        scene.reach(std::slice::from_ref(&smaller));
        let stored = scene.stored(&smaller);
        assert_eq!(
            (at(&stored, "APP/env"), at(&stored, "APP/readinessProbe")),
            (json!([{"name": "DEBUG", "value": "1"}]), Value::Null)
        );
        scene.reach(&[]);
    }
}

#[test]
#[ignore = "needs a live cluster"]
fn deleted_child_comes_back_with_the_replicas_that_the_controller_has_seen() {
    let mut scene = live("destroy-seen");
    let set = with(stateful_set(), &[("/spec/replicas", Value::Null), ("/spec/volumeClaimTemplates", Value::Null)]);
    scene.reach(std::slice::from_ref(&set));
    let replicas_after_deletion = |scene: &Scene| {
        scene.kubectl("delete statefulset/db");
        scene.converge();
        scene.stored(&set)["spec"]["replicas"].take()
    };
    scene.kubectl("scale statefulset/db --replicas=5");
    scene.restore(std::slice::from_ref(&set), "create");
    scene.run().unwrap();
    assert_eq!(replicas_after_deletion(&scene), 5);

    // Only its informer sees this value.
    scene.kubectl("scale statefulset/db --replicas=3");
    assert_eq!(replicas_after_deletion(&scene), 3);
}

#[test]
#[ignore = "needs a live cluster"]
fn adoption_keeps_what_a_bystander_has_applied() {
    let scene = live("destroy-bystander");
    let old = with(deployment(), &[("POD/nodeSelector", json!({"old": "x"}))]);
    scene.kubectl_with("create", &[old]);
    let theirs = json!({"name": "THEIRS", "value": "1"});
    for (manager, container) in [
        ("bystander", json!({"name": "db", "env": [theirs], "resources": {}})),
        ("tuner", json!({"name": "db", "image": "db:1", "workingDir": "/tuned"})),
    ] {
        let part = object("Deployment", "pool", json!({"spec": {"template": {"spec": {"containers": [container]}}}}));
        scene.kubectl_with(&format!("apply --server-side --field-manager={manager}"), &[part]);
    }
    scene.reach(&[option(with(deployment(), &[("APP/env", Value::Null)]), "adopt")]);
    let stored = scene.stored(&deployment());
    assert_eq!(
        [at(&stored, "APP/env"), at(&stored, "APP/workingDir"), at(&stored, "POD/nodeSelector")],
        [json!([theirs]), json!("/tuned"), Value::Null]
    );
}

#[test]
#[ignore = "needs a live cluster"]
fn adoption_keeps_immutable_fields_and_never_recreates() {
    let scene = live("destroy-adoption");
    let old = json!({"old": "x"});
    let extras = [
        ("/spec/volumeName", json!("volume")),
        ("/spec/storageClassName", json!("fast")),
        ("/metadata/labels", old.clone()),
    ];
    let parallel = [
        ("/spec/podManagementPolicy", json!("Parallel")),
        ("/spec/serviceName", json!("db")),
        ("POD/nodeSelector", old),
    ];
    let other = with(stateful_set(), &[("/metadata/name", json!("other")), ("/spec/replicas", json!(0))]);
    let larger = with(other.clone(), &[("/spec/volumeClaimTemplates", claim_templates("2Gi"))]);
    let existing = [with(claim(), &extras), with(stateful_set(), &parallel), larger];
    scene.kubectl_with("apply", &existing);
    let uids = existing.each_ref().map(|child| scene.stored(child)["metadata"]["uid"].take());

    scene.reach(&[option(claim(), "adopt recreate"), option(stateful_set(), "adopt recreate")]);
    let [volume, set] = [claim(), stateful_set()].map(|child| scene.stored(&child));
    assert_eq!((at(&volume, "/spec/volumeName"), at(&volume, "/metadata/labels")), (json!("volume"), Value::Null));
    assert_eq!((at(&set, "/spec/podManagementPolicy"), at(&set, "POD/nodeSelector")), (json!("Parallel"), Value::Null));
    let children = [claim(), with(stateful_set(), &[("APP/image", json!("db:2"))]), option(other, "adopt recreate")];
    assert_refused(scene.want(&children), ErrorKind::Invalid, "this controller has not changed");
    assert_eq!(existing.each_ref().map(|child| scene.stored(child)["metadata"]["uid"].take()), uids);
}

#[test]
#[ignore = "needs a live cluster"]
fn renamed_copy_of_a_child_is_not_pruned() {
    let mut scene = live("destroy-copy");
    for (round, cache) in [Cache::Whole, Cache::WithoutManagedFields].into_iter().enumerate() {
        scene.cache = cache;
        scene.reach(&[secret("a")]);
        let names = [format!("copy{round}"), format!("full-copy{round}")];
        for (name, flag) in names.iter().zip([false, true]) {
            let original =
                serde_json::from_str(&scene.kubectl(&format!("get secret/db -o json --show-managed-fields={flag}")))
                    .unwrap();
            scene.create(&with(
                original,
                &[("/metadata/name", json!(name)), ("/metadata/resourceVersion", Value::Null)],
            ));
        }
        scene.restart();
        scene.take_changes();
        scene.reach(&[]);
        assert!(names.iter().all(|name| !scene.get("Secret", name).is_null()), "{cache:?}");
        assert_eq!(scene.take_changes(), ["deleted Secret destroy-copy/db: the reconciler no longer applies it"]);
    }
}

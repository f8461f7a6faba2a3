//! No webhook, CEL rule, limit or quota causes a recreation, or the removal of another client's field.

use super::*;

#[test]
#[ignore = "needs a live cluster"]
fn webhook_that_denies_scaling_down_causes_no_recreation() {
    let scene = live("admission-scale");
    let set = |replicas: u64| option(with(stateful_set(), &[("/spec/replicas", json!(replicas))]), "recreate");
    scene.reach(&[set(3)]);
    let uid = scene.stored_uid(&set(3));
    for field in ["spec.replicas", "spec", "spec.serviceName"] {
        let _webhook = scene.validate("statefulsets", move |new, old| {
            (new["spec"]["replicas"].as_u64() < old["spec"]["replicas"].as_u64())
                .then(|| Denial::invalid(field, "keep the quorum"))
        });
        assert_refused(scene.want(&[set(2)]), ErrorKind::Invalid, "keep the quorum");
        assert_refused(scene.run(), ErrorKind::Invalid, "Child::immutable");
    }
    assert_eq!(scene.stored_uid(&set(3)), uid);
}

#[test]
#[ignore = "needs a live cluster"]
fn custom_child_is_recreated_only_for_a_rule_of_equality_or_a_named_field() {
    let mut scene = live("admission-custom");
    scene.also_manage("Volume");
    let changed =
        |options: &str, name: &str, value: Value| option(with(volume(), &[(&format!("/spec/{name}"), value)]), options);
    let named = "recreate immutable=/spec/zone";
    for denial in [Denial::invalid("spec.zone", "cannot move"), Denial::forbidden("cannot move")] {
        let _webhook = scene
            .validate("volumes", move |new, old| (new["spec"]["zone"] != old["spec"]["zone"]).then(|| denial.clone()));
        scene.reach(&[option(volume(), "recreate")]);
        scene.assert_rests();
        let uid = scene.stored_uid(&volume());
        for options in ["recreate", named] {
            assert_refused(scene.want(&[changed(options, "size", json!(10))]), ErrorKind::Invalid, "may only grow");
        }
        let error = scene.want(&[changed("recreate", "zone", json!("b"))]).unwrap_err();
        assert!(error.contains("cannot move") && error.contains("Child::immutable"), "{error}");
        assert_eq!(scene.stored_uid(&volume()), uid);

        scene.take_changes();
        scene.reach(&[changed(named, "zone", json!("b"))]);
        scene.reach(&[with(changed(named, "zone", json!("b")), &[("/spec/class", json!("slow"))])]);
        let changes = scene.take_changes();
        assert!(
            matches!(&changes[..], [zone, class] if zone.ends_with("/spec/zone") && class.ends_with("/spec/class")),
            "{changes:?}"
        );
        scene.reach(&[]);
    }
}

#[test]
#[ignore = "needs a live cluster"]
fn job_whose_pinned_tag_has_moved_gets_a_label_and_does_not_run_again() {
    let mut scene = live("admission-digest");
    let pin = |scene: &Scene, digest: u64, in_updates: bool| {
        scene.mutate("jobs", move |job, is_update| {
            if in_updates || !is_update {
                pin_images(job, digest);
            }
        })
    };
    for (options, in_updates) in [("recreate", false), ("recreate run_once", true)] {
        let job = option(running_job(), options);
        let webhook = pin(&scene, 1, in_updates);
        scene.reach(std::slice::from_ref(&job));
        let first = scene.stored(&job);
        drop(webhook);

        let _webhook = pin(&scene, 2, in_updates);
        scene.restart();
        scene.reach(&[labelled(&job)]);
        let stored = scene.stored(&job);
        assert_eq!([&stored["metadata"]["uid"], &stored["spec"]], [&first["metadata"]["uid"], &first["spec"]]);
        assert_eq!(stored["metadata"]["labels"]["a"], "b");
        scene.assert_rests();

        scene.reach(&[with(job.clone(), &[("APP/args", json!(["new"]))])]);
        assert_eq!(at(&scene.stored(&job), "APP/image"), format!("runs@sha256:{:064x}", 2));
        scene.reach(&[]);
    }
}

#[test]
#[ignore = "needs a live cluster"]
fn job_is_not_recreated_when_a_webhook_changes_its_mirror_in_every_update() {
    let scene = live("admission-mirror");
    let mirror = |name: &'static str| {
        scene.mutate("jobs", move |job, _| {
            job["spec"]["template"]["spec"]["containers"][0]["image"] = format!("runs@{name}").into()
        })
    };
    let job = option(running_job(), "recreate");
    let webhook = mirror("first");
    scene.reach(std::slice::from_ref(&job));
    let uid = scene.stored_uid(&job);
    drop(webhook);
    let _webhook = mirror("second");
    assert_refused(scene.want(&[labelled(&job)]), ErrorKind::Invalid, "this controller has not changed");
    assert_eq!(scene.stored_uid(&job), uid);
}

#[test]
#[ignore = "needs a live cluster"]
fn restated_claim_template_causes_no_recreation_when_a_webhook_changes_its_default_class() {
    let scene = live("admission-class");
    let default_class = |class: &'static str| {
        scene.mutate("statefulsets", move |set, _| {
            let spec = &mut set["spec"]["volumeClaimTemplates"][0]["spec"];
            if spec["storageClassName"].is_null() {
                spec["storageClassName"] = class.into();
            }
        })
    };
    let set = |size: &str, mode: Option<&str>| {
        let mut claims = claim_templates(size);
        claims[0]["spec"]["volumeMode"] = mode.into();
        option(with(stateful_set(), &[("/spec/volumeClaimTemplates", claims)]), "recreate")
    };
    let webhook = default_class("old");
    scene.reach(&[set("1Gi", None)]);
    let uid = scene.stored_uid(&stateful_set());
    drop(webhook);
    let _webhook = default_class("new");
    for restated in [set("1024Mi", None), set("1Gi", Some("Filesystem"))] {
        assert_refused(scene.want(&[restated]), ErrorKind::Invalid, "this controller has not changed");
    }
    assert_eq!(scene.stored_uid(&stateful_set()), uid);
    scene.reach(&[set("2Gi", None)]);
    assert_ne!(scene.stored_uid(&stateful_set()), uid);
}

#[test]
#[ignore = "needs a live cluster"]
fn child_of_an_earlier_release_gets_its_record_without_a_restart_or_is_left_alone() {
    let mut scene = live("admission-record");
    let children = [option(running_job(), "recreate"), option(stateful_set(), "recreate")];
    let record = "/metadata/annotations/informer-child-fields";
    let webhook = scene.mutate("jobs", |job, _| pin_images(job, 1));
    scene.reach(&children);
    let essence = |scene: &Scene| {
        children.each_ref().map(|child| {
            ["/metadata/uid", "/metadata/generation", "/spec", record].map(|pointer| at(&scene.stored(child), pointer))
        })
    };
    let before = essence(&scene);
    let remove_records = |scene: &mut Scene| {
        for child in &children {
            scene.edit(child, &[(record, Value::Null)]);
        }
        scene.restart();
    };
    remove_records(&mut scene);
    scene.converge();
    assert_eq!((essence(&scene), scene.take_changes()), (before.clone(), Vec::new()));
    scene.assert_rests();

    // This webhook would restart the Pods in any update.
    remove_records(&mut scene);
    drop(webhook);
    let _webhooks =
        ["jobs", "statefulsets"].map(|resource| scene.mutate(resource, |workload, _| pin_images(workload, 2)));
    let relabelled = [labelled(&children[0]), children[1].clone()];
    assert_refused(scene.want(&relabelled), ErrorKind::Invalid, "delete the object by hand");
    assert_eq!(essence(&scene).map(|parts| parts[..3].to_vec()), before.map(|parts| parts[..3].to_vec()));
}

#[test]
#[ignore = "needs a live cluster"]
fn child_stays_if_its_replacement_would_be_invalid_with_the_carried_values() {
    let scene = live("admission-carried");
    let set = option(stateful_set(), "recreate /spec/template/spec/containers/db/resources/limits");
    scene.reach(std::slice::from_ref(&set));
    scene.kubectl("set resources statefulset/db --limits=memory=1Gi");
    let uid = scene.stored_uid(&set);
    let changes = [("APP/resources/requests/memory", json!("2Gi")), ("/spec/podManagementPolicy", json!("Parallel"))];
    let error = scene.want(&[with(set.clone(), &changes)]).unwrap_err();
    assert!(error.contains("a dry run failed") && error.contains("memory limit"), "{error}");
    assert_eq!(scene.stored_uid(&set), uid);
}

#[test]
#[ignore = "needs a live cluster"]
fn repair_removes_nothing_for_a_limit_or_a_denial() {
    let mut scene = live("admission-limits");
    scene.also_manage("Volume");
    scene.set_large_children(vec![secret("a")]);
    scene.converge();
    scene.send("PATCH", "Secret", "db", json!({"stringData": {"theirs": "x".repeat(600_000)}}));
    scene.set_large_children(vec![secret(&"x".repeat(600_000))]);
    assert_refused(scene.run(), ErrorKind::Invalid, "Too long");
    assert!(scene.get("Secret", "db")["data"]["theirs"].is_string());
    scene.set_large_children(Vec::new());

    let ours =
        with(volume(), &[("/spec/tags", json!({"a": ""})), ("/spec/hosts", json!(["a"])), ("/spec/source", json!({}))]);
    scene.reach(std::slice::from_ref(&ours));
    scene.edit(
        &ours,
        &[("/spec/tags/theirs", json!("")), ("/spec/hosts/-", json!("theirs")), ("/spec/source/path", json!("/"))],
    );
    let spec = scene.stored(&ours)["spec"].take();
    for change in [("/spec/tags/b", json!("")), ("/spec/hosts", json!(["a", "b"]))] {
        assert_refused(scene.want(&[with(ours.clone(), &[change])]), ErrorKind::Invalid, "too many");
        assert_eq!(scene.stored(&ours)["spec"], spec);
    }
    // A CRD's rule may tie our field to an administrator's on purpose.
    let with_url = with(ours.clone(), &[("/spec/source/url", json!("u"))]);
    assert_refused(scene.want(&[with_url]), ErrorKind::Invalid, "exclude each other");
    assert_eq!(scene.stored(&ours)["spec"], spec);

    scene.reach(&[deployment()]);
    scene.edit(&deployment(), &[("POD/containers/-", json!({"name": "theirs", "image": "proxy"}))]);
    let _webhook = scene.validate("deployments", |new, _| {
        at(new, "POD/containers/2").is_object().then(|| Denial::invalid("spec.template.spec.containers[2]", "too many"))
    });
    let containers = json!([at(&deployment(), "APP"), {"name": "second", "image": "db:1"}]);
    assert_refused(
        scene.want(&[with(deployment(), &[("POD/containers", containers)])]),
        ErrorKind::Invalid,
        "too many",
    );
    assert_eq!(at(&scene.stored(&deployment()), "POD/containers/1/name"), "theirs");
}

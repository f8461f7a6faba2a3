//! History does not matter, except where that is intended.

use super::declared::*;
use super::*;
use informer_blocking::Child;

fn public_then_private(explorer: Explorer<Factory>) -> Explorer<Factory> {
    let explorer = explorer.step("create", spec(json!({"image": "v1", "public": true})));
    explorer.step("ready", replicas_ready(1)).step("hide", spec(json!({"image": "v1"})))
}

#[test]
#[ignore = "heavy"]
fn heavy_reconciler_that_never_completes_is_found_behind_a_step_that_marks_a_child_as_ready() {
    let explorer = |prunes: bool| {
        public_then_private(declared(move |it| {
            if !it.apply(web(&it.spec["image"]))?.readiness()?.is_ready() {
                return Ok(End::paused());
            }
            if it.spec["public"] == true {
                it.apply(service())?;
            }
            Ok(if prunes { End::complete() } else { End::paused() })
        }))
    };
    let finding = only_finding(explorer(false), "history/3", "services default/a", "it exists, but does not when");
    assert!(finding.cause.contains("needs `End::complete`"), "{finding}");
    // During the upgrade, the reconcile returns early and the Service stays.
    let upgrade = spec(json!({"image": "v2", "public": true}));
    _ = passes_downtime(
        explorer(true).step("show", spec(json!({"image": "v1", "public": true}))).step("upgrade", upgrade),
    );
}

#[test]
fn a_prune_that_waits_for_readiness_is_told_from_a_missing_one() {
    let explorer = |prunes: bool| {
        let explorer = declared(move |it| {
            it.apply(web(&it.spec["image"]))?;
            if it.spec["public"] == true {
                it.apply(service())?;
            }
            let is_ready = it.site.cx.readiness()?.is_ready();
            Ok(match (prunes, is_ready) {
                (true, true) => End::complete(),
                (true, false) => End::waiting("NotReady", "the Deployment is not ready"),
                (false, _) => End::paused(),
            })
        });
        explorer.step("create", spec(json!({"image": "v1", "public": true}))).step("hide", spec(json!({"image": "v1"})))
    };
    only_finding(explorer(false), "history/2", "services default/a", "it exists");
    _ = passes_downtime(explorer(true));
}

#[test]
#[ignore = "heavy"]
fn heavy_condition_that_is_never_cleared_is_found() {
    let after_missing_input = |clears: bool| {
        let explorer = declared(move |it| {
            let Some(image) = it.configured_image()? else {
                it.report([Condition::new("Degraded", true, "NoConfig", "")])?;
                return Ok(End::waiting("NoConfig", "the ConfigMap is missing"));
            };
            it.apply(web(&image))?;
            it.report(clears.then(|| Condition::absent("Degraded")))?;
            Ok(End::complete())
        });
        explorer.step("create", spec(json!({"config": "c"}))).step("configure", put_config("c", "v1"))
    };
    let after_rollout = |clears: bool| {
        let explorer = declared(move |it| {
            let is_ready = it.apply(web(&it.spec["image"]))?.readiness()?.is_ready();
            let degraded = (clears || !is_ready).then(|| Condition::new("Degraded", !is_ready, "Checked", ""));
            it.report(degraded)?;
            Ok(End::complete())
        });
        explorer.step("create", image("v1")).step("ready", replicas_ready(1))
    };
    for explorer in [&after_missing_input as &dyn Fn(bool) -> _, &after_rollout] {
        let finding = only_finding(explorer(false), "history/2", SITE, r#"[Degraded].status is "True", but absent"#);
        assert!(finding.cause.contains("Degraded is never cleared"), "{finding}");
        _ = passes_downtime(explorer(true));
    }
}

#[test]
#[ignore = "heavy"]
fn heavy_readiness_must_follow_the_children_but_a_version_may_wait_for_them() {
    let explorer = |fixed: bool| {
        let reconcile = move |site: &Site| {
            site.put(DEPLOYMENTS, "a", deployment(site.image()))?;
            match site.cached("a").is_some_and(|it| it["status"]["readyReplicas"] == 1) {
                true => site.set_status(json!({"ready": true, "version": site.image()})),
                false if fixed => site.set_status(json!({"ready": false})),
                false => Ok(()),
            }
        };
        explorer(DEPLOYMENTS, reconcile).step("ready", replicas_ready(1)).step("crash", replicas_ready(0))
    };
    only_finding(explorer(false), "history/3", SITE, "status.ready is true, but absent");
    _ = passes_downtime(explorer(true));
}

#[test]
#[ignore = "heavy"]
fn heavy_leftovers_of_hand_written_code_are_found() {
    type Reconcile = fn(&Site) -> Result;
    let cases: [(Reconcile, &str, &str); 6] = [
        (
            |site| match site.json["status"].is_null() {
                true => site.set_status(json!({"observedGeneration": site.json["metadata"]["generation"]})),
                false => Ok(()),
            },
            SITE,
            "status.observedGeneration is <outdated>",
        ),
        (
            |site| site.ensure(DEPLOYMENTS, "a", deployment(site.image())).map(drop),
            DEPLOYMENT,
            r#"image is "v1", but "v2""#,
        ),
        (|site| site.put(MAPS, site.image().as_str().unwrap(), json!({})), "configmaps default/v1", "it exists"),
        (
            |site| site.put(MAPS, "a", json!({"data": {site.image().as_str().unwrap(): "on"}})),
            "configmaps default/a",
            "data.v1",
        ),
        (
            |site| {
                site.set_status(if site.image() == "v1" { json!({"error": "too old"}) } else { json!({"ok": true}) })
            },
            SITE,
            r#"status.error is "too old", but absent"#,
        ),
        (
            |site| {
                let body = json!({"metadata": {"labels": {"app": "a"}}, "data": {"image": site.image()}});
                if site.ensure(MAPS, "a", body.clone())?["data"] != body["data"] {
                    site.api(MAPS)
                        .merge_patch(&key("a"), &json!({"metadata": {"labels": null}, "data": body["data"]}))?;
                }
                Ok(())
            },
            "configmaps default/a",
            "metadata.labels.app is absent",
        ),
    ];
    for (reconcile, object, difference) in cases {
        only_finding(explorer(PODS, reconcile).step("upgrade", image("v2")), "history/2", object, difference);
    }
    let without_owner = |site: &Site| site.ensure_unowned(MAPS, "a");
    only_finding(
        explorer(PODS, without_owner).step("delete", delete),
        "history/2",
        "configmaps default/a",
        "it exists",
    );
    passes_checks(explorer(PODS, without_owner).step("delete", delete).ignore("configmaps", ""));
    passes_fault(explorer(PODS, without_owner).step("delete", delete).skip("history"), "clean");
}

#[test]
fn a_finalizer_that_is_never_removed_is_found() {
    let explorer = |fixed: bool| {
        let reconcile = move |site: &Site| match site.object.metadata().is_terminating() {
            true if fixed => Ok(site.api(SITES).remove_finalizer(&site.object, "example.com/a")?),
            true => Ok(()),
            false => Ok(site.api(SITES).add_finalizer(&site.object, "example.com/a").map(drop)?),
        };
        explorer(PODS, reconcile).step("delete", delete)
    };
    only_finding(explorer(false), "history/2", SITE, r#"still held by ["example.com/a"]"#);
    passes_checks(explorer(true));
}

#[test]
fn records_of_history_raise_no_alarm() {
    let reconcile = |site: &Site| {
        let status = site.live(SITES, "a")?.unwrap_or_default()["status"].take();
        if status["image"] == *site.image() || site.json["status"] != status {
            return Ok(());
        }
        let mut job = json!({"spec": {"template": pod(site.image())}});
        job["spec"]["template"]["spec"]["restartPolicy"] = "Never".into();
        site.ensure(Resource::namespaced("batch", "v1", "jobs", "Job"), site.image().as_str().unwrap(), job)?;
        let mut images = status["images"].as_array().cloned().unwrap_or_default();
        images.push(site.image().clone());
        site.set_status(
            json!({"image": site.image(), "previous": status["image"], "count": images.len(), "images": images}),
        )
    };
    let report = passes_downtime(explorer(PODS, reconcile).step("upgrade", image("v2")).step("again", image("v3")));
    assert_masked(&report, "status.count depends on history");
}

#[test]
#[ignore = "heavy"]
fn heavy_kept_create_only_and_released_children_raise_no_alarm() {
    let explorer = declared(|it| {
        let image = &it.spec["image"];
        let login = object(SECRETS, "a", json!({"stringData": {"password": token(), "for": image}}));
        let login: Value = it.apply(Child::new(login).create_only().outlive_parent())?.parse()?;
        let mut child = web(image);
        child["spec"]["replicas"] = it.spec["replicas"].clone();
        it.apply(Child::new(child).release("/spec/replicas"))?;
        if it.spec["public"] == true {
            it.apply(Child::new(service()).keep())?;
        }
        it.report_fields(json!({"login": login["data"]["for"]}))?;
        Ok(End::complete())
    });
    let explorer = explorer.step("create", spec(json!({"image": "v1", "replicas": 1, "public": true})));
    let explorer = explorer.step("change", spec(json!({"image": "v2", "replicas": 2}))).step("delete", delete);
    assert_masked(
        &passes_downtime(explorer),
        "services default/a: it depends on history, through a child that is kept",
    );
}

#[test]
#[ignore = "heavy"]
fn heavy_hand_written_early_returns_raise_no_alarm() {
    let reconcile = |site: &Site| {
        let spec = &site.json["spec"];
        if spec["paused"] == true {
            return Ok(());
        }
        if spec["image"] == "" {
            return site.set_status(json!({"phase": "Invalid"}));
        }
        let Some(map) = site.cached(spec["config"].as_str().unwrap()) else { return Ok(()) };
        site.put(SECRETS, "a", json!({"stringData": {"image": spec["image"], "base": map["data"]["image"]}}))?;
        site.set_status(json!({"phase": "Ready"}))
    };
    let changes = [
        json!({"image": "v2", "config": "c", "paused": true}),
        json!({"image": "", "config": "c"}),
        json!({"image": "v2", "config": "missing"}),
    ];
    for change in changes {
        let explorer = Explorer::new(move |factory| Ok(start(factory, &MAPS, reconcile)))
            .manifest(CRD)
            .manifest(config("c", "v1"));
        let explorer =
            explorer.step("create", spec(json!({"image": "v1", "config": "c"}))).step("change", spec(change));
        assert_masked(&passes_downtime(explorer), "while a reconcile returns early");
    }
}

#[test]
#[ignore = "heavy"]
fn heavy_old_child_may_stay_until_its_successor_is_ready() {
    let explorer = |cleans_up: bool| {
        let reconcile = move |site: &Site| {
            let Some(image) = site.live(SITES, "a")?.map(|it| it["spec"]["image"].clone()) else { return Ok(()) };
            site.ensure(MAPS, image.as_str().unwrap(), json!({}))?;
            site.put(DEPLOYMENTS, "a", deployment(&image))?;
            let stored = site.live(DEPLOYMENTS, "a")?.unwrap_or_default();
            let is_rolled_out = stored["status"]["observedGeneration"] == stored["metadata"]["generation"];
            if cleans_up && is_rolled_out && image != "v1" && site.live(MAPS, "v1")?.is_some() {
                site.delete(MAPS, "v1")?;
            }
            Ok(())
        };
        explorer(DEPLOYMENTS, reconcile).step("upgrade", image("v2"))
    };
    only_finding(explorer(false), "history/2", "configmaps default/v1", "it exists");
    _ = passes_downtime(explorer(true));
}

#[test]
fn a_leftover_empty_item_of_a_list_is_found() {
    const POLICIES: Resource = Resource::namespaced("networking.k8s.io", "v1", "networkpolicies", "NetworkPolicy");
    let explorer = |spec_of_v2: Value| {
        let reconcile = move |site: &Site| {
            let spec = if site.image() == "v1" { json!({"ingress": [{}]}) } else { spec_of_v2.clone() };
            site.put(POLICIES, "a", json!({"spec": spec}))
        };
        explorer(POLICIES, reconcile).step("upgrade", image("v2"))
    };
    let report = explorer(json!({})).replay("restart/0").unwrap();
    found(&report, "history/2", "networkpolicies.networking.k8s.io default/a", "spec.ingress[0] is {}");
    passes_fault(explorer(json!({"ingress": []})), "restart/0");
}

#[test]
fn an_item_that_is_empty_without_its_ignored_field_is_ignored() {
    let reconcile = |site: &Site| {
        let created = site.ensure(MAPS, "a", json!({}));
        if site.live(SITES, "a")?.is_some_and(|it| it["status"].is_null()) {
            site.set_status(json!({"shards": [if created.is_ok() { json!({}) } else { json!({"retries": 1}) }]}))?;
        }
        created.map(drop)
    };
    let explorer = |field: &str| explorer(MAPS, reconcile).ignore("sites", field);
    passes_fault(explorer("status.shards[0].retries"), "rejected/1/1");
    let report = explorer("status.shards[1].retries").replay("rejected/1/1").unwrap();
    found(&report, "rejected/1/1", "sites.example.com default/a", "status.shards[0]");
}

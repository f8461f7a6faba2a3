//! Verdicts under faults, which build on the checks that need none.

use super::declared::*;
use super::*;

/// A controller with children and a related object. The buggy twin prunes although its input is missing.
fn site_operator(returns_early: bool) -> Explorer<Factory> {
    declared(move |it| {
        let Some(image) = it.configured_image()? else {
            return Ok(if returns_early {
                End::waiting("NoImage", "the ConfigMap has no image")
            } else {
                End::complete()
            });
        };
        let deployment: Value = it.apply(web(&image))?.parse()?;
        if it.spec["public"] == true {
            it.apply(service())?;
        }
        it.report_fields(json!({"replicas": deployment["status"]["replicas"]}))?;
        Ok(End::complete())
    })
    .manifest(config("old", "v1"))
    .step("create", spec(json!({"config": "old", "public": true})))
}

#[test]
#[ignore = "heavy"]
fn heavy_missing_input_calls_for_an_early_return_and_not_for_a_prune() {
    let explorer = |returns_early: bool| {
        let explorer = site_operator(returns_early).step("hide", spec(json!({"config": "old"})));
        explorer.step("rename", spec(json!({"config": "new"}))).step("configure", put_config("new", "v2"))
    };
    let finding =
        only_finding(explorer(false), "history/3", DEPLOYMENT, "deleted while configmaps default/new was missing");
    assert!(finding.cause.contains("return `End::waiting`"), "{finding}");
    _ = passes_downtime(explorer(true));
}

#[test]
#[ignore = "heavy"]
fn heavy_first_example_of_the_manual_passes_while_its_input_comes_and_goes() {
    let explorer = |returns_early: bool| {
        let explorer = site_operator(returns_early).step("ready", replicas_ready(1));
        explorer.step("lose", |it| it.delete("configmaps", "old")).step("restore", put_config("old", "v2"))
    };
    only_finding(explorer(false), "history/3", DEPLOYMENT, "was created again once that existed");
    _ = passes_downtime(explorer(true));
}

#[test]
fn a_failed_read_that_is_taken_for_not_found_is_found() {
    let explorer = |fixed: bool| {
        explorer(PODS, move |site| {
            let stored = site.live(SECRETS, "a");
            match if fixed { stored? } else { stored.ok().flatten() } {
                Some(_) => Ok(()),
                None => site.put(SECRETS, "a", json!({"stringData": {"password": token()}})),
            }
        })
    };
    let finding = only_finding(explorer(false), "failed-read/1/", "secrets default/a", "data.password was overwritten");
    assert!(finding.cause.starts_with("a failed read is taken for a missing object"), "{finding}");
    passes_fault(explorer(true), &finding.id);
}

#[test]
#[ignore = "heavy"]
fn heavy_dropped_conflict_is_found_unless_the_other_write_enqueues_the_key() {
    let explorer = |owned: Resource, retries: bool| {
        let reconcile = move |site: &Site| {
            let mut map = site.ensure(MAPS, "a", json!({"data": {"image": site.image()}}))?;
            map["data"]["image"] = site.image().clone();
            match site.api(MAPS).merge_patch(&key("a"), &map) {
                Err(error) if error.is_conflict() && !retries => Ok(()),
                result => Ok(result.map(drop)?),
            }
        };
        explorer(owned, reconcile).step("upgrade", image("v2"))
    };
    only_finding(explorer(PODS, false), "conflict/2/1", "configmaps default/a", r#"is "v1" instead of "v2""#);
    for correct in [explorer(PODS, true), explorer(MAPS, false)] {
        passes_fault(correct, "conflict/2/1");
    }
}

#[test]
fn a_crash_that_lasts_into_the_next_step_shows_a_late_finalizer() {
    let explorer = |fixed: bool| {
        let reconcile = move |site: &Site| {
            let sites = site.api(SITES);
            if site.object.metadata().is_terminating() {
                site.live(MAPS, "a")?.map_or(Ok(()), |_| site.delete(MAPS, "a"))?;
                return Ok(sites.remove_finalizer(&site.object, "example.com/map")?);
            }
            if fixed {
                sites.add_finalizer(&site.object, "example.com/map")?;
            }
            site.ensure_unowned(MAPS, "a")?;
            Ok(sites.add_finalizer(&site.object, "example.com/map").map(drop)?)
        };
        explorer(PODS, reconcile).step("delete", delete).skip("stale")
    };
    only_finding(explorer(false), "long-crash/1/1", "configmaps default/a", "it exists but should not");
    passes_fault(explorer(true), "long-crash/1/1");
}

#[test]
fn a_status_field_that_the_crd_prunes_is_found() {
    let explorer = |field: &'static str| {
        let reconcile = move |site: &Site| site.set_status(json!({field: "Ready"}));
        let status = "properties: {spec: {type: object}, status: {type: object, properties: {phase: {type: string}}}}";
        let crd = CRD.replace("x-kubernetes-preserve-unknown-fields: true", status);
        let explorer = Explorer::new(move |factory| Ok(start(factory, &PODS, reconcile)));
        explorer.manifest(crd).step("create", spec(json!({})))
    };
    only_finding(explorer("phaze"), "warning/1", SITE, r#"the server warns: unknown field "status.phaze""#);
    passes_checks(explorer("phase"));
    passes_checks(explorer("phaze").ignore("sites", "status.phaze"));
}

#[test]
fn a_rejected_change_that_is_taken_back_raises_no_alarm() {
    let explorer = declared(|it| {
        let mut child = service();
        child["spec"]["clusterIP"] = it.spec["address"].clone();
        it.apply(child)?;
        Ok(End::complete())
    });
    let address = |address: &str| spec(json!({"address": address}));
    let explorer = explorer.step("create", address("10.96.0.1")).step("move", address("10.96.0.2"));
    _ = passes_downtime(explorer.step("move back", address("10.96.0.1")));
}

#[test]
fn an_ignored_deletion_does_not_hide_another() {
    let explorer = || {
        let explorer = site_operator(false).step("rename", spec(json!({"config": "new", "public": true})));
        explorer.step("configure", put_config("new", "v2")).ignore("deployments", "")
    };
    found(&explorer().replay("restart/0").unwrap(), "history/2", "services default/a", "it was deleted while");
    passes_fault(explorer().ignore("services", ""), "restart/0");
}

//! Bugs that leave the right final state: omitted deletes and rollbacks.

use super::*;
use std::sync::Mutex;

/// The Pod reads its ConfigMap only when it starts.
fn restarts_pod(fixed: bool) -> Explorer<Factory> {
    let reconcile = move |site: &Site| {
        let Some(wanted) = site.live(SITES, "a")?.map(|it| it["spec"]["image"].clone()) else { return Ok(()) };
        let map = site.ensure(MAPS, "a", json!({"data": {"image": wanted, "running": wanted}}))?;
        if map["data"]["image"] != wanted {
            site.put(MAPS, "a", json!({"data": {"image": wanted}}))?;
        }
        if map["data"][if fixed { "running" } else { "image" }] != wanted && site.live(PODS, "a")?.is_some() {
            site.delete(PODS, "a")?;
        }
        site.put(MAPS, "a", json!({"data": {"running": wanted}}))?;
        site.ensure(PODS, "a", pod(&json!("server"))).map(drop)
    };
    explorer(SECRETS, reconcile).step("change", image("v2"))
}

#[test]
#[ignore = "heavy"]
fn heavy_forgotten_restart_is_found_with_the_writes_that_led_to_it() {
    let report = restarts_pod(false).replay("crash/2/1").unwrap();
    let finding = found(&report, "crash/2/1", "pods default/a", "it was deleted 0 time(s) instead of 1");
    let writes = [
        "(step \"change\")",
        "test: update sites.example.com default/a: spec.image",
        "controller: update configmaps default/a: data.image",
        "(the controller stops)",
        "(the controller starts)",
        "controller: update configmaps default/a: data.running",
    ];
    assert_eq!(finding.writes, writes);
    assert!(report.to_string().contains(writes[2]));
    // When the controller misses a change and its reversal, no restart is needed.
    passes(restarts_pod(true).step("change back", image("v1")).skip("stale"));
}

/// After a restart, the buggy controller does not know the image yet and writes its default.
fn writes_default(fixed: bool) -> Explorer<Factory> {
    let explorer = Explorer::new(move |factory| {
        let known = Mutex::new(json!("v1"));
        Ok(start(factory, &DEPLOYMENTS, move |site| {
            let known = std::mem::replace(&mut *known.lock().unwrap(), site.image().clone());
            if !fixed {
                site.put(DEPLOYMENTS, "a", deployment(&known))?;
            }
            site.put(DEPLOYMENTS, "a", deployment(site.image()))
        }))
    });
    with_site(explorer).step("upgrade", image("v2"))
}

#[test]
#[ignore = "heavy"]
fn heavy_rollback_after_a_crash_is_found() {
    let report = writes_default(false).replay("crash/2/1").unwrap();
    found(&report, "crash/2/1", "deployments.apps default/a", r#"containers[0].image went back from "v2" to "v1""#);
    let report = clean_report(writes_default(true).step("downgrade", image("v1")).skip("stale/3"));
    assert_masked(&report, "image goes back to an earlier value after a stale restart");
    writes_default(false).ignore("deployments", "spec.template").replay("crash/2/1").unwrap().assert_clean();
}

#[test]
fn a_phase_that_starts_over_after_a_restart_is_found() {
    let explorer = |fixed: bool| {
        with_site(Explorer::new(move |factory| {
            let is_new = Mutex::new(true);
            Ok(start(factory, &MAPS, move |site| {
                let has_phase = site.live(SITES, "a")?.is_some_and(|it| it["status"]["phase"].is_string());
                if std::mem::take(&mut *is_new.lock().unwrap()) && !(fixed && has_phase) {
                    site.set_status(json!({"phase": "Pending"}))?;
                }
                site.set_status(json!({"phase": "Ready"}))
            }))
        }))
    };
    let report = explorer(false).replay("crash/1/2").unwrap();
    found(&report, "crash", "sites.example.com default/a", r#"status.phase went back from "Ready" to "Pending""#);
    passes(explorer(true));
}

#[test]
fn a_forgotten_restart_by_annotation_is_found() {
    let explorer = |fixed: bool| {
        let reconcile = move |site: &Site| {
            let map = json!({"data": {"image": site.image()}});
            let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_micros().to_string();
            let mut restarted = deployment(&json!("server"));
            restarted["spec"]["template"]["metadata"]["annotations"] = json!({"restartedAt": now});
            site.ensure(DEPLOYMENTS, "a", restarted.clone())?;
            if site.ensure(MAPS, "a", map.clone())?["data"] == map["data"] {
                return Ok(());
            }
            let mut writes = [(MAPS, map), (DEPLOYMENTS, restarted)];
            // The ConfigMap records that the work is done, so it must come last.
            if fixed {
                writes.reverse();
            }
            writes.into_iter().try_for_each(|(resource, body)| site.put(resource, "a", body))
        };
        explorer(PODS, reconcile).step("change", image("v2")).replay("crash/2/1").unwrap()
    };
    found(&explorer(false), "crash", "deployments.apps default/a", "restartedAt keeps its time");
    explorer(true).assert_clean();
}

#[test]
#[ignore = "heavy"]
fn heavy_time_that_each_restart_renews_is_found() {
    let explorer = |fixed: bool| {
        let explorer = Explorer::new(move |factory| {
            let started = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_micros().to_string();
            Ok(start(factory, &PODS, move |site| {
                let mut stamped = deployment(site.image());
                stamped["spec"]["template"]["metadata"]["annotations"] = json!({"startedAt": started});
                site.ensure(DEPLOYMENTS, "a", stamped.clone())?;
                site.put(DEPLOYMENTS, "a", if fixed { deployment(site.image()) } else { stamped })?;
                site.set_status(json!({"operatorStartedAt": started}))
            }))
        });
        with_site(explorer).step("change", image("v2"))
    };
    let report = explorer(false).replay("down/2/2").unwrap();
    found(
        &report,
        "restart/1",
        "deployments.apps default/a",
        "a restart changes spec.template.metadata.annotations.startedAt",
    );
    passes(explorer(true));
}

#[test]
fn a_counter_that_a_lost_response_increments_twice_is_found() {
    let reconcile = |site: &Site| {
        let status = site.live(SITES, "a")?.unwrap_or_default()["status"].take();
        if status["image"] != *site.image() {
            site.set_status(json!({"rollouts": status["rollouts"].as_u64().unwrap_or(0) + 1}))?;
            site.set_status(json!({"image": site.image()}))?;
        }
        Ok(())
    };
    let report = explorer(PODS, reconcile).replay("lost-response/1/1").unwrap();
    found(&report, "lost-response", "sites.example.com default/a", "status.rollouts is 2 instead of 1");
}

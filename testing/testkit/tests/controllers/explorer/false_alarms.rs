//! Correct controllers of different styles.

use super::*;
use informer_blocking::Child;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Instant, SystemTime};

#[test]
#[ignore = "heavy"]
fn heavy_clock_values_are_not_compared() {
    // Stands for a coarse clock in an unknown format, which moves on only after the first runs.
    let runs = Arc::new(AtomicU64::new(0));
    let clock = Arc::clone(&runs);
    let reconcile = move |site: &Site| {
        let started = Instant::now();
        site.put(MAPS, "a", json!({"data": {"image": site.image()}}))?;
        if site.json["status"]["image"] == *site.image() {
            return Ok(());
        }
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        site.set_status(json!({
            "image": site.image(), "seconds": now.as_secs(), "millis": now.as_millis() as u64, "float": now.as_secs_f64(),
            "message": format!("synced at {}", now.as_secs()), "debug": format!("{:?}", SystemTime::now()),
            "expires": now.as_secs() + 10 * 365 * 86_400, "took": format!("{:?}", started.elapsed()),
            "time": format!("12:{:02}", clock.load(Ordering::SeqCst) / 8),
            "seenVersion": site.json["metadata"]["resourceVersion"], "trace": token(),
        }))
    };
    let explorer = explorer(MAPS, reconcile).step("upgrade", image("v2"));
    let report = clean_report(explorer.before_each_run(move || _ = runs.fetch_add(1, Ordering::SeqCst)));
    assert_masked(&report, "status.seconds has a time");
    assert_masked(&report, "status.time differs between runs without faults");
}

#[test]
#[ignore = "heavy"]
fn heavy_status_that_the_test_writes_raises_no_alarm() {
    let reconcile = |site: &Site| {
        site.put(DEPLOYMENTS, "a", deployment(site.image()))?;
        let child = site.cached("a").unwrap_or_default();
        let is_current = child["status"]["observedGeneration"] == child["metadata"]["generation"];
        site.set_status(json!({"ready": is_current && child["status"]["readyReplicas"] == 1}))
    };
    let roll_out = |cluster: &Cluster| {
        let generation = cluster.get("deployments", "a")?.unwrap_or_default()["metadata"]["generation"].take();
        let status = json!({"observedGeneration": generation, "replicas": 1, "readyReplicas": 1});
        cluster.patch("deployments", "a", &json!({"status": status}))
    };
    let explorer = explorer(DEPLOYMENTS, reconcile).step("ready", roll_out).step("upgrade", image("v2"));
    let report = clean_report(explorer.step("ready again", roll_out).skip("stale/2").skip("stale/3"));
    assert!(report.inapplicable.contains(&"down/3/4".into()), "{report}");
}

#[test]
#[ignore = "heavy"]
fn heavy_missed_repair_of_the_tests_write_is_still_found() {
    let explorer = |fixed: bool| {
        let reconcile = move |site: &Site| match fixed || site.json["status"]["done"] != true {
            true => site
                .put(MAPS, "a", json!({"data": {"k": "right"}}))
                .and_then(|()| site.set_status(json!({"done": true}))),
            false => Ok(()),
        };
        let explorer = Explorer::new(move |factory: &Factory| {
            // The buggy controller repairs only what it sees change.
            let maps = factory.client().api_of::<DynamicObject>(MAPS);
            factory.informer_of::<DynamicObject>(MAPS).handle(move |event| {
                if matches!(event, informer_blocking::Notification::Updated { .. }) {
                    _ = maps.merge_patch(&key("a"), &json!({"data": {"k": "right"}}));
                }
            });
            Ok(start(factory, &MAPS, reconcile))
        });
        with_site(explorer).step("tamper", |it| it.patch("configmaps", "a", &json!({"data": {"k": "wrong"}})))
    };
    found(&explorer(false).replay("down/2/2").unwrap(), "down", "configmaps default/a", r#"data.k is "wrong""#);
    passes(explorer(true));
}

#[test]
#[ignore = "heavy"]
fn heavy_status_that_reports_errors_and_progress_raises_no_alarm() {
    let reconcile = |site: &Site| {
        let result = site.put(MAPS, "a", json!({"data": {"image": site.image()}}));
        let is_ready = result.is_ok() && site.cached("a").is_some_and(|map| map["data"]["image"] == *site.image());
        let (phase, status) = if is_ready { ("Ready", "True") } else { ("Pending", "False") };
        let error = result.as_ref().err().map(|_| "cannot write the ConfigMap");
        let conditions = json!([{"type": "Ready", "status": status}]);
        site.set_status(json!({"phase": phase, "error": error, "conditions": conditions}))?;
        result
    };
    passes(explorer(MAPS, reconcile).step("upgrade", image("v2")));
}

#[test]
#[ignore = "heavy"]
fn heavy_declared_children_with_a_password_and_its_checksum_raise_no_alarm() {
    let explorer = Explorer::new(|factory: &Factory| {
        let [sites, secrets, deployments] =
            [SITES, SECRETS, DEPLOYMENTS].map(|it| factory.informer_of::<DynamicObject>(it));
        let controller = Controller::new(sites).field_manager("sites").manages(&secrets).manages(&deployments);
        let reconciler = controller.reconcile(|site, cx| {
            let (image, metadata) = (site.parse::<Value>()?["spec"]["image"].take(), json!({"name": "a"}));
            let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"password": token()}});
            let secret: Value = cx.apply_child(&site, Child::new(secret).create_only().outlive_parent())?.parse()?;
            let hasher = std::hash::BuildHasherDefault::<std::hash::DefaultHasher>::default();
            let mut spec = deployment(&image)["spec"].take();
            spec["template"]["metadata"]["annotations"] = json!({"inputs": format!("{:x}", hasher.hash_one(json!([secret["data"], image]).to_string()))});
            let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec});
            cx.apply_child(&site, Child::new(deployment).recreate())?;
            Ok(End::complete())
});
        Ok(reconciler.owns_status().start())
    });
    let report = clean_report(with_site(explorer).step("upgrade", image("v2")));
    assert!(!report.masked.iter().any(|line| line.contains("informer-child")), "{report}");
}

#[test]
#[ignore = "heavy"]
fn heavy_pods_with_generated_names_that_are_replaced_raise_no_alarm() {
    let reconcile = |site: &Site| {
        let Some(wanted) = site.live(SITES, "a")?.map(|it| it["spec"]["image"].clone()) else { return Ok(()) };
        let mut current = 0;
        for pod in site.api(PODS).list("default", &ListOptions::default())?.items {
            match pod.parse::<Value>()?["spec"]["containers"][0]["image"] == wanted {
                true => current += 1,
                false => site.delete(PODS, &pod.metadata().name)?,
            }
        }
        let mut pod = site.child(&PODS, "", pod(&wanted))?;
        pod["metadata"]["generateName"] = "a-".into();
        (current..2).try_for_each(|_| Ok(site.api(PODS).create("default", &pod).map(drop)?))
    };
    passes(explorer(PODS, reconcile).step("upgrade", image("v2")));
}

#[test]
fn an_elapsed_time_that_differs_once_raises_no_alarm() {
    let runs = Arc::new(AtomicU64::new(0));
    let clock = Arc::clone(&runs);
    // Only the first run with a fault is slow. Three runs without faults, a restart and a fresh run come before it.
    let reconcile = move |site: &Site| site.set_status(json!({"age": u8::from(clock.load(Ordering::SeqCst) == 6)}));
    let explorer = explorer(MAPS, reconcile).before_each_run(move || _ = runs.fetch_add(1, Ordering::SeqCst));
    let report = explorer.replay("down/1/1").unwrap();
    report.assert_clean();
    assert_masked(&report, "status.age differed in down/1/1, but not when that was repeated");
}

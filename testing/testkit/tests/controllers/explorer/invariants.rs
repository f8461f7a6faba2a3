//! The user's invariants, and state outside the cluster.

use super::*;
use informer_testkit::{BoxError, Objects};
use std::sync::{Arc, Mutex};

#[test]
fn an_invariant_sees_the_objects_as_of_each_write() {
    let explorer = |fixed: bool| {
        let reconcile = move |site: &Site| {
            let mut children = [(MAPS, json!({})), (PODS, pod(site.image()))];
            if !fixed {
                children.reverse();
            }
            children.into_iter().try_for_each(|(resource, body)| site.ensure(resource, "a", body).map(drop))
        };
        explorer(PODS, reconcile).invariant("configured", |objects| {
            assert!(objects.list("pods")?.is_empty() || objects.get("ConfigMap", "a")?.is_some(), "no ConfigMap");
            Ok(())
        })
    };
    let report = explorer(false).run().unwrap();
    let finding = found(&report, "clean", "invariant \"configured\"", "no ConfigMap");
    assert!(finding.writes.last().unwrap().starts_with("controller: create pods default/a: spec."), "{finding}");
    passes(explorer(true));
}

#[test]
fn external_state_survives_a_crash_and_is_reset_for_each_run() {
    let explorer = |fixed: bool| {
        let buckets = Arc::new(Mutex::new(Vec::<String>::new()));
        let [created, checked] = [(); 2].map(|()| Arc::clone(&buckets));
        let reconcile = move |site: &Site| {
            if site.live(SITES, "a")?.is_none_or(|it| it["status"]["bucket"].is_string()) {
                return Ok(());
            }
            let name = if fixed { site.object.uid().to_string() } else { token() };
            let mut buckets = created.lock().unwrap();
            if !buckets.contains(&name) {
                buckets.push(name.clone());
            }
            drop(buckets);
            site.set_status(json!({"bucket": name}))
        };
        explorer(PODS, reconcile).before_each_run(move || buckets.lock().unwrap().clear()).invariant(
            "one bucket",
            move |_| match checked.lock().unwrap().len() {
                0 | 1 => Ok(()),
                _ => Err("a bucket has leaked".into()),
            },
        )
    };
    let report = explorer(false).run().unwrap();
    found(&report, "crash-before/1/1", "invariant \"one bucket\"", "a bucket has leaked");
    found(&report, "rejected/1/1", "invariant \"one bucket\"", "a bucket has leaked");
    assert_eq!(report.findings.len(), 1, "{report}");
    passes(explorer(true));
}

#[test]
fn mistakes_in_an_invariant_are_errors_and_not_findings() {
    let misspelled = |objects: &Objects| -> Result<(), BoxError> { Ok(objects.list("pdos").map(drop)?) };
    let error = explorer(PODS, |_| Ok(())).invariant("typo", misspelled).run().unwrap_err();
    assert!(error.to_string().contains(r#"invariant "typo": resource "pdos" is not served"#), "{error}");
}

#[test]
fn a_lock_held_during_an_api_call_is_an_error_and_not_a_deadlock() {
    let cloud = Arc::new(Mutex::new(()));
    let checked = Arc::clone(&cloud);
    let reconcile = move |site: &Site| {
        let _cloud = cloud.lock().unwrap();
        site.set_status(json!({"phase": "Ready"}))
    };
    let explorer = explorer(PODS, reconcile).invariant("locks", move |_| {
        drop(checked.lock());
        Ok(())
    });
    let error = explorer.run().unwrap_err();
    assert!(error.to_string().contains("nor a lock that is held during an API call"), "{error}");
}

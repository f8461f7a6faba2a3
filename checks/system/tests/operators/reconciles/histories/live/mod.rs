//! Ordinary histories that must not take a broken release to the whole fleet, with the real StatefulSet controller.

mod tenants;

use super::fleet::install_definition;
use super::*;
use k8s_openapi::api::core::v1::Pod;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Short, so that a test can outlast it. No result depends on being faster.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(1);

/// More would be no faster on two cores, and would bring each step closer to its timeout.
const SIDE_BY_SIDE: usize = 6;

type History = (&'static str, fn(&mut Fleet));

const HISTORIES: &[History] = &[
    ("freeze", change_freeze_ends_after_a_broken_release),
    ("error", first_reconcile_of_each_parent_fails),
    ("late-crash", pods_crash_after_they_were_ready),
    ("edit", one_commit_upgrades_and_edits_every_parent),
    ("forgotten", release_forgets_its_stateful_set),
    ("drain", drain_of_some_parents),
    ("full-drain", drain_of_all_parents),
    ("fix", release_fixes_a_broken_fleet),
    ("restore", restore_without_workloads),
    ("pause", parents_are_paused_while_they_hold_slots),
    ("repair", waiting_parent_loses_its_service_and_renews_its_certificate),
    ("stuck-pod", rollback_from_pods_that_never_became_ready),
];

#[test]
#[ignore = "needs a live cluster"]
fn broken_release_stops_in_every_history() {
    run_side_by_side(HISTORIES);
}

/// They mostly wait for the cluster, so they run side by side, each in its namespace. The cluster is their own, because
/// their Pods would slow down every later test.
fn run_side_by_side(histories: &[History]) {
    let cluster = live_cluster();
    install_definition(&Site::on(cluster.clone(), "histories", true));
    let runs = Mutex::new(histories.iter());
    let next = || runs.lock().unwrap().next();
    let failed = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..SIDE_BY_SIDE {
            scope.spawn(|| {
                while let Some(&(namespace, history)) = next() {
                    let site = Site::on(cluster.clone(), namespace, true);
                    if catch_unwind(AssertUnwindSafe(|| history(&mut Fleet::new(site)))).is_err() {
                        failed.lock().unwrap().push(namespace);
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().unwrap();
    assert!(failed.is_empty(), "these histories have failed: {failed:?}");
}

fn change_freeze_ends_after_a_broken_release(fleet: &mut Fleet) {
    fleet.install(6);
    fleet.set("freeze", "on");
    fleet.deploy(Release::of("broken"));
    fleet.rest_at(&[("Waiting True", 6)]);
    assert_eq!(fleet.ever_had("broken").len(), 0);
    fleet.set("freeze", "off");
    fleet.rest_at(STOPPED);
    assert_eq!(fleet.ever_had("broken").len(), 2);
}

fn first_reconcile_of_each_parent_fails(fleet: &mut Fleet) {
    fleet.install(6);
    fleet.deploy(Release { fails_once: true, ..Release::of("broken") });
    fleet.rest_at(STOPPED);
    assert_eq!(fleet.ever_had("broken").len(), 2);
}

/// The first two crash while the next two start, and so those are the last.
fn pods_crash_after_they_were_ready(fleet: &mut Fleet) {
    fleet.install(8);
    fleet.set_pods(&fleet.all(), "v2", PodState::Pending);
    fleet.deploy(Release::of("v2"));
    fleet.reach(&[("Progressing False", 2), ("Waiting True", 6)]);
    let first = fleet.in_state("Progressing False");
    fleet.set_pods(&first, "v2", PodState::Ready);
    fleet.reach(&[("Complete True", 2), ("Progressing False", 2), ("Waiting True", 4)]);
    let second = fleet.in_state("Progressing False");
    fleet.set_pods(&first, "v2", PodState::Failing);
    fleet.reach(&[("Progressing False", 4), ("Waiting True", 4)]);
    fleet.set_pods(&second, "v2", PodState::Ready);
    fleet.rest_at(&[("Complete True", 2), ("Progressing False", 2), ("Waiting True", 4)]);
    fleet.set_pods(&second, "v2", PodState::Failing);
    fleet.reach(&[("Progressing False", 4), ("Waiting True", 4)]);
    fleet.deploy(Release::of("v2"));
    fleet.rest_at(&[("Progressing False", 4), ("Waiting True", 4)]);
    assert_eq!(fleet.ever_had("v2"), &first | &second);
}

fn one_commit_upgrades_and_edits_every_parent(fleet: &mut Fleet) {
    fleet.install(6);
    fleet.stop();
    for name in fleet.all() {
        fleet.site.edit(&name, json!({"config": "edited"}));
    }
    fleet.deploy(Release::of("broken"));
    fleet.rest_at(&[("Progressing False", 2), ("Waiting False", 4)]);
    assert_eq!(fleet.ever_had("broken").len(), 2);

    let name = fleet.in_state("Waiting False").pop_first().unwrap();
    let ready = condition(&fleet.site.get("dbs", &name), "Ready");
    let object = format!("dbs.example.com {name} -n {}", fleet.site.namespace);
    let command = format!("kubectl annotate --overwrite {object} informer-rollout=release:broken");
    assert!(ready["reason"] == "AwaitingRollout" && ready["message"].as_str().unwrap().ends_with(&command), "{ready}");
    fleet.mark(&name, "annotations", "release:broken");
    fleet.rest_at(&[("Progressing False", 2), ("Released False", 1), ("Waiting False", 3)]);
    assert_eq!(fleet.ever_had("broken").len(), 3);
}

fn release_forgets_its_stateful_set(fleet: &mut Fleet) {
    fleet.install(6);
    fleet.deploy(Release { forgets_stateful_set: true, ..Release::of("v2") });
    fleet.rest_at(STOPPED);
    for name in fleet.in_state("Progressing False") {
        fleet.site.await_ready(&name, "False LeftoverChild: StatefulSet");
    }
    fleet.deploy(Release::of("v1"));
    fleet.reach(&[("Complete True", 6)]);
    assert_eq!(fleet.deleted_sets(), names([]));
}

fn drain_of_some_parents(fleet: &mut Fleet) {
    fleet.install(6);
    let drained = names(["db0", "db1", "db2"]);
    fleet.set_pods(&drained, "v1", PodState::Failing);
    fleet.reach(&[("Complete False", 3), ("Complete True", 3)]);
    fleet.deploy(Release::of("broken").with(|rollout| rollout.repair_timeout(REPAIR_TIMEOUT)));
    fleet.reach(&[("Progressing False", 2), ("Waiting False", 3), ("Waiting True", 1)]);
    fleet.set_pods(&drained, "v1", PodState::Ready);
    std::thread::sleep(2 * REPAIR_TIMEOUT);
    fleet.rest_at(STOPPED);
    let broken = fleet.ever_had("broken");
    assert!(broken.len() == 2 && broken.is_disjoint(&drained), "{broken:?}");
}

fn drain_of_all_parents(fleet: &mut Fleet) {
    let repairing = [("Repairing False", 2), ("Waiting True", 4)];
    fleet.install(6);
    fleet.set_pods(&fleet.all(), "v1", PodState::Failing);
    fleet.reach(&[("Complete False", 6)]);
    fleet.deploy(Release::of("broken"));
    fleet.reach(&[("Repairing False", 2), ("Waiting False", 4)]);
    fleet.set_pods(&fleet.all(), "v1", PodState::Ready);
    fleet.reach(&repairing);
    // Only now, so that the drain is shorter than the timeout on a machine of any speed.
    fleet.deploy(Release::of("broken").with(|rollout| rollout.repair_timeout(REPAIR_TIMEOUT)));
    std::thread::sleep(2 * REPAIR_TIMEOUT);
    fleet.rest_at(&repairing);
    assert_eq!(fleet.ever_had("broken").len(), 2);
}

/// No repair succeeds before the last has begun, because a StatefulSet does not replace a Pod that is not ready.
fn release_fixes_a_broken_fleet(fleet: &mut Fleet) {
    fleet.create(6);
    fleet.deploy(Release::of("broken"));
    fleet.reach(&[("Complete False", 6)]);
    await_pods(fleet, "broken", 6);
    fleet.deploy(Release::of("v2").with(|rollout| rollout.repair_timeout(REPAIR_TIMEOUT)));
    fleet.reach(&[("Repairing False", 6)]);
    until("the corrected templates", || fleet.ever_had("v2").len() == 6);
    for name in fleet.all() {
        until("the StatefulSet controller", || {
            fleet.site.get("statefulsets", &name)["status"]["observedGeneration"] == 2
        });
        fleet.delete(Pod::resource(), &format!("{name}-0"));
    }
    fleet.reach(&[("Complete True", 6)]);
}

/// The backup has the parents and their ConfigMaps, without uids, owners and statuses.
fn restore_without_workloads(fleet: &mut Fleet) {
    fleet.install(6);
    fleet.stop();
    let site = Site::on(fleet.site.cluster.clone(), &format!("{}-copy", fleet.site.namespace), true);
    let mut restored = Fleet::new(site);
    for mut object in ["dbs", "configmaps"].into_iter().flat_map(|resource| fleet.site.list(resource)) {
        let metadata = &object["metadata"];
        object["metadata"] = json!({
            "name": metadata["name"], "namespace": restored.site.namespace,
            "labels": metadata["labels"], "annotations": metadata["annotations"],
        });
        object.as_object_mut().unwrap().remove("status");
        restored.site.cluster.apply(&object.to_string()).unwrap();
    }
    restored.set_pods(&restored.all(), "v1", PodState::Pending);
    restored.deploy(Release::of("v1"));
    restored.rest_at(&[("Complete False", 6)]);
    assert_eq!(restored.ever_had("v1").len(), 6);
    assert_eq!(restored.ever_ready(), names([]));
    restored.set_pods(&restored.all(), "v1", PodState::Ready);
    restored.reach(&[("Complete True", 6)]);
}

fn parents_are_paused_while_they_hold_slots(fleet: &mut Fleet) {
    fleet.install(6);
    fleet.set_pods(&fleet.all(), "v2", PodState::Pending);
    fleet.deploy(Release::of("v2"));
    fleet.rest_at(STOPPED);
    let paused = fleet.in_state("Progressing False");
    for name in &paused {
        fleet.site.edit(name, json!({"paused": true}));
    }
    fleet.rest_at(&[("Progressing Unknown", 2), ("Waiting True", 4)]);
    assert_eq!(fleet.ever_had("v2"), paused);

    // One is released, and the Pod of the other becomes ready.
    let released = paused.first().unwrap();
    fleet.mark(released, "annotations", "release:v2");
    fleet.set_pods(&(&fleet.all() - &names([released])), "v2", PodState::Ready);
    fleet.reach(&[("Released Unknown", 1), ("Waiting Unknown", 1), ("Complete True", 4)]);
    fleet.set_pods(&paused, "v2", PodState::Ready);
    for name in &paused {
        fleet.site.edit(name, json!({"paused": false}));
    }
    fleet.reach(&[("Complete True", 6)]);
}

fn waiting_parent_loses_its_service_and_renews_its_certificate(fleet: &mut Fleet) {
    fleet.install(6);
    fleet.deploy(Release::of("broken"));
    fleet.rest_at(STOPPED);
    let name = fleet.in_state("Waiting True").pop_first().unwrap();
    fleet.delete(Service::resource(), &name);
    until("the Service", || !fleet.site.get("services", &name).is_null());
    fleet.set("serial", "2");
    until("the certificate", || fleet.site.get("configmaps", &format!("{name}-tls"))["data"]["value"] == "pem2");
    fleet.rest_at(STOPPED);
    assert_eq!(fleet.ever_had("broken").len(), 2);

    // This revision changes the certificate, so a renewal has to wait.
    fleet.deploy(Release { changes_certificate: true, ..Release::of("broken").named("der") });
    fleet.reach(STOPPED);
    fleet.set("serial", "3");
    fleet.site.await_ready(&name, "False AwaitingRollout: an input of ConfigMap/");
    assert_eq!(fleet.site.get("configmaps", &format!("{name}-tls"))["data"]["value"], "pem2");
    assert_eq!(fleet.ever_had("broken").len(), 2);
}

fn rollback_from_pods_that_never_became_ready(fleet: &mut Fleet) {
    fleet.install(6);
    fleet.deploy(Release::of("broken"));
    fleet.reach(STOPPED);
    await_pods(fleet, "broken", 2);
    let healthy = pods(fleet, "v1");
    fleet.deploy(Release::of("v1"));
    fleet.rest_at(&[("Progressing False", 2), ("Complete True", 4)]);
    assert_eq!(pods(fleet, "broken").len(), 2);
    fleet.deploy(Release::of("v1").with(Rollout::replace_stuck_pods));
    fleet.reach(&[("Complete True", 6)]);
    assert!(healthy.len() == 4 && pods(fleet, "v1").is_superset(&healthy));
    assert_eq!(fleet.ever_had("broken").len(), 2);
}

/// The uids of the Pods with this image.
fn pods(fleet: &Fleet, image: &str) -> BTreeSet<String> {
    let pods = fleet.list(Pod::resource()).into_iter().filter(|pod| pod["spec"]["containers"][0]["image"] == image);
    pods.map(|pod| pod["metadata"]["uid"].to_string()).collect()
}

fn await_pods(fleet: &Fleet, image: &str, count: usize) {
    until("the Pods", || pods(fleet, image).len() == count);
}

//! Tenants that must not stop a good release or its rollback, and what a waiting parent has to tell them.

use super::*;
use crate::reconciles::claims::commands;
use crate::reconciles::log::{capture_warnings, lines_with};

const HISTORIES: &[History] = &[
    ("typo", edit_breaks_its_own_pods_during_a_good_release),
    ("paused", secret_is_deleted_between_releases_beside_a_paused_parent),
    ("withdrawn", upgraded_tenant_deletes_its_secret_before_a_rollback),
    ("scale-up", unready_tenant_edits_while_a_broken_release_is_stuck),
    ("withheld", waiting_parents_say_what_is_withheld),
    ("by-hand", waiting_parent_names_an_edited_child),
    ("blocked", stopped_rollout_names_its_holder_and_the_command),
    ("unbumped", new_image_without_a_new_revision_is_reported),
];

const TAKEOVERS: &[History] = &[("alternating", releases_alternate_during_a_good_rollout)];

/// One parent has the default slot.
const ONE_STOPPED: &[(&str, usize)] = &[("Progressing False", 1), ("Waiting True", 3)];

#[test]
#[ignore = "needs a live cluster"]
fn good_release_gets_past_careless_tenants() {
    capture_warnings();
    run_side_by_side(HISTORIES);
}

#[test]
#[ignore = "needs a live cluster, and INFORMER_RELEASED from checks/system/released"]
fn previous_release_and_this_one_take_over_from_each_other() {
    run_side_by_side(TAKEOVERS);
}

/// No test outlasts its repair timeout.
fn patient(image: &'static str) -> Release {
    Release::of(image).with_default_slots().with(Rollout::replace_stuck_pods)
}

fn quick(image: &'static str) -> Release {
    patient(image).with(|rollout| rollout.repair_timeout(Duration::from_secs(2)))
}

fn give_password(fleet: &Fleet, name: &str) {
    fleet.site.create_secret(name);
    fleet.site.edit(name, json!({"password": name}));
    fleet.site.await_ready(name, "True Ready");
}

fn edit_breaks_its_own_pods_during_a_good_release(fleet: &mut Fleet) {
    fleet.install(4);
    fleet.set_pods(&names(["db0"]), "v2", PodState::Pending);
    fleet.deploy(quick("v2"));
    fleet.reach(ONE_STOPPED);
    fleet.site.edit("db0", json!({"image": "broken"}));
    fleet.reach(&[("Repairing False", 1), ("Complete True", 3)]);
    fleet.deploy(patient("v3"));
    fleet.reach(&[("Complete False", 1), ("Complete True", 3)]);
}

fn secret_is_deleted_between_releases_beside_a_paused_parent(fleet: &mut Fleet) {
    fleet.install(4);
    give_password(fleet, "db0");
    fleet.site.edit("db3", json!({"paused": true}));
    fleet.deploy(patient("v2"));
    fleet.reach(&[("Waiting Unknown", 1), ("Complete True", 3)]);
    fleet.delete(Secret::resource(), "db0");
    fleet.site.await_ready("db0", "False NoPassword");
    fleet.deploy(patient("v3"));
    fleet.reach(&[("Waiting Unknown", 1), ("Waiting False", 1), ("Complete True", 2)]);
}

fn upgraded_tenant_deletes_its_secret_before_a_rollback(fleet: &mut Fleet) {
    fleet.install(4);
    give_password(fleet, "db0");
    fleet.set_pods(&names(["db2"]), "v2", PodState::Pending);
    fleet.deploy(patient("v2"));
    fleet.reach(&[("Complete True", 2), ("Progressing False", 1), ("Waiting True", 1)]);
    fleet.delete(Secret::resource(), "db0");
    fleet.site.await_ready("db0", "False NoPassword");
    fleet.deploy(patient("v1"));
    fleet.reach(&[("Waiting False", 1), ("Complete True", 3)]);
}

fn unready_tenant_edits_while_a_broken_release_is_stuck(fleet: &mut Fleet) {
    fleet.install(4);
    fleet.deploy(patient("broken"));
    fleet.reach(ONE_STOPPED);
    fleet.set_pods(&names(["db2"]), "v1", PodState::Failing);
    fleet.site.await_ready("db2", "False");
    fleet.site.edit("db2", json!({"replicas": 2}));
    fleet.site.await_ready("db2", "in the rollout, or until a child has been unready for 600s");
    assert_eq!(fleet.ever_had("broken"), names(["db0"]));
    fleet.deploy(quick("broken"));
    fleet.reach(&[("Progressing False", 1), ("Repairing False", 1), ("Waiting True", 2)]);
}

fn waiting_parents_say_what_is_withheld(fleet: &mut Fleet) {
    fleet.install(5);
    give_password(fleet, "db2");
    fleet.site.edit("db3", json!({"password": "absent"}));
    fleet.site.await_ready("db3", "False NoPassword: StatefulSet db3: ");
    let release = Release { changes_certificate: true, ..patient("broken") };
    fleet.deploy(release.clone());
    fleet.reach(&[("Progressing False", 1), ("Waiting False", 1), ("Waiting True", 3)]);
    let site = &fleet.site;
    site.cluster.patch("statefulsets", &site.key("db1"), &json!({"spec": {"replicas": 0}})).unwrap();
    site.cluster.patch("secrets", &site.key("db2"), &json!({"stringData": {"password": "new"}})).unwrap();
    for _ in 0..2 {
        let site = &fleet.site;
        site.await_ready("db1", "False AwaitingRepair: a workload was scaled to zero");
        site.await_ready("db2", &format!("False AwaitingRollout: the input secrets/{} has changed", site.key("db2")));
        site.await_ready("db3", "False AwaitingRepair: its last reconcile was not complete");
        fleet.deploy(release.clone().named("again").with_default_slots());
        fleet.reach(&[("Progressing False", 1), ("Waiting False", 3), ("Waiting True", 1)]);
    }
}

fn waiting_parent_names_an_edited_child(fleet: &mut Fleet) {
    fleet.install(4);
    fleet.deploy(patient("broken"));
    fleet.reach(ONE_STOPPED);
    fleet.scale("db1", "kubectl");
    fleet.scale("db2", "kube-controller-manager");
    let label = json!({"metadata": {"labels": {"team": "a"}}});
    fleet.site.cluster.patch("statefulsets", &fleet.site.key("db3"), &label).unwrap();
    fleet.site.await_ready("db1", "False AwaitingRepair: StatefulSet/db1 was edited");
    fleet.deploy(patient("broken").named("again").with_default_slots());
    fleet.reach(&[("Progressing False", 1), ("Waiting False", 1), ("Waiting True", 2)]);
    fleet.deploy(patient("v1"));
    fleet.reach(&[("Complete True", 4)]);
}

fn stopped_rollout_names_its_holder_and_the_command(fleet: &mut Fleet) {
    fleet.install(4);
    fleet.set_pods(&names(["db0"]), "v2", PodState::Failing);
    fleet.deploy(quick("v2"));
    let site = &fleet.site;
    let cause = format!("revision v2 waits for {}", site.key("db0"));
    for name in ["db1", "db2", "db3"] {
        site.await_ready(name, &format!("RolloutBlocked: {cause}"));
    }
    until("the Event", || site.events("db1").iter().any(|event| event.contains(&cause)));
    assert!(!lines_with(&[&cause, "kubectl annotate", "RolloutBlocked"]).is_empty());
    let command = commands(&condition(&site.get("dbs", "db1"), "Ready")).remove(0);
    let object = format!("dbs.example.com db0 -n {}", site.namespace);
    assert_eq!(command, format!("kubectl annotate --overwrite {object} informer-rollout=release:v2"));
    fleet.mark("db0", "annotations", "release:v2");
    fleet.reach(&[("Released False", 1), ("Complete True", 3)]);
}

fn new_image_without_a_new_revision_is_reported(fleet: &mut Fleet) {
    const WARNING: &str = "changes with no new revision";
    let warnings = |fleet: &Fleet| lines_with(&[WARNING, &fleet.site.namespace]).len();
    fleet.install(2);
    fleet.stop();
    fleet.site.edit("db0", json!({"replicas": 2}));
    assert!(!fleet.plan(Release::of("v1")).contains(WARNING) && !fleet.plan(Release::of("v2")).contains(WARNING));
    fleet.deploy(Release::of("v1"));
    fleet.site.await_ready("db0", "True");
    assert_eq!(warnings(fleet), 0);

    let forgetful = Release::of("v2").named("v1");
    assert!(fleet.plan(forgetful.clone()).contains(WARNING));
    fleet.deploy(forgetful);
    until("the new image", || fleet.ever_had("v2").len() == 2);
    assert_eq!(warnings(fleet), 1);
}

fn releases_alternate_during_a_good_rollout(fleet: &mut Fleet) {
    fleet.install(4);
    fleet.set_pods(&fleet.all(), "v2", PodState::Pending);
    fleet.deploy(patient("v2"));
    fleet.reach(ONE_STOPPED);
    for done in 1..=4 {
        if done % 2 == 1 {
            fleet.deploy_previous("v2");
        } else {
            fleet.deploy(patient("v2"));
        }
        fleet.set_pods(&fleet.in_state("Progressing False"), "v2", PodState::Ready);
        let holders = usize::from(done < 4);
        let expected = [("Complete True", done), ("Progressing False", holders), ("Waiting True", 4 - done - holders)];
        fleet.reach(&Vec::from_iter(expected.into_iter().filter(|(_, count)| *count > 0)));
        assert_eq!(fleet.ever_had("v2").len(), done + holders);
    }
}

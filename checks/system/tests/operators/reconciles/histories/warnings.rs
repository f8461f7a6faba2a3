//! The warnings about a downgrade, and about a new kind of children.

use super::*;
use crate::reconciles::log::{capture_warnings, count};

#[test]
fn downgrade_to_a_lower_version_is_logged_once() {
    capture_warnings();
    let mut fleet = Fleet::simulated("downgrade", 3);
    for release in [Release::of("v7.9"), Release::of("v7.10"), Release::of("v7.9")] {
        fleet.deploy(release);
        fleet.rest_at(&[("Complete True", 3)]);
    }
    assert_eq!(count("takes its parents back from revision v7.10 to v7.9"), 1);
    assert_eq!(count("back from revision v7.9") + count("back from revision v1 to v7"), 0);
}

/// These revisions have no order, but the standby has seen the parents leave its own.
#[test]
fn downgrade_by_an_old_standby_is_logged() {
    capture_warnings();
    let fleet = &mut Fleet::simulated("standby", 3);
    fleet.deploy(Release::of("amber"));
    fleet.reach(&[("Complete True", 3)]);
    fleet.stop();
    let start = |image| {
        let election = LeaderElection::new("standby").namespace("standby").identity(image);
        let operator = Operator::new("db-operator", "1").namespaces(["standby"]);
        let operator = operator.options(move |options| options.leader_election(election.clone()));
        fleet.site.run(&Release::of(image).add_to(operator, "standby", Arc::default()))
    };
    let await_revision = |revision: &str| {
        until(revision, || {
            fleet.site.simulate_workloads();
            fleet.site.list("dbs").iter().all(|db| condition(db, "RolledOut")["message"] == revision)
        });
    };
    // Otherwise the rollout could end before the standby has its cache.
    for name in fleet.all() {
        fleet.mark(&name, "annotations", "hold");
    }
    let leader = start("birch");
    await_revision("amber -> birch");
    let standby = start("amber");
    until("the standby", || fleet.site.runtime.block_on(standby.factory().synced(test_support::TIMEOUT)).is_ok());
    for name in fleet.all() {
        fleet.mark(&name, "annotations", "");
    }
    await_revision("birch");
    leader.stop().unwrap();
    await_revision("amber");
    standby.stop().unwrap();
    assert_eq!(count("takes its parents back from revision birch to amber"), 1);
    assert_eq!(count("back from revision amber"), 0);
}

#[test]
fn new_kind_of_children_is_logged_once() {
    capture_warnings();
    let mut fleet = Fleet::simulated("new-kind", 4);
    fleet.deploy(Release { adds_account: true, ..Release::of("accounts") });
    fleet.rest_at(&[("Complete True", 4)]);
    assert_eq!(count("revision accounts gives new-kind/db"), 1);
    assert_eq!(count("its first ServiceAccount; if the previous release does not declare that kind"), 1);
}

#[test]
fn new_parent_and_replaced_child_are_not_logged_as_a_new_kind() {
    capture_warnings();
    let mut fleet = Fleet::simulated("old-kind", 2);
    fleet.stop();
    fleet.delete(Service::resource(), "db0");
    fleet.create(3);
    fleet.deploy(Release::of("same-kinds"));
    fleet.rest_at(&[("Complete True", 3)]);
    assert_eq!(count("gives old-kind/"), 0);
}

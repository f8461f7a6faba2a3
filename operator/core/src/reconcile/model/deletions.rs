//! Particular histories of one parent, for each of the rarer paths that delete.

use super::app::{GOOD, INVALID_ADDRESS, Release, Spec};
use super::cleanups::Obstacle;
use super::databases::Database;
use super::incidents::Incident::*;
use super::pods::{Flaw, START_SECONDS};
use super::rollouts::{NEXT, broken};
use super::server::Kind;
use super::world::{HOUR, Setup, World, ready};
use informer_core::time::Duration;
use std::prelude::rust_2024::*;

fn ordered_pods() -> Setup {
    Setup { parents: 1, waits_for_pods: true, replaces_stuck_pods: true, ..Setup::default() }
}

fn without_rollout(spec: Spec) -> Setup {
    Setup { parents: 1, spec, has_rollout: false, has_finalizer: true, has_databases: true, ..Setup::default() }
}

/// A parent that has just been deleted, and whose cleanup has a deadline of five minutes.
fn blocked_cleanup(obstacle: Obstacle) -> World {
    let cleanup_deadline = Some(Duration::from_secs(300));
    let mut world = World::new(0, Setup { cleanup_deadline, ..without_rollout(Spec::default()) });
    world.happen(BlockCleanup(Some(obstacle)), 0);
    world.happen(Delete, 0);
    world
}

#[test]
fn stuck_pod_blocks_a_rollback_unless_the_operator_may_delete_it() {
    for (flaw, replaces_stuck_pods) in [(Flaw::NeverReady, false), (Flaw::NeverReady, true), (Flaw::CrashesLate, true)]
    {
        let mut world = World::new(0, Setup { replaces_stuck_pods, ..ordered_pods() });
        world.deploy(broken(flaw));
        world.run_for(START_SECONDS + 60);
        world.deploy(GOOD);
        world.run_for(START_SECONDS + 60);
        assert_eq!(world.deletions.stuck_pods, usize::from(replaces_stuck_pods));
        assert_eq!(world.is_finished(0), replaces_stuck_pods);
    }
}

#[test]
fn stuck_pod_stays_while_its_parent_is_held() {
    let mut world = World::new(0, Setup { diagnoses: true, ..ordered_pods() });
    world.deploy(broken(Flaw::NeverReady));
    world.run_for(60);
    world.deploy(GOOD);
    while !world.has_release(0) {
        world.step();
    }
    world.happen(Hold, 0);
    world.happen(Failover, 0);
    world.run_for(HOUR);
    assert_eq!(world.deletions.stuck_pods, 0);
    world.end_incidents();
    world.assert_finishes();
    assert_eq!(world.deletions.stuck_pods, 1);
}

#[test]
fn pod_that_recovers_is_not_stuck() {
    let mut world = World::new(0, ordered_pods());
    world.happen(Drain, 0);
    world.deploy(NEXT);
    world.run_for(1);
    assert!(world.has_release(0) && world.stateful_set(0)["status"]["updatedReplicas"] == 0);
    world.assert_finishes();
    assert_eq!(world.deletions.stuck_pods, 0);
}

#[test]
fn stuck_pod_stays_while_its_claim_is_being_deleted() {
    let mut world = World::new(0, Setup { spec: Spec { passwords: 1, ..Spec::default() }, ..ordered_pods() });
    world.deploy(broken(Flaw::NeverReady));
    world.run_for(60);
    world.deploy(GOOD);
    while !world.has_release(0) {
        world.step();
    }
    world.happen(DeleteClaim, 0);
    world.happen(Failover, 0);
    world.run_for(HOUR);
    assert_eq!(world.deletions.stuck_pods, 0);
    world.end_incidents();
    world.assert_finishes();
    assert_eq!(world.deletions.stuck_pods, 1);
}

#[test]
fn custom_resource_is_pruned_only_if_that_is_allowed() {
    let setup = without_rollout(Spec { databases: [true; 3], ..Spec::default() });
    for (setup, expected) in [(setup, [true; 3]), (Setup { may_prune_databases: true, ..setup }, [false; 3])] {
        let mut world = World::new(0, setup);
        for database in Database::ALL {
            world.happen(ToggleDatabase(database), 0);
        }
        world.run_for(60);
        assert_eq!(Database::ALL.map(|it| world.server.get(&setup.app(0).database(it)).is_object()), expected);
        assert_eq!(ready(world.parent(0))["reason"] == "LeftoverChild", expected.contains(&true));
        world.assert_finishes();
    }
}

#[test]
fn changed_custom_resource_settles_without_an_event() {
    let mut world = World::new(0, without_rollout(Spec { databases: [true, false, false], ..Spec::default() }));
    world.deploy(Release { config: 2, ..GOOD });
    world.run_for(9);
    assert!(!world.is_ready(0));
    world.run_for(1);
    assert!(world.is_ready(0));
}

#[test]
fn service_is_recreated_only_for_a_valid_address() {
    let mut world = World::new(0, without_rollout(Spec { address: Some(1), ..Spec::default() }));
    for (address, stored, deletions) in [(INVALID_ADDRESS, "10.0.0.1", 0), (2, "10.0.0.2", 1)] {
        world.happen(MoveService(address), 0);
        world.run_for(60);
        assert_eq!(world.server.get(&world.setup.app(0).child(Kind::Service))["spec"]["clusterIP"], stored);
        assert_eq!(world.deletions.services, deletions);
    }
}

#[test]
fn cleanup_is_given_up_at_its_deadline_unless_it_is_paused() {
    for (obstacle, abandoned) in [(Obstacle::Error, 1), (Obstacle::Panic, 1), (Obstacle::Wait, 1), (Obstacle::Pause, 0)]
    {
        let mut world = blocked_cleanup(obstacle);
        world.run_for(299);
        assert_eq!(world.remaining_parents(), [0]);
        world.run_for(1);
        assert_eq!(world.deletions.abandoned_cleanups, abandoned);
        assert_eq!(world.remaining_parents().len(), 1 - abandoned);
    }
}

#[test]
fn new_leader_tries_a_cleanup_for_a_minute_past_its_deadline() {
    let mut world = blocked_cleanup(Obstacle::Error);
    world.run_for(299);
    world.happen(Failover, 0);
    world.run_for(59);
    assert_eq!(world.remaining_parents(), [0]);
    world.run_for(1);
    assert_eq!(world.deletions.abandoned_cleanups, 1);
}

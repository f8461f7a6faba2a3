//! Particular histories of a parent that is restored from a backup while a rollout has stopped.

use super::app::Spec;
use super::incidents::Incident::{DeleteChild, Restore};
use super::pods::Flaw;
use super::rollouts::broken;
use super::server::Kind;
use super::world::{Setup, World};

/// Returns the index of the restored parent, which waits, and so has not adopted its children.
fn restored(has_database: bool, has_workload: bool) -> (World, usize) {
    let spec = Spec { databases: [has_database, false, false], ..Spec::default() };
    let mut world =
        World::new(0, Setup { parents: 2, max_parents: Some(1), has_databases: true, spec, ..Setup::default() });
    world.deploy(broken(Flaw::NeverReady));
    world.run_for(60);
    let waiting = usize::from(world.has_release(0));
    world.happen(Restore { has_status: false, has_workload }, waiting);
    world.run_for(1);
    (world, waiting)
}

#[test]
fn restored_custom_resource_does_not_pass_for_the_missing_workload() {
    for has_workload in [true, false] {
        let (world, waiting) = restored(true, has_workload);
        assert_eq!(world.is_ready(waiting), has_workload);
    }
}

#[test]
fn deletion_of_a_workload_without_an_owner_runs_its_parent() {
    let (mut world, waiting) = restored(false, true);
    assert!(world.is_ready(waiting));
    world.happen(DeleteChild(Kind::StatefulSet), waiting);
    world.run_for(1);
    assert!(!world.is_ready(waiting));
}

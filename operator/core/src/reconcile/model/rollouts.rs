//! Particular histories of rollouts, with exact numbers.

use super::app::{GOOD, Release, Spec, Token};
use super::databases::Database;
use super::incidents::Incident;
use super::pods::{Flaw, START_SECONDS};
use super::reconciler::{Habit, Mishap};
use super::server::Kind;
use super::world::{HOUR, Setup, World};
use crate::rollout::RolloutPhase;
use alloc::vec::Vec;

pub(super) const NEXT: Release = Release { revision: "v3", template: 3, ..GOOD };

pub(super) fn broken(flaw: Flaw) -> Release {
    Release { revision: "v2", template: 2, config: 2, flaw: Some(flaw) }
}

/// Six parents with `max_parents(2)`.
fn fleet() -> World {
    World::new(1, Setup { max_parents: Some(2), ..Setup::default() })
}

impl World {
    fn victims_after_an_hour(&mut self) -> usize {
        self.run_for(HOUR);
        self.harm.victims.len()
    }

    pub(super) fn ready_parents(&self) -> Vec<usize> {
        (0..self.setup.parents).filter(|index| self.is_ready(*index)).collect()
    }

    pub(super) fn count(&self, phase: RolloutPhase) -> usize {
        (0..self.setup.parents).filter(|index| self.state(*index).is_some_and(|state| state.phase == phase)).count()
    }
}

fn minutes_to_upgrade(parents: usize) -> u64 {
    let mut world = World::new(1, Setup { parents, ..Setup::default() });
    let start = world.seconds();
    world.deploy(NEXT);
    world.assert_finishes();
    (world.seconds() - start) / 60
}

#[test]
#[ignore = "heavy"]
fn heavy_default_limit_doubles_up_to_a_tenth_of_the_parents() {
    // Five rounds that double from 1 to 16, and nine of up to 20.
    assert_eq!(minutes_to_upgrade(200), 14 * 3);
}

#[test]
#[ignore = "takes minutes"]
fn slow_default_limit_upgrades_2000_parents_of_three_minutes_in_about_an_hour() {
    // Eight rounds that double from 1 to 128, and nine of up to 200.
    assert_eq!(minutes_to_upgrade(2_000), 17 * 3);
}

#[test]
#[ignore = "takes minutes"]
fn slow_eviction_every_minute_costs_2000_parents_a_few_minutes() {
    let mut world = World::new(1, Setup { parents: 2_000, ..Setup::default() });
    world.deploy(NEXT);
    for minute in 1..=55 {
        world.run_for(60);
        world.happen(Incident::Drain, minute * 997 % 2_000);
    }
    assert_eq!(world.count(RolloutPhase::Complete), 2_000);
}

#[test]
#[ignore = "heavy"]
fn heavy_late_crash_stops_the_default_limit_at_three_parents() {
    for flaw in [Flaw::CrashesLate, Flaw::CrashLoop(55)] {
        let mut world = World::new(1, Setup { parents: 50, ..Setup::default() });
        world.deploy(broken(flaw));
        assert_eq!(world.victims_after_an_hour(), 3);
    }
}

#[test]
fn late_crash_takes_a_slot_again_and_is_corrected_first() {
    let mut world = fleet();
    world.deploy(broken(Flaw::CrashesLate));
    assert_eq!(world.victims_after_an_hour(), 4);
    assert_eq!(world.count(RolloutPhase::Progressing), 4);
    let victims = world.harm.victims.clone();
    world.deploy(NEXT);
    world.run_for(400);
    assert!(victims.into_iter().all(|index| world.is_finished(index)));
}

#[test]
fn skipped_workload_is_not_upgraded() {
    let mut world = fleet();
    world.happen(Incident::ToggleFreeze, 0);
    world.deploy(broken(Flaw::NeverReady));
    world.assert_nothing_is_written_at_rest();
    assert_eq!(world.count(RolloutPhase::Waiting), 6);
    world.happen(Incident::Release, 5);
    world.assert_nothing_is_written_at_rest();
    world.happen(Incident::RemoveAnnotation, 5);
    world.run_for(1);
    world.happen(Incident::ToggleFreeze, 0);
    assert_eq!(world.victims_after_an_hour(), 2);
}

#[test]
fn errors_of_the_new_process_make_no_parent_a_repair() {
    let mut world = fleet();
    world.deploy(broken(Flaw::NeverReady));
    world.happen_to_all(Incident::Twice(Mishap::Fails));
    assert_eq!(world.victims_after_an_hour(), 2);
    assert_eq!(world.count(RolloutPhase::Progressing), 2);
}

#[test]
fn edit_of_every_parent_needs_slots() {
    let mut world = fleet();
    world.happen_to_all(Incident::Edit);
    world.deploy(broken(Flaw::NeverReady));
    assert_eq!(world.victims_after_an_hour(), 2);
    assert!(world.ready_parents().is_empty());
}

#[test]
fn forgotten_workload_stops_the_rollout() {
    let mut world = fleet();
    world.deploy(broken(Flaw::ForgetsWorkload));
    assert_eq!(world.victims_after_an_hour(), 2);
}

#[test]
fn drained_parents_do_not_time_out_while_ready_ones_wait() {
    let mut world = fleet();
    world.happen_to_all(Incident::Drain);
    world.deploy(broken(Flaw::NeverReady));
    assert_eq!(world.victims_after_an_hour(), 2);
    assert_eq!(world.count(RolloutPhase::Repairing), 2);
}

#[test]
fn relapses_do_not_admit_parents_to_the_next_release() {
    let mut world = fleet();
    world.happen(Incident::TogglePause, 0);
    world.deploy(NEXT);
    world.run_for(HOUR);
    world.happen_to_all(Incident::Drain);
    world.run_for(1);
    assert_eq!(world.count(RolloutPhase::Progressing), 5);
    world.deploy(broken(Flaw::NeverReady));
    assert_eq!(world.victims_after_an_hour(), 2);
}

#[test]
fn release_that_fixes_a_broken_fleet_gets_through() {
    let mut world = fleet();
    world.deploy(broken(Flaw::NeverReady));
    world.happen_to_all(Incident::Replace);
    world.run_for(HOUR);
    assert!(world.ready_parents().is_empty());
    world.deploy(NEXT);
    world.assert_finishes();
}

#[test]
fn repairs_time_out_if_no_ready_parent_waits() {
    let mut world = fleet();
    world.happen_to_all(Incident::WrongEdit(Flaw::NeverReady));
    world.run_for(1);
    world.deploy(NEXT);
    for repairs in [2, 4, 6] {
        world.run_for(500);
        assert_eq!(world.count(RolloutPhase::Repairing), repairs);
        world.run_for(100);
    }
}

#[test]
fn parents_that_stay_broken_or_are_held_do_not_stop_a_good_release() {
    let mut world = fleet();
    for index in 0..3 {
        world.happen(Incident::WrongEdit(Flaw::NeverReady), index);
    }
    world.run_for(1);
    world.deploy(NEXT);
    world.run_for(1);
    let waiting = (3..6).find(|index| world.state(*index).unwrap().phase == RolloutPhase::Waiting).unwrap();
    world.happen(Incident::Hold, waiting);
    world.run_for(HOUR);
    assert_eq!(
        [RolloutPhase::Complete, RolloutPhase::Repairing, RolloutPhase::Held].map(|phase| world.count(phase)),
        [2, 3, 1]
    );
}

#[test]
fn restore_without_workloads_starts_every_parent_at_once() {
    for has_status in [false, true] {
        let mut world = fleet();
        world.happen_to_all(Incident::Restore { has_status, has_workload: false });
        world.restart(GOOD);
        world.run_for(179);
        assert!(world.ready_parents().is_empty());
        world.run_for(1);
        assert!((0..6).all(|index| world.is_finished(index)));
    }
}

#[test]
fn paused_parent_frees_its_slot_once_its_children_are_ready() {
    let mut world = fleet();
    world.deploy(NEXT);
    world.run_for(1);
    for index in 0..6 {
        if world.state(index).unwrap().phase == RolloutPhase::Progressing {
            world.happen(Incident::TogglePause, index);
        }
    }
    world.run_for(100);
    assert_eq!(world.count(RolloutPhase::Waiting), 4);
    world.run_for(HOUR);
    assert_eq!([RolloutPhase::Complete, RolloutPhase::Waiting].map(|phase| world.count(phase)), [4, 2]);
}

#[test]
fn waiting_parent_that_loses_a_later_child_is_not_ready() {
    let mut world = fleet();
    world.deploy(broken(Flaw::NeverReady));
    world.run_for(1);
    world.happen_to_all(Incident::DeleteChild(Kind::Service));
    // A process that has seen the Services would create them again.
    world.happen(Incident::Failover, 0);
    assert_eq!(world.victims_after_an_hour(), 2);
    assert!(world.ready_parents().is_empty());
}

#[test]
fn scaling_broken_parents_to_zero_frees_no_slot_but_the_spare_one() {
    for (is_edited, victims) in [(false, 3), (true, 2)] {
        let mut world = fleet();
        if is_edited {
            world.happen_to_all(Incident::Edit);
        }
        world.deploy(broken(Flaw::NeverReady));
        world.run_for(1);
        for index in world.harm.victims.clone() {
            world.happen(Incident::ToggleScaleToZero, index);
        }
        assert_eq!(world.victims_after_an_hour(), victims);
    }
}

#[test]
fn canary_is_the_only_victim() {
    let mut world = fleet();
    world.happen(Incident::MarkCanary, 4);
    world.deploy(broken(Flaw::NeverReady));
    world.run_for(HOUR);
    world.happen(Incident::Failover, 0);
    world.run_for(HOUR);
    assert_eq!(world.harm.victims, [4].into());
}

#[test]
fn old_replica_that_leads_for_a_moment_restarts_no_further_parent() {
    let mut world = fleet();
    world.deploy(NEXT);
    world.run_for(START_SECONDS + 60);
    for release in [GOOD, NEXT] {
        world.deploy(release);
        world.run_for(5);
        assert_eq!(world.ready_parents(), [0, 1, 4, 5]);
    }
    world.assert_finishes();
}

#[test]
fn release_that_leads_again_is_no_rollback_for_the_parents_that_never_had_it() {
    let mut world = fleet();
    // The new leader reaches these last, so they still look as if they were going back.
    for index in [4, 5] {
        world.happen(Incident::MarkCanary, index);
    }
    world.deploy(NEXT);
    world.run_for(START_SECONDS + 60);
    world.deploy(GOOD);
    world.run_for(5);
    world.happen(Incident::Drain, 2);
    world.deploy(NEXT);
    world.run_for(5);
    assert!(!world.has_release(2));
    world.assert_finishes();
}

#[test]
fn waiting_parent_rests_although_its_reconciler_ignores_the_refusal() {
    // After its Service, the run meets a second refusal, or a failure of which the rollout learns.
    for incident in [Incident::ToggleZone(2), Incident::ToggleOutage(1)] {
        let spec = Spec { zones: [true, true, false], ..Spec::default() };
        let setup = Setup { parents: 2, spec, habit: Habit::IgnoresErrors, has_finalizer: true, ..Setup::default() };
        let mut world = World::new(1, Setup { max_parents: Some(0), ..setup });
        world.deploy(broken(Flaw::NeverReady));
        world.run_for(1);
        world.happen(incident, 1);
        world.run_for(HOUR);
        let before = world.parent(1).clone();
        world.enqueue(1);
        world.run_for(1);
        assert_eq!(*world.parent(1), before, "{incident:?}");
    }
}

#[test]
fn secret_of_a_held_pod_takes_no_second_slot_while_its_workload_is_skipped() {
    let spec = Spec { token: Token::Mounted, has_partition: true, ..Spec::default() };
    let mut world = World::new(1, Setup { parents: 1, spec, ..Setup::default() });
    world.happen(Incident::SetToken(Token::Revoked), 0);
    world.run_for(HOUR);
    world.happen(Incident::ToggleFreeze, 0);
    world.deploy(Release { config: 2, ..NEXT });
    world.assert_nothing_is_written_at_rest();
    assert!(world.has_note(0, " skipped") && world.exists(&world.setup.app(0).token()));
}

/// A parent with a StatefulSet and three custom children, whose rollout admits nobody.
fn with_databases() -> World {
    let spec = Spec { databases: [true; 3], ..Spec::default() };
    World::new(
        1,
        Setup {
            parents: 1,
            spec,
            has_databases: true,
            may_prune_databases: true,
            max_parents: Some(0),
            ..Setup::default()
        },
    )
}

#[test]
fn workload_that_is_deleted_before_the_wait_is_missed_beside_custom_children() {
    let mut world = with_databases();
    world.server.delete(&world.setup.app(0).child(Kind::StatefulSet));
    world.deploy(Release { config: 2, ..NEXT });
    world.react();
    world.run_for(60);
    assert_eq!(world.count(RolloutPhase::Waiting), 1);
    world.assert_ready_says("AwaitingRepair", "one of its 4 workloads is missing");
}

#[test]
fn parent_that_has_dropped_a_custom_child_waits_and_is_ready() {
    let mut world = with_databases();
    world.happen(Incident::ToggleDatabase(Database::Cache), 0);
    world.run_for(HOUR);
    world.deploy(Release { config: 2, ..NEXT });
    world.run_for(60);
    assert_eq!(world.count(RolloutPhase::Waiting), 1);
    assert!(world.is_ready(0));
}

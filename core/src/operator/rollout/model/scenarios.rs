//! Particular histories, with exact numbers.

use super::GOOD;
use super::cluster::{Flaw, Release, SERVICE};
use super::history::Incident;
use super::world::{Setup, World};
use crate::operator::rollout::RolloutPhase;

pub(super) const HOUR: u64 = 3_600;
pub(super) const NEXT: Release = Release { revision: "v3", template: 3, ..GOOD };

pub(super) fn broken(flaw: Flaw) -> Release {
    Release { revision: "v2", template: 2, config: 2, flaw: Some(flaw) }
}

/// Six parents with `max_parents(2)`.
fn fleet(is_automatic: bool) -> World {
    World::new(1, Setup { parents: 6, is_automatic, max_parents: Some(2), lists_pods: true })
}

fn both_forms() -> [World; 2] {
    [fleet(true), fleet(false)]
}

impl World {
    fn victims_after_an_hour(&mut self) -> usize {
        self.run_for(HOUR);
        self.harm.victims.len()
    }

    pub(super) fn count(&self, phase: RolloutPhase) -> usize {
        (0..self.setup.parents).filter(|index| self.state(*index).is_some_and(|state| state.phase == phase)).count()
    }
}

#[test]
#[ignore = "heavy"]
fn heavy_default_limit_upgrades_2000_parents_of_three_minutes_in_about_an_hour() {
    let mut world = World::new(1, Setup { parents: 2_000, is_automatic: true, max_parents: None, lists_pods: true });
    let start = world.now;
    world.deploy(NEXT);
    world.assert_finishes();
    // Eight rounds that double from 1 to 128, and nine of up to 200.
    assert_eq!((world.now - start) / 60, 17 * 3);
}

#[test]
#[ignore = "heavy"]
fn heavy_eviction_every_minute_costs_2000_parents_a_few_minutes() {
    let mut world = World::new(1, Setup { parents: 2_000, is_automatic: true, max_parents: None, lists_pods: true });
    world.deploy(NEXT);
    for minute in 1..=55 {
        world.run_for(60);
        world.happen(Incident::Drain, minute * 997 % 2_000);
    }
    assert_eq!(world.count(RolloutPhase::Complete), 2_000);
}

#[test]
fn late_crash_stops_the_default_limit_at_three_parents() {
    for flaw in [Flaw::CrashesLate, Flaw::CrashLoop(55)] {
        let mut world = World::new(1, Setup { parents: 50, is_automatic: true, max_parents: None, lists_pods: true });
        world.deploy(broken(flaw));
        assert_eq!(world.victims_after_an_hour(), 3);
    }
}

#[test]
fn late_crash_takes_a_slot_again_and_is_corrected_first() {
    let mut world = fleet(true);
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
    for mut world in both_forms() {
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
}

#[test]
fn errors_of_the_new_process_make_no_parent_a_repair() {
    for mut world in both_forms() {
        world.deploy(broken(Flaw::NeverReady));
        world.happen_to_all(Incident::Errors);
        assert_eq!(world.victims_after_an_hour(), 2);
        assert_eq!(world.count(RolloutPhase::Progressing), 2);
    }
}

#[test]
fn edit_of_every_parent_needs_slots_unless_the_reconciler_calls_may_roll_out() {
    for (mut world, victims) in both_forms().into_iter().zip([2, 6]) {
        world.happen_to_all(Incident::Edit);
        world.deploy(broken(Flaw::NeverReady));
        assert_eq!(world.victims_after_an_hour(), victims);
        assert!(!world.server.iter().any(|parent| parent.is_ready()));
    }
}

#[test]
fn forgotten_workload_stops_the_rollout() {
    let mut world = fleet(true);
    world.deploy(broken(Flaw::ForgetsWorkload));
    assert_eq!(world.victims_after_an_hour(), 2);
}

#[test]
fn drained_parents_do_not_time_out_while_ready_ones_wait() {
    for mut world in both_forms() {
        world.happen_to_all(Incident::Drain);
        world.deploy(broken(Flaw::NeverReady));
        assert_eq!(world.victims_after_an_hour(), 2);
        assert_eq!(world.count(RolloutPhase::Repairing), 2);
    }
}

#[test]
fn relapses_do_not_admit_parents_to_the_next_release() {
    let mut world = fleet(true);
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
    for mut world in both_forms() {
        world.deploy(broken(Flaw::NeverReady));
        world.happen_to_all(Incident::Replace);
        world.run_for(HOUR);
        assert!(!world.server.iter().any(|parent| parent.is_ready()));
        world.deploy(NEXT);
        world.assert_finishes();
    }
}

#[test]
fn repairs_time_out_if_no_ready_parent_waits() {
    for mut world in both_forms() {
        world.happen_to_all(Incident::WrongEdit(Flaw::NeverReady));
        world.run_for(1);
        world.deploy(NEXT);
        for repairs in [2, 4, 6] {
            world.run_for(500);
            assert_eq!(world.count(RolloutPhase::Repairing), repairs);
            world.run_for(100);
        }
    }
}

#[test]
fn parents_that_stay_broken_or_are_held_do_not_stop_a_good_release() {
    for mut world in both_forms() {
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
}

#[test]
fn restore_without_workloads_starts_every_parent_at_once() {
    for has_status in [false, true] {
        for mut world in both_forms() {
            world.happen_to_all(Incident::Restore { has_status, has_workload: false });
            world.restart(GOOD);
            world.run_for(179);
            assert!(!world.server.iter().any(|parent| parent.is_ready()));
            world.run_for(1);
            assert!((0..6).all(|index| world.is_finished(index)));
        }
    }
}

#[test]
fn paused_parent_frees_its_slot_once_its_children_are_ready() {
    for mut world in both_forms() {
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
}

#[test]
fn waiting_parent_that_loses_a_later_child_is_not_ready() {
    for mut world in both_forms() {
        world.deploy(broken(Flaw::NeverReady));
        world.run_for(1);
        world.happen_to_all(Incident::DeleteChild(SERVICE));
        assert_eq!(world.victims_after_an_hour(), 2);
        assert!(!world.server.iter().any(|parent| parent.is_ready()));
    }
}

#[test]
fn scaling_broken_parents_to_zero_frees_no_slot_but_the_spare_one() {
    for (is_edited, victims) in [(false, 3), (true, 2)] {
        let mut world = fleet(true);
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
    for mut world in both_forms() {
        world.happen(Incident::MarkCanary, 4);
        world.deploy(broken(Flaw::NeverReady));
        world.run_for(HOUR);
        world.happen(Incident::Failover, 0);
        world.run_for(HOUR);
        assert_eq!(world.harm.victims, [4].into());
    }
}

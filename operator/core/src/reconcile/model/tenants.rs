//! One history for each clause of the rules, in a fleet of six with one slot.

use super::app::{GOOD, Release};
use super::incidents::Incident::{self, *};
use super::pods::{Flaw, Pods, START_SECONDS};
use super::reconciler::Mishap;
use super::rollouts::{NEXT, broken};
use super::server::Kind;
use super::world::{HOUR, REPAIR_SECONDS, Setup, World};
use crate::rollout::RolloutPhase;
use alloc::vec::Vec;

const TYPO: Incident = WrongEdit(Flaw::NeverReady);
const LATER: Release = Release { revision: "v4", template: 4, ..GOOD };

fn fleet() -> World {
    World::new(1, Setup::default())
}

impl World {
    fn release_for(&mut self, release: Release, seconds: u64) {
        self.deploy(release);
        self.run_for(seconds);
    }

    fn upgraded(&self) -> Vec<usize> {
        (0..self.setup.parents).filter(|index| self.has_release(*index)).collect()
    }

    /// Makes the Pods of a parent fail for a reason that no operator can see.
    fn corrupt(&mut self, index: usize) {
        let tenant = &mut self.tenants[index];
        tenant.flaws.insert(tenant.spec.edits, Flaw::NeverReady);
        tenant.pods.as_mut().unwrap().flaw = Some(Flaw::NeverReady);
        self.run_pods(index);
        self.react();
    }
}

#[test]
#[ignore = "heavy"]
fn heavy_one_tenant_stops_no_good_release_whenever_it_misbehaves() {
    let crash_loop = WrongEdit(Flaw::CrashLoop(55));
    for incident in [TYPO, crash_loop, WrongEdit(Flaw::Flaps), DeleteSecret, TogglePause, ToggleScaleToZero] {
        for (tenant, time) in [(0, 0), (0, 60), (0, 200), (4, 400)] {
            let mut world = fleet();
            world.deploy(NEXT);
            if time > 0 {
                world.run_for(time);
            }
            world.happen(incident, tenant);
            for release in [NEXT, LATER, NEXT] {
                world.deploy(release);
                assert_eq!(world.assert_progress(), 0, "{incident:?} at {time}");
            }
        }
    }
}

#[test]
fn changed_input_or_pause_puts_a_holder_in_doubt() {
    for incident in [RotateSecret, TogglePause] {
        let mut world = fleet();
        world.release_for(NEXT, 60);
        world.corrupt(0);
        world.happen(incident, 0);
        assert_eq!(world.assert_progress(), 0);
    }
}

#[test]
fn fault_that_looks_like_the_release_stops_it_until_the_holder_is_released() {
    let mut world = fleet();
    world.release_for(NEXT, 60);
    world.corrupt(0);
    world.run_for(HOUR);
    assert_eq!([world.upgraded(), world.blockers()], [[0], [0]]);
    world.happen(Incident::Release, 0);
    assert_eq!(world.assert_progress(), 0);
}

#[test]
fn fault_long_after_a_release_does_not_stop_the_next_because_a_parent_is_paused() {
    let faults: [fn(&mut World); 2] = [|world| world.happen(DeleteSecret, 0), |world| world.corrupt(0)];
    for fault in faults {
        let mut world = fleet();
        world.happen(TogglePause, 5);
        world.release_for(NEXT, HOUR);
        fault(&mut world);
        world.run_for(HOUR);
        world.release_for(LATER, REPAIR_SECONDS + 5 * START_SECONDS);
        assert!((1..5).all(|index| world.is_finished(index)));
    }
}

#[test]
fn reconciler_that_fails_beside_running_pods_is_in_doubt() {
    let mut world = fleet();
    world.release_for(NEXT, 200);
    world.happen(Twice(Mishap::Fails), 0);
    world.tenants[0].mishaps = Some((Mishap::Fails, u32::MAX));
    world.run_for(REPAIR_SECONDS * 3);
    assert_eq!(world.upgraded().len(), 6);
}

#[test]
fn tenant_that_has_crashed_before_its_turn_is_in_doubt() {
    for lists_pods in [true, false] {
        let mut world = World::new(1, Setup { lists_pods, ..Setup::default() });
        world.happen(WrongEdit(Flaw::CrashLoop(300)), 0);
        world.run_for(START_SECONDS + 650);
        world.deploy(NEXT);
        assert_eq!(world.assert_progress(), 0);
    }
}

#[test]
#[ignore = "heavy"]
fn heavy_victims_that_edit_in_turn_get_one_spare_slot() {
    for (flaw, expected) in [(Flaw::NeverReady, 2), (Flaw::CrashesLate, 3)] {
        let mut world = fleet();
        world.release_for(broken(flaw), 60);
        for _ in 0..6 {
            for victim in world.upgraded() {
                world.happen(Edit, victim);
            }
            world.run_for(2 * REPAIR_SECONDS);
        }
        assert_eq!(world.upgraded().len(), expected);
    }
}

#[test]
fn max_parents_0_has_no_spare_slot() {
    let mut world = World::new(1, Setup { max_parents: Some(0), ..Setup::default() });
    world.release_for(NEXT, HOUR);
    assert!(world.upgraded().is_empty());
}

#[test]
fn success_of_an_edited_parent_proves_nothing() {
    let mut world = fleet();
    for index in 0..6 {
        world.happen(if index == 0 { Edit } else { TYPO }, index);
    }
    world.release_for(NEXT, 2 * HOUR);
    assert_eq!(world.upgraded(), [0, 1]);
    assert_eq!(world.blockers(), [1]);
}

#[test]
fn bad_releases_in_a_row_break_the_same_parent() {
    for (template, pause) in [(2, 60), (5, 60), (5, HOUR)] {
        let mut world = fleet();
        world.release_for(broken(Flaw::NeverReady), pause);
        world.release_for(Release { revision: "v5", template, ..broken(Flaw::NeverReady) }, HOUR);
        assert_eq!(world.upgraded(), [0]);
        world.deploy(GOOD);
        world.assert_rollback(&[0]);
    }
}

#[test]
fn new_revision_does_not_forget_a_crash_loop() {
    let mut world = fleet();
    let release = broken(Flaw::CrashLoop(55));
    world.release_for(release, 300);
    let victims = world.upgraded();
    for revision in ["v5", "v6", "v7", "v8"] {
        world.release_for(Release { revision, ..release }, 100);
    }
    assert_eq!(world.upgraded(), victims);
}

#[test]
#[ignore = "heavy"]
fn heavy_no_parent_starts_after_the_first_crash() {
    for (up, lists_pods, victims) in [(3, true, 2), (55, true, 2), (170, true, 2), (300, true, 3), (55, false, 2)] {
        let mut world = World::new(1, Setup { lists_pods, ..Setup::default() });
        for _ in 0..12 {
            world.release_for(broken(Flaw::CrashLoop(up)), 350);
        }
        assert_eq!(world.upgraded().len(), victims, "up for {up} s");
    }
}

#[test]
fn deleting_crashing_pods_does_not_shorten_the_wait() {
    let mut world = fleet();
    world.release_for(broken(Flaw::CrashLoop(55)), 550);
    for victim in world.upgraded() {
        world.happen(Drain, victim);
    }
    world.run_for(HOUR);
    assert_eq!(world.upgraded().len(), 2);
}

#[test]
fn parents_that_are_down_go_back_together_and_the_others_in_turn() {
    let mut world = fleet();
    world.release_for(NEXT, HOUR);
    for index in 3..6 {
        world.corrupt(index);
    }
    world.release_for(GOOD, 1);
    assert_eq!(world.upgraded(), [3, 4, 5]);
    world.run_for(REPAIR_SECONDS + 120);
    assert_eq!(world.upgraded(), [0, 3, 4, 5]);
}

#[test]
fn parent_that_was_unready_before_the_release_delays_no_rollback() {
    for unready_for in [1, HOUR] {
        let mut world = World::new(1, Setup { parents: 3, ..Setup::default() });
        world.happen(TYPO, 2);
        world.run_for(unready_for);
        world.release_for(NEXT, 2 * START_SECONDS + 10);
        assert_eq!(world.upgraded(), [0, 1, 2]);
        world.release_for(GOOD, 1);
        assert_eq!(world.upgraded(), [0, 2]);
        world.happen(Failover, 0);
        world.run_for(START_SECONDS);
        assert_eq!(world.upgraded(), [0, 1, 2]);
    }
}

#[test]
fn next_parents_name_the_holder_of_a_rollback_until_it_is_released_or_times_out() {
    for is_released in [true, false] {
        let mut world = World::new(1, Setup { parents: 7, ..Setup::default() });
        let reporters =
            |world: &World| Vec::from_iter((0..7).filter(|it| world.has_note(*it, "informer-rollout=release:v1")));
        world.release_for(NEXT, HOUR);
        world.corrupt(6);
        world.release_for(GOOD, 1);
        assert_eq!(reporters(&world), [0, 1, 2, 3, 4]);
        if is_released {
            world.happen(Incident::Release, 6);
        }
        world.run_for(if is_released { 1 } else { REPAIR_SECONDS + 120 });
        assert_eq!(world.upgraded(), [0, 6]);
        assert_eq!(reporters(&world), [0_usize; 0]);
    }
}

#[test]
fn holder_that_stays_broken_delays_a_rollback_by_the_repair_timeout_at_most() {
    let mut world = fleet();
    world.release_for(NEXT, 400);
    world.corrupt(2);
    world.release_for(GOOD, REPAIR_SECONDS + 2 * START_SECONDS);
    assert_eq!(world.upgraded().len(), 6);
}

#[test]
fn edit_passes_the_limit_once_its_parent_has_been_unready_for_the_repair_timeout() {
    let mut world = fleet();
    world.release_for(broken(Flaw::NeverReady), 1);
    world.happen(Edit, 3);
    world.run_for(HOUR);
    world.corrupt(3);
    world.run_for(300);
    world.happen(Failover, 0);
    world.run_for(REPAIR_SECONDS - 301);
    assert_eq!(world.upgraded(), [0]);
    world.run_for(1);
    assert_eq!(world.upgraded(), [0, 3]);
}

#[test]
fn waiting_parent_is_not_ready_while_something_is_withheld() {
    for (incident, config) in [(ScaleByHand, 1), (RotateSecret, 1), (RotateSecret, 2)] {
        let mut world = fleet();
        let release = Release { config, ..broken(Flaw::NeverReady) };
        world.release_for(release, 1);
        world.happen(incident, 3);
        for revision in ["v2", "v5"] {
            world.release_for(Release { revision, ..release }, 1);
            assert_eq!(world.ready_parents(), [1, 2, 4, 5]);
        }
    }
}

#[test]
#[ignore = "heavy"]
fn heavy_failover_keeps_the_widened_limit() {
    let mut world = World::new(1, Setup { parents: 40, ..Setup::default() });
    world.release_for(NEXT, 2 * START_SECONDS + 1);
    world.release_for(NEXT, START_SECONDS);
    assert_eq!(world.count(RolloutPhase::Progressing), 4);
}

#[test]
#[ignore = "heavy"]
fn heavy_crash_narrows_a_proven_rollout_and_an_eviction_does_not() {
    for (flaw, limit) in [(None, 4), (Some(Flaw::CrashesLate), 1)] {
        let mut world = World::new(1, Setup { parents: 40, ..Setup::default() });
        world.release_for(NEXT, 6 * START_SECONDS);
        world.tenants[0].pods = Some(Pods { flaw, ready_at: world.seconds() - 10 });
        world.run_pods(0);
        world.react();
        if flaw.is_none() {
            world.happen(Drain, 0);
        }
        world.run_for(1);
        let informers = &world.leader.informers;
        assert_eq!(informers.slots().limit(informers.census()), limit);
    }
}

#[test]
fn edit_that_has_failed_goes_last_and_its_correction_first() {
    let mut world = fleet();
    world.tenants[3].mishaps = Some((Mishap::Fails, u32::MAX));
    world.happen(Edit, 3);
    world.run_for(60);
    world.tenants[3].mishaps = None;
    world.release_for(Release { config: 2, ..NEXT }, 60);
    assert_eq!(world.upgraded(), [0]);
    world.happen(Edit, 3);
    world.run_for(START_SECONDS);
    assert_eq!(world.upgraded(), [0, 3]);
}

#[test]
fn tenant_without_its_secret_goes_last_and_its_correction_first() {
    let mut world = fleet();
    world.happen(DeleteSecret, 3);
    world.happen(Edit, 3);
    world.run_for(60);
    world.release_for(Release { config: 2, ..NEXT }, 60);
    assert_eq!(world.upgraded(), [0]);
    world.happen(RotateSecret, 3);
    world.happen(Edit, 3);
    world.run_for(START_SECONDS);
    assert_eq!(world.upgraded(), [0, 3]);
}

#[test]
fn parents_that_were_created_during_a_bad_release_go_back_together() {
    for flaw in [Flaw::NeverReady, Flaw::CrashLoop(55)] {
        let mut world = fleet();
        world.release_for(broken(flaw), 1);
        for index in 3..6 {
            world.happen(Replace, index);
        }
        world.run_for(START_SECONDS + 60);
        world.happen(TYPO, 3);
        world.release_for(GOOD, 1);
        assert_eq!(world.upgraded().len(), 6, "{flaw:?}");
    }
}

#[test]
fn young_parent_that_fails_late_in_a_rollback_does_not_wait() {
    let mut world = fleet();
    world.release_for(NEXT, 1);
    for index in [4, 5] {
        world.happen(Replace, index);
    }
    world.run_for(START_SECONDS + 10);
    world.happen(TYPO, 4);
    world.happen(TogglePause, 5);
    world.release_for(GOOD, 1);
    world.happen(Incident::Release, 0);
    world.run_for(START_SECONDS + 10);
    world.corrupt(5);
    world.happen(TogglePause, 5);
    world.run_for(1);
    assert!(world.has_release(5));
}

#[test]
fn parents_between_two_crashes_go_back_together() {
    let mut world = fleet();
    world.release_for(broken(Flaw::CrashLoop(1_200)), 1_200 + 3 * START_SECONDS + 10);
    assert!(world.upgraded().len() == 6 && world.ready_parents().len() == 6);
    world.release_for(GOOD, 1);
    assert_eq!(world.upgraded(), [0, 1, 2]);
}

#[test]
#[ignore = "heavy"]
fn heavy_holders_that_pause_do_not_hide_a_crash_loop() {
    for (up, lists_pods) in [(170, true), (55, false)] {
        let mut world = World::new(1, Setup { lists_pods, ..Setup::default() });
        world.deploy(broken(Flaw::CrashLoop(up)));
        for _ in 0..120 {
            world.run_for(60);
            for victim in world.upgraded() {
                if !world.tenants[victim].spec.is_paused {
                    world.happen(TogglePause, victim);
                }
            }
        }
        // Two have started before the first crash, and one has the spare slot.
        assert_eq!(world.upgraded(), [0, 1, 2], "up for {up} s");
    }
}

#[test]
fn rollout_is_not_blocked_while_the_spare_parent_tries() {
    let mut world = fleet();
    world.happen(TYPO, 0);
    world.release_for(NEXT, REPAIR_SECONDS + 2 * START_SECONDS);
    assert_eq!(world.upgraded(), [0, 1]);
    assert!(world.blockers().is_empty());
}

#[test]
fn third_bad_release_in_a_row_breaks_no_further_parent() {
    let mut world = fleet();
    for (revision, template) in [("v5", 5), ("v6", 6), ("v7", 7)] {
        world.release_for(Release { revision, template, ..broken(Flaw::NeverReady) }, 60);
    }
    world.run_for(HOUR);
    assert_eq!(world.upgraded(), [0]);
    world.deploy(GOOD);
    world.assert_rollback(&[0]);
}

#[test]
fn rollback_keeps_the_limit_without_the_permission_to_list_pods() {
    let mut world = World::new(1, Setup { lists_pods: false, ..Setup::default() });
    world.release_for(NEXT, 6 * START_SECONDS + 10);
    world.release_for(GOOD, 10);
    assert_eq!(world.upgraded().len(), 1);
}

#[test]
fn parent_without_pods_does_not_prove_a_broken_release() {
    let mut world = fleet();
    world.happen(ToggleScaleToZero, 0);
    world.run_for(HOUR);
    world.release_for(broken(Flaw::NeverReady), 60);
    for _ in 0..4 {
        for victim in world.counted_victims().collect::<Vec<_>>() {
            world.happen(Edit, victim);
        }
        world.run_for(2 * REPAIR_SECONDS);
    }
    assert_eq!(world.counted_victims().count(), 2);
}

#[test]
fn spare_slot_does_not_go_to_parents_without_pods() {
    let mut world = fleet();
    for index in 1..5 {
        world.happen(ToggleScaleToZero, index);
    }
    world.run_for(HOUR);
    world.happen(TYPO, 0);
    world.release_for(NEXT, REPAIR_SECONDS + 2 * START_SECONDS);
    assert!(world.has_release(5));
}

#[test]
fn scaling_crashed_parents_to_zero_lets_only_the_spare_parent_start() {
    let mut world = fleet();
    world.release_for(broken(Flaw::CrashesLate), 2 * START_SECONDS + 60);
    let victims = world.upgraded();
    for victim in &victims {
        world.happen(ToggleScaleToZero, *victim);
    }
    world.run_for(HOUR);
    assert_eq!(world.upgraded().len(), victims.len() + 1);
}

#[test]
fn rollback_of_a_crash_loop_does_not_wait_for_the_last_crash_to_age() {
    let mut world = fleet();
    world.release_for(broken(Flaw::CrashLoop(55)), 550);
    world.release_for(GOOD, START_SECONDS + 60);
    assert!((0..6).all(|index| world.is_finished(index)));
}

#[test]
fn canary_whose_reconciles_fail_does_not_delay_the_others() {
    let mut world = fleet();
    world.happen(MarkCanary, 3);
    world.happen(Twice(Mishap::FailsLate), 3);
    world.tenants[3].mishaps = Some((Mishap::FailsLate, u32::MAX));
    world.run_for(HOUR);
    world.release_for(NEXT, START_SECONDS + 60);
    assert_eq!(world.upgraded(), [0, 1]);
}

#[test]
fn victim_that_is_paused_and_loses_its_workload_keeps_its_slot() {
    let mut world = fleet();
    world.deploy(broken(Flaw::NeverReady));
    world.happen(Edit, 0);
    world.run_for(60);
    world.happen(TogglePause, 0);
    world.happen(DeleteChild(Kind::StatefulSet), 0);
    world.run_for(60);
    world.happen(TogglePause, 0);
    world.run_for(60);
    assert_eq!(world.upgraded(), [0]);
}

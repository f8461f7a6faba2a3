//! Particular histories without a rollout, most of them of one parent.

use super::app::{Spec, Token, ZONES};
use super::incidents::Incident::*;
use super::pods::Flaw;
use super::reconciler::{Habit, Mishap};
use super::world::{HOUR, Setup, World};
use informer_core::time::Duration;
use std::prelude::rust_2024::*;

fn setup(spec: Spec) -> Setup {
    Setup { parents: 1, spec, has_rollout: false, has_finalizer: true, sees_status: true, ..Setup::default() }
}

impl World {
    pub(super) fn requests_in(&mut self, seconds: u64) -> usize {
        self.requests = 0;
        self.run_for(seconds);
        self.requests
    }
}

#[test]
fn failure_in_one_zone_removes_nothing_that_a_careless_loop_has_not_reached() {
    for habit in [Habit::Breaks, Habit::Continues] {
        let spec = Spec { zones: [true; 3], ..Spec::default() };
        let mut world = World::new(0, Setup { habit, is_cluster_scoped: true, ..setup(spec) });
        world.happen(ToggleOutage(0), 0);
        world.run_for(60);
        assert!(!world.is_ready(0) && world.labelled_zones(0).eq(ZONES));
        world.end_incidents();
        world.assert_finishes();
    }
}

#[test]
fn second_password_of_a_recreated_parent_raises_no_alarm() {
    let mut world = World::new(0, setup(Spec { passwords: 1, ..Spec::default() }));
    for incident in [Replace, AddPassword] {
        world.happen(incident, 0);
        world.run_for(HOUR);
        assert!(world.is_finished(0));
    }
}

#[test]
fn revoked_token_stays_only_if_the_pod_behind_a_partition_has_mounted_it() {
    for (token, stays) in [(Token::Unused, false), (Token::Mounted, true)] {
        let mut world = World::new(0, setup(Spec { token, has_partition: true, ..Spec::default() }));
        world.happen(SetToken(Token::Revoked), 0);
        world.assert_finishes();
        assert_eq!(world.server.get(&world.setup.app(0).token()).is_object(), stays);
    }
}

#[test]
fn lost_password_is_not_replaced_after_its_note_was_removed() {
    let mut world = World::new(0, setup(Spec { passwords: 1, ..Spec::default() }));
    for incident in [DeletePassword, RemoveNotes, Failover] {
        world.happen(incident, 0);
        world.run_for(60);
        assert!(!world.is_ready(0));
    }
    world.assert_finishes();
}

#[test]
fn failover_reads_only_the_object_that_is_no_child() {
    let mut world = World::new(0, setup(Spec { phases: 3, requeue_seconds: Some(300), ..Spec::default() }));
    assert_eq!(world.requests_in(900), 0);
    world.happen(Failover, 0);
    assert_eq!(world.requests_in(900), 1);
}

#[test]
fn recovery_takes_no_longer_than_the_fault_however_many_events_came() {
    for (seconds, events) in [(30, 1), (30, 21), (30, 300), (600, 100)] {
        let mut world = World::new(0, setup(Spec::default()));
        let earlier = world.leader.controller.counts().reconciles;
        world.tenants[0].mishaps = Some((Mishap::Fails, u32::MAX));
        for _ in 0..events {
            world.happen(Touch, 0);
            world.run_until(world.now + Duration::from_secs(seconds) / events);
        }
        world.run_for(seconds / 2);
        assert!(!world.is_ready(0) && world.leader.controller.counts().reconciles - earlier < u64::from(events) + 25);
        world.tenants[0].mishaps = None;
        world.run_for(seconds * 3 / 2);
        assert!(world.is_ready(0), "{events} events in {seconds} s");
    }
}

#[test]
fn status_with_the_current_time_slows_down_to_its_interval() {
    for (requeue_seconds, runs_per_hour) in [(None, 60), (Some(10), 360), (Some(600), 6)] {
        let spec = Spec { has_clock: true, requeue_seconds, ..Spec::default() };
        let mut world = World::starting(0, Setup { latency_millis: 5, ..setup(spec) });
        world.run_for(10);
        assert!(world.writes < 45, "{}", world.writes);
        world.run_for(1800);
        world.writes = 0;
        world.run_for(HOUR);
        assert!(world.writes.abs_diff(runs_per_hour) <= 1, "{}", world.writes);
        assert_eq!(world.leader.restless_fields, [crate::controller::echoes::StatusLoop::Own("status.checked".into())]);
    }
}

#[test]
fn phases_advance_without_a_delay() {
    let mut world = World::starting(0, setup(Spec { phases: 100, ..Spec::default() }));
    world.run_for(1);
    assert_eq!(world.parent(0)["status"]["phase"], 100);
    assert_eq!(world.leader.restless_fields, []);
}

#[test]
fn looking_at_pods_that_do_not_start_needs_no_reconciler() {
    let mut world = World::new(0, Setup { diagnoses: true, ..setup(Spec::default()) });
    world.happen(WrongEdit(Flaw::NeverReady), 0);
    world.run_for(HOUR);
    // A call of the reconciler would use this up.
    world.tenants[0].mishaps = Some((Mishap::Fails, 1));
    assert!(world.requests_in(HOUR) > 0);
    assert!(world.tenants[0].mishaps.is_some());
}

#[test]
fn list_of_pods_calls_the_reconciler_once_by_default_even_if_the_rate_limit_postpones_it() {
    const PARENTS: usize = 10;
    let setup = Setup { parents: PARENTS, diagnoses: true, skips_timer_reconciles: false, ..setup(Spec::default()) };
    let mut world = World::new(0, setup);
    for parent in 0..PARENTS {
        world.happen(WrongEdit(Flaw::NeverReady), parent);
    }
    world.run_for(9);

    // The first lists are all due after 10 s, and the rate limit spreads them over 2 s. The next ones follow 5 s later.
    for round in 1..=2 {
        world.reconciles = 0;
        assert_eq!(world.requests_in(5), PARENTS, "round {round}");
        assert_eq!(world.reconciles, PARENTS, "round {round}");
    }
}

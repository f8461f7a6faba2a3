//! Drives the real machine and queue through random calls, responses, crashes and failovers, in virtual time.
//!
//! `world` checks at each write that `Ready=True` follows a complete reconcile of that generation, and that nothing is deleted
//! or generated again without proof. The tests here check recovery and rest. `RECONCILE_SEEDS` is the number of histories.

mod caches;
mod driver;
mod server;
mod world;

use crate::time::Duration;
use serde_json::json;
use server::PARENT;
use world::{NAMES, World};

const SECOND: Duration = Duration::from_secs(1);

/// The longest delay that does not follow from the duration of a fault is that of `End::waiting`.
const RECOVERY: Duration = Duration::from_secs(62);

fn suffer(world: &mut World, seconds: u64) {
    world.has_faults = true;
    for _ in 0..seconds {
        world.interfere();
        world.run_for(SECOND);
    }
    world.has_faults = false;
}

fn requests_in(world: &mut World, duration: Duration) -> usize {
    world.requests = 0;
    world.run_for(duration);
    world.requests
}

#[test]
fn faults_do_no_harm_and_the_parent_recovers_and_rests() {
    let seeds = std::env::var("RECONCILE_SEEDS").map_or(crate::tests::case_count(60), |count| count.parse().unwrap());
    for seed in 0..u64::from(seeds) {
        std::println!("seed {seed}");
        let mut world = World::new(seed, json!({"a": true, "phases": 3, "interval": 300}));
        for _ in 0..3 {
            suffer(&mut world, 8);
            // Only an event ends a pause.
            if crate::operator::ready_notes::condition(world.parent(), "Ready")["reason"] == "Paused" {
                world.touch();
            }
            world.run_for(RECOVERY);
            world.allow_new_password();
            world.run_for(SECOND);
            assert!(world.is_ready() && world.parent()["status"]["phase"] == 3, "{}", world.parent());
            for name in NAMES {
                assert_eq!(world.server.get(name).is_object(), world.parent()["spec"][name] == true, "{name}");
            }
            assert_eq!(requests_in(&mut world, 900 * SECOND), 0);
        }
        world.fail_over();
        assert_eq!(requests_in(&mut world, 900 * SECOND), 1, "only the stranger is read");
        assert_eq!(world.warnings, [""; 0]);

        world.server.patch(PARENT, &json!({"metadata": {"deletionTimestamp": "1970-01-01T00:00:00Z"}}));
        suffer(&mut world, 3);
        world.run_for(RECOVERY);
        assert!(world.parent()["metadata"]["finalizers"].is_null());
    }
}

#[test]
fn recovery_takes_no_longer_than_the_fault_however_many_events_came() {
    for (seconds, events) in [(30, 1), (30, 21), (30, 300), (600, 100)] {
        let mut world = World::new(0, json!({}));
        world.is_outside_down = true;
        for _ in 0..events {
            world.touch();
            world.run_for(seconds * SECOND / events);
        }
        world.run_for(seconds * SECOND / 2);
        assert!(!world.is_ready() && world.leader.controller.counts().reconciles < u64::from(events) + 25);
        world.is_outside_down = false;
        world.run_for(seconds * SECOND * 3 / 2);
        assert!(world.is_ready(), "{events} events in {seconds} s");
    }
}

#[test]
fn status_with_the_current_time_slows_down_to_its_interval() {
    for (interval, runs_per_hour) in [(None, 60), (Some(10), 360), (Some(600), 6)] {
        let mut world = World::new(0, json!({"clock": true, "interval": interval}));
        assert!(requests_in(&mut world, 10 * SECOND) < 45, "{}", world.requests);
        world.run_for(1800 * SECOND);
        assert!(requests_in(&mut world, 3600 * SECOND).abs_diff(runs_per_hour) <= 1, "{}", world.requests);
        assert_eq!(world.warnings, ["status.checked"]);
    }
}

#[test]
fn phases_advance_without_a_delay() {
    let mut world = World::new(0, json!({"phases": 100}));
    world.run_for(SECOND);
    assert_eq!(world.parent()["status"]["phase"], 100);
    assert_eq!(world.warnings, [""; 0]);
}

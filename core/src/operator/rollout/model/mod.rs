//! Drives the real decision through random histories, and judges it by the harm to the user's parents.
//!
//! `cluster` has the objects, `world` the server, the cache and the clock, and `reconcile` the runtime's sequence of calls. None
//! of them decides anything about a rollout. `history` has the incidents, and `harm` the bounds.
//!
//! `ROLLOUT_SEEDS=100..5000` runs other histories. A failure prints its history.

mod cluster;
mod harm;
mod history;
mod reconcile;
mod scenarios;
mod world;

use cluster::{Flaw, Release};
use core::ops::Range;
use world::{Setup, World};

const GOOD: Release = Release { revision: "v1", template: 1, config: 1, flaw: None };

fn seeds() -> Range<u64> {
    let Ok(range) = std::env::var("ROLLOUT_SEEDS") else { return 0..60 };
    let (start, end) = range.split_once("..").expect("ROLLOUT_SEEDS is START..END");
    start.parse().unwrap()..end.parse().unwrap()
}

/// Deploys a broken release, and then a rollback or a correction, with incidents all the time.
fn run_history(seed: u64, is_automatic: bool) {
    let max_parents = [Some(2), None, Some(1), Some(2), None][seed as usize % 5];
    // The default limit widens only with 20 parents or more.
    let parents = if seed % 20 == 4 { 20 } else { 6 };
    let mut world = World::new(seed, Setup { parents, is_automatic, max_parents });
    let flaws = [Flaw::NeverReady, Flaw::NeverReady, Flaw::CrashesLate, Flaw::CrashLoop, Flaw::ForgetsWorkload];
    // Only the automatic form retains a forgotten StatefulSet.
    let flaw = world.pick(&flaws[..if is_automatic { 5 } else { 4 }]);
    let config = world.pick(&[1, 2]);

    world.suffer(3);
    if world.one_in(3) {
        world.deploy(Release { revision: "v1.1", template: 11, ..GOOD });
        world.suffer(4);
    }
    let previous = world.release;
    world.deploy(Release { revision: "v2", template: 2, config, flaw: Some(flaw) });
    world.suffer(10);
    if world.one_in(2) {
        world.end_incidents();
        world.run_for(1_500);
        world.assert_no_parent_is_ready_without_workload();
    }
    let next = world.pick(&[previous, Release { revision: "v3", template: 3, config, flaw: None }]);
    world.deploy(next);
    world.suffer(6);
    // Not always, because its reconciles would make up for a parent that was not woken.
    if world.one_in(2) {
        world.assert_nothing_is_written_at_rest();
    }
    world.end_incidents();
    world.assert_finishes();
    world.assert_nothing_is_written_at_rest();
}

#[test]
fn harm_is_bounded_and_rollouts_finish_without_may_roll_out() {
    for seed in seeds() {
        run_history(seed, true);
    }
}

#[test]
fn harm_is_bounded_and_rollouts_finish_with_may_roll_out() {
    for seed in seeds() {
        run_history(seed, false);
    }
}

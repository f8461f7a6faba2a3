//! Drives the real decision through random histories, and judges it by the harm to the user's parents.
//!
//! `cluster` has the objects, `world` the server, the cache and the clock, and `reconcile` the runtime's sequence of calls. None
//! of them decides anything about a rollout. `history` has the incidents, and `oracles` the checks.
//!
//! `ROLLOUT_SEEDS=100..5000` runs other histories. A failure prints its history.

mod cluster;
mod history;
mod oracles;
mod reconcile;
mod scenarios;
mod tenants;
mod world;

use alloc::vec::Vec;
use cluster::{Flaw, Release};
use core::ops::Range;
use world::{Setup, World};

const GOOD: Release = Release { revision: "v1", template: 1, config: 1, flaw: None };

fn seeds() -> Range<u64> {
    let Ok(range) = std::env::var("ROLLOUT_SEEDS") else { return 0..crate::tests::case_count(60).into() };
    let (start, end) = range.split_once("..").expect("ROLLOUT_SEEDS is START..END");
    start.parse().unwrap()..end.parse().unwrap()
}

/// Deploys a broken release, and then a rollback or a correction, with incidents all the time.
fn run_history(seed: u64, is_automatic: bool) {
    let max_parents = [Some(2), None, Some(1), Some(2), None][seed as usize % 5];
    // The default limit widens only with 20 parents or more.
    let parents = if seed % 20 == 4 { 20 } else { 6 };
    let mut world = World::new(seed, Setup { parents, is_automatic, max_parents, lists_pods: seed % 7 != 0 });
    let crash_loop = Flaw::CrashLoop(world.pick(&[3, 20, 55, 300]));
    let flaws = [Flaw::NeverReady, Flaw::NeverReady, Flaw::CrashesLate, crash_loop, Flaw::ForgetsWorkload];
    // Only the automatic form retains a forgotten StatefulSet.
    let flaw = world.pick(&flaws[..if is_automatic { 5 } else { 4 }]);
    let config = world.pick(&[1, 2]);

    world.suffer(3);
    if world.one_in(3) {
        world.deploy(Release { revision: "v1.1", template: 11, ..GOOD });
        world.suffer(4);
    }
    let previous = world.release;
    let finished = Vec::from_iter((0..parents).filter(|index| world.is_finished(*index)));
    world.deploy(Release { revision: "v2", template: 2, config, flaw: Some(flaw) });
    world.suffer(10);
    if world.one_in(2) {
        world.end_incidents();
        world.run_for(1_500);
    }
    let next = world.pick(&[previous, Release { revision: "v3", template: 3, config, flaw: None }]);
    let victims = world.victims_among(&finished);
    world.deploy(next);
    if is_automatic && next.revision == previous.revision && world.one_in(2) {
        world.assert_rollback(&victims);
    }
    world.suffer(6);
    if is_automatic {
        world.assert_progress();
    }
    // Not always, because its reconciles would make up for a parent that was not woken.
    if world.one_in(2) {
        world.assert_nothing_is_written_at_rest();
    }
    world.end_incidents();
    world.assert_finishes();
    world.assert_nothing_is_written_at_rest();
}

fn run_histories(is_automatic: bool) {
    let fails = |seed: &u64| std::panic::catch_unwind(|| run_history(*seed, is_automatic)).is_err();
    assert_eq!(Vec::from_iter(seeds().filter(fails)), [0_u64; 0], "these seeds fail");
}

#[test]
fn harm_is_bounded_and_rollouts_finish_without_may_roll_out() {
    run_histories(true);
}

#[test]
fn harm_is_bounded_and_rollouts_finish_with_may_roll_out() {
    run_histories(false);
}

//! Random histories.

use super::app::{GOOD, Release, Spec, Token};
use super::incidents::Incident;
use super::pods::Flaw;
use super::reconciler::Habit;
use super::recorder::is_recording;
use super::world::{Deletions, Setup, World};
use core::ops::Range;
use informer_core::rng::Rng;
use informer_core::time::Duration;
use std::prelude::rust_2024::*;

/// How many histories of each kind a recording has.
const RECORDED_SEEDS: u64 = 1_000;

fn seeds(count: u32) -> Range<u64> {
    let Ok(range) = std::env::var("MODEL_SEEDS") else {
        return 0..if is_recording() { RECORDED_SEEDS } else { crate::tests::case_count(count).into() };
    };
    let (start, end) = range.split_once("..").expect("MODEL_SEEDS is START..END");
    start.parse().unwrap()..end.parse().unwrap()
}

pub(super) fn run_histories(count: u32, history: fn(u64)) {
    let fails = |seed: &u64| std::panic::catch_unwind(|| history(*seed)).is_err();
    assert_eq!(Vec::from_iter(seeds(count).filter(fails)), [0_u64; 0], "these seeds fail");
}

fn fleet(seed: u64) -> Setup {
    Setup {
        skips_timer_reconciles: seed % 5 < 2,
        // The default limit widens only with 20 parents or more.
        parents: if seed % 20 == 9 { 20 } else { 6 },
        max_parents: [Some(2), None, Some(1), Some(2), None][seed as usize % 5],
        lists_pods: seed % 7 != 6,
        ..Setup::default()
    }
}

/// Adds passwords, claims, a token, zones with shared labels, a status and a finalizer, and a reconciler that may be careless.
fn with_features(setup: Setup, seed: u64) -> Setup {
    let mut rng = Rng::new(seed);
    let habits = [Habit::ReturnsError, Habit::Breaks, Habit::Continues, Habit::IgnoresErrors, Habit::Joins];
    let sees_status = rng.below(3) == 0;
    let spec = Spec {
        zones: [true, true, false],
        passwords: 1,
        token: [Token::Unused, Token::Mounted][rng.below(2) as usize],
        has_partition: rng.below(2) == 0,
        phases: if sees_status { 3 } else { 0 },
        ..Spec::default()
    };
    Setup {
        spec,
        habit: habits[rng.below(habits.len() as u64) as usize],
        is_cluster_scoped: rng.below(3) != 0,
        has_finalizer: true,
        // Pruning the token needs the permission.
        lists_pods: true,
        diagnoses: rng.below(4) == 0,
        sees_status,
        ..setup
    }
}

/// Adds Databases, a Service that is recreated, and the options that let the library delete more.
fn with_deletions(setup: Setup, seed: u64) -> Setup {
    let mut rng = Rng::new(!seed);
    let databases = [(); 3].map(|()| rng.below(3) != 0);
    let goes_on = matches!(setup.habit, Habit::Continues | Habit::IgnoresErrors | Habit::Joins);
    Setup {
        spec: Spec { databases, address: Some(1), ..setup.spec },
        has_databases: true,
        may_prune_databases: rng.below(2) == 0,
        prunes_other_namespaces: goes_on && rng.below(2) == 0,
        cleanup_deadline: [None, Some(30), Some(300), Some(300)][rng.below(4) as usize].map(Duration::from_secs),
        has_retired_finalizer: rng.below(3) == 0,
        ..setup
    }
}

/// Deploys a broken release, and then a rollback or a correction, with incidents all the time.
fn upgrade(world: &mut World) {
    let crash_loop = Flaw::CrashLoop(world.pick(&[3, 20, 55, 300]));
    let flaws = [Flaw::NeverReady, Flaw::NeverReady, Flaw::CrashesLate, crash_loop, Flaw::ForgetsWorkload];
    let flaw = world.pick(&flaws);
    let config = world.pick(&[1, 2]);

    world.suffer(3);
    if world.one_in(2) {
        let next = Release { revision: "v1.1", template: 11, ..GOOD };
        world.deploy(next);
        world.suffer(4);
        // A replica of the old release leads for a moment.
        if world.one_in(2) {
            world.deploy(GOOD);
            world.run_for(5);
            world.deploy(next);
            world.suffer(2);
        }
    }
    let previous = world.release;
    let finished = Vec::from_iter((0..world.setup.parents).filter(|index| world.is_finished(*index)));
    world.deploy(Release { revision: "v2", template: 2, config, flaw: Some(flaw) });
    world.suffer(10);
    if world.one_in(2) {
        world.end_incidents();
        world.run_for(1_500);
    }
    let next = world.pick(&[previous, Release { revision: "v3", template: 3, config, flaw: None }]);
    let victims = world.victims_among(&finished);
    world.deploy(next);
    if next.revision == previous.revision && world.one_in(2) {
        world.assert_rollback(&victims);
    }
    world.suffer(6);
    world.assert_progress();
    // Not always, because its reconciles would make up for a parent that was not woken.
    if world.one_in(2) {
        world.assert_nothing_is_written_at_rest();
    }
    world.end_incidents();
    world.assert_finishes();
    world.assert_nothing_is_written_at_rest();
    if world.setup.has_finalizer {
        world.assert_parents_go();
    }
}

#[test]
fn harm_is_bounded_and_rollouts_finish() {
    run_histories(8, |seed| upgrade(&mut World::new(seed, fleet(seed))));
}

#[test]
fn harm_is_bounded_and_rollouts_finish_with_all_features() {
    run_histories(8, |seed| upgrade(&mut World::new(seed, with_features(Setup { parents: 4, ..fleet(seed) }, seed))));
}

/// An upgrade in a cluster whose StatefulSets wait for their Pods.
fn stuck_pods(seed: u64) -> Deletions {
    let setup = Setup { parents: 3, waits_for_pods: true, replaces_stuck_pods: true, lists_pods: true, ..fleet(seed) };
    let setup = match seed % 4 {
        0 | 1 => with_features(setup, seed),
        2 => Setup { diagnoses: true, ..setup },
        _ => setup,
    };
    let mut world = World::new(seed, setup);
    upgrade(&mut world);
    world.deletions
}

/// Children come and go, also during a good release. Then the parents are deleted.
fn deletions(seed: u64) -> Deletions {
    let setup = Setup { parents: 2, has_rollout: seed % 3 == 2, ..Setup::default() };
    let mut world = World::new(seed, with_deletions(with_features(setup, seed), seed));
    for release in [GOOD, Release { revision: "v3", template: 3, config: 2, flaw: None }] {
        world.deploy(release);
        world.suffer(16);
        world.end_incidents();
        world.assert_finishes();
    }
    world.assert_nothing_is_written_at_rest();
    world.assert_blocked_cleanups_end_at_their_deadline();
    world.deletions
}

#[test]
fn only_stuck_pods_are_deleted_and_rollouts_finish() {
    run_histories(8, |seed| _ = stuck_pods(seed));
}

#[test]
fn children_and_finalizers_go_only_with_proof() {
    run_histories(8, |seed| _ = deletions(seed));
}

#[test]
fn only_a_deletion_runs_the_cleanup_of_an_own_kind() {
    run_histories(8, |seed| {
        let setup = Setup { parents: 2, has_own_kind: true, has_rollout: false, ..Setup::default() };
        let mut world = World::new(seed, with_deletions(with_features(setup, seed), seed));
        for _ in 0..3 {
            let index = world.pick(&[0, 1]);
            world.happen(Incident::ToggleMembership, index);
            world.suffer(6);
        }
        world.assert_blocked_cleanups_end_at_their_deadline();
    });
}

#[test]
fn history_that_loses_a_stateful_set_as_the_wait_begins_has_no_false_ready() {
    deletions(122);
}

#[test]
#[ignore = "heavy"]
fn heavy_random_histories_reach_each_path_that_deletes() {
    assert!((0..20).any(|seed| stuck_pods(seed).stuck_pods > 0));
    assert!((0..20).any(|seed| deletions(seed).databases > 0));
    assert!((0..20).any(|seed| deletions(seed).services > 0));
    assert!((0..20).any(|seed| deletions(seed).abandoned_cleanups > 0));
}

#[test]
#[ignore = "heavy"]
fn heavy_harm_is_bounded_and_rollouts_finish_while_the_default_limit_widens() {
    for seed in [9, 29] {
        upgrade(&mut World::new(seed, Setup { parents: 20, max_parents: None, ..fleet(seed) }));
    }
}

#[test]
fn faults_do_no_harm_and_parents_recover_and_rest() {
    run_histories(16, |seed| {
        let setup = Setup { parents: 2, has_rollout: false, ..Setup::default() };
        let mut world = World::starting(seed, with_features(setup, seed));
        for _ in 0..3 {
            world.suffer(16);
            world.end_incidents();
            world.assert_finishes();
            world.run_for(900);
            assert_eq!(world.requests_in(900), 0);
        }
        world.happen(Incident::Failover, 0);
        let writes = world.writes;
        world.run_for(900);
        assert_eq!(world.writes, writes, "a failover writes nothing");
        assert_eq!(world.leader.restless_fields, []);
        world.assert_parents_go();
    });
}

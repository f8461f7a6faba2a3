//! Runs concurrent code under shuttle, with all thread interleavings or a sample from fixed seeds.
//!
//! The files called `schedules.rs` assert invariants under these interleavings. Their `detects_*` tests plant a likely
//! bug, to show that shuttle would find it. Under shuttle a thread that waits forever is a deadlock and deadlines never
//! pass, so no test can succeed through a timeout.

use crate::Config;
use crate::informers::factory::{FactoryCore, FactoryOptions};
use crate::informers::informer::InformerHandle;
use crate::informers::informer::manual::{FedSpec, Feeder};
use informer_core::informer::Change;
use informer_core::{Key, Obj, Resource, Uid, Version};
use shuttle::Runner;
use shuttle::scheduler::{DfsScheduler, PctScheduler, RandomScheduler, Scheduler};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// How many schedules each sampling scheduler tries.
const SCHEDULES: usize = 1_000;

/// The limit for an exhaustive search. A test with more schedules is too large for [`check_exhaustive`].
const MAX_EXHAUSTIVE: usize = 200_000;

/// The priority changes per PCT schedule. Most bugs need two or three badly timed steps.
const DEPTH: usize = 3;

/// Decoders need more stack than shuttle's default.
const STACK: usize = 512 * 1024;

/// Runs `check` under the schedules of `scheduler`, and returns how many there were.
fn run(scheduler: impl Scheduler + 'static, check: fn()) -> usize {
    let mut config = shuttle::Config::new();
    config.stack_size = STACK;
    config.silence_warnings = true;
    Runner::new(scheduler, config).run(check)
}

/// Runs `check` under every interleaving.
///
/// # Panics
///
/// If `check` fails, with the schedule, or if there are too many interleavings.
pub(crate) fn check_exhaustive(check: fn()) {
    let tried = run(DfsScheduler::new(Some(MAX_EXHAUSTIVE), false), check);
    assert!(
        tried < MAX_EXHAUSTIVE,
        "more than {MAX_EXHAUSTIVE} interleavings: make the test smaller, or use check_sampled()"
    );
}

/// Runs `check` under a sample of interleavings.
///
/// # Panics
///
/// If `check` fails, with the schedule.
pub(crate) fn check_sampled(check: fn()) {
    sample(SCHEDULES, check);
}

/// Like [`check_sampled`], with a smaller sample for slow tests.
///
/// # Panics
///
/// If `check` fails, with the schedule.
pub(crate) fn check_small_sample(check: fn()) {
    sample(SCHEDULES / 4, check);
}

fn sample(schedules: usize, check: fn()) {
    run(RandomScheduler::new_from_seed(7, schedules), check);
    run(PctScheduler::new_from_seed(7, DEPTH, schedules), check);
}

/// Asserts that the bug planted in `check` is found within the schedules of [`check_small_sample`].
///
/// # Panics
///
/// If `check` never fails.
pub(crate) fn assert_finds_bug(check: fn()) {
    let found = catch_unwind(AssertUnwindSafe(|| check_small_sample(check))).is_err();
    assert!(found, "the planted bug was not found, so a real bug of this kind would be missed too");
}

/// A factory that starts no threads.
pub(crate) fn factory() -> FactoryCore {
    let options = FactoryOptions { seed: Some(7), decode_threads: Some(0), ..FactoryOptions::default() };
    FactoryCore::new(Config::from_url("http://127.0.0.1:1").unwrap(), options)
}

/// A manually populated informer. The feeding thread acts as its driver, and it stops with its factory.
pub(crate) fn manual_informer() -> (FactoryCore, InformerHandle<u32>, Feeder<u32>) {
    let factory = factory();
    let (informer, feeder) = factory.fed(FedSpec::of(Resource::cluster("", "v1", "nodes", "Node"))).unwrap();
    (factory, informer, feeder)
}

/// The object of this name at version `n`.
pub(crate) fn object(name: &str, n: u32) -> Obj<u32> {
    Obj::new(Key::new("", name), Uid::new("u"), Version::new(&n.to_string()), n)
}

/// A watch event that adds or updates that object.
pub(crate) fn applied(name: &str, n: u32) -> Change<u32> {
    Change::Applied(object(name, n))
}

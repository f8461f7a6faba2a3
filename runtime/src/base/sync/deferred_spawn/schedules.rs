//! Shuttle tests of [`DeferredSpawn`]: work runs once or is dropped, and none remains after a stop has waited.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::{DeferredSpawn, State};
use crate::base::sync::Arc;
use crate::base::sync::{WaitGroup, WaitGroupGuard};
use crate::schedules::{assert_finds_bug, check_sampled};
use shuttle::thread::spawn;
use std::time::Duration;

type Work = Arc<()>;
type Start = fn(&DeferredSpawn<(), Work>, &Arc<WaitGroup>) -> Vec<(Work, WaitGroupGuard)>;

/// One handler is added before the start and one concurrently with it. If `stops`, a stop races with both.
fn race_start(stops: bool, start: Start) {
    let deferred = Arc::new(DeferredSpawn::default());
    let wait_group = Arc::new(WaitGroup::default());
    let handlers = [Work::default(), Work::default()];
    assert!(deferred.run(Arc::clone(&handlers[0]), &wait_group).is_none());
    let starts = Arc::clone(&deferred);
    let counts = Arc::clone(&wait_group);
    let starter = spawn(move || start(&starts, &counts).len());
    let adds = Arc::clone(&deferred);
    let counts = Arc::clone(&wait_group);
    let handler = Arc::clone(&handlers[1]);
    let adder = spawn(move || usize::from(adds.run(handler, &counts).is_some()));
    if stops {
        deferred.stop();
        wait_group.wait_none(Duration::MAX).unwrap();
        assert_eq!(Arc::strong_count(&handlers[0]), 1, "it is held after the stop");
    }
    let ran = starter.join().unwrap() + adder.join().unwrap();
    assert!(stops || ran == 2, "a handler was never run");
    assert!(handlers.iter().all(|handler| Arc::strong_count(handler) == 1));
}

#[test]
fn work_added_during_start_runs_once() {
    check_sampled(|| race_start(false, |deferred, wait_group| deferred.start((), wait_group)));
}

#[test]
fn stop_racing_with_start_leaves_no_work() {
    check_sampled(|| race_start(true, |deferred, wait_group| deferred.start((), wait_group)));
}

#[test]
fn detects_queue_taken_before_the_runner_is_set() {
    assert_finds_bug(|| {
        race_start(false, |deferred, wait_group| {
            let mut state = deferred.0.lock();
            let State::Waiting(waiting) = &mut *state else { return Vec::new() };
            let waited = std::mem::take(waiting);
            drop(state);
            *deferred.0.lock() = State::Running(());
            waited.into_iter().map(|work| (work, wait_group.enter())).collect()
        });
    });
}

#[test]
fn detects_work_counted_after_it_was_taken() {
    assert_finds_bug(|| {
        race_start(true, |deferred, wait_group| {
            let taken = deferred.start((), &Arc::new(WaitGroup::default()));
            taken.into_iter().map(|(work, _)| (work, wait_group.enter())).collect()
        });
    });
}

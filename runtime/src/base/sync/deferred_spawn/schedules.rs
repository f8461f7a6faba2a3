//! Shuttle tests of [`Launch`]: work runs once or is dropped, and none remains after a stop has waited.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::{Launch, State};
use crate::schedules::{assert_finds_bug, check_sampled};
use crate::sync::Arc;
use crate::sync::{Life, Lives};
use shuttle::thread::spawn;
use std::time::Duration;

type Work = Arc<()>;
type Start = fn(&Launch<(), Work>, &Arc<Lives>) -> Vec<(Work, Life)>;

/// One handler is added before the start and one concurrently with it. If `stops`, a stop races with both.
fn race_start(stops: bool, start: Start) {
    let launch = Arc::new(Launch::default());
    let wait_group = Arc::new(Lives::default());
    let handlers = [Work::default(), Work::default()];
    assert!(launch.run(Arc::clone(&handlers[0]), &wait_group).is_none());
    let starts = Arc::clone(&launch);
    let counts = Arc::clone(&wait_group);
    let starter = spawn(move || start(&starts, &counts).len());
    let adds = Arc::clone(&launch);
    let counts = Arc::clone(&wait_group);
    let handler = Arc::clone(&handlers[1]);
    let adder = spawn(move || usize::from(adds.run(handler, &counts).is_some()));
    if stops {
        launch.stop();
        wait_group.wait_none(Duration::MAX).unwrap();
        assert_eq!(Arc::strong_count(&handlers[0]), 1, "it is held after the stop");
    }
    let ran = starter.join().unwrap() + adder.join().unwrap();
    assert!(stops || ran == 2, "a handler was never run");
    assert!(handlers.iter().all(|handler| Arc::strong_count(handler) == 1));
}

#[test]
fn work_added_during_start_runs_once() {
    check_sampled(|| race_start(false, |launch, wait_group| launch.start((), wait_group)));
}

#[test]
fn stop_racing_with_start_leaves_no_work() {
    check_sampled(|| race_start(true, |launch, wait_group| launch.start((), wait_group)));
}

#[test]
fn detects_queue_taken_before_the_runner_is_set() {
    assert_finds_bug(|| {
        race_start(false, |launch, wait_group| {
            let mut state = launch.0.lock();
            let State::Waiting(waiting) = &mut *state else { return Vec::new() };
            let waited = std::mem::take(waiting);
            drop(state);
            *launch.0.lock() = State::Running(());
            waited.into_iter().map(|work| (work, wait_group.enter())).collect()
        });
    });
}

#[test]
fn detects_work_counted_after_it_was_taken() {
    assert_finds_bug(|| {
        race_start(true, |launch, wait_group| {
            let taken = launch.start((), &Arc::new(Lives::default()));
            taken.into_iter().map(|(work, _)| (work, wait_group.enter())).collect()
        });
    });
}

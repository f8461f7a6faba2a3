//! [`Launch`]: work is run once or dropped, and a stop that has waited finds none left.

use super::{Launch, State};
use crate::schedules::{finds, often};
use crate::sync::Arc;
use crate::sync::{Life, Lives};
use shuttle::thread::spawn;
use std::time::Duration;

type Work = Arc<()>;
type Start = fn(&Launch<(), Work>, &Arc<Lives>) -> Vec<(Work, Life)>;

/// A handler that was added before the start and one that is added beside it, while somebody else stops, if `stops`.
fn a_start(stops: bool, start: Start) {
    let (launch, lives) = (Arc::new(Launch::default()), Arc::new(Lives::default()));
    let handlers = [Work::default(), Work::default()];
    assert!(launch.run(Arc::clone(&handlers[0]), &lives).is_none());
    let (starts, counts) = (Arc::clone(&launch), Arc::clone(&lives));
    let starter = spawn(move || start(&starts, &counts).len());
    let (adds, counts, handler) = (Arc::clone(&launch), Arc::clone(&lives), Arc::clone(&handlers[1]));
    let adder = spawn(move || usize::from(adds.run(handler, &counts).is_some()));
    if stops {
        launch.stop();
        lives.wait_none(Duration::MAX).unwrap();
        assert_eq!(Arc::strong_count(&handlers[0]), 1, "it is held after the stop");
    }
    let ran = starter.join().unwrap() + adder.join().unwrap();
    assert!(stops || ran == 2, "one waits for ever");
    assert!(handlers.iter().all(|handler| Arc::strong_count(handler) == 1));
}

#[test]
fn what_is_added_beside_the_start_is_run_once() {
    often(|| a_start(false, |launch, lives| launch.start((), lives)));
}

#[test]
fn whoever_stops_beside_a_start_and_waits_finds_nothing_left() {
    often(|| a_start(true, |launch, lives| launch.start((), lives)));
}

#[test]
fn a_start_that_takes_what_waits_before_it_says_who_runs_it_leaves_work_behind() {
    finds(|| {
        a_start(false, |launch, lives| {
            let mut state = launch.0.lock();
            let State::Waiting(waiting) = &mut *state else { return Vec::new() };
            let waited = std::mem::take(waiting);
            drop(state);
            *launch.0.lock() = State::Running(());
            waited.into_iter().map(|work| (work, lives.enter())).collect()
        });
    });
}

#[test]
fn work_that_is_counted_after_it_was_taken_outlives_a_stop() {
    finds(|| {
        a_start(true, |launch, lives| {
            let taken = launch.start((), &Arc::new(Lives::default()));
            taken.into_iter().map(|(work, _)| (work, lives.enter())).collect()
        });
    });
}

//! Shuttle tests of [`BlockingCalls`]: calls run one at a time, every caller gets a turn, and no result is older than its
//! request.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::{Answered, BlockingCalls, Turn};
use crate::base::sync::Arc;
use crate::base::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use crate::schedules::{assert_finds_bug, check_sampled};
use shuttle::thread::spawn;
use std::time::{Duration, Instant};

/// Runs `call` on three threads, each with its own turn.
fn three_calls(call: fn(Turn, Instant, Arc<AtomicBool>)) {
    let by = Instant::now() + Duration::from_secs(3_600);
    let blocking_calls = Arc::new(BlockingCalls::default());
    let is_called = Arc::new(AtomicBool::new(false));
    let callers = [(); 3].map(|()| {
        let blocking_calls = Arc::clone(&blocking_calls);
        let is_called = Arc::clone(&is_called);
        spawn(move || call(blocking_calls.turn(by).unwrap(), by, is_called))
    });
    callers.into_iter().for_each(|caller| caller.join().unwrap());
}

#[test]
fn calls_run_one_at_a_time_and_each_returns() {
    check_sampled(|| {
        three_calls(|turn, by, is_called| {
            let answer = turn.call(by, move || {
                assert!(!is_called.swap(true, Ordering::AcqRel), "two at once");
                is_called.swap(false, Ordering::AcqRel)
            });
            assert_eq!(answer.unwrap(), Some(true));
        });
    });
}

#[test]
fn detects_turn_released_without_notify() {
    assert_finds_bug(|| {
        three_calls(|turn, _, _| {
            *turn.state.is_busy.lock() = false;
            std::mem::forget(turn);
        });
    });
}

/// Three threads each change the system's state and then query it.
fn three_questions(ask: fn(Turn, &Answered<usize>, Instant, Arc<AtomicUsize>) -> usize) {
    let by = Instant::now() + Duration::from_secs(3_600);
    let blocking_calls = Arc::new(BlockingCalls::default());
    let answered = Arc::new(Answered::default());
    let state = Arc::new(AtomicUsize::new(0));
    let askers = [(); 3].map(|()| {
        let blocking_calls = Arc::clone(&blocking_calls);
        let answered = Arc::clone(&answered);
        let state = Arc::clone(&state);
        spawn(move || {
            let least = state.fetch_add(1, Ordering::AcqRel) + 1;
            let answer = ask(blocking_calls.turn(by).unwrap(), &answered, by, state);
            assert!(answer >= least, "the result predates the request");
        })
    });
    askers.into_iter().for_each(|asker| asker.join().unwrap());
}

#[test]
fn shared_result_never_predates_the_request() {
    check_sampled(|| {
        three_questions(|turn, answered, by, state| {
            turn.ask(answered, by, move || state.load(Ordering::Acquire)).unwrap().unwrap()
        });
    });
}

#[test]
fn detects_reuse_of_a_stale_result() {
    assert_finds_bug(|| {
        three_questions(|mut turn, answered, by, state| {
            let began = answered.0.lock().as_ref().map(|last| last.started);
            turn.since = began.unwrap_or(turn.since);
            turn.ask(answered, by, move || state.load(Ordering::Acquire)).unwrap().unwrap()
        });
    });
}

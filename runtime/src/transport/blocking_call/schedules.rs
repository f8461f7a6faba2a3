//! [`Aside`]: one call at a time, everybody's turn comes, and no answer is older than its question.

use super::{Answered, Aside, Turn};
use crate::schedules::{finds, often};
use crate::sync::Arc;
use crate::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use shuttle::thread::spawn;
use std::time::{Duration, Instant};

/// Three who call beside each other, with the turn that each of them has.
fn three_calls(call: fn(Turn, Instant, Arc<AtomicBool>)) {
    let by = Instant::now() + Duration::from_secs(3_600);
    let (aside, is_called) = (Arc::new(Aside::default()), Arc::new(AtomicBool::new(false)));
    let callers = [(); 3].map(|()| {
        let (aside, is_called) = (Arc::clone(&aside), Arc::clone(&is_called));
        spawn(move || call(aside.turn(by).unwrap(), by, is_called))
    });
    callers.into_iter().for_each(|caller| caller.join().unwrap());
}

#[test]
fn calls_are_made_one_at_a_time_and_each_is_answered() {
    often(|| {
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
fn a_turn_that_ends_and_tells_nobody_leaves_the_next_one_waiting() {
    finds(|| {
        three_calls(|turn, _, _| {
            *turn.state.is_busy.lock() = false;
            std::mem::forget(turn);
        });
    });
}

/// What the system would say; it changes before each of three asks for it.
fn three_questions(ask: fn(Turn, &Answered<usize>, Instant, Arc<AtomicUsize>) -> usize) {
    let by = Instant::now() + Duration::from_secs(3_600);
    let (aside, answered) = (Arc::new(Aside::default()), Arc::new(Answered::default()));
    let state = Arc::new(AtomicUsize::new(0));
    let askers = [(); 3].map(|()| {
        let (aside, answered, state) = (Arc::clone(&aside), Arc::clone(&answered), Arc::clone(&state));
        spawn(move || {
            let least = state.fetch_add(1, Ordering::AcqRel) + 1;
            let answer = ask(aside.turn(by).unwrap(), &answered, by, state);
            assert!(answer >= least, "an answer of before the question");
        })
    });
    askers.into_iter().for_each(|asker| asker.join().unwrap());
}

#[test]
fn whoever_shares_the_answer_to_a_question_has_none_of_before_it() {
    often(|| {
        three_questions(|turn, answered, by, state| {
            turn.ask(answered, by, move || state.load(Ordering::Acquire)).unwrap().unwrap()
        });
    });
}

#[test]
fn an_answer_that_is_taken_whenever_there_is_one_is_noticed() {
    finds(|| {
        three_questions(|mut turn, answered, by, state| {
            let began = answered.0.lock().as_ref().map(|(began, _)| *began);
            turn.since = began.unwrap_or(turn.since);
            turn.ask(answered, by, move || state.load(Ordering::Acquire)).unwrap().unwrap()
        });
    });
}

//! [`Link`]: the reader goes on whenever it may, and a cancel shuts what nobody else will use.

use super::{Link, MAX_UNTAKEN};
use crate::schedules::{finds, often};
use crate::sync::Lives;
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Mutex, Signal};
use shuttle::thread::spawn;

/// A reader waits after each part of this size.
const PART: usize = MAX_UNTAKEN + 1;

/// Three parts go from a reader to a driver, which does this for each that it takes.
fn three_parts(take: fn(&Link<()>)) {
    let link = Arc::new(Link::new(Arc::new(Lives::default()).enter(), None));
    let inbox = Arc::new((Mutex::new(Vec::new()), Signal::new()));
    let (reads, fills) = (Arc::clone(&link), Arc::clone(&inbox));
    let reader = spawn(move || {
        for number in 0..3 {
            assert!(reads.wait_for_room());
            reads.came(PART);
            let mut parts = fills.0.lock();
            parts.push(number);
            assert_eq!(parts.len(), 1, "what is not taken is bounded");
            drop(parts);
            fills.1.notify();
        }
    });
    let mut taken = Vec::new();
    while taken.len() < 3 {
        let seen = inbox.1.generation();
        let parts = std::mem::take(&mut *inbox.0.lock());
        if parts.is_empty() {
            inbox.1.wait_past(seen, None);
        }
        parts.iter().for_each(|_| take(&link));
        taken.extend(parts);
    }
    assert_eq!(taken, [0, 1, 2]);
    reader.join().unwrap();
}

#[test]
fn a_reader_goes_on_when_its_parts_are_taken_and_its_pause_is_over() {
    often(|| {
        three_parts(|link| {
            link.pause(true);
            link.taken(PART);
            link.pause(false);
        });
    });
}

#[test]
fn a_driver_that_takes_a_part_and_says_nothing_leaves_its_reader_waiting() {
    finds(|| three_parts(|link| link.state.lock().untaken -= PART));
}

/// A connection is given back for the next request or shut, never both; and who has waited for the end of a reader that had
/// one finds it ended.
#[test]
fn a_cancel_beside_the_end_of_an_answer_shuts_no_connection_that_was_given_back() {
    often(|| {
        let lives = Arc::new(Lives::default());
        let link = Arc::new(Link::new(lives.enter(), None));
        assert!(link.attach(()));
        let ended = Arc::new(AtomicBool::new(false));
        let (reads, ends) = (Arc::clone(&link), Arc::clone(&ended));
        let reader = spawn(move || {
            let kept = reads.wait_for_room() && reads.give_back();
            ends.store(true, Ordering::Release);
            reads.end();
            kept
        });
        link.pause(true);
        let shut = link.cancel().is_some();
        loop {
            let seen = lives.signal().generation();
            if lives.count() == 0 {
                break;
            }
            lives.signal().wait_past(seen, None);
        }
        assert!(ended.load(Ordering::Acquire), "it is counted until it has ended");
        assert_eq!(reader.join().unwrap(), !shut);
    });
}

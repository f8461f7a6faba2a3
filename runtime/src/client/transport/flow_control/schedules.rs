//! Shuttle tests of [`FlowControl`]: the reader resumes whenever it may, and a cancel never shuts down a connection that will
//! be reused.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::{FlowControl, MAX_UNTAKEN};
use crate::base::sync::WaitGroup;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex, Signal};
use crate::schedules::{assert_finds_bug, check_sampled};
use shuttle::thread::spawn;

/// A chunk of this size blocks the reader.
const CHUNK: usize = MAX_UNTAKEN + 1;

/// A reader sends three chunks to a driver, which calls `take` for each.
fn three_chunks(take: fn(&FlowControl<()>)) {
    let link = Arc::new(FlowControl::new(Arc::new(WaitGroup::default()).enter(), None));
    let inbox = Arc::new((Mutex::new(Vec::new()), Signal::new()));
    let reads = Arc::clone(&link);
    let fills = Arc::clone(&inbox);
    let reader = spawn(move || {
        for number in 0..3 {
            assert!(reads.wait_for_room());
            reads.came(CHUNK);
            let mut chunks = fills.0.lock();
            chunks.push(number);
            assert_eq!(chunks.len(), 1, "unconsumed chunks are bounded");
            drop(chunks);
            fills.1.notify();
        }
    });
    let mut taken = Vec::new();
    while taken.len() < 3 {
        let seen = inbox.1.generation();
        let chunks = std::mem::take(&mut *inbox.0.lock());
        if chunks.is_empty() {
            inbox.1.wait_past(seen, None);
        }
        chunks.iter().for_each(|_| take(&link));
        taken.extend(chunks);
    }
    assert_eq!(taken, [0, 1, 2]);
    reader.join().unwrap();
}

#[test]
fn reader_resumes_when_chunks_are_consumed_and_pause_ends() {
    check_sampled(|| {
        three_chunks(|link| {
            link.pause(true);
            link.taken(CHUNK);
            link.pause(false);
        });
    });
}

#[test]
fn detects_chunk_consumed_without_notify() {
    assert_finds_bug(|| three_chunks(|link| link.state.lock().untaken -= CHUNK));
}

/// A connection is either returned to the pool or shut down, never both. The wait group counts the reader until it has
/// ended.
#[test]
fn cancel_racing_with_response_end_does_not_shut_down_a_returned_connection() {
    check_sampled(|| {
        let wait_group = Arc::new(WaitGroup::default());
        let link = Arc::new(FlowControl::new(wait_group.enter(), None));
        assert!(link.attach(()));
        let ended = Arc::new(AtomicBool::new(false));
        let reads = Arc::clone(&link);
        let ends = Arc::clone(&ended);
        let reader = spawn(move || {
            let kept = reads.wait_for_room() && reads.give_back();
            ends.store(true, Ordering::Release);
            reads.end();
            kept
        });
        link.pause(true);
        let shut = link.cancel().is_some();
        loop {
            let seen = wait_group.signal().generation();
            if wait_group.count() == 0 {
                break;
            }
            wait_group.signal().wait_past(seen, None);
        }
        assert!(ended.load(Ordering::Acquire), "it is counted until it has ended");
        assert_eq!(reader.join().unwrap(), !shut);
    });
}

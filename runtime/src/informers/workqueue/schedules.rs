//! Shuttle tests of the work queue. A lost wake-up shows as a deadlock.

use super::WorkQueue;
use crate::schedules::check_small_sample;
use crate::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use crate::sync::{Arc, thread};

#[test]
fn last_add_is_processed_and_no_key_runs_twice_at_once() {
    check_small_sample(|| {
        let queue = WorkQueue::new();
        let state = Arc::new((AtomicBool::new(false), AtomicUsize::new(0), AtomicUsize::new(0)));
        let workers = [(); 2].map(|()| {
            let queue = queue.clone();
            let state = Arc::clone(&state);
            thread::Builder::new().spawn(move || {
                let (busy, written, read) = &*state;
                while let Some(_item) = queue.get() {
                    assert!(!busy.swap(true, SeqCst));
                    read.store(written.load(SeqCst), SeqCst);
                    busy.store(false, SeqCst);
                    if read.load(SeqCst) == 3 {
                        queue.shut_down();
                    }
                }
            })
        });
        for value in 1..=3 {
            state.1.store(value, SeqCst);
            queue.add("a");
        }
        workers.into_iter().for_each(|worker| worker.unwrap().join().unwrap());
        assert_eq!(state.2.load(SeqCst), 3);
    });
}

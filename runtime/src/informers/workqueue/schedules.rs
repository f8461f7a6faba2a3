//! Shuttle tests of the work queue. A lost wake-up shows as a deadlock.

use super::{WorkItem, WorkQueue};
use crate::base::sync::atomic::Ordering::SeqCst;
use crate::base::sync::atomic::{AtomicBool, AtomicUsize};
use crate::base::sync::{Arc, thread};
use crate::schedules::{check_sampled, check_small_sample};
use std::time::Duration;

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

/// Takes one key, and keeps it until it is joined.
fn spawn_getter(queue: &WorkQueue<u8>) -> shuttle::thread::JoinHandle<Option<WorkItem<u8>>> {
    let queue = queue.clone();
    shuttle::thread::spawn(move || queue.get())
}

#[test]
fn each_key_wakes_a_worker_and_the_drain_wakes_the_rest() {
    check_sampled(|| {
        let queue = WorkQueue::new();
        let workers = [(); 2].map(|()| spawn_getter(&queue));
        queue.add(1);
        queue.add(2);
        let items = workers.map(|worker| worker.join().unwrap().unwrap());
        assert_eq!(*items[0] + *items[1], 3);

        let idle = [(); 2].map(|()| spawn_getter(&queue));
        let finishing = shuttle::thread::spawn(move || drop(items));
        assert!(queue.drain(Duration::MAX));
        finishing.join().unwrap();
        assert!(idle.into_iter().all(|worker| worker.join().unwrap().is_none()));
    });
}

#[cfg(feature = "async")]
mod task {
    use super::*;
    use shuttle::future::block_on;
    use shuttle::thread::{spawn, yield_now};
    use std::task::{Context, Poll, Waker};

    /// Polls `future` once, lets the other threads run, and then drops it.
    fn poll_and_drop<F: Future>(future: F) -> Poll<F::Output> {
        let mut future = std::pin::pin!(future);
        let poll = future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        yield_now();
        poll
    }

    /// Adds one key, for which `other` and a future that is dropped compete. One of the two must get it.
    fn compete_with_dropped_future(other: fn(&WorkQueue<u8>) -> Option<WorkItem<u8>>) {
        let queue = WorkQueue::new();
        let for_other = queue.clone();
        let other = spawn(move || other(&for_other).is_some());
        let for_dropped = queue.clone();
        let dropped = spawn(move || poll_and_drop(for_dropped.get_async()).is_ready());
        queue.add(1);

        let has_taken_key = dropped.join().unwrap();
        if has_taken_key {
            queue.shut_down();
        }
        assert_eq!(other.join().unwrap(), !has_taken_key);
    }

    #[test]
    fn key_reaches_a_thread_beside_a_dropped_future() {
        check_sampled(|| compete_with_dropped_future(WorkQueue::get));
    }

    #[test]
    fn key_reaches_a_task_beside_a_dropped_future() {
        check_sampled(|| compete_with_dropped_future(|queue| block_on(queue.get_async())));
    }

    #[test]
    fn key_of_a_dropped_worker_reaches_another() {
        check_sampled(|| {
            let queue = WorkQueue::new();
            let other = spawn_getter(&queue);
            let worker = queue.work_async(|_| std::future::pending::<Result<(), String>>());
            let dropped = spawn(move || assert!(poll_and_drop(worker).is_pending()));
            queue.add(1);
            dropped.join().unwrap();
            assert_eq!(*other.join().unwrap().unwrap(), 1);
        });
    }
}

//! Shuttle tests of [`DecodePool`]: a shared batch is complete and in order under any distribution of its parts, and
//! every thread exits.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::tests::{heavy_list, list, widgets};
use super::{DecodePool, WaitGroup};
use crate::base::sync::Arc;
use crate::schedules::{assert_finds_bug, check_small_sample};
use informer_core::DynamicObject;
use informer_core::decode::Codec;
use shuttle::thread::spawn;

/// Enough objects of 1 KiB for the batch to be shared.
const OBJECTS: usize = 17;

/// Waits until all pool threads have exited. It has no timeout, because deadlines never pass under shuttle.
fn wait_for_exit(wait_group: &WaitGroup) {
    loop {
        let seen = wait_group.signal().generation();
        if wait_group.count() == 0 {
            return;
        }
        wait_group.signal().wait_past(seen, None);
    }
}

fn read(pool: &Arc<DecodePool>) {
    let store = list(OBJECTS, &Codec::<DynamicObject>::new(widgets()), pool);
    let keys: Vec<_> = store.iter().map(|object| object.key().as_str().to_string()).collect();
    assert_eq!(keys, (0..OBJECTS).map(|n| format!("w{n:04}")).collect::<Vec<_>>(), "in the order of the list");
}

#[test]
fn shared_batch_is_complete_and_in_order() {
    check_small_sample(|| {
        let pool = Arc::new(DecodePool::new(2, Arc::default()));
        read(&pool);
        read(&pool);
        pool.close();
        wait_for_exit(&pool.wait_group);
        assert!(pool.state.lock().batches.is_empty());
    });
}

#[test]
fn two_drivers_share_the_pool() {
    check_small_sample(|| {
        let pool = Arc::new(DecodePool::new(1, Arc::default()));
        let other = Arc::clone(&pool);
        let other = spawn(move || read(&other));
        read(&pool);
        other.join().unwrap();
        pool.close();
        wait_for_exit(&pool.wait_group);
    });
}

#[test]
fn a_close_during_a_batch_loses_nothing_and_ends_every_thread() {
    check_small_sample(|| {
        let pool = Arc::new(DecodePool::new(2, Arc::default()));
        let closer = Arc::clone(&pool);
        let closer = spawn(move || closer.close());
        read(&pool);
        closer.join().unwrap();
        wait_for_exit(&pool.wait_group);
        assert_eq!(pool.state.lock().workers.len(), 0);
    });
}

#[test]
fn small_batches_of_heavy_caches_survive_a_close() {
    fn read_small_batches(pool: &Arc<DecodePool>) {
        let _kept = pool.keep_threads();
        for _ in 0..2 {
            assert_eq!(heavy_list(1, &Codec::<DynamicObject>::new(widgets()), pool).len(), 1);
        }
    }
    check_small_sample(|| {
        let pool = Arc::new(DecodePool::for_tasks(2, Arc::default()));
        let other = Arc::clone(&pool);
        let other = spawn(move || {
            read_small_batches(&other);
            other.close();
        });
        read_small_batches(&pool);
        other.join().unwrap();
        wait_for_exit(&pool.wait_group);
    });
}

#[test]
fn detects_close_without_notify() {
    assert_finds_bug(|| {
        let pool = Arc::new(DecodePool::new(1, Arc::default()));
        read(&pool);
        pool.state.lock().closed = true;
        wait_for_exit(&pool.wait_group);
    });
}

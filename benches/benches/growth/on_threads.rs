//! The cases on `informer-blocking`. `cases/mod.rs` describes the other items.

use informer_blocking as adapter;

macro_rules! reconcile {
    ($body:expr) => {
        $body
    };
}

macro_rules! wait {
    ($call:expr) => {
        $call
    };
}

#[path = "cases/mod.rs"]
pub(crate) mod cases;

use crate::measure::{Counter, TIMEOUT};
use adapter::handlers::Registration;
use adapter::queues::WorkQueue;
use std::thread;

fn block_on<T>(result: T) -> T {
    result
}

fn spawn_worker(queue: &WorkQueue<usize>) -> Counter {
    let queue = queue.clone();
    let keys = Counter::default();
    let counter = keys.clone();
    thread::spawn(move || {
        queue.work(|_| -> Result<(), String> {
            counter.add();
            Ok(())
        });
    });
    keys
}

fn flush(queue: &WorkQueue<usize>) {
    queue.flushed(TIMEOUT).unwrap();
}

fn flush_handler(registration: &Registration) {
    registration.flushed(TIMEOUT).unwrap();
}

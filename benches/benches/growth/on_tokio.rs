//! The cases on `informer-tokio`. `cases/mod.rs` describes the other items.

use informer_tokio as adapter;

macro_rules! reconcile {
    ($body:expr) => {
        async move { $body }
    };
}

macro_rules! wait {
    ($call:expr) => {
        $call.await
    };
}

#[path = "cases/mod.rs"]
pub(crate) mod cases;

use crate::measure::Counter;
use adapter::handlers::Registration;
use adapter::queues::WorkQueue;

fn block_on<T>(call: impl Future<Output = T>) -> T {
    tokio::runtime::Handle::current().block_on(call)
}

fn spawn_worker(queue: &WorkQueue<usize>) -> Counter {
    let keys = Counter::default();
    let counter = keys.clone();
    tokio::spawn(queue.work_async(move |_| {
        counter.add();
        async { Ok::<(), String>(()) }
    }));
    keys
}

fn flush(queue: &WorkQueue<usize>) {
    block_on(queue.flushed_async()).unwrap();
}

fn flush_handler(registration: &Registration) {
    block_on(registration.flushed_async()).unwrap();
}

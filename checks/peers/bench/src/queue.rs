//! What the Rust sides share in the jobs `queue` and `reconcile` of [`cache`](crate::cache).

use crate::cache::{Tiny, mean_ns};
use crate::meter::Meter;
use crate::side::Figures;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

/// The workers of the `reconcile` job.
pub const WORKERS: usize = 2;

/// The queue of a Rust side. `cmd/cache/queue.go` has the same jobs for client-go.
pub trait Queue: Default {
    /// Adds a key.
    fn add(&mut self, key: Arc<str>);
    /// Waits for the next key, marks it done and returns it.
    fn take(&mut self) -> Arc<str>;
}

/// The `queue` job. The key that is taken is the next one to be added, so the backlog keeps its size.
pub fn cycle<Q: Queue>(waiting: usize) -> Figures {
    let key = |n| Arc::from(format!("{}/{}", Tiny::namespace(n), Tiny::name(n)));
    let mut queue = Q::default();
    for n in 0..waiting {
        queue.add(key(n));
    }
    let mut next = Some(key(waiting));
    let mut step = |_| {
        queue.add(next.take().expect("the previous step took a key"));
        next = Some(queue.take());
    };
    mean_ns(waiting, &mut step);
    let mut figures = Figures::new();
    figures.set("cycle", mean_ns(10 * waiting, step));
    figures
}

/// For the `reconcile` job: a function to call in each reconcile, and one that waits for all of them and reads the meter.
pub fn reconciles(objects: usize) -> (impl Fn() + Clone + Send + Sync, impl FnOnce(Meter) -> Figures) {
    let left = Arc::new(AtomicUsize::new(objects));
    let (done, is_done) = channel();
    let count = move || {
        if left.fetch_sub(1, Ordering::Relaxed) == 1 {
            done.send(()).expect("main waits");
        }
    };
    let wait = move |meter: Meter| {
        is_done.recv_timeout(Duration::from_secs(600)).expect("every object is reconciled");
        let mut figures = Figures::new();
        figures.set("reconcile", meter.cpu().as_secs_f64() * 1e6 / objects as f64);
        figures
    };
    (count, wait)
}

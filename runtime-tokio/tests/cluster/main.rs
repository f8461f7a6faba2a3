//! The runtime against the simulated API server on loopback, and against servers that misbehave.
//!
//! `runtime-smol/tests/cluster/main.rs` runs most of these modules too; list a new one there. Code that runs inside a handler
//! or reconciler must use `crate::{sleep, spawn, block_on}` in place of tokio's.

#[macro_use]
mod harness;
#[path = "../../../runtime/tests/adapters/mod.rs"]
mod shared;

#[cfg(target_os = "linux")]
mod as_root;
mod captured;
mod client;
mod controller;
mod dials;
mod faults;
mod fed;
mod front;
mod http2;
mod informer;
mod late_wakeups;
mod manager;
mod one_thread;
mod overload;
mod panics;
mod paused;
mod reconciles;
mod several_runtimes;
mod sharding;
mod support;
mod tokio_runtime;
mod types;
mod waits;
mod workers;

use tokio::time::sleep;

fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> impl Future<Output = T> {
    let task = tokio::spawn(work);
    async { task.await.unwrap() }
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    // If a test blocks the only worker that is awake, no timer fires until a task wakes another one.
    tokio::spawn(async {});
    tokio::runtime::Handle::current().block_on(work)
}

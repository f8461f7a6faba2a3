//! Runs the shared tests and those of the tokio adapter against this one, except those about HTTP/2 or tokio itself.
//!
//! The test functions and async mock servers run on tokio. The factory's tasks, sockets and timers are smol's.

extern crate informer_smol as informer_tokio;

mod executors;

#[macro_use]
#[path = "../../../runtime-tokio/tests/cluster"]
mod asynchronous {
    #[macro_use]
    pub(crate) mod harness;

    mod captured;
    mod client;
    mod controller;
    mod faults;
    mod fed;
    mod informer;
    mod manager;
    mod panics;
    mod reconciles;
    mod sharding;
    pub(crate) mod support;
    mod types;
    mod waits;
}

#[path = "../../../runtime/tests/adapters/mod.rs"]
mod shared;

use asynchronous::{harness, support};
use smol::{block_on, spawn};

async fn sleep(delay: std::time::Duration) {
    smol::Timer::after(delay).await;
}

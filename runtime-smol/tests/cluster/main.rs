//! Runs the tests of the tokio adapter against this one, except those about HTTP/2 or tokio itself.
//!
//! The test functions and mock servers run on tokio. The factory's tasks, sockets and timers are smol's.

extern crate informer_smol as informer_tokio;

mod executors;

#[path = "../../../runtime-tokio/tests/cluster"]
mod shared {
    mod captured;
    mod client;
    mod connect;
    mod controller;
    mod faults;
    mod fed;
    mod forms;
    #[allow(dead_code)] // its HTTP/2 server
    pub(crate) mod front;
    mod informer;
    mod leave;
    mod manager;
    mod panics;
    mod reconciles;
    mod sharding;
    mod sockets;
    mod sources;
    mod stop;
    pub(crate) mod support;
    mod tls;
    mod types;
    mod waits;
    mod watches;
}

use shared::{front, support};
use smol::{block_on, spawn};

async fn sleep(delay: std::time::Duration) {
    smol::Timer::after(delay).await;
}

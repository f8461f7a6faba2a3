//! Informers that come and go leave no thread, descriptor or memory.
#![cfg(target_os = "linux")]

#[path = "../../../runtime/tests/heap/churn.rs"]
mod churn;
#[allow(dead_code, unused_imports)] // the other adapters use the rest
#[path = "../../../runtime/tests/heap/mod.rs"]
mod heap;

use informer_smol as adapter;
use std::os::unix::net::UnixStream;

/// How the churn test runs on this adapter.
struct Executor;

impl Executor {
    fn start() -> Self {
        // The executor and the reactor start on first use, and keep their threads and descriptors. A socket waits for
        // the reactor's start. A timer does not, if it has expired before its first poll.
        smol::block_on(smol::spawn(async { drop(smol::Async::<UnixStream>::pair().unwrap()) }));
        Executor
    }

    fn enter(&self) -> impl Sized {}

    fn wait<T>(&self, call: impl Future<Output = T>) -> T {
        smol::block_on(call)
    }

    async fn ready<T>(value: T) -> T {
        value
    }
}

//! Runs the shared controller tests on threads.

use informer_blocking as adapter;
use std::sync::mpsc;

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

#[path = "../../../runtime/tests/adapters/reconciles.rs"]
mod shared;

fn on_runtime(test: impl FnOnce()) {
    test();
}

/// A source with one key, and what keeps it open.
fn key_source(key: adapter::Key) -> (mpsc::Receiver<adapter::Key>, impl Sized) {
    let (sender, receiver) = mpsc::channel();
    sender.send(key).unwrap();
    (receiver, sender)
}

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

macro_rules! background {
    ($body:expr) => {
        std::thread::spawn(move || $body)
    };
}

#[path = "../../../runtime/tests/adapters/reconciles.rs"]
mod shared;

fn on_runtime(test: impl FnOnce()) {
    test();
}

/// Blocks until the test ends.
fn ignore_stop(released: mpsc::Receiver<()>) {
    _ = released.recv();
}

/// A source with one key, and what keeps it open.
fn key_source(key: adapter::Key) -> (mpsc::Receiver<adapter::Key>, impl Sized) {
    let (sender, receiver) = mpsc::channel();
    sender.send(key).unwrap();
    (receiver, sender)
}

#[test]
fn retry_after_limits_twenty_keys_to_one_request_per_worker() {
    use crate::support::{ConfigMap, Reply, Script, client, eventually};
    use adapter::prelude::*;

    let response =
        "HTTP/1.1 429 Too Many Requests\r\nretry-after: 60\r\nconnection: close\r\ncontent-length: 4\r\n\r\nbusy";
    let server = Script::start(move |_| Reply::Raw(response.into()));
    let (api, factory) = (client(&server.url()).api::<ConfigMap>(), Factory::offline());
    let (informer, feeder) = factory.fed(adapter::FedSpec::<ConfigMap>::new()).unwrap();
    feeder.list([], adapter::Version::new("1")).unwrap();
    let running = Controller::new(informer).start(move |key, _| {
        api.merge_patch(&key, &serde_json::json!({}))?;
        Ok(Outcome::done())
    });
    factory.start();
    (0..20).for_each(|number| running.enqueue(Key::new("ns", &number.to_string())));
    eventually("a request from each worker", || server.requests().len() >= 4);
    std::thread::sleep(Duration::from_millis(200));
    assert_eq!((server.requests().len(), running.counts().reconciles), (4, 4));
    factory.abort();
}

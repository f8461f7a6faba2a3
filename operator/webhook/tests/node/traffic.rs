//! [`Traffic`]: a user who keeps editing the Queue `shop/a`, and reads it as `v1` once that is served.

use informer_tokio::prelude::*;
use serde_json::json;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::thread::JoinHandle;

/// The validator lets it only grow.
static SIZE: AtomicU32 = AtomicU32::new(1);

pub(crate) struct Traffic {
    stop: Sender<()>,
    thread: JoinHandle<Vec<String>>,
}

impl Traffic {
    pub(crate) fn start(written_version: &'static str) -> Traffic {
        let (stop, stopped) = channel();
        Traffic { stop, thread: std::thread::spawn(move || send(written_version, &stopped)) }
    }

    /// Returns the errors.
    pub(crate) fn stop(self) -> Vec<String> {
        drop(self.stop);
        self.thread.join().unwrap()
    }
}

/// A size that no write has had yet.
pub(crate) fn next_size() -> u32 {
    SIZE.fetch_add(1, Ordering::Relaxed)
}

#[tokio::main(flavor = "current_thread")]
async fn send(written_version: &'static str, stopped: &Receiver<()>) -> Vec<String> {
    let client = Client::connect_default().unwrap();
    let queues =
        |version| client.api_of::<DynamicObject>(Resource::namespaced("example.com", version, "queues", "Queue"));
    let key = Key::new("shop", "a");
    let mut errors = Vec::new();
    let mut writes = 0;
    let mut serves_v1 = false;
    while stopped.try_recv() == Err(TryRecvError::Empty) {
        writes += 1;
        errors.extend(queues(written_version).merge_patch(&key, &json!({"spec": {"size": next_size()}})).await.err());
        match queues("v1").get(&key).await {
            Ok(_) => serves_v1 = true,
            Err(Error::Api(error)) if error.status.code == 404 && !serves_v1 => {}
            Err(error) => errors.push(error),
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    println!("{writes} writes and as many reads, {} errors", errors.len());
    errors.iter().map(Error::to_string).collect()
}

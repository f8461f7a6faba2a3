//! client-go's classic controller, without `Controller`: a handler enqueues keys, and workers get, retry, forget and
//! finish them.
//!
//! ```text
//! cargo run --example workqueue_controller
//! ```

use informer_blocking::Lookup;
use informer_blocking::prelude::*;
use informer_blocking::queues::WorkQueue;
use informer_sim::{Served, Server};
use serde_json::json;
use std::sync::mpsc::{Sender, channel};
use std::thread;

const MAX_RETRIES: u32 = 5;
const TIMEOUT: Duration = Duration::from_secs(30);

/// The business logic. For the demonstration, it fails as often as the label `failures` says.
fn sync(key: &Key, lister: &Lister<DynamicObject>, retries: u32) -> Result<(), String> {
    match lister.lookup(key) {
        Lookup::Gone => Ok(()),
        Lookup::Undecodable(object) => Err(object.to_string()),
        Lookup::Present(object) => {
            let failures = object.metadata().label("failures").and_then(|count| count.parse().ok());
            if retries < failures.unwrap_or(0) { Err("the backend is unavailable".into()) } else { Ok(()) }
        }
    }
}

fn work(queue: &WorkQueue<Key>, lister: &Lister<DynamicObject>, results: &Sender<String>) {
    while let Some(item) = queue.get() {
        let key: &Key = &item;
        let retries = queue.num_requeues(key);
        match sync(key, lister, retries) {
            Err(_) if retries < MAX_RETRIES => queue.add_rate_limited(key.clone()),
            result => {
                queue.forget(key);
                let outcome = if result.is_ok() { "synced" } else { "dropped" };
                _ = results.send(format!("{key} {outcome} after {retries} retries"));
            }
        }
        item.done();
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init(); // shows the failures of informers
    let mut server = Server::new(informer_sim::Config::default());
    server.register_common();
    let served = Served::start(server, "127.0.0.1:0".parse()?)?;
    let factory = Factory::new(Client::connect(Config::from_url(&served.url())?)?);

    let config_maps = factory.informer_of::<DynamicObject>("configmaps".parse()?);
    let queue = WorkQueue::new();
    let handler_queue = queue.clone();
    config_maps.handle(move |event| handler_queue.add(event.key().to_key()));
    factory.start();
    factory.synced(TIMEOUT)?;

    let (sender, results) = channel();
    for _ in 0..2 {
        let queue = queue.clone();
        let lister = config_maps.lister();
        let sender = sender.clone();
        thread::spawn(move || work(&queue, &lister, &sender));
    }

    let api = factory.client().api_of::<DynamicObject>(config_maps.resource().clone());
    for (name, failures, expected) in
        [("good", "0", "synced after 0"), ("flaky", "2", "synced after 2"), ("broken", "99", "dropped after 5")]
    {
        api.create("demo", &json!({"metadata": {"name": name, "labels": {"failures": failures}}}))?;
        let result = results.recv_timeout(TIMEOUT)?;
        println!("{result}");
        assert_eq!(result, format!("demo/{name} {expected} retries"));
    }

    assert!(queue.drain(TIMEOUT), "the workers did not finish");
    Ok(factory.stop(TIMEOUT)?)
}

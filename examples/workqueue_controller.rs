//! client-go's classic controller on threads: an informer enqueues keys, and workers read the cache and an index.
//!
//! ```text
//! cargo run --example workqueue_controller                        # two ConfigMaps on a simulated API server
//! cargo run --example workqueue_controller -- --kubeconfig FILE   # reads a real cluster's ConfigMaps until Ctrl-C
//! ```
//!
//! `docs/embedding.md` adds writes, and a graceful stop on a signal.

use informer_blocking::{Index, prelude::*, queues::WorkQueue};
use informer_examples::target::Target;
use k8s_openapi::api::core::v1::ConfigMap;
use std::thread;

const WORKERS: usize = 2;
const TIMEOUT: Duration = Duration::from_secs(30);

/// The ConfigMaps of the simulated server.
const DEMO: &str = "
{apiVersion: v1, kind: ConfigMap, metadata: {namespace: demo, name: good, labels: {app: shop}}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {namespace: demo, name: flaky, labels: {app: shop, failures: '2'}}}
";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init(); // shows the failures of informers and workers
    let target = Target::from_arguments()?;
    let factory = Factory::new(Client::connect(target.config)?);

    let maps = factory.informer_with(InformerSpec::<ConfigMap>::new().without_managed_fields());
    let by_app = maps.index("app", |map| map.metadata().label("app").map(String::from));
    let queue = WorkQueue::new();
    maps.enqueue_to(&queue);
    factory.start();
    factory.synced(TIMEOUT)?; // before the workers start, so that they read a complete cache

    for _ in 0..WORKERS {
        let worker = Worker { queue: queue.clone(), maps: maps.lister(), by_app: by_app.clone() };
        thread::spawn(move || worker.queue.work(|key| worker.sync(key)));
    }

    match &target.simulator {
        Some(simulator) => {
            simulator.apply(DEMO)?;
            thread::sleep(Duration::from_secs(1));
        }
        None => loop {
            thread::park();
        },
    }
    if !queue.drain(TIMEOUT) {
        return Err("the workers have not finished".into());
    }
    Ok(factory.stop(TIMEOUT)?)
}

struct Worker {
    queue: WorkQueue<Key>,
    maps: Lister<ConfigMap>,
    by_app: Index<ConfigMap>,
}

impl Worker {
    /// Your logic, which must be safe to repeat. After an error or a panic, the queue logs it and retries the key.
    fn sync(&self, key: &Key) -> Result<(), Box<dyn std::error::Error>> {
        let map = match self.maps.lookup(key) {
            Lookup::Present(map) => map,
            Lookup::Gone => return Ok(()), // cleanup that must happen needs a finalizer
            Lookup::Undecodable(_) => return Ok(()), // it still exists, and its next change enqueues it again
            Lookup::Unknown(cause) => return Err(cause.into()), // it may exist, so the queue retries
        };

        // For the demonstration, it fails as often as the label `failures` says.
        let retries = self.queue.num_requeues(key);
        if retries < map.metadata().label("failures").unwrap_or("0").parse()? {
            return Err("the backend is unavailable".into());
        }

        // This key does not run when the app's other ConfigMaps change. To keep a total current, queue the apps
        // with `enqueue_mapped`.
        if let Some(app) = map.metadata().label("app") {
            println!("ConfigMaps of the app {app}: {}", self.by_app.count(app));
        }
        println!("{key} synced after {retries} retries");
        Ok(())
    }
}

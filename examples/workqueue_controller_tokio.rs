//! client-go's classic controller on tokio: a handler enqueues keys, and workers read the cache and an index.
//!
//! ```text
//! cargo run --example workqueue_controller_tokio                        # three ConfigMaps on a simulated API server
//! cargo run --example workqueue_controller_tokio -- --kubeconfig FILE   # reads a real cluster until Ctrl-C
//! ```
//!
//! `docs/embedding.md` adds writes, and a graceful stop on a signal.

use informer_examples::target::Target;
use informer_tokio::{Index, prelude::*, queues::WorkQueue};
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::timeout;

const MAX_RETRIES: u32 = 5;
const TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init(); // shows the failures of informers
    let target = Target::from_arguments()?;
    let factory = Factory::new(Client::connect(target.config)?);

    let maps = factory.informer_with(InformerSpec::<ConfigMap>::new().without_managed_fields());
    let by_app = maps.index("app", |map| map.metadata().label("app").map(String::from));
    let queue = WorkQueue::new();
    let changed = queue.clone();
    maps.handle(move |event| changed.add(event.key().to_key()));
    factory.start();
    factory.synced(TIMEOUT).await?; // before the workers start, so that they read a complete cache

    let (sender, mut results) = unbounded_channel();
    let worker = Worker { queue: queue.clone(), maps: maps.lister(), by_app, results: sender };
    for worker in [worker.clone(), worker] {
        tokio::spawn(worker.run());
    }

    let Some(simulator) = target.simulator else {
        while let Some(result) = results.recv().await {
            println!("{result}");
        }
        return Err("all workers have panicked".into());
    };
    for (name, failures, expected) in
        [("good", "0", "synced after 0"), ("flaky", "2", "synced after 2"), ("broken", "99", "dropped after 5")]
    {
        let metadata = json!({"namespace": "demo", "name": name, "labels": {"app": "shop", "failures": failures}});
        simulator.apply(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}).to_string())?;
        let result = timeout(TIMEOUT, results.recv()).await?.ok_or("all workers have panicked")?;
        println!("{result}");
        assert_eq!(result, format!("demo/{name} {expected} retries"));
    }

    timeout(TIMEOUT, queue.drain_async()).await?;
    Ok(factory.stop(TIMEOUT).await?)
}

#[derive(Clone)]
struct Worker {
    queue: WorkQueue<Key>,
    maps: Lister<ConfigMap>,
    by_app: Index<ConfigMap>,
    results: UnboundedSender<String>,
}

impl Worker {
    async fn run(self) {
        // No other worker gets this key until `key` is dropped. `get` would block the runtime's thread.
        while let Some(key) = self.queue.get_async().await {
            let retries = self.queue.num_requeues(&key);
            match self.sync(&key, retries).await.inspect_err(|error| eprintln!("{}: {error}", *key)) {
                Err(_) if retries < MAX_RETRIES => self.queue.add_rate_limited(key.clone()),
                // A dropped key waits for its object's next change. If the work must happen, retry without a limit.
                result => {
                    self.queue.forget(&key);
                    let outcome = if result.is_ok() { "synced" } else { "dropped" };
                    _ = self.results.send(format!("{} {outcome} after {retries} retries", *key));
                }
            }
        }
    }

    /// Your logic, which must be safe to repeat. For the demonstration, it fails as often as the label `failures` says.
    async fn sync(&self, key: &Key, retries: u32) -> Result<(), String> {
        let map = match self.maps.lookup(key) {
            Lookup::Present(map) => map,
            Lookup::Gone => return Ok(()), // cleanup that must happen needs a finalizer
            Lookup::Undecodable(map) => return Err(map.to_string()), // it still exists
        };
        let failures = map.metadata().label("failures").and_then(|count| count.parse().ok());
        if retries < failures.unwrap_or(0) {
            return Err("the backend is unavailable".into());
        }
        // This key does not run when the app's other ConfigMaps change. To keep a total current, enqueue the apps of
        // `event.old()` and `event.object()` instead of the key.
        if let Some(app) = map.metadata().label("app") {
            println!("ConfigMaps of the app {app}: {}", self.by_app.count(app));
        }
        Ok(())
    }
}

//! An informer through a broken connection and an expired resource version, on a simulated API server.
//!
//! ```text
//! cargo run -p recovery
//! ```

use informer_blocking::monitoring::{Notice, Observed};
use informer_blocking::prelude::*;
use informer_sim::{Served, Server};
use serde_json::json;
use std::sync::Arc;

type Failure = Box<dyn std::error::Error>;

const CONFIG_MAPS: Resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");
const TIMEOUT: Duration = Duration::from_secs(30);

fn main() -> Result<(), Failure> {
    let mut server = Server::new(informer_sim::Config::default());
    server.register_common();
    let mut served = Served::start(server, "127.0.0.1:0".parse()?)?;
    put(&served, "a", 1)?;

    let client = Client::connect(Config::from_url(&served.url())?)?;
    let (failed, failures) = std::sync::mpsc::channel();
    let observer = move |observed: &Observed<'_>| {
        if let Observed::Notice { notice: Notice::Failure(failure), .. } = observed {
            println!("informer: the {} failed: {}", failure.phase_name(), failure.reason);
            _ = failed.send(());
        }
    };
    let factory = Factory::with_options(client, FactoryOptions::observed(Arc::new(observer)));
    // With the feature `k8s-openapi`, `factory.informer::<ConfigMap>()` caches typed objects.
    let maps = factory.informer_of::<DynamicObject>(CONFIG_MAPS);
    let (sender, events) = std::sync::mpsc::channel();
    maps.handle(move |event| _ = sender.send(event.to_string()));
    let print_event = || events.recv_timeout(TIMEOUT).map(|event| println!("handler:  {event}"));
    factory.start();
    print_event()?;
    put(&served, "b", 1)?;
    print_event()?;

    println!("server:   goes down, deletes a, changes b, and forgets its history");
    served.down();
    failures.recv_timeout(TIMEOUT)?;
    served.with(|server, _| server.delete(&CONFIG_MAPS, &Key::new("web", "a")));
    let version = put(&served, "b", 2)?;
    served.with(|server, _| server.compact());
    served.up()?;
    print_event()?;
    print_event()?;

    let cached = Vec::from_iter(
        maps.lister().snapshot().iter().map(|map| format!("{} at version {}", map.key(), map.version())),
    );
    assert_eq!(cached, [format!("web/b at version {version}")]);
    println!("cache:    {}, as on the server", cached.join(", "));
    Ok(factory.stop(TIMEOUT)?)
}

/// Returns the version of the write.
fn put(served: &Served, name: &str, value: u32) -> Result<u64, Failure> {
    let map = json!({"metadata": {"namespace": "web", "name": name}, "data": {"value": value.to_string()}});
    Ok(served.with(|server, _| server.put(&CONFIG_MAPS, &map.to_string()))?)
}

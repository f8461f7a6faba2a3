//! Saves an informer's cache and restores it, on the blocking adapter.
//!
//! The first run reads its own write before the watch reports it, and saves the cache as JSON lines. The second run starts
//! from those lines, and its handler receives the changes since then, including a deletion.
//!
//! ```text
//! cargo run --example two_runs
//! ```

use informer_blocking::caching::Seen;
use informer_blocking::{Client, Config, DynamicObject, Factory, InformerSpec, Key, Obj, Object, Resource};
use informer_sim::{Served, Server};
use serde_json::json;
use std::error::Error;
use std::sync::mpsc;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

fn config_maps() -> Resource {
    Resource::namespaced("", "v1", "configmaps", "ConfigMap")
}

/// An informer needs a schema name to be saved.
fn spec() -> InformerSpec<DynamicObject> {
    InformerSpec::of(config_maps()).schema("maps-1")
}

fn main() -> Result<(), Box<dyn Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init(); // shows the failures of informers
    let mut server = Server::new(informer_sim::Config::default());
    server.register_common();
    for name in ["kept", "deleted-meanwhile"] {
        server.put(&config_maps(), &json!({"metadata": {"namespace": "web", "name": name}}).to_string())?;
    }
    let served = Served::start(server, "127.0.0.1:0".parse()?)?;

    let lines = first_run(&served)?;
    println!("saved:\n  {}", lines.join("\n  "));
    served.with(|server, _| server.delete(&config_maps(), &Key::new("web", "deleted-meanwhile")));
    let events = second_run(&served, &lines)?;
    assert_eq!(
        events,
        [
            "added web/deleted-meanwhile",
            "added web/kept",
            "added web/ours",
            "deleted web/deleted-meanwhile (final state unknown)"
        ]
    );
    Ok(())
}

/// Creates an object, and returns the saved cache.
fn first_run(served: &Served) -> Result<Vec<String>, Box<dyn Error>> {
    let factory = Factory::new(Client::connect(Config::from_url(&served.url())?)?);
    let maps = factory.informer_with(spec());
    maps.handle(|event| println!("first run: {event}"));
    factory.start();
    factory.synced(TIMEOUT)?;

    let ours = json!({"metadata": {"name": "ours"}});
    let created = factory.client().api_of::<DynamicObject>(config_maps()).create("web", &ours)?;
    let created = Obj::of(created).ok_or("the server gives every object a name and a version")?;
    let key = created.key().to_key();
    let version = created.version().to_version();
    // The overlay shows the write at once, even if the cache does not have it yet.
    let own = maps.own_writes();
    own.put(created)?;
    assert!(own.get(&key).is_some());
    // This waits until the cache itself has it.
    assert!(matches!(maps.wait_for(&key, &version, TIMEOUT)?, Seen::Present(_)));

    let saved = maps.drain_and_save(TIMEOUT)?;
    let lines = saved.lines(|map| Ok(map.json().to_string())).collect::<Result<_, _>>()?;
    factory.stop(TIMEOUT)?;
    Ok(lines)
}

/// Starts from the saved cache, and returns the handler's events, sorted.
fn second_run(served: &Served, lines: &[String]) -> Result<Vec<String>, Box<dyn Error>> {
    let lines = lines.iter().map(String::as_str);
    let spec = spec();
    let saved = spec.read_saved(lines, |json| DynamicObject::decode(json.as_bytes(), &config_maps()))?;
    let factory = Factory::new(Client::connect(Config::from_url(&served.url())?)?);
    let maps = factory.informer_with(spec.preloaded(saved));
    println!("second run: {} objects before any request", maps.lister().len());
    let (sender, events) = mpsc::channel();
    let registration = maps.handle(move |event| {
        println!("second run: {event}");
        let text = event.to_string();
        // Remove the version, which the server chooses.
        let (what, rest) = text.split_once('@').unwrap_or((&text, ""));
        let note = rest.find(" (").map_or("", |at| &rest[at..]);
        _ = sender.send(format!("{what}{note}"));
    });
    factory.start();
    assert!(registration.wait_synced(TIMEOUT)?, "the handler did not sync in time");
    factory.stop(TIMEOUT)?;
    let mut events: Vec<String> = events.try_iter().collect();
    events.sort();
    Ok(events)
}

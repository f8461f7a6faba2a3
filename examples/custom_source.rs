//! An informer over a source that is not HTTP: an in-memory table with a change log.
//!
//! ```text
//! cargo run --example custom_source
//! ```
//!
//! The table goes offline twice. The first time, the informer resumes its watch. The second time the log has been truncated,
//! so it lists again and finds the deletion that it missed. The source has no retry logic of its own.

use informer_blocking::Notification;
use informer_blocking::objects::LossyObjectMeta;
use informer_blocking::objects::Version;
use informer_blocking::sources::{SourceError, SourceEvent};
use informer_blocking::{InformerSpec, ListerWatcher, Resource, RunningInformer};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Serialize, Deserialize)]
struct Sensor {
    metadata: LossyObjectMeta,
    celsius: i32,
}

informer_core::impl_object!(Sensor, Resource::cluster("example.com", "v1", "sensors", "Sensor"), LossyObjectMeta);

#[derive(Default)]
struct Table {
    rows: BTreeMap<String, Sensor>,
    version: usize,
    /// The latest changes. The last one has `version`.
    log: Vec<SourceEvent<Sensor>>,
    watchers: Vec<Sender<SourceEvent<Sensor>>>,
    lists: usize,
}

impl Table {
    fn set(&mut self, name: &str, celsius: i32) {
        let metadata =
            LossyObjectMeta { name: name.into(), resource_version: self.next_version(), ..LossyObjectMeta::default() };
        self.rows.insert(name.into(), Sensor { metadata, celsius });
        self.publish(SourceEvent::Applied(self.rows[name].clone()));
    }

    fn delete(&mut self, name: &str) {
        if let Some(mut sensor) = self.rows.remove(name) {
            sensor.metadata.resource_version = self.next_version();
            self.publish(SourceEvent::Deleted(sensor));
        }
    }

    fn next_version(&mut self) -> String {
        self.version += 1;
        self.version.to_string()
    }

    fn publish(&mut self, event: SourceEvent<Sensor>) {
        self.watchers.retain(|watcher| watcher.send(event.clone()).is_ok());
        self.log.push(event);
    }
}

#[derive(Clone, Default)]
struct Database(Arc<Mutex<Table>>);

impl Database {
    fn write(&self, change: impl FnOnce(&mut Table)) -> Version {
        let mut table = self.0.lock().expect("no writer panicked");
        change(&mut table);
        Version::new(&table.version.to_string())
    }
}

impl ListerWatcher for Database {
    type Object = Sensor;

    fn list(&self) -> Result<(Vec<Sensor>, Version), SourceError> {
        let mut table = self.0.lock()?;
        table.lists += 1;
        Ok((table.rows.values().cloned().collect(), Version::new(&table.version.to_string())))
    }

    fn watch(&self, since: Version) -> Result<Receiver<SourceEvent<Sensor>>, SourceError> {
        let mut table = self.0.lock()?;
        let missed = table.version.checked_sub(since.to_string().parse()?);
        let start = missed.and_then(|missed| table.log.len().checked_sub(missed)).ok_or_else(SourceError::expired)?;
        let (sender, receiver) = channel();
        for event in &table.log[start..] {
            sender.send(event.clone())?;
        }
        table.watchers.push(sender);
        Ok(receiver)
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init(); // shows the failures of informers
    let database = Database::default();
    database.write(|table| table.set("attic", 24));
    let (sender, deletions) = channel();
    let sensors = RunningInformer::start_from(database.clone(), InformerSpec::<Sensor>::new(), move |event| {
        println!("{event}");
        if let Notification::Deleted { .. } = event {
            _ = sender.send(event.key().to_string());
        }
    })?;
    sensors.synced(TIMEOUT)?;
    sensors.at_least(&database.write(|table| table.set("cellar", 11)), TIMEOUT)?;

    let resumed = database.write(|table| {
        table.watchers.clear();
        table.set("cellar", 12);
    });
    sensors.at_least(&resumed, TIMEOUT)?;

    let relisted = database.write(|table| {
        table.watchers.clear();
        table.delete("attic");
        table.log.clear();
    });
    let cached = sensors.at_least(&relisted, TIMEOUT)?.list();
    assert_eq!(deletions.recv_timeout(TIMEOUT)?, "attic");
    sensors.stop(TIMEOUT)?;

    let cached: Vec<_> = cached.iter().map(|sensor| (sensor.metadata.name.as_str(), sensor.celsius)).collect();
    let lists = database.0.lock().expect("no writer panicked").lists;
    println!("after two outages and {lists} lists, the cache holds {cached:?}");
    assert_eq!((cached, lists), (vec![("cellar", 12)], 2));
    Ok(())
}

//! Custom sources, and informers without a factory.

#[path = "../../../runtime/tests/adapters/source.rs"]
mod script;

use crate::support::*;
use informer_blocking::{
    Error, Factory, InformerSpec, ListerWatcher, RunningInformer, SourceError, SourceEvent, Version,
};
use script::{Record, Script};
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

struct Scripted {
    script: Script,
    open: Mutex<Vec<Sender<SourceEvent<ConfigMap>>>>,
}

impl Scripted {
    fn new(script: Script) -> Self {
        Scripted { script, open: Mutex::default() }
    }
}

impl ListerWatcher for Scripted {
    type Object = ConfigMap;

    fn list(&self) -> Result<(Vec<ConfigMap>, Version), SourceError> {
        self.script.next_list()
    }

    fn watch(&self, since: Version) -> Result<Receiver<SourceEvent<ConfigMap>>, SourceError> {
        let (sender, receiver) = channel();
        match self.script.next_watch(&since) {
            Some(events) => events?.into_iter().for_each(|event| sender.send(event).unwrap()),
            None => self.open.lock().unwrap().push(sender),
        }
        Ok(receiver)
    }
}

#[test]
fn custom_source_is_retried_resumed_and_relisted() {
    let script = Script::unreliable();
    let record = Record::of(&script);
    let factory = Factory::offline_with(record.options());
    let maps = factory.informer_from(Scripted::new(script), InformerSpec::new().tuning(tuning())).unwrap();
    maps.handle(record.handler());
    factory.start();
    eventually("the script is over", || record.is_complete());
    factory.stop(PATIENCE).unwrap();
    record.check();
    assert_eq!((maps.lister().len(), maps.lister().version().as_str()), (1, "12"));
}

#[test]
fn custom_source_with_a_long_list_is_transformed_and_resynced() {
    const COUNT: usize = 2000;
    let spec = InformerSpec::<ConfigMap>::new().resync(Duration::from_secs(1)).transform(|mut map| {
        map.data.clear();
        Ok(map)
    });
    let (log, source) = (Log::default(), Scripted::new(Script::with_objects(COUNT)));
    let seen = log.clone();
    let maps = RunningInformer::start_from(source, spec, move |event| seen.add(event.object().text())).unwrap();
    maps.synced(PATIENCE).unwrap();
    assert_eq!(maps.lister().len(), COUNT);
    eventually("a resync", || log.len() >= 2 * COUNT);
    maps.stop(PATIENCE).unwrap();
    assert!(log.lines().iter().all(String::is_empty));
}

#[test]
fn custom_source_rejects_a_scope_and_a_second_source() {
    let factory = Factory::offline();
    let add = |spec: InformerSpec<ConfigMap>| factory.informer_from(Scripted::new(Script::with_objects(0)), spec);
    assert!(matches!(add(InformerSpec::new().namespace("web")), Err(Error::ScopedSource(_))));
    assert!(matches!(add(InformerSpec::new().labels(&"a=b".parse().unwrap())), Err(Error::ScopedSource(_))));
    assert!(matches!(add(InformerSpec::new().fields(&"a=b".parse().unwrap())), Err(Error::ScopedSource(_))));
    add(InformerSpec::new()).unwrap();
    assert!(matches!(add(InformerSpec::new()), Err(Error::Conflict(_))));
}

#[test]
fn running_informer_has_indexes_and_stops_when_dropped() {
    let served = serve(server());
    put(&served, "a", "1");
    let log = Log::default();
    let maps = RunningInformer::start_with(client(&served.url()), InformerSpec::<ConfigMap>::new(), |maps| {
        let (by_value, log) = (maps.index("value", |map| map.text().to_string()), log.clone());
        maps.handle(move |event| log.add(format!("{} {}", event.key().name(), by_value.count("1"))))
    });
    let maps = maps.unwrap();
    let registration = maps.registration().clone();
    eventually("the first list", || registration.has_synced());
    put(&served, "b", "1");
    eventually("the change", || log.len() == 2);
    assert_eq!(log.lines(), ["a 1", "b 2"]);
    drop(maps);
    eventually("the handler ends", || registration.is_finished());
    eventually("the watch is closed", || served.with(|server, _| server.open_calls()) == 0);
}

//! Custom sources, and informers without a factory.

#[path = "../../../runtime/tests/adapters/source.rs"]
pub(crate) mod script;

use crate::support::*;
use informer_tokio::{
    AsyncListerWatcher, Error, Factory, InformerSpec, RunningInformer, SourceError, SourceEvent, Version,
};
use script::{Record, Script};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

/// Yields its events and ends, or stays open if it is `None`.
pub(crate) struct Watch(Option<std::vec::IntoIter<SourceEvent<ConfigMap>>>);

impl futures_core::Stream for Watch {
    type Item = SourceEvent<ConfigMap>;

    fn poll_next(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.as_mut().map_or(Poll::Pending, |events| Poll::Ready(events.next()))
    }
}

impl AsyncListerWatcher for Script {
    type Object = ConfigMap;
    type Watch = Watch;

    async fn list(&self) -> Result<(Vec<ConfigMap>, Version), SourceError> {
        self.next_list()
    }

    async fn watch(&self, since: Version) -> Result<Watch, SourceError> {
        Ok(Watch(self.next_watch(&since).transpose()?.map(Vec::into_iter)))
    }
}

#[tokio::test]
async fn custom_source_is_retried_resumed_and_relisted() {
    let script = Script::unreliable();
    let record = Record::of(&script);
    let factory = Factory::offline_with(record.options());
    let maps = factory.informer_from(script, InformerSpec::new().tuning(tuning())).unwrap();
    maps.handle(record.handler());
    factory.start();
    eventually("the script is over", || record.is_complete()).await;
    factory.stop(LONG).await.unwrap();
    record.check();
    assert_eq!((maps.lister().len(), maps.lister().version().as_str()), (1, "12"));
}

#[tokio::test]
async fn custom_source_with_a_long_list_is_transformed_and_resynced() {
    const COUNT: usize = 2000;
    let spec = InformerSpec::<ConfigMap>::new().resync(Duration::from_secs(1)).transform(|mut map| {
        map.data.clear();
        Ok(map)
    });
    let (log, source) = (Log::default(), Script::with_objects(COUNT));
    let seen = log.clone();
    let maps = RunningInformer::start_from(source, spec, move |event| seen.add(event.object().text())).unwrap();
    maps.synced(LONG).await.unwrap();
    assert_eq!(maps.lister().len(), COUNT);
    eventually("a resync", || log.len() >= 2 * COUNT).await;
    maps.stop(LONG).await.unwrap();
    assert!(log.lines().iter().all(String::is_empty));
}

#[test]
fn custom_source_rejects_a_scope_and_a_second_source() {
    let factory = Factory::offline();
    let add = |spec: InformerSpec<ConfigMap>| factory.informer_from(Script::with_objects(0), spec);
    assert!(matches!(add(InformerSpec::new().namespace("web")), Err(Error::ScopedSource(_))));
    assert!(matches!(add(InformerSpec::new().labels(&"a=b".parse().unwrap())), Err(Error::ScopedSource(_))));
    assert!(matches!(add(InformerSpec::new().fields(&"a=b".parse().unwrap())), Err(Error::ScopedSource(_))));
    add(InformerSpec::new()).unwrap();
    assert!(matches!(add(InformerSpec::new()), Err(Error::Conflict(_))));
}

#[tokio::test]
async fn running_informer_has_indexes_and_stops_when_dropped() {
    let served = serve();
    put(&served, "web/a", "1");
    let log = Log::default();
    let maps = RunningInformer::start_with(client(&served), InformerSpec::<ConfigMap>::new(), |maps| {
        let (by_value, log) = (maps.index("value", |map| map.text().to_string()), log.clone());
        maps.handle(move |event| log.add(format!("{} {}", event.key().name(), by_value.count("1"))))
    });
    let maps = maps.unwrap();
    let registration = maps.registration().clone();
    eventually("the first list", || registration.has_synced()).await;
    put(&served, "web/b", "1");
    eventually("the change", || log.len() == 2).await;
    assert_eq!(log.lines(), ["a 1", "b 2"]);
    drop(maps);
    eventually("the handler ends", || registration.is_finished()).await;
    eventually("the watch is closed", || served.with(|server, _| server.open_calls()) == 0).await;
}

//! Custom sources, and informers without a factory.

use super::adapter::RunningInformer;
use super::support::source::{Record, SourceScript};
use super::*;

#[test]
fn custom_source_is_retried_resumed_and_relisted() {
    on_single_thread(|| {
        let script = SourceScript::unreliable();
        let record = Record::of(&script);
        let factory = Factory::offline_with(record.options());
        let maps = factory.informer_from(custom_source(script), InformerSpec::new().tuning(tuning())).unwrap();
        maps.handle(record.handler());
        factory.start();
        eventually("the script is over", || record.is_complete());
        block_on(factory.stop(LONG)).unwrap();
        record.check();
        assert_eq!((maps.lister().len(), maps.lister().version().as_str()), (1, "12"));
    });
}

#[test]
fn custom_source_with_a_long_list_is_transformed_and_resynced() {
    on_single_thread(|| {
        const COUNT: usize = 2000;
        let spec = InformerSpec::<ConfigMap>::new().resync(Duration::from_secs(1)).transform(|mut map| {
            map.data.clear();
            Ok(map)
        });
        let log = Log::default();
        let source = custom_source(SourceScript::with_objects(COUNT));
        let seen = log.clone();
        let maps = RunningInformer::start_from(source, spec, move |event| seen.add(event.object().text())).unwrap();
        block_on(maps.synced(LONG)).unwrap();
        assert_eq!(maps.lister().len(), COUNT);
        eventually("a resync", || log.len() >= 2 * COUNT);
        block_on(maps.stop(LONG)).unwrap();
        assert!(log.lines().iter().all(String::is_empty));
    });
}

#[test]
fn custom_source_rejects_a_scope_and_a_second_source() {
    on_runtime(|| {
        let factory = Factory::offline();
        let add =
            |spec: InformerSpec<ConfigMap>| factory.informer_from(custom_source(SourceScript::with_objects(0)), spec);
        assert!(matches!(add(InformerSpec::new().namespace("web")), Err(Error::ScopedSource(_))));
        assert!(matches!(add(InformerSpec::new().labels(&"a=b".parse().unwrap())), Err(Error::ScopedSource(_))));
        assert!(matches!(add(InformerSpec::new().fields(&"a=b".parse().unwrap())), Err(Error::ScopedSource(_))));
        add(InformerSpec::new()).unwrap();
        assert!(matches!(add(InformerSpec::new()), Err(Error::Conflict(_))));
    });
}

#[test]
fn running_informer_has_indexes_and_stops_when_dropped() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let log = Log::default();
        let maps = RunningInformer::start_with(client(&served), InformerSpec::<ConfigMap>::new(), |maps| {
            let by_value = maps.index("value", |map| map.text().to_string());
            let log = log.clone();
            maps.handle(move |event| log.add(format!("{} {}", event.key().name(), by_value.count("1"))))
        });
        let maps = maps.unwrap();
        let registration = maps.registration().clone();
        eventually("the first list", || registration.has_synced());
        put(&served, "web/b", "1");
        eventually("the change", || log.len() == 2);
        assert_eq!(log.lines(), ["a 1", "b 2"]);
        drop(maps);
        eventually("the handler ends", || registration.is_finished());
        eventually("the watch is closed", || served.with(|server, _| server.open_calls()) == 0);
    });
}

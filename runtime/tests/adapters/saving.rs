//! Saving a cache, so that this run or the next one reports each deletion.

use super::adapter::Informer;
use super::adapter::caching::Saved;
use super::adapter::handlers::ItemOptions;
use super::backlog::blocked_handler;
use super::*;
use informer_sim::Served;

pub(super) const BRIEFLY: Duration = Duration::from_millis(50);

pub(super) fn saving_spec() -> InformerSpec<ConfigMap> {
    InformerSpec::new().schema("maps")
}

pub(super) fn saving_informer(served: &Served) -> (Factory, Informer<ConfigMap>) {
    let factory = factory(served);
    let maps = factory.informer_with(saving_spec());
    factory.start();
    block_on(factory.synced(LONG)).unwrap();
    (factory, maps)
}

pub(super) fn delete_from_cache(served: &Served, maps: &Informer<ConfigMap>, key: &str) {
    delete(served, key);
    eventually("the cache has the deletion", || maps.lister().get(&key.parse::<Key>().unwrap()).is_none());
}

/// What a handler of a preloaded informer receives.
pub(super) fn next_run(served: &Served, saved: Saved<ConfigMap>) -> Vec<String> {
    let factory = factory(served);
    let log = Log::default();
    let registration = factory.informer_with(saving_spec().preloaded(saved)).handle(log.handler());
    factory.start();
    assert!(handler_syncs(&registration));
    log.lines()
}

#[test]
fn drain_and_save_leaves_a_later_deletion_to_the_next_run() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let (_factory, maps) = saving_informer(&served);
        let log = Log::default();
        let registration = maps.handle(log.handler());
        let controller = Controller::new(maps.clone()).start(|_, _| reconcile!(Ok(Outcome::done())));

        let saved = block_on(maps.drain_and_save(LONG)).unwrap();
        eventually("the first reconcile", || controller.counts().reconciles == 1);
        delete_from_cache(&served, &maps, "web/a");
        wait_finished(&registration);
        assert_eq!(log.lines(), ["*web/a=1"]);
        assert_eq!(next_run(&served, saved), ["*web/a=1", "?web/a=1"]);
        eventually("the controller still runs", || controller.counts().reconciles == 2);
    });
}

#[test]
fn save_waits_until_each_handler_has_processed_a_deletion() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let (factory, maps) = saving_informer(&served);
        let log = Log::default();
        let (_, release) = blocked_handler(&maps, "audit", &log);
        log.wait_for(1);
        delete_from_cache(&served, &maps, "web/a");

        eventually("a timeout names the handler", || {
            let error = block_on(maps.save(BRIEFLY)).unwrap_err();
            error.to_string() == "configmaps was not saved in time: waiting for handler audit"
        });
        drop(release);
        assert!(block_on(maps.save(LONG)).unwrap().objects().is_empty());
        assert_eq!(log.lines(), ["*web/a=1", "-web/a=1"]);
        put(&served, "web/b", "1");
        assert_eq!(log.wait_for(3)[2], "+web/b=1");

        block_on(factory.stop(LONG)).unwrap();
        assert!(matches!(block_on(maps.save(LONG)), Err(Error::Stopped)));
    });
}

#[test]
fn save_waits_for_the_acknowledgement_of_an_item() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let (_factory, maps) = saving_informer(&served);
        let mut items = maps.items(ItemOptions::default());
        let item = block_on(next_of(&mut items)).unwrap();
        let consumer = background!(wait!(next_of(&mut items)).is_none());

        assert!(matches!(block_on(maps.save(BRIEFLY)), Err(Error::NotSaved { .. })));
        item.done();
        assert_eq!(block_on(maps.save(LONG)).unwrap().objects().len(), 1);
        block_on(maps.drain_and_save(LONG)).unwrap();
        assert!(consumer.join().unwrap());
    });
}

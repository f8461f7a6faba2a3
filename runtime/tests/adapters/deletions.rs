//! Deletions where saved state, overflow and quarantine meet. `runtime/tests/drive/copies` combines them at random.

use super::adapter::caching::Saved;
use super::adapter::handlers::{ItemOptions, Overflow};
use super::adapter::{Informer, Lookup};
use super::backlog::blocked_handler;
use super::saving::{BRIEFLY, delete_from_cache, next_run, saving_informer, saving_spec};
use super::*;
use informer_core::object::DecodeError;
use informer_runtime::informers::events::acked::{Item, ItemSource, NextItem};
use informer_sim::Served;

pub(super) fn put_in_cache(served: &Served, maps: &Informer<ConfigMap>, key: &str, value: &str) {
    put(served, key, value);
    let key: Key = key.parse().unwrap();
    eventually("the cache has the object", || maps.lister().get(&key).is_some_and(|map| map.text() == value));
}

/// Acknowledges an item, and returns its key, last value and current value, as in `web/a 1>-`.
fn finish(item: Item<ConfigMap>) -> String {
    let text = |map: Option<&Obj<ConfigMap>>| map.map_or("-".to_string(), |map| map.text().to_string());
    let line = format!("{} {}>{}", item.key(), text(item.last()), text(item.object()));
    item.done();
    line
}

/// Finishes the items that are ready, and returns them sorted.
pub(super) fn finish_ready(items: &ItemSource<ConfigMap>) -> Vec<String> {
    let mut lines = Vec::new();
    while let NextItem::Item(item) = items.next_item() {
        lines.push(finish(item));
    }
    lines.sort();
    lines
}

pub(super) fn save_now(served: &Served) -> Saved<ConfigMap> {
    let (_factory, maps) = saving_informer(served);
    block_on(maps.drain_and_save(LONG)).unwrap()
}

/// Repeats `drain_and_save` until the timeout finds the handlers sealed.
fn time_out_drain_and_save(maps: &Informer<ConfigMap>) {
    eventually("a timeout names the handler", || {
        let error = block_on(maps.drain_and_save(BRIEFLY)).unwrap_err();
        matches!(error, Error::NotSaved { handlers, .. } if !handlers.is_empty())
    });
}

#[test]
fn items_report_the_deletion_of_each_saved_object() {
    on_runtime(|| {
        let served = serve();
        for key in ["web/early", "web/kept", "web/late", "web/recreated"] {
            put(&served, key, "1");
        }
        let saved = save_now(&served);
        delete(&served, "web/early");
        delete(&served, "web/recreated");
        put(&served, "web/recreated", "2");

        let factory = factory(&served);
        let maps = factory.informer_with(saving_spec().preloaded(saved));
        let plain = maps.items(ItemOptions::default());
        let filtered = maps.items_filtered(ItemOptions::default(), |map| map.key().name() != "recreated");
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        // The first list has this object, but the consumers are too slow to see it.
        delete_from_cache(&served, &maps, "web/late");

        let expected = ["web/early 1>-", "web/kept ->1", "web/late 1>-"];
        assert_eq!(finish_ready(filtered.source()), expected);
        let lines = finish_ready(plain.source());
        assert_eq!(lines[..3], expected);
        assert_eq!(lines[3], "web/recreated 1>2");
    });
}

#[test]
fn save_after_a_timed_out_drain_and_save_returns_the_state_at_the_seal() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let (_factory, maps) = saving_informer(&served);
        let log = Log::default();
        let (registration, release) = blocked_handler(&maps, "audit", &log);
        log.wait_for(1);
        time_out_drain_and_save(&maps);
        delete_from_cache(&served, &maps, "web/a");
        time_out_drain_and_save(&maps);

        drop(release);
        wait_finished(&registration);
        assert_eq!(log.lines(), ["*web/a=1"]);
        // A periodic save may come before or after the next attempt.
        for saved in [block_on(maps.save(LONG)), block_on(maps.drain_and_save(LONG)), block_on(maps.save(LONG))] {
            assert_eq!(next_run(&served, saved.unwrap()), ["*web/a=1", "?web/a=1"]);
        }
    });
}

#[test]
fn save_after_a_completed_drain_and_save_has_the_objects_of_a_later_handler() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let (_factory, maps) = saving_informer(&served);
        maps.handle(|_| {});
        block_on(maps.drain_and_save(LONG)).unwrap();

        let log = Log::default();
        let later = maps.handle(log.handler());
        put(&served, "web/b", "1");
        log.wait_for(2);
        later.remove();
        let saved = block_on(maps.save(LONG)).unwrap();

        delete(&served, "web/b");
        let lines = next_run(&served, saved);
        assert!(lines.contains(&"?web/b=1".to_string()), "{lines:?}");
    });
}

#[test]
fn save_serves_a_handler_that_was_added_and_removed_after_a_timed_out_drain_and_save() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let (_factory, maps) = saving_informer(&served);
        let (_, release) = blocked_handler(&maps, "audit", &Log::default());
        time_out_drain_and_save(&maps);
        delete_from_cache(&served, &maps, "web/a");
        drop(release);

        let log = Log::default();
        let late = maps.handle(log.handler());
        put(&served, "web/b", "1");
        log.wait_for(1);
        late.remove();
        delete_from_cache(&served, &maps, "web/b");

        let saved = block_on(maps.drain_and_save(LONG)).unwrap();
        assert_eq!(next_run(&served, saved), ["*web/a=1", "?web/a=1", "*web/b=1", "?web/b=1"]);
    });
}

#[test]
fn items_deliver_no_object_that_is_newer_than_the_state_of_drain_and_save() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let (_factory, maps) = saving_informer(&served);
        let mut items = maps.items(ItemOptions::default());
        assert_eq!(finish(block_on(next_of(&mut items)).unwrap()), "web/a ->1");
        delete_from_cache(&served, &maps, "web/a");
        time_out_drain_and_save(&maps);

        // The saved state lacks this object, so no later run could report its deletion.
        put_in_cache(&served, &maps, "web/a", "2");
        assert_eq!(finish_ready(items.source()), ["web/a 1>-"]);
        assert_eq!(block_on(maps.drain_and_save(LONG)).unwrap().objects().len(), 0);
    });
}

#[test]
fn items_report_a_deletion_that_overflow_has_cancelled_with_its_add() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let (_factory, maps) = saving_informer(&served);
        let mut options = ItemOptions::default();
        options.handler.overflow = Overflow::Coalesce { limit: 1 };
        let mut items = maps.items(options);
        let registration = items.source().registration().clone();
        assert_eq!(finish(block_on(next_of(&mut items)).unwrap()), "web/a ->1");

        // The notification of the deletion delivers the new object, whose add stays in the ring.
        delete_from_cache(&served, &maps, "web/a");
        put_in_cache(&served, &maps, "web/a", "2");
        assert_eq!(finish(block_on(next_of(&mut items)).unwrap()), "web/a 1>2");

        delete(&served, "web/a");
        eventually("the add and the delete have cancelled out", || registration.stats().hidden == 1);
        assert_eq!(finish_ready(items.source()), ["web/a 2>-"]);
    });
}

#[test]
fn relist_deletes_an_object_whose_replacement_does_not_decode() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/edited", "1");
        put(&served, "web/replaced", "1");
        let factory = factory(&served);
        let reject_bad = |map: ConfigMap| if map.text() == "bad" { Err(DecodeError::new("bad")) } else { Ok(map) };
        let maps = factory.informer_with(paged::<ConfigMap>().transform(reject_bad));
        let by_value = maps.index("value", |map| map.text().to_string());
        let log = Log::default();
        let registration = maps.handle(log.handler());
        factory.start();
        assert!(handler_syncs(&registration));
        eventually("the watch is open", || maps.phase() == Phase::Watching);

        served.with(|server, _| server.hold_watches(&ConfigMap::resource()).unwrap());
        put(&served, "web/edited", "bad");
        delete(&served, "web/replaced");
        put(&served, "web/replaced", "bad");
        served.with(|server, _| {
            server.restart();
            server.release_watches();
        });
        let lister = maps.lister();
        eventually("both objects are quarantined", || lister.undecodable().len() == 2);

        assert!(drain(&registration));
        assert_eq!(log.lines()[2..], ["?web/replaced=1"]);
        let replaced = Key::new("web", "replaced");
        assert!(lister.get(&replaced).is_none());
        assert!(matches!(lister.lookup(&replaced), Lookup::Undecodable(_)));
        for maps in [lister.list(), by_value.get("1")] {
            assert_eq!(maps.iter().map(|map| map.key().to_string()).collect::<Vec<_>>(), ["web/edited"]);
        }
    });
}

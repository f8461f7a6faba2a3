//! A saved state keeps each deleted object until its consumers have finished with the deletion.

use super::adapter::Informer;
use super::adapter::caching::Saved;
use super::adapter::handlers::{HandlerOptions, ItemOptions};
use super::deletions::{finish_ready, put_in_cache, save_now};
use super::saving::{delete_from_cache, next_run, saving_informer, saving_spec};
use super::*;
use informer_runtime::informers::workqueue::WorkQueue;
use informer_sim::Served;

const REPORTED: [&str; 2] = ["*web/a=1", "?web/a=1"];

/// A synced informer that can be saved, with the object `web/a`.
fn informer_with_one_object() -> (Served, Factory, Informer<ConfigMap>) {
    let served = serve();
    put(&served, "web/a", "1");
    let (factory, maps) = saving_informer(&served);
    (served, factory, maps)
}

fn save(maps: &Informer<ConfigMap>) -> Saved<ConfigMap> {
    block_on(maps.save(LONG)).unwrap()
}

fn drain_and_save(maps: &Informer<ConfigMap>) -> Saved<ConfigMap> {
    block_on(maps.drain_and_save(LONG)).unwrap()
}

#[test]
fn panic_fails_the_drain_and_keeps_the_deletion_in_every_save() {
    on_runtime(|| {
        let (served, _factory, maps) = informer_with_one_object();
        put_in_cache(&served, &maps, "web/b", "1");
        let registration = maps.handle(|event| assert_ne!(line(event), "-web/a=1", "on purpose"));
        assert!(handler_syncs(&registration));
        delete_from_cache(&served, &maps, "web/a");
        delete_from_cache(&served, &maps, "web/b");

        assert_eq!(next_run(&served, save(&maps)), REPORTED);
        assert!(!drain(&registration));
        assert_eq!(next_run(&served, drain_and_save(&maps)), REPORTED);
    });
}

#[test]
fn dropped_event_loop_leaves_its_deletions_to_the_next_run() {
    for deletes_before_the_drop in [true, false] {
        on_runtime(|| {
            let (served, _factory, maps) = informer_with_one_object();
            let mut events = maps.events();
            assert_eq!(line(&block_on(next_of(&mut events)).unwrap()), "*web/a=1");
            if deletes_before_the_drop {
                delete_from_cache(&served, &maps, "web/a");
                drop(events);
            } else {
                drop(events);
                delete_from_cache(&served, &maps, "web/a");
            }
            assert_eq!(next_run(&served, drain_and_save(&maps)), REPORTED);
        });
    }
}

#[test]
fn dropped_filtered_loop_learns_in_the_next_run_that_an_object_has_stopped_matching() {
    on_runtime(|| {
        let (served, _factory, maps) = informer_with_one_object();
        let is_first = |map: &Obj<ConfigMap>| map.text() == "1";
        let mut events = maps.events_filtered(HandlerOptions::default(), is_first);
        block_on(next_of(&mut events)).unwrap();
        drop(events);
        put_in_cache(&served, &maps, "web/a", "2");
        let saved = drain_and_save(&maps);
        assert_eq!(next_run(&served, saved.clone()), ["*web/a=2"]);

        let factory = factory(&served);
        let log = Log::default();
        let maps = factory.informer_with(saving_spec().preloaded(saved));
        let registration = maps.handle_filtered(HandlerOptions::default(), is_first, log.handler());
        factory.start();
        assert!(handler_syncs(&registration));
        assert_eq!(log.lines(), ["*web/a=1", "-web/a=1"]);
    });
}

#[test]
fn deleted_object_is_kept_until_a_worker_has_succeeded_with_its_key() {
    on_runtime(|| {
        let (served, _factory, maps) = informer_with_one_object();
        let queue = WorkQueue::new();
        assert!(handler_syncs(&maps.enqueue_to(&queue)));
        queue.try_get().unwrap().done();
        delete_from_cache(&served, &maps, "web/a");
        assert_eq!(next_run(&served, save(&maps)), REPORTED, "the key is waiting");

        let key = queue.try_get().unwrap();
        assert_eq!(next_run(&served, save(&maps)), REPORTED, "the key is in flight");
        queue.add_rate_limited(Key::clone(&key));
        key.done();
        assert_eq!(next_run(&served, save(&maps)), REPORTED, "the key has failed");

        queue.shut_down();
        queue.forget(&Key::new("web", "a"));
        assert_eq!(next_run(&served, drain_and_save(&maps)), REPORTED, "the shutdown has dropped the retry");
    });
}

#[test]
fn drained_queue_keeps_only_the_deletions_that_came_after_its_shutdown() {
    on_runtime(|| {
        let (served, _factory, maps) = informer_with_one_object();
        put_in_cache(&served, &maps, "web/b", "1");
        let queue = WorkQueue::new();
        assert!(handler_syncs(&maps.enqueue_to(&queue)));
        delete_from_cache(&served, &maps, "web/b");
        save(&maps); // waits until the key is enqueued

        queue.shut_down();
        queue.work(|_| Ok::<(), Error>(()));
        delete_from_cache(&served, &maps, "web/a");
        assert_eq!(next_run(&served, drain_and_save(&maps)), REPORTED);
    });
}

#[test]
fn deleted_object_is_kept_until_its_reconcile_has_succeeded() {
    on_runtime(|| {
        let (served, _factory, maps) = informer_with_one_object();
        let may_succeed = Arc::new(AtomicBool::new(false));
        let succeeds = Arc::clone(&may_succeed);
        let controller = Controller::new(maps.clone()).start(move |_, _| {
            let succeeds = succeeds.load(Ordering::SeqCst);
            reconcile!(if succeeds { Ok(Outcome::done()) } else { Err("not yet".into()) })
        });
        eventually("the first reconcile", || controller.counts().reconciles > 0);
        delete_from_cache(&served, &maps, "web/a");
        assert_eq!(next_run(&served, save(&maps)), REPORTED);

        may_succeed.store(true, Ordering::SeqCst);
        controller.enqueue(Key::new("web", "a"));
        eventually("the object is released", || save(&maps).objects().is_empty());
    });
}

#[test]
fn saved_keeps_a_deletion_that_a_handler_has_not_reached_and_hides_it_from_listers() {
    on_runtime(|| {
        let (served, _factory, maps) = informer_with_one_object();
        let log = Log::default();
        let (_, _release) = super::backlog::blocked_handler(&maps, "audit", &log);
        log.wait_for(1);
        delete_from_cache(&served, &maps, "web/a");
        let saved = maps.saved().unwrap();

        let next_factory = factory(&served);
        assert!(next_factory.informer_with(saving_spec().preloaded(saved.clone())).lister().list().is_empty());
        assert_eq!(next_run(&served, saved), REPORTED);

        // The handler may get to the new object after the save, and its cleanup must then not be repeated.
        put_in_cache(&served, &maps, "web/a", "2");
        assert_eq!(next_run(&served, maps.saved().unwrap()), ["*web/a=2"]);
    });
}

#[test]
fn consumer_that_is_added_after_the_sync_receives_the_deletions_until_the_next_save() {
    on_runtime(|| {
        let served = serve();
        for key in ["web/downtime", "web/recreated", "web/startup"] {
            put(&served, key, "1");
        }
        let saved = save_now(&served);
        delete(&served, "web/downtime");
        delete(&served, "web/recreated");
        put(&served, "web/recreated", "2");

        let factory = factory(&served);
        let maps = factory.informer_with(saving_spec().preloaded(saved));
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        delete_from_cache(&served, &maps, "web/startup");

        let items = maps.items(ItemOptions::default());
        let received = || {
            let log = Log::default();
            assert!(handler_syncs(&maps.handle(log.handler())));
            log.lines()
        };
        let deletions =
            ["downtime", "recreated", "startup"].map(|name| [format!("*web/{name}=1"), format!("?web/{name}=1")]);
        assert_eq!(received(), [deletions.as_flattened(), &["*web/recreated=2".to_string()]].concat());

        let mut lines = finish_ready(items.source());
        lines.retain(|line| line != "web/recreated 2>2");
        assert_eq!(lines, ["web/downtime 1>-", "web/recreated 1>2", "web/startup 1>-"]);

        drop(items);
        assert_eq!(save(&maps).objects().len(), 1);
        assert_eq!(received(), ["*web/recreated=2"]);
    });
}

#[test]
fn handler_that_is_added_again_receives_no_finished_deletion_of_a_name_in_use() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let saved = save_now(&served);
        delete(&served, "web/a");
        put(&served, "web/a", "2");

        let factory = factory(&served);
        let maps = factory.informer_with(saving_spec().preloaded(saved));
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        let term = || {
            let log = Log::default();
            let registration = maps.handle(log.handler());
            assert!(handler_syncs(&registration));
            assert!(drain(&registration));
            log.lines()
        };
        assert_eq!(term(), ["*web/a=1", "?web/a=1", "*web/a=2"]);
        assert_eq!(term(), ["*web/a=2"]);
    });
}

#[test]
fn deletions_that_fdaed3fb_has_saved_are_reported() {
    on_runtime(|| {
        let spec = InformerSpec::<DynamicObject>::of(ConfigMap::resource()).namespace("web");
        let spec = spec.labels(&"l".parse().unwrap()).without_managed_fields().schema("maps v1");
        let lines = include_str!("../fixtures/fdaed3fb/deletions.jsonl").lines();
        let saved = spec.read_saved(lines, |json| DynamicObject::decode(json.as_bytes(), &ConfigMap::resource()));

        // The server is empty, so the two cached objects are deleted too.
        let served = serve();
        let factory = factory(&served);
        let maps = factory.informer_with(spec.preloaded(saved.unwrap()));
        assert_eq!(maps.lister().len(), 2);
        let (sender, deletions) = std::sync::mpsc::channel();
        maps.handle(move |event| {
            if matches!(event, informer_core::listener::Notification::Deleted { .. }) {
                _ = sender.send(format!("{}@{}", event.key().name(), event.object().version()));
            }
        });
        factory.start();
        let mut deleted = Vec::from_iter((0..4).map(|_| deletions.recv_timeout(LONG).unwrap()));
        deleted.sort_by_key(|line| line.as_bytes()[0]);
        assert_eq!(deleted, ["deleted@241", "kept@240", "reused@242", "reused@245"]);
    });
}

//! `Informer::enqueue_mapped`, `WorkQueue::flushed` and debounced keys.

use super::adapter::Informer;
use super::adapter::handlers::Registration;
use super::adapter::queues::{FlushError, WorkQueue};
use super::deletions::put_in_cache;
use super::saving::{BRIEFLY, delete_from_cache, next_run, saving_informer, saving_spec};
use super::work_queue::picky_informer;
use super::*;
use std::collections::BTreeSet;

/// Maps each version of a ConfigMap to its value, and one that does not decode to its name with a `?`.
fn enqueue_values(maps: &Informer<ConfigMap>, queue: &WorkQueue<String>) -> Registration {
    maps.enqueue_mapped(queue, |change| {
        let values = change.objects().map(|map| map.text().to_string());
        let undecodable = change.undecodable().map(|_| format!("{}?", change.key().name()));
        Vec::from_iter(values.chain(undecodable).filter(|_| change.changed(|map| map.text())))
    })
}

/// A worker that collects its keys.
struct Collector {
    queue: WorkQueue<String>,
    keys: Arc<Mutex<BTreeSet<String>>>,
    worker: thread::JoinHandle<()>,
}

impl Collector {
    fn start(queue: &WorkQueue<String>) -> Self {
        let keys = Arc::<Mutex<BTreeSet<String>>>::default();
        let collected = Arc::clone(&keys);
        let worker = spawn_worker!(queue, move |key: String| {
            let result = if key == "failing" { Err("on purpose") } else { Ok(()) };
            collected.lock().unwrap().insert(key);
            reconcile!(result)
        });
        Collector { queue: queue.clone(), keys, worker }
    }

    #[track_caller]
    fn take_flushed(&self) -> Vec<String> {
        flush(&self.queue).unwrap();
        Vec::from_iter(std::mem::take(&mut *self.keys.lock().unwrap()))
    }

    fn stop(self) {
        self.queue.shut_down();
        self.worker.join().unwrap();
    }
}

#[test]
fn enqueue_mapped_maps_both_versions_deletions_and_objects_that_do_not_decode() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        put(&served, "web/b", "bad");
        let factory = factory(&served);
        let queue = WorkQueue::new();
        enqueue_values(&picky_informer(&factory), &queue);
        let collector = Collector::start(&queue);
        factory.start();
        assert_eq!(collector.take_flushed(), ["1", "b?"], "the flush waits for the sync");

        let keys_after = |key: &str, value: Option<&str>| {
            match value {
                Some(value) => put(&served, key, value),
                None => delete(&served, key),
            }
            block_on(factory.catch_up(LONG)).unwrap();
            collector.take_flushed()
        };
        assert_eq!(keys_after("web/a", Some("2")), ["1", "2"]);
        let labelled = r#"{"metadata": {"namespace": "web", "name": "a", "labels": {"x": "y"}}, "data": {"v": "2"}}"#;
        served.with(|server, _| server.put(&ConfigMap::resource(), labelled).unwrap());
        assert_eq!(keys_after("web/c", Some("5")), ["5"], "the labels are irrelevant");
        assert_eq!(keys_after("web/a", Some("bad")), ["2", "a?"], "it stops decoding");
        assert_eq!(keys_after("web/a", Some("2")), ["2", "a?"], "it is repaired with its earlier value");
        assert_eq!(keys_after("web/a", None), ["2"]);
        assert_eq!(keys_after("web/b", None), ["b?"], "it has never decoded");
        collector.stop();
    });
}

#[test]
fn flush_waits_for_the_keys_that_a_synced_informer_has_not_added_yet() {
    on_runtime(|| {
        let served = serve();
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let queue = WorkQueue::new();
        let (release, released) = mpsc::channel::<()>();
        let released = Mutex::new(released);
        let handler = maps.enqueue_mapped(&queue, move |change| {
            _ = released.lock().unwrap().recv();
            [change.key().name().to_string()]
        });
        let collector = Collector::start(&queue);
        factory.start();
        assert!(handler_syncs(&handler));
        put_in_cache(&served, &maps, "web/a", "1");
        put_in_cache(&served, &maps, "web/b", "1");

        assert_eq!(queue.flushed(BRIEFLY), Err(FlushError::TimedOut));
        drop(release);
        assert_eq!(collector.take_flushed(), ["a", "b"]);
        collector.stop();
    });
}

#[test]
fn flush_waits_for_a_debounced_key_and_reports_a_failed_one() {
    on_runtime(|| {
        let queue = WorkQueue::new();
        let collector = Collector::start(&queue);
        queue.add_after("periodic".into(), Duration::from_secs(3_600));
        queue.add_debounced("burst".into(), BRIEFLY, LONG);
        queue.add_debounced("burst".into(), 2 * BRIEFLY, LONG);
        assert_eq!(collector.take_flushed(), ["burst"]);

        queue.add("failing".into());
        assert_eq!(flush(&queue), Err(FlushError::Failed(vec!["failing".into()])));
        collector.stop();
        assert_eq!(flush(&queue), Err(FlushError::Stopped));
    });
}

#[test]
fn flush_fails_for_a_stopped_informer_until_its_handler_is_removed() {
    on_runtime(|| {
        let served = serve();
        let factory = factory(&served);
        let queue = WorkQueue::new();
        let handler = factory.informer::<ConfigMap>().enqueue_to(&queue);
        let waiting = queue.clone();
        let early = thread::spawn(move || waiting.flushed(LONG));
        block_on(factory.stop(STOP)).unwrap();
        assert_eq!(early.join().unwrap(), Err(FlushError::Stopped));

        handler.remove();
        assert_eq!(flush(&queue), Ok(()));
    });
}

#[test]
fn flush_ignores_a_stopped_informer_once_another_fills_the_queue() {
    on_runtime(|| {
        let served = serve();
        let queue = WorkQueue::new();
        for _ in 0..2 {
            let factory = factory(&served);
            factory.informer::<ConfigMap>().enqueue_to(&queue);
            factory.start();
            assert_eq!(flush(&queue), Ok(()));
            block_on(factory.stop(STOP)).unwrap();
        }
    });
}

#[test]
fn flush_fails_for_a_stopped_informer_although_one_of_another_kind_fills_the_queue() {
    on_runtime(|| {
        let served = serve();
        let queue = WorkQueue::new();
        let stopped = factory(&served);
        stopped.informer::<ConfigMap>().enqueue_to(&queue);
        block_on(stopped.stop(STOP)).unwrap();

        let running = factory(&served);
        running.informer::<Widget>().enqueue_to(&queue);
        running.start();
        assert_eq!(flush(&queue), Err(FlushError::Stopped));
        block_on(running.stop(STOP)).unwrap();
    });
}

#[test]
fn flush_names_a_namespace_that_the_sync_has_left_out() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        put(&served, "shop/b", "2");
        served.with(|server, _| server.inject(informer_sim::Fault::fail(403).method("GET").always()));
        let factory = factory(&served);
        let (maps, namespaces) = factory.multi_namespace(fast_retries(), Vec::<String>::new()).unwrap();
        let queue = WorkQueue::new();
        enqueue_values(&maps, &queue);
        let collector = Collector::start(&queue);
        factory.start();
        assert_eq!(flush(&queue), Ok(()));

        namespaces.add("web").unwrap();
        let [web, shop] = ["web", "shop"].map(|name| format!("configmaps in namespace {name:?}"));
        eventually("the 403", || flush(&queue) == Err(FlushError::NamespaceForbidden(web.clone())));

        // A namespace for which it is worth waiting comes first.
        served.with(|server, _| {
            server.clear_faults();
            server.inject(informer_sim::Fault::fail(500).method("GET").always());
        });
        namespaces.add("shop").unwrap();
        assert_eq!(flush(&queue), Err(FlushError::NamespaceNotReady(shop)));
        namespaces.remove("shop");
        served.with(|server, _| server.clear_faults());
        eventually("the namespace is listed", || flush(&queue).is_ok());
        assert_eq!(collector.take_flushed(), ["1"]);
        collector.stop();
    });
}

#[test]
fn panic_of_a_mapper_fails_the_flush_and_spares_the_informer() {
    for value in ["1", "bad"] {
        on_runtime(|| {
            let served = serve();
            let factory = factory(&served);
            let maps = picky_informer(&factory);
            let queue = WorkQueue::<String>::new();
            let handler = maps.enqueue_mapped(&queue, |change| {
                if change.key().name() == "a" {
                    std::panic::resume_unwind(Box::new("on purpose"));
                }
                None
            });
            factory.start();
            assert_eq!(flush(&queue), Ok(()));

            put(&served, "web/a", value);
            put_in_cache(&served, &maps, "web/b", "1");
            assert_eq!(flush(&queue), Err(FlushError::Panicked(handler.name().into())));
        });
    }
}

#[test]
fn saved_state_keeps_an_earlier_version_until_its_mapped_keys_have_succeeded() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        put(&served, "web/b", "2");
        let (_factory, maps) = saving_informer(&served);
        let queue = WorkQueue::new();
        assert!(handler_syncs(&enqueue_values(&maps, &queue)));
        let finish_keys = || std::iter::from_fn(|| queue.try_get()).count();
        assert_eq!(finish_keys(), 2);
        delete_from_cache(&served, &maps, "web/a");
        put_in_cache(&served, &maps, "web/b", "3");

        let next = factory(&served);
        let next_queue = WorkQueue::new();
        enqueue_values(&next.informer_with(saving_spec().preloaded(block_on(maps.save(LONG)).unwrap())), &next_queue);
        let collector = Collector::start(&next_queue);
        next.start();
        assert_eq!(collector.take_flushed(), ["1", "2", "3"]);
        collector.stop();

        assert_eq!(finish_keys(), 3);
        assert_eq!(next_run(&served, block_on(maps.save(LONG)).unwrap()), ["*web/b=3"]);
    });
}

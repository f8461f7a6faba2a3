//! Stopping one informer of a factory, and waiting for its cache to reach a version.

use super::adapter::caching::Seen;
use super::adapter::objects::{LossyObjectMeta, Version};
use super::*;
use informer_runtime::informers::informer::ForAdapters;

fn version(meta: &LossyObjectMeta) -> Version {
    Version::new(&meta.resource_version)
}

#[test]
fn at_least_and_wait_for_return_once_the_cache_has_the_write() {
    on_single_thread(|| {
        let served = serve();
        let factory = factory(&served);
        let maps = factory.informer_with(paged::<ConfigMap>());
        factory.start();
        for n in 0..20 {
            let written =
                block_on(factory.client().api::<ConfigMap>().create("web", &ConfigMap::new(&format!("m{n}"), "1")))
                    .unwrap();
            let lister = block_on(maps.at_least(&version(&written.metadata), LONG)).unwrap();
            assert_eq!(lister.namespace("web").named(&format!("m{n}")).unwrap().text(), "1");
        }
        let key = Key::new("web", "m3");
        let mut changed = block_on(factory.client().api::<ConfigMap>().get(&key)).unwrap();
        changed.data.insert("v".into(), "2".into());
        let changed = block_on(factory.client().api::<ConfigMap>().update(&key, &changed)).unwrap();
        let seen = block_on(maps.wait_for(&key, &version(&changed.metadata), LONG)).unwrap();
        assert!(matches!(seen, Seen::Present(object) if object.text() == "2"));
        let error = block_on(maps.at_least(&Version::new("1000000"), Duration::from_millis(5))).unwrap_err();
        assert!(error.to_string().contains("has not reached version 1000000: timed out"), "{error}");
        block_on(factory.stop(STOP)).unwrap();
        assert!(matches!(block_on(maps.at_least(&Version::new("1000000"), LONG)), Err(Error::Behind(_))));
    });
}

#[test]
fn version_wait_ends_when_the_informer_or_the_factory_stops() {
    on_single_thread(|| {
        for stop_factory in [false, true] {
            let served = serve();
            let factory = factory(&served);
            let maps = factory.informer_with(fast_retries());
            factory.start();
            block_on(factory.synced(LONG)).unwrap();
            let mut catch_up = maps.catch_up_to(&Version::new("1000000"));
            let (started, has_started) = mpsc::channel();
            let waiter = background!({
                assert!(catch_up.check().unwrap().is_err());
                started.send(()).unwrap();
                wait_for_version!(catch_up)
            });
            has_started.recv().unwrap();
            if stop_factory {
                block_on(factory.stop(STOP)).unwrap();
            } else {
                block_on(maps.stop(STOP)).unwrap();
            }
            let error = waiter.join().unwrap().unwrap_err().to_string();
            assert!(error.contains("it was stopped; it is at version"), "{error}");
            block_on(factory.stop(STOP)).unwrap();
        }
    });
}

#[test]
fn informer_stop_ends_only_its_own_handlers_and_watch() {
    on_single_thread(|| {
        let served = serve();
        let relay = Relay::to(served.addr());
        let factory = factory_of(&relay.url());
        let maps = factory.informer_with(paged::<ConfigMap>());
        let widgets = factory.informer_with(paged::<Widget>());
        let handler = maps.handle(|_| {});
        let task = handle_async!(maps, |_| reconcile!({}));
        let mut events = maps.events();
        let widget_handler = widgets.handle(|_| {});
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        eventually("both watches are open", || served.with(|server, _| server.open_calls()) == 2);
        block_on(maps.stop(STOP)).unwrap();
        assert!(handler.is_finished() && task.is_finished() && maps.is_stopped() && maps.wait_group().count() == 0);
        assert!(block_on(events.next()).is_none());
        eventually("the informer's watch is closed", || served.with(|server, _| server.open_calls()) == 1);
        assert!(!widget_handler.is_finished() && !widgets.is_stopped());
        put(&served, "web/later", "1");
        assert!(maps.lister().is_empty(), "the stopped cache is not updated");
        let again = factory.informer_with(paged::<ConfigMap>());
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        assert_eq!((again.lister().len(), maps.lister().len()), (1, 0));
        block_on(factory.stop(STOP)).unwrap();
        eventually("every connection is closed", || relay.open() == 0);
    });
}

#[test]
fn informer_stop_waits_for_a_running_handler_and_is_refused_inside_it() {
    on_runtime(|| {
        let served = serve();
        put(&served, "ns/m", "1");
        let factory = factory(&served);
        let maps = factory.informer_with(fast_retries());
        let (release, held) = mpsc::channel::<()>();
        let (called, is_called) = mpsc::channel();
        let inner = maps.clone();
        maps.handle(move |_| {
            called.send(block_on(inner.stop(LONG)).unwrap_err().to_string()).unwrap();
            held.recv().ok();
        });
        factory.start();
        let refused = is_called.recv().unwrap();
        assert!(refused.contains("stop() was called inside a handler or reconciler"), "{refused}");
        assert!(matches!(block_on(maps.stop(Duration::from_millis(20))), Err(Error::StillRunning(1..))));
        drop(release);
        block_on(maps.stop(LONG)).unwrap();
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn informer_stop_ends_only_the_controllers_that_use_it() {
    on_single_thread(|| {
        let served = serve();
        let factory = factory(&served);
        let maps = factory.informer_with(paged::<ConfigMap>());
        let widgets = factory.informer_with(paged::<Widget>());
        let owner = Controller::new(widgets).owns(&maps).start(|_, _| reconcile!(Ok(Outcome::done())));
        let log = Log::default();
        let write = log.clone();
        let other = Controller::new(factory.informer_with(paged::<ConfigMap>().namespace("web"))).workers(1);
        let other = other.start(move |key, _| {
            write.add(key.to_string());
            reconcile!(Ok(Outcome::done()))
        });
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        block_on(maps.stop(LONG)).unwrap();
        block_on(owner.wait(LONG)).unwrap();
        put(&served, "web/later", "1");
        assert_eq!(log.wait_for(1), ["web/later"]);
        block_on(factory.stop(STOP)).unwrap();
        block_on(other.wait(STOP)).unwrap();
    });
}

#[test]
fn removed_handlers_leak_no_task_or_thread() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let factory = factory(&served);
        let maps = factory.informer_with(paged::<ConfigMap>());
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        eventually("the watch is open", || maps.phase() == Phase::Watching);
        let tasks = task_count(&factory);
        for _ in 0..50 {
            let blocking = maps.handle(|_| {});
            let task = handle_async!(maps, |_| reconcile!({}));
            assert!(handler_syncs(&blocking) && handler_syncs(&task));
            assert!(task_count(&factory) > tasks, "the handlers are running");
            blocking.remove();
            task.remove();
            wait_finished(&blocking);
            wait_finished(&task);
        }
        eventually("the handlers have ended", || task_count(&factory) <= tasks);
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn informer_that_never_synced_stops_at_once() {
    on_single_thread(|| {
        let served = serve();
        let factory = factory(&served);
        let nothing = Resource::namespaced("none.example.com", "v1", "nothings", "Nothing");
        let nothings = factory.informer_with(InformerSpec::<DynamicObject>::of(nothing));
        let registration = nothings.handle(|_| {});
        factory.start();
        eventually("the list fails", || nothings.last_failure().is_some());
        block_on(nothings.stop(STOP)).unwrap();
        assert!(registration.is_finished() && !nothings.has_synced());
        block_on(factory.synced(LONG)).expect("there is no informer left to wait for");
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn concurrent_informer_stops_both_return_under_a_flood_of_events() {
    on_runtime(|| {
        let served = Arc::new(serve());
        let factory = factory(&served);
        let maps = factory.informer_with(paged::<ConfigMap>());
        maps.handle(|_| {});
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        let server = Arc::clone(&served);
        let flood = thread::spawn(move || (0..500).for_each(|n| put(&server, "web/a", &n.to_string())));
        let stop = || {
            let maps = maps.clone();
            background!(wait!(maps.stop(LONG)))
        };
        for stop in [stop(), stop()] {
            stop.join().unwrap().unwrap();
        }
        flood.join().unwrap();
        assert_eq!(maps.wait_group().count(), 0);
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn leased_informer_stops_when_its_last_handle_is_dropped() {
    on_single_thread(|| {
        let served = serve();
        let factory = factory(&served);
        let first = factory.lease(paged::<ConfigMap>()).unwrap();
        let second = factory.lease(paged::<ConfigMap>()).unwrap();
        let registration = first.handle(|_| {});
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        drop(first);
        put(&served, "web/a", "1");
        eventually("the other handle keeps the informer running", || second.lister().len() == 1);
        drop(second);
        eventually("the handler has ended", || registration.is_finished());
        eventually("the informer's watch is closed", || served.with(|server, _| server.open_calls()) == 0);
        block_on(factory.stop(STOP)).unwrap();
    });
}

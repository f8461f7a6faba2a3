//! What a stop and a drain do with the notifications that a handler has not processed.

use super::adapter::handlers::{HandlerOptions, ItemOptions, Registration};
use super::adapter::{Informer, Manager, ManagerOptions};
use super::stop::assert_stops;
use super::*;
use informer_sim::Served;

/// More than a handler claims at once, so that `pending` does not count all of them.
const CHANGES: usize = 32;

/// A handler that logs each notification, and then blocks until the sender is dropped.
pub(super) fn blocked_handler(maps: &Informer<ConfigMap>, name: &str, log: &Log) -> (Registration, mpsc::Sender<()>) {
    let (release, released) = mpsc::channel::<()>();
    let log = log.clone();
    let registration = maps.handle_with(HandlerOptions::named(name), move |event| {
        log.add(line(event));
        _ = released.recv();
    });
    (registration, release)
}

pub(super) fn synced_informer(served: &Served) -> (Factory, Informer<ConfigMap>) {
    let factory = factory(served);
    let maps = factory.informer::<ConfigMap>();
    factory.start();
    block_on(factory.synced(LONG)).unwrap();
    (factory, maps)
}

fn create_all(served: &Served, maps: &Informer<ConfigMap>) -> Vec<String> {
    for number in 0..CHANGES {
        put(served, &format!("web/m{number}"), "1");
    }
    eventually("the cache has every object", || maps.lister().len() == CHANGES);
    (0..CHANGES).map(|number| format!("+web/m{number}=1")).collect()
}

#[test]
fn blocked_handler_receives_every_short_lived_object_in_order() {
    on_runtime(|| {
        let served = serve();
        let (factory, maps) = synced_informer(&served);
        let log = Log::default();
        let (registration, release) = blocked_handler(&maps, "audit", &log);
        assert!(handler_syncs(&registration));

        let mut expected = Vec::new();
        for number in 0..1_500 {
            let key = format!("web/m{number}");
            put(&served, &key, "1");
            delete(&served, &key);
            expected.extend([format!("+{key}=1"), format!("-{key}=1")]);
            // The simulator ends a watch that falls far behind, and the relist would hide objects.
            if number % 100 == 99 {
                eventually("the ring has the changes", || registration.pending() + 8 >= expected.len());
            }
        }
        put(&served, "web/last", "1");
        expected.push("+web/last=1".into());
        eventually("the cache has the last object", || maps.lister().get(&Key::new("web", "last")).is_some());
        assert!(factory.health().is_healthy());

        drop(release);
        assert!(drain(&registration));
        assert_eq!(log.lines(), expected);
    });
}

#[test]
fn stop_discards_the_backlog() {
    on_single_thread(|| {
        let served = serve();
        let (factory, maps) = synced_informer(&served);
        let log = Log::default();
        let (registration, release) = blocked_handler(&maps, "audit", &log);
        assert!(handler_syncs(&registration));
        create_all(&served, &maps);
        log.wait_for(1);

        factory.request_stop();
        assert!(!drain(&registration), "the handler was closed first");
        drop(release);
        assert_stops(&factory);
        assert_eq!(log.lines(), ["+web/m0=1"]);
    });
}

#[test]
fn drain_delivers_the_whole_backlog_and_removes_the_handler() {
    on_single_thread(|| {
        let served = serve();
        let (factory, maps) = synced_informer(&served);
        let log = Log::default();
        let (registration, release) = blocked_handler(&maps, "audit", &log);
        assert!(handler_syncs(&registration));
        let expected = create_all(&served, &maps);

        drop(release);
        assert!(drain(&registration));
        assert_eq!(log.lines(), expected);
        assert!(registration.was_removed());
        assert!(drain(&registration), "a second drain has nothing to do");
        assert_stops(&factory);
    });
}

#[test]
fn drain_ends_although_the_handler_keeps_causing_changes() {
    on_single_thread(|| {
        let served = Arc::new(serve());
        put(&served, "web/a", "0");
        let (factory, maps) = synced_informer(&served);
        let log = Log::default();
        let registration = maps.handle({
            let served = Arc::clone(&served);
            let lister = maps.lister();
            let log = log.clone();
            move |event| {
                log.add(line(event));
                let next = log.len().to_string();
                put(&served, "web/a", &next);
                // So its ring is never empty when it returns.
                eventually("the change is cached", || lister.get(&event.key()).unwrap().text() == next);
            }
        });
        log.wait_for(3);
        assert!(drain(&registration));
        assert_stops(&factory);
    });
}

#[test]
fn drain_of_a_new_handler_delivers_the_initial_state() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        // The first handler is drained before the informer has synced, and the second one after.
        for _ in 0..2 {
            let log = Log::default();
            let registration = maps.handle(log.handler());
            factory.start();
            assert!(drain(&registration));
            assert_eq!(log.lines(), ["*web/a=1"]);
        }
        assert_stops(&factory);
    });
}

#[test]
fn drain_waits_for_an_async_handler_and_ends_an_event_loop() {
    on_runtime(|| {
        let served = serve();
        let (factory, maps) = synced_informer(&served);
        let log = Log::default();
        let handler_log = log.clone();
        let handler = handle_async!(maps, move |event| {
            handler_log.add(event.to_string());
            reconcile!(wait!(yield_now()))
        });
        let mut events = maps.events();
        let registration = events.registration().clone();
        create_all(&served, &maps);
        let event_loop = background!({
            let mut count = 0;
            while wait!(next_of(&mut events)).is_some() {
                count += 1;
            }
            count
        });

        assert!(drain(&handler) && drain(&registration));
        assert_eq!((log.len(), event_loop.join().unwrap()), (CHANGES, CHANGES));
        assert_stops(&factory);
    });
}

#[test]
fn drain_of_items_waits_for_retries_and_acknowledgements() {
    on_runtime(|| {
        let served = serve();
        let (factory, maps) = synced_informer(&served);
        let items = maps.items(ItemOptions::default());
        let registration = items.source().registration().clone();
        create_all(&served, &maps);
        let done = Log::default();
        let consumers = [items.clone(), items].map(|mut items| {
            let done = done.clone();
            background!({
                while let Some(item) = wait!(next_of(&mut items)) {
                    if item.attempt() < 3 {
                        item.retry("not yet");
                        continue;
                    }
                    // The consumer is waiting for the next item by the time that this one is acknowledged.
                    let done = done.clone();
                    thread::spawn(move || {
                        thread::sleep(Duration::from_millis(5));
                        done.add(item.key().to_string());
                        item.done();
                    });
                }
            })
        });

        assert!(drain(&registration));
        assert_eq!(done.len(), CHANGES);
        for consumer in consumers {
            consumer.join().unwrap();
        }
        assert_stops(&factory);
    });
}

#[test]
fn blocking_drain_times_out_and_is_refused_on_an_async_runtime() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let (factory, maps) = synced_informer(&served);
        let (registration, release) = blocked_handler(&maps, "audit", &Log::default());
        let try_drain = move || registration.drain(Duration::from_millis(10));
        assert!(!thread::spawn(try_drain.clone()).join().unwrap().unwrap());
        if let Err(error) = try_drain() {
            assert!(!IS_BLOCKING && error.to_string().contains("where drain_async() can be awaited"), "{error}");
        }
        drop(release);
        assert_stops(&factory);
    });
}

#[test]
fn stop_timeout_names_only_the_stuck_handlers() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let warnings = Log::default();
        let factory = Factory::with_options(client(&served), warnings.of_failures());
        let maps = factory.informer::<ConfigMap>();
        let calls = Log::default();
        let (stuck, release) = blocked_handler(&maps, "audit", &calls);
        let (removed, release_removed) = blocked_handler(&maps, "removed", &calls);
        let healthy = maps.handle(|_| {});
        factory.start();
        calls.wait_for(2);
        removed.remove();
        factory.request_stop();
        eventually("only the stuck handlers are left", || {
            healthy.is_finished() && stuck.is_closed() && task_count(&factory) == 2
        });

        let expected = ["audit", "removed"]
            .map(|name| format!("configmaps: the stop timed out, and handler {name} has not returned"));
        assert!(matches!(block_on(factory.stop(Duration::from_millis(10))), Err(Error::StillRunning(2))));
        assert_eq!(warnings.lines(), expected);
        assert!(matches!(block_on(maps.stop(Duration::from_millis(10))), Err(Error::StillRunning(2))));
        assert_eq!(warnings.lines()[2..], expected);
        drop((release, release_removed));
        assert_stops(&factory);
        assert_eq!(warnings.len(), 4);
    });
}

#[test]
fn shutdown_timeout_of_a_manager_names_the_stuck_handler() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let warnings = Log::default();
        let options = ManagerOptions::new().handle_signals(false).shutdown_timeout(Duration::from_millis(10));
        let manager = Manager::new(client(&served), options.factory(warnings.of_failures())).unwrap();
        let calls = Log::default();
        let (_, _release) = blocked_handler(&manager.factory().informer::<ConfigMap>(), "audit", &calls);
        let handle = manager.handle();
        let run = background!(wait!(manager.run()));
        calls.wait_for(1);

        handle.stop();
        run.join().unwrap().unwrap_err();
        let expected = "configmaps: the stop timed out, and handler audit has not returned".to_string();
        assert!(warnings.lines().contains(&expected), "{warnings:?}");
    });
}

#[test]
fn drain_that_has_timed_out_still_finishes_the_handler() {
    on_runtime(|| {
        let served = serve();
        let (factory, maps) = synced_informer(&served);
        let log = Log::default();
        let (registration, release) = blocked_handler(&maps, "audit", &log);
        assert!(handler_syncs(&registration));
        let expected = create_all(&served, &maps);

        let impatient = registration.clone();
        assert!(!thread::spawn(move || impatient.drain(Duration::ZERO).unwrap()).join().unwrap());
        drop(release);
        wait_finished(&registration);
        assert_eq!(log.lines(), expected);
        assert!(registration.was_removed());
        assert_stops(&factory);
    });
}

#[test]
fn stuck_handler_of_a_manager_does_not_keep_the_runtime_from_ending() {
    for run in [on_runtime, on_single_thread] {
        let (sender, stuck) = mpsc::channel();
        let program: Box<dyn FnOnce() + Send> = Box::new(move || {
            let served = serve();
            put(&served, "web/a", "1");
            let options = ManagerOptions::new().handle_signals(false).shutdown_timeout(Duration::from_millis(10));
            let manager = Manager::new(client(&served), options).unwrap();
            let log = Log::default();
            sender.send(blocked_handler(&manager.factory().informer(), "stuck", &log)).unwrap();
            let handle = manager.handle();
            let running = background!(wait!(manager.run()));
            log.wait_for(1);
            handle.stop();
            assert!(running.join().unwrap().is_err());
        });
        let main = thread::spawn(move || run(program));
        let (registration, _release) = stuck.recv().unwrap();
        eventually("the runtime was dropped", || main.is_finished());
        main.join().unwrap();
        assert!(!registration.is_finished());
    }
}

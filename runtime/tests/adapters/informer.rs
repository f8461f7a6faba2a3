//! Caches, handlers and indexes.

use super::adapter::LabelSelector;
use super::adapter::handlers::{Cause, HandlerOptions, Overflow};
use super::*;

#[test]
fn handler_and_index_added_after_sync_see_the_whole_cache() {
    on_runtime(|| {
        let served = serve();
        for number in 0..10 {
            put(&served, &format!("web/m{number}"), &number.to_string());
        }
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let early = maps.index("value", |map| map.text().to_string());
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        assert_eq!(early.keys("3"), [Key::new("web", "m3")]);

        let log = Log::default();
        let mut record = log.handler();
        let registration = maps.handle_with(HandlerOptions::named("late"), move |event| {
            assert!(matches!(event, Notification::Added { initial: true, cause: Cause::List, .. }));
            record(event);
        });
        assert!(handler_syncs(&registration));
        assert_eq!((registration.name(), registration.panics()), ("late", 0));
        let mut lines = log.lines();
        lines.sort();
        assert_eq!(lines, (0..10).map(|number| format!("*web/m{number}={number}")).collect::<Vec<_>>());

        let late = maps.index("length", |map| vec![map.text().len().to_string()]);
        assert_eq!((late.get("1").len(), late.values()), (10, vec!["1".to_string()]));
        put(&served, "web/m3", "33");
        eventually("both indexes are updated", || {
            late.keys("2") == [Key::new("web", "m3")] && early.keys("33").len() == 1
        });
        assert!(early.get("3").is_empty());
        assert_eq!(maps.by_index("length").get("1").len(), 9);
        let duplicate = maps.try_index("value", |_| "").unwrap_err();
        assert!(matches!(duplicate, Error::Index(_)) && duplicate.to_string().contains("value"), "{duplicate}");

        // A second request for the same scope returns the same informer.
        assert_eq!(factory.informer::<ConfigMap>().lister().len(), 10);
        registration.remove();
        wait_finished(&registration);
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn selectors_and_namespaces_narrow_what_is_cached() {
    on_runtime(|| {
        let served = serve();
        for number in 0..6 {
            let namespace = if number < 3 { "a" } else { "b" };
            put(&served, &format!("{namespace}/m{number}"), &number.to_string());
        }
        let factory = factory(&served);
        let selector = LabelSelector::eq("parity", "even").unwrap();
        let even = factory.informer_with(InformerSpec::<ConfigMap>::new().labels(&selector));
        let a = factory.informer_with(InformerSpec::<ConfigMap>::new().namespace("a"));
        let one = factory.informer_with(InformerSpec::<ConfigMap>::new().fields(&"metadata.name=m4".parse().unwrap()));
        let all = factory.informer::<ConfigMap>();
        let mut events = even.events();
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        let sizes = [&even, &a, &one, &all].map(|informer| informer.lister().len());
        assert_eq!(sizes, [3, 3, 1, 6]);
        assert_eq!(a.lister().matching(&selector).len(), 2);
        for _ in 0..3 {
            assert!(matches!(block_on(events.next()), Some(Notification::Added { .. })));
        }
        // An object that stops matching the selector is reported as deleted.
        put(&served, "a/m0", "7");
        assert!(line(&block_on(events.next()).unwrap()).starts_with("-a/m0="));
        assert!(events.registration().has_synced());
        assert!(has_no_event(&mut events));
        assert_eq!(all.lister().namespace("a").list().len(), 3);
        block_on(factory.stop(STOP)).unwrap();
        assert!(block_on(events.next()).is_none());
    });
}

#[test]
fn hold_delays_events_and_loses_none() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let log = Log::default();
        maps.handle(log.handler());
        factory.start();
        log.wait_for(1);
        eventually("the watch is open", || maps.phase() == Phase::Watching);
        factory.hold(true);
        put(&served, "web/a", "2");
        put(&served, "web/a", "3");
        let cached = |lister: adapter::Lister<ConfigMap>| lister.get(&Key::new("web", "a")).unwrap().text().to_string();
        // Once another factory has the change, the server has had time to send it to this one.
        let other = factory_of(&served.url());
        let other_maps = other.informer::<ConfigMap>();
        other.start();
        block_on(other.synced(LONG)).unwrap();
        assert_eq!(cached(other_maps.lister()), "3");
        assert_eq!(cached(maps.lister()), "1");
        assert_eq!(log.len(), 1);
        factory.hold(false);
        assert_eq!(log.wait_for(3)[1..], ["web/a=1>2", "web/a=2>3"]);
        assert_eq!(cached(maps.lister()), "3");
        factory.hold(true);
        block_on(factory.stop(STOP)).unwrap();
        block_on(other.stop(STOP)).unwrap();
    });
}

#[test]
fn overflow_pause_stops_reading_the_watch_and_coalesces_nothing() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "web/a", "0");
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let (wake, sleep) = mpsc::channel::<()>();
        let log = Log::default();
        let others = Log::default();
        let mut write = log.handler();
        let mut options = HandlerOptions::named("slow");
        options.overflow = Overflow::Pause { limit: 4 };
        let slow = maps.handle_with(options, move |event| {
            sleep.recv().ok();
            write(event);
        });
        maps.handle(others.handler());
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        for value in 1..=200 {
            put(&served, "web/a", &value.to_string());
        }
        eventually("the informer is paused", || slow.stats().pauses == 1);
        // The informer reads at most one more commit of 64 events past the limit.
        assert!(slow.pending() <= 4 + 64 && others.len() <= 1 + 4 + 64);
        assert_ne!(maps.lister().namespace("web").named("a").unwrap().text(), "200");
        drop(wake);
        let lines = log.wait_for(201);
        assert_eq!(others.wait_for(201), lines);
        let updates: Vec<_> = (0..200).map(|value| format!("web/a={value}>{}", value + 1)).collect();
        assert_eq!((&lines[1..], slow.stats().merged), (&updates[..], 0));
        block_on(factory.stop(STOP)).unwrap();
    });
}

//! Informers and factories that belong to different parts of one program.

use super::*;
use informer_sim::Fault;

#[test]
fn synced_waits_for_an_informer_that_another_thread_is_about_to_start() {
    on_runtime(|| {
        let served = serve();
        let factory = factory(&served);
        let mine = factory.informer_with(paged::<ConfigMap>());
        let never_started = block_on(factory.synced(Duration::MAX));
        assert!(matches!(never_started, Err(Error::NotSynced(_))));
        factory.start();
        let theirs = factory.informer_with(paged::<ConfigMap>().namespace("theirs"));
        block_on(mine.synced(LONG)).unwrap();

        let waiting = factory.clone();
        let synced = background!(wait!(waiting.synced(LONG)));
        let waiting = factory.clone();
        let caught_up = background!(wait!(waiting.catch_up(LONG)));
        let error = block_on(factory.synced(Duration::from_millis(100))).unwrap_err().to_string();
        assert!(error.contains("\"theirs\": not started"), "{error}");
        let starting = factory.clone();
        thread::spawn(move || starting.start()).join().unwrap(); // outside any runtime
        synced.join().unwrap().unwrap();
        assert!(theirs.has_synced());
        caught_up.join().unwrap().unwrap();

        let abandoned = factory.informer_with(paged::<ConfigMap>().namespace("abandoned"));
        abandoned.request_stop();
        assert!(matches!(block_on(abandoned.synced(LONG)), Err(Error::Stopped)));
    });
}

#[test]
fn requests_whose_transforms_capture_different_values_have_their_own_caches() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let factory = factory(&served);
        let prefixed = |prefix: &'static str| {
            factory.informer_with(paged::<ConfigMap>().transform(move |map| Ok(format!("{prefix}{}", map.text()))))
        };
        let informers = ["x", "y"].map(prefixed);
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        let values = informers.map(|informer| String::clone(&informer.lister().get(&Key::new("web", "a")).unwrap()));
        assert_eq!(values, ["x1", "y1"]);
        block_on(factory.stop(LONG)).unwrap();
    });
}

#[test]
fn failure_is_logged_with_its_server_in_the_span_of_the_start() {
    on_runtime(|| {
        let span = "member{cluster=\"east\"}";
        assert!(warnings_with(span).is_empty());
        let served = serve();
        served.with(|server, _| server.inject(Fault::fail(401).always()));
        let factory = factory(&served);
        factory.informer::<ConfigMap>();
        tracing::warn_span!("member", cluster = "east").in_scope(|| factory.start());
        eventually("a warning in the span", || !warnings_with(span).is_empty());
        let warning = warnings_with(span).remove(0);
        for part in ["code=401", &served.url(), "configmaps"] {
            assert!(warning.contains(part), "{warning}");
        }
    });
}

#[test]
fn events_and_commands_do_not_run_the_drivers_of_idle_informers() {
    const IDLE: usize = 40;
    const ROUNDS: usize = 50;
    on_runtime(|| {
        let served = serve();
        // A driver reads the wall clock once for each step.
        let steps = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&steps);
        let mut options = FactoryOptions::default();
        options.wall_clock = Some(Arc::new(move || {
            counter.fetch_add(1, Ordering::Relaxed);
            std::time::UNIX_EPOCH.elapsed().unwrap()
        }));
        let factory = Factory::with_options(client(&served), options);
        let busy = factory.informer::<ConfigMap>();
        for number in 0..IDLE {
            factory.informer_with(InformerSpec::<ConfigMap>::new().namespace(&format!("idle-{number}")));
        }
        factory.start();
        block_on(factory.synced(LONG)).unwrap();

        steps.store(0, Ordering::Relaxed);
        for round in 1..=ROUNDS {
            assert!(drain(&busy.handle(|_| {})));
            put(&served, &format!("web/m{round}"), "1");
            eventually("the event is cached", || busy.lister().len() == round);
        }
        assert!(steps.load(Ordering::Relaxed) < IDLE * ROUNDS / 2, "{steps:?} steps");
    });
}

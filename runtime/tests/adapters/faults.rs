//! Server restarts, rejected requests, request hooks and system suspends.

use super::adapter::caching::ListStrategy;
use super::stop::assert_stops;
use super::*;
use informer_core::wire::Verb;
use informer_runtime::client::config::TokenSource;
use informer_sim::Served;

/// A server that accepts only the token `right`.
pub(crate) fn serve_with_token() -> Served {
    serve_with(SimConfig { token: Some("right".into()), ..SimConfig::default() }, "127.0.0.1:0", &[])
}

#[test]
fn server_restart_deletes_nothing_and_missed_changes_are_delivered() {
    on_runtime(|| {
        let mut served = serve();
        for name in ["a", "b", "c", "d", "unchanged"] {
            put(&served, &format!("web/{name}"), "1");
        }
        let factory = factory(&served);
        let maps = factory.informer_with(fast_retries());
        let log = Log::default();
        maps.handle(log.handler());
        factory.start();
        log.wait_for(5);
        served.restart().unwrap();
        put(&served, "web/a", "2");
        delete(&served, "web/d");
        let mut changes = log.wait_for(7).split_off(5);
        changes.sort();
        assert!(changes[0].ends_with("web/d=1") && changes[0].starts_with(['-', '?']), "{changes:?}");
        assert_eq!(changes[1..], ["web/a=1>2"]);
        let lister = maps.lister().namespace("web");
        assert!(lister.named("a").unwrap().text() == "2" && lister.named("d").is_none());
        served.down();
        delete(&served, "web/b");
        put(&served, "web/c", "2");
        // Compaction removes the history, so only a relist can find these changes.
        served.with(|server, _| server.compact());
        served.up().unwrap();
        let lines = log.wait_for(9);
        assert_eq!(lines[7..], ["?web/b=1", "web/c=1>2"]);
        assert_eq!(maps.lister().len(), 3);
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn sync_error_names_an_unstarted_factory_or_a_refused_connection() {
    on_single_thread(|| {
        let factory = Factory::new(client_of(&closed_port()));
        let maps = factory.informer::<ConfigMap>();
        let error = block_on(factory.synced(LONG)).unwrap_err().to_string();
        assert!(error.contains("not started; call start()"), "{error}");
        factory.start();
        eventually("a connection is refused", || maps.last_failure().is_some());
        let error = block_on(factory.synced(Duration::from_millis(50))).unwrap_err();
        assert!(matches!(&error, Error::NotSynced(lagging) if lagging.len() == 1));
        assert!(error.to_string().contains("cannot connect to 127.0.0.1:"), "{error}");
        assert!(error.to_string().contains("check the server's address"), "{error}");
        assert_eq!(factory.lagging().len(), 1);
        assert!(factory.lagging()[0].failure.is_some());
        assert_stops(&factory);
        assert!(matches!(block_on(factory.synced(LONG)), Err(Error::Stopped)));
    });
}

#[test]
fn sync_error_includes_the_servers_status() {
    on_single_thread(|| {
        let sync_error = |config: Config| {
            let factory = Factory::new(Client::connect(config).unwrap());
            let maps = factory.informer::<ConfigMap>();
            factory.start();
            eventually("the list is rejected", || maps.last_failure().is_some());
            let error = block_on(factory.synced(Duration::from_millis(1))).unwrap_err().to_string();
            assert_stops(&factory);
            error
        };

        let served = serve_with_token();
        let error =
            sync_error(Config::from_url(&served.url()).unwrap().with_token_source(TokenSource::Fixed("wrong".into())));
        assert!(error.contains("401"), "{error}");

        let forbidden = r#"{"kind":"Status","reason":"Forbidden","message":"user \"ci\" cannot list","code":403}"#;
        let script = Script::start(move |_| Reply::Respond(403, forbidden.into()));
        let error = sync_error(Config::from_url(&script.url()).unwrap());
        assert!(error.contains("403") && error.contains("cannot list"), "{error}");
    });
}

#[test]
fn token_file_is_reread_after_a_401() {
    on_single_thread(|| {
        let served = serve_with_token();
        let folder = Folder::new("token");
        let client_with_stale_token = || {
            let source = TokenSource::file(folder.write("token", "stale"));
            let config = Config::from_url(&served.url()).unwrap().with_token_source(source.clone());
            assert_eq!(source.current(false).unwrap().unwrap().expose(), "stale");
            Client::connect(config).unwrap()
        };

        let api = client_with_stale_token().api::<ConfigMap>();
        assert!(block_on(api.get(&Key::new("web", "a"))).unwrap_err().to_string().contains("401"));
        folder.write("token", "right");
        // The token is cached for a minute, so only the 401 causes the reread.
        assert_eq!(block_on(api.create("web", &ConfigMap::new("a", "1"))).unwrap().text(), "1");
        assert!(block_on(api.get(&Key::new("web", "b"))).unwrap_err().is_not_found());

        let factory = Factory::new(client_with_stale_token());
        let maps = factory.informer_with(fast_retries());
        factory.start();
        eventually("the stale token is rejected", || maps.last_failure().is_some());
        folder.write("token", "right");
        block_on(factory.synced(LONG)).unwrap();
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn request_hook_error_is_retried_like_a_refused_connection() {
    on_single_thread(|| {
        let served = serve();
        let verbs = Log::default();
        let log = verbs.clone();
        let failures = Log::default();
        let mut options = log_failures(&failures);
        options.gate = Some(Arc::new(move |request| {
            log.add(request.verb.to_string());
            if log.len() <= 2 { Err(std::io::Error::other("rejected by the test")) } else { Ok(()) }
        }));
        let factory = Factory::with_options(client(&served), options);
        let maps = factory.informer_with(fast_retries().strategy(ListStrategy::Paged));
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        eventually("the watch is open", || maps.phase() == Phase::Watching);
        assert!(failures.lines()[0].contains("rejected by the test"), "{failures:?}");
        assert_eq!(verbs.lines(), [Verb::List, Verb::List, Verb::List, Verb::Watch].map(|verb| verb.to_string()));
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn request_hook_panic_fails_the_request_and_is_reported() {
    on_single_thread(|| {
        let served = serve();
        let tries = AtomicUsize::new(0);
        let failures = Log::default();
        let mut options = log_failures(&failures);
        options.gate = Some(Arc::new(move |_| {
            assert_ne!(tries.fetch_add(1, Ordering::SeqCst), 0, "on purpose");
            Ok(())
        }));
        let factory = Factory::with_options(client(&served), options);
        factory.informer_with(fast_retries());
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        let failure = failures.lines()[0].clone();
        assert!(failure.contains("the gate panicked: ") && failure.contains("on purpose"), "{failure}");
        block_on(factory.stop(STOP)).unwrap();
    });
}

fn log_failures(failures: &Log) -> FactoryOptions {
    let failures = failures.clone();
    FactoryOptions::observed(Arc::new(move |observed: &Observed<'_>| {
        if observed.is_failure() {
            failures.add(observed.to_string());
        }
    }))
}

#[test]
fn suspend_seen_on_the_wall_clock_reopens_the_watch_on_a_new_connection() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let slept = Arc::new(AtomicBool::new(false));
        let requests = Log::default();
        let sleeps = Arc::clone(&slept);
        let log = requests.clone();
        let mut options = FactoryOptions::observed(Arc::new(move |observed: &Observed<'_>| {
            if let Observed::Request(request) = observed {
                log.add(if request.verb == Verb::Watch { request.fresh_connection.to_string() } else { "list".into() });
            } else if observed.is_failure() {
                log.add(observed.to_string());
            }
        }));
        options.wall_clock = Some(Arc::new(move || {
            Duration::from_secs(if sleeps.load(Ordering::SeqCst) { 1_790_007_200 } else { 1_790_000_000 })
        }));
        let factory = Factory::with_options(client(&served), options);
        let maps = factory.informer_with(InformerSpec::<ConfigMap>::new().strategy(ListStrategy::Paged));
        factory.start();
        eventually("the watch is open", || maps.phase() == Phase::Watching);
        slept.store(true, Ordering::SeqCst);
        // Adding a handler wakes the driver, which would otherwise take up to ten seconds to notice.
        let log = Log::default();
        maps.handle(log.handler());
        eventually("the watch is opened again", || requests.lines().len() == 3 && maps.phase() == Phase::Watching);
        put(&served, "web/a", "2");
        assert_eq!(log.wait_for(2), ["*web/a=1", "web/a=1>2"]);
        assert_eq!(requests.lines(), ["list", "false", "true"], "no failure and no second list");
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn objects_that_fail_alike_give_few_warnings_and_health_counts_them() {
    #[derive(serde::Deserialize)]
    #[allow(dead_code, reason = "never decoded")]
    struct Misspelled {
        needs_renaming: String,
    }
    informer_core::projection!(Misspelled of ConfigMap, without metadata);

    let warnings = || super::support::warnings_with("missing field `needs_renaming`");
    assert!(warnings().is_empty());
    on_runtime(|| {
        let served = serve();
        for number in 0..200 {
            put(&served, &format!("web/map-{number}"), "1");
        }
        let factory = factory(&served);
        factory.informer::<Misspelled>();
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        assert_eq!(factory.health().to_string(), "healthy; configmaps: 200 objects cannot be decoded");
        assert_stops(&factory);
    });
    assert_eq!(warnings().len(), 5, "{:?}", warnings());
    assert!(warnings()[4].contains("100 objects have failed in this way"));
}

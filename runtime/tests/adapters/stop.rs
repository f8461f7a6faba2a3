//! A factory stops promptly from every state and leaves nothing running.

use super::*;
use std::io::Read;

#[track_caller]
pub(crate) fn assert_stops(factory: &Factory) {
    block_on(factory.stop(STOP)).unwrap();
    assert_eq!(task_count(factory), 0);
    block_on(factory.stop(STOP)).expect("a second stop has nothing to do");
}

/// A server that never responds, and a channel that reports each connection that the client closes.
fn silent_server() -> (Script, mpsc::Receiver<()>) {
    let (sender, closed) = mpsc::channel();
    let script = Script::start(move |_| {
        let sender = sender.clone();
        Reply::talk(move |stream| {
            until_closed(stream);
            _ = sender.send(());
        })
    });
    (script, closed)
}

#[test]
fn stop_before_start_closes_handlers_and_streams() {
    on_single_thread(|| {
        let factory = factory_of(&closed_port());
        let maps = factory.informer::<ConfigMap>();
        let registration = maps.handle(|_| {});
        let mut events = maps.events();
        assert_stops(&factory);
        assert!(registration.is_finished() && block_on(events.next()).is_none());
        assert!(!handler_syncs(&registration));
        assert!(block_on(maps.events().next()).is_none());
        factory.start();
        assert_eq!(task_count(&factory), 0);
        assert!(matches!(factory.try_informer(fast_retries()), Err(Error::Stopped)));
        let late = maps.handle(|_| {});
        // On the blocking adapter, the handler's thread has to exit first.
        assert!(IS_BLOCKING || late.is_finished(), "a handler added after the stop is not kept");
        wait_finished(&late);
        assert!(!handler_syncs(&late));
    });
}

#[test]
fn stop_closes_a_list_that_has_no_response() {
    on_single_thread(|| {
        let (script, closed) = silent_server();
        let factory = factory_of(&script.url());
        let maps = factory.informer::<ConfigMap>();
        let registration = maps.handle(|_| {});
        factory.start();
        eventually("the request is sent", || script.requests().len() == 1);
        assert!(script.requests()[0].starts_with("GET /api/v1/configmaps?"));
        assert_stops(&factory);
        closed.recv_timeout(LONG).expect("the connection is closed");
        assert!(registration.is_finished());
        assert_eq!(maps.phase(), Phase::Stopped);
    });
}

#[test]
fn stop_ends_the_watch_the_handlers_and_the_workers() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "ns/m", "1");
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        maps.handle(|_| {});
        handle_async!(maps, |_| reconcile!({}));
        let running = Controller::new(maps.clone()).start(|_, _| reconcile!(Ok(Outcome::done())));
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        eventually("the watch is open", || maps.phase() == Phase::Watching);
        eventually("the server sees the watch", || served.with(|server, _| server.open_calls()) == 1);
        if IS_BLOCKING {
            assert!(task_count(&factory) >= 9); // driver, watch, two handlers, source, four workers
        }
        assert_stops(&factory);
        eventually("the watch is closed", || served.with(|server, _| server.open_calls()) == 0);
        block_on(running.wait(STOP)).unwrap();
        // The cache can still be read.
        assert_eq!(maps.lister().len(), 1);
    });
}

#[test]
fn stop_interrupts_a_backoff() {
    on_single_thread(|| {
        let factory = factory_of(&closed_port());
        let maps = factory.informer::<ConfigMap>();
        factory.start();
        eventually("the backoff", || maps.last_failure().is_some() && maps.phase() == Phase::Backoff);
        assert_stops(&factory);
    });
}

#[cfg(target_os = "linux")]
#[test]
fn stop_does_not_wait_for_a_connection_attempt() {
    on_single_thread(|| {
        let (addr, _backlog) = full_backlog();
        let factory = factory_of(&format!("http://{addr}"));
        factory.informer::<ConfigMap>();
        factory.start();
        eventually("the connection attempt starts", || is_connecting_to(addr.port()));
        assert_stops(&factory);
        // A blocking `connect` cannot be cancelled, so its thread is left to time out.
        assert!(IS_BLOCKING || !is_connecting_to(addr.port()), "the attempt is cancelled");
    });
}

#[test]
fn stop_interrupts_a_tls_handshake() {
    on_single_thread(|| {
        let (listener, address) = listen();
        let url = format!("https://{address}");
        let factory = Factory::new(Client::connect(Config::from_url(&url).unwrap().insecure(true)).unwrap());
        factory.informer::<ConfigMap>();
        factory.start();
        let (mut socket, _) = listener.accept().unwrap();
        let mut hello = [0];
        socket.read_exact(&mut hello).unwrap(); // the handshake has begun, and gets no response
        assert_stops(&factory);
    });
}

#[test]
fn dropping_the_last_factory_stops_informers_that_are_still_referenced() {
    on_runtime(|| {
        let served = serve();
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let registration = maps.handle(|_| {});
        let mut events = maps.events();
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        let wait_group = factory.wait_group();
        let clone = factory.clone();
        drop(factory);
        assert!(!clone.is_stopping() && !registration.is_finished());
        assert!(has_no_event(&mut events));
        // The last clone may be dropped outside the runtime.
        thread::spawn(move || drop(clone)).join().unwrap();
        assert!(block_on(events.next()).is_none());
        eventually("every task has ended", || wait_group.count() == 0);
        assert!(maps.lister().is_empty());
        assert!(registration.is_finished());
        assert_eq!(maps.phase(), Phase::Stopped);
        eventually("the server has no open request", || served.with(|server, _| server.open_calls()) == 0);
    });
}

#[test]
fn dropping_the_factory_degrades_its_informers_at_once_and_warns_once() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let warnings = Log::default();
        let factory = Factory::with_options(client(&served), warnings.of_failures());
        let maps = factory.informer::<ConfigMap>();
        let widgets = factory.informer::<Widget>();
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        widgets.request_stop();
        assert!(widgets.degraded_since().is_some() && maps.degraded_since().is_none());

        let wait_group = factory.wait_group();
        drop(factory);
        let since = maps.degraded_since();
        assert!(since.is_some() && maps.has_synced());
        eventually("every task has ended", || wait_group.count() == 0);
        assert_eq!((maps.degraded_since(), maps.lister().len()), (since, 1));
        let missing = maps.lister().lookup(&Key::new("web", "b"));
        assert!(format!("{missing:?}").contains("its factory was dropped"), "{missing:?}");
        let warning = "the factory was dropped, which stops 1 informer(s) and 0 controller(s); keep it alive, or call stop() first";
        assert_eq!(warnings.lines(), [warning]);
    });
}

#[test]
fn dropping_the_factory_after_a_sync_timeout_cancels_the_list() {
    on_runtime(|| {
        let (script, closed) = silent_server();
        let factory = factory_of(&script.url());
        let wait_group = factory.wait_group();
        let registration = factory.informer_with(fast_retries()).handle(|_| {});
        factory.start();
        eventually("the list is sent", || script.requests().len() == 1);
        block_on(factory.synced(Duration::from_millis(1))).expect_err("the server does not respond");
        drop(factory);
        closed.recv_timeout(LONG).expect("the request is cancelled");
        eventually("every task has ended", || wait_group.count() == 0);
        assert!(registration.is_finished() && !registration.has_synced());
    });
}

#[test]
fn stop_and_synced_are_refused_inside_a_handler() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let (sender, results) = mpsc::channel();
        maps.handle({
            let factory = factory.clone();
            let sender = sender.clone();
            move |_| {
                sender.send(("stop()", block_on(factory.stop(LONG)))).unwrap();
                sender.send(("synced()", block_on(factory.synced(LONG)))).unwrap();
            }
        });
        let inner = factory.clone();
        handle_async!(maps, move |_| {
            let factory = inner.clone();
            let sender = sender.clone();
            reconcile!({
                let result = wait!(factory.synced(LONG));
                sender.send(("synced()", result)).unwrap();
            })
        });
        factory.start();
        for _ in 0..3 {
            let (call, result) = results.recv_timeout(LONG).unwrap();
            let error = result.unwrap_err();
            assert!(matches!(error, Error::WouldDeadlock { .. }), "{error}");
            let rule = "was called inside a handler or reconciler, and would wait for itself: call it from elsewhere";
            assert_eq!(error.to_string(), format!("{call} {rule}"));
        }
        assert!(!factory.is_stopping(), "a refused stop stops nothing");
        assert_stops(&factory);
    });
}

#[test]
fn stop_waits_for_a_running_handler_which_may_request_it() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let factory = factory(&served);
        let (release, held) = mpsc::channel::<()>();
        let log = Log::default();
        let inner = factory.clone();
        let write = log.clone();
        factory.informer::<ConfigMap>().handle(move |_| {
            inner.request_stop();
            write.add("in");
            held.recv().ok();
            write.add("out");
        });
        factory.start();
        log.wait_for(1);
        eventually("only the handler is left", || {
            matches!(block_on(factory.stop(Duration::from_millis(10))), Err(Error::StillRunning(1)))
        });
        drop(release);
        assert_stops(&factory);
        assert_eq!(log.lines(), ["in", "out"], "a running handler is not cancelled");
    });
}

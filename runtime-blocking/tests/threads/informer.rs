//! Caches and handlers, also when the server or a handler misbehaves.

use crate::support::*;
use informer_blocking::core::informer::Notice;
use informer_blocking::core::reflector::ListStrategy;
use informer_blocking::handlers::{HandlerOptions, Overflow};
use informer_blocking::monitoring::Observed;
use informer_blocking::{Client, Config, DynamicObject, Factory, FactoryOptions, Notification, Object};
use informer_runtime::client::config::TokenCell;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};

fn line(event: &Notification<ConfigMap>) -> String {
    match event {
        Notification::Added { object, .. } => format!("+{} {}", object.key().name(), object.text()),
        Notification::Updated { old, new, .. } => format!("{} {}>{}", new.key().name(), old.text(), new.text()),
        Notification::Deleted { object, final_state_known, .. } => {
            format!("-{}{}", object.key().name(), if *final_state_known { "" } else { "?" })
        }
        _ => "?".into(),
    }
}

#[test]
fn handlers_see_a_thousand_objects_and_then_each_change_in_order() {
    let served = serve();
    for number in 0..1_000 {
        put(&served, &format!("ns/m{number}"), "0");
    }
    let factory = factory(&served);
    let maps = factory.informer::<ConfigMap>();
    let logs: Vec<Log> = (0..2).map(|_| Log::default()).collect();
    for log in &logs {
        let log = log.clone();
        maps.handle(move |event| log.add(line(event)));
    }
    factory.start();
    factory.synced(LONG).unwrap();
    assert_eq!(maps.lister().len(), 1_000);
    for value in 1..=20 {
        put(&served, "ns/m7", &value.to_string());
    }
    put(&served, "ns/new", "a");
    delete(&served, "ns/m7");
    for log in &logs {
        eventually("the last event is seen", || log.lines().last().is_some_and(|line| line == "-m7"));
        let lines = log.lines();
        assert!(lines[..1_000].iter().all(|line| line.starts_with("+m") && line.ends_with(" 0")));
        let mut expected: Vec<_> = (1..=20).map(|value| format!("m7 {}>{value}", value - 1)).collect();
        expected.extend(["+new a".to_string(), "-m7".to_string()]);
        assert_eq!(lines[1_000..], expected);
    }
    assert!(maps.lister().named("new").is_none() && maps.lister().namespace("other").named("new").is_none());
    assert_eq!(maps.lister().namespace("ns").named("new").unwrap().text(), "a");
    factory.stop(STOP).unwrap();
    assert_eq!(factory.threads(), 0);
}

#[test]
fn dynamic_informer_keeps_the_json() {
    let served = serve();
    put(&served, "ns/m", "1");
    let factory = factory(&served);
    let maps = factory.informer_of::<DynamicObject>(ConfigMap::resource());
    factory.start();
    factory.synced(LONG).unwrap();
    let map = maps.lister().list()[0].clone();
    assert_eq!((map.kind(), map.parse::<ConfigMap>().unwrap().text()), ("ConfigMap", "1"));
    // Another type for the same collection gets a separate informer.
    let typed = factory.informer::<ConfigMap>();
    factory.start();
    factory.synced(LONG).unwrap();
    assert_eq!((typed.lister().list()[0].text(), maps.lister().len()), ("1", 1));
}

#[test]
fn panicking_or_blocked_handler_does_not_affect_other_handlers() {
    let served = serve();
    put(&served, "ns/m", "0");
    let reports = Log::default();
    let reporter = reports.clone();
    let observer = move |observed: &Observed<'_>| {
        if let Observed::HandlerPanic { handler, text, .. } = observed {
            reporter.add(format!("{handler}: {text}"));
        }
    };
    let factory = Factory::with_options(client(&served), FactoryOptions::observed(Arc::new(observer)));
    let maps = factory.informer::<ConfigMap>();
    let log = Log::default();
    let (wake, sleep) = mpsc::channel::<()>();
    let sleeping = maps.handle(move |_| _ = sleep.recv());
    let panicking = maps.handle_with(HandlerOptions::named("panics"), |event| {
        assert!(line(event).contains("3>4"), "a panic that belongs to the test");
    });
    let writer = log.clone();
    maps.handle(move |event| writer.add(line(event)));
    factory.start();
    factory.synced(LONG).unwrap();
    for value in 1..=5 {
        put(&served, "ns/m", &value.to_string());
    }
    eventually("the third handler has everything", || log.len() == 6);
    eventually("the second handler continues after each panic", || panicking.panics() == 5);
    eventually("each panic is reported", || reports.len() == 5);
    assert!(reports.lines().iter().all(|line| line == "panics: a panic that belongs to the test"), "{reports:?}");
    assert!(panicking.has_synced() && !sleeping.has_synced() && sleeping.pending() > 0);
    drop(wake);
    eventually("the first handler catches up", || sleeping.has_synced());
    factory.stop(STOP).unwrap();
}

#[test]
fn truncated_or_malformed_responses_fail_and_are_retried() {
    let responses = [
        "HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n{",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5\r\n{\"kin\r\n",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nxyz\r\n",
        "SSH-2.0-OpenSSH_9.9\r\n",
        "",
    ];
    let request_count = AtomicUsize::new(0);
    let script = Script::start(move |_| {
        responses
            .get(request_count.fetch_add(1, Ordering::SeqCst))
            .map_or(Reply::Silence, |raw| Reply::Raw((*raw).into()))
    });
    let failures = Log::default();
    let writer = failures.clone();
    let options = FactoryOptions::observed(Arc::new(move |observed| {
        if let Observed::Notice { notice: Notice::Failure(failure), .. } = observed {
            writer.add(failure.to_string());
        }
    }));
    let factory = Factory::with_options(client_of(&script.url()), options);
    factory.informer_with(fast_retries());
    factory.start();
    eventually("each response has caused a failure", || failures.len() >= responses.len());
    let expected = [
        "closed inside the body",
        "closed inside the body",
        "invalid HTTP/1.1 response",
        "invalid HTTP/1.1 response",
        "closed the connection without a response",
    ];
    for (failure, expected) in failures.lines().iter().zip(expected) {
        assert!(failure.contains(expected), "{failure}");
    }
    factory.stop(STOP).unwrap();
}

#[test]
fn pages_share_a_connection_and_a_watch_has_its_own() {
    let script = Script::start(|request| {
        let target = request.split(' ').nth(1).unwrap();
        if target.contains("watch=true") {
            return Reply::Silence;
        }
        let page = target.split_once("continue=").map_or(0, |(_, page)| page[..1].parse::<u32>().unwrap());
        let next = if page < 4 { format!(r#","continue":"{}""#, page + 1) } else { String::new() };
        Reply::Respond(
            200,
            format!(
                r#"{{"kind":"ConfigMapList","metadata":{{"resourceVersion":"9"{next}}},"items":[{{"metadata":
                {{"name":"m{page}","namespace":"ns","uid":"u{page}","resourceVersion":"5"}}}}]}}"#
            ),
        )
    });
    let factory = factory_of(&script.url());
    let maps = factory.informer_with(fast_retries().strategy(ListStrategy::Paged));
    factory.start();
    factory.synced(LONG).unwrap();
    assert_eq!(maps.lister().len(), 5);
    eventually("the watch is sent", || script.requests().len() == 6);
    assert_eq!(script.connections(), 2);
    let head = &script.requests()[0];
    let agent = concat!("user-agent: informer/", env!("CARGO_PKG_VERSION"));
    assert!(head.contains(agent) && head.contains("accept-encoding: gzip"), "{head}");
    assert!(head.contains(&format!("host: {}", script.url().trim_start_matches("http://"))), "{head}");
    factory.stop(STOP).unwrap();
}

#[test]
fn dead_idle_connection_is_replaced_without_a_failure() {
    let failures = Arc::new(AtomicBool::new(false));
    let script = Script::start(|request| {
        let target = request.split(' ').nth(1).unwrap();
        if target.contains("watch=true") {
            return Reply::Silence;
        }
        let next = if target.contains("continue=") { "" } else { r#","continue":"1""# };
        Reply::RespondAndClose(
            200,
            format!(r#"{{"kind":"ConfigMapList","metadata":{{"resourceVersion":"9"{next}}},"items":[]}}"#),
        )
    });
    let seen = Arc::clone(&failures);
    let options = FactoryOptions::observed(Arc::new(move |observed| {
        if let Observed::Notice { notice: Notice::Failure(_), .. } = observed {
            seen.store(true, Ordering::SeqCst);
        }
    }));
    let factory = Factory::with_options(client_of(&script.url()), options);
    factory.informer_with(fast_retries().strategy(ListStrategy::Paged));
    factory.start();
    factory.synced(LONG).unwrap();
    assert!(!failures.load(Ordering::SeqCst));
    factory.stop(STOP).unwrap();
}

#[test]
fn new_token_is_sent_with_the_next_request() {
    let responses = AtomicUsize::new(0);
    let script = Script::start(move |request| {
        let list = r#"{"kind":"ConfigMapList","metadata":{"resourceVersion":"9"},"items":[]}"#;
        match responses.fetch_add(1, Ordering::SeqCst) {
            0 => Reply::Respond(503, String::new()),
            _ if request.contains("watch=true") => Reply::Silence,
            _ => Reply::Respond(200, list.into()),
        }
    });
    let cell = TokenCell::new("first");
    let config = Config::from_url(&script.url()).unwrap().with_token_source(cell.clone());
    let gate_cell = cell.clone();
    let requests = AtomicUsize::new(0);
    let mut options = FactoryOptions::default();
    options.gate = Some(Arc::new(move |_| {
        if requests.fetch_add(1, Ordering::SeqCst) == 1 {
            gate_cell.set("second");
        }
        Ok(())
    }));
    let factory = Factory::with_options(Client::connect(config).unwrap(), options);
    factory.informer_with(fast_retries());
    factory.start();
    factory.synced(LONG).unwrap();
    let heads = script.requests();
    assert!(heads[0].contains("authorization: Bearer first\r\n"));
    assert!(heads[1].contains("authorization: Bearer second\r\n"));
    factory.stop(STOP).unwrap();
}

#[test]
fn stop_does_not_wait_for_backpressure_from_a_handler() {
    let served = serve();
    put(&served, "ns/m", "0");
    let factory = factory(&served);
    let maps = factory.informer::<ConfigMap>();
    let (wake, sleep) = mpsc::channel::<()>();
    let mut options = HandlerOptions::named("slow");
    options.overflow = Overflow::Pause { limit: 1 };
    let slow = maps.handle_with(options, move |_| _ = sleep.recv());
    factory.start();
    factory.synced(LONG).unwrap();
    for value in 1..=20 {
        put(&served, "ns/m", &value.to_string());
    }
    eventually("the informer is paused", || slow.stats().pauses == 1);
    factory.request_stop();
    eventually("the pending events are discarded", || slow.pending() == 0);
    drop(wake);
    slow.wait_finished().unwrap();
    factory.stop(STOP).unwrap();
}

//! HTTP/2: how connections are shared, and what happens to their streams when one fails.

use crate::front::*;
use crate::support::tls::authority;
use crate::support::*;
use h2::Reason;
use informer_runtime::client::config::{HttpVersion, Pings};
use informer_runtime::informers::factory::FactoryOptions;
use informer_sim::Served;
use informer_tokio::core::informer::Notice;
use informer_tokio::core::reflector::ListStrategy;
use informer_tokio::monitoring::Observed;
use informer_tokio::{Client, Config, Factory, Key};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

pub(crate) fn h2(addr: SocketAddr) -> Client {
    let config = Config::from_url(&format!("http://{addr}")).unwrap();
    Client::connect(config.with_http_version(HttpVersion::Http2)).unwrap()
}

/// Returns a factory and the log of its failures.
fn observed(client: Client) -> (Factory, Log) {
    let failures = Log::default();
    let log = failures.clone();
    let observer = move |observed: &Observed<'_>| {
        if let Observed::Notice { subject, notice: Notice::Failure(failure) } = observed {
            log.add(format!("{subject}: {failure}"));
        }
    };
    (Factory::with_options(client, FactoryOptions::observed(Arc::new(observer))), failures)
}

async fn watches(served: &Served, number: usize) {
    eventually(&format!("{number} watches are open"), || served.with(|server, _| server.open_calls()) == number).await;
}

fn count_by_connection(connections: &[usize]) -> BTreeMap<usize, usize> {
    connections.iter().fold(BTreeMap::new(), |mut counts, connection| {
        *counts.entry(*connection).or_default() += 1;
        counts
    })
}

#[tokio::test]
async fn tls_server_with_http2_gets_one_connection_for_watches_and_one_for_the_rest() {
    let served = serve_with(informer_sim::Config::default(), "127.0.0.1:0", &["configmaps=300:600"]);
    let ca = authority("cluster");
    let tls = Some(TlsAcceptor::from(ca.server(&["h2", "http/1.1"], None)));
    let (addr, seen) = front(&served, Setup { tls, ..Setup::default() }).await;
    let client = Client::connect(Config::from_url(&format!("https://{addr}")).unwrap().with_ca(ca.pem)).unwrap();
    let factory = Factory::new(client.clone());
    let maps = factory.informer_with(paged::<ConfigMap>());
    let even = factory.informer_with(paged::<ConfigMap>().labels(&"parity=even".parse().unwrap()));
    factory.informer_with(paged::<Widget>());
    factory.start();
    factory.synced(LONG).await.unwrap();
    assert_eq!((maps.lister().len(), even.lister().len()), (300, 0));
    watches(&served, 3).await;
    for name in ["a", "b", "c"] {
        client.api::<ConfigMap>().create("web", &ConfigMap::new(name, "1")).await.unwrap();
        eventually("the watch delivers the object", || maps.lister().get(&Key::new("web", name)).is_some()).await;
    }
    assert_eq!(seen.accepted(), 2);
    let watching = count_by_connection(&seen.connections_of("watch=true"));
    let all = count_by_connection(&seen.connections_of(" "));
    assert_eq!(watching.values().collect::<Vec<_>>(), [&3], "{watching:?}");
    assert_eq!(all.len(), 2);
    let (connection, _) = watching.first_key_value().unwrap();
    assert_eq!(all[connection], 3, "the watch connection carries only watches");

    factory.stop(STOP).await.unwrap();
    eventually("every connection is closed though the client lives", || seen.open() == 0).await;
    assert!(client.api::<ConfigMap>().get(&Key::new("web", "a")).await.is_ok(), "the client reconnects");
}

#[tokio::test]
async fn stream_limit_of_two_does_not_block_a_third_informer() {
    let served = serve_with(informer_sim::Config::default(), "127.0.0.1:0", &["configmaps=10:600"]);
    for strategy in [ListStrategy::Paged, ListStrategy::Streaming] {
        let (addr, seen) = front(&served, Setup { max_streams: 2, ..Setup::default() }).await;
        let (factory, failures) = observed(h2(addr));
        let maps = factory.informer_with(paged::<ConfigMap>().strategy(strategy));
        factory.informer_with(paged::<ConfigMap>().strategy(strategy).namespace("web"));
        factory.informer_with(paged::<Widget>().strategy(strategy));
        factory.start();
        factory.synced(LONG).await.unwrap();
        assert_eq!(maps.lister().len(), 10);
        watches(&served, 3).await;
        let watching = count_by_connection(&seen.connections_of("watch=true"));
        assert_eq!(watching.values().sum::<usize>(), 3);
        assert!(watching.len() == 2 && watching.values().all(|streams| *streams <= 2), "{watching:?}");
        assert_eq!(failures.lines(), Vec::<String>::new());
        factory.stop(STOP).await.unwrap();
        eventually("every connection is closed", || seen.open() == 0).await;
    }
}

#[tokio::test]
async fn goaway_ends_no_stream_and_causes_no_relist() {
    let served = serve();
    put(&served, "web/a", "1");
    let (addr, seen) = front(&served, Setup::default()).await;
    let (factory, failures) = observed(h2(addr));
    let maps = factory.informer_with(paged::<ConfigMap>());
    let log = Log::default();
    maps.handle(log.handler());
    factory.start();
    factory.synced(LONG).await.unwrap();
    watches(&served, 1).await;
    seen.go_away();
    put(&served, "web/a", "2");
    assert_eq!(log.until(2).await[1..], ["web/a=1>2"], "the stream continues");
    let version = served.with(|server, _| server.version());
    served.with(|server, _| server.drop_watches());
    eventually("there is a second watch", || seen.connections_of("watch=true").len() == 2).await;
    put(&served, "web/a", "3");
    assert_eq!(log.until(3).await[2..], ["web/a=2>3"]);
    let watching = seen.connections_of("watch=true");
    assert_ne!(watching[0], watching[1], "a connection gets no new request after GOAWAY");
    let requests = seen.requests.lines();
    assert!(requests.last().unwrap().contains(&format!("resourceVersion={version}&")), "{requests:?}");
    assert_eq!(requests.len(), 3, "one list and two watches: {requests:?}");
    assert_eq!(failures.lines(), Vec::<String>::new());
    factory.stop(STOP).await.unwrap();
}

#[tokio::test]
async fn stream_reset_fails_only_that_stream() {
    let served = serve();
    let was_reset = std::sync::atomic::AtomicBool::new(false);
    let setup = Setup::with_policy(move |_, request| {
        let widgets =
            request.uri().path().ends_with("widgets") && request.uri().query().unwrap().contains("watch=true");
        let first = widgets && !was_reset.swap(true, std::sync::atomic::Ordering::SeqCst);
        if first { Action::ResetAfterHead } else { Action::Forward }
    });
    let (addr, seen) = front(&served, setup).await;
    let (factory, failures) = observed(h2(addr));
    let maps = factory.informer_with(paged::<ConfigMap>());
    factory.start();
    factory.synced(LONG).await.unwrap();
    watches(&served, 1).await;
    factory.informer_with(paged::<Widget>());
    factory.start();
    factory.synced(LONG).await.unwrap();
    watches(&served, 2).await;
    put(&served, "web/a", "1");
    eventually("the other watch delivers the object", || maps.lister().len() == 1).await;
    let failures = failures.lines();
    assert_eq!(failures.len(), 1, "{failures:?}");
    assert!(
        failures[0].starts_with("widgets") && failures[0].contains("HTTP/2: stream error received"),
        "{failures:?}"
    );
    let watching = count_by_connection(&seen.connections_of("watch=true"));
    assert_eq!(watching.into_values().collect::<Vec<_>>(), [3], "all watches used the same connection");
    factory.stop(STOP).await.unwrap();
}

#[tokio::test]
async fn refused_stream_is_resent_on_another_connection_without_a_failure() {
    let served = serve();
    put(&served, "web/a", "1");
    let setup = Setup::with_policy(|connection, _| match connection {
        0 => Action::Reset(Reason::REFUSED_STREAM),
        _ => Action::Forward,
    });
    let (addr, seen) = front(&served, setup).await;
    let (factory, failures) = observed(h2(addr));
    let maps = factory.informer_with(paged::<ConfigMap>());
    factory.start();
    factory.synced(LONG).await.unwrap();
    watches(&served, 1).await;
    factory
        .client()
        .api::<ConfigMap>()
        .create("web", &ConfigMap::new("b", "1"))
        .await
        .expect("a write that the server did not process is resent too");
    eventually("the watch delivers the object", || maps.lister().len() == 2).await;
    assert_eq!(failures.lines(), Vec::<String>::new());
    assert!(!seen.connections_of("POST").is_empty());
    factory.stop(STOP).await.unwrap();
}

#[tokio::test]
async fn refused_stream_fails_after_three_connections() {
    let served = serve();
    let (addr, seen) = front(&served, Setup::with_policy(|_, _| Action::Reset(Reason::REFUSED_STREAM))).await;
    let error = h2(addr).api::<ConfigMap>().get(&Key::new("web", "a")).await.unwrap_err().to_string();
    assert!(error.contains("HTTP/2: ") && error.contains("refused"), "{error}");
    assert_eq!(seen.connections_of("GET"), [0, 1, 2]);
}

#[tokio::test]
async fn read_is_retried_after_its_stream_or_connection_is_reset() {
    let served = serve();
    put(&served, "web/a", "1");
    let actions = std::sync::Mutex::new(
        [Action::Abort, Action::ResetAfterHead, Action::Reset(Reason::INTERNAL_ERROR)].into_iter(),
    );
    let setup = Setup::with_policy(move |_, _| actions.lock().unwrap().next().unwrap_or(Action::Forward));
    let (addr, seen) = front(&served, setup).await;
    assert_eq!(h2(addr).api::<ConfigMap>().get(&Key::new("web", "a")).await.unwrap().text(), "1");
    assert_eq!(seen.connections_of("GET").len(), 4);
}

#[tokio::test]
async fn resets_of_watch_connections_do_not_affect_lists() {
    let served = serve();
    put(&served, "web/a", "1");
    let setup = Setup::with_policy(|_, request| {
        let watch = request.uri().query().is_some_and(|query| query.contains("watch=true"));
        if watch { Action::Abort } else { Action::Forward }
    });
    let (addr, seen) = front(&served, setup).await;
    let (factory, failures) = observed(h2(addr));
    factory.informer_with(paged::<ConfigMap>());
    factory.start();
    factory.synced(LONG).await.unwrap();
    while seen.connections_of("watch=true").len() < 10 {
        let map = factory.client().api::<ConfigMap>().get(&Key::new("web", "a")).await;
        assert_eq!(map.expect("reads still succeed").text(), "1");
    }
    let other = factory.informer_with(paged::<ConfigMap>().namespace("web"));
    factory.start();
    factory.synced(LONG).await.unwrap();
    assert_eq!(other.lister().len(), 1);
    let mut quiet = seen.connections_of("");
    let watching = seen.connections_of("watch=true");
    quiet.retain(|connection| !watching.contains(connection));
    assert_eq!(count_by_connection(&quiet).len(), 1, "lists and reads kept their one connection");
    assert!(failures.lines().iter().all(|failure| failure.contains("watch")), "{failures:?}");
    factory.stop(STOP).await.unwrap();
}

/// This is the workaround for a proxy that mishandles HTTP/2.
#[tokio::test]
async fn http1_can_be_chosen_where_http2_is_offered() {
    let served = serve();
    let ca = authority("cluster");
    let acceptor = TlsAcceptor::from(ca.server(&["h2", "http/1.1"], None));
    let (listener, addr) = listen().await;
    let upstream = served.addr();
    let chosen = Log::default();
    let log = chosen.clone();
    tokio::spawn(async move {
        loop {
            let (socket, _) = listener.accept().await.unwrap();
            let mut socket = acceptor.accept(socket).await.unwrap();
            log.add(String::from_utf8_lossy(socket.get_ref().1.alpn_protocol().unwrap()));
            let mut server = TcpStream::connect(upstream).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut socket, &mut server).await });
        }
    });
    let config = Config::from_url(&format!("https://{addr}")).unwrap().with_ca(ca.pem);
    let factory = Factory::new(Client::connect(config.with_http_version(HttpVersion::Http1)).unwrap());
    factory.informer_with(paged::<ConfigMap>());
    factory.informer_with(paged::<Widget>());
    factory.start();
    factory.synced(LONG).await.unwrap();
    watches(&served, 2).await;
    assert!(chosen.len() >= 3 && chosen.lines().iter().all(|name| name == "http/1.1"), "{chosen:?}");
    factory.stop(STOP).await.unwrap();
}

#[tokio::test]
async fn client_falls_back_when_the_server_stops_offering_http2() {
    let served = serve();
    put(&served, "web/a", "1");
    let ca = authority("cluster");
    let new = TlsAcceptor::from(ca.server(&["h2", "http/1.1"], None));
    let old = TlsAcceptor::from(ca.server(&["http/1.1"], None));
    let (listener, addr) = listen().await;
    let upstream = served.addr();
    tokio::spawn(async move {
        // Serves one request over HTTP/2, and only HTTP/1.1 from then on.
        let (socket, _) = listener.accept().await.unwrap();
        let mut h2 = h2::server::handshake(new.accept(socket).await.unwrap()).await.unwrap();
        let (_, mut respond) = h2.accept().await.unwrap().unwrap();
        let mut body = respond.send_response(http::Response::new(()), false).unwrap();
        body.send_data(bytes::Bytes::from_static(br#"{"metadata":{"name":"a","namespace":"web"}}"#), true).unwrap();
        tokio::spawn(async move {
            h2.graceful_shutdown();
            while h2.accept().await.is_some() {}
        });
        loop {
            let (socket, _) = listener.accept().await.unwrap();
            let mut socket = old.accept(socket).await.unwrap();
            let mut server = TcpStream::connect(upstream).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut socket, &mut server).await });
        }
    });
    let client = Client::connect(Config::from_url(&format!("https://{addr}")).unwrap().with_ca(ca.pem)).unwrap();
    assert_eq!(client.api::<ConfigMap>().get(&Key::new("web", "a")).await.unwrap().text(), "");
    for _ in 0..3 {
        assert_eq!(client.api::<ConfigMap>().get(&Key::new("web", "a")).await.unwrap().text(), "1");
    }
    let (factory, failures) = observed(client);
    factory.informer_with(paged::<ConfigMap>());
    factory.start();
    factory.synced(LONG).await.unwrap();
    watches(&served, 1).await;
    assert_eq!(failures.lines(), Vec::<String>::new());
    factory.stop(STOP).await.unwrap();
}

#[tokio::test]
async fn missing_http2_support_is_named_in_the_error() {
    let ca = authority("cluster");
    for (alpn, expected) in [
        (&["http/1.1"][..], "the server supports none of the offered HTTP versions; choose another one"),
        (&[][..], "the server does not speak HTTP/2 (it chose no protocol); choose HttpVersion::Auto"),
    ] {
        let acceptor = TlsAcceptor::from(ca.server(alpn, None));
        let (listener, addr) = listen().await;
        let url = format!("https://{addr}");
        tokio::spawn(async move {
            let (socket, _) = listener.accept().await.unwrap();
            let _ = acceptor.accept(socket).await;
        });
        let config = Config::from_url(&url).unwrap().with_ca(ca.pem.clone()).with_http_version(HttpVersion::Http2);
        let error = Client::connect(config).unwrap().api::<ConfigMap>().get(&Key::new("web", "a")).await.unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
    let error = h2(serve().addr()).api::<ConfigMap>().get(&Key::new("web", "a")).await.unwrap_err().to_string();
    assert!(error.contains("HTTP/2: "), "{error}");
}

#[tokio::test]
async fn successive_watches_leak_no_stream_or_connection() {
    let served = serve();
    let (addr, seen) = front(&served, Setup::default()).await;
    let factory = Factory::new(h2(addr));
    factory.informer_with(paged::<ConfigMap>());
    factory.start();
    factory.synced(LONG).await.unwrap();
    for number in 1..=100 {
        eventually("the next watch is open", || seen.connections_of("watch=true").len() == number).await;
        watches(&served, 1).await;
        served.with(|server, _| server.drop_watches());
    }
    assert!(seen.most() <= 2, "{} connections", seen.most());
    factory.stop(STOP).await.unwrap();
    eventually("every connection is closed", || seen.open() == 0).await;
}

#[tokio::test]
async fn cancelled_watch_resets_its_stream_and_keeps_the_connection() {
    let served = serve();
    let (addr, seen) = front(&served, Setup::default()).await;
    let client = h2(addr);
    let first = Factory::new(client.clone());
    let second = Factory::new(client);
    first.informer_with(paged::<Widget>());
    let maps = second.informer_with(paged::<ConfigMap>());
    first.start();
    first.synced(LONG).await.unwrap();
    second.start();
    second.synced(LONG).await.unwrap();
    watches(&served, 2).await;
    first.stop(STOP).await.unwrap();
    eventually("the stream is reset", || seen.resets() == 1).await;
    put(&served, "web/a", "1");
    eventually("the other watch continues", || maps.lister().len() == 1).await;
    assert_eq!(seen.connections_of("watch=true"), [seen.connections_of("watch=true")[0]; 2]);
    second.stop(STOP).await.unwrap();
    eventually("every connection is closed", || seen.open() == 0).await;
}

#[test]
fn client_outlives_the_runtime_of_its_connections() {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let served = serve();
    put(&served, "web/a", "1");
    // The proxy has its own runtime, which runs until the test process ends.
    let (send, receive) = std::sync::mpsc::channel();
    let upstream = served.addr();
    std::thread::spawn(move || {
        runtime().block_on(async move {
            send.send(front_of(upstream, Setup::default()).await).unwrap();
            std::future::pending::<()>().await;
        });
    });
    let (addr, seen) = receive.recv().unwrap();
    let client = h2(addr);
    for number in 1..=2 {
        let map = runtime().block_on(client.api::<ConfigMap>().get(&Key::new("web", "a")));
        assert_eq!((map.unwrap().text(), seen.accepted()), ("1", number));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_share_a_connection_again_after_each_suspend() {
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::time::UNIX_EPOCH;

    const WATCHES: usize = 20;
    let served = serve();
    let (addr, seen) = front(&served, Setup::default()).await;
    let suspends = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&suspends);
    let mut options = FactoryOptions::default();
    options.wall_clock = Some(Arc::new(move || {
        UNIX_EPOCH.elapsed().unwrap() + count.load(Ordering::SeqCst) * Duration::from_secs(1_800)
    }));
    let factory = Factory::with_options(h2(addr), options);
    for number in 0..WATCHES {
        factory.informer_with(paged::<ConfigMap>().namespace(&format!("ns-{number}")));
    }
    factory.start();
    for _ in 0..2 {
        let is_watching =
            || factory.health().informers.iter().all(|it| it.phase == informer_tokio::monitoring::Phase::Watching);
        eventually("all are watching", is_watching).await;
        let before = seen.connections_of("watch=true");
        suspends.fetch_add(1, Ordering::SeqCst);
        factory.hold(false); // wakes the drivers
        eventually("all have reconnected", || seen.connections_of("watch=true").len() >= before.len() + WATCHES).await;
        let after = count_by_connection(&seen.connections_of("watch=true")[before.len()..]);
        assert!(after.len() <= 2 && after.keys().all(|it| !before.contains(it)), "{before:?}, then {after:?}");
    }
}

#[tokio::test]
async fn pings_with_the_longest_durations_fail_no_call() {
    let short = Duration::from_millis(10);
    let addr = scripted(move |_, Peer(socket)| async move {
        let mut connection = h2::server::handshake(socket).await.unwrap();
        let (_request, mut respond) = connection.accept().await.unwrap().unwrap();
        // The connection is silent for long enough that a ping can be due.
        tokio::time::sleep(10 * short).await;
        let mut body = respond.send_response(http::Response::new(()), false).unwrap();
        body.send_data(r#"{"metadata":{"name":"a"}}"#.into(), true).unwrap();
        while let Some(Ok(_)) = connection.accept().await {}
    })
    .await;
    for pings in [Pings { after: Duration::MAX, ..Pings::default() }, Pings { after: short, within: Duration::MAX }] {
        let client = Client::connect(h2(addr).config().clone().with_pings(pings)).unwrap();
        let created = client.api::<ConfigMap>().create("web", &ConfigMap::new("a", "1")).await;
        assert!(created.is_ok(), "{pings:?}: {created:?}");
    }
}

/// h2 limits the unread small frames of a connection, and closes it beyond that limit.
#[tokio::test]
async fn burst_of_small_events_does_not_close_the_connection() {
    const EVENTS: usize = 2_000;
    let addr = scripted(|_, Peer(socket)| async move {
        let mut connection = h2::server::handshake(socket).await.unwrap();
        let mut open_bodies = Vec::new();
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            let mut body = respond.send_response(http::Response::new(()), false).unwrap();
            if !request.uri().query().unwrap().contains("watch=true") {
                body.send_data(r#"{"metadata":{"resourceVersion":"1"},"items":[]}"#.into(), true).unwrap();
                continue;
            }
            for version in 2..2 + EVENTS {
                let version = version.to_string();
                let metadata = serde_json::json!({"namespace": "web", "name": version, "resourceVersion": version});
                let event = serde_json::json!({"type": "ADDED", "object": {"metadata": metadata}});
                body.send_data(format!("{event}\n").into(), false).unwrap();
            }
            open_bodies.push(body);
        }
    })
    .await;
    let (factory, failures) = observed(h2(addr));
    let maps = factory.informer_with(paged::<ConfigMap>());
    factory.start();
    eventually("the watch delivers or fails", || maps.lister().len() == EVENTS || failures.len() > 0).await;
    assert_eq!(failures.lines(), Vec::<String>::new());
    factory.stop(STOP).await.unwrap();
}

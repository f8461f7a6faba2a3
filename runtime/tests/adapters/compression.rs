//! When a streaming list accepts gzip by default.

use super::mock_server::{MockServer, Request};
use super::*;
use adapter::caching::ListStrategy;
use informer_runtime::client::config::HttpVersion;
use serde_json::{Value, json};

const INFORMERS: usize = 5;

/// Responds to `/version` with `version`, to a streaming list with its end marker, and to a watch never.
fn server(https: bool, version: impl Fn() -> (u16, Value) + Send + Sync + 'static) -> MockServer {
    MockServer::start(https, move |request| {
        if is_for_version(request) {
            return version();
        }
        if !is_streaming_list(request) {
            thread::sleep(LONG);
        }
        let metadata = json!({"resourceVersion": "1", "annotations": {"k8s.io/initial-events-end": "true"}});
        (200, json!({"type": "BOOKMARK", "object": {"metadata": metadata}}))
    })
}

fn minor(minor: &str) -> (u16, Value) {
    (200, json!({"major": "1", "minor": minor}))
}

fn is_for_version(request: &Request) -> bool {
    request.head.starts_with("GET /base/version ")
}

fn is_streaming_list(request: &Request) -> bool {
    request.head.contains("sendInitialEvents")
}

fn kubeconfig(url: &str, disable_compression: bool) -> Config {
    let cluster = json!({"server": format!("{url}/base"), "disable-compression": disable_compression});
    Config::from_kubeconfig_str(&kubeconfig_text(&cluster, &json!({"token": "t"})), None).unwrap()
}

fn start(config: Config, strategy: ListStrategy, failures: &Log) -> Factory {
    let factory = Factory::with_options(Client::connect(config).unwrap(), failures.of_failures());
    for number in 0..INFORMERS {
        factory.informer_with(paged::<ConfigMap>().strategy(strategy).namespace(&format!("n{number}")));
    }
    factory.start();
    factory
}

/// Syncs the informers, and checks the number of requests for the version and the encoding that the lists accept.
#[track_caller]
fn assert_sync(server: &MockServer, config: Config, strategy: ListStrategy, versions: usize, encoding: &str) {
    on_runtime(|| {
        let failures = Log::default();
        let factory = start(config.with_ca(&*server.ca), strategy, &failures);
        block_on(factory.synced(LONG)).unwrap();
        block_on(factory.stop(LONG)).unwrap();
        assert_eq!(failures.lines(), [""; 0]);
    });
    let (lists, others): (Vec<_>, Vec<_>) = server.requests().into_iter().partition(is_streaming_list);
    let accepted: Vec<_> = lists.iter().flat_map(|list| list.header("accept-encoding")).collect();
    assert_eq!(accepted, [encoding; INFORMERS]);
    assert_eq!(others.iter().filter(|request| is_for_version(request)).count(), versions);
    assert!(others.iter().all(|request| request.header("accept-encoding") == ["identity"]));
}

#[test]
fn one_request_for_the_version_lets_all_lists_accept_gzip_from_1_37() {
    let server = server(true, || minor("37+"));
    assert_sync(&server, kubeconfig(&server.url, false), ListStrategy::Auto, 1, "gzip");
    assert_eq!(server.requests()[0].header("authorization"), ["Bearer t"]);
}

#[test]
fn any_other_outcome_gives_plain_lists_without_a_failure() {
    let responses: [fn() -> (u16, Value); 4] = [
        || minor("36"),
        || (403, minor("37").1),
        // This closes the connection.
        || std::panic::resume_unwind(Box::new(())),
        || {
            thread::sleep(LONG);
            minor("37")
        },
    ];
    for response in responses {
        let server = server(true, response);
        assert_sync(&server, kubeconfig(&server.url, false), ListStrategy::Auto, 1, "identity");
    }
}

#[test]
fn version_is_requested_only_for_auto_on_a_kubeconfig_with_https() {
    let by_url = server(true, || minor("37"));
    assert_sync(&by_url, Config::from_url(&format!("{}/base", by_url.url)).unwrap(), ListStrategy::Auto, 0, "identity");
    for (https, disable_compression, strategy, encoding) in [
        (false, false, ListStrategy::Auto, "identity"),
        (true, true, ListStrategy::Auto, "identity"),
        (true, false, ListStrategy::Streaming, "identity"),
        (true, false, ListStrategy::Compressed, "gzip"),
    ] {
        let server = server(https, || minor("37"));
        assert_sync(&server, kubeconfig(&server.url, disable_compression), strategy, 0, encoding);
    }
}

/// A second handshake, or a wait for another list's, could use up the connect timeout on a slow link.
#[test]
fn version_check_neither_adds_a_connection_nor_delays_one() {
    on_runtime(|| {
        let served = serve();
        let ca = support::tls::authority("cluster");
        let upstream = support::tls::tls_proxy(&ca, served.addr());
        let all_connect = std::sync::Barrier::new(INFORMERS);
        // Lets exactly one connection for each informer pass, and only once all have arrived.
        let gate = Acceptor::threaded(move |client| {
            all_connect.wait();
            test_support::splice(&client, &std::net::TcpStream::connect(upstream).unwrap());
        });
        let text = kubeconfig_text(&json!({"server": format!("https://{}", gate.address())}), &json!({}));
        let config = Config::from_kubeconfig_str(&text, None).unwrap().with_ca(&*ca.pem);
        let failures = Log::default();
        let factory = start(config.with_http_version(HttpVersion::Http1), ListStrategy::Auto, &failures);
        block_on(factory.synced(LONG)).unwrap();
        assert_eq!(failures.lines(), [""; 0]);
    });
}

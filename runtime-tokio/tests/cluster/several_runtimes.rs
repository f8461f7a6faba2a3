//! One client or factory in a program that has several tokio runtimes.

use crate::front::{Setup, front};
use crate::shared::support::*;
use informer_runtime::client::config::HttpVersion;
use informer_tokio::{Client, Config, Factory, Key};
use std::net::{Shutdown, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// Longer than the delay of the warning that a runtime has ended.
const PAST_THE_WARNING: Duration = Duration::from_secs(3);

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

/// Calls `test` with a client of each HTTP version, and the relay that counts its connections.
fn with_each_version(test: impl Fn(&Client, &Relay)) {
    let served = serve();
    put(&served, "web/a", "1");
    let servers = Runtime::new().unwrap();
    let (http2, _) = servers.block_on(front(&served, Setup::default()));
    for (version, address) in [(HttpVersion::Http2, http2), (HttpVersion::Http1, served.addr())] {
        let relay = Relay::to(address);
        let config = Config::from_url(&relay.url()).unwrap().with_http_version(version);
        test(&Client::connect(config).unwrap(), &relay);
    }
}

/// Unlike a read, this is not repeated if its connection breaks.
async fn write(client: &Client) {
    let patch = serde_json::json!({"data": {"v": "2"}});
    client.api::<ConfigMap>().merge_patch(&Key::new("web", "a"), &patch).await.unwrap();
}

#[test]
fn parallel_short_lived_runtimes_share_a_client_and_leave_no_connections() {
    with_each_version(|client, relay| {
        thread::scope(|scope| {
            for _ in 0..6 {
                scope.spawn(|| {
                    for _ in 0..10 {
                        runtime().block_on(write(client));
                    }
                });
            }
        });
        let last = runtime();
        last.block_on(write(client));
        eventually("only the last runtime has a connection", || relay.open() == 1);
    });
}

#[test]
fn runtimes_that_take_turns_keep_one_connection_each() {
    with_each_version(|client, relay| {
        let runtimes = [runtime(), runtime(), runtime()];
        for runtime in runtimes.iter().cycle().take(9) {
            runtime.block_on(write(client));
        }
        assert_eq!((relay.accepted(), relay.open()), (3, 3));
    });
}

#[test]
fn write_succeeds_after_a_balancer_closed_the_connection_of_a_runtime_that_was_not_driven() {
    with_each_version(|client, relay| {
        let server = relay.address();
        let (accepted, connections) = mpsc::channel();
        let balancer = Acceptor::start(move |socket| {
            let upstream = TcpStream::connect(server).unwrap();
            test_support::splice(&socket, &upstream);
            accepted.send((socket, upstream)).unwrap();
        });
        let config = Config::from_url(&balancer.url()).unwrap().with_http_version(client.config().http_version);
        let client = Client::connect(config).unwrap();
        let kept = runtime();
        for is_spawned in [false, false, true, true, false] {
            if is_spawned {
                let client = client.clone();
                kept.block_on(kept.spawn(async move { write(&client).await })).unwrap();
            } else {
                kept.block_on(write(&client));
            }
            let (socket, upstream) = connections.recv().unwrap();
            socket.shutdown(Shutdown::Both).unwrap();
            // On Linux, `splice` may have closed this side already. Under Wine, a shutdown does not end its blocked read.
            _ = upstream.shutdown(Shutdown::Both);
            eventually("the connection is closed", || relay.open() == 0);
        }
    });
}

#[test]
fn runtime_that_is_no_longer_driven_blocks_neither_calls_nor_a_stop() {
    with_each_version(|client, _| {
        let first = runtime();
        first.block_on(write(client));
        runtime().block_on(async {
            write(client).await;
            let factory = Factory::new(client.clone());
            factory.informer_with(paged::<ConfigMap>());
            factory.start();
            factory.synced(LONG).await.unwrap();
            factory.stop(LONG).await.unwrap();
        });
    });
}

async fn start_informers(factory: &Factory) -> Result<(), informer_tokio::Error> {
    factory.informer::<ConfigMap>();
    factory.informer::<Widget>();
    factory.start();
    factory.synced(LONG).await
}

#[test]
fn factory_that_outlives_its_runtime_warns_once_and_its_advice_works() {
    let served = serve();
    let warnings = Log::default();
    let factory = Factory::with_options(client(&served), warnings.of_failures());
    runtime().block_on(start_informers(&factory)).unwrap();

    let lasting = runtime();
    let error = lasting.block_on(start_informers(&factory)).unwrap_err().to_string();
    assert!(error.contains("create a new factory"), "{error}");
    assert!(warnings.wait_for(1)[0].contains("create a new factory"), "{warnings:?}");
    lasting.block_on(start_informers(&Factory::new(factory.client().clone()))).unwrap();
    thread::sleep(PAST_THE_WARNING);
    assert_eq!(warnings.len(), 1, "{warnings:?}");
}

#[test]
fn factory_that_ends_with_its_runtime_reports_only_its_drop() {
    let served = serve();
    let warnings = Log::default();
    let factory = Factory::with_options(client(&served), warnings.of_failures());
    let _outlives_the_factory = factory.informer::<ConfigMap>();
    runtime().block_on(async {
        start_informers(&factory).await.unwrap();
        tokio::spawn(async move {
            let _factory = factory;
            std::future::pending::<()>().await;
        });
    });
    thread::sleep(PAST_THE_WARNING);
    assert!(matches!(&warnings.lines()[..], [line] if line.starts_with("the factory was dropped")), "{warnings:?}");
}

#[test]
#[cfg(target_os = "linux")]
fn exit_with_a_static_factory_logs_nothing() {
    let log = crate::shared::host::in_own_process(&[], || {
        tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(std::io::stderr).init();
        let served = Box::leak(Box::new(serve()));
        let factory = Box::leak(Box::new(factory(served)));
        runtime().block_on(start_informers(factory)).unwrap();
    });
    assert_eq!(log, "");
}

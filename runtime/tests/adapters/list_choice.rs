//! When the default list depends on the server's version.

use super::mock_server::{MockServer, Request};
use super::*;
use serde_json::{Value, json};

const INFORMERS: usize = 5;

/// Responds to `/version` with `version`, to any list with no objects, and to a watch never.
fn server(https: bool, version: impl Fn() -> (u16, Value) + Send + Sync + 'static) -> MockServer {
    MockServer::start(https, move |request| match kind(request) {
        "version" => version(),
        "stream" => {
            let metadata = json!({"resourceVersion": "1", "annotations": {"k8s.io/initial-events-end": "true"}});
            (200, json!({"type": "BOOKMARK", "object": {"metadata": metadata}}))
        }
        "watch" => {
            thread::sleep(LONG);
            (500, json!({}))
        }
        _ => (200, json!({"metadata": {"resourceVersion": "1"}, "items": []})),
    })
}

fn minor(minor: &str) -> (u16, Value) {
    (200, json!({"major": "1", "minor": minor}))
}

fn kind(request: &Request) -> &'static str {
    let kinds =
        [("GET /base/version ", "version"), ("sendInitialEvents", "stream"), ("watch=", "watch"), ("limit=", "pages")];
    kinds.into_iter().find(|(text, _)| request.head.contains(text)).map_or("whole", |(_, kind)| kind)
}

/// Syncs informers one after another, and checks the number of requests for the version, and the kind of the lists.
#[track_caller]
fn assert_sync(server: &MockServer, versions: usize, list: &str) {
    on_runtime(|| {
        let failures = Log::default();
        let config = Config::from_url(&format!("{}/base", server.url)).unwrap().with_ca(&*server.ca);
        let factory = Factory::with_options(Client::connect(config).unwrap(), failures.of_failures());
        for number in 0..INFORMERS {
            factory.informer_with(InformerSpec::<ConfigMap>::new().namespace(&format!("n{number}")));
            factory.start();
            block_on(factory.synced(LONG)).unwrap();
        }
        block_on(factory.stop(LONG)).unwrap();
        assert_eq!(failures.lines(), [""; 0]);
    });
    let requests = server.requests();
    let count = |wanted| requests.iter().filter(|request| kind(request) == wanted).count();
    assert_eq!((count("version"), count(list)), (versions, INFORMERS));
    for request in &requests {
        let encoding = if matches!(kind(request), "whole" | "pages") { "gzip" } else { "identity" };
        assert_eq!(request.header("accept-encoding"), [encoding]);
    }
}

#[test]
fn one_request_for_the_version_chooses_the_list_of_later_informers() {
    assert_sync(&server(true, || minor("33+")), 1, "whole");
    assert_sync(&server(true, || minor("32")), 1, "pages");
}

#[test]
fn withheld_version_gives_streaming_lists_without_a_failure() {
    assert_sync(&server(true, || (403, minor("37").1)), INFORMERS, "stream");
}

#[test]
fn version_is_not_requested_without_tls() {
    assert_sync(&server(false, || minor("36")), 0, "stream");
}

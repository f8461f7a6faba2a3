//! Which requests the default first list sends.

use super::mock_server::{MockServer, Request};
use super::*;
use serde_json::json;

fn kind(request: &Request) -> &'static str {
    let kinds = [("sendInitialEvents", "stream"), ("watch=", "watch"), ("resourceVersion=0", "cached")];
    kinds.into_iter().find(|(text, _)| request.head.contains(text)).map_or("page", |(_, kind)| kind)
}

/// Syncs an informer, and returns the kind and the accepted encoding of each request for its list.
fn lists(https: bool) -> Vec<String> {
    let server = MockServer::start(https, |request| match kind(request) {
        "page" => (200, json!({"metadata": {"resourceVersion": "1", "continue": "token"}, "items": []})),
        "cached" => (200, json!({"metadata": {"resourceVersion": "1"}, "items": []})),
        "stream" => {
            let metadata = json!({"resourceVersion": "1", "annotations": {"k8s.io/initial-events-end": "true"}});
            (200, json!({"type": "BOOKMARK", "object": {"metadata": metadata}}))
        }
        _ => {
            thread::sleep(LONG);
            (500, json!({}))
        }
    });
    on_runtime(|| {
        let failures = Log::default();
        let config = Config::from_url(&server.url).unwrap().with_ca(&*server.ca);
        let factory = Factory::with_options(Client::connect(config).unwrap(), failures.of_failures());
        factory.informer::<ConfigMap>();
        factory.start();
        block_on(factory.synced(LONG)).unwrap();
        block_on(factory.stop(LONG)).unwrap();
        // The mock ends a stream right after its list, and that is reported.
        assert!(!https || failures.lines().is_empty(), "{:?}", failures.lines());
    });
    let requests = server.requests();
    let lists = requests.iter().filter(|request| kind(request) != "watch");
    lists.map(|request| format!("{} {}", kind(request), request.header("accept-encoding")[0])).collect()
}

#[test]
fn first_list_is_compressed_with_tls_and_streams_without() {
    assert_eq!(lists(true), ["page gzip", "cached gzip"]);
    assert_eq!(lists(false), ["stream identity"]);
}

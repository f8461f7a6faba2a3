//! HTTP versions and name resolution on the blocking adapter.

use crate::support::*;
use informer_blocking::{Client, Config, Key};
use informer_runtime::client::config::HttpVersion;

#[test]
fn http2_is_rejected_with_a_hint_and_auto_means_http1() {
    let config = Config::from_url("http://127.0.0.1:1").unwrap();
    let error = Client::connect(config.with_http_version(HttpVersion::Http2)).unwrap_err().to_string();
    assert_eq!(
        error,
        "server http://127.0.0.1:1: informer-blocking speaks HTTP/1.1 only; choose HttpVersion::Auto or \
         HttpVersion::Http1, or informer-tokio"
    );
    let served = serve();
    put(&served, "ns/m", "1");
    for version in [HttpVersion::Auto, HttpVersion::Http1] {
        let config = Config::from_url(&served.url()).unwrap().with_http_version(version);
        assert_eq!(Client::connect(config).unwrap().api::<ConfigMap>().get(&Key::new("ns", "m")).unwrap().text(), "1");
    }
}

#[test]
fn unresolvable_host_is_named_in_the_error() {
    let client = client_of("http://no-such-host.invalid");
    let error = client.api::<ConfigMap>().get(&Key::new("ns", "m")).unwrap_err().to_string();
    assert!(error.contains("\"no-such-host.invalid\""), "{error}");
}

//! Proxies, impersonation and exec plugins, for every adapter.

use super::mock_server::MockServer;
use super::{kubeconfig_text, writer};
use informer_runtime::Config;
use serde_json::{Value, json};
use std::fs;
use std::time::Duration;
use test_support::MockProxy;

const TIMEOUT: Duration = Duration::from_secs(120);

/// Echoes the object, but rejects the token `revoked`.
fn server(https: bool) -> MockServer {
    MockServer::start(https, |request| match request.header("authorization")[..] {
        ["Bearer revoked"] => (401, json!({})),
        _ => (201, serde_json::from_str(&request.body).unwrap()),
    })
}

fn kubeconfig(server: &MockServer, user: &Value) -> Config {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, kubeconfig_text(&json!({"server": server.url}), user)).unwrap();
    Config::from_kubeconfig(&file, Some("c")).unwrap().with_ca(&*server.ca)
}

#[test]
fn each_proxy_scheme_carries_large_requests_on_one_tunnel() {
    for scheme in ["http", "https", "socks5"] {
        let server = server(true);
        let proxy = MockProxy::start(server.address, (scheme == "https").then(|| server.tls.clone()));
        let config = Config::from_url("https://api.test").unwrap().with_ca(&*server.ca);
        let write = writer(config.with_proxy(&proxy.url(scheme)).unwrap(), TIMEOUT);
        for value in ["x".repeat(300_000), "y".into()] {
            assert!(write(&value).unwrap().text() == value);
        }
        assert_eq!(proxy.tunnels(), ["api.test:443"], "{scheme}");
        assert!(server.requests()[0].header("proxy-authorization").is_empty());
    }
}

#[test]
fn proxy_failure_is_named_and_never_bypassed() {
    let (server, stranger) = (server(true), server(true));
    let wrong_password = MockProxy::start(server.address, None).url("http").replace("p%40", "MARKED");
    let untrusted = MockProxy::start(server.address, Some(stranger.tls)).url("https");
    for (url, want) in [(wrong_password, "status 407"), (untrusted, "TLS with proxy https://127.0.0.1")] {
        let config = kubeconfig(&server, &json!({})).with_proxy(&url).unwrap();
        let shown = format!("{config:?} {}", writer(config.clone(), TIMEOUT)("1").unwrap_err());
        assert!(shown.contains(want) && !shown.contains("MARKED"), "{shown}");
    }
    assert!(server.requests().is_empty());
}

#[test]
fn plain_http_goes_to_the_proxy_with_an_absolute_url() {
    let proxy = server(false);
    let config = Config::from_url("http://api.test:8001").unwrap().with_proxy(&format!("u:p%40@{}", proxy.address));
    writer(config.unwrap(), TIMEOUT)("1").unwrap();
    let request = &proxy.requests()[0];
    assert!(request.head.starts_with("POST http://api.test:8001/api/v1/"), "{request:?}");
    assert_eq!(request.header("proxy-authorization"), ["Basic dTpwQA=="]);
}

#[test]
fn impersonation_headers_are_sent_with_and_without_tls() {
    for server in [server(true), server(false)] {
        let user =
            json!({"as": "zoë", "as-uid": "7", "as-groups": ["a", "b"], "as-user-extra": {"x.io/y": ["1", "2"]}});
        writer(kubeconfig(&server, &user), TIMEOUT)("1").unwrap();
        let header = |name| server.requests()[0].header(&format!("impersonate-{name}")).join("|");
        assert_eq!(["user", "uid", "group", "extra-x.io%2fy"].map(header), ["zoë", "7", "a|b", "1|2"]);
    }
}

#[cfg(unix)]
mod exec {
    use super::*;

    /// A plugin whose run number N waits for the file N and prints it.
    struct Plugin(tempfile::TempDir);

    impl Plugin {
        fn new(server: &MockServer) -> (Self, Config) {
            let folder = tempfile::tempdir().unwrap();
            let script = r#"cd "$0"; echo >>runs; n=$(($(wc -l <runs))); echo please log in >&2
                            until [ -e $n ] || [ ! -e runs ]; do sleep 0.05; done; cat $n"#;
            let exec = json!({
                "apiVersion": "client.authentication.k8s.io/v1", "interactiveMode": "Never",
                "command": "sh", "args": ["-c", script, folder.path()],
            });
            (Plugin(folder), kubeconfig(server, &json!({"exec": exec})))
        }

        fn returns(&self, run: usize, status: &Value) {
            fs::write(self.0.path().join("next"), json!({"status": status}).to_string()).unwrap();
            fs::rename(self.0.path().join("next"), self.0.path().join(run.to_string())).unwrap();
        }

        fn runs(&self) -> usize {
            fs::read(self.0.path().join("runs")).unwrap().len()
        }
    }

    #[test]
    fn concurrent_requests_share_the_first_run_and_the_run_after_a_401() {
        let server = server(true);
        let (plugin, config) = Plugin::new(&server);
        plugin.returns(1, &json!({"token": "revoked"}));
        plugin.returns(2, &json!({"token": "good"}));
        let write = writer(config, TIMEOUT);
        std::thread::scope(|scope| (0..10).for_each(|_| drop(scope.spawn(|| write("1").unwrap()))));
        assert_eq!(plugin.runs(), 2);
        assert_eq!(
            server.requests().iter().filter(|request| request.header("authorization") == ["Bearer good"]).count(),
            10
        );
    }

    #[test]
    fn new_client_certificate_replaces_pooled_connections() {
        let server = server(true);
        let (plugin, config) = Plugin::new(&server);
        let certificates = [(1, "revoked"), (2, "")].map(|(run, token)| {
            let (certificate, key) = server.client_certificate();
            plugin.returns(run, &json!({"token": token, "clientCertificateData": certificate.pem(), "clientKeyData": key.serialize_pem()}));
            certificate.der().to_vec()
        });
        writer(config, TIMEOUT)("1").unwrap();
        let presented: Vec<_> = server.requests().into_iter().filter_map(|request| request.certificate).collect();
        assert_eq!(presented, certificates);
    }

    #[test]
    fn slow_plugin_blocks_no_timeout_and_serves_a_later_request() {
        let server = server(true);
        let (plugin, config) = Plugin::new(&server);
        let impatient = writer(config.clone(), Duration::from_millis(100));
        let want = "exec plugin \"sh\": has not finished yet; stderr: please log in";
        assert!((0..600).any(|_| impatient("1").unwrap_err().to_string().contains(want)));
        plugin.returns(1, &json!({"token": "late"}));
        writer(config, TIMEOUT)("1").unwrap();
        assert_eq!((plugin.runs(), server.requests().len()), (1, 1));
    }
}

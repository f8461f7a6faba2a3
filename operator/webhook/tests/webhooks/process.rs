//! The command `webhooks`, under bad requests, new certificates and SIGTERM.

use crate::{example, queue};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::time_provider::TimeProvider;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use test_support::{Process, eventually};

pub(crate) struct Served {
    pub(crate) process: Process,
    folder: TempDir,
    pub(crate) address: String,
    trusted: CertificateDer<'static>,
}

/// The client's clock, by which it also accepts a certificate that has expired since.
#[derive(Debug)]
struct In2019;

impl TimeProvider for In2019 {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_secs(1_560_000_000)))
    }
}

/// Writes a new certificate, and returns it with its key.
fn issue(folder: &Path) -> (CertificateDer<'static>, String) {
    let generated = rcgen::generate_simple_self_signed(["localhost".into()]).unwrap();
    std::fs::write(folder.join("tls.crt"), generated.cert.pem()).unwrap();
    (generated.cert.der().clone(), generated.signing_key.serialize_pem())
}

impl Served {
    fn start() -> Self {
        Served::start_with("queues", Path::new("/dev/null"), |_| {})
    }

    /// `prepare` may replace the files in the folder of the certificate.
    pub(crate) fn start_with(program: &str, kubeconfig: &Path, prepare: impl FnOnce(&Path)) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (trusted, key) = issue(folder.path());
        std::fs::write(folder.path().join("tls.key"), key).unwrap();
        prepare(folder.path());
        let mut command = example(program);
        command
            .args(["webhooks", "--listen", "127.0.0.1:0", "--kubeconfig"])
            .arg(kubeconfig)
            .arg("--cert-dir")
            .arg(folder.path());
        let process = Process::spawn("webhooks".into(), command, folder.path().join("log"));
        let address = eventually("the address", || {
            let log = process.log();
            let rest = log.split_once("serving webhooks on ").and_then(|(_, rest)| rest.split_once('\n'));
            rest.map(|(address, _)| address.to_string()).ok_or(log)
        });
        Served { process, folder, address, trusted }
    }

    /// Returns what the server sends until it closes the connection.
    pub(crate) fn send(&self, request: &str) -> String {
        let mut roots = RootCertStore::empty();
        roots.add(self.trusted.clone()).unwrap();
        let builder = ClientConfig::builder_with_details(
            informer_runtime::__private::default_crypto_provider(),
            Arc::new(In2019),
        );
        let config = builder.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
        let tls =
            ClientConnection::new(Arc::new(config.with_no_client_auth()), "localhost".try_into().unwrap()).unwrap();
        let mut stream = StreamOwned::new(tls, TcpStream::connect(&self.address).unwrap());
        let mut response = String::new();
        _ = stream.write_all(request.as_bytes()).and_then(|()| stream.read_to_string(&mut response));
        response
    }

    fn post(&self, path: &str, body: &str) -> String {
        self.send(&format!("POST {path} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
    }

    fn admits(&self) -> bool {
        self.post("/validate", &review("Queue")).contains(r#""allowed":true"#)
    }
}

fn review(kind: &str) -> String {
    let object = queue("v1", json!({"topic": "secret", "size": 1, "more": "HERE"}));
    json!({"request": {"uid": "u", "kind": {"group": "example.com", "version": "v1", "kind": kind}, "object": object}})
        .to_string()
}

#[test]
fn bad_requests_are_refused_and_quote_no_value() {
    let served = Served::start();
    let deep = review("Queue").replace("\"HERE\"", &("[".repeat(100_000) + &"]".repeat(100_000)));
    let conversion = json!({"request": {"uid": "u", "desiredAPIVersion": "example.com/v1", "objects": ["secret"]}});
    for (response, expected) in [
        (served.send("POST /validate HTTP/1.1\r\nContent-Length: 8000000\r\n\r\n"), "413 Payload Too Large"),
        (served.send("POST /mutate HTTP/1.1\r\nContent-Length: 9\r\n\r\nsecret"), "408 Request Timeout"),
        (served.post("/validate", &deep), "more than 127 levels"),
        (served.post("/validate", r#"{"request": "secret"}"#), "400 Bad Request"),
        (served.post("/convert", &conversion.to_string()), r#""status":"Failure""#),
        (served.post("/secret", ""), "404 Not Found"),
        (served.post("/validate", &review("Newer")), r#""allowed":true"#),
    ] {
        assert!(response.contains(expected) && !response.contains("secret"), "{response}");
    }
    assert!(served.admits() && !served.process.log().contains("secret"));
}

#[test]
fn refusal_without_a_review_is_a_status() {
    let served = Served::start();
    for (response, code) in [
        (served.post("/validate", ""), 400),
        (served.send("POST /mutate HTTP/1.1\r\nContent-Length: 9\r\n\r\n"), 408),
        (served.post("/validate", &" ".repeat(8 << 20)), 413),
    ] {
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        let mut status: Value = serde_json::from_str(body).unwrap();
        assert!(head.contains("content-type: application/json") && status["message"].take().is_string(), "{response}");
        assert_eq!(
            status,
            json!({"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": code, "message": null})
        );
    }
}

#[test]
fn conversion_refuses_an_object_that_no_api_server_can_store() {
    let served = Served::start();
    let convert = |topic: usize, managed_fields: usize| {
        let mut object = queue("v1", json!({"topic": "t".repeat(topic)}));
        object["metadata"]["managedFields"] = json!([{"manager": "m".repeat(managed_fields)}]);
        let request = json!({"uid": "u", "desiredAPIVersion": "example.com/v1beta1", "objects": [object, object]});
        let response = served.post("/convert", &json!({"request": request}).to_string());
        serde_json::from_str::<Value>(response.split_once("\r\n\r\n").unwrap().1).unwrap()["response"]["result"].take()
    };
    assert_eq!(convert(3 << 20, 0)["message"], "the object exceeds the API server's limit of 3 MiB");
    assert_eq!(convert((3 << 20) - 200, 1 << 20)["status"], "Success");
}

#[test]
fn certificate_changes_only_with_its_key() {
    let mut served = Served::start();
    let (renewed, key) = issue(served.folder.path());
    eventually("the warning", || served.process.log().contains("the last good certificate stays in use"));
    assert!(served.admits());
    std::fs::write(served.folder.path().join("tls.key"), key).unwrap();
    served.trusted = renewed;
    eventually("the new certificate", || served.admits());
}

#[test]
fn metrics_count_reviews_and_no_other_path() {
    let served = Served::start();
    assert!(served.admits());
    for path in ["/validate", "/secret", "/healthz"] {
        served.post(path, "");
    }
    let metrics = served.send("GET /metrics HTTP/1.0\r\n\r\n");
    for expected in [
        "content-type: text/plain; version=0.0.4; charset=utf-8",
        r#"controller_runtime_webhook_requests_total{webhook="/validate",code="200"} 1"#,
        r#"controller_runtime_webhook_requests_total{webhook="/validate",code="400"} 1"#,
        r#"controller_runtime_webhook_requests_total{webhook="/convert",code="500"} 0"#,
        r#"controller_runtime_webhook_latency_seconds_count{webhook="/validate"} 2"#,
    ] {
        assert!(metrics.lines().any(|line| line == expected), "{expected} in\n{metrics}");
    }
    assert!(!metrics.contains("secret") && !metrics.contains("healthz"), "{metrics}");
    assert!(!served.process.log().contains("tls.crt"));
}

#[test]
fn expired_certificate_is_logged_and_exported_until_it_is_renewed() {
    let key = rcgen::KeyPair::generate().unwrap();
    let until = |year| {
        let mut fields = rcgen::CertificateParams::new(["localhost".into()]).unwrap();
        fields.not_before = rcgen::date_time_ymd(2019, 1, 1);
        fields.not_after = rcgen::date_time_ymd(year, 1, 1);
        fields.self_signed(&key).unwrap()
    };
    let expired = until(2020);
    let mut served = Served::start_with("queues", Path::new("/dev/null"), |folder| {
        std::fs::write(folder.join("tls.crt"), expired.pem()).unwrap();
        std::fs::write(folder.join("tls.key"), key.serialize_pem()).unwrap();
    });
    eventually("the warning", || served.process.log().contains("tls.crt expired at 2020-01-01T00:00:00Z"));
    served.trusted = expired.der().clone();
    let scrape = |served: &Served| served.send("GET /metrics HTTP/1.0\r\n\r\n");
    let metrics = scrape(&served);
    assert!(metrics.contains("\ninformer_webhook_certificate_expiration_timestamp_seconds 1577836800\n"), "{metrics}");
    assert!(metrics.contains("\ninformer_webhook_certificate_lifetime_seconds 31536000\n"), "{metrics}");

    let renewed = until(2100);
    std::fs::write(served.folder.path().join("tls.crt"), renewed.pem()).unwrap();
    served.trusted = renewed.der().clone();
    eventually("the new expiry", || scrape(&served).contains("expiration_timestamp_seconds 4102444800\n"));
}

#[test]
fn server_closes_each_connection_after_sigterm_and_then_exits() {
    let mut served = Served::start();
    served.process.signal("TERM");
    eventually("the signal", || served.process.log().contains("stopping in"));
    assert!(served.send("GET /readyz HTTP/1.1\r\n\r\n").contains("connection: close") && served.admits());
    assert!(served.process.child.wait().unwrap().success());
}

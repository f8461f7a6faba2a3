//! The built-in TLS provider as a server, against OpenSSL.

use crate::process::Served;
use crate::queue;
use serde_json::json;
use std::path::Path;
use std::process::Command;

const TLS13_SUITES: [&str; 3] = ["TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"];
const TLS12_CIPHERS: [&str; 3] = ["AES128-GCM-SHA256", "AES256-GCM-SHA384", "CHACHA20-POLY1305"];

/// The first is used. In TLS 1.2, a client must also list the curve of the certificate.
const GROUPS: [&str; 3] = ["X25519:P-256:P-384", "P-256:P-384", "P-384:P-256"];

fn openssl(arguments: &str) -> Command {
    let mut command = Command::new("openssl");
    command.args(arguments.split(' '));
    command
}

#[test]
#[ignore = "needs openssl"]
fn every_suite_group_and_kind_of_key_carries_a_conversion() {
    let suites = informer_runtime::__private::default_crypto_provider().cipher_suites.len();
    assert_eq!(suites, TLS13_SUITES.len() + 2 * TLS12_CIPHERS.len());
    // It takes several records in each direction.
    let topic = "0123456789".repeat(4000);
    let objects = [queue("v1", json!({"topic": topic}))];
    let body =
        json!({"request": {"uid": "u", "desiredAPIVersion": "example.com/v1beta1", "objects": objects}}).to_string();
    let request = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&request, format!("POST /convert HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len()))
        .unwrap();
    for (key, signature) in [
        ("rsa:2048", "RSA"),
        ("ec -pkeyopt ec_paramgen_curve:P-256", "ECDSA"),
        ("ec -pkeyopt ec_paramgen_curve:P-384", "ECDSA"),
        ("ed25519", "ECDSA"),
    ] {
        let server = Served::start_with("queues", Path::new("/dev/null"), |folder| {
            let mut issue =
                openssl(&format!("req -x509 -newkey {key} -nodes -keyout tls.key -out tls.crt -subj /CN=a"));
            assert!(issue.current_dir(folder).output().unwrap().status.success());
        });
        let tls13 = TLS13_SUITES.map(|suite| format!("-tls1_3 -ciphersuites {suite}"));
        let tls12 = TLS12_CIPHERS.map(|cipher| format!("-tls1_2 -cipher ECDHE-{signature}-{cipher}"));
        for (suite, groups) in tls13.iter().chain(&tls12).zip(GROUPS.iter().cycle()) {
            let mut client = openssl(&format!("s_client -quiet -connect {} {suite} -groups {groups}", server.address));
            let output = client.stdin(request.reopen().unwrap()).output().unwrap();
            let is_converted = String::from_utf8_lossy(&output.stdout).contains(&format!(r#""subject":"{topic}""#));
            assert!(is_converted, "{key} {suite} {groups}: {}", String::from_utf8_lossy(&output.stderr));
        }
    }
}

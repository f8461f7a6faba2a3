//! Credential plugins and files.

use super::*;
use crate::shared::mock_server::MockServer;
use serde_json::json;
use std::fs;

const PRINT_TOKEN: &str = r#"echo '{"status": {"token": "from-plugin"}}'"#;

fn server() -> MockServer {
    MockServer::start(true, |request| (201, serde_json::from_str(&request.body).unwrap()))
}

fn with_plugin(server: &MockServer, script: &str) -> Config {
    with_exec(server, json!({"command": "sh", "args": ["-c", script]}))
}

fn with_exec(server: &MockServer, mut exec: serde_json::Value) -> Config {
    exec["apiVersion"] = "client.authentication.k8s.io/v1".into();
    let text = kubeconfig_text(&json!({"server": server.url}), &json!({"exec": exec}));
    Config::from_trusted_kubeconfig_str(&text, None).unwrap().with_ca(&*server.ca)
}

#[test]
fn plugins_output_decides_if_the_host_ignores_sigchld() {
    in_own_process(&["bash", "-c", r#"trap '' CHLD; exec "$0" "$@""#], || {
        assert!(Command::new("true").status().is_err(), "the kernel reaps the children");
        let server = server();
        writer(with_plugin(&server, PRINT_TOKEN), LONG)("1").unwrap();
        assert_eq!(server.requests()[0].header("authorization"), ["Bearer from-plugin"]);

        let error = writer(with_plugin(&server, "echo expired >&2; exit 1"), LONG)("1").unwrap_err().to_string();
        assert!(error.contains("returned neither a token") && error.contains("stderr: expired"), "{error}");

        let write_with_own_path = |command| {
            let env = json!([{"name": "PATH", "value": "/nowhere:/bin"}]);
            writer(with_exec(&server, json!({"command": command, "args": ["-c", PRINT_TOKEN], "env": env})), LONG)("1")
        };
        write_with_own_path("sh").unwrap();
        let error = write_with_own_path("no-such-plugin").unwrap_err().to_string();
        assert!(error.contains("was not found"), "{error}");
    });
}

#[test]
fn relative_paths_survive_a_change_of_directory() {
    in_own_process(&[], || {
        let server = server();
        let folder = tempfile::tempdir().unwrap();
        std::env::set_current_dir(&folder).unwrap();
        let write_files = |ca: &str| {
            let (certificate, key) = server.client_certificate();
            fs::write(folder.path().join("ca"), ca).unwrap();
            fs::write(folder.path().join("certificate"), certificate.pem()).unwrap();
            fs::write(folder.path().join("key"), key.serialize_pem()).unwrap();
            certificate.der().to_vec()
        };
        write_files(&support::tls::authority("outdated").pem);
        fs::write("token", "from-file").unwrap();
        let cluster = json!({"server": server.url, "certificate-authority": "ca"});
        let user = json!({"tokenFile": "token", "client-certificate": "certificate", "client-key": "key"});
        fs::write("config", kubeconfig_text(&cluster, &user)).unwrap();
        let loaded = Config::from_kubeconfig("config", None).unwrap();

        let renewed = write_files(&server.ca);
        let built = Config::from_url(&server.url).unwrap().with_ca_file("ca");
        let built = built.with_client_certificate_files("certificate", "key");
        let connected =
            writer(built.with_token_source(informer_runtime::client::config::TokenSource::file("token")), LONG);

        std::env::set_current_dir("/").unwrap();
        writer(loaded, LONG)("1").unwrap();
        connected("1").unwrap();
        for request in server.requests() {
            assert_eq!(request.header("authorization"), ["Bearer from-file"]);
            assert_eq!(request.certificate.as_ref(), Some(&renewed));
        }
    });
}

#[test]
fn plugin_without_terminal_gets_neither_stream_and_errors_keep_its_text() {
    // The master of a new pseudo-terminal counts as a terminal too.
    let stderr = in_own_process(&["sh", "-c", r#"exec "$0" "$@" </dev/ptmx"#], || {
        let server = server();
        let script = r#"[ -t 0 ] && input=terminal; echo "input=${input-none} $KUBERNETES_EXEC_INFO" >&2; exit 1"#;
        let error = |config| writer(config, LONG)("1").unwrap_err().to_string();
        let shared = error(with_plugin(&server, script));
        assert!(shared.contains("input=terminal") && shared.contains(r#""interactive":true"#), "{shared}");
        let withheld = error(with_plugin(&server, script).without_terminal());
        assert!(withheld.contains("input=none") && withheld.contains(r#""interactive":false"#), "{withheld}");

        let leaves_a_daemon = format!("(sleep 3; echo from-daemon >&2) & {PRINT_TOKEN}");
        writer(with_plugin(&server, &leaves_a_daemon).without_terminal(), LONG)("1").unwrap();
    });
    assert!(stderr.contains("input=terminal"), "{stderr}");
    assert!(!stderr.contains("input=none") && !stderr.contains("from-daemon"), "{stderr}");
}

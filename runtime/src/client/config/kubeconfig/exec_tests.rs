//! Exec plugins, from the kubeconfig to the header. The plugins are shell scripts.

use crate::client::config::scratch::Scratch;
use crate::client::config::{Config, ConfigErrorKind};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const V1: &str = "client.authentication.k8s.io/v1";
const PRINT_TOKEN: &str = r#"echo '{"status": {"token": "MARKED-token"}}'"#;

/// Loads a kubeconfig whose plugin runs `script` in `dir`. `fields` override those of `exec`.
fn load(dir: &Scratch, script: &str, fields: &Value) -> Config {
    let mut exec = json!({
        "apiVersion": V1, "interactiveMode": "Never", "command": "sh",
        "args": ["-c", format!("cd \"$0\"; {script}"), dir.path(), "--password", "MARKED-flag"],
        "env": [{"name": "CLIENT_SECRET", "value": "MARKED-variable"}],
    });
    exec.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    dir.write("ca", "CA");
    let extensions = json!([{"name": "client.authentication.k8s.io/exec", "extension": {"audience": "x"}}]);
    let text = json!({
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": "https://a", "certificate-authority": "ca", "extensions": extensions}}],
        "users": [{"name": "u", "user": {"exec": exec}}],
    });
    Config::from_kubeconfig(dir.write("config", text.to_string()), Some("c")).unwrap()
}

fn header(config: &Config) -> String {
    config.authorization(false).unwrap().unwrap().expose().to_owned()
}

fn eventually(holds: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    while !holds() {
        assert!(Instant::now() < deadline);
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn plugin_beside_the_kubeconfig_receives_cluster_info_only_on_request() {
    let cluster = json!({"server": "https://a", "certificate-authority-data": "Q0E=", "config": {"audience": "x"}});
    for (version, spec) in [
        (V1.to_owned(), json!({"interactive": false})),
        (format!("{V1}beta1"), json!({"interactive": false, "cluster": cluster})),
    ] {
        let dir = Scratch::new();
        std::os::unix::fs::symlink("/bin/sh", dir.path().join("sh")).unwrap();
        let fields =
            json!({"apiVersion": version, "command": "./sh", "provideClusterInfo": spec.get("cluster").is_some()});
        let config = load(&dir, &format!("printenv KUBERNETES_EXEC_INFO >info; {PRINT_TOKEN}"), &fields);
        assert_eq!(header(&config), "Bearer MARKED-token");
        assert!(!format!("{config:#?}").contains("MARKED"));
        let info: Value = serde_json::from_slice(&std::fs::read(dir.path().join("info")).unwrap()).unwrap();
        assert_eq!(info, json!({"apiVersion": version, "kind": "ExecCredential", "spec": spec}));
    }
}

#[test]
fn expiration_timestamp_causes_a_new_run() {
    let script = r#"echo '{"status": {"token": "'$$'", "expirationTimestamp": "2001-01-01T00:00:00.5+02:00"}}'"#;
    let dir = Scratch::new();
    let config = load(&dir, script, &json!({}));
    let first = header(&config);
    eventually(|| header(&config) != first);
}

#[test]
fn failures_name_the_cause_and_no_secret() {
    let leaks = format!(r#"{PRINT_TOKEN}; printf 'no\n\033 %s %s MARKED-token' "$CLIENT_SECRET" "$2" >&2; exit 3"#);
    for (script, want) in [
        (leaks.as_str(), "failed (exit status: 3); stderr: no \u{fffd} *** *** ***"),
        ("echo MARKED", "did not print an ExecCredential;"),
        ("echo '{apiVersion: MARKED, status: {token: t}}'", "check apiVersion"),
        ("echo '{status: {}}'", "neither a token nor"),
        ("echo '{status: {token: MARKED two}}'", "the token cannot be sent"),
        ("echo '{status: {clientKeyData: MARKED}}'", "only one of"),
        ("echo '{status: {clientKeyData: MARKED, clientCertificateData: MARKED}}'", "client-certificate: "),
        ("echo '{status: {token: t, expirationTimestamp: MARKED}}'", "not RFC 3339"),
        ("exec cat /dev/zero", "wrote more than 1048576 bytes"),
    ] {
        let error = load(&Scratch::new(), script, &json!({})).authorization(false).unwrap_err().to_string();
        assert!(error.contains(want) && !error.contains("MARKED"), "{script}: {error}");
    }
    let missing = load(&Scratch::new(), "", &json!({"command": "./missing", "installHint": "Install\n  it."}));
    assert!(missing.authorization(false).unwrap_err().to_string().ends_with("was not found; Install it."));
}

#[test]
fn plugin_that_hangs_times_out() {
    let dir = Scratch::new();
    let config = load(&dir, "exec sleep 600", &json!({})).with_exec_timeout(Duration::from_millis(50));
    assert!(config.authorization(false).unwrap_err().to_string().ends_with("timed out after 50ms"));
}

#[test]
fn child_of_the_plugin_may_keep_its_pipes_open() {
    let script = format!("while [ -e config ]; do sleep 0.2; done & {PRINT_TOKEN}");
    assert_eq!(header(&load(&Scratch::new(), &script, &json!({}))), "Bearer MARKED-token");
}

#[test]
fn plugin_does_not_run_when_loaded_forbidden_or_overridden() {
    let dir = Scratch::new();
    let config = load(&dir, "touch ran", &json!({}));
    config.check().unwrap();
    assert_eq!(config.clone().forbid_plugins().unwrap_err().kind(), ConfigErrorKind::Unsupported);
    assert_eq!(header(&config.clone().with_token("explicit")), "Bearer explicit");
    assert_eq!(config.with_client_certificate("c", "k").authorization(true).unwrap(), None);
    assert!(!dir.path().join("ran").exists());
}

#[test]
fn timestamps_that_mean_never_are_accepted() {
    for never in ["0001-01-01T00:00:00Z", "9999-12-31T23:59:59Z"] {
        let script = format!("echo '{}'", json!({"status": {"token": "t", "expirationTimestamp": never}}));
        assert_eq!(header(&load(&Scratch::new(), &script, &json!({}))), "Bearer t");
    }
}

#[test]
fn prompt_is_shown_without_a_terminal_and_a_daemon_can_write_after_we_exit() {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    if let Some(path) = std::env::var_os("INFORMER_TEST_KUBECONFIG") {
        return assert_eq!(header(&Config::from_kubeconfig(path, Some("c")).unwrap()), "Bearer MARKED-token");
    }
    let script = r#"await() { until [ -e $1 ] || [ ! -e config ]; do sleep 0.05; done; }
        echo "enter ABCD $CLIENT_SECRET" >&2; await entered
        (await exited; echo one >&2; echo two >&2) &"#;
    let dir = Scratch::new();
    load(&dir, &format!("{script} {PRINT_TOKEN}"), &json!({}));
    let mut program = Command::new(std::env::current_exe().unwrap());
    program.arg("prompt_is_shown_without").env("INFORMER_TEST_KUBECONFIG", dir.path().join("config"));
    let mut program = program.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(program.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().unwrap(), "enter ABCD ***");
    dir.write("entered", "");
    assert!(program.wait().unwrap().success());
    dir.write("exited", "");
    assert_eq!(lines.collect::<Vec<_>>(), ["one", "two"]);
}

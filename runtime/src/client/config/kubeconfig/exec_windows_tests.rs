//! Exec plugins that are batch files.

use crate::client::config::Config;
use crate::client::config::scratch::Scratch;
use serde_json::json;

/// Runs `command` with the folder `bin` as its PATH, and returns the header or the error.
fn log_in(command: &str) -> Result<String, String> {
    let dir = Scratch::new();
    dir.write("bin/cloudlogin.cmd", r#"@echo {"status": {"token": "%1"}}"#);
    dir.write("bin/hostname.cmd", r#"@echo {"status": {"token": "%1"}}"#);
    // gcloud and npm install a script for Git Bash beside the batch file.
    dir.write("bin/cloudlogin", "#!/bin/sh\nexit 1\n");
    let exec = json!({
        "apiVersion": "client.authentication.k8s.io/v1", "interactiveMode": "Never",
        "command": command, "args": ["abc"], "env": [{"name": "Path", "value": dir.path().join("bin")}],
    });
    let text = json!({
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"server": "https://a"}}],
        "users": [{"name": "u", "user": {"exec": exec}}],
    });
    let config = Config::from_kubeconfig(dir.write("config", text.to_string()), Some("c")).unwrap();
    let header = config.authorization(false).map_err(|error| error.to_string())?;
    Ok(header.unwrap().expose().to_owned())
}

#[test]
fn pathext_completes_a_name_or_a_path() {
    for command in ["cloudlogin", "cloudlogin.cmd", "./bin/cloudlogin", r"bin\cloudlogin"] {
        assert_eq!(log_in(command).as_deref(), Ok("Bearer abc"), "{command}");
    }
}

#[test]
fn batch_file_does_not_replace_a_program_of_the_same_name() {
    // The system's hostname.exe rejects the argument.
    let error = log_in("hostname").unwrap_err();
    assert!(error.contains("failed ("), "{error}");
}

#[test]
fn missing_plugin_is_reported() {
    let error = log_in("otherlogin").unwrap_err();
    assert!(error.contains("was not found"), "{error}");
}

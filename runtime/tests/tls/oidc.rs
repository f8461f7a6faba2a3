//! The `oidc` auth provider against a mock issuer.

use crate::mock_server::MockServer;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use informer_runtime::Config;
use serde_json::json;
use std::fs;

const EXPIRED: u64 = 1;
const VALID: u64 = 4_000_000_000;

fn jwt(expires: u64) -> String {
    format!("e30.{}.MARKED", BASE64_URL_SAFE_NO_PAD.encode(json!({"exp": expires}).to_string()))
}

/// Accepts the refresh token `MARKED+1`, with the client's credentials in the form.
fn issuer() -> MockServer {
    MockServer::start(true, |request| match request.body.as_str() {
        "" => (200, json!({"token_endpoint": format!("https://{}/token", request.header("host")[0])})),
        "grant_type=refresh_token&refresh_token=MARKED%2B1&client_id=kube&client_secret=MARKED" => {
            (200, json!({"id_token": jwt(VALID), "refresh_token": "MARKED+2"}))
        }
        body => (400, json!({"error": "invalid_grant", "error_description": body})),
    })
}

fn kubeconfig(issuer: &MockServer, expires: u64, refresh: &str) -> String {
    format!(
        "# This comment, MARKED+1, stays.\ncurrent-context: c\ncontexts: [{{name: c, context: {{cluster: c, user: u}}}}]\n\
         clusters: [{{name: c, cluster: {{server: 'https://127.0.0.1:1'}}}}]\n\
         users: [{{name: u, user: {{auth-provider: {{name: oidc, config: {{client-id: kube, client-secret: MARKED, \
         idp-issuer-url: '{}/dex', idp-certificate-authority-data: {}, id-token: {}, refresh-token: '{refresh}'}}}}}}}}]\n",
        issuer.url,
        BASE64_STANDARD.encode(&issuer.ca),
        jwt(expires),
    )
}

fn load(text: &str) -> (tempfile::TempPath, Config) {
    let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
    fs::write(&path, text).unwrap();
    let config = Config::from_kubeconfig(&path, None).unwrap();
    (path, config)
}

fn assert_valid(config: &Config) {
    assert_eq!(config.authorization(true).unwrap().unwrap().expose(), format!("Bearer {}", jwt(VALID)));
}

#[test]
fn expired_token_is_refreshed_once_and_saved_if_the_file_is_writable() {
    for read_only in [false, true] {
        let issuer = issuer();
        let before = kubeconfig(&issuer, EXPIRED, "MARKED+1");
        let (path, config) = load(&before);
        let mut permissions = fs::metadata(&path).unwrap().permissions();
        if read_only {
            permissions.set_readonly(true);
            fs::set_permissions(&path, permissions.clone()).unwrap();
        }
        assert_valid(&config);
        assert_valid(&config);
        let requests = issuer.requests();
        assert_eq!(requests.len(), 3);
        assert!(requests[0].head.starts_with("GET /dex/.well-known/openid-configuration "));
        assert_eq!(requests[1].header("authorization"), ["Basic a3ViZTpNQVJLRUQ="]);
        let after = if read_only { before } else { kubeconfig(&issuer, VALID, "MARKED+2") };
        assert_eq!(fs::read_to_string(&path).unwrap(), after);
        assert_eq!(fs::metadata(&path).unwrap().permissions(), permissions);
        assert!(!fs::exists(format!("{}.lock", path.display())).unwrap());
    }
}

#[test]
fn token_that_kubectl_saved_meanwhile_is_used_without_the_issuer() {
    let issuer = issuer();
    let (path, config) = load(&kubeconfig(&issuer, EXPIRED, "used"));
    fs::write(&path, kubeconfig(&issuer, VALID, "new")).unwrap();
    assert_valid(&config);
    assert!(issuer.requests().is_empty());
}

#[test]
fn failed_refresh_names_the_cause_and_no_secret() {
    for (refresh, want) in [("MARKED-revoked", "(status 400, invalid_grant); log in again"), ("", "no refresh-token")] {
        let (_path, config) = load(&kubeconfig(&issuer(), EXPIRED, refresh));
        let shown = format!("{:?} {config:?}", config.authorization(false).unwrap_err());
        assert!(shown.contains(want) && !shown.contains("MARKED"), "{shown}");
    }
}

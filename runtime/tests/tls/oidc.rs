//! The `oidc` auth provider against a mock issuer.

use crate::mock_server::{MockServer, Request};
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use informer_runtime::Config;
use serde_json::{Value, json};
use std::time::Duration;
use std::{fs, thread};

const EXPIRED: u64 = 1;
const VALID: u64 = 4_000_000_000;

fn jwt(expires: u64) -> String {
    format!("e30.{}.MARKED", BASE64_URL_SAFE_NO_PAD.encode(json!({"exp": expires}).to_string()))
}

/// Accepts the refresh token `MARKED+1`, with the client's credentials in the form.
fn issuer() -> MockServer {
    MockServer::start(true, respond)
}

/// Gives a refresh time to overlap with something else.
fn slow_issuer() -> MockServer {
    MockServer::start(true, |request| {
        thread::sleep(Duration::from_millis(50));
        respond(request)
    })
}

fn respond(request: &Request) -> (u16, Value) {
    match request.body.as_str() {
        "" => (200, json!({"token_endpoint": format!("https://{}/token", request.header("host")[0])})),
        "grant_type=refresh_token&refresh_token=MARKED%2B1&client_id=kube&client_secret=MARKED" => {
            (200, json!({"id_token": jwt(VALID), "refresh_token": "MARKED+2"}))
        }
        body => (400, json!({"error": "invalid_grant", "error_description": body})),
    }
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

#[test]
#[cfg(unix)]
fn concurrent_configs_spend_the_refresh_token_once_through_any_link() {
    let issuer = slow_issuer();
    let folder = tempfile::tempdir().unwrap();
    let paths = ["file", "file", "hard", "soft"].map(|name| folder.path().join(name));
    fs::write(&paths[0], kubeconfig(&issuer, EXPIRED, "MARKED+1")).unwrap();
    fs::hard_link(&paths[0], &paths[2]).unwrap();
    std::os::unix::fs::symlink(&paths[0], &paths[3]).unwrap();
    let configs = paths.each_ref().map(|path| Config::from_kubeconfig(path, None).unwrap());
    thread::scope(|scope| configs.iter().for_each(|config| drop(scope.spawn(|| assert_valid(config)))));
    assert_eq!(issuer.requests().len(), 3);
    for path in paths {
        assert_eq!(fs::read_to_string(path).unwrap(), kubeconfig(&issuer, VALID, "MARKED+2"));
    }
}

#[test]
#[cfg(unix)]
fn lock_file_beside_a_symbolic_link_is_respected() {
    let issuer = issuer();
    let folder = tempfile::tempdir().unwrap();
    let [file, link, lock] = ["file", "link", "link.lock"].map(|name| folder.path().join(name));
    let text = kubeconfig(&issuer, EXPIRED, "MARKED+1");
    fs::write(&file, &text).unwrap();
    std::os::unix::fs::symlink(&file, &link).unwrap();
    fs::write(&lock, "").unwrap();
    // The second gets the unsaved tokens from the first.
    [(); 2].map(|()| Config::from_kubeconfig(&link, None).unwrap()).iter().for_each(assert_valid);
    assert_eq!((fs::read_to_string(file).unwrap(), lock.exists(), issuer.requests().len()), (text, true, 3));
}

#[test]
fn refresh_that_outlives_its_request_is_saved_before_the_config_is_gone() {
    use informer_runtime::client::api::ApiRequest;
    use informer_runtime::client::transport::request::Outgoing;
    use informer_runtime::client::transport::route::Route;

    let issuer = slow_issuer();
    let (path, config) = load(&kubeconfig(&issuer, EXPIRED, "MARKED+1"));
    let route = Route::new(config.insecure(true), Default::default()).unwrap();
    let request = ApiRequest::get(&"nodes".parse().unwrap(), &informer_core::Key::new("", "a")).unwrap();
    _ = route.authorize_blocking(&Outgoing::call(route.config(), &request, false).unwrap(), Duration::ZERO);
    drop(route);
    assert_eq!(fs::read_to_string(&path).unwrap(), kubeconfig(&issuer, VALID, "MARKED+2"));
}

#[test]
fn missing_or_empty_id_token_is_saved_in_any_style() {
    let issuer = issuer();
    let flow = kubeconfig(&issuer, EXPIRED, "MARKED+1");
    for entry in ["", "id-token: '', ", "id-token: null, ", "id-token: , "] {
        let flow = flow.replace(&format!("id-token: {}, ", jwt(EXPIRED)), entry);
        let settings = flow.split_once("config: {").unwrap().1.split_once('}').unwrap().0.replace(", ", "\n     ");
        let other = "- {name: other, user: {auth-provider: {config: {id-token: '', refresh-token: other}}}}";
        let start = flow.split_once("users:").unwrap().0;
        let block = format!(
            "{start}users:\n{other}\n- name: u\n  user:\n   auth-provider:\n    name: oidc\n    config:\n     {settings}\n"
        );
        let json = format!("{:#}", serde_saphyr::from_str::<Value>(&block).unwrap());
        for text in [flow, block.replace('\n', "\r\n"), block, json] {
            let (path, config) = load(&text);
            assert_valid(&config);
            let mut expected: Value = serde_saphyr::from_str(&text.replace("MARKED+1", "MARKED+2")).unwrap();
            let user = expected["users"].as_array_mut().unwrap().last_mut().unwrap();
            user["user"]["auth-provider"]["config"]["id-token"] = jwt(VALID).into();
            let saved = fs::read_to_string(&path).unwrap();
            assert_eq!(serde_saphyr::from_str::<Value>(&saved).unwrap(), expected);
            assert_eq!(serde_json::from_str::<Value>(&saved).is_ok(), text.starts_with('{'));
        }
    }
}

#[test]
fn discovery_follows_redirects_but_not_to_http_or_for_ever() {
    for (location, want) in [
        ("https://HOST/moved", "Bearer"),
        ("//HOST/moved", "Bearer"),
        ("/moved#part", "Bearer"),
        ("../../moved", "Bearer"),
        ("http://HOST/moved", "is not https"),
        ("/again", "redirects too often"),
    ] {
        let issuer = MockServer::start(true, move |request| match request.head.split(' ').nth(1) {
            Some("/moved" | "/token") => respond(request),
            _ => (302, json!({"location": location.replace("HOST", request.header("host")[0])})),
        });
        let (_path, config) = load(&kubeconfig(&issuer, EXPIRED, "MARKED+1"));
        let said = config.authorization(false).map_or_else(|error| error.to_string(), |it| it.unwrap().expose().into());
        assert!(said.contains(want), "{location}: {said}");
    }
}

#[test]
fn requests_to_the_issuer_have_the_user_agent() {
    for custom in [None, Some("site-operator/1.0"), Some("opérateur/1.0")] {
        let issuer = issuer();
        let (_path, mut config) = load(&kubeconfig(&issuer, EXPIRED, "MARKED+1"));
        if let Some(custom) = custom {
            config = config.with_user_agent(custom);
        }
        assert_valid(&config);
        let expected = custom.unwrap_or(concat!("informer/", env!("CARGO_PKG_VERSION")));
        let requests = issuer.requests();
        assert_eq!(requests.iter().map(|request| request.header("user-agent")).collect::<Vec<_>>(), [[expected]; 3]);
    }
}

/// Runs itself again in a process whose `HTTP_PROXY` fails every request.
#[test]
#[cfg(target_os = "linux")]
fn without_proxy_applies_to_the_issuer() {
    const IS_CHILD: &str = "INFORMER_TEST_OIDC_PROXY";
    if std::env::var_os(IS_CHILD).is_none() {
        let proxy = MockServer::start(false, |_| (502, json!({})));
        let mut child = std::process::Command::new(std::env::current_exe().unwrap());
        child.args([thread::current().name().unwrap(), "--exact"]).env(IS_CHILD, "");
        let output =
            child.env("HTTP_PROXY", &proxy.url).env_remove("NO_PROXY").env_remove("no_proxy").output().unwrap();
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(report.contains(" 1 passed"), "{report}");
        return;
    }

    let mut issuer = MockServer::start(false, |request| match request.body.as_str() {
        "" => (200, json!({"token_endpoint": format!("http://{}/token", request.header("host")[0])})),
        _ => respond(request),
    });
    // On Linux this address reaches the mock on 127.0.0.1. A loopback address would bypass the proxy.
    issuer.url = format!("http://0.0.0.0:{}", issuer.address.port());
    let text = kubeconfig(&issuer, EXPIRED, "MARKED+1");

    let (_path, proxied) = load(&text);
    let error = proxied.authorization(false).unwrap_err().to_string();
    assert!(error.contains("status 502"), "{error}");
    let (_path, direct) = load(&text);
    assert_valid(&direct.without_proxy());
}

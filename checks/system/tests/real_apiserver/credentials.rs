//! Informers and writers behind a CONNECT proxy, with an exec plugin whose tokens expire within seconds.

use crate::harness::{Cluster, eventually};
use crate::network::quick;
use crate::watcher::Watcher;
use informer_core::reflector::reason;
use informer_runtime::client::config::Impersonation;
use informer_runtime::informers::informer::InformerSpec;
use informer_runtime::{Config, Error};
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;
use std::fs;
use std::path::Path;
use std::process::Command;
use test_support::MockProxy;
use test_support::Proxy;
use test_support::http::Endpoint;

const NAMESPACE: &str = "plugin";

/// Signs a service account token with a key that the server trusts, because TokenRequest issues none shorter than ten minutes.
/// The server allows 60 s of clock skew, so the token works for 5 s. Files in its folder switch the plugin's behaviour.
const PLUGIN: &str = r#"
cd "$0"
if [ -e fail ]; then echo "your login has ended" >&2; exit 1; fi
encode() { openssl base64 -A | tr '+/' '-_' | tr -d =; }
now=$(date +%s)
signed=$(printf '{"alg":"RS256"}' | encode).$(printf '{"exp":%s,%s' $((now - 55)) "$CLAIMS" | encode)
token=$signed.$(printf %s "$signed" | openssl dgst -sha256 -sign signer.key | encode)
echo "$token" >>tokens
expiry=\"$(date -u -d @$((now + 4)) +%FT%TZ 2>/dev/null || date -u -r $((now + 4)) +%FT%TZ)\"
if [ -e hide-expiry ]; then expiry=null; fi
printf '{"status":{"token":"%s","expirationTimestamp":%s}}' "$token" "$expiry"
"#;

fn plugin_config(cluster: &Cluster, folder: &Path, proxy: &MockProxy) -> Config {
    let post = |path: String, body: serde_json::Value| cluster.admin().must("POST", &path, &body.to_string());
    let account = post(format!("/api/v1/namespaces/{NAMESPACE}/serviceaccounts"), json!({"metadata": {"name": "app"}}));
    let binding = json!({
        "metadata": {"name": "app"},
        "roleRef": {"kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": "app"}],
    });
    post(format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{NAMESPACE}/rolebindings"), binding);
    let issuer = "https://kubernetes.default.svc";
    let claims = json!({
        "iss": issuer, "aud": [issuer], "sub": format!("system:serviceaccount:{NAMESPACE}:app"),
        "kubernetes.io": {"namespace": NAMESPACE, "serviceaccount": {"name": "app", "uid": account["metadata"]["uid"]}},
    });
    let pki = cluster.kubeconfig("../pki");
    let text = json!({
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {
            "server": format!("https://{}", cluster.address()),
            "certificate-authority": pki.join("ca.crt"),
            "proxy-url": proxy.url("http"),
        }}],
        "users": [{"name": "u", "user": {"exec": {
            "apiVersion": "client.authentication.k8s.io/v1", "interactiveMode": "Never",
            "command": "sh", "args": ["-c", PLUGIN, folder],
            "env": [{"name": "CLAIMS", "value": claims.to_string()[1..]}],
        }}}],
    });
    fs::write(folder.join("config"), text.to_string()).unwrap();
    Config::from_kubeconfig(folder.join("config"), Some("c")).unwrap()
}

/// A function that creates a ConfigMap on each runtime.
fn writers(config: &Config) -> impl Fn() -> Vec<Result<ConfigMap, Error>> + use<> {
    let map: ConfigMap = serde_json::from_value(json!({"metadata": {"generateName": "m-"}})).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let tokio = informer_tokio::Client::connect(config.clone()).unwrap();
    let blocking = informer_blocking::Client::connect(config.clone()).unwrap();
    let smol = informer_smol::Client::connect(config.clone()).unwrap();
    move || {
        vec![
            runtime.block_on(tokio.api::<ConfigMap>().create(NAMESPACE, &map)),
            smol::block_on(smol.api::<ConfigMap>().create(NAMESPACE, &map)),
            blocking.api::<ConfigMap>().create(NAMESPACE, &map),
        ]
    }
}

#[test]
#[ignore = "needs a real API server"]
fn informers_and_writers_survive_expiring_tokens_and_a_failing_plugin_behind_a_proxy() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name| folder.path().join(name);
    // The server's own key is for ES256, whose signatures openssl does not write in the form of a JWT.
    assert!(
        Command::new("openssl")
            .args(["genrsa", "-out"])
            .arg(file("signer.key"))
            .arg("2048")
            .status()
            .unwrap()
            .success()
    );
    let cluster = Cluster::start("plugin", &[&format!("--service-account-key-file={}", file("signer.key").display())]);
    cluster.namespace(NAMESPACE);
    let network = Proxy::to(cluster.address());
    let proxy = MockProxy::start(network.address(), None);
    let config = plugin_config(&cluster, folder.path(), &proxy);
    let write = writers(&config);
    let watchers = Watcher::<ConfigMap>::synced_pair(&config, Some(NAMESPACE), || InformerSpec::new().tuning(quick()));
    let everything_works = || {
        eventually("every writer succeeds", || {
            write().into_iter().collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string())
        });
        watchers.iter().for_each(|watcher| watcher.agrees_with(&cluster.admin()));
    };
    let wait_for_expiry = || {
        let tokens = fs::read_to_string(file("tokens")).unwrap();
        let holder = Endpoint(cluster.config("admin").with_token(tokens.lines().last().unwrap()));
        eventually("the server rejects the newest token", || match holder.ask("GET", "/api", "").status {
            401 => Ok(()),
            status => Err(status.to_string()),
        });
    };
    everything_works();

    // The token is replaced because of its announced expiry. Watches stay open.
    let requests = || watchers.iter().map(Watcher::requests).collect::<Vec<_>>();
    let before = requests();
    wait_for_expiry();
    fs::write(file("hide-expiry"), "").unwrap();
    everything_works();
    assert_eq!(requests(), before);

    // Only a 401 reveals that the next token has expired, and the plugin then fails.
    fs::write(file("fail"), "").unwrap();
    wait_for_expiry();
    for result in write() {
        let error = result.unwrap_err().to_string();
        assert!(error.contains("your login has ended"), "{error}");
    }
    network.cut();
    watchers.iter().for_each(|watcher| watcher.fails(reason::CREDENTIALS, 1));
    fs::remove_file(file("fail")).unwrap();
    everything_works();
    assert!(proxy.tunnels().len() >= 4 * watchers.len(), "each informer and writer connects twice");
    watchers.into_iter().for_each(Watcher::stop);

    let mut auditor = Impersonation::new("auditor");
    auditor.uid = Some("7".into());
    auditor.extra.insert("example.com/team".into(), vec!["a".into()]);
    for result in writers(&cluster.config("admin").with_impersonation(auditor))() {
        let error = result.unwrap_err().to_string();
        assert!(error.contains(r#"User "auditor" cannot create"#), "{error}");
    }
}

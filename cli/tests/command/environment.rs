//! Connection settings that come from the environment of the process.

#[path = "../../../runtime/tests/adapters/mock_server.rs"]
mod mock_server;

use super::*;
use mock_server::MockServer;
use serde_json::json;
use test_support::MockProxy;

#[test]
fn context_flag_https_proxy_and_system_roots_are_obeyed() {
    let [server, stranger] = [(); 2].map(|()| MockServer::start(true, |_| (403, json!({}))));
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("right"), &server.ca).unwrap();
    std::fs::write(folder.path().join("wrong"), &stranger.ca).unwrap();
    // The 403 shows that the request arrived. A CA in the kubeconfig replaces the system roots.
    for (roots, ca, want) in
        [("right", "", "Forbidden"), ("wrong", "", "CertificateError"), ("right", "wrong", "CertificateError")]
    {
        let kubeconfig = json!({
            "contexts": [{"name": "c", "context": {"cluster": "c"}}],
            "clusters": [{"name": "c", "cluster": {"server": "https://api.test", "certificate-authority": ca}}],
        });
        std::fs::write(folder.path().join("config"), kubeconfig.to_string()).unwrap();
        for runtime in ["tokio", "smol", "blocking"] {
            let proxy = MockProxy::start(server.address, None);
            let mut command = informer(&["watch", "pods", "-o", "json", "--context", "c", "--runtime", runtime]);
            command.env_clear().envs([
                ("KUBECONFIG", "config"),
                ("SSL_CERT_FILE", roots),
                ("HTTPS_PROXY", &proxy.url("http")),
            ]);
            let mut child = command.current_dir(&folder).stdout(Stdio::piped()).spawn().unwrap();
            let mut watch = Running { lines: BufReader::new(child.stdout.take().unwrap()).lines(), child };
            let error = std::iter::repeat_with(|| watch.json()).find(|record| record["type"] == "error").unwrap();
            assert_eq!(error["reason"], want, "{runtime}: {error}");
            assert_eq!(proxy.tunnels()[0], "api.test:443");
        }
    }
}

//! Kubeconfigs that are passed as strings.

use super::tests::{HTTPS, single};
use crate::client::config::scratch::Scratch;
use crate::client::config::{Config, ConfigErrorKind, MAX_KUBECONFIG};

const EXEC: &str = "exec: {apiVersion: client.authentication.k8s.io/v1, command: plugin, args: [swordfish]}";
const OIDC: &str = "auth-provider: {name: oidc, config: {id-token: swordfish}}";

#[test]
fn kubeconfig_str_loads_inline_credentials_and_nothing_from_the_environment() {
    let cluster = format!("{HTTPS}, certificate-authority-data: Q0E=");
    let text = single(&cluster, "token: swordfish, client-certificate-data: Q1JU, client-key-data: S0VZ");
    let config = Config::from_kubeconfig_str(&text, None).unwrap();
    assert_eq!((config.server.authority().as_str(), config.namespace.as_str()), ("10.0.0.1:6443", "web"));
    assert_eq!(config.authorization(false).unwrap().unwrap().expose(), "Bearer swordfish");
    assert_eq!((config.tls.ca.as_deref(), config.tls.client_cert.as_deref()), (Some(&b"CA"[..]), Some(&b"CRT"[..])));
    assert_eq!(config.tls.files, Default::default());
    let proxy = |config: &Config| {
        config.proxy.select(&config.server, |name| (name == "HTTPS_PROXY").then(|| "env:1".into())).unwrap()
    };
    assert!(proxy(&config).is_none());

    let config =
        Config::from_kubeconfig_str(&single(&format!("{HTTPS}, proxy-url: 'http://own:1'"), ""), Some("ctx")).unwrap();
    assert!(config.authorization(false).unwrap().is_none());
    assert_eq!(proxy(&config).unwrap().to_string(), "http://own:1");
}

#[test]
fn kubeconfig_str_refuses_programs_and_files_by_field() {
    let http = "server: 'http://10.0.0.1'";
    let with_ca = format!("{HTTPS}, certificate-authority: /swordfish");
    let with_both = format!("{with_ca}, certificate-authority-data: Q0E=");
    for (cluster, user, field) in [
        (&*with_ca, "", "certificate-authority"),
        (&with_both, "", "certificate-authority"),
        #[cfg(unix)]
        ("server: 'unix:/swordfish'", "", "server"),
        #[cfg(unix)]
        ("server: ' HTTP+UNIX://%2Fswordfish'", "", "server"),
        #[cfg(unix)]
        ("server: 'http+unix://%2Fswordfish/?a=b'", "", "server"),
        (HTTPS, "client-certificate: /swordfish, client-key-data: S0VZ", "client-certificate"),
        (HTTPS, "client-certificate-data: Q1JU, client-key: swordfish", "client-key"),
        (HTTPS, "token: swordfish, tokenFile: /swordfish", "tokenFile"),
        (http, "tokenFile: /swordfish", "tokenFile"),
        (HTTPS, EXEC, "exec"),
        (HTTPS, OIDC, "auth-provider"),
    ] {
        let error = Config::from_kubeconfig_str(&single(cluster, user), None).unwrap_err();
        let opt_in =
            if field == "auth-provider" { "Config::from_kubeconfig" } else { "Config::from_trusted_kubeconfig_str" };
        let text = error.to_string();
        assert!(text.contains(&format!("field {field}: ")) && text.ends_with(opt_in), "{text}");
        assert!(text.starts_with("kubeconfig string: ") && !text.contains("swordfish"), "{text}");
        assert_eq!(error.kind(), ConfigErrorKind::Unsupported);
    }
}

#[test]
fn kubeconfig_str_ignores_the_entries_of_other_contexts() {
    let text = single(HTTPS, "token: t, tokenFile: ''") + &format!("- name: other\n  user: {{{EXEC}}}\n");
    assert!(Config::from_kubeconfig_str(&text, None).unwrap().plugin.is_none());
}

#[test]
fn trusted_kubeconfig_str_allows_files_and_exec_but_no_auth_provider() {
    let folder = Scratch::new();
    let user = format!("tokenFile: '{}'", folder.write("token", "from-file").display());
    let config = Config::from_trusted_kubeconfig_str(&single(HTTPS, &user), None).unwrap();
    assert_eq!(config.authorization(false).unwrap().unwrap().expose(), "Bearer from-file");
    assert!(Config::from_trusted_kubeconfig_str(&single(HTTPS, EXEC), None).unwrap().plugin.is_some());
    let error = Config::from_trusted_kubeconfig_str(&single(HTTPS, OIDC), None).unwrap_err().to_string();
    assert!(error.contains("field auth-provider: "), "{error}");
}

#[test]
fn invalid_kubeconfig_str_gives_a_cause_and_no_secret() {
    let aliases: String = (1..12).map(|n| format!("a{n}: &a{n} [{}]\n", format!("*a{}, ", n - 1).repeat(9))).collect();
    let bomb = format!(
        "a0: &a0 [swordfish]\n{aliases}clusters: [{{name: c, cluster: {{extensions: [{{extension: *a11}}]}}}}]"
    );
    for (text, context, expected) in [
        (String::new(), None, "has no current-context"),
        (single(HTTPS, "token: swordfish"), Some("other"), "there is no context \"other\""),
        (single(HTTPS, "token: [swordfish]"), None, "does not have the form of a kubeconfig"),
        (single(HTTPS, "client-certificate-data: Q1JU, client-key-data: swordfish!"), None, "is not base64"),
        (single("server: 'https://me:swordfish@a'", ""), None, "credentials do not belong in the address"),
        ("swordfish".into(), None, "kubeconfig"),
        (bomb, None, "kubeconfig"),
        ("#".repeat(MAX_KUBECONFIG as usize + 1), None, "is larger than 16777216 bytes"),
    ] {
        let error = Config::from_kubeconfig_str(&text, context).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("swordfish"), "{error}");
    }
}

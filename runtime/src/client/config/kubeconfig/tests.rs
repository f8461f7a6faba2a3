use super::*;
use crate::client::config::scratch::Scratch;
use std::error::Error;

/// A kubeconfig of one context "ctx" (cluster "cl", user "me") with these fields.
pub(super) fn single(cluster: &str, user: &str) -> String {
    format!(
        "apiVersion: v1\nkind: Config\ncurrent-context: ctx\n\
         contexts:\n- name: ctx\n  context:\n    cluster: cl\n    user: me\n    namespace: web\n\
         clusters:\n- name: cl\n  cluster: {{{cluster}}}\n\
         users:\n- name: me\n  user: {{{user}}}\n"
    )
}

pub(super) const HTTPS: &str = "server: 'https://10.0.0.1:6443'";

fn load(text: &str) -> Result<Config, ConfigError> {
    load_context(text, None)
}

fn load_context(text: &str, context: Option<&str>) -> Result<Config, ConfigError> {
    let dir = Scratch::new();
    let path = dir.write("config", text);
    let place = format!("kubeconfig {path:?}: ");
    Config::from_kubeconfig(&path, context).map_err(|error| {
        let text = error.to_string();
        assert!(text.starts_with(&place), "every error names its file: {text}");
        ConfigError::new(error.kind(), text.replace(&place, ""))
    })
}

fn message(text: &str) -> String {
    load(text).unwrap_err().to_string()
}

fn user_error(user: &str) -> String {
    let text = message(&single(HTTPS, user));
    text.strip_prefix("user \"me\": ").unwrap_or_else(|| panic!("every error names the user: {text}")).to_owned()
}

fn cluster_error(cluster: &str) -> String {
    let text = message(&single(cluster, ""));
    text.strip_prefix("cluster \"cl\": ").unwrap_or_else(|| panic!("every error names the cluster: {text}")).to_owned()
}

#[test]
fn context_resolves_its_cluster_user_and_namespace() {
    let cluster = "server: 'https://10.0.0.1/k8s', tls-server-name: api, certificate-authority-data: Q0E=";
    let config = load(&single(cluster, "token: t0")).unwrap();
    assert_eq!(config.server.to_string(), "https://10.0.0.1/k8s");
    assert_eq!(config.tls.ca.as_deref(), Some(&b"CA"[..]));
    assert_eq!(config.tls.server_name.as_deref(), Some("api"));
    assert_eq!(config.namespace, "web");
    assert_eq!(config.authorization(false).unwrap().unwrap().expose(), "Bearer t0");
    assert!(config.origin.ends_with(r#"context "ctx" (cluster "cl", user "me")"#), "{}", config.origin);
}

#[test]
fn yaml_1_1_booleans_and_numeric_tokens_are_accepted() {
    let config = load(&single("server: 'https://a', insecure-skip-tls-verify: yes", "token: 0123")).unwrap();
    assert!(config.tls.insecure);
    assert_eq!(config.authorization(false).unwrap().unwrap().expose(), "Bearer 0123");
}

#[test]
fn json_works_with_tabs_and_a_byte_order_mark() {
    let text = "\u{feff}{\n\t\"current-context\": \"c\",\n\t\"contexts\": [{\"name\": \"c\", \"context\": {\"cluster\": \"k\"}}],\
                \n\t\"clusters\": [{\"name\": \"k\", \"cluster\": {\"server\": \"http://a\"}}], \"users\": null}";
    let config = load(text).unwrap();
    assert_eq!((config.server.host(), config.namespace.as_str()), ("a", "default"));
}

#[test]
fn unknown_fields_are_ignored() {
    let text =
        single(HTTPS, "token: t, extensions: [{name: x, extension: {a: [1]}}]") + "preferences: {}\nnew: [1, {a: b}]\n";
    assert!(load(&text).is_ok());
}

#[test]
fn another_context_can_be_chosen_by_name() {
    let text = "contexts: [{name: a, context: {cluster: a}}, {name: b, context: {cluster: b}}]\n\
                clusters: [{name: a, cluster: {server: 'http://a'}}, {name: b, cluster: {server: 'http://b'}}]\n";
    assert_eq!(load_context(text, Some("b")).unwrap().server.host(), "b");
    let error = load_context(text, Some("c")).unwrap_err().to_string();
    assert_eq!(error, r#"there is no context "c"; name another one, there are "a", "b""#);
    assert_eq!(
        message(text),
        "has no current-context; choose one with `kubectl config use-context` or by name, there are \"a\", \"b\""
    );
}

#[test]
fn dangling_reference_error_lists_the_known_names() {
    let text = "current-context: x\ncontexts: [{name: ctx, context: {cluster: cl}}]\n";
    assert_eq!(
        message(text),
        r#"current-context: there is no context "x"; choose one with `kubectl config use-context`, there is "ctx""#
    );
    let text = text.replace("current-context: x", "current-context: ctx");
    assert_eq!(message(&text), r#"context "ctx": field cluster: there is no cluster "cl"; there are none"#);
    let text = single(HTTPS, "").replace("user: me", "user: you");
    assert_eq!(message(&text), r#"context "ctx": field user: there is no user "you"; there is "me""#);
    let text = single(HTTPS, "").replace("    cluster: cl\n", "");
    assert_eq!(message(&text), r#"context "ctx": field cluster: is not set; name one of the clusters"#);
    let many: String = (0..14).map(|n| format!("- {{name: c{n:02}, context: {{cluster: x}}}}\n")).collect();
    assert!(message(&format!("contexts:\n{many}")).ends_with(r#""c09" and 4 more"#));
}

#[test]
fn half_empty_entries_are_ignored_and_a_repeated_name_is_an_error() {
    let text =
        single(HTTPS, "") + "- name: out\n  user:\n- name: bare\n- user: {}\n-\n- {name: old, user: {exec: {}}}\n";
    assert_eq!(load(&text).unwrap().namespace, "web");
    let twice = "users: [{name: me, user: {}}, {name: me, user: {}}]";
    assert_eq!(message(twice), "user \"me\" is defined twice; remove one");
}

#[test]
fn invalid_cluster_error_gives_the_cause() {
    assert_eq!(cluster_error(""), "field server: is not set; write https://host:port");
    assert!(
        cluster_error("server: 'ftp://a'").starts_with("field server: server address \"ftp://a\": the scheme must")
    );
    let error = cluster_error(&format!("{HTTPS}, proxy-url: 'ftp://u:MARKED@proxy'"));
    assert!(error.starts_with("field proxy-url: the proxy scheme must be"), "{error}");
    assert!(!error.contains("MARKED"), "{error}");
    let error = cluster_error(&format!("{HTTPS}, certificate-authority-data: 'Q0E=', insecure-skip-tls-verify: true"));
    assert!(error.contains("contradict each other; remove one"), "{error}");
    let error = cluster_error(&format!("{HTTPS}, certificate-authority-data: 'Q0*='"));
    assert!(error.starts_with("field certificate-authority-data: is not base64 (character 2, "), "{error}");
    let error = cluster_error(&format!("{HTTPS}, certificate-authority: missing.pem"));
    assert!(error.starts_with("field certificate-authority: cannot read ") && error.contains("missing.pem"), "{error}");
}

#[test]
fn bare_host_and_port_uses_https_if_the_cluster_has_tls_settings() {
    assert_eq!(load(&single("server: 'a:8080'", "")).unwrap().server.to_string(), "http://a:8080");
    let tls = "server: 'a:8080', insecure-skip-tls-verify: true";
    assert_eq!(load(&single(tls, "")).unwrap().server.to_string(), "https://a:8080");
}

#[test]
fn invalid_user_error_gives_the_cause() {
    let cases = [
        ("exec: {apiVersion: v1, command: aws, args: [MARKED]}", "field exec: apiVersion must be"),
        ("auth-provider: {name: gcp, config: {x: MARKED}}", "field auth-provider: \"gcp\" is not supported"),
        ("exec: {apiVersion: client.authentication.k8s.io/v1}", "field exec: command is not set"),
        ("exec: {}, auth-provider: {}", "has both exec and auth-provider"),
        ("auth-provider: {name: oidc}", "field auth-provider: config has no idp-issuer-url"),
        (r#"as: "a\r\nb: c""#, "the impersonated user is not valid"),
        ("token: MARKED, as-groups: [g]", "impersonation needs a username"),
        ("token: MARKED, as-user-extra: {a: [b]}", "impersonation needs a username"),
        ("token: MARKED, username: me, password: MARKED", "has both a token and a username; keep one"),
        ("password: MARKED", "field password: there is no username for it"),
        ("client-key-data: TUFSS0VE", "has a client-key and no client-certificate"),
        ("client-certificate-data: Q0E=", "has a client-certificate and no client-key"),
        (
            "client-certificate-data: Q0E=, client-key-data: 'MARKED!'",
            "field client-key-data: is not base64 (character 6",
        ),
        (
            "client-certificate-data: Q0E=, client-key-data: MARKE",
            "field client-key-data: is not base64 (it is cut off",
        ),
        ("client-certificate-data: Q0E=, client-key-data: /w==", "field client-key: is not PEM (DER?)"),
        ("client-certificate: none.crt, client-key: none.key", "field client-certificate: cannot read "),
    ];
    for (user, want) in cases {
        let error = user_error(user);
        assert!(error.starts_with(want), "{user}: {error}");
        assert!(!error.contains("MARKED"), "{error}");
    }
}

#[test]
fn empty_fields_count_as_absent() {
    let user = "token: '', tokenFile: '', username: '', password: '', client-key-data: '', as: '', as-groups: []";
    let config = load(&single(&format!("{HTTPS}, proxy-url: ''"), user)).unwrap();
    assert!(config.authorization(false).unwrap().is_none());
    assert!(config.tls.client_key.is_none());
}

#[test]
fn passwords_are_sent_as_basic() {
    let config = load(&single(HTTPS, "username: Aladdin, password: open sesame")).unwrap();
    assert_eq!(config.authorization(false).unwrap().unwrap().expose(), "Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==");
}

#[test]
fn a_server_without_tls_gets_no_credentials() {
    let config = load(&single("server: 'http://a'", "token: t, client-key: none.key")).unwrap();
    assert!(config.authorization(false).unwrap().is_none());
    assert!(config.tls_config().unwrap().is_none());
}

#[test]
fn paths_are_relative_to_the_folder_of_the_file_and_base64_may_have_white_space() {
    let dir = Scratch::new();
    dir.write("pki/ca.crt", "ca");
    dir.write("pki/me.crt", "cert");
    dir.write("pki/token", "from the file\n");
    let user = "client-certificate: pki/me.crt, client-key: unread, client-key-data: \"S0 V\\n Z\", tokenFile: pki/token, token: spare";
    let path = dir.write("config", single(&format!("{HTTPS}, certificate-authority: pki/ca.crt"), user));
    let config = Config::from_kubeconfig(&path, None).unwrap();
    assert_eq!(config.tls.ca.as_deref(), Some(&b"ca"[..]));
    assert_eq!(config.tls.client_cert.as_deref(), Some(&b"cert"[..]));
    assert_eq!(config.tls.client_key.as_ref().unwrap().expose(), "KEY");
    assert_eq!(config.token.current(false).unwrap().unwrap().expose(), "from the file");
}

#[test]
fn first_file_that_defines_an_entry_wins() {
    let dir = Scratch::new();
    dir.write("b/ca.crt", "of b");
    let first = dir.write("a/config", "current-context: ctx\nusers: [{name: me, user: {token: first}}]\n");
    let second =
        dir.write("b/config", single(&format!("{HTTPS}, certificate-authority: ca.crt"), "token: second, exec: {}"));
    let merged = Merged::read([first.as_path(), second.as_path()]).unwrap();
    let config = merged.config(None).unwrap();
    assert_eq!(config.authorization(false).unwrap().unwrap().expose(), "Bearer first");
    assert_eq!(config.tls.ca.as_deref(), Some(&b"of b"[..]));
    let merged = Merged::read([second.as_path(), first.as_path()]).unwrap();
    let error = merged.config(None).unwrap_err().to_string();
    assert!(error.starts_with(&format!("kubeconfig {second:?}: user \"me\": field exec: ")), "{error}");
}

#[test]
fn invalid_kubeconfig_error_names_line_and_field() {
    assert!(message("").starts_with("has no current-context") && message(" \n").ends_with("there are none"));
    assert!(message("kind: Pod\napiVersion: v1\n").starts_with("field kind: is not Config"));
    let error = message(&single(HTTPS, "").replace("cluster: {", "cluster: [").replace("6443'}", "6443']"));
    assert!(error.starts_with("field cluster (line 12, column "), "{error}");
    let error = message("kind: Config\ncurrent-context: [b]\n");
    assert!(error.starts_with("field current-context (line 2, column 18)"), "{error}");
    let error = message(&single("server: 'https://a', insecure-skip-tls-verify: maybe", ""));
    assert!(error.contains("(line 12, column "), "{error}");
    let dir = Scratch::new();
    let path = dir.write("config", b"\xff\xfea");
    let error = Config::from_kubeconfig(&path, None).unwrap_err().to_string();
    assert_eq!(error, format!("kubeconfig {path:?}: is neither UTF-8 nor UTF-16 text; save it as UTF-8"));
    let error = Config::from_kubeconfig("/nonexistent/config", None).unwrap_err();
    assert_eq!(error.kind(), ConfigErrorKind::File);
    assert!(error.to_string().starts_with("kubeconfig: cannot read \"/nonexistent/config\": "), "{error}");
    assert!(error.source().is_none(), "the message is self-contained");
}

#[test]
fn no_error_shows_a_secret_wherever_the_file_breaks() {
    let good = "apiVersion: v1\nkind: Config\ncurrent-context: ctx\n\
        contexts:\n- name: ctx\n  context: {cluster: cl, user: me}\n\
        clusters:\n- name: cl\n  cluster:\n    server: https://a\n    insecure-skip-tls-verify: true\n\
        users:\n- name: me\n  user:\n    token: MARKED-token\n    client-key-data: MARKED+key\n    password: MARKED-password\n    exec:\n      env:\n      - MARKED-env\n";
    let dir = Scratch::new();
    let mut refused = 0;
    let breaks =
        ["\t", "[", "{", "}", "\"", "'", "*", "&", "!x ", "- ", "\0", "<<: ", "? ", ": ", "| ", "%", "MARKED-x: "];
    for (at, _) in good.char_indices() {
        for with in breaks {
            let mut text = good.to_owned();
            text.insert_str(at, with);
            let Err(error) = Config::from_kubeconfig(dir.write("c", &text), None) else { continue };
            refused += 1;
            let mut link: Option<&dyn Error> = Some(&error);
            while let Some(error) = link {
                let shown = format!("{error} {error:?} {error:#?}");
                assert!(!shown.contains("MARKED"), "{with:?} at {at}: {shown}");
                link = error.source();
            }
        }
    }
    assert!(refused > 1_000, "too few edits made the file invalid: {refused}");
    // Wrong types: the parser would quote the value.
    for text in [
        "users: MARKED",
        "users: [MARKED]",
        "users: [{name: a, user: MARKED}]",
        "[MARKED]",
        "MARKED",
        "MARKED: [",
        "clusters: [{name: a, cluster: {insecure-skip-tls-verify: MARKED}}]",
        "{\"users\": \"MARKED\"}",
        "users: [{name: a, user: {token: [MARKED]}}]",
        "a: *MARKED",
        "users: [{name: a, user: {as-groups: MARKED}}]",
    ] {
        let error = load(text).unwrap_err();
        assert!(!format!("{error} {error:?}").contains("MARKED"), "{error}");
    }
}

#[test]
fn hostile_files_end_in_errors() {
    let deep = format!("users: {}", "[".repeat(50_000));
    assert_eq!(load(&deep).unwrap_err().kind(), ConfigErrorKind::Syntax);
    let mut bomb = String::from("a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n");
    for n in 1..12 {
        let alias = format!("*a{}", n - 1);
        bomb += &format!("a{n}: &a{n} [{}]\n", [alias.as_str(); 10].join(", "));
    }
    assert_eq!(load(&bomb).unwrap_err().kind(), ConfigErrorKind::Syntax);
    let deep = format!("{{\"users\": {}", "[".repeat(50_000));
    assert_eq!(load(&deep).unwrap_err().kind(), ConfigErrorKind::Syntax);
}

#[test]
fn utf8_keeps_its_byte_order_mark_for_writing_back() {
    assert_eq!(super::parse::decode("\u{feff}a: b".into()).unwrap(), "\u{feff}a: b");
}

#[test]
fn utf16_is_read_in_both_byte_orders() {
    let text = format!("\u{feff}{}", single(HTTPS, "as: zoë🙂").replace('\n', "\r\n"));
    for order in [u16::to_le_bytes, u16::to_be_bytes] {
        let bytes: Vec<u8> = text.encode_utf16().flat_map(order).collect();
        let config = Config::from_kubeconfig(Scratch::new().write("config", bytes), None).unwrap();
        assert_eq!(config.impersonation.unwrap().user, "zoë🙂");
    }
}

#[test]
fn last_repeated_key_and_first_document_count() {
    let text = single(HTTPS, "token: old, token: new");
    for text in [
        format!("current-context: other\n{text}"),
        format!("# a\n---\n{text}--- # b\nusers: [\n"),
        format!("{text}...\nkind: Pod\n"),
    ] {
        assert_eq!(load(&text).unwrap().authorization(false).unwrap().unwrap().expose(), "Bearer new");
    }
    assert!(message(r#"{"current-context": "a", "current-context": "b"}"#).contains("no context \"b\""));
}

#[test]
fn editing_mistakes_are_named_with_their_line() {
    let text = single(HTTPS, "token: MARKED");
    for (text, want) in [
        (text.replace("    user", "\tuser"), "line 8 is indented with a tab"),
        (text.replace("  ", "\u{a0}\u{a0}"), "line 6 has a no-break space"),
        (text.replace("kind: ", "kind:\u{a0}"), "line 2 has a no-break space"),
        (text.replace("  user: {", "\u{a0} user: {"), "line 15 has a no-break space"),
        (format!("```yaml\n{text}```\n"), "line 1 is a Markdown code fence"),
        ("{\"a\": \"https://a\",\n  // mine\n  \"current-context\": \"c\"}".into(), "line 2 has a comment"),
        ("{ /* mine */ \"current-context\": \"c\"}".into(), "line 1 has a comment"),
    ] {
        let error = message(&text);
        assert!(error.contains(want) && !error.contains("MARKED"), "{error}");
    }
}

#[test]
fn space_around_a_token_and_a_leftover_key_are_ignored() {
    let config = load(&single(HTTPS, "token: 't ', client-key: gone.key")).unwrap();
    assert_eq!(config.authorization(false).unwrap().unwrap().expose(), "Bearer t");
}

#[test]
fn query_and_fragment_of_the_server_are_dropped() {
    for server in ["https://a:6443/base?timeout=32s", "https://a:6443/base/#x", "https://a:6443/base?as=me@b"] {
        let config = load(&single(&format!("server: '{server}'"), "")).unwrap();
        assert_eq!(config.server.to_string(), "https://a:6443/base");
    }
    assert!(!cluster_error("server: 'https://me:MARKED?x@a'").contains("MARKED"));
}

#[test]
fn yaml_with_thousands_of_contexts_loads() {
    let entries = |entry: &str| {
        String::from_iter((0..6_000).map(|n| format!("- name: n{n}\n{}", entry.replace('#', &n.to_string()))))
    };
    let clusters =
        entries("  cluster:\n    server: https://c#\n    certificate-authority-data: *ca\n    tls-server-name: a\n");
    let users = entries("  user:\n    token: t#\n    as: me\n    as-groups: [a, b, c, d, e, f, g, h, i, j]\n");
    let contexts = entries("  context:\n    cluster: n#\n    user: n#\n    namespace: web\n");
    let text = format!("ca: &ca Q0E=\nclusters:\n{clusters}users:\n{users}contexts:\n{contexts}");
    assert_eq!(load_context(&text, Some("n5999")).unwrap().server.host(), "c5999");
}

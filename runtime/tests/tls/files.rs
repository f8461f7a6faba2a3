//! Certificate files that change at run time. A client that reads its CA only once fails for good after a rotation.

use super::*;
use informer_runtime::client::config::HttpVersion;
use informer_runtime::client::transport::tls::TlsSource;
use std::path::PathBuf;

/// A temporary folder that is deleted on drop.
struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Self {
        Folder(tempfile::tempdir().unwrap())
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.0.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    }
}

fn source(config: &Config) -> TlsSource {
    TlsSource::new(config, HttpVersion::Http1).unwrap().expect("https")
}

fn https() -> Config {
    Config::from_url("https://127.0.0.1:1").unwrap()
}

/// Connects to a new server with this identity, and returns the greeting or the error.
fn next(source: &TlsSource, identity: &Identity, clients: Option<&Authority>) -> Result<String, String> {
    let server = Server::start(identity, clients);
    let outcome = greet_with(source.current(), &https(), server.port);
    server.thread.join().unwrap();
    outcome
}

#[test]
fn ca_file_is_reread_only_when_it_changes() {
    let folder = Folder::new();
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let identity = new.issue(&["127.0.0.1"], |_| ());
    let source = source(&https().with_ca_file(folder.write("ca.crt", &old.pem)));
    assert!(next(&source, &identity, None).unwrap_err().contains("unknown CA"));
    assert!(Arc::ptr_eq(&source.current(), &source.current()));
    folder.write("ca.crt", &new.pem);
    assert_eq!(next(&source, &identity, None), Ok("hello".into()));
}

#[cfg(unix)]
#[test]
fn symlink_swap_of_a_mounted_volume_is_followed() {
    let folder = Folder::new();
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    for (name, ca) in [("..1", &old), ("..2", &new)] {
        std::fs::create_dir(folder.0.path().join(name)).unwrap();
        std::fs::write(folder.0.path().join(name).join("ca.crt"), &ca.pem).unwrap();
    }
    let point_to = |name: &str| {
        std::os::unix::fs::symlink(folder.0.path().join(name), folder.0.path().join("next")).unwrap();
        std::fs::rename(folder.0.path().join("next"), folder.0.path().join("..data")).unwrap();
    };
    point_to("..1");
    let source = source(&https().with_ca_file(folder.0.path().join("..data").join("ca.crt")));
    point_to("..2");
    assert_eq!(next(&source, &new.issue(&["127.0.0.1"], |_| ()), None), Ok("hello".into()));
}

#[test]
fn half_written_ca_file_is_ignored_and_named_in_the_next_failure() {
    let folder = Folder::new();
    let (old, new) = (Authority::new("old"), Authority::new("new"));
    let source = source(&https().with_ca_file(folder.write("ca.crt", &old.pem)));
    let before = source.current();
    folder.write("ca.crt", &new.pem[..new.pem.len() / 2]);
    assert_eq!(next(&source, &old.issue(&["127.0.0.1"], |_| ()), None), Ok("hello".into()));
    assert!(Arc::ptr_eq(&before, &source.current()));
    let failure = std::io::Error::other(rustls::Error::from(rustls::CertificateError::UnknownIssuer));
    let line = source.failed(&failure);
    assert!(
        line.contains("unknown CA") && line.contains("(older files are in use: server https://127.0.0.1:1: "),
        "{line}"
    );
    assert!(line.contains("certificate-authority: PEM block 1 is broken"), "{line}");
    folder.write("ca.crt", &new.pem);
    assert_eq!(next(&source, &new.issue(&["127.0.0.1"], |_| ()), None), Ok("hello".into()));
    assert!(!source.failed(&failure).contains("older files"));
}

#[test]
fn deleted_ca_file_keeps_its_last_contents() {
    let folder = Folder::new();
    let ca = Authority::new("cluster");
    let path = folder.write("ca.crt", &ca.pem);
    let source = source(&https().with_ca_file(&path));
    std::fs::remove_file(&path).unwrap();
    assert_eq!(next(&source, &ca.issue(&["127.0.0.1"], |_| ()), None), Ok("hello".into()));
}

#[test]
fn renewed_client_certificate_is_used_once_its_key_is_written() {
    let folder = Folder::new();
    let (ca, users) = (Authority::new("cluster"), Authority::new("users"));
    let server = ca.issue(&["127.0.0.1"], |_| ());
    let old = users.issue(&["me"], expired);
    let new = users.issue(&["me"], |_| ());
    let cert = folder.write("tls.crt", &old.cert);
    let key = folder.write("tls.key", &old.key);
    let config = https().with_ca(ca.pem.clone()).with_client_certificate_files(cert, key);
    assert!(config.has_certificate());
    let source = source(&config);
    let refusal = next(&source, &server, Some(&users)).unwrap_err();
    assert!(refusal.contains("it has expired"), "{refusal}");
    let before = source.current();
    folder.write("tls.crt", &new.cert);
    assert!(Arc::ptr_eq(&before, &source.current()), "a certificate without its key is not used");
    folder.write("tls.key", &new.key);
    assert_eq!(next(&source, &server, Some(&users)), Ok("hello".into()));
}

#[test]
fn files_are_reread_after_a_failure_even_if_they_look_unchanged() {
    let folder = Folder::new();
    let source = source(&https().with_ca_file(folder.write("ca.crt", &Authority::new("cluster").pem)));
    let before = source.current();
    source.suspect();
    let after = source.current();
    assert!(!Arc::ptr_eq(&before, &after));
    assert!(Arc::ptr_eq(&after, &source.current()), "once");
}

#[test]
fn kubeconfig_paths_are_watched_unless_inline_data_overrides_them() {
    let folder = Folder::new();
    let (ca, users) = (Authority::new("cluster"), Authority::new("users"));
    let me = users.issue(&["me"], |_| ());
    folder.write("ca.crt", &ca.pem);
    folder.write("me.crt", &me.cert);
    folder.write("me.key", &me.key);
    let kubeconfig = |cluster: &str, user: &str| {
        let path = folder.write(
            "config",
            &format!(
                "current-context: x\ncontexts: [{{name: x, context: {{cluster: x, user: x}}}}]\n\
                 clusters: [{{name: x, cluster: {{server: 'https://127.0.0.1:1', {cluster}}}}}]\n\
                 users: [{{name: x, user: {{{user}}}}}]\n"
            ),
        );
        Config::from_kubeconfig(path, None).unwrap().tls.files
    };
    let files = kubeconfig("certificate-authority: ca.crt", "client-certificate: me.crt, client-key: me.key");
    let at = |name: &str| Some(folder.0.path().join(name));
    assert_eq!((files.ca, files.client_cert, files.client_key), (at("ca.crt"), at("me.crt"), at("me.key")));
    let data = "LS0tLS1CRUdJTg==";
    let files = kubeconfig(
        &format!("certificate-authority: ca.crt, certificate-authority-data: {data}"),
        &format!(
            "client-certificate: me.crt, client-certificate-data: {data}, client-key: me.key, client-key-data: {data}"
        ),
    );
    assert_eq!(files, Default::default());
}

/// A reload must not block callers that can continue with the current configuration.
#[cfg(unix)]
#[test]
fn hanging_reload_does_not_block_other_callers() {
    let folder = Folder::new();
    let ca = Authority::new("cluster");
    let path = folder.write("ca.crt", &ca.pem);
    let source = Arc::new(source(&https().with_ca_file(&path)));
    std::fs::remove_file(&path).unwrap();
    // Opening a pipe waits for a writer.
    assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
    let hanging = Arc::clone(&source);
    let reader = std::thread::spawn(move || hanging.current());
    // These calls would block if the reload held a lock while it reads.
    source.suspect();
    let failure = std::io::Error::other("x");
    assert_eq!(source.failed(&failure), "x");
    std::fs::write(&path, &ca.pem).unwrap();
    reader.join().unwrap();
}

#[test]
fn broken_blocks_of_a_ca_bundle_are_skipped() {
    let ca = Authority::new("cluster");
    let without_end = "-----BEGIN CERTIFICATE-----\nQ0E=\n";
    let not_base64 = "-----BEGIN CERTIFICATE-----\n*\n-----END CERTIFICATE-----\n";
    for broken in [without_end, not_base64] {
        let source = source(&https().with_ca(format!("{broken}{}{broken}", ca.pem)));
        assert_eq!(next(&source, &ca.issue(&["127.0.0.1"], |_| ()), None), Ok("hello".into()));
    }
}

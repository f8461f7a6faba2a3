//! The operator negotiates a key exchange that the built-in provider lacks, as a server and as a client.

use rustls::NamedGroup::X25519MLKEM768;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection};
use std::io::{BufRead, BufReader};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{fs, sync::mpsc, thread};

/// The operator's process, whose API server is `listener`. Both have the certificate `identity`.
struct Running {
    child: Child,
    listener: TcpListener,
    identity: rcgen::CertifiedKey<rcgen::KeyPair>,
    _folder: tempfile::TempDir,
}

impl Running {
    fn start(arguments: &str) -> Running {
        let identity = rcgen::generate_simple_self_signed(["127.0.0.1".into()]).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let cluster =
            format!("{{server: 'https://{}', certificate-authority: tls.crt}}", listener.local_addr().unwrap());
        let context = "current-context: a\ncontexts: [{name: a, context: {cluster: a}}]";
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("config"), format!("{context}\nclusters: [{{name: a, cluster: {cluster}}}]"))
            .unwrap();
        fs::write(folder.path().join("tls.crt"), identity.cert.pem()).unwrap();
        fs::write(folder.path().join("tls.key"), identity.signing_key.serialize_pem()).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_operator-on-aws-lc"));
        command.args(arguments.split(' ')).args(["--kubeconfig", "config"]).current_dir(&folder).env_clear();
        Running { child: command.stderr(Stdio::piped()).spawn().unwrap(), listener, identity, _folder: folder }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

#[test]
fn webhook_server_uses_the_installed_provider() {
    let mut running = Running::start("webhooks --listen 127.0.0.1:0 --cert-dir .");
    let mut log = BufReader::new(running.child.stderr.take().unwrap()).lines();
    let address = log.find_map(|line| Some(line.unwrap().split_once("serving webhooks on ")?.1.to_string())).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(running.identity.cert.der().clone()).unwrap();
    let builder = ClientConfig::builder_with_provider(default_provider().into());
    let config =
        builder.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots).with_no_client_auth();
    let mut tls = ClientConnection::new(config.into(), "127.0.0.1".try_into().unwrap()).unwrap();
    tls.complete_io(&mut TcpStream::connect(address).unwrap()).unwrap();
    assert_eq!(tls.negotiated_key_exchange_group().unwrap().name(), X25519MLKEM768);
}

#[test]
fn client_of_main_uses_the_installed_provider() {
    let running = Running::start("run");
    let listener = running.listener.try_clone().unwrap();
    let (sender, accepted) = mpsc::channel();
    thread::spawn(move || sender.send(listener.accept().unwrap().0));
    let chain = vec![running.identity.cert.der().clone()];
    let key = running.identity.signing_key.serialize_der().try_into().unwrap();
    let builder = ServerConfig::builder_with_provider(default_provider().into());
    let config = builder
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .unwrap();
    let mut tls = ServerConnection::new(config.into()).unwrap();
    tls.complete_io(&mut accepted.recv_timeout(Duration::from_secs(60)).unwrap()).unwrap();
    assert_eq!(tls.negotiated_key_exchange_group().unwrap().name(), X25519MLKEM768);
}

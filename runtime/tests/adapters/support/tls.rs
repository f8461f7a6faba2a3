//! A certificate authority that is generated when the test runs, and a proxy that terminates TLS.

use crate::harness::IS_BLOCKING;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, Mutex};
use test_support::{Acceptor, splice_in_turns};

/// The protocols that the HTTP/1.1 test servers offer. The blocking adapter is also offered HTTP/2, which it must decline.
pub(crate) const ALPN: &[&str] = if IS_BLOCKING { &["h2", "http/1.1"] } else { &["http/1.1"] };

pub(crate) struct Authority {
    pub(crate) pem: String,
    issuer: Issuer<'static, KeyPair>,
}

pub(crate) fn authority(name: &str) -> Authority {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, name);
    let pem = params.self_signed(&key).unwrap().pem();
    Authority { pem, issuer: Issuer::new(params, key) }
}

impl Authority {
    /// A certificate for this machine and its key, both PEM.
    pub(crate) fn issue(&self) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let names = vec!["127.0.0.1".to_string(), "localhost".to_string()];
        let certificate = CertificateParams::new(names).unwrap().signed_by(&key, &self.issuer).unwrap();
        (certificate.pem(), key.serialize_pem())
    }

    /// A server configuration. If `clients` is given, it requires a client certificate from that CA.
    pub(crate) fn server(&self, alpn: &[&str], clients: Option<&Authority>) -> Arc<ServerConfig> {
        let (certificate, key) = self.issue();
        let chain = vec![CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()];
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
        #[expect(deprecated, reason = "the tests need no post-quantum key exchange")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider));
        let builder = builder.with_safe_default_protocol_versions().unwrap();
        let builder = match clients {
            None => builder.with_no_client_auth(),
            Some(ca) => {
                let mut roots = RootCertStore::empty();
                roots.add(CertificateDer::from_pem_slice(ca.pem.as_bytes()).unwrap()).unwrap();
                let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
                builder.with_client_cert_verifier(verifier.build().unwrap())
            }
        };
        let mut config = builder.with_single_cert(chain, key).unwrap();
        config.alpn_protocols = alpn.iter().map(|name| name.as_bytes().to_vec()).collect();
        Arc::new(config)
    }
}

/// Terminates TLS on a new port and forwards to `upstream`. The threads end with the test process.
pub(crate) fn tls_proxy(authority: &Authority, upstream: SocketAddr) -> SocketAddr {
    changing_tls_proxy(Arc::new(Mutex::new(authority.server(ALPN, None))), upstream)
}

/// Like [`tls_proxy`], but reads `config` again for each connection.
pub(crate) fn changing_tls_proxy(config: Arc<Mutex<Arc<ServerConfig>>>, upstream: SocketAddr) -> SocketAddr {
    let acceptor = Acceptor::threaded(move |socket| {
        let tls = ServerConnection::new(Arc::clone(&config.lock().unwrap())).unwrap();
        splice_in_turns(StreamOwned::new(tls, &socket), &socket, TcpStream::connect(upstream)?)
    });
    acceptor.detach()
}

#[test]
fn tls_proxy_waits_for_a_slow_handshake() {
    use std::io::ErrorKind::{TimedOut, WouldBlock};

    let (_listener, upstream) = test_support::listen();
    let client = TcpStream::connect(tls_proxy(&authority("cluster"), upstream)).unwrap();
    client.set_read_timeout(Some(std::time::Duration::from_millis(200))).unwrap();
    let read = client.peek(&mut [0]).map_err(|error| error.kind());
    assert!(matches!(read, Err(TimedOut | WouldBlock)), "{read:?}");
}

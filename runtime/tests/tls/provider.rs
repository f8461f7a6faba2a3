//! The built-in crypto provider against rustls's own, and the choice of a provider.

use super::certificates::{fixture, trusting};
use super::*;
use rustls::crypto::CryptoProvider;
use rustls::{Connection, ServerConfig};

pub(crate) fn built_in() -> CryptoProvider {
    CryptoProvider::clone(trusting(&fixture("rsa-ca")).tls_config().unwrap().unwrap().crypto_provider())
}

/// A server with the certificate and key in `pem`, which demands a client certificate from `ca`.
pub(crate) fn server(provider: CryptoProvider, pem: &str, ca: &str) -> ServerConfig {
    let certificate = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
    let provider = Arc::new(provider);
    let mut roots = rustls::RootCertStore::empty();
    roots.add(certificate(ca)).unwrap();
    let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone()).build().unwrap();
    let builder = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).unwrap();
    builder.with_client_cert_verifier(clients).with_single_cert(vec![certificate(pem)], key).unwrap()
}

/// Runs the handshake in memory.
pub(crate) fn connect(config: &Config, server: ServerConfig) -> Result<[Connection; 2], rustls::Error> {
    let tls = config.tls_config().unwrap().unwrap();
    let mut client = rustls::ClientConnection::new(tls, server_name(config).unwrap())?.into();
    let mut server = rustls::ServerConnection::new(server.into())?.into();
    for _ in 0..3 {
        receive(&mut server, &send(&mut client, b""))?;
        receive(&mut client, &send(&mut server, b""))?;
    }
    assert!(!client.is_handshaking() && !server.is_handshaking());
    Ok([client, server])
}

fn send(from: &mut Connection, plain: &[u8]) -> Vec<u8> {
    from.writer().write_all(plain).unwrap();
    let mut records = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut records).unwrap();
    }
    records
}

fn receive(to: &mut Connection, mut records: &[u8]) -> Result<Vec<u8>, rustls::Error> {
    let mut plain = Vec::new();
    while !records.is_empty() {
        to.read_tls(&mut records).unwrap();
        let len = to.process_new_packets()?.plaintext_bytes_to_read();
        to.reader().take(len as u64).read_to_end(&mut plain).unwrap();
    }
    Ok(plain)
}

#[test]
fn every_suite_and_group_interoperates_and_rejects_damaged_records() {
    let damages: [fn(&mut Vec<u8>); 4] = [
        |record| record[5] ^= 1,
        |record| *record.last_mut().unwrap() ^= 1,
        |record| *record = record.repeat(2),
        |record| *record = vec![23, 3, 3, 0, 1, 0],
    ];
    let data: Vec<u8> = (0..=250).cycle().take(40_000).collect();
    for &suite in ring::ALL_CIPHER_SUITES {
        let name = if suite.usable_for_signature_algorithm(rustls::SignatureAlgorithm::RSA) { "rsa" } else { "p256" };
        let pem = fixture(name);
        let ca = fixture(&format!("{name}-ca"));
        let config = trusting(&ca).with_client_certificate(&*pem, &*pem);
        for (&group, damage) in ring::ALL_KX_GROUPS.iter().cycle().zip(damages) {
            let theirs =
                CryptoProvider { cipher_suites: vec![suite], kx_groups: vec![group], ..rustls_ring_provider() };
            let [mut client, mut server] = connect(&config, server(theirs, &pem, &ca)).unwrap();
            assert_eq!(client.negotiated_cipher_suite().unwrap().suite(), suite.suite());
            assert_eq!(receive(&mut server, &send(&mut client, &data)).unwrap(), data);
            assert_eq!(receive(&mut client, &send(&mut server, &data)).unwrap(), data);
            let [first, second] = [(); 2].map(|()| send(&mut client, &[0; 32]));
            assert_ne!(first[13..29], second[13..29], "{suite:?} reuses a nonce");
            let mut record = send(&mut server, b"hello");
            damage(&mut record);
            assert_eq!(receive(&mut client, &record), Err(rustls::Error::DecryptError), "{suite:?}");
        }
    }
}

#[test]
fn p384_and_ed25519_keys_sign_and_verify() {
    let ca = Authority::new("cluster");
    for algorithm in [&rcgen::PKCS_ECDSA_P384_SHA384, &rcgen::PKCS_ED25519] {
        let key = KeyPair::generate_for(algorithm).unwrap();
        let certificate = CertificateParams::new(["127.0.0.1".into()]).unwrap().signed_by(&key, &ca.issuer).unwrap();
        let pem = certificate.pem() + &key.serialize_pem();
        let config = trusting(&ca.pem).with_client_certificate(&*pem, &*pem);
        let [_, server] = connect(&config, server(rustls_ring_provider(), &pem, &ca.pem)).unwrap();
        assert_eq!(server.peer_certificates().unwrap()[0], *certificate.der());
    }
}

#[test]
fn explicit_provider_wins_over_the_process_default() {
    // The default is global, so the test runs in a process of its own.
    if std::env::var_os("INFORMER_TEST_CHILD").is_none() {
        let mut test = std::process::Command::new(std::env::current_exe().unwrap());
        let output = test.arg("explicit_provider_wins").env("INFORMER_TEST_CHILD", "1").output().unwrap();
        return assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
    }
    let config = trusting(&fixture("rsa-ca"));
    let used = |config: &Config| config.tls_config().unwrap().unwrap().crypto_provider().clone();
    used(&config);
    rustls_ring_provider().install_default().expect("we install no default");
    assert!(Arc::ptr_eq(&used(&config), CryptoProvider::get_default().unwrap()));
    let explicit = Arc::new(rustls_ring_provider());
    assert!(Arc::ptr_eq(&used(&config.with_crypto_provider(explicit.clone())), &explicit));
}

#[test]
fn config_stays_unwind_safe() {
    let config = trusting("").with_crypto_provider(built_in());
    assert!(std::panic::catch_unwind(|| config.check()).unwrap().is_ok());
    assert!(std::panic::catch_unwind(move || config.check()).unwrap().is_ok());
}

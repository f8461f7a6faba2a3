//! Certificates and keys that Go and rustls alone treat differently.

use super::provider::{built_in, connect, server};
use super::*;

pub(crate) fn fixture(name: &str) -> String {
    std::fs::read_to_string(format!("{}/tests/tls/fixtures/{name}.pem", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

pub(crate) fn trusting(ca: &str) -> Config {
    Config::from_url("https://127.0.0.1").unwrap().with_ca(ca)
}

#[test]
fn server_certificate_in_the_trust_file_is_accepted_if_name_dates_and_usage_fit() {
    type Change = fn(&mut CertificateParams);
    let cases: [(&str, Change, &str); 5] = [
        ("127.0.0.1", |_| (), "hello"),
        ("elsewhere", |_| (), "is not for \"127.0.0.1\""),
        ("127.0.0.1", expired, "expired at 2004"),
        ("127.0.0.1", |params| params.not_before = date_time_ymd(2399, 1, 1), "not valid before 2399"),
        (
            "127.0.0.1",
            |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth],
            "InvalidPurpose",
        ),
    ];
    let ca = Authority::new("cluster");
    for is_ca in [IsCa::ExplicitNoCa, IsCa::Ca(BasicConstraints::Unconstrained)] {
        for (name, change, want) in cases {
            let leaf = ca.issue(&[name], |params| {
                params.is_ca = is_ca;
                change(params);
            });
            let (Ok(said) | Err(said)) = Server::start(&leaf, None).try_with(&trusting(&leaf.cert));
            assert!(said.contains(want), "{said}");
        }
    }
}

#[test]
fn server_certificate_in_the_trust_file_vouches_for_no_sibling_and_needs_its_key() {
    let ca = Authority::new("cluster");
    let [listed, sibling] = [(); 2].map(|()| ca.issue(&["127.0.0.1"], |_| ()));
    let config = trusting(&listed.cert);
    assert!(Server::start(&sibling, None).refuses(&config).contains("unknown CA"));
    let without_key = Identity { cert: listed.cert, key: sibling.key };
    assert!(Server::start(&without_key, None).refuses(&config).contains("lacks its certificate's key"));
}

#[test]
fn trusted_certificate_signs_for_others_only_as_a_valid_ca() {
    type Change = fn(&mut CertificateParams);
    let cases: [(Change, &str); 8] = [
        (|params| params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1)), "hello"),
        (|params| params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)), "pathlen"),
        (|params| params.is_ca = IsCa::ExplicitNoCa, "is not a CA"),
        (|params| params.is_ca = IsCa::NoCa, "is not a CA"),
        (expired, "the issuer of the server's certificate expired at 2004"),
        (|params| params.not_before = date_time_ymd(2399, 1, 1), "not valid before 2399"),
        (|params| params.key_usages = vec![rcgen::KeyUsagePurpose::DigitalSignature], "keyCertSign"),
        (|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth], "serverAuth"),
    ];
    let [(root, root_key), (middle, middle_key)] = ["root", "middle"].map(|name| {
        let mut params = CertificateParams::new([name.into()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        (params, KeyPair::generate().unwrap())
    });
    let valid =
        Authority { pem: root.self_signed(&root_key).unwrap().pem(), issuer: Issuer::new(root.clone(), root_key) };
    let pem = middle.signed_by(&middle_key, &valid.issuer).unwrap().pem();
    let middle = Authority { pem, issuer: Issuer::new(middle, middle_key) };
    let [direct, mut indirect] = [&valid, &middle].map(|ca| ca.issue(&["127.0.0.1"], |_| ()));
    indirect.cert += &middle.pem;
    for (change, want) in cases {
        let mut params = root.clone();
        change(&mut params);
        let changed = params.self_signed(valid.issuer.key()).unwrap().pem();
        for (leaf, trusted, want) in [
            (&indirect, changed.clone(), want),
            (&direct, changed.clone(), if want == "pathlen" { "hello" } else { want }),
            (&indirect, changed + &valid.pem, "hello"),
        ] {
            let (Ok(said) | Err(said)) = Server::start(leaf, None).try_with(&trusting(&trusted));
            assert!(said.contains(want), "{want}: {said}");
        }
    }
}

#[test]
fn version_1_client_certificate_is_loaded_and_matched_with_its_key() {
    let load = |key| trusting(&fixture("rsa-ca")).with_client_certificate(fixture("rsa-v1"), fixture(key)).tls_config();
    assert!(load("rsa").unwrap().unwrap().client_auth_cert_resolver.has_certs());
    assert!(load("p256").unwrap_err().to_string().contains("is not the key of"));
}

#[test]
fn key_is_read_whatever_its_pem_label() {
    for (name, label) in [("rsa", "RSA PRIVATE"), ("p256", "EC PRIVATE")] {
        let pem = fixture(name);
        let ca = fixture(&format!("{name}-ca"));
        for wrong in ["PRIVATE", "RSA PRIVATE", "EC PRIVATE", "ECDSA PRIVATE"] {
            for provider in [built_in(), rustls_ring_provider()] {
                let config = trusting(&ca).with_client_certificate(&*pem, pem.replace(label, wrong));
                connect(&config.with_crypto_provider(provider), server(rustls_ring_provider(), &pem, &ca)).unwrap();
            }
        }
    }
}

#[cfg(feature = "extra-ecdsa")]
#[test]
fn p521_and_ecdsa_with_sha512_work_and_still_reject_a_wrong_ca() {
    for name in ["p256-sha512", "p384-sha512", "p521-sha256", "p521-sha512"] {
        let pem = fixture(name);
        let ca = fixture(&format!("{name}-ca"));
        let mut provider = built_in();
        provider.kx_groups.retain(|group| group.name() == rustls::NamedGroup::secp521r1);
        connect(&trusting(&ca).with_client_certificate(&*pem, &*pem), server(provider, &pem, &ca)).unwrap();
    }
    let ca = fixture("p521-sha256-ca");
    let error = connect(&trusting(&ca), server(built_in(), &fixture("p521-sha512"), &ca)).unwrap_err();
    assert_eq!(error, rustls::CertificateError::BadSignature.into());
}

#[test]
fn provider_without_sha512_names_the_feature() {
    let (pem, ca) = (fixture("p384-sha512"), fixture("p384-sha512-ca"));
    let config = trusting(&ca).with_crypto_provider(rustls_ring_provider());
    let error = explain(&connect(&config, server(built_in(), &pem, &ca)).unwrap_err());
    assert!(error.contains("extra-ecdsa"), "{error}");
}

#[test]
fn ca_with_a_large_path_length_or_an_unusual_extended_key_usage_is_accepted() {
    const BASIC_CONSTRAINTS: &[u64] = &[2, 5, 29, 19];
    const EXTENDED_KEY_USAGE: &[u64] = &[2, 5, 29, 37];
    let server_auth = [0x06, 8, 0x2b, 6, 1, 5, 5, 7, 3, 1];
    // 2.25 and a UUID.
    let uuid = [&[0x06, 20, 0x69, 0x83][..], &[0xff; 17], &[0x7f]].concat();
    let sequence = |parts: &[&[u8]]| [&[0x30, parts.concat().len() as u8][..], &parts.concat()].concat();
    let is_ca = [0x01, 1, 0xff];
    let cases = [
        (BASIC_CONSTRAINTS, sequence(&[&is_ca, &[0x02, 2, 1, 0]]), "hello"),
        (BASIC_CONSTRAINTS, sequence(&[&is_ca, &[0x02, 4, 0x7f, 0xff, 0xff, 0xff]]), "hello"),
        (EXTENDED_KEY_USAGE, sequence(&[&uuid, &server_auth]), "hello"),
        (EXTENDED_KEY_USAGE, sequence(&[&[0x06, 1, 0x2a], &server_auth]), "hello"),
        (EXTENDED_KEY_USAGE, sequence(&[&uuid]), "serverAuth"),
    ];
    for (id, value, want) in cases {
        let mut params = CertificateParams::new(["root".into()]).unwrap();
        if id != BASIC_CONSTRAINTS {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        }
        params.custom_extensions.push(rcgen::CustomExtension::from_oid_content(id, value.clone()));
        let key = KeyPair::generate().unwrap();
        let ca = Authority { pem: params.self_signed(&key).unwrap().pem(), issuer: Issuer::new(params, key) };
        let leaf = ca.issue(&["127.0.0.1"], |_| ());
        let (Ok(said) | Err(said)) = Server::start(&leaf, None).try_with(&trusting(&ca.pem));
        assert!(said.contains(want), "{value:x?}: {said}");
    }
}

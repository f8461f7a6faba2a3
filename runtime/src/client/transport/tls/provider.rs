//! Chooses the rustls crypto provider, and defines the built-in one.
//!
//! The built-in provider connects the `ring` crate to rustls's provider traits. rustls has such a provider behind its `ring`
//! feature, but a library cannot enable that: Cargo unifies features, and with both `ring` and `aws-lc-rs` on,
//! `ClientConfig::builder()` panics anywhere in the program. A default feature of ours would not help either, because manifests
//! with `default-features = false` must keep TLS. rustls 0.24 moves its providers into crates; `rustls-ring` can then replace
//! everything here except `extra_ecdsa`.
//!
//! No primitive is implemented here. The tests run every cipher suite and key exchange against rustls's own provider.

#[cfg(feature = "extra-ecdsa")]
mod extra_ecdsa;
mod hash;
mod key_exchange;
mod record;
mod signing;

use crate::client::config::TlsSettings;
use hash::{SHA256, SHA384};
use record::{AES_128_GCM, AES_256_GCM, CHACHA20_POLY1305};
use ring::rand::{SecureRandom as _, SystemRandom};
use rustls::crypto::tls12::PrfUsingHmac;
use rustls::crypto::tls13::HkdfUsingHmac;
use rustls::crypto::{
    CipherSuiteCommon, CryptoProvider, GetRandomFailed, KeyExchangeAlgorithm, SecureRandom, WebPkiSupportedAlgorithms,
};
use rustls::{CipherSuite, SignatureScheme as Scheme, SupportedCipherSuite, Tls12CipherSuite, Tls13CipherSuite};
use std::sync::Arc;
use webpki::ring as verify;

/// The provider in the settings, else the process default, else the built-in one. Never installs a default.
pub(super) fn choose(settings: &TlsSettings) -> Arc<CryptoProvider> {
    settings.provider.as_ref().map_or_else(default_crypto_provider, |provider| Arc::clone(&provider.0))
}

/// The process default, else the built-in provider.
pub fn default_crypto_provider() -> Arc<CryptoProvider> {
    CryptoProvider::get_default().cloned().unwrap_or_else(|| Arc::new(built_in()))
}

fn built_in() -> CryptoProvider {
    CryptoProvider {
        cipher_suites: SUITES.to_vec(),
        kx_groups: vec![
            &key_exchange::X25519,
            &key_exchange::P256,
            &key_exchange::P384,
            #[cfg(feature = "extra-ecdsa")]
            &extra_ecdsa::P521Group,
        ],
        signature_verification_algorithms: SIGNATURES,
        secure_random: &Random,
        key_provider: &signing::Loader,
    }
}

macro_rules! suite {
    (@common $name:ident, $aead:ident, $hash:ident) => {
        CipherSuiteCommon { suite: CipherSuite::$name, hash_provider: &$hash, confidentiality_limit: $aead.max_records }
    };
    ($name:ident, $aead:ident, $hash:ident) => {
        SupportedCipherSuite::Tls13(&Tls13CipherSuite {
            common: suite!(@common $name, $aead, $hash),
            hkdf_provider: &HkdfUsingHmac(&$hash),
            aead_alg: &$aead,
            quic: None,
        })
    };
    ($name:ident, $aead:ident, $hash:ident, $schemes:ident) => {
        SupportedCipherSuite::Tls12(&Tls12CipherSuite {
            common: suite!(@common $name, $aead, $hash),
            prf_provider: &PrfUsingHmac(&$hash),
            kx: KeyExchangeAlgorithm::ECDHE,
            sign: $schemes,
            aead_alg: &$aead,
        })
    };
}

static SUITES: &[SupportedCipherSuite] = &[
    suite!(TLS13_AES_256_GCM_SHA384, AES_256_GCM, SHA384),
    suite!(TLS13_AES_128_GCM_SHA256, AES_128_GCM, SHA256),
    suite!(TLS13_CHACHA20_POLY1305_SHA256, CHACHA20_POLY1305, SHA256),
    suite!(TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, AES_256_GCM, SHA384, ECDSA),
    suite!(TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, AES_128_GCM, SHA256, ECDSA),
    suite!(TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, CHACHA20_POLY1305, SHA256, ECDSA),
    suite!(TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, AES_256_GCM, SHA384, RSA),
    suite!(TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, AES_128_GCM, SHA256, RSA),
    suite!(TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256, CHACHA20_POLY1305, SHA256, RSA),
];

const ECDSA: &[Scheme] =
    &[Scheme::ECDSA_NISTP256_SHA256, Scheme::ECDSA_NISTP384_SHA384, Scheme::ECDSA_NISTP521_SHA512, Scheme::ED25519];

const RSA: &[Scheme] = &[
    Scheme::RSA_PSS_SHA256,
    Scheme::RSA_PSS_SHA384,
    Scheme::RSA_PSS_SHA512,
    Scheme::RSA_PKCS1_SHA256,
    Scheme::RSA_PKCS1_SHA384,
    Scheme::RSA_PKCS1_SHA512,
];

static SIGNATURES: WebPkiSupportedAlgorithms = WebPkiSupportedAlgorithms {
    // For signatures on certificates.
    all: &[
        verify::RSA_PKCS1_2048_8192_SHA256,
        verify::RSA_PKCS1_2048_8192_SHA384,
        verify::RSA_PKCS1_2048_8192_SHA512,
        verify::RSA_PKCS1_2048_8192_SHA256_ABSENT_PARAMS,
        verify::RSA_PKCS1_2048_8192_SHA384_ABSENT_PARAMS,
        verify::RSA_PKCS1_2048_8192_SHA512_ABSENT_PARAMS,
        verify::RSA_PSS_2048_8192_SHA256_LEGACY_KEY,
        verify::RSA_PSS_2048_8192_SHA384_LEGACY_KEY,
        verify::RSA_PSS_2048_8192_SHA512_LEGACY_KEY,
        verify::ED25519,
        verify::ECDSA_P256_SHA256,
        verify::ECDSA_P256_SHA384,
        verify::ECDSA_P384_SHA256,
        verify::ECDSA_P384_SHA384,
        #[cfg(feature = "extra-ecdsa")]
        extra_ecdsa::P256_SHA512,
        #[cfg(feature = "extra-ecdsa")]
        extra_ecdsa::P384_SHA512,
        #[cfg(feature = "extra-ecdsa")]
        extra_ecdsa::P521_SHA256,
        #[cfg(feature = "extra-ecdsa")]
        extra_ecdsa::P521_SHA384,
        #[cfg(feature = "extra-ecdsa")]
        extra_ecdsa::P521_SHA512,
    ],
    // For signatures in the handshake. TLS 1.3 uses the first algorithm of a scheme; in TLS 1.2 a scheme does not fix the curve.
    mapping: &[
        (
            Scheme::ECDSA_NISTP256_SHA256,
            &[
                verify::ECDSA_P256_SHA256,
                verify::ECDSA_P384_SHA256,
                #[cfg(feature = "extra-ecdsa")]
                extra_ecdsa::P521_SHA256,
            ],
        ),
        (
            Scheme::ECDSA_NISTP384_SHA384,
            &[
                verify::ECDSA_P384_SHA384,
                verify::ECDSA_P256_SHA384,
                #[cfg(feature = "extra-ecdsa")]
                extra_ecdsa::P521_SHA384,
            ],
        ),
        #[cfg(feature = "extra-ecdsa")]
        (
            Scheme::ECDSA_NISTP521_SHA512,
            &[extra_ecdsa::P521_SHA512, extra_ecdsa::P384_SHA512, extra_ecdsa::P256_SHA512],
        ),
        (Scheme::ED25519, &[verify::ED25519]),
        (Scheme::RSA_PSS_SHA256, &[verify::RSA_PSS_2048_8192_SHA256_LEGACY_KEY]),
        (Scheme::RSA_PSS_SHA384, &[verify::RSA_PSS_2048_8192_SHA384_LEGACY_KEY]),
        (Scheme::RSA_PSS_SHA512, &[verify::RSA_PSS_2048_8192_SHA512_LEGACY_KEY]),
        (Scheme::RSA_PKCS1_SHA256, &[verify::RSA_PKCS1_2048_8192_SHA256]),
        (Scheme::RSA_PKCS1_SHA384, &[verify::RSA_PKCS1_2048_8192_SHA384]),
        (Scheme::RSA_PKCS1_SHA512, &[verify::RSA_PKCS1_2048_8192_SHA512]),
    ],
};

#[derive(Debug)]
struct Random;

impl SecureRandom for Random {
    fn fill(&self, buffer: &mut [u8]) -> Result<(), GetRandomFailed> {
        SystemRandom::new().fill(buffer).map_err(|_| GetRandomFailed)
    }
}

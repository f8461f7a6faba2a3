//! Loads the private key of a client certificate into `ring`, and signs with it.

use ring::rand::SystemRandom;
use ring::signature::{self, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair, RsaEncoding, RsaKeyPair};
use rustls::crypto::KeyProvider;
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{Error, SignatureAlgorithm, SignatureScheme as Scheme};
use rustls_pki_types::{AlgorithmIdentifier, PrivateKeyDer, SubjectPublicKeyInfoDer, alg_id};
use std::fmt;
use std::sync::Arc;

/// Parses private keys for rustls.
#[derive(Debug)]
pub(super) struct Loader;

impl KeyProvider for Loader {
    fn load_private_key(&self, key: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        use signature::{ECDSA_P256_SHA256_ASN1_SIGNING as P256, ECDSA_P384_SHA384_ASN1_SIGNING as P384};
        let der = key.secret_der();
        let key = rsa(der)
            .or_else(|| ecdsa(der, &P256, alg_id::ECDSA_P256, Scheme::ECDSA_NISTP256_SHA256))
            .or_else(|| ecdsa(der, &P384, alg_id::ECDSA_P384, Scheme::ECDSA_NISTP384_SHA384))
            .or_else(|| ed25519(der));
        #[cfg(feature = "extra-ecdsa")]
        let key = key.or_else(|| super::extra_ecdsa::p521_key(der));
        Ok(Arc::new(key.ok_or_else(|| Error::General("unsupported private key".into()))?))
    }
}

/// Loads an RSA key in PKCS #8 or PKCS #1 form.
fn rsa(der: &[u8]) -> Option<Key> {
    let pair = Arc::new(RsaKeyPair::from_pkcs8(der).or_else(|_| RsaKeyPair::from_der(der)).ok()?);
    let paddings: [(Scheme, &'static dyn RsaEncoding); 6] = [
        (Scheme::RSA_PSS_SHA256, &signature::RSA_PSS_SHA256),
        (Scheme::RSA_PSS_SHA384, &signature::RSA_PSS_SHA384),
        (Scheme::RSA_PSS_SHA512, &signature::RSA_PSS_SHA512),
        (Scheme::RSA_PKCS1_SHA256, &signature::RSA_PKCS1_SHA256),
        (Scheme::RSA_PKCS1_SHA384, &signature::RSA_PKCS1_SHA384),
        (Scheme::RSA_PKCS1_SHA512, &signature::RSA_PKCS1_SHA512),
    ];
    let mut key = Key::new(SignatureAlgorithm::RSA, alg_id::RSA_ENCRYPTION, pair.public_key());
    for (scheme, padding) in paddings {
        let pair = Arc::clone(&pair);
        key = key.with_scheme(scheme, move |message| {
            let mut signature = vec![0; pair.public().modulus_len()];
            pair.sign(padding, &SystemRandom::new(), message, &mut signature).ok()?;
            Some(signature)
        });
    }
    Some(key)
}

/// Loads an ECDSA key in SEC1 or PKCS #8 form. `ring` needs the public key, so a key without it is rejected.
fn ecdsa(der: &[u8], curve: &'static EcdsaSigningAlgorithm, id: AlgorithmIdentifier, scheme: Scheme) -> Option<Key> {
    let random = SystemRandom::new();
    let pair = match sec1::EcPrivateKey::try_from(der) {
        Ok(key) => {
            EcdsaKeyPair::from_private_key_and_public_key(curve, key.private_key, key.public_key?, &random).ok()?
        }
        Err(_) => EcdsaKeyPair::from_pkcs8(curve, der, &random).ok()?,
    };
    let key = Key::new(SignatureAlgorithm::ECDSA, id, pair.public_key());
    Some(key.with_scheme(scheme, move |message| Some(pair.sign(&random, message).ok()?.as_ref().to_vec())))
}

fn ed25519(der: &[u8]) -> Option<Key> {
    // OpenSSL and Go write these keys without the public half.
    let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(der).ok()?;
    let key = Key::new(SignatureAlgorithm::ED25519, alg_id::ED25519, pair.public_key());
    Some(key.with_scheme(Scheme::ED25519, move |message| Some(pair.sign(message).as_ref().to_vec())))
}

/// A private key with the schemes that it can sign in, the preferred one first.
#[derive(Debug)]
pub(super) struct Key {
    algorithm: SignatureAlgorithm,
    public: SubjectPublicKeyInfoDer<'static>,
    signers: Vec<SchemeSigner>,
}

impl Key {
    pub(super) fn new(algorithm: SignatureAlgorithm, id: AlgorithmIdentifier, public: impl AsRef<[u8]>) -> Self {
        Key { algorithm, public: public_key_to_spki(&id, public), signers: Vec::new() }
    }

    pub(super) fn with_scheme(
        mut self,
        scheme: Scheme,
        sign: impl Fn(&[u8]) -> Option<Vec<u8>> + Send + Sync + 'static,
    ) -> Self {
        self.signers.push(SchemeSigner { scheme, sign: Arc::new(sign) });
        self
    }
}

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[Scheme]) -> Option<Box<dyn Signer>> {
        Some(Box::new(self.signers.iter().find(|signer| offered.contains(&signer.scheme))?.clone()))
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(self.public.clone())
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        self.algorithm
    }
}

type Sign = dyn Fn(&[u8]) -> Option<Vec<u8>> + Send + Sync;

/// A private key with the signature scheme that was chosen for a handshake.
#[derive(Clone)]
struct SchemeSigner {
    scheme: Scheme,
    sign: Arc<Sign>,
}

impl Signer for SchemeSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        (self.sign)(message).ok_or_else(|| Error::General("cannot sign with the client key".into()))
    }

    fn scheme(&self) -> Scheme {
        self.scheme
    }
}

impl fmt::Debug for SchemeSigner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.scheme.fmt(f)
    }
}

//! The curve P-521 and ECDSA with SHA-512, from the RustCrypto crates. Go supports both and `ring` does not.

use super::signing::Key;
use p521::ecdh::EphemeralSecret;
use p521::ecdsa::signature::Signer;
use p521::ecdsa::signature::hazmat::PrehashVerifier;
use p521::elliptic_curve::Generate;
use p521::pkcs8::DecodePrivateKey;
use ring::digest;
use rustls::crypto::{ActiveKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::{Error, NamedGroup, PeerMisbehaved, SignatureAlgorithm, SignatureScheme};
use rustls_pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id};

macro_rules! verifier {
    ($name:ident, $curve:ident, $key_id:ident, $hash:ident, $signature_id:ident) => {
        pub(super) static $name: &dyn SignatureVerificationAlgorithm = &Verifier {
            key_id: alg_id::$key_id,
            signature_id: alg_id::$signature_id,
            verify: |key, message, signature| {
                let signature = $curve::ecdsa::Signature::from_der(signature)?;
                let hash = digest::digest(&digest::$hash, message);
                $curve::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(hash.as_ref(), &signature)
            },
        };
    };
}

verifier!(P256_SHA512, p256, ECDSA_P256, SHA512, ECDSA_SHA512);
verifier!(P384_SHA512, p384, ECDSA_P384, SHA512, ECDSA_SHA512);
verifier!(P521_SHA256, p521, ECDSA_P521, SHA256, ECDSA_SHA256);
verifier!(P521_SHA384, p521, ECDSA_P521, SHA384, ECDSA_SHA384);
verifier!(P521_SHA512, p521, ECDSA_P521, SHA512, ECDSA_SHA512);

type Verify = fn(key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), p521::ecdsa::Error>;

/// One signature algorithm, for rustls.
#[derive(Debug)]
struct Verifier {
    key_id: AlgorithmIdentifier,
    signature_id: AlgorithmIdentifier,
    verify: Verify,
}

impl SignatureVerificationAlgorithm for Verifier {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        (self.verify)(key, message, signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.key_id
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature_id
    }
}

pub(super) fn p521_key(der: &[u8]) -> Option<Key> {
    let secret = p521::SecretKey::from_pkcs8_der(der).ok().or_else(|| p521::SecretKey::from_sec1_der(der).ok())?;
    let key = Key::new(SignatureAlgorithm::ECDSA, alg_id::ECDSA_P521, secret.public_key().to_sec1_bytes());
    let signer = p521::ecdsa::SigningKey::from(secret);
    Some(key.with_scheme(SignatureScheme::ECDSA_NISTP521_SHA512, move |message| {
        let signature: p521::ecdsa::Signature = signer.try_sign(message).ok()?;
        Some(signature.to_der().as_bytes().to_vec())
    }))
}

/// Key exchange on P-521. A TLS 1.2 server uses a P-521 certificate only if the client offers this group.
#[derive(Debug)]
pub(super) struct P521Group;

impl SupportedKxGroup for P521Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let private = EphemeralSecret::try_generate().map_err(|_| Error::FailedToGetRandomBytes)?;
        Ok(Box::new(Share { public: private.public_key().to_sec1_bytes(), private }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

/// Our side of a P-521 key exchange.
struct Share {
    public: Box<[u8]>,
    private: EphemeralSecret,
}

impl ActiveKeyExchange for Share {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        // TLS allows only the uncompressed form, which is as long as our own key.
        let key = p521::PublicKey::from_sec1_bytes(peer).ok().filter(|_| peer.len() == self.public.len());
        let secret = self.private.diffie_hellman(&key.ok_or(PeerMisbehaved::InvalidKeyShare)?);
        Ok(SharedSecret::from(&secret.raw_secret_bytes()[..]))
    }

    fn pub_key(&self) -> &[u8] {
        &self.public
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

//! Ephemeral Diffie-Hellman from `ring`, which also validates the peer's key.

use ring::agreement::{self, EphemeralPrivateKey, PublicKey, UnparsedPublicKey};
use ring::rand::SystemRandom;
use rustls::crypto::{ActiveKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::{Error, NamedGroup, PeerMisbehaved};

pub(super) static X25519: Group = Group(NamedGroup::X25519, &agreement::X25519);
pub(super) static P256: Group = Group(NamedGroup::secp256r1, &agreement::ECDH_P256);
pub(super) static P384: Group = Group(NamedGroup::secp384r1, &agreement::ECDH_P384);

/// A key exchange group, by its TLS name and its algorithm in `ring`.
#[derive(Debug)]
pub(super) struct Group(NamedGroup, &'static agreement::Algorithm);

impl SupportedKxGroup for Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let share = EphemeralPrivateKey::generate(self.1, &SystemRandom::new())
            .and_then(|private| Ok(Share { group: self.0, public: private.compute_public_key()?, private }));
        Ok(Box::new(share.map_err(|_| Error::FailedToGetRandomBytes)?))
    }

    fn name(&self) -> NamedGroup {
        self.0
    }
}

/// Our side of a key exchange in progress.
struct Share {
    group: NamedGroup,
    public: PublicKey,
    private: EphemeralPrivateKey,
}

impl ActiveKeyExchange for Share {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        let peer = UnparsedPublicKey::new(self.private.algorithm(), peer);
        let secret = agreement::agree_ephemeral(self.private, &peer, |secret| SharedSecret::from(secret));
        Ok(secret.map_err(|_| PeerMisbehaved::InvalidKeyShare)?)
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_ref()
    }

    fn group(&self) -> NamedGroup {
        self.group
    }
}

//! SHA-2 and HMAC from `ring`. rustls builds HKDF and the TLS 1.2 PRF on them.

use rustls::crypto::hash::{self, HashAlgorithm};
use rustls::crypto::hmac;

pub(super) static SHA256: Sha2 = Sha2(HashAlgorithm::SHA256, &ring::hmac::HMAC_SHA256);
pub(super) static SHA384: Sha2 = Sha2(HashAlgorithm::SHA384, &ring::hmac::HMAC_SHA384);

/// One SHA-2 variant, as both a hash and an HMAC.
pub(super) struct Sha2(HashAlgorithm, &'static ring::hmac::Algorithm);

impl hash::Hash for Sha2 {
    fn start(&self) -> Box<dyn hash::Context> {
        Box::new(Transcript(ring::digest::Context::new(self.1.digest_algorithm())))
    }

    fn hash(&self, data: &[u8]) -> hash::Output {
        hash::Output::new(ring::digest::digest(self.1.digest_algorithm(), data).as_ref())
    }

    fn output_len(&self) -> usize {
        self.1.digest_algorithm().output_len()
    }

    fn algorithm(&self) -> HashAlgorithm {
        self.0
    }
}

impl hmac::Hmac for Sha2 {
    fn with_key(&self, key: &[u8]) -> Box<dyn hmac::Key> {
        Box::new(MacKey(ring::hmac::Key::new(*self.1, key)))
    }

    fn hash_output_len(&self) -> usize {
        hash::Hash::output_len(self)
    }
}

/// A hash in progress.
#[derive(Clone)]
struct Transcript(ring::digest::Context);

impl hash::Context for Transcript {
    fn update(&mut self, data: &[u8]) {
        self.0.update(data);
    }

    fn fork(&self) -> Box<dyn hash::Context> {
        Box::new(self.clone())
    }

    fn fork_finish(&self) -> hash::Output {
        self.fork().finish()
    }

    fn finish(self: Box<Self>) -> hash::Output {
        hash::Output::new(self.0.finish().as_ref())
    }
}

struct MacKey(ring::hmac::Key);

impl hmac::Key for MacKey {
    fn sign_concat(&self, first: &[u8], middle: &[&[u8]], last: &[u8]) -> hmac::Tag {
        let mut mac = ring::hmac::Context::with_key(&self.0);
        [first].iter().chain(middle).chain([&last]).for_each(|piece| mac.update(piece));
        hmac::Tag::new(mac.sign().as_ref())
    }

    fn tag_len(&self) -> usize {
        self.0.algorithm().digest_algorithm().output_len()
    }
}

//! Passes TLS records through `ring`'s AEAD ciphers. rustls computes the nonces and the additional data.
//!
//! ```text
//! TLS 1.3   encrypted(payload, content type) | tag
//! TLS 1.2   explicit nonce (GCM only) | encrypted(payload) | tag
//! ```

use ring::aead::{self, Aad, LessSafeKey, NONCE_LEN, UnboundKey};
use rustls::crypto::cipher::{
    AeadKey, InboundOpaqueMessage, InboundPlainMessage, Iv, KeyBlockShape, MessageDecrypter, MessageEncrypter, Nonce,
    OutboundOpaqueMessage, OutboundPlainMessage, PrefixedPayload, Tls12AeadAlgorithm, Tls13AeadAlgorithm,
    UnsupportedOperationError, make_tls12_aad, make_tls13_aad,
};
use rustls::{ConnectionTrafficSecrets, ContentType, Error, ProtocolVersion};

pub(super) static AES_128_GCM: Aead = Aead { cipher: &aead::AES_128_GCM, explicit: 8, max_records: 1 << 24 };
pub(super) static AES_256_GCM: Aead = Aead { cipher: &aead::AES_256_GCM, explicit: 8, max_records: 1 << 24 };
pub(super) static CHACHA20_POLY1305: Aead =
    Aead { cipher: &aead::CHACHA20_POLY1305, explicit: 0, max_records: u64::MAX };

/// The length of the authentication tag, which is the same for all three ciphers.
const TAG_LEN: usize = 16;
const MAX_PLAINTEXT: usize = 1 << 14;

/// An AEAD cipher and its parameters in TLS.
pub(super) struct Aead {
    cipher: &'static aead::Algorithm,
    /// How many trailing bytes of the nonce a TLS 1.2 record carries.
    explicit: usize,
    /// How many records one key may encrypt.
    pub(super) max_records: u64,
}

impl Aead {
    fn key(&self, key: &AeadKey) -> Key {
        Key(LessSafeKey::new(UnboundKey::new(self.cipher, key.as_ref()).expect("rustls derives keys of our length")))
    }

    fn tls12(&self, key: &AeadKey, fixed: &[u8], explicit: &[u8]) -> Box<Tls12> {
        Box::new(Tls12 { key: self.key(key), iv: Iv::copy(&[fixed, explicit].concat()), explicit: self.explicit })
    }
}

impl Tls13AeadAlgorithm for Aead {
    fn encrypter(&self, key: AeadKey, iv: Iv) -> Box<dyn MessageEncrypter> {
        Box::new(Tls13 { key: self.key(&key), iv })
    }

    fn decrypter(&self, key: AeadKey, iv: Iv) -> Box<dyn MessageDecrypter> {
        Box::new(Tls13 { key: self.key(&key), iv })
    }

    fn key_len(&self) -> usize {
        self.cipher.key_len()
    }

    fn extract_keys(&self, _: AeadKey, _: Iv) -> Result<ConnectionTrafficSecrets, UnsupportedOperationError> {
        Err(UnsupportedOperationError)
    }
}

impl Tls12AeadAlgorithm for Aead {
    fn encrypter(&self, key: AeadKey, iv: &[u8], extra: &[u8]) -> Box<dyn MessageEncrypter> {
        self.tls12(&key, iv, extra)
    }

    fn decrypter(&self, key: AeadKey, iv: &[u8]) -> Box<dyn MessageDecrypter> {
        self.tls12(&key, iv, &[0; NONCE_LEN][..self.explicit])
    }

    fn key_block_shape(&self) -> KeyBlockShape {
        KeyBlockShape {
            enc_key_len: self.cipher.key_len(),
            fixed_iv_len: NONCE_LEN - self.explicit,
            explicit_nonce_len: self.explicit,
        }
    }

    fn extract_keys(
        &self,
        _: AeadKey,
        _: &[u8],
        _: &[u8],
    ) -> Result<ConnectionTrafficSecrets, UnsupportedOperationError> {
        Err(UnsupportedOperationError)
    }
}

struct Key(LessSafeKey);

impl Key {
    /// Encrypts `record[from..]` and appends the tag. The nonce is unique because it includes the sequence number.
    fn seal(&self, nonce: Nonce, aad: &[u8], record: &mut PrefixedPayload, from: usize) -> Result<(), Error> {
        let nonce = aead::Nonce::assume_unique_for_key(nonce.0);
        let tag = self.0.seal_in_place_separate_tag(nonce, Aad::from(aad), &mut record.as_mut()[from..]);
        record.extend_from_slice(tag.map_err(|_| Error::EncryptError)?.as_ref());
        Ok(())
    }

    /// Authenticates and decrypts `record[from..]`, and leaves only the plaintext.
    fn open(&self, nonce: Nonce, aad: &[u8], record: &mut InboundOpaqueMessage<'_>, from: usize) -> Result<(), Error> {
        let nonce = aead::Nonce::assume_unique_for_key(nonce.0);
        let plain = self.0.open_within(nonce, Aad::from(aad), &mut record.payload, from..);
        let len = plain.map_err(|_| Error::DecryptError)?.len();
        record.payload.truncate(len);
        Ok(())
    }
}

/// Encrypts or decrypts the records of one direction in TLS 1.3.
struct Tls13 {
    key: Key,
    iv: Iv,
}

impl MessageEncrypter for Tls13 {
    fn encrypt(&mut self, plain: OutboundPlainMessage<'_>, seq: u64) -> Result<OutboundOpaqueMessage, Error> {
        let len = self.encrypted_payload_len(plain.payload.len());
        let mut record = PrefixedPayload::with_capacity(len);
        record.extend_from_chunks(&plain.payload);
        record.extend_from_slice(&[plain.typ.into()]);
        self.key.seal(Nonce::new(&self.iv, seq), &make_tls13_aad(len), &mut record, 0)?;
        Ok(OutboundOpaqueMessage::new(ContentType::ApplicationData, ProtocolVersion::TLSv1_2, record))
    }

    fn encrypted_payload_len(&self, len: usize) -> usize {
        len + 1 + TAG_LEN
    }
}

impl MessageDecrypter for Tls13 {
    fn decrypt<'a>(
        &mut self,
        mut record: InboundOpaqueMessage<'a>,
        seq: u64,
    ) -> Result<InboundPlainMessage<'a>, Error> {
        self.key.open(Nonce::new(&self.iv, seq), &make_tls13_aad(record.payload.len()), &mut record, 0)?;
        record.into_tls13_unpadded_message()
    }
}

/// Encrypts or decrypts the records of one direction in TLS 1.2.
struct Tls12 {
    key: Key,
    iv: Iv,
    explicit: usize,
}

impl MessageEncrypter for Tls12 {
    fn encrypt(&mut self, plain: OutboundPlainMessage<'_>, seq: u64) -> Result<OutboundOpaqueMessage, Error> {
        let nonce = Nonce::new(&self.iv, seq);
        let len = plain.payload.len();
        let mut record = PrefixedPayload::with_capacity(self.encrypted_payload_len(len));
        record.extend_from_slice(&nonce.0[NONCE_LEN - self.explicit..]);
        record.extend_from_chunks(&plain.payload);
        self.key.seal(nonce, &make_tls12_aad(seq, plain.typ, plain.version, len), &mut record, self.explicit)?;
        Ok(OutboundOpaqueMessage::new(plain.typ, plain.version, record))
    }

    fn encrypted_payload_len(&self, len: usize) -> usize {
        self.explicit + len + TAG_LEN
    }
}

impl MessageDecrypter for Tls12 {
    fn decrypt<'a>(
        &mut self,
        mut record: InboundOpaqueMessage<'a>,
        seq: u64,
    ) -> Result<InboundPlainMessage<'a>, Error> {
        let len = record.payload.len().checked_sub(self.explicit + TAG_LEN).ok_or(Error::DecryptError)?;
        let mut nonce = Nonce::new(&self.iv, seq);
        nonce.0[NONCE_LEN - self.explicit..].copy_from_slice(&record.payload[..self.explicit]);
        self.key.open(nonce, &make_tls12_aad(seq, record.typ, record.version, len), &mut record, self.explicit)?;
        if len > MAX_PLAINTEXT {
            return Err(Error::PeerSentOversizedRecord);
        }
        Ok(record.into_plain_message())
    }
}

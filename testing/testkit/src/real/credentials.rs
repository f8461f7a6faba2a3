//! Writes the key for ServiceAccount tokens, the administrator's token and its kubeconfig.

use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::json;
use std::net::SocketAddr;
use std::path::Path;
use std::{fs, io};

/// The name of the administrator's kubeconfig file.
pub(super) const KUBECONFIG: &str = "admin.kubeconfig";

/// The DER of a `SubjectPublicKeyInfo` for P-256, up to the point itself.
const P256_PUBLIC_KEY_PREFIX: &[u8] =
    b"\x30\x59\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x03\x42\x00";

/// Keeps a key that is already in the folder, so that its tokens stay valid.
pub(super) fn write(folder: &Path, token: &str) -> io::Result<()> {
    fs::write(folder.join("tokens.csv"), format!("{token},admin,admin,system:masters\n"))?;
    if folder.join("accounts.pub").exists() {
        return Ok(());
    }
    let algorithm = &ECDSA_P256_SHA256_ASN1_SIGNING;
    let source = SystemRandom::new();
    let private = EcdsaKeyPair::generate_pkcs8(algorithm, &source).map_err(|_| no_randomness())?;
    let pair = EcdsaKeyPair::from_pkcs8(algorithm, private.as_ref(), &source).map_err(|_| no_randomness())?;
    let public = [P256_PUBLIC_KEY_PREFIX, pair.public_key().as_ref()].concat();
    for (file, label, der) in [("accounts.key", "PRIVATE", private.as_ref()), ("accounts.pub", "PUBLIC", &public)] {
        let pem = format!("-----BEGIN {label} KEY-----\n{}\n-----END {label} KEY-----\n", BASE64_STANDARD.encode(der));
        fs::write(folder.join(file), pem)?;
    }
    Ok(())
}

pub(super) fn write_kubeconfig(folder: &Path, address: SocketAddr, token: &str) -> io::Result<()> {
    let authority = BASE64_STANDARD.encode(fs::read(folder.join("apiserver.crt"))?);
    let cluster = json!({"server": format!("https://{address}"), "certificate-authority-data": authority});
    let kubeconfig = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "testkit", "cluster": cluster}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "testkit", "context": {"cluster": "testkit", "user": "admin", "namespace": "default"}}],
        "current-context": "testkit",
    });
    fs::write(folder.join(KUBECONFIG), kubeconfig.to_string())
}

/// A string that cannot be guessed, and is valid as a file name.
pub(super) fn random() -> io::Result<String> {
    let bytes = ring::rand::generate::<[u8; 16]>(&SystemRandom::new()).map_err(|_| no_randomness())?;
    Ok(BASE64_URL_SAFE_NO_PAD.encode(bytes.expose()))
}

fn no_randomness() -> io::Error {
    io::Error::other("the system's random number generator failed")
}

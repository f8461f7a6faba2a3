//! Builds the rustls client configuration from PEM text.

use super::diagnose::EXTRA_ECDSA;
use super::provider;
use super::verify::{Trust, Verifier};
use crate::client::config::{Config, ConfigError, ConfigErrorKind, HttpVersion, Secret, TlsSettings};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use std::sync::Arc;

/// Builds the rustls configuration for `settings`, without reading [`TlsSettings::files`]. Build it once per cluster, so that
/// connections can resume sessions.
///
/// # Errors
///
/// Both a CA and `insecure` are set; neither is set and the system has no roots; a certificate or key is unusable; or the two
/// do not match. The message names the kubeconfig field. An expired client certificate is only detected by the server.
pub fn client_config(settings: &TlsSettings, version: HttpVersion) -> Result<Arc<ClientConfig>, ConfigError> {
    let provider = provider::choose(settings);
    let verifier = Verifier { trust: trust(settings)?, algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| fail("the crypto provider has no usable protocol version").caused_by(error))?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match (&settings.client_cert, &settings.client_key) {
        (None, None) => builder.with_no_client_auth(),
        (Some(chain), Some(key)) => {
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity(settings, chain, key)?)))
        }
        (Some(_), None) => return Err(fail("client-certificate without client-key; set both")),
        (None, Some(_)) => return Err(fail("client-key without client-certificate; set both")),
    };
    config.alpn_protocols = version.alpn();
    Ok(Arc::new(config))
}

/// The name that the certificate of this server must have: `tls-server-name` if given, else the host of its address.
///
/// # Errors
///
/// The name is neither a host name nor an IP address.
pub fn server_name(config: &Config) -> Result<ServerName<'static>, ConfigError> {
    let name = config.tls.server_name.as_deref().unwrap_or(config.server.host());
    ServerName::try_from(name.strip_suffix('.').unwrap_or(name).to_owned()).map_err(|error| {
        fail(&format!("{name:?} is not a valid certificate name; set tls-server-name"))
            .caused_by(error)
            .at(&config.origin)
    })
}

pub(super) fn fail(message: &str) -> ConfigError {
    ConfigError::new(ConfigErrorKind::Tls, message)
}

/// A copy of `config` that presents another client certificate.
pub(crate) fn with_certificate(config: &ClientConfig, certificate: &Arc<CertifiedKey>) -> Arc<ClientConfig> {
    let mut config = config.clone();
    config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(Arc::clone(certificate)));
    // A resumed session would keep the previous certificate.
    config.resumption = rustls::client::Resumption::disabled();
    Arc::new(config)
}

/// Chooses the CAs that verify the server: the configured ones, the system's, both, or none if verification is off.
fn trust(settings: &TlsSettings) -> Result<Trust, ConfigError> {
    let mut listed = match (&settings.ca, settings.insecure) {
        (Some(_), true) => {
            return Err(fail(
                "a CA (certificate-authority) and insecure-skip-tls-verify contradict each other; remove one",
            ));
        }
        (None, true) => return Ok(Trust::Any),
        (Some(pem), false) => certificates("certificate-authority", pem)?,
        // An unreadable CA file must not widen the trust to the system roots.
        (None, false) if settings.files.ca.is_some() => {
            return Err(fail("certificate-authority: the file has not been read"));
        }
        (None, false) => Vec::new(),
    };
    if settings.ca.is_none() || settings.add_system_roots {
        let system = rustls_native_certs::load_native_certs();
        listed.extend(system.certs);
        if listed.is_empty() {
            return Err(fail(
                "no CA to check the server's certificate against, and no system roots were found; set certificate-authority \
                 (with_ca), install ca-certificates, or check SSL_CERT_FILE and SSL_CERT_DIR",
            ));
        }
    }
    // Like client-go, skip unusable certificates as long as one is left.
    let mut roots = RootCertStore::empty();
    let mut rejected = None;
    listed.retain(|certificate| roots.add(certificate.clone()).map_err(|error| rejected = Some(error)).is_ok());
    if let Some(error) = rejected.filter(|_| roots.is_empty()) {
        let message = "certificate-authority: its certificate cannot be used as a root; give the CA's own certificate";
        return Err(fail(message).caused_by(error));
    }
    Ok(Trust::Only { roots, listed })
}

/// Loads a client certificate chain and its key, and checks that they match.
pub(crate) fn identity(settings: &TlsSettings, chain: &[u8], key: &Secret) -> Result<Arc<CertifiedKey>, ConfigError> {
    let chain = certificates("client-certificate", chain)?;
    let key = private_key(key)?;
    // Like Go, try every format whatever the PEM label says.
    let der = || key.secret_der().to_vec();
    let formats =
        [PrivateKeyDer::Pkcs8(der().into()), PrivateKeyDer::Pkcs1(der().into()), PrivateKeyDer::Sec1(der().into())];
    let loader = provider::choose(settings).key_provider;
    let key = formats.into_iter().find_map(|key| loader.load_private_key(key).ok()).ok_or_else(|| {
        fail(&format!(
            "client-key is of a kind that cannot be used; use RSA of 2048 to 4096 bits, ECDSA or Ed25519 ({EXTRA_ECDSA})"
        ))
    })?;
    // rustls's own check rejects X.509 version 1. The parser for trust anchors accepts it, and returns the public key without
    // its outer DER header.
    let parsed = webpki::anchor_from_trusted_cert(&chain[0])
        .map_err(|_| fail("client-certificate: its first certificate cannot be read as X.509; have it issued again"))?;
    if key.public_key().is_some_and(|public| !public.ends_with(&parsed.subject_public_key_info)) {
        return Err(fail(
            "client-key is not the key of the first certificate in client-certificate; use a matching pair",
        ));
    }
    Ok(Arc::new(CertifiedKey::new(chain, key)))
}

/// At least one certificate. Like Go, it skips a block that does not decode.
///
/// PEM errors are not passed on: they quote the text, and people paste keys there.
fn certificates(field: &str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, ConfigError> {
    // Each block is read alone, because the reader would join one that lacks its END line with the next.
    let starts_block = |at: &usize| pem[*at..].starts_with(b"-----BEGIN ") && matches!(pem[at - 1], b'\n' | b'\r');
    let bounds = Vec::from_iter([0].into_iter().chain((1..pem.len()).filter(starts_block)).chain([pem.len()]));
    let blocks = bounds.windows(2).flat_map(|block| CertificateDer::pem_slice_iter(&pem[block[0]..block[1]]));
    let blocks = Vec::from_iter(blocks);
    let has_blocks = !blocks.is_empty();
    let found = Vec::from_iter(blocks.into_iter().flatten());
    if found.is_empty() {
        let what = match pem {
            _ if has_blocks => "PEM block 1 is broken (missing END line or invalid base64); copy the file again",
            _ if pem.iter().all(u8::is_ascii_whitespace) => "is empty; put the certificate there",
            [0x30, 0x80..=0x84, ..] => "is DER; convert it with `openssl x509 -inform der`",
            _ => "has no block that begins with -----BEGIN CERTIFICATE-----; put the certificate there as PEM",
        };
        return Err(fail(&format!("{field}: {what}")));
    }
    Ok(found)
}

fn private_key(pem: &Secret) -> Result<PrivateKeyDer<'static>, ConfigError> {
    let text = pem.expose();
    // The PEM reader skips labels that it does not know, such as `ECDSA PRIVATE KEY`.
    let relabel =
        |line: &str| match line.trim_end().strip_suffix("PRIVATE KEY-----").and_then(|line| line.split_once(' ')) {
            Some((boundary, kind)) if !kind.contains("ENCRYPTED") => format!("{boundary} PRIVATE KEY-----\n"),
            _ => format!("{line}\n"),
        };
    PrivateKeyDer::from_pem_slice(text.lines().map(relabel).collect::<String>().as_bytes()).map_err(|_| {
        let what = if text.contains("ENCRYPTED") {
            "is encrypted; decrypt it with `openssl pkey`"
        } else if !text.contains("PRIVATE KEY-----") {
            "has no block that begins with -----BEGIN PRIVATE KEY-----; put the key there as PEM"
        } else {
            "is broken (missing END line or invalid base64); copy the file again"
        };
        fail(&format!("client-key: {what}"))
    })
}

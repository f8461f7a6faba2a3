//! Verifies the server's certificate.

use super::constraints::{check_issuer, check_listed};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::server::ParsedCertificate;
use rustls::{DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use std::cell::Cell;
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};

/// Checks the server's certificate and handshake signatures for rustls.
#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) trust: Trust,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
}

/// Which certificates are accepted. In both cases the server must prove that it has the certificate's key.
#[derive(Debug)]
pub(super) enum Trust {
    /// `insecure-skip-tls-verify`.
    Any,
    /// Those that chain to one of `roots` and, as in Go, those that are themselves `listed` in the trust file. Both
    /// lists have the same order.
    Only { roots: RootCertStore, listed: Vec<CertificateDer<'static>> },
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Trust::Only { roots, listed } = &self.trust {
            let parsed = ParsedCertificate::try_from(leaf)?;
            match self.verify_chain(leaf, intermediates, roots, listed, now) {
                Err(_) if listed.iter().any(|trusted| trusted == leaf) => check_listed(leaf, now)?,
                chained => chained?,
            }
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl Verifier {
    /// Looks for a chain in which every issuer, including the root, may issue certificates now.
    fn verify_chain(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        roots: &RootCertStore,
        listed: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let refusal = Cell::new(None);
        // After an error, webpki tries the other chains, such as one to a renewed CA with the same key.
        let check = |path: &VerifiedPath<'_>| {
            let root = roots.roots.iter().position(|root| std::ptr::eq(root, path.anchor()));
            let root = CertificateDer::from(&*listed[root.ok_or(webpki::Error::UnknownIssuer)?]);
            let mut issuers = path.intermediate_certificates().map(|issuer| issuer.der()).chain([root]).enumerate();
            issuers.try_for_each(|(below, issuer)| check_issuer(&issuer, below, now)).map_err(|error| {
                refusal.set(Some(error));
                webpki::Error::UnknownIssuer
            })
        };
        let algorithms = self.algorithms.all;
        let usage = KeyUsage::server_auth();
        if EndEntityCert::try_from(leaf).is_ok_and(|leaf| {
            leaf.verify_for_usage(algorithms, &roots.roots, intermediates, now, usage, None, Some(&check)).is_ok()
        }) {
            return Ok(());
        }
        // rustls does not export its translation of webpki's errors, so it repeats the search to name the cause.
        verify_server_cert_signed_by_trust_anchor(&leaf.try_into()?, roots, intermediates, now, algorithms)?;
        Err(refusal.take().unwrap_or(rustls::CertificateError::UnknownIssuer).into())
    }
}

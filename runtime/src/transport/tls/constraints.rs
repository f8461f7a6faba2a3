//! The checks of a single certificate that Go makes and webpki omits. webpki reads only the name, key and name
//! constraints of a root.

use informer_core::wire::rfc3339;
use rustls::{CertificateError, OtherError};
use rustls_pki_types::UnixTime;
use std::fmt;
use std::sync::Arc;
use x509_cert::der::Decode;
use x509_cert::der::oid::db::rfc5280::{ANY_EXTENDED_KEY_USAGE, ID_KP_SERVER_AUTH};
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage, KeyUsage};
use x509_cert::{Certificate, TbsCertificate, Version};

/// Why the issuer of the server's certificate is not trusted.
#[derive(Debug)]
pub(super) struct UnusableIssuer(String);

/// A certificate in the trust file needs no issuer, but it must be valid now and meant for a server.
pub(super) fn check_listed(leaf: &[u8], time: UnixTime) -> Result<(), CertificateError> {
    let certificate = Certificate::from_der(leaf).map_err(|_| CertificateError::BadEncoding)?;
    let fields = certificate.tbs_certificate();
    let [not_before, not_after] = validity(fields);
    if time < not_before {
        return Err(CertificateError::NotValidYetContext { time, not_before });
    }
    if time > not_after {
        return Err(CertificateError::ExpiredContext { time, not_after });
    }
    if allows_servers(fields)? { Ok(()) } else { Err(CertificateError::InvalidPurpose) }
}

/// Checks a certificate that issued the server's, with `below` intermediates between the two.
pub(super) fn check_issuer(issuer: &[u8], below: usize, time: UnixTime) -> Result<(), CertificateError> {
    // This parser is stricter than Go's, for example about dates before 1970. Such a CA must keep working.
    let Ok(certificate) = Certificate::from_der(issuer) else { return Ok(()) };
    let fields = certificate.tbs_certificate();
    let constraints = fields.get_extension::<BasicConstraints>().map_err(|_| CertificateError::BadEncoding)?;
    let usage = fields.get_extension::<KeyUsage>().ok().flatten();
    let [not_before, not_after] = validity(fields);
    let cause = if time < not_before {
        format!("is not valid before {}; check the clock of this machine", rfc3339(not_before.as_secs()))
    } else if time > not_after {
        format!("expired at {}; set the renewed CA as certificate-authority", rfc3339(not_after.as_secs()))
    } else if !constraints.as_ref().map_or(fields.version() != Version::V3, |(_, constraints)| constraints.ca) {
        "is not a CA (it lacks CA:TRUE); set the cluster's CA as certificate-authority".into()
    } else if usage.is_some_and(|(_, usage)| !usage.0.is_empty() && !usage.key_cert_sign()) {
        "lacks the key usage keyCertSign".into()
    } else if !allows_servers(fields)? {
        "lacks the extended key usage serverAuth".into()
    } else if constraints.and_then(|(_, it)| it.path_len_constraint).is_some_and(|most| below > most.into()) {
        "allows fewer intermediate CAs (pathlen)".into()
    } else {
        return Ok(());
    };
    Err(CertificateError::Other(OtherError(Arc::new(UnusableIssuer(cause)))))
}

fn validity(fields: &TbsCertificate) -> [UnixTime; 2] {
    let validity = fields.validity();
    [validity.not_before, validity.not_after].map(|time| UnixTime::since_unix_epoch(time.to_unix_duration()))
}

fn allows_servers(fields: &TbsCertificate) -> Result<bool, CertificateError> {
    let usage = fields.get_extension::<ExtendedKeyUsage>().map_err(|_| CertificateError::BadEncoding)?;
    Ok(usage.is_none_or(|(_, usage)| usage.0.iter().any(|id| [ID_KP_SERVER_AUTH, ANY_EXTENDED_KEY_USAGE].contains(id))))
}

impl fmt::Display for UnusableIssuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the issuer of the server's certificate {}", self.0)
    }
}

impl std::error::Error for UnusableIssuer {}

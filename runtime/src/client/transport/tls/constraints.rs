//! The checks of a single certificate that Go makes and webpki omits. webpki reads only the name, key and name
//! constraints of a root.

use informer_core::__private::wire::rfc3339;
use rustls::{CertificateError, OtherError};
use rustls_pki_types::UnixTime;
use std::fmt;
use std::sync::Arc;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::rfc5280::{
    ANY_EXTENDED_KEY_USAGE, ID_CE_BASIC_CONSTRAINTS, ID_CE_EXT_KEY_USAGE, ID_KP_SERVER_AUTH,
};
use x509_cert::der::{AnyRef, Decode};
use x509_cert::ext::pkix::KeyUsage;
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
    let constraints = basic_constraints(fields)?;
    let usage = fields.get_extension::<KeyUsage>().ok().flatten();
    let [not_before, not_after] = validity(fields);
    let cause = if time < not_before {
        format!("is not valid before {}; check the clock of this machine", rfc3339(not_before.as_secs()))
    } else if time > not_after {
        format!("expired at {}; set the renewed CA as certificate-authority", rfc3339(not_after.as_secs()))
    } else if !constraints.as_ref().map_or(fields.version() != Version::V3, |constraints| constraints.is_ca) {
        "is not a CA (it lacks CA:TRUE); set the cluster's CA as certificate-authority".into()
    } else if usage.is_some_and(|(_, usage)| !usage.0.is_empty() && !usage.key_cert_sign()) {
        "lacks the key usage keyCertSign".into()
    } else if !allows_servers(fields)? {
        "lacks the extended key usage serverAuth".into()
    } else if constraints.and_then(|constraints| constraints.path_length).is_some_and(|most| below as u64 > most) {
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
    let Some(value) = extension(fields, ID_CE_EXT_KEY_USAGE) else { return Ok(true) };
    // The identifiers are compared as bytes, because x509-cert rejects long ones and those with large numbers, such as UUIDs.
    let usages = Vec::<AnyRef<'_>>::from_der(value).map_err(|_| CertificateError::BadEncoding)?;
    let allowed = [ID_KP_SERVER_AUTH, ANY_EXTENDED_KEY_USAGE];
    // Go does not restrict a certificate whose list is empty.
    Ok(usages.is_empty() || usages.iter().any(|usage| allowed.iter().any(|id| id.as_bytes() == usage.value())))
}

/// x509-cert's type for this extension limits the path length to 255, and Go does not.
struct BasicConstraints {
    is_ca: bool,
    path_length: Option<u64>,
}

fn basic_constraints(fields: &TbsCertificate) -> Result<Option<BasicConstraints>, CertificateError> {
    let decode = |value| {
        AnyRef::from_der(value)?.sequence(|reader| {
            let is_ca = Option::<bool>::decode(reader)?.unwrap_or(false);
            // Some tools write -1 for no limit.
            let path_length = Option::<i64>::decode(reader)?.and_then(|length| u64::try_from(length).ok());
            Ok::<_, x509_cert::der::Error>(BasicConstraints { is_ca, path_length })
        })
    };
    extension(fields, ID_CE_BASIC_CONSTRAINTS).map(decode).transpose().map_err(|_| CertificateError::BadEncoding)
}

fn extension(fields: &TbsCertificate, id: ObjectIdentifier) -> Option<&[u8]> {
    Some(fields.extensions()?.iter().find(|extension| extension.extn_id == id)?.extn_value.as_bytes())
}

impl fmt::Display for UnusableIssuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the issuer of the server's certificate {}", self.0)
    }
}

impl std::error::Error for UnusableIssuer {}

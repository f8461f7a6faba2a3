//! Explains TLS errors and suggests a fix.

use super::constraints::UnusableIssuer;
use informer_core::__private::wire::rfc3339;
use rustls::{AlertDescription, CertificateError};
use std::error::Error;
use std::io;

pub(super) const EXTRA_ECDSA: &str =
    "P-521 and ECDSA with SHA-512 need the built-in provider with the `extra-ecdsa` feature, or the aws-lc-rs provider";

/// True if we rejected the server's certificate, or the server rejected ours.
pub(crate) fn is_certificate_error(error: &io::Error) -> bool {
    use AlertDescription as A;
    matches!(
        error.get_ref().and_then(|inner| inner.downcast_ref()),
        Some(
            rustls::Error::InvalidCertificate(_)
                | rustls::Error::AlertReceived(
                    A::CertificateRequired
                        | A::CertificateExpired
                        | A::CertificateRevoked
                        | A::CertificateUnknown
                        | A::UnknownCA
                        | A::BadCertificate
                        | A::UnsupportedCertificate
                )
        )
    )
}

/// Explains a failed connection in one line, with a fix if the cause is TLS.
///
/// Finds the [`rustls::Error`] inside a wrapper such as [`io::Error`] or an HTTP client's error. Any other error is shown
/// unchanged, with its sources.
///
/// ```
/// use rustls::{AlertDescription, Error};
///
/// let error = std::io::Error::other(Error::AlertReceived(AlertDescription::CertificateExpired));
/// assert_eq!(
///     informer_runtime::client::transport::tls::explain(&error),
///     "the server refused our client certificate: it has expired; have a new one issued"
/// );
/// ```
pub fn explain(error: &(dyn Error + 'static)) -> String {
    /// Bounds the walk, because a chain of sources can be a cycle.
    const MAX_SOURCES: usize = 16;

    let mut text = error.to_string();
    let mut link = Some(error);
    for _ in 0..MAX_SOURCES {
        let Some(error) = link else { break };
        if let Some(tls) = error.downcast_ref::<rustls::Error>() {
            return explain_tls(tls);
        }
        // rustls reports a close without `close_notify` with a link to its manual. Most proxies close that way.
        if error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::UnexpectedEof) {
            return "the server or a proxy closed the connection".into();
        }
        // The source of an io::Error is the source of what it wraps, so the wrapped error itself would be skipped.
        let wrapped = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        link = match wrapped {
            Some(wrapped) => Some(wrapped as &(dyn Error + 'static)),
            None => error.source(),
        };
        if let Some(next) = link {
            let next = next.to_string();
            // Many errors repeat their source in their own text.
            if !text.contains(&next) {
                text = format!("{text}: {next}");
            }
        }
    }
    text
}

#[allow(clippy::wildcard_enum_match_arm)] // new variants are shown with rustls's own message
fn explain_tls(error: &rustls::Error) -> String {
    use rustls::Error as E;
    match error {
        E::InvalidCertificate(error) => explain_certificate(error),
        E::AlertReceived(alert) => explain_alert(*alert),
        E::NoCertificatesPresented => {
            "the server demands a client certificate; set client-certificate and client-key".into()
        }
        E::InvalidMessage(rustls::InvalidMessage::InvalidContentType) => {
            "the server does not speak TLS; is it an http:// address, or a proxy?".into()
        }
        E::PeerIncompatible(_) => {
            format!("the server's TLS is incompatible ({error}); TLS 1.2 and 1.3 are supported")
        }
        other => format!("TLS: {other}"),
    }
}

/// Explains why the server's certificate was rejected, and how to fix that.
#[allow(clippy::wildcard_enum_match_arm)] // as above
fn explain_certificate(error: &CertificateError) -> String {
    use CertificateError as C;
    match error {
        C::UnknownIssuer => "the server's certificate was issued by an unknown CA; set the cluster's CA as \
                             certificate-authority"
            .into(),
        C::BadSignature => {
            "a signature of the server does not match: its certificate is of another CA with our CA's name (was the \
                            cluster recreated?), or it lacks its certificate's key; set the cluster's CA as \
                            certificate-authority"
                .into()
        }
        C::Expired => "the server's certificate has expired; renew it, and check the clock of this machine".into(),
        C::ExpiredContext { time, not_after } => format!(
            "the server's certificate expired at {} (it is {} here); renew it, and check the clock of this machine",
            rfc3339(not_after.as_secs()),
            rfc3339(time.as_secs())
        ),
        C::NotValidYet => "the server's certificate is not valid yet; check the clock of this machine".into(),
        C::NotValidYetContext { time, not_before } => format!(
            "the server's certificate is not valid before {} (it is {} here); check the clock of this machine",
            rfc3339(not_before.as_secs()),
            rfc3339(time.as_secs())
        ),
        C::NotValidForName => {
            "the server's certificate is for another name; give the right one as tls-server-name".into()
        }
        C::NotValidForNameContext { expected, presented } => {
            let names = if presented.is_empty() { "no name".to_owned() } else { names(presented) };
            format!(
                "the server's certificate is not for {:?} but for {names}; set one of its names as tls-server-name",
                expected.to_str()
            )
        }
        C::UnsupportedSignatureAlgorithmContext { .. } | C::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            format!("the server's certificate uses an unsupported signature algorithm; {EXTRA_ECDSA}")
        }
        C::Revoked => "the server's certificate has been revoked; renew it".into(),
        C::Other(other) if other.0.is::<UnusableIssuer>() => other.0.to_string(),
        // webpki's error for a server certificate that is marked as a CA.
        C::Other(other) if format!("{other:?}").contains("CaUsedAsEndEntity") => {
            "the server presents a CA certificate as its own; give it one that the CA has issued".into()
        }
        other => format!("the server's certificate was refused: {other}"),
    }
}

/// Lists at most ten names of a certificate, because some have hundreds.
fn names(presented: &[String]) -> String {
    const MAX_NAMES: usize = 10;
    // webpki writes them as DnsName("a") and IpAddress(10.0.0.1).
    let bare = |name: &String| {
        let inner =
            name.strip_suffix(')').and_then(|name| name.split_once('(')).map_or(name.as_str(), |(_, name)| name);
        inner.trim_matches('"').to_owned()
    };
    let shown = presented.iter().take(MAX_NAMES).map(bare).collect::<Vec<_>>().join(", ");
    match presented.len().checked_sub(MAX_NAMES) {
        None | Some(0) => shown,
        Some(more) => format!("{shown} and {more} more"),
    }
}

/// Explains a TLS alert from the server, and how to fix its likely cause.
#[allow(clippy::wildcard_enum_match_arm)] // as above
fn explain_alert(alert: AlertDescription) -> String {
    use AlertDescription as A;
    let refused = "the server refused our client certificate";
    match alert {
        A::CertificateRequired => {
            "the server demands a client certificate; set client-certificate and client-key".into()
        }
        A::CertificateExpired => format!("{refused}: it has expired; have a new one issued"),
        A::CertificateRevoked => format!("{refused}: it has been revoked; have a new one issued"),
        A::UnknownCA => {
            format!("{refused}: it does not know the CA that issued it; have one issued by this cluster's CA")
        }
        A::BadCertificate | A::UnsupportedCertificate | A::CertificateUnknown | A::DecryptError => {
            format!("{refused} ({alert:?}); have a new one issued by this cluster's CA")
        }
        A::AccessDenied => format!("{refused}: access denied; use another user"),
        A::HandshakeFailure => "the server aborted the TLS handshake (HandshakeFailure): it may demand a client \
                                certificate, or a cipher that we do not have"
            .into(),
        A::UnrecognisedName => {
            "the server does not recognize the requested name; set its name as tls-server-name".into()
        }
        A::NoApplicationProtocol => {
            "the server supports none of the offered HTTP versions; choose another one (HttpVersion)".into()
        }
        A::ProtocolVersion => "the server's TLS version is incompatible; TLS 1.2 and 1.3 are supported".into(),
        other => format!("the server aborted TLS: {other:?}"),
    }
}

//! When the server's certificate expires, and when the log warns of that. Times are seconds since the Unix epoch.
//!
//! The kubelet's probes do not verify the certificate, so they keep passing.

use informer_core::__private::wire::rfc3339;
use rustls::pki_types::CertificateDer;
use x509_cert::Certificate;
use x509_cert::der::Decode;

const HOUR: u64 = 3600;
const DAY: u64 = 24 * HOUR;

/// Warnings start in the last tenth of the lifetime, well after cert-manager's renewal at two thirds, and at most this
/// early. The alert `OperatorWebhookCertificateExpiring` has the same rule.
const MAX_NOTICE: u64 = 14 * DAY;

/// The dates of one certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Validity {
    pub(crate) expiry: u64,
    pub(crate) lifetime: u64,
}

impl Validity {
    /// The dates of the server's own certificate, the first of `chain`. An expired one after it proves nothing, because
    /// the API server may not need it.
    ///
    /// This parser is stricter than the API server's, so a certificate that it rejects is still served.
    pub(crate) fn of(chain: &[CertificateDer<'_>]) -> Option<Self> {
        let certificate = Certificate::from_der(chain.first()?).ok()?;
        let dates = certificate.tbs_certificate().validity();
        let expiry = dates.not_after.to_unix_duration().as_secs();
        Some(Validity { expiry, lifetime: expiry.saturating_sub(dates.not_before.to_unix_duration().as_secs()) })
    }
}

/// Gives each new warning at once, and repeats it every hour.
#[derive(Default)]
pub(crate) struct Reminder {
    last: Option<Warning>,
    warned_at: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Warning {
    ExpiresAt(u64),
    ExpiredAt(u64),
}

impl Reminder {
    /// The warning to log now.
    pub(crate) fn due(&mut self, validity: Validity, now: u64) -> Option<Warning> {
        let warning = match validity.expiry.checked_sub(now) {
            None => Warning::ExpiredAt(validity.expiry),
            Some(left) if left < MAX_NOTICE.min(validity.lifetime / 10) => Warning::ExpiresAt(validity.expiry),
            Some(_) => return None,
        };
        if self.last == Some(warning) && now.abs_diff(self.warned_at) < HOUR {
            return None;
        }
        *self = Reminder { last: Some(warning), warned_at: now };
        Some(warning)
    }
}

impl std::fmt::Display for Warning {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match *self {
            Warning::ExpiresAt(time) => write!(f, "the certificate in tls.crt expires at {}", rfc3339(time))?,
            Warning::ExpiredAt(time) => write!(f, "the certificate in tls.crt expired at {}", rfc3339(time))?,
        }
        f.write_str("; renew it, because the API server does not connect to a server with an expired one")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXPIRY: u64 = 1000 * DAY;

    #[test]
    fn expiry_warning_starts_in_the_last_tenth_and_the_last_14_days() {
        for (lifetime, notice) in [(10 * HOUR, HOUR), (90 * DAY, 9 * DAY), (365 * DAY, 14 * DAY)] {
            let due = |now| Reminder::default().due(Validity { expiry: EXPIRY, lifetime }, now);
            assert_eq!(due(EXPIRY - notice), None);
            assert_eq!(due(EXPIRY - notice + 1), Some(Warning::ExpiresAt(EXPIRY)));
        }
    }

    #[test]
    fn expiry_warning_repeats_every_hour_and_when_it_changes() {
        let mut reminder = Reminder::default();
        let mut due = |now| reminder.due(Validity { expiry: EXPIRY, lifetime: 90 * DAY }, now);
        assert_eq!(due(EXPIRY - HOUR), Some(Warning::ExpiresAt(EXPIRY)));
        assert_eq!(due(EXPIRY - 1), None);
        assert_eq!(due(EXPIRY), Some(Warning::ExpiresAt(EXPIRY)));
        assert_eq!(due(EXPIRY + 1), Some(Warning::ExpiredAt(EXPIRY)));
        assert_eq!(due(EXPIRY + HOUR), None);
    }

    #[test]
    fn expiry_of_a_chain_is_that_of_its_first_certificate() {
        let until = |day| {
            let mut fields = rcgen::CertificateParams::default();
            fields.not_before = rcgen::date_time_ymd(1970, 1, 2);
            fields.not_after = rcgen::date_time_ymd(1970, 1, day);
            fields.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().der().clone()
        };
        let chain = [until(21), CertificateDer::from(vec![0]), until(11)];
        assert_eq!(Validity::of(&chain), Some(Validity { expiry: 20 * DAY, lifetime: 19 * DAY }));
        assert_eq!(Validity::of(&chain[1..]), None);
    }
}

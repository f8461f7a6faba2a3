//! [`Failure`]: an error that an informer reports and recovers from.

use super::Phase;
use crate::escape::{Escaped, shorten};
use crate::object::Resource;
use crate::time::Duration;
use crate::wire::{Status, WireError, standard_reason};
use alloc::format;
use alloc::string::{String, ToString};
use core::fmt;

/// Values of [`Failure::reason`] for failures that the client detects.
pub mod reason {
    /// The connection was refused, or the address is unreachable.
    pub const REFUSED: &str = "ConnectionRefused";
    /// The connection broke.
    pub const RESET: &str = "ConnectionReset";
    /// A timeout expired.
    pub const DEADLINE: &str = "DeadlineExceeded";
    /// A response or an object cannot be decoded.
    pub const UNDECODABLE: &str = "Undecodable";
    /// A watch frame or list item exceeds the size limit.
    pub const TOO_LARGE: &str = "FrameTooLarge";
    /// A watch ended at once.
    pub const SHORT_WATCH: &str = "ShortWatch";
    /// The server returned a list that is older than the cache.
    pub const STALE_LIST: &str = "StaleList";
    /// The server's newest state, or a watch event, is older than the cache, as after a restore from a backup.
    pub const WENT_BACKWARDS: &str = "VersionWentBackwards";
    /// A streaming list did not end with its marker.
    pub const NO_END_MARKER: &str = "StreamingListUnsupported";
    /// A TLS certificate was rejected.
    pub const CERTIFICATE: &str = "CertificateError";
    /// Credentials could not be obtained, for example because a credential plugin failed.
    pub const CREDENTIALS: &str = "CredentialError";
}

/// Advice for a watch whose response does not arrive.
pub const BUFFERING_ADVICE: &str =
    "if a proxy is in front of the API server, turn its response buffering off (nginx: `proxy_buffering off`)";

/// One failed request, ERROR event, deadline, refused list, or object that could not be decoded.
///
/// The informer recovers by itself. It reports the failure so that you can see why a cache is out of date. `Display`
/// escapes control characters; the fields hold the text as it was received.
///
/// ```text
/// pods in namespace "web": the watch failed (403 Forbidden: user "ci" cannot watch pods); retrying in 3.2 s; grant the
/// verb "watch" on this resource, or narrow the namespace
/// pods: web/a at version 7 cannot be used: missing field `spec` at line 1 column 80; the cache keeps an older version of
/// it, if it had one
/// ```
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
#[doc(alias = "WatchErrorHandler")]
pub struct Failure {
    /// The resource and namespace that the informer reads.
    pub subject: String,
    /// What it was doing: `Listing`, `Streaming` or `Watching`.
    pub phase: Phase,
    /// The status code, of HTTP or of a Status inside a stream; 0 if there is none.
    pub code: u16,
    /// The Status's reason, or the standard one of the code, or one of [`reason`]; may be empty.
    pub reason: String,
    /// The error message of the server or the transport.
    pub message: String,
    /// How many times in a row this kind of request had already failed with the same code and reason. Use it to
    /// suppress repeated log lines.
    pub repeats: u32,
    /// The delay before the next request; `None` if this failure causes no new request.
    pub retry_in: Option<Duration>,
    /// True if the request succeeded but one object could not be decoded and was left out. The cache keeps an older
    /// version of it, if it has one. Reported once per version.
    pub quarantined: bool,
    pub(crate) is_routine: bool,
}

impl Failure {
    /// True if healthy clusters cause this failure too, so that it is not logged as a warning: a paged list replaces a
    /// streaming one, or the connection of an idle watch was closed. If something is wrong, the next request fails too.
    pub fn is_routine(&self) -> bool {
        self.is_routine
    }

    /// `list`, `streaming` or `watch`: the phase as scenarios name it.
    pub fn phase_name(&self) -> &'static str {
        match self.phase {
            Phase::Listing => "list",
            Phase::Streaming => "streaming",
            Phase::Idle | Phase::Opening | Phase::Watching | Phase::Backoff | Phase::Stopped | Phase::Polling => {
                "watch"
            }
        }
    }

    /// What the user can do about it, if that is known.
    pub fn advice(&self) -> Option<String> {
        let verb = if self.phase == Phase::Listing { "list" } else { "watch" };
        let text = match (self.code, self.reason.as_str()) {
            (401, _) => "check the token or the client certificate".to_string(),
            (403, _) => format!("grant the verb \"{verb}\" on this resource, or narrow the namespace"),
            (404, _) => {
                // The subject starts with the plural, followed by `.group` or ` in namespace`.
                let check = check_installed(self.subject.split(['.', ' ']).next().unwrap_or_default());
                format!("the server does not serve this resource, and the informer syncs when it appears; {check}")
            }
            (300..=399, _) => {
                "redirects are not followed; check that the server's address is that of an API server".to_string()
            }
            (_, reason::REFUSED) => "check the server's address".to_string(),
            _ => return None,
        };
        Some(text)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Escaped::write(f, |f| self.describe(f))
    }
}

impl Failure {
    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.quarantined {
            return write!(
                f,
                "{}: {}; the cache keeps an older version of it, if it had one",
                self.subject, self.message
            );
        }
        let what = if self.phase == Phase::Streaming { "streaming list" } else { self.phase_name() };
        write!(f, "{}: the {what} failed (", self.subject)?;
        if self.code > 0 {
            write!(f, "{}", self.code)?;
        }
        if !self.reason.is_empty() {
            write!(f, "{}{}", if self.code > 0 { " " } else { "" }, self.reason)?;
        }
        if !self.message.is_empty() {
            write!(f, ": {}", self.message)?;
        }
        f.write_str(")")?;
        if self.repeats > 0 {
            write!(f, ", {} times in a row", u64::from(self.repeats) + 1)?;
        }
        match self.retry_in {
            Some(Duration::ZERO) => f.write_str("; retrying immediately")?,
            Some(delay) => {
                let tenths = delay.as_millis().div_ceil(100);
                write!(f, "; retrying in {}.{} s", tenths / 10, tenths % 10)?;
            }
            None => {}
        }
        self.advice().map_or(Ok(()), |advice| write!(f, "; {advice}"))
    }
}

crate::debug_is_display!(Failure);

impl core::error::Error for Failure {}

/// Returns advice for an error message about a path that the server does not serve.
pub fn check_installed(plural: &str) -> String {
    format!(
        "check that the resource is installed, and that its group, version and plural name (here: {plural}) are right"
    )
}

/// Names an informer in messages, as in `pods` or `pods in namespace "web"`.
pub(crate) fn subject(resource: &Resource, namespace: Option<&str>) -> String {
    match namespace {
        Some(namespace) if resource.namespaced => format!("{resource} in namespace {namespace:?}"),
        _ => resource.to_string(),
    }
}

/// Counts consecutive identical failures, separately for each kind of request.
#[derive(Default)]
pub(super) struct Repeats {
    list: Option<LastFailure>,
    streaming: Option<LastFailure>,
    watch: Option<LastFailure>,
}

/// The previous failure, kept to count repeats.
struct LastFailure {
    code: u16,
    reason: String,
    repeats: u32,
}

impl Repeats {
    /// Records `fault`, and returns how many failures with the same code and reason directly preceded it.
    pub(super) fn count(&mut self, phase: Phase, fault: &Fault) -> u32 {
        let slot = self.slot(phase);
        match slot {
            Some(last) if last.code == fault.code && last.reason == fault.reason => {
                last.repeats = last.repeats.saturating_add(1);
                last.repeats
            }
            Some(_) | None => {
                *slot = Some(LastFailure { code: fault.code, reason: fault.reason.clone(), repeats: 0 });
                0
            }
        }
    }

    /// Resets the count, because a request of this phase succeeded.
    pub(super) fn forget(&mut self, phase: Phase) {
        *self.slot(phase) = None;
    }

    fn slot(&mut self, phase: Phase) -> &mut Option<LastFailure> {
        match phase {
            Phase::Listing => &mut self.list,
            Phase::Streaming => &mut self.streaming,
            Phase::Idle | Phase::Opening | Phase::Watching | Phase::Backoff | Phase::Stopped | Phase::Polling => {
                &mut self.watch
            }
        }
    }
}

/// The cause of a [`Failure`], before the retry is decided.
#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) code: u16,
    pub(super) reason: String,
    pub(super) message: String,
    pub(super) is_routine: bool,
}

impl Fault {
    pub(super) fn new(reason: &str, message: impl fmt::Display) -> Self {
        Fault { code: 0, reason: reason.to_string(), message: shorten(&message.to_string()).into(), is_routine: false }
    }

    /// Marks the fault as [routine](Failure::is_routine).
    pub(super) fn routine(self) -> Self {
        Fault { is_routine: true, ..self }
    }

    pub(super) fn timeout(what: &str) -> Self {
        Fault::new(reason::DEADLINE, format_args!("timed out waiting for {what}"))
    }

    pub(super) fn status(status: &Status) -> Self {
        let reason =
            if status.reason.is_empty() { standard_reason(status.code).to_string() } else { status.reason.clone() };
        Fault { code: status.code, reason, message: status.message.clone(), is_routine: false }
    }

    pub(super) fn wire(error: &WireError) -> Self {
        match error {
            WireError::Status(status) => Fault::status(status),
            WireError::TooLarge { .. } => Fault::new(reason::TOO_LARGE, error),
            WireError::NotJson { .. }
            | WireError::ByteOrderMark
            | WireError::Malformed { .. }
            | WireError::NotAnEvent { .. }
            | WireError::Truncated
            | WireError::TooDeep { .. }
            | WireError::NotAList { .. }
            | WireError::ContentEncoding { .. }
            | WireError::Gzip(_) => Fault::new(reason::UNDECODABLE, error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn display(phase: Phase, code: u16, reason: &str, message: &str, retry_in: Option<Duration>) -> String {
        let subject = "pods".to_string();
        let reason = reason.to_string();
        let message = message.to_string();
        Failure { subject, phase, code, reason, message, repeats: 0, retry_in, quarantined: false, is_routine: false }
            .to_string()
    }

    #[test]
    fn repeated_failure_shows_its_count() {
        let failure = Failure {
            subject: "pods".into(),
            phase: Phase::Watching,
            code: 405,
            reason: "MethodNotAllowed".into(),
            message: String::new(),
            repeats: 2,
            retry_in: Some(Duration::from_secs(30)),
            quarantined: false,
            is_routine: false,
        };
        assert_eq!(
            failure.to_string(),
            "pods: the watch failed (405 MethodNotAllowed), 3 times in a row; retrying in 30.0 s"
        );
    }

    #[test]
    fn repeats_are_counted_per_request_kind_until_success() {
        let mut repeats = Repeats::default();
        let forbidden = Fault { code: 403, ..Fault::new("Forbidden", "no") };
        let timeout = Fault::timeout("it");
        assert_eq!([&forbidden, &forbidden, &forbidden].map(|fault| repeats.count(Phase::Listing, fault)), [0, 1, 2]);
        assert_eq!([&forbidden, &timeout, &forbidden].map(|fault| repeats.count(Phase::Opening, fault)), [0, 0, 0]);
        assert_eq!((repeats.count(Phase::Watching, &forbidden), repeats.count(Phase::Streaming, &forbidden)), (1, 0));
        repeats.forget(Phase::Watching);
        assert_eq!((repeats.count(Phase::Watching, &forbidden), repeats.count(Phase::Listing, &forbidden)), (0, 3));
    }

    #[test]
    fn not_found_advice_names_the_requested_plural() {
        for (resource, namespace) in [
            (Resource::namespaced("example.com", "v1", "widget", "Widget"), Some("web")),
            (Resource::namespaced("", "v1", "widget", "Widget"), Some("web")),
            (Resource::namespaced("", "v1", "widget", "Widget"), None),
        ] {
            let subject = subject(&resource, namespace);
            let failure = Failure {
                subject,
                phase: Phase::Listing,
                code: 404,
                reason: "NotFound".into(),
                message: String::new(),
                repeats: 0,
                retry_in: None,
                quarantined: false,
                is_routine: false,
            };
            let failure = failure.to_string();
            let advice = "; check that the resource is installed, and that its group, version and plural name \
                          (here: widget) are right";
            assert!(failure.ends_with(advice), "{failure}");
        }
    }

    #[test]
    fn failure_display_omits_missing_fields() {
        let delay = Some(Duration::from_millis(3_140));
        assert_eq!(
            display(Phase::Watching, 403, "Forbidden", "no", delay),
            "pods: the watch failed (403 Forbidden: no); retrying in 3.2 s; grant the verb \"watch\" on this resource, or \
             narrow the namespace"
        );
        assert_eq!(
            display(Phase::Listing, 502, "", "<html>", delay),
            "pods: the list failed (502: <html>); retrying in 3.2 s"
        );
        assert_eq!(display(Phase::Opening, 0, reason::SHORT_WATCH, "", None), "pods: the watch failed (ShortWatch)");
        assert_eq!(
            display(Phase::Listing, 302, "", "", None),
            "pods: the list failed (302); redirects are not followed; check that the server's address is that of an API \
             server"
        );
    }

    #[test]
    fn quarantined_object_is_not_displayed_as_a_failed_request() {
        let failure = Failure {
            subject: "pods".into(),
            phase: Phase::Streaming,
            code: 0,
            reason: reason::UNDECODABLE.into(),
            message: "web/a at version 7 cannot be used: missing field `spec`".into(),
            repeats: 0,
            retry_in: None,
            quarantined: true,
            is_routine: false,
        };
        assert_eq!(
            failure.to_string(),
            "pods: web/a at version 7 cannot be used: missing field `spec`; the cache keeps an older version of it, \
             if it had one"
        );
    }

    #[test]
    fn immediate_retry_displays_no_delay() {
        assert_eq!(
            display(Phase::Streaming, 500, "InternalError", "", Some(Duration::ZERO)),
            "pods: the streaming list failed (500 InternalError); retrying immediately"
        );
    }
}

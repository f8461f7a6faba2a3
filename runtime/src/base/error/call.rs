//! Classifies the [`Error`] of a failed API call.
//!
//! `Error::Transport` is released with three fields, and callers match on it and downcast its `source`. So neither a field, a
//! variant nor a wrapped source can carry the kind. The constructors here store it as a fixed start of `reason`, and only
//! [`transport_kind`] reads it.

use super::{Error, ErrorKind};
use informer_core::object::DecodeError;
use std::fmt;
use std::time::Duration;

const NOT_SENT: &str = "nothing was sent";
const UNDECODABLE: &str = "the request succeeded, but its response cannot be decoded";

impl Error {
    /// True if a create failed because the name is taken. [`is_conflict`](Self::is_conflict) is also true then.
    #[doc(alias = "IsAlreadyExists")]
    pub fn is_already_exists(&self) -> bool {
        matches!(self, Error::Api(refused) if refused.is_already_exists())
    }

    /// True if the request was not sent, and so had no effect: for example, it was invalid, or no connection could be made.
    pub fn is_not_sent(&self) -> bool {
        self.kind() == ErrorKind::NotSent
    }

    /// True if the request may or may not have taken effect: it timed out, its connection broke, or it got a 5xx that
    /// does not rule that out.
    pub fn is_outcome_unknown(&self) -> bool {
        self.kind() == ErrorKind::OutcomeUnknown
    }

    /// True if the request succeeded, so that a write was applied, but the response does not fit the expected type.
    pub fn is_response_undecodable(&self) -> bool {
        self.kind() == ErrorKind::ResponseUndecodable
    }

    /// How long the server asked the client to wait, in a `Retry-After` header or in its Status. It is not capped.
    #[doc(alias = "SuggestsClientDelay")]
    pub fn retry_after(&self) -> Option<Duration> {
        if let Error::Api(refused) = self { refused.status.retry_after } else { None }
    }

    pub(crate) fn has_status(&self, code: u16) -> bool {
        matches!(self, Error::Api(refused) if refused.status.code == code)
    }

    pub(crate) fn not_sent(
        request: String,
        cause: impl fmt::Display,
        source: Option<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        let cause = cause.to_string();
        let reason = if cause.starts_with(NOT_SENT) { cause } else { format!("{NOT_SENT}: {cause}") };
        Error::Transport { request, reason, source }
    }

    /// An error for a request that may have reached the server, whatever `reason` says.
    pub(crate) fn outcome_unknown(
        request: String,
        reason: String,
        source: Option<Box<dyn std::error::Error + Send + Sync>>,
    ) -> Self {
        let is_misleading = transport_kind(&reason) != ErrorKind::OutcomeUnknown;
        Error::Transport {
            request,
            reason: if is_misleading { format!("no response: {reason}") } else { reason },
            source,
        }
    }

    pub(crate) fn undecodable_response(request: String, error: DecodeError) -> Self {
        Error::Transport { request, reason: format!("{UNDECODABLE}: {error}"), source: Some(error.into()) }
    }
}

pub(super) fn transport_kind(reason: &str) -> ErrorKind {
    if reason.starts_with(NOT_SENT) {
        ErrorKind::NotSent
    } else if reason.starts_with(UNDECODABLE) {
        ErrorKind::ResponseUndecodable
    } else {
        ErrorKind::OutcomeUnknown
    }
}

//! Classifies the [`Error`] of a failed API call.
//!
//! `Error::Transport` cannot gain a field, and callers downcast its `source`. So the constructors here record the class
//! as a fixed prefix of `reason`. Text from a server or user never comes first in a reason.

use super::Error;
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
        matches!(self, Error::Transport { reason, .. } if reason.starts_with(NOT_SENT))
    }

    /// True if the request may or may not have taken effect: it timed out, its connection broke, or the status was 5xx.
    pub fn is_outcome_unknown(&self) -> bool {
        matches!(self, Error::Api(refused) if refused.status.code >= 500)
            || matches!(self, Error::Transport { .. } if !self.is_not_sent() && !self.is_response_undecodable())
    }

    /// True if the request succeeded, so that a write was applied, but the response does not fit the expected type.
    pub fn is_response_undecodable(&self) -> bool {
        matches!(self, Error::Transport { reason, .. } if reason.starts_with(UNDECODABLE))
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

    pub(crate) fn undecodable_response(request: String, error: DecodeError) -> Self {
        Error::Transport { request, reason: format!("{UNDECODABLE}: {error}"), source: Some(error.into()) }
    }
}

//! [`ErrorKind`]: the category of an [`Error`].

use super::{Error, Why};
use informer_core::__private::errors::may_be_applied;

/// The category of an [`Error`], for a `match`. A later release may move some errors to a new, more specific kind.
///
/// If an API call fails with [`OutcomeUnknown`](Self::OutcomeUnknown), it may have been applied, and with
/// [`ResponseUndecodable`](Self::ResponseUndecodable) it was. Any other kind means that its last attempt was not
/// applied.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::{Error, ErrorKind};
///
/// fn may_have_been_applied(error: &Error) -> bool {
///     matches!(error.kind(), ErrorKind::OutcomeUnknown | ErrorKind::ResponseUndecodable)
/// }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The request was not sent: it was invalid, no connection could be made, or writes are fenced.
    NotSent,
    /// The server reports that the named object does not exist. Any other 404 is [`Rejected`](Self::Rejected).
    NotFound,
    /// A create failed because the name is taken. [`Error::is_conflict`] is true for it too.
    AlreadyExists,
    /// Any other 409: an old resource version, a failed precondition, or a field of another manager.
    Conflict,
    /// 401: the server does not accept the credentials.
    Unauthorized,
    /// 403: RBAC, a quota or an admission plugin forbids the request.
    Forbidden,
    /// 400 or 422: the request or the object is invalid.
    Invalid,
    /// 429, after the client's own retries. See [`Error::retry_after`].
    TooManyRequests,
    /// Any other error response below 500, and a 500 for a malformed apply or an unreachable admission webhook.
    Rejected,
    /// The request may or may not have taken effect: it timed out, its connection broke, it got a 5xx that does not
    /// rule that out, or a 2xx whose body is not JSON, such as a proxy's login page.
    OutcomeUnknown,
    /// The request succeeded, but its response does not fit the expected type.
    ResponseUndecodable,
    /// The kubeconfig, a certificate or the environment is invalid.
    Config,
    /// A cache has not synced, has not reached a resource version, or cannot know whether an object exists.
    NotSynced,
    /// A child or a tracked read needs an optional resource that is not installed.
    NotInstalled,
    /// A child was not applied, because an object of its name has another owner or was not adopted.
    NameTaken,
    /// A parent or child has changed or is being deleted. Return the error; a later reconcile sees the new state.
    TryAgain,
    /// The timeout expired before an object met a condition, or before a stop was complete.
    TimedOut,
    /// The factory or the informer was stopped.
    Stopped,
    /// This library refused the call: an argument or setting is invalid, or the call is not allowed at this point.
    Refused,
}

impl Error {
    /// Returns the category of this error.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Error::Api(error) => match error.status.code {
                _ if error.is_not_found() => ErrorKind::NotFound,
                _ if error.is_already_exists() => ErrorKind::AlreadyExists,
                400 | 422 => ErrorKind::Invalid,
                401 => ErrorKind::Unauthorized,
                403 => ErrorKind::Forbidden,
                409 => ErrorKind::Conflict,
                429 => ErrorKind::TooManyRequests,
                _ if may_be_applied(&error.status) => ErrorKind::OutcomeUnknown,
                _ => ErrorKind::Rejected,
            },
            Error::Transport { reason, .. } => super::call::transport_kind(reason),
            Error::Config(_) => ErrorKind::Config,
            Error::NotInstalled(_) => ErrorKind::NotInstalled,
            Error::NameTaken(_) => ErrorKind::NameTaken,
            Error::TryAgain(_) => ErrorKind::TryAgain,
            Error::Behind(behind) if behind.why == Why::Stopped => ErrorKind::Stopped,
            Error::Stopped | Error::ConditionNotMet { why: Why::Stopped, .. } => ErrorKind::Stopped,
            Error::StillRunning(_) | Error::NotSaved { .. } | Error::ConditionNotMet { why: Why::Late, .. } => {
                ErrorKind::TimedOut
            }
            Error::NotSynced(_)
            | Error::NotFlushed { .. }
            | Error::Behind(_)
            | Error::LookupUnknown(_)
            | Error::ConditionNotMet { .. } => ErrorKind::NotSynced,
            // `Error::Conflict` means conflicting options of a shared informer, not a 409.
            Error::WouldDeadlock { .. }
            | Error::Conflict(_)
            | Error::Index(_)
            | Error::Unreadable(_)
            | Error::Offline(_)
            | Error::NotFed { .. }
            | Error::ScopedSource(_)
            | Error::InvalidSpec(_)
            | Error::Context(_) => ErrorKind::Refused,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::api::{ApiError, ApiRequest};
    use crate::client::transport::error::Fault;
    use informer_core::{DynamicObject, Key, Resource};
    use std::io;

    fn get() -> ApiRequest {
        ApiRequest::get(&Resource::cluster("", "v1", "nodes", "Node"), &Key::new("", "n")).unwrap()
    }

    #[test]
    fn kind_of_a_response_follows_its_status() {
        for (code, reason, name, expected) in [
            (400, "BadRequest", "n", ErrorKind::Invalid),
            (401, "Unauthorized", "n", ErrorKind::Unauthorized),
            (403, "Forbidden", "n", ErrorKind::Forbidden),
            (404, "NotFound", "n", ErrorKind::NotFound),
            (404, "NotFound", "", ErrorKind::Rejected),
            (409, "AlreadyExists", "n", ErrorKind::AlreadyExists),
            (409, "Conflict", "n", ErrorKind::Conflict),
            (410, "Expired", "n", ErrorKind::Rejected),
            (422, "Invalid", "n", ErrorKind::Invalid),
            (429, "TooManyRequests", "n", ErrorKind::TooManyRequests),
            (500, "InternalError", "n", ErrorKind::OutcomeUnknown),
            (504, "Timeout", "n", ErrorKind::OutcomeUnknown),
        ] {
            let status = serde_json::json!({
                "kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "reason": reason,
                "message": "nothing was sent", "details": {"name": name, "kind": "nodes"},
            });
            let error = Error::from(ApiError::from_response(&get(), code, status.to_string().as_bytes()));
            assert_eq!(error.kind(), expected, "{error}");
        }
    }

    #[test]
    fn kind_of_a_transport_error_does_not_depend_on_text_from_a_peer() {
        let broken = || io::Error::other("nothing was sent");
        assert_eq!(Fault::from(broken()).into_error("GET /".into()).kind(), ErrorKind::OutcomeUnknown);
        assert_eq!(
            get().read_object::<DynamicObject>(200, b"nothing was sent").unwrap_err().kind(),
            ErrorKind::OutcomeUnknown
        );
        assert_eq!(get().read_object::<DynamicObject>(200, b"7").unwrap_err().kind(), ErrorKind::ResponseUndecodable);

        let unsent = Error::not_sent("GET /".into(), "refused", Some(broken().into()));
        assert_eq!(unsent.kind(), ErrorKind::NotSent);
        assert!(matches!(unsent, Error::Transport { source: Some(source), .. } if source.is::<io::Error>()));
    }
}

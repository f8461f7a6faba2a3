//! [`ApiError`]: an error response from the API server.

use informer_core::Escaped;
use informer_core::wire::Status;
use std::fmt;

/// A longer message of the server goes last, because a condition or an Event has only the first 1,000 characters of an error.
const LONG_MESSAGE_BYTES: usize = 400;

/// Leaves room for the request and the advice in the 1,000 characters of a condition.
const MAX_SUMMARY_CHARS: usize = 400;

/// An error response from the API server.
///
/// `Debug` prints the same text as `Display`, which includes the [`status`](Self::status). If the server's message is long,
/// as when it quotes a Pod template, the causes and the advice precede it.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ApiError {
    /// The request, as in `GET /api/v1/pods`.
    pub request: String,
    /// The server's response.
    pub status: Status,
    /// The name of the requested object; empty for a create.
    pub(crate) name: String,
    pub(crate) causes: Vec<StatusCause>,
    pub(crate) advice: Option<String>,
    #[cfg(feature = "operator")]
    pub(crate) refusal: informer_operator::__private::children::Refusal,
}

/// One entry of `details.causes` in an error response: an invalid field, or a more specific reason.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StatusCause {
    /// A word for programs, such as `FieldValueInvalid` or `DisruptionBudget`. It may be empty.
    pub reason: String,
    /// The path of the field, such as `spec.replicas`; empty if the cause is not about a field.
    pub field: String,
    /// A description for people, without the rejected value. It is empty in a plan.
    pub message: String,
}

impl ApiError {
    /// The first 100 causes in the response.
    pub fn causes(&self) -> &[StatusCause] {
        &self.causes
    }

    pub(crate) fn is_disruption_budget(&self) -> bool {
        self.status.code == 429 && self.causes.iter().any(|cause| cause.reason == "DisruptionBudget")
    }

    /// Summarizes the invalid fields. The message has each rule after the rejected value, and may be truncated before that.
    pub(crate) fn invalid_fields(&self) -> Option<String> {
        let mut summary = String::new();
        for StatusCause { field, message, .. } in &self.causes {
            if field.is_empty() || message.is_empty() {
                continue;
            }
            let separator = if summary.is_empty() { "" } else { ", " };
            summary += &format!("{separator}{field}: {message}");
            if let Some((end, _)) = summary.char_indices().nth(MAX_SUMMARY_CHARS) {
                summary.replace_range(end.., "…");
                break;
            }
        }
        Some(summary).filter(|summary| !summary.is_empty())
    }

    /// True if the server reported that the requested object, by name, does not exist ([`Status::is_missing`]).
    ///
    /// It is false for any other 404, such as an uninstalled resource or version, a proxy's response, or a create in a
    /// missing namespace. It is also true for a subresource that a CustomResourceDefinition lacks, because the server's
    /// response is the same.
    pub fn is_not_found(&self) -> bool {
        self.status.is_missing(&self.name)
    }

    /// True for status 409: the object has changed, already exists, or has a field that another manager owns.
    pub fn is_conflict(&self) -> bool {
        self.status.code == 409
    }

    /// True if a create failed because the name is taken.
    pub fn is_already_exists(&self) -> bool {
        self.is_conflict() && self.status.reason == "AlreadyExists"
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: the API server refused: ", self.request)?;
        if self.status.message.len() > LONG_MESSAGE_BYTES {
            for part in self.invalid_fields().iter().chain(&self.advice) {
                write!(f, "{}; ", Escaped(part))?;
            }
            return write!(f, "{}", self.status);
        }
        write!(f, "{}", self.status)?;
        // The message does not name the budget.
        for cause in self.causes.iter().filter(|cause| self.is_disruption_budget() && !cause.message.is_empty()) {
            write!(f, " {}", Escaped(&cause.message))?;
        }
        self.advice.as_ref().map_or(Ok(()), |advice| write!(f, "; {advice}"))
    }
}

informer_core::debug_is_display!(ApiError);

impl std::error::Error for ApiError {}

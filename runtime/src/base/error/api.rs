//! [`ApiError`]: an error response from the API server.

use informer_core::Escaped;
use informer_core::wire::Status;
use std::fmt;

/// A longer message of the server goes last, because a condition or an Event has only the first 1,000 characters of an error.
const LONG_MESSAGE_BYTES: usize = 400;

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
    /// The causes in the response, without the rejected values.
    pub(crate) causes: Option<String>,
    pub(crate) advice: Option<String>,
    #[cfg(feature = "operator")]
    pub(crate) refusal: informer_operator::__private::children::Refusal,
}

impl ApiError {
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
            for part in self.causes.iter().chain(&self.advice) {
                write!(f, "{}; ", Escaped(part))?;
            }
            return write!(f, "{}", self.status);
        }
        write!(f, "{}", self.status)?;
        self.advice.as_ref().map_or(Ok(()), |advice| write!(f, "; {advice}"))
    }
}

informer_core::debug_is_display!(ApiError);

impl std::error::Error for ApiError {}

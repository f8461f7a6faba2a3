//! [`ApiError`]: an error response from the API server.

use informer_core::wire::Status;
use std::fmt;

/// The API server said no to one call.
///
/// `Debug` is the text of `Display`, which holds all of the [`status`](Self::status).
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ApiError {
    /// What was asked, as in `GET /api/v1/pods`.
    pub request: String,
    /// What the server said.
    pub status: Status,
    /// The object that was asked for; empty if it was to be made.
    pub(crate) name: String,
    pub(crate) advice: Option<String>,
}

impl ApiError {
    /// True if the server said that there is no such object: the one that was asked for, by its name
    /// ([`Status::is_missing`]).
    ///
    /// It is false for any other 404: nobody knows whether there is such an object if the server does not serve the path,
    /// as when the resource is not installed or not in this version, or if a proxy answered. And it is false for a creation,
    /// in which what is missing is the namespace.
    pub fn is_not_found(&self) -> bool {
        self.status.is_missing(&self.name)
    }

    /// True if the server said that the object changed in between, or exists already.
    pub fn is_conflict(&self) -> bool {
        self.status.code == 409
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: the API server refused: {}", self.request, self.status)?;
        self.advice.as_ref().map_or(Ok(()), |advice| write!(f, "; {advice}"))
    }
}

informer_core::debug_is_display!(ApiError);

impl std::error::Error for ApiError {}

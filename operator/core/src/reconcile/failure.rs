//! [`Failure`]: why a call or a request has failed.

use crate::children::Refusal;
use alloc::boxed::Box;
use alloc::string::{String, ToString};
use core::any::Any;
use core::fmt;
use informer_core::Escaped;
use informer_core::wire::Status;

/// Why a call or a request has failed.
pub enum Failure {
    /// An error of the driver, which gets it back as it was.
    Driver(Box<dyn DriverError>),
    /// The call is invalid, or not allowed.
    Refused(String),
    /// Something has changed, or has to.
    TryAgain(String),
    /// An object of the child's name is not this parent's.
    NameTaken(String),
    /// This optional resource is not installed.
    NotInstalled(String),
}

/// The error of a request, or of a cache.
pub trait DriverError: fmt::Display + Send + Sync {
    /// What the error means for a reconcile.
    fn class(&self) -> ErrorClass;
    /// The server's response, if there was one.
    fn response(&self) -> Option<(&Status, &Refusal)>;
    /// Adds what the user can do about that response.
    fn advise(&mut self, advice: String);
    /// Gives the driver its own type back.
    fn into_any(self: Box<Self>) -> Box<dyn Any>;
}

/// The errors that a reconcile tells apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorClass {
    /// The server reports that the named object does not exist.
    NotFound,
    /// A precondition has failed.
    Conflict,
    /// The server does not allow the write, although the object exists.
    Rejected,
    /// The request may have been applied.
    OutcomeUnknown,
    /// The request was not sent, or was throttled.
    Unavailable,
    /// As [`Failure::TryAgain`].
    TryAgain,
    /// As [`Failure::NotInstalled`].
    NotInstalled,
    /// Any other error.
    Other,
}

impl Failure {
    pub(super) fn class(&self) -> ErrorClass {
        match self {
            Failure::Driver(error) => error.class(),
            Failure::Refused(_) | Failure::NameTaken(_) => ErrorClass::Other,
            Failure::TryAgain(_) => ErrorClass::TryAgain,
            Failure::NotInstalled(_) => ErrorClass::NotInstalled,
        }
    }

    pub(super) fn is(&self, class: ErrorClass) -> bool {
        self.class() == class
    }

    pub(super) fn is_forbidden(&self) -> bool {
        self.response().is_some_and(|(status, _)| status.code == 403)
    }

    pub(super) fn response(&self) -> Option<(&Status, &Refusal)> {
        if let Failure::Driver(error) = self { error.response() } else { None }
    }

    /// The message without the request.
    pub(super) fn cause(&self) -> String {
        self.response().map_or_else(|| self.to_string(), |(status, _)| status.to_string())
    }

    pub(super) fn refusal(&self) -> Refusal {
        self.response().map_or(Refusal::Failed, |(_, refusal)| refusal.clone())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Driver(error) => error.fmt(f),
            Failure::Refused(why) | Failure::TryAgain(why) | Failure::NameTaken(why) => Escaped(why).fmt(f),
            Failure::NotInstalled(resource) => write!(f, "the resource {resource} is not installed"),
        }
    }
}

informer_core::debug_is_display!(Failure);

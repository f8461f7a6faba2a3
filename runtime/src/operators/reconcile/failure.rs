//! Carries an [`Error`] through the core's reconcile machine, and back.

use crate::base::error::{Error, ErrorKind};
use informer_core::wire::Status;
use informer_operator::__private::children::Refusal;
use informer_operator::__private::reconcile::{DriverError, ErrorClass, Failure};
use std::any::Any;

#[doc(hidden)]
impl DriverError for Error {
    fn class(&self) -> ErrorClass {
        use ErrorKind::*;

        match self.kind() {
            NotFound => ErrorClass::NotFound,
            Conflict => ErrorClass::Conflict,
            Invalid | Forbidden | Rejected if !self.has_status(404) => ErrorClass::Rejected,
            OutcomeUnknown => ErrorClass::OutcomeUnknown,
            NotSent | TooManyRequests => ErrorClass::Unavailable,
            TryAgain => ErrorClass::TryAgain,
            NotInstalled => ErrorClass::NotInstalled,
            Invalid | Forbidden | Rejected | AlreadyExists | Unauthorized | ResponseUndecodable | Config
            | NotSynced | NameTaken | TimedOut | Stopped | Refused => ErrorClass::Other,
        }
    }

    fn response(&self) -> Option<(&Status, &Refusal)> {
        if let Error::Api(error) = self { Some((&error.status, &error.refusal)) } else { None }
    }

    fn advise(&mut self, advice: String) {
        if let Error::Api(error) = self {
            error.advice.get_or_insert(advice);
        }
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[doc(hidden)]
impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure::Driver(Box::new(error))
    }
}

#[doc(hidden)]
impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Driver(error) => *error.into_any().downcast().expect("this driver has one error type"),
            Failure::Refused(why) => Error::Context(why),
            Failure::TryAgain(why) => Error::TryAgain(why),
            Failure::NameTaken(why) => Error::NameTaken(why),
            Failure::NotInstalled(resource) => Error::NotInstalled(resource),
        }
    }
}

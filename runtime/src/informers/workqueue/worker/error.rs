//! [`WorkError`]: the errors that a worker's function can return.

use std::error::Error;

/// An error that [`WorkQueue::work`](crate::informers::workqueue::WorkQueue::work) can log with its sources.
///
/// It is implemented for all that converts into a `Box<dyn Error>`, such as each error type, a `String` and an
/// `anyhow::Error`. `Via` only keeps the implementations apart, and is inferred.
#[diagnostic::on_unimplemented(
    message = "a worker cannot log `{Self}` as an error",
    note = "implement `std::error::Error` for it, or use `.map_err(|error| error.to_string())`"
)]
pub trait WorkError<Via> {
    /// Converts the error, and keeps its sources.
    fn into_boxed(self) -> Box<dyn Error>;
}

impl<E: Into<Box<dyn Error>>> WorkError<Box<dyn Error>> for E {
    fn into_boxed(self) -> Box<dyn Error> {
        self.into()
    }
}

impl WorkError<()> for Box<dyn Error + Send + Sync> {
    fn into_boxed(self) -> Box<dyn Error> {
        self
    }
}

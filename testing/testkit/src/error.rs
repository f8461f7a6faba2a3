//! The test kit's errors.

use informer_core::Escaped;
use std::fmt;

/// Any error, as the closures of an [`Explorer`](crate::Explorer) return it.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Why a call of the test kit failed. Each variant holds the details as text.
#[derive(Clone)]
#[non_exhaustive]
pub enum Error {
    /// A file, a manifest, a request or one of the test's own closures failed.
    Setup(String),
    /// The controllers keep writing.
    NeverSettles {
        /// The object that was written most often, as in `configmaps default/a`.
        object: String,
        /// How often it was written.
        writes: usize,
    },
    /// An informer, a handler or a reconcile did not finish in time.
    Timeout(String),
}

impl Error {
    pub(crate) fn setup(what: impl fmt::Display, cause: impl fmt::Display) -> Self {
        Error::Setup(format!("{what}: {cause}"))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Setup(text) => Escaped(text).fmt(f),
            Error::NeverSettles { object, writes } => {
                write!(f, "the controllers exceeded max_writes; {} was written {writes} times", Escaped(object))
            }
            Error::Timeout(text) => write!(f, "timed out: {}", Escaped(text)),
        }
    }
}

informer_core::debug_is_display!(Error);

impl std::error::Error for Error {}

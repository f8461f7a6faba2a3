//! The result of a reconcile: an [`Outcome`] or a [`ReconcileError`].
//!
//! ```
//! use informer_core::controller::{Outcome, ReconcileError, Verdict};
//! use informer_core::time::Duration;
//!
//! fn reconcile(size: &str) -> Result<Outcome, ReconcileError> {
//!     if size.is_empty() {
//!         return Err(ReconcileError::give_up("spec.size is missing")); // no retry will help
//!     }
//!     let size = size.strip_suffix("s").ok_or("spec.size has no unit")?; // a string: retried
//!     let size: u64 = size.parse()?; // any error: retried
//!     if size == 0 { Ok(Outcome::done()) } else { Ok(Outcome::requeue_after(Duration::from_secs(size))) }
//! }
//!
//! assert_eq!(Verdict::from(reconcile("")), Verdict::GiveUp("spec.size is missing".into()));
//! assert_eq!(Verdict::from(reconcile("9")), Verdict::Retry("spec.size has no unit".into()));
//! assert_eq!(Verdict::from(reconcile("xs")), Verdict::Retry("invalid digit found in string".into()));
//! assert_eq!(Verdict::from(reconcile("9s")), Verdict::RequeueAfter(Duration::from_secs(9)));
//! ```

use crate::redact::sources::describe_with_sources;
use crate::time::Duration;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use core::error::Error;
use core::fmt;

/// What a reconciler of `Controller::start` returns on success. One of `Controller::reconcile` returns
/// `End`.
///
/// It says only when the key runs again. Unlike `End`, it prunes nothing and writes no status.
///
/// ```
/// # mod informer_tokio { pub use informer_core::controller::Outcome; }
/// use informer_tokio::Outcome;
/// use std::time::Duration;
///
/// let minute = Duration::from_secs(60);
/// assert_eq!(Outcome::requeue_after(minute), Outcome::RequeueAfter(minute));
/// ```
#[doc(alias = "Action")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// Reconcile the key again only when something changes.
    Done,
    /// Reconcile the key again after this delay, even if nothing changes. The backoff is reset.
    RequeueAfter(Duration),
}

impl Outcome {
    /// Nothing more to do until something changes.
    pub const fn done() -> Self {
        Outcome::Done
    }

    /// Reconciles again after `span`, or earlier if something changes. Zero puts the key at the back of the queue.
    pub const fn requeue_after(span: Duration) -> Self {
        Outcome::RequeueAfter(span)
    }
}

/// Why a reconcile failed, and whether to retry it.
///
/// `?` converts anything that converts into `Box<dyn Error + Send + Sync>` to an error that is retried: error types,
/// `anyhow::Error`, `&str` and `String`. For an error that borrows or is not `Send`, use [`retry`](Self::retry). This
/// conversion is why the type cannot implement [`Error`] itself.
///
/// The message includes the error's sources, separated by `: `, except those that it already contains.
///
/// ```
/// # mod informer_tokio { pub use informer_core::controller::ReconcileError; }
/// use informer_tokio::ReconcileError;
///
/// fn replicas(text: &str) -> Result<u32, ReconcileError> {
///     if text.is_empty() {
///         return Err(ReconcileError::give_up("spec.replicas is missing")); // runs again only after a change
///     }
///     Ok(text.parse()?) // retried with backoff
/// }
///
/// assert!(replicas("").unwrap_err().gives_up());
/// assert_eq!(replicas("many").unwrap_err().message(), "invalid digit found in string");
/// ```
#[derive(Clone, PartialEq, Eq)]
#[must_use]
pub struct ReconcileError {
    message: String,
    gives_up: bool,
    min_delay: Option<Duration>,
}

impl ReconcileError {
    /// Retries with backoff. This is what `?` does.
    pub fn retry(message: impl fmt::Display) -> Self {
        ReconcileError { message: message.to_string(), gives_up: false, min_delay: None }
    }

    /// Retries after `delay`, or after the key's backoff if that is longer. A change to the object still triggers a reconcile.
    pub fn retry_after(message: impl fmt::Display, delay: Duration) -> Self {
        ReconcileError { min_delay: Some(delay), ..ReconcileError::retry(message) }
    }

    /// Does not retry until something changes. Use it when the object itself is invalid.
    ///
    /// A `Reconciler` that writes `Ready` also sets the condition `Stalled`, so that Flux and other users of kstatus stop
    /// waiting. The next `Ready` without this error removes it. A `Stalled` that the reconciler reports takes precedence,
    /// and with `condition_type` there is none.
    #[doc(alias = "TerminalError")]
    pub fn give_up(message: impl fmt::Display) -> Self {
        ReconcileError { message: message.to_string(), gives_up: true, min_delay: None }
    }

    /// What went wrong.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// True if the key is not retried.
    pub fn gives_up(&self) -> bool {
        self.gives_up
    }
}

impl<E: Into<Box<dyn Error + Send + Sync>>> From<E> for ReconcileError {
    fn from(error: E) -> Self {
        ReconcileError { message: describe_with_sources(&*error.into()), gives_up: false, min_delay: None }
    }
}

impl fmt::Display for ReconcileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl fmt::Debug for ReconcileError {
    /// Prints a readable message, because `main` reports errors with `Debug`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.message, if self.gives_up { "given up" } else { "to be retried" })
    }
}

/// The library's record of how a reconcile ended, for observers. A reconciler does not return it.
///
/// It covers errors, panics and timeouts too. Return `End` from a reconciler, or [`Outcome`] from one
/// that receives a key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// The reconcile succeeded. The backoff is reset.
    Done,
    /// The reconcile succeeded and runs again after this delay. The backoff is reset.
    RequeueAfter(Duration),
    /// The reconcile failed, and is retried with backoff.
    Retry(String),
    /// The reconcile failed, and is not retried. The backoff is reset.
    GiveUp(String),
    /// The reconcile panicked, and is retried with backoff.
    Panicked(String),
    /// The item was dropped without being acknowledged, and is retried with backoff.
    Unanswered,
    /// The reconcile was cancelled when this timeout expired, and is retried with backoff.
    CutShort(Duration),
    /// The reconcile failed, and is retried with backoff, but no sooner than after this delay.
    RetryAfter(String, Duration),
}

impl Verdict {
    pub(crate) fn is_success(&self) -> bool {
        matches!(self, Verdict::Done | Verdict::RequeueAfter(_))
    }
}

/// Describes how a reconcile has failed, as in `panicked: no image`. Returns `None` if it has succeeded.
pub fn describe_failure(verdict: &Verdict) -> Option<String> {
    match verdict {
        Verdict::Done | Verdict::RequeueAfter(_) => None,
        Verdict::Retry(error) | Verdict::RetryAfter(error, _) | Verdict::GiveUp(error) => {
            Some(format!("failed: {error}"))
        }
        Verdict::Panicked(message) => Some(format!("panicked: {message}")),
        Verdict::CutShort(deadline) => Some(format!("was cancelled after {deadline:?}")),
        Verdict::Unanswered => Some("did not finish".into()),
    }
}

/// Why a reconcile has failed, for a person who reads its parent.
pub fn failure_cause(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Retry(error) | Verdict::RetryAfter(error, _) | Verdict::GiveUp(error) => error.clone(),
        Verdict::CutShort(deadline) => format!("the reconcile timed out after {deadline:?}"),
        Verdict::Panicked(_) | Verdict::Unanswered | Verdict::Done | Verdict::RequeueAfter(_) => {
            format!("the reconciler {}", describe_failure(verdict).unwrap_or_default())
        }
    }
}

/// The text in a verdict that a reconciler has written.
pub fn message_mut(verdict: &mut Verdict) -> Option<&mut String> {
    match verdict {
        Verdict::Retry(text) | Verdict::RetryAfter(text, _) | Verdict::GiveUp(text) | Verdict::Panicked(text) => {
            Some(text)
        }
        Verdict::Done | Verdict::RequeueAfter(_) | Verdict::CutShort(_) | Verdict::Unanswered => None,
    }
}

impl From<Outcome> for Verdict {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Done => Verdict::Done,
            Outcome::RequeueAfter(span) => Verdict::RequeueAfter(span),
        }
    }
}

impl From<Result<Outcome, ReconcileError>> for Verdict {
    fn from(result: Result<Outcome, ReconcileError>) -> Self {
        match result {
            Ok(outcome) => outcome.into(),
            Err(error) if error.gives_up => Verdict::GiveUp(error.message),
            Err(ReconcileError { message, min_delay: Some(delay), .. }) => Verdict::RetryAfter(message, delay),
            Err(error) => Verdict::Retry(error.message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::sync::atomic::{AtomicUsize, Ordering};

    #[derive(Debug)]
    struct Layer(&'static str, Option<Box<Layer>>);

    impl fmt::Display for Layer {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(self.0)
        }
    }

    impl Error for Layer {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            self.1.as_deref().map(|layer| layer as _)
        }
    }

    #[test]
    fn error_is_retried_and_includes_its_sources() {
        let error =
            Layer("cannot scale", Some(Box::new(Layer("request failed", Some(Box::new(Layer("refused", None)))))));
        let fail = || -> Result<Outcome, ReconcileError> { Err(error)? };
        assert_eq!(Verdict::from(fail()), Verdict::Retry("cannot scale: request failed: refused".into()));
    }

    #[test]
    fn boxed_error_is_retried_and_includes_its_sources() {
        let error = || -> Result<(), Box<dyn Error + Send + Sync>> {
            Err(Layer("cannot scale", Some(Box::new(Layer("refused", None)))))?
        };
        let fail = || -> Result<Outcome, ReconcileError> {
            error()?;
            Ok(Outcome::done())
        };
        assert_eq!(Verdict::from(fail()), Verdict::Retry("cannot scale: refused".into()));
    }

    #[test]
    fn anyhow_style_error_converts() {
        /// Like `anyhow::Error`, it converts into a boxed error but does not implement `Error`.
        struct Report(Layer);
        impl From<Report> for Box<dyn Error + Send + Sync> {
            fn from(report: Report) -> Self {
                Box::new(report.0)
            }
        }
        let fail = || -> Result<Outcome, ReconcileError> {
            Err(Report(Layer("cannot scale", Some(Box::new(Layer("refused", None))))))?
        };
        assert_eq!(Verdict::from(fail()), Verdict::Retry("cannot scale: refused".into()));
    }

    #[test]
    fn string_converts_to_a_retried_error() {
        let borrowed = || -> Result<Outcome, ReconcileError> { Err("no label app")? };
        assert_eq!(Verdict::from(borrowed()), Verdict::Retry("no label app".into()));
        let owned = || -> Result<Outcome, ReconcileError> { Err(format!("no label {}", "app"))? };
        assert_eq!(Verdict::from(owned()), Verdict::Retry("no label app".into()));
    }

    #[test]
    fn source_repeated_in_message_appears_once() {
        let error =
            Layer("cannot scale: refused", Some(Box::new(Layer("refused", Some(Box::new(Layer("busy", None)))))));
        assert_eq!(ReconcileError::from(error).message(), "cannot scale: refused: busy");
    }

    #[test]
    fn an_endless_chain_of_sources_is_cut() {
        /// Prints a different message each time.
        #[derive(Debug)]
        struct Endless;
        static CALLS: AtomicUsize = AtomicUsize::new(0);
        impl fmt::Display for Endless {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "x{}", CALLS.fetch_add(1, Ordering::Relaxed))
            }
        }
        impl Error for Endless {
            fn source(&self) -> Option<&(dyn Error + 'static)> {
                Some(&Endless)
            }
        }
        assert_eq!(
            ReconcileError::from(Endless).message().matches('x').count(),
            1 + crate::redact::sources::MAX_SOURCES
        );
    }
}

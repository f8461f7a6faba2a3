//! [`End`]: how a reconciler says that it has ended.

use crate::Readiness;
use informer_core::time::Duration;

/// What a reconciler or a cleanup returns to `Controller::reconcile`. The library then prunes, and writes `Ready`.
///
/// `Controller::start`, which reconciles by key, takes an [`Outcome`](informer_core::controller::Outcome) instead, and observers receive a
/// [`Verdict`](informer_core::controller::Verdict) for either.
///
/// | The reconciler returns | Children that it has not applied | `Ready` |
/// |---|---|---|
/// | [`End::complete`] | Are pruned | As its children are |
/// | [`End::waiting`] | Stay | False, with the reason |
/// | [`End::paused`] | Stay | Unknown |
/// | An error, or it panics or times out | Stay | False, with the cause |
///
/// ```
/// # mod informer_tokio { pub use informer_operator::End; }
/// use informer_tokio::End;
/// use std::time::Duration;
///
/// let end = End::waiting("Provisioning", "the bucket is not ready").requeue_after(Duration::from_secs(5));
/// assert_ne!(end, End::complete());
/// ```
#[doc(alias = "Action", alias = "Result", alias = "Requeue")]
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "return it from the reconciler"]
pub struct End {
    pub(super) kind: EndKind,
    pub(super) requeue: Option<Duration>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum EndKind {
    Complete,
    Waiting(Readiness),
    Paused,
}

impl End {
    pub(crate) fn is_complete(&self) -> bool {
        matches!(self.kind, EndKind::Complete)
    }

    /// The reconciler has applied every child that should exist. They need not be ready yet.
    ///
    /// From a cleanup, it means that the finalizer can be removed.
    ///
    /// See the example on [`End`].
    pub const fn complete() -> Self {
        End { kind: EndKind::Complete, requeue: None }
    }

    /// The reconciler cannot go on yet. `reason` is one word in CamelCase, and `message` says what it waits for.
    ///
    /// It runs again when its parent, a child or an object that it has read changes, and otherwise after a minute.
    ///
    /// See the example on [`End`].
    pub fn waiting(reason: &str, message: impl AsRef<str>) -> Self {
        End { kind: EndKind::Waiting(Readiness::in_progress(reason, message)), requeue: None }
    }

    /// The parent's owner has asked the operator to leave it alone.
    pub const fn paused() -> Self {
        End { kind: EndKind::Paused, requeue: None }
    }

    /// Runs the reconciler again after `delay`, or earlier if something changes. The result of such an earlier run does not
    /// cancel the timer.
    ///
    /// See the example on [`End`].
    pub fn requeue_after(self, delay: Duration) -> Self {
        End { requeue: Some(delay), ..self }
    }
}

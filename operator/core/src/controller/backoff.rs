//! [`Backoff`]: how long a key waits after a failed reconcile.
//!
//! The key waits for the longest of the rate limiter's delay, the `Retry-After` of the reconcile's last response, and
//! the delay in a [`Verdict::RetryAfter`]. The controller applies the last itself.

use informer_core::controller::Run;
use informer_core::controller::Verdict;
use informer_core::object::Key;
use informer_core::queue::Limiter;
use informer_core::time::Duration;

/// What decides the delay besides the controller's rate limiter.
#[derive(Clone, Copy, Debug, Default)]
pub struct Backoff {
    /// The `Retry-After` of the reconcile's last response.
    pub retry_after: Option<Duration>,
    /// The delay of a [`Verdict::RetryAfter`] is not raised to the backoff, as in kube-runtime.
    pub keeps_requested_delay: bool,
}

impl Backoff {
    /// Sets the shortest delay before `run` is retried. `limiter` receives the key and its earlier failures in a row.
    /// If it returns `None`, the default limiter decides.
    pub fn apply(self, run: &mut Run, verdict: &Verdict, limiter: impl FnOnce(&Key, u32) -> Option<Duration>) {
        let asks_limiter = match verdict {
            Verdict::Done | Verdict::RequeueAfter(_) | Verdict::GiveUp(_) => return,
            Verdict::RetryAfter(..) => !self.keeps_requested_delay,
            Verdict::Retry(_) | Verdict::Panicked(_) | Verdict::Unanswered | Verdict::CutShort(_) => true,
            _ => true,
        };
        if asks_limiter {
            let earlier_failures = run.attempt() - 1;
            let delay = limiter(run.key(), earlier_failures);
            run.delay_retry(delay.unwrap_or_else(|| Limiter::default().backoff(earlier_failures)));
        }
        run.delay_retry(self.retry_after.unwrap_or_default().min(Limiter::CAP));
    }
}

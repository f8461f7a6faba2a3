//! [`Pool`]: the threads of one path. A function that hangs on one path cannot starve another.

use crate::protocol::Refusal;
use crate::review::TimedOut;
use hyper::StatusCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

/// How many functions run at once. Further requests wait, within their timeout.
pub(crate) const THREADS: usize = 64;

/// Runs functions on tokio's blocking threads.
pub(crate) struct Pool {
    permits: Arc<Semaphore>,
    /// The functions that still run after their deadline. A thread cannot be cancelled.
    overdue: Arc<AtomicUsize>,
}

impl Pool {
    pub(crate) fn new() -> Self {
        Pool { permits: Arc::new(Semaphore::new(THREADS)), overdue: Arc::default() }
    }

    /// True if only a restart brings the threads back. That starts while half of them still serve.
    pub(crate) fn is_stuck(&self) -> bool {
        self.overdue.load(Ordering::Relaxed) >= THREADS / 2
    }

    pub(crate) async fn run<R: Send + 'static>(
        &self,
        deadline: Instant,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> Result<R, Refusal> {
        let Ok(Ok(permit)) = timeout_at(deadline, Arc::clone(&self.permits).acquire_owned()).await else {
            return Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "all threads of the webhook are busy"));
        };
        let overdue = Arc::clone(&self.overdue);
        let (sender, result) = tokio::sync::oneshot::channel();
        // A task of its own keeps count even if the caller disconnects.
        tokio::spawn(async move {
            let mut thread = tokio::task::spawn_blocking(work);
            match timeout_at(deadline, &mut thread).await {
                Ok(finished) => _ = sender.send(finished),
                Err(_) => {
                    overdue.fetch_add(1, Ordering::Relaxed);
                    drop(sender);
                    _ = thread.await;
                    overdue.fetch_sub(1, Ordering::Relaxed);
                }
            }
            drop(permit);
        });
        let message = match result.await {
            Ok(Ok(result)) => return Ok(result),
            Ok(Err(_)) => "the webhook's function has panicked; see its log".into(),
            Err(_) => TimedOut.to_string(),
        };
        Err(Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use std::time::Duration;

    #[tokio::test]
    async fn panic_or_hang_fails_one_request_and_many_hangs_fail_liveness() {
        let pool = Pool::new();
        let later = Instant::now() + Duration::from_secs(600);
        let panicked = pool.run(later, || assert_eq!("secret", "")).await.unwrap_err();
        assert_eq!(panicked.message, "the webhook's function has panicked; see its log");
        let mut releases = Vec::new();
        for _ in 0..THREADS / 2 {
            assert!(!pool.is_stuck());
            let (release, released) = mpsc::channel::<()>();
            releases.push(release);
            let hung = pool.run(Instant::now(), move || released.recv()).await.unwrap_err();
            assert!(hung.message.contains("timed out"));
            assert_eq!(pool.run(later, || 7).await.unwrap(), 7);
        }
        assert!(pool.is_stuck());
        drop(releases);
        drop(pool.permits.acquire_many(THREADS as u32).await);
        assert!(!pool.is_stuck());
    }
}

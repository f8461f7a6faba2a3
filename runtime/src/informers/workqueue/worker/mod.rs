//! [`WorkQueue::work`]: the worker loop. It calls the user's function, and logs its failures.
//!
//! The core's [`end_attempt`] decides what becomes of the key. No factory waits for a worker, so the user's function
//! runs under [`catch`], and may itself wait for a factory.

mod error;
#[cfg(feature = "async")]
mod task;

pub use error::WorkError;

use super::{RateLimiter, WorkItem, WorkQueue};
use crate::base::guard::{catch, drop_catching_panic};
use crate::base::observe::tracing::{FailedAttempt, attempt_failed};
use informer_core::__private::errors::describe_with_sources;
use informer_core::__private::queue::{AttemptEnd, end_attempt};
use std::fmt::Debug;
use std::hash::Hash;

impl<K: Clone + Eq + Hash + Debug> WorkQueue<K> {
    /// Runs one worker on this thread: calls `function` for each key, until the queue is shut down and empty.
    ///
    /// For several workers, call it on several threads. Tasks use `work_async`.
    ///
    /// - `Ok` [forgets](Self::forget) the key's failures.
    /// - A panic, or an error with its sources, is logged as a `tracing` warning, and the key is
    ///   [retried](Self::add_rate_limited) after the rate limiter's delay. The worker continues with the next key.
    ///
    /// Retries have no limit, but end with the [shutdown](Self::shut_down). To give up, return `Ok` when
    /// [`num_requeues`](Self::num_requeues) is high enough. A panic can leave the data of `function` half changed, and
    /// with `panic = "abort"` it ends the process.
    ///
    /// A closure that does not get its error type from another function must name it, as here:
    ///
    /// ```
    /// # use informer_runtime::adapters::exports as informer_tokio;
    /// use informer_tokio::queues::WorkQueue;
    ///
    /// let queue = WorkQueue::new();
    /// queue.add("a");
    /// let mut replies = vec!["7", "busy"];
    /// queue.work(|key| -> Result<(), Box<dyn std::error::Error>> {
    ///     let number: u32 = replies.pop().ok_or("no reply")?.parse()?; // fails once
    ///     assert_eq!((number, queue.num_requeues(key)), (7, 1));
    ///     queue.shut_down();
    ///     Ok(())
    /// });
    /// assert_eq!(queue.num_requeues(&"a"), 0);
    /// ```
    #[doc(alias = "processNextWorkItem", alias = "runWorker")]
    pub fn work<E: WorkError<Via>, Via>(&self, mut function: impl FnMut(&K) -> Result<(), E>) {
        self.run_worker(&mut |key| outcome_of(catch(|| function(key))));
    }

    /// Not generic in the user's function, so that the loop is compiled once for each key type.
    fn run_worker(&self, attempt: &mut dyn FnMut(&K) -> WorkResult) {
        while let Some(item) = self.get() {
            item.report(attempt(&item));
        }
    }
}

/// The result of the user's function, without its error type.
type WorkResult = Result<(), Failure>;

/// Why an attempt has failed. The texts are not escaped.
enum Failure {
    Error(String),
    Panic(String),
}

/// `result` is as [`catch`] returns it. Converting, printing and dropping the error runs user code too.
fn outcome_of<E: WorkError<Via>, Via>(result: Result<Result<(), E>, String>) -> WorkResult {
    let Err(error) = result.map_err(Failure::Panic)? else { return Ok(()) };
    let error = catch(|| error.into_boxed()).map_err(Failure::Panic)?;
    let text = catch(|| describe_with_sources(&*error));
    drop_catching_panic(error);
    Err(text.map_or_else(Failure::Panic, Failure::Error))
}

impl<K: Clone + Eq + Hash + Debug> WorkItem<K> {
    /// Forgets the key, or logs the failure and sets the retry. The key stays in flight, so a drain waits for the log.
    fn report(&self, outcome: WorkResult) {
        let Err(failure) = outcome else {
            self.end(AttemptEnd::Succeeded);
            return;
        };

        // A rate limiter can be the user's function too, and its panic must not lose the key.
        let failures = self.queue.num_requeues(&self.key);
        let backoff = catch(|| self.queue.0.limiter.backoff(&self.key, failures))
            .unwrap_or_else(|_| RateLimiter::default().backoff(&self.key, failures));
        self.queue.count_retry();
        let is_retried = self.end(AttemptEnd::Failed { backoff });

        let (verb, cause) = match &failure {
            Failure::Error(text) => ("failed", text),
            Failure::Panic(text) => ("panicked", text),
        };
        if let Ok(key) = catch(|| format!("{:?}", self.key)) {
            let mut state = self.queue.0.state.lock();
            if matches!(failure, Failure::Panic(_)) {
                state.last_panic = Some(format!("{key}: a worker has panicked: {cause}"));
            }
            state.errors.add(key, cause.clone());
        }
        attempt_failed(&FailedAttempt { key: &self.key, number: failures.saturating_add(1), verb, cause, is_retried });
    }

    /// Returns whether the key will be handed out again.
    fn end(&self, end: AttemptEnd) -> bool {
        let ticket = self.ticket.as_ref().expect("an item has its ticket until it is dropped");
        self.queue.update(|queue, now| {
            let now = match end {
                AttemptEnd::Failed { .. } => self.queue.0.clock.now(), // a delay starts
                AttemptEnd::Succeeded | AttemptEnd::Cancelled => now,
            };
            end_attempt(queue, now, ticket, end)
        })
    }
}

//! [`WorkQueue::flushed`]: waits first for the keys that informers still have to add, and then for the workers.

use super::WorkQueue;
use super::sources::{MissingNamespaces, SourceFailure, SourceWait};
use crate::base::sync::deadline;
use informer_core::__private::queue::{FlushId, begin_flush, end_flush, failing_keys, is_flushed};
use informer_core::Escaped;
use std::fmt;
use std::hash::Hash;
use std::mem;
use std::task::Poll;
use std::time::{Duration, Instant};

/// How many failed keys an error's message lists.
const LISTED_KEYS: usize = 5;

/// Why the workers' results are incomplete after [`WorkQueue::flushed`]. `Debug` prints the same text as `Display`.
///
/// See the example on [`WorkQueue::flushed`].
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum FlushError<K> {
    /// Every key has had its attempt, and these have failed since they last succeeded. Their retries go on.
    /// It takes precedence over the next two, so a namespace may be missing too.
    Failed(Vec<K>),
    /// Every key has succeeded, but a multi-namespace informer is not synced in one of its namespaces. The string
    /// names the resource and the first such namespace.
    NamespaceNotReady(String),
    /// Like `NamespaceNotReady`, but the server responds with 403 for each such namespace, for example because it was
    /// deleted with its Role. Waiting may not help, and the results for the other namespaces are complete.
    NamespaceForbidden(String),
    /// The timeout has expired first.
    TimedOut,
    /// The queue was shut down, or an informer that fills it has stopped. That informer counts until its handler is
    /// removed, or the queue gets another informer of that kind.
    Stopped,
    /// The function of the `enqueue_mapped` handler with this name has panicked, so keys may be missing for good.
    /// Each later flush fails too, until that handler is removed.
    Panicked(String),
}

impl<K: Clone + Eq + Hash> WorkQueue<K> {
    /// Blocks the thread until the workers have made an attempt at each key that was added so far; tasks use
    /// `flushed_async`. Call it before you publish a first result.
    ///
    /// It first waits until each informer with an `enqueue_to` or `enqueue_mapped` for this queue has synced, and has
    /// added the keys of everything in its cache. It cannot know about a handler of your own.
    ///
    /// It waits for the end of a [debounced](Self::add_debounced) key's burst, but not for a retry or the delay of
    /// [`add_after`](Self::add_after). It does not wait for keys that are added later, so it also returns on a busy queue.
    /// A worker of this queue must not call it, because it would wait for its own key.
    ///
    /// ```
    /// # use informer_runtime::adapters::exports as informer_tokio;
    /// use informer_tokio::queues::{FlushError, WorkQueue};
    /// use std::time::Duration;
    ///
    /// let queue = WorkQueue::new();
    /// queue.add("shop.example.com");
    /// queue.add("not a host");
    /// std::thread::scope(|scope| {
    ///     scope.spawn(|| queue.work(|host| if host.contains(' ') { Err("invalid host") } else { Ok(()) }));
    ///     let flushed = queue.flushed(Duration::from_secs(60));
    ///     queue.shut_down();
    ///     assert_eq!(flushed, Err(FlushError::Failed(vec!["not a host"])));
    /// });
    /// ```
    ///
    /// # Errors
    ///
    /// If a key has a [failure count](Self::num_requeues) by then, or for another cause in [`FlushError`].
    pub fn flushed(&self, timeout: Duration) -> Result<(), FlushError<K>> {
        let deadline = deadline(Instant::now(), timeout);
        let progress = &self.0.sources.progress;
        let mut wait = FlushWait::new(self);
        loop {
            let seen = progress.generation();
            if let Poll::Ready(result) = wait.poll() {
                return result;
            }
            if !progress.wait_past(seen, Some(deadline)) {
                return Err(FlushError::TimedOut);
            }
        }
    }

    /// Waits until the workers have made an attempt at each key that was added so far.
    ///
    /// [`flushed`](Self::flushed) has the details. This has no timeout of its own, so wrap it in that of your runtime.
    ///
    /// # Errors
    ///
    /// As `flushed`.
    #[cfg(feature = "async")]
    pub async fn flushed_async(&self) -> Result<(), FlushError<K>> {
        let progress = &self.0.sources.progress;
        let mut wait = FlushWait::new(self);
        loop {
            let seen = progress.generation();
            if let Poll::Ready(result) = wait.poll() {
                return result;
            }
            progress.past(seen).await;
        }
    }
}

/// One call of `flushed`.
struct FlushWait<'a, K> {
    queue: &'a WorkQueue<K>,
    sources: SourceWait,
    /// Set once the sources have added their keys.
    flush: Option<FlushId>,
}

impl<'a, K: Clone + Eq + Hash> FlushWait<'a, K> {
    fn new(queue: &'a WorkQueue<K>) -> Self {
        FlushWait { queue, sources: queue.0.sources.begin_wait(), flush: None }
    }

    fn poll(&mut self) -> Poll<Result<(), FlushError<K>>> {
        let has_all_keys = self.sources.poll().map_err(|failure| match failure {
            SourceFailure::Stopped => FlushError::Stopped,
            SourceFailure::Panicked(handler) => FlushError::Panicked(handler),
        })?;

        let queue = &mut self.queue.0.state.lock().queue;
        // The shutdown drops delayed keys, and rejects those of the sources.
        if queue.is_shutting_down() {
            return Poll::Ready(Err(FlushError::Stopped));
        }
        if !has_all_keys {
            return Poll::Pending;
        }
        let flush = self.flush.get_or_insert_with(|| begin_flush(queue));
        if !is_flushed(queue, flush) {
            return Poll::Pending;
        }
        let failed = failing_keys(queue);
        if !failed.is_empty() {
            return Poll::Ready(Err(FlushError::Failed(failed)));
        }
        let MissingNamespaces { unsynced, forbidden } = mem::take(&mut self.sources.missing);
        let error = unsynced.map(FlushError::NamespaceNotReady).or(forbidden.map(FlushError::NamespaceForbidden));
        Poll::Ready(error.map_or(Ok(()), Err))
    }
}

impl<K> Drop for FlushWait<'_, K> {
    fn drop(&mut self) {
        if let Some(flush) = self.flush.take() {
            end_flush(&mut self.queue.0.state.lock().queue, flush);
        }
    }
}

impl<K: fmt::Debug> fmt::Display for FlushError<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FlushError::Failed(keys) => {
                let listed = format!("{:?}", &keys[..keys.len().min(LISTED_KEYS)]);
                write!(f, "the workers have failed for {} of the keys, including {}", keys.len(), Escaped(&listed))
            }
            FlushError::NamespaceNotReady(subject) => {
                write!(f, "the queue may lack keys, because the cache of {} is not ready", Escaped(subject))
            }
            FlushError::NamespaceForbidden(subject) => {
                write!(f, "the queue may lack keys, because the server responds with 403 for {}", Escaped(subject))
            }
            FlushError::TimedOut => f.write_str("the queue was not flushed in time; do its workers and informers run?"),
            FlushError::Stopped => f.write_str("the queue was shut down, or one of its informers has stopped"),
            FlushError::Panicked(handler) => {
                write!(f, "handler {} has panicked, so the queue may lack keys", Escaped(handler))
            }
        }
    }
}

impl<K: fmt::Debug> fmt::Debug for FlushError<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl<K: fmt::Debug> std::error::Error for FlushError<K> {}

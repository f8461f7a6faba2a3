//! [`WorkQueue::work_async`]: the worker loop as a future, for any executor.

use super::{Failure, WorkError, WorkResult, outcome_of};
use crate::base::guard::catch;
use crate::informers::workqueue::{WorkItem, WorkQueue};
use informer_core::__private::queue::AttemptEnd;
use std::fmt::Debug;
use std::future::poll_fn;
use std::hash::Hash;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

impl<K: Clone + Eq + Hash + Debug> WorkQueue<K> {
    /// Returns one worker as a future: it awaits `function` for each key, until the queue is shut down and empty.
    ///
    /// Errors, panics and retries are as in [`work`](Self::work). For several workers, spawn several of these futures.
    /// Each has its own clone of the queue.
    ///
    /// If the future is dropped while it has a key, that key is ready again at once, and no failure is counted. That
    /// holds after the shutdown too, so a [drain](Self::drain_async) then needs a newly started worker.
    ///
    /// ```
    /// # use informer_runtime::adapters::exports as informer_tokio;
    /// # mod tokio { pub fn spawn(_: impl Future<Output = ()> + Send + 'static) {} }
    /// use informer_tokio::{DynamicObject, Key, Lister, queues::WorkQueue};
    ///
    /// fn start_workers(queue: &WorkQueue<Key>, pods: &Lister<DynamicObject>) {
    ///     for _ in 0..4 {
    ///         let pods = pods.clone();
    ///         tokio::spawn(queue.work_async(move |key| reconcile(key, pods.clone())));
    ///     }
    /// }
    ///
    /// async fn reconcile(key: Key, pods: Lister<DynamicObject>) -> Result<(), Box<dyn std::error::Error>> {
    ///     println!("{key}: {:?}", pods.lookup(&key));
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Panics
    ///
    /// As [`get_async`](Self::get_async).
    pub fn work_async<F, Fut, E, Via>(&self, mut function: F) -> impl Future<Output = ()> + use<K, F, Fut, E, Via>
    where
        F: FnMut(K) -> Fut,
        Fut: Future<Output = Result<(), E>>,
        E: WorkError<Via>,
    {
        let queue = self.clone();
        async move {
            while let Some(item) = queue.get_async().await {
                if let Some(mut attempt) = Attempt::start(item, &mut function) {
                    poll_fn(|cx| attempt.poll::<E, Via>(cx)).await;
                }
                // A function that never waits would otherwise starve the other tasks. tokio serves its sockets and timers
                // only once in 61 polls, so yielding less often would delay them for seconds.
                yield_now().await;
            }
        }
    }
}

/// The user's future for one key. It is dropped before the key is released, so no two workers overlap.
struct Attempt<K: Clone + Eq + Hash + Debug, Fut> {
    item: WorkItem<K>,
    /// `None` once the attempt has ended.
    future: Option<Pin<Box<Fut>>>,
}

impl<K: Clone + Eq + Hash + Debug, Fut> Attempt<K, Fut> {
    /// Returns `None` if `function` panics, which ends the attempt.
    fn start(item: WorkItem<K>, function: &mut impl FnMut(K) -> Fut) -> Option<Self> {
        match catch(|| Box::pin(function(item.key.clone()))) {
            Ok(future) => Some(Attempt { item, future: Some(future) }),
            Err(text) => {
                item.report(Err(Failure::Panic(text)));
                None
            }
        }
    }

    /// Polls the user's future, and reports its outcome.
    fn poll<E: WorkError<Via>, Via>(&mut self, cx: &mut Context<'_>) -> Poll<()>
    where
        Fut: Future<Output = Result<(), E>>,
    {
        let future = self.future.as_mut().expect("an attempt is not polled after its end");
        let result = match catch(|| future.as_mut().poll(cx)) {
            Ok(poll) => Ok(ready!(poll)),
            Err(text) => Err(text),
        };
        let outcome = outcome_of(result);
        let dropped = self.drop_future();
        self.item.report(outcome.and(dropped));
        Poll::Ready(())
    }

    fn drop_future(&mut self) -> WorkResult {
        catch(|| drop(self.future.take())).map_err(Failure::Panic)
    }
}

impl<K: Clone + Eq + Hash + Debug, Fut> Drop for Attempt<K, Fut> {
    /// Returns the key of an unfinished attempt to the queue.
    fn drop(&mut self) {
        if self.future.is_none() {
            return;
        }
        match self.drop_future() {
            Ok(()) => _ = self.item.end(AttemptEnd::Cancelled),
            Err(panic) => self.item.report(Err(panic)),
        }
    }
}

/// Lets the executor run its other tasks. The queue knows no executor whose `yield_now` it could use.
async fn yield_now() {
    let mut has_yielded = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

//! [`Registration`]: the user's handle to a handler.

use super::channel::{Channel, Shared};
use crate::error::Error;
use crate::guard;
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, Signal, deadline};
use informer_core::informer::HandlerId;
use informer_core::listener::RingStats;
use informer_core::time::Duration;
use std::fmt;
use std::time::Instant;

type Remove = dyn Fn(HandlerId) + Send + Sync;
type Count = dyn Fn() -> (usize, RingStats) + Send + Sync;

/// A handler that was added: ask it, or remove it. Dropping it leaves the handler in place.
#[derive(Clone)]
pub struct Registration {
    shared: Arc<Shared>,
    remove: Arc<Remove>,
    count: Arc<Count>,
    in_async_runtime: Option<fn() -> bool>,
}

impl Registration {
    pub(crate) fn new<T: Send + Sync + 'static>(
        channel: Arc<Channel<T>>,
        remove: Arc<Remove>,
        in_async_runtime: Option<fn() -> bool>,
    ) -> Self {
        let shared = Arc::clone(&channel.shared);
        let count = move || {
            let mut buffer = channel.buffer.lock();
            channel.look(&mut buffer.ring);
            (buffer.ring.len(), buffer.ring.stats())
        };
        Registration { shared, remove, count: Arc::new(count), in_async_runtime }
    }

    /// The name that the handler was given; may be empty.
    pub fn name(&self) -> &str {
        &self.shared.name
    }

    /// True once every `Added` of the initial state was delivered and its call returned; also after a panic in one of
    /// them, and for an empty collection. It stays true.
    pub fn has_synced(&self) -> bool {
        self.shared.synced.load(Ordering::Acquire)
    }

    /// How often the handler panicked.
    pub fn panics(&self) -> u64 {
        self.shared.panics.load(Ordering::Relaxed)
    }

    /// Changes that wait for the handler, without the few that it has claimed together with the one that it is told of. The
    /// initial state and a resync are not counted: they are walks over the cache,
    /// and no entries; [`has_synced`](Self::has_synced) says when the first is over.
    pub fn pending(&self) -> usize {
        (self.count)().0
    }

    /// Counters of the handler's ring: the most that ever waited, what was merged, how often the informer was paused.
    pub fn stats(&self) -> RingStats {
        (self.count)().1
    }

    /// Removes the handler, from anywhere, also from inside it. No notification is taken for it after this returns; the
    /// call that runs, or whose notification was taken already, completes: [`is_finished`](Self::is_finished) tells
    /// when. Doing it twice changes nothing.
    pub fn remove(&self) {
        if !self.shared.removed.swap(true, Ordering::AcqRel) {
            (self.remove)(self.shared.id);
        }
    }

    /// True once the handler was removed, or its informer stopped, and no call runs any more; of a stream of items, once none
    /// is in hand. What a loop of one's own does with an event that it has taken is not known here.
    pub fn is_finished(&self) -> bool {
        self.shared.finished.load(Ordering::Acquire)
    }

    /// True if the handler was removed, by [`remove`](Self::remove) or because it fell behind, and not by a stop.
    pub fn was_removed(&self) -> bool {
        self.shared.removed.load(Ordering::Acquire)
    }

    /// Waits on this thread until no call runs any more; for ever if the handler is never removed and its informer
    /// never stopped, or if this thread has an item in hand.
    ///
    /// # Errors
    ///
    /// [`Error::WouldDeadlock`] inside a handler or reconciler: it would wait for itself.
    pub fn wait_finished(&self) -> Result<(), Error> {
        self.refuse_wait("wait_finished()")?;
        loop {
            let seen = self.shared.changed.generation();
            if self.is_finished() {
                return Ok(());
            }
            self.shared.changed.wait_past(seen, None);
        }
    }

    /// Waits on this thread until the handler is synced, at most for `within`. False if the time was over before, or the handler
    /// was removed, or its informer stopped, whatever call of it still runs.
    ///
    /// # Errors
    ///
    /// [`Error::WouldDeadlock`] inside a handler or reconciler: it may wait for itself.
    pub fn wait_synced(&self, within: Duration) -> Result<bool, Error> {
        self.refuse_wait("wait_synced()")?;
        let deadline = deadline(Instant::now(), within);
        loop {
            let seen = self.shared.changed.generation();
            if self.has_synced() || self.is_closed() || Instant::now() >= deadline {
                return Ok(self.has_synced());
            }
            self.shared.changed.wait_past(seen, Some(deadline));
        }
    }

    /// Waits on a task until the handler is synced. False if it was removed, or its informer stopped, before, whatever call
    /// of it still runs.
    #[cfg(feature = "async")]
    pub async fn synced(&self) -> bool {
        loop {
            let seen = self.shared.changed.generation();
            if self.has_synced() || self.is_closed() {
                return self.has_synced();
            }
            self.shared.changed.past(seen).await;
        }
    }

    /// True once nothing more is delivered: the handler was removed, or its informer has stopped. A call may still run, for
    /// which [`is_finished`](Self::is_finished) waits.
    pub fn is_closed(&self) -> bool {
        self.shared.closed.load(Ordering::Acquire)
    }

    /// A blocking wait inside a handler waits for itself; inside an asynchronous runtime it holds up its tasks.
    fn refuse_wait(&self, what: &'static str) -> Result<(), Error> {
        guard::refuse_inside(what)?;
        match self.in_async_runtime {
            Some(in_async_runtime) if in_async_runtime() => Err(Error::WouldDeadlock {
                what,
                place: "an asynchronous runtime, where synced() can be awaited".into(),
            }),
            Some(_) | None => Ok(()),
        }
    }

    pub(crate) fn tell_also(&self, listener: Arc<Signal>) {
        self.shared.listeners.lock().push(listener);
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "handler {:?}, {} pending", self.name(), self.pending())
    }
}

//! [`Registration`]: the user's handle to a handler.

use super::any_channel::AnyChannel;
use super::barrier::{BarrierState, PendingBarrier};
use super::shared::HandlerShared;
use crate::base::error::Error;
use crate::base::guard;
use crate::base::guard::lock_order::Level;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, Signal, deadline};
use informer_core::informer::HandlerId;
use informer_core::listener::RingStats;
use informer_core::time::Duration;
use std::fmt;
use std::time::Instant;

type Remove = dyn Fn(HandlerId) + Send + Sync;

/// Inspects or removes a handler. Dropping it leaves the handler running.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::{Error, handlers::Registration};
/// use std::time::Duration;
///
/// /// Call it before `factory.stop`, which discards the backlog. In async code, use `drain_async`.
/// fn finish(audit: &Registration) -> Result<(), Error> {
///     if !audit.drain(Duration::from_secs(5))? {
///         eprintln!("the handler {} has not processed every change", audit.name());
///     }
///     Ok(())
/// }
/// ```
#[doc(alias = "ResourceEventHandlerRegistration")]
#[derive(Clone)]
pub struct Registration {
    pub(super) shared: Arc<HandlerShared>,
    remove: Arc<Remove>,
    channel: Arc<dyn AnyChannel>,
    in_async_runtime: Option<fn() -> bool>,
}

/// Reads how far a handler has come. Unlike a [`Registration`], the handler's own function can hold it.
pub(crate) struct ProcessedPosition(Arc<HandlerShared>);

impl ProcessedPosition {
    /// The position of a commit that the handler has processed. The change that it is processing comes later.
    pub(crate) fn get(&self) -> u64 {
        self.0.progress.processed().position
    }
}

impl Registration {
    pub(crate) fn processed_position(&self) -> ProcessedPosition {
        ProcessedPosition(Arc::clone(&self.shared))
    }

    pub(crate) fn new(
        channel: Arc<dyn AnyChannel>,
        remove: Arc<Remove>,
        in_async_runtime: Option<fn() -> bool>,
    ) -> Self {
        Registration { shared: Arc::clone(channel.shared()), remove, channel, in_async_runtime }
    }

    /// The name from the handler's options, or a generated one such as `pods-1`. Never empty.
    pub fn name(&self) -> &str {
        &self.shared.name
    }

    /// True once the handler has returned or panicked for every object of the initial state, even an empty one. It
    /// stays true.
    pub fn has_synced(&self) -> bool {
        self.shared.synced.load(Ordering::Acquire)
    }

    /// How often the handler panicked.
    pub fn panics(&self) -> u64 {
        self.shared.panics.load(Ordering::Relaxed)
    }

    /// The number of buffered notifications. It excludes the few that the handler has claimed, and the initial state
    /// and resyncs, which are read from the cache. So zero does not mean that the handler is done; [`drain`](Self::drain)
    /// waits for that.
    pub fn pending(&self) -> usize {
        self.channel.pending()
    }

    /// The buffer's peak length, and how often it coalesced notifications or paused the informer.
    pub fn stats(&self) -> RingStats {
        self.channel.stats()
    }

    /// Removes the handler. Can be called more than once, and from the handler itself. No further notification is taken
    /// for it, so its backlog is discarded. A call that has begun completes; [`is_finished`](Self::is_finished) says when.
    #[doc(alias = "RemoveEventHandler")]
    pub fn remove(&self) {
        if !self.shared.removed.swap(true, Ordering::AcqRel) {
            (self.remove)(self.shared.id);
        }
    }

    /// Blocks the thread until the handler has processed its backlog, and then removes it; tasks use `drain_async`.
    ///
    /// The handler receives its initial state, and every change that the cache has now. Later changes are not queued for it,
    /// so the call also ends on a busy informer. Call it before `stop`, which discards the backlog. An `events` or `items`
    /// loop must keep running meanwhile, and the backlog of `items` includes the keys that wait for a retry.
    ///
    /// Returns true if the handler has processed every notification. It returns false after `timeout`, if the handler was
    /// closed first, or if the handler has ever [panicked](Self::panics) or exceeded the limit of `Overflow::Grow`.
    /// After a timeout the handler completes its backlog all the same, and is removed then. To save the cache for the
    /// next run, call `Informer::drain_and_save` instead.
    ///
    /// See the example on [`Registration`].
    ///
    /// # Errors
    ///
    /// [`Error::WouldDeadlock`] inside a handler or reconciler, or on an async runtime.
    pub fn drain(&self, timeout: Duration) -> Result<bool, Error> {
        self.refuse_wait("drain()", "drain_async()")?;
        let deadline = deadline(Instant::now(), timeout);
        self.channel.request_drain();
        loop {
            let seen = self.shared.changed.generation();
            if let Some(is_drained) = self.poll_drain() {
                return Ok(is_drained);
            }
            if !self.shared.changed.wait_past(seen, Some(deadline)) {
                return Ok(false);
            }
        }
    }

    /// Waits until the handler has processed its backlog, and then removes it. Returns false if it was closed first, or
    /// has ever panicked or overflowed.
    ///
    /// [`drain`](Self::drain) has the details. This has no timeout of its own, so wrap it in that of your runtime.
    #[cfg(feature = "async")]
    pub async fn drain_async(&self) -> bool {
        self.channel.request_drain();
        loop {
            let seen = self.shared.changed.generation();
            if let Some(is_drained) = self.poll_drain() {
                return is_drained;
            }
            self.shared.changed.past(seen).await;
        }
    }

    /// Blocks the thread until the handler has processed every change that the cache has now; tasks use `flushed_async`.
    ///
    /// Call it before you act on what a handler computes, such as the sum of the requests on each Node. A handler runs
    /// behind its cache, and [`has_synced`](Self::has_synced) covers only the initial state. The handler stays registered,
    /// and later changes do not prolong the wait. A reconciler may call it, but the handler itself would wait in vain.
    ///
    /// # Errors
    ///
    /// - [`Error::NotFlushed`] after `timeout`, if the handler is closed, or if it has ever [panicked](Self::panics).
    /// - [`Error::WouldDeadlock`] on an async runtime, or inside code that an informer waits for.
    pub fn flushed(&self, timeout: Duration) -> Result<(), Error> {
        guard::refuse_if_holding(Level::Driven, "flushed()")?;
        self.refuse_on_async_runtime("flushed()", "flushed_async()")?;
        let deadline = deadline(Instant::now(), timeout);
        let mut barrier = None;
        loop {
            let seen = self.shared.changed.generation();
            if self.poll_flush(&mut barrier)? {
                return Ok(());
            }
            if !self.shared.changed.wait_past(seen, Some(deadline)) {
                return Err(self.not_flushed("it has not caught up in time"));
            }
        }
    }

    /// Waits until the handler has processed every change that the cache has now.
    ///
    /// [`flushed`](Self::flushed) has the details. This has no timeout of its own, so wrap it in that of your runtime.
    ///
    /// # Errors
    ///
    /// [`Error::NotFlushed`] if the handler is closed, or has ever panicked.
    #[cfg(feature = "async")]
    pub async fn flushed_async(&self) -> Result<(), Error> {
        let mut barrier = None;
        loop {
            let seen = self.shared.changed.generation();
            if self.poll_flush(&mut barrier)? {
                return Ok(());
            }
            self.shared.changed.past(seen).await;
        }
    }

    /// Returns true once the handler has passed `barrier`, which is requested after the initial state.
    fn poll_flush(&self, barrier: &mut Option<PendingBarrier>) -> Result<bool, Error> {
        let has_passed = self.has_synced()
            && matches!(barrier.get_or_insert_with(|| self.request_barrier()).state(), BarrierState::Passed);
        // Checked last, because a removed handler counts as having passed every barrier.
        if self.was_removed() || self.is_closed() {
            Err(self.not_flushed("it was removed, or its informer has stopped"))
        } else if self.panics() > 0 {
            Err(self.not_flushed("it has panicked, and so has missed a change"))
        } else {
            Ok(has_passed)
        }
    }

    fn not_flushed(&self, reason: &'static str) -> Error {
        Error::NotFlushed { handler: self.name().into(), reason }
    }

    /// The handler must have synced.
    pub(crate) fn request_barrier(&self) -> PendingBarrier {
        self.channel.request_barrier()
    }

    /// The result of a drain, or `None` while the handler is working.
    fn poll_drain(&self) -> Option<bool> {
        let has_missed_any = || self.panics() > 0 || self.shared.has_ever_overflowed.load(Ordering::Acquire);
        self.is_closed().then(|| self.shared.reached_end.load(Ordering::Acquire) && !has_missed_any())
    }

    /// True once the handler [is closed](Self::is_closed), no call is running and no item is unacknowledged. Work that
    /// your own event loop does with an event is not tracked.
    pub fn is_finished(&self) -> bool {
        self.shared.finished.load(Ordering::Acquire)
    }

    /// True if the handler was removed, by [`remove`](Self::remove), by a drain or because it fell behind, and not by a stop.
    pub fn was_removed(&self) -> bool {
        self.shared.removed.load(Ordering::Acquire)
    }

    /// Blocks until the handler [is finished](Self::is_finished). Never returns if it is never closed, or if this
    /// thread holds an unacknowledged item. Tasks use `finished`.
    ///
    /// # Errors
    ///
    /// [`Error::WouldDeadlock`] inside a handler or reconciler, or on an async runtime.
    pub fn wait_finished(&self) -> Result<(), Error> {
        self.refuse_wait("wait_finished()", "finished()")?;
        loop {
            let seen = self.shared.changed.generation();
            if self.is_finished() {
                return Ok(());
            }
            self.shared.changed.wait_past(seen, None);
        }
    }

    /// Waits until the handler [is finished](Self::is_finished). After [`remove`](Self::remove), that is when its last
    /// call has returned.
    ///
    /// It never completes if the handler is never closed, if the handler itself awaits it, or if this task holds an
    /// unacknowledged item.
    #[cfg(feature = "async")]
    pub async fn finished(&self) {
        loop {
            let seen = self.shared.changed.generation();
            if self.is_finished() {
                return;
            }
            self.shared.changed.past(seen).await;
        }
    }

    /// Blocks until the handler has synced. Returns false after `within`, or as soon as it [is
    /// closed](Self::is_closed).
    ///
    /// # Errors
    ///
    /// [`Error::WouldDeadlock`] inside a handler or reconciler, or on an async runtime.
    pub fn wait_synced(&self, within: Duration) -> Result<bool, Error> {
        self.refuse_wait("wait_synced()", "synced()")?;
        let deadline = deadline(Instant::now(), within);
        loop {
            let seen = self.shared.changed.generation();
            if self.has_synced() || self.is_closed() || Instant::now() >= deadline {
                return Ok(self.has_synced());
            }
            self.shared.changed.wait_past(seen, Some(deadline));
        }
    }

    /// Waits until the handler has synced. Returns false as soon as it [is closed](Self::is_closed) without having
    /// synced.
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

    /// Fails inside a handler, which would wait for itself, and on an async runtime, whose tasks would be blocked.
    fn refuse_wait(&self, what: &'static str, async_form: &str) -> Result<(), Error> {
        guard::refuse_inside(what)?;
        self.refuse_on_async_runtime(what, async_form)
    }

    fn refuse_on_async_runtime(&self, what: &'static str, async_form: &str) -> Result<(), Error> {
        match self.in_async_runtime {
            Some(in_async_runtime) if in_async_runtime() => Err(Error::WouldDeadlock {
                what,
                place: format!("an asynchronous runtime, where {async_form} can be awaited").into(),
            }),
            Some(_) | None => Ok(()),
        }
    }

    pub(crate) fn add_listener(&self, listener: Arc<Signal>) {
        self.shared.listeners.lock().push(listener);
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "handler {:?}, {} pending", self.name(), self.pending())
    }
}

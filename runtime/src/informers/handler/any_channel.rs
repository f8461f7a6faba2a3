//! [`AnyChannel`]: a handler's channel without its object type.

use super::barrier::PendingBarrier;
use super::channel::{Channel, Hooks, Report};
use super::shared::HandlerShared;
use crate::base::guard::{self, CatchDropPanic};
use crate::base::sync::Arc;
use crate::base::sync::atomic::Ordering;
use informer_core::Key;
use informer_core::informer::HandlerId;
use informer_core::listener::RingStats;
use informer_core::store::QuarantineChange;
use std::any::Any;

/// The operations on a [`Channel`] that pass no object. Those without a comment are documented there.
pub(crate) trait AnyChannel: Any + Send + Sync {
    /// The handler's identity and flags.
    fn shared(&self) -> &Arc<HandlerShared>;
    /// A copy of the hooks, to call outside the channel's lock. A sealed channel has none, because it gets no later change.
    fn hooks(&self) -> Hooks;
    /// The number of buffered notifications.
    fn pending(&self) -> usize;
    /// The ring's counters.
    fn stats(&self) -> RingStats;
    /// Asks the driver to seal the channel.
    fn request_drain(&self);
    /// Asks the driver to append a barrier.
    fn request_barrier(&self) -> PendingBarrier;
    fn complete(&self);
    fn push_barrier(&self) -> u64;
    fn seal(&self);
    fn wake(&self);
    fn is_full(&self) -> bool;
    /// True while the ring coalesces, because the handler has exceeded the limit of the default policy.
    fn has_overflowed(&self) -> bool;
    fn start_at(&self, position: u64);
    #[cfg(feature = "operator")]
    fn is_drained(&self) -> bool;
    fn disconnect(&self);
    fn close(&self);
}

impl dyn AnyChannel {
    /// The channel itself. `T` must be the object type of its informer.
    pub(crate) fn typed<T: 'static>(&self) -> &Channel<T> {
        (self as &dyn Any).downcast_ref().expect("a handler has the object type of its informer")
    }

    pub(crate) fn id(&self) -> HandlerId {
        self.shared().id
    }

    pub(crate) fn name(&self) -> &str {
        &self.shared().name
    }

    /// A panic of the hook is counted as one of the handler, and passed to `report` with its message.
    pub(crate) fn quarantine_changed(&self, changes: &[QuarantineChange], report: &dyn Fn(&Key, &str)) {
        if let Some(hook) = &CatchDropPanic::new(self.hooks()).on_quarantine {
            for change in changes {
                if let Err(text) = guard::call(|| hook(change)) {
                    self.shared().panics.fetch_add(1, Ordering::Relaxed);
                    report(change.key(), &text);
                }
            }
        }
    }

    pub(crate) fn left_out(&self, keys: &[Key]) {
        if let Some(hook) = &CatchDropPanic::new(self.hooks()).on_left_out {
            for key in keys {
                hook(key);
            }
        }
    }

    pub(crate) fn install_changed(&self) {
        if let Some(hook) = &CatchDropPanic::new(self.hooks()).on_install_change {
            hook();
        }
    }
}

impl<T: Send + Sync + 'static> AnyChannel for Channel<T> {
    fn shared(&self) -> &Arc<HandlerShared> {
        &self.shared
    }

    fn hooks(&self) -> Hooks {
        if self.is_sealed() { Hooks::default() } else { self.buffer.lock().hooks.clone() }
    }

    fn pending(&self) -> usize {
        let mut buffer = self.buffer.lock();
        self.sync_position(&mut buffer.ring);
        buffer.ring.len()
    }

    fn stats(&self) -> RingStats {
        let mut buffer = self.buffer.lock();
        self.sync_position(&mut buffer.ring);
        buffer.ring.stats()
    }

    fn request_drain(&self) {
        (self.report_to_driver)(Report::Drain);
    }

    fn request_barrier(&self) -> PendingBarrier {
        let barrier = PendingBarrier::default();
        (self.report_to_driver)(Report::Flush(barrier.clone()));
        barrier
    }

    fn complete(&self) {
        Channel::complete(self);
    }

    fn push_barrier(&self) -> u64 {
        Channel::push_barrier(self)
    }

    fn seal(&self) {
        Channel::seal(self);
    }

    fn wake(&self) {
        Channel::wake(self);
    }

    fn is_full(&self) -> bool {
        Channel::is_full(self)
    }

    fn has_overflowed(&self) -> bool {
        self.buffer.lock().ring.has_overflowed()
    }

    fn start_at(&self, position: u64) {
        Channel::start_at(self, position);
    }

    #[cfg(feature = "operator")]
    fn is_drained(&self) -> bool {
        Channel::is_drained(self)
    }

    fn disconnect(&self) {
        Channel::disconnect(self);
    }

    fn close(&self) {
        Channel::close(self);
    }
}

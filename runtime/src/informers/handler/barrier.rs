//! [`Barrier`]: shows when a handler has processed the notifications that it had at one moment.

use super::any_channel::AnyChannel;
use super::shared::HandlerShared;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, OnceLock};

/// A mark in one handler's ring.
#[derive(Clone)]
pub(crate) struct Barrier {
    pub(super) handler: Arc<HandlerShared>,
    /// Which of the handler's barriers this is, counted from 1.
    number: u64,
}

/// Where a handler is, relative to a [`Barrier`].
pub(crate) enum BarrierState {
    /// It has processed everything before the barrier, or the program has removed it.
    Passed,
    /// It is still working.
    Pending,
    /// A stop has discarded its backlog.
    Discarded,
}

/// A barrier that the driver was asked for. It appends one between commits, so the ring then has every change that the
/// cache has.
#[derive(Clone, Default)]
pub(crate) struct PendingBarrier(Arc<OnceLock<Barrier>>);

impl PendingBarrier {
    pub(crate) fn append_to(&self, channel: &dyn AnyChannel) {
        self.0.get_or_init(|| Barrier::append_to(channel));
        // The handler may have passed it before it was stored.
        channel.shared().notify_state_change();
    }

    /// It stays pending if the informer stops before its driver gets the request. The handler is then closed.
    pub(crate) fn state(&self) -> BarrierState {
        self.0.get().map_or(BarrierState::Pending, Barrier::state)
    }
}

impl Barrier {
    /// Appends a barrier to the ring of a handler whose initial state is queued completely.
    pub(crate) fn append_to(channel: &dyn AnyChannel) -> Self {
        let number = channel.push_barrier();
        Barrier { handler: Arc::clone(channel.shared()), number }
    }

    pub(crate) fn handler(&self) -> &str {
        &self.handler.name
    }

    pub(crate) fn state(&self) -> BarrierState {
        let is_closed = self.handler.is_closed();
        let has_passed = self.handler.progress.processed().barriers >= self.number;
        if has_passed || self.handler.removed.load(Ordering::Acquire) {
            BarrierState::Passed
        } else if is_closed {
            BarrierState::Discarded
        } else {
            BarrierState::Pending
        }
    }
}

//! [`HandlerShared`]: the status of one handler, which its channel, its receiver and its registration share.
//!
//! A handler ends in one of these ways. Each state is a flag that is never cleared.
//!
//! ```text
//! a drain ──► sealed ── the ring is empty ──► reached_end
//!                                                 ▼
//! a removal, or an overflow that disconnects ─► removed
//!                                                 ▼
//! a stop, or the receiver's drop ─────────────► closed ── the last call or item ends ──► finished
//! ```

use super::options::HandlerOptions;
use super::progress::{HandlerProgress, Marks};
use super::seal::Seal;
use crate::base::observe::HandlerCall;
use crate::base::observe::panics::PanicSite;
use crate::base::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::base::sync::{Arc, Mutex, Signal, Weak};
use informer_core::informer::HandlerId;

/// A handler's identity and status flags, which do not depend on the object type.
pub(crate) struct HandlerShared {
    pub(super) id: HandlerId,
    pub(super) name: String,
    /// The handler enqueues keys for a controller.
    pub(crate) is_source: bool,
    /// The handler receives only the objects that pass a filter.
    pub(crate) is_filtered: bool,
    pub(super) progress: HandlerProgress,
    /// The handler has processed the initial state.
    pub(super) synced: AtomicBool,
    /// The ring accepts no further change or resync, because the handler is being drained.
    pub(super) sealed: AtomicBool,
    /// Set if `drain_and_save` has sealed the ring. The driver sets it before its next commit, so a consumer that holds
    /// this lock and finds none reads a cache that is not newer than the saved state.
    pub(crate) seal: Mutex<Weak<Seal>>,
    /// The ring is sealed, and the handler has processed the initial state and everything in it.
    pub(super) reached_end: AtomicBool,
    /// Nothing more is delivered, but a call may still be running.
    pub(super) closed: AtomicBool,
    /// The handler was removed by the user or for falling behind, as opposed to closed by a stop.
    pub(super) removed: AtomicBool,
    /// The handler is closed, no call is running and no item is unacknowledged.
    pub(super) finished: AtomicBool,
    pub(super) panics: AtomicU64,
    /// The backlog has exceeded the limit of `Overflow::Grow` at some time.
    pub(super) has_ever_overflowed: AtomicBool,
    /// Notified when the handler syncs, reaches the end, closes or finishes.
    pub(super) changed: Signal,
    /// Notified when the handler syncs, passes a barrier or finishes: the factory's signal, and those of
    /// controllers that wait for the handler.
    pub(super) listeners: Mutex<Vec<Arc<Signal>>>,
}

impl HandlerShared {
    pub(super) fn new(id: HandlerId, options: &HandlerOptions, listener: Arc<Signal>) -> Self {
        HandlerShared {
            id,
            name: options.name.clone(),
            is_source: options.is_source,
            is_filtered: options.is_filtered,
            progress: HandlerProgress::default(),
            synced: AtomicBool::new(false),
            sealed: AtomicBool::new(false),
            seal: Mutex::new(Weak::new()),
            reached_end: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            removed: AtomicBool::new(false),
            finished: AtomicBool::new(false),
            panics: AtomicU64::new(0),
            has_ever_overflowed: AtomicBool::new(false),
            changed: Signal::new(),
            listeners: Mutex::new(vec![listener]),
        }
    }

    #[inline]
    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }

    /// Records that the handler has processed everything before `marks`.
    pub(crate) fn mark_processed(&self, marks: Marks) {
        if self.progress.advance_to(marks) {
            self.notify_state_change();
        }
    }

    /// Records that the handler has moved everything before `marks` to its own queue. That passes no barrier.
    pub(crate) fn mark_queued(&self, marks: Marks) {
        self.progress.advance_to(Marks { barriers: 0, ..marks });
    }

    pub(crate) fn panic_site(&self, resource: &str, call: &HandlerCall<'_>) -> PanicSite {
        let key = match call {
            HandlerCall::Added(key) | HandlerCall::Updated(key) | HandlerCall::Deleted(key) => Some(key.to_key()),
            HandlerCall::Synced => None,
        };
        PanicSite { resource: resource.to_string(), key, handler: Some(self.name.clone()) }
    }

    pub(super) fn finish(&self) {
        self.finished.store(true, Ordering::Release);
        self.notify_state_change();
    }

    pub(super) fn notify_state_change(&self) {
        self.changed.notify();
        for listener in &*self.listeners.lock() {
            listener.notify();
        }
    }
}

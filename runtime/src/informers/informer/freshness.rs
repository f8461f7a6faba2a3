//! [`Round`]: a point in time that caches can be asked to catch up with.

use crate::base::sync::atomic::{AtomicBool, AtomicU64, Ordering, StaticU64};
use crate::base::sync::{Arc, Mutex, Signal, Weak};

/// Rounds are ordered across all informers and factories of the process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Round(pub(super) u64);

impl Round {
    pub(crate) fn now() -> Self {
        static NEXT: StaticU64 = StaticU64::new(1);
        Round(NEXT.fetch_add(1, Ordering::SeqCst))
    }
}

/// How far one informer was asked to catch up, and how far it has.
#[derive(Default)]
pub(crate) struct Freshness {
    pub(super) requested: AtomicU64,
    pub(super) confirmed: AtomicU64,
    /// The last round that a manager or a controller has stopped waiting for.
    skipped: AtomicU64,
    /// The count of the factory's rollbacks after which the cache has listed.
    pub(super) relisted: AtomicU64,
    /// Spares the driver the lock.
    has_listeners: AtomicBool,
    listeners: Mutex<Vec<Weak<ChangeListener>>>,
}

impl Freshness {
    /// Returns true if the driver has to be woken.
    pub(crate) fn request(&self, round: Round) -> bool {
        let is_new = self.requested.load(Ordering::SeqCst) < round.0;
        if is_new {
            // The same read covers every round up to now.
            self.requested.fetch_max(Round::now().0, Ordering::SeqCst);
        }
        is_new
    }

    pub(super) fn has_reached(&self, round: Round) -> bool {
        self.confirmed.load(Ordering::SeqCst) >= round.0
    }

    /// True from a skipped round until the cache has caught up with it.
    pub(crate) fn is_skipped(&self) -> bool {
        self.confirmed.load(Ordering::SeqCst) < self.skipped.load(Ordering::SeqCst)
    }

    pub(super) fn notify(&self) {
        if !self.has_listeners.load(Ordering::SeqCst) {
            return;
        }
        self.has_listeners.store(false, Ordering::SeqCst);
        let listeners = std::mem::take(&mut *self.listeners.lock());
        for listener in listeners.iter().filter_map(Weak::upgrade) {
            listener.changed.store(true, Ordering::SeqCst);
            listener.signal.notify();
        }
    }
}

#[cfg(feature = "operator")]
impl Freshness {
    pub(super) fn skip(&self, round: Round) {
        self.skipped.fetch_max(round.0, Ordering::SeqCst);
    }

    /// Notifies `listener` once, when the cache next changes, catches up or stops. Call it before reading the cache.
    pub(crate) fn listen(&self, listener: &Arc<ChangeListener>) {
        let mut listeners = self.listeners.lock();
        if !listeners.iter().any(|known| known.as_ptr() == Arc::as_ptr(listener)) {
            listeners.push(Arc::downgrade(listener));
        }
        self.has_listeners.store(true, Ordering::SeqCst);
    }
}

/// Wakes a controller's workers, and records that a cache was the cause.
pub(crate) struct ChangeListener {
    changed: AtomicBool,
    signal: Arc<Signal>,
}

#[cfg(feature = "operator")]
impl ChangeListener {
    pub(crate) fn new(signal: Arc<Signal>) -> Arc<Self> {
        Arc::new(ChangeListener { changed: AtomicBool::new(false), signal })
    }

    pub(crate) fn has_changed(&self) -> bool {
        self.changed.load(Ordering::SeqCst)
    }

    pub(crate) fn take_change(&self) -> bool {
        self.has_changed() && self.changed.swap(false, Ordering::SeqCst)
    }
}

//! [`Channel`]: a handler's ring buffer behind its lock.

use super::options::{HandlerOptions, OnInstallChange, OnQuarantine, OnSynced};
use crate::guard::{self, drop_each};
use crate::observe::panics::{PanicLog, PanicSite};
use crate::observe::{HandlerCall, Observed};
use crate::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use crate::sync::{Arc, Mutex, Signal};
use informer_core::informer::HandlerId;
use informer_core::listener::{Batch, Ring};
use informer_core::store::{QuarantineChange, Snapshot};

/// One handler's ring, filled by the driver and emptied by the handler's thread or task.
pub struct Channel<T> {
    pub(super) buffer: Mutex<Buffer<T>>,
    /// How far the handler has come in what it was lent; [`NOTHING_LENT`] if it may walk no further. Everyone but the
    /// handler's own claims changes it under the lock of `buffer`.
    pub(super) place: AtomicUsize,
    /// How many are claimed at once.
    pub(super) claim: usize,
    /// How many may wait before the handler is woken.
    wake_after: usize,
    pub(super) signal: Signal,
    pub(super) shared: Arc<Shared>,
    /// Tells the driver that a full ring has room again, or that nobody takes from it any more.
    pub(super) driver: Box<Post>,
    /// The factory's log, and the informer's resource.
    panic_log: Option<(Arc<PanicLog>, String)>,
}

/// What a channel reports to its driver.
pub(crate) enum Report {
    /// The ring was full and has room again.
    HasRoom,
    /// The receiver was dropped.
    Closed,
}

type Post = dyn Fn(Report) + Send + Sync;

pub(super) struct Buffer<T> {
    pub(super) ring: Ring<T>,
    /// The handler found nothing, and waits for the signal or is about to.
    pub(super) parked: bool,
    /// Notifications that came since then.
    pub(super) unheard: usize,
    /// Whoever holds the deliveries asks for them in a loop of their own, and has so many in hand. Then there is no call of
    /// ours for which a wait for the end could be, and who waits may well be that loop.
    by_hand: Option<usize>,
    /// Dropped on close, because it may own the registration of this channel.
    on_quarantine: Option<OnQuarantine>,
    on_install_change: Option<OnInstallChange>,
}

/// After how many notifications of a burst a handler that waits is woken, even if its driver has more for it at once: one
/// that wakes up for each commit sleeps and wakes more than it works. One that keeps less exactly is woken when half of that
/// waits, so that it comes in time.
const WAKE_AFTER: usize = 2 * 1024;

/// The most notifications that a handler claims at once: to claim costs more than all else that is done for one.
const CLAIM: usize = 8;

/// A handler with a small bound claims less, down to each one alone: what is claimed does not count against the bound, and
/// is not merged.
const CLAIM_OF_LIMIT: usize = 128;

/// More notifications than fit into a batch, and more places than a snapshot has.
pub(super) const NOTHING_LENT: usize = usize::MAX;

/// What became of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pushed {
    /// It waits, or nobody will take it any more.
    Kept,
    /// It waits, and more than [`Overflow::Pause`] allows does.
    Full,
    /// The handler fell behind under [`Overflow::Disconnect`].
    Fallen,
}

pub(super) struct Shared {
    pub(super) id: HandlerId,
    pub(super) name: String,
    pub(super) synced: AtomicBool,
    pub(super) closed: AtomicBool,
    pub(super) removed: AtomicBool,
    pub(super) finished: AtomicBool,
    pub(super) panics: AtomicU64,
    pub(super) changed: Signal,
    /// Also told when the handler is synced: the factory's, and those of controllers that wait for it.
    pub(super) listeners: Mutex<Vec<Arc<Signal>>>,
}

impl<T> Channel<T> {
    pub(crate) fn new(id: HandlerId, options: &HandlerOptions, listener: Arc<Signal>, driver: Box<Post>) -> Self {
        let limit = options.overflow.limit().unwrap_or(usize::MAX);
        Channel {
            buffer: Mutex::new(Buffer {
                ring: Ring::new(options.overflow).with_recreated(options.recreated),
                parked: false,
                unheard: 0,
                by_hand: None,
                on_quarantine: options.on_quarantine.clone(),
                on_install_change: options.on_install_change.clone(),
            }),
            place: AtomicUsize::new(NOTHING_LENT),
            claim: (limit / CLAIM_OF_LIMIT).clamp(1, CLAIM),
            wake_after: WAKE_AFTER.min(limit / 2),
            driver,
            panic_log: None,
            signal: Signal::new(),
            shared: Arc::new(Shared {
                id,
                name: options.name.clone(),
                synced: AtomicBool::new(false),
                closed: AtomicBool::new(false),
                removed: AtomicBool::new(false),
                finished: AtomicBool::new(false),
                panics: AtomicU64::new(0),
                changed: Signal::new(),
                listeners: Mutex::new(vec![listener]),
            }),
        }
    }

    pub(crate) fn logging_panics(mut self, log: Arc<PanicLog>, resource: String) -> Self {
        self.panic_log = Some((log, resource));
        self
    }

    pub(crate) fn id(&self) -> HandlerId {
        self.shared.id
    }

    pub(crate) fn name(&self) -> &str {
        &self.shared.name
    }

    pub(crate) fn replay(&self, snapshot: Snapshot<T>) {
        self.fill(|buffer| buffer.ring.replay(snapshot));
        self.wake();
    }

    /// The initial state begins with what was preloaded, and is not complete.
    pub(crate) fn begin(&self, snapshot: Snapshot<T>) {
        self.fill(|buffer| buffer.ring.begin(snapshot));
        self.wake();
    }

    /// The initial state is complete.
    pub(crate) fn complete(&self) {
        self.fill(|buffer| buffer.ring.complete());
        self.wake();
    }

    pub(crate) fn resync(&self, snapshot: Snapshot<T>) {
        self.fill(|buffer| buffer.ring.resync(snapshot));
        self.wake();
    }

    /// Adds changes. A handler that waits is woken if that makes many; else it sees them when it is [woken](Self::wake).
    pub(crate) fn push(&self, batch: &Batch<T>) -> Pushed {
        let Some((pushed, waits)) = self.fill(|buffer| {
            let ring = &mut buffer.ring;
            self.look(ring);
            if !ring.fits(batch.len()) {
                self.recall(ring);
            }
            ring.push_batch(batch);
            let pushed = match (ring.is_disconnected(), ring.is_full()) {
                (true, _) => Pushed::Fallen,
                (false, true) => Pushed::Full,
                (false, false) => Pushed::Kept,
            };
            buffer.unheard += batch.len();
            (pushed, buffer.unheard > self.wake_after && std::mem::take(&mut buffer.parked))
        }) else {
            return Pushed::Kept;
        };
        if waits {
            self.signal.notify();
        }
        pushed
    }

    pub(crate) fn quarantine_changed(&self, changes: &[QuarantineChange]) {
        let Some(on_quarantine) = self.buffer.lock().on_quarantine.clone().map(guard::Quiet::new) else { return };
        changes.iter().for_each(&**on_quarantine);
    }

    pub(crate) fn install_changed(&self) {
        let Some(on_change) = self.buffer.lock().on_install_change.clone().map(guard::Quiet::new) else { return };
        on_change();
    }

    /// True if the handler has finished with everything and has asked for more.
    pub(crate) fn is_drained(&self) -> bool {
        let buffer = self.buffer.lock();
        buffer.parked && !buffer.ring.has_work() && buffer.by_hand.unwrap_or(0) == 0
    }

    /// True while more waits than [`Overflow::Pause`] allows.
    pub(crate) fn is_full(&self) -> bool {
        self.buffer.lock().ring.is_full()
    }

    /// Nothing is put into the ring of a closed handler: nobody would take it out.
    fn fill<R>(&self, fill: impl FnOnce(&mut Buffer<T>) -> R) -> Option<R> {
        let mut buffer = self.buffer.lock();
        if self.shared.closed.load(Ordering::Acquire) {
            return None;
        }
        Some(fill(&mut buffer))
    }

    /// Wakes the handler if it waits and there is something for it.
    pub(crate) fn wake(&self) {
        let mut buffer = self.buffer.lock();
        let waits = buffer.ring.has_work() && std::mem::take(&mut buffer.parked);
        drop(buffer);
        if waits {
            self.signal.notify();
        }
    }

    /// Tells the ring how far its handler is.
    pub(super) fn look(&self, ring: &mut Ring<T>) {
        let place = self.place.load(Ordering::Acquire);
        if place != NOTHING_LENT {
            ring.walked(place);
        }
    }

    /// Takes back what the handler was lent and has not claimed.
    pub(super) fn recall(&self, ring: &mut Ring<T>) {
        let place = self.place.swap(NOTHING_LENT, Ordering::AcqRel);
        if place != NOTHING_LENT {
            ring.recall(place);
        }
    }

    /// Claims what is between two places, if it was not taken back.
    pub(super) fn claim(&self, from: usize, to: usize) -> bool {
        self.place.compare_exchange(from, to, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }

    /// What whoever takes from this waits on.
    pub(crate) fn signal(&self) -> &Signal {
        &self.signal
    }

    /// See [`Deliveries::synced`].
    pub(crate) fn synced(&self, on_synced: Option<OnSynced>, tell: impl FnOnce(&Observed<'_>)) {
        if let Some(Err(text)) = on_synced.map(|told| guard::call(&**told)) {
            self.mark_panic(HandlerCall::Synced, &text, tell);
        }
        self.shared.synced.store(true, Ordering::Release);
        self.shared.tell();
    }

    /// See [`Deliveries::mark_panic`].
    pub(crate) fn mark_panic(&self, call: HandlerCall<'_>, text: &str, tell: impl FnOnce(&Observed<'_>)) {
        self.shared.panics.fetch_add(1, Ordering::Relaxed);
        if let Some((log, resource)) = &self.panic_log {
            let key = match &call {
                HandlerCall::Added(key) | HandlerCall::Updated(key) | HandlerCall::Deleted(key) => Some(key.to_key()),
                HandlerCall::Synced => None,
            };
            log.record(PanicSite { resource: resource.clone(), key, handler: Some(self.shared.name.clone()) }, text);
        }
        tell(&Observed::HandlerPanic { handler: &self.shared.name, call, text });
    }

    /// The handler fell behind: it is removed.
    pub(crate) fn disconnect(&self) {
        self.shared.removed.store(true, Ordering::Release);
        self.close();
    }

    /// Nothing more is delivered; what is buffered is dropped. A running call completes.
    pub(crate) fn close(&self) {
        let mut buffer = self.buffer.lock();
        self.shared.closed.store(true, Ordering::Release);
        self.recall(&mut buffer.ring);
        let left = buffer.ring.take();
        let nothing_runs = buffer.by_hand == Some(0);
        let callbacks = (buffer.on_quarantine.take(), buffer.on_install_change.take());
        drop(buffer);
        crate::guard::drop_quietly(callbacks);
        self.signal.notify();
        // Who waits for a sync need not wait for the call that runs: nothing of the initial state follows it any more.
        self.shared.changed.notify();
        // Objects, perhaps a snapshot of the whole store: dropped under no lock, and not kept by a registration. A driver
        // that ends has other handlers to close.
        drop_each(left.into_objects());
        if nothing_runs {
            self.shared.finish();
        }
    }

    /// Nothing is called for this handler: it is finished as soon as it is closed and nothing is in hand.
    pub(crate) fn take_by_hand(&self) {
        self.in_hand(|_| 0);
    }

    /// Something is given away of which the end is to be waited for. False if the handler is closed, and nothing is to be
    /// given any more.
    pub(crate) fn hand_out(&self) -> bool {
        let mut buffer = self.buffer.lock();
        let open = !self.shared.closed.load(Ordering::Acquire);
        if open {
            buffer.by_hand = buffer.by_hand.map(|count| count + 1);
        }
        open
    }

    /// It is back.
    pub(crate) fn hand_back(&self) {
        self.in_hand(|count| count - 1);
    }

    fn in_hand(&self, change: impl FnOnce(usize) -> usize) {
        let mut buffer = self.buffer.lock();
        let count = change(buffer.by_hand.unwrap_or_default());
        buffer.by_hand = Some(count);
        let closed = self.shared.closed.load(Ordering::Acquire);
        drop(buffer);
        if closed && count == 0 {
            self.shared.finish();
        }
    }
}

impl Shared {
    pub(super) fn finish(&self) {
        self.finished.store(true, Ordering::Release);
        self.tell();
    }

    fn tell(&self) {
        self.changed.notify();
        for listener in &*self.listeners.lock() {
            listener.notify();
        }
    }
}

//! Acknowledged streams: each changed key is delivered as an [`Item`] until a consumer acknowledges it.
//!
//! The core's [`Acknowledged`] decides what is delivered when. Each request for an item moves one notification out of
//! the handler's buffer, and more only if no item results. The backlog therefore stays in that bounded buffer, and
//! retries do not delay new changes.
//!
//! A [filtered](ItemSource::filtered) stream reads objects from its [`Filter`](informer_core::__private::listener::Filter) and not
//! from the cache. Other consumers wait while the filter function runs, so it must not take an item.
//!
//! Threads use [`Items`]. Async adapters wait with their own timer, as [`NextItem`] directs.
//!
//! ```
//! # use informer_runtime::informers::events::acked::{ItemOptions, Items};
//! # use informer_runtime::informers::informer::InformerHandle;
//! fn copy(pods: &InformerHandle<String>, write: impl Fn(&str) -> Result<(), String>) {
//!     for item in Items::new(pods, ItemOptions::default()) {
//!         match item.object().map_or(Ok(()), |pod| write(pod)) {
//!             Ok(()) => item.done(),
//!             Err(reason) if item.attempt() < 5 => item.retry(reason),
//!             Err(reason) => item.give_up(reason),
//!         }
//!     }
//! }
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use crate::base::clock::{Clock, random_seed};
use crate::base::guard::lock_order::{self, Held, Level};
use crate::base::guard::{self, CatchDropPanic};
use crate::base::guard::{drop_catching_panic, drop_each};
use crate::base::observe::{Observed, Observer, notify_observer};
use crate::base::sync::{Arc, Mutex, MutexGuard, Signal, deadline};
use crate::informers::cache::lister::Lister;
use crate::informers::events::Filtering;
use crate::informers::handler::{
    BorrowedDelivery, Channel, DeferredDrop, Deliveries, EVERY_COMMIT, HandlerOptions, Next, OnSynced, OwnQueue,
    Registration, Seal,
};
use crate::informers::informer::namespaces::NamespaceSet;
use crate::informers::informer::{ForAdapters, InformerHandle};
use informer_core::__private::acked::{Acknowledged, InFlight};
use informer_core::__private::acked::{enqueue_hidden_deletions, is_unfinished, objects_of_item};
use informer_core::controller::{Counts, Verdict};
use informer_core::listener::{DEFAULT_LIMIT, Notification, Overflow};
use informer_core::queue::{Limiter, QueueConfig};
use informer_core::{Key, Obj};
use std::borrow::Cow;
use std::cell::Cell;
use std::fmt;
use std::time::{Duration, Instant};

/// The settings of an acknowledged stream.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ItemOptions {
    /// The handler's options. [`on_synced`](HandlerOptions::on_synced) is called by the consumer that acknowledges the
    /// last key of the initial state. The default overflow policy is [`Overflow::Coalesce`], because an item has only its
    /// key's newest state in any case.
    pub handler: HandlerOptions,
    /// The delays before retries. The default is the same as a controller's.
    pub limiter: Limiter,
}

impl Default for ItemOptions {
    fn default() -> Self {
        ItemOptions::named("")
    }
}

impl ItemOptions {
    /// Creates the default options with a name.
    pub fn named(name: &str) -> Self {
        let handler = HandlerOptions::named(name).with_overflow(Overflow::Coalesce { limit: DEFAULT_LIMIT });
        ItemOptions { handler, limiter: Limiter::default() }
    }

    /// Sets the delays before retries.
    #[must_use]
    pub fn limiter(mut self, limiter: Limiter) -> Self {
        self.limiter = limiter;
        self
    }
}

/// The state that consumers and items share.
struct Shared<T> {
    machine: Arc<Mutex<Acknowledged<T>>>,
    /// Locked first, and held during the whole search for an item.
    filter: Option<Mutex<Filtering<T>>>,
    /// Locked before `machine`, so that deliveries reach the machine in order.
    deliveries: Mutex<Deliveries<T>>,
    channel: Arc<Channel<T>>,
    lister: Lister<T>,
    namespaces: Option<Arc<NamespaceSet>>,
    clock: Clock,
    observer: Option<Observer>,
    registration: Registration,
    on_synced: Mutex<Option<OnSynced>>,
}

impl<T> Drop for Shared<T> {
    fn drop(&mut self) {
        let given = self.machine.lock().take_objects();
        drop_each(given);
    }
}

/// Removes the handler when the last consumer is dropped. Items do not hold it.
struct Owner<T>(Arc<Shared<T>>);

impl<T> Drop for Owner<T> {
    fn drop(&mut self) {
        self.0.registration.remove();
    }
}

/// The non-blocking core of an acknowledged stream. Cloning adds a consumer, and dropping the last clone removes the
/// handler. Acknowledging an item after that only updates the counters.
pub struct ItemSource<T>(Arc<Owner<T>>);

impl<T> Clone for ItemSource<T> {
    fn clone(&self) -> Self {
        ItemSource(Arc::clone(&self.0))
    }
}

/// What [`ItemSource::next_item`] found.
pub enum NextItem<T> {
    /// An item to process.
    Item(Item<T>),
    /// Wait past this generation of the signal, or until the instant.
    Wait(u64, Option<Instant>),
    /// The informer stopped or the registration was removed. No more items follow.
    Closed,
}

impl<T: Send + Sync + 'static> ItemSource<T> {
    /// Adds the handler.
    pub fn new(informer: &InformerHandle<T>, options: ItemOptions) -> Self {
        ItemSource::with_filter(informer, options, None)
    }

    /// Adds a handler for the objects that match `keep`. An object that was delivered and stops matching is delivered
    /// as gone.
    ///
    /// An item holds the last state that passed the filter; a newer state in the cache follows as another item. An
    /// object that has left the cache is gone at once.
    ///
    /// A panic in `keep` is reported as a panic of the handler, and the notification is skipped. Taking an item from a
    /// filtered stream inside `keep` panics.
    pub fn filtered(
        informer: &InformerHandle<T>,
        options: ItemOptions,
        keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static,
    ) -> Self {
        ItemSource::with_filter(informer, options, Some(Mutex::new(Filtering::new(keep))))
    }

    fn with_filter(informer: &InformerHandle<T>, options: ItemOptions, filter: Option<Mutex<Filtering<T>>>) -> Self {
        let ItemOptions { mut handler, limiter } = options;
        let machine = Arc::new(Mutex::new(Acknowledged::new(QueueConfig::new(random_seed()).limiter(limiter))));
        let queue = Arc::clone(&machine);
        handler.own_queue =
            Some(OwnQueue::Items(Arc::new(move |key| is_unfinished(&queue.lock(), key).then_some(EVERY_COMMIT))));
        handler.is_filtered = filter.is_some();

        let on_synced = handler.on_synced.clone().map(CatchDropPanic::new);
        let (registration, mut deliveries) = informer.channel(handler);
        deliveries.has_own_queue = true;
        deliveries.channel().mark_as_pulled();
        ItemSource(Arc::new(Owner(Arc::new(Shared {
            machine,
            filter,
            channel: deliveries.channel(),
            deliveries: Mutex::new(deliveries),
            lister: informer.lister(),
            namespaces: informer.0.namespaces.clone(),
            clock: informer.clock(),
            observer: informer.observer(),
            registration,
            on_synced: Mutex::new(on_synced),
        }))))
    }

    /// The next item, if there is one.
    ///
    /// # Panics
    ///
    /// If the stream is [filtered](Self::filtered) and this is called by a filter's function, or by other code that an
    /// informer waits for.
    pub fn next_item(&self) -> NextItem<T> {
        let shared = &self.0.0;
        // The loop terminates because each iteration moves one delivery to the machine.
        loop {
            let seen = shared.channel.signal().generation();
            // Read before the ring, so that nothing can follow if the ring is then empty.
            let was_sealed = shared.channel.is_sealed();
            // Declared before the guards, so that they are dropped after the locks are released.
            let mut delivered = DeferredDrop::default();
            let mut owned = DeferredDrop::default();
            let mut filter = shared.lock_filter();
            let mut deliveries = shared.deliveries.lock();
            let hidden_before = deliveries.hidden;
            let next = deliveries.next_keeping(&mut delivered);
            let filtered = match (&next, &mut filter) {
                (Next::Delivery(BorrowedDelivery::Notification(notification)), Some(filter)) => {
                    shared.apply_filter(filter, notification, &mut owned)
                }
                (Next::Delivery(BorrowedDelivery::Notification(notification)), None) => Some(*notification),
                (Next::Delivery(BorrowedDelivery::Synced) | Next::Empty(_) | Next::Closed, _) => None,
            };
            let mut machine = shared.machine.lock();
            let now = shared.clock.now();
            let mut was_idle = machine.waiting() == 0;
            let was_empty = matches!(next, Next::Empty(_));
            match next {
                Next::Delivery(BorrowedDelivery::Notification(_)) => {
                    if let Some(filtered) = filtered {
                        machine.tell(now, filtered);
                    }
                }
                Next::Delivery(BorrowedDelivery::Synced) => machine.told_initial(),
                Next::Empty(_) => {}
                Next::Closed => {
                    machine.stop();
                    return NextItem::Closed;
                }
            }
            let marks = deliveries.taken;
            let has_hidden_more = deliveries.hidden != hidden_before;
            drop(deliveries);
            // Count the item before taking it, so that `wait_finished` also waits for it.
            if !shared.channel.begin_item() {
                machine.stop();
                return NextItem::Closed;
            }
            let seal_guard = shared.channel.shared.seal.lock();
            let seal = seal_guard.upgrade();
            let is_cached = |key: &Key| shared.is_cached(seal.as_deref(), key);
            if has_hidden_more {
                // These deletions may precede a barrier in `marks`.
                let waiting_before = machine.waiting();
                enqueue_hidden_deletions(&mut machine, now, &is_cached);
                was_idle &= machine.waiting() == waiting_before;
            }
            shared.channel.shared.mark_queued(marks);
            let watched = Cell::new(true);
            let taken = machine.take(now, |key| {
                // Checked on both sides of the read, because the namespace may be added or removed meanwhile.
                let is_watched = || shared.namespaces.as_ref().is_none_or(|set| set.is_ready(key.namespace()));
                let was_watched = is_watched();
                let object = match &filter {
                    None => shared.read_cache(seal.as_deref(), key),
                    Some(filter) => filter.get(key).filter(|_| is_cached(key)).cloned(),
                };
                watched.set(object.is_some() || (was_watched && is_watched()));
                object
            });
            drop(seal_guard);
            let synced = machine.poll_synced();
            let until = machine.next_deadline();
            let is_at_end = was_sealed && was_empty && machine.waiting() == 0;
            drop(machine);
            drop(filter);
            drop((delivered, owned, seal));
            if synced {
                shared.report_synced();
            }
            if was_idle {
                shared.channel.shared.mark_processed(marks);
            }
            if is_at_end {
                shared.channel.mark_end();
            }
            // After `on_synced`, so that `wait_finished` also waits for that callback.
            if taken.is_none() {
                shared.channel.end_item();
            }
            if let Some(given) = taken {
                return NextItem::Item(Item { given: Some(given), watched: watched.get(), shared: Arc::clone(shared) });
            }
            if was_empty {
                return NextItem::Wait(seen, until.and_then(|deadline| shared.clock.instant(deadline)));
            }
        }
    }
}

impl<T> ItemSource<T> {
    /// What to wait on after [`NextItem::Wait`].
    pub fn signal(&self) -> &Signal {
        self.0.0.channel.signal()
    }

    /// The handler's registration. It is synced once every key of the initial state was acknowledged in any way.
    /// [`pending`](Registration::pending) counts the notifications that have not become items yet.
    pub fn registration(&self) -> &Registration {
        &self.0.0.registration
    }

    /// The number of keys that are in flight, wait for a retry, or changed while in flight.
    pub fn waiting(&self) -> usize {
        self.0.0.machine.lock().waiting()
    }

    /// The stream's counters. `reconciles` is the number of items delivered.
    pub fn counts(&self) -> Counts {
        self.0.0.machine.lock().counts()
    }
}

impl<T> fmt::Debug for ItemSource<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "acknowledged stream of {:?}, {} keys wait", self.registration(), self.waiting())
    }
}

/// Reading the cache. After a `seal`, the saved state takes its place, because the next run reports only the deletions
/// of objects in that state.
impl<T: Send + Sync + 'static> Shared<T> {
    fn read_cache(&self, seal: Option<&Seal>, key: &Key) -> Option<Obj<T>> {
        match seal {
            Some(seal) => seal.store().get(key.as_str()).cloned(),
            None => self.lister.get(key),
        }
    }

    fn is_cached(&self, seal: Option<&Seal>, key: &Key) -> bool {
        match seal {
            Some(seal) => seal.store::<T>().get(key.as_str()).is_some(),
            None => self.lister.has(key),
        }
    }
}

impl<T> Shared<T> {
    /// Locks the filter, if there is one. Panics where waiting for that lock could deadlock.
    fn lock_filter(&self) -> Option<MutexGuard<'_, Filtering<T>>> {
        let filter = self.filter.as_ref()?;
        if let Err(error) = guard::refuse_if_holding(Level::Taking, "taking an item of a filtered stream") {
            panic!("{error}");
        }
        Some(filter.lock())
    }

    /// Returns the notification to pass to the machine, if any. If the filter creates a new one, `owned` owns it.
    fn apply_filter<'a>(
        &self,
        filter: &mut Filtering<T>,
        notification: &'a Notification<T>,
        owned: &'a mut DeferredDrop<T>,
    ) -> Option<&'a Notification<T>> {
        let _others_wait = lock_order::enter(Held::Filter);
        match guard::call(|| filter.apply(notification)) {
            Ok(filtered) => filtered.map(|filtered| match filtered {
                Cow::Borrowed(filtered) => filtered,
                Cow::Owned(filtered) => owned.keep(filtered),
            }),
            Err(text) => {
                self.channel
                    .mark_panic(Some(notification), &text, |panic| notify_observer(self.observer.as_ref(), panic));
                None
            }
        }
    }

    fn acknowledge(&self, given: InFlight<T>, verdict: Verdict) {
        // These may be the last handles. Keep them, so that the user's destructors do not run under the lock.
        let objects = objects_of_item(&given);
        let mut machine = self.machine.lock();
        let finished = machine.answer(self.clock.now(), given, verdict);
        let ready = machine.ready() > 0;
        let is_idle = machine.waiting() == 0;
        let synced = machine.poll_synced();
        drop(machine);
        objects.into_iter().for_each(drop_catching_panic);
        if ready || finished.due.is_some() {
            // Another consumer can take a key, or must shorten its timeout.
            self.channel.signal().notify();
        }
        notify_observer(self.observer.as_ref(), &Observed::Reconcile(&finished));
        if synced {
            self.report_synced();
        }
        self.channel.end_item();
        if is_idle {
            // A waiting consumer checks whether that completes a drain or a barrier.
            self.channel.signal().notify();
        }
    }

    fn report_synced(&self) {
        let on_synced = self.on_synced.lock().take();
        self.channel.mark_synced(on_synced, |panic| notify_observer(self.observer.as_ref(), panic));
    }
}

/// The newest state of one key. No other consumer receives the key until this item is acknowledged.
///
/// An item that is dropped unacknowledged, for example by a panic, counts in [`Counts::unanswered`] and is retried
/// after a backoff.
#[must_use = "an item that is dropped unacknowledged counts as a failure and is retried"]
pub struct Item<T> {
    /// The core's item; `None` once it is acknowledged.
    given: Option<InFlight<T>>,
    watched: bool,
    shared: Arc<Shared<T>>,
}

impl<T> Item<T> {
    fn given(&self) -> &InFlight<T> {
        self.given.as_ref().expect("acknowledging consumes the item")
    }

    /// Namespace and name.
    pub fn key(&self) -> &Key {
        self.given().key()
    }

    /// The cached object when the item was taken, or the last state that passed the [filter](ItemSource::filtered).
    /// `None` if it is gone or no longer matches. After `drain_and_save`, the saved state takes the place of the cache.
    pub fn object(&self) -> Option<&Obj<T>> {
        self.given().object()
    }

    /// True if [`object`](Self::object) is `None` while a multi-namespace informer is not watching the key's namespace,
    /// usually because it was removed. The object may still exist.
    pub fn is_unwatched(&self) -> bool {
        !self.watched
    }

    /// The object that this stream last delivered for the key, which need not be its final state. Always set if the
    /// object is gone. An object that is created and deleted before its first item gets none.
    ///
    /// In a key's first item, it is the object of the initial state or of the [saved
    /// state](crate::informers::informer::InformerSpec::preloaded) if that was deleted or replaced, and otherwise `None`.
    pub fn last(&self) -> Option<&Obj<T>> {
        self.given().last()
    }

    /// True for the first item of a key that belonged to the initial state; it may be gone by now.
    pub fn is_initial(&self) -> bool {
        self.given().is_initial()
    }

    /// 1, or one more than the number of failures in a row.
    pub fn attempt(&self) -> u32 {
        self.given().attempt()
    }

    /// Reports success. The key is delivered again when it changes.
    pub fn done(self) {
        self.acknowledge(Verdict::Done);
    }

    /// Reports success, and delivers the key again after `span` even if it does not change.
    pub fn again_after(self, span: Duration) {
        self.acknowledge(Verdict::RequeueAfter(span));
    }

    /// Reports a failure. The key is delivered again with its newest state after a backoff, or when it changes.
    pub fn retry(self, reason: impl fmt::Display) {
        self.acknowledge(Verdict::Retry(reason.to_string()));
    }

    /// Reports a permanent failure. The key is delivered again only when it changes.
    pub fn give_up(self, reason: impl fmt::Display) {
        self.acknowledge(Verdict::GiveUp(reason.to_string()));
    }

    fn acknowledge(mut self, verdict: Verdict) {
        self.end(verdict);
    }

    fn end(&mut self, verdict: Verdict) {
        if let Some(given) = self.given.take() {
            self.shared.acknowledge(given, verdict);
        }
    }
}

impl<T> Drop for Item<T> {
    fn drop(&mut self) {
        self.end(Verdict::Unanswered);
    }
}

impl<T> fmt::Debug for Item<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.given().fmt(f)
    }
}

/// An acknowledged stream as a blocking iterator. Each item goes to one clone, and dropping the last clone removes the
/// handler.
///
/// It ends, discarding pending items and retries, when the informer stops or the
/// [registration](ItemSource::registration) is removed.
///
/// See the example on `Informer::items`.
#[must_use = "changes wait until they are taken, and dropping this removes it"]
pub struct Items<T>(pub(crate) ItemSource<T>);

impl<T> Clone for Items<T> {
    fn clone(&self) -> Self {
        Items(self.0.clone())
    }
}

impl<T> fmt::Debug for Items<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<T: Send + Sync + 'static> Items<T> {
    /// Adds a handler for all objects of the informer.
    pub fn new(informer: &InformerHandle<T>, options: ItemOptions) -> Self {
        Items(ItemSource::new(informer, options))
    }

    /// Adds a handler for the objects that match `keep`. See [`ItemSource::filtered`].
    pub fn filtered(
        informer: &InformerHandle<T>,
        options: ItemOptions,
        keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static,
    ) -> Self {
        Items(ItemSource::filtered(informer, options, keep))
    }

    /// Waits for the next item. `None` after `within`, or when the iterator has ended.
    pub fn next_within(&mut self, within: Duration) -> Option<Item<T>> {
        self.wait(Some(deadline(Instant::now(), within)))
    }

    /// The stream's counters and registration.
    pub fn source(&self) -> &ItemSource<T> {
        &self.0
    }

    fn wait(&mut self, deadline: Option<Instant>) -> Option<Item<T>> {
        loop {
            match self.0.next_item() {
                NextItem::Item(item) => return Some(item),
                NextItem::Closed => return None,
                NextItem::Wait(seen, until) => {
                    let first = until.into_iter().chain(deadline).min();
                    let woken = self.0.signal().wait_past(seen, first);
                    if !woken && deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                        return None;
                    }
                }
            }
        }
    }
}

impl<T: Send + Sync + 'static> Iterator for Items<T> {
    type Item = Item<T>;

    fn next(&mut self) -> Option<Item<T>> {
        self.wait(None)
    }
}

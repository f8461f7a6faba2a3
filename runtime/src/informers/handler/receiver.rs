//! [`Deliveries`]: the receiving end of a handler's channel.
//!
//! The receiver takes a cursor from the ring, under the ring's lock. It then *claims* a few of the cursor's notifications at a
//! time, without the lock. The driver can recall those that are not claimed, to coalesce them.

use super::channel::{Channel, Report};
use super::options::OnSynced;
use super::progress::Marks;
use crate::guard::drop_each;
use crate::observe::{HandlerCall, Observed};
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, Signal};
use informer_core::listener::{self, Notification, Turn, Walk};

/// The consuming end of a handler, for an adapter's loop.
pub struct Deliveries<T> {
    pub(super) channel: Arc<Channel<T>>,
    /// The cursor over the current batch or snapshot.
    pub(super) cursor: Option<Walk<T>>,
    /// The end of the claimed range of `cursor`. That range is delivered unless the handler is closed.
    claim_end: usize,
    /// False if the consumer has a queue of its own, so that an empty ring does not complete a drain or a barrier.
    pub(crate) marks_end: bool,
    /// How far the ring is known to have been emptied.
    pub(crate) taken: Marks,
    has_taken_initial_state: bool,
    /// The deliveries so far.
    count: u64,
}

/// A borrowed delivery. [`Delivery`](listener::Delivery) is the owned form.
#[derive(Debug)]
pub enum Lent<'a, T> {
    /// A change to pass to the handler.
    Notification(&'a Notification<T>),
    /// The whole initial state has been delivered. Occurs once.
    Synced,
}

impl<T> Lent<'_, T> {
    /// Returns the owned form, which clones at most two object handles.
    pub fn to_owned(&self) -> listener::Delivery<T> {
        match self {
            Lent::Notification(notification) => listener::Delivery::Notification((*notification).clone()),
            Lent::Synced => listener::Delivery::Synced,
        }
    }
}

/// What [`Deliveries::try_next`] found.
#[derive(Debug)]
pub enum Next<'a, T> {
    /// Something to deliver.
    Delivery(Lent<'a, T>),
    /// Nothing is buffered. Wait past this generation of the signal.
    Empty(u64),
    /// The handler was removed or the informer stopped.
    Closed,
}

/// [`Next`] without the borrow. The notification is the current one of the cursor.
enum Found {
    Notification,
    Synced,
    Empty(u64),
    Closed,
}

impl<T> Deliveries<T> {
    pub(crate) fn new(channel: Arc<Channel<T>>) -> Self {
        Deliveries {
            channel,
            cursor: None,
            claim_end: 0,
            marks_end: true,
            taken: Marks::default(),
            has_taken_initial_state: false,
            count: 0,
        }
    }

    /// Finishes the previous delivery and returns the next, without waiting. Takes no lock within a batch.
    pub fn try_next(&mut self) -> Next<'_, T> {
        self.next_keeping(&mut DeferredDrop::default())
    }

    /// Like [`try_next`](Self::try_next), for a caller that holds a lock. Moves the delivered objects into `delivered`, to
    /// be dropped after that lock is released.
    pub(crate) fn next_keeping(&mut self, delivered: &mut DeferredDrop<T>) -> Next<'_, T> {
        match self.advance(delivered) {
            Found::Notification => Next::Delivery(self.current()),
            Found::Synced => Next::Delivery(Lent::Synced),
            Found::Empty(seen) => Next::Empty(seen),
            Found::Closed => Next::Closed,
        }
    }

    /// Advances to the next delivery. `delivered` keeps the delivered objects alive until the ring has released its
    /// references, so that their destructors do not run under the ring's lock.
    fn advance(&mut self, delivered: &mut DeferredDrop<T>) -> Found {
        self.count += 1;
        self.begin_call(0);
        if self.advance_within_claim() || self.advance_to_new_claim(delivered) {
            return Found::Notification;
        }
        delivered.cursor = self.cursor.take();
        loop {
            if let Some(found) = self.take_from_ring() {
                return found;
            }
        }
    }

    /// Publishes that the handler is processing the notification at this index of [`claimed`](Self::claimed).
    pub(crate) fn begin_call(&self, number: usize) {
        self.channel.shared.progress.set_delivery(Some(self.count + number as u64));
    }

    /// Advances to the next notification if it is already claimed and the handler is still open.
    fn advance_within_claim(&mut self) -> bool {
        let Some(cursor) = &mut self.cursor else { return false };
        if cursor.place() >= self.claim_end || self.channel.shared.closed.load(Ordering::Acquire) {
            return false;
        }
        cursor.advance().is_some()
    }

    /// Claims the cursor's next notifications and advances to the first. Returns false if it has none, or they were recalled.
    fn advance_to_new_claim(&mut self, delivered: &mut DeferredDrop<T>) -> bool {
        let Some(cursor) = &mut self.cursor else { return false };
        delivered.owned = cursor.take_made();
        let from = cursor.place();
        let was_closed_within_claim = from < self.claim_end;
        if was_closed_within_claim || cursor.advance().is_none() {
            return false;
        }
        let to = cursor.reach(self.channel.claim_size - 1);
        if !self.channel.claim(from, to) {
            return false;
        }
        self.claim_end = to;
        true
    }

    /// The current notification and the rest of its claim. The caller must check [`is_closed`](Self::is_closed) before
    /// delivering each further one.
    pub(crate) fn claimed(&self) -> &[Notification<T>] {
        self.cursor.as_ref().map_or(&[], |cursor| cursor.stretch(self.claim_end))
    }

    /// Makes the notification at this index of [`claimed`](Self::claimed) the current one.
    pub(crate) fn go_to(&mut self, number: usize) {
        self.count += number as u64;
        if let Some(cursor) = &mut self.cursor {
            cursor.go_to(number);
        }
    }

    /// True once delivery has stopped.
    pub(crate) fn is_closed(&self) -> bool {
        self.channel.shared.closed.load(Ordering::Acquire)
    }

    /// Takes the next run of notifications from the ring, or parks the handler if the ring is empty. Returns `None` if
    /// it has taken a barrier.
    fn take_from_ring(&mut self) -> Option<Found> {
        let mut buffer = self.channel.buffer.lock();
        // Under the lock, so that nothing is taken once `close` has returned.
        if self.is_closed() {
            return Some(Found::Closed);
        }
        self.channel.recall(&mut buffer.ring);
        let was_full = buffer.ring.is_full();
        let turn = buffer.ring.turn();
        let has_room = was_full && !buffer.ring.is_full();
        let is_at_end = turn.is_none() && self.marks_end && self.channel.is_sealed();
        let taken_before = self.taken;
        let found = match turn {
            Some(Turn::Walk(cursor)) => {
                if buffer.ring.is_lent() {
                    self.channel.position.store(cursor.place(), Ordering::Release);
                }
                self.claim_end = cursor.place();
                self.cursor = Some(cursor);
                Some(Found::Notification)
            }
            Some(Turn::Synced) if self.has_taken_initial_state => {
                self.taken.barriers += 1;
                None
            }
            Some(Turn::Synced) => {
                self.has_taken_initial_state = true;
                Some(Found::Synced)
            }
            None => {
                self.channel.shared.progress.set_delivery(None);
                self.taken.deletions = buffer.pushed.deletions;
                buffer.parked = true;
                buffer.pushed_since_parked = 0;
                Some(Found::Empty(self.channel.signal.generation()))
            }
        };
        drop(buffer);
        if has_room {
            (self.channel.report_to_driver)(Report::HasRoom);
        }
        if self.marks_end && self.taken != taken_before {
            self.channel.shared.mark_processed(self.taken);
        }
        if is_at_end {
            self.channel.mark_end();
        }
        found
    }

    /// The delivery after [`Found::Notification`].
    fn current(&self) -> Lent<'_, T> {
        let cursor = self.cursor.as_ref().expect("a notification was found, so there is a cursor");
        Lent::Notification(cursor.current())
    }

    /// What to wait on after [`Next::Empty`].
    pub fn signal(&self) -> &Signal {
        self.channel.signal()
    }

    /// The channel, which unlike the receiver can be shared.
    pub(crate) fn channel(&self) -> Arc<Channel<T>> {
        Arc::clone(&self.channel)
    }

    /// Blocks until the next delivery. `None` when the handler is closed.
    pub fn next_blocking(&mut self) -> Option<Lent<'_, T>> {
        loop {
            // A separate statement, so that `DeferredDrop` is dropped before the wait.
            let found = self.advance(&mut DeferredDrop::default());
            match found {
                Found::Empty(seen) => {
                    self.channel.signal.wait_past(seen, None);
                }
                Found::Closed => return None,
                Found::Notification => return Some(self.current()),
                Found::Synced => return Some(Lent::Synced),
            }
        }
    }

    /// Like [`next_blocking`](Self::next_blocking), for an async task.
    #[cfg(feature = "async")]
    pub async fn next(&mut self) -> Option<Lent<'_, T>> {
        loop {
            // A separate statement, so that `DeferredDrop` is dropped before the wait.
            let found = self.advance(&mut DeferredDrop::default());
            match found {
                Found::Empty(seen) => self.channel.signal.past(seen).await,
                Found::Closed => return None,
                Found::Notification => return Some(self.current()),
                Found::Synced => return Some(Lent::Synced),
            }
        }
    }

    /// Calls [`on_synced`](super::HandlerOptions::on_synced), then marks the handler as synced. A panic in the callback
    /// is counted and passed to `report` first.
    pub fn synced(&self, on_synced: Option<OnSynced>, report: impl FnOnce(&Observed<'_>)) {
        self.channel.mark_synced(on_synced, report);
    }

    /// Counts a panic in the call for the [last delivery](Self::try_next), and passes it to `report`. That delivery is
    /// not repeated.
    pub fn mark_panic(&self, text: &str, report: impl FnOnce(&Observed<'_>)) {
        let call = self.cursor.as_ref().map_or(HandlerCall::Synced, |cursor| HandlerCall::of(cursor.current()));
        self.channel.mark_panic(call, text, report);
    }
}

/// Delivered objects whose drop is deferred. Dropping this drops them and catches their panics.
pub(crate) struct DeferredDrop<T> {
    /// The last notification, if it was not part of a batch.
    owned: Option<Notification<T>>,
    /// A cursor that has reached its end or was recalled.
    cursor: Option<Walk<T>>,
}

impl<T> Default for DeferredDrop<T> {
    fn default() -> Self {
        DeferredDrop { owned: None, cursor: None }
    }
}

impl<T> DeferredDrop<T> {
    /// Keeps a notification that a filter created, so that its drop is deferred too.
    pub(crate) fn keep(&mut self, owned: Notification<T>) -> &Notification<T> {
        self.owned.insert(owned)
    }
}

impl<T> Drop for DeferredDrop<T> {
    fn drop(&mut self) {
        if let Some(owned) = self.owned.take() {
            drop_each(owned.into_objects());
        }
        match self.cursor.take().map(Walk::try_into_batch) {
            Some(Ok(batch)) => drop_each(batch.into_objects()),
            Some(Err(cursor)) => drop_each(cursor.into_objects()),
            None => {}
        }
    }
}

impl<T> Drop for Deliveries<T> {
    /// Marks the handler as finished, however its loop ended, so that nothing waits for it.
    fn drop(&mut self) {
        if !self.is_closed() {
            self.channel.close();
            (self.channel.report_to_driver)(Report::Closed);
        }
        drop(DeferredDrop { owned: None, cursor: self.cursor.take() });
        self.channel.shared.finish();
    }
}

//! [`Deliveries`]: the receiving end of a handler's channel.
//!
//! The receiver borrows a cursor from the ring, and *claims* a few of the cursor's notifications at a time. The driver
//! can recall those that are not claimed, to coalesce them. So the next delivery is in one of three places:
//!
//! | Place | Cost | Method |
//! |---|---|---|
//! | The current claim | An atomic load | `advance_within_claim` |
//! | The rest of the cursor | A compare-and-swap | `advance_to_new_claim` |
//! | The ring | The channel's lock | `take_from_ring` |
//!
//! The cursor is the core's [`Cursor`], which `Ring::turn` lends. Its `place` is its position, `reach` is the position a few
//! notifications later, and `stretch` is the slice up to a position. `take_made` takes a notification that the cursor
//! owns, as in a resync.
//!
//! Between its notifications, the ring holds [`Marker`]s: the end of the initial state, and then any barriers.

use super::channel::{Channel, Marker, Report};
use super::options::OnSynced;
use super::progress::Marks;
use crate::base::guard::drop_each;
use crate::base::observe::Observed;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, Signal};
use informer_core::__private::listener::{Cursor, Turn};
use informer_core::listener::{self, Notification};

/// The consuming end of a handler, for an adapter's loop.
pub struct Deliveries<T> {
    pub(super) channel: Arc<Channel<T>>,
    /// The cursor over the current batch or snapshot.
    pub(super) cursor: Option<Cursor<T>>,
    /// The end of the claimed range of `cursor`. That range is delivered unless the handler is closed.
    claim_end: usize,
    /// The consumer moves notifications to a queue of its own, so they are not processed when they leave the ring. The
    /// consumer then completes drains and barriers itself.
    pub(crate) has_own_queue: bool,
    /// How far the ring is known to have been emptied.
    pub(crate) taken: Marks,
    /// How many objects the ring had hidden by coalescing, when it was last locked.
    pub(crate) hidden: u64,
    /// What the ring's next `Synced` means.
    next_marker: Marker,
    /// Grows with each delivery, so that the monitor can tell one long call from many short ones.
    delivery_number: u64,
}

/// A borrowed delivery. [`Delivery`](listener::Delivery) is the owned form.
#[derive(Debug)]
pub enum BorrowedDelivery<'a, T> {
    /// A change to pass to the handler.
    Notification(&'a Notification<T>),
    /// The whole initial state has been delivered. Occurs once.
    Synced,
}

impl<T> BorrowedDelivery<'_, T> {
    /// Returns the owned form, which clones at most two object handles.
    pub fn to_owned(&self) -> listener::Delivery<T> {
        match self {
            BorrowedDelivery::Notification(notification) => listener::Delivery::Notification((*notification).clone()),
            BorrowedDelivery::Synced => listener::Delivery::Synced,
        }
    }
}

/// What [`Deliveries::try_next`] found.
#[derive(Debug)]
pub enum Next<'a, T> {
    /// Something to deliver.
    Delivery(BorrowedDelivery<'a, T>),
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
            has_own_queue: false,
            taken: Marks::default(),
            hidden: 0,
            next_marker: Marker::EndOfInitialState,
            delivery_number: 0,
        }
    }

    /// Finishes the previous delivery and returns the next, without waiting. Takes no lock within a batch.
    pub fn try_next(&mut self) -> Next<'_, T> {
        self.next_keeping(&mut DeferredDrop::default())
    }

    /// Like [`try_next`](Self::try_next), for a caller that holds a lock. Moves the delivered objects into
    /// `delivered`, to be dropped after that lock is released.
    pub(crate) fn next_keeping(&mut self, delivered: &mut DeferredDrop<T>) -> Next<'_, T> {
        match self.advance(delivered) {
            Found::Notification => Next::Delivery(self.current()),
            Found::Synced => Next::Delivery(BorrowedDelivery::Synced),
            Found::Empty(seen) => Next::Empty(seen),
            Found::Closed => Next::Closed,
        }
    }

    /// Advances to the next delivery. `delivered` keeps the delivered objects alive until the ring has released its
    /// references, so that their destructors do not run under the ring's lock.
    fn advance(&mut self, delivered: &mut DeferredDrop<T>) -> Found {
        self.delivery_number += 1;
        self.begin_call(0);
        if self.advance_within_claim() || self.advance_to_new_claim(delivered) {
            return Found::Notification;
        }

        delivered.cursor = self.cursor.take();
        loop {
            // This repeats only after a barrier.
            if let Some(found) = self.take_from_ring() {
                return found;
            }
        }
    }

    /// Advances to the next notification if it is already claimed and the handler is still open.
    fn advance_within_claim(&mut self) -> bool {
        let Some(cursor) = &mut self.cursor else { return false };
        let is_claim_used_up = cursor.place() >= self.claim_end;
        if is_claim_used_up || self.channel.shared.is_closed() {
            return false;
        }
        cursor.advance().is_some()
    }

    /// Claims the cursor's next notifications and advances to the first. Returns false if it has none, or they were
    /// recalled.
    fn advance_to_new_claim(&mut self, delivered: &mut DeferredDrop<T>) -> bool {
        let Some(cursor) = &mut self.cursor else { return false };
        delivered.owned = cursor.take_made();
        let from = cursor.place();
        let was_closed_within_claim = from < self.claim_end;
        if was_closed_within_claim || cursor.advance().is_none() {
            return false;
        }

        // The notification that the cursor has just advanced to is the first of the claim.
        let to = cursor.reach(self.channel.claim_size - 1);
        if !self.channel.claim(from, to) {
            return false;
        }
        self.claim_end = to;
        true
    }

    /// Takes the next cursor or marker from the ring, or parks the handler if the ring is empty. Returns `None` after a
    /// barrier, which is not delivered.
    fn take_from_ring(&mut self) -> Option<Found> {
        let channel = &*self.channel;
        let mut buffer = channel.buffer.lock();
        // Under the lock, so that nothing is taken once `close` has returned.
        if self.is_closed() {
            return Some(Found::Closed);
        }

        // The ring lends one cursor at a time, so return the previous one first.
        channel.recall(&mut buffer.ring);
        let was_full = buffer.ring.is_full();
        let turn = buffer.ring.turn();
        let has_room_again = was_full && !buffer.ring.is_full();
        let completes_drain = turn.is_none() && !self.has_own_queue && channel.is_sealed();

        self.hidden = buffer.ring.stats().hidden;
        let taken_before = self.taken;
        let found = match turn {
            Some(Turn::Cursor(cursor)) => {
                // The cursor's first notification counts as claimed. Only a borrowed cursor has more to claim.
                if buffer.ring.is_lent() {
                    channel.position.store(cursor.place(), Ordering::Release);
                }
                self.claim_end = cursor.place();
                self.cursor = Some(cursor);
                Some(Found::Notification)
            }
            Some(Turn::Synced) => {
                self.taken.position = buffer.marker_positions.pop_front().unwrap_or(self.taken.position);
                match std::mem::replace(&mut self.next_marker, Marker::Barrier) {
                    Marker::EndOfInitialState => Some(Found::Synced),
                    Marker::Barrier => {
                        self.taken.barriers += 1;
                        None
                    }
                }
            }
            None => {
                channel.shared.progress.set_delivery(None);
                self.taken.position = buffer.pushed.position;
                buffer.parked = true;
                buffer.pushed_since_parked = 0;
                // The generation is read under the lock, so the wait cannot miss the wakeup for a later push.
                Some(Found::Empty(channel.signal.generation()))
            }
        };
        drop(buffer);

        if has_room_again {
            (channel.report_to_driver)(Report::HasRoom);
        }
        // The handler has asked for more, so it has processed everything that it took before.
        if !self.has_own_queue && self.taken != taken_before {
            channel.shared.mark_processed(self.taken);
        }
        if completes_drain {
            channel.mark_end();
        }
        found
    }

    /// The delivery after [`Found::Notification`].
    fn current(&self) -> BorrowedDelivery<'_, T> {
        let cursor = self.cursor.as_ref().expect("a notification was found, so there is a cursor");
        BorrowedDelivery::Notification(cursor.current())
    }

    /// The current notification and the rest of its claim. The caller must check [`is_closed`](Self::is_closed) before
    /// delivering each further one.
    pub(crate) fn claimed(&self) -> &[Notification<T>] {
        self.cursor.as_ref().map_or(&[], |cursor| cursor.stretch(self.claim_end))
    }

    /// Publishes that the handler is processing the notification at this index of [`claimed`](Self::claimed).
    pub(crate) fn begin_call(&self, index: usize) {
        self.channel.shared.progress.set_delivery(Some(self.delivery_number + index as u64));
    }

    /// Makes the notification at this index of [`claimed`](Self::claimed) the current one.
    pub(crate) fn go_to(&mut self, index: usize) {
        self.delivery_number += index as u64;
        if let Some(cursor) = &mut self.cursor {
            cursor.go_to(index);
        }
    }

    /// True once delivery has stopped.
    pub(crate) fn is_closed(&self) -> bool {
        self.channel.shared.is_closed()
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
    pub fn next_blocking(&mut self) -> Option<BorrowedDelivery<'_, T>> {
        loop {
            // A separate statement, so that `DeferredDrop` is dropped before the wait.
            let found = self.advance(&mut DeferredDrop::default());
            match found {
                Found::Empty(seen) => {
                    self.channel.signal.wait_past(seen, None);
                }
                Found::Closed => return None,
                Found::Notification => return Some(self.current()),
                Found::Synced => return Some(BorrowedDelivery::Synced),
            }
        }
    }

    /// Like [`next_blocking`](Self::next_blocking), for an async task.
    #[cfg(feature = "async")]
    pub async fn next(&mut self) -> Option<BorrowedDelivery<'_, T>> {
        loop {
            // A separate statement, so that `DeferredDrop` is dropped before the wait.
            let found = self.advance(&mut DeferredDrop::default());
            match found {
                Found::Empty(seen) => self.channel.signal.past(seen).await,
                Found::Closed => return None,
                Found::Notification => return Some(self.current()),
                Found::Synced => return Some(BorrowedDelivery::Synced),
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
        self.channel.mark_panic(self.cursor.as_ref().map(Cursor::current), text, report);
    }
}

/// Delivered objects whose drop is deferred. Dropping this drops them and catches their panics.
pub(crate) struct DeferredDrop<T> {
    /// The last notification, if it was not part of a batch.
    owned: Option<Notification<T>>,
    /// A cursor that has reached its end or was recalled.
    cursor: Option<Cursor<T>>,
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
        match self.cursor.take().map(Cursor::try_into_batch) {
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

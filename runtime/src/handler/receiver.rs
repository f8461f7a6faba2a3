//! [`Deliveries`]: the receiving end of a channel.

use super::channel::{Channel, Report};
use super::options::OnSynced;
use crate::guard::drop_each;
use crate::observe::{HandlerCall, Observed};
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, Signal};
use informer_core::listener::{self, Notification, Turn, Walk};

/// The consuming end of a handler, for an adapter's loop.
pub struct Deliveries<T> {
    pub(super) channel: Arc<Channel<T>>,
    /// What is delivered now, and what may follow it.
    pub(super) walk: Option<Walk<T>>,
    /// Up to this place of the walk everything is ours, unless the handler is closed.
    claimed: usize,
}

/// A borrowed delivery. [`Delivery`](listener::Delivery) is the owned form.
#[derive(Debug)]
pub enum Lent<'a, T> {
    /// A change to pass to the handler.
    Notification(&'a Notification<T>),
    /// Everything that belonged to the initial state was delivered before. Comes once.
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
    /// Nothing yet: wait past this generation.
    Empty(u64),
    /// The handler was removed or the informer stopped.
    Closed,
}

/// The same without the notification, which is the current one of the walk.
#[derive(Clone, Copy)]
enum Found {
    Notification,
    Synced,
    Empty(u64),
    Closed,
}

impl<T> Deliveries<T> {
    pub(crate) fn new(channel: Arc<Channel<T>>) -> Self {
        Deliveries { channel, walk: None, claimed: 0 }
    }

    /// Finishes the previous delivery and returns the next, without waiting. Takes no lock within a batch.
    pub fn try_next(&mut self) -> Next<'_, T> {
        self.next_keeping(&mut Passed::default())
    }

    /// The same for who holds a lock: what is done with is given away, to be dropped behind it.
    pub(crate) fn next_keeping(&mut self, passed: &mut Passed<T>) -> Next<'_, T> {
        match self.find(passed) {
            Found::Empty(seen) => Next::Empty(seen),
            Found::Closed => Next::Closed,
            found @ (Found::Notification | Found::Synced) => Next::Delivery(self.delivery(found)),
        }
    }

    /// What is done with lives in `passed` until the ring has let go of it, too: so it is dropped by its owner, and not under
    /// the ring's lock.
    fn find(&mut self, passed: &mut Passed<T>) -> Found {
        if self.advance_claimed() {
            return Found::Notification;
        }
        if let Some(walk) = &mut self.walk {
            passed.made = walk.take_made();
            let from = walk.place();
            if from >= self.claimed && walk.advance().is_some() {
                let to = walk.reach(self.channel.claim - 1);
                if self.channel.claim(from, to) {
                    self.claimed = to;
                    return Found::Notification;
                }
            }
        }
        passed.walk = self.walk.take();
        self.take_turn()
    }

    /// Goes on to the next one if it was claimed together with the one before, and nobody has closed the handler since.
    fn advance_claimed(&mut self) -> bool {
        match &mut self.walk {
            Some(walk) if walk.place() < self.claimed && !self.channel.shared.closed.load(Ordering::Acquire) => {
                walk.advance().is_some()
            }
            _ => false,
        }
    }

    /// The notification that was found last, and those that were claimed together with it. Before each of these it is to be
    /// seen whether the handler [is closed](Self::is_closed).
    pub(crate) fn claimed(&self) -> &[Notification<T>] {
        self.walk.as_ref().map_or(&[], |walk| walk.stretch(self.claimed))
    }

    /// That the last call was for this one of the [claimed](Self::claimed).
    pub(crate) fn go_to(&mut self, number: usize) {
        if let Some(walk) = &mut self.walk {
            walk.go_to(number);
        }
    }

    /// True once nothing is to be delivered any more.
    pub(crate) fn is_closed(&self) -> bool {
        self.channel.shared.closed.load(Ordering::Acquire)
    }

    fn take_turn(&mut self) -> Found {
        let mut buffer = self.channel.buffer.lock();
        // Under the lock, so that nothing is taken once `close` has returned.
        if self.channel.shared.closed.load(Ordering::Acquire) {
            return Found::Closed;
        }
        self.channel.recall(&mut buffer.ring);
        let was_full = buffer.ring.is_full();
        let turn = buffer.ring.turn();
        let has_room = was_full && !buffer.ring.is_full();
        let found = match turn {
            Some(Turn::Walk(walk)) => {
                if buffer.ring.is_lent() {
                    self.channel.place.store(walk.place(), Ordering::Release);
                }
                self.claimed = walk.place();
                self.walk = Some(walk);
                Found::Notification
            }
            Some(Turn::Synced) => Found::Synced,
            None => {
                (buffer.parked, buffer.unheard) = (true, 0);
                Found::Empty(self.channel.signal.generation())
            }
        };
        drop(buffer);
        if has_room {
            (self.channel.driver)(Report::HasRoom);
        }
        found
    }

    fn delivery(&self, found: Found) -> Lent<'_, T> {
        match (found, &self.walk) {
            (Found::Notification, Some(walk)) => Lent::Notification(walk.current()),
            (Found::Synced, _) => Lent::Synced,
            (Found::Notification | Found::Empty(_) | Found::Closed, _) => {
                unreachable!("a notification is the current one of a walk, and nothing else is delivered")
            }
        }
    }

    /// What to wait on after [`Next::Empty`].
    pub fn signal(&self) -> &Signal {
        self.channel.signal()
    }

    /// The part that several may hold.
    pub(crate) fn channel(&self) -> Arc<Channel<T>> {
        Arc::clone(&self.channel)
    }

    /// Blocks until the next delivery. `None` when the handler is closed.
    pub fn next_blocking(&mut self) -> Option<Lent<'_, T>> {
        loop {
            // Not in the head of the match: it would be kept while this waits.
            let found = self.find(&mut Passed::default());
            match found {
                Found::Empty(seen) => _ = self.channel.signal.wait_past(seen, None),
                Found::Closed => return None,
                found @ (Found::Notification | Found::Synced) => return Some(self.delivery(found)),
            }
        }
    }

    /// The same for a task.
    #[cfg(feature = "async")]
    pub async fn next(&mut self) -> Option<Lent<'_, T>> {
        loop {
            // Not in the head of the match: it would be kept while this waits.
            let found = self.find(&mut Passed::default());
            match found {
                Found::Empty(seen) => self.channel.signal.past(seen).await,
                Found::Closed => return None,
                found @ (Found::Notification | Found::Synced) => return Some(self.delivery(found)),
            }
        }
    }

    /// Calls [`on_synced`](super::HandlerOptions::on_synced), then marks the handler as synced. A panic in the callback
    /// is counted and passed to `tell` first.
    pub fn synced(&self, on_synced: Option<OnSynced>, tell: impl FnOnce(&Observed<'_>)) {
        self.channel.synced(on_synced, tell);
    }

    /// Counts a panic in the call for the [last delivery](Self::try_next), and passes it to `tell`. That delivery is
    /// not repeated.
    pub fn mark_panic(&self, text: &str, tell: impl FnOnce(&Observed<'_>)) {
        let call = self.walk.as_ref().map_or(HandlerCall::Synced, |walk| HandlerCall::of(walk.current()));
        self.channel.mark_panic(call, text, tell);
    }
}

/// What a handler is done with: its objects are nothing to it any more. Dropping it drops them, quietly.
pub(crate) struct Passed<T> {
    /// The last notification, if it was not part of a batch.
    made: Option<Notification<T>>,
    /// What it walked to the end, or as far as it was left to it.
    walk: Option<Walk<T>>,
}

impl<T> Default for Passed<T> {
    fn default() -> Self {
        Passed { made: None, walk: None }
    }
}

impl<T> Passed<T> {
    /// Also this one, which was made for the handler, is to be dropped like that.
    pub(crate) fn keep(&mut self, made: Notification<T>) -> &Notification<T> {
        self.made.insert(made)
    }
}

impl<T> Drop for Passed<T> {
    fn drop(&mut self) {
        if let Some(made) = self.made.take() {
            drop_each(made.into_objects());
        }
        match self.walk.take().map(Walk::try_into_batch) {
            Some(Ok(batch)) => drop_each(batch.into_objects()),
            Some(Err(walk)) => drop_each(walk.into_objects()),
            None => {}
        }
    }
}

impl<T> Drop for Deliveries<T> {
    /// The loop has ended: nothing runs any more, and nothing is to wait for it, in whatever way it ended.
    fn drop(&mut self) {
        if !self.channel.shared.closed.load(Ordering::Acquire) {
            self.channel.close();
            (self.channel.driver)(Report::Closed);
        }
        drop(Passed { made: None, walk: self.walk.take() });
        self.channel.shared.finish();
    }
}

//! The channel between an informer's driver, which is one task, and its requests, which each have a task of their own.
//!
//! ```text
//! the driver                                    each request's task
//! Inbox     ◄── Event, through one Channel ───  ResponseSink
//! InFlight  ─── pause and cancel: Control ───►  ResponseSink
//! ```

use crate::base::sync::{Arc, Mutex};
use bytes::Bytes;
use informer_core::reflector::End;
use informer_core::wire::{Head, RequestId};
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::mem::{swap, take};
use std::task::{Context, Poll, Waker};
use std::time::Instant;

/// A request waits once the channel has this many events. The driver takes all queued events at once, so a request is
/// woken once per batch and refills the channel in the meantime. At most two batches are buffered: about 4 MiB of a body.
const BATCH: usize = 32;

/// What a request reports to its driver.
pub(super) enum Event {
    Connected(RequestId),
    Head(RequestId, Box<Head>),
    Body(RequestId, Bytes),
    End(RequestId, End),
}

/// The events that wait for the driver, and the wakers of both ends.
#[derive(Default)]
struct Channel {
    queue: VecDeque<Event>,
    driver: Option<Waker>,
    /// The requests that wait until the driver has taken their last event.
    senders: BTreeMap<RequestId, Waker>,
}

/// The driver's end of the channel.
#[derive(Default)]
pub(super) struct Inbox {
    channel: Arc<Mutex<Channel>>,
    /// The rest of the last batch, which the driver reads without the lock.
    batch: VecDeque<Event>,
    /// A full batch was taken, which has probably woken a request. The driver resets this, and yields to that task.
    pub(super) was_full: bool,
    /// The latest time at which a request that is now closed got its connection. If the next request suspects that
    /// connection to be dead, this time shows whether it has been replaced since; see `Attempts::note_retirement`.
    previous_connected_at: Option<Instant>,
}

impl Inbox {
    /// Returns the two ends for a new request: the driver's, and that of the request's task.
    pub(super) fn open(&self, id: RequestId) -> (InFlight, ResponseSink) {
        let control = Arc::default();
        let in_flight = InFlight(Arc::clone(&control));
        let sink = ResponseSink {
            id,
            channel: Arc::clone(&self.channel),
            control,
            previous_connected_at: self.previous_connected_at,
        };
        (in_flight, sink)
    }

    /// Drops `request`, which cancels it unless it has ended, and remembers when it got its connection.
    pub(super) fn close(&mut self, request: Option<InFlight>) {
        let Some(request) = request else { return };
        // If it has reported no connection, it may have waited for any that exists now.
        let connected_at = request.0.lock().connected_at.unwrap_or_else(Instant::now);
        self.previous_connected_at = self.previous_connected_at.max(Some(connected_at));
    }

    /// Returns the next event without waiting.
    pub(super) fn next(&mut self) -> Option<Event> {
        self.next_or_register(None)
    }

    pub(super) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Event> {
        self.next_or_register(Some(cx.waker())).map_or(Poll::Pending, Poll::Ready)
    }

    /// Takes the next event. If there is none, it registers `waker` for the next send.
    fn next_or_register(&mut self, waker: Option<&Waker>) -> Option<Event> {
        if self.batch.is_empty() {
            let mut channel = self.channel.lock();
            if channel.queue.is_empty() {
                channel.driver = waker.cloned();
                if waker.is_some() {
                    // An idle informer keeps no buffers.
                    channel.queue = VecDeque::new();
                    self.batch = VecDeque::new();
                }
                return None;
            }
            swap(&mut channel.queue, &mut self.batch);
            let senders = take(&mut channel.senders);
            drop(channel);
            for sender in senders.into_values() {
                sender.wake();
            }
            self.was_full |= self.batch.len() >= BATCH;
        }
        self.batch.pop_front()
    }

    /// Returns the next event if it is a chunk of this request's body.
    pub(super) fn next_chunk(&mut self, request: RequestId) -> Option<Bytes> {
        match self.next()? {
            Event::Body(id, bytes) if id == request => Some(bytes),
            event @ (Event::Body(..) | Event::Connected(_) | Event::Head(..) | Event::End(..)) => {
                self.batch.push_front(event);
                None
            }
        }
    }
}

/// What a driver shares with one request's task.
#[derive(Default)]
struct Control {
    paused: bool,
    cancelled: bool,
    /// The request may *linger*: wait a moment for more chunks and merge them, which saves wakeups in a large list.
    may_linger: bool,
    connected_at: Option<Instant>,
    /// Wakes the request's task when `paused` or `cancelled` changes.
    task: Option<Waker>,
}

/// The driver's handle to a request. Dropping it ends the request's task, which closes its connection.
pub(super) struct InFlight(Arc<Mutex<Control>>);

impl InFlight {
    pub(super) fn pause(&self, paused: bool) {
        self.update_and_wake(|control| control.paused = paused);
    }

    /// Sets whether the request may delay its chunks.
    pub(super) fn allow_lingering(&self, may_linger: bool) {
        self.0.lock().may_linger = may_linger;
    }

    fn update_and_wake(&self, change: impl FnOnce(&mut Control)) {
        let mut control = self.0.lock();
        change(&mut control);
        let task = control.task.take();
        drop(control);
        if let Some(task) = task {
            task.wake();
        }
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.update_and_wake(|control| control.cancelled = true);
    }
}

/// Passes the response to one request on to its driver. Each method waits while the driver is behind.
pub struct ResponseSink {
    /// [`Inbox::previous_connected_at`] at the start of this request.
    pub(super) previous_connected_at: Option<Instant>,
    id: RequestId,
    channel: Arc<Mutex<Channel>>,
    control: Arc<Mutex<Control>>,
}

impl ResponseSink {
    /// Reports that a connection is established.
    pub async fn connected(&self) {
        self.control.lock().connected_at = Some(Instant::now());
        self.send(Event::Connected(self.id)).await;
    }

    /// Reports the status and headers.
    pub async fn head(&self, head: Head) {
        self.send(Event::Head(self.id, Box::new(head))).await;
        self.resumed().await;
    }

    /// Reports a chunk of the body.
    pub async fn chunk(&self, bytes: Bytes) {
        self.send(Event::Body(self.id, bytes)).await;
        self.resumed().await;
    }

    pub(super) fn may_linger(&self) -> bool {
        self.control.lock().may_linger
    }

    pub(super) async fn end(&self, end: End) {
        self.send(Event::End(self.id, end)).await;
    }

    pub(super) fn poll_cancelled(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.poll_control(cx, |control| control.cancelled)
    }

    /// Waits while the request is paused. A cancelled request waits here until its task drops it, even if its socket
    /// is always readable.
    fn resumed(&self) -> impl Future<Output = ()> {
        poll_fn(|cx| self.poll_control(cx, |control| !control.paused && !control.cancelled))
    }

    fn poll_control(&self, cx: &mut Context<'_>, is_ready: fn(&Control) -> bool) -> Poll<()> {
        let mut control = self.control.lock();
        if is_ready(&control) {
            return Poll::Ready(());
        }
        if !control.task.as_ref().is_some_and(|task| task.will_wake(cx.waker())) {
            control.task = Some(cx.waker().clone());
        }
        Poll::Pending
    }

    /// Queues an event for the driver, and then waits if the channel is full.
    ///
    /// A multi-namespace informer can have thousands of requests. If they waited for room first, every batch would wake
    /// all of them.
    fn send(&self, event: Event) -> impl Future<Output = ()> {
        let mut event = Some(event);
        poll_fn(move |cx| {
            let mut channel = self.channel.lock();
            let must_wait = match event.take() {
                Some(event) => {
                    channel.queue.push_back(event);
                    channel.queue.len() >= BATCH
                }
                None => channel.senders.contains_key(&self.id),
            };
            if must_wait {
                channel.senders.insert(self.id, cx.waker().clone());
            }
            let driver = if channel.queue.is_empty() { None } else { channel.driver.take() };
            drop(channel);
            if let Some(driver) = driver {
                driver.wake();
            }
            if must_wait { Poll::Pending } else { Poll::Ready(()) }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::pin::pin;

    fn is_ready(future: impl Future) -> bool {
        pin!(future).poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    /// Sends a chunk, identified by its length. Returns false if the request has to wait.
    fn try_send(sink: &ResponseSink, length: usize) -> bool {
        is_ready(sink.chunk(vec![b'x'; length].into()))
    }

    fn length(event: Option<Event>) -> Option<usize> {
        if let Event::Body(_, bytes) = event? { Some(bytes.len()) } else { None }
    }

    #[test]
    fn inbox_is_bounded_ordered_and_frees_a_whole_batch_at_once() {
        let mut inbox = Inbox::default();
        let (_request, sink) = inbox.open(RequestId(1));
        let sent = Cell::new(0);
        let mut task = pin!(async {
            for length in 1..=4 * BATCH {
                sent.set(length);
                sink.chunk(vec![b'x'; length].into()).await;
            }
        });
        assert!(inbox.next().is_none() && !inbox.was_full);
        assert!(!is_ready(&mut task));
        assert_eq!(sent.get(), BATCH);
        for at in 0..3 * BATCH {
            assert_eq!(length(inbox.next()), Some(at + 1));
            assert_eq!(take(&mut inbox.was_full), at % BATCH == 0);
            assert!(!is_ready(&mut task));
            assert_eq!(sent.get(), (at / BATCH + 2) * BATCH);
        }
    }

    #[test]
    fn one_batch_releases_every_waiting_request() {
        let mut inbox = Inbox::default();
        let requests = Vec::from_iter((0..1_000).map(|id| inbox.open(RequestId(id))));
        let mut waiting = Vec::from_iter(requests.iter().map(|(_, sink)| Box::pin(sink.connected())));
        waiting.retain_mut(|send| !is_ready(send));
        assert_eq!(waiting.len(), 1_001 - BATCH);
        assert!(inbox.next().is_some());
        assert!(waiting.iter_mut().all(is_ready));
        assert_eq!(std::iter::from_fn(|| inbox.next()).count(), 999);
    }

    #[test]
    fn next_chunk_leaves_other_events_in_order() {
        let mut inbox = Inbox::default();
        let [(_first, one), (_second, two)] = [1, 2].map(|id| inbox.open(RequestId(id)));
        assert!(try_send(&one, 1) && try_send(&one, 2) && try_send(&two, 3));
        assert!(is_ready(one.connected()) && try_send(&one, 4));
        let chunk = |inbox: &mut Inbox| inbox.next_chunk(RequestId(1)).map(|bytes| bytes.len());
        assert_eq!([(); 3].map(|()| chunk(&mut inbox)), [Some(1), Some(2), None]);
        assert_eq!(length(inbox.next()), Some(3));
        assert_eq!(chunk(&mut inbox), None);
        assert!(matches!(inbox.next(), Some(Event::Connected(_))));
        assert_eq!([(); 2].map(|()| chunk(&mut inbox)), [Some(4), None]);
    }

    #[test]
    fn paused_or_cancelled_request_stops_reading() {
        let (request, sink) = Inbox::default().open(RequestId(1));
        request.pause(true);
        assert!(!is_ready(sink.resumed()));
        request.pause(false);
        assert!(is_ready(sink.resumed()) && !is_ready(poll_fn(|cx| sink.poll_cancelled(cx))));
        drop(request);
        assert!(!is_ready(sink.resumed()) && is_ready(poll_fn(|cx| sink.poll_cancelled(cx))));
    }
}

//! The task that drives one informer.
//!
//! ```text
//!              ┌──── Connected, Head, Body, End (bounded) ──────┐
//!              ▼                                                │
//!  wake ──► driver ── Send ──► a task per request ── socket ────┘
//! deadline ─┘  │                  ▲
//!              └──────────────────┘ Cancel, Pause, Resume
//! ```
//!
//! The driver gathers small chunks of a body and decodes them, using the decode pool for large batches. It yields after
//! every [`YIELD_AFTER_BYTES`], so that one long list does not starve a runtime with few threads. If it is slower than
//! the server, the bounded inbox stops the reader long before the core asks for a pause.

use super::inbox::{Event, InFlight, Inbox};
use super::request;
use super::shared::AsyncFactory;
use crate::base::sync::{Arc, Signal};
use crate::informers::informer::driver::{Drive, GATHER, IoAction, IoEvent};
use informer_core::time::{Deadline, Time};
use informer_core::wire::{Request, RequestId};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Poll, Wake, Waker};
use std::time::Instant;

/// Body bytes after which a driver lets other tasks run.
const YIELD_AFTER_BYTES: usize = 256 * 1024;

/// A watch that delivers fewer bytes at once is not busy, so the driver sleeps without yielding first. On tokio, a
/// yield wakes a second thread, which is a fifth of the CPU time of a single event.
const MIN_BUSY_BYTES: usize = 16 * 1024;

/// Runs an informer until it stops. Each turn handles one event, performs the IO that results, and gets the next event.
pub(super) async fn drive(factory: Arc<AsyncFactory>, mut informer: Box<dyn Drive>) {
    let commands = Arc::new(Commands::default());
    let waker_guard = informer.register_waker(Waker::from(Arc::clone(&commands)));
    let wake = if waker_guard.is_some() { &commands.0 } else { factory.core.wake() };
    let mut task = DriverTask::new(&factory, &mut *informer);
    let mut event = None;
    loop {
        // Read before the commands are applied, so that a later command ends the sleep below.
        let seen = wake.generation();
        if factory.core.is_held() {
            wake.past(seen).await;
            continue;
        }

        let now = factory.core.clock().now();
        let turn_started_at = factory.executor.now();
        let when_empty = task.handle(now, event.take());
        let deadline = task.perform_io();
        if task.informer.is_stopped() {
            return;
        }
        task.update_lingering(turn_started_at);

        event = task.next_ready_event(when_empty).await;
        if event.is_none() {
            event = task.sleep(wake, seen, deadline).await;
        }
    }
}

/// An informer, and the requests that it has in flight.
struct DriverTask<'a> {
    factory: &'a Arc<AsyncFactory>,
    informer: &'a mut dyn Drive,
    /// Dropping an entry cancels its request.
    requests: BTreeMap<RequestId, InFlight>,
    /// The events of all requests.
    inbox: Inbox,
    has_started: bool,
    /// What each of the `requests` was last told.
    may_linger: bool,
    bytes_since_yield: usize,
}

/// What the driver does if its inbox is empty after an event.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WhenEmpty {
    /// Yield, and look again. The inbox may be empty only because the reader is queued behind this task.
    YieldFirst,
    /// Sleep at once.
    Sleep,
}

impl<'a> DriverTask<'a> {
    fn new(factory: &'a Arc<AsyncFactory>, informer: &'a mut dyn Drive) -> Self {
        DriverTask {
            factory,
            informer,
            requests: BTreeMap::new(),
            inbox: Inbox::default(),
            has_started: false,
            may_linger: false,
            bytes_since_yield: 0,
        }
    }

    /// Passes a request's event to the informer, or a `Tick` if there is none. A stop or the start takes precedence.
    fn handle(&mut self, now: Time, event: Option<Event>) -> WhenEmpty {
        let is_first_turn = !self.has_started;
        self.has_started = true;
        match event {
            _ if self.factory.core.is_stopping() => self.informer.handle(now, IoEvent::Stop),
            _ if is_first_turn => self.informer.handle(now, IoEvent::Start),
            None => self.informer.handle(now, IoEvent::Tick),
            Some(Event::Connected(id)) => self.informer.handle(now, IoEvent::Connected(id)),
            Some(Event::Head(id, head)) => self.informer.handle(now, IoEvent::Head(id, &head)),
            Some(Event::Body(id, chunk)) => return self.handle_body(now, id, &chunk),
            Some(Event::End(id, end)) => {
                self.close(id);
                self.informer.handle(now, IoEvent::End(id, &end));
            }
        }
        WhenEmpty::YieldFirst
    }

    /// Passes in a chunk and the chunks that are queued behind it, so that the informer decodes them as one batch.
    fn handle_body(&mut self, now: Time, id: RequestId, first_chunk: &[u8]) -> WhenEmpty {
        let mut gathered = first_chunk.len();
        self.informer.handle(now, IoEvent::Body(id, first_chunk));
        while gathered < GATHER
            && let Some(chunk) = self.inbox.next_chunk(id)
        {
            gathered += chunk.len();
            self.informer.handle(now, IoEvent::Body(id, &chunk));
        }
        self.bytes_since_yield += gathered;

        // The reader of a streaming list may linger between chunks, so its next chunk is not expected at once.
        let expects_more = gathered >= MIN_BUSY_BYTES && !self.informer.is_streaming_list();
        if expects_more { WhenEmpty::YieldFirst } else { WhenEmpty::Sleep }
    }

    /// Polls the informer, which decodes and commits, and performs its IO until it waits. Returns its deadline.
    fn perform_io(&mut self) -> Option<Deadline> {
        loop {
            match self.informer.poll(self.factory.core.clock().now()) {
                IoAction::Send(request) => self.send(request),
                IoAction::Cancel(id) => self.close(id),
                IoAction::Pause(id) => self.set_paused(id, true),
                IoAction::Resume(id) => self.set_paused(id, false),
                IoAction::Wait(deadline) => return deadline,
            }
        }
    }

    /// Spawns the task that sends a request and passes its response to the inbox.
    fn send(&mut self, request: Request) {
        let (in_flight, sink) = self.inbox.open(request.id);
        in_flight.allow_lingering(self.may_linger);
        self.requests.insert(request.id, in_flight);
        let work = request::run(Arc::clone(self.factory), self.informer.source(), Box::new(request), sink);
        let is_over = || false;
        self.factory.spawn(self.informer.enter(), is_over, work);
    }

    /// Forgets a request, and cancels it unless it has ended.
    fn close(&mut self, id: RequestId) {
        self.inbox.close(self.requests.remove(&id));
    }

    fn set_paused(&self, id: RequestId, paused: bool) {
        if let Some(request) = self.requests.get(&id) {
            request.pause(paused);
        }
    }

    /// Lets the readers delay and merge their chunks during a streaming list, as `transport/linger.rs` describes.
    fn update_lingering(&mut self, turn_started_at: Instant) {
        // On a clock that a test has paused, a delay might never end.
        let clock_advances = || self.factory.executor.now() > turn_started_at;
        let may_linger = self.informer.is_streaming_list() && clock_advances();
        if std::mem::replace(&mut self.may_linger, may_linger) == may_linger {
            return;
        }
        for request in self.requests.values() {
            request.allow_lingering(may_linger);
        }
    }

    /// Returns the next event if it is available without sleeping. May yield to other tasks first.
    async fn next_ready_event(&mut self, when_empty: WhenEmpty) -> Option<Event> {
        let mut event = self.inbox.next();

        // Emptying a full inbox wakes its reader, which can refill it on another thread while this task decodes.
        if std::mem::take(&mut self.inbox.was_full) {
            self.bytes_since_yield = 0;
            self.factory.executor.yield_to_woken().await;
        }

        let reader_may_have_more = event.is_none() && when_empty == WhenEmpty::YieldFirst;
        let has_run_long = self.bytes_since_yield >= YIELD_AFTER_BYTES;
        if reader_may_have_more || has_run_long {
            self.bytes_since_yield = 0;
            self.factory.executor.yield_now().await;
            if event.is_none() {
                event = self.inbox.next();
            }
        }
        event
    }

    /// Sleeps until a request has an event. Returns `None` if `wake` passes the generation `seen` first, or at the
    /// deadline.
    async fn sleep(&mut self, wake: &Signal, seen: u64, deadline: Option<Deadline>) -> Option<Event> {
        // The next chunk of a list needs the same buffers.
        if !self.informer.is_streaming_list() {
            self.informer.rest();
        }

        let mut woken = pin!(wake.past(seen));
        let next = poll_fn(|cx| match self.inbox.poll_next(cx) {
            Poll::Ready(event) => Poll::Ready(Some(event)),
            Poll::Pending => woken.as_mut().poll(cx).map(|()| None),
        });
        match deadline.and_then(|deadline| self.factory.core.clock().instant(deadline)) {
            Some(deadline) => self.factory.executor.timeout_at(deadline, next).await.flatten(),
            None => next.await,
        }
    }
}

/// Notified when one driver has commands.
#[derive(Default)]
struct Commands(Signal);

impl Wake for Commands {
    fn wake(self: Arc<Self>) {
        self.0.notify();
    }
}

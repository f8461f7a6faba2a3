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
//! every [`STRETCH`] bytes, so that one long list does not starve a runtime with few threads. If it is slower than the
//! server, the bounded inbox stops the reader long before the core asks for a pause.

use super::inbox::{Event, InFlight, Inbox};
use super::request;
use super::shared::AsyncFactory;
use crate::informer::driver::{Drive, GATHER, IoAction, IoEvent};
use crate::sync::{Arc, Signal};
use informer_core::wire::RequestId;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Poll, Wake, Waker};

/// Body bytes after which a driver lets other tasks run.
const STRETCH: usize = 256 * 1024;

/// A watch that delivers fewer bytes at once is not busy, so the driver sleeps without yielding first. On tokio, a yield
/// wakes a second thread, which is a fifth of the CPU time of a single event.
const MIN_BUSY_BYTES: usize = 16 * 1024;

/// Notified when one driver has commands.
#[derive(Default)]
struct Commands(Signal);

impl Wake for Commands {
    fn wake(self: Arc<Self>) {
        self.0.notify();
    }
}

/// Runs an informer until it stops.
pub(super) async fn drive(factory: Arc<AsyncFactory>, mut informer: Box<dyn Drive>) {
    let core = &factory.core;
    let executor = factory.executor;
    let clock = core.clock();
    let commands = Arc::new(Commands::default());
    let waker_guard = informer.register_waker(Waker::from(Arc::clone(&commands)));
    let wake = if waker_guard.is_some() { &commands.0 } else { core.wake() };
    let mut inbox = Inbox::default();
    let mut requests: BTreeMap<RequestId, InFlight> = BTreeMap::new();
    let mut event = None;
    let mut started = false;
    let mut stretch = 0;
    loop {
        let seen = wake.generation();
        if core.is_held() {
            wake.past(seen).await;
            continue;
        }
        let now = clock.now();
        let turn_started_at = executor.now();
        let mut expects_more = true;
        match event.take() {
            _ if core.is_stopping() => informer.handle(now, IoEvent::Stop),
            _ if !started => informer.handle(now, IoEvent::Start),
            None => informer.handle(now, IoEvent::Tick),
            Some(Event::Connected(id)) => informer.handle(now, IoEvent::Connected(id)),
            Some(Event::Head(id, head)) => informer.handle(now, IoEvent::Head(id, &head)),
            Some(Event::Body(id, bytes)) => {
                let mut gathered = bytes.len();
                informer.handle(now, IoEvent::Body(id, &bytes));
                while gathered < GATHER
                    && let Some(bytes) = inbox.next_chunk(id)
                {
                    gathered += bytes.len();
                    informer.handle(now, IoEvent::Body(id, &bytes));
                }
                expects_more = gathered >= MIN_BUSY_BYTES && !informer.is_streaming_list();
                stretch += gathered;
            }
            Some(Event::End(id, end)) => {
                inbox.close(requests.remove(&id));
                informer.handle(now, IoEvent::End(id, &end));
            }
        }
        started = true;
        let deadline = loop {
            match informer.poll(clock.now()) {
                IoAction::Send(request) => {
                    let (in_flight, sink) = inbox.open(request.id);
                    requests.insert(request.id, in_flight);
                    let work = request::run(Arc::clone(&factory), informer.source(), Box::new(request), sink);
                    factory.spawn(informer.enter(), || false, work);
                }
                IoAction::Cancel(id) => inbox.close(requests.remove(&id)),
                IoAction::Pause(id) => pause(&requests, id, true),
                IoAction::Resume(id) => pause(&requests, id, false),
                IoAction::Wait(deadline) => break deadline,
            }
        };
        if informer.is_stopped() {
            return;
        }
        // On a clock that a test has paused, a delay might never end.
        let may_linger = informer.is_streaming_list() && executor.now() > turn_started_at;
        for request in requests.values() {
            request.allow_lingering(may_linger);
        }
        event = inbox.next();
        if std::mem::take(&mut inbox.was_full) {
            stretch = 0;
            executor.yield_to_woken().await;
        }
        // The inbox may be empty only because the reader is queued behind this task.
        if (event.is_none() && expects_more) || stretch >= STRETCH {
            stretch = 0;
            executor.yield_now().await;
            event = event.or_else(|| inbox.next());
        }
        if event.is_some() {
            continue;
        }
        // The next chunk of a list needs the same buffers.
        if !informer.is_streaming_list() {
            informer.rest();
        }
        let mut woken = pin!(wake.past(seen));
        let next = poll_fn(|cx| match inbox.poll_next(cx) {
            Poll::Ready(event) => Poll::Ready(Some(event)),
            Poll::Pending => woken.as_mut().poll(cx).map(|()| None),
        });
        event = match deadline.and_then(|deadline| clock.instant(deadline)) {
            Some(deadline) => executor.timeout_at(deadline, next).await.flatten(),
            None => next.await,
        };
    }
}

fn pause(requests: &BTreeMap<RequestId, InFlight>, id: RequestId, paused: bool) {
    if let Some(request) = requests.get(&id) {
        request.pause(paused);
    }
}

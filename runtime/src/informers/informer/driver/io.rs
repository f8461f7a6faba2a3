//! [`Drive`]: the interface between an informer's driver and the adapter that performs its IO.

use crate::base::sync::WaitGroupGuard;
use crate::informers::informer::source::Source;
use crate::informers::informer::wakeups::WakerGuard;
use informer_core::reflector::End;
use informer_core::time::{Deadline, Time};
use informer_core::wire::{Head, Request, RequestId};
use std::task::Waker;

/// An informer as its adapter sees it. [`handle`](Drive::handle) an event, then [`poll`](Drive::poll) until it returns
/// `Wait`. Chunks of one body, up to [`GATHER`] bytes, may be handled together before polling.
pub trait Drive: Send {
    /// Applies the pending commands, then the event.
    fn handle(&mut self, now: Time, event: IoEvent<'_>);
    /// Returns the next IO action, after any decoding, committing and notifying that precedes it.
    fn poll(&mut self, now: Time) -> IoAction;
    /// True if the informer has stopped and needs no driver any more.
    fn is_stopped(&self) -> bool;
    /// Returns a guard for a request's thread or task. A stop of the informer waits until it is dropped.
    fn enter(&self) -> Option<WaitGroupGuard> {
        None
    }
    /// Frees what was kept for the next event. Call it before sleeping.
    fn rest(&mut self) {}
    /// True during a streaming list, whose objects become visible only at its end.
    #[doc(hidden)]
    fn is_streaming_list(&self) -> bool {
        false
    }
    /// Has `waker` woken when this informer needs a `Tick`. Without one, tick it whenever its factory's `wake` signal
    /// is notified.
    #[doc(hidden)]
    fn register_waker(&self, _waker: Waker) -> Option<WakerGuard> {
        None
    }
    /// The custom source that responds to this informer's requests in place of the server.
    fn source(&self) -> Option<Source> {
        None
    }
}

/// An input from the adapter.
#[derive(Debug)]
pub enum IoEvent<'a> {
    /// Starts the informer.
    Start,
    /// Stops the informer permanently.
    Stop,
    /// A deadline has passed, or commands are pending.
    Tick,
    /// A request's connection is established.
    Connected(RequestId),
    /// The status and headers of a response.
    Head(RequestId, &'a Head),
    /// A chunk of a response body.
    Body(RequestId, &'a [u8]),
    /// The response has ended, or the request has failed.
    End(RequestId, &'a End),
}

/// The IO that an informer requests from its adapter.
#[derive(Debug)]
pub enum IoAction {
    /// Send the request, and report its events under its id.
    Send(Request),
    /// Cancel the request and close its connection.
    Cancel(RequestId),
    /// Stop reading the response body.
    Pause(RequestId),
    /// Resume reading the response body.
    Resume(RequestId),
    /// Nothing to do until an event, a command or this deadline.
    Wait(Option<Deadline>),
}

/// The most body bytes that an adapter passes in before it polls. Small chunks are then decoded as one batch; more
/// would delay timers.
pub const GATHER: usize = 256 * 1024;

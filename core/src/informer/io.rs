//! Inputs and outputs of the informer state machine.

use super::manual::Fed;
use crate::decode::{DecodeJob, Decoded};
use crate::object::Obj;
use crate::reflector::failure::BUFFERING_ADVICE;
use crate::reflector::{End, Failure, ListProgress, Phase};
use crate::store::{Commit, Receipt};
use crate::time::{Deadline, Duration};
use crate::wire::{Head, Request, RequestId};
use alloc::vec::Vec;
use core::fmt;

/// Identifies a handler of one informer. The driver chooses the number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct HandlerId(pub u64);

/// An input from the driver to the state machine.
#[non_exhaustive]
pub enum Input<'a, T> {
    /// Starts the informer.
    Start,
    /// Stops the informer permanently. Cancels the request in flight and all resyncs.
    Stop,
    /// The connection for a request is established. `Head` implies it.
    ///
    /// Pass it as soon as the request has a connection, whether new or reused. Otherwise the connect timeout runs until
    /// `Head`, and the informer never syncs from a server that needs longer to respond.
    Connected {
        /// The request's id.
        id: RequestId,
    },
    /// The response status and headers arrived.
    ///
    /// Pass it whatever the status, and give each header to `Head::set`. Without it, the body is ignored and the
    /// request fails.
    Head {
        /// The request's id.
        id: RequestId,
        /// The status and headers.
        head: &'a Head,
    },
    /// A chunk of the response body arrived. It may be split anywhere.
    ///
    /// Pass every chunk, in order. If a lost chunk held whole events, the cache misses them without an error. Remove
    /// HTTP's chunk framing, but leave gzip to the core.
    Body {
        /// The request's id.
        id: RequestId,
        /// The chunk.
        bytes: &'a [u8],
    },
    /// The response ended or the request failed.
    ///
    /// A network error must not end the driver's loop: pass it here, and the next request follows after a backoff.
    /// Without this input, the machine waits for a timeout, and a paged list never completes.
    ///
    /// | What happened | `End` |
    /// |---|---|
    /// | The body is complete. | `Closed` |
    /// | No connection was established. | `Refused` |
    /// | The connection broke, also during the TLS handshake. | `Broken` |
    /// | The driver did not send the request, as for an untrusted certificate. | `Unsent` |
    End {
        /// The request's id.
        id: RequestId,
        /// The outcome.
        end: &'a End,
    },
    /// The result of [`Output::Decode`].
    ///
    /// Pass it once for each `Decode`, even if the request was cancelled. Otherwise the cache freezes for good.
    Decoded(Decoded<T>),
    /// The result of [`Output::Commit`].
    ///
    /// Pass `committed.into_receipt()` once for each `Commit`. Otherwise the cache freezes for good.
    Committed(Receipt<T>),
    /// A manually supplied list or batch of changes. The first must be a list. Do not feed while
    /// [`Informer::is_held_up`](super::Informer::is_held_up) is true. Ignored after a stop.
    #[doc(hidden)]
    Fed(Fed<T>),
    /// Time passed.
    ///
    /// Pass it at the deadline of `Wait`. Otherwise timeouts, retries and resyncs wait for the next input, and after a
    /// failed request none may ever come.
    Tick,
    /// The wall clock, as the time since the Unix epoch. Pass it before `Start`, and whenever its offset from `now`
    /// grows. That suggests that the host was suspended, so an open watch is reopened on a new connection at the same
    /// version. A backward jump has no effect. Without this input, only the watch's silence timeout detects a suspend,
    /// and a `Retry-After` date is ignored unless the response has a `Date` header.
    ///
    /// A jump of 5 s counts as a suspend.
    WallClock(Duration),
    /// Adds a handler. It is attached once the store has a complete list.
    AddHandler {
        /// An id that has not been used before.
        id: HandlerId,
        /// The resync period, raised to at least [`InformerConfig::min_resync`](super::InformerConfig::min_resync).
        resync: Option<Duration>,
    },
    /// Removes a handler.
    ///
    /// Without this input, the handler's resyncs continue, and a ring that was reported as full keeps the informer
    /// paused.
    RemoveHandler {
        /// The handler's id.
        id: HandlerId,
    },
    /// A handler's buffer became full or has room again ([`Overflow::Pause`](crate::listener::Overflow::Pause)). While
    /// any handler is full, nothing is read, decoded or committed, and liveness timeouts are suspended. Pass it before
    /// the [`Committed`](Self::Committed) that filled the buffer. A removed handler blocks nothing.
    ///
    /// Pass it whenever `ring.is_full()` changes. Without `full: true` the ring grows without a limit, and without
    /// `full: false` the cache freezes.
    Backlog {
        /// The handler's id.
        id: HandlerId,
        /// Whether its ring is full.
        full: bool,
    },
    /// Relists the newest state and decodes every object, changed or not. Handlers receive an update for each. Ignored
    /// before `Start` and by a manually fed informer.
    Refresh,
    /// Brings the store up to date with every write that the server has completed by now. Pass increasing numbers, from 1:
    /// [`Informer::caught_up`](super::Informer::caught_up) reaches this one when that is done. Before `Start`, it costs no
    /// extra request. Ignored by a manually fed informer.
    CatchUp(u64),
}

/// An action for the driver to perform.
///
/// A driver must perform every action, so this enum is exhaustive, and adding a variant is a breaking change.
#[must_use = "the driver must perform every output"]
pub enum Output<T> {
    /// Send a request, and pass back `Connected`, `Head`, `Body` and `End` with its id.
    ///
    /// Send a GET for `request.target()`, with the headers in `accept` and `accept_encoding`. The request also says
    /// whether to open a `fresh_connection`, and whether to `refresh_credentials` first.
    Send(Request),
    /// Cancel a request and close its connection.
    ///
    /// No `End` is needed. The machine ignores the response.
    Cancel(RequestId),
    /// Read no more of this body until `Resume`.
    ///
    /// Otherwise undecoded bytes pile up in memory without a limit.
    Pause(RequestId),
    /// Resume reading this body.
    ///
    /// Otherwise the cache is stale until the request times out, which takes minutes for a watch.
    Resume(RequestId),
    /// Probe and decode the batch, and pass back [`Input::Decoded`].
    ///
    /// First call `job.probe(&store)`, so that a relist can skip the unchanged objects. Then `job.decode(&codec,
    /// &store.indexers(), &NoGuard)` builds the others. Create the codec once, with `Codec::new`.
    ///
    /// With `NoGuard`, a panic of a decoder or index function reaches the driver. To quarantine the one object and
    /// continue, implement `Guard` with `catch_unwind`.
    Decode(DecodeJob),
    /// Commit to the store, push the notifications to all attached rings, and pass back [`Input::Committed`].
    ///
    /// A ring merges the notifications past its limit, which `has_overflowed()` shows. For a cache of more objects than
    /// that limit, pass their number to `grow_to` before each push.
    Commit(Commit<T>),
    /// Replay the current store into this handler's ring, and push later notifications to it.
    ///
    /// Call `ring.replay(store.snapshot())`. Otherwise the handler gets neither the existing objects nor `Synced`,
    /// because the first list yields no notifications.
    Attach(HandlerId),
    /// Replaces `Attach` for a preloaded store, just before its first list is committed. The ring's initial state stays
    /// incomplete until `Complete`.
    ///
    /// Call `ring.begin(store.snapshot())`. Otherwise the handler gets no add for the saved objects.
    Begin(HandlerId),
    /// Mark the initial state of this handler's ring as complete.
    ///
    /// Call `ring.complete()`. Otherwise the handler never gets `Synced`.
    Complete(HandlerId),
    /// Push nothing more to the ring of this handler.
    Detach(HandlerId),
    /// Queue a resync of the current store for this handler.
    ///
    /// Call `ring.resync(store.snapshot())`.
    Resync(HandlerId),
    /// Drop these objects, which were superseded or belong to an aborted list or a stopped informer. Dropping may run
    /// user code, so do it where a panic is harmless.
    Unwanted(Vec<Obj<T>>),
    /// An event to log or count.
    Notice(Notice),
    /// There is nothing to do until the next input or this deadline. Pass [`Input::Tick`] when the deadline is reached.
    Wait(Option<Deadline>),
}

/// An informer event for logs and metrics. It requires no action.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// The reflector moved to another phase.
    Phase(Phase),
    /// Something failed. The informer handles the failure itself.
    Failure(Failure),
    /// The first complete list is in the store.
    Synced,
    /// A resync period below [`InformerConfig::min_resync`](super::InformerConfig::min_resync) was raised to it.
    ResyncRaised {
        /// The handler's id.
        handler: HandlerId,
        /// The requested period.
        asked: Duration,
    },
    /// A long list is still arriving. Reported at most once a second.
    Progress(ListProgress),
    /// An [optional](crate::reflector::ReflectorConfig::optional) resource is not installed. It precedes the commit that
    /// empties the store, and `Synced`.
    NotInstalled,
    /// A resource that was not installed has been listed, and that list is in the store.
    Installed,
    /// The informer of a controller's related kind may not list in all namespaces, and watches those of the controller's parents
    /// from now on. Reported at most once, in place of that failure.
    NamespaceFallback,
    /// Lists arrive, but a watch's response was held back, as by a proxy that buffers responses. Events may then be minutes
    /// late although no request fails. This is a guess, so the informer does nothing about it.
    WatchBuffered,
}

/// Formats the notice as a log line.
impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Phase(phase) => write!(f, "{phase}"),
            Notice::Failure(failure) => write!(f, "{failure}"),
            Notice::Progress(progress) => write!(f, "{progress}"),
            Notice::Synced => f.write_str("synced"),
            Notice::NotInstalled => f.write_str("not installed"),
            Notice::Installed => f.write_str("installed"),
            Notice::NamespaceFallback => {
                f.write_str("listing in all namespaces is forbidden, so only the namespaces of the parents are watched")
            }
            Notice::WatchBuffered => {
                write!(f, "the response to a watch was held back, so events may be late; {BUFFERING_ADVICE}")
            }
            Notice::ResyncRaised { handler: HandlerId(id), asked } => {
                write!(f, "the resync period of handler {id}, {asked:?}, was raised to the minimum")
            }
        }
    }
}

/// Shows the action, without the objects.
impl<T> fmt::Debug for Output<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Output::Send(request) => write!(f, "Send({} {})", request.verb, request.target()),
            Output::Cancel(RequestId(id)) => write!(f, "Cancel({id})"),
            Output::Pause(RequestId(id)) => write!(f, "Pause({id})"),
            Output::Resume(RequestId(id)) => write!(f, "Resume({id})"),
            Output::Decode(job) => write!(f, "Decode({} items)", job.len()),
            Output::Commit(_) => f.write_str("Commit"),
            Output::Attach(HandlerId(id)) => write!(f, "Attach({id})"),
            Output::Begin(HandlerId(id)) => write!(f, "Begin({id})"),
            Output::Complete(HandlerId(id)) => write!(f, "Complete({id})"),
            Output::Detach(HandlerId(id)) => write!(f, "Detach({id})"),
            Output::Resync(HandlerId(id)) => write!(f, "Resync({id})"),
            Output::Unwanted(objects) => write!(f, "Unwanted({} objects)", objects.len()),
            Output::Notice(notice) => write!(f, "Notice({notice})"),
            Output::Wait(deadline) => write!(f, "Wait({deadline:?})"),
        }
    }
}

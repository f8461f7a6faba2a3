//! Inputs and outputs of the informer state machine.

use super::manual::Fed;
use crate::decode::{DecodeJob, Decoded};
use crate::object::Obj;
use crate::reflector::{End, Failure, Phase};
use crate::store::{Commit, Receipt};
use crate::time::{Deadline, Duration};
use crate::wire::{Head, Request, RequestId};
use alloc::vec::Vec;
use core::fmt;

/// Names a handler of one informer; the driver picks the number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct HandlerId(pub u64);

/// What a driver tells the machine.
#[non_exhaustive]
pub enum Input<'a, T> {
    /// Begin. What is [fed](Self::Fed) needs no beginning.
    Start,
    /// End for good: the request in flight is cancelled, nothing is sent any more, and no resync falls due.
    Stop,
    /// The connection for a request stands. A head implies it.
    Connected {
        /// Which request.
        id: RequestId,
    },
    /// Status code and headers came.
    Head {
        /// Which request.
        id: RequestId,
        /// What came.
        head: &'a Head,
    },
    /// A part of the body came, cut anywhere.
    Body {
        /// Which request.
        id: RequestId,
        /// What came.
        bytes: &'a [u8],
    },
    /// The answer, or the attempt to get one, is over.
    End {
        /// Which request.
        id: RequestId,
        /// How it went.
        end: &'a End,
    },
    /// A batch is decoded; the answer to [`Output::Decode`].
    Decoded(Decoded<T>),
    /// A change is in the store; the answer to [`Output::Commit`].
    Committed(Receipt<T>),
    /// A complete state or changes, given by hand. The first is a list; none is to be given while a handler is full
    /// ([`Informer::is_held_up`](super::Informer::is_held_up)), so no more waits than was given before the outputs were taken. Nothing happens after a
    /// stop.
    Fed(Fed<T>),
    /// Time passed.
    Tick,
    /// The wall clock, as a span since the beginning of 1970. To be given before the start, and whenever it and the
    /// clock of `now` turn out to disagree by more than before: then this machine may have slept with its clock (a
    /// virtual machine, a laptop), and a watch that is open is opened anew on a fresh connection, at the same version. A
    /// clock that is set back changes nothing. It may be left out: then such a sleep is found by the deadline of a silent
    /// watch, and a `Retry-After` date in an answer without a `Date` is passed over.
    WallClock(Duration),
    /// A handler is there. It is attached as soon as a complete list is in the store.
    AddHandler {
        /// Its number; one that was never used before.
        id: HandlerId,
        /// Repeat everything in this period; at least [`InformerConfig::min_resync`](super::InformerConfig::min_resync).
        resync: Option<Duration>,
    },
    /// A handler goes.
    RemoveHandler {
        /// Its number.
        id: HandlerId,
    },
    /// More waits for a handler than it allows ([`Overflow::Pause`](crate::listener::Overflow::Pause)), or no longer. While
    /// that is so for one of them, nothing is decoded or committed, and no body is read: liveness deadlines stand still. To
    /// be given before the [`Committed`](Self::Committed) of what made it full. A handler that is gone holds up nothing.
    Backlog {
        /// Its number.
        id: HandlerId,
        /// Whether its ring is full.
        full: bool,
    },
    /// List the newest state again and decode all of it, whatever is cached: for a conversion that changed without any
    /// object changing. Handlers are told of each object as an update. Nothing happens before the start, nor to an informer
    /// that is fed.
    Refresh,
}

/// What the machine asks for.
///
/// A driver must carry out each of them, so it must know all of them: a match that names them fails to compile when there is
/// one more, where an arm for the rest would pass over it. That makes one more a breaking change of this crate, as it is.
#[must_use = "an output that is not carried out is lost"]
pub enum Output<T> {
    /// Send a request; answer with `Connected`, `Head`, `Body` and `End` under its id.
    Send(Request),
    /// Give up a request: close its connection, nothing of it is wanted any more.
    Cancel(RequestId),
    /// Read no more of this body until `Resume`.
    Pause(RequestId),
    /// Go on reading.
    Resume(RequestId),
    /// Probe and decode; answer with [`Input::Decoded`].
    Decode(DecodeJob),
    /// Commit to the store and push the notifications to all attached rings; answer with [`Input::Committed`].
    Commit(Commit<T>),
    /// Begin the ring of this handler with the store as it is now, and push what comes from here on.
    Attach(HandlerId),
    /// The same for a store that was preloaded, right before its first list is committed: the initial state of the ring is
    /// not complete yet. Comes in the place of `Attach`.
    Begin(HandlerId),
    /// The initial state of a ring that was begun is complete.
    Complete(HandlerId),
    /// Push nothing more to the ring of this handler.
    Detach(HandlerId),
    /// Repeat the store as it is now to this handler.
    Resync(HandlerId),
    /// Objects that came to nothing: of a list that was given up, or with a later word about their key, or at a stop. To
    /// be dropped, which is code of the user's if their type says so: where a panic of it does no harm. Nothing is answered.
    Unwanted(Vec<Obj<T>>),
    /// Something that a user may want to know.
    Notice(Notice),
    /// Nothing more to do until an input, or this deadline. The only place where a driver's timer comes from.
    Wait(Option<Deadline>),
}

/// What happened, for logs and metrics; nothing has to be done about it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// The reflector moved to another phase.
    Phase(Phase),
    /// Something failed, and is dealt with.
    Failure(Failure),
    /// The first complete list is in the store.
    Synced,
    /// A resync period below [`InformerConfig::min_resync`](super::InformerConfig::min_resync) was raised to it.
    ResyncRaised {
        /// Whose.
        handler: HandlerId,
        /// What was asked for.
        asked: Duration,
    },
}

/// A line for a log.
impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Phase(phase) => write!(f, "{phase}"),
            Notice::Failure(failure) => write!(f, "{failure}"),
            Notice::Synced => f.write_str("synced"),
            Notice::ResyncRaised { handler: HandlerId(id), asked } => {
                write!(
                    f,
                    "handler {id} asked for a resync every {asked:?}, which was raised to the least that is allowed"
                )
            }
        }
    }
}

/// What is asked for, without the objects.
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

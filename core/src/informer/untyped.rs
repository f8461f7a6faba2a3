//! Converts between the public [`Input`] and [`Output`], and the forms without objects that [`Control`] uses.
//!
//! The objects of an input go to [`Pending`] instead, in [`ObjectInput::pass_to`].

use super::control::Control;
use super::io::{HandlerId, Input, Notice, Output};
use super::manual::Fed;
use super::pending::Pending;
use crate::decode::{DecodeJob, Decoded};
use crate::reflector::End;
use crate::store::Receipt;
use crate::time::{Deadline, Duration, Time};
use crate::wire::{Head, Request, RequestId};

/// An [`Input`], by whether it depends on the object type.
pub(super) enum Classified<'a, T> {
    Control(ControlInput<'a>),
    Objects(ObjectInput<T>),
}

/// The variants of [`Input`] that do not depend on the object type.
#[derive(Clone, Copy)]
#[allow(missing_docs)] // `Input` documents each
pub enum ControlInput<'a> {
    Start,
    Stop,
    Connected { id: RequestId },
    Head { id: RequestId, head: &'a Head },
    Body { id: RequestId, bytes: &'a [u8] },
    End { id: RequestId, end: &'a End },
    Tick,
    WallClock(Duration),
    AddHandler { id: HandlerId, resync: Option<Duration> },
    RemoveHandler { id: HandlerId },
    Backlog { id: HandlerId, full: bool },
    Refresh,
    CatchUp(u64),
}

/// The variants of [`Input`] that depend on the object type.
pub(super) enum ObjectInput<T> {
    Decoded(Decoded<T>),
    Committed(Receipt<T>),
    Fed(Fed<T>),
}

/// An [`Output`] whose objects, if it has any, are still in [`Pending`].
pub(super) enum Action {
    Commit,
    Unwanted,
    Send(Request),
    Cancel(RequestId),
    Pause(RequestId),
    Resume(RequestId),
    Decode(DecodeJob),
    Attach(HandlerId),
    Begin(HandlerId),
    Complete(HandlerId),
    Detach(HandlerId),
    Resync(HandlerId),
    Notice(Notice),
    Wait(Option<Deadline>),
}

impl<'a, T> Input<'a, T> {
    pub(super) fn classify(self) -> Classified<'a, T> {
        Classified::Control(match self {
            Input::Decoded(decoded) => return Classified::Objects(ObjectInput::Decoded(decoded)),
            Input::Committed(receipt) => return Classified::Objects(ObjectInput::Committed(receipt)),
            Input::Fed(fed) => return Classified::Objects(ObjectInput::Fed(fed)),
            Input::Start => ControlInput::Start,
            Input::Stop => ControlInput::Stop,
            Input::Connected { id } => ControlInput::Connected { id },
            Input::Head { id, head } => ControlInput::Head { id, head },
            Input::Body { id, bytes } => ControlInput::Body { id, bytes },
            Input::End { id, end } => ControlInput::End { id, end },
            Input::Tick => ControlInput::Tick,
            Input::WallClock(unix) => ControlInput::WallClock(unix),
            Input::AddHandler { id, resync } => ControlInput::AddHandler { id, resync },
            Input::RemoveHandler { id } => ControlInput::RemoveHandler { id },
            Input::Backlog { id, full } => ControlInput::Backlog { id, full },
            Input::Refresh => ControlInput::Refresh,
            Input::CatchUp(round) => ControlInput::CatchUp(round),
        })
    }
}

impl<T> ObjectInput<T> {
    /// Reports this input to `control`, and moves its objects to `pending` as that decides.
    pub(super) fn pass_to(self, control: &mut Control, pending: &mut Pending<T>, now: Time) {
        let now = control.advance(now);
        match self {
            ObjectInput::Decoded(mut decoded) => {
                if let Some(version) = decoded.went_backwards.take() {
                    control.reflector.deletion_went_backwards(now, version);
                }
                // Watch events enter the FIFO here. The items of a list are staged until its end.
                let destination = control.decoded(decoded.ticket);
                pending.add_decoded(destination, decoded);
            }
            ObjectInput::Committed(receipt) => {
                control.committed(now, receipt.first_list, &receipt.quarantine.reported);
                pending.fifo.recycle(receipt.spare);
            }
            ObjectInput::Fed(fed) => {
                if control.feed(fed.is_list(), &fed) {
                    pending.add_fed(fed);
                } else {
                    pending.discard_fed(fed);
                }
            }
        }
        control.pump(now, pending);
    }
}

impl Action {
    pub(super) fn into_output<T>(self, pending: &mut Pending<T>) -> Output<T> {
        match self {
            Action::Commit => Output::Commit(pending.take_commit()),
            Action::Unwanted => Output::Unwanted(pending.take_unwanted()),
            Action::Send(request) => Output::Send(request),
            Action::Cancel(id) => Output::Cancel(id),
            Action::Pause(id) => Output::Pause(id),
            Action::Resume(id) => Output::Resume(id),
            Action::Decode(job) => Output::Decode(job),
            Action::Attach(id) => Output::Attach(id),
            Action::Begin(id) => Output::Begin(id),
            Action::Complete(id) => Output::Complete(id),
            Action::Detach(id) => Output::Detach(id),
            Action::Resync(id) => Output::Resync(id),
            Action::Notice(notice) => Output::Notice(notice),
            Action::Wait(deadline) => Output::Wait(deadline),
        }
    }
}

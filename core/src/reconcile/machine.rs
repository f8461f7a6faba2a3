//! [`Machine`]: takes one step of one [`Procedure`].

use super::caches::{Caches, ChildCache, ChildRef};
use super::failure::{ErrorClass, Failure};
use super::io::{ChildEffect, Notice, Request, Response, decode_masked, into_items};
use super::lifecycle::Lifecycle;
use super::memory::ParentMemory;
use super::rules::Rules;
use super::state::Reconcile;
use crate::escape::ShellWord;
use crate::object::{Key, Version};
use crate::operator::children::{ApplyRequest, ConfirmedParent, Parent};
use crate::operator::field_mask::FieldMask;
use crate::operator::readiness::Clocks;
use crate::operator::view::metadata;
use crate::redact::secrets::FetchedSecrets;
use crate::time::Duration;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::task::{Poll, ready};
use serde_json::Value;

/// How often a write is tried again after a conflict before the reconcile fails.
pub(super) const MAX_CONFLICTS: u32 = 4;

/// A result, or `Pending` while a response is awaited.
pub(super) type Outcome<T> = Poll<Result<T, Failure>>;

/// One call of a reconciler, or a part of one. Each of its states awaits one response, or the result of another procedure.
pub trait Procedure {
    /// The result.
    type Output;
    /// If this is true, a failure fails the reconcile even if the reconciler ignores it.
    const IS_ESSENTIAL: bool = true;

    /// Goes from state to state, until it has a result or has sent a request.
    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Self::Output>;
}

/// A procedure that may have nothing to do.
impl<P: Procedure<Output: Default>> Procedure for Option<P> {
    type Output = P::Output;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<P::Output> {
        self.as_mut().map_or_else(|| Poll::Ready(Ok(P::Output::default())), |procedure| procedure.advance(machine))
    }
}

/// What comes next.
pub enum Step<P: Procedure> {
    /// Send the request, and [resume](Machine::resume) the procedure with its response. Dropping it cancels the call.
    Send(Request, P),
    /// The call has ended.
    Done(Result<P::Output, Failure>),
}

/// What a step reads, besides the response.
#[allow(missing_docs)]
pub struct Inputs<'a> {
    pub caches: &'a dyn Caches,
    /// The parent that the call was given.
    pub parent: &'a Parent,
    pub clocks: Clocks,
    pub traffic: Traffic,
}

/// What the reconcile's requests have shown, including those that the reconciler has sent itself.
#[derive(Clone, Default)]
pub struct Traffic {
    /// The version after the last write to the parent.
    pub parent_version: Option<Version>,
    /// The last request met a conflict, or got no usable response.
    pub is_last_request_transient: bool,
    /// Their values must not reach a message.
    pub secrets: FetchedSecrets,
}

/// A reconcile during one step.
pub struct Machine<'a> {
    pub(super) run: &'a mut Reconcile,
    pub(super) memory: &'a mut ParentMemory,
    pub(super) rules: &'a Rules,
    pub(super) caches: &'a dyn Caches,
    pub(super) parent: &'a Parent,
    pub(super) clocks: Clocks,
    pub(super) traffic: Traffic,
    request: Option<Request>,
    response: Option<Response>,
}

impl<'a> Machine<'a> {
    /// Prepares a step. Afterwards, handle the [notices](Reconcile::take_notices).
    pub fn new(run: &'a mut Reconcile, memory: &'a mut ParentMemory, inputs: Inputs<'a>) -> Self {
        let Inputs { caches, parent, clocks, traffic } = inputs;
        Machine { run, memory, rules: caches.rules(), caches, parent, clocks, traffic, request: None, response: None }
    }

    /// Takes the first step of the procedure that `start` returns.
    pub fn start<P: Procedure>(mut self, start: impl FnOnce(&mut Self) -> Result<P, Failure>) -> Step<P> {
        match start(&mut self) {
            Ok(procedure) => self.step(procedure),
            Err(failure) => self.done(Err(failure)),
        }
    }

    /// Takes the next step.
    pub fn resume<P: Procedure>(mut self, procedure: P, response: Response) -> Step<P> {
        self.response = Some(response);
        self.step(procedure)
    }

    fn step<P: Procedure>(mut self, mut procedure: P) -> Step<P> {
        match procedure.advance(&mut self) {
            Poll::Ready(result) => self.done(result),
            Poll::Pending => Step::Send(self.request.expect("only a request makes a procedure wait"), procedure),
        }
    }

    fn done<P: Procedure>(self, result: Result<P::Output, Failure>) -> Step<P> {
        Step::Done(result.map_err(|failure| if P::IS_ESSENTIAL { self.run.fail(failure) } else { failure }))
    }

    /// Sends a request, and returns the state that awaits its response.
    pub(super) fn send<S>(&mut self, request: Request, state: S) -> S {
        debug_assert!(self.request.is_none() && self.response.is_none(), "a procedure has one request at a time");
        self.request = Some(request);
        state
    }

    pub(super) fn send_for_child<S>(&mut self, id: &ChildRef, request: ApplyRequest, state: S) -> S {
        self.send(Request::Child { kind: id.kind, key: id.key.clone(), request }, state)
    }

    /// Requests the due schemas among the chosen kinds, if there are any, so that children can be judged without a request.
    pub(super) fn read_schemas<S>(&mut self, is_chosen: impl Fn(usize, &dyn ChildCache) -> bool, state: S) -> S {
        let due =
            self.caches.kinds().filter(|(index, kind)| is_chosen(*index, *kind) && kind.is_schema_due(self.clocks.now));
        let due: Vec<usize> = due.map(|(index, _)| index).collect();
        if due.is_empty() { state } else { self.send(Request::ReadSchemas(due), state) }
    }

    /// Requests a warning Event, unless the parent has had the same one recently.
    pub(super) fn warn<S>(&mut self, reason: &str, message: String, state: S) -> S {
        let is_due = !self.run.is_plan() && self.memory.admit_warning(self.clocks.now, reason, &message);
        if is_due {
            self.send(Request::Warn { reason: reason.into(), action: "Reconcile", message }, state)
        } else {
            state
        }
    }

    /// Waits for the request in flight, and discards the body of its response. It succeeds at once if none was sent, so
    /// a state whose request is optional can be entered either way.
    pub(super) fn completion(&mut self) -> Outcome<()> {
        self.response().map_ok(drop)
    }

    /// The response to the last request. It is empty if a state was entered without one.
    pub(super) fn response(&mut self) -> Outcome<Vec<u8>> {
        if self.request.is_some() { Poll::Pending } else { Poll::Ready(self.response.take().unwrap_or(Ok(Vec::new()))) }
    }

    /// The object in the response.
    pub(super) fn object(&mut self) -> Outcome<Value> {
        Poll::Ready(decode_masked(&ready!(self.response())?, FieldMask::ALL))
    }

    /// The list in the response, or `None` if an optional permission is missing. The manager warns about that.
    pub(super) fn list_if_permitted(&mut self) -> Outcome<Option<Value>> {
        Poll::Ready(match ready!(self.object()) {
            Err(failure) if failure.is_forbidden() => Ok(None),
            result => result.map(Some),
        })
    }

    /// The items of that list.
    pub(super) fn items_if_permitted(&mut self) -> Outcome<Option<Vec<Value>>> {
        self.list_if_permitted().map_ok(|list| list.map(into_items))
    }

    /// The object in the response, or `None` if there is none with this uid.
    pub(super) fn object_with_uid(&mut self, uid: &str) -> Outcome<Option<Value>> {
        self.object_if_found().map_ok(|found| found.filter(|object| metadata(object).has_uid(uid)))
    }

    pub(super) fn object_if_found(&mut self) -> Outcome<Option<Value>> {
        Poll::Ready(match ready!(self.object()) {
            Err(failure) if failure.is(ErrorClass::NotFound) => Ok(None),
            result => result.map(Some),
        })
    }

    /// The response to [`Request::ReadParent`], or `None` if the parent is gone.
    pub(super) fn stored_parent(&mut self) -> Outcome<Option<Value>> {
        self.object_with_uid(&self.parent.reference.uid)
    }

    /// Checks the response to [`Request::GetParent`] against the parent that the reconciler has seen.
    pub(super) fn confirmed_parent(&mut self) -> Outcome<ConfirmedParent> {
        let live = ready!(self.stored_parent())?;
        Poll::Ready(live.and_then(|live| self.parent.confirm(&live)).ok_or_else(|| self.parent_changed()))
    }

    pub(super) fn lifecycle(&self) -> Lifecycle {
        self.run.lifecycle(self.parent)
    }

    pub(super) fn parent_changed(&self) -> Failure {
        Failure::TryAgain(format!("{} has changed on the server, so no child was deleted or adopted", self.parent.key))
    }

    /// How an administrator names the parent, as in `databases.example.com orders -n shop`.
    pub(super) fn kubectl_name(&self) -> String {
        self.kubectl_name_of(&self.parent.key)
    }

    pub(super) fn kubectl_name_of(&self, parent: &Key) -> String {
        let name = format!("{} {}", self.rules.parents, ShellWord(parent.name()));
        match parent.namespace() {
            "" => name,
            namespace => format!("{name} -n {namespace}"),
        }
    }

    /// Runs the parent after `delay` at the latest, if there is one.
    pub(super) fn run_after(&mut self, delay: impl Into<Option<Duration>>) {
        if let Some(delay) = delay.into() {
            self.notify(Notice::RunAfter(delay));
        }
    }

    pub(super) fn notify(&mut self, notice: Notice) {
        self.run.notify(notice);
    }

    /// Reports a change. A plan changes nothing, so it reports nothing.
    pub(super) fn child_changed(&mut self, effect: ChildEffect, kind: &str, key: &Key, reason: String) {
        if !self.run.is_plan() {
            self.run.turn_mut().child_written();
            self.notify(Notice::ChildChanged { effect, kind: kind.into(), key: key.clone(), reason });
        }
    }
}

//! [`Machine`]: takes one step of one [`Procedure`].
//!
//! A procedure is an `async fn` that is written out as a loop over its states:
//!
//! ```text
//! loop {
//!     self.state = match self.state {
//!         State::Reading => {
//!             let parent = ready!(machine.stored_parent())?;            // like `.await`
//!             machine.send(Request::PatchParent(..), State::Patching)   // the next state, which awaits this request
//!         }
//!         State::Patching => return machine.completion(),
//!     };
//! }
//! ```
//!
//! After `send`, the loop enters the next state at once. That finds no response and returns `Pending`, which ends the
//! step. The driver sends the request, and the next step enters the same state with the response.

use super::caches::{Caches, ChildCache, ChildRef};
use super::failure::{ErrorClass, Failure};
use super::io::{ChildEffect, Notice, Request, Response, decode_masked, into_items};
use super::memory::ParentMemory;
use super::rules::Rules;
use super::state::Reconcile;
use crate::children::{ApplyRequest, ConfirmedParent, Parent};
use crate::field_mask::FieldMask;
use crate::readiness::Clocks;
use crate::shell_word::ShellWord;
use crate::view::metadata;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::task::{Poll, ready};
use informer_core::__private::errors::FetchedSecrets;
use informer_core::object::{Key, Version};
use informer_core::time::Duration;
use serde_json::Value;

/// How often a write is tried again after a conflict before the reconcile fails.
pub(super) const MAX_CONFLICTS: u32 = 4;

/// A result, or `Pending` while a response is awaited.
pub(super) type StepResult<T> = Poll<Result<T, Failure>>;

/// One call of a reconciler, or a part of one. Each of its states awaits one response, or the result of another
/// procedure.
pub trait Procedure {
    /// The result.
    type Output;
    /// If this is true, a failure fails the reconcile even if the reconciler ignores it.
    const IS_ESSENTIAL: bool = true;

    /// Goes from state to state, until it has a result or has sent a request.
    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Self::Output>;
}

/// A procedure that may have nothing to do.
impl<P: Procedure<Output: Default>> Procedure for Option<P> {
    type Output = P::Output;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<P::Output> {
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
pub struct StepContext<'a> {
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
    /// The Secrets that the reconciler has received. Their values must not reach a message.
    pub secrets: FetchedSecrets,
}

/// A reconcile during one step.
pub struct Machine<'a> {
    /// The state of this reconcile.
    pub(super) run: &'a mut Reconcile,
    /// What earlier reconciles of the parent have left.
    pub(super) memory: &'a mut ParentMemory,
    pub(super) rules: &'a Rules,
    pub(super) caches: &'a dyn Caches,
    pub(super) parent: &'a Parent,
    pub(super) clocks: Clocks,
    pub(super) traffic: Traffic,
    /// Set once this step has asked for a request, which ends it.
    request: Option<Request>,
    /// The response with which this step has begun, until a state takes it.
    response: Option<Response>,
}

impl<'a> Machine<'a> {
    /// Prepares a step. Afterwards, handle the [notices](Reconcile::take_notices).
    pub fn new(run: &'a mut Reconcile, memory: &'a mut ParentMemory, context: StepContext<'a>) -> Self {
        let StepContext { caches, parent, clocks, traffic } = context;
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
        Step::Done(match result {
            Err(failure) if P::IS_ESSENTIAL => Err(self.run.fail(failure)),
            result => result,
        })
    }
}

/// Requests. Each method returns `next`, the state that awaits the response, so that a transition is one expression.
impl Machine<'_> {
    /// Asks the driver to send `request` when this step ends.
    pub(super) fn send<S>(&mut self, request: Request, next: S) -> S {
        debug_assert!(self.request.is_none() && self.response.is_none(), "a procedure has one request at a time");
        self.request = Some(request);
        next
    }

    pub(super) fn send_for_child<S>(&mut self, id: &ChildRef, request: ApplyRequest, next: S) -> S {
        self.send(Request::Child { kind: id.kind, key: id.key.clone(), request }, next)
    }

    /// Requests the due schemas among the chosen kinds, so that children can be judged without a request. There may be
    /// none, so `next` awaits the [`completion`](Self::completion).
    pub(super) fn read_schemas<S>(&mut self, is_chosen: impl Fn(usize, &dyn ChildCache) -> bool, next: S) -> S {
        let chosen = self.caches.kinds().filter(|(index, kind)| is_chosen(*index, *kind));
        let due = chosen.filter(|(_, kind)| kind.is_schema_due(self.clocks.now));
        let due: Vec<usize> = due.map(|(index, _)| index).collect();
        if due.is_empty() { next } else { self.send(Request::ReadSchemas(due), next) }
    }

    /// Requests a warning Event, unless this is a plan or the parent has had the same one recently. So `next` awaits
    /// the [`completion`](Self::completion).
    pub(super) fn warn<S>(&mut self, reason: &str, message: String, next: S) -> S {
        let is_due = !self.run.is_plan() && self.memory.warnings.admit(self.clocks.now, reason, &message);
        if is_due {
            self.send(Request::Warn { reason: reason.into(), action: "Reconcile", message }, next)
        } else {
            next
        }
    }
}

/// Responses. Each method returns `Pending` in the step that has sent the request, and takes the response in the next.
impl Machine<'_> {
    /// Waits for the request, and discards the body of its response. It succeeds at once if none was sent, so a state
    /// whose request is optional can be entered either way.
    pub(super) fn completion(&mut self) -> StepResult<()> {
        self.response().map_ok(drop)
    }

    /// The body of the response. It is empty if no request was sent.
    pub(super) fn response(&mut self) -> StepResult<Vec<u8>> {
        if self.request.is_some() { Poll::Pending } else { Poll::Ready(self.response.take().unwrap_or(Ok(Vec::new()))) }
    }

    /// The object in the response.
    pub(super) fn object(&mut self) -> StepResult<Value> {
        Poll::Ready(decode_masked(&ready!(self.response())?, FieldMask::ALL))
    }

    /// The items of the list in the response.
    pub(super) fn items(&mut self) -> StepResult<Vec<Value>> {
        self.object().map_ok(into_items)
    }

    /// Like [`items`](Self::items), or `None` after a 403. That does not show an empty list, so no deletion may follow.
    pub(super) fn items_if_permitted(&mut self) -> StepResult<Option<Vec<Value>>> {
        Poll::Ready(match ready!(self.items()) {
            Err(failure) if failure.is_forbidden() => Ok(None),
            result => result.map(Some),
        })
    }

    /// The object in the response, or `None` if there is none with this uid.
    pub(super) fn object_with_uid(&mut self, uid: &str) -> StepResult<Option<Value>> {
        self.object_if_found().map_ok(|found| found.filter(|object| metadata(object).has_uid(uid)))
    }

    /// The object in the response, or `None` after a 404.
    pub(super) fn object_if_found(&mut self) -> StepResult<Option<Value>> {
        Poll::Ready(match ready!(self.object()) {
            Err(failure) if failure.is(ErrorClass::NotFound) => Ok(None),
            result => result.map(Some),
        })
    }

    /// The response to [`Request::ReadParent`], or `None` if the parent is gone.
    pub(super) fn stored_parent(&mut self) -> StepResult<Option<Value>> {
        self.object_with_uid(&self.parent.reference.uid)
    }

    /// Checks the response to [`Request::GetParent`] against the parent that the reconciler has seen.
    pub(super) fn confirmed_parent(&mut self) -> StepResult<ConfirmedParent> {
        let live = ready!(self.stored_parent())?;
        Poll::Ready(live.and_then(|live| self.parent.confirm(&live)).ok_or_else(|| self.parent_changed()))
    }
}

/// What many procedures say about the parent, or report.
impl Machine<'_> {
    /// True if the parent is being deleted, or if `Controller::only` rejects it.
    pub(super) fn is_parent_leaving(&self) -> bool {
        self.parent.is_terminating || self.run.is_deselected()
    }

    /// The failure of a call whose parent is outdated or gone.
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

    /// Reports what was done to a child. A plan changes nothing, so it reports nothing.
    pub(super) fn child_changed(&mut self, effect: ChildEffect, kind: &str, key: &Key, reason: String) {
        if !self.run.is_plan() {
            self.run.turn.child_written();
            self.notify(Notice::ChildChanged { effect, kind: kind.into(), key: key.clone(), reason });
        }
    }
}

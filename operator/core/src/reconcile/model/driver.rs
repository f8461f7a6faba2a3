//! [`Session`]: one reconcile as a future. It passes the reconciler's calls to the machine, as the runtime does, and leaves
//! each request to the world. It decides nothing.

use super::app::{MANAGER, is_member};
use super::caches::{Informers, unix_time};
use super::reconciler::Reconciler;
use super::recorder::Recorder;
use super::safety::Witness;
use super::server::Id;
use super::transcript;
use crate::End;
use crate::children::{Child, Parent, is_shared};
use crate::readiness::Clocks;
use crate::reconcile::{
    ApplyChild, Begin, Cached, Caches, Conclude, Failure, FollowUp, Function, Machine, StepContext,
};
use crate::reconcile::{ParentMemory, Procedure, Reconcile, Request, Response, ShareFields, Step, Sweep, Traffic};
use alloc::collections::BTreeSet;
use alloc::rc::Rc;
use alloc::sync::Arc;
use core::cell::{Cell, RefCell};
use core::future::poll_fn;
use core::task::Poll;
use informer_core::controller::Verdict;
use informer_core::object::{DynamicObject, Obj};
use serde_json::Value;
use std::prelude::rust_2024::*;

/// What the calls of one reconcile share with the world.
pub(super) struct Run {
    pub(super) informers: Rc<Informers>,
    pub(super) memory: Rc<RefCell<ParentMemory>>,
    pub(super) cached: Obj<DynamicObject>,
    pub(super) reconcile: RefCell<Reconcile>,
    /// Stands for the context in a task that the reconciler leaves.
    pub(super) left_context: Arc<()>,
    pub(super) traffic: RefCell<Traffic>,
    /// The response to the last write to the parent, until it has replaced one read.
    pub(super) parent_response: Cell<Option<Rc<Value>>>,
    /// The requests in flight.
    pub(super) outbox: RefCell<Vec<Exchange>>,
    pub(super) witness: RefCell<Witness>,
    pub(super) recorder: Rc<Recorder>,
    /// The watches that the recording has of this reconcile.
    pub(super) watches: RefCell<BTreeSet<Id>>,
}

pub(super) struct Exchange {
    pub(super) request: Request,
    pub(super) response: Rc<Cell<Option<Response>>>,
}

/// The calls about one version of the parent.
pub(super) struct Session<'a> {
    pub(super) run: &'a Run,
    pub(super) parent: Parent,
    pub(super) json: Value,
}

impl Run {
    pub(super) fn record(&self, entry: impl FnOnce() -> String) {
        self.recorder.record(self.informers.now(), self.cached.key().name(), entry);
    }

    /// Records the new ones, in a fixed order. How often, and in which order, the machine reads a cache has no effect.
    pub(super) fn record_watches(&self) {
        for id in self.informers.take_watches() {
            if self.recorder.is_on() && self.watches.borrow_mut().insert(id.clone()) {
                self.record(|| transcript::watch(id.kind, &id.key));
            }
        }
    }

    pub(super) async fn follow_up(self: Rc<Self>) -> Verdict {
        let session = Session::new(&self, &self.cached);
        let result = session.drive(|machine| Ok(FollowUp::start(machine, &self.cached))).await;
        result.map_or_else(|failure| Verdict::Retry(failure.to_string()), |()| Verdict::Done)
    }

    pub(super) async fn sweep(self: Rc<Self>) -> Verdict {
        let result = Session::new(&self, &self.cached).drive(Sweep::start).await;
        result.map_or_else(|failure| Verdict::Retry(failure.to_string()), |()| Verdict::Done)
    }

    pub(super) async fn reconcile(self: Rc<Self>, reconciler: Reconciler) -> Verdict {
        Session::new(&self, &self.cached).reconcile(&reconciler).await
    }
}

impl<'a> Session<'a> {
    fn new(run: &'a Run, object: &Obj<DynamicObject>) -> Self {
        Session { run, parent: Parent::new(object, MANAGER.into()).unwrap(), json: object.to_json().unwrap() }
    }

    async fn reconcile(&self, reconciler: &Reconciler) -> Verdict {
        let cached = &self.run.cached;
        let result = match self.drive(|machine| Begin::start(machine, cached, is_member(&self.json))).await {
            Ok(Some(begun)) => {
                let newer = begun.newer.map(|newer| Session::new(self.run, &newer));
                let session = newer.as_ref().unwrap_or(self);
                match begun.function {
                    Function::Reconciler => reconciler.reconcile(session).await,
                    Function::Cleanup => {
                        let is_spared =
                            self.run.informers.rules().policy.has_own_kind && !session.parent.is_terminating;
                        assert!(!is_spared, "safety: a cleanup runs for the living {}", session.parent.key);
                        reconciler.cleanup(session).await
                    }
                }
            }
            Ok(None) => Ok(End::complete()),
            Err(failure) => Err(Verdict::Retry(failure.to_string())),
        };
        let verdict = result.map(|end| self.run.reconcile.borrow_mut().returned(end)).err().unwrap_or(Verdict::Done);
        let verdict = self.drive(|machine| Ok(Conclude::start(machine, cached, verdict))).await;
        self.step(|machine| machine.keep_unsaved_report());
        reconciler.make_late_calls(self).await;
        verdict.unwrap_or_else(|failure| Verdict::Retry(failure.to_string()))
    }

    pub(super) async fn apply(&self, child: Child) -> Result<(), Failure> {
        self.run.reconcile.borrow_mut().announce_call();
        let caches = &*self.run.informers;
        let result = if is_shared(&child) {
            self.drive(|machine| ShareFields::start(machine, child)).await
        } else {
            self.drive(|machine| ApplyChild::start(machine, caches, &self.parent, child, true)).await
        };
        result.map(drop)
    }

    pub(super) async fn drive<P: Procedure>(
        &self,
        start: impl FnOnce(&mut Machine<'_>) -> Result<P, Failure>,
    ) -> Result<P::Output, Failure> {
        let mut step = self.step(|machine| machine.start(start));
        loop {
            match step {
                Step::Send(request, procedure) => {
                    let response = self.send(request).await;
                    step = self.step(|machine| machine.resume(procedure, response));
                }
                Step::Done(result) => {
                    return result.inspect_err(|failure| self.run.record(|| transcript::failure(failure)));
                }
            }
        }
    }

    async fn send(&self, request: Request) -> Response {
        let response = Rc::new(Cell::new(None));
        self.run.outbox.borrow_mut().push(Exchange { request, response: Rc::clone(&response) });
        poll_fn(|_| response.take().map_or(Poll::Pending, Poll::Ready)).await
    }

    fn step<R>(&self, step: impl FnOnce(Machine<'_>) -> R) -> R {
        let run = self.run;
        let now = run.informers.now();
        let clocks = Clocks { now, unix: unix_time(now) };
        let traffic = run.traffic.borrow().clone();
        let context = StepContext { caches: &*run.informers, parent: &self.parent, clocks, traffic };
        step(Machine::new(&mut run.reconcile.borrow_mut(), &mut run.memory.borrow_mut(), context))
    }
}

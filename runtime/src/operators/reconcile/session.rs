//! [`Session`]: drives one procedure of the machine to its end.
//!
//! The loop is written once, as a future. On threads every request blocks, so it finishes in its first poll.

use super::applied::AppliedChild;
use super::host::SendRequest;
use super::notices::report;
use super::requests::Sender;
use super::run::{ActiveRun, Describe, RunState};
use super::state::OperatorState;
use crate::base::error::Error;
use crate::base::sync::Arc;
use informer_operator::__private::children::{Parent, is_shared, note_secrets};
use informer_operator::__private::reconcile::{
    ApplyChild, Failure, Machine, Procedure, ShareFields, Step, StepContext,
};
use informer_operator::Child;

/// One call about the children or the status of a parent.
pub(crate) struct Session {
    pub(crate) state: Arc<OperatorState>,
    pub(crate) parent: Arc<Parent>,
    run: Arc<RunState>,
    client: Arc<dyn SendRequest>,
}

impl Session {
    /// `state` is `None` if the controller keeps none, or has stopped.
    pub(crate) fn new(
        state: Option<Arc<OperatorState>>,
        run: &Arc<RunState>,
        parent: &dyn Describe,
        client: Arc<dyn SendRequest>,
    ) -> Result<Self, Error> {
        let refused = |why: &str| Session::refused(&run.key, why);
        let Some(state) = state.filter(|state| state.rules.has_reconciler) else {
            return Err(refused("the controller has stopped, or was not started with Controller::reconcile"));
        };
        let manager = state.field_manager.clone().ok_or_else(|| refused("call Controller::field_manager"))?;
        let is_managed = |kind: &str| state.kinds.iter().any(|it| it.resource.kind == kind);
        let parent = parent.describe(run, &manager, &is_managed).map_err(|error| refused(&error.to_string()))?;
        Ok(Session { state, parent, run: Arc::clone(run), client })
    }

    /// The session of the library's own part of a reconcile.
    pub(crate) fn of(state: &Arc<OperatorState>, active: &ActiveRun) -> Result<Self, Error> {
        Session::new(Some(Arc::clone(state)), &active.run, &*active.parent, Arc::clone(&active.client))?.in_time()
    }

    /// Fails if the reconcile has ended.
    pub(crate) fn in_time(self) -> Result<Self, Error> {
        if self.run.has_ended() { Err(Session::refused(&self.run.key, "the reconcile has ended")) } else { Ok(self) }
    }

    pub(crate) fn refused(parent: &dyn std::fmt::Display, why: &str) -> Error {
        Error::Context(format!("cannot write the children or status of {parent}: {why}"))
    }

    /// Runs the procedure that `start` returns.
    pub(crate) async fn drive<P: Procedure>(
        &self,
        start: impl FnOnce(&mut Machine<'_>) -> Result<P, Failure>,
    ) -> Result<P::Output, Error> {
        let sender = Sender { state: &self.state, run: &self.run, parent: &self.parent, client: &*self.client };
        let mut step = self.step(|machine| machine.start(start))?;
        loop {
            let (request, procedure) = match step {
                Step::Send(request, procedure) => (request, procedure),
                Step::Done(result) => return Ok(result?),
            };
            // Boxed, so that the many calls without a request have a small future.
            let response = Box::pin(sender.send(request)).await.map_err(Failure::from);
            step = self.step(|machine| machine.resume(procedure, response))?;
        }
    }

    /// Takes one step under the locks of the reconcile and of its parent's memory, and then reports the notices.
    pub(crate) fn step<R>(&self, step: impl FnOnce(Machine<'_>) -> R) -> Result<R, Error> {
        let host = self.state.host()?;
        let memory = self.state.memory(&self.run.key);
        let mut reconcile = self.run.machine.lock();
        let traffic = self.run.traffic.lock().clone();
        let context = StepContext { caches: &*self.state, parent: &self.parent, clocks: host.clocks(), traffic };
        let result = step(Machine::new(&mut reconcile, &mut memory.lock(), context));
        let notices = reconcile.take_notices();
        drop(reconcile);
        for notice in notices {
            report(notice, &*host, &self.state, &self.run);
        }
        Ok(result)
    }

    pub(crate) async fn apply(&self, child: Child, is_parent_alive: bool) -> Result<AppliedChild, Error> {
        let Session { state, parent, .. } = self;
        note_secrets(&child, parent, &mut self.run.traffic.lock().secrets);
        let child = if is_shared(&child) {
            self.drive(|machine| ShareFields::start(machine, child)).await?
        } else {
            self.drive(|machine| ApplyChild::start(machine, &**state, parent, child, is_parent_alive)).await?
        };
        Ok(AppliedChild {
            tracker: Arc::clone(&state.kinds[child.id.kind].tracker),
            run: Arc::downgrade(&self.run),
            child,
        })
    }
}

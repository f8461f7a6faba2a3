//! The generic shell of a reconciler that returns an [`End`], around [`Run`].

use super::context::Context;
use super::running::ControllerCore;
use super::scope::ReconcileScope;
use crate::error::Error;
use crate::guard;
use crate::operator::SendRequest;
use crate::operator::host::Reconcile;
use crate::operator::run::{Begun, Function, Run};
use crate::sync::Arc;
use informer_core::controller::{End, Outcome, ReconcileError, Verdict};
use informer_core::store::Lookup;
use informer_core::{DynamicObject, Key, Obj, Object, Resource};
use serde::Serialize;
use std::pin::Pin;

/// A reconciler or a cleanup that has been called.
pub type Call<R> = Pin<Box<dyn Future<Output = Result<R, ReconcileError>> + Send>>;

/// A reconciler or a cleanup. On threads it returns when it has ended.
pub type UserFunction<T> = Box<dyn Fn(Obj<T>, Context<T>) -> Call<End> + Send + Sync>;

/// The user's functions of one controller.
pub struct Functions<T> {
    /// The resource of the parents.
    pub resource: Resource,
    /// Runs for a parent that is not being deleted.
    pub reconciler: UserFunction<T>,
    /// Runs for a parent that is being deleted, while it has the finalizer.
    pub cleanup: Option<UserFunction<T>>,
}

/// The library's part at the end of a reconcile.
pub(super) type Concluding = Pin<Box<dyn Future<Output = Verdict> + Send>>;

/// Calls the user's function for one parent, given its newer state if there is one.
type Invoke = Box<dyn FnOnce(Begun) -> Call<End> + Send>;

impl<T: Object + Serialize> Functions<T> {
    /// Reconciles `key`. The controller concludes the run afterwards.
    pub fn reconcile(self: &Arc<Self>, key: &Key, cx: Context<T>, client: Arc<dyn SendRequest>) -> Call<Outcome> {
        let scope = cx.scope.clone().expect("a controller's context has a scope");
        let parent = match cx.lookup(key) {
            Lookup::Present(parent) => parent,
            Lookup::Gone => return done(),
            Lookup::Undecodable(object) => return fail_undecodable(scope, client, object.error().into()),
        };
        let run = Run::new(scope.clone(), client, Arc::new(parent.clone()));
        let functions = Arc::clone(self);
        reconcile(scope, run, Box::new(move |begun| functions.invoke(begun, parent, cx)))
    }

    fn invoke(&self, begun: Begun, cached: Obj<T>, cx: Context<T>) -> Call<End> {
        let parent = match begun.newer.map(|newer| self.decode(&newer)) {
            Some(Ok(newer)) => newer,
            Some(Err(error)) => return failed(error),
            None => cached,
        };
        match (begun.function, &self.cleanup) {
            (Function::Reconciler, _) => (self.reconciler)(parent, cx),
            (Function::Cleanup, Some(cleanup)) => cleanup(parent, cx),
            (Function::Cleanup, None) => failed(Error::Context("the finalizer has no cleanup".into())),
        }
    }

    fn decode(&self, newer: &Obj<DynamicObject>) -> Result<Obj<T>, Error> {
        match T::decode(newer.json().as_bytes(), &self.resource) {
            Ok(object) => Ok(Obj::new(newer.key(), newer.uid(), newer.version().to_version(), object)),
            Err(error) => Err(Error::Context(undecodable(&error))),
        }
    }
}

fn reconcile(scope: Arc<ReconcileScope>, run: Run, invoke: Invoke) -> Call<Outcome> {
    Box::pin(async move {
        let begun = run.begin().await.inspect_err(|error| scope.progress.lock().fail(error))?;
        if let Some(begun) = begun {
            let end = invoke(begun).await?;
            scope.progress.lock().end = Some(end);
        }
        Ok(Outcome::done())
    })
}

fn fail_undecodable(scope: Arc<ReconcileScope>, client: Arc<dyn SendRequest>, error: String) -> Call<Outcome> {
    Box::pin(async move {
        Run::begin_undecodable(scope, client).await?;
        Err(ReconcileError::give_up(undecodable(&error)))
    })
}

fn undecodable(error: &dyn std::fmt::Display) -> String {
    format!("the operator cannot decode this object: {error}")
}

fn done() -> Call<Outcome> {
    Box::pin(std::future::ready(Ok(Outcome::done())))
}

fn failed(error: Error) -> Call<End> {
    Box::pin(std::future::ready(Err(error.into())))
}

impl ControllerCore {
    /// Ends the reconcile, if the library has a part in that. `verdict` is that of the user's function.
    pub(super) fn conclude(&self, scope: &Arc<ReconcileScope>, verdict: &Verdict) -> Option<Concluding> {
        let state = scope.state()?;
        if state.policy.is_none() {
            return self.conclude_rollout(scope, state.fleet.as_ref()?, verdict);
        }
        let run = EndsRun(state.take_run(&scope.key)?);
        let verdict = verdict.clone();
        Some(Box::pin(async move {
            // Moves the guard, and not only its field.
            let run = run;
            match guard::guarded(run.0.clone().conclude(verdict)).await {
                Ok(verdict) => run.0.fail_if_dropped(verdict),
                // A readiness rule is user code too.
                Err(panic) => {
                    let verdict = Verdict::Panicked(panic);
                    guard::guarded(run.0.clone().conclude(verdict.clone())).await.unwrap_or(verdict)
                }
            }
        }))
    }
}

/// Keeps what was not written, also if the conclusion is cancelled.
struct EndsRun(Run);

impl Drop for EndsRun {
    fn drop(&mut self) {
        self.0.keep_unsaved_report();
    }
}

//! The generic shell of a reconciler that returns an [`End`].
//!
//! The library has to write `Ready` however the user's function ends, even if it panics, or if its future is dropped
//! on timeout. So a reconcile has two futures, and they communicate through the run's state:
//!
//! 1. [`Functions::reconcile`] registers an [`ActiveRun`] for the parent, calls the user's function, and stores its
//!    `End` in the run's state. It returns the function's error, or else `Outcome::done()` as a placeholder.
//! 2. [`ControllerCore::conclude`] takes the `ActiveRun`, writes the status, and returns the real verdict.
//!
//! There is no `ActiveRun`, and so no second future, for a follow-up, for a parent that is gone, and for one that does
//! not decode and is not certainly [ours](Responsibility).

use super::builder::ControllerBuilder;
use super::context::Context;
use super::running::ControllerCore;
use super::scope::ReconcileScope;
use crate::base::error::Error;
use crate::base::guard;
use crate::base::sync::Arc;
use crate::client::api::adapter::Verbs;
use crate::operators::reconcile::SendRequest;
use crate::operators::reconcile::run::{ActiveRun, AnyParent, Membership};
use crate::operators::reconcile::session::Session;
use crate::operators::reconcile::state::OperatorState;
use informer_core::__private::decode::{Misfits, Variants, approximate_parent, decode_parent};
use informer_core::controller::{Outcome, Overdue, ReconcileError, Verdict};
use informer_core::store::Lookup;
use informer_core::{DynamicObject, Key, Obj, Object, Resource};
use informer_operator::__private::reconcile::{
    Begin, Begun, Cached, Caches, Conclude, FollowUp, Function, Sweep, WarnOfMisfit, WriteReport, dynamic,
    has_foreign_ready, has_own_status, is_of_other_installation,
};
use informer_operator::End;
use serde::Serialize;
use std::pin::Pin;

/// A reconciler or a cleanup that has been called.
type UserFuture<R> = Pin<Box<dyn Future<Output = Result<R, ReconcileError>> + Send>>;

/// A reconciler or a cleanup. On threads it returns when it has ended.
pub type UserFunction<T> = Box<dyn Fn(Obj<T>, Context<T>) -> UserFuture<End> + Send + Sync>;

/// The user's functions of one controller.
pub struct Functions<T> {
    /// The resource of the parents.
    pub resource: Resource,
    /// The test of `Controller::only`. A parent that passes it is *selected*.
    only: Option<Membership<T>>,
    /// Runs for a parent that is not being deleted.
    pub reconciler: UserFunction<T>,
    /// Runs for a parent that is being deleted, while it has the finalizer.
    pub cleanup: Option<UserFunction<T>>,
}

/// The second future of a reconcile.
pub(super) type Concluding = Pin<Box<dyn Future<Output = Verdict> + Send>>;

/// Calls the user's function for one parent, given its newer state if there is one.
type Invoke = Box<dyn FnOnce(Begun) -> UserFuture<End> + Send>;

/// Applies `Controller::only` to the part of an undecodable parent that fits its type. It returns `None` if too little
/// fits to build a value of that type.
type GuessResponsibility = Box<dyn FnOnce(&Obj<DynamicObject>) -> Option<Responsibility> + Send>;

/// Whether this controller reports the error of a parent that does not decode.
enum Responsibility {
    /// The error goes into the parent's status.
    Ours,
    /// `only` selects the parent, but may have read a guessed enum variant. It gets a warning, and its status stays.
    Uncertain,
    /// The parent may belong to another installation, and is left alone.
    Foreign,
    /// The parent records another installation, and is treated like any that `only` rejects.
    Recorded,
}

impl<T: Object + Serialize> Functions<T> {
    /// The functions of a controller without a cleanup.
    pub fn new(builder: &ControllerBuilder<T>, resource: Resource, reconciler: UserFunction<T>) -> Self {
        Functions { resource, only: builder.only.clone(), reconciler, cleanup: None }
    }

    /// Reconciles `key`. The controller concludes the run afterwards.
    pub fn reconcile(self: &Arc<Self>, key: &Key, cx: Context<T>, client: Arc<dyn SendRequest>) -> UserFuture<Outcome> {
        let scope = cx.scope.clone().expect("a controller's context has a scope");
        let parent = match cx.lookup(key) {
            Lookup::Present(parent) => parent,
            Lookup::Gone => return sweep(scope, client),
            Lookup::Unknown(cause) => return failed(cause.into()),
            Lookup::Undecodable(_) if scope.is_follow_up => return done(),
            Lookup::Undecodable(object) => {
                return fail_undecodable(scope, client, object.error().into(), self.guess_by_only());
            }
        };
        let cached = Arc::new(parent.clone());
        if scope.is_follow_up {
            return follow_up(scope, client, cached);
        }
        let functions = Arc::clone(self);
        let is_selected = self.only.as_ref().is_none_or(|only| only(&parent));
        let invoke = Box::new(move |begun| functions.invoke(begun, parent, cx));
        run_function(scope, client, cached, is_selected, invoke)
    }

    /// `None` if the controller has no `only`.
    fn guess_by_only(&self) -> Option<GuessResponsibility> {
        let only = self.only.clone()?;
        let resource = self.resource.clone();
        Some(Box::new(move |stored| {
            let (parent, variants) = approximate_parent(stored.json().as_bytes(), &resource)?;
            let is_selected = only(&Obj::of(parent)?);
            Some(match variants {
                Variants::Stored if is_selected => Responsibility::Ours,
                // An enum's unknown or missing variant was replaced by a known one, which `only` may have read.
                Variants::Invented if is_selected => Responsibility::Uncertain,
                Variants::Stored | Variants::Invented => Responsibility::Foreign,
            })
        }))
    }

    /// Calls the function that `begun` names. If the library has just written the parent, it gets that newer state.
    fn invoke(&self, begun: Begun, cached: Obj<T>, cx: Context<T>) -> UserFuture<End> {
        let parent = match begun.newer.map(|newer| self.decode(&newer)) {
            Some(Ok(newer)) => newer,
            Some(Err(error)) => return failed(error),
            None => cached,
        };
        match (begun.function, &self.cleanup) {
            (Function::Reconciler, _) => {
                let clones = Arc::new(());
                let scope = cx.scope.as_ref().expect("a controller's context has a scope");
                scope.run.machine.lock().track_contexts(Arc::downgrade(&clones));
                (self.reconciler)(parent, Context { clones: Some(clones), ..cx })
            }
            (Function::Cleanup, Some(cleanup)) => cleanup(parent, cx),
            (Function::Cleanup, None) => failed(Error::Context("the finalizer has no cleanup".into())),
        }
    }

    fn decode(&self, newer: &Obj<DynamicObject>) -> Result<Obj<T>, Error> {
        match decode_parent(newer.json().as_bytes(), &self.resource, Misfits::Reject) {
            Ok(object) => Ok(Obj::new(newer.key(), newer.uid(), newer.version().to_version(), object)),
            Err(error) => Err(Error::Context(cannot_decode(&error))),
        }
    }
}

/// Registers the [`ActiveRun`], so that the controller concludes this reconcile however its function ends.
fn register_run(
    scope: &ReconcileScope,
    client: Arc<dyn SendRequest>,
    parent: Arc<dyn AnyParent>,
) -> Result<Session, Error> {
    let active = ActiveRun { run: Arc::clone(&scope.run), client, parent };
    let session = Session::of(&scope.state().ok_or(Error::Stopped)?, &active)?;
    // If the parent is a Secret, this keeps its values out of messages.
    scope.run.hands_out(&session.state.rules.parents, || {
        Some(active.parent.to_json().ok()?.to_string().into_bytes().into())
    });
    session.state.records.lock().entry(scope.run.key.clone()).or_default().active = Some(active);
    Ok(session)
}

/// The first future for a parent that decodes. It is not generic, so that it is compiled once.
fn run_function(
    scope: Arc<ReconcileScope>,
    client: Arc<dyn SendRequest>,
    parent: Arc<dyn AnyParent>,
    is_selected: bool,
    invoke: Invoke,
) -> UserFuture<Outcome> {
    Box::pin(async move {
        let session = register_run(&scope, client, parent.clone())?;
        if let Some(begun) = session.drive(|machine| Begin::start(machine, &*parent, is_selected)).await? {
            // A function that hangs must not keep the controller's state alive.
            drop(session);
            let end = invoke(begun).await?;
            scope.run.machine.lock().returned(end);
        }
        Ok(Outcome::done())
    })
}

fn follow_up(
    scope: Arc<ReconcileScope>,
    client: Arc<dyn SendRequest>,
    parent: Arc<dyn AnyParent>,
) -> UserFuture<Outcome> {
    Box::pin(async move {
        let session = Session::new(scope.state(), &scope.run, &*parent, client)?;
        session.drive(|machine| Ok(FollowUp::start(machine, &*parent))).await?;
        Ok(Outcome::done())
    })
}

/// Deletes the distant children of a parent that the cache lacks, if the server lacks it too.
fn sweep(scope: Arc<ReconcileScope>, client: Arc<dyn SendRequest>) -> UserFuture<Outcome> {
    let can_read_parent =
        |state: &OperatorState| state.watches_namespace_of(&scope.run.key) && !state.are_parents_absent();
    let Some(state) = scope.state().filter(|state| state.allows_distant() && can_read_parent(state)) else {
        return done();
    };
    Box::pin(async move {
        let parent = Sweep::stand_in(&*state, &scope.run.key).map_err(Error::from)?;
        Session::new(Some(state), &scope.run, &parent, client)?.drive(Sweep::start).await?;
        Ok(Outcome::done())
    })
}

/// The first future for a parent that does not decode. If the parent is ours, the second future writes `error` to its
/// status.
fn fail_undecodable(
    scope: Arc<ReconcileScope>,
    client: Arc<dyn SendRequest>,
    error: String,
    guess_by_only: Option<GuessResponsibility>,
) -> UserFuture<Outcome> {
    Box::pin(async move {
        let state = scope.state().ok_or(Error::Stopped)?;
        let resource = state.rules.parents.clone();
        let get = Verbs::new(resource.clone(), "").get::<DynamicObject>(scope.run.key.borrowed(), None)?;
        let parent = Arc::new(dynamic(&client.send_request(get.undecoded()).await?, &resource).map_err(Error::from)?);
        let responsibility = match guess_by_only {
            Some(guess) => Responsibility::of(&state, &parent, guess)?,
            None => Responsibility::Ours,
        };
        let message = cannot_decode(&error);
        match responsibility {
            Responsibility::Ours => {
                let session = register_run(&scope, client, parent.clone())?;
                match session.drive(|machine| Ok(Begin::undecodable(machine, &*parent))).await? {
                    Some(_) => Err(ReconcileError::give_up(session.step(|it| it.advise_on_undecodable(message))?)),
                    // It is being deleted without a cleanup, so nothing needs its type.
                    None => Ok(Outcome::done()),
                }
            }
            Responsibility::Uncertain => {
                let session = Session::new(Some(state), &scope.run, &*parent, client)?;
                session.drive(|machine| Ok(WarnOfMisfit::undecodable(machine, message))).await?;
                Ok(Outcome::done())
            }
            Responsibility::Foreign => Ok(Outcome::done()),
            Responsibility::Recorded => {
                let session = Session::new(Some(state), &scope.run, &*parent, client)?;
                session.drive(|machine| Begin::start(machine, &*parent, false)).await?;
                Ok(Outcome::done())
            }
        }
    })
}

impl Responsibility {
    /// Decides for a controller with `only`. For example, `only` selects by `spec.class`, and `spec.replicas` is a
    /// string. The class still decodes, so the installation that it names reports the error.
    fn of(state: &OperatorState, parent: &Obj<DynamicObject>, guess: GuessResponsibility) -> Result<Self, Error> {
        if is_of_other_installation(&state.rules, parent) {
            return Ok(if matches!(guess(parent), Some(Self::Ours)) { Self::Ours } else { Self::Recorded });
        }
        let finalizers = Cached::finalizers(parent);
        if state.rules.policy.finalizers().any(|own| finalizers.contains(&own.as_str())) {
            return Ok(Self::Ours);
        }
        let stored = parent.to_json().map_err(Error::from)?;
        let was_selected = has_own_status(&stored, state.manager());
        let guessed = if was_selected { None } else { guess(parent) };
        Ok(if has_foreign_ready(&stored, state.manager()) {
            // The value that does not fit may be the one that assigns the parent to another installation.
            Self::Foreign
        } else if was_selected {
            // A parent whose status we have written stays selected until it decodes again.
            Self::Ours
        } else if let Some(guessed) = guessed {
            guessed
        } else if state.rules.policy.owns_condition {
            // Too little of it fits for a guess, but its `Ready` is certainly ours to write.
            Self::Ours
        } else {
            Self::Foreign
        })
    }
}

fn cannot_decode(error: &dyn std::fmt::Display) -> String {
    format!("the operator cannot decode this object: {error}")
}

fn done() -> UserFuture<Outcome> {
    Box::pin(std::future::ready(Ok(Outcome::done())))
}

fn failed<R: Send + 'static>(error: Error) -> UserFuture<R> {
    Box::pin(std::future::ready(Err(error.into())))
}

impl ControllerCore {
    /// Returns the second future of a reconcile. `verdict` is the result of the first, and stands if this returns
    /// `None`.
    pub(super) fn conclude(&self, scope: &Arc<ReconcileScope>, verdict: &Verdict) -> Option<Concluding> {
        let state = scope.state().filter(|state| state.rules.has_reconciler)?;
        let active = state.records.lock().get_mut(&scope.run.key)?.active.take()?;
        let concluder = Concluder { session: Session::of(&state, &active).ok()?, parent: active.parent };
        let verdict = verdict.clone();
        Some(Box::pin(async move {
            match guard::guarded(concluder.run(verdict)).await {
                Ok(verdict) => verdict,
                // A readiness rule is user code too. The second attempt reports its panic on the parent.
                Err(panic) => {
                    let verdict = Verdict::Panicked(panic);
                    guard::guarded(concluder.run(verdict.clone())).await.unwrap_or(verdict)
                }
            }
        }))
    }

    /// Reports in the status that a run is past its deadline. It cannot be cancelled, so it ends later.
    pub(super) fn write_overdue_status(&self, overdue: &Overdue) {
        let Some(state) = self.shared.operator.upgrade() else { return };
        let Some(active) = state.records.lock().get(&overdue.key).and_then(|record| record.active.clone()) else {
            return;
        };
        let deadline = overdue.deadline;
        active.client.clone().spawn(Box::pin(async move {
            let session = Session::of(&state, &active)?;
            session.drive(|machine| Ok(WriteReport::overdue(machine, &*active.parent, deadline))).await.map(drop)
        }));
    }
}

/// When it is dropped, also on cancellation, it keeps the unwritten part of the status report for the next reconcile.
struct Concluder {
    session: Session,
    parent: Arc<dyn AnyParent>,
}

impl Concluder {
    async fn run(&self, verdict: Verdict) -> Verdict {
        let result = self.session.drive(|machine| Ok(Conclude::start(machine, &*self.parent, verdict))).await;
        result.unwrap_or_else(|error| Verdict::Retry(error.to_string()))
    }
}

impl Drop for Concluder {
    fn drop(&mut self) {
        _ = self.session.step(|machine| machine.keep_unsaved_report());
    }
}

//! [`Run`]: a reconcile that the library begins and ends. `finalize` has its finalizers, and `conclude` its end.
//!
//! ```text
//! save what the last run could not ─┬─► store the finalizer ─► reconciler ─► prune ─► status
//!                                   └─ being deleted ─► cleanup ─► remove the finalizer, or status
//! ```
//!
//! The run is kept in the key's record while the user's code runs, so that it can still be ended after a panic or a timeout.

use super::host::Reconcile;
use super::kinds::Cached;
use super::migrate::is_rejection;
use super::policy::Policy;
use super::records::UnsavedReport;
use super::session::{Pending, SendRequest, Session};
use super::set_status;
use super::state::OperatorState;
use crate::api::adapter::Verbs;
use crate::error::Error;
use crate::sync::Arc;
use informer_core::__private::StatusReport;
use informer_core::controller::Verdict;
use informer_core::object::{Condition, Meta};
use informer_core::{DynamicObject, Obj, Object, Resource};
use serde::Serialize;

/// A parent of any type.
pub(crate) trait AnyParent: Cached {
    fn session(&self, scope: Arc<dyn Reconcile>, client: Arc<dyn SendRequest>) -> Result<Session, Error>;
    fn finalizers(&self) -> Vec<&str>;
    fn generation(&self) -> Option<i64>;
}

impl<T: Object + Serialize> AnyParent for Obj<T> {
    fn session(&self, scope: Arc<dyn Reconcile>, client: Arc<dyn SendRequest>) -> Result<Session, Error> {
        Session::new(Some(scope), self, client)
    }

    fn finalizers(&self) -> Vec<&str> {
        self.metadata().finalizers().collect()
    }

    fn generation(&self) -> Option<i64> {
        self.metadata().generation()
    }
}

/// One reconcile of a controller that has a [`Policy`].
#[derive(Clone)]
pub(crate) struct Run {
    pub(super) scope: Arc<dyn Reconcile>,
    pub(super) client: Arc<dyn SendRequest>,
    pub(super) parent: Arc<dyn AnyParent>,
    /// Set in a cleanup: the parent on the server before it.
    pub(super) deleted: Option<Obj<DynamicObject>>,
}

/// The user's function to call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Function {
    Reconciler,
    Cleanup,
}

/// The result of [`Run::begin`].
pub(crate) struct Begun {
    pub(crate) function: Function,
    /// The parent, if it was read or written since it was taken from the cache.
    pub(crate) newer: Option<Obj<DynamicObject>>,
}

impl Run {
    pub(crate) fn new(scope: Arc<dyn Reconcile>, client: Arc<dyn SendRequest>, parent: Arc<dyn AnyParent>) -> Self {
        Run { scope, client, parent, deleted: None }
    }

    /// Begins the run of a parent that does not fit its type. No function of the user's can be called, but it gets a status.
    pub(crate) fn begin_undecodable(scope: Arc<dyn Reconcile>, client: Arc<dyn SendRequest>) -> Pending<'static, ()> {
        Box::pin(async move {
            let primary = scope.state().and_then(|state| state.primary.upgrade()).ok_or(Error::Stopped)?;
            let resource = &primary.scope().resource;
            let get = Verbs::new(resource.clone(), "").get::<DynamicObject>(scope.key().borrowed(), None)?;
            let parent = dynamic(&client.send_request(get.undecoded()).await?, resource)?;
            let mut run = Run::new(scope, client, Arc::new(parent));
            let session = run.session()?;
            run.register(&session.state);
            if session.parent.is_terminating {
                run.begin_cleanup(&session).await?;
            }
            restore_notes(&session).await
        })
    }

    /// Does what precedes the user's function. Returns `None` if there is none to call.
    pub(crate) fn begin(mut self) -> Pending<'static, Option<Begun>> {
        Box::pin(async move {
            let session = self.session()?;
            self.register(&session.state);
            let saved = match self.save_earlier_report(&session).await? {
                None => self.read_past_old_schema(&session).await?,
                saved => saved,
            };
            let begun = if session.parent.is_terminating {
                self.begin_cleanup(&session).await?
            } else {
                session.prepare_readiness().await;
                Some(Begun { function: Function::Reconciler, newer: self.store_finalizer(&session, saved).await? })
            };
            restore_notes(&session).await?;
            begun.map(|begun| self.restore_unsaved_fields(&session, begun)).transpose()
        })
    }

    /// Fails a run that would count as done, if the server has dropped a field. It is not retried, since that would be dropped too.
    pub(crate) fn fail_if_dropped(&self, verdict: Verdict) -> Verdict {
        let dropped = self.scope.progress().lock().report.dropped();
        let has_failed = verdict == Verdict::Done && self.deleted.is_none() && !dropped.is_empty();
        if has_failed { Verdict::GiveUp(dropped.to_string()) } else { verdict }
    }

    /// Shows the user's function the fields that the server keeps dropping or refusing, so that it does not repeat what they record.
    fn restore_unsaved_fields(&self, session: &Session, begun: Begun) -> Result<Begun, Error> {
        let report = self.scope.progress().lock().report.clone();
        let Some(newer) = begun.newer.as_ref().filter(|_| report.has_unsaved_fields()) else { return Ok(begun) };
        let mut parent = newer.to_json()?;
        report.restore_unsaved(&mut parent["status"]);
        Ok(Begun { newer: Some(dynamic(parent.to_string().as_bytes(), &session.primary.scope().resource)?), ..begun })
    }

    pub(super) fn session(&self) -> Result<Session, Error> {
        self.parent.session(Arc::clone(&self.scope), Arc::clone(&self.client))
    }

    pub(super) fn register(&self, state: &OperatorState) {
        state.record(self.scope.key(), |record| record.run = Some(Box::new(self.clone())));
    }

    /// Without its last report, the reconciler would repeat what that records, such as creating a resource outside the cluster.
    async fn save_earlier_report(&self, session: &Session) -> Result<Option<Obj<DynamicObject>>, Error> {
        let unsaved = session.state.record(self.scope.key(), |record| record.unsaved.take());
        let Some(UnsavedReport { mut report, was_refused, generation, .. }) =
            unsaved.map(|unsaved| *unsaved).filter(|unsaved| unsaved.parent_uid == session.parent.reference.uid)
        else {
            return Ok(None);
        };
        report.rebase(&self.parent.to_json()?["status"]);
        if !report.has_unsaved_fields() {
            return Ok(None);
        }
        self.scope.progress().lock().report = report.clone();
        match write_report(session, &*self.parent, &report, None).await {
            // After an edit, the reconciler may report other values.
            Err(error) if was_refused && is_rejection(&error) => {
                if generation != session.parent.generation && !session.parent.is_terminating {
                    self.scope.progress().lock().report = StatusReport::default();
                    return Ok(None);
                }
            }
            result => _ = result?,
        }
        read_parent(session).await.map(Some)
    }

    /// Reads the parent if the cache lacks a field that was once dropped. A watch that began before the CRD was updated goes on
    /// pruning by the old schema for some seconds, and the cache keeps that copy until the parent changes again.
    async fn read_past_old_schema(&self, session: &Session) -> Result<Option<Obj<DynamicObject>>, Error> {
        let key = self.scope.key();
        let once_dropped = session.state.record(key, |record| record.once_dropped.clone());
        if once_dropped.is_empty() {
            return Ok(None);
        }
        let hidden = once_dropped.unset_in(&self.parent.to_json()?["status"]);
        let parent = if hidden.is_empty() { None } else { Some(read_parent(session).await?) };
        session.state.record(key, |record| record.once_dropped = hidden);
        Ok(parent)
    }
}

/// Writes again the notes of created children that an edit has removed, since the reconciler may end before it applies those.
async fn restore_notes(session: &Session) -> Result<(), Error> {
    let Session { scope, state, parent, .. } = session;
    let lacks_a_note = state.record(&parent.key, |record| record.created.observe(parent));
    if !lacks_a_note || parent.is_terminating || scope.plan_entry().is_some() {
        return Ok(());
    }
    let stored = session.read_parent().await?.ok_or_else(|| session.parent_changed())?;
    match state.record(&parent.key, |record| record.created.restoration(parent, &stored)) {
        Some(patch) => session.patch_parent(&patch).await,
        None => Ok(()),
    }
}

/// The parent on the server, which must still have the spec of the cached one.
async fn read_parent(session: &Session) -> Result<Obj<DynamicObject>, Error> {
    let stored = session.read_parent().await?.ok_or_else(|| session.parent_changed())?;
    if stored["metadata"]["generation"].as_i64() != session.parent.generation {
        return Err(session.parent_changed());
    }
    dynamic(stored.to_string().as_bytes(), &session.primary.scope().resource)
}

/// Writes a report, and with `ready` also `observedGeneration`. If the server drops a field, `ready` is false and names it.
pub(super) async fn write_report(
    session: &Session,
    cached: &dyn Cached,
    report: &StatusReport,
    ready: Option<Condition>,
) -> Result<bool, Error> {
    let has_changed = send_report(session, cached, report, ready.clone()).await?;
    let written = session.scope.progress().lock().report.clone();
    if ready.is_none() || written.dropped() == report.dropped() {
        return Ok(has_changed);
    }
    Ok(send_report(session, cached, &written, ready).await? || has_changed)
}

async fn send_report(
    session: &Session,
    cached: &dyn Cached,
    report: &StatusReport,
    ready: Option<Condition>,
) -> Result<bool, Error> {
    let Some(ready_type) = &policy(session)?.ready_type else { return Ok(false) };
    let writes_generation = ready.is_some() && set_status::writes_generation(session);
    let ready = ready.map(|ready| report.dropped().override_ready(ready));
    let mut update = report.update(&session.parent, ready_type, ready);
    update.writes_generation = writes_generation;
    let rollout_condition = session.scope.progress().lock().rollout_condition.clone();
    if let Some(condition) = rollout_condition {
        update.renew(condition);
    }
    let written = set_status::write(session, update, cached).await?;
    if !written.dropped.is_empty() {
        session.state.record(&session.parent.key, |record| record.once_dropped = written.dropped.clone());
    }
    session.scope.progress().lock().report.saved(report, written.dropped);
    Ok(written.has_changed)
}

pub(super) fn policy(session: &Session) -> Result<&Policy, Error> {
    session.state.policy.as_ref().ok_or_else(|| Error::Context("the controller has no Reconciler".into()))
}

pub(super) fn dynamic(json: &[u8], resource: &Resource) -> Result<Obj<DynamicObject>, Error> {
    let object = DynamicObject::decode(json, resource).ok().and_then(Obj::of);
    object.ok_or_else(|| Error::Context(format!("the response is not an object of {resource}")))
}

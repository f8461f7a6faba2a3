//! The finalizers of a [`Run`]: stores the controller's, and removes it after the cleanup.

use super::kinds::Cached;
use super::migrate::is_rejection;
use super::rollout::creation_note;
use super::run::{AnyParent, Begun, Function, Run, dynamic, policy, write_report};
use super::session::Session;
use crate::api::adapter::Verbs;
use crate::api::finalizer::FinalizerEdit;
use crate::clock::system_wall_clock;
use crate::error::Error;
use informer_core::__private::{AfterCleanup, CREATION_NOTE, Conclusion, ROLLOUT_FIELDS, StatusReport};
use informer_core::controller::{End, Readiness};
use informer_core::object::Meta;
use informer_core::time::Duration;
use informer_core::wire::rfc3339_seconds;
use informer_core::{DynamicObject, Obj, Object};

impl Run {
    /// Adds the finalizer and removes the retired ones. Returns the parent if it is newer than the cached one.
    pub(super) async fn store_finalizer(
        &self,
        session: &Session,
        newer: Option<Obj<DynamicObject>>,
    ) -> Result<Option<Obj<DynamicObject>>, Error> {
        let policy = policy(session)?;
        let present = self.parent.finalizers();
        let missing = policy.finalizer.as_deref().filter(|name| !present.contains(name));
        let retired: Vec<_> =
            policy.retired_finalizers.iter().filter(|name| present.contains(&name.as_str())).collect();
        if missing.is_none() && retired.is_empty() {
            return Ok(newer);
        }
        let verbs = parent_verbs(session);
        let mut parent = match newer {
            Some(parent) => parent,
            None => dynamic(self.parent.to_json()?.to_string().as_bytes(), &session.primary.scope().resource)?,
        };
        // In this order, so that a renamed finalizer is never missing.
        if let Some(name) = missing {
            parent = add_finalizer(session, &verbs, &parent, name).await?;
        }
        for name in retired {
            send_edit(session, &mut FinalizerEdit::remove(&verbs, &parent, name)).await?;
        }
        Ok(Some(parent))
    }

    /// Makes this the run of a cleanup, or ends it if the parent has none of the controller's finalizers.
    pub(super) async fn begin_cleanup(&mut self, session: &Session) -> Result<Option<Begun>, Error> {
        let policy = policy(session)?;
        let key = &session.parent.key;
        let is_ours = |name: &str| policy.finalizers().any(|own| own == name);
        let cached = self.parent.finalizers();
        // A transform may have dropped the list. The cache may also still show a finalizer that was removed.
        let may_have =
            policy.finalizers().next().is_some() && (cached.is_empty() || cached.iter().copied().any(is_ours));
        let live = if may_have { session.read_parent().await? } else { None };
        let live = live.map(|live| dynamic(live.to_string().as_bytes(), &session.primary.scope().resource));
        let live = live.transpose()?;
        if !live.as_ref().is_some_and(|live| live.metadata().finalizers().any(is_ours)) {
            session.state.record(key, |record| record.run = None);
            let others = if may_have { live.iter().flat_map(AnyParent::finalizers).collect() } else { cached };
            return self.report_other_finalizers(session, &others).await.map(|()| None);
        }
        self.deleted = live;
        self.register(&session.state);
        let now = session.controller()?.now();
        session.state.record(key, |record| record.cleanup_since = record.cleanup_since.or(Some(now)));
        if policy.finalizer.is_none() {
            self.scope.progress().lock().end = Some(End::complete());
            return Ok(None);
        }
        Ok(Some(Begun { function: Function::Cleanup, newer: self.deleted.clone() }))
    }

    /// Nothing reconciles this parent any more, so it must not look healthy.
    async fn report_other_finalizers(&self, session: &Session, finalizers: &[&str]) -> Result<(), Error> {
        if finalizers.is_empty() {
            return Ok(());
        }
        let message = format!("it is being deleted, and waits for the finalizer {}", finalizers.join(" and "));
        let ready = Readiness::in_progress("Terminating", message).into();
        match write_report(session, &*self.parent, &StatusReport::default(), Some(ready)).await {
            Err(error) if error.is_not_found() => Ok(()),
            result => result.map(drop),
        }
    }

    /// Removes the finalizers if the cleanup is complete or past its deadline. Returns true if it did.
    pub(super) async fn end_cleanup(
        &self,
        session: &Session,
        parent: &Obj<DynamicObject>,
        conclusion: &Conclusion,
    ) -> Result<bool, Error> {
        let policy = policy(session)?;
        let controller = session.controller()?;
        let key = &session.parent.key;
        let since = session.state.record(key, |record| record.cleanup_since);
        let tried_for = since.map(|since| controller.now().since(since)).unwrap_or_default();
        match conclusion.after_cleanup(policy.cleanup_deadline, deleted_for(parent)?, tried_for) {
            AfterCleanup::RemoveFinalizer => {}
            AfterCleanup::GiveUp(warning) => session.warn("CleanupAbandoned", "Cleanup", &warning).await,
            AfterCleanup::Wait(None) => return Ok(false),
            AfterCleanup::Wait(Some(left)) => {
                controller.enqueue_after(key.clone(), left);
                return Ok(false);
            }
        }
        let verbs = parent_verbs(session);
        for name in policy.finalizers() {
            send_edit(session, &mut FinalizerEdit::remove(&verbs, parent, name)).await?;
        }
        Ok(true)
    }
}

fn parent_verbs(session: &Session) -> Verbs {
    Verbs::new(session.primary.scope().resource.clone(), &session.parent.manager)
}

/// Also stores the creation note of a new parent, unless the server refuses that.
async fn add_finalizer(
    session: &Session,
    verbs: &Verbs,
    parent: &Obj<DynamicObject>,
    name: &str,
) -> Result<Obj<DynamicObject>, Error> {
    // A second controller of the same parents must not replace the note of the first.
    let has_note = parent.metadata().annotation(CREATION_NOTE).is_some();
    if let Some(note) = creation_note(session).filter(|_| !has_note) {
        let mut edit = FinalizerEdit::add_declared(verbs, parent, name).with_annotation(CREATION_NOTE, &note);
        match send_edit(session, &mut edit).await {
            Err(error) if is_rejection(&error) => {}
            result => {
                result?;
                let noted = edit.into_object();
                session.scope.progress().lock().rollout_parent = Some(noted.masked(ROLLOUT_FIELDS)?);
                return Ok(noted);
            }
        }
    }
    let mut edit = FinalizerEdit::add_declared(verbs, parent, name);
    send_edit(session, &mut edit).await?;
    Ok(edit.into_object())
}

async fn send_edit(session: &Session, edit: &mut FinalizerEdit<'_, DynamicObject>) -> Result<(), Error> {
    while let Some(operation) = edit.operation()? {
        let decode = operation.decoder();
        edit.record(session.send(operation).await.and_then(|body| decode(&body)))?;
    }
    Ok(())
}

fn deleted_for(parent: &Obj<DynamicObject>) -> Result<Duration, Error> {
    let start = parent.to_json()?["metadata"]["deletionTimestamp"].as_str().and_then(rfc3339_seconds);
    Ok(start.map(|start| system_wall_clock().saturating_sub(Duration::from_secs(start))).unwrap_or_default())
}

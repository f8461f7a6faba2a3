//! Implements `cx.set_status`.

use super::host::Reconcile;
use super::kinds::Cached;
use super::migrate::is_rejection;
use super::progress::Admission;
use super::records::{Seen, StatusRecord};
use super::response::decode;
use super::run::write_report;
use super::session::{MAX_CONFLICTS, Pending, Session};
use crate::api::PatchType;
use crate::api::adapter::Verbs;
use crate::clock::system_wall_clock;
use crate::error::Error;
use crate::observe::Observed;
use crate::sync::atomic::Ordering;
use informer_core::__private::{
    DroppedFields, HELD, ParentMigration, Refusal, Rival, StatedFields, StatusDigest, StatusFight, StatusReport,
    StatusSource, StatusStep, StatusTurn, StatusUpdate, StatusWrite,
};
use informer_core::DynamicObject;
use informer_core::object::Condition;
use informer_core::wire::rfc3339;
use serde_json::Value;

/// Starts a call. It is not generic, so that the future is not compiled in the user's crate.
pub(crate) fn start(
    session: Result<Session, Error>,
    fields: &dyn erased_serde::Serialize,
    conditions: Vec<Condition>,
    cached: Box<dyn Cached>,
) -> Pending<'static, bool> {
    let call = session.and_then(|session| {
        let parent = &session.parent;
        let update = StatusUpdate::new(&fields, conditions.clone(), parent.generation, &parent.manager);
        Ok((update.map_err(|why| Error::Context(format!("invalid status: {why}")))?, session))
    });
    Box::pin(async move {
        let (mut update, session) = call?;
        if session.state.policy.is_none() {
            session.read_wanted_schemas().await;
            update.writes_generation = writes_generation(&session);
            return write(&session, update, &*cached).await.map(|written| written.has_changed);
        }
        let stored = cached.to_json()?;
        let report = report(Some(&*session.scope), |report| {
            report.state(&stored["status"], &update);
            for condition in conditions {
                report.add_condition(condition);
            }
            Ok(report.clone())
        })?;
        write_report(&session, &*cached, &report, None).await
    })
}

/// Gives access to what a `Reconciler`'s function has reported. An error fails the reconcile, even if it is ignored.
pub(crate) fn report<R>(
    scope: Option<&dyn Reconcile>,
    access: impl FnOnce(&mut StatusReport) -> Result<R, String>,
) -> Result<R, Error> {
    let refused = |why: &str| Error::Context(format!("cannot report a status: {why}"));
    let scope = scope.ok_or_else(|| refused("the context has no controller; use informer-testkit"))?;
    let state = scope.state();
    let mut progress = scope.progress().lock();
    let result = match state.as_ref().and_then(|state| state.policy.as_ref()) {
        None => Err(refused("the controller was not started with Controller::reconcile; use set_status")),
        Some(policy) if policy.ready_type.is_none() => Err(refused("the controller has without_status")),
        Some(_) if progress.has_ended => Err(refused("the reconcile has ended")),
        Some(_) => access(&mut progress.report).map_err(|why| refused(&why)),
    };
    result.inspect_err(|error| progress.fail(error))
}

/// False if `observedGeneration` is another controller's, or would say that a held edit was acted on.
pub(super) fn writes_generation(session: &Session) -> bool {
    // A `Reconciler` always writes `Ready`, which says that.
    let is_held = session.state.policy.is_none()
        && matches!(&session.scope.progress().lock().admission, Admission::Refused { obstacle: Some(obstacle), .. } if obstacle.reason() == HELD);
    session.state.writes_generation && !is_held
}

/// The result of [`write`].
#[derive(Default)]
pub(super) struct Written {
    pub(super) has_changed: bool,
    pub(super) dropped: DroppedFields,
}

/// Sends the requests that `update` needs.
pub(super) async fn write(session: &Session, update: StatusUpdate, cached: &dyn Cached) -> Result<Written, Error> {
    let uid = &session.parent.reference.uid;
    let fingerprint = Some(update.fingerprint());
    let last = session.state.record(&session.parent.key, |record| record.status.clone());
    let last = last.filter(|last| last.seen.has_uid(uid));
    if last.is_none() {
        session.state.record(&session.parent.key, |record| record.status_fight = StatusFight::default());
    }
    let is_behind_own_write =
        session.scope.progress().lock().parent_version.as_ref().is_some_and(|own| cached.identity().1.is_before(own));
    // The cache may still show the status from before the last write.
    let is_behind = is_behind_own_write || last.as_ref().is_some_and(|last| last.seen.is_after(cached));
    let may_be_stale = is_behind || last.as_ref().is_some_and(|last| last.fingerprint != fingerprint);
    let is_unchanged = last.as_ref().is_some_and(|last| last.seen.is(cached, &*session.primary));
    if !may_be_stale && is_unchanged {
        return Ok(Written::default());
    }

    let mut verbs = Verbs::new(session.primary.scope().resource.clone(), &update.manager);
    verbs.force = true;
    let cached = cached.to_json()?;
    let digest = last.as_ref().and_then(|last| last.digest).filter(|_| !is_behind);
    let has_migrated = last.as_ref().is_some_and(|last| last.has_migrated);
    let fields = last.and_then(|last| last.fields);
    let write = StatusWrite::new(update, fields.as_ref(), &cached, rfc3339(system_wall_clock().as_secs()));
    let mut call = Call { session, verbs, write, fields, has_changed: false, rival: None, has_migrated };
    if !may_be_stale && call.write.is_settled(&cached) && !call.is_migration_due(&cached) {
        call.finish(&cached, fingerprint, digest);
        return Ok(Written::default());
    }
    // A migration writes all `managedFields`, and the digest covers only those of the status.
    let digest = digest.filter(|_| !call.is_migration_due(&cached));
    let confirmed = digest.and_then(|digest| digest.confirm(cached, &call.session.primary.scope().resource));
    let mut dropped = session.scope.progress().lock().report.dropped();
    if let Some(stored) = call.converge(confirmed).await? {
        dropped = call.write.dropped_fields(&stored, &session.primary.scope().resource);
        if dropped.is_empty() || session.state.policy.is_none() {
            call.finish(&stored, fingerprint, Some(StatusDigest::of(&stored)));
        } else {
            // A `Reconciler` sends them again, so that they are stored once the CRD has them.
            call.remember(&stored, None, None);
        }
        warn_once(session, &dropped)?;
    }
    call.count_repair()?;
    Ok(Written { has_changed: call.has_changed, dropped })
}

fn warn_once(session: &Session, dropped: &DroppedFields) -> Result<(), Error> {
    if !dropped.is_empty() && !session.state.has_reported_dropped_fields.swap(true, Ordering::Relaxed) {
        let subject = format!("{} {}", session.primary.scope().resource, session.parent.key);
        session.controller()?.observe(&Observed::Ignored(&format!("{subject}: {dropped}. This is reported once")));
    }
    Ok(())
}

/// Sends the requests that a [`StatusWrite`] asks for.
struct Call<'a> {
    session: &'a Session,
    verbs: Verbs,
    write: StatusWrite,
    /// Those of the last successful call.
    fields: Option<StatedFields>,
    has_changed: bool,
    /// The change that this call repairs.
    rival: Option<Rival>,
    /// Our own entries are migrated only once, so that two writers with different API versions cannot take turns for ever.
    has_migrated: bool,
}

impl Call<'_> {
    /// Returns the object with the wanted status, or `None` if it is gone or the write has to wait. `known` replaces the first read.
    async fn converge(&mut self, mut known: Option<Value>) -> Result<Option<Value>, Error> {
        let mut conflicts = 0;
        loop {
            if known.is_none() {
                known = self.session.read_parent().await?;
            }
            let Some(live) = known.take() else { return Ok(None) };
            if !self.take_turn(&live)? {
                return Ok(None);
            }
            match self.send_steps(live).await {
                Err(error) if error.is_conflict() && conflicts < MAX_CONFLICTS => conflicts += 1,
                Err(error) if error.has_status(404) => {
                    let Some(_) = self.session.read_parent().await? else { return Ok(None) };
                    let resource = &self.session.primary.scope().resource;
                    return Err(Error::Context(format!("{resource} has no status subresource; enable it in the CRD")));
                }
                result => return result.map(Some),
            }
        }
    }

    /// Returns false, and schedules another reconcile, if the write is a repair that has to wait.
    fn take_turn(&mut self, live: &Value) -> Result<bool, Error> {
        let controller = self.session.controller()?;
        let key = &self.session.parent.key;
        let now = controller.now();
        self.rival = None;
        match self.session.state.record(key, |record| record.status_fight.turn(now, &self.write, live)) {
            StatusTurn::Write => {}
            StatusTurn::Repair(rival) => self.rival = Some(rival),
            StatusTurn::Wait(delay) => {
                self.remember(live, None, None);
                controller.enqueue_after(key.clone(), delay);
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn count_repair(&mut self) -> Result<(), Error> {
        let Some(rival) = self.rival.take().filter(|_| self.has_changed) else { return Ok(()) };
        let Session { parent, state, .. } = self.session;
        let controller = self.session.controller()?;
        let now = controller.now();
        let description = rival.to_string();
        if state.record(&parent.key, |record| record.status_fight.repaired(now, parent.generation, rival)) {
            let key = &parent.key;
            controller.observe(&Observed::StatusRewritten { controller: controller.name(), key, rival: &description });
        }
        Ok(())
    }

    fn is_migration_due(&self, object: &Value) -> bool {
        let Session { parent, primary, .. } = self.session;
        !self.has_migrated && ParentMigration::is_due(object, &primary.scope().resource.api_version(), &parent.manager)
    }

    /// Returns the migrated object, or `None` if nothing was written.
    async fn migrate(&mut self, live: &Value) -> Result<Option<Value>, Error> {
        // A plan would list it as a change.
        if self.session.scope.plan_entry().is_some() {
            return Ok(None);
        }
        self.remember(live, None, None);
        let migrated = self.session.migrate_parent(live).await?;
        self.has_migrated = true;
        Ok(migrated)
    }

    /// Sends at most one patch of the status, and one successful claim before and after it.
    async fn send_steps(&mut self, mut live: Value) -> Result<Value, Error> {
        if self.is_migration_due(&live) {
            live = self.migrate(&live).await?.unwrap_or(live);
        }
        let mut source = StatusSource::Read;
        let mut is_patched = false;
        let mut has_tried_remedy = false;
        loop {
            match self.write.next(&live, source) {
                StatusStep::Done => return Ok(live),
                StatusStep::Patch(patch) => {
                    live = self.send(&live, PatchType::Merge, &patch).await?;
                    source = StatusSource::Patch;
                    is_patched = true;
                }
                StatusStep::Claim(claim) => {
                    match self.send(&live, PatchType::Apply, &claim).await {
                        Err(Error::Api(error)) if matches!(error.refusal, Refusal::DroppedVersion) => {
                            if !std::mem::replace(&mut has_tried_remedy, true)
                                && let Some(migrated) = self.migrate(&live).await?
                            {
                                live = migrated;
                                continue;
                            }
                        }
                        // A server or an object that does not allow an apply must not block the status.
                        Err(error) if is_rejection(&error) => {
                            tracing::debug!("cannot take ownership of status fields: {error}");
                        }
                        response => live = response?,
                    }
                    if is_patched {
                        return Ok(live);
                    }
                    source = StatusSource::Claim;
                }
            }
        }
    }

    async fn send(&mut self, live: &Value, kind: PatchType, body: &Value) -> Result<Value, Error> {
        self.remember(live, None, None);
        let operation =
            self.verbs.patch::<DynamicObject>(self.session.parent.key.borrowed(), Some("status"), kind, body)?;
        let response: Value = decode(&self.session.send(operation).await?)?;
        self.has_changed |= response["status"] != live["status"];
        Ok(response)
    }

    /// Records that `object` has the wanted status.
    fn finish(&mut self, object: &Value, fingerprint: Option<u64>, digest: Option<StatusDigest>) {
        self.fields = self.write.stated_fields().or(self.fields.take());
        self.remember(object, fingerprint, digest);
        self.session.state.record(&self.session.parent.key, |record| record.status_fight.stated(&self.write));
    }

    fn remember(&self, object: &Value, fingerprint: Option<u64>, digest: Option<StatusDigest>) {
        let Session { parent, primary, state, .. } = self.session;
        let version = object["metadata"]["resourceVersion"].as_str().unwrap_or_default();
        let seen = Seen::new(&parent.reference.uid, version, &**primary);
        let status =
            StatusRecord { seen, fingerprint, digest, fields: self.fields.clone(), has_migrated: self.has_migrated };
        state.record(&parent.key, |record| record.status = Some(status));
    }
}

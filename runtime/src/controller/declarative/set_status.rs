//! Implements `cx.set_status`.

use super::kinds::Cached;
use super::records::Seen;
use super::session::{Header, MAX_CONFLICTS, Pending, Revision, SendRequest, Session, decode};
use crate::api::PatchType;
use crate::api::adapter::Verbs;
use crate::clock::system_wall_clock;
use crate::controller::Context;
use crate::error::Error;
use informer_core::__private::{StatusStep, StatusUpdate};
use informer_core::object::Condition;
use informer_core::wire::rfc3339;
use informer_core::{DynamicObject, Obj, Object};
use serde::Serialize;
use serde_json::Value;

/// Implements `ContextExt::set_status`.
pub fn set_status<T: Object + Serialize>(
    cx: &Context<T>,
    parent: &Obj<T>,
    fields: impl Serialize,
    conditions: Vec<Condition>,
    client: Box<dyn SendRequest>,
) -> Pending<'static, bool> {
    let call = Session::new(cx, parent, client).and_then(|session| {
        let update = StatusUpdate::new(&fields, conditions, session.parent.generation, &session.parent.manager);
        let mut update = update.map_err(|why| Error::Context(format!("invalid status: {why}")))?;
        update.writes_generation = session.state.writes_generation;
        Ok((update, session))
    });
    let newer = cx
        .get(&parent.key())
        .filter(|cached| cached.uid() == parent.uid() && parent.version().is_before(&cached.version()));
    Box::pin(write(call, Box::new(newer.unwrap_or_else(|| parent.clone()))))
}

async fn write(call: Result<(StatusUpdate, Session), Error>, cached: Box<dyn Cached>) -> Result<bool, Error> {
    let (update, session) = call?;
    let (key, uid, resource) = (&session.parent.key, &session.parent.reference.uid, &session.primary.scope().resource);
    let (fingerprint, now) = (update.fingerprint(), rfc3339(system_wall_clock().as_secs()));
    let mut version = cached.identity().1.to_string();
    let remember = |version: &str, fingerprint: Option<u64>| {
        session
            .state
            .record(key, |record| record.status = Some((Seen::new(uid, version, &*session.primary), fingerprint)));
    };
    let is_behind =
        session.scope.progress.lock().parent_version.as_ref().is_some_and(|own| cached.identity().1.is_before(own));
    let mut step = match session.state.record(key, |record| record.status.clone()).filter(|(seen, _)| seen.has_uid(uid))
    {
        _ if is_behind => StatusStep::Read,
        // The cache may still show the status from before the last write.
        Some((seen, last)) if last != Some(fingerprint) || seen.is_after(&*cached) => StatusStep::Read,
        Some((seen, _)) if seen.is(&*cached, &*session.primary) => return Ok(false),
        Some(_) | None => update.step(cached.to_json()?, &now),
    };
    let (verbs, mut conflicts, mut was_not_found) = (Verbs::new(resource.clone(), &update.manager), 0, false);
    loop {
        step = match step {
            StatusStep::Done => {
                remember(&version, Some(fingerprint));
                return Ok(false);
            }
            StatusStep::Read => {
                let live = session.get::<Value>(resource, key).await?;
                let Some(live) = live.filter(|live| live["metadata"]["uid"] == *uid) else { return Ok(false) };
                if was_not_found {
                    return Err(Error::Context(format!("{resource} has no status subresource; enable it in the CRD")));
                }
                version = live["metadata"]["resourceVersion"].as_str().unwrap_or_default().into();
                update.patch(&live, &now).map_or(StatusStep::Done, StatusStep::Patch)
            }
            StatusStep::Patch(patch) => {
                remember(&version, None);
                match session
                    .send(verbs.patch::<DynamicObject>(key.borrowed(), Some("status"), PatchType::Merge, &patch)?)
                    .await
                {
                    Err(error) if error.is_conflict() && conflicts < MAX_CONFLICTS => conflicts += 1,
                    Err(Error::Api(refused)) if refused.status.code == 404 => was_not_found = true,
                    response => {
                        let Header::<Revision> { metadata } = decode(&response?)?;
                        remember(&metadata.resource_version, Some(fingerprint));
                        return Ok(metadata.resource_version != version);
                    }
                }
                StatusStep::Read
            }
        };
    }
}

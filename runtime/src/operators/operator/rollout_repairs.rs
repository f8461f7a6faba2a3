//! The repairs that belong to a rollout: a waiting parent's deleted child, and a StatefulSet's stuck Pod.

use super::applied::ChildState;
use super::progress::Admission;
use super::response::decode;
use super::session::Session;
use crate::api::{ListOptions, PatchType};
use crate::error::Error;
use crate::observe::ChildAction;
use informer_core::__private::{Deletion, Proof, StuckPod, child_id, restoration, stuck_pod_selector};
use informer_core::{DynamicObject, Key, Resource};
use serde_json::Value;

pub(crate) const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");

/// Creates the missing children of a waiting parent that its reconciler has not reached, as they were before their deletion.
pub(super) async fn restore_missing_children(session: &Session) -> Result<(), Error> {
    let Session { parent, scope, state, .. } = session;
    let (missing, stated) = {
        let progress = scope.progress().lock();
        let Admission::Refused { missing, .. } = &progress.admission else { return Ok(()) };
        (missing.clone(), progress.stated.clone())
    };
    if missing.is_empty() {
        return Ok(());
    }
    for (kind, key, deleted) in state.record(&parent.key, |record| record.deleted_children())? {
        let resource = state.kinds[kind].resource();
        let is_missing =
            missing.contains(&child_id(&parent.key, resource, &key)) && !stated.contains_key(&(kind, key.clone()));
        let Some(body) = restoration(&deleted, resource, parent).filter(|_| is_missing) else { continue };
        session.confirm_parent().await?;
        match session.patch(resource, &key, PatchType::Apply, &body).await {
            // It exists again.
            Err(error) if error.is_conflict() => {}
            result => {
                result?;
                let reason = "it was deleted while its parent waits for a rollout, and is as before".into();
                session.report(ChildAction::Repaired, resource, &key, reason);
            }
        }
    }
    Ok(())
}

/// Deletes a Pod that keeps `child` from being updated, if that is a StatefulSet and the rollout allows it.
pub(super) async fn replace_stuck_pod(session: &Session, child: &ChildState) -> Result<(), Error> {
    let is_allowed = session.state.fleet.as_ref().is_some_and(|fleet| fleet.rules.replaces_stuck_pods());
    let is_stateful_set = child.resource.group == "apps" && child.resource.kind == "StatefulSet";
    if !is_allowed || !is_stateful_set || session.scope.plan_entry().is_some() || session.parent.is_terminating {
        return Ok(());
    }
    let Some(selector) = stuck_pod_selector(&child.object()?) else { return Ok(()) };
    let verbs = session.verbs(&PODS);
    let options = ListOptions::default().labels(selector.parse()?);
    let list: Value =
        decode(&session.send(verbs.list::<DynamicObject>(child.key.namespace(), &options, None)?).await?)?;
    let Some(set) = session.get(&child.resource, &child.key).await? else { return Ok(()) };
    let pods = list["items"].as_array().map_or(&[][..], Vec::as_slice);
    let Some((pod, proof)) = StuckPod::find(&set, pods) else { return Ok(()) };

    let deletion = Deletion::new(pod, Proof::Stuck(proof), session.confirm_parent().await?);
    let key = Key::new(child.key.namespace(), pod["metadata"]["name"].as_str().unwrap_or_default());
    session.delete(&verbs, &key, &deletion).await?;
    session.report(ChildAction::Deleted, &PODS, &key, deletion.reason);
    Ok(())
}

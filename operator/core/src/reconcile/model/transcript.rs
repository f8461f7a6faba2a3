//! The words in which a recording has the machine's outputs.
//!
//! They are those of the API server and of the user, and never the name or the `Debug` of a library type. So a rename
//! changes only the patterns here, and two requests that the runtime sends alike read alike.

use super::driver::Run;
use super::server::Kind;
use crate::children::{ApplyRequest, Deletion, Dependents, PatchFormat, Purpose};
use crate::controller::echoes::StatusChange;
use crate::reconcile::{Cached, Caches, ChildEffect, Failure, Limitation, Notice, PODS, Request};
use informer_core::controller::Verdict;
use informer_core::object::{Key, Resource};
use informer_core::time::Duration;
use serde_json::{Value, json};
use std::format;
use std::prelude::rust_2024::*;

pub(super) fn request(run: &Run, request: &Request) -> String {
    let parent = path(&run.informers.rules().parents, &run.cached.key().to_key());
    match request {
        Request::Child { kind, key, request } => child_request(&parent, &child_path(*kind, key), request),
        Request::Share { kind, key, manager, body } => {
            format!("PATCH {} apply as {manager} without force {}", child_path(*kind, key), sorted(body))
        }
        Request::GetParent => format!("GET {parent}"),
        Request::ReadParent => format!("GET {parent} or reuse the last write"),
        Request::GetNamespace => format!("GET /api/v1/namespaces/{}", run.cached.key().namespace()),
        Request::PatchParent(body) => patch(&parent, PatchFormat::Merge, "", body),
        Request::ProbeParent(body) => patch(&parent, PatchFormat::Merge, " dry run", body),
        Request::PatchStatus(format, body) => patch(&format!("{parent}/status"), *format, "", body),
        Request::AddFinalizer { parent: seen, name, note } => {
            let (uid, version) = seen.identity();
            format!("PATCH {parent} of {uid} at {} add finalizer {name} with {}", version.as_str(), json!(note))
        }
        Request::RemoveFinalizers { parent: seen, names } => {
            let (uid, version) = seen.identity();
            format!("PATCH {parent} of {uid} at {} remove finalizers {}", version.as_str(), json!(names))
        }
        Request::List { resource, namespace, labels, fields, may_be_stale } => {
            let version = if *may_be_stale { "&resourceVersion=0" } else { "" };
            format!("GET {}?labelSelector={labels}&fieldSelector={fields}{version}", resource.path(Some(namespace)))
        }
        Request::DeletePod(key, deletion) => delete(&path(&PODS, key), "", deletion),
        Request::ReadSchemas(kinds) => {
            format!("GET the schemas of {}", Value::from_iter(kinds.iter().map(|kind| kind_name(*kind))))
        }
        Request::Warn { reason, action, message } => format!("EVENT {reason} {action} {}", json!(message)),
    }
}

fn child_request(parent: &str, child: &str, request: &ApplyRequest) -> String {
    match request {
        ApplyRequest::ReadCache | ApplyRequest::GetChild => format!("GET {child}"),
        ApplyRequest::GetParent => format!("GET {parent}"),
        ApplyRequest::GetFormerParent(former) => format!("GET {}", path(&former.resource, &former.key)),
        ApplyRequest::FindFormerParent(uid) => format!("GET the parent {uid} of {child}"),
        ApplyRequest::GetSchema { max_age } => format!("GET the schema of {child} within {}", seconds(*max_age)),
        ApplyRequest::Patch { format, purpose, body } => {
            let options = match purpose {
                Purpose::Write => "",
                Purpose::Repair => " as the repair manager",
                Purpose::Rehearsal => " strict dry run",
                Purpose::Probe => " lax dry run",
                Purpose::Addition => " lax dry run as the repair manager",
            };
            patch(child, *format, options, body)
        }
        ApplyRequest::DryRunCreate(body) => format!("POST {child} strict dry run {}", sorted(body)),
        ApplyRequest::PatchParent(body) => patch(parent, PatchFormat::Merge, "", body),
        ApplyRequest::Delete(deletion) => delete(child, "", deletion),
        ApplyRequest::DryRunDelete(deletion) => delete(child, " dry run", deletion),
    }
}

fn patch(path: &str, format: PatchFormat, options: &str, body: &Value) -> String {
    let format = match format {
        PatchFormat::Apply => "apply",
        PatchFormat::Merge => "merge",
        PatchFormat::Json => "json",
    };
    format!("PATCH {path} {format}{options} {}", sorted(body))
}

/// The reason is not sent. The notice about the deletion has it.
fn delete(path: &str, options: &str, Deletion { uid, version, dependents, .. }: &Deletion) -> String {
    let policy = match dependents {
        Dependents::Delete => "Background",
        Dependents::Orphan => "Orphan",
    };
    format!("DELETE {path} of {uid} at {version} {policy}{options}")
}

pub(super) fn notice(notice: &Notice) -> String {
    match notice {
        Notice::RunAfter(delay) => format!("TIMER reconcile after {}", seconds(*delay)),
        Notice::FollowUpAfter(delay) => format!("TIMER follow up after {}", seconds(*delay)),
        Notice::UrgentRetry => "NOTICE a retry is urgent".into(),
        Notice::CleanupAbandoned => "NOTICE cleanup abandoned".into(),
        Notice::ChildChanged { effect, kind, key, reason } => {
            let effect = match effect {
                ChildEffect::Deleted => "deleted",
                ChildEffect::Recreated => "recreated",
                ChildEffect::Adopted => "adopted",
                ChildEffect::Repaired => "repaired",
            };
            format!("NOTICE {effect} {kind} {key} {}", json!(reason))
        }
        Notice::ChildRewritten { kind, key, rival } => {
            format!("NOTICE rewritten {} against {}", child_path(*kind, key), json!(rival))
        }
        Notice::StatusChanged(StatusChange { field, may_be_clock }) => {
            format!("NOTICE changed {field}{}", if *may_be_clock { ", perhaps a clock" } else { "" })
        }
        Notice::StatusRewritten { rival } => format!("NOTICE status rewritten against {}", json!(rival)),
        Notice::Unsaved(fields) => format!("NOTICE not stored {}", sorted(fields)),
        Notice::Mistake(warning) => format!("NOTICE warning {}", json!(warning)),
        Notice::Limited(limitation, message) => format!("NOTICE once for {} {}", subject(*limitation), json!(message)),
        Notice::CreatesChild { kind, is_upgrade } => {
            format!("NOTICE creates a {}{}", kind_name(*kind), if *is_upgrade { " in an upgrade" } else { "" })
        }
        Notice::LeftRevision(revision) => format!("NOTICE left revision {revision}"),
        Notice::RolloutChanged(state) => format!("NOTICE rollout {} {}", state.phase.name(), json!(state.message())),
        Notice::Planned(..) => unreachable!("the model has no plans"),
        Notice::PlanWarning(object, warning) => format!("PLAN {object} {}", json!(warning)),
        Notice::PlanIncomplete(reason) => format!("PLAN incomplete {}", json!(reason)),
        Notice::PlanPaused => "PLAN paused".into(),
        Notice::PlanHeld => "PLAN held".into(),
        Notice::PlanCleanupDeferred => "PLAN cleanup deferred".into(),
    }
}

fn subject(limitation: Limitation) -> String {
    match limitation {
        Limitation::DroppedFields => "dropped fields".into(),
        Limitation::UnchangedRevision => "an unchanged revision".into(),
        Limitation::Migration => "a refused migration".into(),
        Limitation::OwnedPassword => "a password with an owner".into(),
        Limitation::UnrecordedInstallation => "a refused record of the installation".into(),
        Limitation::HiddenOwners(kind) => format!("the hidden owners of {}", kind_name(kind)),
    }
}

/// The error that a call returns to the user's code.
pub(super) fn failure(failure: &Failure) -> String {
    let class = match failure {
        Failure::Driver(_) => "request",
        Failure::Refused(_) => "refused",
        Failure::TryAgain(_) => "try again",
        Failure::NameTaken(_) => "name taken",
        Failure::NotInstalled(_) => "not installed",
    };
    format!("ERROR {class} {}", json!(failure.to_string()))
}

pub(super) fn verdict(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Done => "END done".into(),
        Verdict::RequeueAfter(delay) => format!("END requeue after {}", seconds(*delay)),
        Verdict::Retry(error) => format!("END retry {}", json!(error)),
        Verdict::RetryAfter(error, delay) => format!("END retry after {} {}", seconds(*delay), json!(error)),
        Verdict::GiveUp(error) => format!("END give up {}", json!(error)),
        Verdict::Panicked(message) => format!("END panicked {}", json!(message)),
        Verdict::Unanswered => "END dropped".into(),
        Verdict::CutShort(timeout) => format!("END timed out after {}", seconds(*timeout)),
        _ => unreachable!("the model does not know {verdict:?}"),
    }
}

pub(super) fn watch(kind: Kind, key: &Key) -> String {
    format!("WATCH {}", path(&kind.resource(), key))
}

/// The timer that judging a child has set.
pub(super) fn readiness_timer(parent: &Key, delay: Duration) -> String {
    format!("TIMER judge the children of {parent} after {}", seconds(delay))
}

fn path(resource: &Resource, key: &Key) -> String {
    format!("{}/{}", resource.path(Some(key.namespace())), key.name())
}

fn child_path(kind: usize, key: &Key) -> String {
    path(&Kind::ALL[kind].resource(), key)
}

fn kind_name(kind: usize) -> String {
    Kind::ALL[kind].resource().kind.into()
}

fn seconds(duration: Duration) -> String {
    format!("{} s", duration.as_secs_f64())
}

/// The order of members means nothing to the server, and depends on serde_json's feature `preserve_order`.
fn sorted(body: &Value) -> String {
    let mut body = body.clone();
    body.sort_all_objects();
    serde_json::to_string(&body).unwrap()
}

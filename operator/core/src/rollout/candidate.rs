//! [`Candidate`]: a snapshot of a parent and its children, from which the rollout's decision is made.

use super::creation::{CREATION_NOTE, created_at};
use super::notes::{NotedChild, Notes};
use super::state::{RolloutPhase, RolloutState, UNKNOWN_REVISION};
use super::{CANARY, ROLLOUT_ANNOTATION};
use crate::children::{content_hash, is_built_in_group, is_workload};
use crate::field_mask::FieldMask;
use crate::readiness::{IN_PROGRESS, NOT_APPLIED, POD_PROBLEM, RECONCILE_FAILED};
use crate::ready_notes::ReadyNotes;
use crate::view::{ConditionView, WorkloadView, condition, metadata};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Resource;
use serde_json::Value;

const METADATA_FIELDS: FieldMask = FieldMask(&[
    ("annotations", FieldMask(&[(ROLLOUT_ANNOTATION, FieldMask::ALL), (CREATION_NOTE, FieldMask::ALL)])),
    ("labels", FieldMask(&[(ROLLOUT_ANNOTATION, FieldMask::ALL)])),
    ("generation", FieldMask::ALL),
    ("resourceVersion", FieldMask::ALL),
    ("uid", FieldMask::ALL),
]);

/// What the rules read of a parent.
pub const ROLLOUT_FIELDS: FieldMask =
    FieldMask(&[("metadata", METADATA_FIELDS), ("status", FieldMask(&[("conditions", FieldMask::ALL)]))]);

pub(crate) const ROLLOUT_CHILD_FIELDS: FieldMask =
    FieldMask(&[("metadata", CHILD_METADATA_FIELDS), ("spec", FieldMask(&[("replicas", FieldMask::ALL)]))]);

const CHILD_METADATA_FIELDS: FieldMask =
    FieldMask(&[("annotations", FieldMask(&[("informer-child", FieldMask::ALL)])), ("managedFields", FieldMask::ALL)]);

#[derive(Clone, Debug, Default)]
pub struct Candidate {
    // `new` reads these from the parent.
    pub state: Option<RolloutState>,
    pub(super) uid: String,
    pub(super) version: String,
    pub(super) generation: Option<i64>,
    /// The revision in its [creation note](super::creation), as long as it has no state.
    pub(super) created_at: Option<String>,
    /// Its rollout condition has the reason `Complete`, but another client has changed the status from `True`.
    pub(super) is_condition_overwritten: bool,
    annotation: String,
    pub(super) is_canary: bool,
    ready: Value,
    ready_notes_say_waiting: bool,
    /// See [`ReadyNotes::workloads`]. `add_kind` takes its entries.
    applied_workloads: BTreeMap<String, usize>,

    // `add_kind` sets these from the controller's kinds of children. A custom kind may not run Pods after all.
    has_workload_kind: bool,
    has_built_in_workload_kind: bool,
    /// The sum of `applied_workloads` for these kinds. A release may have dropped another.
    expected_workloads: usize,

    // The reconcile sets these.
    /// Its children in the cache, and those that this reconcile has applied.
    pub children: Vec<StoredChild>,
    /// A child is between its deletion and its creation.
    pub is_recreating: bool,
    /// One of its PVCs is being deleted, so its Pods must stay as they are.
    pub has_deleted_claim: bool,
    /// How the administrator names it, as in `databases.example.com orders -n shop`.
    pub kubectl_name: String,
    /// This reconcile has found a child missing that cannot be created again.
    pub(crate) has_lost_child: bool,
    pub(crate) changed_inputs: Vec<ChangedInput>,
    pub(crate) restarts: Restarts,
}

/// An object that has changed since a reconcile last acted on it.
#[derive(Clone, Debug)]
pub(crate) struct ChangedInput {
    pub(crate) id: String,
    /// This reconcile has come far enough to read it.
    pub(crate) was_read: bool,
    pub(crate) is_missing: bool,
}

/// What the Pods of a parent show. Of its workloads, the greatest value counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Restarts {
    #[default]
    NotRead,
    /// They may not be listed, or are another operator's.
    Unreadable,
    /// The Unix time at which a container last ended.
    Last(Option<u64>),
}

#[derive(Clone, Debug, Default)]
pub struct StoredChild {
    /// Its [`child_id`](super::child_id).
    pub id: String,
    pub is_ready: bool,
    /// This reconcile has applied it.
    pub is_applied: bool,
    /// It has no owner, but [looks like](super::is_restored_child_of) a child of this parent.
    pub is_orphan: bool,
    /// How many of its fields the controller owns; 0 if it is applied, or if its cache does not show that.
    pub(crate) owned_fields: u64,
    /// The hash in its annotation; `None` for a Job, which comes and goes by itself.
    pub(super) hash: Option<u64>,
    pub(super) is_workload: bool,
    pub(super) is_custom: bool,
    pub(super) has_pods: bool,
    /// It is of a kind into which reconcilers copy what they read.
    pub(super) takes_inputs: bool,
}

impl StoredChild {
    /// Describes an object that has the [`ROLLOUT_CHILD_FIELDS`], as one that is ready, owned and not applied.
    pub fn new(id: String, resource: &Resource, object: &Value) -> Self {
        StoredChild {
            id,
            is_ready: true,
            hash: (resource.kind != "Job").then(|| content_hash(object).unwrap_or_default()),
            is_workload: keeps_running(resource),
            is_custom: !is_built_in_group(&resource.group),
            has_pods: keeps_running(resource) && !WorkloadView(object).is_scaled_to_zero(),
            takes_inputs: is_workload(resource) || ["Secret", "ConfigMap"].contains(&&*resource.kind),
            ..StoredChild::default()
        }
    }
}

impl Candidate {
    /// Reads a parent that has the [`ROLLOUT_FIELDS`]. `ready_type` is the type of its condition `Ready`.
    pub fn new(parent: &Value, condition_type: &str, ready_type: &str) -> Self {
        let metadata = metadata(parent);
        let state = RolloutState::read(parent, condition_type);
        let is_complete = state.as_ref().is_some_and(|state| state.phase == RolloutPhase::Complete);
        let ready_notes = ReadyNotes::read(parent, ready_type);
        Candidate {
            created_at: created_at(parent, condition_type).filter(|_| state.is_none()).map(String::from),
            state,
            is_condition_overwritten: is_complete && !condition(parent, condition_type).is_true(),
            uid: metadata.uid().unwrap_or_default().into(),
            version: metadata.resource_version().unwrap_or_default().into(),
            generation: metadata.generation(),
            annotation: metadata.annotation(ROLLOUT_ANNOTATION).unwrap_or_default().into(),
            is_canary: metadata.label(ROLLOUT_ANNOTATION) == Some(CANARY),
            ready_notes_say_waiting: ready_notes.is_waiting,
            applied_workloads: ready_notes.workloads,
            ready: condition(parent, ready_type).0.clone(),
            ..Candidate::default()
        }
    }

    pub fn add_kind(&mut self, resource: &Resource) {
        self.has_workload_kind |= keeps_running(resource);
        self.has_built_in_workload_kind |= keeps_running(resource) && is_built_in_group(&resource.group);
        self.expected_workloads += self.applied_workloads.remove(&*resource.kind).unwrap_or(0);
    }

    /// True if it has no workload; or, if its controller has no such kind, no child but those that were just applied.
    pub fn runs_nothing(&self) -> bool {
        if self.has_workload_kind { !self.has_workload() } else { self.children.iter().all(|child| child.is_applied) }
    }

    /// True if its annotation holds it.
    pub fn is_held(&self) -> bool {
        is_hold(&self.annotation)
    }

    pub(super) fn phase(&self) -> Option<RolloutPhase> {
        self.state.as_ref().map(|state| state.phase)
    }

    pub(super) fn is_in_turn(&self) -> bool {
        self.phase().is_some_and(RolloutPhase::is_changing)
    }

    pub(super) fn waiting_phase(&self) -> RolloutPhase {
        if self.is_held() { RolloutPhase::Held } else { RolloutPhase::Waiting }
    }

    /// The Unix time at which it was admitted, completed or began to wait.
    pub(super) fn state_since(&self) -> u64 {
        self.state.as_ref().map_or(0, |state| state.since)
    }

    /// The revision to which it goes without a slot, because its children are or were those of that revision.
    pub(super) fn completed(&self) -> Option<&str> {
        self.state.as_ref().map(|state| state.completed.as_str()).or(self.created_at.as_deref())
    }

    pub(super) fn is_released_for(&self, revision: &str) -> bool {
        self.annotation.strip_prefix("release:") == Some(revision)
    }

    pub fn has_pending_edit(&self) -> bool {
        self.admitted_generation() < self.generation
    }

    /// The generation in its state, or else its own. A stored one beyond its own comes from a backup, and is ignored.
    pub(super) fn admitted_generation(&self) -> Option<i64> {
        match (self.state.as_ref().and_then(|state| state.generation), self.generation) {
            (Some(stored), Some(own)) if stored <= own => Some(stored),
            (_, own) => own,
        }
    }

    /// True if nothing runs that a change could break: it was just created, or restored without its workloads.
    pub(super) fn is_new(&self) -> bool {
        let may_have_run = match &self.state {
            // `none -> v2` does not say whether it has run. If its controller has workloads, `runs_nothing` shows that.
            Some(state) if state.completed == UNKNOWN_REVISION => !self.has_workload_kind,
            Some(_) => true,
            None => false,
        };
        self.runs_nothing() && !may_have_run && !self.is_recreating
    }

    pub(super) fn lacks_workload(&self) -> bool {
        (self.has_built_in_workload_kind && !self.has_workload()) || self.former_workload_count().is_some()
    }

    /// The number of workloads at its last complete reconcile, if it has fewer. The rollout's own notes cannot show a
    /// loss from before the wait.
    pub(super) fn former_workload_count(&self) -> Option<usize> {
        let existing = self.children.iter().filter(|child| child.is_workload).count();
        Some(self.expected_workloads).filter(|expected| existing < *expected)
    }

    /// True if only custom resources without an owner stand for its workloads. The restore may have left out the real one.
    pub(super) fn may_lack_workload(&self) -> bool {
        let mut workloads = self.children.iter().filter(|child| child.is_workload);
        self.has_built_in_workload_kind && workloads.all(|child| child.is_custom && child.is_orphan)
    }

    pub(super) fn running_workloads(&self) -> u64 {
        self.children.iter().map(|child| u64::from(child.has_pods)).sum()
    }

    pub(super) fn has_pods(&self) -> bool {
        self.running_workloads() > 0
    }

    pub(super) fn has_applied_pods(&self) -> bool {
        self.children.iter().any(|child| child.is_applied && child.has_pods)
    }

    pub(super) fn are_children_ready(&self) -> bool {
        self.children.iter().all(|child| child.is_ready)
    }

    /// True if its children's readiness says something about a revision: they run Pods, or it is meant to have none.
    pub(super) fn can_try_revision(&self) -> bool {
        self.has_pods() || !(self.has_workload() || self.has_built_in_workload_kind)
    }

    /// The Unix time since which its stored condition `Ready` is true for the current generation.
    pub(crate) fn ready_since(&self) -> Option<u64> {
        (self.ready().is_true() && self.is_generation_observed()).then(|| self.ready_time())
    }

    pub(super) fn is_generation_observed(&self) -> bool {
        self.ready().observed_generation() == self.generation
    }

    pub(super) fn ready(&self) -> ConditionView<'_> {
        ConditionView(&self.ready)
    }

    pub(super) fn ready_time(&self) -> u64 {
        self.ready().last_transition().seconds().unwrap_or(0)
    }

    /// True if its last reconcile may have applied only a part of its spec, which its children do not show.
    pub(super) fn is_last_reconcile_unfinished(&self) -> bool {
        let ready = self.ready();
        // Without `ReadyNotes`, an `End::waiting` shows only as a false `Ready` that the children do not explain.
        let children_explain_it = [IN_PROGRESS, POD_PROBLEM].contains(&ready.reason()) || !self.are_children_ready();
        let has_waited = self.ready_notes_say_waiting || (ready.is_false() && !children_explain_it);
        // An edit was admitted, and no reconcile of it has reported its result.
        let admitted = self.state.as_ref().and_then(|state| state.generation);
        let was_interrupted = ready.observed_generation().is_some_and(|reported| Some(reported) < admitted);
        let has_failed = [RECONCILE_FAILED, NOT_APPLIED].contains(&ready.reason());
        has_failed || has_waited || was_interrupted
    }

    /// The children that existed when `notes` were taken, and that it has lost.
    pub(super) fn missing_children<'a>(&self, notes: &'a Notes) -> impl Iterator<Item = &'a str> {
        let existed = notes.children.iter().filter(|(_, noted)| matches!(noted, NotedChild::Existed(_)));
        existed.map(|(id, _)| id.as_str()).filter(|id| self.children.iter().all(|child| child.id != *id))
    }

    /// How many of its children the notes should have.
    pub(super) fn notable_children(&self) -> u64 {
        self.children.iter().map(|child| u64::from(child.hash.is_some() && !child.is_orphan)).sum()
    }

    /// The number of children that it has had, if it has fewer and `notes` could not name them all.
    pub(super) fn former_child_count(&self, notes: &Notes) -> Option<u64> {
        notes.child_count.filter(|noted| self.notable_children() < *noted)
    }

    /// A child of which the controller owns fewer fields than noted. A client that edits a field takes it over.
    pub(super) fn edited_child(&self, notes: &Notes) -> Option<&str> {
        let has_fewer = |child: &&StoredChild| notes.fields.get(&child.id).is_some_and(|it| child.owned_fields < *it);
        self.children.iter().filter(|child| !child.is_applied).find(has_fewer).map(|child| child.id.as_str())
    }

    pub(super) fn has_stopped_workload(&self, notes: &Notes) -> bool {
        notes.workloads.is_some_and(|noted| self.running_workloads() < noted)
    }

    pub(super) fn has_workload(&self) -> bool {
        self.children.iter().any(|child| child.is_workload)
    }
}

/// True if the annotation of a parent with the [`ROLLOUT_FIELDS`] holds it.
pub(crate) fn is_held(parent: &Value) -> bool {
    metadata(parent).annotation(ROLLOUT_ANNOTATION).is_some_and(is_hold)
}

/// A misspelt value must not let a parent through that was meant to wait.
fn is_hold(annotation: &str) -> bool {
    !annotation.is_empty() && !annotation.starts_with("release:")
}

pub(crate) fn keeps_running(resource: &Resource) -> bool {
    is_workload(resource) && resource.kind != "Job"
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn workloads_of_a_kind_that_the_release_has_dropped_are_not_missed() {
        let notes = json!({"type": "ReadyNotes", "message": "1 applied:Deployment=1 applied:Monitor=1"});
        let parent = json!({"status": {"conditions": [{"type": "Ready"}, notes]}});
        let deployments = Resource::namespaced("apps", "v1", "deployments", "Deployment");
        let mut candidate = Candidate::new(&parent, "RolledOut", "Ready");
        candidate.add_kind(&deployments);
        candidate.children.push(StoredChild::new("Deployment/web".into(), &deployments, &json!({})));
        assert_eq!(candidate.former_workload_count(), None);

        candidate.add_kind(&Resource::namespaced("example.com", "v1", "monitors", "Monitor"));
        assert_eq!(candidate.former_workload_count(), Some(2));
    }
}

//! The requests and notices that come out of the machine, and the responses that go in.

use super::failure::Failure;
use crate::children::{ApplyRequest, Deletion, PatchFormat, PlannedWrite};
use crate::controller::echoes::StatusChange;
use crate::field_mask::FieldMask;
use crate::plan::ObjectName;
use crate::pods::PODS;
use crate::rollout::RolloutState;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::{DecodeError, DynamicObject, Key, Obj, Object, Resource};
use informer_core::time::Duration;
use serde_json::Value;

/// Something for the driver to send. A `kind` is an index among the controller's kinds of children.
#[allow(missing_docs)]
pub enum Request {
    /// After a delete or a search, `null` says that the object is gone. A schema goes to the kind's cache.
    Child { kind: usize, key: Key, request: ApplyRequest },
    /// An apply to a shared object as this field manager, without force.
    Share { kind: usize, key: Key, manager: String, body: Value },
    /// Reads the parent from the server.
    GetParent,
    /// Reads the parent for a write that its version guards. The response to this reconcile's last write may serve,
    /// once.
    ReadParent,
    /// Reads the Namespace that the parent is in.
    GetNamespace,
    /// A merge patch.
    PatchParent(Value),
    /// The dry run of a merge patch.
    ProbeParent(Value),
    /// A patch of the parent's status, by the controller's field manager for that.
    PatchStatus(PatchFormat, Value),
    /// Adds a finalizer and the rollout's creation note to this version of the parent.
    AddFinalizer { parent: Obj<DynamicObject>, name: String, note: Option<String> },
    /// Removes these finalizers from any version of the parent.
    RemoveFinalizers { parent: Obj<DynamicObject>, names: Vec<String> },
    /// Lists objects in one response. An empty selector matches all. A list that may be stale is cheap, but proves
    /// nothing.
    List { resource: Resource, namespace: String, labels: String, fields: String, may_be_stale: bool },
    /// Deletes a Pod.
    DeletePod(Key, Deletion),
    /// Reads the schemas of these kinds into their caches. It does not fail.
    ReadSchemas(Vec<usize>),
    /// Logs a warning, and records it as an Event of the parent. It does not fail.
    Warn { reason: String, action: &'static str, message: String },
}

impl Request {
    /// Lists the Pods of a workload, as the server has them now unless they `may_be_stale`.
    pub(super) fn pods_of(workload: &Key, labels: String, may_be_stale: bool) -> Self {
        let namespace = workload.namespace().into();
        Request::List { resource: PODS, namespace, labels, fields: String::new(), may_be_stale }
    }

    /// Lists the objects that match a field selector.
    pub(super) fn by_fields(resource: Resource, namespace: &str, fields: String, may_be_stale: bool) -> Self {
        Request::List { resource, namespace: namespace.into(), labels: String::new(), fields, may_be_stale }
    }
}

/// The response body.
pub type Response = Result<Vec<u8>, Failure>;

/// Something to report or to arrange, before the next request is sent.
#[allow(missing_docs)]
pub enum Notice {
    /// Run the parent after this delay at the latest, whatever the verdict is.
    RunAfter(Duration),
    /// Start a [`FollowUp`](super::FollowUp) after this delay, unless the parent runs before that. A reconcile may
    /// replace it.
    FollowUpAfter(Duration),
    /// If this run fails, its retry must not wait with the backlog.
    UrgentRetry,
    /// A cleanup is past its deadline, and the finalizer is removed without it.
    CleanupAbandoned,
    /// Something was done to a child that an administrator may want to know of.
    ChildChanged { effect: ChildEffect, kind: String, key: Key, reason: String },
    /// A child is written again and again.
    ChildRewritten { kind: usize, key: Key, rival: Option<String> },
    /// The status was changed. Pass it to `Echoes`.
    StatusChanged(StatusChange),
    /// The status is written again and again.
    StatusRewritten { rival: String },
    /// These status fields are only in memory.
    Unsaved(Value),
    /// Log this mistake of the reconciler.
    Mistake(String),
    /// Report this once for the controller.
    Limited(Limitation, String),
    /// A child is about to be created under a rollout. In an upgrade, its parent has had none of that kind.
    CreatesChild { kind: usize, is_upgrade: bool },
    /// The parent's state in the rollout, which had this target, was replaced.
    LeftRevision(String),
    /// The parent has entered another phase of the rollout.
    RolloutChanged(RolloutState),
    /// A plan has this write.
    Planned(ObjectName, PlannedWrite),
    /// A plan shows this warning under the change of that object.
    PlanWarning(ObjectName, String),
    /// A plan is incomplete, for this reason.
    PlanIncomplete(String),
    /// A plan shows the parent as paused.
    PlanPaused,
    /// A plan shows the parent as held.
    PlanHeld,
    /// A plan shows that the parent is no longer selected, and that its cleanup waits for its deletion.
    PlanCleanupDeferred,
}

/// What was done to a child.
#[derive(Clone, Copy)]
#[allow(missing_docs)]
pub enum ChildEffect {
    Deleted,
    Recreated,
    Adopted,
    Repaired,
}

/// Something that a controller cannot do, and that concerns many of its parents.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Limitation {
    /// The server drops status fields.
    DroppedFields,
    /// A release changes workloads, and has the revision of its predecessor.
    UnchangedRevision,
    /// The server rejects the migration of `managedFields`.
    Migration,
    /// A password that retained claims need has neither `outlive_parent` nor `recreate`.
    OwnedPassword,
    /// The server rejects the record of the installation on a parent.
    UnrecordedInstallation,
    /// The cache of this kind has no owner references.
    HiddenOwners(usize),
}

/// Decodes the fields of `mask` in a response.
pub fn decode_masked(body: &[u8], mask: FieldMask) -> Result<Value, Failure> {
    let object = mask.parse(body).map_err(DecodeError::from);
    object.map_err(|error| Failure::Refused(format!("the response is not an object: {error}")))
}

pub(super) fn into_items(mut list: Value) -> Vec<Value> {
    list.get_mut("items").and_then(Value::as_array_mut).map(core::mem::take).unwrap_or_default()
}

/// Decodes a response as an object of `resource`.
pub fn dynamic(body: &[u8], resource: &Resource) -> Result<Obj<DynamicObject>, Failure> {
    let object = DynamicObject::decode(body, resource).ok().and_then(Obj::of);
    object.ok_or_else(|| Failure::Refused(format!("the response is not an object of {resource}")))
}

//! [`ChildStep`]: the next request that brings a child to its desired state.
//!
//! A missing child is created. A cached one is done or updated if that is certainly right, and is otherwise read.
//! [`Desired::step_from_server`] decides all other cases.

use super::annotations::Annotations;
use super::coverage::is_built_in;
use super::desired::{Desired, owners_with, owners_without};
use super::drift::{Drift, Verified};
use super::marker::{ANNOTATION, CREATE_ONLY_HASH, Marker, content_hash};
use super::note::Carried;
use super::ownership::Ownership;
use super::parent::Parent;
use super::relation::Relation;
use crate::json::{field, managed_fields, members, pointer_segment, text, union};
use crate::view::metadata;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use serde_json::{Value, json};

/// No object has this version. The server ignores an apply's version when it creates, and rejects a wrong one otherwise, so this
/// confirms a cache miss in the same request.
pub(super) const MUST_NOT_EXIST: &str = "9223372036854775807";

/// Every apply states this metadata field as empty. The server does not store that value, so no edit takes the field out of our
/// `managedFields` entry. The entry then still shows that the object is ours after a replace has changed everything else.
pub(super) const ANCHOR: &str = "generateName";

/// The two names of one field of a Pod.
pub(super) const SERVICE_ACCOUNT: [&str; 2] = ["serviceAccountName", "serviceAccount"];

/// What is known about the stored object.
#[derive(Clone, Debug)]
pub enum Stored {
    /// The object is not in the cache, or not on the server.
    Missing,
    /// From the cache, which may be behind and may omit fields.
    Cached(Value),
    Read(Value),
}

impl Stored {
    /// The object; null if it is missing.
    pub fn object(&self) -> &Value {
        match self {
            Stored::Missing => &Value::Null,
            Stored::Cached(live) | Stored::Read(live) => live,
        }
    }

    /// The object; null if it is missing.
    pub fn into_object(self) -> Value {
        match self {
            Stored::Missing => Value::Null,
            Stored::Cached(live) | Stored::Read(live) => live,
        }
    }
}

/// What the controller knows besides the object.
#[derive(Default)]
pub(super) struct Facts<'a> {
    /// An earlier state of the object with the same uid.
    pub(super) verified: Option<Verified>,
    /// The object is this parent's even if it has no marker.
    pub(super) is_known_child: bool,
    /// The object is a Job that runs once and has succeeded, so its contents stay.
    pub(super) is_finished_job: bool,
    /// [`ChildStep::ConfirmParent`] is done.
    pub(super) is_parent_confirmed: bool,
    /// The uid that [`ChildStep::CheckFormerParent`] has shown to be gone.
    pub(super) deleted_parent: Option<&'a str>,
    /// The values that a new object gets.
    pub(super) carried: Option<&'a Carried>,
    /// What a write of the marker also sets, if anything.
    pub(super) annotations: Option<Annotations<'a>>,
}

impl Facts<'_> {
    fn annotate(&self, object: &mut Value) {
        if let Some(annotations) = self.annotations {
            annotations.add_to(object);
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum ChildStep {
    /// The child needs no request.
    Done,
    /// Read the object from the server.
    Read,
    /// Check that the parent [is current](Parent::confirm) on the server, and decide again.
    ConfirmParent,
    /// Check that the server no longer has the parent with this uid, and decide again.
    CheckFormerParent(String),
    /// The object may not be written, for this reason.
    NameTaken(String),
    /// An object of this name is being deleted. The child can be created once it is gone.
    AwaitDeletion,
    /// Send this merge patch, and decide again with the response.
    Patch(Value),
    /// Send this JSON patch, and decide again with the response.
    JsonPatch(Value),
    /// Force-apply this object. The child is then up to date.
    Apply(Value),
}

impl Desired {
    pub(super) fn next_step(&self, parent: &Parent, stored: &Stored, facts: &Facts<'_>) -> ChildStep {
        match stored {
            Stored::Missing => self.step_to_create(facts),
            Stored::Cached(live) => self.step_from_cache(parent, live, facts),
            Stored::Read(live) => self.step_from_server(parent, live, facts),
        }
    }

    /// Why writing `live` adopts it, if it does.
    pub(super) fn adoption(&self, parent: &Parent, live: &Value, is_known_child: bool) -> Option<String> {
        let lacks_owner = self.has_owner() && metadata(live).controller().is_none();
        Relation::of(live, parent, is_known_child).adoption(lacks_owner)
    }

    /// Why `live` may not be written, beyond what its [`Relation`] shows. Nothing but a marker of its own parent makes an
    /// object a distant child, and such a marker makes none a child of another sort.
    pub(super) fn conflict_of_distance(&self, parent: &Parent, live: &Value) -> Option<String> {
        let marker = Marker::of(live).filter(|marker| marker.origin.is_some());
        let owner = metadata(live).controller();
        let why = match (&self.namespace_owner, marker) {
            (None, None) => return None,
            (_, Some(marker)) if !parent.is_origin_of(&marker) => return None,
            (None, Some(_)) => "it is a copy of a child in another namespace",
            (Some(_), None) => {
                "it is not this parent's child, and no object outside a parent's namespace is adopted; \
                                if it was, delete it, and it is created again"
            }
            (Some(namespace), Some(_)) if owner.is_none_or(|owner| owner.has_uid(&namespace.uid)) => return None,
            (Some(_), Some(_)) => "its owner is not the Namespace that its parent is in",
        };
        Some(why.into())
    }

    fn step_to_create(&self, facts: &Facts<'_>) -> ChildStep {
        let mut body = self.new_object(facts.carried);
        self.state_implied(&mut body, &Value::Null);
        facts.annotate(&mut body);
        add_anchor(&mut body);
        body["metadata"]["resourceVersion"] = MUST_NOT_EXIST.into();
        ChildStep::Apply(body)
    }

    /// The cache decides only the two common cases: nothing to do, and an apply that removes nothing.
    fn step_from_cache(&self, parent: &Parent, live: &Value, facts: &Facts<'_>) -> ChildStep {
        if !Relation::is_marked(live, parent)
            || self.conflict_of_distance(parent, live).is_some()
            || !self.has_right_owner(parent, live)
            || metadata(live).is_terminating()
            || facts.is_finished_job
        {
            return ChildStep::Read;
        }
        match self.drift(parent, live, facts.verified) {
            Drift::None => ChildStep::Done,
            Drift::Likely => ChildStep::Read,
            Drift::Certain => self.apply_from_cache(parent, live, facts).map_or(ChildStep::Read, ChildStep::Apply),
        }
    }

    /// The body to apply to a cached object, if the apply removes no field and needs no patch before it.
    fn apply_from_cache(&self, parent: &Parent, live: &Value, facts: &Facts<'_>) -> Option<Value> {
        let policy = self.policy;
        if policy.is_create_only() || policy.keeps_nulls || policy.releases_fields || managed_fields(live).is_empty() {
            return None;
        }
        let body = self.body_for(live, facts);
        let mut ownership = Ownership::of(live, &parent.manager);
        ownership.take_over(&body, parent, &Relation::Marked);
        let removes_fields = !ownership.obsolete(&body).is_null();
        let needs_patch = ownership.into_entries().is_some();
        (!removes_fields && !needs_patch).then_some(body)
    }

    fn step_from_server(&self, parent: &Parent, live: &Value, facts: &Facts<'_>) -> ChildStep {
        if metadata(live).is_terminating() {
            return ChildStep::AwaitDeletion;
        }
        let relation = Relation::of(live, parent, facts.is_known_child);
        if let Some(conflict) =
            self.conflict_of_distance(parent, live).or_else(|| relation.conflict(self.policy.may_adopt))
        {
            return ChildStep::NameTaken(conflict);
        }
        if let Some(check) = self.check_before_adoption(live, &relation, facts) {
            return check;
        }

        let has_right_owner = self.has_right_owner(parent, live);
        let labels = self.missing_labels(live);
        if has_right_owner && labels.is_none() && self.drift(parent, live, facts.verified) == Drift::None {
            return ChildStep::Done;
        }

        let keeps_contents = self.is_create_only() || facts.is_finished_job;
        // An apply does not remove an owner reference that another client wrote.
        let must_lose_owner = !self.has_owner() && !has_right_owner;
        if keeps_contents || must_lose_owner {
            return self.patch_metadata(parent, live, labels, facts);
        }
        self.step_to_update(parent, live, &relation, facts)
    }

    /// Writing an object without a controlling owner adopts it. Returns the next check that has to precede that.
    fn check_before_adoption(&self, live: &Value, relation: &Relation<'_>, facts: &Facts<'_>) -> Option<ChildStep> {
        let is_rightly_ownerless = !self.has_owner() && *relation == Relation::Marked;
        // The owner of a distant child does not show whether its parent is earlier than this one, or later.
        let changes_parent = self.is_distant() && *relation != Relation::Marked;
        if (metadata(live).controller().is_some() && !changes_parent) || is_rightly_ownerless {
            return None;
        }
        // A child that outlives its parent has no owner reference to show that it still has one.
        if let Relation::EarlierParent(Marker { keep: true, parent_uid, .. }) = *relation
            && facts.deleted_parent != Some(parent_uid)
        {
            return Some(ChildStep::CheckFormerParent(parent_uid.into()));
        }
        // The owner may be missing because this parent was deleted with the orphan policy.
        (!facts.is_parent_confirmed).then_some(ChildStep::ConfirmParent)
    }

    /// Returns the apply, or a patch that must precede it: first of the field ownership, then of explicit nulls.
    fn step_to_update(&self, parent: &Parent, live: &Value, relation: &Relation<'_>, facts: &Facts<'_>) -> ChildStep {
        let mut body = self.body_for(live, facts);

        // The apply must remove what is no longer stated, but keep the released fields.
        let mut ownership = Ownership::of(live, &parent.manager);
        ownership.take_over(&body, parent, relation);
        for released in self.released_in(live) {
            ownership.release(released, live);
        }
        let obsolete = ownership.obsolete(&body);
        ownership.take_from_clients(&obsolete);
        if let Some(entries) = ownership.into_entries() {
            return ChildStep::Patch(guarded(json!({"metadata": {"managedFields": entries}}), live));
        }
        if let Some(patch) = self.nulls_patch(&body, live) {
            return ChildStep::JsonPatch(patch);
        }
        if is_built_in(&body) {
            clear_service_account(&mut body, live, &obsolete);
        }
        ChildStep::Apply(body)
    }

    /// The JSON patch that sets stored maps and lists to null where `body` states a null, if there are any.
    fn nulls_patch(&self, body: &Value, live: &Value) -> Option<Value> {
        let mut operations = Vec::new();
        if self.policy.keeps_nulls {
            replace_with_nulls(body, live, "", &mut operations);
        }
        guarded_operations(operations, live)
    }

    /// The merge patch of labels that brings a create-only child back into its informer. An apply does so for others.
    fn missing_labels(&self, live: &Value) -> Option<Value> {
        let selector = self.selector.as_ref()?;
        if !self.is_create_only() || selector.matches_labels(|name| metadata(live).label(name)) {
            return None;
        }
        let labels = metadata(self.body()).labels();
        Some(selector.requirements().map(|required| (required.key(), labels[required.key()].clone())).collect())
    }

    /// True if `live` has exactly the desired reference to the parent, or none if it outlives that. The garbage
    /// collector cannot follow a reference to an API version that is no longer served.
    fn has_right_owner(&self, parent: &Parent, live: &Value) -> bool {
        let reference = self.namespace_owner.as_ref().unwrap_or(&parent.reference);
        if !self.has_owner() {
            return !metadata(live).is_owned_by(&reference.uid);
        }
        metadata(live).controller().is_some_and(|owner| {
            owner.has_uid(&reference.uid)
                && owner.api_version() == Some(&reference.api_version)
                && owner.kind() == Some(&reference.kind)
                && owner.name() == Some(&reference.name)
        })
    }

    fn patch_metadata(&self, parent: &Parent, live: &Value, labels: Option<Value>, facts: &Facts<'_>) -> ChildStep {
        let owners =
            if self.has_owner() { owners_with(parent, metadata(live)) } else { owners_without(parent, metadata(live)) };
        // The patch leaves the contents alone, so the desired hash would hide a change that is still to be applied.
        let hash = if self.is_create_only() { CREATE_ONLY_HASH } else { content_hash(live).unwrap_or(0) };
        let marker = Marker::of(self.body()).map(|marker| Marker { hash, ..marker }.to_string());
        let mut metadata = json!({"annotations": {ANNOTATION: marker}, "ownerReferences": owners});
        if let Some(labels) = labels {
            metadata["labels"] = labels;
        }
        let mut patch = json!({"metadata": metadata});
        facts.annotate(&mut patch);
        ChildStep::Patch(guarded(patch, live))
    }

    fn body_for(&self, live: &Value, facts: &Facts<'_>) -> Value {
        let mut body = self.body().clone();
        let owned = union(managed_fields(live));
        self.resume(&mut body, live);
        for released in self.released_in(live) {
            released.initialize_new_items(&mut body, self.initial(), live);
            released.preserve(&mut body, live, &owned);
        }
        self.state_implied(&mut body, live);
        facts.annotate(&mut body);
        if text(&live["metadata"][ANCHOR]).is_empty() {
            add_anchor(&mut body);
        }
        guarded(body, live)
    }
}

fn add_anchor(body: &mut Value) {
    if body["metadata"][ANCHOR].is_null() {
        body["metadata"][ANCHOR] = "".into();
    }
}

/// Adds the uid and version of `live` as preconditions.
pub(super) fn guarded(mut body: Value, live: &Value) -> Value {
    body["metadata"]["resourceVersion"] = metadata(live).resource_version().into();
    body["metadata"]["uid"] = metadata(live).uid().into();
    body
}

/// The JSON patch of `operations`, with the version of `live` as a precondition. `None` if there are no operations.
pub(super) fn guarded_operations(mut operations: Vec<Value>, live: &Value) -> Option<Value> {
    if operations.is_empty() {
        return None;
    }
    let version = metadata(live).resource_version();
    operations.push(json!({"op": "replace", "path": "/metadata/resourceVersion", "value": version}));
    Some(operations.into())
}

/// An apply of null leaves a map or list in place, and only empties it.
fn replace_with_nulls(body: &Value, live: &Value, pointer: &str, operations: &mut Vec<Value>) {
    for (name, value) in members(body) {
        let stored = &live[name];
        let pointer = format!("{pointer}/{}", pointer_segment(name));
        if value.is_null() && (stored.is_object() || stored.is_array()) {
            operations.push(json!({"op": "replace", "path": pointer, "value": null}));
        } else if stored.is_object() {
            replace_with_nulls(value, stored, &pointer, operations);
        }
    }
}

/// Removes the service account from each Pod spec in which we no longer state it. `obsolete` is the set of such fields.
///
/// If an apply only omits `serviceAccountName`, the server fills it in again from `serviceAccount`. So the Pod spec in
/// `body` gets both names, with empty values.
fn clear_service_account(body: &mut Value, live: &Value, obsolete: &Value) {
    let Some(fields) = body.as_object_mut().filter(|_| !obsolete.is_null()) else { return };
    let is_pod_spec = live["containers"].is_array();
    let was_ours = SERVICE_ACCOUNT.iter().any(|name| !field(obsolete, name).is_null());
    let is_only_stored = SERVICE_ACCOUNT.iter().all(|name| !fields.contains_key(*name) && live[name].is_string());
    if is_pod_spec && was_ours && is_only_stored {
        fields.extend(SERVICE_ACCOUNT.map(|name| (name.into(), "".into())));
    }
    for (name, value) in fields {
        clear_service_account(value, &live[name], field(obsolete, name));
    }
}

//! [`Desired`]: a child with its owner reference and marker, ready to be applied.

use super::child::{Child, Dependents, Options};
use super::coverage::is_built_in;
use super::immutable::{ImmutableField, Pointer};
use super::marker::{ANNOTATION, FIELDS_ANNOTATION, LEASE_ANNOTATION, Marker, OWN_ANNOTATIONS, PARENT_ANNOTATION};
use super::marks::CopiedMark;
use super::note::NOTE_PREFIX;
use super::parent::Parent;
use super::release::Released;
use crate::object::{Key, Resource};
use crate::operator::json::{hash, items, members, normalize, normalize_numbers, remove, text};
use crate::operator::view::{MetadataView, WorkloadView, metadata, type_of};
use crate::selector::LabelSelector;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use base64::Engine;
use serde_json::{Value, json};

/// Present if the child was copied from a stored object.
pub(super) const SERVER_METADATA: [&str; 8] = [
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "managedFields",
    "selfLink",
];

const REPLICAS: &str = "/spec/replicas";

/// From `kubectl rollout restart`. A recreated workload that lacked it would replace the Pods that it adopts.
const RESTARTED_AT: &str = "/spec/template/metadata/annotations/kubectl.kubernetes.io~1restartedAt";

/// A child that is ready to be applied.
#[derive(Clone)]
pub struct Desired {
    /// The child's key.
    pub key: Key,
    /// Covers the whole body as stated, including a Secret's values. It is only kept in memory.
    pub fingerprint: u64,
    /// The label selector of its informer.
    pub selector: Option<LabelSelector>,
    /// The Lease of the installation that applies it.
    pub(crate) lease: Option<Key>,
    /// The fields that are kept up to date.
    pub(super) body: Value,
    /// The body as the reconciler has stated it, once a repair has given `body` the values that admission has stored.
    original: Option<Value>,
    /// The body with the values of released fields, if it has any.
    pub(super) initial: Option<Value>,
    /// The fields that are left to other managers: those that the options release, and those that always are.
    pub(super) released: Vec<Released>,
    /// The `ttlSecondsAfterFinished` of a Job that runs once, which is not in the body.
    pub(super) ttl: Option<Value>,
    /// The fields that the options name as immutable.
    pub(super) named_fields: Vec<ImmutableField>,
    pub(super) records: Records,
    pub(super) options: Options,
    pub(super) copies: Option<Copies>,
    /// A hash of the contents that were last derived from `copies`.
    pub(super) matched: Option<u64>,
    /// What a new object gets, while `body` has labels from the stored claim templates.
    pub(super) without_claim_labels: Option<Box<Desired>>,
}

/// A child with all the marks that it has copied from its parent, as release 2aa2b9c applies it.
#[derive(Clone)]
pub(super) struct Copies {
    pub(super) marks: Vec<CopiedMark>,
    /// With the released fields, and without the marker.
    pub(super) body: Value,
    pub(super) marker_hash: u64,
}

/// The annotations that are written with a child, but are neither hashed nor compared.
#[derive(Clone, Default)]
pub(super) struct Records {
    pub(super) fields: Option<String>,
    pub(super) parent: Option<String>,
    pub(super) lease: Option<String>,
}

impl Desired {
    /// Completes `child`, and returns it with its resource among `kinds`.
    pub fn new<'a>(
        child: Child,
        parent: &Parent,
        kinds: impl Iterator<Item = &'a Resource>,
    ) -> Result<(Self, &'a Resource), String> {
        let mut body = child.body?;
        let options = check_options(child.options, &body)?;
        normalize_child(&mut body, &options);
        let resource = resource(&body, kinds)?;
        let key = key(metadata(&body), resource, parent.key.namespace())?;
        remove(&mut body, "status");
        let marks = parent.marks.copies_in(&body);
        remove_copied_notes(&mut body);
        complete_metadata(&mut body["metadata"], &key, parent, &options)?;
        if is_secret(&body) {
            move_string_data(&mut body)?;
        }
        let spec = body.get_mut("spec").filter(|_| options.run_once);
        let ttl = spec.and_then(|spec| remove(spec, "ttlSecondsAfterFinished"));

        let mut desired = Desired {
            key,
            fingerprint: 0,
            selector: None,
            body: Value::Null,
            original: None,
            initial: None,
            released: released(&body, &options)?,
            ttl,
            named_fields: named_fields(&body, &options)?,
            lease: None,
            records: Records::default(),
            options,
            copies: None,
            matched: None,
            without_claim_labels: None,
        };
        let with_copies = (!marks.is_empty()).then(|| body.clone());
        desired.fingerprint = desired.set_contents(body, parent)?;
        desired.copies = with_copies.map(|body| Copies { marks, body, marker_hash: desired.hash() });
        Ok((desired, resource))
    }

    /// Separates the released fields from `body`, and adds the marker. Returns the fingerprint.
    pub(super) fn set_contents(&mut self, body: Value, parent: &Parent) -> Result<u64, String> {
        let has_initial_values = !self.options.released.is_empty() || is_aggregated(&body);
        self.initial = has_initial_values.then(|| body.clone());
        self.original = None;
        self.without_claim_labels = None;
        self.body = body;
        for field in &self.released {
            field.remove_from(&mut self.body)?;
        }
        // The marker is metadata, so its hash must not allow guesses at a Secret's values.
        let values = if self.is_secret() { take_secret_values(&mut self.body) } else { Value::Null };
        let Options { create_only, outlive_parent, .. } = self.options;
        let marker = Marker {
            parent_uid: &parent.reference.uid,
            hash: if create_only { 0 } else { hash(&self.body) },
            keep: self.is_kept(),
            manager: &parent.manager,
        };
        let marker = Value::from(marker.to_string());
        let fingerprint = hash(&marker) ^ if create_only { u64::from(outlive_parent) } else { hash(&values) };
        if !values.is_null() {
            self.body["data"] = values;
        }
        for body in self.initial.iter_mut().chain([&mut self.body]) {
            body["metadata"]["annotations"][ANNOTATION] = marker.clone();
        }
        Ok(fingerprint)
    }

    /// The fields that an update applies.
    pub(super) fn body(&self) -> &Value {
        &self.body
    }

    pub(super) fn is_create_only(&self) -> bool {
        self.options.create_only
    }

    /// The object as it is created.
    pub fn initial(&self) -> &Value {
        self.initial.as_ref().unwrap_or(self.stated())
    }

    /// The fields that are kept up to date, as the reconciler has stated them.
    pub(super) fn stated(&self) -> &Value {
        self.original.as_ref().unwrap_or(&self.body)
    }

    /// Applies `body` to the stored object from now on. A new object still gets what was stated.
    pub(super) fn continue_with(&mut self, body: Value) {
        let stated = core::mem::replace(&mut self.body, body);
        self.original.get_or_insert(stated);
    }

    pub(super) fn add_records(&self, object: &mut Value) {
        let Records { fields, parent, lease } = &self.records;
        for (name, record) in [(FIELDS_ANNOTATION, fields), (PARENT_ANNOTATION, parent), (LEASE_ANNOTATION, lease)] {
            if let Some(record) = record {
                object["metadata"]["annotations"][name] = record.as_str().into();
            }
        }
    }

    /// The hash in its marker.
    pub fn hash(&self) -> u64 {
        Marker::of(&self.body).map_or(0, |marker| marker.hash)
    }

    /// True for a Job with `run_once`.
    pub fn runs_once(&self) -> bool {
        self.options.run_once
    }

    pub(super) fn is_built_in(&self) -> bool {
        is_built_in(&self.body)
    }

    /// Whether the child gets an owner reference. It does not if it outlives its parent.
    pub fn has_owner(&self) -> bool {
        !self.options.outlive_parent
    }

    /// True if the child is never pruned.
    pub(super) fn is_kept(&self) -> bool {
        self.options.keep || self.options.outlive_parent
    }

    /// True if the stored child may rightly differ from a new one: it is create-only, runs once or has released fields.
    pub fn keeps_values(&self) -> bool {
        self.options.create_only || self.options.run_once || !self.options.released.is_empty()
    }

    /// True for a StatefulSet whose claims the reconciler allows the library to delete, by recreating it.
    pub(crate) fn has_disposable_claims(&self) -> bool {
        self.recreation() == Some(Dependents::Delete) && WorkloadView(self.initial()).claims_when_deleted() == "Delete"
    }

    /// How to delete the child for a change of an immutable field; `None` if it may not be deleted.
    pub(super) fn recreation(&self) -> Option<Dependents> {
        self.options.recreate.filter(|_| !self.options.create_only)
    }

    /// True if the body states a null, which a merge patch would take for a removal.
    pub(super) fn has_nulls(&self) -> bool {
        fn has_null_member(value: &Value) -> bool {
            members(value).any(|(_, member)| member.is_null() || has_null_member(member))
        }
        self.options.keep_nulls && has_null_member(&self.body)
    }

    pub(super) fn marker(&self) -> Option<&str> {
        metadata(&self.body).annotation(ANNOTATION)
    }

    /// The merge patch of labels that brings a stored object back into its informer; null if it is there.
    pub(super) fn selector_labels(&self, live: &Value) -> Value {
        let is_unmatched = |selector: &&LabelSelector| !selector.matches_labels(|name| metadata(live).label(name));
        self.selector.as_ref().filter(is_unmatched).map_or(Value::Null, |selector| {
            selector.requirements().map(|one| (one.key(), metadata(&self.body).labels()[one.key()].clone())).collect()
        })
    }

    pub(super) fn is_secret(&self) -> bool {
        is_secret(&self.body)
    }
}

pub(super) fn is_secret(body: &Value) -> bool {
    type_of(body).is("v1", "Secret")
}

/// The control plane writes the rules of such a ClusterRole.
fn is_aggregated(body: &Value) -> bool {
    type_of(body).kind() == "ClusterRole" && is_built_in(body) && body["aggregationRule"].is_object()
}

fn check_options(mut options: Options, body: &Value) -> Result<Options, String> {
    if options.recreate.is_some() && (options.keep || options.outlive_parent) {
        let other = if options.keep { "keep" } else { "outlive_parent" };
        return Err(format!("{other} and recreate exclude each other, because recreating deletes the contents"));
    }
    if options.run_once && !type_of(body).is("batch/v1", "Job") {
        return Err("run_once is only for a Job of batch/v1".into());
    }
    options.create_only |= options.run_once && options.recreate.is_none();
    Ok(options)
}

fn normalize_child(body: &mut Value, options: &Options) {
    if !options.keep_nulls {
        return normalize(body);
    }
    normalize_numbers(body);
    if let Some(metadata) = body.get_mut("metadata") {
        normalize(metadata);
    }
}

/// The fields that are left to other clients: those that the options name, and those that are released by default.
fn released(body: &Value, options: &Options) -> Result<Vec<Released>, String> {
    let mut released = Vec::new();
    for pointer in &options.released {
        released.push(Released::parse(&stored_pointer(pointer, body))?);
    }
    let omits = |pointer: &str| !body["spec"].is_array() && body.pointer(pointer).is_none();
    if omits(REPLICAS) {
        released.push(Released::parse(REPLICAS)?);
    }
    if options.recreate == Some(Dependents::Orphan) && omits(RESTARTED_AT) {
        released.push(Released::parse(RESTARTED_AT)?);
    }
    if is_aggregated(body) {
        released.push(Released::parse("/rules")?.not_carried());
    }
    if options.run_once {
        released.push(Released::parse("/spec/ttlSecondsAfterFinished")?.not_carried());
    }
    Ok(released)
}

fn named_fields(body: &Value, options: &Options) -> Result<Vec<ImmutableField>, String> {
    let parse = |text: &String| {
        let pointer = Pointer::new(&stored_pointer(text, body));
        if !pointer.is_well_formed()
            || matches!(pointer.0[0].as_str(), "apiVersion" | "kind" | "metadata" | "status" | "*")
        {
            return Err(format!(
                "cannot name {text:?} as immutable: write a JSON pointer into the contents, such as \"/spec/class\""
            ));
        }
        Ok(ImmutableField::named(pointer))
    };
    options.immutable.iter().map(parse).collect()
}

/// A Secret's `stringData` has been moved to `data`.
fn stored_pointer(pointer: &str, body: &Value) -> String {
    let key = pointer.strip_prefix("/stringData").filter(|_| is_secret(body));
    key.map_or(pointer.into(), |key| format!("/data{key}"))
}

pub(super) fn resource<'a>(
    body: &Value,
    mut kinds: impl Iterator<Item = &'a Resource>,
) -> Result<&'a Resource, String> {
    let api_version = type_of(body).api_version().unwrap_or_default();
    let kind = type_of(body).kind();
    kinds.find(|resource| !kind.is_empty() && resource.kind == kind && resource.is_api_version(api_version)).ok_or_else(
        || {
            format!(
                "no kind that is declared with Controller::manages_kind has the apiVersion {api_version:?} and the kind {kind:?}"
            )
        },
    )
}

/// No release has applied a copied note in these two places, so no stored hash includes one.
pub(super) fn remove_copied_notes(body: &mut Value) {
    for pointer in ["/metadata", "/spec/template/metadata"] {
        let Some(metadata) = body.pointer_mut(pointer) else { continue };
        let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) else { continue };
        let count = annotations.len();
        annotations.retain(|name, _| !name.starts_with(NOTE_PREFIX));
        if count > 0 && annotations.is_empty() {
            remove(metadata, "annotations");
        }
    }
}

pub(super) fn key(metadata: MetadataView<'_>, resource: &Resource, own: &str) -> Result<Key, String> {
    let name = metadata.name();
    let namespace =
        if resource.namespaced { metadata.namespace().filter(|name| !name.is_empty()).unwrap_or(own) } else { "" };
    if name.is_empty() || name.contains('/') {
        Err(format!("a {} needs a metadata.name without '/'; generateName is not supported", resource.kind))
    } else if !own.is_empty() && namespace != own {
        Err(format!("{} {name:?} is not in the namespace {own:?}, so its parent cannot own it", resource.kind))
    } else if resource.namespaced && namespace.is_empty() {
        Err(format!("{} {name:?} needs metadata.namespace, because its parent is cluster-scoped", resource.kind))
    } else {
        Ok(Key::new(namespace, name))
    }
}

/// Removes the metadata that the server owns, and sets the namespace and ownership of a child.
fn complete_metadata(metadata: &mut Value, key: &Key, parent: &Parent, options: &Options) -> Result<(), String> {
    for name in SERVER_METADATA.iter().chain(&["namespace"]) {
        remove(metadata, name);
    }
    if !key.namespace().is_empty() {
        metadata["namespace"] = key.namespace().into();
    }
    match metadata.get_mut("annotations") {
        Some(Value::Object(annotations)) => {
            annotations.retain(|name, _| !OWN_ANNOTATIONS.contains(&name.as_str()));
        }
        Some(_) => return Err(format!("metadata.annotations of {key} is not an object")),
        None => {}
    }
    let stated = MetadataView(metadata);
    if stated.controller().is_some_and(|owner| !owner.has_uid(&parent.reference.uid)) {
        return Err(format!("{key} names another controlling owner; remove it from metadata.ownerReferences"));
    }
    let owners = if options.outlive_parent { owners_without(parent, stated) } else { owners_with(parent, stated) };
    remove(metadata, "ownerReferences");
    if !items(&owners).is_empty() {
        metadata["ownerReferences"] = owners;
    }
    Ok(())
}

fn other_owners<'a>(parent: &'a Parent, metadata: MetadataView<'a>) -> impl Iterator<Item = Value> + 'a {
    metadata.owners().filter(|owner| !owner.has_uid(&parent.reference.uid)).map(|owner| owner.0.clone())
}

pub(super) fn owners_with(parent: &Parent, metadata: MetadataView<'_>) -> Value {
    other_owners(parent, metadata).chain([json!(parent.reference)]).collect()
}

pub(super) fn owners_without(parent: &Parent, metadata: MetadataView<'_>) -> Value {
    other_owners(parent, metadata).collect()
}

/// Moves `stringData` into `data`. The server does not remove a key that was applied as `stringData`.
pub(super) fn move_string_data(secret: &mut Value) -> Result<(), String> {
    let mut values = remove(secret, "data").unwrap_or_default();
    let plain = remove(secret, "stringData").unwrap_or_default();
    let is_valid = |map: &Value| (map.is_null() || map.is_object()) && members(map).all(|(_, value)| value.is_string());
    if !is_valid(&values) || !is_valid(&plain) {
        return Err("data and stringData of a Secret must be maps of strings".into());
    }
    for (name, value) in members(&plain) {
        values[name] = base64::prelude::BASE64_STANDARD.encode(text(value)).into();
    }
    if members(&values).next().is_some() {
        secret["data"] = values;
    }
    Ok(())
}

/// Returns `data`, and leaves only its keys.
fn take_secret_values(secret: &mut Value) -> Value {
    let values = remove(secret, "data").unwrap_or_default();
    for (name, _) in members(&values) {
        secret["data"][name] = "".into();
    }
    values
}

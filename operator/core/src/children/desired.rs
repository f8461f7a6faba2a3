//! [`Desired`]: a child that has been checked, and completed with its namespace, owner reference and marker.
//!
//! What is sent also depends on the stored child. It is kept in a [`Rendered`], the only part that a call changes.

use super::bodies::{Bodies, is_aggregated, is_secret};
use super::child::{Child, Dependents, Options};
use super::clone::{as_clone, remove_copied_data, source_uid};
use super::coverage::is_built_in;
use super::distant::{check_distant_child, namespace_reference};
use super::exact::Exact;
use super::immutable::{ImmutableField, Pointer};
use super::inherited::{Inherited, InheritedKey};
use super::known_fields::check_known;
use super::marker::{ANNOTATION, OWN_ANNOTATIONS};
use super::note::NOTE_PREFIX;
use super::parent::Parent;
use super::policy::{Lifetime, Policy, Updates};
use super::release::Released;
use super::rendered::Rendered;
use super::unset_labels::check_selectors;
use crate::json::{hash, items, members, normalize, normalize_numbers, remove, text};
use crate::view::{MetadataView, WorkloadView, metadata, type_of};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use base64::Engine;
use informer_core::object::{Key, OwnerReference, Resource, UidRef};
use informer_core::selector::LabelSelector;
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

pub(super) const REPLICAS: &str = "/spec/replicas";

/// From `kubectl rollout restart`. A recreated workload that lacked it would replace the Pods that it adopts.
const RESTARTED_AT: &str = "/spec/template/metadata/annotations/kubectl.kubernetes.io~1restartedAt";

/// A child that is ready to be applied.
#[derive(Clone)]
pub struct Desired {
    /// The child's key.
    pub key: Key,
    /// Identifies what is kept up to date, including a Secret's values. It is only kept in memory.
    pub fingerprint: u64,
    /// The label selector of its informer.
    pub selector: Option<LabelSelector>,
    /// The Lease of the installation that applies it.
    pub(crate) lease: Option<Key>,
    /// The owner of a distant child.
    pub(super) namespace_owner: Option<OwnerReference>,
    pub(super) policy: Policy,
    /// The fields that are left to other managers: those that the options release, and those that always are.
    pub(super) released: Vec<Released>,
    /// The parts in which others may add nothing.
    pub(super) exact: Vec<Exact>,
    /// The `ttlSecondsAfterFinished` of a Job that runs once, which is not in the body.
    pub(super) ttl: Option<Value>,
    /// The fields that the options name as immutable.
    pub(super) named_fields: Vec<ImmutableField>,
    /// `None` unless the child has a tracking key or a note of its parent.
    pub(super) inherited: Option<Inherited>,
    /// Set while the child counts as a [clone](super::clone).
    as_read: Option<Box<AsRead>>,
    pub(super) rendered: Rendered,
}

/// A clone with the finalizers and owners of its source, for the case that the source is the child itself.
#[derive(Clone)]
struct AsRead {
    /// Of the source.
    uid: String,
    desired: Desired,
}

impl Desired {
    /// Completes `child`, and returns it with its resource among `kinds`.
    pub fn new<'a>(
        child: Child,
        parent: &Parent,
        kinds: impl Iterator<Item = &'a Resource>,
    ) -> Result<(Self, &'a Resource), String> {
        Desired::anywhere(child, parent, kinds, &|_| Err("its parent cannot own it".into()))
    }

    /// Like [`new`](Self::new), for a child that may be distant. `namespace_uid` is then called with its resource. It
    /// returns the uid of the parent's Namespace, or why there can be no such child.
    pub(crate) fn anywhere<'a>(
        child: Child,
        parent: &Parent,
        kinds: impl Iterator<Item = &'a Resource>,
        namespace_uid: &dyn Fn(&Resource) -> Result<String, String>,
    ) -> Result<(Self, &'a Resource), String> {
        let body = child.body?;
        let resource = resource(&body, kinds)?;
        let complete = |body| Desired::complete(body, &child.options, parent, resource, namespace_uid);
        let Some(uid) = source_uid(&body).map(String::from) else { return Ok((complete(body)?, resource)) };
        let clone = complete(as_clone(body.clone()))?;
        // As it was read, it is invalid if it has another controlling owner. Such an object is never written anyway.
        let as_read = complete(body).ok().map(|desired| Box::new(AsRead { uid, desired }));
        Ok((Desired { as_read, ..clone }, resource))
    }

    fn complete(
        mut body: Value,
        options: &Options,
        parent: &Parent,
        resource: &Resource,
        namespace_uid: &dyn Fn(&Resource) -> Result<String, String>,
    ) -> Result<Self, String> {
        let mut policy = Policy::parse(options, &body)?;
        normalize_child(&mut body, policy)?;
        let key = any_key(metadata(&body), resource, parent.key.namespace())?;
        policy.is_distant = parent.is_distant_from(&key);
        let namespace_owner = if policy.is_distant {
            let uid = namespace_uid(resource).and_then(|uid| check_distant_child(parent, options).map(|()| uid));
            Some(namespace_reference(
                parent,
                &uid.map_err(|why| outside(resource, &key, parent.key.namespace(), &why))?,
            ))
        } else {
            None
        };

        remove(&mut body, "status");
        if is_secret(&body) {
            remove_copied_data(&mut body);
        }
        let inherited_keys = InheritedKey::find(&body, &parent.tracking_keys);
        remove_copied_notes(&mut body);
        complete_metadata(&mut body["metadata"], &key, parent, policy.lifetime)?;
        if let Some(owner) = &namespace_owner {
            body["metadata"]["ownerReferences"] = other_owners(parent, metadata(&body)).chain([json!(owner)]).collect();
        }
        if is_secret(&body) {
            move_string_data(&mut body)?;
        }
        let spec = body.get_mut("spec").filter(|_| policy.runs_once);
        let ttl = spec.and_then(|spec| remove(spec, "ttlSecondsAfterFinished"));

        let released = released(&body, options)?;
        let exact = exact(&body, options, policy)?;
        let named_fields = named_fields(&body, options)?;
        check_pointers(&body, options, resource)?;
        let with_inherited_keys = (!inherited_keys.is_empty()).then(|| body.clone());
        let (bodies, fingerprint) = Bodies::new(body, policy, &released, parent);
        let inherited =
            with_inherited_keys.map(|object| Inherited { keys: inherited_keys, object, content_hash: bodies.hash() });
        Ok(Desired {
            key,
            fingerprint: fingerprint? ^ scope_of_removals(&exact, options),
            selector: None,
            lease: None,
            namespace_owner,
            policy,
            released,
            exact,
            ttl,
            named_fields,
            inherited,
            as_read: None,
            rendered: Rendered::new(bodies),
        })
    }

    /// Gives the child back its finalizers and owners, if it was read from the stored child, which has this `uid`.
    pub(super) fn recognize_source(&mut self, uid: UidRef<'_>) {
        if let Some(own) = self.as_read.take_if(|source| uid == *source.uid) {
            *self = Desired { selector: self.selector.take(), lease: self.lease.take(), ..own.desired };
        }
    }

    /// Treats the child as if it had `Child::outlive_parent`. Call it before the child is rendered.
    pub(crate) fn outlive_parent(&mut self, parent: &Parent) -> Result<(), String> {
        if let Some(as_read) = &mut self.as_read {
            as_read.desired.outlive_parent(parent)?;
        }
        self.policy.lifetime = Lifetime::OutlivesParent;
        let mut body = self.initial().clone();
        let with_inherited_keys = self.inherited.as_mut().map(|inherited| &mut inherited.object);
        for object in with_inherited_keys.into_iter().chain([&mut body]) {
            complete_metadata(&mut object["metadata"], &self.key, parent, self.policy.lifetime)?;
        }
        let (bodies, fingerprint) = Bodies::new(body, self.policy, &self.released, parent);
        self.fingerprint = fingerprint?;
        self.rendered = Rendered::new(bodies);
        Ok(())
    }

    /// Makes updates apply the `body` of a repair, until the child is rendered anew. A new object does not get it.
    pub(super) fn use_repaired_body(&mut self, body: Value) {
        self.rendered.repaired = Some(body);
    }

    /// Makes the following writes name this installation's Lease.
    pub(super) fn name_lease(&mut self) {
        self.rendered.names_lease = true;
    }

    pub(super) fn named_lease(&self) -> Option<&Key> {
        self.lease.as_ref().filter(|_| self.rendered.names_lease)
    }

    /// The object as it is created.
    pub fn initial(&self) -> &Value {
        self.rendered.bodies.create()
    }

    /// The fields that an update applies.
    pub(super) fn body(&self) -> &Value {
        self.rendered.repaired.as_ref().unwrap_or(self.stated())
    }

    /// Like [`body`](Self::body), but without the values that a repair has taken from the stored object. It is the
    /// current rendering, so its inherited keys may differ from those that the reconciler has stated.
    pub(super) fn stated(&self) -> &Value {
        &self.rendered.bodies.update
    }

    /// The content hash in its marker, which is 0 for a create-only child.
    pub fn hash(&self) -> u64 {
        self.rendered.bodies.hash()
    }

    pub(crate) fn is_create_only(&self) -> bool {
        self.policy.is_create_only()
    }

    /// True for a Job with `run_once`.
    pub fn runs_once(&self) -> bool {
        self.policy.runs_once
    }

    pub(super) fn is_built_in(&self) -> bool {
        is_built_in(self.body())
    }

    /// Whether the child gets an owner reference. It does not if it outlives its parent.
    pub fn has_owner(&self) -> bool {
        self.policy.lifetime != Lifetime::OutlivesParent
    }

    /// True if it is outside the namespace of its namespaced parent.
    pub(crate) fn is_distant(&self) -> bool {
        self.policy.is_distant
    }

    pub(super) fn is_kept(&self) -> bool {
        self.policy.lifetime != Lifetime::Pruned
    }

    /// True if the stored child may rightly differ from a new one: it is create-only, runs once or has released fields.
    pub fn keeps_values(&self) -> bool {
        self.is_create_only() || self.policy.runs_once || self.policy.releases_fields
    }

    /// True for a create-only Secret that is not disposable, and that Kubernetes would delete with its parent.
    pub(crate) fn is_owned_password(&self) -> bool {
        self.is_create_only() && !self.policy.is_disposable() && self.has_owner() && self.is_secret()
    }

    /// True for a StatefulSet with claims that stay when its parent is deleted.
    pub(crate) fn retains_claims(&self) -> bool {
        let set = WorkloadView(self.initial());
        let has_claims = set.claim_templates().next().is_some() && self.is_built_in();
        has_claims && (set.retains_claims() || !self.has_owner())
    }

    /// True for a StatefulSet whose claims the reconciler allows the library to delete, by recreating it.
    pub(crate) fn has_disposable_claims(&self) -> bool {
        self.recreation() == Some(Dependents::Delete) && WorkloadView(self.initial()).claims_when_deleted() == "Delete"
    }

    /// True for a StatefulSet that deletes claims when it is scaled down, and whose count is left to other clients.
    pub(crate) fn may_start_below_its_claims(&self) -> bool {
        let set = WorkloadView(self.initial());
        let deletes_claims = set.claims_when_scaled() == "Delete" && set.claim_templates().next().is_some();
        let leaves_count = self.is_create_only() || self.released.iter().any(|it| it.contains(&["spec", "replicas"]));
        self.is_built_in() && deletes_claims && leaves_count
    }

    /// How to delete the child for a change of an immutable field; `None` if it may not be deleted.
    pub(super) fn recreation(&self) -> Option<Dependents> {
        match self.policy.updates {
            Updates::Recreate(dependents) => Some(dependents),
            Updates::InPlace | Updates::CreateOnly { .. } => None,
        }
    }

    /// True if the body states a null, which a merge patch would take for a removal.
    pub(super) fn has_nulls(&self) -> bool {
        fn has_null_member(value: &Value) -> bool {
            members(value).any(|(_, member)| member.is_null() || has_null_member(member))
        }
        self.policy.keeps_nulls && has_null_member(self.body())
    }

    pub(super) fn marker(&self) -> Option<&str> {
        metadata(self.body()).annotation(ANNOTATION)
    }

    pub(super) fn is_secret(&self) -> bool {
        is_secret(self.body())
    }
}

fn normalize_child(body: &mut Value, policy: Policy) -> Result<(), String> {
    // Only a custom kind can store a null, and give it a meaning.
    if !policy.keeps_nulls || is_built_in(body) {
        check_selectors(body)?;
    }
    if !policy.keeps_nulls {
        normalize(body);
        return Ok(());
    }
    normalize_numbers(body);
    if let Some(metadata) = body.get_mut("metadata") {
        normalize(metadata);
    }
    Ok(())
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

/// The parts in which others may add nothing: those that the options name, and those that are exact by default.
fn exact(body: &Value, options: &Options, policy: Policy) -> Result<Vec<Exact>, String> {
    if policy.is_create_only() && !options.exact.is_empty() {
        return Err("exact needs a child that is updated, and this one has create_only or run_once".into());
    }
    let named = options.exact.iter().map(|pointer| Exact::parse(&stored_pointer(pointer, body), body));
    let default = Exact::by_default(body).filter(|_| !policy.is_create_only());
    named.chain(default.map(Ok)).collect()
}

/// A hash of the options that decide what counts as an addition. They can change while the body stays the same.
fn scope_of_removals(exact: &[Exact], options: &Options) -> u64 {
    if exact.is_empty() { 0 } else { hash(&json!([options.exact, options.released])) }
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

/// Fails if an option names a field that the kind cannot have. Such an option would do nothing.
fn check_pointers(body: &Value, options: &Options, resource: &Resource) -> Result<(), String> {
    let check = |text: &str| check_known(&Pointer::new(&stored_pointer(text, body)), resource, body);
    for text in &options.released {
        check(text).map_err(|why| format!("cannot release {text:?}: {why}"))?;
    }
    for text in &options.exact {
        check(text).map_err(|why| format!("cannot make {text:?} exact: {why}"))?;
    }
    for text in &options.immutable {
        check(text).map_err(|why| format!("cannot name {text:?} as immutable: {why}"))?;
    }
    Ok(())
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

/// Removes the parent's notes from the child and its Pod template. No stored hash includes a note in these places.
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

/// The key of an object that has to be in `own`, its parent's namespace, unless that is empty.
pub(super) fn key(metadata: MetadataView<'_>, resource: &Resource, own: &str) -> Result<Key, String> {
    let key = any_key(metadata, resource, own)?;
    if ["", key.namespace()].contains(&own) {
        Ok(key)
    } else {
        Err(outside(resource, &key, own, "its parent cannot set fields on it"))
    }
}

fn outside(resource: &Resource, key: &Key, own: &str, consequence: &str) -> String {
    format!("{} {:?} is not in the namespace {own:?}, so {consequence}", resource.kind, key.name())
}

/// The key of a child. `own` is its parent's namespace, which is empty for a cluster-scoped parent.
fn any_key(metadata: MetadataView<'_>, resource: &Resource, own: &str) -> Result<Key, String> {
    let name = metadata.name();
    let namespace =
        if resource.namespaced { metadata.namespace().filter(|name| !name.is_empty()).unwrap_or(own) } else { "" };
    if name.is_empty() || name.contains('/') {
        Err(format!("a {} needs a metadata.name without '/'; generateName is not supported", resource.kind))
    } else if namespace.contains('/') {
        Err(format!("{} {name:?} needs a metadata.namespace without '/'", resource.kind))
    } else if resource.namespaced && namespace.is_empty() {
        Err(format!("{} {name:?} needs metadata.namespace, because its parent is cluster-scoped", resource.kind))
    } else {
        Ok(Key::new(namespace, name))
    }
}

/// Removes the metadata that the server owns, and sets the namespace and ownership of a child.
fn complete_metadata(metadata: &mut Value, key: &Key, parent: &Parent, lifetime: Lifetime) -> Result<(), String> {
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
    let owners = match lifetime {
        Lifetime::Pruned | Lifetime::Kept => owners_with(parent, stated),
        Lifetime::OutlivesParent => owners_without(parent, stated),
    };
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

//! [`Desired`]: a child with its owner reference and marker, ready to be applied.

use super::child::{Child, Options};
use super::marker::{ANNOTATION, Marker};
use super::parent::Parent;
use crate::controller::json::{hash, items, members, normalize, remove, text};
use crate::object::{Key, Resource};
use crate::selector::LabelSelector;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use base64::Engine;
use serde_json::{Value, json};

/// Present if the child was copied from a stored object.
const SERVER_METADATA: [&str; 8] = [
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "managedFields",
    "selfLink",
];

/// A child that is ready to be applied.
pub struct Desired {
    /// Its key.
    pub key: Key,
    /// The object to send.
    pub body: Value,
    /// Covers the whole body, including a Secret's values. It is only kept in memory.
    pub fingerprint: u64,
    /// The label selector of its informer.
    pub selector: Option<LabelSelector>,
    pub(super) options: Options,
}

impl Desired {
    /// Completes `child`, and returns it with its resource among `kinds`.
    pub fn new<'a>(
        child: Child,
        parent: &Parent,
        mut kinds: impl Iterator<Item = &'a Resource>,
    ) -> Result<(Self, &'a Resource), String> {
        let (mut body, options) = (child.body?, child.options);
        if options.keep && options.recreate {
            return Err("keep and recreate exclude each other, because recreating deletes the contents".into());
        }
        normalize(&mut body);
        let (api_version, kind) = (text(&body["apiVersion"]), text(&body["kind"]));
        let resource =
            kinds.find(|resource| !kind.is_empty() && resource.kind == kind && resource.is_api_version(api_version));
        let resource = resource.ok_or_else(|| {
            format!(
                "no informer passed to Controller::manages has the apiVersion {api_version:?} and the kind {kind:?}"
            )
        })?;
        let key = key(&body["metadata"], resource, parent)?;
        remove(&mut body, "status");
        complete_metadata(&mut body["metadata"], &key, parent)?;

        let mut desired = Desired { key, body, fingerprint: 0, selector: None, options };
        // The marker is metadata, so its hash must not allow guesses at a Secret's values.
        let values = if desired.is_secret() { take_secret_values(&mut desired.body)? } else { Value::Null };
        let body_hash = if options.create_only { 0 } else { hash(&desired.body) };
        let marker =
            Marker { parent_uid: &parent.reference.uid, hash: body_hash, keep: options.keep, manager: &parent.manager };
        let marker = Value::from(marker.to_string());
        desired.fingerprint = hash(&marker) ^ if options.create_only { 0 } else { hash(&values) };
        desired.body["metadata"]["annotations"][ANNOTATION] = marker;
        if !values.is_null() {
            desired.body["data"] = values;
        }
        Ok((desired, resource))
    }

    /// True if the child may be deleted after the server has rejected a change to it.
    pub fn may_recreate(&self) -> bool {
        self.options.recreate && !self.options.create_only
    }

    /// The merge patch of labels that brings a stored object back into its informer; null if it is there.
    pub(super) fn selector_labels(&self, live: &Value) -> Value {
        let is_unmatched =
            |selector: &&LabelSelector| !selector.matches_labels(|name| live["metadata"]["labels"][name].as_str());
        self.selector.as_ref().filter(is_unmatched).map_or(Value::Null, |selector| {
            selector.requirements().map(|one| (one.key(), self.body["metadata"]["labels"][one.key()].clone())).collect()
        })
    }

    pub(super) fn is_secret(&self) -> bool {
        self.body["kind"] == "Secret" && self.body["apiVersion"] == "v1"
    }
}

fn key(metadata: &Value, resource: &Resource, parent: &Parent) -> Result<Key, String> {
    let (name, own) = (text(&metadata["name"]), parent.key.namespace());
    let namespace = if resource.namespaced {
        metadata["namespace"].as_str().filter(|name| !name.is_empty()).unwrap_or(own)
    } else {
        ""
    };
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

fn complete_metadata(metadata: &mut Value, key: &Key, parent: &Parent) -> Result<(), String> {
    SERVER_METADATA.iter().chain(&["namespace"]).for_each(|name| _ = remove(metadata, name));
    if !key.namespace().is_empty() {
        metadata["namespace"] = key.namespace().into();
    }
    match metadata.get_mut("annotations") {
        Some(Value::Object(annotations)) => _ = annotations.remove(ANNOTATION),
        Some(_) => return Err(format!("metadata.annotations of {key} is not an object")),
        None => {}
    }
    if controller(metadata).is_some_and(|owner| owner["uid"] != parent.reference.uid) {
        return Err(format!("{key} names another controlling owner; remove it from metadata.ownerReferences"));
    }
    metadata["ownerReferences"] = owners_with(parent, metadata);
    Ok(())
}

pub(super) fn controller(metadata: &Value) -> Option<&Value> {
    items(&metadata["ownerReferences"]).iter().find(|owner| owner["controller"] == true)
}

pub(super) fn owners_with(parent: &Parent, metadata: &Value) -> Value {
    let others = items(&metadata["ownerReferences"]).iter().filter(|owner| owner["uid"] != parent.reference.uid);
    others.cloned().chain([json!(parent.reference)]).collect::<Vec<_>>().into()
}

/// Returns `data` with `stringData` moved into it, and leaves only the keys. The server does not remove a key that was applied
/// as `stringData`.
fn take_secret_values(secret: &mut Value) -> Result<Value, String> {
    let [mut values, plain] = ["data", "stringData"].map(|name| remove(secret, name).unwrap_or_default());
    let is_valid = |map: &Value| (map.is_null() || map.is_object()) && members(map).all(|(_, value)| value.is_string());
    if !is_valid(&values) || !is_valid(&plain) {
        return Err("data and stringData of a Secret must be maps of strings".into());
    }
    members(&plain)
        .for_each(|(name, value)| values[name] = base64::prelude::BASE64_STANDARD.encode(text(value)).into());
    members(&values).for_each(|(name, _)| secret["data"][name] = "".into());
    Ok(values)
}
